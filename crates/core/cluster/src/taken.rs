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
//! An atomic migration back to the source causes the same claim. Its grant, which replicas receive, tells the two apart.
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
}

impl Cluster {
    /// When every packet that has been sent so far has arrived or never will.
    pub(crate) fn older_packets_end(&self, t: &Turn<'_>) -> i64 {
        t.now + self.config.timeout_ms() * TIMEOUTS
    }

    pub(crate) fn remember_giver(&mut self, t: &Turn<'_>, slot: Slot, from: Key) {
        let until = self.older_packets_end(t);
        self.slots.taken.insert(slot, Taken { from, until, bids: 0 });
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
        let may_bid = may_bid && !self.lacks_read_lease(t.now);
        let mut bids = false;
        let mut taken = std::mem::take(&mut self.slots.taken);
        taken.retain(|slot, taken| {
            let is_giver = self.is_giver(taken, claimant);
            if may_bid && is_giver && claimed.contains(*slot) {
                (bids, taken.bids) = (true, taken.bids + 1);
            }
            let has_let_go =
                is_giver && itself && !claimed.contains(*slot) || self.nodes.same_shard(taken.from, primary);
            self.slots.owner(*slot) == Some(primary) && taken.bids < BIDS && !(has_let_go && t.now > taken.until)
        });
        self.slots.taken = taken;
        if bids {
            self.bump(t);
        }
    }

    /// A claim has won a slot. True if it goes back to its giver, and this node could not outbid that: then it is imported again.
    pub(crate) fn reopen_import(&mut self, t: &mut Turn<'_>, slot: Slot, claimant: Key) -> bool {
        let is_giver = self.slots.taken.get(&slot).is_some_and(|taken| self.is_giver(taken, claimant));
        if !is_giver || self.nodes.myself().is_primary() {
            return false;
        }
        t.notice(|| format!("Slot {slot} is still claimed by node {}: its import continues.", self.called(claimant)));
        self.slots.taken.remove(&slot);
        self.slots.importing.insert(slot, claimant);
        true
    }

    /// The primary exports these slots, so it does not import them. A lagging replica may have seen the target's claim first.
    pub(crate) fn close_reopened_imports(&mut self, granted: &SlotSet) {
        if self.slots.importing.extract_if(.., |slot, _| granted.contains(*slot)).count() > 0 {
            self.todo.save_and_judge();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::action::Outbox;
    use crate::codec::Flags;
    use crate::id::NodeId;
    use crate::migration::{Handover, Record};
    use crate::node::Node;
    use crate::testing::with_another_primary;
    use newtypes::LogLevel;
    use structures::random::Random;

    #[derive(Clone, Copy, Debug)]
    enum Event {
        SourceClaims,
        Grant,
        FullSync,
        FullSyncWithKeys,
    }

    /// Whether a replica imports a slot after these events, which follow the end of its key-by-key migration.
    fn imports_after(events: &[Event]) -> bool {
        let (mut cluster, source_id) = with_another_primary();
        let (me, source) = (cluster.nodes.me, cluster.nodes.find(&source_id).unwrap());
        let id = NodeId::random(&mut Random::new(4));
        let primary = cluster.nodes.add(Node::new(id, cluster.nodes.myself().shard, Flags::PRIMARY, 0)).unwrap();
        cluster.nodes[me].flags = Flags::MYSELF | Flags::REPLICA;
        cluster.nodes.set_primary(me, Some(primary));
        let [slot, other] = [7, 8].map(|number| Slot::new(number).unwrap());
        [slot, other].into_iter().for_each(|slot| cluster.slots.give(&mut cluster.nodes, slot, primary));
        let (now, out) = (crate::Now::at(100), &mut Outbox::new());
        cluster.turn(now, out, |cluster, t| cluster.remember_giver(t, slot, source));
        for event in events {
            match event {
                Event::SourceClaims => {
                    cluster
                        .turn(now, out, |cluster, t| cluster.claim(t, source, Epoch(9), &[slot].into_iter().collect()));
                }
                Event::Grant => {
                    let grant = Handover::parse(&format!("{id}:{source_id}:0:7-7")).unwrap();
                    cluster.follow_migration(now, Record::Granted(grant), out);
                }
                Event::FullSync => cluster.open_slots(now, &[], &SlotSet::new(), out),
                Event::FullSyncWithKeys => cluster.open_slots(now, &[], &SlotSet::full(), out),
            }
        }
        cluster.slots.importing.contains_key(&slot)
    }

    #[test]
    fn a_replica_does_not_import_a_slot_that_was_migrated_back() {
        assert!(imports_after(&[Event::SourceClaims]), "a late claim reopens the import");
        assert!(imports_after(&[Event::FullSyncWithKeys, Event::SourceClaims, Event::FullSyncWithKeys]));
        for news in [Event::Grant, Event::FullSync] {
            assert!(!imports_after(&[news, Event::SourceClaims]), "{news:?} before the claim");
            assert!(!imports_after(&[Event::SourceClaims, news]), "{news:?} after the claim");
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
