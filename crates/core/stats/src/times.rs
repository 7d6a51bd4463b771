//! How long commands take, as distributions: for each thread and command a row of counters, made when the command first runs.
//!
//! ```text
//!   nanoseconds:  0 … 31 │ 32 … 63 │ 64 … 127 │ …      each part has 32 places, so that a figure is at most 3 % off
//! ```
//!
//! Taking a time costs the search for its place (a count of leading zeros) and one addition that only this thread makes.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::{Counter, add};

/// Bits behind the first one that tell places apart.
const DETAIL: u32 = 5;

/// Longer times count as this one: a second.
const LONGEST: u64 = 1_000_000_000;

/// Places for everything up to [`LONGEST`].
const PLACES: usize = 26 << DETAIL;

/// The place of a time.
#[inline]
pub fn place(nanos: u64) -> usize {
    let nanos = nanos.clamp(1, LONGEST);
    let shift = (nanos | 1 << DETAIL).ilog2() - DETAIL;
    ((shift as usize) << DETAIL) + (nanos >> shift) as usize
}

/// The longest time that has this place.
fn longest(place: usize) -> u64 {
    let (part, rest) = ((place >> DETAIL) as u32, (place & ((1 << DETAIL) - 1)) as u64);
    match part.checked_sub(1) {
        None => rest,
        Some(shift) => (((1 << DETAIL) + rest + 1) << shift) - 1,
    }
}

/// The durations that one thread has counted. Its counters are allocated for the first one.
#[derive(Default)]
pub struct Histogram(OnceLock<Box<[Counter; PLACES]>>);

impl Histogram {
    /// Counts a duration `count` times. In microseconds instead of nanoseconds, the range is 1,000 seconds.
    #[inline(always)]
    pub fn note(&self, duration: u64, count: u64) {
        let places = self.0.get_or_init(|| Box::new(std::array::from_fn(|_| Counter::default())));
        add(&places[place(duration)], count);
    }
}

/// The execution times that one thread has counted.
#[derive(Default)]
pub struct Times {
    /// `latency-tracking no`.
    off: AtomicBool,
    commands: Box<[Histogram]>,
}

impl Times {
    /// Nothing yet, for a registry of `rows` commands.
    pub fn new(rows: usize) -> Self {
        Times { off: AtomicBool::new(false), commands: (0..rows).map(|_| Histogram::default()).collect() }
    }

    /// Counts from now on, or not.
    pub fn turn(&self, on: bool) {
        self.off.store(!on, Ordering::Relaxed);
    }

    /// The command of a row took so long.
    #[inline]
    pub fn note(&self, row: usize, nanos: u64) {
        self.note_many(row, nanos, 1);
    }

    /// So many calls of it took so long each.
    #[inline(always)]
    pub fn note_many(&self, row: usize, nanos: u64, calls: u64) {
        if !self.off.load(Ordering::Relaxed) {
            self.commands[row].note(nanos, calls);
        }
    }
}

/// How often a command took how long.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Distribution(Vec<u64>);

impl Distribution {
    /// What all threads together have counted of one command.
    pub fn sum<'t>(threads: impl Iterator<Item = &'t Times>, row: usize) -> Self {
        Distribution::of(threads.filter_map(|times| times.commands.get(row)))
    }

    /// The sum of histograms that have the same unit.
    pub fn of<'t>(histograms: impl Iterator<Item = &'t Histogram>) -> Self {
        let mut sum = Vec::new();
        for places in histograms.filter_map(|histogram| histogram.0.get()) {
            sum.resize(PLACES, 0);
            sum.iter_mut().zip(places.iter()).for_each(|(sum, count)| *sum += count.get());
        }
        Distribution(sum)
    }

    /// What has been counted since `former`.
    pub fn since(mut self, former: &Self) -> Self {
        self.0.iter_mut().zip(&former.0).for_each(|(now, former)| *now = now.saturating_sub(*former));
        self
    }

    /// How often the command ran.
    pub fn calls(&self) -> u64 {
        self.0.iter().sum()
    }

    /// How many durations are known to be at most `limit`.
    pub fn count_up_to(&self, limit: u64) -> u64 {
        self.0.iter().zip(0..).take_while(|(_, place)| longest(*place) <= limit).map(|(count, _)| count).sum()
    }

    /// The duration that this percentage of the calls did not exceed.
    pub fn percentile(&self, percent: f64) -> u64 {
        let wanted = ((percent / 100.0 * self.calls() as f64 + 0.5) as u64).max(1);
        let mut seen = 0;
        let at = self.0.iter().position(|count| {
            seen += count;
            seen >= wanted
        });
        at.map_or(0, longest)
    }

    /// How many calls took less than each power of two from 1024 ns on, where that is more than below the one before. A limit is
    /// named in microseconds as the peers name it, whose counters reach a little beyond the power.
    pub fn cumulative(&self) -> Vec<(u64, u64)> {
        let (calls, mut below, mut at, mut told) = (self.calls(), 0, 0, Vec::new());
        let mut limit = 1024;
        while below < calls {
            let before = below;
            while at < self.0.len() && longest(at) < limit {
                below += self.0[at];
                at += 1;
            }
            if below > before {
                told.push(((limit + limit / 128 - 1) / 1000, below));
            }
            limit *= 2;
        }
        told
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_time_has_a_place_that_is_near_it() {
        let mut former = 0;
        for nanos in (1..5000).chain((5000..LONGEST).step_by(99_991)).chain([LONGEST, u64::MAX]) {
            let at = place(nanos);
            assert!(at >= former && at < PLACES, "{nanos}");
            former = at;
            let (most, nanos) = (longest(at), nanos.min(LONGEST));
            assert!(most >= nanos && most - nanos <= nanos / 32, "{nanos}: {most}");
            assert_eq!(place(most.min(LONGEST)), at);
        }
    }

    #[test]
    fn threads_are_summed_and_a_former_state_is_taken_off() {
        let threads = [Times::new(2), Times::new(2)];
        let sum = || Distribution::sum(threads.iter(), 1);
        assert_eq!((sum().calls(), sum().percentile(50.0), sum().cumulative()), (0, 0, vec![]));
        threads[0].note(1, 500);
        threads[1].note(1, 500);
        let former = sum();
        threads[1].turn(false);
        threads[1].note(1, 7);
        threads[0].note(1, 3_000);
        threads[0].note(1, 200_000_000);
        let now = sum().since(&former);
        assert_eq!((now.calls(), sum().calls()), (2, 4));
        assert_eq!(now.cumulative(), [(4, 1), (270_532, 2)]);
        assert_eq!(longest(place(3_000)), now.percentile(50.0));
        assert!(now.percentile(100.0) >= 200_000_000);
        assert_eq!(Distribution::sum(threads.iter(), 0).calls(), 0);
    }
}
