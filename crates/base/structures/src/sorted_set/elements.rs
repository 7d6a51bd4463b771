//! Walking a range of ranks, a leaf at a time.

use std::ops::Range;

use super::order::score_of;
use super::tree::Tree;
use crate::item::Item;
use crate::leaf::{Leaf, Numbers, Row, Rows};

/// Rows of one leaf.
#[derive(Clone)]
struct Run<'a> {
    rows: Rows<'a>,
    numbers: Numbers<'a>,
}

impl<'a> Run<'a> {
    #[inline(always)]
    fn new(leaf: &'a Leaf, rows: Range<usize>) -> Self {
        Run { rows: leaf.rows(rows), numbers: leaf.numbers() }
    }

    #[inline(always)]
    fn element(&self, row: Row<'a>) -> (Item<'a>, f64) {
        (row.key(), score_of(self.numbers.get(row.index())))
    }
}

/// Members with their scores in order, from either end.
#[derive(Clone)]
pub struct Elements<'a> {
    tree: Option<&'a Tree>,
    /// The ranks that are still to come.
    ranks: Range<usize>,
    /// Some of them at one end, and whether that is the back.
    run: Option<Run<'a>>,
    is_at_back: bool,
}

impl<'a> Elements<'a> {
    #[inline]
    pub(super) fn of_tree(tree: &'a Tree, ranks: Range<usize>) -> Self {
        Elements { tree: Some(tree), ranks: ranks.start..ranks.end.min(tree.len()), run: None, is_at_back: false }
    }

    #[inline(always)]
    pub(super) fn of_leaf(leaf: &'a Leaf, rows: Range<usize>) -> Self {
        let end = rows.end.min(leaf.len());
        let ranks = rows.start.min(end)..end;
        Elements { tree: None, run: Some(Run::new(leaf, ranks.clone())), ranks, is_at_back: false }
    }

    /// The run at one end, where a rank remains. That of a single leaf serves both ends.
    #[inline(always)]
    fn run(&mut self, back: bool) -> Option<&mut Run<'a>> {
        if let Some(tree) = self.tree
            && (self.is_at_back != back || self.run.as_ref().is_none_or(|run| run.rows.len() == 0))
        {
            self.load(tree, back);
        }
        self.run.as_mut()
    }

    /// Takes all that is left of the run at one end.
    #[inline(always)]
    fn take_run(&mut self, back: bool) -> Option<Run<'a>> {
        if self.ranks.is_empty() {
            return None;
        }
        let len = self.run(back)?.rows.len();
        if back {
            self.ranks.end -= len
        } else {
            self.ranks.start += len
        }
        self.run.take()
    }

    fn load(&mut self, tree: &'a Tree, back: bool) {
        let (id, row) = tree.select(if back { self.ranks.end - 1 } else { self.ranks.start });
        let (leaf, left) = (tree.leaf(id), self.ranks.len());
        leaf.prefetch();
        let rows = if back { (row + 1).saturating_sub(left)..row + 1 } else { row..leaf.len().min(row + left) };
        (self.run, self.is_at_back) = (Some(Run::new(leaf, rows)), back);
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = (Item<'a>, f64);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.ranks.is_empty() {
            return None;
        }
        let run = self.run(false)?;
        let element = run.rows.next().map(|row| run.element(row));
        self.ranks.start += 1;
        element
    }

    #[inline]
    fn fold<B, F: FnMut(B, Self::Item) -> B>(mut self, mut sum: B, mut f: F) -> B {
        while let Some(mut run) = self.take_run(false) {
            while let Some(row) = run.rows.next() {
                sum = f(sum, run.element(row));
            }
        }
        sum
    }

    #[inline]
    fn size_hint(&self) -> (usize, Option<usize>) {
        self.ranks.size_hint()
    }
}

impl DoubleEndedIterator for Elements<'_> {
    #[inline(always)]
    fn next_back(&mut self) -> Option<Self::Item> {
        if self.ranks.is_empty() {
            return None;
        }
        let run = self.run(true)?;
        let element = run.rows.next_back().map(|row| run.element(row));
        self.ranks.end -= 1;
        element
    }

    #[inline]
    fn rfold<B, F: FnMut(B, Self::Item) -> B>(mut self, mut sum: B, mut f: F) -> B {
        while let Some(mut run) = self.take_run(true) {
            while let Some(row) = run.rows.next_back() {
                sum = f(sum, run.element(row));
            }
        }
        sum
    }
}

impl ExactSizeIterator for Elements<'_> {}
