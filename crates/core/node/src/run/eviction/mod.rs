//! Making room when the data have reached `maxmemory`.
//!
//! ```text
//!   command ─► gate ─► used > maxmemory? ─► a look: some keys of a shard ─► the best of all looks so far ─► gone
//!                           ▲                                                                               │
//!                           └───────────────────── until it fits, or time is up ◄──────────────────────────┘
//! ```
//!
//! A client's command first makes room if there is too little, unless its executor has an allowance (`allowance.rs`). It looks at `maxmemory-samples` keys of each database
//! of a shard, of more shards where few keys count, and keeps the best candidates of its looks, as the peers do. The best of
//! them goes, unless it was used since: then it takes its new place among the others. Only shards that nobody has are taken,
//! one at a time, so nobody is waited for, and each eviction is an operation of its own: other threads run in between.
//!
//! With `value-compression`, values are compressed first (`compress.rs`), in slices under the same rules.
//!
//! Eviction runs in time slices of `maxmemory-eviction-tenacity`. What happens when a slice ends above the limit depends on where
//! the excess came from:
//!
//! | excess | commands that need memory | who evicts |
//! |---|---|---|
//! | added by writes | wait, and evict another slice in each iteration of their event loop | those commands |
//! | a *backlog*: the limit was lowered, or a larger data set was loaded | run, as long as the backlog does not grow | every command, and the control thread without rest |
//!
//! So writes of any size cannot outrun eviction, and no thread is blocked for longer than a slice. A command is refused (-OOM) only
//! when the policy allows no key to go. A locked shard, a key that a script has locked and a
//! pause make it wait. Redis runs the command when the slice is over, and so grows without bound under large writes.

pub(crate) mod allowance;
mod compress;

use command::context::{Context, Done};
use command::effects::class;
use command::row::{Flags, Row};
use command::traits::Traits;
use config::directives::memory::MaxmemoryPolicy;
use engine::id::ShardId;
use engine::lease::Taken;
use engine::operation::{Call, Hooks, Operation};
use keyspace::{AccessClock, Among, DbIndex, Deletion, Key, View};
use resp::args::OwnedArgs;
use resp::reply::{Proto, Reply};
use session::Client;
use smallvec::SmallVec;

use self::allowance::{Allowance, slack};
use crate::control::{Change, Control};
use crate::maxmemory::container_memory;
use crate::run::effects::hooks::NodeHooks;
use crate::run::{Executor, OwnTask};
use crate::server::counted_memory::{counted, level};
use crate::server::{LogLevel, Server};
use stats::add;

/// How many candidates each thread keeps.
const KEPT: usize = 16;

/// Names of candidates that are longer than this are not kept from one command to the next.
const LONG_NAME: usize = 1024;

/// Shards with keys that count that one look visits at most, while there is a candidate.
const SHARDS_A_LOOK: usize = 16;

/// How often it is tried when others have the shards.
const TRIES: usize = 3;

/// Evictions between two looks at the clock.
const PER_CLOCK: usize = 16;

/// The most credit that one slice of eviction earns for compression.
const MOST_GRANTED: u64 = 256 << 10;

/// An import leaves this fraction of `maxmemory` free. Above the limit, other clients would evict before it has been deleted.
const RESERVE_SHARE: u64 = 32;

/// Whether a command may use more memory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Room {
    /// It may.
    Enough,
    /// Not yet: it tries again after so many milliseconds.
    Later(i64),
    /// It is refused.
    None,
}

/// Whether a command with these flags waits for eviction.
pub(super) fn needs_room(client: &Client, row: &Row, flags: Option<Flags>) -> bool {
    let flags = match &client.multi {
        Some(multi) if row.is(Traits::RUNS_QUEUE) => multi.flags,
        Some(_) => return false,
        None => flags.unwrap_or(row.flags),
    };
    // A script that declares no flags may write anything.
    let may_be_script = row.is(Traits::RUNS_SCRIPT) || row.is(Traits::RUNS_QUEUE);
    flags.contains(Flags::DENYOOM) || may_be_script && flags.contains(Flags::MAY_REPLICATE)
}

/// The result of trying to evict one key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Attempt {
    /// A key is gone, or compression has advanced.
    Gone,
    /// The keys that may go are locked.
    Busy,
    /// No key may go.
    Nothing,
}

/// What a key counts: the higher, the sooner it goes.
type Score = u64;

/// A key that may go, as it was when it was looked at.
struct Candidate {
    score: Score,
    shard: ShardId,
    db: DbIndex,
    name: SmallVec<u8, 36>,
}

/// The best candidates of a thread's looks, the best one last.
#[derive(Default)]
pub(crate) struct Candidates {
    policy: Option<MaxmemoryPolicy>,
    best: Vec<Candidate>,
    has_long_names: bool,
}

impl Candidates {
    fn offer(&mut self, new: Candidate) {
        if let Some(at) =
            self.best.iter().position(|old| old.shard == new.shard && (old.db, &old.name) == (new.db, &new.name))
        {
            self.best.remove(at);
        }
        self.has_long_names |= new.name.len() > LONG_NAME;
        let at = self.best.partition_point(|old| old.score <= new.score);
        self.best.insert(at, new);
        if self.best.len() > KEPT {
            self.best.remove(0);
        }
    }

    /// Whether one with this score would be kept.
    fn wants(&self, score: Score) -> bool {
        self.best.len() < KEPT || self.best[0].score < score
    }
}

/// A command was refused because the data have reached their limit: the log says why, and what helps.
pub(crate) fn tell_refusal(server: &Server, control: &Control) {
    if server.pressure.may_log_refusal(server.engine.now().0) {
        let (memory, limit) = (&control.config.memory, control.config.memory_limit());
        let used = counted(server);
        let evicts = memory.maxmemory_policy != MaxmemoryPolicy::Noeviction;
        server
            .host
            .log(LogLevel::Warning, &log_text::process::out_of_memory(used, limit, memory.maxmemory == 0, evicts));
    }
}

impl Executor<'_> {
    /// Evicts for one time slice if memory use is above `maxmemory`. The lease has entered the gate, and may lose the shards that
    /// it holds.
    #[inline]
    pub(crate) fn make_room(&mut self, control: &Control) -> Room {
        let has_room = control.env.max_memory == 0 || self.allowance.is_fresh(&self.server.engine.ledger);
        if has_room { Room::Enough } else { self.enforce_limit(control) }
    }

    /// Whether `bytes` of data fit without displacing any key. `None` while compression is making room for them.
    pub(crate) fn has_spare_room(&mut self, control: &Control, bytes: u64) -> Option<bool> {
        let (memory, enforced) = (&control.config.memory, control.config.memory_limit());
        let (limit, evicts) = (self.limit_to_keep(enforced), memory.maxmemory_policy != MaxmemoryPolicy::Noeviction);
        let reserve = if evicts { limit / RESERVE_SHARE } else { 0 };
        let most = limit.saturating_sub(reserve + bytes);
        if limit == 0 || level(self.server, most) <= most {
            return Some(true);
        }
        self.compress(most).map_or(Some(true), |last| (last == Attempt::Nothing).then_some(enforced == 0))
    }

    fn enforce_limit(&mut self, control: &Control) -> Room {
        let server = self.server;
        let (memory, pressure) = (&control.config.memory, &server.pressure);
        let limit = control.config.memory_limit();
        self.allowance = Allowance::default();
        let note = |exceeds| server.pressure.note_exceeded(exceeds, || server.engine.now().0);
        // A container's limit never makes a replica differ from its primary.
        let only_copies = || {
            control.config.replication.replica_ignore_maxmemory
                || memory.maxmemory == 0
                || server.features.shadows.is_some()
        };
        if limit == 0 || control.loading || control.is_replica() && only_copies() {
            pressure.set_ceiling(u64::MAX);
            note(false);
            return Room::Enough;
        }
        let may_evict =
            memory.maxmemory_policy != MaxmemoryPolicy::Noeviction && !control.config.replication.is_importing();
        let slack = if may_evict { slack(server, limit) } else { 0 };
        let (mark, used) = (server.engine.ledger.mark(), level(server, limit));
        if used <= limit {
            self.allowance = Allowance::new(server, mark, limit - used, slack);
            pressure.set_ceiling(limit);
            note(false);
            return Room::Enough;
        }
        if control.keeps_still() {
            // Writes are held back or refused for that reason, and are checked again afterwards.
            note(true);
            return Room::Enough;
        }
        let stopped = match self.compress(limit) {
            Some(Attempt::Nothing) if may_evict => {
                if server.engine.compression.is_on() {
                    server.engine.compression.sweep.grant((used - limit).min(MOST_GRANTED));
                }
                self.evict(control, used - limit, slack)
            }
            stopped => stopped,
        };
        // Once the data have fit, what other threads have written since is theirs to make room for.
        let excess = stopped.map(|last| (last, counted(server))).filter(|(_, used)| *used > limit);
        note(excess.is_some());
        let Some((last, used)) = excess else {
            self.allowance = Allowance::new(server, server.engine.ledger.mark(), 0, slack);
            pressure.set_ceiling(limit);
            return Room::Enough;
        };
        match last {
            Attempt::Nothing => {
                // If a change of policy makes keys evictable, the excess is a backlog. A search that frees nothing admits no write.
                pressure.lower_ceiling(used - 1);
                Room::None
            }
            _ if used > pressure.lower_ceiling(used) => Room::Later(i64::from(last == Attempt::Busy)),
            Attempt::Gone => {
                server.host.wake_control();
                Room::Enough
            }
            Attempt::Busy => Room::Enough,
        }
    }

    /// Evicts for one time slice on the control thread, which wakes itself for the next while it makes progress.
    pub fn evict_in_background(&mut self) {
        if self.present().config.container_memory != container_memory(&*self.server.host, &self.server.registry) {
            // Every control value that is published has the container's current limit.
            self.later(Change::new(|_| {}));
            self.make_changes();
        }
        let maxmemory = self.control().config.memory_limit();
        let limit = self.limit_to_keep(maxmemory);
        if limit == 0 || counted(self.server) <= limit {
            self.server.pressure.set_ceiling(if maxmemory == 0 { u64::MAX } else { limit });
            self.server.pressure.note_exceeded(false, || self.server.engine.now().0);
            return;
        }
        let mut attempt = self.new_attempt(OwnTask::InPassing);
        if self.lease.enter(&mut attempt) == Taken::Yes {
            let control = self.control();
            // A server that enforces no limit still compresses to stay within it.
            let is_compressing =
                (control.is_replica() || maxmemory == 0) && self.compress(limit) == Some(Attempt::Gone);
            if self.enforce_limit(&control) == Room::Later(0) || is_compressing {
                self.server.host.wake_control();
            }
            self.lease.release();
        }
    }

    /// Evicts for one time slice. Returns `None` if the data fit, and otherwise the result of the last attempt.
    fn evict(&mut self, control: &Control, mut excess: u64, slack: u64) -> Option<Attempt> {
        let (server, limit) = (self.server, control.config.memory_limit());
        let (ledger, mut mark) = (&server.engine.ledger, server.engine.ledger.mark());
        let budget = patience(control.config.memory.maxmemory_eviction_tenacity);
        let begin = self.server.engine.clock().nanos();
        let (mut evicted, mut tries) = (0, 0);
        let stopped = loop {
            // Other threads evict the same excess, so the level is read again after the slack at the latest.
            let is_known = ledger.growth_since(mark).is_some_and(|growth| -growth < excess.min(slack) as i64);
            if tries > 0 || evicted > 0 && (!is_known || evicted % PER_CLOCK == 0) {
                (mark, excess) = (ledger.mark(), level(server, limit).saturating_sub(limit));
                if excess == 0 {
                    break None;
                }
            }
            match self.evict_one(control) {
                Attempt::Gone => {
                    (evicted, tries) = (evicted + 1, 0);
                    let elapsed = || self.server.engine.clock().nanos() - begin;
                    if evicted % PER_CLOCK == 0 && budget.is_some_and(|most| elapsed() > most) {
                        break Some(Attempt::Gone);
                    }
                }
                Attempt::Busy if tries < TRIES => tries += 1,
                last => break Some(last),
            }
        };
        if std::mem::take(&mut self.candidates.has_long_names) {
            self.candidates.best.retain(|candidate| candidate.name.len() <= LONG_NAME);
        }
        if self.server.stats.latency.is_on() {
            let took = self.server.engine.clock().nanos() - begin;
            self.server.stats.latency.note("eviction-cycle", took, self.server.engine.now());
        }
        stopped
    }

    /// Evicts the best candidate, after another look.
    fn evict_one(&mut self, control: &Control) -> Attempt {
        let policy = control.config.memory.maxmemory_policy;
        let busy = self.look(control);
        let had_candidates = !self.candidates.best.is_empty();
        while let Some(mut candidate) = self.candidates.best.pop() {
            if !self.lease.try_take(candidate.shard) {
                continue;
            }
            let hash = self.server.engine.map.key(&candidate.name).hash;
            if self
                .lease
                .shard_mut(candidate.shard)
                .is_some_and(|shard| shard.kept.has(self.server.engine.map, &candidate.name))
            {
                continue;
            }
            let sink = self.sink(control);
            let space = self.lease.space(candidate.db);
            let key = Key::hashed(&candidate.name, hash);
            if policy.is_volatile() && space.glance(&key).is_some_and(|view| view.expire().is_none()) {
                // It has lost its TTL since it was sampled.
                continue;
            }
            let score = space.glance(&key).map(|view| score(policy, &space.clock, &view, Score::MAX));
            if let Some(score) = score.filter(|score| *score < candidate.score)
                && self.candidates.best.last().is_some_and(|next| next.score > score)
            {
                // It was used since it was looked at.
                candidate.score = score;
                drop(space);
                self.candidates.offer(candidate);
                continue;
            }
            let mut operation = Operation::begin(space, sink, &mut self.scratch, &mut self.random);
            let evicted = evict_key(self.server, control, &mut operation, &key);
            if !evicted && operation.space.stats.expired == 0 {
                // It is gone, and perhaps another one is there in its place.
                continue;
            }
            let garbage = std::mem::take(&mut operation.space.garbage);
            add(&self.counters.evicted, u64::from(evicted));
            if control.is_replica() {
                // The AOF keeps the key, so it has to be rewritten if this replica is promoted.
                self.server.replication.note_local_write();
            }
            let mut hooks = NodeHooks { server: self.server, control, counters: self.counters, actor: 0 };
            let committed = operation.commit(&mut hooks);
            self.flush_up_to(committed.hold);
            if !garbage.is_empty() {
                // They may be freed here.
                if self.lease.global().is_none() {
                    self.lease.drop_shards();
                }
                hooks.free(garbage);
            }
            return Attempt::Gone;
        }
        // The candidates were locked or have vanished. The next look may find others.
        if busy || had_candidates { Attempt::Busy } else { Attempt::Nothing }
    }

    /// Looks at keys from some shard on, until there were as many as the configuration asks for and no candidate is lacking.
    /// Returns whether a shard with evictable keys was locked.
    fn look(&mut self, control: &Control) -> bool {
        let memory = &control.config.memory;
        let (policy, samples) = (memory.maxmemory_policy, memory.maxmemory_samples as usize);
        let among = if policy.is_volatile() { Among::Expiring } else { Among::All };
        if self.candidates.policy != Some(policy) {
            self.candidates =
                Candidates { policy: Some(policy), best: Vec::with_capacity(KEPT + 1), has_long_names: false };
        }
        let shards = self.server.engine.map.shards();
        let first = self.random.below(shards);
        let (mut seen, mut visited, mut busy) = (0, 0, false);
        for n in 0..shards {
            let kept = self.candidates.best.len();
            if seen >= samples && kept == KEPT || visited == SHARDS_A_LOOK && kept > 0 {
                break;
            }
            let id = ShardId(((first + n) % shards) as u16);
            if !self.lease.try_take(id) {
                let tally = self.server.engine.tally_of_shard(id);
                busy |= (if among == Among::All { tally.keys } else { tally.expires }) > 0;
                continue;
            }
            let clock = self.server.engine.access_clock(self.lease.now());
            let Some(shard) = self.lease.shard_mut(id) else { continue };
            let (random, candidates, before) = (&mut self.random, &mut self.candidates, seen);
            for (db, keys) in shard.occupied() {
                if keys.count(among) == 0 {
                    continue;
                }
                let (mut luck, mut views) = (random.draw(), SmallVec::<View<'_>, 8>::new());
                // Part of the access word is in the entry. Read in a pass of their own, the entries arrive from memory together.
                keys.sample(among, samples, &mut || random.draw(), |view| {
                    std::hint::black_box(view.access());
                    views.push(view);
                });
                seen += views.len();
                for view in &views {
                    luck = luck.rotate_left(13).wrapping_mul(0x9e37_79b9_7f4a_7c15);
                    let score = score(policy, &clock, view, luck);
                    if candidates.wants(score) {
                        candidates.offer(Candidate { score, shard: id, db, name: SmallVec::from(&*view.key()) });
                    }
                }
            }
            visited += usize::from(seen > before);
        }
        busy
    }
}

/// Returns false if there is no such key. A site records the eviction like a client's delete, which reaches all sites.
fn evict_key(server: &Server, control: &Control, operation: &mut Operation<'_>, key: &Key<'_>) -> bool {
    let is_lazy = control.config.lazyfree.lazy_eviction;
    let verb: &[u8] = if is_lazy { b"unlink" } else { b"del" };
    let Some(id) = server.features.shadows.as_ref().and_then(|_| server.registry.by_fullname(verb)) else {
        operation.unframed();
        return operation.evict(key, &control.env, is_lazy);
    };
    let exists = operation.space.stored(key).is_some_and(|view| !view.is_expired(operation.space.now));
    let args = OwnedArgs::from_slices(&[verb, key.bytes]);
    let call = Call { row: server.registry.row(id), handler: remove_evicted, args: args.as_args(), env: &control.env };
    _ = operation.call(&call, &mut Reply::new(Proto::Resp2));
    exists
}

fn remove_evicted(ctx: &mut Context<'_, '_>) -> Done {
    let key = ctx.key(1);
    if ctx.space.remove(&key, if ctx.row.fullname == "unlink" { Deletion::Lazy } else { Deletion::Sync }) {
        ctx.changed(&key, class::EVICTED, "evicted", 1);
    }
    Ok(())
}

/// How long one command may evict, in nanoseconds; `None` without end.
fn patience(tenacity: u32) -> Option<u64> {
    const SLOT: u64 = 50_000;
    match tenacity {
        0..=10 => Some(SLOT * u64::from(tenacity)),
        11..=99 => Some((500_000.0 * 1.15f64.powi(tenacity as i32 - 10)) as u64),
        _ => None,
    }
}

/// `luck` is a random number: what decides where the policy leaves it to chance.
fn score(policy: MaxmemoryPolicy, clock: &AccessClock, view: &View<'_>, luck: u64) -> Score {
    use MaxmemoryPolicy as P;
    match policy {
        P::VolatileLru | P::AllkeysLru | P::VolatileLrm | P::AllkeysLrm => u64::from(clock.idle_seconds(view.access())),
        P::VolatileLfu | P::AllkeysLfu => 255 - u64::from(clock.frequency(view.access()).min(255)),
        P::VolatileTtl => u64::MAX - view.expire().map_or(u64::MAX, |at| at.0.max(0) as u64),
        P::VolatileRandom | P::AllkeysRandom | P::Noeviction => luck,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patience_grows_with_tenacity() {
        assert_eq!(patience(0), Some(0));
        assert_eq!(patience(10), Some(500_000));
        assert!(patience(50) > patience(11));
        assert_eq!(patience(100), None);
    }

    #[test]
    fn policies_prefer_what_they_say() {
        use keyspace::{Expiry, Shard, ShardMap, Space, UnixMillis};
        use smallvec::SmallVec;
        let mut shard = Shard::new(1, ShardMap::new(1));
        let at = |shard: &mut Shard, now: i64, f: &mut dyn FnMut(&mut Space<'_>)| {
            let mut space = Space::new(
                ShardMap::new(1),
                SmallVec::inline([(ShardId(0), &mut *shard)]),
                DbIndex(0),
                UnixMillis(now),
            );
            f(&mut space);
        };
        at(&mut shard, 1_000, &mut |s| s.set_string(&s.key(b"old"), b"v", Expiry::At(UnixMillis(900_000))));
        at(&mut shard, 200_000, &mut |s| s.set_string(&s.key(b"new"), b"v", Expiry::At(UnixMillis(800_000))));
        let clock = AccessClock::at(UnixMillis(300_000), false, 10, 1);
        let of = |policy, name: &[u8]| {
            let view = shard.db(DbIndex(0)).views().find(|view| *view.key() == *name).expect("it is there");
            score(policy, &clock, &view, 0)
        };
        assert!(of(MaxmemoryPolicy::AllkeysLru, b"old") > of(MaxmemoryPolicy::AllkeysLru, b"new"));
        assert!(of(MaxmemoryPolicy::VolatileTtl, b"new") > of(MaxmemoryPolicy::VolatileTtl, b"old"));
    }
}
