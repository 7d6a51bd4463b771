//! Compresses strings while a snapshot is loaded. A load waits for training, instead of storing values that are larger than
//! they need to be.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use super::entry::{eligible, store};
use super::state::{Compression, Step};
use crate::{Heap, NewEntry, Space};

impl Compression {
    /// Compresses an entry that has been decoded, unless it fits into `room`, the bytes that are left for plain values.
    #[inline(never)]
    pub fn compress_loaded(&self, new: &mut NewEntry, room: &AtomicU64) {
        let entry = new.entry_mut();
        if let Some(plain) = eligible(entry)
            && room.try_update(Relaxed, Relaxed, |room| room.checked_sub(plain.len() as u64)).is_err()
        {
            self.train_now();
            let outcome = self.compressor.compress(&plain.bytes());
            store(entry, outcome);
        }
    }

    /// Compresses strings that were loaded plain, as long as `is_short` says so and a sweep finds some. `space` has every shard.
    pub fn sweep_loaded(&self, space: &mut Space<'_>, heap: Option<&dyn Heap>, is_short: impl Fn() -> bool) {
        space.shards_mut().for_each(|(_, shard)| shard.publish_counts());
        let shards = space.map().shards();
        while is_short()
            && self.make_room(heap, shards, &mut |id, f| space.shard_mut(id).into_iter().for_each(f)) != Step::Finished
        {
            self.train_now();
        }
    }

    /// Runs the training that is due on this thread.
    pub fn train_now(&self) {
        if let Some(training) = self.compressor.start_training(false) {
            training.run_in_load();
            self.sweep.renew();
        }
    }
}
