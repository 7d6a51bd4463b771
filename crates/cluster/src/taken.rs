//! Slots that a command has just given to this node or its primary, and what their giver has said before.
//!
//! ```text
//!   giver   epoch 9 ── "42 is mine" ─────────────── late ───────────────┐
//!   taker   epoch 8, the largest it knows ── SETSLOT 42 NODE taker ─────▼── 9 > 8: 42 would be the giver's again
//! ```
//!
//! The end of a migration takes a new epoch, so that the taker's claim wins over the giver's ([`Cluster::bump`]), but not when
//! the taker's own is the largest that it knows. The giver may have taken one a moment ago, for another slot. Its packets of
//! that moment then claim the slot under a larger epoch; and when it has let go, the slot is nobody's.
//!
//! So the taker remembers who gave. When the giver claims the slot under a larger epoch, the taker takes a larger one yet, before
//! the claim is looked at. A giver that nobody has told learns by this that the slot is gone. The memory ends with a command about
//! the slot, and when the giver is heard without it after a time in which every older packet has come or never will.
//!
//! A primary that may have been replaced takes no epoch: it would win over its own successor. Nor is anybody of its own shard a giver,
//! though one that gives its last slot becomes a replica there. And it bids only a few times: the giver may have been told the
//! same of the same slot, and both would go on for ever.
//!
//! A replica is told of the end before its primary acts on it, and can take no epoch. Where the giver's claim wins there, the
//! import is open again until the primary's claim comes: its shard has lost no slot, and if it is elected it keeps the keys.
//! An atomic migration back to the giver looks the same to a replica. It closes the import when its primary, which had claimed the
//! slot, is heard without it after all older packets.
//!
//! The peers lose such a slot, and delete the keys that have just arrived; and a replica whose shard had no other leaves for the giver.

use crate::cluster::Cluster;
use crate::id::Epoch;
use crate::node::Key;
use crate::turn::Turn;
use newtypes::{Slot, SlotSet};

/// No packet is on its way for longer than so many node timeouts: its connection would have been given up.
const TIMEOUTS: i64 = 2;

/// How often a giver is outbid for one slot. Once is enough, unless it takes further epochs before it hears of that.
const BIDS: u8 = 4;

/// From whom a slot was taken, and until when older packets may come.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Taken {
    pub from: Key,
    until: i64,
    bids: u8,
    /// This replica has heard its primary claim the slot.
    is_confirmed: bool,
    /// This replica imports the slot again.
    is_reopened: bool,
}

impl Cluster {
    /// When every packet that has been sent so far has arrived or never will.
    pub(crate) fn older_packets_end(&self, t: &Turn<'_>) -> i64 {
        t.now + self.config.timeout_ms() * TIMEOUTS
    }

    pub(crate) fn remember_giver(&mut self, t: &Turn<'_>, slot: Slot, from: Key) {
        let until = self.older_packets_end(t);
        self.slots.taken.insert(slot, Taken { from, until, bids: 0, is_confirmed: false, is_reopened: false });
    }

    fn is_giver(&self, taken: &Taken, node: Key) -> bool {
        self.nodes.same_shard(taken.from, node) && !self.nodes.same_shard(node, self.nodes.me)
    }

    /// To be called before a claim is looked at: sees to it that it takes no slot which the claimant's shard has given away.
    /// `itself`: the claimant speaks, not somebody about it.
    pub(crate) fn outbid_giver(
        &mut self,
        t: &mut Turn<'_>,
        claimant: Key,
        epoch: Epoch,
        claimed: &SlotSet,
        itself: bool,
    ) {
        self.check_source_claim(t, claimant, epoch, claimed);
        if self.slots.taken.is_empty() {
            return;
        }
        let primary = self.nodes.primary_of(self.nodes.me);
        let me = self.nodes.myself();
        let may_bid = me.is_primary() && epoch > me.config_epoch && !self.may_be_replaced(t.now);
        let mut bids = false;
        let mut taken = std::mem::take(&mut self.slots.taken);
        let mut given_back = Vec::new();
        taken.retain(|slot, taken| {
            let is_from_primary = claimant == primary && itself;
            taken.is_confirmed |= is_from_primary && claimed.contains(*slot);
            if taken.is_reopened {
                let is_open = me.is_replica() && self.slots.importing.contains_key(slot);
                let is_gone = is_from_primary && taken.is_confirmed && !claimed.contains(*slot) && t.now > taken.until;
                given_back.extend((is_open && is_gone).then_some(*slot));
                return is_open && !is_gone;
            }
            let is_giver = self.is_giver(taken, claimant);
            if may_bid && is_giver && claimed.contains(*slot) {
                (bids, taken.bids) = (true, taken.bids + 1);
            }
            let has_let_go =
                is_giver && itself && !claimed.contains(*slot) || self.nodes.same_shard(taken.from, primary);
            self.slots.owner(*slot) == Some(primary) && taken.bids < BIDS && !(has_let_go && t.now > taken.until)
        });
        self.slots.taken = taken;
        for slot in given_back {
            t.notice(|| format!("Slot {slot} was given back by the primary: its import is closed."));
            self.slots.importing.remove(&slot);
            self.todo.save_and_judge();
        }
        if bids {
            self.bump(t);
        }
    }

    /// A claim has won a slot. True if this is a replica, and the slot goes back to its giver: then it is imported again.
    pub(crate) fn reopen_import(&mut self, t: &mut Turn<'_>, slot: Slot, claimant: Key) -> bool {
        let is_giver = self.slots.taken.get(&slot).is_some_and(|it| !it.is_reopened && self.is_giver(it, claimant));
        if !is_giver || self.nodes.myself().is_primary() {
            return false;
        }
        t.notice(|| format!("Slot {slot} is still claimed by node {}: its import continues.", self.called(claimant)));
        self.slots.taken.entry(slot).and_modify(|taken| taken.is_reopened = true);
        self.slots.importing.insert(slot, claimant);
        true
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
    use newtypes::LogLevel;
    use structures::random::Random;

    #[test]
    fn a_replica_closes_the_import_of_a_slot_that_its_primary_has_given_back() {
        for has_claimed in [true, false] {
            let (mut cluster, id) = with_another_primary();
            let (me, giver) = (cluster.nodes.me, cluster.nodes.find(&id).unwrap());
            let random = &mut Random::new(4);
            let id = NodeId::random(random);
            cluster.nodes.add(Node::new(id, cluster.nodes.myself().shard, Flags::PRIMARY, 0)).unwrap();
            let primary = cluster.nodes.find(&id).unwrap();
            cluster.nodes[me].flags = Flags::MYSELF | Flags::REPLICA;
            cluster.nodes.set_primary(me, Some(primary));
            let slot = Slot::new(7).unwrap();
            let (with, without): (SlotSet, _) = ([slot].into_iter().collect(), SlotSet::new());
            cluster.slots.give(&mut cluster.nodes, slot, primary);
            let mut out = Outbox::new();
            let mut t = Turn { now: crate::Now::at(100).timer(), out: &mut out, verbosity: LogLevel::Warning };
            cluster.remember_giver(&t, slot, giver);
            cluster.outbid_giver(&mut t, primary, Epoch(0), if has_claimed { &with } else { &without }, true);
            cluster.claim(&mut t, giver, Epoch(9), &with);
            // A primary that never claimed the slot is still importing it.
            for (now, is_open) in [(200, true), (100_000, !has_claimed)] {
                t.now = crate::Now::at(now).timer();
                cluster.outbid_giver(&mut t, primary, Epoch(0), &without, true);
                assert_eq!(cluster.slots.importing.contains_key(&slot), is_open, "at {now} ms, claimed: {has_claimed}");
            }
        }
    }

    #[test]
    fn a_packet_from_before_the_giver_had_the_slot_does_not_say_that_it_has_let_go() {
        let (mut cluster, id) = with_another_primary();
        let mut out = Outbox::new();
        let (me, giver) = (cluster.nodes.me, cluster.nodes.find(&id).unwrap());
        let slot = Slot::new(7).unwrap();
        cluster.slots.give(&mut cluster.nodes, slot, me);
        cluster.health.may_vote = true;
        cluster.epochs.current = Epoch(9);
        cluster.nodes[giver].config_epoch = Epoch(9);
        let mut t = Turn { now: crate::Now::at(100_000).timer(), out: &mut out, verbosity: LogLevel::Warning };
        cluster.remember_giver(&t, slot, giver);
        cluster.outbid_giver(&mut t, giver, Epoch(4), &SlotSet::new(), true);
        cluster.outbid_giver(&mut t, giver, Epoch(9), &[slot].into_iter().collect(), true);
        assert!(cluster.nodes.myself().config_epoch > Epoch(9));
    }
}
