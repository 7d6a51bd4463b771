//! Flush requests from the I/O threads to the flush thread, and the timing of group commits.
//!
//! A thread that fsyncs again at once splits its clients into two groups that take turns: those it has just released are not back
//! yet. Each client then waits for two fsyncs. So the thread first gives them a moment to return ([`FlushRequests::gather`]).

use std::time::Duration;

use parking_lot::{Condvar, Mutex};

/// The longest pause between two fsyncs while clients wait.
const MAX_GATHER: Duration = Duration::from_millis(2);

/// The requests that the flush thread has not taken yet.
#[derive(Default)]
pub struct FlushRequests {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// How many clients wait, if a flush is requested.
    clients: Option<usize>,
    /// The flush thread is woken when so many wait.
    expected: usize,
    is_closed: bool,
}

impl FlushRequests {
    pub(super) fn add(&self, clients: usize) {
        let mut state = self.state.lock();
        let waiting = state.clients.unwrap_or(0) + clients;
        state.clients = Some(waiting);
        if waiting >= state.expected {
            drop(state);
            self.changed.notify_one();
        }
    }

    /// Whether a flush is requested.
    pub fn is_pending(&self) -> bool {
        self.state.lock().clients.is_some()
    }

    /// Takes the requests, if there are any. Returns how many clients wait.
    pub fn take(&self) -> Option<usize> {
        self.state.lock().clients.take()
    }

    /// Blocks until a flush is requested. Returns false after [`FlushRequests::close`].
    pub fn wait(&self) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| state.clients.is_none() && !state.is_closed);
        !state.is_closed
    }

    /// Blocks until the `released` clients of a flush have sent their next writes, but at most half as long as that flush `took`.
    pub fn gather(&self, released: usize, took: Duration) {
        let mut state = self.state.lock();
        state.expected = released + state.clients.unwrap_or(0);
        let is_short = |state: &mut State| state.clients.unwrap_or(0) < state.expected;
        self.changed.wait_while_for(&mut state, is_short, (took / 2).min(MAX_GATHER));
        state.expected = 0;
    }

    /// Ends the flush thread's wait for good.
    pub fn close(&self) {
        self.state.lock().is_closed = true;
        self.changed.notify_one();
    }
}
