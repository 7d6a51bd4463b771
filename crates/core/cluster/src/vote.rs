//! The voter's side of an [election](crate::election).
//!
//! A [voter](crate::voters) votes once per epoch, for a replica of a failed primary whose claim is not older than what the voter
//! knows. The vote is on disk before it is sent.

use crate::cluster::Cluster;
use crate::codec::header::FORCE_ACK;
use crate::codec::{Flags, Header, Kind, packet};
use crate::node::Key;
use crate::successor::Nomination;
use crate::turn::Turn;
use log_text::cluster as text;

impl Cluster {
    /// A replica asks for this node's vote.
    pub(crate) fn vote_if_right(&mut self, t: &mut Turn<'_>, candidate: Key, header: &Header) {
        if !self.may_be_counted() {
            return;
        }
        let current = self.epochs.current;
        let node = &self.nodes[candidate];
        let is_own = node.replica_of == Some(self.nodes.me);
        let has_stepped_down = |primary: Key| primary == self.nodes.me && self.recovery.has_stepped_down();
        // Two zones can spare few votes, so a voter that has missed the FAIL message goes by its own suspicion.
        let down = if self.voters.counts_all { Flags::FAIL | Flags::PFAIL } else { Flags::FAIL };
        let primary_up = node.replica_of.is_some_and(|key| !self.nodes[key].is(down) && !has_stepped_down(key));
        let why = if !self.is_ready_to_vote(t.now) {
            ": it is not safe to vote in this moment".to_owned()
        } else if header.current_epoch < current {
            format!(": reqEpoch ({}) < curEpoch({current})", header.current_epoch)
        } else if self.epochs.last_vote == current {
            format!(": already voted for epoch {current}")
        } else if node.is_primary() {
            format!(" for epoch {}: it is a primary node", header.current_epoch)
        } else if node.replica_of.is_none() {
            format!(" for epoch {}: I don't know its primary", header.current_epoch)
        } else if primary_up && header.message_flags & FORCE_ACK == 0 {
            format!(" for epoch {}: its primary is up", header.current_epoch)
        } else if !is_own && self.may_have_successor(t.now) {
            format!(" for epoch {}: my own replica may have replaced me", header.current_epoch)
        } else if self.is_outside_roster(candidate) {
            format!(" for epoch {}: it is not in sync with its shard", header.current_epoch)
        } else if let Some((slot, owner)) = self.newer_claim(header) {
            let (epoch, told) = (self.nodes[owner].config_epoch, header.config_epoch);
            t.verbose(|| text::old_slots(&self.called(candidate), &self.called(owner)));
            // With the newer claim it can try again; without, it would never win.
            self.send_update(t, candidate, owner);
            format!(": slot {slot} epoch ({epoch}) > reqConfigEpoch ({told})")
        } else {
            self.epochs.last_vote = current;
            if is_own {
                let expires = t.now + self.attempt_ms(self.recovery.has_stepped_down());
                self.nomination = Some(Nomination { replica: node.id, expires });
            }
            self.todo.save_surely();
            let bytes = packet::bare(Kind::AuthAck, &self.header());
            self.send_to(t, candidate, Kind::AuthAck, bytes);
            t.notice(|| text::vote_granted(&self.called(candidate), current.0));
            return;
        };
        t.warning(|| text::vote_denied(&self.called(candidate), &why));
    }

    /// A slot that the packet claims and that another node owns under a newer epoch.
    pub(crate) fn newer_claim(&self, header: &Header) -> Option<(newtypes::Slot, Key)> {
        let newer =
            self.nodes.iter().filter(|(_, node)| node.slot_count > 0 && node.config_epoch > header.config_epoch);
        let disputed = newer.filter_map(|(owner, node)| {
            let mut both = node.slots.clone();
            both.intersect(&header.slots);
            both.subtract(&self.slots.unclaimed);
            both.iter().next().map(|slot| (slot, owner))
        });
        disputed.min_by_key(|(slot, _)| *slot)
    }

    /// Tells a node of another's newer claim.
    pub(crate) fn send_update(&mut self, t: &mut Turn<'_>, to: Key, about: Key) {
        let slots = self.slots.claimed_by(&self.nodes, about);
        let node = &self.nodes[about];
        let bytes = packet::update(&self.header(), node.config_epoch, node.id, &slots);
        self.send_to(t, to, Kind::Update, bytes);
    }
}
