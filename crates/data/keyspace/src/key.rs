//! Names of keys and places: which shard, which slot.

use structures::crc16;
use structures::hint::unlikely;
use structures::table::reverse_cursor;

/// A shard's number, `0 .. shards`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Debug, Default)]
pub struct ShardId(pub u16);

impl ShardId {
    /// The number as an index into a list of shards.
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

/// Which shard a key is in.
///
/// Outside the cluster the shard is a range of the seeded key hash (its low bits: the table inside a shard orders its
/// entries by the high ones), so that a hash tag does not put a whole application on one lock. In a cluster the low bits of
/// the hash *are* the slot, so the same bits make a shard of every n-th slot: those that one node owns, which are mostly
/// neighbours, are spread over all shards.
///
/// Keys are named by the map of the keyspace that they are looked for in: it knows which hash that is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShardMap {
    mask: u16,
    by_slot: bool,
}

impl ShardMap {
    /// How many shards there can be.
    pub const MOST: usize = 1024;

    /// A map onto `shards` shards, a power of two.
    pub fn new(shards: usize) -> Self {
        assert!(shards.is_power_of_two() && shards <= Self::MOST, "the number of shards is a power of two up to 1024");
        ShardMap { mask: (shards - 1) as u16, by_slot: false }
    }

    /// The same for a node of a cluster: a shard is a group of slots.
    pub fn by_slot(shards: usize) -> Self {
        ShardMap { by_slot: true, ..ShardMap::new(shards) }
    }

    /// Whether shards are groups of slots.
    pub fn is_by_slot(self) -> bool {
        self.by_slot
    }

    /// Whether a command on one key may use the other as well: in a cluster they must be in one slot.
    pub fn may_link(self, from: &Key<'_>, to: &Key<'_>) -> bool {
        !self.by_slot || slot_of_hash(from.hash) == slot_of_hash(to.hash)
    }

    /// How many shards there are.
    pub fn shards(self) -> usize {
        usize::from(self.mask) + 1
    }

    /// How many slots a shard has.
    pub fn places(self) -> usize {
        usize::from(crc16::SLOTS) >> self.bits()
    }

    /// Names a key of this keyspace; costs one hash of its bytes, in a cluster one CRC more.
    #[inline(always)]
    pub fn key(self, bytes: &[u8]) -> Key<'_> {
        Key { bytes, hash: self.hash(bytes) }
    }

    /// The hash of a key's name: seeded, and in a cluster with its slot in the low bits, which tables do not use.
    #[inline(always)]
    pub(crate) fn hash(self, name: &[u8]) -> u64 {
        let hash = structures::hash::hash(name);
        if unlikely(self.by_slot) { hash & !SLOT_BITS | u64::from(crc16::slot(name)) } else { hash }
    }

    /// The shard of the key with this name.
    pub fn of_key(self, name: &[u8]) -> ShardId {
        self.of(self.hash(name))
    }

    /// The shard of a key with this hash.
    pub fn of(self, hash: u64) -> ShardId {
        ShardId((hash as u16) & self.mask)
    }

    /// The hash slot of a key.
    #[inline]
    pub fn slot_of(self, key: &Key<'_>) -> u16 {
        if self.by_slot { slot_of_hash(key.hash) } else { crc16::slot(key.bytes) }
    }

    /// The shard of a slot, where shards are groups of slots.
    pub fn of_slot(self, slot: u16) -> ShardId {
        ShardId(slot & self.mask)
    }

    /// How many low bits of a hash, and of a slot, name the shard.
    pub fn bits(self) -> u32 {
        (self.mask + 1).trailing_zeros()
    }

    /// The `SCAN` cursor for a position of [`crate::Db::scan`] in a shard. Its low bits name the table: the shard, or in a
    /// cluster the slot. The rest is that table's cursor, so the whole grows with the data.
    pub fn cursor(self, shard: ShardId, position: u64) -> u64 {
        let table = (position >> POSITION_BITS) << self.bits() | u64::from(shard.0);
        reverse_cursor(position) << self.table_bits() | table
    }

    /// The shard and the position that a cursor stands for. Any number is a cursor.
    pub fn of_cursor(self, cursor: u64) -> (ShardId, u64) {
        let table = cursor & ((1 << self.table_bits()) - 1);
        (self.of(table), (table >> self.bits()) << POSITION_BITS | reverse_cursor(cursor >> self.table_bits()))
    }

    fn table_bits(self) -> u32 {
        if self.by_slot { crc16::SLOTS.trailing_zeros() } else { self.bits() }
    }

    /// The position of [`crate::Db::scan`] at which the keys of a slot begin.
    pub fn position_of_slot(self, slot: u16) -> u64 {
        u64::from(slot >> self.bits()) << POSITION_BITS
    }

    /// The position behind its last key.
    pub fn position_behind_slot(self, slot: u16) -> u64 {
        (u64::from(slot >> self.bits()) + 1) << POSITION_BITS
    }
}

const POSITION_BITS: u32 = structures::table::CURSOR_BITS;

const SLOT_BITS: u64 = crc16::SLOTS as u64 - 1;

/// The slot in a hash of a keyspace that is laid out by slots.
#[inline]
pub(crate) fn slot_of_hash(hash: u64) -> u16 {
    (hash & SLOT_BITS) as u16
}

/// A key as a command names it: its bytes and their hash, taken once.
#[derive(Clone, Copy, Debug)]
pub struct Key<'a> {
    /// The key as the client wrote it.
    pub bytes: &'a [u8],
    /// Its seeded hash, by which shard and bucket are found.
    pub hash: u64,
}

impl<'a> Key<'a> {
    /// Names a key whose hash is known already.
    pub fn hashed(bytes: &'a [u8], hash: u64) -> Self {
        Key { bytes, hash }
    }
}
