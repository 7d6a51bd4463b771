//! The directory's memory: how does one of a hundred thousand words double without a pause?
//!
//! Copying it is quick, but memory that is new comes from the system page by page, and each page takes microseconds: ten
//! milliseconds for thirty million entries. So a large directory asks for its successor's memory as soon as it exists, and touches one
//! page of it with each step of growth, of which there are many more than pages. It shrinks in place.

use super::Tally;
use super::segment::Segment;

/// Bytes that the system gives at once.
const PAGE: usize = 4096;

/// Memory for a directory that is not needed yet.
pub(super) struct Directory {
    segments: Vec<Segment>,
    tallies: Vec<Tally>,
    /// Pages of each that are there.
    touched: usize,
}

impl Directory {
    pub(super) fn with_capacity(words: usize) -> Directory {
        Directory { segments: Vec::with_capacity(words), tallies: Vec::with_capacity(words), touched: 0 }
    }

    /// For how many words it is.
    pub(super) fn capacity(&self) -> usize {
        self.segments.capacity()
    }

    /// Touches the next page.
    #[inline]
    pub(super) fn touch(&mut self) {
        if let Some(word) = self.segments.spare_capacity_mut().get_mut(self.touched * (PAGE / size_of::<Segment>())) {
            word.write(Segment::NONE);
        }
        if let Some(tally) = self.tallies.spare_capacity_mut().get_mut(self.touched * (PAGE / size_of::<Tally>())) {
            tally.write(Tally::EMPTY);
            self.touched += 1;
        }
    }

    /// A directory twice as long as this one, where each segment stands twice and its tally first.
    pub(super) fn double(mut self, segments: &[Segment], tallies: &[Tally]) -> (Box<[Segment]>, Box<[Tally]>) {
        segments.iter().for_each(|&segment| self.segments.extend_from_slice(&[segment, segment]));
        tallies.iter().for_each(|&tally| self.tallies.extend_from_slice(&[tally, Tally::EMPTY]));
        (self.segments.into(), self.tallies.into())
    }
}

/// Keeps every other word.
pub(super) fn halve<T: Copy>(words: &mut Box<[T]>) {
    let mut all = std::mem::take(words).into_vec();
    let half = all.len() / 2;
    for at in 0..half {
        all[at] = all[2 * at];
    }
    all.truncate(half);
    *words = all.into();
}

#[cfg(test)]
mod tests {
    use super::super::Table;
    use super::*;
    use crate::blob::Blob;
    use crate::hash::hash;

    #[test]
    #[cfg_attr(miri, ignore = "slow")]
    fn a_large_directory_doubles_into_memory_that_is_there() {
        let mut table = Table::new();
        let names: Vec<String> = (0..6_000).map(|n| format!("member:{n}")).collect();
        let mut was_ready = false;
        for name in &names {
            let touched = table.next.as_ref().map(|next| (next.capacity(), next.touched * PAGE / size_of::<Tally>()));
            let before = table.segments.len();
            table.insert(hash(name.as_bytes()), Blob::new(name.as_bytes()), &mut ());
            was_ready |= table.segments.len() > before && touched.is_some_and(|(words, ready)| ready >= words);
        }
        table.check();
        assert!(was_ready);
        for name in &names {
            table.remove(hash(name.as_bytes()), name.as_bytes(), &mut ()).expect("it is there");
        }
        table.check();
    }
}
