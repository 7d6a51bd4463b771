//! Time buckets: intervals of equal duration, one of which begins at the alignment time.

use std::ops::RangeInclusive;

/// A division of time into buckets. The duration is not zero, and neither number exceeds `i64::MAX`.
#[derive(Clone, Copy, Debug)]
pub struct Grid {
    pub duration: u64,
    pub alignment: u64,
}

/// One bucket. The first may begin before time 0, and the last may end after `i64::MAX`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bucket {
    start: i64,
    duration: u64,
}

impl Grid {
    /// The bucket that contains a timestamp.
    pub fn bucket(self, time: u64) -> Bucket {
        let offset = (time as i64 - self.alignment as i64).rem_euclid(self.duration as i64);
        Bucket { start: time as i64 - offset, duration: self.duration }
    }
}

impl Bucket {
    /// Its first timestamp.
    #[inline]
    pub fn start(self) -> u64 {
        self.start.max(0) as u64
    }

    pub fn middle(self) -> u64 {
        self.start.saturating_add_unsigned(self.duration / 2).max(0) as u64
    }

    /// The start of the next bucket, at most `i64::MAX`.
    pub fn end(self) -> u64 {
        self.start.saturating_add_unsigned(self.duration) as u64
    }

    /// Its timestamps.
    #[inline]
    pub fn times(self) -> RangeInclusive<u64> {
        self.start()..=self.start.saturating_add_unsigned(self.duration - 1) as u64
    }

    pub fn next(self) -> Option<Bucket> {
        Some(Bucket { start: self.start.checked_add_unsigned(self.duration)?, ..self })
    }

    pub fn previous(self) -> Option<Bucket> {
        (self.start > 0).then(|| Bucket { start: self.start - self.duration as i64, ..self })
    }

    /// The number of buckets from this one to another, both included.
    pub fn span(self, other: Bucket) -> u64 {
        (self.start.abs_diff(other.start) / self.duration).saturating_add(1)
    }
}
