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

use structures::entry::{Entry, Payload, PayloadMut};
use structures::footprint::Footprint;
use structures::hash::hash;
use structures::packed::size_class;
use structures::random::Random;
use structures::table::{Probe, Table};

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

/// The readers of a key that has had several. A single reader is the integer payload of the key's entry.
struct Several(Vec<u64>);

impl Footprint for Several {
    fn footprint(&self) -> usize {
        size_class(self.0.capacity() * size_of::<u64>())
    }
}

type Keys = Table<Entry<Several>>;

fn readers_of(entry: &Entry<Several>) -> Readers {
    match entry.payload() {
        Payload::Int(reader) => SmallVec::inline([reader.cast_unsigned()]),
        Payload::Value(Several(readers)) => readers[..].into(),
        Payload::Bytes { .. } | Payload::Id(_) => Readers::new(),
    }
}

/// The tracked keys of one shard. Without any it is a null pointer.
#[derive(Default)]
pub struct Tracked {
    table: Option<Box<Keys>>,
    totals: Arc<TrackedTotals>,
    pub(crate) ledger: Option<Arc<Ledger>>,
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
        let (before, hash) = (self.memory(), hash(name));
        let mut dropped = 0;
        match self.table.get_or_insert_default().probe(hash, name, &mut ()) {
            Probe::Vacant(place) => {
                place.insert(Entry::new_int(name, reader.cast_signed(), None), &mut ());
                self.totals.keys.fetch_add(1, Ordering::Relaxed);
            }
            Probe::Found(mut found) if let Payload::Int(other) = found.get().payload() => {
                let other = other.cast_unsigned();
                if other == reader {
                    return;
                }
                found.get_mut().set_value(Several(vec![other.min(reader), other.max(reader)]));
            }
            Probe::Found(found) => {
                let PayloadMut::Value(Several(readers)) = found.into_payload_mut() else { return };
                if readers.binary_search(&reader).is_ok() {
                    return;
                }
                let count = readers.len();
                if count >= FEW_READERS && count == readers.capacity() {
                    readers.retain(|id| is_tracking(*id));
                    let capacity = FEW_READERS.max(2 * readers.len());
                    readers.shrink_to(capacity);
                    readers.reserve_exact(capacity - readers.len());
                    dropped = count - readers.len();
                }
                readers.insert(readers.partition_point(|id| *id < reader), reader);
            }
        }
        self.totals.readers.fetch_add(1usize.wrapping_sub(dropped), Ordering::Relaxed);
        self.declare(before);
    }

    /// Who has read a key. It is not tracked any more.
    pub fn take(&mut self, name: &[u8]) -> Readers {
        let before = self.memory();
        let entry = self.table.as_mut().and_then(|table| table.remove(hash(name), name, &mut ()));
        let Some(readers) = entry.as_ref().map(readers_of) else { return Readers::new() };
        self.table.take_if(|table| table.is_empty());
        self.declare(before);
        self.totals.keys.fetch_sub(1, Ordering::Relaxed);
        self.totals.readers.fetch_sub(readers.len(), Ordering::Relaxed);
        readers
    }

    /// Some key, chosen by `coin`: it gives its place to others. `None` without any.
    pub fn take_any(&mut self, coin: u64) -> Option<Changed> {
        let mut random = Random::new(coin);
        let name = Arc::<[u8]>::from(&*self.table.as_ref()?.random(&mut || random.draw())?.key());
        let readers = self.take(&name);
        Some(Changed { name, readers, by_itself: true })
    }

    /// Every key at once: who has read any is to be told that all have changed.
    pub fn clear(&mut self) {
        let before = self.memory();
        if let Some(table) = self.table.take() {
            self.declare(before);
            self.totals.keys.fetch_sub(table.len(), Ordering::Relaxed);
            let readers = table.into_iter().map(|entry| readers_of(&entry).len()).sum();
            self.totals.readers.fetch_sub(readers, Ordering::Relaxed);
        }
    }

    fn memory(&self) -> usize {
        self.table.as_ref().map_or(0, |table| table.footprint())
    }

    /// Reports the change of its memory to the ledger.
    fn declare(&self, before: usize) {
        if let Some(ledger) = &self.ledger {
            ledger.resize(Account::Keyspace, before, self.memory());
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
    fn a_key_with_one_reader_takes_under_60_bytes_and_gives_them_back() {
        let ledger = Arc::<Ledger>::default();
        let mut tracked = Tracked { ledger: Some(ledger.clone()), ..Tracked::default() };
        let names: Vec<_> = (0..1000).map(|n| format!("cache:product:{n:08}").into_bytes()).collect();
        names.iter().for_each(|name| tracked.add(name, 7, |_| true));
        assert!((40_000..60_000).contains(&ledger.bytes(Account::Keyspace)));
        (0..40).for_each(|reader| names[..9].iter().for_each(|name| tracked.add(name, reader, |id| id % 2 == 0)));
        names[5..].iter().for_each(|name| drop(tracked.take(name)));
        tracked.clear();
        assert_eq!((ledger.bytes(Account::Keyspace), tracked.totals.readers()), (0, 0));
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
