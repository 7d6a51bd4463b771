//! Snapshots of a sorted set that goes on changing, with the interface of [those of a table](crate::table::Table::begin_snapshot).
//!
//! A snapshot begins by flipping a parity bit, so that no leaf counts as handed over. It then walks the leaves from the highest
//! score down, which is the order of Redis' files and loads into full leaves. A leaf that is about to change is copied for it
//! first, and the copy waits for its place in that order.
//!
//! Invariants:
//! 1. A new leaf takes the bits of the leaf that it is split from, which was handed over before.
//! 2. When no snapshot runs, the bits of all leaves equal the parity.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use super::order::score_of;
use super::tree::LeafId;
use super::{Elements, SortedSet};
use crate::footprint::Footprint;
use crate::leaf::Leaf;

/// The order of two leaves that were in a set at the same time.
fn compare(a: &Leaf, b: &Leaf) -> Ordering {
    let (a, b) = (a.row(0), b.row(0));
    let by_score = score_of(a.number()).partial_cmp(&score_of(b.number())).expect("a score is a number");
    by_score.then_with(|| a.key().with_bytes(|a| b.key().with_bytes(|b| a.cmp(b))))
}

/// A copy of a leaf that changed before its turn. It is not empty.
struct Early(Leaf);

impl Ord for Early {
    fn cmp(&self, other: &Early) -> Ordering {
        compare(&self.0, &other.0)
    }
}

impl PartialOrd for Early {
    fn partial_cmp(&self, other: &Early) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Early {
    fn eq(&self, other: &Early) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Early {}

#[derive(Default)]
struct Walk {
    /// The leaves after this one are handed over.
    next: Option<LeafId>,
    early: BinaryHeap<Early>,
}

#[derive(Default)]
pub(super) struct Snapshots {
    /// Bit `k` is for snapshot `k`.
    parity: u8,
    active: u8,
    walks: Option<Box<[Walk; 2]>>,
}

impl Snapshots {
    /// Moves the walks that are at a leaf to another.
    pub(super) fn follow(&mut self, from: LeafId, to: impl Fn() -> Option<LeafId>) {
        for walk in self.walks.iter_mut().flat_map(|walks| walks.iter_mut()).filter(|walk| walk.next == Some(from)) {
            walk.next = to();
        }
    }

    fn walk(&mut self, k: u8) -> &mut Walk {
        &mut self.walks.get_or_insert_default()[usize::from(k)]
    }
}

impl Clone for SortedSet {
    /// No snapshot walks the copy.
    fn clone(&self) -> Self {
        let mut tree = self.tree.clone();
        (0..tree.leaves()).for_each(|id| *tree.handed(id) = 0);
        SortedSet { tree, index: self.index.clone(), snapshots: Snapshots::default() }
    }
}

impl SortedSet {
    /// Marks a leaf as handed over to those of `snapshots` that did not have it, and returns them.
    #[inline]
    fn mark(&mut self, id: LeafId, snapshots: u8) -> u8 {
        let handed = self.tree.handed(id);
        let pending = (*handed ^ self.snapshots.parity) & snapshots;
        *handed ^= pending;
        pending
    }

    /// To be called before a leaf changes.
    #[inline]
    pub(super) fn hand_over(&mut self, id: LeafId) {
        if self.snapshots.active != 0 {
            self.copy_for_snapshots(id);
        }
    }

    #[cold]
    fn copy_for_snapshots(&mut self, id: LeafId) {
        let pending = self.mark(id, self.snapshots.active);
        let leaf = self.tree.leaf(id);
        for k in (0..2).filter(|k| pending >> k & 1 == 1 && !leaf.is_empty()) {
            self.snapshots.walk(k).early.push(Early(leaf.clone()));
        }
    }

    /// Begins snapshot `k` (0 or 1). O(log n).
    pub fn begin_snapshot(&mut self, k: u8) {
        assert!(k < 2 && self.snapshots.active >> k & 1 == 0, "a set takes part in snapshots 0 and 1, once at a time");
        self.snapshots.parity ^= 1 << k;
        self.snapshots.active |= 1 << k;
        self.snapshots.walk(k).next = Some(self.len().checked_sub(1).map_or(0, |last| self.tree.select(last).0));
    }

    /// Shows elements that snapshot `k` has not got, as they were when it began, in descending order. Returns whether more
    /// may follow.
    ///
    /// A leaf, an element and a KiB count one each. The walk pauses after the leaf that spends the `budget`.
    pub fn walk_snapshot(&mut self, k: u8, budget: usize, mut f: impl FnMut(&[u8], f64)) -> bool {
        let mut show = |leaf: &Leaf| {
            let elements = Elements::of_leaf(leaf, 0..leaf.len());
            elements.rev().for_each(|(member, score)| member.with_bytes(|member| f(member, score)));
            leaf.len() + leaf.footprint() / 1024
        };
        let mut spent = 0;
        while spent < budget.max(1) {
            let parity = self.snapshots.parity;
            let walk = self.snapshots.walk(k);
            // A leaf that was handed over may have changed, so it is passed without a comparison.
            let next = walk.next.filter(|&id| {
                (*self.tree.handed(id) ^ parity) >> k & 1 == 0
                    || walk.early.peek().is_none_or(|early| compare(&early.0, self.tree.leaf(id)).is_lt())
            });
            spent += 1 + if let Some(id) = next {
                walk.next = self.tree.previous(id);
                if self.mark(id, 1 << k) == 0 { 0 } else { show(self.tree.leaf(id)) }
            } else if let Some(Early(leaf)) = walk.early.pop() {
                show(&leaf)
            } else {
                return false;
            };
        }
        let walk = self.snapshots.walk(k);
        walk.next.is_some() || !walk.early.is_empty()
    }

    /// Ends snapshot `k`. O(1) if its walk has come to the end, and otherwise O(leaves).
    pub fn end_snapshot(&mut self, k: u8) {
        if std::mem::take(self.snapshots.walk(k)).next.is_some() {
            (0..self.tree.leaves()).for_each(|id| _ = self.mark(id, 1 << k));
        }
        self.snapshots.active &= !(1 << k);
        if self.snapshots.active == 0 {
            self.snapshots.walks = None;
        }
    }
}
