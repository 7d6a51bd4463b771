//! A map from keys to what a shard knows about them besides their values: blocked clients, watches.
//!
//! It uses the hash that a [`Key`] already has, so a lookup neither hashes nor copies the name.

use hashbrown::HashTable;

use crate::{DbIndex, Key};

/// A table with room for at most this many entries keeps its memory.
const SMALL: usize = 16;

pub(crate) struct ByKey<V>(HashTable<Entry<V>>);

struct Entry<V> {
    hash: u64,
    db: DbIndex,
    name: Box<[u8]>,
    value: V,
}

impl<V> Entry<V> {
    #[inline(always)]
    fn is(&self, db: DbIndex, key: &Key<'_>) -> bool {
        self.hash == key.hash && self.db == db && *self.name == *key.bytes
    }

    fn table_hash(&self) -> u64 {
        table_hash(self.db, self.hash)
    }
}

/// The hash of a key for a [`HashTable`], which indexes by the low bits. All keys of a shard share those.
#[inline(always)]
pub(crate) fn table_hash(db: DbIndex, hash: u64) -> u64 {
    hash ^ hash >> 32 ^ u64::from(db.0).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl<V> Default for ByKey<V> {
    fn default() -> Self {
        ByKey(HashTable::new())
    }
}

impl<V> ByKey<V> {
    /// The memory of one entry, without its name.
    pub const ENTRY_BYTES: usize = structures::hash::slot_bytes::<Entry<V>>();

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    #[inline]
    pub fn get(&self, db: DbIndex, key: &Key<'_>) -> Option<&V> {
        self.0.find(table_hash(db, key.hash), |entry| entry.is(db, key)).map(|entry| &entry.value)
    }

    #[inline]
    pub fn get_mut(&mut self, db: DbIndex, key: &Key<'_>) -> Option<&mut V> {
        self.0.find_mut(table_hash(db, key.hash), |entry| entry.is(db, key)).map(|entry| &mut entry.value)
    }

    #[inline]
    pub fn get_or_default(&mut self, db: DbIndex, key: &Key<'_>) -> &mut V
    where
        V: Default,
    {
        let entry = self.0.entry(table_hash(db, key.hash), |entry| entry.is(db, key), Entry::table_hash);
        let new = || Entry { hash: key.hash, db, name: key.bytes.into(), value: V::default() };
        &mut entry.or_insert_with(new).into_mut().value
    }

    /// Changes the value of a key, if it has one, and removes it if `change` returns false.
    #[inline]
    pub fn retain_one(&mut self, db: DbIndex, key: &Key<'_>, change: impl FnOnce(&mut V) -> bool) {
        let Ok(mut entry) = self.0.find_entry(table_hash(db, key.hash), |entry| entry.is(db, key)) else { return };
        if !change(&mut entry.get_mut().value) {
            entry.remove();
            if self.0.capacity() > SMALL && self.0.len() < self.0.capacity() / 4 {
                self.shrink();
            }
        }
    }

    /// Spare capacity counts against `maxmemory`.
    #[cold]
    fn shrink(&mut self) {
        self.0.shrink_to(2 * self.0.len(), Entry::table_hash);
    }

    pub fn keys(&self) -> impl Iterator<Item = (DbIndex, &[u8])> {
        self.0.iter().map(|entry| (entry.db, &*entry.name))
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = (DbIndex, &[u8], &mut V)> {
        self.0.iter_mut().map(|entry| (entry.db, &*entry.name, &mut entry.value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_with_one_hash_differ_by_name_and_database() {
        let mut map = ByKey::<usize>::default();
        let all = [(0, b"a"), (0, b"b"), (1, b"a")].map(|(db, name)| (DbIndex(db), Key::hashed(name, 7)));
        all.iter().enumerate().for_each(|(at, (db, key))| *map.get_or_default(*db, key) += at + 1);
        map.retain_one(all[0].0, &all[0].1, |_| false);
        map.retain_one(all[1].0, &all[1].1, |_| true);
        assert_eq!(all.map(|(db, key)| map.get(db, &key).copied()), [None, Some(2), Some(3)]);
    }

    #[test]
    fn keys_of_one_slot_spread_over_the_table_which_shrinks_after_them() {
        let names = Vec::from_fn(1000, |n| format!("{{tag}}{n}"));
        let keys: Vec<Key<'_>> = names.iter().map(|name| crate::ShardMap::by_slot(16).key(name.as_bytes())).collect();
        let buckets: std::collections::BTreeSet<u64> =
            keys.iter().map(|key| table_hash(DbIndex(0), key.hash) % 1024).collect();
        assert!(buckets.len() > 500, "{} buckets", buckets.len());

        let mut map = ByKey::<u8>::default();
        keys.iter().for_each(|key| *map.get_or_default(DbIndex(0), key) = 1);
        keys[1..].iter().for_each(|key| map.retain_one(DbIndex(0), key, |_| false));
        assert_eq!(map.get(DbIndex(0), &keys[0]), Some(&1));
        assert!(map.0.capacity() <= SMALL);
    }
}
