//! What a member does of its own accord after each event: standing as a candidate, beginning a reign, and proposing versions.

use std::collections::BTreeSet;

use super::compare::Comparison;
use super::{CANDIDACY_TIMEOUTS, Candidacy, Member, Moment, State, terms};
use crate::id::GroupId;
use crate::leader::{Ack, FSYNCS_PER_ACK, Leader};
use crate::proposer::Proposer;
use crate::roster::{MOST_WITNESSES, Roster, Seat};
use crate::stored::Marks;
use crate::weaken::{Rule, is_weak};

/// After so many timeouts a deposed primary that is still a member takes over again: its successor would have dropped it.
const RETURN_TIMEOUTS: u64 = 5;

impl Member {
    /// Proposes the next version. Without witnesses, the roster's primary decides it by writing its own file.
    fn propose(&mut self, at: Moment, next: Roster) {
        if let Some(roster) = self.roster() {
            let is_recovery = matches!(self.state, State::Candidate(it) if it.is_recovery);
            let mut added = next.members.difference(&roster.members);
            let mut dropped = roster.members.difference(&next.members);
            debug_assert!(next.follows(roster), "rule 1: a proposal is for the next version");
            debug_assert!(self.leads() || is_recovery || added.next().is_none(), "rule 4: only a leader adds members");
            debug_assert!(
                self.leads() || is_recovery || roster.members.contains(&next.primary),
                "rule 5: only a member takes over"
            );
            debug_assert!(
                dropped.all(|copy| self.stored.marks.dropping.contains(copy)),
                "rule 14: a drop is recorded first"
            );
        }
        match self.roster() {
            Some(roster) if roster.witnesses.is_empty() && roster.primary == self.stored.copy => self.learn(at, &next),
            _ => self.proposer = Some(Proposer::new(self.stored.roster.clone(), Some(next), &mut self.random)),
        }
    }

    /// A leader proposes the next version without a change.
    pub(super) fn renew_roster(&mut self, at: Moment) {
        if let Some(next) = self.roster().map(Roster::next) {
            self.propose(at, next);
        }
    }

    /// A replica that may not join yet has acknowledged. If it is the former primary, that still ends its lease (rule 8).
    pub fn outsider_acknowledged(&mut self, at: Moment, ack: Ack) {
        if let State::Leading(leader) = &mut self.state
            && leader.end_lease(ack)
        {
            self.advance(at);
        }
    }

    /// Makes the transitions that are due. It runs for every acknowledgement, so a leader's path is short.
    pub(super) fn advance(&mut self, at: Moment) {
        if self.has_won() && self.is_primary && self.roster().is_none() {
            self.enter(at.now, State::Idle);
        }
        if matches!(self.state, State::Idle) {
            self.advance_idle(at.now);
        }
        if let State::Candidate(candidacy) = self.state
            && self.proposer.is_none()
            && let Some(next) = self.candidate_roster(at.now, candidacy)
        {
            if is_weak(Rule::TakeOver) && self.roster().is_some() {
                self.learn(at, &Roster { witnesses: [].into(), ..next });
            } else {
                self.propose(at, next);
            }
        }
        if !self.leads() {
            self.begin_reign(at);
        }
        if let (State::Leading(leader), Some(terms)) = (&self.state, self.terms())
            && terms.proposal.is_none()
            && let Some(members) = leader.wanted_members(at.now, terms)
        {
            let mut next = self.founded(Roster { members, ..terms.roster.next() });
            self.stored.marks.dropping = &terms.roster.members - &next.members;
            self.is_unsaved |= !self.stored.marks.dropping.is_empty();
            if !leader.uncompared.is_disjoint(&self.stored.marks.dropping) && !next.is_founding() {
                next = next.dated(self.unix_ms);
            }
            self.propose(at, next);
        }
        if let (State::Leading(leader), Some(terms)) =
            (&mut self.state, terms(&self.stored, &self.proposer, self.settings, &self.servers))
        {
            leader.commit(at, terms);
        }
        if let Some(proposer) = &mut self.proposer {
            self.peers.ask_for_votes(at.now, proposer);
        }
    }

    /// A leader's proposal ends the founding once it has enough copies to commit (rule 24).
    fn founded(&self, next: Roster) -> Roster {
        let ends = next.is_founding() && next.members.len() >= self.copies_needed(next.witnesses.len());
        Roster { generation: if ends { 1 } else { next.generation }, ..next }
    }

    /// Takes a winner whose role has changed through the comparison to the lead.
    fn begin_reign(&mut self, at: Moment) {
        if let (&State::Won { reign, is_forced, failed }, true) = (&self.state, self.is_primary) {
            // No other server can answer for this one's former copy ID, unless that was a clone's.
            let former = self.stored.marks.former.filter(|copy| self.stored.marks.rejected != Some(*copy));
            debug_assert!(!self.is_cutting || is_forced, "rule 28: a copy does not win during a cut");
            let compares = self.is_unverified() && !is_weak(Rule::Compare);
            let awaited = self.other_copies().filter(|copy| compares && Some(*copy) != former).collect();
            let (surplus, greeted) = Default::default();
            let comparison = Comparison { reign, is_forced, failed, awaited, surplus, intact: 1, greeted };
            self.enter(at.now, State::Comparing(comparison));
            self.is_deposed = false;
        }
        let State::Comparing(it) = &self.state else { return };
        if it.awaited.is_empty()
            || self.has_compared_majority(at.now, it)
            || is_weak(Rule::Await) && at.now > self.state_since + 3 * self.timeout()
        {
            let has_predecessor = !it.is_forced && self.roster().is_some_and(|roster| roster.version > 1);
            let mut leader = Leader::new(it.reign, at, has_predecessor.then_some(self.leases), it.failed);
            if self.has_compared_majority(at.now, it) {
                leader.uncompared.clone_from(&it.awaited);
            }
            if !leader.uncompared.is_empty() {
                self.warn("a majority is back, so this server leads without the in-sync copies that are missing");
            }
            self.enter(at.now, State::Leading(Box::new(leader)));
            (self.unverified, self.wants_announcement) = (None, true);
            let Marks { floor, had_three, .. } = self.stored.marks;
            let marks = Marks { floor, had_three, ..Marks::default() };
            self.is_unsaved |= std::mem::replace(&mut self.stored.marks, marks) != self.stored.marks;
            if let Some(roster) = self.roster().cloned() {
                self.enter_epoch(&roster, at.end);
            }
        }
    }

    fn advance_idle(&mut self, now: u64) {
        let has_waited = |since: u64, timeouts: u64| now.saturating_sub(since) >= timeouts * self.timeout();
        let stands = match self.roster() {
            None => self.settings.is_replicated && !self.is_deposed,
            Some(roster) if roster.primary == self.stored.copy => !self.is_behind(),
            Some(roster) => {
                // Without a replica to compare with, it would only depose a successor that is waiting for it.
                let can_lead = !self.is_unverified() || self.greeted_at.is_some_and(|at| !has_waited(at, 1));
                self.is_member()
                    && can_lead
                    && !roster.witnesses.is_empty()
                    && has_waited(self.state_since, RETURN_TIMEOUTS)
            }
        };
        if self.is_primary && stands {
            self.stand(now, false);
        } else if self.proposer.is_none() && self.is_addition_abandoned(now) {
            self.proposer = Some(Proposer::new(self.stored.roster.clone(), None, &mut self.random));
        }
    }

    /// Whether to complete a proposal that adds this copy. The leader may have died before it announced the decision. While its
    /// stream arrives, a second proposer would only outbid it, unless it has lost its witnesses.
    fn is_addition_abandoned(&self, now: u64) -> bool {
        let Some(since) = self.unfinished_since else { return false };
        let heard = self.leases.last.map_or(since, |(_, at)| at.max(since));
        let own_delay = FSYNCS_PER_ACK * u64::from(self.fsync_ms);
        now >= (heard + self.timeout()).min(since + CANDIDACY_TIMEOUTS * self.timeout()) + own_delay
    }

    /// The version that makes this candidate the primary; `None` while there are too few witnesses for a first one.
    fn candidate_roster(&mut self, now: u64, candidacy: Candidacy) -> Option<Roster> {
        let (me, reign) = (self.stored.copy, candidacy.reign);
        if let Some(roster) = self.roster() {
            // The old primary stays until this one leads. Another proposer may complete this version after this copy is gone.
            let mut next = Roster { reign, primary: me, ..roster.next() };
            if candidacy.is_recovery && !roster.members.contains(&me) {
                next.members = &roster.members - &self.stored.marks.dropping;
                next.members.insert(me);
            }
            // Other primaries may have been replaced while this shard had no leader to move their seats.
            if self.peers.seats_primaries() && !roster.witnesses.is_empty() {
                next.witnesses = self.choose_witnesses(now, roster);
            }
            return Some(next);
        }
        if !self.settings.may_found {
            return None;
        }
        let group = self.shard.unwrap_or(GroupId(self.random.draw()));
        let mut first = self.first_roster(group, reign);
        if let Some(last) = &self.stored.roster {
            (first.group, first.generation, first.version) = (last.group, last.generation, last.version + 1);
        } else if self.has_member_list() && self.settings.min_copies > 1 {
            first.generation = 0;
        }
        first.witnesses = self.peers.choose(now, &first, now, &self.servers, MOST_WITNESSES);
        (first.witnesses.len() >= self.settings.founding_witnesses).then_some(first)
    }

    /// The witnesses for the version after `roster`. A seat is added only if commits can go on with it.
    pub(super) fn choose_witnesses(&self, now: u64, roster: &Roster) -> BTreeSet<Seat> {
        let (since, present) = match (&self.state, self.terms()) {
            (State::Leading(it), Some(terms)) => {
                (it.since, it.count_present(now, roster.members.iter().copied(), terms))
            }
            _ => (now, 0),
        };
        let is_affordable = |seats: &usize| self.copies_needed(*seats) <= present.max(self.min_copies());
        let most = (0..=MOST_WITNESSES).rfind(|seats| is_affordable(seats) || is_weak(Rule::AddSeat));
        self.peers.choose(now, roster, since, &self.servers, most.unwrap_or(0))
    }

    /// Brings the witnesses, the timeout and the mode of the roster up to date, and keeps in touch with the peers.
    pub(super) fn review(&mut self, at: Moment) {
        if let (State::Leading(leader), Some(roster), None) = (&self.state, self.roster(), &self.proposer)
            && self.has_witness_majority(at.now)
        {
            let witnesses = self.choose_witnesses(at.now, roster);
            let mut next = self.founded(Roster { witnesses, ..roster.clone() });
            if leader.is_established() {
                (next.timeout_ms, next.is_active) = (self.settings.timeout_ms, !self.wants_off);
            }
            if next != *roster {
                self.propose(at, next.next());
                self.advance(at);
            }
        }
        let responsible = self.is_primary && (self.has_closed() || !matches!(self.state, State::Idle));
        // A founder may have completed the roster of its previous process, and then be the only one to know it (rule
        // 24).
        let responsible = responsible || self.is_primary && self.roster().is_some_and(Roster::is_founding);
        self.peers.probe(at.now, self.stored.roster.as_ref(), responsible, self.settings.is_replicated);
    }
}
