//! A table of elements that a snapshot can walk while it changes.
//!
//! Question: a hash of ten million fields is written to a snapshot in many small steps, between which commands go on changing
//! it; how does the snapshot still get each field once, as it was at the cut? [`Table`] answers for itself: before a bucket
//! changes, its elements are shown to a [`Watch`]. Here that watch is beside the table: it keeps *copies* of what was shown
//! too early, until the snapshot's next step fetches them. So commands need not know of snapshots, and the memory
//! is bounded by what commands change while the walk is under way.
//!
//! Two snapshots, 0 and 1, can be under way at once.

use structures::blob::Blob;
use structures::entry::{Entry, Payload};
use structures::footprint::Footprint;
use structures::hash::hash;
use structures::packed::size_class;
use structures::table::{Found, FoundMut, Probe, Table, Thin, Watch, reverse_cursor, walk_cost};

use crate::changes::Changes;

/// A field of a hash with its value and, if it has one, its expiry.
pub(crate) type Field = Entry<()>;

/// An element of a table that can be copied for a snapshot.
pub(crate) trait Element: Thin {
    fn copy(&self) -> Self;
    /// When it expires, if it may.
    fn expires_at(&self) -> Option<i64> {
        None
    }
}

impl Element for Blob {
    fn copy(&self) -> Self {
        self.clone()
    }
}

impl Element for Field {
    fn copy(&self) -> Self {
        match self.payload() {
            Payload::Int(value) => Entry::new_int(self.key(), value, self.expire()),
            Payload::Bytes { bytes, raw } => Entry::new_bytes(self.key(), bytes, raw, self.expire()),
            Payload::Value(()) => Entry::new_value(self.key(), (), self.expire()),
        }
    }

    fn expires_at(&self) -> Option<i64> {
        self.expire()
    }
}

/// What was handed over before its turn, and what is to be known to take changes back.
pub(crate) struct Handed<E> {
    active: u8,
    early: [Vec<E>; 2],
    pub(crate) changes: Option<Box<Changes<E>>>,
}

impl<E> Default for Handed<E> {
    fn default() -> Self {
        Self { active: 0, early: [Vec::new(), Vec::new()], changes: None }
    }
}

impl<E> Handed<E> {
    pub(crate) fn begin(&mut self, snapshot: u8) {
        self.active |= 1 << snapshot;
    }

    pub(crate) fn end(&mut self, snapshot: u8) {
        self.active &= !(1 << snapshot);
        self.early[usize::from(snapshot)] = Vec::new();
    }

    /// Passes elements that were handed over early to `f`, until `budget` is spent. True if none is left.
    pub(crate) fn drain(&mut self, snapshot: u8, mut budget: usize, mut f: impl FnMut(&E)) -> bool
    where
        E: Thin,
    {
        let early = &mut self.early[usize::from(snapshot)];
        while budget > 0
            && let Some(element) = early.pop()
        {
            budget = budget.saturating_sub(walk_cost(&element));
            f(&element);
        }
        early.is_empty()
    }
}

impl<E: Element> Watch<E> for Handed<E> {
    const ACTIVE_POSSIBLE: bool = true;

    fn active(&self) -> u8 {
        self.active
    }

    fn hand_over(&mut self, snapshot: u8, entry: &E, _access: u16) {
        self.early[usize::from(snapshot)].push(entry.copy());
    }
}

/// A table with what it has handed over early; see the module's page.
pub(crate) struct Big<E: Element> {
    pub(crate) table: Table<E>,
    pub(crate) handed: Handed<E>,
}

impl<E: Element> Default for Big<E> {
    fn default() -> Self {
        Self { table: Table::new(), handed: Handed::default() }
    }
}

impl<E: Element> Clone for Big<E> {
    /// Copies the elements; no snapshot walks the copy.
    fn clone(&self) -> Self {
        Self { table: self.table.copy(E::copy), handed: Handed::default() }
    }
}

impl<E: Element> Big<E> {
    pub(crate) fn find(&self, key: &[u8]) -> Option<Found<'_, E>> {
        self.table.find(hash(key), key)
    }

    /// Notes an element that is about to change, if changes may be taken back.
    #[inline]
    fn note(&mut self, key: &[u8]) {
        if let Some(changes) = &mut self.handed.changes {
            changes.note(key, self.table.find(hash(key), key).map(|found| found.copy()));
        }
    }

    pub(crate) fn find_mut(&mut self, key: &[u8]) -> Option<FoundMut<'_, E>> {
        self.note(key);
        self.table.find_mut(hash(key), key, &mut self.handed)
    }

    /// Inserts an element whose key is absent.
    pub(crate) fn insert_new(&mut self, element: E) -> FoundMut<'_, E> {
        if let Some(changes) = &mut self.handed.changes {
            changes.note(element.key(), None);
        }
        self.table.insert(element.hash(), element, &mut self.handed)
    }

    /// Shows the element of `key`, if it is there, to `f`; else inserts what `make` makes, and answers true.
    pub(crate) fn upsert(&mut self, key: &[u8], f: impl FnOnce(FoundMut<'_, E>), make: impl FnOnce() -> E) -> bool {
        self.note(key);
        match self.table.probe(hash(key), key, &mut self.handed) {
            Probe::Found(found) => {
                f(found);
                false
            }
            Probe::Vacant(vacant) => {
                vacant.insert(make(), &mut self.handed);
                true
            }
        }
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<E> {
        self.note(key);
        self.table.remove(hash(key), key, &mut self.handed)
    }

    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    pub(crate) fn random(&self, rng: &mut dyn FnMut() -> u64) -> Option<Found<'_, E>> {
        self.table.random(&mut || rng())
    }

    /// The bytes allocated. O(1).
    #[inline]
    pub(crate) fn memory(&self) -> usize {
        size_class(size_of::<Self>()) + self.table.footprint()
    }

    pub(crate) fn begin_snapshot(&mut self, snapshot: u8) {
        self.table.begin_snapshot(snapshot);
        self.handed.begin(snapshot);
    }

    pub(crate) fn walk_snapshot(
        &mut self,
        snapshot: u8,
        cursor: u64,
        budget: usize,
        mut f: impl FnMut(&E),
    ) -> Option<u64> {
        if !self.handed.drain(snapshot, budget, &mut f) {
            return Some(cursor);
        }
        self.table.walk(snapshot, cursor, budget, |element, _| f(element))
    }

    pub(crate) fn end_snapshot(&mut self, snapshot: u8) {
        self.table.end_snapshot(snapshot);
        self.handed.end(snapshot);
    }

    pub(crate) fn abandon_snapshot(&mut self, snapshot: u8) {
        self.table.abandon_snapshot(snapshot);
        self.handed.end(snapshot);
    }
}

/// Scans a table as SCAN does: whole buckets until `count` elements were shown, or ten times `count` buckets were visited.
/// Answers the next cursor, 0 at the end.
pub(crate) fn scan<E: Thin>(table: &Table<E>, cursor: u64, count: usize, mut f: impl FnMut(Found<'_, E>)) -> u64 {
    let mut shown = 0;
    let mut position = reverse_cursor(cursor);
    for _ in 0..=count.saturating_mul(10) {
        position = table.scan(position, |found| {
            shown += 1;
            f(found);
        });
        if position == 0 || shown >= count {
            break;
        }
    }
    reverse_cursor(position)
}

/// Shows `count` different elements chosen at random, all if there are fewer.
pub(crate) fn sample<'a, E: Thin>(
    table: &'a Table<E>,
    count: usize,
    rng: &mut dyn FnMut() -> u64,
    mut f: impl FnMut(Found<'a, E>),
) {
    if count.saturating_mul(3) >= table.len() {
        let mut selection = crate::random::Selection::new(table.len(), count);
        for found in table {
            if selection.is_done() {
                break;
            }
            if selection.next(rng) {
                f(found);
            }
        }
        return;
    }
    let mut seen = std::collections::HashSet::with_capacity(count);
    while seen.len() < count {
        let Some(found) = table.random(&mut || rng()) else { return };
        if seen.insert(found.raw()) {
            f(found);
        }
    }
}
