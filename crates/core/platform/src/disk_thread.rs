//! Requests to a thread that waits for the disk on behalf of event loops.
//!
//! ```text
//!   event loop    change the state ─► request() = 7 ─► hold what depends on it ───────────► done() >= 7: release
//!   disk thread   ── pass 6 ─────────────────────────► pass 7: writes all that has changed ─┘
//! ```
//!
//! Requests that arrive during one pass share the next, so a slow disk builds no queue.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Condvar, FairMutex, Mutex};

use crate::event_loop;

/// The passes of one disk thread. They are numbered from 1.
#[derive(Default, Debug)]
pub struct DiskThread {
    state: Mutex<State>,
    requested: Condvar,
    /// Held during a pass. Fair, so that continuous passes of the disk thread do not starve another caller.
    running: FairMutex<()>,
    done: AtomicU64,
}

#[derive(Default, Debug)]
struct State {
    started: u64,
    is_requested: bool,
    is_closed: bool,
    /// Unfinished passes, each with the journal offset that waits for it.
    fences: VecDeque<(u64, u64)>,
}

impl DiskThread {
    /// Requests a pass that starts after this call, and returns its number.
    pub fn request(&self) -> u64 {
        let mut state = self.state.lock();
        state.is_requested = true;
        self.requested.notify_one();
        state.started + 1
    }

    /// The last pass that has finished.
    #[inline]
    pub fn done(&self) -> u64 {
        self.done.load(Ordering::SeqCst)
    }

    /// Keeps the journal after `offset` from the AOF and from replicas until `pass` has finished.
    pub fn add_fence(&self, pass: u64, offset: u64) {
        let mut state = self.state.lock();
        if pass > self.done() && !state.fences.iter().any(|fence| fence.0 == pass && fence.1 <= offset) {
            state.fences.push_back((pass, offset));
        }
    }

    /// The lowest offset of [`DiskThread::add_fence`] that still applies.
    pub fn fence(&self) -> Option<u64> {
        self.state.lock().fences.iter().map(|(_, offset)| *offset).min()
    }

    /// Whether a pass is requested and has not started.
    pub fn is_requested(&self) -> bool {
        self.state.lock().is_requested
    }

    /// Waits for a running pass, then runs `work` as the next one if one is requested. Returns whether it did.
    pub fn run_pass(&self, work: impl FnOnce()) -> bool {
        event_loop::assert_may_block("a pass of a disk thread");
        let _running = self.running.lock();
        let pass = {
            let mut state = self.state.lock();
            if !std::mem::take(&mut state.is_requested) {
                return false;
            }
            state.started += 1;
            state.started
        };
        work();
        let mut state = self.state.lock();
        state.fences.retain(|fence| fence.0 > pass);
        self.done.store(pass, Ordering::SeqCst);
        true
    }

    /// Blocks until a pass is requested. Returns false after [`DiskThread::close`].
    pub fn wait(&self) -> bool {
        let mut state = self.state.lock();
        self.requested.wait_while(&mut state, |state| !state.is_requested && !state.is_closed);
        !state.is_closed
    }

    /// Ends the thread.
    pub fn close(&self) {
        self.state.lock().is_closed = true;
        self.requested.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_during_a_pass_waits_for_the_next() {
        let thread = DiskThread::default();
        assert!(!thread.run_pass(|| ()));
        thread.add_fence(thread.request(), 10);
        thread.run_pass(|| {
            thread.add_fence(thread.request(), 20);
            assert_eq!((thread.request(), thread.done(), thread.fence()), (2, 0, Some(10)));
        });
        assert_eq!((thread.done(), thread.fence()), (1, Some(20)));
        assert!(thread.run_pass(|| ()));
        thread.add_fence(2, 30);
        assert_eq!((thread.done(), thread.fence()), (2, None));
    }
}
