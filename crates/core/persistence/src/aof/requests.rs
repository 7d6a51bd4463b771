//! Flush requests from the event loops, and the timing of group commits.
//!
//! The request of an I/O thread is *deferred*: the flush thread is not woken, and the next I/O thread that is between
//! two iterations either flushes the AOF itself ([`FlushRequests::claim`]) or hands the request over. It makes an fsync
//! only while those are known to be fast and there are no [`Bystanders`]. So the first one, all on a slow disk, and those
//! beside frequent readers run on the flush thread.
//!
//! A thread that fsyncs again at once splits its clients into two groups that take turns: those it has just released are not back
//! yet. Each client then waits for two fsyncs. So the flush thread first gives them a moment to return
//! ([`FlushRequests::gather`]), and an I/O thread first reads what has arrived meanwhile ([`FlushRequests::postpone`]).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use super::bystanders::{Bystanders, Forecast};

/// The longest pause between two fsyncs while clients wait.
const MAX_GATHER: Duration = Duration::from_millis(2);

/// A write that takes longer than this is worth the round trip to the flush thread.
const SLOW_WRITE_NANOS: u64 = 200_000;
/// An fsync that takes longer than this would delay other clients too much.
const SLOW_FSYNC_NANOS: u64 = 1_000_000;
/// An fsync up to this long delays bystanders no more than another client's pipeline does.
const BRIEF_FSYNC_NANOS: u64 = 100_000;
/// After an I/O thread has made a slow call, the flush thread makes all for this many times its duration, up to the
/// limit.
const SLOW_FACTOR: u64 = 20;
const LONGEST_PENALTY_NANOS: u64 = 10_000_000_000;

/// The requests that the flush thread has not taken yet.
#[derive(Default)]
pub struct FlushRequests {
    state: Mutex<State>,
    changed: Condvar,
    /// Written under the lock of `state`.
    is_deferred: AtomicBool,
    /// Whether the last deferred request includes an fsync.
    needs_fsync: AtomicBool,
    claim_ended_nanos: AtomicU64,
    /// The event loops report each client that they have served.
    pub bystanders: Bystanders,
}

#[derive(Default)]
struct State {
    /// How many clients wait, if a flush is requested.
    clients: Option<usize>,
    /// The flush thread is woken when so many wait.
    expected: usize,
    is_closed: bool,
    /// No I/O thread may write before this time; `u64::MAX` while one is writing.
    no_claim_before: u64,
    /// The duration of the last fsync. An I/O thread may fsync only after a fast one.
    fsync_nanos: Option<u64>,
    /// The part of each fsync that the clock does not show.
    hidden_fsync_nanos: u64,
    forecast: Forecast,
    /// How many clients the last flush was for.
    last_clients: usize,
    postponed: Option<Postponed>,
}

/// A deferred request that waits for one more poll.
struct Postponed {
    since_nanos: u64,
    /// How many clients waited before that poll.
    clients: usize,
}

impl FlushRequests {
    /// Adds a request for so many waiting clients.
    pub fn add(&self, clients: usize) {
        let mut state = self.state.lock();
        let waiting = state.clients.unwrap_or(0) + clients;
        state.clients = Some(waiting);
        if waiting >= state.expected && !self.is_deferred() {
            drop(state);
            self.changed.notify_one();
        }
    }

    /// Adds a request without waking the flush thread.
    pub fn defer(&self, clients: usize, needs_fsync: bool) {
        let mut state = self.state.lock();
        *state.clients.get_or_insert(0) += clients;
        self.needs_fsync.store(needs_fsync, Ordering::Relaxed);
        self.is_deferred.store(true, Ordering::Relaxed);
    }

    /// Whether a request waits for an I/O thread.
    pub fn is_deferred(&self) -> bool {
        self.is_deferred.load(Ordering::Relaxed)
    }

    /// Leaves a deferred request to the flush thread.
    pub fn hand_over(&self) {
        if self.is_deferred() {
            let state = self.state.lock();
            self.is_deferred.store(false, Ordering::Relaxed);
            if state.clients.unwrap_or(0) >= state.expected {
                drop(state);
                self.changed.notify_one();
            }
        }
    }

    /// Whether an I/O thread should poll once more, without sleeping, before it makes an fsync. It does while each poll
    /// brings more writers, for at most the duration of an fsync. A lone client causes no such poll.
    pub fn postpone(&self, nanos: impl FnOnce() -> u64) -> bool {
        if !self.needs_fsync.load(Ordering::Relaxed) {
            return false;
        }
        let mut state = self.state.lock();
        let (clients, longest) = (state.clients.unwrap_or(0), state.fsync_nanos.unwrap_or(0));
        if clients == 0 || clients + state.last_clients <= 2 {
            return false;
        }
        let now = nanos();
        if !self.may_claim(&state, true, now) {
            return false;
        }
        let postponed = state.postponed.get_or_insert(Postponed { since_nanos: now, clients: 0 });
        let has_grown = std::mem::replace(&mut postponed.clients, clients) < clients;
        has_grown && now.saturating_sub(postponed.since_nanos) < longest
    }

    fn may_claim(&self, state: &State, needs_fsync: bool, now: u64) -> bool {
        let may_fsync = |nanos| {
            let has_bystanders = state.forecast.expects_bystanders() || self.bystanders.exist();
            nanos <= if has_bystanders { BRIEF_FSYNC_NANOS } else { SLOW_FSYNC_NANOS }
        };
        now >= state.no_claim_before && (!needs_fsync || state.fsync_nanos.is_some_and(may_fsync))
    }

    /// Runs `flush` on the calling thread, unless another I/O thread is writing, a recent call was slow, or it would
    /// delay bystanders. Returns whether it has.
    pub fn claim(&self, needs_fsync: bool, nanos: impl Fn() -> u64, flush: impl FnOnce()) -> bool {
        let (began, mut state) = (nanos(), self.state.lock());
        if !self.may_claim(&state, needs_fsync, began) {
            return false;
        }
        state.no_claim_before = u64::MAX;
        drop(state);
        flush();
        let limit = SLOW_WRITE_NANOS + if needs_fsync { SLOW_FSYNC_NANOS } else { 0 };
        let ended = nanos();
        self.claim_ended_nanos.store(ended, Ordering::Relaxed);
        let took = Some(ended - began).filter(|took| *took > limit);
        let penalty = took.map(|took| took.saturating_mul(SLOW_FACTOR).min(LONGEST_PENALTY_NANOS));
        self.state.lock().no_claim_before = penalty.map_or(0, |penalty| ended + penalty);
        true
    }

    /// When the last flush on an I/O thread ended.
    pub fn claim_ended_nanos(&self) -> u64 {
        self.claim_ended_nanos.load(Ordering::Relaxed)
    }

    /// Any thread has made an fsync of the log between these times.
    pub(super) fn note_fsync(&self, began: u64, ended: u64) {
        let mut state = self.state.lock();
        state.fsync_nanos = Some(ended.saturating_sub(began) + state.hidden_fsync_nanos);
        state.forecast.note_fsync(self.bystanders.take());
    }

    /// Adds so much to the measured duration of each fsync. The simulator's clock stands still during a disk call.
    pub fn set_hidden_fsync_time(&self, nanos: u64) {
        self.state.lock().hidden_fsync_nanos = nanos;
    }

    /// The duration of the last fsync of the log.
    pub fn last_fsync_ms(&self) -> u32 {
        u32::try_from(self.state.lock().fsync_nanos.unwrap_or(0) / 1_000_000).unwrap_or(u32::MAX)
    }

    /// The duration of the last fsync if deferred requests include one, and otherwise zero.
    pub fn awaited_fsync(&self) -> Duration {
        let nanos = self.needs_fsync.load(Ordering::Relaxed).then(|| self.state.lock().fsync_nanos);
        Duration::from_nanos(nanos.flatten().unwrap_or(0))
    }

    /// Whether a flush is requested.
    pub fn is_pending(&self) -> bool {
        self.state.lock().clients.is_some()
    }

    /// Takes the requests, if there are any. Returns how many clients wait.
    pub fn take(&self) -> Option<usize> {
        let mut state = self.state.lock();
        self.is_deferred.store(false, Ordering::Relaxed);
        state.postponed = None;
        state.clients.take().inspect(|clients| state.last_clients = *clients)
    }

    /// Blocks until a flush is requested. Returns false after [`FlushRequests::close`].
    pub fn wait(&self) -> bool {
        let mut state = self.state.lock();
        self.changed.wait_while(&mut state, |state| state.clients.is_none() && !state.is_closed);
        !state.is_closed
    }

    /// Blocks until the `released` clients of a flush have sent their next writes, but at most half as long as that flush `took`.
    /// It is never skipped after pauses in vain: in a group, clients that have split into two halves could then stay split.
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

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// Returns whether an I/O thread may write at `now`, which takes `nanos`.
    fn is_claimed(requests: &FlushRequests, now: u64, nanos: u64) -> bool {
        let clock = Cell::new(now);
        requests.claim(false, || clock.get(), || clock.set(now + nanos))
    }

    #[test]
    fn an_io_thread_fsyncs_only_while_fsyncs_are_fast() {
        const MS: u64 = 1_000_000;
        let requests = FlushRequests::default();
        let may_fsync = |now| requests.claim(true, || now, || ());
        assert!(!may_fsync(0), "the disk is unknown");
        requests.note_fsync(0, MS / 2);
        assert!(may_fsync(MS));
        requests.note_fsync(MS, 6 * MS);
        assert!(is_claimed(&requests, 7 * MS, 5_000), "a write without an fsync");
        assert!(!may_fsync(60_000 * MS), "time alone says nothing about the disk");
        requests.note_fsync(8 * MS, 8 * MS + MS / 2);
        let clock = Cell::new(9 * MS);
        assert!(requests.claim(true, || clock.get(), || clock.set(14 * MS)));
        assert_eq!([113 * MS, 114 * MS].map(may_fsync), [false, true], "a slow one on an I/O thread");
    }

    #[test]
    fn frequent_bystanders_keep_fsyncs_off_the_io_threads_for_a_while_unless_they_are_brief() {
        let requests = FlushRequests::default();
        let may_fsync_after = |nanos| {
            requests.note_fsync(0, nanos);
            requests.claim(true, || 0, || ())
        };
        requests.bystanders.add(7, || true);
        assert!(may_fsync_after(500_000), "one visit");
        requests.bystanders.add(7, || true);
        assert!(may_fsync_after(BRIEF_FSYNC_NANOS));
        assert_eq!((1..10_000).find(|_| may_fsync_after(500_000)), Some(2048));
    }

    #[test]
    fn an_fsync_is_postponed_while_writers_arrive_but_not_for_long() {
        let requests = FlushRequests::default();
        requests.note_fsync(0, 500);
        let polls = |arrivals: &[usize]| {
            let is_postponed = |(index, clients): &(usize, &usize)| {
                requests.defer(**clients, true);
                requests.postpone(|| 100 * *index as u64)
            };
            let count = arrivals.iter().enumerate().take_while(is_postponed).count();
            requests.take();
            count
        };
        assert_eq!([polls(&[1]), polls(&[1])], [0, 0], "a lone client");
        assert_eq!(polls(&[20, 5, 0, 9]), 2);
        assert_eq!(polls(&[1; 100]), 5);
    }

    #[test]
    fn a_slow_write_leaves_the_next_ones_to_the_flush_thread() {
        let requests = FlushRequests::default();
        assert!(is_claimed(&requests, 0, 5_000));
        assert!(is_claimed(&requests, 10_000, 1_000_000));
        assert!(!is_claimed(&requests, 20_000_000, 5_000));
        assert!(is_claimed(&requests, 22_000_000, 5_000));
    }

    #[test]
    fn only_one_io_thread_writes_at_a_time() {
        let requests = FlushRequests::default();
        assert!(requests.claim(false, || 0, || assert!(!is_claimed(&requests, 1, 1))));
    }
}
