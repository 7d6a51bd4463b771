//! An operation's clock is never older than its keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed};

use engine::background::Sleeper;
use engine::id::ExecutorId;
use engine::lease::{Attempt, Lease, Taken};
use engine::{Clock, Engine};
use keyspace::{AccessClock, ShardId, ShardMap, UnixMillis};
use persistence::records::Accesses;

#[derive(Default)]
struct CountedClock {
    millis: AtomicI64,
    reads: AtomicUsize,
    /// What the next read returns instead, as if its thread had been preempted since then.
    stale: parking_lot::Mutex<Option<i64>>,
}

impl Clock for CountedClock {
    fn unix_micros(&self) -> i64 {
        self.reads.fetch_add(1, Relaxed);
        self.stale.lock().take().unwrap_or_else(|| self.millis.load(Relaxed)) * 1000
    }

    fn nanos(&self) -> u64 {
        0
    }
}

fn start() -> (Engine, Arc<CountedClock>) {
    let clock = Arc::new(CountedClock::default());
    (Engine::new(ShardMap::new(4), 1, 2, clock.clone()), clock)
}

fn take(lease: &mut Lease<'_>, shard: u16) {
    let mut attempt = Attempt::new(1);
    assert_eq!(lease.enter(&mut attempt), Taken::Yes);
    assert_eq!(lease.take(&[ShardId(shard)], &mut attempt), Taken::Yes);
}

#[test]
fn a_pipeline_follows_the_time_of_the_shards_that_it_locks_without_reading_the_clock() {
    for locks_ahead in [false, true] {
        let (engine, clock) = start();
        let [mut pipeline, mut other] = [0, 1].map(|id| Lease::new(&engine, ExecutorId(id), Sleeper::new()));
        pipeline.begin_run();
        take(&mut pipeline, 0);

        clock.millis.store(5, Relaxed);
        take(&mut other, 1);
        assert_eq!(other.now(), UnixMillis(5));
        other.release();

        let reads = clock.reads.load(Relaxed);
        if locks_ahead {
            assert!(pipeline.lock_ahead(ShardId(1), &mut Attempt::new(1)).is_some());
        } else {
            take(&mut pipeline, 1);
        }
        assert_eq!((pipeline.now(), clock.reads.load(Relaxed)), (UnixMillis(5), reads));
    }
}

#[test]
fn a_pipeline_follows_a_time_that_a_script_has_read() {
    let (engine, clock) = start();
    let mut pipeline = Lease::new(&engine, ExecutorId(0), Sleeper::new());
    pipeline.begin_run();
    take(&mut pipeline, 0);
    clock.millis.store(5, Relaxed);
    assert_eq!(engine.now_micros(), 5000);
    take(&mut pipeline, 1);
    assert_eq!(pipeline.now(), UnixMillis(5));
}

#[test]
fn only_the_system_clock_sets_the_time_back() {
    let (engine, clock) = start();
    clock.millis.store(9000, Relaxed);
    assert_eq!(engine.now(), UnixMillis(9000));
    *clock.stale.lock() = Some(2000);
    assert_eq!(engine.now(), UnixMillis(9000));
    clock.millis.store(2000, Relaxed);
    assert_eq!(engine.now(), UnixMillis(2000));
}

#[test]
fn a_key_that_is_read_after_a_snapshot_or_script_began_is_hot() {
    // The second start is just before both kinds of access word wrap.
    for start in [1_700_000_000_000, (60 << 24) * 1000 - 1] {
        for later_ms in [60_000, 3_600_000] {
            let clocks = |lfu| [start, start + later_ms].map(|now| AccessClock::at(UnixMillis(now), lfu, 10, 1));
            let [old, new] = clocks(false);
            assert_eq!(Accesses::told(old).meta(None, new.fresh()).idle, Some(0));
            assert_eq!(i64::from(new.idle_seconds(old.fresh())), later_ms / 1000);
            assert!(new.idle_seconds(new.idle_since(u64::MAX)) > 190 * 86_400);

            let [old, new] = clocks(true);
            assert_eq!(Accesses::told(old).meta(None, new.counted(200)).freq, Some(200));
            assert_eq!(old.frequency(old.touched(new.counted(200), u32::MAX)), 200);
            assert_eq!(i64::from(new.frequency(old.counted(200))), 200 - later_ms / 60_000);
        }
    }
}
