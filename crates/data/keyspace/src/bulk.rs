//! Changing many shards on several threads: a [`Space`] is divided, and a load builds its entries before it has their shards.

use std::num::NonZeroU16;

use smallvec::SmallVec;
use structures::entry::{Content, Entry, PayloadMut};
use structures::footprint::Footprint;
use structures::record::Arrival;
use structures::table::{Probe, Thin};
use value::{RawString, Value};

use crate::mutation::EMBED_MAX;
use crate::packing::id_of;
use crate::rdb_features::RdbFeatures;
use crate::timed::first_due;
use crate::{DbIndex, Key, Packer, Removed, ShardId, ShardMap, Space};

/// This many entries and their buckets are prefetched together.
const PREFETCHED: usize = 32;

/// A key with its value that is not in a keyspace yet.
pub struct NewEntry {
    entry: Entry<Value>,
    hash: u64,
    db: DbIndex,
    access: u32,
    /// The footprint of an embedded string without a TTL. Storing it then needs no read of memory that another core has written.
    plain_size: Option<NonZeroU16>,
}

/// The value of a [`NewEntry`].
pub enum NewValue<'v> {
    /// A string that is a canonical integer.
    Int(i64),
    /// Any other string.
    Bytes(&'v [u8]),
    /// Any value that is not empty.
    Value(Value),
}

impl NewEntry {
    /// `expire` is in Unix milliseconds, and `access` is a word of the [`AccessClock`](crate::AccessClock).
    #[inline(always)]
    pub fn new(
        db: DbIndex,
        key: &Key<'_>,
        value: NewValue<'_>,
        expire: Option<i64>,
        access: u32,
        packer: &mut Packer,
    ) -> Self {
        let id = if let NewValue::Bytes(bytes) = value { id_of(bytes) } else { None };
        let content = match value {
            NewValue::Int(n) => Content::Int(n),
            NewValue::Bytes(_) if let Some(id) = &id => Content::Id(id.into()),
            NewValue::Bytes(bytes) if bytes.len() <= EMBED_MAX => Content::Bytes(bytes, false),
            NewValue::Bytes(bytes) => Content::Value(Value::Raw(
                RawString::sparse_from(bytes).unwrap_or_else(|| RawString::from_bytes(bytes)),
            )),
            NewValue::Value(value) => Content::Value(value),
        };
        let is_plain = expire.is_none() && !matches!(content, Content::Value(_));
        let mut entry = Entry::packed(key.bytes, content, expire, packer, Arrival::Loaded);
        entry.set_mark((access >> 16) as u8);
        let plain_size = if is_plain { u16::try_from(entry.footprint()).ok().and_then(NonZeroU16::new) } else { None };
        NewEntry { entry, hash: key.hash, db, access, plain_size }
    }

    /// The entry, to change its value.
    pub(crate) fn entry_mut(&mut self) -> &mut Entry<Value> {
        self.plain_size = None;
        &mut self.entry
    }

    /// The hash of its key.
    #[inline]
    pub fn hash(&self) -> u64 {
        self.hash
    }
}

/// A division of the shards into groups of equal size.
#[derive(Clone, Copy, Debug)]
pub struct Groups {
    map: ShardMap,
    count: usize,
}

impl Groups {
    /// At least `wanted` groups, or one for each shard if those are fewer.
    pub fn new(map: ShardMap, wanted: usize) -> Self {
        Groups { map, count: wanted.next_power_of_two().min(map.shards()) }
    }

    /// How many groups there are.
    pub fn count(self) -> usize {
        self.count
    }

    /// The group of a key with this hash.
    #[inline]
    pub fn of(self, hash: u64) -> usize {
        self.of_shard(self.map.of(hash))
    }

    /// A group has every n-th shard, because a `Space` finds evenly spread shards fastest.
    #[inline]
    fn of_shard(self, id: ShardId) -> usize {
        id.index() & (self.count - 1)
    }
}

impl Space<'_> {
    /// One view for each group, with that group's shards. Each has this view's database, time and policies.
    pub fn divide(&mut self, groups: Groups) -> Vec<Space<'_>> {
        let Space { map, db, now, clock, tells_all, on_expired, ends_keys, lookup, overwriting, .. } = *self;
        let each = self.shards.len() / groups.count;
        let mut lists = Vec::from_fn(groups.count, |_| SmallVec::with_capacity(each));
        self.shards_mut().for_each(|(id, shard)| lists[groups.of_shard(id)].push((id, shard)));
        let view = |shards| {
            let mut space = Space::new(map, shards, db, now);
            (space.clock, space.tells_all, space.lookup) = (clock, tells_all, lookup);
            (space.on_expired, space.ends_keys, space.overwriting) = (on_expired, ends_keys, overwriting);
            space
        };
        lists.into_iter().map(view).collect()
    }

    /// A view of the same shards that finds each without a search. `places` stores its index.
    pub fn with_index<'v>(&'v mut self, places: &'v mut Vec<u16>) -> Space<'v> {
        places.resize(self.map.shards(), 0);
        self.shard_ids().zip(0..).for_each(|(id, at)| places[id.index()] = at);
        let mut space = self.divide(Groups::new(self.map, 1)).remove(0);
        space.places = places;
        space
    }

    /// Stores entries in order, each in its own database. Whatever was under their keys is gone.
    pub fn insert_all(&mut self, mut entries: impl Iterator<Item = NewEntry>) {
        let mut chunk = Vec::with_capacity(PREFETCHED);
        loop {
            chunk.extend(entries.by_ref().take(PREFETCHED));
            if chunk.is_empty() {
                return;
            }
            // TLB misses overlap only if few instructions lie between them, so the tables are looked up first.
            let table = |new: &NewEntry| Some(self.shard_ref(self.map.of(new.hash))?.db(new.db).tables.of(new.hash));
            let tables: [_; PREFETCHED] = std::array::from_fn(|at| chunk.get(at).and_then(table));
            for (new, table) in chunk.iter().zip(tables.into_iter().flatten()) {
                table.prefetch_to_insert(new.hash);
                if new.plain_size.is_none() {
                    new.entry.prefetch();
                }
            }
            chunk.drain(..).for_each(|new| self.insert_new(new));
        }
    }

    /// Stores one entry.
    #[inline]
    pub fn insert_new(&mut self, NewEntry { mut entry, hash, db, access, plain_size }: NewEntry) {
        let selected = self.select(db);
        // The hash is enough to find the shard. The name is unpacked only where it is needed.
        let key = Key::hashed(&[], hash);
        let (footprint, expire, is_timed) = match plain_size {
            Some(size) => (usize::from(size.get()), None, false),
            None => {
                if let PayloadMut::Value(value) = entry.payload_mut() {
                    self.share_names_of(&key, value);
                    self.note_features(&key, RdbFeatures::to_remember(value));
                }
                (entry.footprint(), entry.expire(), first_due(entry.payload()).is_some())
            }
        };
        let (table, mut observers) = match self.must_prepare(&key) {
            true => self.change(&Key::hashed(&entry.key(), hash)),
            false => self.shard(&key).parts(db, hash),
        };
        let unusual = match table.probe_by(hash, |other| other.has_key(&entry.key()), &mut observers) {
            Probe::Vacant(vacant) if !is_timed => {
                let mut found = vacant.insert_unread(entry, footprint, &mut observers);
                found.set_access(access as u16);
                if expire.is_some() {
                    found.set_expire(expire);
                }
                None
            }
            _ => Some(entry),
        };
        if let Some(entry) = unusual {
            let name = entry.key().to_vec();
            let key = Key::hashed(&name, hash);
            self.put(&key, Removed::new(entry));
            self.set_access(&key, access);
        }
        self.select(selected);
    }

    /// How many keys a database has in these shards.
    pub fn keys_in(&self, db: DbIndex) -> usize {
        self.shards.iter().map(|(_, shard)| shard.db(db).len()).sum()
    }

    /// Sizes the tables of these shards for a database that will have `keys` keys in all shards together. In a cluster it does
    /// nothing, because the slots of those keys are unknown.
    pub fn reserve(&mut self, db: DbIndex, keys: usize) {
        for (_, shard) in self.shards.iter_mut().filter(|_| !self.map.is_by_slot()) {
            shard.parts(db, 0).0.reserve(keys / self.map.shards());
        }
    }

    /// Frees the room that [`Space::reserve`] has made for keys that did not come.
    pub fn trim(&mut self, db: DbIndex) {
        for (_, shard) in self.shards.iter_mut().filter(|_| !self.map.is_by_slot()) {
            shard.parts(db, 0).0.trim();
        }
    }
}
