//! Watches servers with `shared-config yes` and `durability replicated`.
//!
//! | When | What must hold |
//! |---|---|
//! | at every event of a server | a leader with a lease admits no user whose removal was acknowledged |
//! | at every reply to `AUTH` | nor does any other primary |
//! | at the end | changes succeed again, and all servers have one value with every acknowledged change |

use std::rc::Rc;

use node::run::admission::login;
use service::shared::SharedConfig;

use super::World;
use crate::process::administrator::{Administrator, PASSWORD};
use crate::process::script::ScriptProgram;
use crate::process::{Process, Program};
use crate::world::Pid;

impl World<'_> {
    /// Starts the administrators, and the client that tries removed users.
    pub(super) fn begin_administering(&mut self) {
        let count = self.scenario.administrators;
        for number in (0..=count).filter(|_| count > 0) {
            let (pid, servers) = (Pid(self.processes.len() as u16), (0..self.servers).map(|n| Pid(n as u16)).collect());
            let client = Administrator { servers, random: self.u.random.fork(), roll: Rc::clone(&self.roll) };
            let program = match number < count {
                true => ScriptProgram::new(pid, |hand| client.change_users(hand, number)),
                false => ScriptProgram::new(pid, |hand| client.try_removed_users(hand)),
            };
            let mut process = Process::new(pid, &mut self.u);
            process.start(Program::Script(Box::new(program)), &mut self.u);
            self.processes.push(process);
        }
    }

    /// Something has happened to a process.
    pub(super) fn watch_users(&mut self, pid: Pid) -> Result<(), String> {
        let mut roll = self.roll.borrow_mut();
        if let Some(program) = self.processes[pid.index()].server().filter(|it| !roll.removed.is_empty() && it.leads())
        {
            let (server, control) = (program.server, program.server.control.load());
            let admits = |name: &&String| control.users.authenticate(name.as_bytes(), PASSWORD.as_bytes()).is_some();
            if let Some(name) = roll.removed.iter().find(admits)
                && login::needs_roster(&control)
                && !server.durability.read_lease().has_expired(server.monotonic_ms())
            {
                return Err(format!("a primary admits a removed user: {}, {name}", pid.0));
            }
        }
        roll.violation.take().map_or(Ok(()), Err)
    }

    /// Why the users have not settled.
    pub(super) fn users_disagreement(&self) -> Option<String> {
        let (roll, mut versions) = (self.roll.borrow(), Vec::new());
        if roll.ended < self.scenario.administrators {
            return Some("a change of the users has not succeeded".to_owned());
        }
        for (pid, program) in self.processes[..self.servers].iter().filter_map(|it| Some((it.pid.0, it.server()?))) {
            let (shared, control) = (SharedConfig::of(program.server)?, program.server.control.load());
            let knows = |name: &&String| control.users.knows(name.as_bytes());
            let wrong = roll.removed.iter().find(knows).or(roll.present.iter().find(|name| !knows(name)));
            match (wrong, shared.status(&control)) {
                (Some(name), _) => return Some(format!("server {pid} lacks an acknowledged change of {name}")),
                (None, status) if status != "ok" => return Some(format!("server {pid}: {status}")),
                _ => versions.push(shared.value().version),
            }
        }
        versions.dedup();
        (versions.len() > 1).then(|| format!("the shared configuration has the versions {versions:?}"))
    }
}
