//! The state of compression that all shards of a server share.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use value::compression::Compressor;

use super::compaction::Compaction;
use super::sweep::Sweep;
use crate::{Shard, ShardId, Space};

/// Calls its second argument with a shard, unless another thread has locked it.
pub type Visit<'a> = dyn FnMut(ShardId, &mut dyn FnMut(&mut Shard)) + 'a;

/// The result of one step towards free memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Step {
    /// It has done some work, and the next one may free memory.
    Worked,
    /// Another thread has the lock that it needs.
    Busy,
    /// Nothing is worth doing.
    Finished,
}

/// The dictionaries, the settings, and the positions of the sweep and of compaction.
#[derive(Default)]
pub struct Compression {
    /// The dictionaries and the statistics.
    pub compressor: Compressor,
    /// When the latest training began, in nanoseconds of the monotonic clock.
    pub training_start: AtomicU64,
    /// How far the sweep may search.
    pub sweep: Sweep,
    pub(super) compaction: Compaction,
    is_on: AtomicBool,
    limit: AtomicU64,
}

impl Compression {
    /// Whether more strings may be compressed.
    #[inline]
    pub fn is_on(&self) -> bool {
        self.is_on.load(Relaxed)
    }

    /// The memory within which compression tries to keep the data, in bytes.
    pub fn limit(&self) -> u64 {
        self.limit.load(Relaxed)
    }

    /// Applies the settings.
    pub fn configure(&self, is_on: bool, limit: u64) {
        if (self.is_on.swap(is_on, Relaxed), self.limit.swap(limit, Relaxed)) != (is_on, limit) {
            self.sweep.renew();
            self.compressor.set_memory_limit(limit);
            if !is_on {
                self.compressor.reset();
            }
        }
    }
}

impl Space<'_> {
    /// Drops what compression has learned from values, if no key is left. The operation must hold every shard.
    pub fn forget_values(&self) {
        if let Some(compression) = self.compression()
            && self.shards.iter().all(|(_, shard)| shard.occupied().all(|(_, db)| db.is_empty()))
        {
            compression.compressor.reset();
        }
    }

    /// The server's compression, if it is on.
    pub fn compression(&self) -> Option<&std::sync::Arc<Compression>> {
        Some(&self.shards.first()?.1.compression).filter(|compression| compression.is_on())
    }
}
