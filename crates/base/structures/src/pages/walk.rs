//! Visiting elements: all of them, from a cursor, or by rank. Also defragmentation, which goes by page.

use super::trie::{Content, DIGIT_BITS, Slot};
use super::{Pages, hash_of};
use crate::defrag::Defrag;
use crate::leaf::{Leaf, Row, Rows};
use crate::table::{CURSOR_BITS, reverse_cursor};

impl<const N: usize> Pages<N> {
    /// The rows of all elements.
    pub fn iter(&self) -> Iter<'_> {
        let (leaf, range) = self.root.range(0);
        let mut iter = Iter::from(leaf);
        iter.look_after(&self.root, *range.end());
        iter
    }

    /// Shows whole pages from `cursor` on until `count` rows are reached, and returns the next cursor, or 0 at the end.
    ///
    /// Any number is a cursor, and the first is 0. An element that exists during the whole scan is shown exactly once.
    pub fn scan<'a>(&'a self, cursor: u64, count: usize, mut f: impl FnMut(Row<'a>)) -> u64 {
        let (mut from, mut seen) = (reverse_cursor(cursor) << (64 - CURSOR_BITS), 0);
        loop {
            let (leaf, range) = self.root.range(from);
            // The page may have merged with one that was shown.
            leaf.iter().filter(|row| from == *range.start() || hash_of(row.key()) >= from).for_each(&mut f);
            (from, seen) = (range.end().wrapping_add(1), seen + leaf.len());
            if from == 0 || seen >= count {
                return reverse_cursor(from >> (64 - CURSOR_BITS));
            }
        }
    }

    /// The row that [`Pages::iter`] has at this index, which is below the length. O(log n).
    pub fn row(&self, mut index: usize) -> Row<'_> {
        let mut slot = &self.root;
        loop {
            let node = match &slot.content {
                Content::Page(page) => return page.leaf.row(index),
                Content::Node(node) => node,
            };
            // The search begins at the nearer end.
            let from_back = index > slot.tally.len / 2;
            let mut rest = if from_back { slot.tally.len - 1 - index } else { index };
            let has_it = |slot: &&Slot| rest.checked_sub(slot.tally.len).map(|left| rest = left).is_none();
            let found = if from_back { node.slots.iter().rfind(has_it) } else { node.slots.iter().find(has_it) };
            slot = found.expect("the index is below the length");
            index = if from_back { slot.tally.len - 1 - rest } else { rest };
        }
    }

    /// Presents the pages as one part.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.part(|defrag, position| {
            let (mut slot, mut bits) = (&mut self.root, position);
            loop {
                match &mut slot.content {
                    Content::Page(page) => break page.leaf.defrag(defrag),
                    Content::Node(node) => {
                        // A node goes with its first page.
                        if bits == 0 {
                            defrag.slice(&mut node.slots);
                        }
                        let index = node.index(bits);
                        (slot, bits) = (&mut node.slots[index], bits << DIGIT_BITS);
                    }
                }
            }
            self.root.range(position).1.end().checked_add(1)
        });
    }
}

/// The rows of [`Pages`], or of a single page.
pub struct Iter<'a> {
    rows: Rows<'a>,
    /// The root, the next page, and its last hash.
    next: Option<(&'a Slot, &'a Leaf, u64)>,
}

impl<'a> From<&'a Leaf> for Iter<'a> {
    fn from(page: &'a Leaf) -> Self {
        Iter { rows: page.iter(), next: None }
    }
}

impl<'a> Iter<'a> {
    /// Finds the page after this hash, and requests it for the CPU cache.
    fn look_after(&mut self, root: &'a Slot, last: u64) {
        self.next = last.checked_add(1).map(|first| root.range(first)).map(|(leaf, range)| (root, leaf, *range.end()));
        self.next.inspect(|(_, leaf, _)| leaf.prefetch());
    }

    #[inline(never)]
    fn turn_page(&mut self) -> Option<()> {
        let (root, leaf, last) = self.next?;
        self.rows = leaf.iter();
        self.look_after(root, last);
        Some(())
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = Row<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<Row<'a>> {
        loop {
            if let Some(row) = self.rows.next() {
                return Some(row);
            }
            self.turn_page()?;
        }
    }

    #[inline]
    fn fold<B, F: FnMut(B, Row<'a>) -> B>(mut self, mut folded: B, mut f: F) -> B {
        loop {
            folded = self.rows.clone().fold(folded, &mut f);
            if self.turn_page().is_none() {
                return folded;
            }
        }
    }
}
