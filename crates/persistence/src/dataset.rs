//! What persistence needs from a server to start a snapshot.

use std::collections::BTreeMap;
use std::sync::Arc;

use config::Config;
use keyspace::{AccessClock, DbIndex, RdbFeatures, Shard, ShardMap, UnixMillis};

use crate::records::Accesses;

/// A server's data and settings under the global lock. Borrowing every shard proves that the lock is held.
pub struct Dataset<'a> {
    /// All shards.
    pub shards: Vec<&'a mut Shard>,
    /// Which shard holds which keys.
    pub map: ShardMap,
    /// The current configuration.
    pub config: Arc<Config>,
    /// The time of the operation.
    pub now: UnixMillis,
    /// Interprets the LRU and LFU data of keys.
    pub access_clock: AccessClock,
    /// The code of the function libraries.
    pub functions: Vec<Arc<[u8]>>,
    /// The number of changes since startup.
    pub changes: u64,
    /// A writable replica has made changes that are not in the journal.
    pub has_local_writes: bool,
    /// How often cluster keys that were set aside have been put back.
    pub times_put_back: u64,
}

impl Dataset<'_> {
    /// The data types in use that not every RDB version can store.
    pub fn features(&mut self) -> RdbFeatures {
        RdbFeatures::among(self.shards.iter_mut().map(|shard| &mut **shard))
    }

    /// RDB records carry idle times or frequencies only if the eviction policy uses them.
    pub(crate) fn accesses(&self) -> Accesses {
        let policy = self.config.memory.maxmemory_policy;
        let is_used = policy.is_lru() || policy.is_lrm() || policy.is_lfu();
        if is_used { Accesses::told(self.access_clock) } else { Accesses::default() }
    }

    /// The number of keys, and of keys with a TTL, in each database that has any.
    pub(crate) fn sizes(&self) -> Vec<(DbIndex, (u64, u64))> {
        let mut sizes = BTreeMap::<_, (u64, u64)>::new();
        for (db, part) in self.shards.iter().flat_map(|shard| shard.present()).filter(|(_, part)| !part.is_empty()) {
            let (keys, expires) = sizes.entry(db).or_default();
            *keys += part.len() as u64;
            *expires += part.expires() as u64;
        }
        sizes.into_iter().collect()
    }

    pub(crate) fn seconds(&self) -> i64 {
        self.now.0 / 1000
    }
}
