//! What one client was told about its writes, and whether the stored data agree.

use std::collections::BTreeSet;

use crate::operations::finding::{Checked, ensure};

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

#[derive(Clone, Default)]
pub struct Ledger {
    /// The outcomes of the finished requests. A request's ID is its index.
    outcomes: Vec<Outcome>,
    /// The ID of the last request that was excused, which had not finished then.
    last_excused: Option<usize>,
}

impl Ledger {
    pub fn record(&mut self, outcome: Outcome) {
        let is_at_risk = outcome == Outcome::Acknowledged && self.last_excused == Some(self.finished());
        self.outcomes.push(if is_at_risk { Outcome::AtRisk } else { outcome });
    }

    pub fn finished(&self) -> usize {
        self.outcomes.len()
    }

    pub fn has_succeeded_after(&self, id: usize) -> bool {
        self.outcomes.iter().skip(id + 1).any(|outcome| *outcome == Outcome::Acknowledged)
    }

    pub fn was_excused(&self) -> bool {
        self.last_excused.is_some()
    }

    pub fn count(&self, outcome: Outcome) -> usize {
        self.outcomes.iter().filter(|found| **found == outcome).count()
    }

    /// Allows the loss of the requests from this ID to the one in progress.
    pub fn excuse_from(&mut self, id: usize) {
        self.last_excused = Some(self.finished());
        for outcome in self.outcomes[id..].iter_mut().filter(|outcome| **outcome == Outcome::Acknowledged) {
            *outcome = Outcome::AtRisk;
        }
    }

    /// Checks IDs that were read after this ledger was cloned, and so may include later requests.
    pub fn verify(&self, name: &str, stored: &[usize]) -> Checked {
        let is = |id: usize, outcome| self.outcomes.get(id) == Some(&outcome);
        let mut seen = BTreeSet::new();
        for &id in stored {
            ensure!(Writes, seen.insert(id), "{name}: write {id} was applied twice");
            ensure!(Writes, !is(id, Outcome::Refused), "{name}: write {id} was refused but applied");
        }
        let lost: Vec<_> =
            (0..self.finished()).filter(|id| is(*id, Outcome::Acknowledged) && !seen.contains(id)).collect();
        ensure!(
            Writes,
            lost.is_empty(),
            "{name}: {} acknowledged writes are lost, from {} of {}",
            lost.len(),
            lost[0],
            self.finished()
        );
        let acknowledged = stored.iter().filter(|id| is(**id, Outcome::Acknowledged));
        ensure!(Writes, acknowledged.is_sorted(), "{name}: acknowledged writes are out of order: {stored:?}");
        Ok(())
    }
}

#[test]
fn only_allowed_histories_pass() {
    use Outcome::*;
    let mut ledger =
        Ledger { outcomes: vec![Acknowledged, Refused, Unknown, Acknowledged, Acknowledged], last_excused: None };
    ledger.excuse_from(4);
    ledger.record(Acknowledged);
    ledger.record(Acknowledged);
    for stored in [&[0, 3, 6][..], &[0, 3, 2, 4, 5, 6, 7]] {
        assert_eq!(ledger.verify("log", stored), Ok(()));
    }
    for (stored, fault) in [
        (&[0, 6][..], "lost"),
        (&[0, 3], "lost"),
        (&[0, 2, 2, 3], "twice"),
        (&[0, 1, 3], "refused"),
        (&[3, 0, 6], "order"),
    ] {
        assert!(ledger.verify("log", stored).unwrap_err().detail.contains(fault), "{stored:?}");
    }
}
