//! What earlier runs of a script or function have shown. The server chooses the locks for its next run by that.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};

/// So often a script that has needed the whole keyspace gets it at once.
const WANTS_ALL: u32 = 200;

/// How a script or function has behaved. These are hints: a wrong one costs a restart.
#[derive(Default)]
pub struct Habits {
    /// For so many more runs it gets the global lock at once.
    wants_all: AtomicU32,
    has_ended: AtomicBool,
    runs_long: AtomicBool,
}

impl Habits {
    /// Whether it has ever come to its end.
    pub fn has_ended(&self) -> bool {
        self.has_ended.load(Relaxed)
    }

    /// It has come to its end.
    pub fn note_end(&self) {
        if !self.has_ended() {
            self.has_ended.store(true, Relaxed);
        }
    }

    /// Whether it ran for long the last time.
    pub fn runs_long(&self) -> bool {
        self.runs_long.load(Relaxed)
    }

    /// It has run for long, or not.
    pub fn note_length(&self, is_long: bool) {
        self.runs_long.store(is_long, Relaxed);
    }

    /// Whether it has needed the whole keyspace lately. Now and then the answer is no, to find out whether that is still so.
    pub fn wants_all(&self) -> bool {
        let left = self.wants_all.load(Relaxed);
        if left > 0 {
            // Two threads may count one run: it is a guess anyway.
            self.wants_all.store(left - 1, Relaxed);
        }
        left > 0
    }

    /// It needs the whole keyspace.
    pub fn note_wants_all(&self) {
        self.wants_all.store(WANTS_ALL, Relaxed);
    }
}
