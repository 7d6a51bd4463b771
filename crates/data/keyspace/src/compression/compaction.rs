//! Frees the pages that compression leaves partly empty.
//!
//! Values are compressed in hash order, which empties no page of plain values, while the compressed ones need new pages of other
//! size classes. Without compaction the process would grow to twice its limit. The same happens when values are decompressed.
//!
//! A page is free only when all of its values have moved, which takes a whole round of defragmentation. So rounds keep pace with
//! the memory of the compressed values: each byte by which that rises or falls is paid for by defragmenting [`PACE`] bytes. In
//! a steady state it does neither, and compaction costs nothing.
//!
//! The freed pages are scattered, so many are too few in a row for another size class. The allocator would keep them for seconds;
//! they are purged at the same pace.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;

use super::state::{Compression, Step, Visit};
use crate::{DefragCounts, DefragCursor, Heap, Shard, ShardId};

/// The process grows by about the inverse of this, as a fraction of its data.
const PACE: u64 = 24;

/// A change by less than this fraction of the compressed values' memory, or than these bytes, is noise.
const NOISE_SHARE: u64 = 64;
const NOISE_BYTES: u64 = 128 << 10;

/// The most that is owed. A larger change comes from a load or a flush, which fill and free whole pages.
const MAX_DEBT: u64 = 1 << 20;

/// A value with more allocations than this takes several steps.
const VALUE_BUDGET: u64 = 64;

#[derive(Default)]
pub(super) struct Compaction {
    /// The memory of the compressed values that has been paid for.
    settled: AtomicU64,
    /// What `settled` was at the last purge.
    purged: AtomicU64,
    position: Mutex<(ShardId, DefragCursor)>,
}

impl Compression {
    /// Does one step of compaction, if any is owed.
    pub fn compact(&self, heap: Option<&dyn Heap>, visit: &mut Visit<'_>) -> Step {
        let (Compaction { settled, purged, position }, memory) =
            (&self.compaction, self.compressor.totals.memory.get());
        let noise = NOISE_BYTES.max(memory / NOISE_SHARE);
        let Some(heap) = heap.filter(|_| settled.load(Relaxed).abs_diff(memory) > noise) else { return Step::Finished };
        let Some(mut position) = position.try_lock() else { return Step::Busy };
        let ((id, cursor), mut paid) = (&mut *position, None);
        visit(*id, &mut |shard| {
            paid = Some(shard.compact(heap, cursor) / PACE);
            if cursor.is_done() {
                (*id, *cursor) = (ShardId(((id.index() + 1) % shard.map.shards()) as u16), DefragCursor::default());
            }
        });
        // A script can hold a shard for long. The debt remains, but writes to other shards must not wait for it.
        let Some(paid) = paid else { return Step::Finished };
        let from = settled.load(Relaxed).clamp(memory.saturating_sub(noise + MAX_DEBT), memory + noise + MAX_DEBT);
        settled.store(memory.clamp(from.saturating_sub(paid), from + paid), Relaxed);
        if purged.load(Relaxed).abs_diff(settled.load(Relaxed)) > noise {
            purged.store(settled.load(Relaxed), Relaxed);
            heap.purge();
        }
        Step::Worked
    }
}

impl Shard {
    /// Does one step of defragmentation. Returns about how many bytes of keys it has passed, and enough to make progress.
    fn compact(&mut self, heap: &dyn Heap, cursor: &mut DefragCursor) -> u64 {
        let mut counts = DefragCounts::default();
        self.defrag(heap, cursor, VALUE_BUDGET, &mut counts);
        let (bytes, keys) =
            self.present().fold((0, 0), |(bytes, keys), (_, db)| (bytes + db.memory(), keys + db.len()));
        ((counts.key_hits + counts.key_misses) * (bytes / keys.max(1)) as u64).max(8 * PACE)
    }
}
