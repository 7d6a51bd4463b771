//! Makes room by compressing values, which comes before evicting keys or refusing writes.

use std::sync::atomic::Ordering::Relaxed;

use engine::id::ShardId;
use keyspace::compression::Mode;

use super::Attempt;
use crate::run::Executor;
use crate::server::counted_memory::level;

/// A time slice ends after this long, or after this many steps.
const SLICE_NANOS: u64 = 500_000;
const SLICE_STEPS: usize = 256;

/// Short values shrink only with a dictionary. Writes wait this long at most for the first one.
const TRAINING_TIMEOUT_NANOS: u64 = 1_000_000_000;

impl Executor<'_> {
    /// Compresses for one time slice. Returns `None` if at most `target` bytes count, and otherwise why it has stopped.
    pub(super) fn compress(&mut self, target: u64, limit: u64) -> Option<Attempt> {
        let server = self.server;
        let (engine, compression) = (&server.engine, &server.engine.compression);
        if compression.mode() == Mode::Off {
            return Some(Attempt::Nothing);
        }
        compression.set_memory(limit, limit);
        if !compression.has_credit() {
            return Some(self.without_credit());
        }
        let (end, shards) = (engine.clock().nanos() + SLICE_NANOS, engine.map.shards());
        let (mut at, mut stopped) = (self.random.below(shards), Attempt::Busy);
        for _ in 0..SLICE_STEPS {
            server.train_dictionary(false);
            let id = ShardId(at as u16);
            let shard = if self.lease.try_take(id) { self.lease.shard_mut(id) } else { None };
            if shard.is_some() {
                stopped = Attempt::Gone;
            }
            if !shard.is_some_and(|shard| shard.compress_some()) {
                at = (at + 1) % shards;
            } else if level(server, target) <= target {
                return None;
            }
            if !compression.has_credit() {
                return Some(self.without_credit());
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
        if is_recent && compression.compressor.is_starting() || compression.has_credit() {
            Attempt::Busy
        } else {
            Attempt::Nothing
        }
    }
}
