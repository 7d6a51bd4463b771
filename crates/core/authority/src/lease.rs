//! A deadline that one thread renews and all threads check.
//!
//! A verdict changes only under the global lock, which a paused process or a long script can delay. A lease needs no thread to run
//! in order to end.

use std::sync::atomic::{AtomicU64, Ordering};

/// Until when no other server can have taken over.
#[derive(Debug)]
pub struct Lease(AtomicU64);

impl Lease {
    /// The deadline of a lease that does not end.
    pub const UNLIMITED: u64 = u64::MAX;

    pub fn new(deadline: u64) -> Lease {
        Lease(AtomicU64::new(deadline))
    }

    #[inline]
    pub fn deadline(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }

    pub fn set(&self, deadline: u64) {
        self.0.store(deadline, Ordering::SeqCst);
    }

    #[inline]
    pub fn has_expired(&self, now: u64) -> bool {
        now >= self.deadline()
    }
}
