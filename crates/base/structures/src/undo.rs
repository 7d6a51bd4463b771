//! The interface of structures that record their own changes, so that a script can be rolled back.
//!
//! ```text
//!   record ─► change ─► change ─┬─ rollback   the structure is what it was at `record`
//!                               └─ commit     the changes stay, and the log is dropped
//! ```
//!
//! Invariants:
//! 1. `record` is O(1). A change saves a bounded part of the structure: an element, a row, a page or a node.
//! 2. A clone does not record, and has no part in the rollback of the original.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// A structure with an undo log; see the module's page.
pub trait Record {
    /// Starts the log, unless it has been started. `meter` counts the memory that the log takes.
    fn record(&mut self, meter: &Meter);

    /// Whether the log has been started.
    fn is_recording(&self) -> bool;

    /// Reverts every change since [`Record::record`], and ends the log.
    fn rollback(&mut self);

    /// Ends the log, and leaves the structure as it is.
    fn commit(&mut self);
}

/// The bytes of all undo logs of one script. Only the thread that runs the script writes to it.
#[derive(Clone, Debug, Default)]
pub struct Meter(Arc<AtomicUsize>);

impl Meter {
    /// The bytes counted so far.
    pub fn get(&self) -> usize {
        self.0.load(Relaxed)
    }

    /// Counts more bytes.
    pub fn add(&self, bytes: usize) {
        self.0.store(self.get() + bytes, Relaxed);
    }

    /// Counts fewer bytes.
    pub fn subtract(&self, bytes: usize) {
        self.0.store(self.get().saturating_sub(bytes), Relaxed);
    }

    /// Starts again at zero.
    pub fn reset(&self) {
        self.0.store(0, Relaxed);
    }
}

/// The place of an undo log in its structure: one word, and empty in a clone.
#[derive(Debug)]
pub struct LogSlot<L>(Option<Box<L>>);

impl<L> LogSlot<L> {
    /// Starts a log, unless there is one.
    pub fn start(&mut self, log: impl FnOnce() -> L) {
        self.0.get_or_insert_with(|| Box::new(log()));
    }
}

impl<L> Default for LogSlot<L> {
    fn default() -> Self {
        Self(None)
    }
}

impl<L> Clone for LogSlot<L> {
    fn clone(&self) -> Self {
        Self(None)
    }
}

impl<L> Deref for LogSlot<L> {
    type Target = Option<Box<L>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<L> DerefMut for LogSlot<L> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}
