//! Overlaps the cache misses of several lookups in one large set, hash or sorted set.

use std::ops::Range;

use structures::hash::hash;

use crate::Item;

/// The lookups that wait for memory together.
const BATCH: usize = 8;

/// A smaller collection is soon in the CPU cache, and hashing each name twice would gain nothing.
const CACHED_BYTES: usize = 256 * 1024;

/// A collection whose elements are found by the hashes of their names.
pub trait Prefetch {
    /// Whether it is a table of more than so many bytes.
    fn exceeds(&self, bytes: usize) -> bool;

    /// Requests the memory in which names with these hashes will be looked for.
    fn fetch(&self, hashes: &[u64]);

    /// To be called before each of a series of lookups, with the indexes of those that are `left`. Every few calls, it requests
    /// the memory for the next names, which it gets in order from `name`.
    #[inline]
    fn look_ahead<'a>(&self, left: Range<usize>, mut name: impl FnMut(usize) -> Item<'a>) {
        if left.len() > 1 && left.start.is_multiple_of(BATCH) && self.exceeds(CACHED_BYTES) {
            let hashes = &mut [0; BATCH][..left.len().min(BATCH)];
            hashes.iter_mut().zip(left).for_each(|(slot, at)| *slot = name(at).with_bytes(hash));
            self.fetch(hashes);
        }
    }
}
