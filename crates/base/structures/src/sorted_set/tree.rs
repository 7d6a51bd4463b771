//! The B+tree over the leaves: it finds a leaf by a place in the order or by a rank, and the rank of a leaf by its number.
//!
//! Invariants:
//! 1. Node 0 is the root. Every leaf and every other node has a [`Link`] to its entry in its parent.
//! 2. An entry counts the rows below it.
//! 3. The separator of an entry is above all rows before it, and above none of its own. That of a node's first entry is not used.
//!    A separator has bytes only if it parts equal scores.

use super::order::{Cut, score_of};
use super::slab::{Slab, bytes_of, fit};
use crate::blob::Blob;
use crate::defrag::Defrag;
use crate::footprint::Footprint;
use crate::leaf::Leaf;

pub(super) type LeafId = u32;
type NodeId = u32;

const ROOT: NodeId = 0;
/// The most entries of a node.
const FANOUT: usize = 48;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Side {
    Before,
    After,
}

/// A node, and a position in it.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Link(u32);

impl Link {
    fn new(node: NodeId, position: usize) -> Link {
        const { assert!(FANOUT < 64) };
        Link(node.strict_mul(64) + position as u32)
    }

    #[inline(always)]
    fn get(self) -> (NodeId, usize) {
        (self.0 / 64, self.0 as usize % 64)
    }
}

#[derive(Clone, Default)]
struct Separator {
    key: u64,
    member: Option<Blob>,
}

impl Separator {
    fn between(left: &Leaf, right: &Leaf) -> Separator {
        let (below, above) = (left.row(left.len() - 1), right.row(0));
        let member = (score_of(below.number()) == score_of(above.number())).then(|| {
            let (below, above) = (below.key().text(), above.key().text());
            Blob::new(&above[..=below.iter().zip(&*above).take_while(|(a, b)| a == b).count()])
        });
        Separator { key: above.number(), member }
    }

    fn footprint(&self) -> usize {
        self.member.as_ref().map_or(0, Blob::footprint)
    }
}

#[derive(Clone, Default)]
struct Entry {
    separator: Separator,
    count: u32,
    child: u32,
}

#[derive(Clone)]
struct Node {
    entries: Vec<Entry>,
    link: Link,
    has_leaves: bool,
}

#[derive(Clone)]
struct Slot {
    leaf: Leaf,
    link: Link,
    /// For each snapshot, the parity of the last one that has this leaf.
    handed: u8,
}

#[derive(Clone)]
pub(super) struct Tree {
    slots: Slab<Slot>,
    nodes: Slab<Node>,
    len: usize,
    /// The footprint of the leaves, the entries and their separators.
    bytes: usize,
}

impl Default for Tree {
    fn default() -> Tree {
        let (leaf, link) = (Leaf::new(), Link::new(ROOT, 0));
        let bytes = leaf.footprint() + bytes_of::<Entry>(1);
        let root = Node { entries: vec![Entry::default()], link, has_leaves: true };
        Tree { slots: Slab::of(Slot { leaf, link, handed: 0 }), nodes: Slab::of(root), len: 0, bytes }
    }
}

fn count(entries: &[Entry]) -> usize {
    entries.iter().map(|entry| entry.count as usize).sum()
}

impl Tree {
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(super) fn leaves(&self) -> u32 {
        self.slots.len()
    }

    #[inline(always)]
    pub(super) fn leaf(&self, id: LeafId) -> &Leaf {
        &self.slots[id].leaf
    }

    #[inline]
    pub(super) fn handed(&mut self, id: LeafId) -> &mut u8 {
        &mut self.slots[id].handed
    }

    /// The leaf in which a place lies.
    pub(super) fn descend(&self, cut: &Cut<'_>) -> LeafId {
        let mut node = &self.nodes[ROOT];
        loop {
            let entries = &node.entries[1..];
            let position = cut.count(
                entries.len(),
                |key| entries.partition_point(|entry| entry.separator.key < key),
                |at| entries[at].separator.key,
                |at| cut.follows_member(entries[at].separator.member.as_ref().map_or(&[], Blob::bytes)),
            );
            let child = node.entries[position].child;
            if node.has_leaves {
                return child;
            }
            node = &self.nodes[child];
        }
    }

    /// The leaf and the row of a rank that exists. Each node is searched from its nearer end.
    pub(super) fn select(&self, mut rank: usize) -> (LeafId, usize) {
        let (mut node, mut total) = (&self.nodes[ROOT], self.len);
        loop {
            let from_back = rank > total / 2;
            let mut rest = if from_back { total - 1 - rank } else { rank };
            let holds = |entry: &&Entry| rest.checked_sub(entry.count as usize).map(|left| rest = left).is_none();
            let entry = if from_back { node.entries.iter().rfind(holds) } else { node.entries.iter().find(holds) };
            let entry = entry.expect("the rank exists");
            total = entry.count as usize;
            rank = if from_back { total - 1 - rest } else { rest };
            if node.has_leaves {
                return (entry.child, rank);
            }
            node = &self.nodes[entry.child];
        }
    }

    /// The rank of a leaf's first row.
    pub(super) fn rank_of(&self, id: LeafId) -> usize {
        let (mut link, mut rank) = (self.slots[id].link, 0);
        loop {
            let (parent, position) = link.get();
            rank += count(&self.nodes[parent].entries[..position]);
            if parent == ROOT {
                return rank;
            }
            link = self.nodes[parent].link;
        }
    }

    pub(super) fn previous(&self, id: LeafId) -> Option<LeafId> {
        self.rank_of(id).checked_sub(1).map(|rank| self.select(rank).0)
    }

    /// A leaf with each neighbour under the same parent with which it has at most `rows`, in their order.
    pub(super) fn pairs(&self, id: LeafId, rows: usize) -> [Option<(LeafId, LeafId)>; 2] {
        let (parent, position) = self.slots[id].link.get();
        [position.wrapping_sub(1), position].map(|left| {
            let pair = self.nodes[parent].entries.get(left..)?.first_chunk::<2>()?;
            (count(pair) <= rows).then_some((pair[0].child, pair[1].child))
        })
    }

    /// Changes a leaf, and the counts above it.
    #[inline(always)]
    pub(super) fn edit<R>(&mut self, id: LeafId, change: impl FnOnce(&mut Leaf) -> R) -> R {
        let Slot { leaf, link, .. } = &mut self.slots[id];
        let (len, footprint) = (leaf.len(), leaf.footprint());
        let result = change(leaf);
        self.bytes = self.bytes - footprint + leaf.footprint();
        let (link, added) = (*link, leaf.len() as i32 - len as i32);
        if added != 0 {
            self.add_rows(link, added);
        }
        result
    }

    #[inline(always)]
    fn add_rows(&mut self, mut link: Link, rows: i32) {
        self.len = self.len.wrapping_add_signed(rows as isize);
        loop {
            let (parent, position) = link.get();
            let node = &mut self.nodes[parent];
            let count = &mut node.entries[position].count;
            *count = count.strict_add_signed(rows);
            if parent == ROOT {
                return;
            }
            link = node.link;
        }
    }

    /// Changes the entries of a node, and the links of their children.
    fn edit_node<R>(&mut self, id: NodeId, more: usize, change: impl FnOnce(&mut Vec<Entry>) -> R) -> R {
        let mut entries = std::mem::take(&mut self.nodes[id].entries);
        let before = entries.len();
        fit(&mut entries, before + more);
        let result = change(&mut entries);
        let len = entries.len();
        fit(&mut entries, len);
        self.bytes = self.bytes - bytes_of::<Entry>(before) + bytes_of::<Entry>(len);
        for (position, entry) in entries.iter().enumerate() {
            let link = Link::new(id, position);
            if self.nodes[id].has_leaves {
                self.slots[entry.child].link = link
            } else {
                self.nodes[entry.child].link = link
            }
        }
        self.nodes[id].entries = entries;
        result
    }

    fn entry(&mut self, link: Link) -> &mut Entry {
        let (node, position) = link.get();
        &mut self.nodes[node].entries[position]
    }

    /// Puts a leaf beside another, or in the place of that of an empty set, and returns its number.
    pub(super) fn attach(&mut self, beside: LeafId, side: Side, leaf: Leaf) -> LeafId {
        if self.len == 0 {
            self.edit(beside, |empty| *empty = leaf);
            return beside;
        }
        let Slot { leaf: ref old, link, handed } = self.slots[beside];
        let separator =
            if side == Side::After { Separator::between(old, &leaf) } else { Separator::between(&leaf, old) };
        let ((parent, position), rows) = (link.get(), leaf.len());
        self.bytes += leaf.footprint() + separator.footprint();
        let id = self.slots.push(Slot { leaf, link, handed });
        self.edit_node(parent, 1, |entries| {
            let mut new = Entry { separator, count: 0, child: id };
            if side == Side::Before {
                std::mem::swap(&mut new.separator, &mut entries[position].separator);
            }
            entries.insert(position + usize::from(side == Side::After), new);
        });
        self.add_rows(self.slots[id].link, rows as i32);
        self.split_node(parent);
        id
    }

    fn add_node(&mut self, mut entries: Vec<Entry>, has_leaves: bool) -> Entry {
        let (separator, count) = (std::mem::take(&mut entries[0].separator), count(&entries));
        let child = self.nodes.push(Node { entries: Vec::new(), link: Link::new(ROOT, 0), has_leaves });
        self.edit_node(child, entries.len(), |own| own.append(&mut entries));
        Entry { separator, count: count.try_into().expect("a sorted set has less than 2^32 members"), child }
    }

    fn split_node(&mut self, id: NodeId) {
        let Node { ref entries, link, has_leaves } = self.nodes[id];
        if entries.len() <= FANOUT {
            return;
        }
        let upper = self.edit_node(id, 0, |entries| entries.split_off(FANOUT / 2));
        let upper = self.add_node(upper, has_leaves);
        if id == ROOT {
            let lower = self.edit_node(ROOT, 0, std::mem::take);
            let lower = self.add_node(lower, has_leaves);
            self.nodes[ROOT].has_leaves = false;
            return self.edit_node(ROOT, 2, |entries| entries.extend([lower, upper]));
        }
        let (parent, position) = link.get();
        self.entry(link).count -= upper.count;
        self.edit_node(parent, 1, |entries| entries.insert(position + 1, upper));
        self.split_node(parent);
    }

    /// Removes an empty leaf that is not the only one. The last leaf takes its number.
    pub(super) fn detach(&mut self, id: LeafId) {
        self.remove_entry(self.slots[id].link);
        self.bytes -= self.slots.swap_remove(id).leaf.footprint();
        if id < self.slots.len() {
            self.entry(self.slots[id].link).child = id;
        }
    }

    /// Removes an entry without rows, and the nodes that are not needed then.
    fn remove_entry(&mut self, link: Link) {
        let mut gone = Vec::new();
        let mut next = Some(link);
        while let Some(link) = next {
            let (id, position) = link.get();
            self.bytes -= self.edit_node(id, 0, |entries| {
                let removed = entries.remove(position).separator.footprint();
                removed + entries.first_mut().map_or(0, |first| std::mem::take(&mut first.separator).footprint())
            });
            let emptied = if id == ROOT { None } else { self.merge_node(id) };
            gone.extend(emptied);
            next = emptied.map(|id| self.nodes[id].link);
        }
        while let Node { entries, has_leaves: false, .. } = &self.nodes[ROOT]
            && let [Entry { child, .. }] = entries[..]
        {
            self.nodes[ROOT].has_leaves = self.nodes[child].has_leaves;
            let entries = self.edit_node(child, 0, std::mem::take);
            self.edit_node(ROOT, 0, |own| *own = entries);
            gone.push(child);
        }
        // From the highest, so that no node that is still to go gets another number.
        gone.sort_unstable();
        for id in gone.into_iter().rev() {
            self.nodes.swap_remove(id);
            if id < self.nodes.len() {
                self.entry(self.nodes[id].link).child = id;
                self.edit_node(id, 0, |_| ());
            }
        }
    }

    /// Merges a sparse node with a neighbour. Returns the node that is empty now.
    fn merge_node(&mut self, id: NodeId) -> Option<NodeId> {
        let len = |id: NodeId| self.nodes[id].entries.len();
        if len(id) == 0 {
            return Some(id);
        }
        let (parent, position) = self.nodes[id].link.get();
        let (left, right) = [position.wrapping_sub(1), position].into_iter().find_map(|left| {
            let [left, right] = self.nodes[parent].entries.get(left..)?.first_chunk()?.each_ref().map(|it| it.child);
            let (a, b, bytes) = (len(left), len(right), bytes_of::<Entry>);
            (a + b <= FANOUT * 3 / 4 && bytes(a + b) <= bytes(a) + bytes(b)).then_some((left, right))
        })?;
        let mut moved = self.edit_node(right, 0, std::mem::take);
        let entry = self.entry(self.nodes[right].link);
        moved[0].separator = std::mem::take(&mut entry.separator);
        let rows = std::mem::take(&mut entry.count);
        self.entry(self.nodes[left].link).count += rows;
        self.edit_node(left, moved.len(), |entries| entries.append(&mut moved));
        Some(right)
    }

    pub(super) fn defrag(&mut self, defrag: &mut Defrag<'_>) {
        self.slots.defrag(defrag, |slot, defrag| slot.leaf.defrag(defrag));
        self.nodes.defrag(defrag, |node, defrag| {
            defrag.vec(&mut node.entries);
            node.entries.iter_mut().flat_map(|entry| &mut entry.separator.member).for_each(|blob| blob.defrag(defrag));
        });
    }

    pub(super) fn check(&self) {
        let mut bytes: usize = self.slots.iter().map(|slot| slot.leaf.footprint()).sum();
        let mut children = 0;
        for (node, id) in self.nodes.iter().zip(0..) {
            bytes += bytes_of::<Entry>(node.entries.len());
            children += node.entries.len() as u32;
            for (position, &Entry { ref separator, count: rows, child }) in node.entries.iter().enumerate() {
                let below = match node.has_leaves {
                    true => (self.slots[child].link, self.leaf(child).len()),
                    false => (self.nodes[child].link, count(&self.nodes[child].entries)),
                };
                assert_eq!(below, (Link::new(id, position), rows as usize));
                assert!(rows > 0 || self.len == 0);
                bytes += separator.footprint();
            }
        }
        assert_eq!(children + 1, self.slots.len() + self.nodes.len());
        assert_eq!((bytes, count(&self.nodes[ROOT].entries)), (self.bytes, self.len));
    }
}

impl Footprint for Tree {
    #[inline]
    fn footprint(&self) -> usize {
        self.bytes + self.slots.footprint() + self.nodes.footprint()
    }
}
