//! Active defragmentation: when it runs, and for how long. `data/keyspace/src/defrag.rs` does the work in each shard.
//!
//! The control thread measures fragmentation once a second. Above both thresholds it starts a *pass* through all shards, which
//! runs to its end unless `activedefrag` is turned off. A pass runs in slices of `active-defrag-cycle-us`, spaced so that they
//! take the configured share of one CPU. A slice holds one shard at a time, and releases it as soon as a client waits for it.

use config::Config;
use engine::background::Background;
use engine::id::ShardId;
use keyspace::{DefragCounts, DefragCursor, Heap, Shard};
use node::server::Server;
use stats::add;

const MEASURE_NANOS: u64 = 1_000_000_000;

/// The shortest pause after a pass that did not help: the fragmentation is then outside the keyspace, or in shared memory.
const BACKOFF_NANOS: u64 = 10_000_000_000;

/// Timers count milliseconds, so slices start late. They make up for this much of the delay.
const CATCH_UP_NANOS: u64 = 2_000_000;

/// How often a slice retries busy shards before it ends.
const RETRIES: u32 = 4;

/// The state of active defragmentation, owned by the control thread.
pub struct Defragmenter<'s> {
    server: &'s Server,
    me: usize,
    background: Background<'s, Shard>,
    next_measurement: u64,
    pass: Option<Pass>,
    pause: Pause,
}

/// The wait after a pass that did not help.
#[derive(Default)]
struct Pause {
    until: u64,
    /// The fragmented bytes that the pass has left.
    left: u64,
}

impl Pause {
    /// New fragmentation ends it early.
    fn holds(&self, now: u64, fragmented: u64) -> bool {
        now < self.until && fragmented <= self.left + self.left / 10
    }
}

#[derive(Default)]
struct Pass {
    shard: usize,
    cursor: DefragCursor,
    /// The CPU percentage.
    effort: u64,
    /// The fragmented bytes at its start.
    found: u64,
    /// The time spent in its slices.
    work_nanos: u64,
    began: u64,
    /// Up to when its duration has been added to the statistics.
    counted: u64,
    next_slice: u64,
}

/// The CPU percentage for this much fragmentation; `None` below the thresholds.
fn effort(config: &Config, fragmented: u64, used: u64) -> Option<u64> {
    let config = &config.memory;
    let percent = fragmented.saturating_mul(100) / used.max(1);
    let [lower, upper] = [config.active_defrag_threshold_lower, config.active_defrag_threshold_upper].map(u64::from);
    if percent < lower || fragmented < config.active_defrag_ignore_bytes {
        return None;
    }
    let most = u64::from(config.active_defrag_cycle_max);
    let least = u64::from(config.active_defrag_cycle_min).min(most);
    Some(if percent >= upper { most } else { least + (most - least) * (percent - lower) / (upper - lower) })
}

impl<'s> Defragmenter<'s> {
    /// `me` is an executor of the calling thread.
    pub fn new(server: &'s Server, me: usize) -> Self {
        let background = server.handle().background(me);
        Defragmenter { server, me, background, next_measurement: 0, pass: None, pause: Pause::default() }
    }

    /// When [`Defragmenter::run_slice`] is due, on the monotonic clock.
    pub fn next_slice_nanos(&self) -> Option<u64> {
        self.pass.as_ref().map(|pass| pass.next_slice)
    }

    /// Starts a pass if one is needed, and adjusts the effort of a running one.
    pub fn tick(&mut self) {
        let server = self.server;
        let control = server.control.load();
        let config = &control.config;
        let Some(heap) = server.host.defrag_heap().filter(|_| config.memory.activedefrag && !control.loading) else {
            return self.stop(Pause::default());
        };
        let now = server.engine.clock().nanos();
        if now >= self.next_measurement {
            self.next_measurement = now + MEASURE_NANOS;
            let (fragmented, used) = (heap.fragmented_bytes(), server.host.used_memory() as u64);
            if let Some(effort) = effort(config, fragmented, used)
                && (self.pass.is_some() || !self.pause.holds(now, fragmented))
            {
                let new = || Pass { found: fragmented, began: now, counted: now, next_slice: now, ..Pass::default() };
                let pass = self.pass.get_or_insert_with(new);
                // A pass does not slow down as it succeeds.
                pass.effort = pass.effort.max(effort);
            }
        }
        if let Some(pass) = &mut self.pass {
            pass.effort = pass.effort.min(config.memory.active_defrag_cycle_max.into());
            server.stats.defrag_effort.set(pass.effort);
        }
    }

    /// Runs one slice of the current pass.
    pub fn run_slice(&mut self) {
        let server = self.server;
        let (Some(pass), Some(heap)) = (&mut self.pass, server.host.defrag_heap()) else { return };
        let began = server.engine.clock().nanos();
        let counts = pass.advance(server, heap, &mut self.background, began);
        let now = server.engine.clock().nanos();
        pass.work_nanos += now - began;
        pass.next_slice = pass.next_slice.max(began.saturating_sub(CATCH_UP_NANOS)) + (now - began) * 100 / pass.effort;

        let counters = &server.stats.counters[self.me];
        add(&counters.defrag_hits, counts.hits);
        add(&counters.defrag_misses, counts.misses);
        add(&counters.defrag_key_hits, counts.key_hits);
        add(&counters.defrag_key_misses, counts.key_misses);
        add(&counters.defrag_nanos, now - std::mem::replace(&mut pass.counted, now));
        server.stats.defrag_pass_nanos.set(now - pass.began);
        server.stats.latency.note("active-defrag-cycle", now - began, server.engine.now());
        if pass.shard == server.engine.shards.count() {
            let left = heap.fragmented_bytes();
            let until = now + pass.pause_nanos(left);
            self.stop(Pause { until, left });
        }
    }

    fn stop(&mut self, pause: Pause) {
        (self.pass, self.pause, self.next_measurement) = (None, pause, 0);
        self.server.stats.defrag_effort.set(0);
        self.server.stats.defrag_pass_nanos.set(0);
    }
}

impl Pass {
    /// The pause after this pass, which has left `fragmented` bytes. Passes that change them by under 2% take at most 1% of a CPU.
    fn pause_nanos(&self, fragmented: u64) -> u64 {
        if self.found.abs_diff(fragmented) > self.found / 50 { 0 } else { BACKOFF_NANOS.max(100 * self.work_nanos) }
    }

    /// Does steps until the slice is over, a client waits for the shard, or the pass is complete.
    fn advance(
        &mut self,
        server: &Server,
        heap: &dyn Heap,
        background: &mut Background<'_, Shard>,
        began: u64,
    ) -> DefragCounts {
        let control = server.control.load();
        let config = &control.config.memory;
        let end = began + u64::from(config.active_defrag_cycle_us) * 1000;
        let (mut counts, mut retries) = (DefragCounts::default(), RETRIES);
        while self.shard < server.engine.shards.count()
            && let Some(mut shard) = background.try_lock(ShardId(self.shard as u16), &mut retries)
        {
            loop {
                shard.defrag(heap, &mut self.cursor, config.active_defrag_max_scan_fields, &mut counts);
                let is_done = self.cursor.is_done();
                if is_done {
                    (self.shard, self.cursor) = (self.shard + 1, DefragCursor::default());
                }
                if shard.contended() || server.engine.clock().nanos() >= end {
                    return counts;
                }
                if is_done {
                    break;
                }
            }
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_effort_rises_between_the_thresholds() {
        const MB: u64 = 1 << 20;
        let mut config = Config::default();
        assert_eq!(effort(&config, 99 * MB, 10 * MB), None, "below the bytes");
        assert_eq!(effort(&config, 199 * MB, 2000 * MB), None, "below the percentage");
        assert_eq!(effort(&config, 200 * MB, 2000 * MB), Some(1));
        assert_eq!(effort(&config, 1100 * MB, 2000 * MB), Some(13));
        assert_eq!(effort(&config, 9000 * MB, 2000 * MB), Some(25));
        config.memory.active_defrag_threshold_upper = 5;
        config.memory.active_defrag_cycle_min = 50;
        assert_eq!(effort(&config, 200 * MB, 2000 * MB), Some(25), "limits in the wrong order");
    }

    #[test]
    fn passes_that_do_not_help_are_rare() {
        const SECOND: u64 = 1_000_000_000;
        let pass = |work_nanos| Pass { found: 1000, work_nanos, ..Pass::default() };
        assert_eq!(pass(3 * SECOND).pause_nanos(900), 0, "it helped");
        assert_eq!(pass(3 * SECOND).pause_nanos(1100), 0, "keys were deleted meanwhile");
        assert_eq!(pass(3 * SECOND).pause_nanos(990), 300 * SECOND);
        assert_eq!(pass(1).pause_nanos(1000), 10 * SECOND);
    }

    #[test]
    fn new_fragmentation_ends_a_pause() {
        let pause = Pause { until: 50, left: 1000 };
        assert_eq!([pause.holds(49, 1100), pause.holds(49, 1101), pause.holds(50, 1000)], [true, false, false]);
    }
}
