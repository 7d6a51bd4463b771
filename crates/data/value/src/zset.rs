//! Sorted sets: a listpack or one leaf while small, and a tree of leaves when large ([`structures::sorted_set`]).
//!
//! The encodings have Redis' names and limits. A `listpack` becomes a `skiplist` when a member is added beyond
//! `zset-max-listpack-entries`, or one longer than `zset-max-listpack-value`; [`Zset::compact`] goes the other way. If the limits
//! allow more than a [`SmallSortedSet`] holds, a tree still counts as a `listpack`. A `skiplist` of a few long members is one leaf.
//!
//! As in Redis, a `listpack` stores -0 as 0.
//!
//! Everything is expressed in *ranks*: a range of scores or of members is first turned into the range of ranks that it
//! covers ([`Zset::ranks_by_score`], [`Zset::ranks_by_lex`]); its length is the count; then [`Zset::range`] walks it from either end and
//! [`Zset::remove_range`] removes it.
//!
//! Costs: score O(1), the rest O(log n) and what is walked; a small set O(n) within its 64 kB.

#[cfg(test)]
mod tests;
mod tree;

use std::borrow::Cow;
use std::ops::Range;

use structures::defrag::Defrag;
use structures::dual::{Dual, DualMut, DualRef};
use structures::footprint::Footprint;
use structures::hash::{self, State};
use structures::listpack::{self, Listpack};
use structures::packed::size_class;
pub use structures::sorted_set::{Change, Elements, Loader};
use structures::sorted_set::{SmallSortedSet, SortedSet, listpack_of, parse_score};

use self::tree::Tree;
use crate::random::{Selection, below};
use crate::{Item, LexBound, Limits, Prefetch, ScoreBound};

/// A set of members with scores; see the module's page.
#[derive(Clone)]
pub struct Zset {
    repr: Dual<SmallSortedSet, Tree>,
}

impl Default for Zset {
    fn default() -> Self {
        Self::new()
    }
}

impl std::fmt::Debug for Zset {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// Whether a `listpack` may have so many members, of at most `longest` bytes.
fn fits(count: usize, longest: usize, limits: &Limits) -> bool {
    // Beside its member, a pair takes at most this in a listpack.
    const PAIR: usize = 48;
    count <= limits.zset_listpack_entries
        && longest <= limits.zset_listpack_value
        && count.saturating_mul(longest + PAIR) < listpack::MAX_BYTES
}

/// Turns -0 into 0.
fn unsigned_zero(score: f64) -> f64 {
    score + 0.0
}

impl Zset {
    /// An empty sorted set.
    pub fn new() -> Self {
        Self { repr: Dual::small(SmallSortedSet::default()) }
    }

    fn of_tree(set: SortedSet, listed: Option<usize>) -> Self {
        Self { repr: Dual::big(Box::new(Tree { set, listed, log: Default::default() })) }
    }

    /// A tree that counts as a `listpack`, of elements that are in order.
    fn listed_tree<'a>(elements: impl Iterator<Item = (Item<'a>, f64)> + Clone) -> Self {
        let longest = elements.clone().map(|(member, _)| member.len()).max().unwrap_or(0);
        Self::of_tree(SortedSet::from_ordered(elements), Some(longest))
    }

    /// A `skiplist` in one leaf, if its elements are few. They are in order.
    fn single_leaf<'a>(
        elements: impl ExactSizeIterator<Item = (Item<'a>, f64)> + Clone,
        limits: &Limits,
    ) -> Option<Self> {
        let small = (elements.len() < limits.zset_listpack_entries).then(|| SmallSortedSet::flagged(elements))??;
        Some(Self { repr: Dual::small(small) })
    }

    /// A `skiplist` of elements that are in order.
    fn skiplist<'a>(elements: impl ExactSizeIterator<Item = (Item<'a>, f64)> + Clone, limits: &Limits) -> Self {
        Self::single_leaf(elements.clone(), limits)
            .unwrap_or_else(|| Self::of_tree(SortedSet::from_ordered(elements), None))
    }

    /// The sorted set of a listpack that was read from a file, if it has pairs of different members and scores in order. O(n).
    pub fn from_listpack(pack: &Listpack, limits: &Limits) -> Option<Self> {
        let (mut items, mut elements) = (pack.iter(), Vec::<(Item<'_>, f64)>::with_capacity(pack.len() / 2));
        let mut longest = 0;
        while let Some(member) = items.next() {
            let score = parse_score(items.next()?)?;
            if elements.last().is_some_and(|&(last, before)| before > score || before == score && last >= member) {
                return None;
            }
            longest = longest.max(member.len());
            elements.push((member, score));
        }
        if !crate::all_differ(elements.iter().map(|(member, _)| *member)) {
            return None;
        }
        Some(if fits(elements.len(), longest, limits) {
            match SmallSortedSet::from_listpack(pack, elements.iter().copied()) {
                Some(small) => Self { repr: Dual::small(small) },
                None => Self::listed_tree(elements.iter().copied()),
            }
        } else {
            Self::skiplist(elements.iter().copied(), limits)
        })
    }

    /// The members of a loader, in the encoding that the limits give them.
    pub fn from_loader(loader: &mut Loader, limits: &Limits) -> Zset {
        let mut zset = Self::of_tree(loader.finish(), None);
        zset.compact(limits);
        zset.is_skiplist().then(|| Self::single_leaf(zset.iter(), limits)).flatten().unwrap_or(zset)
    }

    /// A set of these members, which differ and stand in order, in the encoding that the limits give it.
    pub fn from_ordered<M: AsRef<[u8]>>(members: &[(M, f64)], limits: &Limits) -> Zset {
        Self::from_elements(members.iter().map(|(member, score)| (Item::Bytes(member.as_ref()), *score)), limits)
    }

    /// The same for the elements of an iterator.
    pub fn from_elements<'a>(
        elements: impl ExactSizeIterator<Item = (Item<'a>, f64)> + Clone,
        limits: &Limits,
    ) -> Zset {
        if all_fit(elements.clone(), limits) {
            let elements = elements.map(|(member, score)| (member, unsigned_zero(score)));
            match SmallSortedSet::from_ordered(elements.clone()) {
                Some(small) => Self { repr: Dual::small(small) },
                None => Self::listed_tree(elements),
            }
        } else {
            Self::skiplist(elements, limits)
        }
    }

    /// The count of members.
    #[inline]
    pub fn len(&self) -> usize {
        match self.repr.get() {
            DualRef::Small(small) => small.len(),
            DualRef::Big(tree) => tree.set.len(),
        }
    }

    /// Whether there are no members.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether its encoding is `skiplist`.
    #[inline]
    pub fn is_skiplist(&self) -> bool {
        self.is_table() || matches!(self.repr.get(), DualRef::Small(small) if small.is_flagged())
    }

    /// Whether it has a [tree](Zset::tree) that snapshots walk.
    #[inline]
    pub(crate) fn is_table(&self) -> bool {
        matches!(self.repr.get(), DualRef::Big(Tree { listed: None, .. }))
    }

    /// `listpack` or `skiplist`.
    pub fn encoding(&self) -> &'static str {
        if self.is_skiplist() { "skiplist" } else { "listpack" }
    }

    // --- conversions

    /// Becomes a `skiplist` at once if `count` members to come, the longest of `longest` bytes, would not fit a `listpack`, as ZADD
    /// does.
    #[inline]
    pub fn prepare(&mut self, count: usize, longest: usize, limits: &Limits) {
        if count > limits.zset_listpack_entries {
            self.make_tree().listed = None;
        } else if longest > limits.zset_listpack_value && !self.is_skiplist() {
            *self = Self::skiplist(self.iter(), limits);
        }
    }

    /// Makes a small set a tree with the same encoding.
    fn make_tree(&mut self) -> &mut Tree {
        if let DualRef::Small(small) = self.repr.get() {
            *self = match small.is_flagged() {
                true => Self::of_tree(SortedSet::from_ordered(self.iter()), None),
                false => Self::listed_tree(self.iter()),
            };
        }
        match self.repr.get_mut() {
            DualMut::Big(tree) => tree,
            DualMut::Small(_) => unreachable!("the set was converted right above"),
        }
    }

    /// Makes a `skiplist` a `listpack` if that is within the limits. O(n) if it is.
    pub fn compact(&mut self, limits: &Limits) {
        if self.is_skiplist() && all_fit(self.iter(), limits) {
            *self = Self::from_elements(self.iter(), limits);
        }
    }

    // --- single members

    /// The score of `member`.
    pub fn score(&self, member: &[u8]) -> Option<f64> {
        match self.repr.get() {
            DualRef::Small(small) => small.score(member),
            DualRef::Big(tree) => tree.set.score(member),
        }
    }

    /// The score of a member whose hash is known.
    #[inline]
    pub fn score_hashed(&self, hash: u64, member: &[u8]) -> Option<f64> {
        match self.repr.get() {
            DualRef::Small(_) => self.score(member),
            DualRef::Big(tree) => tree.set.score_hashed(hash, member),
        }
    }

    /// Requests the start of a small set for the CPU cache.
    pub(crate) fn prefetch(&self) {
        if let DualRef::Small(small) = self.repr.get() {
            small.prefetch();
        }
    }

    /// Adds a member or changes its score, which is not NaN.
    pub fn insert(&mut self, member: &[u8], score: f64, limits: &Limits) -> Change {
        self.update(member, limits, |_| Some(score))
    }

    /// The same with the score, if any, that `choose` makes of the present one.
    pub fn update(
        &mut self,
        member: &[u8],
        limits: &Limits,
        choose: impl FnOnce(Option<f64>) -> Option<f64>,
    ) -> Change {
        match self.repr.get_mut() {
            DualMut::Big(tree) if tree.listed.is_none() => tree.update(member, choose),
            DualMut::Small(small)
                if small.has_room(member.len())
                    && (small.is_flagged()
                        || fits(small.len() + 1, member.len(), limits)
                        || small.rank(member).is_some()) =>
            {
                let is_skiplist = small.is_flagged();
                small.update(member, |present| {
                    choose(present).map(|it| if is_skiplist { it } else { unsigned_zero(it) })
                })
            }
            _ => {
                let present = self.score(member);
                choose(present).map_or(Change::Same, |score| self.set_in_tree(member, present.is_none(), score, limits))
            }
        }
    }

    /// Gives a score to a member of a `listpack` that outgrows a limit, or of a set that is too large for one block.
    fn set_in_tree(&mut self, member: &[u8], is_new: bool, score: f64, limits: &Limits) -> Change {
        let tree = self.make_tree();
        if is_new {
            let (count, longest) = (tree.set.len() + 1, tree.listed.map(|longest| longest.max(member.len())));
            tree.listed = longest.filter(|&longest| fits(count, longest, limits));
        }
        let score = if tree.listed.is_some() { unsigned_zero(score) } else { score };
        tree.update(member, |_| Some(score))
    }

    /// Removes a member and answers its score.
    pub fn remove(&mut self, member: &[u8]) -> Option<f64> {
        match self.repr.get_mut() {
            DualMut::Small(small) => small.remove(member),
            DualMut::Big(tree) => tree.remove(member),
        }
    }

    /// The rank of a member, from 0 for the lowest.
    pub fn rank(&self, member: &[u8]) -> Option<usize> {
        match self.repr.get() {
            DualRef::Small(small) => small.rank(member),
            DualRef::Big(tree) => tree.set.rank(member),
        }
    }

    // --- ranges

    /// The ranks of the members with scores from `min` to `max`.
    pub fn ranks_by_score(&self, min: ScoreBound, max: ScoreBound) -> Range<usize> {
        match self.repr.get() {
            DualRef::Small(small) => small.ranks_by_score(min.as_std(), max.as_std()),
            DualRef::Big(tree) => tree.set.ranks_by_score(min.as_std(), max.as_std()),
        }
    }

    /// The ranks of the members from `min` to `max`, in a set whose scores are all equal; in any other set some range.
    pub fn ranks_by_lex(&self, min: LexBound<'_>, max: LexBound<'_>) -> Range<usize> {
        let (Some(from), Some(to)) = (min.as_min(), max.as_max()) else { return 0..0 };
        match self.repr.get() {
            DualRef::Big(tree) if tree.listed.is_none() || self.has_one_score() => tree.set.ranks_by_lex(from, to),
            DualRef::Small(small) if let Some(ranks) = small.ranks_by_lex(from, to) => ranks,
            // From the first member that is not below the range to the next one above it, as in a listpack of Redis.
            _ => {
                let start = self.iter().take_while(|(member, _)| !member.with_bytes(|it| min.is_before(it))).count();
                let rest = self.range(start..self.len());
                start..start + rest.take_while(|(member, _)| member.with_bytes(|it| max.is_behind(it))).count()
            }
        }
    }

    /// Whether it has members, and all have the same score.
    fn has_one_score(&self) -> bool {
        self.iter().next().zip(self.iter().next_back()).is_some_and(|(lowest, highest)| lowest.1 == highest.1)
    }

    /// The members of these ranks, as far as they exist, from either end.
    #[inline]
    pub fn range(&self, ranks: Range<usize>) -> Elements<'_> {
        match self.repr.get() {
            DualRef::Small(small) => small.range(ranks),
            DualRef::Big(tree) => tree.set.range(ranks),
        }
    }

    /// All members in order.
    pub fn iter(&self) -> Elements<'_> {
        self.range(0..self.len())
    }

    /// Removes the members of these ranks, in order, each shown to `f`; answers how many.
    pub fn remove_range(&mut self, ranks: Range<usize>, mut f: impl FnMut(Item<'_>, f64)) -> usize {
        let ranks = ranks.start..ranks.end.min(self.len());
        match self.repr.get_mut() {
            _ if ranks.is_empty() => {}
            DualMut::Small(small) => {
                small.range(ranks.clone()).for_each(|(member, score)| f(member, score));
                small.remove_range(ranks.clone());
            }
            DualMut::Big(tree) => tree.remove_range(ranks.clone(), |member, score| f(Item::Bytes(member), score)),
        }
        ranks.len()
    }

    /// Lends the lowest member to `f` and removes it.
    pub fn pop_min<R>(&mut self, f: impl FnOnce(Item<'_>, f64) -> R) -> Option<R> {
        self.pop(0, f)
    }

    /// Lends the highest member to `f` and removes it.
    pub fn pop_max<R>(&mut self, f: impl FnOnce(Item<'_>, f64) -> R) -> Option<R> {
        self.pop(self.len().checked_sub(1)?, f)
    }

    fn pop<R>(&mut self, rank: usize, f: impl FnOnce(Item<'_>, f64) -> R) -> Option<R> {
        let mut f = Some(f);
        let mut result = None;
        self.remove_range(rank..rank + 1, |member, score| result = f.take().map(|f| f(member, score)));
        result
    }

    // --- many, in no order

    /// Shows members to `f` and answers the next cursor, as ZSCAN does: a `skiplist` about `count` of them, a `listpack` all at
    /// once with cursor 0.
    pub fn scan(&self, cursor: u64, count: usize, mut f: impl FnMut(Item<'_>, f64)) -> u64 {
        if let DualRef::Big(Tree { set, listed: None, .. }) = self.repr.get() {
            return set.scan(cursor, count, f);
        }
        self.iter().for_each(|(member, score)| f(member, score));
        0
    }

    /// A member, every one with the same probability.
    pub fn random(&self, rng: &mut dyn FnMut() -> u64) -> Option<(Item<'_>, f64)> {
        let rank = (!self.is_empty()).then(|| below(rng, self.len()))?;
        match self.repr.get() {
            DualRef::Small(small) => small.range(rank..rank + 1).next(),
            DualRef::Big(tree) => Some(tree.set.get(rank)),
        }
    }

    /// Shows `count` different members chosen at random, all if there are fewer, in no particular order.
    pub fn sample<'a>(&'a self, count: usize, rng: &mut dyn FnMut() -> u64, mut f: impl FnMut(Item<'a>, f64)) {
        match self.repr.get() {
            DualRef::Big(Tree { set, .. }) if count.saturating_mul(3) < set.len() => {
                let mut seen = hash::Set::with_capacity_and_hasher(count, State);
                let ranks = std::iter::repeat_with(|| below(rng, set.len())).filter(|rank| seen.insert(*rank));
                ranks.take(count).map(|rank| set.get(rank)).for_each(|(member, score)| f(member, score));
            }
            _ => {
                let mut selection = Selection::new(self.len(), count);
                self.iter().filter(|_| selection.next(rng)).for_each(|(member, score)| f(member, score));
            }
        }
    }

    // --- for codecs, snapshots and statistics

    /// The listpack that Redis would store, unless the set is a `skiplist`. It may have to be built.
    pub fn listpack(&self) -> Option<Cow<'_, Listpack>> {
        match self.repr.get() {
            DualRef::Small(small) => (!small.is_flagged()).then(|| small.listpack()),
            DualRef::Big(tree) => tree.listed.is_some().then(|| Cow::Owned(listpack_of(self.iter()))),
        }
    }

    /// Whether it has a [listpack](Zset::listpack), and every reader understands that.
    pub fn has_portable_listpack(&self) -> bool {
        // Only long members are disputed, and they count in full.
        const SHORT: usize = listpack::ALWAYS_PORTABLE / 2;
        !self.is_skiplist()
            && (self.memory() < SHORT
                || self.iter().all(|(member, _)| member.len() < SHORT)
                || self.listpack().is_some_and(|pack| pack.is_portable()))
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub fn memory(&self) -> usize {
        match self.repr.get() {
            DualRef::Small(small) => small.footprint(),
            DualRef::Big(tree) => size_class(size_of::<Tree>()) + tree.set.footprint(),
        }
    }

    /// The work of freeing or writing it, roughly: what decides about lazy freeing.
    pub fn free_effort(&self) -> usize {
        if self.is_skiplist() { self.len() } else { 1 }
    }

    /// The tree of a `skiplist`, which snapshots walk in place and scripts roll back by its log.
    pub(crate) fn tree(&mut self) -> Option<&mut Tree> {
        match self.repr.get_mut() {
            DualMut::Big(tree) if tree.listed.is_none() => Some(tree),
            _ => None,
        }
    }

    /// Presents its allocations for defragmentation.
    pub(crate) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.repr.defrag(defrag);
        match self.repr.get_mut() {
            DualMut::Small(small) => small.defrag(defrag),
            DualMut::Big(tree) => tree.set.defrag(defrag),
        }
    }
}

impl Prefetch for Zset {
    #[inline]
    fn exceeds(&self, bytes: usize) -> bool {
        matches!(self.repr.get(), DualRef::Big(tree) if tree.set.footprint() > bytes)
    }

    fn fetch(&self, hashes: &[u64]) {
        if let DualRef::Big(tree) = self.repr.get() {
            tree.set.prefetch_all(hashes);
        }
    }
}

fn all_fit<'a>(mut elements: impl ExactSizeIterator<Item = (Item<'a>, f64)>, limits: &Limits) -> bool {
    let count = elements.len();
    elements.all(|(member, _)| fits(count, member.len(), limits))
}
