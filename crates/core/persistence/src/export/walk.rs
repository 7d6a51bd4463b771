//! One point-in-time scan, of the whole keyspace or of one slot, without fork.
//!
//! ```text
//!   start                      scan, some microseconds per lock hold                   without a lock
//!   └─ a sink in each shard ─► shard 0: a few buckets ─ unlock ─ write ─ … ─► shard n ─► flushed databases ─► spilled chunks
//!                              meanwhile each change first encodes what it overwrites (`keyspace::snapshot`)
//! ```
//!
//! Between two holds, operations that wait for the shard go first (`engine::background`).

use std::ops::Range;
use std::sync::Arc;

use engine::background::Background;
use keyspace::{HandOver, LargeEntry, Shard, ShardId, SnapshotId, WalkCursor};
use newtypes::Slot;

use super::output::Output;
use super::{ExportError, Sink, Step, lock};
use crate::spool::{BigRecords, Detached, Spool};

/// Entries that are encoded in one hold of a shard. Each KiB of an entry counts as one more.
pub(crate) const BUDGET: usize = 64;
/// The same for elements of large collections, which need no table lookups of their own.
pub(crate) const BIG_BUDGET: usize = 512;

/// A running scan.
pub(super) struct Walk {
    id: SnapshotId,
    spool: Arc<Spool>,
    /// The shards that still have a sink; `cursor` is in the first.
    shards: Range<u16>,
    is_of_slot: bool,
    may_sleep: bool,
    cursor: WalkCursor,
    bigs: BigRecords,
    /// The flushed database that is being scanned, and the position in it.
    detached: Option<(Detached, u64)>,
    /// Its large values that are still to be written, the current one last.
    large: Vec<LargeEntry>,
    /// The number of records at the last step.
    reported: u64,
}

impl Walk {
    pub(super) fn of_keyspace(id: SnapshotId, spool: &Arc<Spool>, shards: &mut [&mut Shard], may_sleep: bool) -> Self {
        for shard in &mut *shards {
            let is_free = shard.free_snapshot_id(id);
            debug_assert!(is_free, "one snapshot of the keyspace runs at a time");
            shard.begin_snapshot(id, spool.sink());
        }
        Walk::new(id, spool, 0..shards.len() as u16, may_sleep)
    }

    pub(super) fn of_slot(
        id: SnapshotId,
        spool: &Arc<Spool>,
        (at, shard): (ShardId, &mut Shard),
        slot: Slot,
        may_sleep: bool,
    ) -> Self {
        shard.begin_slot_snapshot(id, slot.number(), spool.sink());
        let cursor = WalkCursor::of_slot(slot.number());
        Walk { is_of_slot: true, cursor, ..Walk::new(id, spool, at.0..at.0 + 1, may_sleep) }
    }

    fn new(id: SnapshotId, spool: &Arc<Spool>, shards: Range<u16>, may_sleep: bool) -> Self {
        let (cursor, bigs, reported) = (WalkCursor::default(), BigRecords::new(spool.clone()), spool.records());
        Walk {
            id,
            spool: spool.clone(),
            shards,
            is_of_slot: false,
            may_sleep,
            cursor,
            bigs,
            detached: None,
            large: Vec::new(),
            reported,
        }
    }

    pub(super) fn is_of_slot(&self) -> bool {
        self.is_of_slot
    }

    /// False while a large collection is partly written.
    pub(super) fn is_between_keys(&self) -> bool {
        !self.bigs.is_open()
    }

    /// Writes the next records. Returns `Working`, `Blocked` or `Done`.
    pub(super) fn step(
        &mut self,
        shards: &mut Background<'_, Shard>,
        output: &mut Output,
        sink: &mut dyn Sink,
    ) -> Result<Step, ExportError> {
        let mut keys = 0;
        if self.bigs.step() {
            // A shared value needs no lock.
        } else if !self.shards.is_empty() {
            if !self.scan_shard(shards) {
                return Ok(Step::Blocked);
            }
            let records = self.spool.records();
            keys = records - std::mem::replace(&mut self.reported, records);
        } else if !self.scan_detached() && !output.write_spilled(sink)? {
            return Ok(Step::Done);
        }
        output.write(sink, &self.bigs.take())?;
        if self.is_between_keys() {
            self.spool.drain().iter().try_for_each(|chunk| output.write(sink, chunk))?;
        }
        Ok(Step::Working(keys))
    }

    /// False if the shard is locked.
    fn scan_shard(&mut self, shards: &mut Background<'_, Shard>) -> bool {
        let mut spent = Vec::new();
        let Some(mut shard) = lock(shards, ShardId(self.shards.start), self.may_sleep) else { return false };
        let is_done = shard.walk_bigs(self.id, BIG_BUDGET, &mut self.bigs, &mut spent)
            && shard.walk_snapshot(self.id, &mut self.cursor, BUDGET)
            && !shard.has_bigs(self.id);
        if is_done {
            shard.finish_snapshot(self.id);
            self.shards.start += 1;
            self.cursor = WalkCursor::default();
        }
        // Large values are freed without the lock.
        drop(shard);
        drop(spent);
        true
    }

    /// Scans part of a database that has left the keyspace, and so needs no lock. False if there is none.
    fn scan_detached(&mut self) -> bool {
        if let Some(entry) = self.large.last_mut() {
            if entry.walk(BIG_BUDGET, &mut self.bigs) {
                self.large.pop();
            }
            return true;
        }
        let next = self.detached.take().or_else(|| Some((self.spool.take_detached()?, 0)));
        let Some((mut detached, cursor)) = next else { return false };
        let (db, mut sink) = (detached.db, self.spool.sink());
        let cursor = detached
            .keys
            .walk_detached(self.id, cursor, BUDGET, &mut self.large, |entry, access| sink.hand_over(db, entry, access));
        match cursor {
            Some(cursor) => self.detached = Some((detached, cursor)),
            None => self.spool.free_detached(detached),
        }
        true
    }

    /// Removes the scan's sinks from the shards. False if a shard is locked.
    pub(super) fn abandon(&mut self, shards: &mut Background<'_, Shard>) -> bool {
        if let Some((detached, _)) = self.detached.take() {
            self.spool.free_detached(detached);
        }
        while !self.shards.is_empty() {
            let Some(mut shard) = lock(shards, ShardId(self.shards.start), self.may_sleep) else { return false };
            shard.end_snapshot(self.id);
            self.shards.start += 1;
        }
        true
    }
}
