//! The commands by which people and tools move slots.

use crate::action::{Due, Keys, SetSlot};
use crate::cluster::Cluster;
use crate::id::NodeId;
use crate::node::Key;
use crate::turn::Turn;
use newtypes::{Slot, SlotSet};
use resp::error::{Error, cluster as error};

/// The slots of a command, if each passes `check` and is named once.
fn each_once(slots: &[Slot], check: impl Fn(Slot) -> Result<(), Error>) -> Result<SlotSet, Error> {
    let mut named = SlotSet::new();
    for slot in slots {
        check(*slot)?;
        named.insert(*slot).ok_or_else(|| error::slot_twice(slot.number()))?;
    }
    Ok(named)
}

impl Cluster {
    /// `ADDSLOTS` and `ADDSLOTSRANGE`.
    ///
    /// A replica has no slots of its own: no node would learn of them, and a node that learned its epoch would not believe its primary.
    pub(crate) fn add_my_slots(&mut self, slots: &[Slot]) -> Result<(), Error> {
        if self.nodes.myself().is_replica() {
            return Err(error::ADDSLOTS_ON_REPLICA);
        }
        let named = each_once(slots, |slot| {
            let is_free = self.adds_recorded(slot)? || self.slots.owner(slot).is_none() || self.is_freed(slot);
            is_free.ok_or_else(|| error::slot_busy(slot.number()))
        })?;
        self.reown(&named);
        let me = self.nodes.me;
        for slot in self.close_unrecorded(named).iter() {
            self.slots.give(&mut self.nodes, slot, me);
        }
        // If a power failure undid a claim that peers have received, they would keep redirecting to a node without the slot.
        self.todo.save_surely();
        self.todo.save_and_judge();
        Ok(())
    }

    /// `DELSLOTS` and `DELSLOTSRANGE`.
    pub(crate) fn delete_slots(&mut self, t: &mut Turn<'_>, slots: &[Slot], keys: &dyn Keys) -> Result<(), Error> {
        let is_assigned =
            |slot: Slot| self.slots.owner(slot).is_some().ok_or_else(|| error::slot_unassigned(slot.number()));
        let named = each_once(slots, is_assigned)?;
        self.free_slots(t, &named, keys)?;
        for slot in self.close_unrecorded(named).iter() {
            self.slots.release(&mut self.nodes, slot);
        }
        self.todo.save_and_judge();
        Ok(())
    }

    /// Ends the import marks of these slots, and returns those that gossip assigns.
    fn close_unrecorded(&mut self, mut slots: SlotSet) -> SlotSet {
        for slot in slots.iter() {
            self.slots.importing.remove(&slot);
            self.slots.taken.remove(&slot);
            self.unmark(slot);
        }
        slots.subtract(&self.ownership.routes.recorded);
        slots
    }

    pub(crate) fn flush_my_slots(&mut self, t: &mut Turn<'_>, keys: &dyn Keys) -> Result<(), Error> {
        if !keys.is_empty() {
            return Err(error::FLUSHSLOTS);
        }
        let me = self.nodes.me;
        self.free_slots(t, &self.nodes[me].slots.clone(), keys)?;
        self.slots.release_all(&mut self.nodes, me);
        self.todo.save_and_judge();
        Ok(())
    }

    /// The node that `SETSLOT MIGRATING` or `IMPORTING` names.
    pub(crate) fn other_primary(&self, id: NodeId) -> Result<Key, Error> {
        let key = self.nodes.find(&id).ok_or_else(|| error::setslot_unknown(id.as_bytes()))?;
        if key == self.nodes.me {
            return Err(error::SETSLOT_MYSELF);
        }
        if self.nodes[key].is_replica() { Err(error::SETSLOT_NOT_PRIMARY) } else { Ok(key) }
    }

    /// Whether `SETSLOT` may be done; the other node, if it names one.
    pub(crate) fn may_set_slot(
        &self,
        slot: Slot,
        what: SetSlot,
        keys: &dyn Keys,
        from_primary: bool,
    ) -> Result<Option<Key>, Error> {
        let me = self.nodes.me;
        if !from_primary && self.nodes[me].is_replica() {
            return Err(error::SETSLOT_ON_REPLICA);
        }
        if self.has_unverified_data() {
            return Err(error::DOWN);
        }
        let settles_export = !from_primary && self.check_no_migration(slot, what)?;
        let mine = self.slots.owner(slot) == Some(me);
        match what {
            SetSlot::Migrating(_) if self.nodes[me].is_primary() && !mine => {
                Err(error::setslot_not_owner(slot.number()))
            }
            SetSlot::Importing(_) if mine => Err(error::setslot_owner(slot.number())),
            SetSlot::Migrating(id) | SetSlot::Importing(id) => self.other_primary(id).map(Some),
            SetSlot::Stable => Ok(None),
            SetSlot::Node(id) => {
                let key = self.nodes.find(&id).ok_or_else(|| error::unknown_node(id.as_bytes()))?;
                if self.nodes[key].is_replica() {
                    return Err(error::SETSLOT_NOT_PRIMARY);
                }
                if mine && key != me && keys.count(slot) != 0 && !settles_export {
                    return Err(error::setslot_keys(slot.number()));
                }
                Ok(Some(key))
            }
        }
    }

    pub(crate) fn do_set_slot(
        &mut self,
        t: &mut Turn<'_>,
        slot: Slot,
        what: SetSlot,
        keys: &dyn Keys,
        from_primary: bool,
    ) -> Result<(), Error> {
        let node = self.may_set_slot(slot, what, keys, from_primary)?;
        if self.entry_of(slot).is_some() {
            // A lagging replica replays a move from before the slot was recorded.
            return Ok(());
        }
        self.unmark(slot);
        if node != Some(self.nodes.primary_of(self.nodes.me)) {
            // It may go back to where it came from.
            self.slots.taken.remove(&slot);
            self.forget_receipts(&[slot].into_iter().collect());
        }
        if let (Ok(true), Some(owner)) = (self.check_no_migration(slot, what), node) {
            self.settle_export(t, slot, owner);
            self.todo.save_surely();
            return Ok(());
        }
        match (what, node) {
            // Managers tell every primary who has a slot now, and most have heard it from the new owner: there is nothing
            // to be written.
            (SetSlot::Node(_), Some(to)) if self.slots.is_settled(slot, to) => return Ok(()),
            (SetSlot::Migrating(_), Some(to)) => {
                t.notice(|| format!("Migrating slot {slot} to node {}", self.called(to)));
                self.slots.migrating.insert(slot, to);
            }
            (SetSlot::Importing(_), Some(from)) => {
                t.notice(|| format!("Importing slot {slot} from node {}", self.called(from)));
                self.note_owner(t, slot, from);
                self.slots.importing.insert(slot, from);
                self.slots.lost.remove(slot);
            }
            (SetSlot::Node(_), Some(to)) => self.settle_slot(t, slot, to, keys),
            (_, _) => {
                t.notice(|| format!("Marking slot {slot} stable"));
                self.slots.migrating.remove(&slot);
                self.slots.importing.remove(&slot);
            }
        }
        self.todo.save_and_judge();
        // The source drops the slot as soon as the target has answered. A replica of the target that was killed and then elected
        // would claim the shard's other slots without it.
        if matches!(what, SetSlot::Node(_)) && node == Some(self.nodes.primary_of(self.nodes.me)) {
            self.todo.due = if self.nodes.myself().is_primary() { Due::Promise } else { Due::Answer };
        }
        Ok(())
    }

    /// The end of a migration, said on each side: the slot is this node's now.
    fn settle_slot(&mut self, t: &mut Turn<'_>, slot: Slot, to: Key, keys: &dyn Keys) {
        t.notice(|| format!("Assigning slot {slot} to node {}", self.called(to)));
        let me = self.nodes.me;
        if keys.count(slot) == 0 {
            self.slots.migrating.remove(&slot);
        }
        let primary = self.nodes.primary_of(me);
        let was_ours = self.slots.owner(slot) == Some(primary);
        self.note_owner(t, slot, to);
        self.slots.give(&mut self.nodes, slot, to);
        if was_ours && to != primary && self.nodes[primary].slot_count == 0 {
            if self.follows_last_slot() {
                t.notice(|| {
                    let who = self.called(to);
                    format!("Lost my last slot during slot migration. Reconfiguring myself as a replica of {who}")
                });
                self.become_replica(t, to, true, true);
                self.todo.save_surely();
                self.todo.broadcast = true;
            } else if self.nodes[me].is_primary() {
                t.notice(|| log_text::cluster::empty_primary(&self.called(to)));
            }
        }
        let ours = to == me || self.nodes[me].replica_of == Some(to);
        let giver = if ours { self.slots.importing.remove(&slot) } else { None };
        let Some(giver) = giver else { return };
        self.remember_giver(t, slot, giver);
        if to == me {
            // The claim needs a new epoch to win over the giver's.
            if self.bump(t) {
                t.notice(|| format!("ConfigEpoch updated after importing slot {slot}"));
            }
            self.todo.broadcast = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Now;
    use crate::action::{Action, Outbox};
    use crate::codec::Flags;
    use crate::node::Node;
    use crate::testing::with_another_primary;
    use structures::random::Random;

    struct NoKeys;

    impl Keys for NoKeys {
        fn count(&self, _: Slot) -> u64 {
            0
        }

        fn is_empty(&self) -> bool {
            true
        }
    }

    #[test]
    fn a_packet_from_before_the_source_owned_the_slot_does_not_complete_its_import() {
        let (mut cluster, id) = with_another_primary();
        let mut out = Outbox::new();
        let (source, slot) = (cluster.nodes.find(&id).unwrap(), Slot::new(7).unwrap());
        for step in [SetSlot::Node(id), SetSlot::Importing(id)] {
            cluster.set_slot(Now::at(2), slot, step, &NoKeys, false, &mut out).unwrap();
        }
        for (now, owner) in [(300, source), (100_000, cluster.nodes.me)] {
            cluster.health.ok = true;
            let mut t = Turn { now: Now::at(now).timer(), out: &mut out, verbosity: newtypes::LogLevel::Warning };
            cluster.claim(&mut t, source, crate::id::Epoch(0), &newtypes::SlotSet::new());
            assert_eq!(cluster.slots.owner(slot), Some(owner), "at {now} ms");
        }
    }

    #[test]
    fn an_old_packet_does_not_complete_an_import_however_the_previous_move_became_known() {
        for has_heard_claim in [true, false] {
            let mut out = Outbox::new();
            let (mut cluster, id) = with_another_primary();
            let random = &mut Random::new(4);
            let former = NodeId::random(random);
            cluster.nodes.add(Node::new(former, NodeId::random(random), Flags::PRIMARY, 0)).unwrap();
            let (source, former) = (cluster.nodes.find(&id).unwrap(), cluster.nodes.find(&former).unwrap());
            let slot = Slot::new(7).unwrap();
            cluster.slots.give(&mut cluster.nodes, slot, former);
            if has_heard_claim {
                let mut t = Turn { now: Now::at(2).timer(), out: &mut out, verbosity: newtypes::LogLevel::Warning };
                cluster.claim(&mut t, source, crate::id::Epoch(1), &[slot].into_iter().collect());
                cluster.set_slot(Now::at(2), slot, SetSlot::Node(id), &NoKeys, false, &mut out).unwrap();
            }
            cluster.set_slot(Now::at(2), slot, SetSlot::Importing(id), &NoKeys, false, &mut out).unwrap();
            for (now, is_complete) in [(300, false), (100_000, true)] {
                cluster.health.ok = true;
                let mut t = Turn { now: Now::at(now).timer(), out: &mut out, verbosity: newtypes::LogLevel::Warning };
                cluster.claim(&mut t, source, crate::id::Epoch(0), &newtypes::SlotSet::new());
                let is_mine = cluster.slots.owner(slot) == Some(cluster.nodes.me);
                assert_eq!(is_mine, is_complete, "at {now} ms, claim heard: {has_heard_claim}");
            }
        }
    }

    #[test]
    fn a_slot_that_was_taken_is_on_the_disk_before_its_giver_lets_go() {
        let (mut cluster, id) = with_another_primary();
        let mut out = Outbox::new();
        let slot = Slot::new(7).unwrap();
        cluster.set_slot(Now::at(2), slot, SetSlot::Importing(id), &NoKeys, false, &mut out).unwrap();
        assert!(out.actions().iter().any(|action| matches!(action, Action::ConfigChanged { by: Due::Soon })));
        out.drain().for_each(drop);
        let me = cluster.my_id();
        cluster.set_slot(Now::at(2), slot, SetSlot::Node(me), &NoKeys, false, &mut out).unwrap();
        assert!(out.actions().iter().any(|action| matches!(action, Action::SaveConfig { .. })), "a new epoch");
        let next = Slot::new(9).unwrap();
        cluster.set_slot(Now::at(2), next, SetSlot::Importing(id), &NoKeys, false, &mut out).unwrap();
        out.drain().for_each(drop);
        cluster.set_slot(Now::at(2), next, SetSlot::Node(me), &NoKeys, false, &mut out).unwrap();
        assert!(out.actions().iter().any(|action| matches!(action, Action::ConfigChanged { by: Due::Promise })));
        // Whose the slot is now is written as well, but not again for everybody who says it.
        let slot = Slot::new(8).unwrap();
        for writes in [true, false] {
            out.drain().for_each(drop);
            cluster.set_slot(Now::at(3), slot, SetSlot::Node(id), &NoKeys, false, &mut out).unwrap();
            let written = out.actions().iter().any(|action| matches!(action, Action::ConfigChanged { .. }));
            assert_eq!(written, writes);
        }
    }

    #[test]
    fn added_slots_are_on_the_disk_before_peers_learn_of_them() {
        let (mut cluster, _) = with_another_primary();
        assert!(!cluster.todo.fsync);
        cluster.add_my_slots(&[Slot::new(7).unwrap()]).unwrap();
        assert!(cluster.todo.fsync);
    }

    #[test]
    fn a_replica_saves_a_slot_that_its_primary_takes_before_it_acknowledges() {
        let (mut cluster, id) = with_another_primary();
        let mut out = Outbox::new();
        let (me, primary) = (cluster.nodes.me, cluster.nodes.find(&id).unwrap());
        cluster.nodes[me].flags = Flags::MYSELF | Flags::REPLICA;
        cluster.nodes.set_primary(me, Some(primary));
        cluster.set_slot(Now::at(2), Slot::new(7).unwrap(), SetSlot::Node(id), &NoKeys, true, &mut out).unwrap();
        assert!(out.actions().iter().any(|action| matches!(action, Action::ConfigChanged { by: Due::Answer })));
    }
}
