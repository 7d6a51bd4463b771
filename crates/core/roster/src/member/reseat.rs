//! Replaces witnesses whose majority is lost, with the consent of all members (rule 11).
//!
//! ```text
//!   leader                                       every other member
//!   announces the copies that are to resign ───► takes a new copy ID, and keeps its data
//!                                           ◄─── acknowledges, and names the former ID
//!   decides the next generation alone,
//!   with the new IDs as members
//! ```
//!
//! The former witnesses may only be cut off. But once no other member exists, they have no candidate to decide for.
//!
//! If the leader fails between the two steps, no member is left. So it asks only while no replica could take over anyway.

use std::collections::BTreeSet;

use super::{Member, Moment, State, terms};
use crate::id::CopyId;
use crate::peers::UP_MS;
use crate::roster::{Announcement, Roster};
use crate::weaken::{Rule, is_weak};

impl Member {
    /// Whether enough witnesses answer for the next version to be decided.
    pub fn has_witness_majority(&self, now: u64) -> bool {
        let roster = self.roster().filter(|roster| !roster.witnesses.is_empty());
        roster.is_none_or(|roster| self.peers.up(now, Some(roster)) > roster.witnesses.len() / 2)
    }

    /// The leader's part.
    pub(super) fn reseat(&mut self, at: Moment) {
        let lost = self.roster().filter(|_| self.leads() && !self.has_witness_majority(at.now));
        let witnesses = lost.map(|roster| self.choose_witnesses(at.now, roster));
        let (State::Leading(leader), Some(terms)) =
            (&mut self.state, terms(&self.stored, &self.proposer, self.settings, &self.servers))
        else {
            return;
        };
        // The minority side of a partition does not gather the seats.
        let witnesses = witnesses.filter(|_| leader.is_established() && self.peers.reaches_majority(at.now));
        let could_take_over = |copy: &CopyId| leader.health.has_witnesses(*copy) && !leader.has_resigned(*copy);
        let witnesses = witnesses.filter(|_| !terms.roster.members.iter().any(could_take_over));
        leader.asked_to_resign.clear();
        let Some(witnesses) = witnesses.filter(|witnesses| *witnesses != terms.roster.witnesses) else {
            leader.reseat_at = None;
            return;
        };
        if at.now < *leader.reseat_at.get_or_insert(at.now + UP_MS) {
            return;
        }
        // The open proposal may have been decided.
        let members = terms.proposal.into_iter().chain([terms.roster]).flat_map(|roster| &roster.members).copied();
        let others: BTreeSet<CopyId> =
            members.filter(|it| *it != self.stored.copy && !leader.has_resigned(*it)).collect();
        if others.is_empty() || is_weak(Rule::Reseat) {
            let members = leader.complete_successors().chain([self.stored.copy]).collect();
            let generation = terms.roster.generation.max(1) + 1;
            let next = Roster { generation, members, witnesses, ..terms.roster.next() };
            self.warn("a majority of the witnesses is lost, and all in-sync copies have agreed to replace them");
            self.learn(at, &next);
        } else if others.iter().all(|copy| leader.can_resign(at.now, *copy, terms)) {
            // Writes wait from the first resignation to the last, so all are asked or none.
            (leader.asked_to_resign, self.wants_announcement) = (others, true);
        }
    }

    /// A replica's part.
    pub(super) fn resign_if_asked(&mut self, now: u64, announcement: &Announcement) {
        let (copy, reign) = (self.stored.copy, announcement.roster.reign);
        let is_current = self.roster() == Some(&announcement.roster) && matches!(self.state, State::Idle);
        if is_current && announcement.resign.contains(&copy) {
            self.warn("this copy resigns, so that its primary can replace the lost witnesses");
            self.discard_copy(now);
            self.link.resigned = Some((reign, copy));
        }
    }
}
