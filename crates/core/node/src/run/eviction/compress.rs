//! Makes room by compressing values, which comes before evicting keys or refusing writes.

use std::sync::atomic::Ordering::Relaxed;

use engine::lease::Taken;
use keyspace::compression::Step;

use super::Attempt;
use crate::run::{Executor, OwnTask};
use crate::server::counted_memory::level;

/// A time slice ends after this long, or after this many steps.
const SLICE_NANOS: u64 = 500_000;
const SLICE_STEPS: usize = 1024;

/// A batch of a log waits for this many slices at most, and one more for so many of its bytes. So a replica keeps applying after
/// its limit was lowered.
const LOG_SLICES: usize = 40;
const BYTES_PER_SLICE: usize = 2048;

/// Short values shrink only with a dictionary. Writes wait this long at most for the first one.
const TRAINING_TIMEOUT_NANOS: u64 = 1_000_000_000;

impl Executor<'_> {
    /// `maxmemory`, or the limit that compression sets itself without one. 0 means none.
    pub(super) fn limit_to_keep(&self, maxmemory: u64) -> u64 {
        let compression = &self.server.engine.compression;
        if compression.is_on() { compression.limit() } else { maxmemory }
    }

    /// Keeps the data within the limit after `bytes` of a log were applied, which are never refused and evict nothing. The lease
    /// loses its shards, unless it holds the global lock.
    #[inline]
    pub fn compress_applied(&mut self, bytes: usize) {
        let compression = &self.server.engine.compression;
        if compression.is_on() && level(self.server, compression.limit()) > compression.limit() {
            compression.sweep.grant(bytes as u64);
            self.compress_slices(compression.limit(), LOG_SLICES + bytes / BYTES_PER_SLICE);
        }
    }

    #[cold]
    fn compress_slices(&mut self, limit: u64, slices: usize) {
        let (is_global, mut attempt) = (self.lease.global().is_some(), self.new_attempt(OwnTask::InPassing));
        for _ in 0..slices {
            let has_entered = is_global || self.lease.enter(&mut attempt) == Taken::Yes;
            let goes_on = has_entered && self.compress(limit) == Some(Attempt::Gone);
            if !is_global {
                self.lease.release();
            }
            if !goes_on {
                break;
            }
        }
    }

    /// Compresses for one time slice. Returns `None` if at most `target` bytes count, and otherwise why it has stopped.
    pub(super) fn compress(&mut self, target: u64) -> Option<Attempt> {
        let server = self.server;
        let (engine, compression) = (&server.engine, &server.engine.compression);
        if !compression.is_on() {
            return Some(Attempt::Nothing);
        }
        let (end, mut stopped) = (engine.clock().nanos() + SLICE_NANOS, Attempt::Busy);
        let is_loading = self.control().loading;
        for _ in 0..SLICE_STEPS {
            let step = compression.make_room(server.host.defrag_heap(), engine.map.shards(), &mut |id, f| {
                if self.lease.try_take(id) {
                    self.lease.shard_mut(id).into_iter().for_each(f);
                }
            });
            match step {
                Step::Finished => return Some(self.without_credit()),
                Step::Busy => {}
                Step::Worked if level(server, target) <= target => return None,
                Step::Worked => stopped = Attempt::Gone,
            }
            if is_loading {
                compression.train_now()
            } else {
                server.train_dictionary(false)
            }
            if engine.clock().nanos() >= end {
                break;
            }
        }
        Some(stopped)
    }

    fn without_credit(&self) -> Attempt {
        let (engine, compression) = (&self.server.engine, &self.server.engine.compression);
        let is_recent = engine.clock().nanos() < compression.training_start.load(Relaxed) + TRAINING_TIMEOUT_NANOS;
        // A training that has just ended has renewed the credit.
        if is_recent && (compression.compressor.is_starting() || compression.sweep.has_credit()) {
            Attempt::Busy
        } else {
            Attempt::Nothing
        }
    }
}
