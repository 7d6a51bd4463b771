//! Log lines on their way to a file or pipe that may stall.
//!
//! A caller waits briefly for its line, so normally the log has it before a client has the reply, and `kill -9` loses nothing.
//! After one timeout no caller waits for a second, nor until the log has caught up.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::background::Lane;

const WAIT: Duration = Duration::from_millis(20);
const BACKOFF: Duration = Duration::from_secs(1);
const WAIT_AT_EXIT: Duration = Duration::from_secs(5);
/// Lines are dropped while so many bytes are queued.
const LIMIT: usize = 4 << 20;

pub(super) struct Queue {
    lane: Lane,
    shared: Arc<(Mutex<State>, Condvar)>,
}

#[derive(Default)]
struct State {
    queued: u64,
    written: u64,
    bytes: usize,
    dropped: u64,
    timed_out: Option<Instant>,
}

impl Queue {
    pub(super) fn new() -> Self {
        Queue { lane: Lane::new("log"), shared: Arc::default() }
    }

    /// Queues a line that takes `bytes` of memory. `write` gets the number of lines that were dropped before it.
    pub(super) fn push(&self, bytes: usize, write: impl FnOnce(u64) + Send + 'static) {
        let mut state = self.shared.0.lock();
        if state.bytes >= LIMIT {
            state.dropped += 1;
            return;
        }
        if state.written == state.queued {
            state.timed_out.take_if(|at| at.elapsed() >= BACKOFF);
        }
        state.bytes += bytes;
        state.queued += 1;
        let (dropped, shared) = (std::mem::take(&mut state.dropped), self.shared.clone());
        drop(state);
        self.lane.submit(move || {
            write(dropped);
            let mut state = shared.0.lock();
            state.bytes -= bytes;
            state.written += 1;
            shared.1.notify_all();
        });
        let mut state = self.shared.0.lock();
        let last = state.queued;
        if state.timed_out.is_none()
            && self.shared.1.wait_while_for(&mut state, |it| it.written < last, WAIT).timed_out()
        {
            state.timed_out = Some(Instant::now());
        }
    }

    pub(super) fn drain(&self) {
        self.shared.1.wait_while_for(&mut self.shared.0.lock(), |state| state.written < state.queued, WAIT_AT_EXIT);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_stalled_log_blocks_no_caller_and_counts_what_it_drops() {
        let (queue, (resume, stall), (log, lines)) = (Queue::new(), mpsc::channel(), mpsc::channel());
        let push = |line: u32| {
            let log = log.clone();
            queue.push(LIMIT / 2, move |dropped| log.send((line, dropped)).unwrap());
        };
        queue.push(0, move |_| stall.recv().unwrap());
        (1..=5).for_each(push);
        resume.send(()).unwrap();
        queue.lane.drain();
        push(6);
        assert_eq!(lines.iter().take(3).collect::<Vec<_>>(), [(1, 0), (2, 0), (6, 3)]);
    }
}
