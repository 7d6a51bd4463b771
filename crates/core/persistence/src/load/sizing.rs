//! Sizes the tables for the number of keys that a snapshot announces.
//!
//! The number is untrusted, and the length of a streamed snapshot is unknown. So it is believed only when a fixed share of those
//! keys has been loaded, which bounds the memory by a multiple of the bytes received.

use std::collections::BTreeMap;

use keyspace::{DbIndex, Groups, Space};
use platform::Host;
use platform::background::map_in_parallel;

/// One in this many of the announced keys must have arrived.
const PROOF: usize = 32;

/// The databases of a snapshot whose tables are to be sized, or have been.
#[derive(Default)]
pub(super) struct Sizing {
    announced: BTreeMap<DbIndex, usize>,
    reserved: Vec<DbIndex>,
}

impl Sizing {
    /// The snapshot says that the database has this many keys.
    pub fn announce(&mut self, db: DbIndex, keys: u64) {
        if !self.reserved.contains(&db) {
            self.announced.insert(db, usize::try_from(keys).unwrap_or(usize::MAX));
        }
    }

    /// Sizes the tables of the selected database, if enough of its keys are there.
    pub fn reserve(&mut self, host: &dyn Host, space: &mut Space<'_>) {
        let db = space.db;
        let Some(&keys) = self.announced.get(&db) else { return };
        let present = space.keys_in(db);
        if present < keys / PROOF {
            return;
        }
        self.announced.remove(&db);
        let parallelism = host.parallelism();
        if keys.saturating_sub(present) > parallelism.grain * space.map().shards() {
            let groups = Groups::new(space.map(), parallelism.threads);
            map_in_parallel(host, space.divide(groups), |mut space| space.reserve(db, keys));
            self.reserved.push(db);
        }
    }

    /// The snapshot has ended or failed. Frees the room of keys that had expired or did not exist.
    pub fn finish(&mut self, space: &mut Space<'_>) {
        self.announced.clear();
        self.reserved.drain(..).for_each(|db| space.trim(db));
    }
}
