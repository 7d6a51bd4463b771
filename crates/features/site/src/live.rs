//! Finds the live cells of a key without visiting its tombstones. Cells that have only expired count as live.
//!
//! Deleting a collection scans its shadow. The key tombstone does not replace all cells, such as those of counters. If
//! many tombstones stay, the key gets a set of its live cells, until most tombstones are collected. So a key that is
//! filled and deleted again and again visits each tombstone once.

use crate::crdt::Cell;
use keyspace::shadow::ROOT;
use keyspace::{Key, Space};
use value::Limits;

use crate::shadow::{self, cell_count};

/// So many tombstones are cheaper to scan than to avoid.
const FEW: usize = 64;

/// The names of the live cells, in order: a peer removes the elements of a list fastest from one end.
pub(crate) fn names(space: &Space<'_>, key: &Key<'_>) -> Vec<Vec<u8>> {
    let mut names: Vec<_> = match space.live_set(key) {
        Some(set) => set.iter().map(|name| name.to_vec()).filter(|name| name != ROOT).collect(),
        None => shadow::cells(space, key).filter(|it| it.1.state.is_cancellable()).map(|it| it.0.to_vec()).collect(),
    };
    names.sort_unstable();
    names
}

/// The key has just been scanned, and these cells are live.
pub(crate) fn begin(space: &mut Space<'_>, key: &Key<'_>, live: &[Vec<u8>], limits: &Limits) {
    if cell_count(space, key) > 2 * live.len() + FEW && space.live_set(key).is_none() {
        // An empty set cannot be stored.
        let names = std::iter::once(ROOT).chain(live.iter().map(Vec::as_slice));
        space.edit_live_set(key, |set| names.for_each(|name| _ = set.add(name, limits)));
    }
}

/// A cell has been stored or removed.
pub(crate) fn follow(space: &mut Space<'_>, key: &Key<'_>, name: &[u8], cell: &Cell, limits: &Limits) {
    match space.live_set(key).map(|set| set.len()) {
        None => {}
        Some(live) if cell_count(space, key) < 2 * live + FEW / 2 => space.remove_live_set(key),
        Some(_) => {
            _ = space
                .edit_live_set(key, |set| if cell.is_cancellable() { set.add(name, limits) } else { set.remove(name) })
        }
    }
}
