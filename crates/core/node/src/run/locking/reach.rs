//! The keys that a write reaches through blocked clients.
//!
//! A write serves blocked clients before it unlocks, or a later client could take the element first. So it needs their keys too, and
//! those of the clients that are blocked on their destinations:
//!
//! ```text
//!   RPUSH jobs ─► BLMOVE jobs active ─► BLPOP active other        needs jobs, active and other
//! ```
//!
//! Clients with the same keys count once. If there are many different ones, the write locks all shards instead of visiting them,
//! so the cost has a bound that does not depend on the number of clients.

use command::keyspec::{Databases, KeyFlags};
use command::row::{Group, Row};
use keyspace::{DbIndex, Key, ShardId, WaitEntry};
use resp::args::Args;
use smallvec::SmallVec;

use crate::run::{Executor, Shards};

/// Keys, each with its database.
pub(crate) type Names<'a> = SmallVec<(DbIndex, Key<'a>), 4>;

/// A write visits at most this many different sets of keys to find its shards.
const MOST_KEY_SETS: usize = 64;

/// What [`Executor::widen`] has found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Widened {
    /// All shards are locked already.
    No,
    /// More shards are needed, and they are the last.
    Fully,
    /// More shards are needed. They have destinations, whose blocked clients are not known yet.
    Partly,
}

impl Executor<'_> {
    /// Whether clients are blocked on keys of these shards, which are locked, and serving them may need other shards.
    #[inline(always)]
    pub(crate) fn is_awaited(&mut self, shards: &[ShardId]) -> bool {
        self.server.engine.map.shards() > 1
            && self.lease.global().is_none()
            && match shards {
                [id] => self.lease.shard(*id).is_some_and(|shard| !shard.waiting.is_empty()),
                _ => self.lease.all_shards().any(|shard| !shard.waiting.is_empty()),
            }
    }

    /// Adds the shards of the blocked clients that these commands may serve. `shards` is and stays ascending.
    pub(crate) fn widen(&mut self, db: DbIndex, shards: &mut Shards, commands: &[(&Row, Args<'_>)]) -> Widened {
        let map = self.server.engine.map;
        // In a cluster all keys of a blocked client are in one slot.
        if map.is_by_slot() || self.lease.holds_all() || !self.is_awaited(shards) {
            return Widened::No;
        }
        let (mut widened, mut is_partial) = (Widened::No, false);
        let is_locked = |hash: u64| self.lease.shard(map.of(hash)).is_some();
        let is_few = self.reach(&mut self.fed_keys(db, commands), MOST_KEY_SETS, |_, waiter| {
            for hash in waiter.hashes() {
                if let Err(at) = shards.binary_search(&map.of(hash)) {
                    shards.insert(at, map.of(hash));
                }
                if !is_locked(hash) {
                    widened = Widened::Fully;
                }
            }
            is_partial |= waiter.destinations().any(|key| !is_locked(key.hash));
        });
        if !is_few {
            *shards = self.every_shard();
            return Widened::Fully;
        }
        if is_partial { Widened::Partly } else { widened }
    }

    /// One of the blocked clients for each set of keys that a change of the `fed` keys may serve, as far as the
    /// locked shards show them.
    pub(crate) fn reached<'a>(&'a self, mut fed: Names<'a>) -> Vec<(DbIndex, &'a WaitEntry)> {
        let mut all = Vec::new();
        self.reach(&mut fed, usize::MAX, |db, waiter| all.push((db, waiter)));
        all
    }

    /// Visits those clients. Returns false, and stops, if there are more than `most`.
    #[inline]
    fn reach<'a>(
        &'a self,
        fed: &mut Names<'a>,
        mut most: usize,
        mut visit: impl FnMut(DbIndex, &'a WaitEntry),
    ) -> bool {
        let mut visited = SmallVec::<(u64, u16, &[u8]), 4>::new();
        while let Some((db, key)) = fed.pop() {
            let shard = self.lease.shard(self.server.engine.map.of(key.hash));
            let Some(found) = shard.and_then(|shard| shard.waiting.key_sets(db, &key)) else { continue };
            let Err(at) = visited.binary_search(&(key.hash, db.0, key.bytes)) else { continue };
            visited.insert(at, (key.hash, db.0, key.bytes));
            let Some(left) = most.checked_sub(found.len()) else { return false };
            most = left;
            for waiter in found {
                waiter.destinations().for_each(|key| fed.push((db, key)));
                visit(db, waiter);
            }
        }
        true
    }

    /// The keys on which these commands may end a wait: those that they write, except by popping.
    #[inline]
    pub(crate) fn fed_keys<'a>(&self, db: DbIndex, commands: &[(&Row, Args<'a>)]) -> Names<'a> {
        let (databases, mut fed) = (self.databases(db, commands), Names::new());
        for (row, args) in commands {
            let Ok(keys) = &row.keys_of(args) else { continue };
            for at in keys {
                let pops = matches!(row.group, Group::List | Group::SortedSet) && at.flags.contains(KeyFlags::DELETE);
                if !pops && !at.flags.contains(KeyFlags::RO) {
                    let key = self.server.engine.map.key(args.at(at.index as usize));
                    databases.iter().for_each(|db| fed.push((*db, key)));
                }
            }
        }
        fed
    }

    /// The databases in which commands may touch their keys: the selected one, and all that `MOVE`, `COPY` or `SELECT` name.
    #[inline]
    pub(crate) fn databases(&self, db: DbIndex, commands: &[(&Row, Args<'_>)]) -> SmallVec<DbIndex, 2> {
        let mut all = SmallVec::inline([db]);
        if commands.iter().any(|(row, _)| row.databases != Databases::None) {
            self.add_named_databases(&mut all, commands);
        }
        all
    }

    #[cold]
    fn add_named_databases(&self, all: &mut SmallVec<DbIndex, 2>, commands: &[(&Row, Args<'_>)]) {
        let count = u32::from(self.seen.latest().env.databases);
        for (row, args) in commands {
            all.extend(row.databases.among(args, count).iter().map(|db| DbIndex(*db as u16)));
        }
        all.sort_unstable();
        all.dedup();
    }
}
