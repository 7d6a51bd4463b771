//! Times one outage against its bound.
//!
//! ```text
//!   last write ─► last fault ─► a majority has the data ─► the last excuse ends ─► … bound … ─► violation
//!                               └─► … bound … ─► the excuse is counted
//! ```

use super::excuse::{Excuse, PerExcuse};
use super::majority::Demand;
use crate::world::Micros;

/// The clock of a deployment's outages.
#[derive(Debug, Default)]
pub struct Outage {
    /// Since when writes have been possible, and no fault has begun.
    possible_since: Micros,
    /// The last excuse since then, and when it last applied.
    excuse: Option<(Excuse, Micros)>,
    /// When an excuse was last counted. The next one must be needed for another bound.
    counted_at: Micros,
    /// One for each excuse without which the run would have failed.
    pub excused: PerExcuse,
    /// The longest time without a write or an excuse.
    pub longest: Micros,
}

impl Outage {
    /// A new failure has to be detected, so the bound starts again.
    pub fn restart(&mut self, now: Micros) {
        self.possible_since = now;
    }

    /// Whether a write is overdue.
    pub fn is_overdue(&mut self, now: Micros, demand: Demand, last_write: Micros, bound: Micros) -> bool {
        match demand {
            Demand::Impossible => self.restart(now),
            Demand::Excused(excuse) => self.excuse = Some((excuse, now)),
            Demand::Writes => {}
        }
        let began = self.possible_since.max(last_write);
        self.excuse.take_if(|(_, until)| *until < began);
        if let Some((excuse, _)) = self.excuse.filter(|_| now - began.max(self.counted_at) > bound) {
            (self.excused[excuse as usize], self.counted_at) = (1, now);
        }
        let unexcused = now - self.excuse.map_or(began, |(_, until)| until);
        self.longest = self.longest.max(unexcused);
        unexcused > bound
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_counts_from_the_last_write_fault_or_missing_majority() {
        let mut outage = Outage::default();
        assert!(!outage.is_overdue(15, Demand::Writes, 5, 10));
        assert!(outage.is_overdue(16, Demand::Writes, 5, 10));
        outage.restart(20);
        assert!(!outage.is_overdue(30, Demand::Writes, 5, 10));
        assert!(!outage.is_overdue(90, Demand::Impossible, 5, 10));
        assert!(!outage.is_overdue(100, Demand::Writes, 5, 10));
        assert!(outage.is_overdue(101, Demand::Writes, 5, 10));
        assert_eq!(outage.excused, PerExcuse::default());
    }

    #[test]
    fn an_excuse_is_counted_only_when_it_is_needed() {
        let (mut outage, excuse) = (Outage::default(), Excuse::FullSync);
        assert!(!outage.is_overdue(8, Demand::Excused(excuse), 0, 10));
        assert_eq!(outage.excused[excuse as usize], 0);
        assert!(!outage.is_overdue(18, Demand::Writes, 0, 10));
        assert_eq!(outage.excused[excuse as usize], 1);
        assert!(outage.is_overdue(19, Demand::Writes, 0, 10));
    }
}
