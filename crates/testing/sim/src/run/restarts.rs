//! Restarts of a whole deployment under Sentinel, and the check that service resumes once every process runs.
//!
//! The check has no excuses. With `durability replicated`, the [availability check](crate::availability) applies instead.

use super::{SLICE, World};
use crate::process::host::CONFIG;
use crate::process::sentinel::GROUP;
use crate::world::{Event, Pid};

/// The processes start in any order within this many microseconds.
const SPREAD: u64 = 2_000_000;

impl World<'_> {
    /// Begins or ends a `restart-all`.
    pub(super) fn restart_all(&mut self, draw: u64, begins: bool) {
        let (has_sentinels, recreates) = (draw & 1 == 1, draw & 2 == 2);
        for n in 0..self.servers + if has_sentinels { self.sentinels } else { 0 } {
            let pid = Pid(n as u16);
            if !begins {
                let delay = self.u.random.below(SPREAD);
                self.u.later(delay, Event::Start { pid });
                continue;
            }
            if self.processes[n].server().is_some_and(|server| recreates || !server.is_durable()) {
                self.forgets(pid);
            }
            self.processes[n].stop(true, &mut self.u);
            if recreates && n < self.servers {
                self.processes[n].disk.wipe(&[]);
                self.processes[n].disk.place(CONFIG, self.first_server_paper(n));
            }
        }
    }

    /// The faults are over: waits until a client of the Sentinels could write.
    pub(super) fn await_sentinel_service(&mut self) -> Result<(), String> {
        let (began, bound_ms) = (self.u.now, self.scenario.resume_ms.unwrap_or(self.scenario.heal_ms));
        while self.sentinels > 0 && self.durable.is_none() && !(0..self.servers).any(|n| self.serves(Pid(n as u16))) {
            if self.u.now - began > bound_ms * 1000 {
                return Err(format!("no primary accepts writes {bound_ms} ms after all processes are back"));
            }
            self.step(self.u.now + SLICE)?;
        }
        Ok(())
    }

    /// Like redis-py, this skips a primary that is marked down.
    fn serves(&mut self, pid: Pid) -> bool {
        let mut sentinels = self.servers..self.servers + self.sentinels;
        // A write that is held would block the connection that all checks use.
        let is_open = |it: &node::control::Control| !it.is_replica() && !it.loading && !it.keeps_still();
        self.processes[pid.index()].server().is_some_and(|it| is_open(&it.server.control.load()))
            && self.dissent(pid, sentinels.clone()).is_none()
            && sentinels.all(|n| {
                let sentinel = self.processes[n].sentinel_mut();
                sentinel.is_some_and(|it| !it.ask(&["SENTINEL", "MASTER", GROUP], &mut self.u).contains("s_down"))
            })
            && self.processes[pid.index()]
                .server_mut()
                .is_some_and(|it| it.ask(&["DEL", "probe"], &mut self.u) == ":0\r\n")
    }
}
