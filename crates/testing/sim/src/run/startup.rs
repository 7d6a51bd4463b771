//! The start of a run: servers and Sentinels start in any order, and faults begin once the deployment is ready.
//!
//! It must become ready without help. A later restart or failover could hide that it never did. A quarter of the runs do not wait, so
//! that faults also hit the first sync and the first roster.

use std::cell::RefCell;

use super::{SLICE, World};
use crate::process::operator::Bench;
use crate::process::sentinel::GROUP;
use crate::world::{Event, Micros, Pid};

/// Within how long all servers start, and all Sentinels.
const SPREADS: [Micros; 3] = [1_000, 200_000, 1_000_000];
/// How long the servers run before the Sentinels start, in most runs. A replica that connects later is found only by the next `INFO`.
const HEAD_START: Micros = 1_000_000;
/// How long a deployment may take to become ready, beyond its sync delays. Sentinels ask for `INFO` every ten seconds.
const READY: Micros = 15_000_000;

impl World<'_> {
    /// Starts the servers and these Sentinels, whose files are in place.
    pub(super) fn start_in_any_order(&mut self, sentinels: &[Pid]) -> Result<(), String> {
        let mut random = self.u.random.fork();
        let spread = *random.pick(&SPREADS);
        let head_start = if random.chance(750) { spread + HEAD_START } else { 0 };
        let servers = (0..self.servers).map(|n| (0, Pid(n as u16)));
        let all = servers.chain(sentinels.iter().map(|pid| (head_start, *pid)));
        let mut starts: Vec<(Micros, Pid)> = all.map(|(from, pid)| (from + random.below(spread), pid)).collect();
        starts.sort_unstable();
        let is_one_group = self.cluster.is_none() && self.scenario.sites.is_empty();
        for (at, pid) in starts {
            self.pass(at)?;
            if pid.index() < self.servers {
                self.start_server(pid, (is_one_group && pid != Pid(0)).then_some(Pid(0)));
            } else {
                self.start_sentinel(pid);
            }
        }
        Ok(())
    }

    /// Waits until the operator has created a cluster. Its gossip can take two pings, which are half a node timeout apart.
    pub(super) fn await_creation(&mut self, bench: &RefCell<Bench>, stated_ms: u64) -> Result<(), String> {
        let limit = self.u.now + (stated_ms + self.settings.stated_failure_ms + self.settings.extra.failure_ms) * 1000;
        while !bench.borrow().formed {
            if self.u.now >= limit {
                return Err("the cluster could not be made in time".to_owned());
            }
            self.pass(self.u.now + SLICE)?;
        }
        Ok(())
    }

    /// Waits until the deployment is ready, and schedules the faults.
    pub(super) fn begin_faults(&mut self) -> Result<(), String> {
        let limit = self.u.now + READY + 2 * self.settings.extra.sync_ms * 1000;
        // The checks of an asynchronous failover assume that the Sentinels know all replicas.
        let may_skip = (self.durable.is_some() || !self.scenario.has_sentinels()) && self.scenario.outage_ms.is_none();
        let waits = !(may_skip && self.u.random.chance(250));
        while let Some(why) = waits.then(|| self.unready()).flatten() {
            if self.u.now >= limit {
                return Err(format!("the deployment does not become ready without faults: {why}"));
            }
            self.step(self.u.now + SLICE)?;
        }
        self.begin_probing();
        self.await_rest()?;
        self.schedule_faults();
        Ok(())
    }

    /// The faults are postponed by as much as the start took longer than `calm-ms`.
    pub(super) fn schedule_faults(&mut self) {
        self.u.trace.say(self.u.now, || "the faults are scheduled".to_owned());
        self.grow_data();
        let delay = self.u.now.saturating_sub(self.scenario.calm_ms * 1000);
        self.faults_end += delay;
        for (number, fault) in self.faults.iter_mut().enumerate() {
            (fault.at, fault.until) = (fault.at + delay, fault.until + delay);
            if self.keep.as_ref().is_none_or(|keep| keep.contains(&number)) {
                self.u.agenda.enter(fault.at, Event::Fault { number, begins: true });
                self.u.agenda.enter(fault.until, Event::Fault { number, begins: false });
            }
        }
    }

    /// Why the deployment could not replace a primary yet.
    fn unready(&mut self) -> Option<String> {
        let mut servers = self.processes.iter().filter_map(|process| Some((process.pid, process.server()?)));
        if let Some((pid, _)) = servers.find(|(_, server)| !server.is_primary() && !server.is_in_sync()) {
            return Some(format!("replica {} has not synced", pid.0));
        }
        self.roster_disagreement().or_else(|| self.uninformed_sentinel())
    }

    /// Names a Sentinel that does not know all replicas and Sentinels of its groups.
    fn uninformed_sentinel(&mut self) -> Option<String> {
        let (replicas, sentinels) = match self.scenario.sites.is_empty() {
            true => (self.servers - 1, self.sentinels),
            false => (1, super::sites::SENTINELS),
        };
        let own = self.own_processes();
        self.processes[..own].iter_mut().find_map(|process| {
            let info = process.sentinel_mut()?.ask(&["INFO", "sentinel"], &mut self.u);
            let is_complete = |line: &str| {
                let replicas = if line.contains(&format!("name={GROUP},")) { replicas } else { 1 };
                line.contains("status=ok") && line.ends_with(&format!("slaves={replicas},sentinels={sentinels}"))
            };
            let line = info.lines().find(|line| line.starts_with("master") && !is_complete(line))?;
            Some(format!("Sentinel {} reports {line}", process.pid.0))
        })
    }
}
