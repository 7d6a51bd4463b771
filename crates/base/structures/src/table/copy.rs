//! A copy of a table, entry for entry in the same place: nothing is hashed, looked for or moved.

use super::bucket::Bucket;
use super::segment::Segment;
use super::{Table, Thin, peek, prefetch};
use std::marker::PhantomData;

impl<E: Thin> Table<E> {
    /// A table of copies, which `copy` makes. Access words and flags are copied as well; no snapshot walks the copy.
    pub fn copy(&self, mut copy: impl FnMut(&E) -> E) -> Table<E> {
        let mut entry_bytes = 0;
        let mut segments = Vec::with_capacity(self.segments.len());
        while let Some(&old) = self.segments.get(segments.len()) {
            let new = Segment::new(old.buckets(), old.depth(), 0);
            for index in 0..old.buckets() {
                // SAFETY: a segment of the directory is alive, and `&self` keeps it unchanged.
                let bucket = unsafe { old.bucket(index) };
                if index + 1 < old.buckets() {
                    // SAFETY: as above.
                    fetch(unsafe { old.bucket(index + 1) });
                }
                // SAFETY: the index is below its buckets, and nobody else knows the new segment.
                unsafe { new.bucket_mut(index) }.copy_from(bucket, |word| {
                    // SAFETY: the slot is in use, and `&self` keeps its entry.
                    let entry = unsafe { peek::<E>(word) };
                    let entry = copy(&entry);
                    entry_bytes += entry.footprint();
                    word.with_pointer(entry.into_raw())
                });
            }
            segments.extend(std::iter::repeat_n(new, self.span(old)));
        }
        Table {
            segments: segments.into(),
            tallies: self.tallies.clone(),
            len: self.len,
            flagged: self.flagged,
            entry_bytes,
            open: None,
            next: None,
            buckets: self.buckets,
            deepest: self.deepest,
            depth: self.depth,
            parity: 0,
            walking: 0,
            owned: PhantomData,
        }
    }
}

/// Brings the entries of a bucket towards the cache.
#[inline]
pub(super) fn fetch(bucket: &Bucket) {
    (0..bucket.len()).for_each(|slot| prefetch(bucket.word(slot).pointer().as_ptr()));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blob::Blob;
    use crate::hash::hash;

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn a_copy_has_the_same_entries_and_changes_alone() {
        for n in [0, 1, 5, 400, 30_000] {
            let mut table = Table::new();
            for i in 0..n {
                let name = format!("member:{i}");
                let mut found = table.insert(hash(name.as_bytes()), Blob::new(name.as_bytes()), &mut ());
                if i % 3 == 0 {
                    found.set_flag(true);
                    found.due(i);
                }
            }
            // Its buckets are marked in another way while and after a snapshot has walked it.
            table.begin_snapshot(0);
            let mut copy = table.copy(Blob::clone);
            copy.check();
            assert_eq!((copy.len(), copy.flagged()), (table.len(), table.flagged()));
            for i in 0..n {
                let name = format!("member:{i}");
                assert_eq!(
                    copy.remove(hash(name.as_bytes()), name.as_bytes(), &mut ()).as_ref().map(Blob::bytes),
                    Some(name.as_bytes())
                );
            }
            copy.check();
            assert_eq!((copy.len(), table.len()), (0, n as usize));
            table.abandon_snapshot(0);
        }
    }
}
