//! The scan of a comparison. It works like that of a snapshot (`export/walk.rs`), but has no output.

use std::ops::Range;
use std::sync::Arc;

use engine::background::Background;
use keyspace::{BigHead, BigSink, DbIndex, Shard, ShardId, SnapshotId, WalkCursor};
use value::fingerprint::ElementSum;
use value::{Element, Value};

use super::sums::{Head, Sink, Sums};
use crate::export::{BIG_BUDGET, BUDGET};

/// A running scan. Its owner steps it to the end even if the comparison is abandoned, which removes the sinks.
pub struct Walk {
    pub(super) sums: Arc<Sums>,
    /// The shards that are left; `cursor` is in the first.
    shards: Range<u16>,
    cursor: WalkCursor,
    /// The set, sorted set or hash that is being walked in steps.
    table: Option<(Head, ElementSum)>,
}

impl Walk {
    /// Fixes the data that will be hashed. `None` while a slot export is scanning. `O(tables)`.
    pub(super) fn begin(sums: Arc<Sums>, shards: &mut [&mut Shard], memory_limit: usize) -> Option<Walk> {
        if !shards.iter_mut().all(|shard| shard.free_snapshot_id(SnapshotId::SECOND)) {
            return None;
        }
        shards.iter_mut().for_each(|shard| {
            shard.begin_snapshot(SnapshotId::SECOND, Box::new(Sink { sums: sums.clone(), memory_limit }))
        });
        Some(Walk { sums, shards: 0..shards.len() as u16, cursor: WalkCursor::default(), table: None })
    }

    /// Holds one shard for some microseconds, or hashes one large value without a lock. Returns false at the end.
    pub fn step(&mut self, shards: &mut Background<'_, Shard>) -> bool {
        if self.sums.add_deferred() {
            return true;
        }
        if self.shards.is_empty() {
            return false;
        }
        let (id, mut spent, mut shard) = (SnapshotId::SECOND, Vec::new(), shards.lock(ShardId(self.shards.start)));
        // Only the sink of an abandoned comparison is ever replaced, so after this check the shard's sink is ours.
        if self.sums.is_abandoned() {
            shard.free_snapshot_id(id);
            self.shards.start += 1;
        } else if shard.walk_bigs(id, BIG_BUDGET, self, &mut spent)
            && shard.walk_snapshot(id, &mut self.cursor, BUDGET)
            && !shard.has_bigs(id)
        {
            shard.finish_snapshot(id);
            (self.shards.start, self.cursor) = (self.shards.start + 1, WalkCursor::default());
        }
        // Large values are freed without the lock.
        drop(shard);
        drop(spent);
        true
    }
}

impl BigSink for Walk {
    fn begin(&mut self, db: DbIndex, key: &[u8], head: &BigHead, value: &Value) {
        let head = Head { db, name: key.into(), expire: head.expire };
        match self.sums.covers(db) {
            true if value.is_table() => self.table = Some((head, ElementSum::of(value))),
            true => self.sums.defer(head, value),
            false => {}
        }
    }

    fn element(&mut self, element: Element<'_>) {
        if let Some((_, elements)) = &mut self.table {
            elements.add(element);
            self.sums.note_processed(1);
        }
    }

    fn end(&mut self) {
        if let Some((head, elements)) = self.table.take() {
            self.sums.add_value(&head, elements.finish());
        }
    }
}
