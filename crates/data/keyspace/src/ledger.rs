//! The memory that counts against `maxmemory`, as its owners declare it.
//!
//! Memory that is not declared here is working memory, which never evicts a key or refuses a write.
//!
//! Each thread adds its changes to a cache line of its own, so only the sum over all lines has a meaning. Summing reads the
//! lines of all cores, so a thread keeps the result with a [`Mark`], which every other thread voids after growing by [`Ledger::STEP`].
//!
//! In Redis nothing is evicted during a transaction or script, so its temporary keys cost other clients nothing. To match that, the
//! growth of the keyspace can be deferred to the end of a request ([`Ledger::defer_growth`]).

use std::cell::Cell;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize};

use structures::record::NameTable;

/// An owner of counted memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Account {
    /// Keys, values, their tables and metadata, the field names that hashes share, and the table of client-side
    /// caching.
    Keyspace,
    /// The buffers and registrations of normal and Pub/Sub clients.
    Clients,
}

/// The line that all further threads share.
const LAST: usize = 127;

/// How many threads have declared memory.
static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static LINE: usize = THREADS.fetch_add(1, Relaxed).min(LAST);
    /// The growth of the keyspace that this thread has not declared yet; `None` while it declares at once.
    static DEFERRED: Cell<Option<usize>> = const { Cell::new(None) };
}

#[derive(Default, Debug)]
#[repr(align(128))]
struct Line {
    accounts: [AtomicI64; 2],
    /// By how much their sum exceeds its lowest value since this line last voided the marks.
    rise: AtomicI64,
}

/// Counts how often the marks were voided.
#[derive(Default, Debug)]
#[repr(align(128))]
struct Epoch(AtomicU64);

/// A moment, as one thread sees it.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    epoch: u64,
    line: usize,
    level: i64,
}

/// The declared memory of one server.
#[derive(Debug)]
pub struct Ledger {
    lines: Box<[Line]>,
    epoch: Epoch,
}

impl Default for Ledger {
    fn default() -> Self {
        Ledger { lines: (0..=LAST).map(|_| Line::default()).collect(), epoch: Epoch::default() }
    }
}

impl Ledger {
    /// While a mark is valid, no other thread has grown by this many bytes since it was taken.
    pub const STEP: u64 = 32 << 10;

    /// Declares that something has changed its size.
    #[inline]
    pub fn resize(&self, account: Account, before: usize, after: usize) {
        if before == after {
            return;
        }
        match DEFERRED.get() {
            Some(growth) if account == Account::Keyspace => {
                // What is freed cancels deferred growth first. Any more is declared at once.
                let grown = growth + after;
                DEFERRED.set(Some(grown.saturating_sub(before)));
                self.add(account, -(before.saturating_sub(grown) as i64));
            }
            _ => self.add(account, after as i64 - before as i64),
        }
    }

    /// Makes a table of field names count as part of the keyspace.
    pub fn count_names(self: &Arc<Self>, names: &NameTable) {
        let ledger = self.clone();
        names.report_to(Some(Arc::new(move |before, after| ledger.resize(Account::Keyspace, before, after))));
    }

    /// Until the scope ends, what this thread adds to the keyspace does not count.
    #[inline]
    pub fn defer_growth(&self) -> Scope<'_> {
        Scope { ledger: self, outer: DEFERRED.replace(Some(0)), thread: PhantomData }
    }

    /// Until the scope ends, it counts at once. This is for serving other clients during a long request.
    pub fn declare_growth(&self) -> Scope<'_> {
        Scope { ledger: self, outer: DEFERRED.take(), thread: PhantomData }
    }

    #[inline]
    fn add(&self, account: Account, change: i64) {
        if change == 0 {
            return;
        }
        let line = LINE.with(|line| *line);
        let Line { accounts, rise } = &self.lines[line];
        let bytes = &accounts[account as usize];
        if line < LAST {
            bytes.store(bytes.load(Relaxed) + change, Relaxed);
        } else {
            bytes.fetch_add(change, Relaxed);
        }
        let mut risen = (rise.load(Relaxed) + change).max(0);
        if risen >= Self::STEP as i64 {
            risen = 0;
            self.void_marks();
        }
        rise.store(risen, Relaxed);
    }

    /// Makes every thread sum again, because something outside the ledger has changed.
    pub fn void_marks(&self) {
        self.epoch.0.fetch_add(1, Release);
    }

    /// The present moment. Take it before summing.
    #[inline]
    pub fn mark(&self) -> Mark {
        let line = LINE.with(|line| *line);
        let declared: i64 = self.lines[line].accounts.iter().map(|bytes| bytes.load(Relaxed)).sum();
        Mark { epoch: self.epoch.0.load(Acquire), line, level: declared + DEFERRED.get().unwrap_or(0) as i64 }
    }

    /// What this thread has added since a mark, deferred growth included. `None` if the mark is void.
    #[inline]
    pub fn growth_since(&self, mark: Mark) -> Option<i64> {
        let now = self.mark();
        (now.epoch == mark.epoch && now.line == mark.line).then_some(now.level - mark.level)
    }

    /// The bytes of the keyspace, with the growth that this thread has deferred.
    pub(crate) fn keyspace_with_deferred(&self) -> u64 {
        self.bytes(Account::Keyspace) + DEFERRED.get().unwrap_or(0) as u64
    }

    /// The bytes of an account. O(threads).
    #[inline]
    pub fn bytes(&self, account: Account) -> u64 {
        let lines = self.lines.iter().take(THREADS.load(Relaxed));
        lines.map(|line| line.accounts[account as usize].load(Relaxed)).sum::<i64>().max(0) as u64
    }
}

/// When dropped, declares the growth that was deferred in it and returns to the enclosing scope.
#[must_use]
pub struct Scope<'l> {
    ledger: &'l Ledger,
    outer: Option<usize>,
    thread: PhantomData<*const ()>,
}

impl Drop for Scope<'_> {
    #[inline]
    fn drop(&mut self) {
        self.ledger.add(Account::Keyspace, DEFERRED.replace(self.outer).unwrap_or(0) as i64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_lasts_until_a_thread_has_grown_by_a_step() {
        let (ledger, step) = (Ledger::default(), Ledger::STEP as usize);
        let elsewhere = |before, after| {
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    // What was freed before the mark does not make up for later growth.
                    ledger.resize(Account::Keyspace, before, 0);
                    let mark = ledger.mark();
                    (0..after).for_each(|size| ledger.resize(Account::Keyspace, size, size + 1));
                    assert_eq!(ledger.growth_since(mark).is_some(), after < step);
                });
            });
        };
        let mark = ledger.mark();
        let deferred = ledger.defer_growth();
        ledger.resize(Account::Keyspace, 0, 70);
        assert!(ledger.growth_since(mark).is_some_and(|growth| growth >= 70));
        drop(deferred);
        elsewhere(100, step - 1);
        assert!(ledger.growth_since(mark).is_some());
        elsewhere(10 * step, step);
        assert_eq!(ledger.growth_since(mark), None);
    }

    #[test]
    fn more_threads_than_lines_add_up() {
        let ledger = Ledger::default();
        std::thread::scope(|scope| {
            for _ in 0..2 * LAST {
                scope.spawn(|| (0..100).for_each(|size| ledger.resize(Account::Keyspace, size, size + 1)));
            }
        });
        ledger.resize(Account::Keyspace, 100 * LAST, 0);
        assert_eq!((ledger.bytes(Account::Keyspace), ledger.bytes(Account::Clients)), (100 * LAST as u64, 0));
    }
}
