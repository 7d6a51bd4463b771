//! A cuckoo filter (Fan et al., 2014) that grows by sub-filters.
//!
//! ```text
//!   hash h ─► fingerprint f = h mod 255 + 1          a slot holds f, or 0 if it is free
//!          ─► buckets h and h xor (f × 0x5bd1e995), modulo the number of buckets
//! ```
//!
//! Each of an item's two buckets follows from the other and the fingerprint. So a fingerprint can make room by moving to its other
//! bucket, and can move to a smaller sub-filter, without its item.
//!
//! Invariants:
//! 1. Every number of buckets is a power of two, and no sub-filter is smaller than the one before it.
//! 2. A deletion takes the match in the newest sub-filter. If that was another item's, the older match serves both items.
//! 3. Victims are chosen by position, not at random, and a failed insertion is undone.

use std::ops::Range;

use command::context::FilterDefaults;
use structures::murmur::hash64;

use crate::filter::{Array, Insertion};

const FREE: u8 = 0;

/// What a filter is created with.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    pub capacity: u64,
    pub bucket_size: u8,
    pub max_iterations: u16,
    /// At most 32,768; 0 means that the filter does not scale.
    pub expansion: u16,
}

impl Options {
    pub fn of(it: FilterDefaults) -> Self {
        Options {
            capacity: it.cuckoo_capacity,
            bucket_size: it.cuckoo_bucket_size,
            max_iterations: it.cuckoo_max_iterations,
            expansion: it.cuckoo_expansion,
        }
    }
}

/// The shape of a cuckoo filter.
#[derive(Clone, Copy, Debug)]
pub struct Table {
    /// Those of the first sub-filter.
    pub buckets: u64,
    pub bucket_size: u8,
    pub max_iterations: u16,
    pub expansion: u16,
    pub sub_filters: u16,
    pub items: u64,
    /// Deletions since the last compaction.
    pub deletions: u64,
}

/// A fingerprint with one of its buckets, which is not yet reduced to the size of a sub-filter.
#[derive(Clone, Copy)]
pub struct Entry {
    fingerprint: u8,
    bucket: u64,
}

impl Entry {
    pub fn of(item: &[u8]) -> Self {
        let hash = hash64(item, 0);
        Entry { fingerprint: (hash % 255) as u8 + 1, bucket: hash }
    }

    fn alternate(self) -> Self {
        Entry { bucket: self.bucket ^ (u64::from(self.fingerprint) * 0x5bd1_e995), ..self }
    }
}

impl Table {
    /// The capacity must be below 2⁶³.
    pub fn new(Options { capacity, bucket_size, max_iterations, expansion }: Options) -> Self {
        let buckets = (capacity / u64::from(bucket_size)).next_power_of_two();
        let expansion = if expansion == 0 { 0 } else { expansion.next_power_of_two() };
        Table { buckets, bucket_size, max_iterations, expansion, sub_filters: 1, items: 0, deletions: 0 }
    }

    /// The number of buckets of each sub-filter.
    pub fn bucket_counts(&self) -> impl Iterator<Item = u64> + use<> {
        let expansion = u64::from(self.expansion);
        std::iter::successors(Some(self.buckets), move |buckets| Some(buckets.saturating_mul(expansion)))
            .take(self.sub_filters.into())
    }

    fn slots(&self, array: &Array, entry: Entry) -> Range<usize> {
        let size = usize::from(self.bucket_size);
        let start = (entry.bucket as usize & (array.len() / size - 1)) * size;
        start..start + size
    }

    /// The first slot in an entry's two buckets that holds `wanted`.
    fn find(&self, array: &Array, entry: Entry, wanted: u8) -> Option<usize> {
        let find_in = |entry| array.position(self.slots(array, entry), |slot| *slot == wanted);
        find_in(entry).or_else(|| find_in(entry.alternate()))
    }

    /// Puts an entry into a free slot of its buckets, if there is one.
    fn place(&self, array: &mut Array, entry: Entry) -> bool {
        self.find(array, entry, FREE).map(|slot| array[slot] = entry.fingerprint).is_some()
    }

    pub fn has(&self, arrays: &[Array], entry: Entry) -> bool {
        arrays.iter().any(|array| self.find(array, entry, entry.fingerprint).is_some())
    }

    /// The matches in both buckets of all sub-filters: at least the number of times that the item was added.
    pub fn count(&self, arrays: &[Array], entry: Entry) -> usize {
        let buckets = arrays.iter().flat_map(|array| [(array, entry), (array, entry.alternate())]);
        let slots = buckets.flat_map(|(array, entry)| array.slices(self.slots(array, entry))).flatten();
        slots.filter(|slot| **slot == entry.fingerprint).count()
    }

    pub fn insert(&mut self, arrays: &mut [Array], entry: Entry) -> Insertion {
        let is_placed = arrays.iter_mut().rev().any(|array| self.place(array, entry))
            || arrays.last_mut().is_some_and(|array| self.displace(array, entry));
        if !is_placed {
            return Insertion::Full;
        }
        self.items = self.items.saturating_add(1);
        Insertion::Added
    }

    /// Evicts a fingerprint to its other bucket, and so on, until one finds a free slot.
    fn displace(&self, array: &mut Array, mut entry: Entry) -> bool {
        let mut path = Vec::new();
        for victim in (0..usize::from(self.bucket_size)).cycle().take(self.max_iterations.into()) {
            let slot = self.slots(array, entry).start + victim;
            std::mem::swap(&mut array[slot], &mut entry.fingerprint);
            path.push(slot);
            entry = entry.alternate();
            if let Some(free) = array.position(self.slots(array, entry), |slot| *slot == FREE) {
                array[free] = entry.fingerprint;
                return true;
            }
        }
        for slot in path.into_iter().rev() {
            std::mem::swap(&mut array[slot], &mut entry.fingerprint);
        }
        false
    }

    /// Removes one copy. Once the deletions exceed a tenth of the items, a filter that has grown is compacted.
    pub fn remove(&mut self, arrays: &mut Vec<Array>, entry: Entry) -> bool {
        let mut newest_first = arrays.iter_mut().rev();
        let found = newest_first.find_map(|array| Some((self.find(array, entry, entry.fingerprint)?, array)));
        let Some((slot, array)) = found else { return false };
        array[slot] = FREE;
        self.items = self.items.saturating_sub(1);
        self.deletions = self.deletions.saturating_add(1);
        if arrays.len() > 1 && self.deletions > self.items / 10 {
            self.compact(arrays);
        }
        true
    }

    /// Moves fingerprints from the last sub-filter to earlier ones, and drops it and goes on if it becomes empty. O(size).
    pub fn compact(&mut self, arrays: &mut Vec<Array>) {
        while let Some((last, earlier)) = arrays.split_last_mut().filter(|(_, earlier)| !earlier.is_empty()) {
            let (mut from, mut is_emptied) = (0, true);
            while let Some(slot) = last.position(from..last.len(), |slot| *slot != FREE) {
                let entry = Entry { fingerprint: last[slot], bucket: (slot / usize::from(self.bucket_size)) as u64 };
                if earlier.iter_mut().any(|array| self.place(array, entry)) {
                    last[slot] = FREE;
                } else {
                    is_emptied = false;
                }
                from = slot + 1;
            }
            if !is_emptied {
                break;
            }
            arrays.pop();
            self.sub_filters -= 1;
        }
        arrays.shrink_to_fit();
        self.deletions = 0;
    }
}
