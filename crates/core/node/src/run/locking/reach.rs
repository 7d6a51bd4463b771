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

use command::keyspec::KeyFlags;
use command::row::{Group, Row};
use keyspace::{DbIndex, ShardId, WaitKeys};
use resp::args::Args;
use smallvec::SmallVec;
use structures::hash::Set;

use crate::run::{Executor, Shards};

/// Keys, each with its database.
pub(crate) type Names<'a> = SmallVec<[(DbIndex, &'a [u8]); 4]>;

/// A write visits at most this many different sets of keys to find its shards.
const MOST_KEY_SETS: usize = 64;

impl Executor<'_> {
    /// Whether clients are blocked on keys of these shards, which are locked, and serving them may need other shards.
    #[inline(always)]
    pub(crate) fn is_awaited(&mut self, shards: &[ShardId]) -> bool {
        self.server.engine.map.shards() > 1
            && self.lease.global().is_none()
            && self.lease.all_shards().any(|shard| !shard.waiting.is_empty())
            && shards.iter().any(|id| self.lease.shard_mut(*id).is_some_and(|shard| !shard.waiting.is_empty()))
    }

    /// Adds the shards of the blocked clients that these commands may serve. Returns whether one of them is not locked yet.
    pub(crate) fn widen(&mut self, db: DbIndex, shards: &mut Shards, commands: &[(&Row, Args<'_>)]) -> bool {
        let map = self.server.engine.map;
        // In a cluster all keys of a blocked client are in one slot.
        if map.is_by_slot() || self.lease.holds_all() || !self.is_awaited(shards) {
            return false;
        }
        match self.reach(self.fed_keys(db, commands), MOST_KEY_SETS) {
            Some(sets) if sets.is_empty() => return false,
            Some(sets) => {
                let more = sets.iter().flat_map(|(_, keys)| keys.hashes()).map(|hash| map.of(*hash));
                *shards = super::ascending(shards.iter().copied().chain(more));
            }
            None => *shards = self.every_shard(),
        }
        !self.lease.covers(shards)
    }

    /// The keys of all blocked clients that a change of the `fed` keys may serve, as far as the locked shards show them.
    pub(crate) fn reached<'a>(&'a self, fed: Names<'a>) -> Vec<(DbIndex, &'a WaitKeys)> {
        self.reach(fed, usize::MAX).unwrap_or_default()
    }

    /// `None` if there are more than `most` sets of keys.
    fn reach<'a>(&'a self, mut fed: Names<'a>, most: usize) -> Option<Vec<(DbIndex, &'a WaitKeys)>> {
        let (mut sets, mut visited) = (Vec::new(), Set::default());
        while let Some((db, name)) = fed.pop() {
            let shard = self.lease.shard(self.server.engine.map.of_key(name));
            let Some(found) = shard.and_then(|shard| shard.waiting.key_sets(db, name)) else { continue };
            if !visited.insert((db, name)) {
                continue;
            }
            if sets.len() + found.len() > most {
                return None;
            }
            for keys in found {
                fed.extend(keys.destinations().iter().map(|name| (db, &**name)));
                sets.push((db, keys));
            }
        }
        Some(sets)
    }

    /// The keys on which these commands may end a wait: those that they write, except by popping.
    pub(crate) fn fed_keys<'a>(&self, db: DbIndex, commands: &[(&Row, Args<'a>)]) -> Names<'a> {
        let databases = self.databases(db, commands);
        let mut keys = Names::new();
        for (row, args) in commands {
            for at in row.keys_of(args).into_iter().flatten() {
                let pops = matches!(row.group, Group::List | Group::SortedSet) && at.flags.contains(KeyFlags::DELETE);
                if !pops && !at.flags.contains(KeyFlags::RO) {
                    keys.extend(databases.iter().map(|db| (*db, args.at(at.index as usize))));
                }
            }
        }
        keys
    }

    /// The databases in which commands may touch their keys: the selected one, and all that `MOVE`, `COPY` or `SELECT` name.
    pub(crate) fn databases(&self, db: DbIndex, commands: &[(&Row, Args<'_>)]) -> SmallVec<[DbIndex; 2]> {
        let count = u32::from(self.seen.latest().env.databases);
        let mut all = SmallVec::from_slice(&[db]);
        for (row, args) in commands {
            all.extend(row.databases.among(args, count).iter().map(|db| DbIndex(*db as u16)));
        }
        all.sort_unstable();
        all.dedup();
        all
    }
}
