//! The hybrid logical clock of a node: the wall clock, made strictly increasing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::crdt::Stamp;

/// How far the clocks of two sites may differ.
pub(crate) const MAX_SKEW_MS: i64 = 60_000;

pub(crate) struct Clock {
    source: Arc<dyn engine::Clock>,
    latest: AtomicU64,
}

impl Clock {
    pub fn new(source: Arc<dyn engine::Clock>) -> Self {
        Clock { source, latest: AtomicU64::new(0) }
    }

    /// A stamp that is greater than all earlier ones.
    pub fn tick(&self) -> Stamp {
        let wall = Stamp::from_micros(self.source.unix_micros()).0;
        let after = |latest: u64| wall.max(latest + 1);
        Stamp(after(self.latest.update(Ordering::AcqRel, Ordering::Acquire, after)))
    }

    /// Later stamps will be greater than this one of a peer, unless the peer's clock was wrong.
    pub fn observe(&self, stamp: Stamp) {
        if stamp > self.latest() && stamp.millis() <= self.unix_millis() + MAX_SKEW_MS {
            self.advance_to(stamp);
        }
    }

    /// Later stamps will be greater than this one.
    pub fn advance_to(&self, stamp: Stamp) {
        self.latest.fetch_max(stamp.0, Ordering::AcqRel);
    }

    /// No stamp so far is greater.
    pub fn latest(&self) -> Stamp {
        Stamp(self.latest.load(Ordering::Acquire))
    }

    pub fn unix_millis(&self) -> i64 {
        self.source.unix_millis()
    }

    /// Milliseconds on a clock that never steps.
    pub fn monotonic_ms(&self) -> u64 {
        self.source.nanos() / 1_000_000
    }
}
