//! A keyspace that nobody sees yet.
//!
//! ```text
//!   snapshot ─► Staging (the link's own, no lock) ──┐ world held
//!   the shards that clients read ─────────────────┴─► exchanged, database by database
//! ```
//!
//! What a primary sends is loaded here, so that loading takes no lock and half a snapshot is nowhere to be seen: when the
//! link breaks, it is dropped. The exchange costs a step per shard and database, whatever is in them.

use std::sync::Arc;

use keyspace::compression::Compression;
use keyspace::{Db, DbIndex, Packer, Shard, ShardId, ShardMap, Space, Templates, UnixMillis};
use structures::record::NameTable;

/// See the head of this file.
pub struct Staging {
    map: ShardMap,
    shards: Vec<Shard>,
    /// The field names of its hashes.
    pub names: NameTable,
}

impl Staging {
    /// Nothing yet. `map` and `databases` are those of the keyspace that it is to replace.
    pub fn new(map: ShardMap, databases: usize) -> Self {
        let mut shards = Vec::from_fn(map.shards(), |_| Shard::new(databases, map));
        let names = NameTable::default();
        shards.iter_mut().for_each(|shard| shard.keep_names_in(&names));
        Staging { map, shards, names }
    }

    /// Makes it compress what is loaded, like the keyspace that it is to replace.
    pub fn with_compression(mut self, compression: &Arc<Compression>) -> Self {
        self.shards.iter_mut().for_each(|shard| shard.compression = compression.clone());
        self
    }

    /// Makes it pack keys with the templates of the keyspace that it is to replace.
    pub fn with_templates(mut self, templates: &Templates) -> Self {
        self.shards.iter_mut().for_each(|shard| shard.packer = Packer::new(templates));
        self
    }

    /// All of it, as an operation's view.
    pub fn space(&mut self, db: DbIndex, now: UnixMillis) -> Space<'_> {
        let shards = self.shards.iter_mut().enumerate().map(|(at, shard)| (ShardId(at as u16), shard)).collect();
        Space::new(self.map, shards, db, now)
    }

    /// Puts it in place. The databases of `seen`, which has every shard, are empty.
    pub fn install(mut self, seen: &mut Space<'_>) {
        seen.replace_names(&self.names);
        for (id, shard) in seen.shards_mut() {
            for (db, table) in dbs(&mut self.shards[id.index()]) {
                shard.put_db(db, table);
            }
        }
    }

    /// Takes out the keys of every slot, of a keyspace that is laid out by slots.
    pub fn take_slots(mut self) -> Vec<(u16, DbIndex, Db)> {
        let mut taken = Vec::new();
        for (at, shard) in self.shards.iter_mut().enumerate() {
            for db in (0..shard.databases() as u16).map(DbIndex) {
                let slots: Vec<u16> = shard.db(db).slots(ShardId(at as u16)).collect();
                taken.extend(slots.into_iter().filter_map(|slot| Some((slot, db, shard.take_slot(db, slot)?))));
            }
        }
        taken
    }

    /// It is of no use: what is to be freed.
    pub fn give_up(mut self) -> Vec<Db> {
        self.shards.iter_mut().flat_map(|shard| dbs(shard).collect::<Vec<_>>()).map(|(_, db)| db).collect()
    }
}

/// The databases of a shard that have keys, taken out.
fn dbs(shard: &mut Shard) -> impl Iterator<Item = (DbIndex, Db)> {
    let held: Vec<DbIndex> = shard.present().filter(|(_, keys)| !keys.is_empty()).map(|(db, _)| db).collect();
    held.into_iter().filter_map(|db| Some((db, shard.take_db(db)?)))
}

#[cfg(test)]
mod tests {
    use keyspace::{DbIndex, Expiry, ShardMap, UnixMillis};

    use super::Staging;

    #[test]
    fn what_was_loaded_apart_is_there_after_the_exchange() {
        let map = ShardMap::new(4);
        let (mut seen, mut new) = (Staging::new(map, 2), Staging::new(map, 2));
        for n in 0..100 {
            let name = format!("k{n}");
            new.space(DbIndex(1), UnixMillis(0)).set_int(&map.key(name.as_bytes()), n, Expiry::None);
        }
        let count = |staging: &mut Staging, db| {
            let space = staging.space(DbIndex(db), UnixMillis(0));
            (0..100).filter(|n| space.glance(&space.key(format!("k{n}").as_bytes())).is_some()).count()
        };
        assert_eq!((count(&mut seen, 1), count(&mut new, 1)), (0, 100));
        new.install(&mut seen.space(DbIndex(0), UnixMillis(0)));
        assert_eq!((count(&mut seen, 0), count(&mut seen, 1)), (0, 100));
        assert_eq!(seen.give_up().len(), 4);
    }
}
