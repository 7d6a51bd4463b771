//! Sizing a table in advance, for a load whose number of entries is announced.
//!
//! A table that grows entry by entry moves each entry about six times. A split also reads every key of its segment, which is a cache
//! miss and a TLB miss per entry once the data exceed the caches.

use super::resize::{limit, low};
use super::segment::{LARGEST, SIZES, Segment};
use super::{Table, Tally, Thin};
use crate::prefetch::prefetch;

impl<E: Thin> Table<E> {
    /// Makes room for `entries` in all, if that is at least twice the present number and no snapshot walks the table. O(entries).
    pub fn reserve(&mut self, entries: usize) {
        if self.walking != 0 || entries <= limit(LARGEST) || entries / 2 < self.len {
            return;
        }
        // Few segments may split. Other steps of growth read no keys, so many may take one, which keeps the usual density.
        let depth = entries.div_ceil(limit(LARGEST) * 15 / 16).next_power_of_two().ilog2();
        let size = SIZES.into_iter().map(usize::from).find(|&n| limit(n) >= entries >> depth).unwrap_or(LARGEST);
        let mut sized = Table::new();
        sized.parity = self.parity;
        let parts: Vec<_> =
            (0..1_usize << depth).map(|_| (Segment::new(size, depth, self.parity), Tally::EMPTY)).collect();
        sized.assemble(&parts);

        let mut old = std::mem::replace(self, sized);
        let mut at = 0;
        while let Some(&segment) = old.segments.get(at) {
            let earliest = old.tallies[at].earliest;
            old.each_hash(at, u64::BITS, |hash, word| {
                // SAFETY: the slot is in use. It is visited once, and its segment is freed below without dropping entries.
                let mut found = self.insert(hash, unsafe { E::from_raw(word.pointer()) }, &mut ());
                found.set_access(word.access());
                if word.flag() {
                    found.set_flag(true);
                    found.due(earliest);
                }
                true
            });
            at += old.span(segment);
            // SAFETY: its directory words are not read again, and the directory is dropped below.
            unsafe { segment.free() };
        }
        old.segments = Box::default();
    }

    /// Frees reserved room that has not been used, unless a snapshot walks the table. O(segments).
    pub fn trim(&mut self) {
        let mut hash = 0;
        while self.walking == 0
            && let Some((at, segment)) = self.segment_of(hash)
        {
            if segment.buckets() > 1 && (self.tallies[at].len as usize) < low(segment.buckets()) {
                self.shrink(at, &mut ());
            }
            match self.segment_of(hash).map(|(at, segment)| at + self.span(segment)) {
                Some(next) if next < self.segments.len() => hash = self.prefix(next),
                _ => return,
            }
        }
    }

    /// Like [`Table::prefetch`], with the counts that an insertion changes.
    #[inline]
    pub fn prefetch_to_insert(&self, hash: u64) {
        prefetch(self.tallies.as_ptr().wrapping_add(self.directory_index(hash)).cast());
        self.prefetch(hash);
    }

    /// The segment of a hash, with its first index.
    fn segment_of(&self, hash: u64) -> Option<(usize, Segment)> {
        let index = self.directory_index(hash);
        self.segments.get(index).map(|&segment| (self.first_index(index, segment), segment))
    }

    /// Makes the directory of a table that has none, of segments that cover all hashes in order.
    fn assemble(&mut self, parts: &[(Segment, Tally)]) {
        self.depth = parts.iter().map(|(segment, _)| segment.depth()).max().unwrap_or(0);
        let (mut segments, mut tallies) = (Vec::with_capacity(1 << self.depth), Vec::with_capacity(1 << self.depth));
        for &(segment, tally) in parts {
            segments.extend(std::iter::repeat_n(segment, self.span(segment)));
            tallies.push(tally);
            tallies.resize(segments.len(), Tally::EMPTY);
            self.buckets += segment.buckets();
            self.flagged += tally.flagged as usize;
            self.deepest += usize::from(segment.depth() == self.depth);
        }
        self.segments = segments.into();
        self.tallies = tallies.into();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::blob::Blob;
    use crate::hash::hash;

    fn fill(table: &mut Table<Blob>, numbers: std::ops::Range<usize>) {
        for n in numbers {
            let name = n.to_string();
            let mut found = table.insert(hash(name.as_bytes()), Blob::new(name.as_bytes()), &mut ());
            found.set_access(n as u16);
            if n % 3 == 0 {
                found.set_flag(true);
                found.due(7);
            }
        }
    }

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn a_reserved_table_keeps_its_entries_and_ends_as_dense_as_a_grown_one() {
        for (before, announced, total) in [(0, 3000, 0), (0, 3000, 3000), (700, 11_000, 11_000), (500, 8000, 600)] {
            let (mut table, mut grown) = (Table::new(), Table::new());
            fill(&mut grown, 0..total);
            fill(&mut table, 0..before);
            table.reserve(announced);
            table.check();
            assert!(table.memory() > announced * 9);
            let (mut due, mut cursor) = (0, None);
            while cursor != Some(0) {
                cursor = Some(table.next_flagged(cursor.unwrap_or(0), 8, 1000, |_| {
                    due += 1;
                    7
                }));
            }
            assert_eq!(due, before.div_ceil(3));
            fill(&mut table, before..total);
            table.trim();
            table.check();
            assert!(table.memory() <= grown.memory() * 5 / 4 + 100, "{} of {announced}: {}", total, table.memory());
            for n in 0..total {
                let name = n.to_string();
                let found = table.find(hash(name.as_bytes()), name.as_bytes()).expect("it was inserted");
                assert_eq!((found.access(), found.flag()), (n as u16, n % 3 == 0));
            }
        }
    }
}
