//! What admission needs to know about the group port.

use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicUsize};

/// Whether the port is open, and how many of its connections no I/O thread has.
#[derive(Default)]
pub struct GroupPortClients {
    is_open: AtomicBool,
    unserved: AtomicUsize,
}

impl GroupPortClients {
    pub fn is_open(&self) -> bool {
        self.is_open.load(SeqCst)
    }

    pub fn set_open(&self, is_open: bool) {
        self.is_open.store(is_open, SeqCst);
    }

    /// The connections that are relayed or wait for a leader. Each counts against `maxclients`, with two descriptors.
    pub(crate) fn unserved(&self) -> usize {
        self.unserved.load(Relaxed)
    }

    pub fn set_unserved(&self, count: usize) {
        self.unserved.store(count, Relaxed);
    }
}
