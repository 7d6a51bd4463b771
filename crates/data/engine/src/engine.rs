//! The engine of one server: shards, gate and time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicUsize, Ordering};

use command::context::Random;
use keyspace::compression::Compression;
use keyspace::{AccessClock, Counts, DbIndex, Ledger, Shard, ShardId, ShardMap, Tally, TrackedTotals, UnixMillis};
use structures::record::NameTable;
use structures::templates::{Packer, Templates};

use crate::gate::Gate;
use crate::hot::HotLock;
use crate::lag::ApplyLag;
use crate::shard::Shards;

/// Where time comes from. Implemented by the runtime and by the simulator.
pub trait Clock: Send + Sync {
    /// Microseconds since the Unix epoch.
    fn unix_micros(&self) -> i64;
    /// Milliseconds since the Unix epoch.
    fn unix_millis(&self) -> i64 {
        self.unix_micros() / 1000
    }
    /// Nanoseconds since some moment in the past; never goes back.
    fn nanos(&self) -> u64;
}

/// A step back of the clock by less than this is not followed: `now` stands still until the clock has caught up.
const SMALL_STEP_MS: i64 = 1000;

/// The latest time that any operation has read. It has a cache line of its own: every lock reads the milliseconds, and
/// every `TIME` writes the microseconds.
#[derive(Debug)]
#[repr(align(64))]
struct Latest(AtomicI64);

impl Latest {
    /// Reads the clock. The result is never earlier than one before, unless the clock was set back by `large` or more.
    #[inline]
    fn follow(&self, read: impl Fn() -> i64, large: i64) -> i64 {
        let mut clock = read();
        let last = self.0.load(Ordering::Relaxed);
        if last - clock >= large {
            // This thread may have been preempted since it read the clock.
            clock = read();
        }
        if clock == last {
            return last;
        }
        if clock > last {
            return self.0.fetch_max(clock, Ordering::Relaxed).max(clock);
        }
        if last - clock >= large {
            self.0.store(clock, Ordering::Relaxed);
            return clock;
        }
        last
    }
}

/// The data plane of one server.
pub struct Engine {
    /// Where operations register before they run.
    pub gate: Arc<Gate>,
    /// What a replica has stored and not yet applied.
    pub lag: Arc<ApplyLag>,
    /// The keyspace.
    pub shards: Arc<Shards<Shard>>,
    /// Makes threads take turns with the clients that share hot keys.
    pub hot: HotLock,
    /// Which shard a key is in.
    pub map: ShardMap,
    /// The memory that counts against `maxmemory`.
    pub ledger: Arc<Ledger>,
    /// The state of `value-compression`.
    pub compression: Arc<Compression>,
    /// The templates of packed keys.
    pub templates: Templates,
    clock: Arc<dyn Clock>,
    latest: Latest,
    latest_micros: Latest,
    /// How accesses are counted: whether by an LFU policy, its factor, its minutes of decay, whether by an LRM policy.
    access: (AtomicBool, AtomicU32, AtomicU32, AtomicBool),
    /// Whether somebody wants to know of every key that changes.
    tells_all: AtomicBool,
    counts: Vec<Arc<Counts>>,
    watched: Vec<Arc<AtomicUsize>>,
    tracked: Arc<TrackedTotals>,
}

impl Engine {
    /// An empty keyspace of the shards of `map` and `databases` databases, run by `executors` threads.
    pub fn new(map: ShardMap, databases: usize, executors: usize, clock: Arc<dyn Clock>) -> Self {
        let shards = map.shards();
        let mut counts = Vec::with_capacity(shards);
        let mut watched = Vec::with_capacity(shards);
        let tracked: Arc<TrackedTotals> = Arc::default();
        let ledger: Arc<Ledger> = Arc::default();
        let compression: Arc<Compression> = Arc::default();
        let names = NameTable::default();
        ledger.count_names(&names);
        let templates = Templates::default();
        let shards_of_keys = Shards::new(shards, |_| {
            let mut shard = Shard::new(databases, map);
            shard.watched.tracked.count_in(tracked.clone());
            shard.declare_in(&ledger);
            shard.keep_names_in(&names);
            shard.packer = Packer::new(&templates);
            shard.compression = compression.clone();
            counts.push(shard.counts());
            watched.push(shard.watched.count());
            shard
        });
        let gate = Arc::new(Gate::new(executors));
        Engine {
            lag: Arc::new(ApplyLag::new(gate.clone())),
            gate,
            shards: Arc::new(shards_of_keys),
            hot: HotLock::default(),
            counts,
            watched,
            tracked,
            ledger,
            compression,
            templates,
            tells_all: AtomicBool::new(false),
            map,
            latest: Latest(AtomicI64::new(clock.unix_millis())),
            latest_micros: Latest(AtomicI64::new(clock.unix_micros())),
            access: (AtomicBool::new(false), AtomicU32::new(10), AtomicU32::new(1), AtomicBool::new(false)),
            clock,
        }
    }

    /// Whether an operation waits for the global lock or for one of these shards.
    pub fn is_wanted(&self, mut shards: impl Iterator<Item = ShardId>) -> bool {
        self.gate.global_lock_wanted() || shards.any(|id| self.shards.waiting(id) != 0)
    }

    /// What a database holds, without a lock. `O(shards)`.
    pub fn count(&self, db: DbIndex) -> Tally {
        self.counts.iter().map(|shard| shard.of(db)).sum()
    }

    /// Whether a database has keys with an expiry, without a lock. `O(shards)`.
    pub fn has_expires(&self, db: DbIndex) -> bool {
        self.counts.iter().any(|shard| shard.has_expires(db))
    }

    /// How many keys a database has, without a lock. `O(shards)`.
    pub fn keys(&self, db: DbIndex) -> usize {
        self.counts.iter().map(|shard| shard.keys(db)).sum()
    }

    /// A shard, each as likely as it has keys of a database, without a lock. `O(shards)`.
    pub fn random_shard(&self, db: DbIndex, random: &mut Random) -> Option<ShardId> {
        let (place, mut seen) = (random.below(self.keys(db).max(1)), 0);
        let at = self.counts.iter().position(|shard| {
            seen += shard.keys(db);
            place < seen
        });
        at.map(|at| ShardId(at as u16))
    }

    /// What a database holds in one shard.
    pub fn count_in(&self, shard: ShardId, db: DbIndex) -> Tally {
        self.counts[shard.index()].of(db)
    }

    /// The databases that have keys, by number. `O(shards)`, however many databases there are.
    pub fn counts(&self) -> BTreeMap<DbIndex, Tally> {
        let mut sums: BTreeMap<DbIndex, Tally> = BTreeMap::new();
        for (db, tally) in self.counts.iter().flat_map(|shard| shard.all()) {
            *sums.entry(db).or_default() += tally;
        }
        sums
    }

    /// How many keys clients watch, without a lock.
    pub fn watched_keys(&self) -> usize {
        self.watched.iter().map(|shard| shard.load(Ordering::Relaxed)).sum()
    }

    /// Of how many keys clients keep copies, without a lock.
    pub fn tracked(&self) -> &TrackedTotals {
        &self.tracked
    }

    /// Has operations tell of every key that they change, or only of those that clients have read.
    pub fn tell_all(&self, on: bool) {
        self.tells_all.store(on, Ordering::SeqCst);
    }

    /// What was said last.
    #[inline]
    pub fn tells_all(&self) -> bool {
        self.tells_all.load(Ordering::Relaxed)
    }

    /// The databases of a shard in which something may expire, keys or fields of hashes.
    pub fn expiring(&self, shard: ShardId) -> impl Iterator<Item = (DbIndex, Tally)> {
        let all = self.counts[shard.index()].all();
        all.into_iter().filter(|(_, tally)| tally.expires > 0 || tally.timed > 0)
    }

    /// What a shard holds in all databases, without a lock.
    pub fn tally_of_shard(&self, shard: ShardId) -> Tally {
        self.counts[shard.index()].all().into_iter().map(|(_, tally)| tally).sum()
    }

    /// The time, one for all threads: it does not go back, unless the clock was set back by more than a second.
    pub fn now(&self) -> UnixMillis {
        UnixMillis(self.latest.follow(|| self.clock.unix_millis(), SMALL_STEP_MS))
    }

    /// The latest time that any thread has read. It reads no clock. After locking a shard, it is not before the time of
    /// any operation that had that shard.
    #[inline]
    pub fn latest(&self) -> UnixMillis {
        UnixMillis(self.latest.0.load(Ordering::Relaxed))
    }

    /// The time in microseconds, for those who are told it. Operations have milliseconds: a number that all threads keep changing
    /// would cost each of them a cache miss an operation.
    pub fn now_micros(&self) -> i64 {
        let micros = self.latest_micros.follow(|| self.clock.unix_micros(), SMALL_STEP_MS * 1000);
        // A script may store this time in a key.
        if micros / 1000 > self.latest().0 {
            self.latest.0.fetch_max(micros / 1000, Ordering::Relaxed);
        }
        micros
    }

    /// The latest time that [`Engine::now_micros`] has returned. It reads no clock.
    #[inline]
    pub fn latest_micros(&self) -> i64 {
        self.latest_micros.0.load(Ordering::Relaxed)
    }

    /// How accesses are counted from now on: under an LFU, an LRM or an LRU policy, with `lfu-log-factor` and `lfu-decay-time`.
    pub fn count_accesses(&self, lfu: bool, lrm: bool, log_factor: u32, decay_minutes: u32) {
        self.access.0.store(lfu, Ordering::Relaxed);
        self.access.1.store(log_factor, Ordering::Relaxed);
        self.access.2.store(decay_minutes, Ordering::Relaxed);
        self.access.3.store(lrm, Ordering::Relaxed);
    }

    /// How an operation that runs at `now` counts accesses.
    #[inline]
    pub fn access_clock(&self, now: UnixMillis) -> AccessClock {
        let (lfu, log_factor, decay_minutes, lrm) = &self.access;
        let clock = AccessClock::at(
            now,
            lfu.load(Ordering::Relaxed),
            log_factor.load(Ordering::Relaxed),
            decay_minutes.load(Ordering::Relaxed),
        );
        AccessClock { lrm: lrm.load(Ordering::Relaxed), ..clock }
    }

    /// The clock, for other threads.
    pub fn shared_clock(&self) -> Arc<dyn Clock> {
        self.clock.clone()
    }

    /// The clock itself, for measuring durations.
    pub fn clock(&self) -> &dyn Clock {
        &*self.clock
    }
}
