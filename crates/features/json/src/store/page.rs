//! A run of consecutive elements or members: small values inline, large ones (`L`) as links.

use std::ops::Range;
use std::sync::Arc;

use structures::defrag::Defrag;
use structures::packed::size_class;
use structures::varint;

use super::packed::{self, LINK, Shape};
use super::tree::{Footprint, Item, arc_memory, defrag_among, vec_memory};

/// Entries of up to a kilobyte each come close to a size class before they take this many bytes.
const MOST_PARSED_BYTES: usize = 16 * 1024;

/// A value.
#[derive(Clone, Debug)]
pub enum Owned<L> {
    Packed(Box<[u8]>),
    Linked(L),
}

/// A value inside another.
#[derive(Debug)]
pub enum Borrowed<'a, L> {
    Packed(&'a [u8]),
    Linked(&'a L),
}

impl<L> Clone for Borrowed<'_, L> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<L> Copy for Borrowed<'_, L> {}

impl<L> Owned<L> {
    pub fn get(&self) -> Borrowed<'_, L> {
        match self {
            Owned::Packed(bytes) => Borrowed::Packed(bytes),
            Owned::Linked(link) => Borrowed::Linked(link),
        }
    }
}

impl<L: Clone> Borrowed<'_, L> {
    pub fn cloned(self) -> Owned<L> {
        match self {
            Borrowed::Packed(bytes) => Owned::Packed(bytes.into()),
            Borrowed::Linked(link) => Owned::Linked(link.clone()),
        }
    }
}

/// Reads the entries of a page or of a packed container, with their names. An element's name is empty.
pub struct Cursor<'a, L> {
    shape: Shape,
    bytes: &'a [u8],
    links: &'a [L],
}

impl<'a, L> Cursor<'a, L> {
    pub fn new(shape: Shape, bytes: &'a [u8], links: &'a [L]) -> Self {
        Cursor { shape, bytes, links }
    }

    /// The cursor after so many entries.
    pub fn after(mut self, count: usize) -> Self {
        self.by_ref().take(count).for_each(drop);
        self
    }

    /// The position and value of a member.
    pub fn member(self, name: &[u8]) -> Option<(usize, Borrowed<'a, L>)> {
        self.enumerate().find_map(|(at, (own, value))| (own == name).then_some((at, value)))
    }
}

impl<'a, L> Iterator for Cursor<'a, L> {
    type Item = (&'a [u8], Borrowed<'a, L>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.bytes.is_empty() {
            return None;
        }
        let name = if self.shape == Shape::Object { varint::read_bytes(&mut self.bytes)? } else { &[] };
        let value;
        (value, self.bytes) = self.bytes.split_at(packed::size(self.bytes));
        Some((
            name,
            if value[0] == LINK { Borrowed::Linked(self.links.split_off_first()?) } else { Borrowed::Packed(value) },
        ))
    }
}

#[derive(Clone, Debug)]
pub struct Page<L> {
    /// Ascends within an object, whose index refers to it.
    pub id: u64,
    shape: Shape,
    count: usize,
    bytes: Vec<u8>,
    links: Vec<L>,
    linked_memory: usize,
    linked_units: usize,
}

impl<L: Footprint> Page<L> {
    /// A page of `count` encoded entries.
    pub fn new(shape: Shape, count: usize, bytes: &[u8], links: Vec<L>) -> Self {
        let mut page = Page { id: 0, shape, count, bytes: bytes.to_vec(), links, linked_memory: 0, linked_units: 0 };
        page.sum_links();
        page
    }

    /// Whether a parser closes a page of so many entries and bytes. It goes on until the page wastes at most a tenth,
    /// so that a loaded document is not larger than one whose values have grown in place.
    pub fn is_complete(shape: Shape, count: usize, bytes: usize) -> bool {
        let allocated = arc_memory(size_of::<Self>()) + size_of::<Arc<Self>>() + size_class(bytes);
        !shape.fits(count, 0) || allocated <= bytes + bytes / 10 || bytes > MOST_PARSED_BYTES
    }

    pub fn shape(&self) -> Shape {
        self.shape
    }

    pub fn count(&self) -> usize {
        self.count
    }

    /// The bytes of its entries, without their large values.
    pub fn byte_len(&self) -> usize {
        self.bytes.len()
    }

    pub fn entries(&self) -> Cursor<'_, L> {
        Cursor::new(self.shape, &self.bytes, &self.links)
    }

    /// Whether another entry may be added at its end.
    pub fn has_room(&self) -> bool {
        self.shape.fits(self.count, self.bytes.len())
    }

    /// Whether it has twice the size at which appending starts another page.
    pub fn is_oversized(&self) -> bool {
        self.count > 1 && !self.shape.fits(self.count / 2, self.bytes.len() / 2)
    }

    /// The page as a packed container, if it can be one.
    pub fn pack(&self) -> Option<Box<[u8]>> {
        (self.links.is_empty() && self.has_room())
            .then(|| [&self.shape.header(self.count, self.bytes.len())[..], &self.bytes].concat().into())
    }

    /// Adds an entry. An array ignores the name.
    pub fn insert(&mut self, at: usize, name: &[u8], value: Owned<L>) {
        let (offset, link) = if at == self.count { (self.bytes.len(), self.links.len()) } else { self.seek(at) };
        self.put(offset..offset, link, value);
        if self.shape == Shape::Object {
            let mut encoded = Vec::with_capacity(name.len() + 2);
            varint::write_bytes(&mut encoded, name);
            self.replace(offset..offset, &encoded);
        }
        self.count += 1;
    }

    pub fn remove(&mut self, range: Range<usize>) {
        let ((from, first_link), (to, end_link)) = (self.seek(range.start), self.seek(range.end));
        self.replace(from..to, &[]);
        self.links.drain(first_link..end_link);
        self.count -= range.len();
        self.sum_links();
    }

    /// Changes a value. A link is moved out meanwhile, so that it does not count as shared.
    pub fn update(&mut self, at: usize, change: impl FnOnce(&mut Owned<L>)) {
        let mut cursor = self.entries().after(at);
        let link = self.links.len() - cursor.links.len();
        let (_, value) = cursor.next().expect("the position is in the page");
        let end = self.bytes.len() - cursor.bytes.len();
        let (size, mut value) = match value {
            Borrowed::Packed(bytes) => (bytes.len(), value.cloned()),
            Borrowed::Linked(_) => (1, Owned::Linked(self.links.remove(link))),
        };
        change(&mut value);
        self.put(end - size..end, link, value);
    }

    /// Takes the entries from `at` on.
    pub fn split_off(&mut self, at: usize) -> Self {
        let (offset, link) = self.seek(at);
        let upper = Page::new(self.shape, self.count - at, &self.bytes[offset..], self.links.split_off(link));
        self.replace(offset..self.bytes.len(), &[]);
        self.count = at;
        self.sum_links();
        upper
    }

    /// The bytes and the links before an entry.
    fn seek(&self, at: usize) -> (usize, usize) {
        let rest = self.entries().after(at);
        (self.bytes.len() - rest.bytes.len(), self.links.len() - rest.links.len())
    }

    fn put(&mut self, range: Range<usize>, link: usize, value: Owned<L>) {
        match value {
            Owned::Packed(bytes) => self.replace(range, &bytes),
            Owned::Linked(large) => {
                self.replace(range, &[LINK]);
                self.links.reserve_exact(1);
                self.links.insert(link, large);
            }
        }
        self.sum_links();
    }

    fn replace(&mut self, range: Range<usize>, new: &[u8]) {
        if range.len() == new.len() {
            self.bytes[range].copy_from_slice(new);
        } else {
            self.bytes = [&self.bytes[..range.start], new, &self.bytes[range.end..]].concat();
        }
    }

    fn sum_links(&mut self) {
        self.links.shrink_to_fit();
        self.linked_memory = self.links.iter().map(L::memory).sum();
        self.linked_units = self.links.iter().map(L::units).sum();
    }
}

impl<L: Footprint> Footprint for Arc<Page<L>> {
    fn memory(&self) -> usize {
        arc_memory(size_of::<Page<L>>()) + vec_memory(&self.bytes) + vec_memory(&self.links) + self.linked_memory
    }

    fn units(&self) -> usize {
        1 + self.linked_units
    }

    fn defrag(&mut self, unit: usize, defrag: &mut Defrag<'_>) {
        if let Some(unit) = unit.checked_sub(1) {
            if let Some(page) = Arc::get_mut(self) {
                defrag_among(&mut page.links, unit, defrag);
            }
        } else if let Some(page) = defrag.arc(self) {
            defrag.vec(&mut page.bytes);
            defrag.vec(&mut page.links);
        }
    }
}

impl<L: Footprint> Item for Arc<Page<L>> {
    fn width(&self) -> usize {
        self.count
    }

    fn key(&self) -> u64 {
        self.id
    }
}
