//! Some neighbouring elements of an array, packed.
//!
//! ```text
//!   slots   │ low 16 bits of the index, start │ … │       4 bytes each, in order; a bit of `start` marks an integer
//!   bytes   │ hello │ 2a │ world │ … │                    an element ends where the next one starts
//! ```
//!
//! An integer stands in as few bytes as it needs, little-endian, with its sign in the lowest bit.
//!
//! Invariants:
//! 1. All indexes are at or behind `from` and differ from it in the low 16 bits only.
//! 2. There are at most [`Slice::ELEMENTS`] elements of `BYTES` bytes together, or there is one of any length.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::footprint::arc_size;
use structures::packed::size_class;
use structures::runs::Keyed;

use crate::Item;

const BYTES: usize = 4096;
const LOW: u64 = u16::MAX as u64;
const INTEGER: u16 = 1 << 15;

/// A slice; see the module's page. Its clones share the elements.
#[derive(Clone, Debug)]
pub struct Slice {
    from: u64,
    body: Arc<Body>,
}

#[derive(Clone, Debug, Default)]
struct Body {
    slots: Vec<Slot>,
    bytes: Vec<u8>,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    low: u16,
    start: u16,
}

impl Keyed for Slice {
    type Key = u64;

    fn key(&self) -> u64 {
        self.from
    }

    fn shared_bytes(&self) -> usize {
        self.memory()
    }
}

impl Body {
    /// Where the elements at these places stand in the bytes.
    fn span(&self, places: &Range<usize>) -> Range<usize> {
        let start = |at: usize| self.slots.get(at).map_or(self.bytes.len(), |slot| usize::from(slot.start & !INTEGER));
        start(places.start)..start(places.end)
    }

    /// Puts `new` in place of some bytes, behind which the elements from the place `behind` on stand.
    fn splice(&mut self, old: Range<usize>, new: &[u8], behind: usize) {
        let (had, len) = (self.bytes.len(), self.bytes.len() - old.len() + new.len());
        if len != had {
            if len > self.bytes.capacity() {
                self.bytes.reserve_exact((len + had / 4).min(BYTES).max(len) - had);
            }
            self.bytes.resize(len.max(had), 0);
            self.bytes.copy_within(old.end..had, old.start + new.len());
            self.bytes.truncate(len);
            let shift = len.wrapping_sub(had) as u16;
            self.slots[behind..].iter_mut().for_each(|slot| slot.start = slot.start.wrapping_add(shift));
            if len < self.bytes.capacity() / 2 {
                self.bytes.shrink_to_fit();
            }
        }
        self.bytes[old.start..][..new.len()].copy_from_slice(new);
    }

    /// Appends the elements at some places of another one.
    fn extend(&mut self, other: &Self, places: Range<usize>) {
        let span = other.span(&places);
        let shift = self.bytes.len().wrapping_sub(span.start) as u16;
        self.slots
            .extend(other.slots[places].iter().map(|slot| Slot { start: slot.start.wrapping_add(shift), ..*slot }));
        self.bytes.extend_from_slice(&other.bytes[span]);
    }
}

impl Slice {
    /// The most elements of one.
    pub const ELEMENTS: usize = 128;

    /// An empty one that begins as early as one with this index can.
    pub(super) fn first_for(index: u64) -> Self {
        Self { from: index & !LOW, body: Arc::default() }
    }

    /// The count of elements.
    pub fn count(&self) -> usize {
        self.body.slots.len()
    }

    /// Whether no index between its first element and its last is empty.
    pub fn is_dense(&self) -> bool {
        self.end() - self.index(self.body.slots[0]) == self.count() as u64
    }

    /// The index behind its last element.
    pub(super) fn end(&self) -> u64 {
        self.body.slots.last().map_or(self.from, |slot| self.index(*slot) + 1)
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub(super) fn memory(&self) -> usize {
        let Body { slots, bytes } = &*self.body;
        arc_size(size_of::<Body>()) + size_class(slots.capacity() * size_of::<Slot>()) + size_class(bytes.capacity())
    }

    /// Whether an index that is not before its beginning can stand in it.
    pub(super) fn reaches(&self, index: u64) -> bool {
        index ^ self.from <= LOW
    }

    fn index(&self, slot: Slot) -> u64 {
        self.from & !LOW | u64::from(slot.low)
    }

    /// The place of an index, or that which it would get.
    fn find(&self, index: u64) -> Result<usize, usize> {
        // Where nothing is missing, no search is needed.
        let dense = index.wrapping_sub(self.from) as usize;
        match self.body.slots.get(dense) {
            Some(slot) if self.index(*slot) == index => Ok(dense),
            _ => self.body.slots.binary_search_by_key(&index, |slot| self.index(*slot)),
        }
    }

    /// The places of the elements with these indexes.
    pub(super) fn places(&self, indexes: &RangeInclusive<u64>) -> Range<usize> {
        let (Ok(start) | Err(start)) = self.find(*indexes.start());
        start..self.find(*indexes.end()).map_or_else(|behind| behind, |last| last + 1)
    }

    fn item(&self, at: usize) -> Item<'_> {
        let bytes = &self.body.bytes[self.body.span(&(at..at + 1))];
        if self.body.slots[at].start & INTEGER == 0 {
            return Item::Bytes(bytes);
        }
        let folded = bytes.iter().rev().fold(0, |high, byte| high << 8 | u64::from(*byte));
        Item::Int((folded >> 1).cast_signed() ^ -(folded & 1).cast_signed())
    }

    pub(super) fn get(&self, index: u64) -> Option<Item<'_>> {
        self.find(index).ok().map(|at| self.item(at))
    }

    pub(super) fn elements(&self, places: Range<usize>) -> impl DoubleEndedIterator<Item = (u64, Item<'_>)> {
        places.map(|at| (self.index(self.body.slots[at]), self.item(at)))
    }

    /// Puts an element at an index that it reaches; true if there was none, `None` if there is no room.
    pub(super) fn set(&mut self, index: u64, item: Item<'_>) -> Option<bool> {
        let packed;
        let (mark, bytes) = match item {
            Item::Bytes(bytes) => (0, bytes),
            Item::Packed(packed) => return self.set(index, Item::Bytes(&packed.text())),
            Item::Int(n) => {
                let folded = (n << 1) ^ (n >> 63);
                packed = folded.to_le_bytes();
                (INTEGER, &packed[..8 - folded.leading_zeros() as usize / 8])
            }
        };
        let places = self.find(index).map_or_else(|at| at..at, |at| at..at + 1);
        let (old, others) = (self.body.span(&places), self.count() - places.len());
        if others >= Self::ELEMENTS || others > 0 && self.body.bytes.len() - old.len() + bytes.len() > BYTES {
            return None;
        }
        let (body, slot) = (Arc::make_mut(&mut self.body), Slot { low: index as u16, start: old.start as u16 | mark });
        body.splice(old, bytes, places.end);
        if places.is_empty() {
            if body.slots.capacity() == others {
                body.slots.reserve_exact((4 + others / 4).min(Self::ELEMENTS - others));
            }
            body.slots.insert(places.start, slot);
        } else {
            body.slots[places.start] = slot;
        }
        Some(places.is_empty())
    }

    /// Gives its back part away to make room at an index. A part that is left empty is the one in which that index belongs.
    pub(super) fn split_for(&mut self, index: u64) -> Self {
        // An array that is filled in order, in either direction, gets full slices.
        let (at, from) = match self.find(index) {
            Err(0) => return Self { from: self.index(self.body.slots[0]), body: std::mem::take(&mut self.body) },
            Err(at) if at == self.count() => (at, self.end()),
            _ => (self.count() / 2, self.index(self.body.slots[self.count() / 2])),
        };
        let (places, mut back) = (at..self.count(), Body::default());
        back.extend(&self.body, places.clone());
        self.remove(places);
        Arc::make_mut(&mut self.body).bytes.shrink_to_fit();
        Self { from, body: Arc::new(back) }
    }

    pub(super) fn remove(&mut self, places: Range<usize>) {
        let body = Arc::make_mut(&mut self.body);
        body.splice(body.span(&places), &[], places.end);
        body.slots.drain(places);
        if body.slots.len() <= body.slots.capacity() / 2 {
            body.slots.shrink_to_fit();
        }
    }

    /// Whether it would be half full at most with the elements of the next one.
    pub(super) fn can_take(&self, next: &Self) -> bool {
        self.reaches(next.from)
            && self.count() + next.count() <= Self::ELEMENTS / 2
            && self.body.bytes.len() + next.body.bytes.len() <= BYTES / 2
    }

    pub(super) fn append(&mut self, next: &Self) {
        Arc::make_mut(&mut self.body).extend(&next.body, 0..next.count());
    }
}

impl Slice {
    /// Presents its allocations for defragmentation.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        if let Some(body) = defrag.arc(&mut self.body) {
            defrag.vec(&mut body.slots);
            defrag.vec(&mut body.bytes);
        }
    }
}
