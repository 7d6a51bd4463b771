//! The part of a replica's journal that is stored, and perhaps acknowledged, but not yet applied.
//!
//! ```text
//!   journal ───────────────┬──── the lag ────┐
//!                       applied            stored: the journal's end
//! ```
//!
//! There is no lag unless applying is slow or blocked under `durability replicated`. Two kinds of operation wait for it:
//!
//! 1. [`Lease::take_global_lock`](crate::lease::Lease::take_global_lock) *pins the journal*: it waits until there is no
//!    lag, and none can begin while it is held. So snapshots and role changes find the data at the journal's end.
//! 2. A read waits for what was stored when it arrived.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use crate::gate::Gate;
use crate::sync::Mutex;
use crate::ticket::{Parking, Ticket};

/// The lag of one server. The caller serializes the calls that change it.
pub struct ApplyLag {
    gate: Arc<Gate>,
    /// 0 without a lag.
    stored: AtomicU64,
    applied: AtomicU64,
    /// By the offset that they wait for, and their ticket.
    reads: Mutex<BTreeMap<(u64, u64), Ticket>>,
}

impl ApplyLag {
    pub(crate) fn new(gate: Arc<Gate>) -> Self {
        ApplyLag { gate, stored: AtomicU64::new(0), applied: AtomicU64::new(0), reads: Mutex::new(BTreeMap::new()) }
    }

    /// The offset that a read which arrives now has to wait for; 0 without a lag.
    #[inline]
    pub fn stored(&self) -> u64 {
        self.stored.load(SeqCst)
    }

    /// The offset of the data, if that is before the journal's end.
    #[inline]
    pub fn applied(&self) -> Option<u64> {
        (self.stored() != 0).then(|| self.applied.load(SeqCst))
    }

    /// The length of the lag.
    #[inline]
    pub fn bytes(&self) -> u64 {
        self.stored().saturating_sub(self.applied.load(SeqCst))
    }

    /// Whether an operation waits to pin the journal.
    pub fn delays_global_lock(&self) -> bool {
        self.gate.has_postponed()
    }

    /// Calls `append`, unless the journal is pinned. It extends the journal from `end`, and returns the new end.
    pub fn extend(&self, end: u64, append: impl FnOnce() -> u64) {
        let begins = self.stored() == 0;
        if begins {
            if !self.gate.begin_lag() {
                return;
            }
            self.applied.store(end, SeqCst);
        }
        match append() {
            stored if stored > end => self.stored.store(stored, SeqCst),
            _ if begins => self.gate.end_lag(),
            _ => {}
        }
    }

    /// The next `bytes` of the stream are applied, and their shards are still locked.
    pub fn advance(&self, bytes: u64) {
        let applied = self.applied.fetch_add(bytes, SeqCst) + bytes;
        if applied >= self.stored() {
            // First, so that a slow read cannot overtake the operations that have waited for this.
            self.gate.end_lag();
            self.stored.store(0, SeqCst);
        }
        let mut reads = self.reads.lock();
        let later = reads.split_off(&(applied + 1, 0));
        let due = std::mem::replace(&mut *reads, later);
        drop(reads);
        due.into_values().for_each(Ticket::call);
    }

    /// The offset for which a read waits, if [`ApplyLag::stored`] was `at_arrival`.
    pub(crate) fn awaited_by_read(&self, at_arrival: u64) -> Option<u64> {
        let (applied, stored) = (self.applied()?, self.stored());
        // Slow reads that overlap would never let the lag end.
        Some(if self.delays_global_lock() { stored } else { at_arrival.min(stored) }).filter(|at| *at > applied)
    }

    pub(crate) fn park(&self, offset: u64, ticket: Ticket) -> Parking {
        let mut reads = self.reads.lock();
        if self.applied().is_none_or(|applied| applied >= offset) {
            return Parking::Retry;
        }
        reads.insert((offset, ticket.id), ticket);
        Parking::Parked
    }

    pub(crate) fn cancel(&self, offset: u64, ticket: u64) {
        self.reads.lock().remove(&(offset, ticket));
    }
}
