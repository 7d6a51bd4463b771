//! The elements of a large set or hash: [leaves](crate::leaf) as pages, in hash order.
//!
//! Question: how do millions of elements take little more than their packed bytes, with no pause to resize, and with scan cursors
//! and snapshots that survive any change?
//!
//! ```text
//!   hash:  │ digit (6 bits) │ digit │ …                          │ tag (8) │
//!                 │             │
//!   root   ┌──────▼─┬───┬────┐  │      A node divides its 64 digits among up to 64 slots. A slot holds a page,
//!          │ 0..=31 │ 32│ …  │  │      or a node for the next digit.
//!          └───┬────┴─┬─┴────┘  │
//!            page   ┌─▼─────────▼┐
//!                   │ 0..=15 │ … │     a row of a page:  name [value] [expiry]
//!                   └────────────┘
//! ```
//!
//! Invariants:
//! 1. Each page has one range of hashes, and its rows are in no order. So a hash is a cursor that no change invalidates.
//! 2. A page that is overfull splits in the middle of its range. A slot that holds a node has a single digit.
//! 3. Neighbouring pages merge only if that takes no more memory, so a removal never grows the structure.
//! 4. Each slot has the number of its elements, which gives ranks, and a lower bound of their expiries.
//!
//! Costs: a lookup reads one slot for each factor of 64 in the number of pages, and at most eight. A change moves at most one
//! page and one node. A slot takes 40 bytes for about 33 elements.

mod build;
mod expiry;
mod place;
mod snapshot;
#[cfg(test)]
mod tests;
mod trie;
mod undo;
mod walk;

pub use self::build::leaf_of;
pub use self::place::{Element, Place};
use self::snapshot::Snapshots;
use self::trie::{Content, Load, Page, Slot, Tally};
use self::undo::Log;
pub use self::walk::Iter;
use crate::footprint::Footprint;
use crate::hash::hash;
use crate::item::Item;
use crate::leaf::Leaf;
use crate::undo::LogSlot;

/// Elements of `N` items, of which the first is the name, each with an optional expiry. See the module's page.
pub struct Pages<const N: usize> {
    root: Slot,
    expiring: usize,
    /// The bytes of all pages and nodes.
    memory: usize,
    snapshots: Snapshots,
    log: LogSlot<Log>,
}

impl<const N: usize> Default for Pages<N> {
    fn default() -> Self {
        Leaf::new().into()
    }
}

/// From a single page, whose rows were written through [`Place`].
impl<const N: usize> From<Leaf> for Pages<N> {
    fn from(leaf: Leaf) -> Self {
        let (expiring, earliest) =
            Element::<N>::expiries(&leaf).fold((0, i64::MAX), |(count, first), at| (count + 1, first.min(at)));
        let (tally, memory) = (Tally { len: leaf.len(), earliest }, leaf.footprint());
        let root = Slot { tally, content: Content::Page(Page { leaf, parity: 0 }) };
        let mut pages = Self::with_root(root, expiring, memory);
        pages.split_overfull(0);
        pages
    }
}

/// No snapshot walks the clone, and it has no undo log.
impl<const N: usize> Clone for Pages<N> {
    fn clone(&self) -> Self {
        Self::with_root(self.root.copy(), self.expiring, self.memory)
    }
}

impl<const N: usize> Footprint for Pages<N> {
    /// With the box that holds it.
    #[inline]
    fn footprint(&self) -> usize {
        crate::packed::size_class(size_of::<Self>()) + self.memory
    }
}

impl<const N: usize> Pages<N> {
    fn with_root(root: Slot, expiring: usize, memory: usize) -> Self {
        Self { root, expiring, memory, snapshots: Snapshots::default(), log: LogSlot::default() }
    }

    /// The number of elements.
    #[inline]
    pub fn len(&self) -> usize {
        self.root.tally.len
    }

    /// Whether there are no elements.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The element with this name, which has this hash.
    #[inline]
    pub fn find(&self, hash: u64, name: &[u8]) -> Option<Element<'_, N>> {
        self.root.leaf(hash).find(place::tag(hash), name).map(|(_, row)| Element::of(row))
    }

    /// Whether there is such an element.
    #[inline]
    pub fn contains(&self, hash: u64, name: &[u8]) -> bool {
        self.root.leaf(hash).find(place::tag(hash), name).is_some()
    }

    /// Requests the page of a hash for the CPU cache.
    #[inline]
    pub fn prefetch(&self, hash: u64) {
        self.root.leaf(hash);
    }

    /// Lets `f` insert, change or remove the element with this name.
    #[inline]
    pub fn edit<R>(&mut self, name: &[u8], f: impl FnOnce(&mut Place<'_, N>) -> R) -> R {
        let hash = hash(name);
        let page = self.root.page_mut(hash);
        self.snapshots.hand_over(page);
        let before = Load::of(&page.leaf);
        let mut place = Place::with_hash(&mut page.leaf, hash, name, self.expiring > 0);
        if let Some(log) = &mut *self.log {
            log.save(name, place.element());
        }
        let expired = place.expire().flatten();
        let result = f(&mut place);
        let (expire, after) = (place.expire().flatten(), Load::of(&page.leaf));
        if after != before || expire != expired {
            self.expiring = self.expiring + usize::from(expire.is_some()) - usize::from(expired.is_some());
            self.account(hash, before, after, expire.unwrap_or(i64::MAX));
        }
        result
    }

    /// Updates the tallies above a page that has changed, and splits or merges it.
    fn account(&mut self, hash: u64, before: Load, after: Load, expire: i64) {
        self.memory = self.memory + after.footprint - before.footprint;
        self.root.count(hash, after.rows.wrapping_sub(before.rows), expire);
        if after.rows < before.rows {
            if after.is_low() {
                self.root.merge(hash, &mut self.memory, &mut self.snapshots);
            }
        } else if (after.rows > before.rows || after.footprint > before.footprint) && after.is_too_high(hash) {
            self.split_overfull(hash);
        }
    }

    /// Splits the page of a hash, and its parts, until none is overfull.
    fn split_overfull(&mut self, hash: u64) {
        let load = Load::of(self.root.leaf(hash));
        if load.is_too_high(hash)
            && !(matches!(self.root.content, Content::Page(_)) && load.suits_only_page())
            && let Some(middle) = self.root.split(hash, &mut self.memory)
        {
            self.split_overfull(middle - 1);
            self.split_overfull(middle);
        }
    }
}

fn hash_of(name: Item<'_>) -> u64 {
    name.with_bytes(hash)
}
