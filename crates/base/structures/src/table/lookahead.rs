//! Brings what a lookup will read into the CPU cache, in three steps: the bucket, the entry, and what the entry owns.
//!
//! Each step reads what the one before has requested. A caller with many keys takes each step for all of them, so that their
//! waits for memory overlap.

use super::bucket::Bucket;
use super::segment::{PLACES, Segment};
use super::{Table, Thin};
use crate::prefetch::{self, prefetch};
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ptr::NonNull;

/// How much of an entry is asked for ahead of its use.
const USUAL_ENTRY: usize = 48;

/// A table of so many entries stays in the cache while it is worked on.
pub const CACHED: usize = 4096;

/// A lookup whose home bucket has been requested. The table cannot change while it lives.
pub struct Prefetch<'a, E: Thin> {
    segment: Segment,
    home: &'a Bucket,
    tag: u8,
    /// The first entry of the home bucket that has this tag, once [`Prefetch::entry`] has looked.
    found: Option<NonNull<u8>>,
    table: PhantomData<&'a Table<E>>,
}

impl<E: Thin> Table<E> {
    /// The first step, which reads only the directory. `None` if the table is empty.
    #[inline(always)]
    pub fn prefetch(&self, hash: u64) -> Option<Prefetch<'_, E>> {
        let segment = *self.segments.get(self.directory_index(hash))?;
        let (home, tag) = segment.home(hash);
        // SAFETY: the segment is in the directory of the borrowed table.
        let home = unsafe { segment.bucket(home) };
        prefetch::for_read(home);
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
        self.found = self.home.matches(self.tag).next().map(|slot| self.home.word(slot).pointer());
        match self.found {
            Some(entry) => {
                // A key may reach into the next line.
                prefetch(entry.as_ptr());
                prefetch(entry.as_ptr().wrapping_add(USUAL_ENTRY - 1));
            }
            None => self.spilled().for_each(prefetch::for_read),
        }
    }

    /// The third step: shows that entry, so that `f` can request what it owns. A spilled entry is only requested now.
    #[inline(always)]
    pub fn owned(&self, f: impl FnOnce(&E)) {
        if let Some(entry) = self.found {
            // SAFETY: the pointer is that of a slot in use, and the table is borrowed for as long as the copy lives.
            return f(&ManuallyDrop::new(unsafe { E::from_raw(entry) }));
        }
        for bucket in self.spilled() {
            bucket.matches(self.tag).for_each(|slot| prefetch::lines(bucket.word(slot).pointer().as_ptr(), 2));
        }
    }

    /// The buckets to which entries of the home bucket have spilled.
    #[inline(always)]
    fn spilled(&self) -> impl Iterator<Item = &Bucket> {
        let (segment, spills) = (self.segment, self.home.spills());
        let home = (std::ptr::from_ref(self.home).addr() - segment.base().addr()) / size_of::<Bucket>();
        let codes = (1..PLACES).filter(move |code| spills >> code & 1 == 1);
        // SAFETY: a place is a bucket of the segment, which is in the directory of the borrowed table.
        codes.map(move |code| unsafe { segment.bucket(segment.place(home, code)) })
    }
}
