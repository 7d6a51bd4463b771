//! A range query over one series: filters, then aggregation, then the count.
//!
//! Samples stream from the chunks to the reply, in either direction, so a query with `COUNT` reads only what it returns.

use std::iter::successors;
use std::ops::{ControlFlow, RangeInclusive};

use crate::aggregate::{Aggregator, Neighbour, State, interpolate};
use crate::bucket::{Bucket, Grid};
use crate::sample::Sample;
use crate::scan::{Batches, Direction, Scan};
use crate::view::View;

/// Takes the results of a query, and may end it.
type Emit<'a> = &'a mut dyn FnMut(Sample) -> ControlFlow<()>;

#[derive(Clone, Copy, Debug)]
pub struct Aggregation {
    pub aggregator: Aggregator,
    pub grid: Grid,
    /// The timestamp that is reported for a bucket.
    pub timestamp: fn(Bucket) -> u64,
    /// Whether empty buckets between samples are reported.
    pub fills_gaps: bool,
}

#[derive(Clone, Debug)]
pub struct Query {
    pub times: RangeInclusive<u64>,
    pub direction: Direction,
    /// `FILTER_BY_TS`, sorted.
    pub timestamps: Option<Vec<u64>>,
    pub values: Option<RangeInclusive<f64>>,
    pub count: u64,
    pub aggregation: Option<Aggregation>,
}

impl Query {
    pub fn run(&self, view: View<'_>, emit: Emit<'_>) {
        let mut left = self.count;
        let mut counted = |sample| {
            emit(sample)?;
            left -= 1;
            if left == 0 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };
        let _ = match self.aggregation {
            _ if self.times.is_empty() || self.count == 0 => return,
            None => self.samples(view, self.direction).try_for_each(counted),
            Some(aggregation) => self.aggregate(view, aggregation, &mut counted),
        };
    }

    /// The number of results if empty buckets are reported, because then the stored samples do not limit it. Otherwise 0.
    pub fn filled_buckets(&self, view: View<'_>) -> u64 {
        let Some(aggregation) = self.aggregation.filter(|it| it.fills_gaps && !self.times.is_empty()) else { return 0 };
        let (before, after) = self.outside(view, aggregation.aggregator);
        let (from, to) = (before.map(|_| *self.times.start()), after.map(|_| *self.times.end()));
        let inside = |direction| self.samples(view, direction).next().map(|sample| sample.time);
        let ends = from.or_else(|| inside(Direction::Forward)).zip(to.or_else(|| inside(Direction::Reverse)));
        ends.map_or(0, |(from, to)| aggregation.grid.bucket(from).span(aggregation.grid.bucket(to)).min(self.count))
    }

    #[inline]
    fn accepts(&self, sample: &Sample) -> bool {
        self.values.as_ref().is_none_or(|values| values.contains(&sample.value))
            && self.timestamps.as_ref().is_none_or(|times| times.binary_search(&sample.time).is_ok())
    }

    fn samples(&self, view: View<'_>, direction: Direction) -> Scan<impl Batches> {
        let (from, to) = (*self.times.start(), *self.times.end());
        let times = match self.timestamps.as_ref().and_then(|times| times.first().zip(times.last())) {
            Some((first, last)) => from.max(*first)..=to.min(*last),
            None => from..=to,
        };
        let mut batches = view.batches(times, direction);
        Scan::new(move |batch: &mut Vec<Sample>| {
            let has_more = batches(batch);
            if self.values.is_some() || self.timestamps.is_some() {
                batch.retain(|sample| self.accepts(sample));
            }
            has_more
        })
    }

    /// The nearest samples before and after the range, if the aggregator interpolates.
    fn outside(&self, view: View<'_>, aggregator: Aggregator) -> (Option<Sample>, Option<Sample>) {
        if aggregator != Aggregator::Twa {
            return (None, None);
        }
        let accepts = |sample: &Sample| self.accepts(sample);
        (view.before(*self.times.start()).find(accepts), view.after(*self.times.end()).find(accepts))
    }

    /// An earlier and a later thing, in the order in which the query meets them; and back.
    fn ordered<T>(&self, (earlier, later): (T, T)) -> (T, T) {
        if self.direction == Direction::Forward { (earlier, later) } else { (later, earlier) }
    }

    /// The edges of the part of a bucket that is inside the range.
    fn edges(&self, bucket: Bucket) -> (u64, u64) {
        self.ordered((bucket.start().max(*self.times.start()), bucket.end().min(*self.times.end())))
    }

    fn following(&self, bucket: Bucket) -> Option<Bucket> {
        if self.direction == Direction::Forward { bucket.next() } else { bucket.previous() }
    }

    fn aggregate(&self, view: View<'_>, aggregation: Aggregation, emit: Emit<'_>) -> ControlFlow<()> {
        let Aggregation { aggregator, grid, timestamp, .. } = aggregation;
        let aggregator = if self.direction == Direction::Forward { aggregator } else { aggregator.reversed() };
        let (mut previous, beyond) = self.ordered(self.outside(view, aggregator));
        let (begin, end) = self.ordered((grid.bucket(*self.times.start()), grid.bucket(*self.times.end())));
        let mut samples = self.samples(view, self.direction);
        let (mut next, mut unreported) = (samples.next(), Some(begin));
        while let Some(first) = next {
            let bucket = grid.bucket(first.time);
            self.fill(aggregation, unreported, Some(bucket), previous.zip(next), emit)?;
            let ((near, far), times) = (self.edges(bucket), bucket.times());
            let mut state =
                State::new(aggregator, first, previous.map(|sample| Neighbour { sample, edge: near })).centered();
            let mut last = first;
            while let run @ [.., end] = samples.next_run(|sample| times.contains(&sample.time)) {
                state.add_all(run);
                last = *end;
            }
            next = samples.next();
            let value = state.result(aggregator, next.or(beyond).map(|sample| Neighbour { sample, edge: far }));
            emit(Sample { time: timestamp(bucket), value })?;
            (previous, unreported) = (Some(last), self.following(bucket));
        }
        self.fill(aggregation, unreported, self.following(end), previous.zip(beyond), emit)
    }

    /// Reports the empty buckets from `first` up to `stop`, if they lie between two samples.
    fn fill(
        &self,
        aggregation: Aggregation,
        first: Option<Bucket>,
        stop: Option<Bucket>,
        between: Option<(Sample, Sample)>,
        emit: Emit<'_>,
    ) -> ControlFlow<()> {
        let Some(between) = between.filter(|_| aggregation.fills_gaps) else { return ControlFlow::Continue(()) };
        let (earlier, later) = self.ordered(between);
        let mut buckets =
            successors(first, |bucket| self.following(*bucket)).take_while(|bucket| Some(*bucket) != stop);
        buckets.try_for_each(|bucket| {
            let value = match aggregation.aggregator {
                Aggregator::Sum | Aggregator::Count => 0.0,
                Aggregator::Last => earlier.value,
                Aggregator::Twa => {
                    let (near, far) = self.edges(bucket);
                    (interpolate(earlier, later, near).value + interpolate(earlier, later, far).value) / 2.0
                }
                _ => f64::NAN,
            };
            emit(Sample { time: (aggregation.timestamp)(bucket), value })
        })
    }
}
