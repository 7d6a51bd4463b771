//! The memory that counts against `maxmemory`, as its owners declare it.
//!
//! Memory that is not declared here is working memory, which never evicts a key or refuses a write.
//!
//! Each thread adds its changes to a cache line of its own, so only the sum over all lines has a meaning.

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
        let (line, change) = (LINE.with(|line| *line), after as i64 - before as i64);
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
