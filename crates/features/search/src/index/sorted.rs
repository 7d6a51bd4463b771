//! An ordered set as a copy-on-write B+ tree. It serves as posting list, dictionary and range index.
//!
//! Invariants:
//! 1. A branch stores the greatest item of each child, and the number of items below it. No node is empty.
//! 2. A node that drops below a quarter of its room joins a neighbour, so memory stays proportional to the items.
//!
//! A node that overflows at its end stays full, so ascending insertions, as in a new posting list, waste no room.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::sync::Arc;

use structures::footprint::arc_size;
use structures::vector::prefetch;

const NODE_BYTES: usize = 1024;

/// The most searches of one [`Sorted::prefetch`]. Their leaves fit in the processor's first cache.
pub const PREFETCHED_ITEMS: usize = 32;

#[derive(Clone)]
pub struct Sorted<T> {
    root: Option<Arc<Node<T>>>,
    bytes: usize,
}

type Child<T> = (T, Arc<Node<T>>);

enum Node<T> {
    Leaf(Vec<T>),
    Branch(Vec<Child<T>>, usize),
}

impl<T> Default for Sorted<T> {
    fn default() -> Self {
        Sorted { root: None, bytes: 0 }
    }
}

impl<T: Clone + Ord> Sorted<T> {
    pub fn len(&self) -> usize {
        self.root.as_ref().map_or(0, |root| root.count())
    }

    pub fn is_empty(&self) -> bool {
        self.root.is_none()
    }

    /// Whether one is an unchanged clone of the other. O(1).
    pub fn is_clone_of(&self, other: &Self) -> bool {
        self.root.as_ref().map(Arc::as_ptr) == other.root.as_ref().map(Arc::as_ptr)
    }

    /// Excludes what the items point to.
    pub fn memory(&self) -> usize {
        self.bytes
    }

    /// Returns whether the item is new.
    pub fn insert(&mut self, item: T) -> bool {
        let Some(root) = &mut self.root else {
            self.root = Some(Node::Leaf(vec![item]).into_child(&mut self.bytes).1);
            return true;
        };
        let (is_new, sibling) = Arc::make_mut(root).insert(item, &mut self.bytes);
        if let Some(sibling) = sibling {
            *root = Node::branch(vec![(root.last().clone(), root.clone()), sibling]).into_child(&mut self.bytes).1;
        }
        is_new
    }

    /// Returns whether the item was there.
    pub fn remove(&mut self, item: &T) -> bool {
        let Some(root) = &mut self.root else { return false };
        let was_there = Arc::make_mut(root).remove(item, &mut self.bytes);
        while let Node::Branch(children, _) = &**root
            && let [(_, only)] = &children[..]
        {
            self.bytes -= root.memory();
            *root = only.clone();
        }
        if root.count() == 0 {
            *self = Sorted::default();
        }
        was_there
    }

    /// Prefetches the leaves of some items, each in its own set. The searches descend level by level together, so their
    /// cache misses overlap; those of [`Sorted::remove`] would come one after the other.
    pub fn prefetch<'a>(searches: impl IntoIterator<Item = (&'a Self, impl Borrow<T>)>)
    where
        T: 'a,
    {
        let mut paths = Vec::with_capacity(PREFETCHED_ITEMS);
        for (set, item) in searches.into_iter().take(PREFETCHED_ITEMS) {
            if let Some(root) = &set.root {
                prefetch(std::slice::from_ref(&**root));
                paths.push((root, item));
            }
        }
        while !paths.is_empty() {
            for &(node, _) in &paths {
                // A write reads the reference count, which may be in the cache line before the node.
                std::hint::black_box(Arc::strong_count(node));
                match &**node {
                    Node::Leaf(items) => prefetch(items),
                    Node::Branch(children, _) => prefetch(children),
                }
            }
            paths.retain_mut(|(node, item)| {
                let (parent, item): (&'a Node<T>, &T) = (*node, (*item).borrow());
                let Node::Branch(children, _) = parent else { return false };
                *node = &children[position(children, item)].1;
                prefetch(std::slice::from_ref(&***node));
                true
            });
        }
    }

    /// The rest of a leaf, from the first item for which `is_before` is false. Empty only if there is no such item.
    #[inline]
    pub fn leaf_from(&self, is_before: impl Fn(&T) -> bool) -> &[T] {
        let mut next = self.root.as_ref();
        while let Some(node) = next {
            match &**node {
                Node::Leaf(items) => return &items[items.partition_point(&is_before)..],
                Node::Branch(children, _) => {
                    next = children.get(children.partition_point(|child| is_before(&child.0))).map(|child| &child.1);
                }
            }
        }
        &[]
    }

    pub fn leaves_from<F: Fn(&T) -> bool>(&self, is_before: F) -> impl Iterator<Item = &[T]> + use<'_, T, F> {
        let next = |leaf: &&[T]| leaf.last().map(|last| self.leaf_from(|item| item <= last));
        std::iter::successors(Some(self.leaf_from(is_before)), next).take_while(|leaf| !leaf.is_empty())
    }

    /// The number of items for which `is_before` holds, in O(log n).
    pub fn count_before(&self, is_before: impl Fn(&T) -> bool) -> usize {
        let (mut count, mut next) = (0, self.root.as_ref());
        while let Some(node) = next {
            match &**node {
                Node::Leaf(items) => return count + items.partition_point(&is_before),
                Node::Branch(children, _) => {
                    let at = children.partition_point(|child| is_before(&child.0));
                    count += count_items(&children[..at]);
                    next = children.get(at).map(|child| &child.1);
                }
            }
        }
        count
    }

    /// The greatest item for which `is_before` holds.
    pub fn last_before(&self, is_before: impl Fn(&T) -> bool) -> Option<&T> {
        self.root.as_ref()?.leaf_before(&is_before).last()
    }

    /// The items for which `is_before` holds, from the greatest down.
    pub fn iter_back_from(&self, is_before: impl Fn(&T) -> bool) -> impl Iterator<Item = &T> {
        let root = self.root.as_deref();
        let leaves = std::iter::successors(root.map(|root| root.leaf_before(&is_before)), move |leaf| {
            let first = leaf.first()?;
            Some(root?.leaf_before(&|item: &T| item < first))
        });
        leaves.flat_map(|leaf| leaf.iter().rev())
    }

    pub fn iter_from(&self, is_before: impl Fn(&T) -> bool) -> Iter<'_, T> {
        Iter { set: self, leaf: self.leaf_from(is_before) }
    }

    pub fn iter(&self) -> Iter<'_, T> {
        self.iter_from(|_| false)
    }
}

/// An item that compares by its key alone, which makes a set a map.
#[derive(Clone)]
pub struct Keyed<K, V>(pub K, pub V);

impl<K: Ord, V> Ord for Keyed<K, V> {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

impl<K: Ord, V> PartialOrd for Keyed<K, V> {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<K: Ord, V> PartialEq for Keyed<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

impl<K: Ord, V> Eq for Keyed<K, V> {}

pub struct Iter<'a, T> {
    set: &'a Sorted<T>,
    /// Empty only at the end.
    leaf: &'a [T],
}

impl<'a, T: Clone + Ord> Iter<'a, T> {
    #[inline]
    pub fn peek(&self) -> Option<&'a T> {
        self.leaf.first()
    }

    /// Skips the items for which `is_before` holds.
    #[inline]
    pub fn seek(&mut self, is_before: impl Fn(&T) -> bool) {
        if self.leaf.last().is_some_and(&is_before) {
            self.leaf = self.set.leaf_from(is_before);
        } else if self.leaf.first().is_some_and(&is_before) {
            let near = self.leaf.get(..8).filter(|near| !is_before(&near[7])).unwrap_or(self.leaf);
            self.leaf = &self.leaf[near.partition_point(is_before)..];
        }
    }
}

impl<'a, T: Clone + Ord> Iterator for Iter<'a, T> {
    type Item = &'a T;

    #[inline]
    fn next(&mut self) -> Option<&'a T> {
        let (first, rest) = self.leaf.split_first()?;
        self.leaf = if rest.is_empty() { self.set.leaf_from(|item| item <= first) } else { rest };
        Some(first)
    }
}

/// Keeps the capacity, which the set has counted.
impl<T: Clone> Clone for Node<T> {
    fn clone(&self) -> Self {
        fn copy<U: Clone>(items: &[U], capacity: usize) -> Vec<U> {
            let mut copy = Vec::with_capacity(capacity);
            copy.extend_from_slice(items);
            copy
        }
        match self {
            Node::Leaf(items) => Node::Leaf(copy(items, items.capacity())),
            Node::Branch(children, count) => Node::Branch(copy(children, children.capacity()), *count),
        }
    }
}

impl<T: Clone + Ord> Node<T> {
    fn branch(children: Vec<Child<T>>) -> Self {
        let count = count_items(&children);
        Node::Branch(children, count)
    }

    fn count(&self) -> usize {
        match self {
            Node::Leaf(items) => items.len(),
            Node::Branch(_, count) => *count,
        }
    }

    fn last(&self) -> &T {
        match self {
            Node::Leaf(items) => &items[items.len() - 1],
            Node::Branch(children, _) => &children[children.len() - 1].0,
        }
    }

    /// The last leaf that has items for which `is_before` holds, without its other items.
    fn leaf_before(&self, is_before: &impl Fn(&T) -> bool) -> &[T] {
        match self {
            Node::Leaf(items) => &items[..items.partition_point(is_before)],
            Node::Branch(children, _) => {
                let reached = children.partition_point(|child| is_before(&child.0)).min(children.len() - 1);
                let mut leaves = children[..=reached].iter().rev().map(|child| child.1.leaf_before(is_before));
                leaves.find(|leaf| !leaf.is_empty()).unwrap_or_default()
            }
        }
    }

    /// How many entries it has, and may have.
    fn fill(&self) -> (usize, usize) {
        match self {
            Node::Leaf(items) => (items.len(), room::<T>()),
            Node::Branch(children, _) => (children.len(), room::<Child<T>>()),
        }
    }

    fn memory(&self) -> usize {
        let entries = match self {
            Node::Leaf(items) => items.capacity() * size_of::<T>(),
            Node::Branch(children, _) => children.capacity() * size_of::<Child<T>>(),
        };
        arc_size(size_of::<Self>()) + entries
    }

    fn into_child(self, bytes: &mut usize) -> Child<T> {
        *bytes += self.memory();
        (self.last().clone(), Arc::new(self))
    }

    /// Returns whether the item is new, and the right sibling if the node has split.
    fn insert(&mut self, item: T, bytes: &mut usize) -> (bool, Option<Child<T>>) {
        *bytes -= self.memory();
        let is_last = *self.last() < item;
        let (is_new, sibling) = match self {
            Node::Leaf(items) => match if is_last { Err(items.len()) } else { items.binary_search(&item) } {
                Ok(_) => (false, None),
                Err(at) => (true, insert_or_split(items, at, item).map(Node::Leaf)),
            },
            Node::Branch(children, count) => {
                let at = if is_last { children.len() - 1 } else { children.partition_point(|child| child.0 < item) };
                let (last, child) = &mut children[at];
                let (is_new, sibling) = Arc::make_mut(child).insert(item, bytes);
                if is_last || sibling.is_some() {
                    *last = child.last().clone();
                }
                let sibling = sibling.and_then(|sibling| insert_or_split(children, at + 1, sibling)).map(Node::branch);
                *count = *count + usize::from(is_new) - sibling.as_ref().map_or(0, Node::count);
                (is_new, sibling)
            }
        };
        *bytes += self.memory();
        (is_new, sibling.map(|node| node.into_child(bytes)))
    }

    fn remove(&mut self, item: &T, bytes: &mut usize) -> bool {
        *bytes -= self.memory();
        let was_there = match self {
            Node::Leaf(items) => items.binary_search(item).map(|at| remove_and_shrink(items, at)).is_ok(),
            Node::Branch(children, count) => {
                let at = position(children, item);
                let was_there = Arc::make_mut(&mut children[at].1).remove(item, bytes);
                *count -= usize::from(was_there);
                Self::rebalance(children, at, item, bytes);
                was_there
            }
        };
        *bytes += self.memory();
        was_there
    }

    /// Restores the invariants after the removal of an item from the child `at`.
    fn rebalance(children: &mut Vec<Child<T>>, at: usize, item: &T, bytes: &mut usize) {
        let (len, room) = children[at].1.fill();
        if len == 0 {
            *bytes -= remove_and_shrink(children, at).1.memory();
            return;
        }
        if children[at].0 == *item {
            children[at].0 = children[at].1.last().clone();
        }
        if len >= room / 4 {
            return;
        }
        let fits = |other: &usize| children.get(*other).is_some_and(|child| child.1.fill().0 + len <= room);
        let Some(other) = [at.wrapping_sub(1), at + 1].into_iter().find(fits) else { return };
        let (last, right) = remove_and_shrink(children, at.max(other));
        let left = &mut children[at.min(other)];
        *bytes -= left.1.memory() + right.memory();
        match (Arc::make_mut(&mut left.1), Arc::unwrap_or_clone(right)) {
            (Node::Leaf(left), Node::Leaf(right)) => append(left, right),
            (Node::Branch(left, count), Node::Branch(right, more)) => {
                append(left, right);
                *count += more;
            }
            _ => unreachable!("all leaves have the same depth"),
        }
        left.0 = last;
        *bytes += left.1.memory();
    }
}

/// The only child that may have the item.
fn position<T: Ord>(children: &[Child<T>], item: &T) -> usize {
    children.partition_point(|child| child.0 < *item).min(children.len() - 1)
}

fn count_items<T: Clone + Ord>(children: &[Child<T>]) -> usize {
    children.iter().map(|child| child.1.count()).sum()
}

fn room<U>() -> usize {
    (NODE_BYTES / size_of::<U>()).max(8)
}

fn insert_or_split<U>(entries: &mut Vec<U>, at: usize, entry: U) -> Option<Vec<U>> {
    let len = entries.len();
    if len < room::<U>() {
        if len == entries.capacity() {
            entries.reserve_exact(((len + 1).next_power_of_two() / 4).max(2).min(room::<U>() - len));
        }
        entries.insert(at, entry);
        return None;
    }
    if at == len {
        return Some(vec![entry]);
    }
    let mut right = entries.split_off(len / 2);
    entries.shrink_to_fit();
    match at.checked_sub(len / 2) {
        Some(at) => insert_or_split(&mut right, at, entry),
        None => insert_or_split(entries, at, entry),
    };
    Some(right)
}

fn remove_and_shrink<U>(entries: &mut Vec<U>, at: usize) -> U {
    let entry = entries.remove(at);
    if entries.len() * 5 / 3 + 2 < entries.capacity() {
        // `realloc` would first look up the old size, which is a cache miss.
        let mut smaller = Vec::with_capacity(entries.len());
        smaller.append(entries);
        *entries = smaller;
    }
    entry
}

fn append<U>(left: &mut Vec<U>, right: Vec<U>) {
    left.reserve_exact(right.len());
    left.extend(right);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Large enough for eight entries per node, so that small sets are deep.
    type Wide = [u64; 16];

    fn measure(node: &Node<Wide>) -> usize {
        match node {
            Node::Leaf(_) => node.memory(),
            Node::Branch(children, _) => node.memory() + children.iter().map(|child| measure(&child.1)).sum::<usize>(),
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn every_version_equals_its_model(runs in prop::collection::vec((any::<bool>(), 0..500u64, 1..200u64, 1..4usize), 1..30)) {
            let (mut set, mut model, mut versions) = (Sorted::<Wide>::default(), BTreeSet::new(), Vec::new());
            for (adds, start, len, step) in runs {
                for item in (start..start + len).step_by(step).map(|number| [number; 16]) {
                    if adds {
                        prop_assert_eq!(set.insert(item), model.insert(item));
                    } else {
                        prop_assert_eq!(set.remove(&item), model.remove(&item));
                    }
                }
                versions.push((set.clone(), model.clone(), [start; 16]));
            }
            for (set, model, from) in versions {
                prop_assert!(set.iter().eq(&model) && set.len() == model.len());
                prop_assert!(set.iter_back_from(|_| true).eq(model.iter().rev()));
                prop_assert!(set.iter_back_from(|item| *item < from).eq(model.range(..from).rev()));
                prop_assert_eq!(set.count_before(|item| *item < from), model.range(..from).count());
                let mut rest = set.iter();
                rest.seek(|item| *item < from);
                prop_assert!(rest.eq(model.range(from..)));
                prop_assert_eq!(set.memory(), set.root.as_deref().map_or(0, measure));
            }
        }
    }
}
