//! The active expiry cycle.
//!
//! Every segment of a table knows a lower bound of its earliest expiry, so the cycle visits only segments in which
//! something is due, and never samples: a key is deleted at most one cycle after its time, whatever share of the keys
//! expires. It goes shard by shard and deletes a bounded number of keys per lock hold. It runs on the control thread, which
//! must not sleep behind a slow unit: a shard that stays taken is passed over until the next cycle.
//!
//! Fields of hashes end in the same way: the keyspace knows the hashes that have fields with a time, and when the first of each
//! is due.

use std::ops::Bound;
use std::sync::atomic::Ordering;

use command::context::Random;
use command::row::Row;
use engine::background::Background;
use engine::id::ExecutorId;
use engine::unit::{Scratch, Unit};
use keyspace::{DbIndex, Key, OnExpired, ShardId, Space};
use resp::args::Args;
use smallvec::smallvec;

use crate::run::hooks::NodeHooks;
use crate::server::Server;

/// Buckets looked at in one lock hold: a fraction of a millisecond even if all of their keys are due.
const PER_HOLD: usize = 16;

/// Fields of one hash that are removed in one lock hold, and so by one HDEL.
const FIELDS_PER_HOLD: usize = 512;

/// How often a cycle comes back to shards that are taken, all together, with 50 µs in between.
const NAPS: u32 = 100;

/// How many keys of a replica's own clients are looked at in one cycle.
const MOST_OWN: usize = 64;

/// Remembers the keys that a client of a writable replica has given an expiry.
pub(crate) fn note_own(server: &Server, space: &Space<'_>, row: &Row, args: Args<'_>) {
    for at in row.keys_of(&args).into_iter().flatten() {
        let name = args.at(at.index as usize);
        if space.glance(&space.key(name)).is_some_and(|view| view.expire().is_some()) {
            server.replication.own_expiring.lock().insert((space.db, name.into()));
        }
    }
}

/// What a step looks for.
#[derive(Clone, Copy)]
enum What {
    Keys,
    Fields,
}

/// The cycle's place in the keyspace.
pub struct Expirer<'s> {
    server: &'s Server,
    me: usize,
    background: Background<'s, keyspace::Shard>,
    scratch: Scratch,
    random: Random,
    due: Vec<Box<[u8]>>,
    /// Where the next cycle begins: behind the shard in which one has run out of time, so that none is always last.
    first: usize,
    /// What is left of this cycle's naps.
    naps: u32,
    /// The last key of a replica's own clients that was looked at.
    own_at: Option<(DbIndex, Box<[u8]>)>,
}

impl<'s> Expirer<'s> {
    /// The cycle as executor `me`, which no other thread uses.
    pub fn new(server: &'s Server, me: usize) -> Self {
        let ticket = crate::run::EXECUTOR_TICKETS + me as u64;
        Expirer {
            server,
            me,
            background: Background::new(&server.engine.gate, &server.engine.shards, ExecutorId(me as u16), ticket),
            scratch: Scratch::default(),
            random: Random::new(server.host.entropy()),
            due: Vec::new(),
            first: 0,
            naps: 0,
            own_at: None,
        }
    }

    /// Deletes what is due, up to about `budget_nanos` of work; what is left comes next time.
    pub fn cycle(&mut self, budget_nanos: u64) {
        if !self.server.life.switches.active_expire.load(Ordering::Relaxed) {
            return;
        }
        self.naps = NAPS;
        self.own_keys();
        let began = self.server.engine.clock().nanos();
        for shard in (self.first..self.server.engine.map.shards()).chain(0..self.first) {
            let shard = ShardId(shard as u16);
            // Nearly every place is empty, and a lock for each of them would keep an idle server awake.
            for (db, tally) in self.server.engine.expiring(shard) {
                for (what, _) in
                    [(What::Keys, tally.expires), (What::Fields, tally.timed)].iter().filter(|(_, n)| *n > 0)
                {
                    let mut cursor = 0;
                    while self.step(shard, db, *what, &mut cursor) {
                        if self.server.engine.clock().nanos() - began > budget_nanos {
                            self.first = shard.index() + 1;
                            return;
                        }
                    }
                }
            }
        }
    }

    /// Deletes what is due of the keys that clients of this replica have given an expiry, and forgets the others that will
    /// not be: those without one, and all when this is no replica any more.
    fn own_keys(&mut self) {
        let after = self.own_at.take().map_or(Bound::Unbounded, Bound::Excluded);
        let names: Vec<_> = {
            let own = self.server.replication.own_expiring.lock();
            own.range((after, Bound::Unbounded)).take(MOST_OWN).cloned().collect()
        };
        for (db, name) in &names {
            if !self.own_key(*db, &self.server.engine.map.key(name)) {
                self.server.replication.own_expiring.lock().remove(&(*db, name.clone()));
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
        let mut space = Space::new(self.server.engine.map, smallvec![(id, &mut *shard)], db, now);
        space.on_expired = OnExpired::Obey;
        space.tells_all = self.server.engine.tells_all();
        let Some(at) = space.peek(key).and_then(|view| view.expire()) else { return false };
        if !now.is_past(at.0) {
            return true;
        }
        space.on_expired = OnExpired::Delete;
        let mut unit = Unit::begin(space, &self.server.quiet, &mut self.scratch, &mut self.random);
        unit.expire(key, &control.env);
        let counters = &self.server.stats.counters[self.me];
        unit.commit(&mut NodeHooks { server: self.server, control: &control, counters, actor: 0 });
        false
    }

    /// One lock hold: true when more may be due in the same place, and can be had.
    fn step(&mut self, id: ShardId, db: DbIndex, what: What, cursor: &mut u64) -> bool {
        let Some(mut shard) = self.background.try_lock(id, &mut self.naps) else { return false };
        if !shard.kept.is_empty() {
            return false;
        }
        // Behind the gate: what it says now holds until the shard is given back.
        let control = self.server.control.load();
        if control.is_replica() || control.config.replication.import_mode || control.keeps_still() || control.loading {
            return false;
        }
        let now = self.server.engine.now();
        self.due.clear();
        let from = *cursor;
        *cursor = match what {
            What::Keys => shard.due(db, now, from, PER_HOLD, &mut self.due),
            What::Fields => shard.due_hashes(db, now, from, PER_HOLD, &mut self.due),
        };
        if self.due.is_empty() {
            return *cursor != 0;
        }
        let mut space = Space::new(self.server.engine.map, smallvec![(id, &mut *shard)], db, now);
        space.tells_all = self.server.engine.tells_all();
        let mut unit = Unit::begin(space, &*self.server.journal, &mut self.scratch, &mut self.random);
        unit.unframed();
        let mut left = FIELDS_PER_HOLD;
        let mut more = false;
        for key in &self.due {
            let key = unit.space.key(key);
            match what {
                What::Keys => _ = unit.expire(&key, &control.env),
                What::Fields => more |= unit.expire_fields(&key, &control.env, &mut left),
            }
        }
        if !control.config.lazyfree.lazy_expire {
            unit.space.garbage.clear();
        }
        let counters = &self.server.stats.counters[self.me];
        let mut hooks = NodeHooks { server: self.server, control: &control, counters, actor: 0 };
        unit.commit(&mut hooks);
        if more {
            *cursor = from;
        }
        more || *cursor != 0
    }
}
