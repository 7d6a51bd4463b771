//! Delays the next split after one that has failed. Each trial moves all sockets of a loop twice, and runs slower.

use std::time::Duration;

/// The delay after a first failure. It grows by `FACTOR` with each further one.
const FIRST: Duration = Duration::from_millis(80);
const FACTOR: u32 = 4;
const LONGEST: Duration = Duration::from_millis(10_240);
/// A pause in the load ends a delay up to this long. Otherwise a load in bursts would have a trial in each.
const LONGEST_UNTIL_PAUSE: Duration = Duration::from_millis(1280);

#[derive(Debug, Default)]
pub(super) struct Backoff {
    until: Duration,
    /// The last delay; zero if no split has failed lately.
    delay: Duration,
    /// The throughput before the last failed split.
    failed_at: Option<f32>,
}

impl Backoff {
    pub(super) fn allows_split(&self, now: Duration) -> bool {
        now >= self.until
    }

    pub(super) fn note_failure(&mut self, now: Duration, throughput: Option<f32>) {
        // No split was tried since the last failure. One lack of CPUs merges many threads, a pair in each window.
        if !self.allows_split(now) {
            self.failed_at = throughput.or(self.failed_at);
            return;
        }
        let is_repeated = now < self.until + LONGEST;
        self.delay = if is_repeated { (self.delay * FACTOR).clamp(FIRST, LONGEST) } else { FIRST };
        (self.until, self.failed_at) = (now + self.delay, throughput);
    }

    pub(super) fn note_pause(&mut self, now: Duration) {
        if self.delay <= LONGEST_UNTIL_PAUSE {
            self.until = self.until.min(now);
        }
    }

    /// A very different throughput of saturated threads is taken for another workload.
    pub(super) fn note_throughput(&mut self, throughput: f32) {
        if self.failed_at.is_some_and(|former| throughput < former / 2.0 || throughput > former * 2.0) {
            *self = Backoff::default();
        }
    }
}
