//! Visiting many entries: SCAN, random elements, samples for eviction, iteration.

use super::bucket::SLOTS;
use super::find::Found;
use super::lookahead::fetch;
use super::segment::{LARGEST, PLACES, Segment};
use super::{CURSOR_BITS, Table, Thin};

/// Converts a position of [`Table::scan`] into the cursor that a client gets, and back: it reverses the 48 bits.
///
/// A position has only its top bits set, one for each doubling of the table. So a cursor is smaller than the number of
/// buckets, as in Redis. Programs rely on that when they keep a cursor in a double or in 32 bits.
#[inline]
pub fn reverse_cursor(cursor: u64) -> u64 {
    cursor.reverse_bits() >> (64 - CURSOR_BITS)
}

impl<E: Thin> Table<E> {
    /// Visits the entries from `position` to the end of its step, and returns the next position, 0 at the end. Begin with 0.
    ///
    /// A position is a place in hash space below 2^48, and any number is a valid one. An entry that is in the table from the
    /// first call to the last is visited at least once, however the table grows or shrinks between the calls.
    ///
    /// A step is the 256 fractions of a segment that differ only in their tag: the entries of one or two buckets. Unlike the
    /// boundaries of buckets, those of steps have few significant bits; see [`reverse_cursor`].
    pub fn scan<'a>(&'a self, position: u64, mut f: impl FnMut(Found<'a, E>)) -> u64 {
        let hash = position << (64 - CURSOR_BITS);
        let at = self.directory_index(hash);
        let Some(&segment) = self.segments.get(at) else { return 0 };
        let first = segment.fraction(hash);
        let (step, last_home) = (first & !0xff, segment.home_of_fraction(first | 0xff));
        for home in segment.home_of_fraction(first)..last_home + 1 {
            // A home has each tag for at most one fraction, which may be in a neighbouring step.
            let is_in_step = |fraction| fraction >= first && segment.home_of_fraction(fraction) == home;
            // SAFETY: a segment of the directory is alive, and `&self` keeps it unchanged.
            let spills = unsafe { segment.bucket(home) }.spills() | 1;
            for code in (0..PLACES).filter(|code| spills >> code & 1 == 1) {
                // SAFETY: as above.
                let bucket = unsafe { segment.bucket(segment.place(home, code)) };
                for slot in 0..bucket.len() {
                    if bucket.word(slot).code() == code && is_in_step(step | u64::from(bucket.tag(slot))) {
                        // SAFETY: the slot is in use.
                        f(unsafe { Found::new(bucket, slot) });
                    }
                }
            }
        }
        if last_home + 1 < segment.buckets() {
            // The next call is likely to look there.
            // SAFETY: as above.
            fetch(unsafe { segment.bucket(last_home + 1) });
        }
        self.position_of_fraction(self.first_index(at, segment), segment, step + 256) & ((1 << CURSOR_BITS) - 1)
    }

    /// An entry, every one with the same probability. Expected O(1): it draws a slot until it hits one in use.
    pub fn random(&self, rng: &mut impl FnMut() -> u64) -> Option<Found<'_, E>> {
        if self.is_empty() {
            return None;
        }
        // With a directory of one word the segment may be tiny; otherwise slots of absent buckets are drawn, too, so that
        // segments of different sizes and depths get their share.
        let range = if self.depth == 0 { self.segments[0].buckets() } else { LARGEST };
        for _ in 0..1000 {
            let draw = rng();
            let at = self.directory_index(draw);
            let segment = self.segments[at];
            let index = (((draw << self.depth >> 32) * range as u64) >> 32) as usize;
            if self.first_index(at, segment) != at || index >= segment.buckets() {
                continue;
            }
            // SAFETY: a segment of the directory is alive, and `&self` keeps it unchanged.
            let bucket = unsafe { segment.bucket(index) };
            let slot = ((rng() >> 32) as usize * SLOTS) >> 32;
            if slot < bucket.len() {
                // SAFETY: the slot is in use.
                return Some(unsafe { Found::new(bucket, slot) });
            }
        }
        // A nearly empty table: whatever comes next behind a random position.
        let mut found = None;
        self.visit_from(rng() >> (64 - CURSOR_BITS), |entry| {
            found = Some(entry);
            false
        });
        found
    }

    /// Shows `n` entries (all of them if there are fewer) that stand together behind the position that `draw`, a random number,
    /// gives. Nothing but buckets is read unless `f` looks into the entries: access word and flag are in the slot.
    pub fn sample<'a>(&'a self, draw: u64, n: usize, mut f: impl FnMut(Found<'a, E>)) {
        let mut left = n.min(self.len);
        if left > 0 {
            self.visit_from(draw >> (64 - CURSOR_BITS), |entry| {
                f(entry);
                left -= 1;
                left > 0
            });
        }
    }

    /// Visits buckets from a position on, over the end, once around, until `f` answers false.
    fn visit_from<'a>(&'a self, position: u64, mut f: impl FnMut(Found<'a, E>) -> bool) {
        if self.segments.is_empty() {
            return;
        }
        let hash = position << (64 - CURSOR_BITS);
        let mut at = self.first_index(self.directory_index(hash), self.segments[self.directory_index(hash)]);
        let mut segment = self.segments[at];
        let start = (at, segment.home(hash).0);
        let mut index = start.1;
        loop {
            // SAFETY: a segment of the directory is alive, and `&self` keeps it unchanged.
            let bucket = unsafe { segment.bucket(index) };
            for slot in 0..bucket.len() {
                // SAFETY: the slot is in use.
                if !f(unsafe { Found::new(bucket, slot) }) {
                    return;
                }
            }
            index += 1;
            if index == segment.buckets() {
                at = (at + self.span(segment)) % self.segments.len();
                segment = self.segments[at];
                index = 0;
            }
            if (at, index) == start {
                return;
            }
        }
    }

    /// All entries, in no order that means anything.
    pub fn iter(&self) -> Iter<'_, E> {
        Iter { table: self, at: 0, index: 0, slot: 0, left: self.len }
    }
}

/// Iterator over the entries of a table.
pub struct Iter<'a, E: Thin> {
    table: &'a Table<E>,
    at: usize,
    index: usize,
    slot: usize,
    left: usize,
}

impl<E: Thin> Iter<'_, E> {
    /// Goes on in its segment or to the next, and asks for entries so far ahead that they have arrived when the walk is there.
    fn next_bucket(&mut self, mut segment: Segment) {
        const AHEAD: usize = 3;
        (self.slot, self.index) = (0, self.index + 1);
        let mut coming = self.index + AHEAD;
        if self.index == segment.buckets() {
            (self.index, self.at) = (0, self.at + self.table.span(segment));
            let Some(&next) = self.table.segments.get(self.at) else { return };
            (segment, coming) = (next, 0);
        }
        // SAFETY: a segment of the directory is alive, and the table is borrowed.
        (coming..segment.buckets().min(self.index + AHEAD + 1)).for_each(|at| fetch(unsafe { segment.bucket(at) }));
    }
}

impl<'a, E: Thin> Iterator for Iter<'a, E> {
    type Item = Found<'a, E>;

    #[inline]
    fn next(&mut self) -> Option<Found<'a, E>> {
        while let Some(&segment) = self.table.segments.get(self.at) {
            // SAFETY: a segment of the directory is alive, and the table is borrowed for `'a`.
            let bucket = unsafe { segment.bucket(self.index) };
            if self.slot < bucket.len() {
                self.slot += 1;
                self.left = self.left.saturating_sub(1);
                // SAFETY: the slot is in use.
                return Some(unsafe { Found::new(bucket, self.slot - 1) });
            }
            self.next_bucket(segment);
        }
        None
    }

    /// A bucket at a time.
    #[inline]
    fn all<F: FnMut(Self::Item) -> bool>(&mut self, mut f: F) -> bool {
        while let Some(&segment) = self.table.segments.get(self.at) {
            // SAFETY: a segment of the directory is alive, and the table is borrowed for `'a`.
            let bucket = unsafe { segment.bucket(self.index) };
            // SAFETY: the slot is in use.
            let refused = (self.slot..bucket.len()).find(|&slot| !f(unsafe { Found::new(bucket, slot) }));
            let end = refused.map_or(bucket.len(), |slot| slot + 1);
            (self.left, self.slot) = (self.left.saturating_sub(end - self.slot), end);
            if refused.is_some() {
                return false;
            }
            self.next_bucket(segment);
        }
        true
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl<'a, E: Thin> IntoIterator for &'a Table<E> {
    type Item = Found<'a, E>;
    type IntoIter = Iter<'a, E>;

    fn into_iter(self) -> Iter<'a, E> {
        self.iter()
    }
}

/// Takes the entries out of a table, one by one. Buckets are freed at the end.
pub struct IntoIter<E: Thin> {
    table: Table<E>,
    at: usize,
    index: usize,
}

impl<E: Thin> Iterator for IntoIter<E> {
    type Item = E;

    fn next(&mut self) -> Option<E> {
        while let Some(&segment) = self.table.segments.get(self.at) {
            // SAFETY: the segment is alive, and the table is ours.
            let bucket = unsafe { segment.bucket_mut(self.index) };
            if bucket.len() > 0 {
                let (_, word) = bucket.swap_remove(bucket.len() - 1);
                self.table.len -= 1;
                self.table.open = None;
                // SAFETY: the slot owned the entry and is not in use any more.
                return Some(unsafe { E::from_raw(word.pointer()) });
            }
            self.index += 1;
            if self.index == segment.buckets() {
                self.index = 0;
                self.at += self.table.span(segment);
            }
        }
        None
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.table.len, Some(self.table.len))
    }
}

impl<E: Thin> IntoIterator for Table<E> {
    type Item = E;
    type IntoIter = IntoIter<E>;

    fn into_iter(self) -> IntoIter<E> {
        IntoIter { table: self, at: 0, index: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_walk_that_was_stopped_goes_on_where_it_was() {
        let count: u32 = if cfg!(miri) { 500 } else { 2000 };
        let table = Table::of_blobs((0..count).map(u32::to_be_bytes));
        let whole: Vec<_> = table.iter().map(|found| found.raw()).collect();
        for step in [1, 7, 16, 5000] {
            let (mut walk, mut seen) = (table.iter(), Vec::new());
            while !walk.all(|found| {
                seen.push(found.raw());
                seen.len() % step != 0
            }) {
                assert_eq!(walk.size_hint().0, whole.len() - seen.len());
            }
            assert!(seen == whole && whole.len() == count as usize && walk.next().is_none());
        }
    }
}
