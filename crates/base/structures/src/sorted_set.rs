//! The sorted set: members with scores, found by member, by score and by rank.
//!
//! Question: how does ZSCORE take one lookup, and ZRANK, ZRANGE and ZCOUNT O(log n), without an allocation or a pointer for each
//! member? The members are rows in the [leaves](crate::leaf) of a B+tree, and an index says which leaf has a member.
//!
//! ```text
//!   index                             tree
//!   ┌───────────────────┐             ┌──────────────────────────────┐
//!   │ hash, leaf number │             │ separator, count, child │ …  │
//!   └─────────┬─────────┘             └─────┬──────────────────┬─────┘
//!             │                             ▼                  ▼
//!             │                 ┌────────────────────────┐ ┌────────┐
//!             └────────────────►│ tags │ scores │ members│ │   …    │
//!                               └────────────────────────┘ └────────┘
//! ```
//!
//! Invariants:
//! 1. The index has one slot for each row. Whatever moves a row to another leaf, or renumbers a leaf, updates its slot.
//! 2. The order is that of scores, then of bytes. 0 and -0 are equal, but keep their sign. NaN never enters.
//! 3. Only the leaf of an empty set is empty.
//! 4. A leaf is handed to the running snapshots before it changes (`snapshot`).
//! 5. A removal never makes the set larger: leaves, nodes and segments of the index merge only if the result is not.
//!
//! Costs per member, beside its packed bytes: 2 for tag and length, 0 to 8 for the score, about 6 in the index and 1.5 in the tree.
//! Redis keeps a skiplist with spans and a hash table.

mod elements;
mod index;
mod load;
mod order;
mod pairs;
mod slab;
mod small;
mod snapshot;
mod tree;

use std::ops::{Bound, Range};

use smallvec::SmallVec;

pub use self::elements::Elements;
use self::index::{Index, short_hash};
pub use self::load::Loader;
use self::order::{Cut, key_of, score_of};
pub use self::pairs::{listpack_of, parse_score};
pub use self::small::SmallSortedSet;
use self::snapshot::Snapshots;
use self::tree::{LeafId, Side, Tree};
use crate::codec::Text;
use crate::defrag::Defrag;
use crate::footprint::Footprint;
use crate::hash::hash;
use crate::item::Item;
use crate::leaf::{Leaf, Row};

/// The most rows of a leaf.
const ROWS: usize = 64;

/// Whether a leaf is to be split. A change moves its `size`, and during a snapshot copies its `footprint`.
#[inline]
fn is_overfull(rows: usize, size: usize, footprint: usize) -> bool {
    rows > ROWS || rows > 32 && size > 1024 || rows > 16 && size > 2048 || rows > 8 && footprint > 32 << 10
}

/// Whether a new first or last row starts another leaf, given the measures of the leaf with it. Leaves that are filled in order,
/// by commands or by a load, end where their allocation is full, within a size class of being overfull.
#[inline]
fn starts_leaf(rows: usize, size: usize, footprint: usize, has_grown: bool) -> bool {
    is_overfull(rows, size, footprint) || has_grown && is_overfull(rows + rows / 4, size + size / 4, 0)
}

/// What became of an element.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Change {
    Added,
    Updated {
        /// The score before.
        old: f64,
    },
    /// The member had this score already, or was given none.
    Same,
}

/// See the module's page.
#[derive(Default)]
pub struct SortedSet {
    tree: Tree,
    index: Index,
    snapshots: Snapshots,
}

/// Where a member is, and its score.
struct Place {
    leaf: LeafId,
    row: usize,
    score: f64,
}

impl SortedSet {
    /// No members.
    pub fn new() -> SortedSet {
        SortedSet::default()
    }

    /// The number of members.
    #[inline]
    pub fn len(&self) -> usize {
        self.tree.len()
    }

    /// Whether there are no members.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[inline(always)]
    fn find(&self, hash: u32, member: &[u8]) -> Option<Place> {
        for id in self.index.leaves_of(hash) {
            let leaf = self.tree.leaf(id);
            leaf.prefetch();
            if let Some((row, found)) = leaf.find(hash as u8, member) {
                return Some(Place { leaf: id, row, score: score_of(found.number()) });
            }
        }
        None
    }

    /// The score of a member. O(1).
    #[inline]
    pub fn score(&self, member: &[u8]) -> Option<f64> {
        self.score_hashed(hash(member), member)
    }

    /// The same if the member's hash is known.
    pub fn score_hashed(&self, hash: u64, member: &[u8]) -> Option<f64> {
        self.find(short_hash(hash), member).map(|place| place.score)
    }

    /// Requests the memory in which members with these hashes will be looked for.
    pub fn prefetch_all(&self, hashes: &[u64]) {
        hashes.iter().for_each(|&hash| self.index.prefetch(short_hash(hash)));
        for &hash in hashes {
            self.index.leaves_of(short_hash(hash)).for_each(|id| self.tree.leaf(id).prefetch());
        }
    }

    /// Adds a member or changes its score, which is not NaN. O(log n).
    pub fn insert(&mut self, member: &[u8], score: f64) -> Change {
        self.update(member, |_| Some(score))
    }

    /// The same with the score, if any, that `choose` makes of the present one.
    #[inline]
    pub fn update(&mut self, member: &[u8], choose: impl FnOnce(Option<f64>) -> Option<f64>) -> Change {
        let hash = short_hash(hash(member));
        let place = self.find(hash, member);
        match (choose(place.as_ref().map(|place| place.score)), place) {
            (Some(score), None) => {
                let (id, row, has_grown) = self.insert_row(hash, member, score);
                self.index.insert(hash, id);
                self.split_if_full(id, row, has_grown);
                Change::Added
            }
            (Some(score), Some(place)) if score != place.score => {
                self.rescore(hash, member, &place, score);
                Change::Updated { old: place.score }
            }
            _ => Change::Same,
        }
    }

    fn rescore(&mut self, hash: u32, member: &[u8], from: &Place, score: f64) {
        let (leaf, numbers) = (self.tree.leaf(from.leaf), self.tree.leaf(from.leaf).numbers());
        if score_of(numbers.get(0)) < score && score < score_of(numbers.get(leaf.len() - 1)) {
            let row = Cut::element(score, member, true).position(leaf);
            let row = row - usize::from(row > from.row);
            return self.edit(from.leaf, |leaf| leaf.move_row(from.row, row, key_of(score)));
        }
        self.edit(from.leaf, |leaf| leaf.remove(from.row..from.row + 1));
        let (id, row, has_grown) = self.insert_row(hash, member, score);
        if id != from.leaf {
            self.index.retarget(hash, from.leaf, id);
            self.split_if_full(id, row, has_grown);
            self.merge_if_sparse(from.leaf, 1);
        }
    }

    /// Returns the place, and whether the leaf took more memory.
    fn insert_row(&mut self, hash: u32, member: &[u8], score: f64) -> (LeafId, usize, bool) {
        let cut = Cut::element(score, member, true);
        let id = self.tree.descend(&cut);
        let leaf = self.tree.leaf(id);
        leaf.prefetch();
        let (row, before) = (cut.position(leaf), leaf.footprint());
        self.edit(id, |leaf| leaf.insert_alone(row, hash as u8, key_of(score), Item::Bytes(member)));
        (id, row, self.tree.leaf(id).footprint() > before)
    }

    /// Removes a member and returns its score. O(log n).
    pub fn remove(&mut self, member: &[u8]) -> Option<f64> {
        let hash = short_hash(hash(member));
        let Place { leaf: id, row, score } = self.find(hash, member)?;
        self.index.remove(hash, id);
        self.edit(id, |leaf| leaf.remove(row..row + 1));
        self.merge_if_sparse(id, 1);
        Some(score)
    }

    /// Removes the elements of these ranks, in order, and shows them to `f`. O(log n + k).
    pub fn remove_range(&mut self, ranks: Range<usize>, mut f: impl FnMut(&[u8], f64)) {
        let mut left = ranks.end.min(self.len()).saturating_sub(ranks.start);
        while left > 0 {
            let (id, first) = self.tree.select(ranks.start);
            let leaf = self.tree.leaf(id);
            let rows = first..leaf.len().min(first + left);
            for hash in self.hashes(id, rows.clone(), |text, row| f(text, score_of(row.number()))) {
                self.index.remove(hash, id);
            }
            self.edit(id, |leaf| leaf.remove(rows.clone()));
            self.merge_if_sparse(id, rows.len());
            left -= rows.len();
        }
    }

    /// The hashes of some rows, whose slots are requested meanwhile.
    #[inline]
    fn hashes(&self, id: LeafId, rows: Range<usize>, mut f: impl FnMut(&[u8], Row<'_>)) -> SmallVec<u32, ROWS> {
        let (mut hashes, mut buffer) = (SmallVec::new(), Text::default());
        for row in self.tree.leaf(id).rows(rows) {
            let text = row.key().text_in(&mut buffer);
            let hash = short_hash(hash(text));
            self.index.prefetch(hash);
            hashes.push(hash);
            f(text, row);
        }
        hashes
    }

    /// Updates the index for rows that are now in leaf `to`.
    fn retarget(&mut self, from: LeafId, to: LeafId, rows: Range<usize>) {
        for hash in self.hashes(to, rows, |_, _| ()) {
            self.index.retarget(hash, from, to);
        }
    }

    #[inline]
    fn edit(&mut self, id: LeafId, change: impl FnOnce(&mut Leaf)) {
        self.hand_over(id);
        self.tree.edit(id, change);
    }

    /// After the insertion of `row`.
    #[inline]
    fn split_if_full(&mut self, id: LeafId, row: usize, has_grown: bool) {
        let leaf = self.tree.leaf(id);
        let (len, size, footprint) = (leaf.len(), leaf.size(), leaf.footprint());
        if starts_leaf(len, size, footprint, has_grown) {
            // A new first or last member starts a leaf, so that members that arrive in order fill their leaves.
            match self.tree.rank_of(id) + row {
                0 => self.split(id, Side::Before, 0..1),
                rank if rank + 1 == self.len() => self.split(id, Side::After, row..len),
                _ if is_overfull(len, size, footprint) => self.split(id, Side::After, len / 2..len),
                _ => {}
            }
        }
    }

    /// Moves the first or the last rows to a new leaf.
    fn split(&mut self, id: LeafId, side: Side, rows: Range<usize>) {
        let moved = self.tree.edit(id, |leaf| leaf.extract_range(rows.clone()));
        let new = self.tree.attach(id, side, moved);
        self.index.set_leaves(new + 1);
        self.retarget(id, new, 0..rows.len());
    }

    /// After the removal of so many rows. A merge can fail after most of its work, so it is tried for every fourth row.
    #[inline]
    fn merge_if_sparse(&mut self, id: LeafId, removed: usize) {
        match self.tree.leaf(id).len() {
            0 if self.tree.leaves() > 1 => self.drop_leaf(id),
            len if len <= ROWS * 3 / 8 && (len < 4 || len % 4 < removed) => {
                let pairs = self.tree.pairs(id, ROWS * 3 / 4);
                _ = pairs.into_iter().flatten().any(|(left, right)| self.merge(left, right));
            }
            _ => {}
        }
    }

    fn merge(&mut self, left: LeafId, right: LeafId) -> bool {
        // A quarter stays free, so that the next insertion does not split the leaf again.
        let both =
            |measure: fn(&Leaf) -> usize| (measure(self.tree.leaf(left)) + measure(self.tree.leaf(right))) * 4 / 3;
        if is_overfull(both(Leaf::len), both(Leaf::size), both(Leaf::footprint)) {
            return false;
        }
        self.hand_over(left);
        self.hand_over(right);
        let first = self.tree.leaf(left).len();
        let mut rest = self.tree.edit(right, std::mem::take);
        if !self.tree.edit(left, |leaf| leaf.try_append(&mut rest, 0)) {
            self.tree.edit(right, |leaf| *leaf = rest);
            return false;
        }
        self.retarget(right, left, first..self.tree.leaf(left).len());
        self.drop_leaf(right);
        true
    }

    /// Drops an empty leaf. The leaf with the highest number takes its number.
    fn drop_leaf(&mut self, id: LeafId) {
        let last = self.tree.leaves() - 1;
        self.snapshots.follow(id, || self.tree.previous(id));
        self.tree.detach(id);
        if id != last {
            self.snapshots.follow(last, || Some(id));
            self.retarget(last, id, 0..self.tree.leaf(id).len());
        }
        self.index.set_leaves(last);
    }

    /// The rank of a member, from 0 for the lowest. O(log n).
    pub fn rank(&self, member: &[u8]) -> Option<usize> {
        self.find(short_hash(hash(member)), member).map(|place| self.tree.rank_of(place.leaf) + place.row)
    }

    fn count_before(&self, cut: &Cut<'_>) -> usize {
        let id = self.tree.descend(cut);
        self.tree.rank_of(id) + cut.position(self.tree.leaf(id))
    }

    /// The ranks of the elements with scores between two bounds. O(log n).
    pub fn ranks_by_score(&self, min: Bound<f64>, max: Bound<f64>) -> Range<usize> {
        order::ranks_by_score(self.len(), min, max, |cut| self.count_before(cut))
    }

    /// The ranks of the members between two bounds, if the members are in the order of their bytes; otherwise some range.
    /// O(log n) if all scores are equal, and else O(log² n).
    pub fn ranks_by_lex(&self, min: Bound<&[u8]>, max: Bound<&[u8]>) -> Range<usize> {
        if self.is_empty() {
            return 0..0;
        }
        let (lowest, highest) = (self.get(0).1, self.get(self.len() - 1).1);
        order::ranks(self.len(), min, max, |member, after| {
            let cut = Cut::element(lowest, member, after);
            if lowest == highest {
                return self.count_before(&cut);
            }
            cut.count_members(self.len(), |rank| self.get(rank).0)
        })
    }

    /// The element of a rank that exists. O(log n).
    pub fn get(&self, rank: usize) -> (Item<'_>, f64) {
        let (id, row) = self.tree.select(rank);
        let row = self.tree.leaf(id).row(row);
        (row.key(), score_of(row.number()))
    }

    /// The elements of these ranks, as far as they exist, from either end. O(log n) for each leaf.
    #[inline]
    pub fn range(&self, ranks: Range<usize>) -> Elements<'_> {
        Elements::of_tree(&self.tree, ranks)
    }

    /// All elements in order.
    #[inline]
    pub fn iter(&self) -> Elements<'_> {
        self.range(0..self.len())
    }

    /// Shows about `count` elements in the order of their hashes, and returns the next cursor; 0 is the start and the end.
    ///
    /// A cursor is a reversed place in hash space, as in [`Table::scan`](crate::table::Table::scan), with the same guarantees.
    pub fn scan<'a>(&'a self, cursor: u64, count: usize, mut f: impl FnMut(Item<'a>, f64)) -> u64 {
        if cursor == 0 && count >= self.len() {
            self.iter().for_each(|(member, score)| f(member, score));
            return 0;
        }
        let next = self.index.scan((cursor as u32).reverse_bits(), count, |slots| {
            slots.iter().for_each(|&(_, id)| self.tree.leaf(id).prefetch());
            for &(wanted, id) in slots {
                let leaf = self.tree.leaf(id);
                let (mut tagged, mut is_first) = (leaf.tagged(wanted as u8).peekable(), true);
                while let Some(row) = tagged.next().map(|row| leaf.row(row)) {
                    let is_only = std::mem::take(&mut is_first) && tagged.peek().is_none();
                    if is_only || row.key().with_bytes(|text| short_hash(hash(text))) == wanted {
                        f(row.key(), score_of(row.number()));
                    }
                }
            }
        });
        next.reverse_bits().into()
    }

    /// Presents its allocations for defragmentation.
    pub fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.tree.defrag(defrag);
        self.index.defrag(defrag);
    }

    /// Panics if the structure contradicts itself. O(n log n); for tests.
    #[doc(hidden)]
    pub fn check(&self) {
        self.tree.check();
        self.index.check(self.len(), self.tree.leaves());
        for (rank, (member, score)) in self.iter().enumerate() {
            let member = member.text();
            assert_eq!(self.rank(&member), Some(rank));
            assert_eq!(self.count_before(&Cut::element(score, &member, false)), rank);
            assert_eq!(self.count_before(&Cut::element(score, &member, true)), rank + 1);
        }
    }
}

impl Footprint for SortedSet {
    #[inline]
    fn footprint(&self) -> usize {
        self.tree.footprint() + self.index.footprint()
    }
}

impl std::fmt::Debug for SortedSet {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}
