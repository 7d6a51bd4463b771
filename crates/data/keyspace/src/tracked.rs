//! CLIENT TRACKING: which clients keep copies of which keys.
//!
//! ```text
//!   a client reads a key ─► its id is noted under the key's name, in the key's shard
//!   the key changes      ─► the note is taken out, and who is in it is told: once, until it reads the key again
//! ```
//!
//! Both happen under the shard's lock, so no change falls between a read and its note. A copy has no database: a key's name is
//! tracked as a whole, as in every Redis. What an operation has changed is gathered in its [`Changes`] and told when it commits.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use smallvec::SmallVec;

use structures::footprint::arc_size;
use structures::hash::Map;
use structures::trim::Trim;

use crate::{Account, Ledger};

/// Ids of clients that have read a key, ascending.
pub type Readers = SmallVec<u64, 2>;

/// A shorter list of readers grows without a search for clients that have disconnected.
const FEW_READERS: usize = 32;

/// How much is tracked in all shards together, readable without their locks.
#[derive(Default, Debug)]
pub struct TrackedTotals {
    keys: AtomicUsize,
    readers: AtomicUsize,
}

impl TrackedTotals {
    /// Names of keys.
    pub fn keys(&self) -> usize {
        self.keys.load(Ordering::Relaxed)
    }

    /// Clients, summed over the names.
    pub fn readers(&self) -> usize {
        self.readers.load(Ordering::Relaxed)
    }
}

/// A name that is tracked.
struct Entry {
    /// Its place in [`Table::order`].
    at: usize,
    readers: Readers,
}

#[derive(Default)]
struct Table {
    keys: Map<Arc<[u8]>, Entry>,
    /// The same names in no order, so that one of them can be drawn.
    order: Vec<Arc<[u8]>>,
}

/// The tracked keys of one shard. Without any it is a null pointer.
#[derive(Default)]
pub struct Tracked {
    table: Option<Box<Table>>,
    totals: Arc<TrackedTotals>,
    pub(crate) ledger: Option<Arc<Ledger>>,
}

/// The memory of a tracked key, with its places in a map and a list that are two thirds full.
fn memory_of(name: &[u8], readers: &Readers) -> usize {
    let places = (2 * size_of::<Arc<[u8]>>() + size_of::<Entry>()) * 3 / 2;
    places + arc_size(name.len()) + if readers.spilled() { readers.capacity() * size_of::<u64>() } else { 0 }
}

fn declare(ledger: Option<&Ledger>, before: usize, after: usize) {
    if let Some(ledger) = ledger {
        ledger.resize(Account::Keyspace, before, after);
    }
}

impl Tracked {
    /// Whether no client has read anything here.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.table.is_none()
    }

    /// Counts in these totals from now on; nothing is tracked yet.
    pub fn count_in(&mut self, totals: Arc<TrackedTotals>) {
        debug_assert!(self.is_empty());
        self.totals = totals;
    }

    /// How many names are tracked in all shards.
    pub fn total(&self) -> usize {
        self.totals.keys()
    }

    /// A client has read a key. A client that reads it twice is told once. Before a long list of readers grows, those are
    /// dropped for which `is_tracking` is false, so the list stays proportional to the connected clients. Amortised O(log n).
    pub fn add(&mut self, name: &[u8], reader: u64, is_tracking: impl Fn(u64) -> bool) {
        let Table { keys, order } = &mut **self.table.get_or_insert_default();
        if let Some(Entry { readers, .. }) = keys.get_mut(name) {
            if readers.binary_search(&reader).is_ok() {
                return;
            }
            let (before, bytes) = (readers.len(), memory_of(name, readers));
            if before >= FEW_READERS && before == readers.capacity() {
                readers.retain(|id| is_tracking(*id));
                readers.grow(FEW_READERS.max(2 * readers.len()));
                self.totals.readers.fetch_sub(before - readers.len(), Ordering::Relaxed);
            }
            readers.insert(readers.partition_point(|id| *id < reader), reader);
            declare(self.ledger.as_deref(), bytes, memory_of(name, readers));
        } else {
            let name: Arc<[u8]> = name.into();
            keys.insert(name.clone(), Entry { at: order.len(), readers: SmallVec::inline([reader]) });
            declare(self.ledger.as_deref(), 0, memory_of(&name, &Readers::new()));
            order.push(name);
            self.totals.keys.fetch_add(1, Ordering::Relaxed);
        }
        self.totals.readers.fetch_add(1, Ordering::Relaxed);
    }

    /// Who has read a key. It is not tracked any more.
    pub fn take(&mut self, name: &[u8]) -> Readers {
        let Some(table) = &mut self.table else { return Readers::new() };
        let Some(entry) = table.keys.remove(name) else { return Readers::new() };
        declare(self.ledger.as_deref(), memory_of(name, &entry.readers), 0);
        table.order.swap_remove(entry.at);
        if let Some(moved) = table.order.get(entry.at)
            && let Some(moved) = table.keys.get_mut(moved)
        {
            moved.at = entry.at;
        }
        table.keys.trim();
        table.order.trim();
        if table.keys.is_empty() {
            self.table = None;
        }
        self.totals.keys.fetch_sub(1, Ordering::Relaxed);
        self.totals.readers.fetch_sub(entry.readers.len(), Ordering::Relaxed);
        entry.readers
    }

    /// Some key, chosen by `coin`: it gives its place to others. `None` without any.
    pub fn take_any(&mut self, coin: u64) -> Option<Changed> {
        let order = &self.table.as_ref()?.order;
        let name = order[((u128::from(coin) * order.len() as u128) >> 64) as usize].clone();
        let readers = self.take(&name);
        Some(Changed { name, readers, by_itself: true })
    }

    /// Every key at once: who has read any is to be told that all have changed.
    pub fn clear(&mut self) {
        if let Some(table) = self.table.take() {
            let bytes = table.keys.iter().map(|(name, entry)| memory_of(name, &entry.readers)).sum();
            declare(self.ledger.as_deref(), bytes, 0);
            let readers = table.keys.values().map(|entry| entry.readers.len()).sum();
            self.totals.keys.fetch_sub(table.keys.len(), Ordering::Relaxed);
            self.totals.readers.fetch_sub(readers, Ordering::Relaxed);
        }
    }
}

/// A key that has changed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Changed {
    /// Its name.
    pub name: Arc<[u8]>,
    /// Who has read it.
    pub readers: Readers,
    /// Nobody has changed it: its time had come, or its place was needed.
    pub by_itself: bool,
}

/// What clients with copies have to hear of an operation.
#[derive(Default, PartialEq, Eq, Debug)]
pub struct Changes {
    /// Keys, in the order in which they have changed.
    pub keys: Vec<Changed>,
    /// Databases were emptied or exchanged: no copy is good any more.
    pub all: bool,
}

impl Changes {
    /// Adds what has happened later.
    pub fn join(&mut self, mut later: Changes) {
        self.keys.append(&mut later.keys);
        self.all |= later.all;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reader_of_a_key_is_told_once() {
        let mut tracked = Tracked::default();
        for (name, reader) in [("a", 1), ("a", 2), ("a", 1), ("b", 1)] {
            tracked.add(name.as_bytes(), reader, |_| true);
        }
        assert_eq!((tracked.total(), tracked.totals.readers()), (2, 3));
        assert_eq!(tracked.take(b"a").to_vec(), [1, 2]);
        assert!(tracked.take(b"a").is_empty());
        assert_eq!(tracked.take(b"b").to_vec(), [1]);
        assert!(tracked.is_empty());
        assert_eq!((tracked.total(), tracked.totals.readers()), (0, 0));
    }

    #[test]
    fn readers_that_have_disconnected_are_dropped() {
        let mut tracked = Tracked::default();
        let stays = |id: u64| id.is_multiple_of(1000);
        (1..=20_000).rev().for_each(|id| tracked.add(b"k", id, stays));
        assert!(tracked.totals.readers() <= 2 * FEW_READERS);
        let readers = tracked.take(b"k");
        assert!(readers.iter().copied().filter(|id| stays(*id)).eq((1..=20).map(|n| n * 1000)));
        assert_eq!(tracked.totals.readers(), 0);
    }

    #[test]
    fn any_key_may_be_drawn_and_the_others_stay() {
        let mut tracked = Tracked::default();
        let names = Vec::from_fn(100, |n| n.to_string());
        names.iter().for_each(|name| tracked.add(name.as_bytes(), 7, |_| true));
        let mut drawn = Vec::new();
        for n in 0..60u64 {
            let coin = n.wrapping_mul(0x9e37_79b9_7f4a_7c15);
            drawn.push(tracked.take_any(coin).expect("there are more").name);
        }
        assert_eq!(tracked.total(), 40);
        for name in &names {
            assert_eq!(tracked.take(name.as_bytes()).is_empty(), drawn.iter().any(|gone| **gone == *name.as_bytes()));
        }
        assert_eq!(tracked.take_any(1), None);
        tracked.add(b"k", 1, |_| true);
        tracked.clear();
        assert_eq!((tracked.total(), tracked.is_empty()), (0, true));
    }
}
