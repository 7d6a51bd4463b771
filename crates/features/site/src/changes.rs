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
//!
//! In a long list that search misses the cache several times. So changes are replaced [`DEFERRED`] at a time, and their misses overlap.
//! That happens before a link, the collector or a report could meet one. Only estimates see a cell twice meanwhile.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::crdt::{Stamp, Writer};
use keyspace::Space;
use newtypes::{DbIndex, Slot};
use structures::packed::size_class;
use structures::prefetch;

/// So many replaced changes are never worth a compaction.
const FEW: usize = 32;

/// A list that is not empty has room for at least so many changes.
const LEAST_ROOM: usize = 16;

/// Changes for each entry of the sparse index.
const BLOCK: usize = 4;

/// So many replacements are made together, in a list of at least [`LONG`] changes.
const DEFERRED: usize = 16;
const LONG: usize = 256;

/// About what a tombstone takes in its shadow, beside its name.
const TOMBSTONE_BYTES: usize = 64;

/// The longest name that takes no more room than a reference to it.
const SHORT: usize = 22;

/// What a cell holds that must be collected when it settles.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Garbage {
    None,
    /// Cancelled entries beside live ones, or a JSON value that can be stored in less room.
    Entries,
    Tombstone,
}

impl Garbage {
    /// The least that a change is listed with. A rollback restores the shadow but not the list, so garbage may return.
    pub fn least(space: &Space<'_>) -> Self {
        if space.undo.is_some() { Garbage::Entries } else { Garbage::None }
    }
}

/// The bytes of a key or of a cell's name. Only long ones are allocated, and their clones share that.
#[derive(Clone, Debug)]
pub(crate) enum Name {
    Short(u8, [u8; SHORT]),
    Long(Arc<[u8]>),
}

impl Name {
    #[inline]
    pub fn new(bytes: &[u8]) -> Self {
        let mut short = [0; SHORT];
        match bytes.len() {
            0 => {}
            len @ ..=SHORT => short[..len].copy_from_slice(bytes),
            _ => return Name::Long(bytes.into()),
        }
        Name::Short(bytes.len() as u8, short)
    }

    fn bytes(&self) -> &[u8] {
        match self {
            Name::Short(len, bytes) => &bytes[..usize::from(*len)],
            Name::Long(bytes) => bytes,
        }
    }

    fn allocated(&self) -> usize {
        if let Name::Long(bytes) = self { size_class(2 * size_of::<usize>() + bytes.len()) } else { 0 }
    }
}

/// One changed cell.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub stamp: Stamp,
    pub db: DbIndex,
    /// Known only in a cluster. Other servers rarely need it.
    slot: Option<Slot>,
    /// The node from which this very state came, and which therefore does not need it.
    pub origin: Writer,
    /// `origin` sends it to the other sites itself. See `link/relay.rs`.
    pub is_direct: bool,
    pub garbage: Garbage,
    /// Its command has changed another cell of the key before.
    pub is_continuation: bool,
    is_replaced: bool,
    /// The bytes that it adds to the list's estimate.
    bytes: u32,
    key: Name,
    name: Name,
}

impl Change {
    /// A change that gets `stamp` or a later one.
    #[inline]
    pub fn new(stamp: Stamp, db: DbIndex, key: Name, name: &[u8], origin: Writer, garbage: Garbage) -> Self {
        Change {
            stamp,
            db,
            slot: None,
            origin,
            is_direct: false,
            garbage,
            is_continuation: false,
            is_replaced: false,
            bytes: 0,
            key,
            name: Name::new(name),
        }
    }

    pub fn key(&self) -> &[u8] {
        self.key.bytes()
    }

    pub fn slot(&self) -> Slot {
        self.slot.unwrap_or_else(|| Slot::of(self.key()))
    }

    pub fn remember_slot(&mut self) {
        self.slot = Some(self.slot());
    }

    /// Empty for the root.
    pub fn name(&self) -> &[u8] {
        self.name.bytes()
    }

    /// Whether one command has made both changes to one key.
    pub fn continues(&self, other: &Change) -> bool {
        self.is_continuation && self.key() == other.key()
    }

    /// Its estimated memory, with its tombstone.
    pub fn memory(&self) -> usize {
        size_of::<Change>() + self.bytes as usize + self.tombstone_bytes()
    }

    fn tombstone_bytes(&self) -> usize {
        match (self.garbage, self.name()) {
            (Garbage::Tombstone, []) => TOMBSTONE_BYTES + self.key().len(),
            (Garbage::Tombstone, name) => TOMBSTONE_BYTES + name.len(),
            _ => 0,
        }
    }
}

#[derive(Default, Debug)]
pub(crate) struct ChangeList {
    changes: VecDeque<Change>,
    /// The first stamp of each [`BLOCK`] of changes. A binary search of the changes themselves would miss the cache at each step.
    index: VecDeque<Stamp>,
    /// Changes of the first block that have been removed.
    removed: usize,
    /// The stamps and cells of changes that are still to be replaced.
    deferred: Vec<(Stamp, DbIndex, Name, Name)>,
    /// The stamp of the last change that is not direct.
    last_indirect: Stamp,
    /// Later changes get greater stamps.
    latest: Stamp,
    /// The stamp of the last change.
    newest: Stamp,
    replaced: usize,
    tombstones: usize,
    tombstone_bytes: usize,
    name_bytes: usize,
}

impl ChangeList {
    /// Adds a change in place of the same cell's one at `previous`, and returns its stamp. All peers have the changes up to
    /// `delivered`.
    pub fn push(&mut self, mut change: Change, previous: Stamp, delivered: Stamp) -> Stamp {
        // The change at `previous` is no tombstone, and cannot alter `is_direct`.
        let can_wait =
            self.tombstones == 0 && (!change.is_direct || previous <= delivered || previous > self.last_indirect);
        if can_wait && self.changes.len() >= LONG && (self.index[0]..=self.newest).contains(&previous) {
            self.deferred.push((previous, change.db, change.key.clone(), change.name.clone()));
            if self.deferred.len() == DEFERRED {
                self.replace_deferred();
            }
        } else if let Some(was_direct) = self.remove(previous, (change.db, change.key(), change.name())) {
            // A change that this node must deliver is not left to another.
            change.is_direct &= was_direct || previous <= delivered;
        }
        self.tombstone_bytes += change.tombstone_bytes();
        self.latest = change.stamp.max(self.latest.next());
        (change.stamp, self.newest) = (self.latest, self.latest);
        self.last_indirect = if change.is_direct { self.last_indirect } else { change.stamp };
        self.tombstones += usize::from(change.garbage == Garbage::Tombstone);
        let is_shared = self.changes.back().is_some_and(|last| change.continues(last));
        change.bytes = (change.name.allocated() + if is_shared { 0 } else { change.key.allocated() }) as u32;
        self.name_bytes += change.bytes as usize;
        if self.changes.capacity() == 0 {
            self.changes.reserve_exact(LEAST_ROOM);
            self.index.reserve_exact(LEAST_ROOM);
        }
        if (self.removed + self.changes.len()).is_multiple_of(BLOCK) {
            self.index.push_back(change.stamp);
        }
        self.changes.push_back(change);
        self.latest
    }

    /// Makes [`ChangeList::after`] exact for this stamp.
    pub fn replace_after(&mut self, stamp: Stamp) {
        if self.deferred.iter().any(|(deferred, ..)| *deferred > stamp) {
            self.replace_deferred();
        }
    }

    fn replace_deferred(&mut self) {
        let (mut blocks, mut len) = ([0; DEFERRED], self.index.len());
        // These searches only fill the cache. They advance in step, and without a branch that would wait for memory.
        while len > 1 {
            let half = len / 2;
            for (block, (stamp, ..)) in blocks.iter_mut().zip(&self.deferred) {
                *block = std::hint::select_unpredictable(self.index[*block + half] <= *stamp, *block + half, *block);
            }
            len -= half;
        }
        for block in &blocks[..self.deferred.len()] {
            let changes = self.changes.range((block * BLOCK).saturating_sub(self.removed)..).take(BLOCK + 1);
            changes.for_each(prefetch::for_write);
        }
        while let Some((stamp, db, key, name)) = self.deferred.pop() {
            self.remove(stamp, (db, key.bytes(), name.bytes()));
        }
    }

    /// Removes the change at `stamp` if it is that of this cell. Returns whether it was direct.
    pub fn remove(&mut self, stamp: Stamp, cell: (DbIndex, &[u8], &[u8])) -> Option<bool> {
        self.index.front().filter(|first| **first <= stamp)?;
        let block = self.index.partition_point(|first| *first <= stamp) - 1;
        let mut block = self.changes.range_mut((block * BLOCK).saturating_sub(self.removed)..).take(BLOCK);
        let old = block.find(|change| change.stamp == stamp)?;
        if old.is_replaced || (old.db, old.key(), old.name()) != cell {
            return None;
        }
        let is_direct = old.is_direct;
        old.is_replaced = true;
        self.tombstone_bytes -= old.tombstone_bytes();
        self.tombstones -= usize::from(old.garbage == Garbage::Tombstone);
        self.name_bytes -= old.bytes as usize;
        self.replaced += 1;
        if self.replaced > FEW.max(self.len()) {
            self.changes.retain(|change| !change.is_replaced);
            self.index = self.changes.iter().step_by(BLOCK).map(|change| change.stamp).collect();
            (self.replaced, self.removed) = (0, 0);
        }
        Some(is_direct)
    }

    /// All later changes will have stamps after this one.
    pub fn fence(&mut self, stamp: Stamp) {
        self.latest = self.latest.max(stamp);
    }

    /// False if there is no change after this stamp.
    pub fn has_grown_since(&self, stamp: Stamp) -> bool {
        self.newest > stamp
    }

    /// Links ask every list several times for each round, and mostly about one of its ends.
    #[inline(always)]
    fn start_after(&self, stamp: Stamp) -> usize {
        match self.index.front() {
            _ if !self.has_grown_since(stamp) => self.changes.len(),
            Some(first) if *first <= stamp => self.search(stamp),
            _ => 0,
        }
    }

    fn search(&self, stamp: Stamp) -> usize {
        // Most stamps are near the end, where the changes are still in the cache.
        let mut recent = self.changes.iter().rev().take(BLOCK);
        if let Some(newer) = recent.position(|change| change.stamp <= stamp) {
            return self.changes.len() - newer;
        }
        let block = self.index.partition_point(|first| *first <= stamp).saturating_sub(1);
        let start = (block * BLOCK).saturating_sub(self.removed);
        start + self.changes.range(start..).take_while(|change| change.stamp <= stamp).count()
    }

    /// The changes after a stamp.
    pub fn after(&self, stamp: Stamp) -> impl Iterator<Item = &Change> {
        self.counted_after(stamp).1
    }

    /// The same, and how many there are with those that were replaced.
    #[inline]
    pub fn counted_after(&self, stamp: Stamp) -> (usize, impl Iterator<Item = &Change>) {
        let changes = self.changes.range(self.start_after(stamp)..);
        (changes.len(), changes.filter(|change| !change.is_replaced))
    }

    /// About how many there are; exact if none was replaced.
    pub fn count_after(&self, stamp: Stamp) -> usize {
        (self.changes.len() - self.start_after(stamp)).min(self.len())
    }

    /// The stamp of the first of them, even if it was replaced.
    pub fn first_after(&self, stamp: Stamp) -> Option<Stamp> {
        self.changes.get(self.start_after(stamp)).map(|change| change.stamp)
    }

    /// Their share of the memory of the list and its tombstones.
    pub fn bytes_after(&self, stamp: Stamp) -> usize {
        let each = size_of::<Change>() + (self.name_bytes + self.tombstone_bytes) / self.changes.len().max(1);
        (self.changes.len() - self.start_after(stamp)) * each
    }

    /// No change has a greater stamp.
    pub fn latest(&self) -> Stamp {
        self.latest
    }

    pub fn tombstone_bytes(&self) -> usize {
        self.tombstone_bytes
    }

    /// The oldest change.
    pub fn oldest(&mut self) -> Option<&Change> {
        self.replace_after(Stamp::NEVER);
        while self.changes.front().is_some_and(|change| change.is_replaced) {
            self.pop();
            self.replaced -= 1;
        }
        self.changes.front()
    }

    fn pop(&mut self) -> Option<Change> {
        let change = self.changes.pop_front()?;
        self.note_removed(1);
        Some(change)
    }

    /// So many changes have left the front.
    fn note_removed(&mut self, count: usize) {
        (0..(self.removed + count) / BLOCK).for_each(|_| _ = self.index.pop_front());
        self.removed = (self.removed + count) % BLOCK;
        let room = if self.changes.is_empty() { 0 } else { LEAST_ROOM.max(2 * self.changes.len()) };
        if 2 * room < self.changes.capacity() {
            self.changes.shrink_to(room);
            self.index.shrink_to(room.div_ceil(BLOCK));
        }
    }

    /// Removes the oldest changes while they have no garbage and meet the condition. Returns how many, up to `most`.
    pub fn drop_while(&mut self, most: usize, mut condition: impl FnMut(&Change) -> bool) -> usize {
        self.replace_after(Stamp::NEVER);
        let (mut dropped, mut replaced) = (0, 0);
        for change in &self.changes {
            if change.is_replaced {
                replaced += 1;
            } else if dropped < most && change.garbage == Garbage::None && condition(change) {
                (dropped, self.name_bytes) = (dropped + 1, self.name_bytes - change.bytes as usize);
            } else {
                break;
            }
        }
        if dropped + replaced > 0 {
            self.changes.drain(..dropped + replaced);
            self.replaced -= replaced;
            self.note_removed(dropped + replaced);
        }
        dropped
    }

    /// Removes the oldest change if it meets the condition.
    pub fn pop_if(&mut self, condition: impl FnOnce(&Change) -> bool) -> Option<Change> {
        self.oldest().filter(|change| condition(change))?;
        let change = self.pop()?;
        self.tombstones -= usize::from(change.garbage == Garbage::Tombstone);
        self.tombstone_bytes -= change.tombstone_bytes();
        self.name_bytes -= change.bytes as usize;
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
        let change =
            |key: &[u8], garbage| Change::new(Stamp(1), DbIndex(0), Name::new(key), b"", Writer::NONE, garbage);
        let mut list = ChangeList::default();
        let mut hot = list.push(change(b"hot", Garbage::Tombstone), Stamp::NEVER, Stamp::NEVER);
        let cold = list.push(change(b"cold", Garbage::Tombstone), hot, Stamp::NEVER);
        for _ in 0..1000 {
            hot = list.push(change(b"hot", Garbage::None), hot, Stamp::NEVER);
        }
        assert_eq!((list.len(), list.tombstones()), (2, 1));
        assert!(list.changes.len() <= 2 + FEW);
        assert_eq!(list.after(cold).map(Change::key).collect::<Vec<_>>(), [b"hot"]);
        assert_eq!(list.pop_if(|_| true).map(|change| change.stamp), Some(cold));
        assert_eq!(list.oldest().map(|change| change.stamp), Some(hot));
    }

    #[test]
    fn a_long_list_shows_each_cell_once_and_keeps_what_must_be_delivered() {
        const KEYS: usize = 2 * LONG;
        let (mut random, mut list) = (structures::random::Random::new(1), ChangeList::default());
        let (mut model, mut delivered, mut deferred) = ([None::<(Stamp, bool, Garbage)>; KEYS], Stamp::NEVER, 0);
        for step in 0..20_000 {
            let (key, phase) = (random.below(KEYS), step / 2000);
            let garbage = if phase == 7 && step % 50 == 0 { Garbage::Tombstone } else { Garbage::None };
            let mut change =
                Change::new(Stamp(1), DbIndex(0), Name::new(&key.to_be_bytes()), b"", Writer::NONE, garbage);
            change.is_direct = random.below(2) < phase % 3;
            let is_direct =
                change.is_direct && model[key].is_none_or(|(at, was_direct, _)| was_direct || at <= delivered);
            // A shadow from another node may name any stamp, even the next one.
            let previous = model[key].map_or(list.latest().next(), |(at, ..)| at);
            model[key] = Some((list.push(change, previous, delivered), is_direct, garbage));
            deferred += usize::from(!list.deferred.is_empty());
            assert_eq!(list.tombstones(), model.iter().flatten().filter(|it| it.2 == Garbage::Tombstone).count());
            assert!(list.changes.len() <= 2 * (KEYS + DEFERRED));
            if step % 37 == 0 {
                delivered = Stamp(list.latest().0.saturating_sub(random.below(KEYS) as u64));
                let mut expected = Vec::from_iter(model.iter().flatten().filter(|it| it.0 > delivered).copied());
                expected.sort();
                list.replace_after(delivered);
                assert_eq!(
                    Vec::from_iter(list.after(delivered).map(|it| (it.stamp, it.is_direct, it.garbage))),
                    expected
                );
            }
            if step % 41 == 0 {
                let oldest = model.iter_mut().filter(|it| it.is_some()).min().and_then(Option::take);
                assert_eq!(list.pop_if(|_| true).map(|it| it.stamp), oldest.map(|it| it.0));
                assert_eq!(list.len(), model.iter().flatten().count());
            }
        }
        assert!(deferred > 10_000, "{deferred}");
    }

    #[test]
    fn a_change_is_replaced_wherever_its_block_begins() {
        let change = |key: usize| {
            Change::new(
                Stamp(1),
                DbIndex(0),
                Name::new(&key.to_be_bytes().repeat(1 + key % 4)),
                b"",
                Writer::NONE,
                Garbage::None,
            )
        };
        for settled in 0..=3 * BLOCK {
            let mut list = ChangeList::default();
            let mut stamps: Vec<_> =
                (0..3 * BLOCK).map(|key| list.push(change(key), Stamp::NEVER, Stamp::NEVER)).collect();
            assert_eq!(list.drop_while(settled - settled / 3, |_| true), settled - settled / 3);
            (0..settled / 3).for_each(|_| assert!(list.pop_if(|_| true).is_some()));
            for _ in 0..4 {
                for (key, stamp) in stamps.iter_mut().enumerate().rev() {
                    *stamp = list.push(change(key), *stamp, Stamp::NEVER);
                }
                assert_eq!(list.len(), 3 * BLOCK, "after {settled} have settled");
                assert!(stamps.iter().enumerate().all(|(later, stamp)| list.after(*stamp).count() == later));
            }
            assert_eq!(list.drop_while(usize::MAX, |_| true), 3 * BLOCK);
            assert_eq!((list.len(), list.memory()), (0, 0));
        }
    }
}
