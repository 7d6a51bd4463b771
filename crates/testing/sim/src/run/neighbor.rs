//! A second deployment in the same network: a primary, a replica and Sentinels that use the same group name.
//!
//! Its processes answer at addresses that the first deployment has given up. No other fault hits them, so at the end they must
//! have their data and their primary, and the first deployment must have none of their data.

use super::World;
use crate::process::host::CONFIG;
use crate::process::server::{PORT, ServerProgram, address};
use crate::scenario::Scenario;
use crate::world::Pid;

const SERVERS: usize = 2;
const SENTINELS: usize = 2;
const PROCESSES: usize = SERVERS + SENTINELS;

/// How many processes the second deployment or the [further groups](super::groups) have. A scenario has at most one of them.
pub(super) fn processes(scenario: &Scenario) -> usize {
    if scenario.second_deployment { PROCESSES } else { 2 * (scenario.groups - 1) }
}

/// The key that only the second deployment has.
const KEY: &str = "neighbor";

impl World<'_> {
    /// The number of processes before those of the second deployment.
    pub(super) fn own_processes(&self) -> usize {
        self.processes.len() - processes(self.scenario)
    }

    fn neighbor(&self, n: usize) -> Pid {
        Pid((self.own_processes() + n) as u16)
    }

    /// A server of the second deployment for a server, a Sentinel for a Sentinel.
    pub(super) fn neighbor_like(&self, who: Pid, draw: u64) -> Option<Pid> {
        let n = if who.index() < self.servers { draw as usize % SERVERS } else { SERVERS + draw as usize % SENTINELS };
        self.scenario.second_deployment.then(|| self.neighbor(n))
    }

    pub(super) fn start_neighbor_servers(&mut self) {
        let primary = self.neighbor(0);
        for n in 0..SERVERS {
            let mut text = self.first_server_paper(0);
            if n > 0 {
                text.extend(format!("replicaof {} {PORT}\n", address(primary)).bytes());
            }
            let pid = self.neighbor(n);
            self.processes[pid.index()].disk.place(CONFIG, text);
            self.start_server(pid, None);
        }
        if let Some(server) = self.processes[primary.index()].server_mut() {
            server.ask(&["SET", KEY, "1"], &mut self.u);
        }
    }

    pub(super) fn start_neighbor_sentinels(&mut self) {
        for n in SERVERS..PROCESSES {
            let pid = self.neighbor(n);
            self.processes[pid.index()].disk.place(CONFIG, self.first_paper(self.neighbor(0), SENTINELS));
            self.start_sentinel(pid);
        }
    }

    pub(super) fn check_neighbor(&mut self) -> Result<(), String> {
        let (primary, replica) = (self.neighbor(0), self.neighbor(1));
        for pid in (0..self.servers).map(|n| Pid(n as u16)).chain([primary, replica]) {
            let has_key = self.processes[pid.index()].server_mut().is_some_and(|server| server.glance(KEY.as_bytes()));
            if has_key != (pid >= primary) {
                return Err(format!("the deployments have mixed their data: see server {}", pid.0));
            }
        }
        let follows =
            |pid: Pid| self.processes[pid.index()].server().and_then(ServerProgram::follows).map(|(whom, _)| whom);
        if follows(primary).is_some() || follows(replica) != Some(primary) {
            return Err("the servers of the second deployment were reconfigured".to_owned());
        }
        let first = self.neighbor(SERVERS).index();
        self.dissent(primary, first..first + SENTINELS)
            .map_or(Ok(()), |why| Err(format!("in the second deployment {why}")))
    }
}
