//! Releases the spare capacity that a burst has left in a long-lived collection.
//!
//! Spare capacity counts against `maxmemory`, so a table that once held a million subscriptions would evict keys forever.
//! A collection shrinks to twice its length when it is less than a quarter full. Calling [`Trim::trim`] after every removal
//! therefore costs amortized constant time. Small collections keep their memory for reuse.

use std::collections::{BinaryHeap, HashMap, HashSet, VecDeque};
use std::hash::{BuildHasher, Hash};

use smallvec::SmallVec;

use crate::hint::unlikely;

/// A sequence with room for at most this many elements is left alone.
const SMALL: usize = 256;
/// The same for hash tables, of which every shard has several.
const SMALL_TABLE: usize = 16;

/// A collection that can release spare capacity.
pub trait Trim {
    /// Shrinks the collection if it is large and mostly empty.
    fn trim(&mut self);
}

macro_rules! trim {
    ($([$($generics:tt)*] $collection:ty, $small:expr;)+) => {$(
        impl<$($generics)*> Trim for $collection {
            #[inline]
            fn trim(&mut self) {
                if unlikely(self.capacity() > $small) && self.len() < self.capacity() / 4 {
                    self.shrink_to(2 * self.len());
                }
            }
        }
    )+};
}

trim! {
    [T] Vec<T>, SMALL;
    [T] VecDeque<T>, SMALL;
    [T: Ord] BinaryHeap<T>, SMALL;
    [K: Eq + Hash, V, S: BuildHasher] HashMap<K, V, S>, SMALL_TABLE;
    [K: Eq + Hash, S: BuildHasher] HashSet<K, S>, SMALL_TABLE;
}

impl<T, const N: usize> Trim for SmallVec<T, N> {
    fn trim(&mut self) {
        if self.capacity() > SMALL && self.len() < self.capacity() / 4 {
            self.shrink_to(2 * self.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn capacity_follows_the_length_down_in_few_steps() {
        let mut list: Vec<u32> = (0..100_000).collect();
        let mut reallocations = 0;
        while list.pop().is_some() {
            let before = list.capacity();
            list.trim();
            reallocations += usize::from(list.capacity() != before);
            assert!(list.capacity() <= SMALL.max(4 * list.len() + 3));
        }
        assert!(reallocations <= 10, "{reallocations}");
        assert!(list.capacity() > 0, "a small collection keeps its memory");
    }

    #[test]
    fn an_emptied_small_vec_frees_its_block() {
        let mut list = SmallVec::<u32, 1>::with_capacity(100_000);
        list.trim();
        assert!(!list.spilled());
    }
}
