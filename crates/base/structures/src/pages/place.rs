//! An element as a row of a leaf: its items, and then its expiry as an integer if it has one.
//!
//! This serves the pages of [`Pages`](super::Pages), and a small collection that is a single leaf.

use crate::hash::hash;
use crate::item::Item;
use crate::leaf::{Leaf, Row};

/// A member (`N` = 1), or a field with its value (`N` = 2).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Element<'a, const N: usize> {
    /// The name comes first.
    pub items: [Item<'a>; N],
    /// When it expires, in milliseconds of Unix time.
    pub expire: Option<i64>,
}

/// An expiry is stored as its distance from this time, which takes five bytes from 2004 to 2074.
const EPOCH: i64 = 1 << 41;

#[inline]
fn item_of(expire: i64) -> Item<'static> {
    Item::Int(expire.wrapping_sub(EPOCH))
}

#[inline]
fn time_of(distance: i64) -> i64 {
    distance.wrapping_add(EPOCH)
}

/// Pages are chosen by the top bits of a hash.
#[inline]
pub(super) fn tag(hash: u64) -> u8 {
    hash as u8
}

impl<'a, const N: usize> Element<'a, N> {
    /// The element in a row.
    #[inline(always)]
    pub fn of(row: Row<'a>) -> Self {
        let (mut rest, mut items) = (row.items(), [Item::Int(0); N]);
        for item in &mut items {
            *item = rest.next().expect("a row has all items");
        }
        Element { items, expire: rest.next().and_then(|item| item.int()).map(time_of) }
    }

    /// The element with this name in a single leaf.
    #[inline]
    pub fn find(leaf: &'a Leaf, name: &[u8]) -> Option<Self> {
        leaf.find(tag(hash(name)), name).map(|(_, row)| Self::of(row))
    }

    /// The expiries of a leaf's elements.
    pub fn expiries(leaf: &Leaf) -> impl Iterator<Item = i64> {
        leaf.iter().filter_map(|row| expire_of::<N>(row))
    }
}

#[inline(always)]
pub(super) fn expire_of<const N: usize>(row: Row<'_>) -> Option<i64> {
    row.integer_after(N).map(time_of)
}

/// The row that an element has in a leaf, or would get. The leaf [has room](Leaf::has_room) for any change but a removal.
pub struct Place<'a, const N: usize> {
    leaf: &'a mut Leaf,
    tag: u8,
    /// The index of the row, and its expiry.
    row: Option<(usize, Option<i64>)>,
}

impl<'a, const N: usize> Place<'a, N> {
    /// The place of a name in a single leaf, which has no expiries unless it is [marked](Leaf::mark).
    #[inline]
    pub fn new(leaf: &'a mut Leaf, name: &[u8]) -> Self {
        let may_expire = leaf.is_marked();
        Self::with_hash(leaf, hash(name), name, may_expire)
    }

    #[inline]
    pub(super) fn with_hash(leaf: &'a mut Leaf, hash: u64, name: &[u8], may_expire: bool) -> Self {
        let row =
            leaf.find(tag(hash), name).map(|(index, row)| (index, if may_expire { expire_of::<N>(row) } else { None }));
        Place { leaf, tag: tag(hash), row }
    }

    /// The element, if it exists.
    pub fn element(&self) -> Option<Element<'_, N>> {
        self.row.map(|(index, _)| Element::of(self.leaf.row(index)))
    }

    /// The expiry of the element, if the element exists.
    #[inline]
    pub fn expire(&self) -> Option<Option<i64>> {
        self.row.map(|(_, expire)| expire)
    }

    /// Writes the element, which has the name of this place. A new one is the last row.
    #[inline]
    pub fn set(&mut self, element: Element<'_, N>) {
        let mut with_expiry;
        let items = match element.expire {
            None => &element.items[..],
            Some(at) => {
                with_expiry = [item_of(at); 3];
                with_expiry[..N].copy_from_slice(&element.items);
                &with_expiry[..=N]
            }
        };
        let index = self.row.map_or_else(|| self.leaf.len(), |(index, _)| index);
        match self.row {
            Some(_) => self.leaf.replace_from(index, 1, &items[1..]),
            None => self.leaf.insert(index, self.tag, 0, items),
        }
        self.row = Some((index, element.expire));
    }

    /// Sets or removes the expiry, and returns whether the element exists.
    pub fn set_expire(&mut self, expire: Option<i64>) -> bool {
        let Some((index, own)) = &mut self.row else { return false };
        if std::mem::replace(own, expire) != expire {
            self.leaf.replace_from(*index, N, expire.map(item_of).as_slice());
        }
        true
    }

    /// Removes the element, and returns whether it existed.
    #[inline]
    pub fn remove(&mut self) -> bool {
        self.row.take().map(|(index, _)| self.leaf.remove(index..index + 1)).is_some()
    }
}
