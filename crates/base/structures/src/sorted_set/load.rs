//! Making a sorted set a leaf at a time, from members that are in order.

use smallvec::SmallVec;

use super::index::{Index, short_hash};
use super::order::{key_of, score_of};
use super::tree::Side;
use super::{Change, ROWS, SortedSet, starts_leaf};
use crate::hash::hash;
use crate::item::Item;
use crate::leaf::{Builder, Leaf};
use crate::packed::size_class;

/// A leaf and the hashes of its members.
type Filled = (Leaf, SmallVec<u32, { ROWS + 1 }>);

/// The rows of the next leaf. Each is on the same [`Side`] of those that came earlier.
#[derive(Default)]
struct Run {
    rows: Builder,
    hashes: SmallVec<u32, { ROWS + 1 }>,
    text_bytes: usize,
    /// The size class of the rows.
    allocation: usize,
}

impl Run {
    /// Returns the earlier rows if this one starts another leaf.
    #[inline]
    fn push(&mut self, side: Side, hash: u32, member: Item<'_>, score: f64) -> Option<Filled> {
        self.rows.push(hash as u8, key_of(score), &[member]);
        self.hashes.push(hash);
        self.text_bytes += member.len();
        let (rows, size) = (self.rows.len(), self.rows.size());
        let has_grown = size > std::mem::replace(&mut self.allocation, size_class(size));
        starts_leaf(rows, size, self.text_bytes, has_grown).then(|| {
            let (mut leaf, mut hashes) = self.finish(side);
            let newest = if side == Side::After { rows - 1 } else { 0 };
            leaf.extract(|row, _| row == newest);
            hashes.pop();
            self.push(side, hash, member, score);
            (leaf, hashes)
        })
    }

    fn finish(&mut self, side: Side) -> Filled {
        if side == Side::Before {
            self.rows.reverse();
        }
        (self.text_bytes, self.allocation) = (0, 0);
        (self.rows.finish(), std::mem::take(&mut self.hashes))
    }
}

impl SortedSet {
    /// A set of these members, which differ and are in order, with scores that are not NaN.
    pub fn from_ordered<'a>(members: impl Iterator<Item = (Item<'a>, f64)>) -> SortedSet {
        let (mut set, mut run) = (SortedSet::new(), Run::default());
        let mut slots = Vec::with_capacity(members.size_hint().0);
        let mut attach = |(leaf, hashes): Filled| {
            let id = set.tree.attach(set.tree.leaves() - 1, Side::After, leaf);
            slots.extend(hashes.iter().map(|&hash| (hash, id)));
        };
        for (member, score) in members {
            if let Some(filled) = run.push(Side::After, short_hash(member.with_bytes(hash)), member, score) {
                attach(filled);
            }
        }
        if !run.rows.is_empty() {
            attach(run.finish(Side::After));
        }
        set.index = Index::from_slots(slots, set.tree.leaves());
        set
    }
}

/// Takes the members of a file in any order, and fastest in the descending order in which they are written.
#[derive(Default)]
pub struct Loader {
    set: SortedSet,
    /// Members below those of the set, in descending order.
    run: Run,
    /// The lowest member so far.
    member: Vec<u8>,
    score: Option<f64>,
}

impl Loader {
    /// Adds a member, whose score is not NaN. False if it is there already.
    pub fn add(&mut self, member: &[u8], score: f64) -> bool {
        let hash = short_hash(hash(member));
        let is_lowest = self.score.is_none_or(|lowest| score < lowest || score == lowest && *member < *self.member);
        if is_lowest {
            self.score = Some(score);
            member.clone_into(&mut self.member);
        }
        if !is_lowest || self.run.hashes.contains(&hash) || self.set.find(hash, member).is_some() {
            self.flush();
            return self.set.insert(member, score) == Change::Added;
        }
        if let Some(filled) = self.run.push(Side::Before, hash, Item::Bytes(member), score) {
            self.attach(filled);
        }
        true
    }

    fn flush(&mut self) {
        if !self.run.rows.is_empty() {
            let filled = self.run.finish(Side::Before);
            self.attach(filled);
        }
    }

    fn attach(&mut self, (leaf, hashes): Filled) {
        let set = &mut self.set;
        // A few rows are not worth a leaf.
        if leaf.len() < 8 {
            return leaf.iter().for_each(|row| _ = set.insert(&row.key().text(), score_of(row.number())));
        }
        let first = if set.is_empty() { 0 } else { set.tree.select(0).0 };
        let id = set.tree.attach(first, Side::Before, leaf);
        set.index.set_leaves(id + 1);
        hashes.iter().for_each(|&hash| set.index.insert(hash, id));
    }

    /// The set. The loader is of no use afterwards.
    pub fn finish(&mut self) -> SortedSet {
        self.flush();
        std::mem::take(&mut self.set)
    }
}

impl std::fmt::Debug for Loader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} members", self.set.len() + self.run.rows.len())
    }
}
