//! Who serves each slot of a durable cluster, in scenarios with `owners one`.
//!
//! | When | What must hold |
//! |---|---|
//! | after every event | at most one node serves a slot |
//! | when a node begins to serve a slot | it has every acknowledged write |
//! | after each [round](super::moves) and at the end | one node owns each slot |
//!
//! A node *owns* a slot if it leads under its read lease, routes the slot to itself, and would answer a read. It also *serves* the
//! slot, unless it is migrating it and the key has left. No client has to ask at the right moment, so an overlap of one event fails.

use ::cluster::{Hold, Slot};

use super::cluster::view_of;
use super::{SLICE, World};
use crate::process::appender::list_key;
use crate::world::{Micros, Pid};

/// The nodes may agree on a new leader before it has its read lease.
pub(super) const FIRST_LEASE: Micros = 500_000;

/// The state of the check.
pub(super) struct Owners {
    /// The slot and the key of each list.
    pub lists: Vec<(Slot, String)>,
    /// For each server and list, whether it was served after the server's last event. A lease may have ended since.
    served: Vec<Vec<bool>>,
}

impl Owners {
    pub fn new(tags: &[String], servers: usize) -> Owners {
        let lists = Vec::from_iter(tags.iter().map(|tag| (Slot::of(tag.as_bytes()), list_key(tag))));
        Owners { served: vec![vec![false; lists.len()]; servers], lists }
    }
}

impl World<'_> {
    /// Whether a node leads its shard, and answers reads.
    pub(super) fn is_leader(&self, pid: Pid) -> bool {
        let process = &self.processes[pid.index()];
        process.is_up() && process.server().is_some_and(|it| it.answers_reads())
    }

    pub(super) fn owns(&self, pid: Pid, slot: Slot) -> bool {
        let view = self.processes[pid.index()].server().filter(|_| self.is_leader(pid)).and_then(view_of);
        view.is_some_and(|view| view.is_mine(slot) && view.hold(slot).is_none_or(|hold| hold < Hold::Granted))
    }

    /// The length of a list on a node. It is 0 if the node lacks it.
    pub(super) fn length_at(&mut self, pid: Pid, list: usize) -> usize {
        self.processes[pid.index()].server_mut().map_or(0, |it| it.length(self.owners.lists[list].1.as_bytes()))
    }

    fn serves_list(&mut self, pid: Pid, list: usize) -> bool {
        let slot = self.owners.lists[list].0;
        let view = || self.processes[pid.index()].server().and_then(view_of);
        self.owns(pid, slot)
            && (view().is_some_and(|it| it.migrating_to(slot).is_none()) || self.length_at(pid, list) > 0)
    }

    /// Something has happened to a process.
    pub(super) fn watch_owner(&mut self, pid: Pid) -> Result<(), String> {
        if pid.index() >= self.servers || self.owners.lists.is_empty() {
            return Ok(());
        }
        let view = self.processes[pid.index()].server().filter(|_| self.is_leader(pid)).and_then(view_of);
        for list in 0..self.owners.lists.len() {
            let slot = self.owners.lists[list].0;
            let serves = view.as_ref().is_some_and(|it| it.is_mine(slot)) && self.serves_list(pid, list);
            let has_served = std::mem::replace(&mut self.owners.served[pid.index()][list], serves);
            if !serves {
                continue;
            }
            for other in (0..self.servers).map(|n| Pid(n as u16)).filter(|it| *it != pid) {
                if self.owners.served[other.index()][list] && self.serves_list(other, list) {
                    return Err(format!("two nodes serve one slot: {} and {} serve {slot}", other.0, pid.0));
                }
            }
            let acknowledged = self.durable.as_ref().map_or(0, |it| it.record.borrow().history.length(list));
            if !has_served && self.length_at(pid, list) < acknowledged {
                return Err(format!("a node serves one slot without its writes: {} serves {slot}", pid.0));
            }
        }
        Ok(())
    }

    /// A slot that no node owns.
    pub(super) fn unowned_slot(&self) -> Option<Slot> {
        let mut slots = self.owners.lists.iter().map(|(slot, _)| *slot);
        slots.find(|slot| !(0..self.servers).any(|n| self.owns(Pid(n as u16), *slot)))
    }

    /// Fails unless every slot has an owner within `limit`.
    pub(super) fn await_owners(&mut self, limit: Micros, when: &str) -> Result<(), String> {
        let end = self.u.now + limit;
        while let Some(slot) = self.unowned_slot() {
            if self.u.now >= end {
                return Err(format!("no node serves a slot {when}: {slot}"));
            }
            self.step(self.u.now + SLICE)?;
        }
        Ok(())
    }
}
