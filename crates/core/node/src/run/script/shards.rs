//! What a script needs of the keyspace, which nobody knows before it has run.
//!
//! ```text
//!   the shards of KEYS ─► runs ─► touches another key ─► its shard is free: goes on
//!         ▲                                            └ it is taken: all is taken back, and the script waits in line for
//!         └───────────────── with all that it has needed so far ◄── what it has touched
//! ```
//!
//! So scripts run beside each other and beside everything else, whether or not they declare their keys, and each is still one
//! step: until its end it has all that it has touched. One that has begun a few times has everything for itself, and so has one that
//! looks at everything (KEYS, FLUSHALL) or that changes more than can be taken back; the latter two are remembered.
//! What one keeps that runs for long is told in `keeping.rs`.
//!
//! Functions are the same, unless their library changes its own variables (`data/script/src/state.rs`). For a script in a transaction see
//! `provisional.rs`.

use command::binding::Class;
use command::row::{Flags, Row};
use command::traits::Traits;
use keyspace::{Key, ShardId};
use resp::args::Args;
use script::{Ended, Habits};
use session::{Client, Rerun};

use super::recent::Program;
use super::{Calls, End};
use crate::handlers::Bound;
use crate::run::locking::Widened;
use crate::run::locking::conflicts::hashes_of;
use crate::run::{Executor, Ready, Shards};
use engine::wait_queue::{Cause, Conflict, Resource};

/// A script that has begun so often has everything for itself.
const MOST_BEGINNINGS: u32 = 3;

impl Executor<'_> {
    /// Whether a script starts under the global lock, and not just with the shards of its declared keys.
    pub(crate) fn script_needs_global_lock(&mut self, client: &Client, row: &Row, args: &Args<'_>) -> bool {
        let can_roll_back =
            self.present().config.scripting.lua_undo_limit > 0 && !self.server.life.switches.scripts_run_all.is_on();
        if !can_roll_back || client.debugs {
            return true;
        }
        let program = self.find_program(row, args);
        let habits = program.map(Program::habits);
        // One that names no keys and has never come to its end may do anything.
        let is_unknown = !habits.is_some_and(Habits::has_ended) && row.keys_of(args).is_err();
        // A restarted transaction would find the script that its first run has cached.
        let may_be_cached = program.is_none() && client.multi.is_some() && row.fullname.starts_with("evalsha");
        is_unknown
            || may_be_cached
            || matches!(&program, Some(Program::Function(function)) if function.needs_global_lock())
            || habits.is_some_and(|habits| habits.wants_all() || client.multi.is_some() && habits.runs_long())
    }
}

impl Calls<'_, '_> {
    /// Takes what a command needs and the script does not have yet. `keys` are those that it names.
    #[inline(always)]
    pub(super) fn take(&mut self, ready: &Ready<'_>, keys: &[Key<'_>]) -> Result<(), Ended> {
        let Ready { row, args, bound, .. } = *ready;
        let server = self.executor.server;
        let (class, clears) = match bound {
            Bound::Data(_, class) => (class, class == Class::Global && row.has(Flags::WRITE)),
            Bound::Control(_, Class::Free) if row.has_keys() => (Class::Keys, false),
            // It reports on the whole keyspace, and on statistics that a script withholds unless it has the global lock.
            Bound::Control(..) if row.fullname == "info" => (Class::Global, false),
            Bound::Control(_, class) => (class, class == Class::Cursor && row.has(Flags::WRITE)),
            Bound::Absent => return Ok(()),
        };
        let class = commands::class_of(class, &args);
        if self.executor.lease.global().is_some() {
            // What empties or exchanges whole databases is not taken back.
            return if clears && !self.is_final && !self.is_trial {
                self.settle().or_else(|_| self.look())
            } else {
                Ok(())
            };
        }
        if class == Class::Free {
            return Ok(());
        }
        if class != Class::Keys || !server.frozen.is_empty() {
            return self.begin_again(&Shards::new(), true);
        }
        // Most calls name keys of locked shards, in which no client is blocked.
        let is_at_hand = |key: &Key<'_>| {
            self.executor.lease.shard(server.engine.map.of(key.hash)).is_some_and(|it| it.waiting.is_empty())
        };
        let has_all =
            !keys.is_empty() && keys.iter().all(is_at_hand) && !self.has_let_go() && !row.is(Traits::FOLLOWS_LINKS);
        let is_late = !has_all && self.take_shards(ready, keys)?;
        self.check_conflicts(ready)?;
        if is_late || self.follows != i64::MIN {
            self.note_late_keys(ready, keys);
            self.check_time(ready)?;
        }
        if self.keeping.is_some() { self.note_keys(row, &args) } else { Ok(()) }
    }

    /// Locks the shards of a command, of its links, and of the blocked clients that it may serve. Returns whether
    /// its own were not held until now.
    #[inline(never)]
    fn take_shards(&mut self, &Ready { row, args, .. }: &Ready<'_>, keys: &[Key<'_>]) -> Result<bool, Ended> {
        let mut shards = self.executor.plan_hashed(row, Class::Keys, args, keys);
        let is_late = self.has_let_go() || !self.executor.lease.covers(&shards);
        let needs_more = is_late || row.is(Traits::FOLLOWS_LINKS) || self.executor.is_awaited(&shards);
        while needs_more && !self.has_let_go() {
            if !shards.iter().all(|id| self.executor.lease.extend(*id)) {
                return self.begin_again(&shards, false).map(|()| is_late);
            }
            if self.executor.widen_by_links(self.client.db, &mut shards, &[(row, args)]) {
                continue;
            }
            // Those who wait for what it writes are served at its end, with all that they need.
            let writes = row.has(Flags::WRITE) || row.has(Flags::MAY_REPLICATE);
            if !writes || self.executor.widen(self.client.db, &mut shards, &[(row, args)]) == Widened::No {
                break;
            }
        }
        if self.has_let_go() {
            self.take_again(&shards)?;
            while self.executor.widen_by_links(self.client.db, &mut shards, &[(row, args)]) {
                self.take_again(&shards)?;
            }
        }
        Ok(is_late)
    }

    /// What is known of it for the next time that it begins.
    pub(super) fn rerun(&mut self) -> Rerun {
        let mut rerun = self.client.request.take(|progress| &mut progress.rerun).unwrap_or_default();
        rerun.lines = self.lines.1;
        rerun
    }

    #[cold]
    pub(super) fn begin_again(&mut self, lacks: &[ShardId], alone: bool) -> Result<(), Ended> {
        let mut rerun = self.rerun();
        rerun.times += 1;
        rerun.alone = alone || rerun.times >= MOST_BEGINNINGS;
        rerun.shards.extend(self.executor.lease.shards().chain(lacks.iter().copied()));
        rerun.shards.sort_unstable();
        rerun.shards.dedup();
        if alone {
            self.habits.note_wants_all();
        }
        self.ended = Some(End::Again(rerun));
        Err(Ended)
    }

    /// Runs it again under the global lock, this time only.
    pub(super) fn begin_again_alone(&mut self) -> Result<(), Ended> {
        self.ended = Some(End::Again(Rerun { alone: true, ..self.rerun() }));
        Err(Ended)
    }

    /// Limits the memory that a possible rollback takes: the undo log, queued messages and withheld reports.
    pub(super) fn keep_within(&mut self, limit: u64) -> Result<(), Ended> {
        let Executor { scratch, scripts, .. } = &*self.executor;
        let queued = scratch.message_bytes() + scripts.withheld.bytes();
        if self.is_trial || scratch.undo_bytes().is_none_or(|bytes| (bytes + queued) as u64 <= limit) {
            return Ok(());
        }
        if self.executor.lease.global().is_none() {
            return self.begin_again(&Shards::new(), true);
        }
        self.settle().or_else(|_| self.look())
    }
}

impl Executor<'_> {
    /// Why a script cannot start now, if it is expected to be long.
    pub(crate) fn long_script_conflict(&mut self, client: &Client, ready: &Ready<'_>) -> Option<Conflict> {
        let queue = &self.server.busy.queue;
        if queue.is_idle() || self.lease.global().is_some() {
            return None;
        }
        let is_long = client.request.rerun().is_some_and(|rerun| rerun.keeps)
            || self.find_program(ready.row, &ready.args).is_some_and(|program| program.habits().runs_long());
        if !is_long {
            return None;
        }
        let mut claims: Vec<_> = hashes_of(self.server.engine.map, ready.row, ready.args).map(Resource::Key).collect();
        let obstacle = |needs: &[Resource]| queue.obstacle(client.id(), queue.now(), needs.iter().copied());
        if let Some(cause) = obstacle(&claims) {
            return Some(Conflict { cause, claims });
        }
        // The thread is claimed only by a script that has found it taken, so as not to delay scripts on other keys.
        let thread = Resource::Thread(self.me);
        let cause = if self.scripts.beside == 0 { obstacle(&[thread])? } else { Cause::Script(self.scripts.beside) };
        claims.push(thread);
        Some(Conflict { cause, claims })
    }
}
