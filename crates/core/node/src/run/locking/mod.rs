//! Locking: which shards a command needs, and how it takes them.
//!
//! The key specifications name the keys, the keys their shards. If clients wait for one of the keys that the command may
//! write, serving them may need the shards of their other keys: the command is *widened* by those before it runs
//! (`reach.rs`). What stays taken parks the command (`engine::lease`).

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

/// These shards in order, each once.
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

/// Whether a command needs the global lock when it is one of several in an atomic operation.
pub(super) fn needs_global_lock(server: &Server, id: RowId, args: Args<'_>) -> bool {
    let (class, row) = (server.handlers.bound[id.index()].class(), server.registry.row(id));
    matches!(commands::class_of(class, &args), Class::Global | Class::Cursor | Class::Slot)
        || row.only_key(args).is_none() && row.keys_of(&args).is_err()
}

impl Executor<'_> {
    /// The shards of one of several commands in an atomic operation; `None` if it needs the global lock.
    #[inline]
    pub(crate) fn plan_part(&self, id: RowId, args: Args<'_>) -> Option<Shards> {
        let (class, row) = (self.server.handlers.bound[id.index()].class(), self.server.registry.row(id));
        (!needs_global_lock(self.server, id, args)).then(|| self.plan(row, class, args))
    }

    /// The shards of a command, ascending.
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

    /// The same from its hashed `keys`, unless there are none.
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
                // A script takes what it touches.
                Err(_) if row.is(Traits::RUNS_SCRIPT) => {}
                // Its arguments make no sense; what is wrong with them the command itself says best.
                Err(_) => return self.every_shard(),
            },
        }
        shards
    }

    /// All shards, ascending.
    pub(crate) fn every_shard(&self) -> Shards {
        (0..self.server.engine.map.shards() as u16).map(ShardId).collect()
    }

    /// Takes the shards, and those of every blocked client that the commands may serve: when the operation has run, whoever can
    /// be served must be servable under the locks held, or a third client could steal the element in between.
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

    /// Like [`Executor::take`], but does not wait for keys that `MIGRATE` or a long script holds.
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

    /// The shards are held, and somebody may wait for one of the keys, move it, or keep it.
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

    /// Whether an operation has to wait because a key that it names, or that a client whom it may serve names, is on its way. The
    /// operation has its shards.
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
                // No shard was unlocked, so what was found in them still holds.
                if widened == Widened::Fully {
                    break;
                }
                continue;
            }
            // The gate is not left: the command has been judged behind it.
            self.lease.drop_shards();
            match self.lease.take(shards, &mut client.request.attempt) {
                Taken::Yes => {}
                other => return other,
            }
        }
        Taken::Yes
    }
}
