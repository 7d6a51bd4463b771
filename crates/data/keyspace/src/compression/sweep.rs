//! Compresses stored strings under the shard's lock, when memory is needed at once.
//!
//! Keys lie in hash order, so a stretch of a table is a fair sample of it. Examining entries costs *credit*, and saving memory
//! earns it. Without credit there is too little left to compress, and eviction starts. So a full cache of incompressible or
//! already compressed data pays for one short search, not for one on each write.

use std::sync::atomic::Ordering::Relaxed;

use smallvec::SmallVec;
use structures::entry::Entry;
use value::compression::Outcome;
use value::{StringRef, Value};

use super::entry::{eligible, is_edited, replaceable, store, was_tried};
use super::state::Compression;
use crate::{DbIndex, Shard};

/// The buckets that one step examines in each database, unless it finds a string sooner.
const STEP: usize = 8;
/// Trying to compress this many bytes costs as much credit as examining one entry.
const BYTES_PER_ENTRY: usize = 64;

impl Shard {
    /// Does one step of a sweep. Returns whether it has saved memory.
    pub fn compress_some(&mut self) -> bool {
        let (compression, map) = (self.compression.clone(), self.map);
        let (mut cost, mut saved) = (1, 0);
        for db in self.occupied().map(|(db, _)| db).collect::<SmallVec<[DbIndex; 4]>>() {
            let (content, mut names) = (&mut self.dbs[db.index()], Vec::new());
            for _ in 0..STEP {
                content.sweep_position = content.scan_all(content.sweep_position, |view| {
                    cost += 1;
                    if let Some(len) = wanted_len(&compression, &view.0)
                        && !compression.keeps_changing(map.hash(view.key()), len)
                    {
                        cost += len / BYTES_PER_ENTRY;
                        names.push(view.key().to_vec());
                    }
                });
                if content.sweep_position == 0 || !names.is_empty() {
                    break;
                }
            }
            for name in names {
                saved += self.represent(db, &map.key(&name), |entry| shrink(&compression, entry)).unwrap_or(0);
            }
        }
        self.publish_counts();
        compression.add_credit(saved as i64 / 2 - cost as i64);
        compression.freed_bytes.fetch_add(saved as u64, Relaxed);
        saved > 0
    }

    /// Compresses every string that can be, however short, and even if it grows. Returns their number. This is for tests.
    pub fn compress_all(&mut self) -> usize {
        let (compression, map, mut count) = (self.compression.clone(), self.map, 0);
        let keys = self.occupied().flat_map(|(db, content)| content.views().map(move |view| (db, view.key().to_vec())));
        for (db, name) in keys.collect::<Vec<_>>() {
            self.represent(db, &map.key(&name), |entry| {
                // The encoding of a short string tells whether it was edited, which its compressed form would not.
                if let Some(StringRef::Bytes(plain)) = replaceable(entry)
                    && (plain.len() >= super::MIN_LEN || entry.tags() == 0)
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

/// The length of the entry's string, if a sweep should try it.
fn wanted_len(compression: &Compression, entry: &Entry<Value>) -> Option<usize> {
    match replaceable(entry).filter(|_| !was_tried(entry))? {
        StringRef::Compressed(string) => string.is_provisional().then(|| StringRef::Compressed(string).len()),
        _ if is_edited(entry) && compression.is_evicting() => None,
        _ => eligible(entry).map(<[u8]>::len),
    }
}

fn shrink(compression: &Compression, entry: &mut Entry<Value>) -> usize {
    let Some(StringRef::Compressed(string)) = replaceable(entry) else { return compression.compress(entry) };
    let outcome = compression.compressor.compress_again(&string.bytes());
    store(entry, outcome)
}
