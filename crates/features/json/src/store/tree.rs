//! A copy-on-write B-tree of items that each cover some positions: the pages of a container, the chunks of a string.
//!
//! Every node knows the positions, memory and last key below it. So an item is found by position, or by key if the items are
//! sorted, and the totals cost nothing. No item covers zero positions. Nodes split, and disappear when empty; they never merge.

use std::sync::Arc;

use structures::defrag::Defrag;
use structures::packed::size_class;

const FANOUT: usize = 32;

/// Something that owns allocations.
pub trait Footprint: Clone {
    /// The bytes that it has allocated. O(1).
    fn memory(&self) -> usize;
    /// The steps in which it is defragmented. O(1).
    fn units(&self) -> usize;
    /// Does one of those steps, unless its allocations are shared.
    fn defrag(&mut self, unit: usize, defrag: &mut Defrag<'_>);
}

/// What a [`Tree`] holds.
pub trait Item: Footprint {
    /// The positions that it covers.
    fn width(&self) -> usize;
    /// Its key for [`Tree::lower_bound`].
    fn key(&self) -> u64 {
        0
    }
}

/// The allocation of an `Arc` of so many bytes.
pub fn arc_memory(bytes: usize) -> usize {
    size_class(2 * size_of::<usize>() + bytes)
}

/// The allocation of a vector.
pub fn vec_memory<T>(items: &Vec<T>) -> usize {
    if items.capacity() == 0 { 0 } else { size_class(items.capacity() * size_of::<T>()) }
}

/// Does step `unit` of all the items' steps.
pub fn defrag_among<T: Footprint>(items: &mut [T], mut unit: usize, defrag: &mut Defrag<'_>) {
    for item in items {
        if unit < item.units() {
            return item.defrag(unit, defrag);
        }
        unit -= item.units();
    }
}

#[derive(Clone, Debug)]
pub struct Tree<T> {
    totals: Totals,
    body: Arc<Body<T>>,
}

#[derive(Clone, Debug)]
enum Body<T> {
    Leaf(Vec<T>),
    Branch(Vec<Tree<T>>),
}

#[derive(Clone, Copy, Debug)]
struct Totals {
    width: usize,
    memory: usize,
    units: usize,
    last_key: u64,
}

impl<T: Item> Body<T> {
    fn totals(&self) -> Totals {
        fn sum<I: Item>(items: &Vec<I>, own_memory: usize) -> Totals {
            let own = Totals { width: 0, memory: own_memory + vec_memory(items), units: 1, last_key: 0 };
            items.iter().fold(own, |sum, item| Totals {
                width: sum.width + item.width(),
                memory: sum.memory + item.memory(),
                units: sum.units + item.units(),
                last_key: item.key(),
            })
        }
        match self {
            Body::Leaf(items) => sum(items, arc_memory(size_of::<Self>())),
            Body::Branch(children) => sum(children, arc_memory(size_of::<Self>())),
        }
    }
}

impl<T: Item> Tree<T> {
    pub fn new() -> Self {
        Tree::of(Body::Leaf(Vec::new()))
    }

    fn of(body: Body<T>) -> Self {
        Tree { totals: body.totals(), body: Arc::new(body) }
    }

    /// The item that covers a position, and the position within it.
    pub fn get(&self, at: usize) -> Option<(&T, usize)> {
        if at >= self.width() {
            return None;
        }
        match &*self.body {
            Body::Leaf(items) => {
                let (index, offset) = locate(items, at);
                Some((&items[index], offset))
            }
            Body::Branch(children) => {
                let (index, offset) = locate(children, at);
                children[index].get(offset)
            }
        }
    }

    /// The first item whose key is at least `key`, and its first position.
    pub fn lower_bound(&self, key: u64) -> Option<(&T, usize)> {
        fn first<I: Item>(items: &[I], key: u64) -> Option<(&I, usize)> {
            let (before, rest) = items.split_at(items.partition_point(|item| item.key() < key));
            Some((rest.first()?, before.iter().map(Item::width).sum()))
        }
        match &*self.body {
            Body::Leaf(items) => first(items, key),
            Body::Branch(children) => {
                let (child, start) = first(children, key)?;
                child.lower_bound(key).map(|(item, at)| (item, start + at))
            }
        }
    }

    /// The items in order.
    pub fn items(&self) -> impl Iterator<Item = &T> {
        let mut at = 0;
        std::iter::from_fn(move || {
            let (item, _) = self.get(at)?;
            at += item.width();
            Some(item)
        })
    }

    /// Adds an item where another starts, or at the end.
    pub fn insert(&mut self, at: usize, item: T) {
        self.change_root(at, |items, index, offset| insert(items, index + usize::from(offset > 0), item));
    }

    /// Removes the item that covers a position.
    pub fn remove(&mut self, at: usize) {
        self.change_root(at, |items, index, _| drop(items.remove(index)));
    }

    /// Changes the item that covers a position, or the last item for the end. `edit` may return an item to follow it.
    pub fn edit(&mut self, at: usize, edit: impl FnOnce(&mut T, usize) -> Option<T>) {
        self.change_root(at, |items, index, offset| {
            if let Some(next) = edit(&mut items[index], offset) {
                insert(items, index + 1, next);
            }
        });
    }

    fn change_root(&mut self, at: usize, change: impl FnOnce(&mut Vec<T>, usize, usize)) {
        if let Some(sibling) = self.change(at, change) {
            *self = Tree::of(Body::Branch(vec![self.clone(), sibling]));
        }
        while let Body::Branch(children) = &*self.body
            && let [only] = &children[..]
        {
            *self = only.clone();
        }
    }

    /// Changes the leaf of a position. Returns this node's new right sibling if it has split.
    fn change(&mut self, at: usize, change: impl FnOnce(&mut Vec<T>, usize, usize)) -> Option<Self> {
        let is_append = at == self.width();
        let sibling = match Arc::make_mut(&mut self.body) {
            Body::Leaf(items) => {
                let (index, offset) = locate(items, at);
                change(items, index, offset);
                split(items, is_append).map(Body::Leaf)
            }
            Body::Branch(children) => {
                let (index, offset) = locate(children, at);
                if let Some(sibling) = children[index].change(offset, change) {
                    insert(children, index + 1, sibling);
                } else if children[index].width() == 0 {
                    children.remove(index);
                }
                split(children, is_append).map(Body::Branch)
            }
        };
        self.totals = self.body.totals();
        sibling.map(Tree::of)
    }
}

/// The index of the item that covers a position, or of the last item, and the position within it.
fn locate<I: Item>(items: &[I], mut at: usize) -> (usize, usize) {
    let mut index = 0;
    while index + 1 < items.len() && at >= items[index].width() {
        at -= items[index].width();
        index += 1;
    }
    (index, at)
}

fn insert<I>(items: &mut Vec<I>, index: usize, item: I) {
    items.reserve_exact(1);
    items.insert(index, item);
}

/// Takes the upper part of an overfull node. A tree that grows at its end keeps full nodes.
fn split<I>(items: &mut Vec<I>, is_append: bool) -> Option<Vec<I>> {
    (items.len() > FANOUT).then(|| {
        let upper = items.split_off(if is_append { FANOUT } else { FANOUT / 2 });
        items.shrink_to_fit();
        upper
    })
}

impl<T: Item> Footprint for Tree<T> {
    fn memory(&self) -> usize {
        self.totals.memory
    }

    fn units(&self) -> usize {
        self.totals.units
    }

    fn defrag(&mut self, unit: usize, defrag: &mut Defrag<'_>) {
        let body = if unit == 0 { defrag.arc(&mut self.body) } else { Arc::get_mut(&mut self.body) };
        match (body, unit.checked_sub(1)) {
            (None, _) => {}
            (Some(Body::Leaf(items)), None) => defrag.vec(items),
            (Some(Body::Branch(children)), None) => defrag.vec(children),
            (Some(Body::Leaf(items)), Some(unit)) => defrag_among(items, unit, defrag),
            (Some(Body::Branch(children)), Some(unit)) => defrag_among(children, unit, defrag),
        }
    }
}

impl<T: Item> Item for Tree<T> {
    fn width(&self) -> usize {
        self.totals.width
    }

    fn key(&self) -> u64 {
        self.totals.last_key
    }
}
