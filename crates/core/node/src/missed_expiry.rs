//! The shards in which active expiry is overdue. The I/O threads sweep them (`expiry`).

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// The shards that the control thread could not get, and that no thread has swept since.
pub struct Missed {
    count: AtomicUsize,
    shards: Box<[AtomicBool]>,
}

impl Missed {
    /// None of so many shards is marked.
    pub fn new(shards: usize) -> Self {
        Missed { count: AtomicUsize::new(0), shards: (0..shards).map(|_| AtomicBool::new(false)).collect() }
    }

    pub fn is_empty(&self) -> bool {
        self.count.load(Ordering::Relaxed) == 0
    }

    pub fn has(&self, shard: usize) -> bool {
        self.shards[shard].load(Ordering::Relaxed)
    }

    pub fn set(&self, shard: usize, missed: bool) {
        if self.has(shard) != missed && self.shards[shard].swap(missed, Ordering::Relaxed) != missed {
            match missed {
                true => self.count.fetch_add(1, Ordering::Relaxed),
                false => self.count.fetch_sub(1, Ordering::Relaxed),
            };
        }
    }
}
