//! Further groups under the same Sentinels, each a primary and a replica. Only `hang-primaries` hits their servers.

use super::World;
use crate::process::host::CONFIG;
use crate::process::server::{PORT, ServerProgram, address};
use crate::world::Pid;

impl World<'_> {
    /// The name, the first primary and the first replica of each.
    fn further_groups(&self) -> Vec<(String, Pid, Pid)> {
        let pid = |n: usize| Pid((self.own_processes() + n) as u16);
        (0..self.scenario.groups - 1).map(|n| (format!("group{n}"), pid(2 * n), pid(2 * n + 1))).collect()
    }

    pub(super) fn start_further_groups(&mut self) {
        for (_, primary, replica) in self.further_groups() {
            let follows = format!("replicaof {} {PORT}\n", address(primary));
            for (pid, line) in [(primary, ""), (replica, &*follows)] {
                self.processes[pid.index()].disk.place(CONFIG, [&self.first_server_paper(0), line.as_bytes()].concat());
                self.start_server(pid, None);
            }
        }
    }

    /// Their lines in a Sentinel's first file.
    pub(super) fn further_monitors(&self) -> String {
        let lines = |(name, primary, _): (String, Pid, Pid)| self.monitor_lines(&name, primary, self.sentinels);
        self.further_groups().into_iter().map(lines).collect()
    }

    /// Pauses or resumes the first primary of each. The Sentinels must have replaced all of them by the end.
    pub(super) fn hang_further_primaries(&mut self, begins: bool) -> Result<(), String> {
        for (name, primary, replica) in self.further_groups() {
            if begins {
                self.processes[primary.index()].pause();
            } else if self.processes[replica.index()].server().is_some_and(ServerProgram::is_primary) {
                self.processes[primary.index()].resume(&mut self.u);
            } else {
                return Err(format!("{name} has had no failover while its primary hung"));
            }
        }
        Ok(())
    }

    /// Why one of them has no primary that its replica and all Sentinels agree on.
    pub(super) fn further_disagreement(&mut self) -> Option<String> {
        self.further_groups().into_iter().find_map(|(name, one, other)| {
            let follows = |pid: Pid| self.processes[pid.index()].server().and_then(ServerProgram::follows);
            let primary = match (follows(one), follows(other)) {
                (None, Some((primary, true))) | (Some((primary, true)), None) => primary,
                roles => return Some(format!("the servers of {name} follow {roles:?}")),
            };
            self.dissent_in(&name, primary, self.servers..self.servers + self.sentinels)
        })
    }
}
