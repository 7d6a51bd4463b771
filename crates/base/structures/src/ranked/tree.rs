//! A B+tree over members, in order of score, then bytes; inner nodes count, so that ranks are found on the way.
//!
//! 1. The tree owns nodes, not members.
//! 2. All leaves are at the same depth. No node is empty, apart from the root of an empty tree.
//! 3. An inner node knows the first element and the number of elements of each child exactly.
//! 4. Full nodes are split on the way down, so an insertion never comes back up. A full leaf first tries to share with a
//!    neighbour; at the ends of the tree it is split next to the end, so that elements that come in order leave full leaves.
//! 5. Nodes that have become thin are joined with a neighbour if both fit in one; elements are never moved around just for balance.

use super::cut::Cut;
use super::leaf::{LEAF, Leaf};
use super::member::{Member, Pointer};
use super::node::{FANOUT, Inner, Node};
use crate::defrag::Defrag;
use std::ops::Range;

pub(super) struct Tree {
    root: Node,
    len: usize,
}

// SAFETY: the tree reads the members it points to, and whoever inserted them keeps them alive; it changes its own nodes only.
unsafe impl Send for Tree {}
// SAFETY: as above.
unsafe impl Sync for Tree {}

/// How to find the element where a removal begins.
#[derive(Clone, Copy)]
enum Target<'a> {
    Rank(usize),
    /// A member, and the cut behind it.
    Member(Pointer, Cut<'a>),
}

impl Tree {
    pub(super) fn new() -> Tree {
        Tree { root: Node::leaf(), len: 0 }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// A tree of members that stand in order, with nodes as full as insertions in order would leave them. O(n).
    ///
    /// # Safety
    /// The members live as [`Tree::insert`] asks for.
    pub(super) unsafe fn from_ordered(mut members: impl ExactSizeIterator<Item = Pointer>) -> Tree {
        let len = members.len();
        let leaves = (0..len.div_ceil(LEAF - 1)).map(|_| Leaf::of(members.by_ref().take(LEAF - 1)));
        let mut level: Vec<Node> = leaves.map(Node::Leaf).collect();
        while level.len() > 1 {
            let mut children = level.into_iter().peekable();
            level = Vec::new();
            while children.peek().is_some() {
                let mut inner = Box::new(Inner::new());
                children.by_ref().take(FANOUT - 1).for_each(|child| inner.insert_child(inner.len(), child));
                level.push(Node::Inner(inner));
            }
        }
        Tree { root: level.pop().unwrap_or_else(Node::leaf), len }
    }

    /// A tree of the same shape over other members, which `find` names leaf by leaf.
    ///
    /// # Safety
    /// The members that `find` names have the same bytes, and live as [`Tree::insert`] asks for.
    pub(super) unsafe fn copy(&self, find: &mut dyn FnMut(&mut [Pointer])) -> Tree {
        Tree { root: self.root.copy(find), len: self.len }
    }

    /// Inserts a member that is not in the tree. O(log n).
    ///
    /// # Safety
    /// The member stays alive, with the same bytes, until it is removed from the tree or the tree is gone.
    pub(super) unsafe fn insert(&mut self, score: f64, member: Pointer) {
        // SAFETY: the caller's promise.
        let bytes = unsafe { member.bytes() };
        let cut = Cut::Element { score, bytes, after: false };
        self.len += 1;
        if self.root.is_full() {
            let old = std::mem::replace(&mut self.root, Node::Inner(Box::new(Inner::new())));
            if let Node::Inner(root) = &mut self.root {
                root.insert_child(0, old);
            }
        }
        let (mut first, mut last) = (true, true);
        let mut node = &mut self.root;
        loop {
            match node {
                Node::Leaf(leaf) => {
                    // Scores that are times come in order.
                    let is_last = last && leaf.len() > 0 && leaf.is_before(leaf.len() - 1, &cut);
                    return leaf.insert(if is_last { leaf.len() } else { leaf.position(&cut) }, member);
                }
                Node::Inner(inner) => {
                    let mut at = inner.position(&cut).saturating_sub(1);
                    if inner.child(at).is_full() {
                        inner.make_room(at, &cut, first, last);
                        at = inner.position(&cut).saturating_sub(1);
                    }
                    inner.note_insertion(at, &cut, score, member);
                    first &= at == 0;
                    last &= at + 1 == inner.len();
                    node = inner.child_mut(at);
                }
            }
        }
    }

    /// Takes a member out that was inserted with this score; it may have another by now. O(log n).
    pub(super) fn remove(&mut self, score: f64, member: Pointer) {
        // SAFETY: members in the tree are alive.
        let bytes = unsafe { member.bytes() };
        let target = Target::Member(member, Cut::Element { score, bytes, after: true });
        let removed = self.take(target, 1, &mut |other| debug_assert!(other == member));
        debug_assert_eq!(removed, 1);
    }

    /// Puts a member whose score has changed into its new place if that is in the same leaf, and answers whether it did. O(log n).
    pub(super) fn move_nearby(&mut self, old: f64, member: Pointer, new: f64) -> bool {
        // SAFETY: members in the tree are alive.
        let bytes = unsafe { member.bytes() };
        let from = Cut::Element { score: old, bytes, after: true };
        let mut node = &mut self.root;
        let leaf = loop {
            match node {
                Node::Inner(inner) => {
                    let at = inner.position(&from).saturating_sub(1);
                    if !inner.is_within(at, new) {
                        return false;
                    }
                    node = inner.child_mut(at);
                }
                Node::Leaf(leaf) => break leaf,
            }
        };
        let at = leaf.place_of(member);
        // The score of the first is noted above.
        if at == 0 {
            return false;
        }
        let to = Cut::Element { score: new, bytes, after: false };
        let stays = match new < old {
            true => leaf.is_before(at - 1, &to),
            false => at + 1 == leaf.len() || !leaf.is_before(at + 1, &to),
        };
        if !stays {
            leaf.remove(at, 1);
            leaf.insert(leaf.position(&to), member);
        }
        true
    }

    /// Replaces a member of the tree with a copy of it. O(log n).
    ///
    /// # Safety
    /// The copy lives as [`Tree::insert`] requires.
    pub(super) unsafe fn replace(&mut self, member: &Member, copy: Pointer) {
        let cut = Cut::Element { score: member.score(), bytes: member.bytes(), after: true };
        let mut node = &mut self.root;
        loop {
            match node {
                Node::Leaf(leaf) => return leaf.replace(member.pointer(), copy),
                Node::Inner(inner) => {
                    let at = inner.position(&cut).saturating_sub(1);
                    inner.replace_first(at, member.pointer(), copy);
                    node = inner.child_mut(at);
                }
            }
        }
    }

    /// Presents the nodes as one part, leaf by leaf. An inner node goes with its first leaf, and a position is a rank.
    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        defrag.part(|defrag, rank| {
            let (mut node, mut within) = (&mut self.root, rank as usize);
            loop {
                match node {
                    Node::Leaf(leaf) => {
                        defrag.boxed(leaf);
                        let next = rank as usize - within + leaf.len();
                        return (next < self.len).then_some(next as u64);
                    }
                    Node::Inner(inner) => {
                        if within == 0 {
                            defrag.boxed(inner);
                        }
                        let (at, rest) = inner.child_of_rank(within);
                        (node, within) = (inner.child_mut(at), rest);
                    }
                }
            }
        });
    }

    /// Takes elements from rank `rank` on, at most `max` and at most to the end of their leaf, shows them in order, and answers
    /// how many. O(log n).
    pub(super) fn take_run(&mut self, rank: usize, max: usize, out: &mut dyn FnMut(Pointer)) -> usize {
        self.take(Target::Rank(rank), max, out)
    }

    fn take(&mut self, target: Target<'_>, max: usize, out: &mut dyn FnMut(Pointer)) -> usize {
        let taken = take(&mut self.root, target, max, out);
        self.len -= taken;
        while let Node::Inner(inner) = &mut self.root {
            match inner.len() {
                0 => self.root = Node::leaf(),
                1 => self.root = std::mem::replace(&mut **inner, Inner::new()).into_only_child(),
                _ => break,
            }
        }
        taken
    }

    /// How many elements stand before the cut. O(log n).
    pub(super) fn count_before(&self, cut: &Cut<'_>) -> usize {
        let (before, leaf) = self.leaf_at(cut);
        before + leaf.position(cut)
    }

    /// The rank of a member of the tree. O(log n).
    pub(super) fn rank(&self, member: &Member) -> usize {
        let (before, leaf) = self.leaf_at(&Cut::Element { score: member.score(), bytes: member.bytes(), after: true });
        before + leaf.place_of(member.pointer())
    }

    /// The last leaf that begins before the cut, and how many elements stand before it.
    #[inline]
    fn leaf_at(&self, cut: &Cut<'_>) -> (usize, &Leaf) {
        let mut before = 0;
        let mut node = &self.root;
        loop {
            match node {
                Node::Leaf(leaf) => return (before, leaf),
                Node::Inner(inner) => {
                    let at = inner.position(cut).saturating_sub(1);
                    before += inner.count_before(at);
                    node = inner.child(at);
                }
            }
        }
    }

    /// The leaf and the place in it of the element of this rank. O(log n).
    fn seek(&self, mut rank: usize) -> (&Leaf, usize) {
        let mut node = &self.root;
        loop {
            match node {
                Node::Leaf(leaf) => return (leaf, rank),
                Node::Inner(inner) => {
                    let (at, rest) = inner.child_of_rank(rank);
                    node = inner.child(at);
                    rank = rest;
                }
            }
        }
    }

    /// The elements of these ranks, as far as they exist.
    pub(super) fn range(&self, ranks: Range<usize>) -> Elements<'_> {
        let end = ranks.end.min(self.len);
        Elements { tree: self, ranks: ranks.start.min(end)..end, front: None, back: None }
    }

    /// The same if leaves are four fifths full. O(1).
    pub(super) fn usual_memory(&self) -> usize {
        let leaves = 1 + self.len / (LEAF * 4 / 5);
        leaves * size_of::<Leaf>() + (leaves - 1).div_ceil(FANOUT * 4 / 5) * size_of::<Inner>()
    }

    /// Bytes of the nodes. O(n / 85).
    pub(super) fn memory(&self) -> usize {
        fn of(node: &Node) -> usize {
            match node {
                Node::Leaf(_) => size_of::<Leaf>(),
                Node::Inner(inner) => {
                    size_of::<Inner>() + (0..inner.len()).map(|at| of(inner.child(at))).sum::<usize>()
                }
            }
        }
        of(&self.root)
    }

    /// Panics if the structure contradicts itself. O(n).
    pub(super) fn check(&self) {
        fn of(node: &Node, depth: usize, depths: &mut Vec<usize>) -> usize {
            match node {
                Node::Leaf(leaf) => {
                    depths.push(depth);
                    leaf.len()
                }
                Node::Inner(inner) => (0..inner.len())
                    .map(|at| {
                        assert!(inner.child(at).width() > 0 && inner.notes_are_right(at));
                        of(inner.child(at), depth + 1, depths)
                    })
                    .sum(),
            }
        }
        let mut depths = Vec::new();
        assert_eq!(of(&self.root, 0, &mut depths), self.len);
        depths.dedup();
        assert_eq!(depths.len(), 1);
        let mut previous: Option<(f64, &[u8])> = None;
        for (rank, (bytes, score)) in self.range(0..self.len).enumerate() {
            let cut = |after| Cut::Element { score, bytes, after };
            assert_eq!((self.count_before(&cut(false)), self.count_before(&cut(true))), (rank, rank + 1));
            assert!(previous.is_none_or(|(other, others)| other < score || other == score && others < bytes));
            previous = Some((score, bytes));
        }
    }
}

fn take(node: &mut Node, target: Target<'_>, max: usize, out: &mut dyn FnMut(Pointer)) -> usize {
    match node {
        Node::Leaf(leaf) => {
            let at = match target {
                Target::Rank(rank) => rank,
                Target::Member(member, _) => leaf.place_of(member),
            };
            let n = max.min(leaf.len().saturating_sub(at));
            (at..at + n).for_each(|at| out(leaf.member(at)));
            leaf.remove(at, n);
            n
        }
        Node::Inner(inner) => {
            let (at, target) = match target {
                Target::Rank(rank) => {
                    let (at, rank) = inner.child_of_rank(rank);
                    (at, Target::Rank(rank))
                }
                Target::Member(_, cut) => (inner.position(&cut).saturating_sub(1), target),
            };
            let n = take(inner.child_mut(at), target, max, out);
            inner.note_removal(at, n);
            n
        }
    }
}

/// Elements by rank, from both ends: bytes and score. A step is O(1), with a descent of O(log n) for each leaf.
pub struct Elements<'a> {
    tree: &'a Tree,
    ranks: Range<usize>,
    front: Option<(&'a Leaf, usize)>,
    /// The place is one behind the next element.
    back: Option<(&'a Leaf, usize)>,
}

#[inline]
fn element(leaf: &Leaf, at: usize) -> (&[u8], f64) {
    let member = leaf.member(at);
    // SAFETY: members in the tree are alive, and the tree is borrowed as long as the leaf.
    let bytes = unsafe { member.bytes() };
    // SAFETY: as above.
    (bytes, unsafe { member.score() })
}

impl<'a> Elements<'a> {
    /// Goes to a leaf, and asks for the memory of its members that are to come.
    fn enter(&self, rank: usize, forwards: bool) -> (&'a Leaf, usize) {
        let (leaf, at) = self.tree.seek(rank);
        let more = self.ranks.len();
        let coming = if forwards { at + 1..leaf.len().min(at + 1 + more) } else { at.saturating_sub(more)..at };
        coming.for_each(|at| leaf.member(at).prefetch());
        (leaf, at)
    }
}

impl<'a> Iterator for Elements<'a> {
    type Item = (&'a [u8], f64);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let rank = self.ranks.next()?;
        let (leaf, at) = match self.front {
            Some((leaf, at)) if at < leaf.len() => (leaf, at),
            _ => self.enter(rank, true),
        };
        self.front = Some((leaf, at + 1));
        Some(element(leaf, at))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.ranks.size_hint()
    }

    /// A leaf at a time, and a member is asked for a few steps before its turn.
    #[inline]
    fn all<F: FnMut(Self::Item) -> bool>(&mut self, mut f: F) -> bool {
        const AHEAD: usize = 16;
        self.front = None;
        while !self.ranks.is_empty() {
            let (leaf, first) = self.tree.seek(self.ranks.start);
            let end = leaf.len().min(first + self.ranks.len());
            (first..end.min(first + AHEAD)).for_each(|at| leaf.member(at).prefetch());
            for at in first..end {
                if at + AHEAD < end {
                    leaf.member(at + AHEAD).prefetch();
                }
                if !f(element(leaf, at)) {
                    self.ranks.start += at + 1 - first;
                    return false;
                }
            }
            self.ranks.start += end - first;
        }
        true
    }

    #[inline]
    fn fold<B, F: FnMut(B, Self::Item) -> B>(mut self, first: B, mut f: F) -> B {
        let mut sum = Some(first);
        self.all(|element| {
            sum = sum.take().map(|sum| f(sum, element));
            true
        });
        sum.expect("it is put back at each step")
    }

    /// O(log n).
    fn nth(&mut self, n: usize) -> Option<Self::Item> {
        self.front = None;
        self.ranks.start = self.ranks.start.saturating_add(n).min(self.ranks.end);
        self.next()
    }
}

impl DoubleEndedIterator for Elements<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        let rank = self.ranks.next_back()?;
        let (leaf, at) = match self.back {
            Some((leaf, end)) if end > 0 => (leaf, end - 1),
            _ => self.enter(rank, false),
        };
        self.back = Some((leaf, at));
        Some(element(leaf, at))
    }

    /// O(log n).
    fn nth_back(&mut self, n: usize) -> Option<Self::Item> {
        self.back = None;
        self.ranks.end = self.ranks.end.saturating_sub(n).max(self.ranks.start);
        self.next_back()
    }
}

impl ExactSizeIterator for Elements<'_> {}
