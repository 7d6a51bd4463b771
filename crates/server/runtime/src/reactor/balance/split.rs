//! Measures whether a split of threads has added throughput.
//!
//! A saturated thread is not always the limit. Clients that wait for each other, or for the same keys, keep two threads
//! busy with the commands that one has served before.
//!
//! The *gain* of a split is counted in threads: 1 means that it has added as many commands per second as a fully loaded
//! thread ran before. Further threads make no command cheaper, so the gain is at most the added load. That bound also
//! protects against a first measurement that was too low. Waiting for a CPU is no load: two threads that share the cores with
//! their clients are always busy.

use super::{Load, SMOOTHING};

/// A split passes if it has this gain over its first windows.
const LEAST_GAIN: f32 = 0.25;
const TRIAL_WINDOWS: u32 = 4;
/// Afterwards it stays down to this gain, so that noise does not undo it.
const LEAST_LASTING_GAIN: f32 = 0.05;
/// Noise can pass a trial, but does not keep a split for so many windows.
const PROVEN_WINDOWS: u32 = 50;

/// The average of some windows, in which the latest count most.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Average {
    windows: u32,
    throughput: f32,
    /// Of all loops together.
    load: f32,
}

impl Average {
    pub(super) fn add(&mut self, window: &Load) {
        self.windows = self.windows.saturating_add(1);
        let weight = (self.windows as f32).recip().max(SMOOTHING);
        self.throughput += (window.throughput - self.throughput) * weight;
        self.load += (window.work() - self.load) * weight;
    }

    /// `None` if no command has ended.
    pub(super) fn throughput(&self) -> Option<f32> {
        Some(self.throughput).filter(|throughput| *throughput > 0.0)
    }

    /// The same if there were enough windows to even out their noise.
    pub(super) fn steady_throughput(&self) -> Option<f32> {
        self.throughput().filter(|_| self.windows >= TRIAL_WINDOWS)
    }
}

#[derive(Debug)]
pub(super) struct Split {
    /// The number of threads before and after it.
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) before: Average,
    after: Average,
    has_passed: bool,
}

impl Split {
    pub(super) fn new(from: usize, to: usize, before: Average) -> Self {
        Split { from, to, before, after: Average::default(), has_passed: false }
    }

    pub(super) fn add(&mut self, window: &Load) {
        self.after.add(window);
        self.has_passed |= self.after.windows >= TRIAL_WINDOWS && self.gain() >= LEAST_GAIN;
    }

    /// Whether it is on trial, and shows no gain so far.
    pub(super) fn is_undecided(&self) -> bool {
        self.after.windows < TRIAL_WINDOWS && self.gain() < LEAST_GAIN
    }

    pub(super) fn is_proven(&self) -> bool {
        self.has_passed && self.after.windows >= PROVEN_WINDOWS
    }

    pub(super) fn has_failed(&self) -> bool {
        self.after.windows >= TRIAL_WINDOWS && (!self.has_passed || self.gain() < LEAST_LASTING_GAIN)
    }

    fn gain(&self) -> f32 {
        let (before, after) = (self.before, self.after);
        let added_load = after.load - before.load;
        before.throughput().map_or(added_load, |former| added_load.min((after.throughput / former - 1.0) * before.load))
    }
}
