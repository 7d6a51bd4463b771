//! Outages of a primary that end before the failure timeout, and the check that an early failover loses nothing in them.
//!
//! If a scenario has no other faults, waiting for the timeout means that no failover happens. The primary keeps running behind its
//! firewall, or restarts with its AOF, so waiting keeps every acknowledged write. A write that is missing at the end was therefore
//! lost by an early failover, and nothing excuses it (`history complete`).
//!
//! Neither may the replacement of a primary whose disk hangs lose a write: under `appendfsync always` it acknowledges none meanwhile.

use std::collections::BTreeMap;

use super::World;
use crate::fault::{Fault, Name};
use crate::net::Rejection;
use crate::process::server::PORT;
use crate::world::{Micros, Pid};

/// How long beyond the failure timeout it may take to notice a hung disk, and to elect a successor.
const REPLACEMENT: Micros = 7_000_000;

/// See the head of this file.
#[derive(Default)]
pub(super) struct Outages {
    /// By the number of the fault: the peers of the primary that it has hit.
    pub peers: BTreeMap<usize, Vec<Pid>>,
    /// Whether a replica was in sync when the disk began to hang. A first full sync cannot finish afterwards.
    has_successor: bool,
    /// Every acknowledged write: its key, the server and the time.
    writes: Vec<(String, Pid, Micros)>,
}

impl World<'_> {
    /// Begins or ends a fault that stands between a primary and its peers.
    pub(super) fn hit_peers(&mut self, number: usize, primary: Pid, begins: bool) {
        let fault = self.faults[number].clone();
        if begins {
            let peers = self.peers_hit_by(&fault, primary);
            self.u.trace.say(self.u.now, || format!("fault {number} hits {peers:?}"));
            self.outages.peers.insert(number, peers);
        }
        for peer in self.outages.peers[&number].clone() {
            match fault.name {
                Name::Firewall | Name::UnlinkReplicas => {
                    let port = (fault.name == Name::UnlinkReplicas).then_some(PORT);
                    let rejection = Rejection { between: [primary, peer], port, is_one_way: false };
                    self.u.net.reject(rejection, begins);
                    // Otherwise each end of an established connection is reset only when it sends something.
                    if begins && fault.side >> 63 == 1 {
                        self.reset(rejection);
                    }
                }
                Name::CutReplicas => {
                    self.u.net.cut(primary, peer, begins);
                    self.u.net.cut(peer, primary, begins);
                }
                Name::PauseReplicas if begins => self.processes[peer.index()].pause(),
                Name::PauseReplicas => self.processes[peer.index()].resume(&mut self.u),
                Name::CrashReplicas if begins => self.processes[peer.index()].stop(true, &mut self.u),
                Name::CrashReplicas => self.revive(peer),
                name => unreachable!("{name:?} has no peers"),
            }
        }
    }

    pub(super) fn peers_hit_by(&self, fault: &Fault, primary: Pid) -> Vec<Pid> {
        let is_replica = |pid: Pid| {
            self.processes[pid.index()].server().and_then(|it| it.follows()).is_some_and(|(whom, _)| whom == primary)
        };
        let all = (0..self.servers + self.sentinels).map(|n| Pid(n as u16));
        let peers = all.filter(|pid| *pid != primary && !fault.spares(*pid));
        peers.filter(|pid| fault.name == Name::Firewall || is_replica(*pid)).collect()
    }

    /// Begins or ends a `hang-disk`. Without other faults, an in-sync replica must take over during a long one.
    pub(super) fn hang_disk(&mut self, fault: &Fault, primary: Pid, begins: bool) -> Result<(), String> {
        if begins {
            let mut servers = self.processes[..self.servers].iter().filter_map(|process| process.server());
            self.outages.has_successor = servers.any(|it| it.follows() == Some((primary, true)) && it.is_in_sync());
        }
        let process = &mut self.processes[primary.index()];
        process.server_mut().into_iter().for_each(|server| server.hang_disk(begins));
        process.nudge(&mut self.u);
        let limit = (self.settings.stated_failure_ms + self.settings.extra.failure_ms) * 1000 + REPLACEMENT;
        let is_overdue = self.faults.len() == 1 && self.u.now - fault.at > limit;
        if is_overdue && self.outages.has_successor && self.some_primary(fault.side) == primary {
            return Err(format!("a primary with a hung disk is not replaced: server {}", primary.0));
        }
        Ok(())
    }

    /// Notes a write, whichever server has acknowledged it.
    pub(super) fn note_write(&mut self, key: &str, by: Pid, at: Micros) {
        if self.scenario.keeps_all_writes {
            self.outages.writes.push((key.to_owned(), by, at));
        }
    }

    /// Some primary must have each write, once the servers agree.
    pub(super) fn check_all_writes(&mut self) -> Result<(), String> {
        let servers = self.processes[..self.servers].iter_mut().filter_map(|process| process.server_mut());
        let mut primaries: Vec<_> = servers.filter(|server| server.is_primary()).collect();
        let is_lost = |(key, ..): &&(String, Pid, Micros)| !primaries.iter_mut().any(|it| it.glance(key.as_bytes()));
        let lost: Vec<_> = self.outages.writes.iter().filter(is_lost).collect();
        let Some((key, by, at)) = lost.first() else { return Ok(()) };
        Err(format!(
            "a failover has lost writes that waiting would have kept: {}, from {key}, acknowledged by server {} at {:.3} s",
            lost.len(),
            by.0,
            *at as f64 / 1e6
        ))
    }
}
