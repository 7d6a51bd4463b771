//! Time does not go back from one script to the next.
//!
//! A script takes an undeclared key when it first touches it. By then another client may have used that key at a later time
//! than the one that the script has read. The script would be ordered after that client and yet have the earlier time, which no
//! serial execution can show. So each shard carries the time of its latest commit (`Shard::last_time`), and such a script runs
//! again.
//!
//! Declared keys are held from the start, so a script that declares its keys never runs again for this reason.

use command::Row;
use command::traits::Traits;
use keyspace::Key;
use script::Ended;

use super::Calls;
use crate::run::Ready;

/// Commands whose reply depends on how the script's time compares with a time that is stored in the key.
fn reveals_time(row: &Row) -> bool {
    matches!(row.fullname, "ttl" | "pttl" | "httl" | "hpttl" | "sttl" | "spttl")
        || matches!(row.fullname, "xpending" | "xinfo|consumers" | "object|idletime")
        || row.is(Traits::COMPARES_TIME)
}

impl Calls<'_, '_> {
    /// The script may have taken the shards of this command, which names `keys`, after its start.
    #[inline(always)]
    pub(super) fn note_late_keys(&mut self, ready: &Ready<'_>, keys: &[Key<'_>]) {
        for key in keys {
            self.follows = self.follows_after(key.hash, self.follows);
        }
        if ready.row.is(Traits::FOLLOWS_LINKS) {
            let (mut follows, command) = (self.follows, [(ready.row, ready.args)]);
            self.executor.links(self.client.db, &command, |_, key| follows = self.follows_after(key.hash, follows));
            self.follows = follows;
        }
    }

    /// The later of `follows` and the last commit in a key's shard, unless this script has held the key since.
    #[inline(always)]
    fn follows_after(&self, hash: u64, follows: i64) -> i64 {
        match self.executor.lease.shard(self.executor.server.engine.map.of(hash)) {
            Some(shard) if shard.last_time > follows && shard.kept.keeper(hash) != Some(self.client.id()) => {
                shard.last_time
            }
            _ => follows,
        }
    }

    /// Ends the run if it has read, or is about to read, a time before that of a client which it follows.
    pub(super) fn check_time(&mut self, ready: &Ready<'_>) -> Result<(), Ended> {
        let is_behind = self.executor.op.told_time.is_some_and(|time| time < self.follows)
            || self.executor.lease.now().0 < self.follows / 1000 && reveals_time(ready.row);
        if !is_behind {
            return Ok(());
        }
        self.executor.lease.renew_now();
        // A long script would release the shard again and meet the same conflict, in its next calls too. So they take the global lock.
        self.begin_again(&[], self.keeping.is_some())
    }
}
