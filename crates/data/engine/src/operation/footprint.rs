//! Which keys an atomic operation has read and written, so that its reply waits only for the writes to those keys.
//!
//! Keys are traced only under [`Env::offsets_by_key`]. Otherwise, and when the operation does anything that its keys do not
//! describe, it counts as reading and writing all of its shards.

use command::context::Env;
use command::row::{Flags, Row};
use command::traits::Traits;
use keyspace::{Key, Space};
use resp::args::Args;
use structures::trim::Trim;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Extent {
    /// Nothing was traced.
    #[default]
    Unknown,
    /// The operation has touched only the traced keys.
    Keys,
    /// It may have touched any key of its shards.
    Shards,
}

#[derive(Default, Debug)]
pub(super) struct Footprint {
    extent: Extent,
    /// The offset of the last write to any traced key.
    read: u64,
    /// Hashes of the keys written since the last append.
    written: Vec<u64>,
}

impl Footprint {
    #[inline(always)]
    pub(super) fn begin(&mut self) {
        (self.extent, self.read) = (Extent::Unknown, 0);
    }

    #[inline]
    pub(super) fn trim(&mut self) {
        self.written.clear();
        self.written.trim();
    }

    pub(super) fn cover_shards(&mut self) {
        self.extent = Extent::Shards;
    }

    /// Traces a command that has run. `logged`: it added records, if only for keys that it found expired.
    #[inline(never)]
    pub(super) fn trace_call(&mut self, space: &Space<'_>, row: &Row, args: &Args<'_>, logged: bool) {
        if row.traits.intersects(Traits::READS_BY_PATTERN.union(Traits::FOLLOWS_LINKS)) {
            return self.cover_shards();
        }
        let writes = logged || row.has(Flags::WRITE);
        if !space.known_keys().is_empty() {
            return space.known_keys().iter().for_each(|key| self.trace(space, key.hash, writes));
        }
        let keys = row.keys_of(args).unwrap_or_default();
        if keys.is_empty() {
            self.cover_shards();
        }
        keys.iter().for_each(|at| self.trace(space, space.key(args.at(at.index as usize)).hash, writes));
    }

    /// Traces a key that has expired or was evicted.
    pub(super) fn trace_removal(&mut self, space: &Space<'_>, key: &Key<'_>, env: &Env) {
        if env.offsets_by_key {
            self.trace(space, key.hash, true);
        }
    }

    fn trace(&mut self, space: &Space<'_>, hash: u64, writes: bool) {
        if self.extent == Extent::Unknown {
            self.extent = Extent::Keys;
            self.written.clear();
        }
        if let Some(shard) = space.shard_ref(space.map().of(hash)) {
            self.read = self.read.max(shard.key_offset(hash));
        }
        if writes && self.extent == Extent::Keys {
            self.written.push(hash);
        }
    }

    /// The operation has appended its records, which end at `end`.
    #[inline]
    pub(super) fn record(&mut self, space: &mut Space<'_>, end: u64) {
        if self.extent != Extent::Keys {
            return space.shards_mut().for_each(|(_, shard)| shard.last_offset = end);
        }
        for hash in self.written.drain(..) {
            if let Some(shard) = space.shard_mut(space.map().of(hash)) {
                shard.set_key_offset(hash, end);
            }
        }
    }

    /// The offset of the last write to the traced keys, if the operation has touched no others.
    #[inline(always)]
    pub(super) fn read(&self) -> Option<u64> {
        (self.extent == Extent::Keys).then_some(self.read)
    }

    /// The offset of the last write that the operation may have seen. `shards` is that of the last write to its shards.
    #[inline(always)]
    pub(super) fn offset(&self, shards: u64) -> u64 {
        if self.extent == Extent::Keys { self.read } else { self.read.max(shards) }
    }
}
