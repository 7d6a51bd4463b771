//! The active expiry cycle.
//!
//! Every segment of a table knows a lower bound of its earliest expiry, so the cycle visits only segments in which
//! something is due, and never samples: a key is deleted at most one cycle after its time, whatever share of the keys
//! expires. It goes shard by shard and deletes a bounded number of keys per lock hold. Keys that a long script has locked
//! are skipped, and stay due.
//!
//! The cycle runs on the control thread, which never queues for a shard. A shard that it cannot get is marked in [`Missed`](crate::missed_expiry::Missed):
//! scripts that run back to back leave it free only for microseconds. The I/O threads then sweep the marked shards between two
//! iterations of their event loops, for at most a quarter of their time ([`Sweep::catch_up`]).
//!
//! Hash fields and set members expire in the same way: the keyspace knows the keys that have elements with a TTL, and when the first
//! of each is due.

pub mod ttl_sampling;

use command::context::{Env, Random};
use engine::background::Background;
use engine::lease::{Attempt, Taken};
use engine::operation::{Call, Operation, Scratch};
use keyspace::shadow::DueScan;
use keyspace::{DbIndex, Key, OnExpired, Shard, ShardId, Space};
use resp::args::OwnedArgs;
use resp::reply::{Proto, Reply};
use smallvec::SmallVec;

use crate::run::Executor;
use crate::run::effects::hooks::NodeHooks;
use crate::server::Server;
use stats::Counters;

/// Buckets looked at in one lock hold: a fraction of a millisecond even if all of their keys are due.
const PER_HOLD: usize = 16;

/// Elements of one key that are removed in one lock hold, and so by one `HDEL` or `SREM`.
const FIELDS_PER_HOLD: usize = 512;

/// How often a cycle comes back to shards that are taken, all together, with 50 µs in between.
const NAPS: u32 = 100;

/// The shortest and the longest time slice for missed shards, in nanoseconds.
const SHORTEST_SLICE: u64 = 1_000_000;
const LONGEST_SLICE: u64 = 25_000_000;

/// How many keys of a replica's own clients are looked at in one cycle.
const MOST_OWN: usize = 64;

/// What a step looks for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
enum What {
    #[default]
    Keys,
    Fields,
}

/// Where a pass over the keyspace continues.
#[derive(Clone, Copy, Default)]
struct Position {
    shard: usize,
    table: (u16, What),
    cursor: u64,
}

/// Runs a function on a shard if that can be locked, and returns its result.
type Lock<'l> = &'l mut dyn FnMut(ShardId, &mut dyn FnMut(&mut Shard) -> bool) -> Option<bool>;

/// A pass over the keyspace that deletes what is due, in time slices.
pub struct Sweep {
    at: Position,
    scratch: Scratch,
    random: Random,
    /// When the last slice for missed shards ended, in nanoseconds; `None` once no shard is marked.
    caught_up_at: Option<u64>,
}

impl Default for Sweep {
    fn default() -> Self {
        // Deleting a key draws no number that a client could see.
        Sweep { at: Position::default(), scratch: Scratch::default(), random: Random::new(1), caught_up_at: None }
    }
}

impl Sweep {
    /// Whether [`Sweep::catch_up`] has shards to sweep, or has not seen yet that none is left.
    #[inline]
    pub(crate) fn is_behind(&self, server: &Server) -> bool {
        self.caught_up_at.is_some() || !server.missed_expiry.is_empty()
    }

    /// Sweeps the missed shards for one time slice, if there are any. The executor holds no lock. If the barrier is closed,
    /// `attempt` stays queued there: the caller drops it, or calls again when it is woken.
    pub fn catch_up(&mut self, executor: &mut Executor<'_>, attempt: &mut Attempt) {
        let (server, counters, lease) = (executor.server, executor.counters, &mut executor.lease);
        if server.missed_expiry.is_empty() {
            self.caught_up_at = None;
            return attempt.reset();
        }
        let clock = server.engine.clock();
        let budget = self.caught_up_at.map_or(SHORTEST_SLICE, |at| clock.nanos().saturating_sub(at) / 3);
        if budget < SHORTEST_SLICE {
            return attempt.reset();
        }
        if lease.enter(attempt) != Taken::Yes {
            return;
        }
        self.run(server, counters, budget.min(LONGEST_SLICE), true, &mut |id, step| {
            let more = if lease.try_take(id) { lease.shard_mut(id).map(step) } else { None };
            lease.drop_shards();
            more
        });
        lease.release();
        self.caught_up_at = Some(clock.nanos());
    }

    /// Continues the pass until it ends or about `budget_nanos` are spent.
    fn run(&mut self, server: &Server, counters: &Counters, budget_nanos: u64, only_missed: bool, lock: Lock<'_>) {
        let (clock, missed) = (server.engine.clock(), &server.missed_expiry);
        let is_on = server.life.switches.active_expire.is_on();
        let began = clock.nanos();
        while self.at.shard < server.engine.map.shards() {
            let id = ShardId(self.at.shard as u16);
            if !only_missed || missed.has(id.index()) {
                // Nearly every table is empty, and a lock for each of them would keep an idle server awake.
                let tables = server.engine.expiring(id).filter(|_| is_on).flat_map(|(db, tally)| {
                    [
                        (tally.expires > 0).then_some((db.0, What::Keys)),
                        (tally.timed > 0).then_some((db.0, What::Fields)),
                    ]
                });
                let mut is_missed = false;
                for table in tables.flatten() {
                    if table < self.at.table {
                        continue;
                    }
                    if table > self.at.table {
                        (self.at.table, self.at.cursor) = (table, 0);
                    }
                    loop {
                        let more = lock(id, &mut |shard| self.step(server, counters, shard));
                        is_missed |= more.is_none();
                        if more != Some(true) {
                            break;
                        }
                        if clock.nanos() - began > budget_nanos {
                            return;
                        }
                    }
                }
                missed.set(id.index(), is_missed);
            }
            self.at = Position { shard: id.index() + 1, ..Position::default() };
        }
        self.at = Position::default();
    }

    /// One lock hold. Returns whether more may be due in the same table.
    fn step(&mut self, server: &Server, counters: &Counters, shard: &mut Shard) -> bool {
        // The control value cannot change while the shard is held.
        let control = server.control.load();
        let is_held = control.keeps_still() || control.holds_expiry || control.loading;
        if control.is_replica() || control.config.replication.is_importing() || is_held {
            return false;
        }
        let Position { table: (db, what), cursor, .. } = self.at;
        let (id, db, now) = (ShardId(self.at.shard as u16), DbIndex(db), server.engine.now());
        let mut due = Vec::new();
        self.at.cursor = match (what, &server.features.shadows) {
            (What::Keys, None) => shard.due(db, now, cursor, PER_HOLD, &mut due),
            (What::Keys, Some(owner)) => {
                owner.due_keys(DueScan { shard, id, db, now, cursor, budget: PER_HOLD }, &mut due)
            }
            (What::Fields, _) => shard.due_hashes(db, now, cursor, PER_HOLD, &mut due),
        };
        if due.is_empty() {
            return self.at.cursor != 0;
        }
        let mut space = Space::new(server.engine.map, SmallVec::inline([(id, shard)]), db, now);
        space.tells_all = server.engine.tells_all();
        let mut operation = Operation::begin(space, &*server.journal, &mut self.scratch, &mut self.random);
        // On a site each deletion must stay together with its tombstone.
        let del = server
            .features
            .shadows
            .as_ref()
            .and_then(|_| server.registry.by_fullname(b"del"))
            .map(|id| server.registry.row(id));
        if del.is_none() {
            operation.unframed();
        }
        let mut left = FIELDS_PER_HOLD;
        let mut more = false;
        for key in &due {
            let key = operation.space.key(key);
            match what {
                What::Keys => match del {
                    None => _ = operation.expire(&key, &control.env),
                    // A site expires the keys of a write before it calls the handler.
                    Some(row) => {
                        let args = OwnedArgs::from_slices(&[b"DEL", key.bytes]);
                        let call = Call { row, handler: |_| Ok(()), args: args.as_args(), env: &control.env };
                        _ = operation.call(&call, &mut Reply::new(Proto::Resp2));
                    }
                },
                What::Fields => more |= expire_fields(server, &mut operation, &key, &control.env, &mut left),
            }
        }
        if !control.config.lazyfree.lazy_expire {
            operation.space.garbage.clear();
        }
        server.data_offset.exclude(counters, || {
            operation.commit(&mut NodeHooks { server, control: &control, counters, actor: 0 });
        });
        if more {
            self.at.cursor = cursor;
        }
        more || self.at.cursor != 0
    }
}

/// See [`Operation::expire_fields`]. A site chooses the fields, and records their deletion like a client's.
fn expire_fields(server: &Server, operation: &mut Operation<'_>, key: &Key<'_>, env: &Env, left: &mut usize) -> bool {
    let Some(owner) = &server.features.shadows else { return operation.expire_fields(key, env, left) };
    let (fields, handler) = owner.due_fields(&mut operation.space, key, *left);
    if let Some(hdel) = server.registry.by_fullname(b"hdel").filter(|_| !fields.is_empty()) {
        let words: Vec<&[u8]> = [b"HDEL", key.bytes].into_iter().chain(fields.iter().map(Vec::as_slice)).collect();
        let args = OwnedArgs::from_slices(&words);
        let call = Call { row: server.registry.row(hdel), handler, args: args.as_args(), env };
        _ = operation.call(&call, &mut Reply::new(Proto::Resp2));
    }
    *left -= fields.len();
    *left == 0
}

/// The cycle of the control thread.
pub struct Expirer<'s> {
    server: &'s Server,
    me: usize,
    background: Background<'s, Shard>,
    sweep: Sweep,
    /// What is left of this cycle's naps.
    naps: u32,
    /// The last key of a replica's own clients that was looked at.
    own_at: Option<(DbIndex, Box<[u8]>)>,
}

impl<'s> Expirer<'s> {
    /// The cycle as executor `me`, which no other thread uses.
    pub fn new(server: &'s Server, me: usize) -> Self {
        Expirer {
            server,
            me,
            background: server.handle().background(me),
            sweep: Sweep { random: Random::new(server.host.entropy()), ..Sweep::default() },
            naps: 0,
            own_at: None,
        }
    }

    /// Deletes what is due, up to about `budget_nanos` of work; what is left comes next time.
    pub fn cycle(&mut self, budget_nanos: u64) {
        if !self.server.life.switches.active_expire.is_on() {
            return;
        }
        self.naps = NAPS;
        self.own_keys();
        let Expirer { server, me, background, sweep, naps, .. } = self;
        sweep.run(server, &server.stats.counters[*me], budget_nanos, false, &mut |id, step| {
            background.try_lock(id, naps).map(|mut shard| step(&mut shard))
        });
    }

    /// Deletes what is due of the keys that clients of this replica have given an expiry, and forgets the others that will
    /// not be: those without one, and all when this is no replica any more.
    fn own_keys(&mut self) {
        let names = self.server.replication.local_expiries(self.own_at.take(), MOST_OWN);
        for key @ (db, name) in &names {
            if !self.own_key(*db, &self.server.engine.map.key(name)) {
                self.server.replication.remove_local_expiry(key);
            }
        }
        self.own_at = names.into_iter().next_back();
    }

    /// Looks at one of them; false when it need not be looked at again.
    fn own_key(&mut self, db: DbIndex, key: &Key<'_>) -> bool {
        let id = self.server.engine.map.of(key.hash);
        let Some(mut shard) = self.background.try_lock(id, &mut self.naps) else { return true };
        let control = self.server.control.load();
        if !control.is_replica() {
            return false;
        }
        let now = self.server.engine.now();
        let mut space = Space::new(self.server.engine.map, SmallVec::inline([(id, &mut *shard)]), db, now);
        space.on_expired = OnExpired::Obey;
        space.tells_all = self.server.engine.tells_all();
        let Some(at) = space.peek(key).and_then(|view| view.expire()) else { return false };
        if !now.is_past(at.0) || control.holds_expiry {
            return true;
        }
        space.on_expired = OnExpired::Delete;
        let mut operation =
            Operation::begin(space, &self.server.quiet, &mut self.sweep.scratch, &mut self.sweep.random);
        operation.expire(key, &control.env);
        let counters = &self.server.stats.counters[self.me];
        operation.commit(&mut NodeHooks { server: self.server, control: &control, counters, actor: 0 });
        false
    }
}
