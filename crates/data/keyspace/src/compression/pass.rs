//! The steps of a background pass through one shard.
//!
//! ```text
//!   Shard::collect (locked) ─► Batch::compress (unlocked) ─► Shard::apply (locked)
//! ```
//!
//! Entries have no version, so a result is stored only if the key still has the bytes that were compressed.

use value::compression::{Compressor, Outcome};
use value::{RawString, StringRef, Value};

use super::entry::{eligible, replaceable, store, was_tried};
use super::sweep::REWARD;
use crate::mutation::EMBED_MAX;
use crate::{AccessClock, DbIndex, Shard, UnixMillis, View};

/// A step ends after this many buckets, or when it has found this many bytes.
const STEP_BUCKETS: usize = 32;
const STEP_BYTES: usize = 16 << 10;

/// A pass leaves a string plain if it was used within this time, or expires within it.
const IDLE_SECONDS: u32 = 10;

/// What a pass does.
#[derive(Clone, Copy, Debug)]
pub enum Goal {
    /// Nothing, because compression is off and memory is short.
    Keep,
    /// It decompresses all strings.
    Expand,
    /// It compresses strings.
    Compress {
        /// The present time, if only idle strings are wanted.
        idle_at: Option<(UnixMillis, AccessClock)>,
        /// There is a new dictionary, with which rejected strings and those of older dictionaries are tried once.
        retries: bool,
        /// Hot strings are decompressed.
        has_room: bool,
    },
}

/// The position of a pass in one shard. It stays valid however the shard changes.
#[derive(Clone, Copy, Default, Debug)]
pub struct Cursor {
    db: usize,
    position: u64,
}

/// Copies of the strings that one step has found.
#[derive(Default)]
pub struct Batch(Vec<Candidate>);

struct Candidate {
    db: DbIndex,
    name: Vec<u8>,
    plain: Vec<u8>,
    is_retry: bool,
    outcome: Outcome,
}

impl Batch {
    /// Whether there is nothing to apply.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Compresses the copies.
    pub fn compress(&mut self, compressor: &Compressor) {
        for Candidate { plain, is_retry, outcome, .. } in &mut self.0 {
            *outcome = if *is_retry { compressor.compress_again(plain) } else { compressor.compress(plain) };
        }
    }
}

impl Shard {
    /// Does one step, and adds the strings to compress to `batch`. Returns where to continue, or `None` at the end.
    pub fn collect(&mut self, from: Cursor, goal: Goal, batch: &mut Batch) -> Option<Cursor> {
        let (db, content) = self.occupied().find(|(db, _)| db.index() >= from.db)?;
        let mut position = if db.index() == from.db { from.position } else { 0 };
        let (mut bytes, mut expanded) = (0, Vec::new());
        for _ in 0..STEP_BUCKETS {
            position = content.scan_all(position, |view| {
                let Some(string) = replaceable(&view.0) else { return };
                if should_expand(goal, string) {
                    bytes += string.len();
                    expanded.push((view.key().to_vec(), string.to_vec()));
                } else if should_compress(goal, &view, string) {
                    bytes += string.len();
                    let is_retry = was_tried(&view.0) || matches!(string, StringRef::Compressed(_));
                    let (name, plain) = (view.key().to_vec(), string.to_vec());
                    batch.0.push(Candidate { db, name, plain, is_retry, outcome: Outcome::Untrained });
                }
            });
            if position == 0 || bytes >= STEP_BYTES {
                break;
            }
        }
        for (name, plain) in expanded {
            self.represent(db, &self.map.key(&name), |entry| match plain.len() {
                ..=EMBED_MAX => entry.set_bytes(&plain, false),
                _ => entry.set_value(Value::Raw(
                    RawString::sparse_from(&plain).unwrap_or_else(|| RawString::from_vec(plain)),
                )),
            });
        }
        self.publish_counts();
        Some(Cursor { db: db.index() + usize::from(position == 0), position })
    }

    /// Stores the results of a batch, and empties it.
    pub fn apply(&mut self, batch: &mut Batch) {
        for Candidate { db, name, plain, outcome, .. } in batch.0.drain(..) {
            let saved = self.represent(db, &self.map.key(&name), |entry| {
                if replaceable(entry) == Some(StringRef::Bytes(&plain)) { store(entry, outcome) } else { 0 }
            });
            self.compression.sweep.grant(saved.unwrap_or(0) as u64 * REWARD);
        }
        self.publish_counts();
    }
}

fn should_expand(goal: Goal, string: StringRef<'_>) -> bool {
    match (string, goal) {
        (StringRef::Compressed(_), Goal::Expand) => true,
        (StringRef::Compressed(string), Goal::Compress { has_room, .. }) => string.take_heat() && has_room,
        _ => false,
    }
}

fn should_compress(goal: Goal, view: &View<'_>, string: StringRef<'_>) -> bool {
    let Goal::Compress { idle_at, retries, .. } = goal else { return false };
    match string {
        StringRef::Compressed(string) => retries && string.is_outdated(),
        _ if was_tried(&view.0) && !retries => false,
        _ => eligible(&view.0).is_some() && idle_at.is_none_or(|(now, clock)| is_idle(view, now, clock)),
    }
}

fn is_idle(view: &View<'_>, now: UnixMillis, clock: AccessClock) -> bool {
    // An LFU policy keeps only the minute of the last access.
    let is_unused =
        if clock.lfu { view.access() >> 8 != clock.tick } else { clock.idle_seconds(view.access()) >= IDLE_SECONDS };
    is_unused && !view.is_expired(UnixMillis(now.0 + i64::from(IDLE_SECONDS) * 1000))
}
