//! The journal offset of the last write to each key, approximated by a small table per shard.
//!
//! A reply waits until the writes that it reveals are durable. [`Shard::last_offset`] alone would make every read wait behind any
//! write to its shard. The table is indexed by key hash, so it also covers deleted keys, and a collision only delays a reply.
//!
//! A write that names no keys sets only `last_offset`. The table then no longer matches it and is ignored, so such writers need
//! not know that there is a table.

use crate::Shard;

/// Table slots for all shards together, and the minimum for one shard.
const SLOTS: usize = 8192;
const MIN_SLOTS: usize = 64;

pub(crate) struct KeyOffsets {
    /// The table is valid while `last_offset` has this value.
    as_of: u64,
    /// The offset of the last write that may have changed any key.
    floor: u64,
    slots: Box<[u64]>,
}

impl KeyOffsets {
    /// The low bits of a hash select the shard or the cluster slot.
    fn index(&self, hash: u64) -> usize {
        (hash >> 32) as usize & (self.slots.len() - 1)
    }
}

impl Shard {
    /// A journal offset at or after the last write to the key with this hash.
    pub fn key_offset(&self, hash: u64) -> u64 {
        match &self.key_offsets {
            Some(table) if table.as_of == self.last_offset => table.floor.max(table.slots[table.index(hash)]),
            _ => self.last_offset,
        }
    }

    /// Records a write to the key with this hash that ends at journal offset `end`.
    pub fn set_key_offset(&mut self, hash: u64, end: u64) {
        if end < self.last_offset {
            // The journal has restarted at a lower offset.
            (self.key_offsets, self.last_offset) = (None, end);
        }
        let (last, slots) = (self.last_offset, (SLOTS / self.map.shards()).max(MIN_SLOTS));
        let new = || Box::new(KeyOffsets { as_of: last, floor: last, slots: vec![0; slots].into() });
        let table = self.key_offsets.get_or_insert_with(new);
        if table.as_of != last {
            table.floor = last;
        }
        table.slots[table.index(hash)] = end;
        (table.as_of, self.last_offset) = (end, end);
    }
}

#[cfg(test)]
mod tests {
    use crate::{Shard, ShardMap};

    #[test]
    fn a_write_without_keys_counts_for_every_key() {
        let (mut shard, a, b) = (Shard::new(1, ShardMap::new(1)), 1 << 32, 2 << 32);
        shard.set_key_offset(a, 10);
        assert_eq!((shard.key_offset(a), shard.key_offset(b)), (10, 0));
        shard.last_offset = 20;
        assert_eq!((shard.key_offset(a), shard.key_offset(b)), (20, 20));
        shard.set_key_offset(a, 30);
        assert_eq!((shard.key_offset(a), shard.key_offset(b)), (30, 20));
        shard.set_key_offset(b, 5);
        assert_eq!((shard.key_offset(a), shard.key_offset(b)), (5, 5), "offsets from before a restart are forgotten");
    }
}
