//! Active defragmentation of one shard.
//!
//! A move is not a write. It bypasses the mutation API, because no snapshot, `WATCH`, tracking client or undo log can observe it,
//! and it leaves access times and counters alone. Keys are walked in table order. A value that exceeds its budget is queued by
//! name and finished in further steps before the walk continues.

use structures::defrag::{Cursor, Defrag, Heap};
use structures::entry::PayloadMut;
use value::Value;

use crate::{DbIndex, Shard};

/// About how many allocations one step examines, not counting the value at which it stops.
const STEP: u64 = 64;

/// The state of a pass through one shard. It stays valid however the shard changes.
#[derive(Debug)]
pub struct DefragCursor {
    keys: Option<Cursor>,
    large: Vec<LargeValue>,
}

#[derive(Debug)]
struct LargeValue {
    db: DbIndex,
    key: Box<[u8]>,
    cursor: Cursor,
    has_moved: bool,
}

impl Default for DefragCursor {
    fn default() -> Self {
        DefragCursor { keys: Some(Cursor::default()), large: Vec::new() }
    }
}

impl DefragCursor {
    /// Whether the pass has reached the end.
    pub fn is_done(&self) -> bool {
        self.keys.is_none() && self.large.is_empty()
    }
}

/// What defragmentation has done.
#[derive(Clone, Copy, Default, Debug)]
pub struct DefragCounts {
    /// Allocations moved.
    pub hits: u64,
    /// Allocations examined and left in place.
    pub misses: u64,
    /// Keys of which something was moved.
    pub key_hits: u64,
    /// Keys of which nothing was moved.
    pub key_misses: u64,
}

impl DefragCounts {
    fn add_step(&mut self, step: &Defrag<'_>) {
        self.hits += step.hits;
        self.misses += step.misses;
    }

    fn add_key(&mut self, has_moved: bool) {
        self.key_hits += u64::from(has_moved);
        self.key_misses += u64::from(!has_moved);
    }
}

impl Shard {
    /// Does one step of a pass. A value is split into several steps if it has more than about `value_budget` allocations.
    pub fn defrag(&mut self, heap: &dyn Heap, cursor: &mut DefragCursor, value_budget: u64, counts: &mut DefragCounts) {
        if let Some(large) = cursor.large.pop() {
            cursor.large.extend(self.defrag_large(heap, large, counts));
            return;
        }
        let Some(from) = cursor.keys else { return };
        let mut step = Defrag::new(heap, from, STEP);
        for (db, content) in self.dbs.iter_mut() {
            content.tables.defrag(&mut step, |entry, step| {
                let mut nested = Defrag::new(heap, Cursor::default(), value_budget);
                entry.defrag(&mut nested);
                if let PayloadMut::Value(value) = entry.payload_mut() {
                    value.defrag(&mut nested);
                }
                step.absorb(&nested);
                let has_moved = nested.hits > 0;
                match nested.cursor() {
                    Some(next) => {
                        cursor.large.push(LargeValue { db, key: entry.key().into(), cursor: next, has_moved })
                    }
                    None => counts.add_key(has_moved),
                }
            });
            content.timed.defrag(&mut step);
        }
        counts.add_step(&step);
        cursor.keys = step.cursor();
    }

    /// Returns the value's state if more steps are needed.
    fn defrag_large(&mut self, heap: &dyn Heap, large: LargeValue, counts: &mut DefragCounts) -> Option<LargeValue> {
        let mut step = Defrag::new(heap, large.cursor, STEP);
        if let Some(value) = self.value_to_move(large.db, &large.key) {
            value.defrag(&mut step);
        }
        counts.add_step(&step);
        let has_moved = large.has_moved || step.hits > 0;
        if step.cursor().is_none() {
            counts.add_key(has_moved);
        }
        step.cursor().map(|cursor| LargeValue { cursor, has_moved, ..large })
    }

    fn value_to_move(&mut self, db: DbIndex, key: &[u8]) -> Option<&mut Value> {
        let hash = self.map.hash(key);
        let (_, content) = self.dbs.iter_mut().find(|(number, _)| *number == db)?;
        match content.tables.existing_mut(hash)?.find_mut(hash, key, &mut ())?.into_payload_mut() {
            PayloadMut::Value(value) => Some(value),
            _ => None,
        }
    }
}
