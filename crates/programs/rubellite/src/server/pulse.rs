//! Whether the I/O threads still run.
//!
//! The cluster bus is on the control thread, so that load never looks like a failure. But a node with a hung I/O thread, or a command
//! that runs for the node timeout, does not serve its clients, and must not look healthy.

use std::sync::Arc;

use runtime::reactor::Inbox;

/// How often per timeout an idle thread is woken to show that it runs.
const PROBES: i64 = 10;

pub struct Pulse {
    threads: Vec<Thread>,
    is_stalled: bool,
}

struct Thread {
    inbox: Arc<Inbox>,
    turns: u64,
    /// When its turns were last seen to change.
    turned_at: i64,
    /// When it was woken, if it has not turned since.
    woken_at: Option<i64>,
}

impl Pulse {
    pub fn new(inboxes: Vec<Arc<Inbox>>) -> Self {
        let thread = |inbox| Thread { inbox, turns: u64::MAX, turned_at: 0, woken_at: None };
        Pulse { threads: inboxes.into_iter().map(thread).collect(), is_stalled: false }
    }

    /// Returns whether a thread has not turned for `limit` ms, if that has changed.
    pub fn check(&mut self, now: i64, limit: i64) -> Option<bool> {
        for thread in &mut self.threads {
            let turns = thread.inbox.turns();
            if std::mem::replace(&mut thread.turns, turns) != turns {
                (thread.turned_at, thread.woken_at) = (now, None);
            }
            if now - thread.turned_at >= limit / PROBES {
                thread.woken_at.get_or_insert(now);
                thread.inbox.waker().notify();
            }
        }
        let is_stalled = self.threads.iter().any(|thread| thread.woken_at.is_some_and(|at| now - at > limit));
        (std::mem::replace(&mut self.is_stalled, is_stalled) != is_stalled).then_some(is_stalled)
    }
}
