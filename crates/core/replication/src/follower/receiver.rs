//! Stores and acknowledges the stream while the link's thread is busy applying it, under `durability replicated`.
//!
//! ```text
//!   link's thread   read ─ apply, blocked by a slow read ……………………… apply the lag ─ fsync ─ ack ─ read
//!   receiver                  │ 5 ms │ store ─ fsync ─ ack ─ read ─ store ─ fsync ─ ack
//! ```
//!
//! A quick write never involves the receiver. The driver calls [`Receiver::step`] from a second thread, or from the
//! simulator.

use std::sync::Arc;

use engine::Clock;
use journal::Journal;
use parking_lot::{Mutex, MutexGuard};

use super::inbox::Inbox;
use super::{ACK_MS, Acknowledgement, Line, LinkError, Store};
use crate::stream::LARGEST_BATCH;

/// The receiver takes the connection over when applying has lasted this long, in ms.
pub const HANDOVER_MS: u64 = 5;
/// The most that is read between two fsyncs.
pub const DRAIN_BYTES: usize = 16 << 20;
/// The same in ms.
const DRAIN_MS: u64 = 25;
/// No operation is stored that begins this far after the applied offset.
const MOST_LAG_BYTES: u64 = 64 << 20;
/// Bounds the memory of a lag that has arrived in tiny pieces.
const MOST_BATCHES: usize = 200_000;
/// After this long without progress, applying counts as blocked, in ms.
const BLOCKED_MS: u64 = 250;
/// An operation that waits for the end of the lag lets so many further slow commands pass before it delays commits.
const MOST_RESTARTS: u32 = 3;

/// When to call [`Receiver::step`] again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Next {
    /// At once.
    Now,
    /// When bytes arrive, or after [`HANDOVER_MS`].
    Input,
    /// After [`HANDOVER_MS`].
    Soon,
    /// After [`Replication::wake_receiver`](crate::Replication::wake_receiver), or [`PATIENCE_MS`](super::PATIENCE_MS).
    Idle,
}

/// The second reader of one connection.
pub struct Receiver<'s, S> {
    inbox: Arc<Mutex<Inbox>>,
    store: Arc<S>,
    journal: &'s Journal,
    clock: &'s dyn Clock,
    /// The number of the last loan, the applied offset and the acknowledged one.
    loan: Seen,
    applied: Seen,
    acked: Seen,
    pace: Option<Pace>,
}

/// A value, and since when it is known.
#[derive(Default)]
struct Seen {
    value: u64,
    since_ms: u64,
}

impl Seen {
    /// For how many ms it has had this value.
    fn age(&mut self, value: u64, now: u64) -> u64 {
        if self.value != value {
            *self = Seen { value, since_ms: now };
        }
        now.saturating_sub(self.since_ms)
    }
}

impl<'s, S: Store> Receiver<'s, S> {
    pub(super) fn new(inbox: Arc<Mutex<Inbox>>, store: Arc<S>, journal: &'s Journal, clock: &'s dyn Clock) -> Self {
        let (loan, applied, acked) = Default::default();
        Receiver { inbox, store, journal, clock, loan, applied, acked, pace: None }
    }

    /// Stores and acknowledges what has arrived, if applying is slow. It waits for the disk.
    pub fn step(&mut self, line: &mut dyn Line) -> Next {
        let Some(loan) = self.inbox.lock().loan.as_ref().map(|loan| loan.number) else { return Next::Idle };
        if self.loan.age(loan, self.now_ms()) < HANDOVER_MS {
            self.pace = None;
            return Next::Soon;
        }
        self.serve(line).unwrap_or_else(|error| {
            self.inbox.lock().error = Some(error);
            Next::Idle
        })
    }

    fn now_ms(&self) -> u64 {
        self.clock.nanos() / 1_000_000
    }

    fn serve(&mut self, line: &mut dyn Line) -> Result<Next, LinkError> {
        let (now, stored, lag) = (self.now_ms(), self.journal.end().0, self.store.lag());
        let applied = lag.applied().unwrap_or(stored);
        let is_blocked = self.applied.age(applied, now) >= BLOCKED_MS;
        self.pace = lag.delays_global_lock().then(|| self.pace.take().unwrap_or(Pace::new(stored)));
        let paced = self.pace.as_mut().map_or(u64::MAX, |pace| pace.ceiling(stored, applied, is_blocked));
        let ceiling = paced.min(applied + MOST_LAG_BYTES);
        let next = self.drain(ceiling, line)?;
        let has_news = self.journal.end().0 > self.acked.value;
        if next != Next::Idle && (has_news || now.saturating_sub(self.acked.since_ms) >= ACK_MS) {
            let offset = self.store.flush();
            let declines = is_blocked || self.store.declines_promotion();
            let ack = Acknowledgement { offset, declines, is_limited: has_news && offset >= ceiling, arrived: None };
            let bytes = ack.encode(&*self.store);
            self.acked = Seen { value: offset, since_ms: now };
            // After the loan, the link's thread sends a newer one.
            let inbox = self.inbox.lock();
            if inbox.is_lent(self.loan.value) {
                line.send(&bytes)?;
            }
        }
        Ok(next)
    }

    /// Stores the operations that have arrived and begin before `ceiling`.
    fn drain(&self, ceiling: u64, line: &mut dyn Line) -> Result<Next, LinkError> {
        let (began, mut read, mut stored_to) = (self.now_ms(), 0, 0);
        loop {
            let mut inbox = self.inbox.lock();
            let Some(loan) = inbox.loan.as_ref().filter(|_| inbox.is_lent(self.loan.value)) else {
                return Ok(Next::Idle);
            };
            if let (Some(batch), end) = (loan.newest.clone(), loan.end)
                && stored_to < end
            {
                stored_to = self.store.store_ahead(batch, end, ceiling);
                if stored_to < end {
                    return Ok(Next::Soon);
                }
            } else if inbox.batches.len() >= MOST_BATCHES {
                return Ok(Next::Soon);
            } else if read >= DRAIN_BYTES || self.now_ms() - began >= DRAIN_MS.max(self.store.fsync_ms()) {
                return Ok(Next::Now);
            } else if !inbox.cut_ahead(LARGEST_BATCH)? && !inbox.decompress()? {
                let Some(bytes) = line.receive_ready(DRAIN_BYTES)? else { return Ok(Next::Input) };
                inbox.feed(&bytes);
                inbox.uncounted += bytes.len();
                read += bytes.len();
                self.store.note_input();
            }
            // The link's thread may be waiting for its next batch.
            MutexGuard::unlock_fair(inbox);
        }
    }
}

/// Ends the lag for an operation that waits for that, without stopping commits. Once all that was stored before the
/// operation is applied, one byte is stored for every two that are applied.
struct Pace {
    begins_at: u64,
    /// The stored and the applied offset at that moment.
    from: Option<(u64, u64)>,
    restarts: u32,
}

impl Pace {
    fn new(stored: u64) -> Pace {
        Pace { begins_at: stored, from: None, restarts: 0 }
    }

    fn ceiling(&mut self, stored: u64, applied: u64, is_blocked: bool) -> u64 {
        if is_blocked && self.from.is_some() && self.restarts < MOST_RESTARTS {
            *self = Pace { restarts: self.restarts + 1, ..Pace::new(stored) };
        }
        if applied < self.begins_at {
            return u64::MAX;
        }
        let (stored_then, applied_then) = *self.from.get_or_insert((stored, applied));
        stored_then + applied.saturating_sub(applied_then) / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_ends_behind_a_faster_primary_while_every_round_stores_something() {
        let (mut stored, mut applied, mut pace, mut idle_rounds) = (1000, 0, Pace::new(1000), 0);
        while applied < stored {
            let next = pace.ceiling(stored, applied, false).min(stored + 300);
            idle_rounds += u32::from(next == stored);
            (stored, applied) = (next, applied + 100);
            assert!(applied < 10_000);
        }
        assert_eq!(idle_rounds, 1, "the one in which pacing begins");
    }

    #[test]
    fn a_few_slow_commands_suspend_the_pacing() {
        let mut pace = Pace::new(100);
        let is_free = [100, 200, 300, 400].map(|applied| {
            assert_eq!(pace.ceiling(applied + 100, applied, false), applied + 100);
            pace.ceiling(applied + 100, applied, true) == u64::MAX
        });
        assert_eq!(is_free, [true, true, true, false]);
    }
}
