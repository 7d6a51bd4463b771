//! A large array or object: a tree of pages in document order, and for an object an index of its names.
//!
//! Members are added only at the end and their pages never split, so a member stays in one page, and page IDs ascend. The index is
//! a sorted list of `hash of the name (24 bits) | page ID (40 bits)`, one entry per member.

use std::ops::Range;
use std::sync::Arc;

use structures::defrag::Defrag;

use super::packed::{MAX_BYTES, Shape};
use super::page::{Borrowed, Cursor, Owned, Page};
use super::tree::{Footprint, Item, Tree};

/// An object with more members has an index.
const SCANNED_MEMBERS: usize = 64;
const ID_MASK: u64 = (1 << 40) - 1;

#[derive(Clone, Debug)]
pub struct Collection<L> {
    shape: Shape,
    pages: Tree<Arc<Page<L>>>,
    index: Option<Tree<IndexEntry>>,
}

#[derive(Clone, Copy, Debug)]
struct IndexEntry(u64);

impl IndexEntry {
    fn new(name: &[u8], page_id: u64) -> Self {
        IndexEntry(structures::hash::hash(name) & !ID_MASK | page_id)
    }
}

impl Tree<IndexEntry> {
    fn position(&self, entry: IndexEntry) -> usize {
        self.lower_bound(entry.0).map_or(self.width(), |(_, at)| at)
    }

    fn add(&mut self, name: &[u8], page_id: u64) {
        let entry = IndexEntry::new(name, page_id);
        self.insert(self.position(entry), entry);
    }
}

impl<L: Footprint> Collection<L> {
    pub fn new(shape: Shape) -> Self {
        Collection { shape, pages: Tree::new(), index: None }
    }

    pub fn shape(&self) -> Shape {
        self.shape
    }

    pub fn len(&self) -> usize {
        self.pages.width()
    }

    /// The entries from a position to the end of its page, and the position that follows them.
    pub fn page_from(&self, at: usize) -> Option<(Cursor<'_, L>, usize)> {
        let (page, offset) = self.pages.get(at)?;
        Some((page.entries().after(offset), at - offset + page.count()))
    }

    /// The position and value of a member.
    pub fn member(&self, name: &[u8]) -> Option<(usize, Borrowed<'_, L>)> {
        let in_page = |id| {
            let (page, start) = self.pages.lower_bound(id)?;
            page.entries().member(name).map(|(at, value)| (start + at, value))
        };
        let Some(index) = &self.index else { return self.pages.items().find_map(|page| in_page(page.id)) };
        let hash = IndexEntry::new(name, 0);
        let candidates = (index.position(hash)..).map_while(|at| index.get(at)).map(|(entry, _)| entry.0);
        candidates.take_while(|entry| entry & !ID_MASK == hash.0).find_map(|entry| in_page(entry & ID_MASK))
    }

    /// Appends entries, whose names are new.
    pub fn push_page(&mut self, mut page: Page<L>) {
        // A very long name gets a page of its own, or each edit of a neighbour would copy it.
        let has_long_name =
            page.is_oversized() && page.entries().last().is_some_and(|(name, _)| name.len() > MAX_BYTES);
        let last = has_long_name.then(|| page.split_off(page.count() - 1));
        for mut page in std::iter::once(page).chain(last).filter(|page| page.count() > 0) {
            page.id = self.pages.key() + 1;
            if let Some(index) = &mut self.index {
                page.entries().for_each(|(name, _)| index.add(name, page.id));
            }
            self.pages.insert(self.len(), Arc::new(page));
        }
        self.index_if_large();
    }

    /// Appends an element, or a member whose name is new.
    pub fn push(&mut self, name: &[u8], value: Owned<L>) {
        let last = self.len().checked_sub(1).and_then(|last| self.pages.get(last));
        if name.len() > MAX_BYTES || last.is_none_or(|(page, _)| !page.has_room()) {
            let mut page = Page::new(self.shape, 0, &[], Vec::new());
            page.insert(0, name, value);
            return self.push_page(page);
        }
        self.edit_page(self.len(), |page, end| page.insert(end, name, value));
        if let Some(index) = &mut self.index {
            index.add(name, self.pages.key());
        }
        self.index_if_large();
    }

    /// Adds an element to an array.
    pub fn insert(&mut self, at: usize, value: Owned<L>) {
        if at == self.len() {
            self.push(&[], value);
        } else {
            self.edit_page(at, |page, offset| page.insert(offset, &[], value));
        }
    }

    pub fn update(&mut self, at: usize, change: impl FnOnce(&mut Owned<L>)) {
        self.edit_page(at, |page, offset| page.update(offset, change));
    }

    pub fn remove(&mut self, range: Range<usize>) {
        let mut left = range.len();
        while left > 0 {
            let (page, offset) = self.pages.get(range.start).expect("the range is in the collection");
            let count = left.min(page.count() - offset);
            if let Some(index) = &mut self.index {
                for (name, _) in page.entries().after(offset).take(count) {
                    index.remove(index.position(IndexEntry::new(name, page.id)));
                }
            }
            if count == page.count() {
                self.pages.remove(range.start);
            } else {
                self.edit_page(range.start, |page, offset| page.remove(offset..offset + count));
            }
            left -= count;
        }
    }

    fn edit_page(&mut self, at: usize, edit: impl FnOnce(&mut Page<L>, usize)) {
        self.pages.edit(at, |page, offset| {
            let page = Arc::make_mut(page);
            let before = page.byte_len();
            edit(page, offset);
            // A parsed page may be oversized already, and a removal must not allocate another.
            let splits = page.shape() == Shape::Array && page.byte_len() > before && page.is_oversized();
            splits.then(|| Arc::new(page.split_off(page.count() / 2)))
        });
    }

    fn index_if_large(&mut self) {
        if self.shape == Shape::Object && self.index.is_none() && self.len() > SCANNED_MEMBERS {
            let index = self.index.insert(Tree::new());
            for page in self.pages.items() {
                page.entries().for_each(|(name, _)| index.add(name, page.id));
            }
        }
    }
}

impl<L: Footprint> Footprint for Collection<L> {
    fn memory(&self) -> usize {
        self.pages.memory() + self.index.as_ref().map_or(0, Tree::memory)
    }

    fn units(&self) -> usize {
        self.pages.units() + self.index.as_ref().map_or(0, Tree::units)
    }

    fn defrag(&mut self, unit: usize, defrag: &mut Defrag<'_>) {
        match (unit.checked_sub(self.pages.units()), &mut self.index) {
            (Some(unit), Some(index)) => index.defrag(unit, defrag),
            _ => self.pages.defrag(unit, defrag),
        }
    }
}

impl Footprint for IndexEntry {
    fn memory(&self) -> usize {
        0
    }

    fn units(&self) -> usize {
        0
    }

    fn defrag(&mut self, _: usize, _: &mut Defrag<'_>) {}
}

impl Item for IndexEntry {
    fn width(&self) -> usize {
        1
    }

    fn key(&self) -> u64 {
        self.0
    }
}
