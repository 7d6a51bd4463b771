//! Decides which compressed strings keep a plain copy, so that hot keys are not decompressed on each read.
//!
//! Each string counts its reads, and a background pass resets the counts after each period. The number of reads that earns a copy rises
//! after a period that ends with a full cache, so the hottest strings get the copies at any request rate.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};

/// A single read may be that of a snapshot or a scan.
const MIN_READS: u16 = 2;
const MAX_DOUBLINGS: u32 = 12;

/// The size and the admission threshold of the plain copies.
#[derive(Default, Debug)]
#[repr(align(64))]
pub struct Cache {
    bytes: AtomicU64,
    limit: AtomicU64,
    doublings: AtomicU32,
}

impl Cache {
    /// The memory of the copies.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Relaxed)
    }

    /// Sets how much memory they may take. The next pass drops an excess.
    pub fn set_limit(&self, bytes: u64) {
        self.limit.store(bytes, Relaxed);
    }

    /// Whether they take clearly more than that. The limit moves a little with each write.
    pub fn is_overfull(&self) -> bool {
        self.bytes() / 16 * 15 > self.limit.load(Relaxed)
    }

    /// Adjusts the threshold after a period.
    pub fn adapt(&self) {
        let doublings = self.doublings.load(Relaxed);
        match self.bytes() * 100 / self.limit.load(Relaxed).max(1) {
            ..50 => self.doublings.store(doublings.saturating_sub(1), Relaxed),
            95.. => self.doublings.store(MAX_DOUBLINGS.min(doublings + 2), Relaxed),
            _ => {}
        }
    }

    pub(super) fn is_hot(&self, reads: u16) -> bool {
        reads >= MIN_READS << self.doublings.load(Relaxed)
    }

    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.bytes() + bytes as u64 <= self.limit.load(Relaxed)
    }

    pub(super) fn add(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub(super) fn remove(&self, bytes: usize) {
        self.bytes.fetch_sub(bytes as u64, Relaxed);
    }
}
