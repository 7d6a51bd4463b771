//! Moving a table's memory for active defragmentation.
//!
//! Entries keep their slots and buckets keep their bits, so a move hands nothing over to a snapshot.

use std::mem::ManuallyDrop;

use super::bucket::Bucket;
use super::segment::Segment;
use super::{CURSOR_BITS, Table, Thin, peek};
use crate::defrag::Defrag;

/// An entry that may be reallocated. Dropping this writes its address back to the slot, also during a panic.
struct Lent<'a, E: Thin> {
    bucket: &'a Bucket,
    slot: usize,
    entry: ManuallyDrop<E>,
}

impl<E: Thin> Drop for Lent<'_, E> {
    fn drop(&mut self) {
        // SAFETY: the field is not used again.
        let raw = unsafe { ManuallyDrop::take(&mut self.entry) }.into_raw();
        self.bucket.set_word(self.slot, self.bucket.word(self.slot).with_pointer(raw));
    }
}

impl<E: Thin> Table<E> {
    /// Presents the table as one part, bucket by bucket. `move_entry` must not change the entry's contents.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>, mut move_entry: impl FnMut(&mut E, &mut Defrag<'_>)) {
        if self.segments.is_empty() {
            return;
        }
        self.close_entry();
        defrag.part(|defrag, position| {
            if position == 0 {
                defrag.slice(&mut self.segments);
                defrag.slice(&mut self.tallies);
            }
            let hash = position << (64 - CURSOR_BITS);
            let at = self.directory_index(hash);
            let mut segment = self.segments[at];
            let (first, index) = (self.first_index(at, segment), segment.home(hash).0);
            if index == 0 {
                let words = first..first + self.span(segment);
                // SAFETY: the segment is alive, and these words are all copies of its handle.
                segment = unsafe { Segment::defrag(&mut self.segments[words], defrag) };
            }
            // SAFETY: the segment is alive, and the table is borrowed mutably.
            let bucket = unsafe { segment.bucket(index) };
            for slot in 0..bucket.len() {
                // SAFETY: the slot is in use, and nothing else reads it until `Lent` has written it back.
                let mut lent = Lent { bucket, slot, entry: unsafe { peek::<E>(bucket.word(slot)) } };
                let before = cfg!(debug_assertions).then(|| lent.entry.footprint());
                move_entry(&mut lent.entry, defrag);
                debug_assert_eq!(before, Some(lent.entry.footprint()), "only addresses change");
            }
            Some(self.position(first, segment, index + 1)).filter(|next| next >> CURSOR_BITS == 0)
        });
    }
}
