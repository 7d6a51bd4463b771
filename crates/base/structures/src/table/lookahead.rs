//! Brings what a lookup will read into the CPU cache, in three steps: the bucket, the entry, and what the entry owns.
//!
//! Each step reads what the one before has requested. A caller with many keys takes each step for all of them, so that their
//! waits for memory overlap.

use super::bucket::{Bucket, Word};
use super::segment::{PLACES, Segment};
use super::{Table, Thin, peek};
use crate::prefetch::{self, prefetch};
use std::marker::PhantomData;

/// How much of an entry is asked for ahead of its use.
const USUAL_ENTRY: usize = 48;

/// A table of so many entries stays in the cache while it is worked on.
pub const CACHED: usize = 4096;

/// A lookup whose home bucket has been requested. The table cannot change while it lives.
pub struct Prefetch<'a, E: Thin> {
    segment: Segment,
    home: usize,
    tag: u8,
    /// The first entry of the home bucket that has this tag, once [`Prefetch::entry`] has looked.
    found: Option<Word>,
    table: PhantomData<&'a Table<E>>,
}

impl<E: Thin> Table<E> {
    /// The first step, which reads only the directory. `None` if the table is empty.
    #[inline(always)]
    pub fn prefetch(&self, hash: u64) -> Option<Prefetch<'_, E>> {
        let segment = *self.segments.get(self.directory_index(hash))?;
        let (home, tag) = segment.home(hash);
        prefetch(segment.base().wrapping_add(home).cast());
        Some(Prefetch { segment, home, tag, found: None, table: PhantomData })
    }
}

/// Brings the entries of a bucket towards the cache.
#[inline]
pub(super) fn fetch(bucket: &Bucket) {
    (0..bucket.len()).for_each(|slot| prefetch(bucket.word(slot).pointer().as_ptr()));
}

impl<E: Thin> Prefetch<'_, E> {
    /// The second step: requests the entry that the lookup will compare first, or else the buckets to which it may have spilled.
    #[inline(always)]
    pub fn entry(&mut self) {
        // SAFETY: the segment is in the directory of the borrowed table.
        let bucket = unsafe { self.segment.bucket(self.home) };
        self.found = bucket.matches(self.tag).next().map(|slot| bucket.word(slot));
        match self.found {
            Some(word) => {
                // A key may reach into the next line.
                prefetch(word.pointer().as_ptr());
                prefetch(word.pointer().as_ptr().wrapping_add(USUAL_ENTRY - 1));
            }
            None => self.spilled().for_each(|place| prefetch(self.segment.base().wrapping_add(place).cast())),
        }
    }

    /// The third step: shows that entry, so that `f` can request what it owns. A spilled entry is only requested now.
    #[inline(always)]
    pub fn owned(&self, f: impl FnOnce(&E)) {
        if let Some(word) = self.found {
            // SAFETY: the word is that of a slot in use, and the table is borrowed for as long as the copy lives.
            let entry = unsafe { peek::<E>(word) };
            return f(&entry);
        }
        for place in self.spilled() {
            // SAFETY: as in `entry`; a place is a bucket of the segment.
            let bucket = unsafe { self.segment.bucket(place) };
            bucket.matches(self.tag).for_each(|slot| prefetch::lines(bucket.word(slot).pointer().as_ptr(), 2));
        }
    }

    /// The buckets to which entries of the home bucket have spilled.
    #[inline(always)]
    fn spilled(&self) -> impl Iterator<Item = usize> {
        // SAFETY: as in `entry`.
        let spills = unsafe { self.segment.bucket(self.home) }.spills();
        (1..PLACES).filter(move |code| spills >> code & 1 == 1).map(|code| self.segment.place(self.home, code))
    }
}
