//! What a shard remembers in `nodes.conf` while slots change hands, so that a restart or a failover does not undo it.
//!
//! The source's shard remembers a *grant* until the slots have left it or the grant is revoked. The target's shard remembers a
//! *receipt* until the source has stopped claiming the slots and its older packets can no longer arrive.

use std::fmt;

use newtypes::{Slot, SlotSet};

use super::export::Export;
use super::import::Import;
use super::job::Side;
use super::ranges::{common, is_subset, overlap};
use super::{JobName, JobState, SlotRanges};
use crate::cluster::Cluster;
use crate::id::{Epoch, NodeId};
use crate::node::Key;
use crate::turn::Turn;

/// Names of variables in the `vars` line of `nodes.conf`.
const GRANTED: &str = "slotsGranted";
const RECEIVED: &str = "slotsReceived";

/// Slots that change hands.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Handover {
    pub(super) name: JobName,
    /// The primary at the other end.
    pub(super) peer: NodeId,
    /// Its epoch at that time. Its claims under that epoch may be older than the job.
    pub(super) peer_epoch: Epoch,
    pub(super) ranges: SlotRanges,
}

impl Handover {
    pub(crate) fn parse(text: &str) -> Option<Handover> {
        let [name, peer, epoch, ranges] = text.splitn(4, ':').collect::<Vec<_>>()[..] else { return None };
        Some(Handover {
            name: NodeId::parse(name.as_bytes())?,
            peer: NodeId::parse(peer.as_bytes())?,
            peer_epoch: Epoch(epoch.parse().ok()?),
            ranges: SlotRanges::parse(ranges)?,
        })
    }
}

impl fmt::Display for Handover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}:{}", self.name, self.peer, self.peer_epoch, self.ranges.compact())
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Receipt {
    handover: Handover,
    /// This node has owned the slots as a primary.
    was_owner: bool,
    /// Set when the source is first heard without the slots.
    expires: Option<i64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Handovers {
    grants: Vec<Handover>,
    receipts: Vec<Receipt>,
}

impl Handovers {
    pub fn is_empty(&self) -> bool {
        self.grants.is_empty() && self.receipts.is_empty()
    }

    /// The part of the `vars` line, with a leading space.
    pub fn vars(&self) -> String {
        let grants = self.grants.iter().map(|grant| format!(" {GRANTED} {grant}"));
        let receipts = self.receipts.iter().map(|receipt| format!(" {RECEIVED} {}", receipt.handover));
        grants.chain(receipts).collect()
    }

    /// Reads a variable if it is one of these; `None` if its value is malformed.
    pub fn read_var(&mut self, name: &[u8], value: &[u8]) -> Option<()> {
        let handover = || Handover::parse(std::str::from_utf8(value).ok()?);
        if name == GRANTED.as_bytes() {
            self.grants.push(handover()?);
        } else if name == RECEIVED.as_bytes() {
            self.receipts.push(Receipt { handover: handover()?, was_owner: false, expires: None });
        }
        Some(())
    }

    pub(super) fn grant(&self, name: JobName) -> Option<&Handover> {
        self.grants.iter().find(|grant| grant.name == name)
    }

    pub(super) fn has_receipt(&self, name: JobName) -> bool {
        self.receipts.iter().any(|receipt| receipt.handover.name == name)
    }

    pub(super) fn granted_slots(&self) -> SlotSet {
        self.grants.iter().flat_map(|grant| grant.ranges.slots().iter()).collect()
    }

    pub(super) fn received_slots(&self) -> SlotSet {
        let mut slots = SlotSet::new();
        self.receipts.iter().filter(|receipt| !receipt.was_owner).for_each(|r| slots.unite(r.handover.ranges.slots()));
        slots
    }
}

impl Cluster {
    pub(super) fn remember_grant(&mut self, grant: Handover) {
        if self.migrations.handovers.grant(grant.name).is_none() {
            self.forget_receipts(grant.ranges.slots());
            self.forget_grants(|older| overlap(older.ranges.slots(), grant.ranges.slots()));
            self.migrations.handovers.grants.push(grant);
            self.todo.save_surely();
        }
    }

    pub(super) fn forget_grants(&mut self, is_over: impl Fn(&Handover) -> bool) {
        let grants = &mut self.migrations.handovers.grants;
        if grants.iter().any(&is_over) {
            grants.retain(|grant| !is_over(grant));
            self.todo.save();
        }
    }

    pub(super) fn remember_receipt(&mut self, name: JobName, source: NodeId, ranges: SlotRanges) {
        self.forget_handovers(ranges.slots());
        let handover = Handover { name, peer: source, peer_epoch: self.epoch_of_peer(source), ranges };
        self.migrations.handovers.receipts.push(Receipt { handover, was_owner: false, expires: None });
        self.todo.save();
    }

    /// Entries decide about these slots.
    pub(crate) fn forget_handovers(&mut self, slots: &SlotSet) {
        self.forget_grants(|grant| overlap(grant.ranges.slots(), slots));
        self.forget_receipts(slots);
    }

    /// A command or a newer migration has decided about these slots.
    pub(crate) fn forget_receipts(&mut self, slots: &SlotSet) {
        let todo = &mut self.todo;
        self.migrations.handovers.receipts.retain_mut(|Receipt { handover, .. }| {
            if !overlap(handover.ranges.slots(), slots) {
                return true;
            }
            todo.save();
            let mut rest = handover.ranges.slots().clone();
            rest.subtract(slots);
            SlotRanges::of(&rest).map(|rest| handover.ranges = rest).is_some()
        });
    }

    pub(super) fn epoch_of_peer(&self, peer: NodeId) -> Epoch {
        self.nodes.find(&peer).map_or(Epoch(0), |key| self.nodes.epoch_of(key))
    }

    fn is_peer(&self, handover: &Handover, claimant: Key) -> bool {
        self.is_in_shard_of(&handover.peer, claimant) && !self.nodes.same_shard(claimant, self.nodes.me)
    }

    /// Whether a claim wins a slot of this shard even against a greater epoch, because the slot was granted to the claimant.
    pub(crate) fn is_granted_to(&self, slot: Slot, claimant: Key, epoch: Epoch) -> bool {
        let covers = |grant: &Handover| grant.ranges.slots().contains(slot) && epoch > grant.peer_epoch;
        self.migrations.handovers.grants.iter().any(|grant| covers(grant) && self.is_peer(grant, claimant))
    }

    /// Whether a node that has won a slot of this shard has its keys.
    pub(crate) fn was_granted_to(&self, slot: Slot, claimant: Key) -> bool {
        self.is_granted_to(slot, claimant, Epoch(u64::MAX))
    }

    /// Whether a claim to a slot of this shard is void, because the claimant's shard has handed the slot over.
    pub(crate) fn was_received_from(&self, slot: Slot, claimant: Key) -> bool {
        let mut receipts = self.migrations.handovers.receipts.iter().map(|receipt| &receipt.handover);
        receipts.any(|receipt| receipt.ranges.slots().contains(slot) && self.is_peer(receipt, claimant))
    }

    /// Looks at a primary's claim before it is applied. If a source still claims received slots under a greater epoch, the other
    /// nodes would believe it, so this node takes a greater one.
    pub(crate) fn check_source_claim(&mut self, t: &mut Turn<'_>, claimant: Key, epoch: Epoch, claimed: &SlotSet) {
        for at in 0..self.migrations.handovers.receipts.len() {
            let receipt = &self.migrations.handovers.receipts[at].handover;
            if !self.is_peer(receipt, claimant) {
                continue;
            }
            let contested = common(receipt.ranges.slots(), claimed);
            let me = self.nodes.myself();
            if contested.is_empty() {
                let end = self.older_packets_end(t);
                self.migrations.handovers.receipts[at].expires.get_or_insert(end);
            } else if epoch > me.config_epoch && overlap(&contested, &me.slots) && self.may_take_epoch(t.now) {
                self.epochs.current = self.epochs.current.max(epoch);
                self.take_next_epoch();
                t.notice(|| format!("New configEpoch set to {}", self.nodes.myself().config_epoch));
            }
        }
    }

    /// Creates the jobs that settle the handovers which this primary has inherited from a restart or a failover.
    pub(super) fn resume_handovers(&mut self, t: &mut Turn<'_>) {
        if !self.nodes.myself().is_primary() {
            return;
        }
        let has_job = |cluster: &Cluster, handover: &Handover| {
            cluster.migrations.running.iter().any(|job| job.name == handover.name)
        };
        let is_mine = |grant: &&Handover| overlap(grant.ranges.slots(), &self.nodes.myself().slots);
        let grants = self.migrations.handovers.grants.iter().filter(is_mine);
        for grant in grants.filter(|grant| !has_job(self, grant)).cloned().collect::<Vec<_>>() {
            let export = Export::inherited(grant.name, grant.peer, t.now, self.pause_ms());
            self.add_job(t, grant.name, grant.ranges, JobState::FailoverGranted, Side::Export(export));
        }
        let mine = &self.nodes.myself().slots;
        let mut unclaimed = Vec::new();
        for receipt in self.migrations.handovers.receipts.iter_mut().filter(|receipt| !receipt.was_owner) {
            receipt.was_owner = is_subset(receipt.handover.ranges.slots(), mine);
            unclaimed.extend((!receipt.was_owner).then(|| receipt.handover.clone()));
        }
        for receipt in unclaimed {
            if !has_job(self, &receipt) {
                let import = Import::tracked(Some(receipt.peer), true);
                self.add_job(t, receipt.name, receipt.ranges, JobState::OccurringOnPrimary, Side::Import(import));
            }
        }
    }

    pub(super) fn expire_handovers(&mut self, t: &Turn<'_>) {
        let (me, primary) = (self.nodes.me, self.nodes.primary_of(self.nodes.me));
        let ours = self.nodes[primary].slots.clone();
        // A replica may hear of a grant before it has heard that its primary has the slots.
        let has_moved = |grant: &&Handover| {
            let is_claimed =
                |target: Key| self.nodes.same_shard(target, me) || self.nodes[target].config_epoch > grant.peer_epoch;
            !overlap(grant.ranges.slots(), &ours)
                && (primary == me || self.current_primary(grant.peer).is_none_or(is_claimed))
        };
        let moved: Vec<JobName> =
            self.migrations.handovers.grants.iter().filter(has_moved).map(|grant| grant.name).collect();
        self.forget_grants(|grant| moved.contains(&grant.name));
        let mut over = SlotSet::new();
        for receipt in &self.migrations.handovers.receipts {
            let (slots, peer) = (receipt.handover.ranges.slots(), receipt.handover.peer);
            let is_owned = is_subset(slots, &ours);
            let is_source_gone = self.nodes.find(&peer).is_none_or(|source| self.nodes.same_shard(source, me));
            let is_expired = receipt.expires.is_some_and(|end| t.now > end);
            // A replica that never heard its primary's claim needs the receipt to claim the slots after a failover.
            let is_needed = !is_owned && self.nodes[primary].has_failed();
            let is_replaced = primary == me && self.current_primary(self.my_id()) != Some(me);
            if is_source_gone && is_owned || is_expired && !is_needed || is_replaced {
                over.unite(slots);
            } else if receipt.was_owner && !is_owned {
                let mut lost = slots.clone();
                lost.subtract(&ours);
                over.unite(&lost);
            }
        }
        self.forget_receipts(&over);
    }
}
