//! What each executor is doing, for the watchdog.

use std::sync::atomic::{AtomicU64, Ordering};

/// The value of [`Activity::work`] between two pieces of work.
const IDLE: u64 = u64::MAX;

/// What one executor does. Only its own thread writes it.
#[repr(align(128))]
pub struct Activity {
    /// How many pieces of work have begun or ended.
    steps: AtomicU64,
    /// The client that is being served, 0 for other work, or [`IDLE`].
    work: AtomicU64,
}

impl Default for Activity {
    fn default() -> Self {
        Activity { steps: AtomicU64::new(0), work: AtomicU64::new(IDLE) }
    }
}

impl Activity {
    /// Marks the thread as busy until the result is dropped: for a client, or with 0 for the server's own work.
    #[inline]
    pub fn begin(&self, client: u64) -> Working<'_> {
        let outer = self.work.load(Ordering::Relaxed);
        self.step(client);
        Working { activity: self, outer }
    }

    /// The client that is being served, 0 for other work, or `None` while the thread is idle.
    pub fn work(&self) -> Option<u64> {
        Some(self.work.load(Ordering::Relaxed)).filter(|work| *work != IDLE)
    }

    /// A number that changes whenever the thread makes progress.
    pub fn steps(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    #[inline]
    fn step(&self, work: u64) {
        self.work.store(work, Ordering::Relaxed);
        self.steps.store(self.steps.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }
}

/// A piece of work in progress.
#[must_use]
pub struct Working<'a> {
    activity: &'a Activity,
    outer: u64,
}

impl Drop for Working<'_> {
    #[inline]
    fn drop(&mut self) {
        self.activity.step(self.outer);
    }
}
