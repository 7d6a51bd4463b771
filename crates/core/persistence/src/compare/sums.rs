//! The digest of a data set: 4,096 sums of the hashes of its keys and function libraries.
//!
//! A key's bucket depends only on its name, so it is the same on all copies. A sum does not depend on the order of its terms, so the
//! walk and the writers add to it from any thread.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};

use keyspace::shadow::Layer;
use keyspace::{Db, DbIndex, HandOver, Shard};
use parking_lot::{Mutex, MutexGuard};
use structures::entry::{Entry, Payload};
use value::fingerprint::Fingerprint;
use value::{Item, Value};

use super::record::Hex;

/// The number of sums.
pub const BUCKETS: usize = 4096;
/// The most keys that are listed, and the most bytes of their names.
const MOST_KEYS: usize = 100_000;
const MOST_NAME_BYTES: usize = 32 << 20;

/// A family's value is hashed with SHA-1, which is slow. One above this size is hashed from a clone, without a lock.
const SLOW_BYTES: usize = 16 << 10;

/// The name and the code of a function library.
pub type Library = (Vec<u8>, Arc<[u8]>);

/// One key of a bucket that the comparison names.
pub struct KeyDigest {
    /// `None` for a function library.
    pub db: Option<DbIndex>,
    /// Its name.
    pub name: Box<[u8]>,
    /// Covers the database, the name, the value and the deadline.
    pub digest: Hex,
}

/// The keys of the named buckets.
#[derive(Default)]
pub struct Listing {
    /// In no order.
    pub keys: Vec<KeyDigest>,
    /// How many did not fit.
    pub omitted: usize,
    name_bytes: usize,
}

/// A key whose value is hashed apart from its entry.
pub(super) struct Head {
    pub db: DbIndex,
    pub name: Box<[u8]>,
    pub expire: Option<i64>,
}

/// The digest of one comparison.
pub struct Sums {
    sums: Box<[AtomicU64]>,
    listed: BTreeSet<u16>,
    listing: Mutex<Listing>,
    /// Clones that share the memory of their values.
    deferred: Mutex<Vec<(Head, Value)>>,
    /// Bytes of those clones, and of large values that have left the keyspace before they were hashed.
    kept: AtomicUsize,
    /// How many databases clients have. The others hold metadata and indexes.
    databases: usize,
    /// Keys, and elements of large collections.
    processed: AtomicU64,
    is_abandoned: AtomicBool,
}

impl Sums {
    pub(super) fn new(databases: usize, libraries: &[Library], listed: BTreeSet<u16>) -> Self {
        let sums = (0..BUCKETS).map(|_| AtomicU64::new(0)).collect();
        let (listing, deferred, kept, processed, is_abandoned) = Default::default();
        let sums = Sums { sums, listed, listing, deferred, kept, databases, processed, is_abandoned };
        libraries.iter().for_each(|(name, code)| sums.add(None, name, Fingerprint::default().bytes(code)));
        sums
    }

    /// Hashes all data in one pass, for a caller that has no clients to serve.
    pub fn of_locked(shards: &[&mut Shard], libraries: &[Library]) -> Self {
        let sums = Sums::new(shards.first().map_or(0, |shard| shard.databases()), libraries, BTreeSet::new());
        for (db, keys) in shards.iter().flat_map(|shard| shard.present()) {
            keys.iter().for_each(|entry| sums.add_entry(db, &entry));
        }
        sums
    }

    /// The hash of all sums.
    pub fn digest(&self) -> Hex {
        Hex(self.buckets().fold(Fingerprint::default(), |hash, sum| hash.number(sum.0)).0)
    }

    /// The sum of each bucket.
    pub fn buckets(&self) -> impl ExactSizeIterator<Item = Hex> {
        self.sums.iter().map(|sum| Hex(sum.load(Relaxed)))
    }

    /// The keys of the buckets that the comparison names.
    pub fn listing(&self) -> MutexGuard<'_, Listing> {
        self.listing.lock()
    }

    pub(super) fn processed(&self) -> u64 {
        self.processed.load(Relaxed)
    }

    pub(super) fn kept(&self) -> usize {
        self.kept.load(Relaxed)
    }

    pub(super) fn note_processed(&self, count: u64) {
        self.processed.fetch_add(count, Relaxed);
    }

    /// From now on the sums are incomplete, and another snapshot may replace the sinks.
    pub(super) fn abandon(&self) {
        self.is_abandoned.store(true, Release);
    }

    pub(super) fn is_abandoned(&self) -> bool {
        self.is_abandoned.load(Acquire)
    }

    pub(super) fn covers(&self, db: DbIndex) -> bool {
        Layer::of(db, self.databases) == Layer::Keys && !self.is_abandoned()
    }

    fn add_entry(&self, db: DbIndex, entry: &Entry<Value>) {
        if !self.covers(db) {
            return;
        }
        let value = match entry.payload() {
            Payload::Int(number) => Fingerprint::of_string(Item::Int(number)),
            Payload::Bytes { bytes, .. } => Fingerprint::of_string(Item::Bytes(bytes)),
            Payload::Id(id) => Fingerprint::of_string(id.item()),
            Payload::Value(value) => Fingerprint::of(value),
        };
        self.add(Some(db), &entry.key(), value.deadline(entry.expire()));
    }

    pub(super) fn add_value(&self, head: &Head, value: Fingerprint) {
        self.add(Some(head.db), &head.name, value.deadline(head.expire));
    }

    /// Leaves a value to [`Sums::add_deferred`].
    pub(super) fn defer(&self, head: Head, value: &Value) {
        let clone = value.clone();
        self.kept.fetch_add(clone.memory(), Relaxed);
        self.deferred.lock().push((head, clone));
    }

    /// Hashes one such value. False if there is none.
    pub(super) fn add_deferred(&self) -> bool {
        let Some((head, value)) = self.deferred.lock().pop() else { return false };
        if !self.is_abandoned() {
            self.add_value(&head, Fingerprint::of(&value));
        }
        self.kept.fetch_sub(value.memory(), Relaxed);
        true
    }

    fn add(&self, db: Option<DbIndex>, name: &[u8], content: Fingerprint) {
        let of_name = Fingerprint::default().bytes(name);
        let digest = of_name.number(db.map_or(u64::MAX, |db| db.0.into())).number(content.0).0;
        let bucket = (of_name.0 % BUCKETS as u64) as u16;
        self.sums[usize::from(bucket)].fetch_add(digest, Relaxed);
        self.note_processed(1);
        if self.listed.contains(&bucket) {
            let mut listing = self.listing();
            if listing.keys.len() < MOST_KEYS && listing.name_bytes + name.len() <= MOST_NAME_BYTES {
                listing.name_bytes += name.len();
                listing.keys.push(KeyDigest { db, name: name.into(), digest: Hex(digest) });
            } else {
                listing.omitted += 1;
            }
        }
    }
}

/// Hashes what a shard hands over.
pub(super) struct Sink {
    pub sums: Arc<Sums>,
    /// `snapshot-memory-limit`. No value is deferred beyond it, so a writer then hashes what it changes.
    pub memory_limit: usize,
}

impl HandOver for Sink {
    fn hand_over(&mut self, db: DbIndex, entry: &Entry<Value>, _access: u32) {
        let room = self.memory_limit.saturating_sub(self.sums.kept());
        match entry.payload() {
            Payload::Value(value @ Value::Extension(_))
                if (SLOW_BYTES..room).contains(&value.memory()) && self.sums.covers(db) =>
            {
                self.sums.defer(Head { db, name: entry.key().into(), expire: entry.expire() }, value);
            }
            _ => self.sums.add_entry(db, entry),
        }
    }

    fn take(&mut self, _: DbIndex, _: Db) {
        unreachable!("a comparison gives way to a flush");
    }

    fn keeps(&mut self, bytes: usize) {
        self.sums.kept.fetch_add(bytes, Relaxed);
    }

    fn lets_go(&mut self, bytes: usize) {
        self.sums.kept.fetch_sub(bytes, Relaxed);
    }

    fn give_way(&mut self) {
        self.sums.abandon();
    }

    fn is_closed(&self) -> bool {
        self.sums.is_abandoned()
    }
}
