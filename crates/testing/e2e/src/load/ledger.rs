//! What one client was told about its writes, and whether the stored data agree.

use std::collections::BTreeSet;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It must be stored once.
    Acknowledged,
    /// It must not be stored.
    Refused,
    /// It got no reply, and may be stored once.
    Unknown,
    /// It was acknowledged around a failure that may lose writes in this mode, and may be stored once.
    AtRisk,
}

/// Request number `id` appends `id` to list number `id % lists`.
#[derive(Clone, Default)]
pub struct Ledger {
    /// Of the finished requests, by ID: the outcome, and the length of the list according to the reply.
    entries: Vec<(Outcome, Option<i64>)>,
    /// The ID of the last request that was excused, which had not finished then.
    last_excused: Option<usize>,
    reads: Vec<Read>,
}

/// The length of a list, as a primary has reported it to another client.
#[derive(Clone, Copy)]
pub(super) struct Read {
    /// How many requests had finished before it was sent.
    pub finished: usize,
    pub list: usize,
    pub length: i64,
}

impl Ledger {
    pub(super) fn record(&mut self, outcome: Outcome, length: Option<i64>) {
        let is_at_risk = outcome == Outcome::Acknowledged && self.last_excused == Some(self.finished());
        self.entries.push((if is_at_risk { Outcome::AtRisk } else { outcome }, length));
    }

    pub(super) fn record_read(&mut self, read: Read) {
        self.reads.push(read);
    }

    pub fn finished(&self) -> usize {
        self.entries.len()
    }

    /// The number of requests from this ID on that have this outcome.
    pub fn count(&self, first: usize, outcome: Outcome) -> usize {
        self.entries.iter().skip(first).filter(|entry| entry.0 == outcome).count()
    }

    /// Whether each list has an acknowledged request from this ID on.
    pub(super) fn covers(&self, first: usize, lists: usize) -> bool {
        let acknowledged = (first..self.finished()).filter(|id| self.entries[*id].0 == Outcome::Acknowledged);
        acknowledged.map(|id| id % lists).collect::<BTreeSet<_>>().len() == lists
    }

    pub fn was_excused(&self) -> bool {
        self.last_excused.is_some()
    }

    /// Allows the loss of the requests from this ID to the one in progress.
    pub fn excuse_from(&mut self, id: usize) {
        self.last_excused = Some(self.finished());
        for entry in self.entries[id..].iter_mut().filter(|entry| entry.0 == Outcome::Acknowledged) {
            entry.0 = Outcome::AtRisk;
        }
    }

    /// The ledger as it was when this many requests had finished.
    pub fn until(&self, finished: usize) -> Ledger {
        let reads = self.reads.iter().filter(|read| read.finished <= finished).copied().collect();
        Ledger { entries: self.entries[..finished].to_vec(), reads, ..*self }
    }

    /// Checks lists that were read after this ledger was cloned, and so may include later requests.
    pub fn verify(&self, lists: &[Vec<usize>]) -> Result<(), String> {
        let is = |id: usize, outcome| self.entries.get(id).is_some_and(|entry| entry.0 == outcome);
        let mut seen = BTreeSet::new();
        for &id in lists.iter().flatten() {
            if !seen.insert(id) {
                return Err(format!("write {id} was applied twice"));
            } else if is(id, Outcome::Refused) {
                return Err(format!("write {id} was refused but applied"));
            }
        }
        let lost: Vec<_> =
            (0..self.finished()).filter(|id| is(*id, Outcome::Acknowledged) && !seen.contains(id)).collect();
        if let Some(first) = lost.first() {
            return Err(format!("{} acknowledged writes are lost, from {first} of {}", lost.len(), self.finished()));
        }
        let is_acknowledged = |id: &&usize| is(**id, Outcome::Acknowledged);
        match lists.iter().find(|list| !list.iter().filter(is_acknowledged).is_sorted()) {
            Some(list) => Err(format!("acknowledged writes are out of order: {list:?}")),
            None => Ok(()),
        }
    }

    /// Checks that each reply counted the earlier writes to its list. This finds a write that was missing or doubled only for a while.
    pub(super) fn verify_lengths(&self, lists: usize) -> Result<(), String> {
        let mut bounds = vec![(0, 0); lists];
        for (id, (outcome, length)) in self.entries.iter().enumerate() {
            let (least, most) = &mut bounds[id % lists];
            *least += i64::from(*outcome == Outcome::Acknowledged);
            *most += i64::from(*outcome != Outcome::Refused);
            if let Some(length) = length.filter(|length| !(*least..=*most).contains(length)) {
                return Err(format!("write {id} found a length of {length} instead of {least} to {most}"));
            }
        }
        Ok(())
    }

    /// Checks that each read counted the writes that had been acknowledged before it was sent.
    pub fn verify_reads(&self, lists: usize) -> Result<(), String> {
        let (mut least, mut counted) = (vec![0; lists], 0);
        for &Read { finished, list, length } in &self.reads {
            for id in std::mem::replace(&mut counted, finished)..finished {
                least[id % lists] += i64::from(self.entries[id].0 == Outcome::Acknowledged);
            }
            if length < least[list] {
                let least = least[list];
                return Err(format!(
                    "a stale read after {finished} writes found a length of {length} instead of {least}"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::Outcome::*;
    use super::*;

    #[test]
    fn only_allowed_histories_pass() {
        let mut ledger = Ledger::default();
        [Acknowledged, Refused, Unknown, Acknowledged, Acknowledged].into_iter().for_each(|it| ledger.record(it, None));
        ledger.excuse_from(4);
        ledger.record(Acknowledged, None);
        ledger.record(Acknowledged, None);
        for stored in [&[0, 3, 6][..], &[0, 3, 2, 4, 5, 6, 7]] {
            assert_eq!(ledger.verify(&[stored.to_vec()]), Ok(()));
        }
        for (stored, fault) in [
            (&[0, 6][..], "lost"),
            (&[0, 3], "lost"),
            (&[0, 2, 2, 3], "twice"),
            (&[0, 1, 3], "refused"),
            (&[3, 0, 6], "order"),
        ] {
            assert!(ledger.verify(&[stored.to_vec()]).unwrap_err().contains(fault), "{stored:?}");
        }
    }

    #[test]
    fn a_list_that_refuses_every_write_is_not_covered() {
        let entries = [Acknowledged, Acknowledged, Acknowledged, Refused, Acknowledged, Refused].map(|it| (it, None));
        let ledger = Ledger { entries: entries.to_vec(), ..Ledger::default() };
        assert_eq!([0, 2].map(|first| ledger.covers(first, 2)), [true, false]);
    }

    #[test]
    fn a_read_must_count_the_writes_that_were_acknowledged_before_it() {
        let entries = [Acknowledged, Acknowledged, Unknown, Acknowledged, Acknowledged].map(|it| (it, None)).to_vec();
        for (finished, length, is_allowed) in [(4, 0, false), (4, 1, true), (5, 1, false), (5, 2, true)] {
            let reads = vec![Read { finished: 1, list: 1, length: 0 }, Read { finished, list: 0, length }];
            let ledger = Ledger { entries: entries.clone(), reads, last_excused: None };
            assert_eq!(ledger.verify_reads(2).is_ok(), is_allowed, "{finished} {length}");
        }
    }

    #[test]
    fn a_reply_must_count_the_earlier_writes() {
        for (length, is_allowed) in [(1, false), (2, true), (3, true), (4, false)] {
            let entries = vec![(Acknowledged, Some(1)), (Refused, None), (Unknown, None), (Acknowledged, Some(length))];
            assert_eq!(Ledger { entries, ..Ledger::default() }.verify_lengths(1).is_ok(), is_allowed, "{length}");
        }
    }
}
