//! A script that runs for long keeps its keys, and nothing else.
//!
//! ```text
//!   runs ─► 5 ms are over: begins again, and notes its keys ─► keeps them, lets go of their shards ─► computes ─► …
//!                                                                    │             ▲
//!                                       others run, on this thread, too, between two looks
//!   its end ─► takes all its shards ─► one append, as ever ─► keeps nothing; whoever has met one of its keys runs again
//! ```
//!
//! Without this, one script of ten seconds would hold up each client of its thread, and one key in a hundred for everybody. So
//! whoever names a key that it has touched waits for its end, or is answered BUSY, and nobody else notices much of it.
//!
//! On its thread the others' commands run between its own, with an executor that stands in for the one that is at work
//! ([`Executor::stand_in`]). A script among them that runs for long itself is taken back: its turn comes when the first is over.
//!
//! Invariants
//! 1. What a keeper has touched is kept, or its shard is held, until it ends (two-phase locking). It waits for shards, but holds
//!    none meanwhile; at a key of another keeper it is taken back. So keepers never wait for each other in a circle.
//! 2. It is registered in the wait queue for as long as it holds a key, and takes no key that an older waiter has claimed.
//!
//! On a replica the primary's stream goes before everything and does not ask who keeps what: there a script goes on holding its shards.
//!
//! Costs: nothing for short scripts. One that turns out to be long loses its first five milliseconds; the next time it is expected.

use command::row::Row;
use engine::wait_queue::{Arrival, Cause, Conflict, Resource};
use keyspace::{ShardId, ShardMap};
use resp::args::Args;
use script::Ended;
use session::Rerun;

use super::{Calls, End};
use crate::run::locking::conflicts::hashes_of;
use crate::run::{Purpose, Ready};

/// After so many looks, which are half a millisecond apart or more, a script runs for long.
pub(super) const LONG: u32 = 10;
/// After so many if it is expected to: it lets others run.
const EXPECTED: u32 = 2;
/// So many keys, some of them twice, are noted for one script: some hundred megabytes.
const MOST_NOTED: usize = 4 << 20;
/// A script that is rolled back at a key this often claims the whole keyspace, because it may need other keys each time.
const MOST_CONFLICTS: u32 = 3;

/// What a script keeps, or is going to.
#[derive(Debug, Default)]
pub(super) struct Keeping {
    /// The shards of all keys that it has touched, ascending.
    shards: Vec<ShardId>,
    /// Hashes of the keys that it has touched since it let go of their shards.
    fresh: Vec<u64>,
    /// How many there have been.
    noted: usize,
    /// When this run began.
    began: Arrival,
    /// It is registered in the wait queue.
    is_known: bool,
    /// It holds its shards all the time.
    holds: bool,
}

impl Keeping {
    fn note(&mut self, map: ShardMap, keys: impl IntoIterator<Item = u64>) {
        for hash in keys {
            if self.fresh.last() != Some(&hash) {
                self.fresh.push(hash);
                self.noted += 1;
            }
            if let Err(place) = self.shards.binary_search(&map.of(hash)) {
                self.shards.insert(place, map.of(hash));
            }
        }
    }
}

impl Calls<'_, '_> {
    /// It is expected to run for long: its keys are noted from the start, the declared ones first.
    pub fn expect_long(&mut self, row: &Row, args: Args<'_>) {
        let is_alone = self.executor.lease.global().is_some() || self.outer == Purpose::Exec;
        if !self.is_final && !is_alone && self.executor.scripts.beside == 0 && !self.executor.control().is_replica() {
            let server = self.executor.server;
            let keeping = Keeping { began: server.busy.queue.now(), ..Keeping::default() };
            self.keeping.insert(keeping).note(server.engine.map, hashes_of(server.engine.map, row, args));
        }
    }

    /// At a look: if it runs for long, others are let run from now on.
    pub(super) fn make_way(&mut self) -> Result<(), Ended> {
        let steps = if self.keeping.is_some() { EXPECTED } else { LONG };
        if self.watch.steps() < steps || self.is_final || self.is_trial || self.executor.lease.global().is_some() {
            return Ok(());
        }
        if self.executor.scripts.beside != 0 {
            let cause = Cause::Script(self.executor.scripts.beside);
            let conflict = Some(Conflict { cause, claims: vec![Resource::Thread(self.executor.me)] });
            self.ended = Some(End::Again(Rerun { conflict, keeps: true, ..self.rerun() }));
            return Err(Ended);
        }
        if self.keeping.is_none() {
            if !self.executor.control().is_replica() {
                return self.begin_again_to_keep();
            }
            if self.executor.server.engine.map.shards() == 1 {
                return Ok(());
            }
            self.keeping = Some(Keeping { holds: true, ..Keeping::default() });
        }
        self.let_go();
        Ok(())
    }

    /// Whether it lets go of its shards, and has to wait for those that it needs.
    pub(super) fn has_let_go(&self) -> bool {
        self.keeping.as_ref().is_some_and(|keeping| keeping.is_known && !keeping.holds)
    }

    /// Takes the shards of a command, however long it takes. What it has already is held until the next look, if nobody is in the way.
    pub(super) fn take_again(&mut self, shards: &[ShardId]) -> Result<(), Ended> {
        if !shards.iter().all(|id| self.executor.lease.extend(*id)) {
            self.let_go();
            while !self.executor.lease.exchange(shards) {
                self.look()?;
            }
        }
        Ok(())
    }

    /// Notes the keys of a command, if it is to keep them. One that needs very many has everything for itself.
    pub(super) fn note_keys(&mut self, row: &Row, args: &Args<'_>) -> Result<(), Ended> {
        let Some(keeping) = self.keeping.as_mut().filter(|keeping| !keeping.holds) else { return Ok(()) };
        if keeping.noted > MOST_NOTED {
            return self.begin_again(&[], true);
        }
        keeping.note(self.executor.server.engine.map, self.executor.used_keys(self.client.db, row, *args));
        Ok(())
    }

    /// Ends the run if a command needs a key that another script holds, or if this script would hold one that an older waiter has claimed.
    #[inline(always)]
    pub(super) fn check_conflicts(&mut self, ready: &Ready<'_>) -> Result<(), Ended> {
        if self.executor.server.busy.queue.is_idle() {
            return Ok(());
        }
        let Some(conflict) = self.conflict(ready) else { return Ok(()) };
        self.begin_again_after(conflict);
        Err(Ended)
    }

    #[cold]
    fn conflict(&self, &Ready { row, args, .. }: &Ready<'_>) -> Option<Conflict> {
        let (executor, me) = (&*self.executor, self.client.id());
        let used = executor.used_keys(self.client.db, row, args);
        let named = || used.iter().copied();
        // The keys of blocked clients are checked at the end of a script that has released its shards.
        let keys =
            if self.has_let_go() { named().collect() } else { executor.needed_keys(self.client.db, &[(row, args)]) };
        executor.held_by_script(&keys, me).or_else(|| {
            let began = self.keeping.as_ref()?.began;
            let mut new = named().filter(|hash| executor.holder(*hash).is_none()).map(Resource::Key).peekable();
            new.peek()?;
            let cause = executor.server.busy.queue.obstacle(me, began, new)?;
            Some(Conflict { cause, claims: named().map(Resource::Key).collect() })
        })
    }

    /// Keeps the keys that it has touched, and lets go of all shards.
    fn let_go(&mut self) {
        let Some(keeping) = &mut self.keeping else { return };
        let (server, me) = (self.executor.server, self.client.id());
        if !keeping.is_known {
            keeping.is_known = true;
            server.busy.queue.begin_script(me);
            self.executor.lease.run_long();
            self.watch.make_way();
        }
        if keeping.holds {
            return;
        }
        for hash in keeping.fresh.drain(..) {
            if let Some(shard) = self.executor.lease.shard_mut(server.engine.map.of(hash)) {
                shard.kept.keep(hash, me);
            }
        }
        self.executor.lease.drop_shards();
    }

    /// It is over, one way or the other: it has all its shards again, and keeps nothing any more.
    pub(super) fn come_home(&mut self) {
        let is_long = self.watch.steps() >= EXPECTED;
        if (self.keeping.is_some() || self.outer == Purpose::Exec) && !is_long && self.habits.runs_long() {
            self.habits.note_length(false);
        }
        if self.keeping.as_ref().is_none_or(|keeping| !keeping.is_known) {
            return;
        }
        self.let_go();
        let Some(keeping) = self.keeping.take() else { return };
        let (server, me) = (self.executor.server, self.client.id());
        if !keeping.holds {
            if self.ended.is_none() && self.executor.scratch.ready().next().is_some() {
                self.take_for_blocked_clients();
            } else {
                self.take_all(&keeping.shards);
            }
            self.executor.lease.all_shards().for_each(|shard| shard.kept.release(me));
        }
        self.executor.lease.end_long();
        server.busy.queue.end_script(me);
    }

    /// The commit will serve blocked clients. If another script holds one of their keys, this one runs again after it.
    fn take_for_blocked_clients(&mut self) {
        self.take_all(&self.executor.every_shard());
        let map = self.executor.server.engine.map;
        let ready = self.executor.scratch.ready().map(|(db, name)| (db, map.key(name)));
        let keys = self.executor.reached_keys(ready.collect());
        if let Some(conflict) = self.executor.held_by_script(&keys, self.client.id()) {
            self.begin_again_after(conflict);
        }
    }

    fn take_all(&mut self, shards: &[ShardId]) {
        while !self.executor.lease.exchange(shards) {
            self.watch.serve(self.executor, self.meanwhile);
        }
    }

    fn begin_again_to_keep(&mut self) -> Result<(), Ended> {
        self.habits.note_length(true);
        let mut rerun = self.rerun();
        rerun.keeps = true;
        self.ended = Some(End::Again(rerun));
        Err(Ended)
    }

    fn begin_again_after(&mut self, mut conflict: Conflict) {
        let mut rerun = self.rerun();
        rerun.conflicts += 1;
        if rerun.conflicts >= MOST_CONFLICTS {
            conflict.claims.push(Resource::Keyspace);
        }
        rerun.conflict = Some(conflict);
        self.ended = Some(End::Again(rerun));
    }
}
