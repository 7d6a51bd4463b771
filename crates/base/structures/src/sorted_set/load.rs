//! Making a sorted set a leaf at a time, from members that are in order.

use smallvec::SmallVec;

use super::index::{Index, short_hash};
use super::order::{key_of, score_of};
use super::tree::Side;
use super::{Change, ROWS, SortedSet, is_nearly_full, is_overfull};
use crate::hash::hash;
use crate::item::Item;
use crate::leaf::Builder;
use crate::packed::size_class;

/// The rows of the next leaf.
#[derive(Default)]
struct Run {
    rows: Builder,
    hashes: SmallVec<u32, ROWS>,
    text_bytes: usize,
}

impl Run {
    /// Returns whether the leaf is complete.
    #[inline]
    fn push(&mut self, hash: u32, member: Item<'_>, score: f64) -> bool {
        self.rows.push(hash as u8, key_of(score), &[member]);
        self.hashes.push(hash);
        self.text_bytes += member.len();
        let (rows, size) = (self.rows.len(), self.rows.size());
        is_overfull(rows + 1, size, self.text_bytes)
            || is_nearly_full(rows, size) && size_class(size) - size <= size / rows
    }

    /// The hashes. The rows are to be taken first.
    fn finish(&mut self) -> impl Iterator<Item = u32> {
        self.text_bytes = 0;
        self.hashes.drain(..)
    }
}

impl SortedSet {
    /// A set of these members, which differ and are in order, with scores that are not NaN.
    pub fn from_ordered<'a>(members: impl Iterator<Item = (Item<'a>, f64)>) -> SortedSet {
        let (mut set, mut run, mut members) = (SortedSet::new(), Run::default(), members.peekable());
        let mut slots = Vec::with_capacity(members.size_hint().0);
        while let Some((member, score)) = members.next() {
            if run.push(short_hash(member.with_bytes(hash)), member, score) || members.peek().is_none() {
                let id = set.tree.attach(set.tree.leaves() - 1, Side::After, run.rows.finish());
                slots.extend(run.finish().map(|hash| (hash, id)));
            }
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
        if self.run.push(hash, Item::Bytes(member), score) {
            self.flush();
        }
        true
    }

    fn flush(&mut self) {
        if self.run.rows.is_empty() {
            return;
        }
        self.run.rows.reverse();
        let (set, leaf) = (&mut self.set, self.run.rows.finish());
        let hashes = self.run.finish();
        // A few rows are not worth a leaf.
        if leaf.len() < 8 {
            return leaf.iter().for_each(|row| _ = set.insert(&row.key().text(), score_of(row.number())));
        }
        let first = if set.is_empty() { 0 } else { set.tree.select(0).0 };
        let id = set.tree.attach(first, Side::Before, leaf);
        set.index.set_leaves(id + 1);
        hashes.for_each(|hash| set.index.insert(hash, id));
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
