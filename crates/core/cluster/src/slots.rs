//! Who owns which slot, and what happens when somebody claims one.
//!
//! ```text
//!   owner:      slot ──► node            the table that redirections come from
//!   unclaimed:  slots whose owner no longer says that it has them (they are on their way to another)
//!   migrating:  slot ──► to whom         set by CLUSTER SETSLOT on the giving side
//!   importing:  slot ──► from whom       and on the taking side
//! ```
//!
//! A primary tells all its slots in every packet, under its configuration epoch. A claim wins a slot that is free, that
//! its owner no longer claims, or that is owned under a smaller epoch; so after a failover or a migration the newest claim
//! spreads, and everybody ends with the same table.
//!
//! A durable shard moves its slots by [entries](crate::ownership) instead.
//!
//! **Where the peers delete, we set aside.** A primary that hears that its slot went to another node may still hold keys
//! of it: the move was cut short, or an old claim came back. Redis deletes them on this hearsay alone. Here the slots are
//! handed out by [`Action::SetAside`], and the keys are kept, unserved, until somebody decides.

use crate::action::Action;
use crate::cluster::Cluster;
use crate::id::{Epoch, NodeId};
use crate::node::{Key, Nodes};
use crate::taken::Taken;
use crate::turn::Turn;
use newtypes::{LogLevel, Slot, SlotSet};
use roster::weaken::{Rule, is_weak};
use std::collections::BTreeMap;

/// The tables of slots.
pub(crate) struct Slots {
    owner: Vec<Option<Key>>,
    pub unclaimed: SlotSet,
    pub migrating: BTreeMap<Slot, Key>,
    pub importing: BTreeMap<Slot, Key>,
    /// Slots of this node, or of its primary, whose giver may still claim them.
    pub taken: BTreeMap<Slot, Taken>,
    /// Slots that have moved to another shard, and until when packets from before their new owner had them may arrive.
    pub moved_until: BTreeMap<Slot, i64>,
    /// Slots of [`Action::SetAside`] that this node has neither owned nor imported since.
    pub lost: SlotSet,
    /// Slots that changed hands in this call: their shard channels lose their subscribers. Few calls move any.
    pub moved: Option<SlotSet>,
}

impl Slots {
    pub fn new() -> Slots {
        Slots {
            owner: vec![None; Slot::COUNT],
            unclaimed: SlotSet::new(),
            migrating: BTreeMap::new(),
            importing: BTreeMap::new(),
            taken: BTreeMap::new(),
            moved_until: BTreeMap::new(),
            lost: SlotSet::new(),
            moved: None,
        }
    }

    pub fn owner(&self, slot: Slot) -> Option<Key> {
        self.owner[slot.index()]
    }

    /// Nobody owns it, or its owner has stopped saying so.
    pub fn is_free(&self, slot: Slot) -> bool {
        self.owner(slot).is_none() || self.unclaimed.contains(slot)
    }

    /// Whether this node is known to own the slot, and the slot is not on its way.
    pub fn is_settled(&self, slot: Slot, owner: Key) -> bool {
        self.owner(slot) == Some(owner)
            && !self.is_free(slot)
            && !self.migrating.contains_key(&slot)
            && !self.importing.contains_key(&slot)
    }

    /// Gives a slot to a node, taking it from who had it.
    pub fn give(&mut self, nodes: &mut Nodes, slot: Slot, to: Key) {
        self.release(nodes, slot);
        if to == nodes.me {
            self.lost.remove(slot);
        }
        let others_have_replicas =
            nodes[to].slot_count == 0 && nodes.iter().any(|(_, node)| !node.is_replica() && !node.replicas.is_empty());
        let node = &mut nodes[to];
        if node.slots.insert(slot) {
            node.slot_count += 1;
            if node.slot_count == 1 && others_have_replicas {
                node.flags.set(crate::codec::Flags::MIGRATE_TO);
            }
        }
        self.owner[slot.index()] = Some(to);
    }

    /// Makes a slot nobody's; tells whether it was somebody's.
    pub fn release(&mut self, nodes: &mut Nodes, slot: Slot) -> bool {
        self.unclaimed.remove(slot);
        let Some(owner) = self.owner[slot.index()].take() else { return false };
        let node = &mut nodes[owner];
        if node.slots.remove(slot) {
            node.slot_count -= 1;
        }
        self.moved.get_or_insert_default().insert(slot);
        true
    }

    /// Makes all slots of a node nobody's; tells how many.
    pub fn release_all(&mut self, nodes: &mut Nodes, of: Key) -> usize {
        let slots = nodes[of].slots.clone();
        slots.iter().filter(|slot| self.release(nodes, *slot)).count()
    }

    /// Forgets every slot that is being given or taken.
    pub fn close_all(&mut self) {
        self.migrating.clear();
        self.importing.clear();
    }

    /// A failover within a shard: what was one node's is the other's, also where others are giving or taking.
    pub fn inherit(&mut self, nodes: &mut Nodes, from: Key, to: Key) -> Inherited {
        let slots = nodes[from].slots.clone();
        slots.iter().for_each(|slot| self.give(nodes, slot, to));
        let redirect = |table: &mut BTreeMap<Slot, Key>| {
            let redirected = table.iter_mut().filter(|(_, key)| **key == from).map(|(slot, key)| {
                *key = to;
                *slot
            });
            redirected.collect()
        };
        let (importing, migrating) = (redirect(&mut self.importing), redirect(&mut self.migrating));
        Inherited { slots: slots.len(), importing, migrating }
    }

    /// Takes a node that goes away out of all tables.
    pub fn forget(&mut self, nodes: &mut Nodes, key: Key) {
        self.release_all(nodes, key);
        self.migrating.retain(|_, to| *to != key);
        self.importing.retain(|_, from| *from != key);
        self.taken.retain(|_, taken| taken.from != key);
    }

    /// The slots about which a node's claim may say something that is not known; the others need no look.
    fn news(&self, known: &SlotSet, claimed: &SlotSet) -> SlotSet {
        let mut news = known.difference(claimed);
        news.unite(&self.unclaimed);
        for slot in self.migrating.keys().chain(self.importing.keys()) {
            news.insert(*slot);
        }
        news
    }

    /// The slots that a node may be said to have: not those that it has stopped claiming.
    pub fn claimed_by(&self, nodes: &Nodes, key: Key) -> SlotSet {
        let mut slots = nodes[key].slots.clone();
        slots.subtract(&self.unclaimed);
        slots
    }
}

/// What a node has taken over from another of its shard.
pub(crate) struct Inherited {
    pub slots: usize,
    /// Slots that this node takes from it.
    pub importing: Vec<Slot>,
    /// Slots that this node gives to it.
    pub migrating: Vec<Slot>,
}

/// What a claim changed, as far as this node is concerned.
#[derive(Default)]
struct Claim {
    /// Slots that were this node's own.
    lost: SlotSet,
    /// Slots that were this node's own, and that an atomic migration has handed over with their keys.
    handed_over: SlotSet,
    /// Slots of this node's shard that moved.
    from_my_shard: usize,
    /// Slots that came from other shards, for the log.
    moved: Vec<(Slot, Key)>,
}

impl Cluster {
    /// Takes in a node's claim to slots, made in its own packet or reported by another's.
    pub(crate) fn claim(&mut self, t: &mut Turn<'_>, claimant: Key, epoch: Epoch, claimed: &SlotSet) {
        let me = self.nodes.me;
        if claimant == me {
            t.notice(|| "Discarding UPDATE message about myself.".to_owned());
            return;
        }
        let mine = if self.nodes.myself().is_primary() { Some(me) } else { self.nodes.myself().replica_of };
        let mut claim = Claim::default();
        for slot in self.slots.news(&self.nodes[claimant].slots, claimed).iter() {
            if claimed.contains(slot) {
                self.claim_slot(t, claimant, epoch, slot, mine, &mut claim);
            } else {
                self.unclaim_slot(t, claimant, epoch, slot);
            }
        }
        self.log_moves(t, claimant, &claim.moved);
        self.follow_the_slots(t, claimant, epoch, claimed, mine, claim);
    }

    /// `to` has the slot. If that is news, its packets without the slot may be older than its ownership, and are no release.
    pub(crate) fn note_owner(&mut self, t: &Turn<'_>, slot: Slot, to: Key) {
        if self.slots.owner(slot).is_none_or(|owner| !self.nodes.same_shard(owner, to)) {
            self.slots.moved_until.insert(slot, self.older_packets_end(t));
        }
    }

    /// Gives granted slots of this node to the target of their migration, without waiting for its claim on the bus.
    pub(crate) fn hand_over(&mut self, t: &mut Turn<'_>, target: Key, slots: &SlotSet) {
        for slot in slots.iter() {
            self.note_owner(t, slot, target);
            self.slots.give(&mut self.nodes, slot, target);
        }
        self.todo.save_and_judge();
        let claim = Claim { handed_over: slots.clone(), from_my_shard: slots.len(), ..Claim::default() };
        self.follow_the_slots(t, target, self.nodes[target].config_epoch, slots, Some(self.nodes.me), claim);
    }

    /// The claimant says that it has the slot.
    fn claim_slot(
        &mut self,
        t: &mut Turn<'_>,
        claimant: Key,
        epoch: Epoch,
        slot: Slot,
        mine: Option<Key>,
        claim: &mut Claim,
    ) {
        let owner = self.slots.owner(slot);
        if owner == Some(claimant) {
            self.slots.unclaimed.remove(slot);
            return;
        }
        let free = self.slots.is_free(slot);
        let is_ours = owner.is_some_and(|owner| self.nodes.same_shard(owner, self.nodes.me));
        let is_granted = is_ours && self.is_granted_to(slot, claimant, epoch);
        let is_outdated = owner.is_some_and(|owner| self.nodes[owner].config_epoch >= epoch);
        let is_void = || is_ours && self.was_received_from(slot, claimant);
        if !free && !is_granted && (is_outdated || is_void()) {
            return;
        }
        let me = self.nodes.me;
        let is_reopened = !is_granted && self.reopen_import(t, slot, claimant);
        if let Some(owner) = owner.filter(|_| !is_reopened) {
            if !free && !self.nodes.same_shard(owner, claimant) {
                claim.moved.push((slot, owner));
            }
            if owner == me {
                let is_migrated = self.was_granted_to(slot, claimant);
                if is_migrated { &mut claim.handed_over } else { &mut claim.lost }.insert(slot);
            }
            if Some(owner) == mine {
                claim.from_my_shard += 1;
            }
        }
        // Another shard has it: whoever moved it has decided, and our own giving of it is over. Within the shard it is a
        // failover, and the giving goes on.
        if let Some(to) = self.slots.migrating.get(&slot).copied()
            && !self.nodes.same_shard(claimant, me)
        {
            t.notice(|| format!("Slot {slot} is no longer being migrated to node {}.", self.called(to)));
            self.slots.migrating.remove(&slot);
        }
        if let Some(from) = self.slots.importing.get(&slot).copied()
            && from != claimant
        {
            if self.nodes.same_shard(claimant, from) {
                t.verbose(|| format!("Slot {slot} is now being imported from node {}.", self.called(claimant)));
                self.slots.importing.insert(slot, claimant);
            } else {
                t.notice(|| format!("Slot {slot} is no longer being imported from node {}.", self.called(from)));
                self.slots.importing.remove(&slot);
            }
        }
        // Not for a slot that had no owner: a node that joins learns all 16384 that way.
        if owner.is_some() {
            self.note_owner(t, slot, claimant);
        }
        self.slots.give(&mut self.nodes, slot, claimant);
        self.todo.save_and_judge();
    }

    /// The claimant does not say that it has the slot.
    fn unclaim_slot(&mut self, t: &mut Turn<'_>, claimant: Key, epoch: Epoch, slot: Slot) {
        if self.slots.owner(slot) == Some(claimant) {
            // It stays bound, so that clients are still sent there and further; but nobody is told any more that it is
            // the claimant's.
            self.slots.unclaimed.insert(slot);
        }
        if let Some(to) = self.slots.migrating.get(&slot).copied()
            && to != claimant
            && (self.nodes[to].config_epoch < epoch || self.nodes[to].is_replica())
            && self.nodes.same_shard(to, claimant)
        {
            t.verbose(|| format!("Slot {slot} is now being migrated to node {}.", self.called(claimant)));
            self.slots.migrating.insert(slot, claimant);
            self.todo.save_and_judge();
        }
        // A new epoch is for all slots of this node, so it waits for a majority: one that has just come back may have been replaced.
        // Until then the slot stays the claimant's, so this comes again with its next packet.
        let (me, has_just_moved) =
            (self.nodes.me, self.slots.moved_until.get(&slot).is_some_and(|until| t.now <= *until));
        let is_current = self.nodes[me].is_primary() && self.health.ok && !self.lacks_read_lease(t.now);
        if self.slots.importing.get(&slot) == Some(&claimant) && is_current && !has_just_moved {
            // This node missed the last step, or took over from a primary that did.
            t.notice(|| format!("Slot {slot} was released by node {}: its import is complete.", self.called(claimant)));
            self.slots.importing.remove(&slot);
            if self.slots.owner(slot) != Some(me) {
                self.slots.give(&mut self.nodes, slot, me);
                self.bump(t);
                self.todo.save_and_judge();
                self.todo.fsync = true;
            }
        }
    }

    /// Decides what a claim makes of this node: a replica of the claimant, an empty primary, or what it was.
    fn follow_the_slots(
        &mut self,
        t: &mut Turn<'_>,
        claimant: Key,
        epoch: Epoch,
        claimed: &SlotSet,
        mine: Option<Key>,
        claim: Claim,
    ) {
        let me = self.nodes.me;
        if !claim.handed_over.is_empty() {
            debug_assert!(
                claim.handed_over.iter().all(|slot| self.slots.owner(slot) == Some(claimant)),
                "invariant 8, and 2 of migration: keys are deleted before the target owns their slot"
            );
            t.out.push(Action::DropSlotKeys { slots: claim.handed_over });
        }
        let same_shard = self.nodes.same_shard(claimant, me);
        let mut lost_to_claimant = claim.from_my_shard > 0;
        if !lost_to_claimant
            && self.nodes.myself().replica_of != Some(claimant)
            && claimed.is_empty()
            && self.nodes.myself().slot_count == 0
            && self.nodes.epoch_of(me) < epoch
            && same_shard
        {
            // A failover in a shard without slots.
            lost_to_claimant = true;
        }
        let none_left = mine.is_none_or(|mine| self.nodes[mine].slot_count == 0);
        // A roster has one leader. A replica that stayed with the former primary, for a slot that the successor does not claim,
        // would take over with that slot alone, and leave the others to a primary that cannot lead.
        let is_successor = self.has_roster()
            && self.nodes.myself().is_replica()
            && same_shard
            && mine != Some(claimant)
            && !claimed.is_empty()
            && self.nodes.epoch_of(me) < epoch
            && !is_weak(Rule::Successor);
        if lost_to_claimant && none_left || is_successor {
            // After a failover and a migration, the last slot can go to another shard although this shard still has slots.
            let primary = if same_shard { claimant } else { self.promoted_in_shard().unwrap_or(claimant) };
            let leaves_shard = !self.nodes.same_shard(primary, me);
            if self.follows_last_slot() || !leaves_shard {
                t.notice(|| {
                    format!(
                        "Configuration change detected. Reconfiguring myself as a replica of node {}",
                        self.called(primary)
                    )
                });
                if !same_shard {
                    self.set_aside(t, claim.lost, claimant);
                }
                self.become_replica(t, primary, leaves_shard, leaves_shard);
                self.todo.save_and_judge();
                self.todo.fsync = true;
                self.todo.broadcast = true;
                return;
            }
            if self.nodes.myself().is_primary() && claimed.len() >= claim.from_my_shard {
                t.notice(|| log_text::cluster::empty_primary(&self.called(claimant)));
            }
        }
        if self.nodes.myself().is_primary() {
            self.set_aside(t, claim.lost, claimant);
        }
    }

    /// The primary with slots that has replaced this node, or this node's primary, in a failover.
    fn promoted_in_shard(&self) -> Option<Key> {
        let (me, epoch) = (self.nodes.me, self.nodes.epoch_of(self.nodes.me));
        let shard = self.nodes.iter().filter(|(key, _)| self.nodes.same_shard(*key, me));
        let promoted = shard.filter(|(_, node)| node.is_primary() && node.slot_count > 0 && node.config_epoch > epoch);
        promoted.max_by_key(|(_, node)| node.config_epoch).map(|(key, _)| key)
    }

    fn set_aside(&mut self, t: &mut Turn<'_>, slots: SlotSet, owner: Key) {
        if !slots.is_empty() {
            self.slots.lost.unite(&slots);
            t.out.push(Action::SetAside { slots, owner: Some(self.nodes[owner].id) });
        }
    }

    fn log_moves(&mut self, t: &mut Turn<'_>, to: Key, moved: &[(Slot, Key)]) {
        if t.verbosity > LogLevel::Notice {
            return;
        }
        let mut rest = moved;
        while let Some(&(first, from)) = rest.first() {
            let follows = |(i, (slot, owner)): (usize, &(Slot, Key))| {
                *owner == from && usize::from(slot.number()) == first.index() + i
            };
            let run = rest.iter().enumerate().take_while(|&entry| follows(entry)).count();
            let last = rest[run - 1].0;
            rest = &rest[run..];
            t.notice(|| {
                format!(
                    "Slot range [{first}, {last}] is migrated from node {} to node {}.",
                    self.called(from),
                    self.called(to)
                )
            });
        }
    }

    /// The slots in which keys were found. What nobody owns becomes ours; what another owns is set aside.
    pub(crate) fn adopt_slots(&mut self, t: &mut Turn<'_>, held: &SlotSet) {
        self.slots.lost = SlotSet::new();
        if self.nodes.myself().is_replica() {
            return;
        }
        let stray = self.stray_slots(held);
        self.set_aside_foreign(t, &stray);
        for slot in stray.iter().filter(|slot| self.slots.owner(*slot).is_none()).collect::<Vec<_>>() {
            t.notice(|| format!("I have keys for unassigned slot {slot}. Taking responsibility for it."));
            let me = self.nodes.me;
            self.slots.give(&mut self.nodes, slot, me);
            self.todo.save_and_judge();
            self.todo.fsync = true;
        }
    }

    /// Sets aside the keys of those of these slots that have an owner, which must be another node.
    pub(crate) fn set_aside_foreign(&mut self, t: &mut Turn<'_>, slots: &SlotSet) {
        let mut foreign: BTreeMap<Key, SlotSet> = BTreeMap::new();
        for (slot, owner) in slots.iter().filter_map(|slot| Some((slot, self.slots.owner(slot)?))) {
            foreign.entry(owner).or_default().insert(slot);
        }
        for (owner, slots) in foreign {
            self.set_aside(t, slots, owner);
        }
    }

    /// Whether the keys that this primary has in the slot date from before another node took it. Those of an import that
    /// was interrupted do not: they may be the only copies.
    pub fn has_lost(&self, slot: Slot) -> bool {
        self.slots.lost.contains(slot)
    }

    /// The `held` slots that this node neither owns nor imports.
    fn stray_slots(&self, held: &SlotSet) -> SlotSet {
        let mut stray = held.clone();
        stray.subtract(&self.nodes.myself().slots);
        stray.subtract(&self.migrations.importing_slots());
        stray.subtract(&self.log().slots(|entry| entry.involves(self.nodes.myself().shard)));
        stray.iter().filter(|slot| !self.slots.importing.contains_key(slot)).collect()
    }

    /// The `held` slots that another shard owns and this node does not import, each with its owner.
    pub fn foreign_slots(&self, held: &SlotSet) -> Vec<(Slot, NodeId)> {
        let owner = |slot| self.slots.owner(slot).filter(|owner| !self.nodes.same_shard(*owner, self.nodes.me));
        self.stray_slots(held).iter().filter_map(|slot| Some((slot, self.nodes[owner(slot)?].id))).collect()
    }

    /// Replaces the migrating and importing slots with those of a full sync. Unknown nodes are added by their ID.
    pub(crate) fn take_open_slots(&mut self, t: &mut Turn<'_>, open: &[(Slot, bool, NodeId)], held: &SlotSet) {
        if !(open.is_empty() && self.slots.migrating.is_empty() && self.slots.importing.is_empty()) {
            self.todo.save_and_judge();
        }
        self.slots.migrating.clear();
        // Imported keys still need protection from a late claim by their source.
        self.slots.importing.retain(|slot, _| held.contains(*slot));
        self.slots.taken.retain(|slot, _| held.contains(*slot));
        for (slot, migrating, id) in open {
            let Some(key) = self.node_by_name(t, *id) else { continue };
            let table = if *migrating { &mut self.slots.migrating } else { &mut self.slots.importing };
            table.insert(*slot, key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::action::Outbox;
    use crate::codec::Flags;
    use crate::id::NodeId;
    use crate::node::Node;
    use crate::testing::with_another_primary;
    use structures::random::Random;

    fn two() -> (Nodes, Key, Key) {
        let random = &mut Random::new(3);
        let mut node = || Node::new(NodeId::random(random), NodeId::random(random), Flags::PRIMARY, 0);
        let mut nodes = Nodes::new(node());
        let other = nodes.add(node()).unwrap();
        let me = nodes.me;
        (nodes, me, other)
    }

    #[test]
    fn a_node_that_missed_a_migration_and_a_failover_stays_in_its_shard() {
        for case in 0..8 {
            let [is_replica, failover_first, allow_replica_migration] = [1, 2, 4].map(|bit| case & bit != 0);
            let (mut cluster, id) = with_another_primary();
            cluster.config.allow_replica_migration = allow_replica_migration;
            let (me, target) = (cluster.nodes.me, cluster.nodes.find(&id).unwrap());
            let (shard, random) = (cluster.nodes[me].shard, &mut Random::new(4));
            let mut add = || cluster.nodes.add(Node::new(NodeId::random(random), shard, Flags::PRIMARY, 0)).unwrap();
            let (promoted, old) = (add(), if is_replica { add() } else { me });
            if is_replica {
                cluster.nodes[me].flags = Flags::MYSELF | Flags::REPLICA;
                cluster.nodes.set_primary(me, Some(old));
            }
            let mut claims =
                [(target, 1), (promoted, 2)].map(|(key, number)| (key, number, Slot::new(number).unwrap()));
            claims.iter().for_each(|&(.., slot)| cluster.slots.give(&mut cluster.nodes, slot, old));
            if failover_first {
                claims.reverse();
            }
            let mut t = Turn { now: 100, out: &mut Outbox::new(), verbosity: LogLevel::Warning };
            for (claimant, epoch, slot) in claims {
                cluster.nodes[claimant].config_epoch = Epoch(epoch.into());
                cluster.claim(&mut t, claimant, Epoch(epoch.into()), &[slot].into_iter().collect());
            }
            assert_eq!(cluster.nodes.myself().replica_of, Some(promoted), "case {case}");
        }
    }

    #[test]
    fn a_drained_node_stays_in_its_shard_if_that_has_a_roster() {
        for has_roster in [false, true] {
            let (mut cluster, id) = with_another_primary();
            cluster.durability.own.is_active = has_roster;
            let (me, target, slot) = (cluster.nodes.me, cluster.nodes.find(&id).unwrap(), Slot::new(1).unwrap());
            cluster.slots.give(&mut cluster.nodes, slot, me);
            cluster.nodes[target].config_epoch = Epoch(1);
            let mut t = Turn { now: 100, out: &mut Outbox::new(), verbosity: LogLevel::Warning };
            cluster.claim(&mut t, target, Epoch(1), &[slot].into_iter().collect());
            assert_eq!(cluster.nodes.myself().replica_of, (!has_roster).then_some(target));
        }
    }

    #[test]
    fn a_slot_has_one_owner_and_counts_agree() {
        let (mut nodes, me, other) = two();
        let mut slots = Slots::new();
        for slot in Slot::all().take(10) {
            slots.give(&mut nodes, slot, me);
        }
        let third = Slot::new(3).unwrap();
        slots.give(&mut nodes, third, other);
        slots.give(&mut nodes, third, other);
        assert_eq!((nodes[me].slot_count, nodes[other].slot_count), (9, 1));
        assert_eq!((nodes[me].slots.len(), slots.owner(third)), (9, Some(other)));
        assert!(slots.moved.as_ref().is_some_and(|moved| moved.contains(third)));
        assert!(slots.release(&mut nodes, third) && !slots.release(&mut nodes, third));
        assert_eq!(slots.release_all(&mut nodes, me), 9);
        assert_eq!(nodes[me].slot_count, 0);
    }

    #[test]
    fn an_heir_takes_open_slots_too() {
        let (mut nodes, me, other) = two();
        let mut slots = Slots::new();
        let slot = |n| Slot::new(n).unwrap();
        slots.give(&mut nodes, slot(1), other);
        slots.migrating.insert(slot(5), other);
        slots.importing.insert(slot(6), other);
        assert_eq!(slots.inherit(&mut nodes, other, me).slots, 1);
        assert_eq!((slots.owner(slot(1)), slots.migrating[&slot(5)], slots.importing[&slot(6)]), (Some(me), me, me));
        slots.forget(&mut nodes, me);
        assert!(slots.owner(slot(1)).is_none() && slots.migrating.is_empty() && slots.importing.is_empty());
    }

    #[test]
    fn what_its_owner_does_not_claim_is_free() {
        let (mut nodes, _, other) = two();
        let mut slots = Slots::new();
        let slot = Slot::new(9).unwrap();
        slots.give(&mut nodes, slot, other);
        assert!(!slots.is_free(slot));
        slots.unclaimed.insert(slot);
        assert!(slots.is_free(slot) && slots.claimed_by(&nodes, other).is_empty());
        slots.give(&mut nodes, slot, other);
        assert!(!slots.is_free(slot));
    }
}
