//! The proposer of single-decree Paxos for the version after one roster (rule 1).
//!
//! ```text
//!   Prepare ── a majority has promised ──► Accept ── a majority has accepted ──► decided
//!      ▲                                     │
//!      └──── a growing pause ◄── outbid ─────┘
//! ```
//!
//! The pause grows with the number and the length of the lost rounds, so that a rival can finish although witnesses save slowly. A
//! value is also decided once a majority shows it accepted in one ballot, whichever proposer's that was.
//!
//! The voters are the witnesses of the base. The first roster, and the first after the mode was off, has no such witnesses: it
//! needs a majority of all Sentinels or cluster nodes, and at least three.

use std::collections::{BTreeMap, BTreeSet};

use structures::random::Random;

use crate::peers::LEAST_WITNESSES;
use crate::roster::{Roster, Seat};
use crate::witness::{Ballot, Record, Request, Step};

/// How soon an unanswered request is repeated.
const REPEAT_MS: u64 = 200;
/// The shortest and the longest pause after the first lost round and the following ones. The first is usually lost to a proposer
/// that has ended. Within those limits, a pause takes twice as long as the lost round.
///
/// A round can be lost quickly at a fast witness while the rival waits for a slow one, so there has to be a shortest pause. It stays
/// under half of a candidacy, because the rival may have died.
const PAUSES_MS: [(u64, u64); 3] = [(0, 0), (900, 4_500), (4_500, 18_900)];
/// The random part that is added to each.
const JITTER_MS: u64 = 300;

#[derive(Debug)]
enum Phase {
    /// With the accepted proposal of the highest ballot that a voter has reported.
    Prepare(Option<(Ballot, Roster)>),
    Accept(Roster),
}

#[derive(Debug)]
pub(crate) enum Outcome {
    Decided(Roster),
    /// There was no proposal to complete, and this proposer has none of its own.
    Nothing,
}

#[derive(Debug)]
pub(crate) struct Proposer {
    base: Option<Roster>,
    /// Without one, it only completes a proposal that another proposer has left.
    own: Option<Roster>,
    ballot: Ballot,
    phase: Phase,
    /// The names of those who have answered in this phase.
    votes: BTreeSet<String>,
    /// By voter, the last proposal that it has shown as accepted.
    accepted: BTreeMap<String, (Ballot, Roster)>,
    /// How many ballots it has sent a request in, and when it sent the first in the current one.
    rounds: usize,
    asked_at: Option<u64>,
    due: u64,
}

impl Proposer {
    pub fn new(base: Option<Roster>, own: Option<Roster>, random: &mut Random) -> Self {
        let ballot = Ballot { round: 1, proposer: random.draw() };
        let (votes, accepted) = Default::default();
        Proposer { base, own, ballot, phase: Phase::Prepare(None), votes, accepted, rounds: 0, asked_at: None, due: 0 }
    }

    pub fn own(&self) -> Option<&Roster> {
        self.own.as_ref()
    }

    fn voters(&self) -> Option<&BTreeSet<Seat>> {
        self.base.as_ref().filter(|base| base.is_active).map(|base| &base.witnesses)
    }

    /// Whether the peer of this name has yet to vote in this phase.
    pub fn awaits(&self, name: &str) -> bool {
        !self.votes.contains(name) && self.voters().is_none_or(|seats| seats.iter().any(|seat| seat.name == name))
    }

    /// The vote of this peer no longer counts, and it is asked again.
    pub fn withdraw(&mut self, name: &str) {
        self.votes.remove(name);
        self.accepted.remove(name);
    }

    /// The request to send now, if one is due.
    pub fn poll(&mut self, now: u64) -> Option<Request> {
        if now < self.due {
            return None;
        }
        self.due = now + REPEAT_MS;
        self.rounds += usize::from(self.asked_at.is_none());
        self.asked_at.get_or_insert(now);
        let step = match &self.phase {
            Phase::Prepare(_) => Step::Prepare(self.ballot),
            Phase::Accept(roster) => Step::Accept(self.ballot, roster.clone()),
        };
        Some(Request { base: self.base.clone(), step })
    }

    /// Counts an answer. `first_quorum` applies without a roster, and is at least a majority of all possible witnesses.
    pub fn hear(
        &mut self,
        now: u64,
        name: &str,
        record: &Record,
        first_quorum: usize,
        random: &mut Random,
    ) -> Option<Outcome> {
        let quorum = match self.voters() {
            Some(seats) if seats.iter().any(|seat| seat.name == name && seat.id == record.id) => seats.len() / 2 + 1,
            Some(_) => return None,
            None => first_quorum.max(LEAST_WITNESSES),
        };
        if record.newest != self.base {
            return None;
        }
        // Without seats, proposers may disagree on the quorum.
        if let Some(accepted) = record.accepted.as_ref().filter(|_| self.voters().is_some()) {
            self.accepted.insert(name.to_owned(), accepted.clone());
            if self.accepted.values().filter(|other| *other == accepted).count() >= quorum {
                return Some(Outcome::Decided(accepted.1.clone()));
            }
        }
        if record.promised > self.ballot {
            let (shortest, longest) = PAUSES_MS[self.rounds.clamp(1, PAUSES_MS.len()) - 1];
            let lasted = self.asked_at.take().map_or(0, |at| now.saturating_sub(at));
            let pause = (2 * lasted).clamp(shortest, longest) + random.draw() % JITTER_MS;
            self.ballot.round = record.promised.round + 1;
            self.begin(Phase::Prepare(None), now + pause);
            return None;
        }
        match &mut self.phase {
            Phase::Prepare(highest) if record.promised == self.ballot => {
                let ballot = |accepted: &Option<(Ballot, Roster)>| accepted.as_ref().map(|(ballot, _)| *ballot);
                if ballot(&record.accepted) > ballot(highest) {
                    highest.clone_from(&record.accepted);
                }
                self.votes.insert(name.to_owned());
                if self.votes.len() >= quorum {
                    let Some(roster) = highest.take().map(|(_, roster)| roster).or_else(|| self.own.clone()) else {
                        return Some(Outcome::Nothing);
                    };
                    self.begin(Phase::Accept(roster), now);
                }
                None
            }
            Phase::Accept(roster) if record.accepted.as_ref().is_some_and(|(ballot, _)| *ballot == self.ballot) => {
                self.votes.insert(name.to_owned());
                (self.votes.len() >= quorum).then(|| Outcome::Decided(roster.clone()))
            }
            _ => None,
        }
    }

    fn begin(&mut self, phase: Phase, due: u64) {
        (self.phase, self.due) = (phase, due);
        self.votes.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::witness::Witnesses;

    #[test]
    fn quick_lost_rounds_never_cost_a_pause_as_long_as_a_candidacy() {
        let (mut random, mut now) = (Random::new(1), 0);
        let (mut proposer, mut witness) = (Proposer::new(None, None, &mut random), Witnesses::new(1));
        for lost in 1..=8 {
            let since = now;
            while proposer.poll(now).is_none() {
                now += 100;
            }
            assert!(now - since < 5_000, "{} ms before round {lost}", now - since);
            let step = Step::Prepare(Ballot { round: 10 * lost, proposer: 0 });
            let record = witness.answer("shop", Some(&Request { base: None, step }));
            assert!(record.promised > proposer.ballot);
            proposer.hear(now, "a", record, 3, &mut random);
        }
    }
}
