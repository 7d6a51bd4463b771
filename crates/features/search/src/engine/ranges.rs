//! The documents of a `NUMERIC` field in the order of their numbers, or those of a `GEO` field by latitude.

use crate::engine::datum::{Datum, ordered_bits};
use crate::index::{DocId, Sorted};

/// The [`ordered_bits`] of a number, and a document that has it.
pub type RangeEntry = (u64, DocId);

/// The least and the greatest number of a range.
pub type Bounds = (f64, f64);

pub const UNBOUNDED: Bounds = (f64::NEG_INFINITY, f64::INFINITY);

#[derive(Clone)]
pub struct Ranges {
    entries: Sorted<RangeEntry>,
    /// Every `stride`-th item of a cell is an entry.
    stride: usize,
    /// The documents with more than one number.
    multi_valued: usize,
}

impl Ranges {
    pub fn new(stride: usize) -> Ranges {
        Ranges { entries: Sorted::default(), stride, multi_valued: 0 }
    }

    /// Follows a change of a document's cell.
    pub fn replace(&mut self, doc: DocId, old: &[Datum], new: &[Datum]) {
        for entry in entries(doc, old, self.stride) {
            self.entries.remove(&entry);
        }
        for entry in entries(doc, new, self.stride) {
            self.entries.insert(entry);
        }
        self.multi_valued += usize::from(new.len() > self.stride);
        self.multi_valued -= usize::from(old.len() > self.stride);
    }

    /// The search for the first entry of a cell, for [`Sorted::prefetch`].
    pub fn search(&self, doc: DocId, cell: &[Datum]) -> Option<(&Sorted<RangeEntry>, RangeEntry)> {
        Some((&self.entries, entries(doc, cell, self.stride).next()?))
    }

    /// Whether no document has more than one entry.
    pub fn is_single_valued(&self) -> bool {
        self.multi_valued == 0
    }

    /// The number of entries in a range, in O(log n).
    pub fn count(&self, bounds: Bounds) -> usize {
        let (low, high) = bits(bounds);
        self.entries.count_before(|it| it.0 <= high).saturating_sub(self.entries.count_before(|it| it.0 < low))
    }

    pub fn ascending(&self, bounds: Bounds) -> impl Iterator<Item = &RangeEntry> {
        let (low, high) = bits(bounds);
        self.entries.iter_from(move |it| it.0 < low).take_while(move |it| it.0 <= high)
    }

    pub fn descending(&self, bounds: Bounds) -> impl Iterator<Item = &RangeEntry> {
        let (low, high) = bits(bounds);
        self.entries.iter_back_from(move |it| it.0 <= high).take_while(move |it| it.0 >= low)
    }

    pub fn records(&self) -> usize {
        self.entries.len()
    }

    pub fn memory(&self) -> usize {
        self.entries.memory()
    }
}

fn entries(doc: DocId, cell: &[Datum], stride: usize) -> impl Iterator<Item = RangeEntry> {
    cell.iter().step_by(stride).filter_map(move |item| Some((ordered_bits(item.to_number()?), doc)))
}

fn bits(bounds: Bounds) -> (u64, u64) {
    (ordered_bits(bounds.0), ordered_bits(bounds.1))
}
