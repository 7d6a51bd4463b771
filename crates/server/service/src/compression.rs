//! Background compression: when it runs, and for how long. `data/keyspace/src/compression` does the work in each shard.
//!
//! The control thread makes *passes* through all shards, in short slices. Pauses are proportional to the time that the slices
//! take by the clock, so they also grow when the process is throttled. After `value-compression no`, passes decompress values
//! while memory is plentiful, and end when none is left.

use config::directives::memory::MaxmemoryPolicy;
use engine::background::Background;
use engine::id::ShardId;
use keyspace::Shard;
use keyspace::compression::{Batch, Cursor, Goal, Step};
use node::server::Server;

/// A slice ends after this long, or after this many steps.
const SLICE_NANOS: u64 = 1_000_000;
const SLICE_STEPS: usize = 256;

/// The percentage of one CPU for steps that have work to do, and for those that only search.
const WORK_PERCENT: u64 = 10;
const SEARCH_PERCENT: u64 = 1;

/// The pause between passes, and the longest one between slices.
const PAUSE_NANOS: u64 = 3_000_000_000;

/// Values are decompressed below these percentages of the limit: hot ones, and all after `value-compression no`.
const HOT_PERCENT: u64 = 87;
const EXPAND_PERCENT: u64 = 75;

/// A cache counts as write-only with fewer than one read for this many evictions.
const EVICTIONS_PER_READ: u64 = 8;

/// How often a slice retries busy shards before it ends.
const RETRIES: u32 = 4;

/// The state of background compression, owned by the control thread.
pub struct CompressionCron<'s> {
    server: &'s Server,
    background: Background<'s, Shard>,
    next_slice: Option<u64>,
    /// The dictionary's generation when the last pass ended.
    generation: u64,
    turnover: Turnover,
    pass: Pass,
}

#[derive(Default)]
struct Pass {
    shard: usize,
    cursor: Cursor,
    /// Results that wait for the lock of `shard`.
    batch: Batch,
    /// It is the first pass with a new dictionary.
    retries: bool,
}

/// Detects a cache whose keys are all evicted without being read. To hold more of them would cost several times the CPU of each
/// write, and save no miss.
#[derive(Default)]
struct Turnover {
    evictions: u64,
    reads: u64,
    /// The keys that were evicted, less those that reads make up for.
    unread: u64,
}

impl Turnover {
    /// Takes the server's counters at a tick.
    fn is_write_only(&mut self, evictions: u64, reads: u64, keys: impl FnOnce() -> u64) -> bool {
        let evicted = evictions.saturating_sub(std::mem::replace(&mut self.evictions, evictions));
        let read = reads.saturating_sub(std::mem::replace(&mut self.reads, reads));
        self.unread = (self.unread + evicted).saturating_sub(read * EVICTIONS_PER_READ);
        let keys = if self.unread == 0 { 0 } else { keys() };
        self.unread = self.unread.min(2 * keys);
        self.unread > keys
    }
}

impl<'s> CompressionCron<'s> {
    /// `me` is an executor of the calling thread.
    pub fn new(server: &'s Server, me: usize) -> Self {
        let background = server.handle().background(me);
        let (turnover, pass) = Default::default();
        CompressionCron { server, background, next_slice: None, generation: 0, turnover, pass }
    }

    /// When [`CompressionCron::run_slice`] is due, in milliseconds of the monotonic clock.
    pub fn next_slice_ms(&self) -> Option<u64> {
        self.next_slice.map(|nanos| nanos / 1_000_000 + 1)
    }

    /// Starts or stops the passes, and decides whether sweeps are worth their cost.
    pub fn tick(&mut self) {
        let server = self.server;
        let (compression, stats) = (&server.engine.compression, &server.stats);
        if !compression.is_on() && compression.compressor.totals.values.get() == 0 {
            (self.next_slice, self.pass) = (None, Pass::default());
            return;
        }
        let (evictions, reads) = (stats.sum(|it| &it.evicted), stats.sum(|it| &it.hits) + stats.sum(|it| &it.misses));
        let keys = || server.engine.counts().values().map(|tally| tally.keys as u64).sum();
        let control = server.control.load();
        let is_write_only = self.turnover.is_write_only(evictions, reads, keys);
        let is_cache = control.config.memory.maxmemory_policy != MaxmemoryPolicy::Noeviction;
        compression.sweep.set_paused(is_write_only && is_cache && !control.is_replica() && !control.loading);
        compression.sweep.tick();
        if control.loading {
            self.next_slice = None;
            return;
        }
        server.train_dictionary(false);
        self.next_slice.get_or_insert(0);
    }

    /// Runs one slice of the current pass.
    pub fn run_slice(&mut self) {
        let engine = &self.server.engine;
        let (began, mut retries) = (engine.clock().nanos(), RETRIES);
        let (mut now, mut period) = (began, 0);
        for _ in 0..SLICE_STEPS {
            let Some(percent) = self.step(&mut retries) else { break };
            let before = std::mem::replace(&mut now, engine.clock().nanos());
            period += (now - before) * 100 / percent;
            if self.pass.shard == engine.shards.count() {
                self.end_pass();
                period = PAUSE_NANOS;
                break;
            }
            if now - began >= SLICE_NANOS {
                break;
            }
        }
        self.next_slice = Some(began + period.clamp(10 * SLICE_NANOS, PAUSE_NANOS));
    }

    /// Returns the CPU percentage that the step deserves, or `None` if it must wait.
    fn step(&mut self, retries: &mut u32) -> Option<u64> {
        let (goal, compression) = (self.goal(), &self.server.engine.compression);
        let compressor = &compression.compressor;
        if compressor.is_starting() {
            return None;
        }
        let compaction = compression.compact(self.server.host.defrag_heap(), &mut |id, f| {
            if let Some(mut shard) = self.background.try_lock(id, retries) {
                f(&mut shard);
            }
        });
        match compaction {
            Step::Worked => return Some(WORK_PERCENT),
            Step::Busy => return None,
            Step::Finished => {}
        }
        let pass = &mut self.pass;
        let mut shard = self.background.try_lock(ShardId(pass.shard as u16), retries)?;
        if !pass.batch.is_empty() {
            shard.apply(&mut pass.batch);
            return Some(WORK_PERCENT);
        }
        let next = shard.collect(pass.cursor, goal, &mut pass.batch);
        drop(shard);
        (pass.shard, pass.cursor) = (pass.shard + usize::from(next.is_none()), next.unwrap_or_default());
        pass.batch.compress(compressor);
        self.server.train_dictionary(false);
        let has_work = !pass.batch.is_empty() || matches!(goal, Goal::Expand);
        Some(if has_work { WORK_PERCENT } else { SEARCH_PERCENT })
    }

    fn goal(&self) -> Goal {
        let (engine, compression) = (&self.server.engine, &self.server.engine.compression);
        if !compression.is_on() {
            return if self.server.is_below_compression_limit(EXPAND_PERCENT) { Goal::Expand } else { Goal::Keep };
        }
        let now = engine.now();
        Goal::Compress {
            // The first dictionary is trained early, so that it is ready when memory gets short.
            idle_at: compression.compressor.is_trained().then(|| (now, engine.access_clock(now))),
            retries: self.pass.retries,
            has_room: self.server.is_below_compression_limit(HOT_PERCENT),
        }
    }

    fn end_pass(&mut self) {
        let compression = &self.server.engine.compression;
        // A site flushes key by key.
        if compression.compressor.totals.values.get() == 0 && self.server.engine.counts().is_empty() {
            compression.compressor.reset();
        }
        self.server.train_dictionary(true);
        let former = self.generation;
        if compression.compressor.is_trained() {
            self.generation = compression.compressor.generation();
        }
        self.pass = Pass { retries: self.generation != former, ..Pass::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cache_is_write_only_while_all_its_keys_are_evicted_unread() {
        let (mut turnover, mut evictions, mut reads) = (Turnover::default(), 0, 0);
        let mut tick = |(evicted, read)| {
            (evictions, reads) = (evictions + evicted, reads + read);
            turnover.is_write_only(evictions, reads, || 1000)
        };
        assert_eq!([(600, 1), (600, 1), (9000, 0), (600, 600)].map(&mut tick), [false, true, true, false]);
        assert_eq!([(9000, 0), (0, 0), (0, 200)].map(&mut tick), [true, true, false], "only reads end it");
        assert!((0..100).all(|_| !tick((600, 100))), "one read for six evictions is use");
    }
}
