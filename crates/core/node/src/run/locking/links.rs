//! The keys that commands reach through the values of their keys (`Traits::FOLLOWS_LINKS`).
//!
//! Links are found under the locks of the named keys, before anything changes. If they are in other shards, the operation takes its
//! locks again with those, as it does for blocked clients (`reach.rs`). A link that an earlier command of the same operation makes
//! joins keys that this command names, except after `RESTORE` or a script: then the operation takes all shards.

use command::row::Row;
use command::traits::Traits;
use keyspace::{DbIndex, Key};
use resp::args::Args;

use super::conflicts::{Hashes, hashes_of};
use crate::run::{Executor, Shards};

/// Whether any of the commands follows links.
#[inline(always)]
pub(crate) fn follows_links(commands: &[(&Row, Args<'_>)]) -> bool {
    commands.iter().any(|(row, _)| row.is(Traits::FOLLOWS_LINKS))
}

impl Executor<'_> {
    /// Reports the links of the keys that the commands name, whose shards are locked, if any of the commands follows links.
    pub(crate) fn links(&self, db: DbIndex, commands: &[(&Row, Args<'_>)], mut report: impl FnMut(DbIndex, Key<'_>)) {
        if !follows_links(commands) {
            return;
        }
        let (map, databases) = (self.server.engine.map, self.databases(db, commands));
        for (row, args) in commands {
            for at in row.keys_of(args).into_iter().flatten() {
                let key = map.key(args.at(at.index as usize));
                let Some(shard) = self.lease.shard(map.of(key.hash)) else { continue };
                databases.iter().for_each(|db| shard.links(*db, &key, |linked| report(*db, linked)));
                // A write that creates a series also creates the destinations of `ts-compaction-policy`.
                for name in self.seen.latest().env.defaults.rules.iter().map(|rule| rule.destination(key.bytes)) {
                    let linked = Some(map.key(&name)).filter(|linked| map.may_link(&key, linked));
                    linked.into_iter().for_each(|linked| databases.iter().for_each(|db| report(*db, linked)));
                }
            }
        }
    }

    /// The keys that a command names, and those that it reaches through them. The shards of the former are locked.
    pub(crate) fn used_keys(&self, db: DbIndex, row: &Row, args: Args<'_>) -> Hashes {
        let mut keys: Hashes = hashes_of(self.server.engine.map, row, args).collect();
        self.links(db, &[(row, args)], |_, linked| keys.push(linked.hash));
        keys
    }

    /// Adds the shards of linked keys. Returns whether one of them is not locked yet.
    pub(crate) fn widen_by_links(&self, db: DbIndex, shards: &mut Shards, commands: &[(&Row, Args<'_>)]) -> bool {
        let map = self.server.engine.map;
        // In a cluster a link stays in its slot.
        if !follows_links(commands) || map.is_by_slot() || self.lease.holds_all() {
            return false;
        }
        let named = shards.len();
        if commands.iter().any(|(row, _)| row.is(Traits::UNPACKS) || row.is(Traits::RUNS_SCRIPT)) {
            *shards = self.every_shard();
        } else {
            self.links(db, commands, |_, linked| shards.push(map.of(linked.hash)));
        }
        if shards.len() == named {
            return false;
        }
        *shards = super::ascending(shards.iter().copied());
        !self.lease.covers(shards)
    }
}
