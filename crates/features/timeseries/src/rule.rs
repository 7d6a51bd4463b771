//! A compaction rule: it aggregates the samples of its source, and writes one sample per bucket to its destination.
//!
//! ```text
//!   source        · ·  ·│ ·   · │       │·  · ·         the bucket of the last sample is open: only the rule has its state
//!   destination   ●     │●      │       │○              ○ is reported with LATEST, and written when a later bucket opens
//! ```
//!
//! An append is O(1). Any other change aggregates the affected buckets again, from the samples that have not expired. A rule does not
//! touch the destination: it returns [`Update`]s, which the command applies.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::aggregate::{Aggregator, Neighbour, State};
use crate::bucket::{Bucket, Grid};
use crate::sample::Sample;
use crate::samples::Samples;
use crate::scan::Direction;
use crate::view::View;

/// A change of a destination.
#[derive(Clone, Debug)]
pub enum Update {
    /// Stores the sample.
    Put(Sample),
    /// Stores it only if its timestamp exists. A bucket from before the rule's creation stays absent.
    Revise(Sample),
    Remove(RangeInclusive<u64>),
}

#[derive(Clone, Debug)]
pub struct Rule {
    pub destination: Arc<[u8]>,
    pub aggregator: Aggregator,
    pub grid: Grid,
    /// The open bucket, which has at least one sample.
    pub open: Option<(Bucket, State)>,
}

impl Rule {
    /// The value of the open bucket so far.
    pub fn latest(&self) -> Option<Sample> {
        self.open.map(|(bucket, state)| Sample { time: bucket.start(), value: state.result(self.aggregator, None) })
    }

    /// Derives the centered sums of a variance, which files do not hold. The open bucket has counted the source's last samples. If
    /// some of those are gone, it keeps the precision of the file.
    pub fn loaded(&mut self, source: &Samples) {
        let Some((bucket, State::Moments { plain, centered, count })) = &mut self.open else { return };
        let scan = || source.scan(bucket.times(), Direction::Forward);
        let Some(uncounted) = (scan().count() as u64).checked_sub(*count) else { return };
        let mut counted = scan().skip(uncounted as usize);
        let Some(mut state) = counted.next().map(|first| State::new(self.aggregator, first, None)) else { return };
        counted.for_each(|sample| state.add(sample));
        if let State::Moments { plain: derived, centered: precise, .. } = state
            && derived.sum == plain.sum
        {
            *centered = precise;
        }
    }

    /// The source has a new last sample, after `previous`.
    #[inline]
    pub fn appended(&mut self, sample: Sample, previous: Option<Sample>) -> Option<Update> {
        if let Some((bucket, state)) = &mut self.open
            && bucket.times().contains(&sample.time)
        {
            state.add(sample);
            return None;
        }
        let bucket = self.grid.bucket(sample.time);
        let previous = previous.filter(|previous| previous.time < bucket.start());
        let state =
            State::new(self.aggregator, sample, previous.map(|sample| Neighbour { sample, edge: bucket.start() }));
        let (closed, state) = self.open.replace((bucket, state)).filter(|(closed, _)| *closed < bucket)?;
        let value = state.result(self.aggregator, Some(Neighbour { sample, edge: closed.end() }));
        Some(Update::Put(Sample { time: closed.start(), value }))
    }

    /// The source's sample at this time was inserted or replaced.
    pub fn changed(&mut self, source: View<'_>, time: u64, emit: &mut dyn FnMut(Update)) {
        let bucket = self.grid.bucket(time);
        self.refresh(source, bucket, Update::Put, emit);
        self.refresh_neighbours(source, &(time..=time), bucket..=bucket, emit);
    }

    /// The source's samples in this range were removed. `oldest` is the start of its retention period before that.
    pub fn removed(
        &mut self,
        source: View<'_>,
        times: &RangeInclusive<u64>,
        oldest: u64,
        emit: &mut dyn FnMut(Update),
    ) {
        let (first, last) = (self.grid.bucket(*times.start()), self.grid.bucket(*times.end()));
        if let Some((from, to)) = first.next().zip(last.previous()).filter(|(from, to)| from <= to) {
            emit(Update::Remove(from.start()..=to.start()));
        }
        let newest = source.last().map(|last| self.grid.bucket(last.time));
        // Without its last bucket, the source is as it was before that bucket opened.
        if self.open.take_if(|(open, _)| Some(*open) > newest).is_some()
            && let Some(newest) = newest.filter(|newest| newest.start() >= oldest)
        {
            self.open = self.aggregate(source, newest).map(|state| (newest, state));
            emit(Update::Remove(newest.start()..=newest.start()));
        }
        self.refresh(source, first, Update::Revise, emit);
        if last != first {
            self.refresh(source, last, Update::Revise, emit);
        }
        self.refresh_neighbours(source, times, first..=last, emit);
    }

    fn aggregate(&self, source: View<'_>, bucket: Bucket) -> Option<State> {
        let mut samples = source.scan(bucket.times(), Direction::Forward);
        let previous = if self.aggregator == Aggregator::Twa { source.before(bucket.start()).next() } else { None };
        let previous = previous.map(|sample| Neighbour { sample, edge: bucket.start() });
        let mut state = State::new(self.aggregator, samples.next()?, previous);
        samples.for_each(|sample| state.add(sample));
        Some(state)
    }

    /// Aggregates a bucket again. `store` makes the update for a closed one.
    fn refresh(&mut self, source: View<'_>, bucket: Bucket, store: fn(Sample) -> Update, emit: &mut dyn FnMut(Update)) {
        let Some(state) = self.aggregate(source, bucket) else {
            return emit(Update::Remove(bucket.start()..=bucket.start()));
        };
        if source.last().is_some_and(|last| bucket.times().contains(&last.time)) {
            self.open = Some((bucket, state));
            return;
        }
        let next = if self.aggregator == Aggregator::Twa { source.after(*bucket.times().end()).next() } else { None };
        let value = state.result(self.aggregator, next.map(|sample| Neighbour { sample, edge: bucket.end() }));
        emit(store(Sample { time: bucket.start(), value }));
    }

    /// A time-weighted average also depends on the nearest samples of other buckets. `done` are the buckets of `times`.
    fn refresh_neighbours(
        &mut self,
        source: View<'_>,
        times: &RangeInclusive<u64>,
        done: RangeInclusive<Bucket>,
        emit: &mut dyn FnMut(Update),
    ) {
        if self.aggregator != Aggregator::Twa {
            return;
        }
        for sample in source.before(*times.start()).take(1).chain(source.after(*times.end()).take(1)) {
            let bucket = self.grid.bucket(sample.time);
            if !done.contains(&bucket) && bucket.start() >= source.oldest {
                self.refresh(source, bucket, Update::Revise, emit);
            }
        }
    }
}
