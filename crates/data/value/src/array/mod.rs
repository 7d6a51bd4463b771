//! Arrays: strings at indexes from 0 to 2^64 - 2, most of which may be empty.
//!
//! ```text
//!   Array (one word) ─► slices in order     ┌ from 0 ┬ from 128 ┬ from 9 000 000 ┐       `structures::runs`
//!                       cursor              └───┬────┴────┬─────┴───────┬────────┘
//!                                           0 … 127   128 130 977   9 000 004            `slice.rs`
//! ```
//!
//! Only elements take memory, and only elements take time: nothing here is proportional to an index or to the width of a range.
//! A clone shares the slices until one side changes them, so a snapshot takes a clone and writes it while commands go on.
//!
//! Invariants: no slice is empty; the elements of a slice lie before the beginning of the next one.
//!
//! Costs: an element by its index O(log n); a change that, and moving up to 4 kB.

mod data_type;
mod slice;

use std::ops::RangeInclusive;

use structures::defrag::Defrag;
use structures::packed::size_class;
use structures::runs::{Keyed, Runs};
use structures::undo::{LogSlot, Meter, Record};

pub use self::data_type::TYPE;
pub use self::slice::Slice;
use crate::Item;

/// Slices of one run.
const RUN: usize = 128;

/// An array; see the module's page.
#[derive(Clone, Debug, Default)]
pub struct Array {
    parts: Box<Parts>,
}

#[derive(Clone, Debug, Default)]
struct Parts {
    slices: Runs<Slice, RUN>,
    len: usize,
    cursor: u64,
    /// `len` and `cursor` when the undo log started.
    before: LogSlot<(usize, u64)>,
}

impl Record for Array {
    fn record(&mut self, meter: &Meter) {
        let Parts { slices, len, cursor, before } = &mut *self.parts;
        before.start(|| (*len, *cursor));
        slices.record(meter);
    }

    fn is_recording(&self) -> bool {
        self.parts.before.is_some()
    }

    fn rollback(&mut self) {
        let Some(before) = self.parts.before.take() else { return };
        (self.parts.len, self.parts.cursor) = *before;
        self.parts.slices.rollback();
    }

    fn commit(&mut self) {
        *self.parts.before = None;
        self.parts.slices.commit();
    }
}

impl Array {
    /// The greatest index: the one behind it is still a number.
    pub const LAST: u64 = u64::MAX - 1;

    /// An empty array.
    pub fn new() -> Self {
        Self::default()
    }

    /// The count of elements.
    pub fn len(&self) -> usize {
        self.parts.len
    }

    /// Whether there are no elements.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The index behind the last element.
    pub fn end(&self) -> u64 {
        self.parts.slices.last().map_or(0, Slice::end)
    }

    /// Where the next element is inserted; 0 as long as none was.
    pub fn cursor(&self) -> u64 {
        self.parts.cursor
    }

    /// Moves the cursor.
    pub fn seek(&mut self, cursor: u64) {
        self.parts.cursor = cursor;
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        size_class(size_of::<Parts>()) + self.parts.slices.memory()
    }

    /// The count of slices: what decides about lazy freeing.
    pub fn free_effort(&self) -> usize {
        self.parts.slices.len()
    }

    /// The slices in order.
    pub fn slices(&self) -> impl Iterator<Item = &Slice> {
        self.parts.slices.iter()
    }

    /// The element at an index.
    pub fn get(&self, index: u64) -> Option<Item<'_>> {
        self.parts.slices.at_or_before(index)?.get(index)
    }

    /// All elements with their indexes, from either end.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (u64, Item<'_>)> {
        self.range(0..=Self::LAST)
    }

    /// The elements at these indexes, from either end.
    pub fn range(&self, indexes: RangeInclusive<u64>) -> impl DoubleEndedIterator<Item = (u64, Item<'_>)> {
        self.slices_of(indexes.clone()).flat_map(move |slice| slice.elements(slice.places(&indexes)))
    }

    fn slices_of(&self, indexes: RangeInclusive<u64>) -> impl DoubleEndedIterator<Item = &Slice> {
        let from = self.parts.slices.at_or_before(*indexes.start()).map_or(0, Slice::key);
        self.parts.slices.range(from..=*indexes.end())
    }

    /// Puts an element at an index up to [`Array::LAST`]; true if there was none.
    pub fn set(&mut self, index: u64, item: Item<'_>) -> bool {
        debug_assert!(index <= Self::LAST);
        let Parts { slices, len, .. } = &mut *self.parts;
        let item = item.canonical();
        loop {
            let from = slices.at_or_before(index).filter(|slice| slice.reaches(index)).map(Slice::key);
            let new = match from.and_then(|from| slices.get_mut(from)) {
                None => Slice::first_for(index),
                Some(slice) => match slice.set(index, item) {
                    Some(is_new) => {
                        *len += usize::from(is_new);
                        return is_new;
                    }
                    None => slice.split_for(index),
                },
            };
            slices.insert(new);
        }
    }

    /// Removes the elements at these indexes; answers how many there were.
    pub fn remove(&mut self, indexes: RangeInclusive<u64>) -> usize {
        let touched: Vec<_> =
            self.slices_of(indexes.clone()).map(|slice| (slice.key(), slice.places(&indexes))).collect();
        let before = self.len();
        for (from, places) in touched.into_iter().filter(|(_, places)| !places.is_empty()) {
            let Some(slice) = self.parts.slices.get_mut(from) else { continue };
            self.parts.len -= places.len();
            if places.len() == slice.count() {
                self.parts.slices.remove(from);
            } else {
                slice.remove(places);
                self.join(from);
            }
        }
        before - self.len()
    }

    /// Joins a slice to the one before it if both are small, so that what deletions leave does not cost a slice for each element.
    fn join(&mut self, from: u64) -> Option<()> {
        let slices = &mut self.parts.slices;
        let slice = slices.get(from)?;
        let before = slices.at_or_before(from.checked_sub(1)?).filter(|before| before.can_take(slice))?.key();
        let slice = slices.remove(from)?;
        slices.get_mut(before)?.append(&slice);
        Some(())
    }
}

#[cfg(test)]
mod tests;

impl Array {
    /// Presents its allocations for defragmentation.
    pub(crate) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.boxed(&mut self.parts);
        self.parts.slices.defrag(defrag, Slice::defrag);
    }
}
