//! Times how long held replies wait for the disk and the commit.
//!
//! ```text
//!   the last command of an iteration ends ──── write, fsync, acknowledgements ────► the holds are checked
//! ```
//!
//! A client's replies from one iteration share a hold, and count as one wait. All holds of an iteration begin at the same time,
//! so a run of them is counted at once. A check reads the clock at most once, and not at all after a flush by its own thread.

use stats::add;

use crate::run::Executor;

/// The waits of one thread's clients.
#[derive(Default)]
pub(super) struct ReplyWaits {
    /// When the holds that have not been checked yet began.
    began_nanos: Option<u64>,
    /// The time of the check in progress, once it is known.
    now_nanos: Option<u64>,
    /// The holds that this check has released and not counted yet: when they began, and how many they are.
    run: (u64, u64),
}

impl ReplyWaits {
    /// An iteration that has made holds ends. Its `latest_end` is 0 if no command has run, as when a blocked client gets its reply.
    #[inline]
    pub(super) fn begin(&mut self, executor: &Executor<'_>) {
        self.began_nanos = self.began_nanos.or(Some(executor.latest_end()).filter(|end| *end != 0));
    }

    /// When the unchecked holds began, or now if that is unknown.
    #[inline]
    pub(super) fn began(&mut self, executor: &Executor<'_>) -> u64 {
        *self.began_nanos.get_or_insert_with(|| executor.server.engine.clock().nanos())
    }

    /// A flush on an I/O thread has ended at this time. The check that follows uses it, unless it precedes the unchecked holds.
    pub(super) fn flushed(&mut self, ended_nanos: u64) {
        self.now_nanos = self.began_nanos.filter(|began| *began < ended_nanos).and(Some(ended_nanos));
    }

    /// A hold that began at this time is over.
    #[inline]
    pub(super) fn released(&mut self, executor: &Executor<'_>, since_nanos: u64) {
        if self.run.0 != since_nanos {
            self.count_run(executor);
            self.run.0 = since_nanos;
        }
        self.run.1 += 1;
    }

    /// A check is over. `has_unchecked`: it has left new holds for the next one.
    pub(super) fn end_check(&mut self, executor: &Executor<'_>, has_unchecked: bool) {
        self.count_run(executor);
        (self.began_nanos, self.now_nanos) = (self.began_nanos.filter(|_| has_unchecked), None);
    }

    fn count_run(&mut self, executor: &Executor<'_>) {
        let count = std::mem::take(&mut self.run.1);
        if count > 0 {
            let now = *self.now_nanos.get_or_insert_with(|| executor.server.engine.clock().nanos());
            let micros = now.saturating_sub(self.run.0) / 1000;
            executor.counters.reply_waits.note(micros, count);
            add(&executor.counters.reply_wait_micros, micros * count);
        }
    }
}
