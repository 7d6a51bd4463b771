//! Compresses stored strings under the shard's lock, when memory is needed at once.
//!
//! Keys lie in hash order, so a stretch of a table is a fair sample of it. Examining entries costs *credit*, in bytes. Each byte
//! that is saved earns [`REWARD`] bytes of it, and each byte that is evicted earns one. Without credit, eviction starts. So:
//!
//! - A sweep goes on while compression can save more than about one byte in [`REWARD`].
//! - A cache of incompressible values, or of other types, pays for examining about one entry per eviction.
//! - Values that keep changing stay plain while they are a small part of the data.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize};

use smallvec::SmallVec;
use structures::entry::{Entry, Payload};
use structures::footprint::Footprint;
use value::compression::Outcome;
use value::{StringRef, Value};

use super::entry::{MIN_LEN, eligible, replaceable, store, was_tried};
use super::state::{Compression, Step, Visit};
use crate::{DbIndex, Heap, Shard, ShardId};

pub(super) const REWARD: u64 = 24;

/// Using up this much credit takes some milliseconds.
const MAX_CREDIT: i64 = 16 << 20;
/// A tick restores this much, so that a sweep can start where nothing is evicted.
const TICK_CREDIT: i64 = 1 << 20;

/// Examining an entry costs its memory, within these bounds. Trying to compress it costs twice its length.
const MIN_COST: usize = 64;
const MAX_COST: usize = 4 << 10;
/// Visiting a shard costs this much, even if it is empty.
const VISIT_COST: usize = MIN_COST;

/// The buckets that one step examines in each database, unless it finds a string sooner.
const STEP: usize = 8;

/// The state of the sweep, which all threads share.
#[derive(Default)]
pub struct Sweep {
    credit: AtomicI64,
    at_last_tick: AtomicI64,
    /// It stays in a shard while it saves memory there, because hash tags can put most keys into one.
    shard: AtomicUsize,
    is_paused: AtomicBool,
}

impl Sweep {
    /// Allows a long search, because many values may be plain.
    pub fn renew(&self) {
        self.credit.store(MAX_CREDIT, Relaxed);
    }

    /// Allows a search through this many more bytes.
    pub fn grant(&self, bytes: u64) {
        self.add(bytes.min(MAX_CREDIT as u64) as i64);
    }

    /// Allows a short search, unless one is in progress: on a slow machine that would never end.
    pub fn tick(&self) {
        let credit = self.credit.load(Relaxed);
        if self.at_last_tick.swap(credit, Relaxed) == credit || credit <= 0 {
            self.credit.store(credit.max(TICK_CREDIT), Relaxed);
        }
    }

    /// Stops the sweep, whatever its credit, or lets it go on.
    pub fn set_paused(&self, is_paused: bool) {
        self.is_paused.store(is_paused, Relaxed);
    }

    /// Whether a search is allowed.
    pub fn has_credit(&self) -> bool {
        self.credit.load(Relaxed) > 0 && !self.is_paused.load(Relaxed)
    }

    fn add(&self, change: i64) {
        // An update that is lost to another thread only makes a sweep a little shorter or longer.
        self.credit.store((self.credit.load(Relaxed) + change).min(MAX_CREDIT), Relaxed);
    }
}

impl Compression {
    /// Does one step towards free memory: of compaction if that is owed, and otherwise of the sweep.
    pub fn make_room(&self, heap: Option<&dyn Heap>, shards: usize, visit: &mut Visit<'_>) -> Step {
        let compaction = self.compact(heap, visit);
        if compaction != Step::Finished || !self.sweep.has_credit() {
            return compaction;
        }
        let (at, mut has_saved) = (self.sweep.shard.load(Relaxed) % shards, None);
        visit(ShardId(at as u16), &mut |shard| has_saved = Some(shard.compress_some(self)));
        if has_saved != Some(true) {
            self.sweep.shard.store(at + 1, Relaxed);
        }
        if has_saved.is_none() {
            // Otherwise a sweep would never end while a script holds all shards.
            self.sweep.add(-(VISIT_COST as i64));
            return Step::Busy;
        }
        Step::Worked
    }

    /// Compresses the entry's string, and returns the bytes saved.
    pub(super) fn shrink(&self, entry: &mut Entry<Value>) -> usize {
        let outcome = match replaceable(entry) {
            Some(string @ StringRef::Compressed(_)) => self.compressor.compress_again(&string.bytes()),
            Some(string) => self.compressor.compress(&string.bytes()),
            None => return 0,
        };
        if matches!(outcome, Outcome::Untrained) && !self.compressor.is_starting() {
            // The samples are bounded, so this ends with the first training.
            self.sweep.renew();
        }
        store(entry, outcome)
    }
}

impl Shard {
    /// Does one step of a sweep. Returns whether it has saved memory.
    fn compress_some(&mut self, compression: &Compression) -> bool {
        let (map, credit) = (self.map, compression.sweep.credit.load(Relaxed));
        let (mut cost, mut saved) = (VISIT_COST, 0);
        for db in self.occupied().map(|(db, _)| db).collect::<SmallVec<DbIndex, 4>>() {
            let (content, mut names) = (&mut self.dbs[db.index()], Vec::new());
            for _ in 0..STEP {
                content.sweep_position = content.scan_all(content.sweep_position, |view| match wanted_len(&view.0) {
                    Some(len) => {
                        cost += 2 * len;
                        names.push(view.key().to_vec());
                    }
                    None => cost += approximate_size(&view.0).clamp(MIN_COST, MAX_COST),
                });
                if content.sweep_position == 0 || !names.is_empty() || cost as i64 >= credit {
                    break;
                }
            }
            for name in names {
                saved += self.represent(db, &map.key(&name), |entry| compression.shrink(entry)).unwrap_or(0);
            }
        }
        self.publish_counts();
        compression.sweep.add(saved as i64 * REWARD as i64 - cost as i64);
        saved > 0
    }

    /// Compresses every string that can be, however short, and even if it grows. Returns their number. This is for tests.
    pub fn compress_all(&mut self) -> usize {
        let (compression, map, mut count) = (self.compression.clone(), self.map, 0);
        let keys = self.occupied().flat_map(|(db, content)| content.views().map(move |view| (db, view.key().to_vec())));
        for (db, name) in keys.collect::<Vec<_>>() {
            self.represent(db, &map.key(&name), |entry| {
                if let Some(StringRef::Bytes(plain)) = replaceable(entry)
                    // The encoding of a short string shows whether it was edited, which its compressed form would not.
                    && (plain.len() >= MIN_LEN || matches!(entry.payload(), Payload::Bytes { .. }))
                    && let Some(string) = compression.compressor.force(plain)
                {
                    store(entry, Outcome::Compressed(string));
                    count += 1;
                }
            });
        }
        self.publish_counts();
        count
    }
}

/// The exact size of a compressed string would take another cache miss, and a full cache has little else.
fn approximate_size(entry: &Entry<Value>) -> usize {
    match replaceable(entry) {
        Some(string @ StringRef::Compressed(_)) => string.len() / 3,
        _ => entry.footprint(),
    }
}

/// The length of the entry's string, if a sweep should try it.
fn wanted_len(entry: &Entry<Value>) -> Option<usize> {
    match replaceable(entry).filter(|_| !was_tried(entry))? {
        StringRef::Compressed(string) => string.is_provisional().then(|| StringRef::Compressed(string).len()),
        _ => eligible(entry).map(|string| string.len()),
    }
}
