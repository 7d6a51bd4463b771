//! Walking a range of ranks: a leaf at a time, or through a listpack.

use std::ops::Range;

use super::order::score_of;
use super::pairs::Pairs;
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
    /// All of them, if the set is a listpack.
    pairs: Option<Pairs<'a>>,
}

impl<'a> Elements<'a> {
    #[inline]
    pub(super) fn of_tree(tree: &'a Tree, ranks: Range<usize>) -> Self {
        let ranks = ranks.start..ranks.end.min(tree.len());
        Elements { tree: Some(tree), ranks, run: None, is_at_back: false, pairs: None }
    }

    /// The rows exist.
    #[inline(always)]
    pub(super) fn of_leaf(leaf: &'a Leaf, ranks: Range<usize>) -> Self {
        Elements { tree: None, run: Some(Run::new(leaf, ranks.clone())), ranks, is_at_back: false, pairs: None }
    }

    #[inline]
    pub(super) fn of_pairs(pairs: Pairs<'a>, ranks: Range<usize>) -> Self {
        Elements { tree: None, run: None, ranks, is_at_back: false, pairs: Some(pairs) }
    }

    /// Loads the run at one end, where a rank remains. That of a single leaf serves both ends.
    #[inline(always)]
    fn prepare(&mut self, back: bool) {
        if let Some(tree) = self.tree
            && (self.is_at_back != back || self.run.as_ref().is_none_or(|run| run.rows.len() == 0))
        {
            self.load(tree, back);
        }
    }

    /// Folds from one end, with each run in local variables. `f` is called in one place, so that it is inlined.
    #[inline(always)]
    fn walk<B>(mut self, back: bool, mut sum: B, mut f: impl FnMut(B, (Item<'a>, f64)) -> B) -> B {
        while !self.ranks.is_empty() {
            self.prepare(back);
            let mut run = self.run.take();
            let len = run.as_ref().map_or(self.ranks.len(), |run| run.rows.len());
            while let Some(element) = step(run.as_mut(), &mut self.pairs, back) {
                sum = f(sum, element);
            }
            if back { self.ranks.end -= len } else { self.ranks.start += len }
        }
        sum
    }

    fn load(&mut self, tree: &'a Tree, back: bool) {
        let (id, row) = tree.select(if back { self.ranks.end - 1 } else { self.ranks.start });
        let (leaf, left) = (tree.leaf(id), self.ranks.len());
        leaf.prefetch();
        let rows = if back { (row + 1).saturating_sub(left)..row + 1 } else { row..leaf.len().min(row + left) };
        (self.run, self.is_at_back) = (Some(Run::new(leaf, rows)), back);
    }
}

/// The next element of a run, or of the listpack if there is none.
#[inline(always)]
fn step<'a>(run: Option<&mut Run<'a>>, pairs: &mut Option<Pairs<'a>>, back: bool) -> Option<(Item<'a>, f64)> {
    match run {
        Some(run) => {
            let row = if back { run.rows.next_back() } else { run.rows.next() }?;
            Some(run.element(row))
        }
        None if back => pairs.as_mut()?.next_back(),
        None => pairs.as_mut()?.next(),
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = (Item<'a>, f64);

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        if self.ranks.is_empty() {
            return None;
        }
        self.prepare(false);
        self.ranks.start += 1;
        step(self.run.as_mut(), &mut self.pairs, false)
    }

    #[inline]
    fn fold<B, F: FnMut(B, Self::Item) -> B>(self, sum: B, f: F) -> B {
        self.walk(false, sum, f)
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
        self.prepare(true);
        self.ranks.end -= 1;
        step(self.run.as_mut(), &mut self.pairs, true)
    }

    #[inline]
    fn rfold<B, F: FnMut(B, Self::Item) -> B>(self, sum: B, f: F) -> B {
        self.walk(true, sum, f)
    }
}

impl ExactSizeIterator for Elements<'_> {}
