//! The memory that counts against `maxmemory`, as its owners declare it.
//!
//! Memory that is not declared here is working memory, which never evicts a key or refuses a write.
//!
//! Each thread adds its changes to a cache line of its own, so only the sum over all lines has a meaning.
//!
//! In Redis nothing is evicted during a transaction or script, so its temporary keys cost other clients nothing. To match that, the
//! growth of the keyspace can be deferred to the end of a request ([`Ledger::defer_growth`]).

use std::cell::Cell;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed};

/// An owner of counted memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Account {
    /// Keys, values, their tables and metadata, and the table of client-side caching.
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
struct Line([AtomicI64; 2]);

/// The declared memory of one server.
#[derive(Debug)]
pub struct Ledger(Box<[Line]>);

impl Default for Ledger {
    fn default() -> Self {
        Ledger((0..=LAST).map(|_| Line::default()).collect())
    }
}

impl Ledger {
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
        let bytes = &self.0[line].0[account as usize];
        if line < LAST {
            bytes.store(bytes.load(Relaxed) + change, Relaxed);
        } else {
            bytes.fetch_add(change, Relaxed);
        }
    }

    /// The bytes of an account. O(threads).
    #[inline]
    pub fn bytes(&self, account: Account) -> u64 {
        let lines = self.0.iter().take(THREADS.load(Relaxed));
        lines.map(|line| line.0[account as usize].load(Relaxed)).sum::<i64>().max(0) as u64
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
