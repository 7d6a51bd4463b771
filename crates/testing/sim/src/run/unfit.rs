//! Faults after which a primary still answers some of its peers, or some of the time, and must be replaced all the same.

use super::World;
use crate::fault::Fault;
use crate::world::{Event, Micros, Pid};

/// A primary that has been stalling for so long has been replaced.
const REPLACED: Micros = 40_000_000;

impl World<'_> {
    /// Begins or ends a `strand-primary`. In a group the primary loses its links to half of the members, and of five or
    /// seven another one hangs. Those who miss the primary are then one short of a majority. Elsewhere it loses the
    /// links to its replicas.
    pub(super) fn strand(&mut self, number: usize, primary: Pid, begins: bool) {
        let (fault, mut hangs) = (&self.faults[number], false);
        let mut peers = match self.group.lists().next().filter(|_| self.is_group()) {
            Some(list) => {
                let mut others = Vec::from_iter(list.iter().copied().filter(|pid| *pid != primary));
                others.rotate_left(fault.side as usize % (list.len() - 1));
                hangs = list.len() >= 5 && list.len() % 2 == 1;
                others.truncate(list.len() / 2 + usize::from(hangs));
                others
            }
            None => self.peers_hit_by(fault, primary),
        };
        if begins {
            // The primary's own place stands for no host that hangs.
            peers.extend((!hangs).then_some(primary));
            self.u.trace.say(self.u.now, || format!("fault {number} hits {peers:?}"));
            self.outages.peers.insert(number, peers);
        }
        let Some((&hung, cut)) = self.outages.peers[&number].split_last() else { return };
        for peer in cut {
            self.u.net.cut(primary, *peer, begins);
            self.u.net.cut(*peer, primary, begins);
        }
        match begins {
            _ if hung == primary => {}
            true => self.processes[hung.index()].pause(),
            false => self.processes[hung.index()].resume(&mut self.u),
        }
    }

    /// One stall of a `stall-primary` begins or ends. In half of these faults only the disk stops.
    pub(super) fn stall(&mut self, number: usize, pid: Pid, begins: bool) {
        let (fault, process) = (&self.faults[number], &mut self.processes[pid.index()]);
        if begins && self.active[number].is_none() {
            return;
        }
        match begins {
            _ if fault.side & 2 == 2 => {
                process.server_mut().into_iter().for_each(|server| server.hang_disk(begins));
                process.nudge(&mut self.u);
            }
            true => process.pause(),
            false => process.resume(&mut self.u),
        }
        let delay = if begins { fault.amount as Micros } else { self.u.random.between(300_000, 2_000_000) };
        self.u.later(delay, Event::Stall { number, pid, begins: !begins });
    }

    /// At the end of a `stall-primary`. With other faults, no successor may be left.
    pub(super) fn check_replaced(&self, fault: &Fault, pid: Pid) -> Result<(), String> {
        let leads = self.processes[pid.index()].server().is_some_and(|it| it.leads());
        match leads && self.faults.len() == 1 && self.u.now >= fault.at + REPLACED {
            true => Err(format!("a primary that keeps stalling is not replaced: server {}", pid.0)),
            false => Ok(()),
        }
    }
}
