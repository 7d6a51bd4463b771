//! Routes each recorded slot to the shard that its latest entry names (rules 2 and 5).
//!
//! Within a shard, config epochs still choose the primary. So a node reads each header as if it claimed exactly the recorded slots of
//! its sender's shard. Elections and failovers then work as in a cluster whose slots never move.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use newtypes::{Slot, SlotSet};
use roster::weaken::{Rule, is_weak};

use super::entry::{Entry, State};
use super::table::{Table, slots_of};
use crate::cluster::Cluster;
use crate::codec::header::Digest;
use crate::codec::{Body, Header};
use crate::id::ShardId;
use crate::migration::{Hold, SlotRanges, SlotWait, WaitKind, common};
use crate::node::Key;
use crate::turn::Turn;

/// A wait is reported when it has lasted so long. Each move has some that last for a commit.
const NOTABLE_MS: i64 = 1000;

#[derive(Default)]
pub(crate) struct Routes {
    /// The known entries, and the later ones of the log.
    pub table: Table,
    /// The slots whose entry names only shards with a known node.
    pub recorded: SlotSet,
    /// The same for each shard.
    by_shard: BTreeMap<ShardId, SlotSet>,
    /// The slots whose entry names a shard that was forgotten, or is not known yet.
    orphaned: SlotSet,
    /// This node's shard and all known shards when the routes were computed.
    shards: Option<(ShardId, BTreeSet<ShardId>)>,
    pub digest: Digest,
    waits: BTreeMap<Entry, Wait>,
}

/// Slots that this primary neither serves nor redirects.
#[derive(PartialEq)]
struct Wait {
    slots: SlotSet,
    since: i64,
    hold: Option<Hold>,
}

impl Cluster {
    /// Brings the slot table in line with the entries, if either they or the nodes have changed.
    pub(crate) fn reroute(&mut self, t: &mut Turn<'_>) {
        let it = &self.ownership;
        if !it.is_stale && (!self.todo.save || it.routes.table.is_empty() && it.log.is_none() || is_weak(Rule::Claims))
        {
            return;
        }
        let members = self.nodes.iter().filter(|(_, node)| !node.is_handshake());
        let shards = (self.nodes.myself().shard, members.map(|(_, node)| node.shard).collect());
        if it.is_stale || it.routes.shards.as_ref() != Some(&shards) || self.nodes.len() == 1 {
            self.compute_routes(shards);
        }
        let (me, mut lost) = (self.nodes.me, SlotSet::new());
        for (shard, mut astray) in self.ownership.routes.by_shard.clone() {
            self.nodes
                .iter()
                .filter(|(_, node)| node.shard == shard)
                .for_each(|(_, node)| astray.subtract(&node.slots));
            if astray.is_empty() {
                continue;
            }
            lost.unite(&common(&astray, &self.nodes[me].slots));
            let primary = self.primary_of_shard(shard);
            for slot in astray.iter() {
                match primary {
                    Some(primary) => self.slots.give(&mut self.nodes, slot, primary),
                    None if self.slots.release(&mut self.nodes, slot) => {}
                    None => continue,
                }
                self.todo.save_and_judge();
            }
        }
        if !lost.is_empty() {
            // The log decides about the keys of its own slots.
            lost.subtract(&self.log().slots(|entry| entry.state != State::Free));
            self.set_aside_foreign(t, &lost);
        }
        self.forget_gossip_about_recorded_slots();
        self.update_waits(t);
    }

    fn compute_routes(&mut self, (mine, shards): (ShardId, BTreeSet<ShardId>)) {
        if self.nodes.iter().all(|(key, node)| key == self.nodes.me || node.is_handshake()) {
            // A node that has forgotten its cluster must not bring those entries to another one.
            self.ownership.known =
                self.ownership.known.runs().filter(|(_, it)| it.owner == mine || it.target == mine).collect();
        }
        let mut table = self.ownership.known.clone();
        table.merge(self.log());
        let mut routes = Routes { waits: std::mem::take(&mut self.ownership.routes.waits), ..Routes::default() };
        let mut unknown = BTreeSet::new();
        for (run, entry) in table.runs() {
            let Some(holder) = entry.holder() else { continue };
            let slots = match entry.parties().find(|shard| !shards.contains(shard)) {
                None => routes.by_shard.entry(holder).or_default(),
                Some(shard) => {
                    unknown.insert(shard);
                    &mut routes.orphaned
                }
            };
            slots_of(run).for_each(|slot| _ = slots.insert(slot));
        }
        routes.by_shard.values().for_each(|slots| routes.recorded.unite(slots));
        routes.digest = Digest::of(&self.ownership.known, &unknown);
        self.ownership.routes = Routes { table, shards: Some((mine, shards)), ..routes };
        (self.ownership.is_stale, self.ownership.is_due) = (false, true);
        self.expire_marks();
        self.todo.save();
    }

    /// What a move by gossip has left of a slot has no meaning once that is recorded.
    fn forget_gossip_about_recorded_slots(&mut self) {
        let recorded = self.ownership.routes.recorded.clone();
        self.slots.unclaimed.subtract(&recorded);
        self.slots.migrating.retain(|slot, _| !recorded.contains(*slot));
        self.slots.importing.retain(|slot, _| !recorded.contains(*slot));
        self.slots.taken.retain(|slot, _| !recorded.contains(*slot));
        self.forget_handovers(&recorded);
    }

    pub(crate) fn primary_of_shard(&self, shard: ShardId) -> Option<Key> {
        let own = self.nodes.primary_of(self.nodes.me);
        let primaries = self.nodes.iter().filter(|(_, node)| node.shard == shard && node.is_primary());
        primaries.max_by_key(|(key, node)| (*key == own, node.config_epoch, node.slot_count)).map(|(key, _)| key)
    }

    pub(super) fn is_known_shard(&self, shard: ShardId) -> bool {
        self.ownership.routes.shards.as_ref().is_some_and(|(_, shards)| shards.contains(&shard))
    }

    /// Replaces what a node of `shard` claims of the recorded slots with what the entries say.
    pub(crate) fn correct_claim(&self, shard: Option<ShardId>, claimed: &mut SlotSet) {
        let routes = &self.ownership.routes;
        claimed.subtract(&routes.recorded);
        if let Some(slots) = shard.and_then(|shard| routes.by_shard.get(&shard)) {
            claimed.unite(slots);
        }
    }

    /// The same for the claim in a header.
    pub(crate) fn corrected<'h>(&self, header: &'h Header, body: &Body<'_>) -> Cow<'h, Header> {
        let mut header = Cow::Borrowed(header);
        if !self.ownership.routes.by_shard.is_empty() && !is_weak(Rule::Claims) {
            let stated = if let Body::Ping { extensions, .. } = body { extensions.shard } else { None };
            let known = |id| self.nodes.find(&id).map(|key| self.nodes[key].shard);
            let shard = header.replica_of.and_then(known).or(stated).or(known(header.sender));
            self.correct_claim(shard, &mut header.to_mut().slots);
        }
        header
    }

    /// The slots of this shard's key-by-key moves, each with whether it leaves, and the primary of the other shard.
    pub(crate) fn shared_slots(&self) -> impl Iterator<Item = (Slot, bool, Key)> {
        let me = self.nodes.myself().shard;
        let moves =
            self.ownership.routes.table.runs().filter(move |(_, entry)| entry.is_shared() && entry.involves(me));
        let moves = moves.filter_map(move |(run, entry)| Some((run, entry, self.primary_of_shard(entry.peer_of(me))?)));
        moves.flat_map(move |(run, entry, peer)| slots_of(run).map(move |slot| (slot, entry.owner == me, peer)))
    }

    /// Whether a move of this shard has yet to end.
    pub(crate) fn has_unsettled_slots(&self) -> bool {
        let me = self.nodes.myself().shard;
        let is_unsettled = |entry: Entry| entry.state != State::Held && self.is_known_shard(entry.peer_of(me));
        self.ownership.routes.table.runs().any(|(_, entry)| entry.involves(me) && is_unsettled(entry))
    }

    /// Whether a primary waits for an entry before it answers requests for a slot. `logged` is what its log has.
    fn must_wait(&self, entry: Entry, logged: Option<Entry>, first: Slot) -> bool {
        let me = self.nodes.myself().shard;
        let is_pending = match entry.state {
            State::Given | State::Declined => true,
            State::Returning if self.ownership.known.get(first) != Some(entry) => true,
            // Neither shard would answer for a key that the source lacks.
            _ => {
                entry.is_shared() && (entry.state == State::Open || self.primary_of_shard(entry.peer_of(me)).is_none())
            }
        };
        entry.involves(me) && (is_pending || logged != Some(entry))
    }

    pub(crate) fn update_waits(&mut self, t: &mut Turn<'_>) {
        let (routes, me) = (&self.ownership.routes, self.nodes.myself());
        let mut waits = BTreeMap::new();
        let entries = routes.table.beside(self.log()).filter(|_| me.is_primary() && !self.recovery.is_loading());
        for (run, entry, logged) in entries {
            let Some(first) = Slot::new(run.start) else { continue };
            let slots: SlotSet = if routes.orphaned.contains(first) && self.has_roster() {
                // A shard may only be unknown to this node. Recording shows whether all shards have forgotten it.
                slots_of(run).filter(|slot| me.slots.contains(*slot)).collect()
            } else if routes.recorded.contains(first) && self.must_wait(entry, logged, first) {
                slots_of(run).collect()
            } else {
                continue;
            };
            let since = routes.waits.get(&entry).map_or(t.now, |wait| wait.since);
            // The source of an open move only spares its clients a loop of redirections. It must go on serving its own keys.
            let is_optional = routes.recorded.contains(first) && entry.state == State::Open && logged == Some(entry);
            let hold = match t.now - since {
                waited if is_optional => (waited < NOTABLE_MS).then_some(Hold::All),
                waited if waited > self.config.timeout_ms() => Some(Hold::Refused),
                _ => Some(Hold::All),
            };
            if !slots.is_empty() {
                waits.entry(entry).or_insert(Wait { slots: SlotSet::new(), since, hold }).slots.unite(&slots);
            }
        }
        self.todo.view |= waits != routes.waits;
        self.ownership.routes.waits = waits;
    }

    pub(crate) fn held_slots(&self) -> Vec<(SlotSet, Hold)> {
        self.ownership.routes.waits.values().filter_map(|wait| Some((wait.slots.clone(), wait.hold?))).collect()
    }

    /// The slots that have waited notably long for another shard.
    pub(crate) fn entry_waits(&self) -> impl Iterator<Item = SlotWait> {
        let me = self.nodes.myself().shard;
        let waits = self.ownership.routes.waits.iter().filter(|(_, wait)| self.last_turn - wait.since >= NOTABLE_MS);
        waits.filter_map(move |(entry, wait)| {
            let (kind, node) = if entry.parties().any(|shard| !self.is_known_shard(shard)) {
                (WaitKind::Record, self.recording_obstacle()?)
            } else if entry.state == State::Held || wait.hold.is_none() {
                return None;
            } else {
                (
                    WaitKind::Move,
                    self.nodes
                        .iter()
                        .filter(|(_, it)| it.shard == entry.peer_of(me))
                        .max_by_key(|(_, it)| (it.is_primary(), it.config_epoch))?
                        .0,
                )
            };
            Some(SlotWait { slots: SlotRanges::of(&wait.slots)?, kind, node: self.nodes[node].id })
        })
    }
}
