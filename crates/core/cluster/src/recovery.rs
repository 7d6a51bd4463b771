//! What a node does with the data it finds after a restart.
//!
//! ```text
//!   primary:  loading ──► comparing offsets ──┬─ no replica is ahead ──► serves clients and replicas
//!                                             └─ a replica is ahead ───► announces its own FAIL ──► replica of the winner
//!   replica:  loading ──► electable, if `nodes.conf` says that it was in sync and the data set is its shard's
//! ```
//!
//! A primary that restarts faster than the node timeout is never marked FAIL. If it comes back empty or from an old snapshot,
//! a full sync would destroy the only complete data set. So it serves nothing until it has seen the offset of each replica,
//! or that replica is down. If one is ahead, it broadcasts a FAIL message about itself. That is safe without a quorum because
//! it accepts no writes, and Redis and Valkey replicas react to it with an ordinary election.
//!
//! If no replica that is ahead may be promoted, the primary stays down until an operator decides: `CLUSTER FAILOVER FORCE` on
//! the replica keeps the replica's data, `CLUSTER BUMPEPOCH` on the primary keeps the primary's.
//!
//! Redis and Valkey primaries do none of this; [`crate::upstream`] protects the replicas of those.

use authority::compare;

use crate::cluster::Cluster;
use crate::codec::Flags;
use crate::node::{Key, Node};
use crate::turn::Turn;
use newtypes::{SlotSet, UnixMillis};
use std::collections::BTreeSet;

/// How often a primary that is behind repeats its FAIL message.
const ANNOUNCE_EVERY_MS: i64 = 500;
/// For how many node timeouts other nodes may still act on a FAIL message: two until it expires, one to notice.
const ANNOUNCEMENT_TIMEOUTS: i64 = 3;

/// The data set that a node loaded at startup.
#[derive(Clone, Copy, Debug)]
pub struct Loaded<'a> {
    /// Its replication offset; 0 if the files record none.
    pub offset: u64,
    /// The slots that contain keys.
    pub slots: &'a SlotSet,
    /// When it was saved, if it came from a snapshot.
    pub saved_at: Option<UnixMillis>,
}

/// How far a node is with its restart.
#[derive(Default, Debug)]
pub(crate) enum Recovery {
    #[default]
    Done,
    Loading {
        /// When this replica was last in sync, according to `nodes.conf`.
        synced_at: Option<UnixMillis>,
        /// The nodes that were marked FAIL before the restart.
        failed: BTreeSet<Key>,
    },
    Comparing(Comparison),
}

/// A restarted primary compares its offset with those of its replicas.
#[derive(Default, Debug)]
pub(crate) struct Comparison {
    /// The offset of the loaded data. Keys that expire afterwards move the journal, but add no data.
    offset: u64,
    /// Replicas that were down while this primary served, so their offsets may belong to an abandoned history.
    outdated: BTreeSet<Key>,
    /// The replicas that were ahead at the last look.
    ahead: Vec<Key>,
    /// When this primary last announced its own failure.
    announced_at: Option<i64>,
}

impl Recovery {
    pub fn is_loading(&self) -> bool {
        matches!(self, Recovery::Loading { .. })
    }

    /// The offset under comparison.
    pub fn offset(&self) -> Option<u64> {
        self.comparison().map(|comparison| comparison.offset)
    }

    /// Whether this primary has asked to be replaced.
    pub fn has_stepped_down(&self) -> bool {
        self.comparison().is_some_and(|comparison| comparison.announced_at.is_some())
    }

    fn comparison(&self) -> Option<&Comparison> {
        match self {
            Recovery::Comparing(comparison) => Some(comparison),
            _ => None,
        }
    }
}

impl Cluster {
    /// Whether this is a restarted primary whose data set may be older than that of a replica.
    pub(crate) fn has_unverified_data(&self) -> bool {
        !matches!(self.recovery, Recovery::Done)
            && self.nodes.myself().owns_slots()
            && self.shard_replicas().next().is_some()
    }

    /// The replicas of this primary. Soon after a failover, `nodes.conf` may still list them under its predecessor. If the
    /// predecessor has kept slots that this node did not know of, its replicas stay with it and would never replace this node.
    fn shard_replicas(&self) -> impl Iterator<Item = Key> {
        let (me, shard) = (self.nodes.me, self.nodes.myself().shard);
        let is_orphan =
            |node: &Node| node.is_replica() && !node.replica_of.is_some_and(|key| self.nodes[key].owns_slots());
        let is_ours = move |node: &Node| node.replica_of == Some(me) || node.shard == shard && is_orphan(node);
        self.nodes.iter().filter(move |(_, node)| is_ours(node)).map(|(key, _)| key)
    }

    pub(crate) fn finish_loading(&mut self, t: &mut Turn<'_>, loaded: Loaded<'_>) {
        let Recovery::Loading { synced_at, failed } = std::mem::take(&mut self.recovery) else { return };
        if self.nodes.myself().is_primary() {
            let offset = compare::position(loaded.offset, !loaded.slots.is_empty());
            // Any data set is better than none.
            let outdated = if offset == 0 { BTreeSet::new() } else { failed };
            self.recovery = Recovery::Comparing(Comparison { offset, outdated, ..Comparison::default() });
        } else if let Some(synced_at) = synced_at {
            self.restore_sync(t, synced_at, loaded);
        }
        self.update_waits(t);
        self.todo.state = true;
        self.todo.view = true;
    }

    /// Takes the next step of a restarted primary.
    pub(crate) fn compare_with_replicas(&mut self, t: &mut Turn<'_>) {
        let Recovery::Comparing(comparison) = &mut self.recovery else { return };
        let mut comparison = std::mem::take(comparison);
        // With a roster, the witnesses decide which copies are complete.
        let is_over =
            !self.nodes.myself().owns_slots() || self.durability.own.is_active || self.compare(t, &mut comparison);
        self.recovery = if is_over { Recovery::Done } else { Recovery::Comparing(comparison) };
        self.todo.view |= is_over;
        if self.recovery.has_stepped_down() {
            self.announce_own_failure(t);
        }
    }

    /// Returns whether this primary may serve.
    fn compare(&self, t: &mut Turn<'_>, comparison: &mut Comparison) -> bool {
        // Flags from the file are stale until the others have had time to answer, and a minority suspects everybody.
        let trusts_flags = self.health.may_vote && !self.is_in_minority(t.now);
        let (mut ahead, mut awaited) = (Vec::new(), false);
        for key in self.shard_replicas().filter(|key| !comparison.outdated.contains(key)) {
            let replica = &self.nodes[key];
            if replica.data_received == 0 {
                awaited |= !(trusts_flags && replica.is(Flags::FAIL | Flags::PFAIL));
            } else if comparison.offset < replica.offset && !(trusts_flags && replica.has_failed()) {
                ahead.push(key);
            }
        }
        let is_electable = |key: &Key| !self.nodes[*key].is(Flags::NOFAILOVER);
        if let Some(best) = ahead.iter().max_by_key(|key| self.nodes[**key].offset)
            && comparison.ahead.is_empty()
        {
            let (replica, offset) = (self.called(*best), self.nodes[*best].offset);
            t.warning(|| log_text::cluster::behind_replica(comparison.offset, &replica, offset));
        }
        // Not before it may vote: in a cluster of one or two shards the election needs its vote.
        if ahead.iter().any(is_electable) && self.health.may_vote {
            comparison.announced_at.get_or_insert(0);
        }
        comparison.ahead = ahead;
        let expired = |at: i64| t.now - at > self.config.timeout_ms() * ANNOUNCEMENT_TIMEOUTS;
        comparison.ahead.is_empty() && !awaited && comparison.announced_at.is_none_or(expired)
    }

    fn announce_own_failure(&mut self, t: &mut Turn<'_>) {
        let Recovery::Comparing(comparison) = &mut self.recovery else { return };
        let is_due = comparison.announced_at.is_some_and(|at| t.now - at >= ANNOUNCE_EVERY_MS);
        if is_due && comparison.ahead.iter().any(|key| !self.nodes[*key].is(Flags::NOFAILOVER)) {
            comparison.announced_at = Some(t.now);
            self.tell_failure(t, self.nodes.me);
        }
    }

    /// An operator declares the loaded data set authoritative. Returns false if it was not in doubt.
    ///
    /// The new config epoch makes the replicas accept a full sync, including those that are down now.
    pub(crate) fn keep_loaded_data(&mut self, t: &mut Turn<'_>) -> bool {
        if self.recovery.comparison().is_none() {
            return false;
        }
        t.warning(|| log_text::cluster::KEEPS_LOADED_DATA.to_owned());
        self.recovery = Recovery::Done;
        self.take_next_epoch();
        self.todo.state = true;
        true
    }
}

#[cfg(test)]
mod tests {
    use newtypes::Slot;

    use super::*;
    use crate::id::NodeId;
    use crate::testing::with_another_primary;
    use structures::random::Random;

    #[test]
    fn a_restarted_primary_does_not_wait_for_the_replica_of_a_predecessor_that_has_kept_slots() {
        let (mut cluster, id) = with_another_primary();
        let (me, predecessor) = (cluster.nodes.me, cluster.nodes.find(&id).unwrap());
        let replica = Node::new(NodeId::random(&mut Random::new(4)), cluster.nodes[me].shard, Flags::REPLICA, 0);
        let replica = cluster.nodes.add(replica).unwrap();
        cluster.nodes.set_primary(replica, Some(predecessor));
        cluster.slots.give(&mut cluster.nodes, Slot::new(7).unwrap(), me);
        cluster.recovery = Recovery::Comparing(Comparison::default());
        assert!(cluster.has_unverified_data());
        cluster.slots.give(&mut cluster.nodes, Slot::new(8).unwrap(), predecessor);
        assert!(!cluster.has_unverified_data());
    }
}
