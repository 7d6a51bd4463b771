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

/// Fewer rows are rarely worth a leaf.
const FEW_ROWS: usize = 8;

/// About what another leaf takes: its header, base and template, and its entries in the tree.
const LEAF_OVERHEAD: usize = 64;

/// A leaf and the hashes of its members.
type Filled = (Leaf, SmallVec<u32, { ROWS + 1 }>);

/// The rows of the next leaf. Each is on the same [`Side`] of those that came earlier.
#[derive(Default)]
struct Run {
    rows: Builder,
    hashes: SmallVec<u32, { ROWS + 1 }>,
    text_bytes: usize,
    /// The size of the rows' leaf.
    size: usize,
    /// The last score, and how many of the last rows have it.
    score: f64,
    same: usize,
}

impl Run {
    /// Returns the earlier rows if this one, alone or with those of its score, starts another leaf.
    ///
    /// A leaf also ends where that makes its scores narrower. Insertions may have left such leaves, and a load must not grow them.
    #[inline]
    fn push(&mut self, side: Side, hash: u32, member: Item<'_>, score: f64) -> Option<Filled> {
        let before = self.size;
        self.add(hash, member, score);
        let (rows, size) = (self.rows.len(), self.size);
        if (FEW_ROWS..rows).contains(&self.same) && self.same * self.rows.number_width() > LEAF_OVERHEAD {
            return Some(self.cut(side, self.same));
        }
        let has_widened = rows > FEW_ROWS && size > before + member.len() + LEAF_OVERHEAD;
        (has_widened || starts_leaf(rows, size, self.text_bytes, size > size_class(before))).then(|| self.cut(side, 1))
    }

    #[inline]
    fn add(&mut self, hash: u32, member: Item<'_>, score: f64) {
        self.rows.push_alone(hash as u8, key_of(score), member);
        self.hashes.push(hash);
        self.text_bytes += member.len();
        self.same = if score == self.score { self.same + 1 } else { 1 };
        (self.size, self.score) = (self.rows.size(), score);
    }

    /// Returns all but the last `kept` rows.
    fn cut(&mut self, side: Side, kept: usize) -> Filled {
        let (mut leaf, mut hashes) = self.finish(side);
        let first = leaf.len() - kept;
        let rest = leaf.extract_range(if side == Side::After { first..first + kept } else { 0..kept });
        for (at, &hash) in hashes[first..].iter().enumerate() {
            let row = rest.row(if side == Side::After { at } else { kept - 1 - at });
            self.add(hash, row.key(), score_of(row.number()));
        }
        hashes.truncate(first);
        (leaf, hashes)
    }

    fn finish(&mut self, side: Side) -> Filled {
        if side == Side::Before {
            self.rows.reverse();
        }
        (self.text_bytes, self.size, self.same) = (0, 0, 0);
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
            self.flush(FEW_ROWS);
            return self.set.insert(member, score) == Change::Added;
        }
        if let Some(filled) = self.run.push(Side::Before, hash, Item::Bytes(member), score) {
            self.attach(filled);
        }
        true
    }

    /// The rows of the run become a leaf if they are at least `fewest`.
    fn flush(&mut self, fewest: usize) {
        if self.run.rows.is_empty() {
            return;
        }
        match self.run.finish(Side::Before) {
            filled if filled.0.len() >= fewest => self.attach(filled),
            (leaf, _) => leaf.iter().for_each(|row| _ = self.set.insert(&row.key().text(), score_of(row.number()))),
        }
    }

    fn attach(&mut self, (leaf, hashes): Filled) {
        let set = &mut self.set;
        let first = if set.is_empty() { 0 } else { set.tree.select(0).0 };
        let id = set.tree.attach(first, Side::Before, leaf);
        set.index.set_leaves(id + 1);
        hashes.iter().for_each(|&hash| set.index.insert(hash, id));
    }

    /// The set. The loader is of no use afterwards.
    pub fn finish(&mut self) -> SortedSet {
        self.flush(1);
        std::mem::take(&mut self.set)
    }
}

impl std::fmt::Debug for Loader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} members", self.set.len() + self.run.rows.len())
    }
}
