//! Checks that the runs of a scenario did enough for their safety checks to mean something.
//!
//! A server that acknowledges nothing loses nothing. Neither does one whose losses are all excused, or whose runs all stop before
//! the final checks. Faults can cause each of these in one run, so the limits apply to the sum of many.

use std::fmt;
use std::ops::AddAssign;

use crate::availability::excuse::{Excuse, PerExcuse};

/// Fewer runs vary too much for the limits.
pub const MIN_RUNS: usize = 20;
/// So do fewer comparisons.
const MIN_COMPARISONS: usize = 100;

/// The sums over some runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Progress {
    /// Runs.
    pub runs: usize,
    /// Writes that a client saw acknowledged.
    pub acknowledged: usize,
    /// Those of them that were allowed to be lost.
    pub excused: usize,
    /// Runs that ended without the final checks, because their faults exceeded the guarantee.
    pub stopped: usize,
    /// Runs with an outage that exceeded the bound, by its excuse.
    pub outages: PerExcuse,
    /// Comparisons that primaries have started.
    pub comparisons: usize,
    /// Those of them that a replica has finished.
    pub compared: usize,
}

/// What a scenario demands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Limits {
    /// Acknowledged writes per run, on average.
    pub min_writes: usize,
    /// Of the acknowledged writes.
    pub max_excused_percent: usize,
    /// Of the runs.
    pub max_stopped_percent: usize,
    /// Of the runs, for each excuse.
    pub max_outages_percent: PerExcuse,
}

/// The limit that was missed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Shortfall {
    /// `min-writes`.
    Writes,
    /// `max-excused`.
    Excused,
    /// `max-stopped`.
    Stopped,
    /// `max-outages`.
    Outages(Excuse),
    /// Most comparisons must finish.
    Comparisons,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            min_writes: 1,
            max_excused_percent: 0,
            max_stopped_percent: 0,
            max_outages_percent: PerExcuse::default(),
        }
    }
}

impl Limits {
    /// Below [`MIN_RUNS`] it only demands that some write was acknowledged.
    pub fn check(self, progress: Progress) -> Result<(), Shortfall> {
        let Progress { runs, acknowledged, excused, stopped, outages, comparisons, compared } = progress;
        let is_frequent = |it: &Excuse| outages[*it as usize] * 100 > self.max_outages_percent[*it as usize] * runs;
        match () {
            () if acknowledged == 0 => Err(Shortfall::Writes),
            () if runs < MIN_RUNS => Ok(()),
            () if acknowledged < self.min_writes * runs => Err(Shortfall::Writes),
            () if excused * 100 > self.max_excused_percent * acknowledged => Err(Shortfall::Excused),
            () if stopped * 100 > self.max_stopped_percent * runs => Err(Shortfall::Stopped),
            () if comparisons >= MIN_COMPARISONS && compared * 2 < comparisons => Err(Shortfall::Comparisons),
            () => Excuse::ALL.into_iter().find(is_frequent).map_or(Ok(()), |it| Err(Shortfall::Outages(it))),
        }
    }
}

impl Progress {
    /// A write that a replaced primary has acknowledged.
    pub(crate) const EXCUSED_WRITE: Progress = Progress {
        runs: 0,
        acknowledged: 1,
        excused: 1,
        stopped: 0,
        outages: [0; Excuse::ALL.len()],
        comparisons: 0,
        compared: 0,
    };
}

impl AddAssign for Progress {
    fn add_assign(&mut self, other: Progress) {
        self.runs += other.runs;
        self.acknowledged += other.acknowledged;
        self.excused += other.excused;
        self.stopped += other.stopped;
        self.comparisons += other.comparisons;
        self.compared += other.compared;
        self.outages.iter_mut().zip(other.outages).for_each(|(sum, runs)| *sum += runs);
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Progress { runs, acknowledged, excused, stopped, outages, comparisons, compared } = *self;
        let (writes, excused) = (acknowledged / runs.max(1), 100.0 * excused as f64 / acknowledged.max(1) as f64);
        write!(f, "{writes} acknowledged writes per run, {excused:.1}% excused, ")?;
        write!(f, "{stopped} of {runs} runs stopped early, {compared} of {comparisons} comparisons finished")?;
        let mut outages = Excuse::ALL.into_iter().zip(outages).filter(|(_, runs)| *runs > 0);
        outages.try_for_each(|(excuse, runs)| write!(f, ", {runs} with an outage for {}", excuse.name()))
    }
}

impl fmt::Display for Shortfall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Shortfall::Writes => "fewer writes were acknowledged than min-writes demands",
            Shortfall::Excused => "more writes were excused than max-excused allows",
            Shortfall::Stopped => "more runs stopped early than max-stopped allows",
            Shortfall::Comparisons => "fewer than half of the comparisons finished",
            Shortfall::Outages(it) => {
                return write!(f, "more runs needed the excuse {} than max-outages allows", it.name());
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_is_enforced() {
        let each = |n| [n; Excuse::ALL.len()];
        let limits =
            Limits { min_writes: 50, max_excused_percent: 10, max_stopped_percent: 5, max_outages_percent: each(10) };
        let (comparisons, compared) = (100, 50);
        let edge = Progress {
            runs: 20,
            acknowledged: 1000,
            excused: 100,
            stopped: 1,
            outages: each(2),
            comparisons,
            compared,
        };
        assert_eq!(limits.check(Progress { compared: 49, ..edge }), Err(Shortfall::Comparisons));
        assert_eq!(limits.check(Progress { outages: each(3), ..edge }), Err(Shortfall::Outages(Excuse::Founding)));
        assert_eq!(limits.check(edge), Ok(()));
        assert_eq!(limits.check(Progress { acknowledged: 999, ..edge }), Err(Shortfall::Writes));
        assert_eq!(limits.check(Progress { excused: 101, ..edge }), Err(Shortfall::Excused));
        assert_eq!(limits.check(Progress { stopped: 2, ..edge }), Err(Shortfall::Stopped));
        assert_eq!(limits.check(Progress { runs: 1, ..edge }), Ok(()));
    }
}
