//! Locking: finds the keyspace shards that a command needs, and locks them.
//!
//! The command's key specifications give its keys, and each key's hash gives its shard. A write also serves the clients
//! that are blocked on its keys, which may need the shards of their other keys (`BLMOVE`). Those are added to the lock
//! set before the command runs, which is called *widening* (`reach.rs`). If a shard stays locked by another operation,
//! the command is parked and retried later (`engine::lease`).
//!
//! Widening also adds *linked* keys, which a command reaches through a value (`links.rs`). For example, `TS.ADD` also
//! writes to the destination keys of its time series' compaction rules.
//!
//! `MIGRATE` and long scripts would keep shards locked for too long. So they unlock the shards, and *hold* only their
//! own keys (`frozen` for `MIGRATE`, `conflicts.rs` for scripts). A command that needs a held key is parked, while the
//! other keys of that shard stay available.

pub(crate) mod conflicts;
mod links;
pub(crate) mod plan;
mod reach;
pub mod watch;

use command::binding::Class;
use command::registry::RowId;
use command::row::{Flags, Row};
use command::traits::Traits;
use engine::lease::Taken;
use keyspace::{DbIndex, Key, ShardId, ShardMap};
use resp::args::Args;
use session::Client;
use structures::hint::unlikely;
use structures::number;

use self::links::follows_links;
pub(crate) use self::reach::Widened;
use crate::run::{Executor, Shards};
use crate::server::Server;

/// Sorts shard IDs and removes duplicates.
pub(super) fn ascending(ids: impl Iterator<Item = ShardId>) -> Shards {
    let (mut words, mut used) = ([0u64; ShardMap::MOST / 64], 0);
    for id in ids {
        words[id.index() / 64] |= 1 << (id.index() % 64);
        used = used.max(id.index() / 64 + 1);
    }
    let mut shards = Shards::new();
    for (first, &(mut word)) in (0..).step_by(64).zip(&words[..used]) {
        shards.reserve(word.count_ones() as usize);
        while word != 0 {
            shards.push(ShardId(first + word.trailing_zeros() as u16));
            word &= word - 1;
        }
    }
    shards
}

/// Whether a command needs the global lock when it is part of a larger atomic operation, such as a transaction.
pub(super) fn needs_global_lock(server: &Server, id: RowId, args: Args<'_>) -> bool {
    let (class, row) = (server.handlers.bound[id.index()].class(), server.registry.row(id));
    matches!(commands::class_of(class, &args), Class::Global | Class::Cursor | Class::Slot)
        || row.only_key(args).is_none() && row.keys_of(&args).is_err()
}

impl Executor<'_> {
    /// The shards of a command that is part of a larger atomic operation. `None` if it needs the global lock.
    #[inline]
    pub(crate) fn plan_part(&self, id: RowId, args: Args<'_>) -> Option<Shards> {
        let (class, row) = (self.server.handlers.bound[id.index()].class(), self.server.registry.row(id));
        (!needs_global_lock(self.server, id, args)).then(|| self.plan(row, class, args))
    }

    /// The shards that a command must lock, in ascending order.
    #[inline(always)]
    pub(crate) fn plan(&self, row: &Row, class: Class, args: Args<'_>) -> Shards {
        let map = self.server.engine.map;
        let only = match (class, row.only_key(args)) {
            (Class::Global | Class::Free, _) => return Shards::new(),
            _ if map.shards() == 1 => ShardId(0),
            (Class::Keys, Some(key)) => map.of_key(key),
            _ => return self.plan_several(row, class, args),
        };
        Shards::inline([only])
    }

    /// Like [`Executor::plan`], but reuses the hashes in `keys` unless that is empty.
    #[inline(always)]
    pub(crate) fn plan_hashed(&self, row: &Row, class: Class, args: Args<'_>, keys: &[Key<'_>]) -> Shards {
        let map = self.server.engine.map;
        match (class, keys) {
            (Class::Keys, [key]) => Shards::inline([map.of(key.hash)]),
            (Class::Keys, [_, ..]) => ascending(keys.iter().map(|key| map.of(key.hash))),
            _ => self.plan(row, class, args),
        }
    }

    #[inline(never)]
    fn plan_several(&self, row: &Row, class: Class, args: Args<'_>) -> Shards {
        let map = self.server.engine.map;
        let mut shards = Shards::new();
        match class {
            Class::Global | Class::Free => {}
            Class::Slot => {
                let slot = args.get(2).and_then(number::parse_i64).and_then(|n| u16::try_from(n).ok());
                shards.extend(slot.filter(|_| map.is_by_slot()).map(|slot| map.of_slot(slot)));
            }
            // DBSIZE reads the keyspace without naming a key.
            Class::Keys if row.has(Flags::READONLY) && !row.has_keys() => return self.every_shard(),
            Class::Keys | Class::Patterns | Class::Cursor => match &row.keys_of(&args) {
                Ok(keys) if keys.len() == 1 => shards.push(map.of_key(args.at(keys[0].index as usize))),
                Ok(keys) => return ascending(keys.iter().map(|at| map.of_key(args.at(at.index as usize)))),
                // A script locks shards as it accesses their keys.
                Err(_) if row.is(Traits::RUNS_SCRIPT) => {}
                // The keys cannot be extracted. Lock all shards, and let the handler report the exact error.
                Err(_) => return self.every_shard(),
            },
        }
        shards
    }

    /// All shards, in ascending order.
    pub(crate) fn every_shard(&self) -> Shards {
        (0..self.server.engine.map.shards() as u16).map(ShardId).collect()
    }

    /// Locks `shards`, and the shards of every blocked client that the commands may serve. Those clients must be served
    /// under the same locks as the write, or another client could take the element in between.
    #[inline(always)]
    pub fn take(&mut self, client: &mut Client, shards: &mut Shards, commands: &[(&Row, Args<'_>)]) -> Taken {
        let taken = self.lease.take(shards, &mut client.request.attempt);
        let server = self.server;
        if taken == Taken::Yes
            && unlikely(
                follows_links(commands)
                    || self.is_awaited(shards)
                    || !server.frozen.is_empty()
                    || !server.busy.queue.is_idle(),
            )
        {
            return self.mind_others(client, shards, commands);
        }
        taken
    }

    /// Like [`Executor::take`], but does not wait for keys that `MIGRATE` or a long script holds. A replica applies its
    /// stream this way, because the primary has already ordered it against those.
    #[inline]
    pub(crate) fn take_regardless(
        &mut self,
        client: &mut Client,
        shards: &mut Shards,
        commands: &[(&Row, Args<'_>)],
    ) -> Taken {
        match self.lease.take(shards, &mut client.request.attempt) {
            Taken::Yes if follows_links(commands) || self.is_awaited(shards) => {
                self.take_wide(client, shards, commands)
            }
            taken => taken,
        }
    }

    /// The slow path of [`Executor::take`], with `shards` already locked. Adds the shards of blocked clients and linked
    /// keys, and parks the request if `MIGRATE` or a long script holds one of its keys.
    #[inline(never)]
    fn mind_others(&mut self, client: &mut Client, shards: &mut Shards, commands: &[(&Row, Args<'_>)]) -> Taken {
        let taken = self.take_wide(client, shards, commands);
        if taken == Taken::Yes && self.meets_frozen(client.db, commands) {
            client.request.attempt.reset();
            self.lease.end_operation();
            return Taken::Parked;
        }
        if taken == Taken::Yes
            && let Some(conflict) = self.conflict(client, shards, commands)
        {
            self.wait(client, conflict);
            self.lease.end_operation();
            return Taken::Parked;
        }
        taken
    }

    /// Whether an operation must wait because `MIGRATE` is sending a key that it needs: its own, a linked one, or one
    /// of a blocked client that it may serve. Under the global lock, a write or a script waits while any key is being
    /// sent. Replicated and replayed commands (`obeys`) never wait. The operation's shards must be locked.
    fn meets_frozen(&self, db: DbIndex, commands: &[(&Row, Args<'_>)]) -> bool {
        let server = self.server;
        if server.frozen.is_empty() || self.obeys() {
            return false;
        }
        let may_write = |row: &Row| row.has(Flags::WRITE) || row.is(Traits::RUNS_SCRIPT);
        if self.lease.global().is_some() && commands.iter().any(|(row, _)| may_write(row)) {
            return true;
        }
        let databases = self.databases(db, commands);
        for (row, args) in commands {
            for at in row.keys_of(args).into_iter().flatten() {
                let name = args.at(at.index as usize);
                if databases.iter().any(|db| server.frozen.holds(*db, name)) {
                    return true;
                }
            }
        }
        let mut is_linked = false;
        self.links(db, commands, |db, linked| is_linked |= server.frozen.holds(db, linked.bytes));
        let reached = self.reached(self.fed_keys(db, commands));
        is_linked
            || reached.iter().any(|(db, waiter)| {
                waiter.awaited().chain(waiter.destinations()).any(|key| server.frozen.holds(*db, key.bytes))
            })
    }

    /// Also locks the shards of blocked clients and of linked keys (`links.rs`). If that set keeps growing, locks all
    /// shards.
    fn take_wide(&mut self, client: &mut Client, shards: &mut Shards, commands: &[(&Row, Args<'_>)]) -> Taken {
        for round in 0.. {
            let has_links = follows_links(commands) && self.widen_by_links(client.db, shards, commands);
            let widened = if has_links { Widened::Partly } else { self.widen(client.db, shards, commands) };
            if widened == Widened::No {
                break;
            }
            if round == 2 {
                *shards = self.every_shard();
            }
            if self.lease.try_widen(shards, &mut client.request.attempt) {
                // No shard was unlocked in between, so the computed set is still valid.
                if widened == Widened::Fully {
                    break;
                }
                continue;
            }
            // Stay inside the gate, so that the admission checks remain valid.
            self.lease.drop_shards();
            match self.lease.take(shards, &mut client.request.attempt) {
                Taken::Yes => {}
                other => return other,
            }
        }
        Taken::Yes
    }
}
