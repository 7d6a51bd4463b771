//! A small sorted set in one block: a listpack, or the rows of a leaf if that is smaller.
//!
//! A leaf is tried when a set is made or loaded, and when the length of a listpack has doubled. It becomes a listpack again when
//! a change has made the listpack the smaller one. A *flagged* set is always a leaf, and stands for a [`SortedSet`](super::SortedSet)
//! of so few members that its tree and index would cost too much.

use std::borrow::Cow;
use std::ops::{Bound, Range};

use super::index::short_hash;
use super::order::{self, Cut, key_of, score_of};
use super::pairs::{self, Pairs};
use super::{Change, Elements, ROWS};
use crate::codec::is_id;
use crate::defrag::Defrag;
use crate::dual::{SmallZset, SmallZsetMut as AsMut, SmallZsetRef as As};
use crate::footprint::Footprint;
use crate::hash::hash;
use crate::item::Item;
use crate::leaf::{Builder, Leaf, Row};
use crate::listpack::{self, Listpack};

/// A listpack of this size is full, as a leaf is. That bounds the cost of an operation, whatever the configured limits.
const FULL_LISTPACK: usize = 64 << 10;

/// A flagged set has at most so many bytes, and the rows of one leaf of a tree.
const FLAGGED_BYTES: usize = 8 << 10;

/// A sorted set of up to about 64 kB, in one word. Its methods are those of [`SortedSet`](super::SortedSet), and are O(n).
#[derive(Clone)]
#[repr(transparent)]
pub struct SmallSortedSet(SmallZset);

// SAFETY: transparent over a handle.
unsafe impl crate::dual::Handle for SmallSortedSet {}

impl Default for SmallSortedSet {
    fn default() -> Self {
        Self(Listpack::new().into())
    }
}

#[inline]
fn tag(member: &[u8]) -> u8 {
    short_hash(hash(member)) as u8
}

#[inline(always)]
fn find_row(leaf: &Leaf, tag: u8, member: &[u8]) -> Option<(usize, f64)> {
    leaf.find(tag, member).map(|(rank, row)| (rank, score_of(row.number())))
}

/// The leaf of these elements, unless they are too many.
fn leaf_of<'a>(elements: impl Iterator<Item = (Item<'a>, f64)>) -> Option<Leaf> {
    let mut builder = Builder::new();
    for (member, score) in elements {
        builder.has_room().then(|| builder.push_alone(member.with_bytes(tag), key_of(score), member))?;
    }
    Some(builder.finish())
}

/// Whether a leaf may store this element in fewer bytes than a listpack.
fn may_shrink((member, score): (Item<'_>, f64)) -> bool {
    pairs::score_size(score) > 4 || member.with_bytes(is_id)
}

impl SmallSortedSet {
    /// A set of these members, which differ and are in order; `None` if they do not fit.
    pub fn from_ordered<'a>(members: impl Iterator<Item = (Item<'a>, f64)>) -> Option<Self> {
        let mut set = Self(leaf_of(members)?.into());
        set.unpack_if_larger();
        Some(set)
    }

    /// The same if their listpack is known.
    pub fn from_listpack<'a>(pack: &Listpack, members: impl Iterator<Item = (Item<'a>, f64)>) -> Option<Self> {
        match smaller_leaf(pack, members) {
            Some(leaf) => Some(Self(leaf.into())),
            None => (pack.byte_len() < FULL_LISTPACK).then(|| Self(pack.clone().into())),
        }
    }

    /// A flagged set of these members, which differ and are in order; `None` if they are not few.
    pub fn flagged<'a>(members: impl ExactSizeIterator<Item = (Item<'a>, f64)> + Clone) -> Option<Self> {
        let bytes = || members.clone().map(|(member, _)| member.len()).sum::<usize>();
        let mut leaf = (members.len() <= ROWS && bytes() <= FLAGGED_BYTES).then(|| leaf_of(members))??;
        leaf.set_flag(true);
        Some(Self(leaf.into()))
    }

    /// Whether it is [flagged](SmallSortedSet::flagged).
    #[inline]
    pub fn is_flagged(&self) -> bool {
        matches!(self.0.get(), As::Leaf(leaf) if leaf.flag())
    }

    /// The number of members.
    #[inline]
    pub fn len(&self) -> usize {
        match self.0.get() {
            As::Listpack(pack) => pack.len() / 2,
            As::Leaf(leaf) => leaf.len(),
        }
    }

    /// Whether there are no members.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether [`SmallSortedSet::update`] may be called with a member of `len` bytes.
    #[inline]
    pub fn has_room(&self, len: usize) -> bool {
        match self.0.get() {
            As::Listpack(pack) => pack.byte_len() + len < FULL_LISTPACK,
            As::Leaf(leaf) if leaf.flag() => leaf.len() < ROWS && leaf.footprint() + len <= FLAGGED_BYTES,
            // Long members are outside the leaf, and must still fit a listpack.
            As::Leaf(leaf) => leaf.has_room() && leaf.footprint() + len <= listpack::MAX_BYTES / 2,
        }
    }

    /// The score of a member.
    pub fn score(&self, member: &[u8]) -> Option<f64> {
        match self.0.get() {
            As::Listpack(pack) => pairs::find(pack, member).map(|(_, score)| score),
            As::Leaf(leaf) => find_row(leaf, tag(member), member).map(|(_, score)| score),
        }
    }

    /// The rank of a member.
    pub fn rank(&self, member: &[u8]) -> Option<usize> {
        match self.0.get() {
            As::Listpack(pack) => pairs::find(pack, member).map(|(pos, _)| pack.iter_to(pos).count() / 2),
            As::Leaf(leaf) => leaf.find(tag(member), member).map(|(rank, _)| rank),
        }
    }

    /// Gives a member the score, if any, that `choose` makes of the present one.
    #[inline]
    pub fn update(&mut self, member: &[u8], choose: impl FnOnce(Option<f64>) -> Option<f64>) -> Change {
        let choose = |old| choose(old).filter(|score| Some(*score) != old);
        let old = match self.0.get_mut() {
            AsMut::Listpack(pack) => {
                let (pos, old) = pairs::find(pack, member).unzip();
                let Some(score) = choose(old) else { return Change::Same };
                if let Some(pos) = pos {
                    pack.remove_from(pos, 2);
                }
                pairs::insert(pack, member, score);
                let has_doubled = old.is_none() && pack.len() > 2 && pack.len().is_power_of_two();
                if has_doubled
                    && Pairs(pack.iter()).any(may_shrink)
                    && let Some(leaf) = smaller_leaf(pack, Pairs(pack.iter()))
                {
                    self.0 = leaf.into();
                }
                old
            }
            AsMut::Leaf(leaf) => {
                let (tag, footprint) = (tag(member), leaf.footprint());
                let (from, old) = find_row(leaf, tag, member).unzip();
                let Some(score) = choose(old) else { return Change::Same };
                let row = Cut::element(score, member, true).position(leaf);
                match from {
                    Some(from) => leaf.move_row(from, row - usize::from(row > from), key_of(score)),
                    None => leaf.insert_alone(row, tag, key_of(score), Item::Bytes(member)),
                }
                let is_shorter = |old| pairs::score_size(score) < pairs::score_size(old);
                if leaf.footprint() != footprint || old.is_some_and(is_shorter) {
                    self.unpack_if_larger();
                }
                old
            }
        };
        old.map_or(Change::Added, |old| Change::Updated { old })
    }

    /// Removes a member and returns its score.
    pub fn remove(&mut self, member: &[u8]) -> Option<f64> {
        match self.0.get_mut() {
            AsMut::Listpack(pack) => {
                let (pos, score) = pairs::find(pack, member)?;
                pack.remove_from(pos, 2);
                Some(score)
            }
            AsMut::Leaf(leaf) => {
                let (rank, score) = find_row(leaf, tag(member), member)?;
                self.remove_range(rank..rank + 1);
                Some(score)
            }
        }
    }

    /// Removes the elements of these ranks, which exist.
    pub fn remove_range(&mut self, ranks: Range<usize>) {
        match self.0.get_mut() {
            AsMut::Listpack(pack) => pack.remove_range(2 * ranks.start, 2 * ranks.len()),
            AsMut::Leaf(leaf) => {
                let footprint = leaf.footprint();
                leaf.remove(ranks);
                if leaf.footprint() != footprint {
                    self.unpack_if_larger();
                }
            }
        }
    }

    fn unpack_if_larger(&mut self) {
        let As::Leaf(leaf) = self.0.get() else { return };
        // The lower bound formats no score, and usually decides.
        if !leaf.flag()
            && listpack_takes_less(leaf, pairs::min_score_size)
            && listpack_takes_less(leaf, pairs::score_size)
        {
            self.unpack();
        }
    }

    #[cold]
    fn unpack(&mut self) {
        self.0 = pairs::listpack_of(self.iter()).into();
    }

    /// The listpack that Redis would store.
    pub fn listpack(&self) -> Cow<'_, Listpack> {
        match self.0.get() {
            As::Listpack(pack) => Cow::Borrowed(pack),
            As::Leaf(_) => Cow::Owned(pairs::listpack_of(self.iter())),
        }
    }

    fn count_before(&self, cut: &Cut<'_>) -> usize {
        match self.0.get() {
            As::Listpack(pack) => Pairs(pack.iter()).take_while(|&(member, score)| cut.follows(member, score)).count(),
            As::Leaf(leaf) => cut.position(leaf),
        }
    }

    /// The ranks of the elements with scores between two bounds.
    pub fn ranks_by_score(&self, min: Bound<f64>, max: Bound<f64>) -> Range<usize> {
        order::ranks_by_score(self.len(), min, max, |cut| self.count_before(cut))
    }

    /// The ranks of the members between two bounds, if it has members, and is flagged or all have the same score.
    pub fn ranks_by_lex(&self, min: Bound<&[u8]>, max: Bound<&[u8]>) -> Option<Range<usize>> {
        let (lowest, highest) = (self.iter().next()?.1, self.iter().next_back()?.1);
        let count = |member, after| match (self.0.get(), Cut::element(lowest, member, after)) {
            // With different scores, the result must be that of a tree, which a replica may have.
            (As::Leaf(leaf), cut) if leaf.flag() => cut.count_members(leaf.len(), |rank| leaf.row(rank).key()),
            (_, cut) => self.count_before(&cut),
        };
        (lowest == highest || self.is_flagged()).then(|| order::ranks(self.len(), min, max, count))
    }

    /// The elements of these ranks, as far as they exist, from either end.
    #[inline]
    pub fn range(&self, ranks: Range<usize>) -> Elements<'_> {
        let end = ranks.end.min(self.len());
        let ranks = ranks.start.min(end)..end;
        match self.0.get() {
            As::Listpack(pack) => Elements::of_pairs(Pairs(pack.range(2 * ranks.start..2 * ranks.end)), ranks),
            As::Leaf(leaf) => Elements::of_leaf(leaf, ranks),
        }
    }

    #[inline]
    fn iter(&self) -> Elements<'_> {
        self.range(0..self.len())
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

/// Whether the listpack of a leaf would take less memory, with these sizes of its scores.
fn listpack_takes_less(leaf: &Leaf, score_size: impl Fn(f64) -> usize) -> bool {
    let size = |(row, key): (Row<'_>, u64)| Listpack::cost(row.key()) + score_size(score_of(key));
    Listpack::takes_less(leaf.iter().zip(leaf.numbers().iter()).map(size), leaf.footprint())
}

/// The leaf with the elements of a listpack, if it is smaller.
fn smaller_leaf<'a>(pack: &Listpack, elements: impl Iterator<Item = (Item<'a>, f64)>) -> Option<Leaf> {
    leaf_of(elements).filter(|leaf| leaf.is_smaller_than(pack))
}

impl Footprint for SmallSortedSet {
    #[inline]
    fn footprint(&self) -> usize {
        match self.0.get() {
            As::Listpack(pack) => pack.memory(),
            As::Leaf(leaf) => leaf.footprint(),
        }
    }
}
