//! Replicas that move to where they are needed.
//!
//! A primary is *orphaned* when it has slots and no working replica, though it had one (or took over from one that had,
//! or got its first slots in a cluster with replicas). When that lasts, a spare replica moves to it. A replica is not spare if its
//! primary would keep fewer than `cluster-migration-barrier` replicas.
//!
//! Each replica announces whether it is spare, and all rank those that are in the same way, so they agree without an election:
//!
//! 1. Its primary keeps a replica that is as far away as before: in another zone, or else on another host.
//! 2. It is farthest from the orphan.
//! 3. Its primary has the most working replicas, and it has the smallest node ID.
//!
//! For the first two, a replica with `cluster-replica-no-failover` counts as nearest.
//!
//! Redis and Valkey use only the last rule. If that chooses one of them, it moves, and the others stay.

use std::cmp::Reverse;

use crate::cluster::Cluster;
use crate::codec::Flags;
use crate::codec::header::{KNOWS_PLACEMENT, MAY_MIGRATE};
use crate::node::Key;
use crate::turn::Turn;

/// How long a primary must have been orphaned. A failover looks like it for a moment.
const ORPHANED_MS: i64 = 5000;
/// How long a replica must have ranked first. The announcement of a better one may be on its way.
const CHOSEN_MS: i64 = 500;

impl Cluster {
    fn is_orphaned(&self, key: Key) -> bool {
        let node = &self.nodes[key];
        let is_reachable = !node.is(Flags::FAIL | Flags::NOADDR);
        node.owns_slots() && is_reachable && node.is(Flags::MIGRATE_TO) && self.nodes.working_replicas(key) == 0
    }

    /// Whether this node joins the shard that takes its shard's last slot. Under a roster, every write there would
    /// then wait for a node that is about to be removed.
    pub(crate) fn follows_last_slot(&self) -> bool {
        self.config.allow_replica_migration && !self.durability.own.is_active && !self.durability.own.is_loading
    }

    /// Whether this node is a spare replica.
    pub(crate) fn may_migrate(&self) -> bool {
        let Some(primary) = self.nodes.myself().replica_of else { return false };
        let healthy =
            self.nodes[primary].replicas.iter().filter(|key| !self.nodes[**key].is(Flags::FAIL | Flags::PFAIL));
        // A roster member, or a replica with data that its primary has lost, may be the last copy that could replace it.
        self.config.allow_replica_migration
            && !self.durability.own.is_member
            && !self.is_primary_behind()
            && healthy.count() as u64 > self.config.migration_barrier.max(1)
    }

    /// Moves this replica to an orphaned primary, if it is the one that should.
    pub(crate) fn migrate_if_needed(&mut self, t: &mut Turn<'_>) {
        for key in self.nodes.keys() {
            let since = self.is_orphaned(key).then(|| self.nodes[key].orphaned_since.unwrap_or(t.now));
            self.nodes[key].orphaned_since = since;
        }
        let orphans = self.nodes.iter().filter_map(|(key, node)| Some((node.id, key, node.orphaned_since?)));
        let chosen =
            orphans.min().filter(|(_, orphan, _)| self.health.ok && self.migrant(*orphan) == Some(self.nodes.me));
        self.migrant_since = chosen.map(|_| self.migrant_since.unwrap_or(t.now));
        if let Some(((_, orphan, orphaned_since), chosen_since)) = chosen.zip(self.migrant_since)
            && t.now - orphaned_since > ORPHANED_MS
            && t.now - chosen_since > CHOSEN_MS
        {
            t.notice(|| log_text::cluster::migrating_to_orphan(&self.called(orphan)));
            self.become_replica(t, orphan, true, true);
            self.todo.save_surely();
            self.todo.broadcast = true;
        }
    }

    /// The replica that is to move to `orphan`.
    fn migrant(&self, orphan: Key) -> Option<Key> {
        let nodes = &self.nodes;
        let is_donor =
            |key: Key| nodes[key].is_primary() && !nodes[key].has_failed() && nodes.working_replicas(key) > 1;
        let replicas =
            || nodes.iter().filter_map(|(key, node)| Some((key, node.replica_of.filter(|it| is_donor(*it))?)));
        let by_count = |&(key, donor): &(Key, Key)| (Reverse(nodes.working_replicas(donor)), nodes[key].id);
        let (first, _) = replicas().min_by_key(by_count)?;
        if first != nodes.me && nodes[first].placement & KNOWS_PLACEMENT == 0 && !nodes[first].has_failed() {
            return Some(first);
        }
        let distance = |one: Key, other: Key| nodes[one].place().distance(nodes[other].place());
        let spare = replicas().filter(|(key, _)| nodes[*key].placement & MAY_MIGRATE != 0 && !nodes[*key].has_failed());
        let best = spare.min_by_key(|&(key, donor)| {
            let protection = |it: Key, primary: Key| (!nodes[it].is(Flags::NOFAILOVER)).then(|| distance(it, primary));
            let siblings = nodes[donor].replicas.iter().filter(|it| **it != key && !nodes[**it].has_failed());
            let weakens_donor = siblings.filter_map(|it| protection(*it, donor)).max() < protection(key, donor);
            (weakens_donor, Reverse(protection(key, orphan)), by_count(&(key, donor)))
        });
        best.map(|(key, _)| key)
    }
}
