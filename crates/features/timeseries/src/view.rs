//! The samples that a reader sees: those within the retention period, and with `LATEST` the open bucket of the rule that fills the series.

use std::ops::RangeInclusive;

use crate::sample::{MAX_TIME, Sample};
use crate::samples::Samples;
use crate::scan::{Batches, Direction, Scan};

#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    samples: &'a Samples,
    /// Earlier samples have expired, although their chunk may still exist.
    pub oldest: u64,
    /// A sample after all the stored ones.
    latest: Option<Sample>,
}

impl<'a> View<'a> {
    /// A retention of 0 keeps all samples.
    #[inline]
    pub fn new(samples: &'a Samples, retention_ms: u64) -> Self {
        let newest = samples.last().filter(|_| retention_ms > 0).map_or(0, |last| last.time);
        View { samples, oldest: newest.saturating_sub(retention_ms), latest: None }
    }

    /// Adds an open bucket, unless a client has written at or after its time.
    pub fn with_latest(self, latest: Option<Sample>) -> Self {
        View { latest: latest.filter(|latest| self.samples.last().is_none_or(|last| last.time < latest.time)), ..self }
    }

    pub fn last(self) -> Option<Sample> {
        self.latest.or(self.samples.last())
    }

    /// The number of stored samples that have not expired.
    pub fn count(self) -> usize {
        let expired = self.oldest.checked_sub(1).map_or(0, |to| self.samples.scan(0..=to, Direction::Forward).count());
        self.samples.count() - expired
    }

    pub fn batches(self, times: RangeInclusive<u64>, direction: Direction) -> impl Batches + use<'a> {
        let mut stored = self.samples.batches(self.oldest.max(*times.start())..=*times.end(), direction);
        let mut latest = self.latest.filter(|latest| times.contains(&latest.time));
        move |batch: &mut Vec<Sample>| {
            let is_latest_next = direction == Direction::Reverse && latest.is_some();
            !is_latest_next && stored(batch) || latest.take().inspect(|latest| batch.push(*latest)).is_some()
        }
    }

    pub fn scan(self, times: RangeInclusive<u64>, direction: Direction) -> impl Iterator<Item = Sample> + use<'a> {
        Scan::new(self.batches(times, direction))
    }

    /// The samples before a time, the nearest first.
    pub fn before(self, time: u64) -> impl Iterator<Item = Sample> + use<'a> {
        time.checked_sub(1).into_iter().flat_map(move |to| self.scan(0..=to, Direction::Reverse))
    }

    /// The samples after a time, the nearest first.
    pub fn after(self, time: u64) -> impl Iterator<Item = Sample> + use<'a> {
        self.scan(time + 1..=MAX_TIME, Direction::Forward)
    }
}
