//! Background compression: when it runs, and for how long. `data/keyspace/src/compression` does the work in each shard.
//!
//! The control thread makes *passes* through all shards, in short slices. Pauses are proportional to the time that the slices
//! take by the clock, so they also grow when the process is throttled. After `value-compression no`, passes decompress values
//! while memory is plentiful, and end when none is left.

use engine::background::Background;
use engine::id::ShardId;
use keyspace::Shard;
use keyspace::compression::{Batch, Cursor, Goal, Mode};
use node::server::Server;

/// A slice ends after this long, or after this many steps.
const SLICE_NANOS: u64 = 1_000_000;
const SLICE_STEPS: usize = 256;

/// The percentage of one CPU for steps that have work to do, and for those that only search.
const WORK_PERCENT: u64 = 10;
const SEARCH_PERCENT: u64 = 1;

/// The pause between passes, and the longest one between slices.
const PAUSE_NANOS: u64 = 3_000_000_000;

/// Reads are counted for at least this long before a value loses its cached copy.
const READ_PERIOD_NANOS: u64 = 20_000_000_000;

/// How often a slice retries busy shards before it ends.
const RETRIES: u32 = 4;

/// The state of background compression, owned by the control thread.
pub struct CompressionCron<'s> {
    server: &'s Server,
    background: Background<'s, Shard>,
    next_slice: Option<u64>,
    /// The dictionary's generation when the last pass ended.
    generation: u64,
    /// When the current period of counting reads began.
    period_start: u64,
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
    ends_period: bool,
}

impl<'s> CompressionCron<'s> {
    /// `me` is an executor of the calling thread.
    pub fn new(server: &'s Server, me: usize) -> Self {
        let background = server.handle().background(me);
        CompressionCron { server, background, next_slice: None, generation: 0, period_start: 0, pass: Pass::default() }
    }

    /// When [`CompressionCron::run_slice`] is due, in milliseconds of the monotonic clock.
    pub fn next_slice_ms(&self) -> Option<u64> {
        self.next_slice.map(|nanos| nanos / 1_000_000 + 1)
    }

    /// Follows the server's memory use, and starts or stops the passes.
    pub fn tick(&mut self) {
        let server = self.server;
        let compression = &server.engine.compression;
        let totals = &compression.compressor.totals;
        if compression.mode() == Mode::Off && totals.values.get() == 0 {
            (self.next_slice, self.pass) = (None, Pass::default());
            return;
        }
        let (used, limit) = server.compression_memory();
        compression.set_memory(used, limit);
        // Plain copies are working memory, so only a little of them may lie beyond the limit.
        let room = limit.saturating_sub(used) / 4 + limit / 100;
        totals.cache.set_limit(room.min(totals.saved_bytes.get() / 10));
        totals.parts_cache.set_limit(room);
        if compression.mode() == Mode::Loading {
            self.next_slice = None;
            return;
        }
        server.train_dictionary(false);
        if self.next_slice.is_none() || totals.is_overfull() {
            self.next_slice = Some(0);
        }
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
                self.end_pass(now);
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
        let (goal, compressor) = (self.goal(), &self.server.engine.compression.compressor);
        if compressor.is_starting() {
            return None;
        }
        let pass = &mut self.pass;
        let mut shard = self.background.try_lock(ShardId(pass.shard as u16), retries)?;
        if !pass.batch.is_empty() {
            shard.apply(&mut pass.batch);
            return Some(WORK_PERCENT);
        }
        let next = shard.collect(pass.cursor, goal, pass.ends_period, &mut pass.batch);
        drop(shard);
        (pass.shard, pass.cursor) = (pass.shard + usize::from(next.is_none()), next.unwrap_or_default());
        pass.batch.compress(compressor);
        self.server.train_dictionary(false);
        let has_work = !pass.batch.is_empty() || matches!(goal, Goal::Expand) || compressor.totals.is_overfull();
        Some(if has_work { WORK_PERCENT } else { SEARCH_PERCENT })
    }

    fn goal(&self) -> Goal {
        let (engine, compression) = (&self.server.engine, &self.server.engine.compression);
        if compression.mode() == Mode::Off {
            let (used, limit) = self.server.compression_memory();
            return if used < limit / 4 * 3 { Goal::Expand } else { Goal::Keep };
        }
        // The first dictionary is trained early, so that it is ready when memory gets short.
        let can_wait = !compression.is_near_limit() && compression.compressor.is_trained();
        let now = engine.now();
        Goal::Compress { idle_at: can_wait.then(|| (now, engine.access_clock(now))), retries: self.pass.retries }
    }

    fn end_pass(&mut self, now: u64) {
        let compression = &self.server.engine.compression;
        let ends_period = now - self.period_start >= READ_PERIOD_NANOS;
        if ends_period {
            self.period_start = now;
            compression.compressor.totals.cache.adapt();
            compression.compressor.totals.parts_cache.adapt();
        }
        compression.forget_writes();
        // A site flushes key by key.
        if compression.compressor.totals.values.get() == 0 && self.server.engine.counts().is_empty() {
            compression.compressor.reset();
        }
        self.server.train_dictionary(true);
        let former = self.generation;
        if compression.compressor.is_trained() {
            self.generation = compression.compressor.generation();
        }
        self.pass = Pass { retries: self.generation != former, ends_period, ..Pass::default() };
    }
}
