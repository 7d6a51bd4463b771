//! A read lease for a leader that `durability-min-copies` keeps from committing.
//!
//! The roster's lease (rule 8) is renewed by commits, so it ends when a member that cannot be dropped is lost. The leader then asks
//! the witnesses instead.
//!
//! ```text
//!   leader      asks at t ──► a majority has accepted no later version ──► reads until t + 9/10 timeout
//!   successor                 is decided after t ──► admits no newcomer for a timeout ──► can commit
//! ```
//!
//! Both halves apply only to a *minimal* roster, which has no more members than `durability-min-copies`. A successor inherits
//! those members and can drop none before it has added one. So until then it commits nothing that the old leader has not
//! acknowledged, and a server that acknowledges has stopped leading.
//!
//! This adds to the rules of `roster` and relaxes none that protects a write.

use std::collections::BTreeMap;

use roster::{MinimalReign, Record, Reign};

/// One server's part, as a leader and as a successor.
#[derive(Default, Debug)]
pub struct WitnessLease {
    term: Option<Term>,
}

/// An unbroken period in which this server leads a minimal roster.
#[derive(Debug)]
struct Term {
    reign: Reign,
    /// When the lease of a predecessor has certainly ended.
    admits_from: u64,
    timeout_ms: u64,
    /// The version that `answers` are about.
    rank: (u64, u64),
    /// By witness: a time at which it had accepted no later version.
    answers: BTreeMap<String, u64>,
    /// A time at which no other server had taken over.
    confirmed_at: Option<u64>,
    next_poll: u64,
    has_witnesses: bool,
}

impl WitnessLease {
    /// To be called after every change of the member, with [`roster::Member::minimal_reign`].
    pub fn follow(&mut self, now: u64, minimal: Option<MinimalReign<'_>>) {
        self.term.take_if(|term| minimal.is_none_or(|it| it.roster.reign != term.reign));
        let Some(MinimalReign { roster, since, timeout_ms }) = minimal else { return };
        let term = self.term.get_or_insert_with(|| Term {
            reign: roster.reign,
            // A group's very first roster has no predecessor.
            admits_from: since + if matches!(roster.rank(), (0 | 1, 1)) { 0 } else { u64::from(roster.timeout_ms) },
            timeout_ms,
            rank: roster.rank(),
            answers: BTreeMap::new(),
            confirmed_at: None,
            next_poll: 0,
            has_witnesses: true,
        });
        if std::mem::replace(&mut term.rank, roster.rank()) != roster.rank() {
            term.answers.clear();
        }
        (term.timeout_ms, term.has_witnesses) = (timeout_ms, !roster.witnesses.is_empty());
        if !term.has_witnesses {
            // Only this server decides the next version.
            term.confirmed_at = Some(now);
        }
    }

    /// Whether the witnesses are to be asked now. `commit_lease` is the deadline of the roster's own lease.
    pub fn take_poll(&mut self, now: u64, commit_lease: u64) -> bool {
        let Some(term) = &mut self.term else { return false };
        let is_due = term.has_witnesses && commit_lease < now + term.timeout_ms / 2 && now >= term.next_poll;
        if is_due {
            term.next_poll = now + term.timeout_ms / 10;
        }
        is_due
    }

    /// A witness has shown the record that it had at `asked_at` or later. The time of arrival would not do: an answer can be late.
    pub fn hear(&mut self, minimal: Option<MinimalReign<'_>>, name: &str, asked_at: u64, record: &Record) {
        let (Some(term), Some(MinimalReign { roster, .. })) = (&mut self.term, minimal) else { return };
        if term.rank != roster.rank() || !record.confirms(name, roster) {
            return;
        }
        let answered = term.answers.entry(name.to_owned()).or_default();
        *answered = asked_at.max(*answered);
        let mut times: Vec<u64> = term.answers.values().copied().collect();
        times.sort_unstable_by(|one, other| other.cmp(one));
        term.confirmed_at = term.confirmed_at.max(times.get(roster.witnesses.len() / 2).copied());
    }

    /// Until when no other server can have committed a write. A tenth of the timeout is left for clocks that run at different rates.
    pub fn deadline(&self) -> u64 {
        let deadline = |term: &Term| Some(term.confirmed_at? + term.timeout_ms - term.timeout_ms / 10);
        self.term.as_ref().and_then(deadline).unwrap_or(0)
    }

    /// Whether the acknowledgements of a replica that is no member may make it a newcomer.
    pub fn admits_newcomers(&self, now: u64) -> bool {
        self.term.as_ref().is_none_or(|term| now >= term.admits_from)
    }
}

#[cfg(test)]
mod tests {
    use roster::{Roster, Seat};

    use super::*;

    fn id<T: std::str::FromStr<Err = roster::Malformed>>(n: u64) -> T {
        n.to_string().parse().expect("an ID")
    }

    fn roster(version: u64) -> Roster {
        let seat = |n: u64| Seat { name: format!("w{n}"), id: id(n) };
        Roster {
            group: id(1),
            generation: 1,
            version,
            reign: id(7),
            primary: id(1),
            timeout_ms: 1_000,
            members: [id(1), id(2)].into(),
            witnesses: (1..=3).map(seat).collect(),
            is_active: true,
        }
    }

    fn minimal(roster: &Roster) -> Option<MinimalReign<'_>> {
        Some(MinimalReign { roster, since: 100, timeout_ms: 1_000 })
    }

    /// A witness that has learned `newest`, and accepted `accepted`.
    fn record(id: u64, newest: &Roster, accepted: Option<&Roster>) -> Record {
        let accepted = accepted.map_or("- -".to_owned(), |next| format!("1.1 {next}"));
        format!("{id} {newest} 1.1 {accepted}").parse().expect("a record")
    }

    fn leading(roster: &Roster) -> WitnessLease {
        let mut lease = WitnessLease::default();
        lease.follow(100, minimal(roster));
        lease
    }

    #[test]
    fn the_lease_counts_from_the_oldest_question_of_a_majority() {
        let roster = roster(2);
        let mut lease = leading(&roster);
        for (witness, asked_at, deadline) in [(1, 5_000, 0), (1, 5_300, 0), (2, 5_100, 6_000), (3, 5_400, 6_200)] {
            lease.hear(minimal(&roster), &format!("w{witness}"), asked_at, &record(witness, &roster, None));
            assert_eq!(lease.deadline(), deadline);
        }
        lease.follow(5_500, None);
        assert_eq!(lease.deadline(), 0, "a successor could drop this server from a larger roster");
    }

    #[test]
    fn only_a_founder_admits_newcomers_at_once() {
        let rosters = [roster(1), roster(2), Roster { generation: 2, ..roster(1) }];
        assert_eq!(rosters.map(|roster| leading(&roster).admits_newcomers(100)), [true, false, false]);
    }

    #[test]
    fn a_witness_that_may_know_a_successor_does_not_count() {
        let (older, roster, next) = (roster(1), roster(2), roster(3));
        let mut lease = leading(&roster);
        lease.hear(minimal(&roster), "w1", 5_000, &record(1, &roster, None));
        let wiped = record(9, &roster, None);
        for record in [record(2, &roster, Some(&next)), record(2, &next, None), record(2, &older, None), wiped] {
            lease.hear(minimal(&roster), "w2", 5_000, &record);
            assert_eq!(lease.deadline(), 0, "{record}");
        }
        lease.follow(5_000, minimal(&next));
        lease.hear(minimal(&next), "w2", 5_000, &record(2, &next, None));
        assert_eq!(lease.deadline(), 0, "answers about two versions are no majority");
    }

    #[test]
    fn a_successor_outwaits_the_lease_before_it_admits_a_newcomer() {
        let lease = leading(&roster(2));
        assert!(!lease.admits_newcomers(1_099) && lease.admits_newcomers(1_100));
        assert!(WitnessLease::default().admits_newcomers(0));
    }

    #[test]
    fn witnesses_are_asked_only_when_commits_stop_renewing_the_lease() {
        let mut lease = leading(&roster(2));
        let polls = [5_000, 5_401, 5_450, 5_501].map(|now| lease.take_poll(now, 5_900));
        assert_eq!(polls, [false, true, false, true]);
    }
}
