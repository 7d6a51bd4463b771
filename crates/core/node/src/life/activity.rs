//! What each executor is doing, for the watchdog and for the monitor of the I/O threads.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// The value of [`Activity::work`] between two pieces of work.
const IDLE: u64 = u64::MAX;

/// What one executor does. Only its own thread writes it.
#[repr(align(128))]
pub struct Activity {
    /// How many pieces of work have begun or ended.
    steps: AtomicU64,
    /// The client that is being served, 0 for other work, or [`IDLE`].
    work: AtomicU64,
    /// How many clients it has begun to serve in this event loop iteration.
    clients: AtomicU32,
    /// The monitor resets it.
    slowest_nanos: AtomicU64,
}

impl Default for Activity {
    fn default() -> Self {
        Activity {
            steps: AtomicU64::new(0),
            work: AtomicU64::new(IDLE),
            clients: AtomicU32::new(0),
            slowest_nanos: AtomicU64::new(0),
        }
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

    /// The position in this iteration of the client that is being served, from 1; 0 before the first and after the
    /// last. Clients that are served during another's command do not count.
    pub fn current_client(&self) -> u32 {
        self.clients.load(Ordering::Relaxed)
    }

    #[inline]
    pub(crate) fn next_client(&self) {
        self.clients.store(self.current_client().wrapping_add(1), Ordering::Relaxed);
    }

    #[inline]
    pub(crate) fn end_clients(&self) {
        self.clients.store(0, Ordering::Relaxed);
    }

    pub(crate) fn note_slow_command(&self, nanos: u64) {
        self.slowest_nanos.fetch_max(nanos, Ordering::Relaxed);
    }

    /// The duration of the slowest command of at least a millisecond since the last call; 0 if there was none.
    pub fn take_slowest_nanos(&self) -> u64 {
        match self.slowest_nanos.load(Ordering::Relaxed) {
            0 => 0,
            _ => self.slowest_nanos.swap(0, Ordering::Relaxed),
        }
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
