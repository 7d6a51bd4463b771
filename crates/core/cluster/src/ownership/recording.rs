//! Gives an entry to the slots that a shard serves by gossip (rule 7): at creation, after an upgrade, and after `ADDSLOTS`.
//!
//! The leader pings the leader of every other shard. A pong confirms the slots that it does not claim, if its sender has the read lease,
//! knows the same entries, and has forgotten the same shards. The asker claims the slots throughout, so two rivals refuse each other until
//! their epochs choose one.

use std::collections::BTreeSet;

use newtypes::SlotSet;
use roster::weaken::{Rule, is_weak};

use super::entry::Entry;
use super::table::{Table, runs_of};
use crate::cluster::Cluster;
use crate::codec::header::{ENTRIES, LEADS};
use crate::codec::{Header, Kind};
use crate::id::{NodeId, ShardId};
use crate::login::Level;
use crate::migration::common;
use crate::node::{Key, Node};
use crate::turn::Turn;

/// One round of confirmations.
pub(super) struct Recording {
    /// The slots that no answer has claimed.
    slots: SlotSet,
    since: i64,
    confirmed: BTreeSet<ShardId>,
}

impl Cluster {
    /// The only shard with slots needs no entries before its first move. If it joined another cluster, they would compete there.
    fn wants_entries(&self) -> bool {
        let has_rival =
            || self.nodes.iter().any(|(_, node)| node.owns_slots() && node.shard != self.nodes.myself().shard);
        let is_moving = self.ownership.commands.has_pending() || self.migrations.is_active();
        self.durability.own.is_active && (is_moving || !self.ownership.routes.table.is_empty() || has_rival())
    }

    /// The slots of this primary that have no entry, and are not being moved by gossip.
    fn unrecorded_slots(&self) -> SlotSet {
        let mut slots = self.nodes.myself().slots.clone();
        slots.subtract(&self.ownership.routes.recorded);
        slots.subtract(&self.migrations.exporting_slots());
        self.slots.migrating.keys().for_each(|slot| _ = slots.remove(*slot));
        slots
    }

    /// A node of a release that would refuse a record with entries.
    pub(crate) fn node_without_entries(&self) -> Option<Key> {
        self.nodes.iter().find(|(_, node)| node.lacks_entries()).map(|(key, _)| key)
    }

    /// A durable node that runs 0.9.0. Until a named cluster has seen all nodes upgraded, so may one that has sent no header.
    pub fn older_node(&self) -> Option<NodeId> {
        let is_named = self.config.login.as_ref().is_some_and(|login| !login.is_optional);
        let is_upgrading = is_named && self.required == Level::Nothing && self.ownership.routes.table.is_empty();
        let is_older = |node: &Node| match node.features {
            Some(_) => node.lacks_entries() && node.participation.is_some_and(|it| it.is_active),
            None => is_upgrading && !node.is_handshake(),
        };
        self.nodes.iter().find(|(key, node)| *key != self.nodes.me && is_older(node)).map(|(_, node)| node.id)
    }

    /// A node that keeps the cluster from getting its first entry. After that there is no way back to a release without entries.
    fn unready_node(&self) -> Option<Key> {
        let is_unready =
            |(key, node): &(Key, &Node)| *key != self.nodes.me && !node.is_handshake() && node.features.is_none();
        let unready = self.nodes.iter().find(is_unready).filter(|_| self.ownership.routes.table.is_empty());
        unready.map(|(key, _)| key).or_else(|| self.node_without_entries())
    }

    /// The primaries whose confirmation is missing. One that has failed without slots cannot claim any.
    fn unconfirmed(&self) -> impl Iterator<Item = Key> {
        let confirmed = self.ownership.recording.as_ref().map(|it| &it.confirmed);
        let is_asked = move |(key, node): &(Key, &Node)| {
            (node.owns_slots() || node.is_primary() && node.is_normal() && self.participation_of(*key).is_active)
                && node.shard != self.nodes.myself().shard
                && !confirmed.is_some_and(|shards| shards.contains(&node.shard))
                && !is_weak(Rule::Confirmations)
        };
        self.nodes.iter().filter(is_asked).map(|(key, _)| key)
    }

    /// The node that this primary's unrecorded slots wait for.
    pub(crate) fn recording_obstacle(&self) -> Option<Key> {
        let is_needed = self.wants_entries() && !self.unrecorded_slots().is_empty();
        let least_healthy = || self.unconfirmed().min_by_key(|key| self.nodes[*key].is_normal());
        is_needed.then(|| self.unready_node().or_else(least_healthy))?
    }

    /// The fields of `CLUSTER INFO` about the slots of a durable shard that cannot move yet.
    pub(crate) fn recording_fields(&self) -> Vec<String> {
        let mut slots = self.nodes[self.nodes.primary_of(self.nodes.me)].slots.clone();
        slots.subtract(
            &self
                .ownership
                .known
                .slots(|entry| entry.holder().is_some() && entry.parties().all(|it| self.is_known_shard(it))),
        );
        let count = self.wants_entries().then(|| format!("cluster_my_slots_unrecorded:{}", slots.len()));
        let obstacle =
            self.recording_obstacle().map(|key| format!("cluster_recording_waits_for:{}", self.nodes[key].id));
        count.into_iter().chain(obstacle).collect()
    }

    /// How many slots of this primary have been unrecorded for a node timeout, and the node that they wait for.
    pub fn stalled_recording(&self) -> Option<(usize, NodeId)> {
        self.ownership.unrecorded_since.filter(|since| self.last_turn - since > self.config.timeout_ms())?;
        Some((self.unrecorded_slots().len(), self.nodes[self.recording_obstacle()?].id))
    }

    pub(super) fn tick_recording(&mut self, t: &mut Turn<'_>) {
        let wanted = if self.wants_entries() { self.unrecorded_slots() } else { SlotSet::new() };
        let may_record = !wanted.is_empty() && self.leads(t.now) && self.unready_node().is_none();
        let super::Ownership { recording, unrecorded_since, .. } = &mut self.ownership;
        *unrecorded_since = unrecorded_since.or(Some(t.now)).filter(|_| !wanted.is_empty());
        recording.take_if(|it| common(&it.slots, &wanted).is_empty());
        if !may_record {
            return;
        }
        recording.get_or_insert_with(|| Recording { slots: wanted, since: t.now, confirmed: BTreeSet::new() });
        let unconfirmed = Vec::from_iter(self.unconfirmed());
        self.ownership.is_due |= unconfirmed.is_empty();
        for key in unconfirmed {
            if let Some(link) = self.nodes[key].link.filter(|_| self.nodes[key].ping_sent == 0 && self.is_linked(key)) {
                self.send_gossip(t, link, Kind::Ping, true);
            }
        }
    }

    /// A node has answered a ping with this header, whose claim has not been corrected.
    pub(crate) fn receive_confirmation(&mut self, sender: Key, header: &Header) {
        let (node, digest) = (&self.nodes[sender], self.ownership.routes.digest);
        let Some(recording) = self.ownership.recording.as_mut().filter(|it| node.reached >= it.since) else { return };
        let is_current = header.features & ENTRIES == 0 || header.features & LEADS != 0 && header.digest == digest;
        if header.replica_of.is_none() && is_current && node.shard != self.nodes.myself().shard {
            recording.slots.subtract(&header.slots);
            recording.confirmed.insert(node.shard);
            let is_complete = self.unconfirmed().count() == 0;
            self.ownership.is_due |= is_complete;
        }
    }

    /// The entries for the slots that all other shards have confirmed.
    pub(super) fn take_recording(&mut self) -> Option<Table> {
        let is_complete = self.unconfirmed().next().is_none() && self.unready_node().is_none();
        let slots = common(&self.ownership.recording.take_if(|_| is_complete)?.slots, &self.unrecorded_slots());
        let entry = Entry::recorded(self.ownership.routes.table.highest_generation(), self.nodes.myself().shard);
        Some(runs_of(&slots).map(|run| (run, entry)).collect())
    }
}
