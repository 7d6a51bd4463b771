//! A small sorted set: the rows of one leaf, without a tree or an index.

use std::ops::{Bound, Range};

use super::index::short_hash;
use super::order::{self, Cut, key_of, score_of};
use super::{Change, Elements};
use crate::defrag::Defrag;
use crate::footprint::Footprint;
use crate::hash::hash;
use crate::item::Item;
use crate::leaf::{Builder, Leaf};

/// A sorted set of up to 64 kB, in one word. Its methods are those of [`SortedSet`](super::SortedSet); a change is O(n).
#[derive(Clone, Default)]
#[repr(transparent)]
pub struct SmallSortedSet(Leaf);

// SAFETY: transparent over a leaf, which is a handle.
unsafe impl crate::dual::Handle for SmallSortedSet {}

#[inline]
fn tag(member: &[u8]) -> u8 {
    short_hash(hash(member)) as u8
}

impl SmallSortedSet {
    /// A set of these members, which differ and are in order; `None` if they do not fit.
    pub fn from_ordered<'a>(members: impl Iterator<Item = (Item<'a>, f64)>) -> Option<Self> {
        let mut builder = Builder::new();
        for (member, score) in members {
            if !builder.has_room() {
                return None;
            }
            builder.push(member.with_bytes(tag), key_of(score), &[member]);
        }
        Some(Self(builder.finish()))
    }

    /// The number of members.
    #[inline]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no members.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether [`SmallSortedSet::update`] may be called.
    #[inline]
    pub fn has_room(&self) -> bool {
        self.0.has_room()
    }

    #[inline(always)]
    fn find_tagged(&self, tag: u8, member: &[u8]) -> Option<(usize, f64)> {
        self.0.find(tag, member).map(|(rank, row)| (rank, score_of(row.number())))
    }

    /// The rank and the score of a member.
    pub fn find(&self, member: &[u8]) -> Option<(usize, f64)> {
        self.find_tagged(tag(member), member)
    }

    /// Gives a member the score, if any, that `choose` makes of the present one.
    #[inline]
    pub fn update(&mut self, member: &[u8], choose: impl FnOnce(Option<f64>) -> Option<f64>) -> Change {
        let tag = tag(member);
        let found = self.find_tagged(tag, member);
        let old = found.map(|(_, score)| score);
        let Some(score) = choose(old).filter(|score| Some(*score) != old) else { return Change::Same };
        let row = Cut::element(score, member, true).position(&self.0);
        match found {
            Some((from, _)) => self.0.move_row(from, row - usize::from(row > from), key_of(score)),
            None => self.0.insert(row, tag, key_of(score), &[Item::Bytes(member)]),
        }
        old.map_or(Change::Added, |old| Change::Updated { old })
    }

    /// Removes the elements of these ranks, which exist.
    pub fn remove(&mut self, ranks: Range<usize>) {
        self.0.remove(ranks);
    }

    /// The ranks of the elements with scores between two bounds.
    pub fn ranks_by_score(&self, min: Bound<f64>, max: Bound<f64>) -> Range<usize> {
        order::ranks_by_score(self.len(), min, max, |cut| cut.position(&self.0))
    }

    /// Whether it has members, and all have the same score.
    pub fn has_one_score(&self) -> bool {
        let score = |row| score_of(self.0.numbers().get(row));
        !self.is_empty() && score(0) == score(self.len() - 1)
    }

    /// The ranks of the members between two bounds, if it [has one score](SmallSortedSet::has_one_score).
    pub fn ranks_by_lex(&self, min: Bound<&[u8]>, max: Bound<&[u8]>) -> Range<usize> {
        let score = score_of(self.0.numbers().get(0));
        order::ranks(self.len(), min, max, |member, after| Cut::element(score, member, after).position(&self.0))
    }

    /// The elements of these ranks, as far as they exist, from either end.
    #[inline]
    pub fn range(&self, ranks: Range<usize>) -> Elements<'_> {
        Elements::of_leaf(&self.0, ranks)
    }

    /// Brings the start of the set towards the cache.
    #[inline]
    pub fn prefetch(&self) {
        self.0.prefetch();
    }

    /// Moves its allocations if that reduces fragmentation.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.0.defrag(defrag);
    }
}

impl Footprint for SmallSortedSet {
    #[inline]
    fn footprint(&self) -> usize {
        self.0.footprint()
    }
}
