//! Reads and stores the cells of a document, and keeps its index in step. Only a key that holds a document has one.

use std::sync::atomic::Ordering;

use json::read::Ref;
use json::write::Node;
use keyspace::{Key, Space};
use structures::entry::Payload;
use value::{Limits, Zset};

use super::index::{Index, entries};
use crate::crdt::json::{BASE, Edit, Step, is_edit, steps};
use crate::crdt::{Cell, Stored, Writer};
use crate::editor::Editor;
use crate::{Site, live, shadow};

/// An index with so few entries is built for each command that needs it; the second if memory is short.
const FEW_ENTRIES: [usize; 2] = [6, 128];

/// A shadow with more fields keeps its index, because building it would hold the shard for too long.
const MANY_FIELDS: usize = 256;

/// The document that clients see.
pub(super) fn visible<'s>(space: &'s Space<'_>, key: &Key<'_>) -> Option<Ref<'s>> {
    let Payload::Value(value) = space.stored(key)?.payload() else { return None };
    json::read::root(value)
}

/// The same to keep. `O(1)`.
pub(crate) fn copy(space: &Space<'_>, key: &Key<'_>) -> Option<Node> {
    visible(space, key).map(|root| root.cloned())
}

/// Whether finding a cell's value takes the index.
pub(super) fn is_in_array(name: &[u8]) -> bool {
    steps(name).any(|(_, step)| matches!(step, Step::Original(_) | Step::Inserted(..)))
}

/// The index, which [`ensure_index`] has built.
pub(super) fn index<'s>(space: &'s Space<'_>, key: &Key<'_>) -> Index<'s> {
    Index(space.index(key).expect("a document is indexed before it is edited"))
}

/// Builds the index unless it exists. The key holds a document.
pub(super) fn ensure_index(space: &mut Space<'_>, key: &Key<'_>, limits: &Limits) {
    if space.index(key).is_some() {
        return;
    }
    // An empty index cannot be stored, so it has an entry for the base.
    let all = live_edits(space, key).flat_map(|(name, cell)| entries(&name, &cell)).flatten().chain([BASE.to_vec()]);
    let mut all: Vec<_> = all.map(|entry| (entry, 0.0)).collect();
    all.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    all.dedup();
    let built = Zset::from_ordered(&all, limits);
    space.edit_index(key, |index| *index = built);
}

/// The live edits, without the index. Their values may be [previews](shadow::preview).
fn live_edits(space: &Space<'_>, key: &Key<'_>) -> impl Iterator<Item = (Vec<u8>, Cell)> {
    let listed = space.live_set(key).map(|_| live::names(space, key));
    let scanned = listed.is_none().then(|| shadow::cells(space, key).map(|(name, it)| (name.into_owned(), it.state)));
    let listed = listed.into_iter().flatten().map(|name| (name.clone(), shadow::preview(space, key, &name)));
    listed.chain(scanned.into_iter().flatten()).filter(|(name, cell)| is_edit(name) && cell.is_live())
}

/// Frees an index that is cheap to build again.
pub(super) fn trim_index(site: &Site, space: &mut Space<'_>, key: &Key<'_>) {
    let few = FEW_ENTRIES[usize::from(site.is_memory_short.load(Ordering::Relaxed))];
    let is_cheap = space.index(key).is_some_and(|index| index.len().max(shadow::cell_count(space, key)) <= few);
    if is_cheap && visible(space, key).is_some() && shadow::has_folded_base(space, key) {
        space.remove_index(key);
    }
}

/// Frees the index of a document whose edits have all settled.
pub(super) fn free_idle_index(space: &mut Space<'_>, key: &Key<'_>) {
    if space.index(key).is_some()
        && visible(space, key).is_some()
        && shadow::cell_count(space, key) <= MANY_FIELDS
        && shadow::unpaged_edits(space, key).next().is_none()
    {
        space.remove_index(key);
    }
}

/// Whether a key has any cell beside the base, even a tombstone.
pub(super) fn has_edits(space: &Space<'_>, key: &Key<'_>) -> bool {
    space.shadow(key).is_some_and(|shadow| shadow.element_count() > usize::from(shadow.get(BASE).is_some()))
}

/// The names of the live cells below one, in any order. `O(cells of the key)` if it holds no document.
pub(super) fn names_below(space: &mut Space<'_>, key: &Key<'_>, name: &[u8], limits: &Limits) -> Vec<Vec<u8>> {
    if !has_edits(space, key) {
        return Vec::new();
    }
    if visible(space, key).is_none() {
        let names = live_edits(space, key).map(|(other, _)| other);
        return names.filter(|other| other.len() > name.len() && other.starts_with(name)).collect();
    }
    ensure_index(space, key, limits);
    let index = index(space, key);
    let ranks = index.within(name);
    index.names(ranks.start + usize::from(name == BASE)..ranks.end).collect()
}

/// Cells as they are rendered.
pub(super) fn read_sorted(space: &Space<'_>, key: &Key<'_>, mut names: Vec<Vec<u8>>) -> Vec<(Vec<u8>, Cell)> {
    names.sort_unstable();
    names.dedup();
    let cells = names.into_iter().map(|name| (shadow::read::<Cell>(space, key, &name).state, name));
    cells.map(|(cell, name)| (name, cell)).collect()
}

/// The name that the children of the value in a cell begin with; `None` if the cell shows nothing that can have any.
pub(super) fn parent_name(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> Option<Vec<u8>> {
    let cell = shadow::preview(space, key, name);
    let dot = match Edit::of(&cell) {
        _ if name == BASE => cell.live_dots().max()?,
        Some(edit) => edit.form.is_value().then_some(edit.dot)?,
        None => return Some(name.to_vec()),
    };
    Some(Step::Write(dot).after(name))
}

/// Updates the index for a cell that is about to change from one state to another.
pub(super) fn reindex(editor: &Editor<'_>, space: &mut Space<'_>, name: &[u8], states: [&Cell; 2]) {
    if space.index(&editor.key).is_none() {
        return;
    }
    let [old, new] = states.map(|cell| entries(name, cell));
    if old != new && visible(space, &editor.key).is_some() {
        space.edit_index(&editor.key, |index| {
            old.iter().flatten().for_each(|old| _ = index.remove(old));
            new.iter().flatten().for_each(|new| _ = index.insert(new, 0.0, editor.limits));
        });
    }
}

/// Stores and lists an edit that was `old`.
pub(super) fn change(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], old: &Cell, new: Stored<Cell>) {
    reindex(editor, space, name, [old, &new.state]);
    editor.change_cell(space, name, new, Writer::NONE);
}

/// Stores the rank of a removed member.
pub(super) fn set_rank(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], rank: Option<u32>) {
    let Stored { state: old, listed } = shadow::read::<Cell>(space, &editor.key, name);
    let state = Cell { rank, ..old.clone() };
    reindex(editor, space, name, [&old, &state]);
    editor.store_cell(space, name, &Stored { state, listed });
}
