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

/// The outcomes of the finished requests. A request's ID is its index.
#[derive(Clone, Default)]
pub struct Ledger(pub Vec<Outcome>);

impl Ledger {
    pub fn count(&self, outcome: Outcome) -> usize {
        self.0.iter().filter(|found| **found == outcome).count()
    }

    /// Allows the loss of the finished requests from this ID on.
    pub fn excuse_from(&mut self, id: usize) {
        for outcome in self.0[id..].iter_mut().filter(|outcome| **outcome == Outcome::Acknowledged) {
            *outcome = Outcome::AtRisk;
        }
    }

    /// Checks IDs that were read after this ledger was cloned, and so may include later requests.
    pub fn verify(&self, name: &str, stored: &[usize]) -> Checked {
        let is = |id: usize, outcome| self.0.get(id) == Some(&outcome);
        let mut seen = BTreeSet::new();
        for &id in stored {
            ensure!(Writes, seen.insert(id), "{name}: write {id} was applied twice");
            ensure!(Writes, !is(id, Outcome::Refused), "{name}: write {id} was refused but applied");
        }
        let lost: Vec<_> =
            (0..self.0.len()).filter(|id| is(*id, Outcome::Acknowledged) && !seen.contains(id)).collect();
        ensure!(
            Writes,
            lost.is_empty(),
            "{name}: {} acknowledged writes are lost, from {} of {}",
            lost.len(),
            lost[0],
            self.0.len()
        );
        let acknowledged = stored.iter().filter(|id| is(**id, Outcome::Acknowledged));
        ensure!(Writes, acknowledged.is_sorted(), "{name}: acknowledged writes are out of order: {stored:?}");
        Ok(())
    }
}

#[test]
fn only_allowed_histories_pass() {
    use Outcome::*;
    let mut ledger = Ledger(vec![Acknowledged, Refused, Unknown, Acknowledged, Acknowledged]);
    ledger.excuse_from(4);
    for stored in [&[0, 3][..], &[0, 3, 2, 4, 5]] {
        assert_eq!(ledger.verify("log", stored), Ok(()));
    }
    for (stored, fault) in
        [(&[0, 4][..], "lost"), (&[0, 2, 2, 3], "twice"), (&[0, 1, 3], "refused"), (&[3, 0], "order")]
    {
        assert!(ledger.verify("log", stored).unwrap_err().detail.contains(fault), "{stored:?}");
    }
}
