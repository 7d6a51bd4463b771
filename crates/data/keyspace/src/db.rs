//! One database inside one shard.

use structures::entry::{Entry, Payload};
use structures::footprint::Footprint;
use structures::table::Thin;
use value::Value;

use crate::rdb_features::RdbFeatures;
use crate::snapshot::{BigHead, LARGE, LargeEntry, word};
use crate::tables::Tables;
use crate::timed::TimedHashes;
use crate::{DbIndex, ShardMap, SnapshotId, View};

/// How far the place of a table stands above a position inside it, in the cursors of [`Db::walk_detached`].
const PLACE_SHIFT: u32 = structures::table::CURSOR_BITS;

/// The keys of one database that are in one shard. What a lookup reads of it is in its first cache line.
#[repr(C)]
pub struct Db {
    pub(crate) tables: Tables,
    /// The hashes among them that have fields with a time.
    pub(crate) timed: TimedHashes,
    /// The number that this database had at the cut of each snapshot that it is part of, until that ends. SWAPDB moves it
    /// along with the tables.
    pub(crate) at_cut: [Option<DbIndex>; 2],
    /// What has ever been among them that not every reader of a snapshot knows.
    pub(crate) features: RdbFeatures,
    /// Where the next sweep for strings to compress continues.
    pub(crate) sweep_position: u64,
}

impl Db {
    /// An empty database of one of `map`'s shards.
    pub fn new(map: ShardMap) -> Self {
        Db {
            tables: Tables::new(map),
            timed: TimedHashes::default(),
            features: RdbFeatures::default(),
            at_cut: [None; 2],
            sweep_position: 0,
        }
    }

    /// How many keys there are, logically expired ones included.
    pub fn len(&self) -> usize {
        self.tables.len()
    }

    /// Whether there is no key.
    pub fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Whether nothing is lost with it: it has no key, and no snapshot knows it.
    pub(crate) fn is_nothing(&self) -> bool {
        self.is_empty() && self.at_cut == [None; 2] && self.tables.walking() == 0
    }

    /// How many keys have an expiry.
    pub fn expires(&self) -> usize {
        self.tables.flagged()
    }

    /// How many hashes have fields with a time.
    #[inline]
    pub fn timed(&self) -> usize {
        self.timed.len()
    }

    /// Walks a database that has left the keyspace, from `cursor` on (0 at first), about `budget` entries, each with its access word; answers the next
    /// cursor, or `None` at the end.
    ///
    /// Values that are too large to encode in one step are moved to `large` instead.
    pub fn walk_detached(
        &mut self,
        id: SnapshotId,
        cursor: u64,
        budget: usize,
        large: &mut Vec<LargeEntry>,
        mut f: impl FnMut(&Entry<Value>, u32),
    ) -> Option<u64> {
        let (from, position) = ((cursor >> PLACE_SHIFT) as usize, cursor & ((1 << PLACE_SHIFT) - 1));
        let db = self.at_cut[usize::from(id.0)]?;
        let (at, table) = self.tables.walked_by(id.0, from)?;
        let position = if at == from { position } else { 0 };
        let mut names: Vec<(u64, Box<[u8]>)> = Vec::new();
        let next = table.walk(id.0, position, budget, |entry, access| match entry.payload() {
            Payload::Value(value)
                if value.memory() > LARGE || matches!(value, Value::Raw(raw) if raw.len() > LARGE) =>
            {
                names.push((entry.hash(), entry.key().into()))
            }
            _ => f(entry, word(entry, access)),
        });
        large.extend(names.into_iter().filter_map(|(hash, key)| {
            // The entry stays, because a table from which one is removed may shrink.
            let mut found = table.find_mut(hash, &key, &mut ())?;
            let (expire, access) = (found.get().expire(), word(found.get(), found.access()));
            let value = found.get_mut().set_int(0)?;
            Some(LargeEntry::new(db, key, BigHead::of(&value, expire, access), value))
        }));
        if let Some(next) = next {
            return Some((at as u64) << PLACE_SHIFT | next);
        }
        table.end_snapshot(id.0);
        Some((at as u64 + 1) << PLACE_SHIFT)
    }

    /// Every entry, in the table's order.
    pub fn iter(&self) -> impl Iterator<Item = structures::table::Found<'_, Entry<Value>>> {
        self.tables.iter().flat_map(|table| table.iter())
    }

    /// Shows every entry, in the table's order.
    pub fn views(&self) -> impl Iterator<Item = View<'_>> {
        self.tables.iter().flat_map(|table| table.iter()).map(View)
    }

    /// The entries that clients may see, of one slot or of all: not those of slots that are being imported.
    pub fn visible(&self, slot: Option<u16>) -> impl Iterator<Item = View<'_>> {
        let one = slot.filter(|slot| !self.tables.is_hidden(*slot)).and_then(|slot| self.tables.slot(slot));
        let all = slot.is_none().then(|| self.tables.visible());
        one.into_iter().chain(all.into_iter().flatten()).flat_map(|table| table.iter()).map(View)
    }

    /// Shows the entries at a position of the table and answers the next position, 0 at the end. Begin with 0; any
    /// number is a position. A key that is there from the first call to the last is shown at
    /// least once.
    pub fn scan<'d>(&'d self, position: u64, mut f: impl FnMut(View<'d>)) -> u64 {
        self.tables.scan(position, |found| f(View(found)))
    }

    /// Like [`Db::scan`], including slots that are being imported.
    pub fn scan_all<'d>(&'d self, position: u64, mut f: impl FnMut(View<'d>)) -> u64 {
        self.tables.scan_all(position, |found| f(View(found)))
    }

    /// The entry of a key, even if it has expired.
    pub fn get(&self, key: &crate::Key<'_>) -> Option<View<'_>> {
        self.tables.find(key).map(View)
    }

    /// An entry, every one with the same probability.
    pub fn random(&self, coin: &mut impl FnMut() -> u64) -> Option<View<'_>> {
        self.tables.random(coin).map(View)
    }

    /// The bytes of the table itself, entries not counted.
    pub fn overhead(&self) -> usize {
        self.tables.memory() + self.timed.memory()
    }

    /// The bytes of the keys, values and tables. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        self.tables.footprint() + self.timed.memory()
    }

    /// How many keys a slot of this shard has; 0 outside of a cluster. O(1).
    pub fn slot_len(&self, slot: u16) -> usize {
        self.tables.slot(slot).map_or(0, |table| table.len())
    }

    /// The entries of a slot of this shard.
    pub fn slot_views(&self, slot: u16) -> impl Iterator<Item = View<'_>> {
        self.tables.slot(slot).into_iter().flat_map(|table| table.iter()).map(View)
    }

    /// The slots that have keys; `shard` is the shard's number. Ascending.
    pub fn slots(&self, shard: crate::ShardId) -> impl Iterator<Item = u16> {
        self.tables.occupied_slots(shard.0)
    }
}
