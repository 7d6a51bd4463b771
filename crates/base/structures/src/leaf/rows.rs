//! Reading the rows of a leaf.

use std::ops::Range;

use super::Leaf;
use super::search::{row_size, sum_wide};
use super::templates::Templates;
use crate::codec::{self, LAST_SHARED, OUTSIDE, OUTSIDE_SIZE, Packed, SHARED};
use crate::item::Item;

/// One row of a leaf.
#[derive(Clone, Copy)]
pub struct Row<'a> {
    leaf: &'a Leaf,
    index: usize,
    templates: Templates<'a>,
    body: &'a [u8],
}

impl<'a> Row<'a> {
    #[inline(always)]
    pub(super) fn of(leaf: &'a Leaf, index: usize) -> Self {
        Row { leaf, index, templates: leaf.templates(), body: &leaf.0.bytes()[leaf.bodies(index..index + 1)] }
    }

    /// The first item.
    #[inline(always)]
    pub fn key(&self) -> Item<'a> {
        self.items().take_first()
    }

    /// All items.
    #[inline(always)]
    pub fn items(&self) -> Items<'a> {
        Items { templates: self.templates, rest: self.body }
    }

    /// The integer after the first `items`, if the row has one.
    #[inline(always)]
    pub fn integer_after(&self, items: usize) -> Option<i64> {
        let rest = (0..items).fold(self.body, |rest, _| codec::skip(rest));
        (!rest.is_empty()).then(|| codec::id::integer(codec::split_id(rest).0))?
    }

    /// Its index in the leaf.
    #[inline(always)]
    pub fn index(&self) -> usize {
        self.index
    }

    /// The number.
    #[inline(always)]
    pub fn number(&self) -> u64 {
        self.leaf.numbers().get(self.index)
    }

    /// The tag.
    #[inline]
    pub fn tag(&self) -> u8 {
        self.leaf.tags()[self.index]
    }
}

/// The items of a row.
#[derive(Clone)]
pub struct Items<'a> {
    templates: Templates<'a>,
    /// Whole items of a leaf that is borrowed for `'a`.
    rest: &'a [u8],
}

impl<'a> Items<'a> {
    /// The packed form of the remaining items.
    pub(super) fn rest(&self) -> &'a [u8] {
        self.rest
    }

    #[inline(always)]
    fn take_first(&mut self) -> Item<'a> {
        let item;
        (item, self.rest) = match self.rest[0] {
            head @ SHARED..=LAST_SHARED => {
                let later = (SHARED..head).fold(self.templates.0, |rest, _| codec::split_template(rest).1);
                let template = codec::split_template(later).0;
                let (id, rest) = codec::split_id(&self.rest[1..]);
                (Item::Packed(Packed::new(template, id)), rest)
            }
            // SAFETY: an item of a leaf, which owns the text and is borrowed for `'a`.
            OUTSIDE => (Item::Bytes(unsafe { &*super::storage::long_text(self.rest) }), &self.rest[OUTSIDE_SIZE..]),
            _ => codec::split(self.rest),
        };
        item
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<Item<'a>> {
        (!self.rest.is_empty()).then(|| self.take_first())
    }
}

/// Rows of a leaf, from either end.
#[derive(Clone)]
pub struct Rows<'a> {
    leaf: &'a Leaf,
    /// The index of the first remaining row.
    index: usize,
    templates: Templates<'a>,
    lengths: &'a [u8],
    bodies: &'a [u8],
}

impl<'a> Rows<'a> {
    #[inline(always)]
    pub(super) fn of(leaf: &'a Leaf, rows: Range<usize>) -> Self {
        let bytes = leaf.0.bytes();
        let bodies = &bytes[if rows == (0..leaf.len()) { leaf.all_bodies() } else { leaf.bodies(rows.clone()) }];
        let lengths = &bytes[leaf.layout().lengths..][rows.clone()];
        Rows { leaf, index: rows.start, templates: leaf.templates(), lengths, bodies }
    }
}

impl<'a> Iterator for Rows<'a> {
    type Item = Row<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<Row<'a>> {
        let body = self.bodies.split_off(..row_size(*self.lengths.split_off_first()?, self.bodies))?;
        self.index += 1;
        Some(Row { leaf: self.leaf, index: self.index - 1, templates: self.templates, body })
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.lengths.len(), Some(self.lengths.len()))
    }
}

impl DoubleEndedIterator for Rows<'_> {
    #[inline(always)]
    fn next_back(&mut self) -> Option<Self::Item> {
        let start = match *self.lengths.split_off_last()? {
            0 => sum_wide(self.lengths, self.bodies),
            length => self.bodies.len() - usize::from(length),
        };
        let body = self.bodies.split_off(start..)?;
        Some(Row { leaf: self.leaf, index: self.index + self.lengths.len(), templates: self.templates, body })
    }
}

impl ExactSizeIterator for Rows<'_> {}
