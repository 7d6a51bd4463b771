//! How do clients that share a few keys run as fast on many threads as on one?
//!
//! Their operations cannot run in parallel anyway. Left alone, they form a convoy: every few operations one parks at a shard, which
//! costs a wakeup, a partial reply and a second parse, and the keys' memory moves between cores all the time. So such clients are
//! *hot*, and a thread runs their pipelines only while it holds the server's one [`HotLock`]. Threads then take turns of many
//! pipelines, and read and write sockets in parallel.
//!
//! ```text
//!   cold ── parks at a shard ─► its next 64 shards are sampled ─┬─ few different ones ─► hot, for 1,024 shards per park
//!     ▲                                                         └─ spread out ─┐                  │
//!     └────────────────────────────────────────────────────────────────────────┴──────────────────┘
//! ```
//!
//! Wide operations cannot run in parallel either, whatever their keys. A client whose wide operation parks twice is hot for as
//! long as it sends such operations and has credit. Any other client that sends single data commands becomes cold again: each
//! holds its shard for less time than it would hold this lock.
//!
//! Invariants:
//!
//! 1. The lock protects no data. Operations take their shards as always, so a thread may give up waiting for it at any time.
//! 2. Only parking makes a client hot. Where parking is rare, so is the lock, however few keys the clients use.
//! 3. A thread has at most one place in the lock's queue ([`HotPlace`]), with the fairness and the wakeups of a shard.

use crate::id::ShardId;
use crate::shard::{Held, Shards, Turn};
use crate::ticket::{Parking, Ticket};

/// A sample has this many shards, of which at most [`FEW`] differ for a hot client. One that uses a hot key among many others gains
/// more from running in parallel.
const SAMPLE: u16 = 64;
const FEW: u32 = 16;

/// Each park keeps a hot client hot while it takes this many shards, up to [`MOST_CREDIT`].
const CREDIT_PER_PARK: u16 = 1024;
const MOST_CREDIT: u16 = 16 * CREDIT_PER_PARK;

/// A client is cold after this many runs in a row that gain nothing from the lock.
const NEEDLESS_RUNS: u8 = 8;

/// The only slot of the lock.
const ONLY: ShardId = ShardId(0);

/// Whether one client keeps contending for the same few shards.
#[derive(Default)]
pub(crate) struct Heat {
    /// How many more shards the client takes before it is cold.
    credit: u16,
    /// The verdict of the latest sample.
    is_concentrated: bool,
    /// The sample in progress: how many shards are missing, and one bit for each that was used, modulo 64.
    missing: u16,
    seen: u64,
    /// If wide operations have made it hot, the least number of shards of such an operation; otherwise 0.
    wide_from: u16,
    /// There has been one since the end of the last run.
    was_wide: bool,
    /// How many of its latest runs under the hot lock had no need of it.
    needless_runs: u8,
}

impl Heat {
    #[inline]
    pub(crate) fn is_hot(&self) -> bool {
        self.credit > 0 && (self.is_concentrated || self.wide_from > 0)
    }

    /// An operation has parked at a shard.
    pub(crate) fn note_park(&mut self) {
        self.credit = (self.credit + CREDIT_PER_PARK).min(MOST_CREDIT);
        if self.missing == 0 {
            (self.missing, self.seen) = (SAMPLE, 0);
        }
    }

    /// An operation on at least `wide_from` shards has parked repeatedly.
    pub(crate) fn note_wide_collision(&mut self, wide_from: usize) {
        self.wide_from = wide_from as u16;
    }

    /// The client's input has run under the hot lock.
    pub(crate) fn note_run(&mut self, is_short: bool) {
        let is_needless = if self.wide_from > 0 { !std::mem::take(&mut self.was_wide) } else { is_short };
        self.needless_runs = if is_needless { self.needless_runs + 1 } else { 0 };
        if self.needless_runs >= NEEDLESS_RUNS {
            *self = Heat::default();
        }
    }

    /// An operation asks for these shards.
    #[inline(always)]
    pub(crate) fn note_use(&mut self, ids: &[ShardId]) {
        if self.credit > 0 {
            self.count(ids);
        }
    }

    #[inline(never)]
    fn count(&mut self, ids: &[ShardId]) {
        let used = ids.len().min(SAMPLE.into()) as u16;
        self.credit = self.credit.saturating_sub(used);
        if self.wide_from > 0 {
            self.was_wide |= ids.len() >= self.wide_from.into();
            if self.credit == 0 {
                *self = Heat::default();
            }
            return;
        }
        if self.missing == 0 {
            return;
        }
        self.seen |= ids.iter().fold(0, |seen, id| seen | 1 << (id.0 % 64));
        self.missing = self.missing.saturating_sub(used);
        if self.seen.count_ones() > FEW {
            *self = Heat::default();
        } else if self.missing == 0 {
            self.is_concentrated = true;
        }
    }
}

/// The lock under which the pipelines of hot clients run.
pub struct HotLock(Shards<()>);

impl Default for HotLock {
    fn default() -> Self {
        HotLock(Shards::new(1, |_| ()))
    }
}

/// One thread's access to the [`HotLock`]. Dropping it releases the lock and gives up the place in its queue.
pub struct HotPlace<'e> {
    lock: &'e HotLock,
    ticket: Ticket,
    held: Option<Held<'e, ()>>,
    turn: Option<Turn>,
}

impl<'e> HotPlace<'e> {
    /// `ticket` is woken when the thread should try again.
    pub fn new(lock: &'e HotLock, ticket: Ticket) -> Self {
        HotPlace { lock, ticket, held: None, turn: None }
    }

    /// The number with which the thread is woken.
    pub fn ticket(&self) -> u64 {
        self.ticket.id
    }

    /// Whether the thread waits in the lock's queue.
    pub fn is_queued(&self) -> bool {
        self.turn.is_some()
    }

    /// Takes the lock, or queues for it and returns false.
    #[must_use]
    pub fn try_lock(&mut self) -> bool {
        while self.held.is_none() {
            self.held = self.lock.0.try_acquire(&[ONLY], self.turn.take()).ok();
            if self.held.is_none() {
                self.turn = Some(Turn { shard: ONLY, ticket: self.ticket.id });
                if self.lock.0.park(ONLY, self.ticket.clone()) == Parking::Parked {
                    return false;
                }
            }
        }
        true
    }

    /// Releases the lock, or leaves its queue.
    pub fn release(&mut self) {
        self.held = None;
        if let Some(turn) = self.turn.take() {
            self.lock.0.cancel(turn);
        }
    }
}

impl Drop for HotPlace<'_> {
    fn drop(&mut self) {
        self.release();
    }
}
