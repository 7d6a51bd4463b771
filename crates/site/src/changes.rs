//! The change list of one shard: the cells that have changed and not settled yet, oldest first.
//!
//! ```text
//!   settled ◄── a:f   (k)   b   (a:g)   k   a:g ◄── new changes          (…): replaced by a later change of the same cell
//!                           ▲
//!                           a link's cursor
//! ```
//!
//! It holds names, not values, so an outage costs memory in proportion to the cells that change, however often they do. A shadow
//! stores each cell's stamp in the list, by which a binary search finds the change to replace.

use std::collections::VecDeque;
use std::sync::Arc;

use crdt::{Stamp, Writer};
use newtypes::{DbIndex, Slot};

/// So many replaced changes are never worth a compaction.
const FEW: usize = 32;

/// What a cell holds that must be collected when it settles.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Garbage {
    None,
    /// Cancelled entries beside live ones.
    Entries,
    Tombstone,
}

/// One changed cell.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub stamp: Stamp,
    pub db: DbIndex,
    pub slot: Slot,
    /// The node from which this very state came, and which therefore does not need it.
    pub origin: Writer,
    pub garbage: Garbage,
    is_replaced: bool,
    /// The bytes that it adds to the list's estimate.
    bytes: u32,
    /// Shared by the changes of one operation.
    key: Arc<[u8]>,
    name: Box<[u8]>,
}

impl Change {
    /// A change that gets `stamp` or a later one.
    pub fn new(stamp: Stamp, db: DbIndex, key: Arc<[u8]>, name: &[u8], origin: Writer, garbage: Garbage) -> Self {
        Change {
            stamp,
            db,
            slot: Slot::of(&key),
            origin,
            garbage,
            is_replaced: false,
            bytes: 0,
            key,
            name: name.into(),
        }
    }

    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// Empty for the root.
    pub fn name(&self) -> &[u8] {
        &self.name
    }
}

#[derive(Default, Debug)]
pub(crate) struct ChangeList {
    changes: VecDeque<Change>,
    /// Later changes get greater stamps.
    latest: Stamp,
    replaced: usize,
    tombstones: usize,
    name_bytes: usize,
}

impl ChangeList {
    /// Adds a change in place of the same cell's one at `previous`, and returns its stamp.
    pub fn push(&mut self, mut change: Change, previous: Stamp) -> Stamp {
        self.replace(&change, previous);
        self.latest = change.stamp.max(self.latest.next());
        change.stamp = self.latest;
        self.tombstones += usize::from(change.garbage == Garbage::Tombstone);
        let is_shared = self.changes.back().is_some_and(|last| Arc::ptr_eq(&last.key, &change.key));
        change.bytes = (change.name.len() + if is_shared { 0 } else { change.key.len() }) as u32;
        self.name_bytes += change.bytes as usize;
        self.changes.push_back(change);
        self.latest
    }

    fn replace(&mut self, new: &Change, previous: Stamp) {
        if self.changes.front().is_none_or(|oldest| previous < oldest.stamp) {
            return;
        }
        let Ok(at) = self.changes.binary_search_by_key(&previous, |change| change.stamp) else { return };
        let old = &mut self.changes[at];
        if old.is_replaced || (old.db, &old.key, &old.name) != (new.db, &new.key, &new.name) {
            return;
        }
        old.is_replaced = true;
        self.tombstones -= usize::from(old.garbage == Garbage::Tombstone);
        self.name_bytes -= old.bytes as usize;
        self.replaced += 1;
        if self.replaced > FEW.max(self.len()) {
            self.changes.retain(|change| !change.is_replaced);
            self.replaced = 0;
        }
    }

    /// All later changes will have stamps after this one.
    pub fn fence(&mut self, stamp: Stamp) {
        self.latest = self.latest.max(stamp);
    }

    fn start_after(&self, stamp: Stamp) -> usize {
        match self.changes.back() {
            Some(last) if last.stamp > stamp => self.changes.partition_point(|change| change.stamp <= stamp),
            _ => self.changes.len(),
        }
    }

    /// The changes after a stamp.
    pub fn after(&self, stamp: Stamp) -> impl Iterator<Item = &Change> {
        self.changes.range(self.start_after(stamp)..).filter(|change| !change.is_replaced)
    }

    /// About how many there are; exact if none was replaced.
    pub fn count_after(&self, stamp: Stamp) -> usize {
        (self.changes.len() - self.start_after(stamp)).min(self.len())
    }

    /// The oldest change.
    pub fn oldest(&mut self) -> Option<&Change> {
        while self.changes.pop_front_if(|change| change.is_replaced).is_some() {
            self.replaced -= 1;
        }
        self.changes.front()
    }

    /// Removes the oldest change if it meets the condition.
    pub fn pop_if(&mut self, condition: impl FnOnce(&Change) -> bool) -> Option<Change> {
        self.oldest().filter(|change| condition(change))?;
        let change = self.changes.pop_front()?;
        self.tombstones -= usize::from(change.garbage == Garbage::Tombstone);
        self.name_bytes -= change.bytes as usize;
        if self.changes.len() < self.changes.capacity() / 4 {
            self.changes.shrink_to(2 * self.changes.len());
        }
        Some(change)
    }

    pub fn len(&self) -> usize {
        self.changes.len() - self.replaced
    }

    pub fn tombstones(&self) -> usize {
        self.tombstones
    }

    pub fn memory(&self) -> usize {
        self.changes.capacity() * size_of::<Change>() + self.name_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_is_listed_once_however_often_it_changes() {
        let change = |key: &[u8], garbage| Change::new(Stamp(1), DbIndex(0), key.into(), b"", Writer::NONE, garbage);
        let mut list = ChangeList::default();
        let mut hot = list.push(change(b"hot", Garbage::Tombstone), Stamp::NEVER);
        let cold = list.push(change(b"cold", Garbage::Tombstone), hot);
        for _ in 0..1000 {
            hot = list.push(change(b"hot", Garbage::None), hot);
        }
        assert_eq!((list.len(), list.tombstones()), (2, 1));
        assert!(list.changes.len() <= 2 + FEW);
        assert_eq!(list.after(cold).map(Change::key).collect::<Vec<_>>(), [b"hot"]);
        assert_eq!(list.pop_if(|_| true).map(|change| change.stamp), Some(cold));
        assert_eq!(list.oldest().map(|change| change.stamp), Some(hot));
    }
}
