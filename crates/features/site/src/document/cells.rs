//! Reads and stores the cells of a document, and keeps its index in step. Only a key that holds a document has one.

use json::read::Ref;
use json::write::Node;
use keyspace::{Key, Space};
use structures::entry::Payload;
use value::Zset;

use super::index::{Index, entry};
use crate::crdt::json::{BASE, Edit, Step, is_edit};
use crate::crdt::{Cell, Stored, Writer};
use crate::editor::Editor;
use crate::{live, shadow, whole};

/// The document that clients see.
pub(super) fn visible<'s>(space: &'s Space<'_>, key: &Key<'_>) -> Option<Ref<'s>> {
    let Payload::Value(value) = space.stored(key)?.payload() else { return None };
    json::read::root(value)
}

/// The index, which [`ensure_index`] has built.
pub(super) fn index<'s>(space: &'s Space<'_>, key: &Key<'_>) -> Index<'s> {
    Index(space.index(key).expect("a document is indexed before it is edited"))
}

/// Builds the index unless it exists. The key holds a document.
pub(super) fn ensure_index(editor: &Editor<'_>, space: &mut Space<'_>) {
    if space.index(&editor.key).is_some() {
        return;
    }
    let edits = live_edits(space, &editor.key);
    // An empty index cannot be stored, so it has an entry for the base.
    let entries = edits.filter_map(|(name, cell)| entry(&name, &cell)).chain([BASE.to_vec()]);
    let mut entries: Vec<_> = entries.map(|entry| (entry, 0.0)).collect();
    entries.sort_unstable_by(|one, other| one.0.cmp(&other.0));
    let built = Zset::from_ordered(&entries, editor.limits);
    space.edit_index(&editor.key, |index| *index = built);
}

/// The names and [previews](shadow::preview) of the live edits, without the index.
fn live_edits(space: &Space<'_>, key: &Key<'_>) -> impl Iterator<Item = (Vec<u8>, Cell)> {
    let names = live::names(space, key).into_iter().filter(|name| is_edit(name));
    let cells = names.map(|name| (shadow::preview(space, key, &name), name));
    cells.filter(|(cell, _)| cell.is_live()).map(|(cell, name)| (name, cell))
}

/// Frees the index of a document that is only a base.
pub(super) fn trim_index(space: &mut Space<'_>, key: &Key<'_>) {
    if !has_edits(space, key) {
        space.remove_index(key);
    }
}

/// Whether a key has any cell beside the base, even a tombstone.
fn has_edits(space: &Space<'_>, key: &Key<'_>) -> bool {
    space.shadow(key).is_some_and(|shadow| shadow.element_count() > usize::from(shadow.get(BASE).is_some()))
}

/// The names of the live cells below one, in any order. `O(cells of the key)` if it holds no document.
pub(super) fn names_below(editor: &Editor<'_>, space: &mut Space<'_>, name: &[u8]) -> Vec<Vec<u8>> {
    let key = &editor.key;
    if !has_edits(space, key) {
        return Vec::new();
    }
    if visible(space, key).is_none() {
        let names = live_edits(space, key).map(|(other, _)| other);
        return names.filter(|other| other.len() > name.len() && other.starts_with(name)).collect();
    }
    ensure_index(editor, space);
    let index = index(space, key);
    let ranks = index.within(name);
    index.names(ranks.start + usize::from(name == BASE)..ranks.end).collect()
}

/// Cells as they are rendered.
pub(super) fn read_sorted(space: &Space<'_>, key: &Key<'_>, mut names: Vec<Vec<u8>>) -> Vec<(Vec<u8>, Cell)> {
    names.sort_unstable();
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
    let [old, new] = states.map(|cell| entry(name, cell));
    if old != new && space.index(&editor.key).is_some() && visible(space, &editor.key).is_some() {
        space.edit_index(&editor.key, |index| {
            old.iter().for_each(|old| _ = index.remove(old));
            new.iter().for_each(|new| _ = index.insert(new, 0.0, editor.limits));
        });
    }
}

/// Stores and lists an edit that was `old`.
pub(super) fn change(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], old: &Cell, new: Stored<Cell>) {
    reindex(editor, space, name, [old, &new.state]);
    editor.change_cell(space, name, new, Writer::NONE);
}

/// Copies the document into its base before the first edit, which would otherwise change what the base holds.
pub(super) fn keep_base(editor: &mut Editor<'_>, space: &mut Space<'_>, document: &Node) {
    let base = shadow::preview(space, &editor.key, BASE);
    if base.is_plain() && base.values().all(<[u8]>::is_empty) {
        let mut base = shadow::read::<Cell>(space, &editor.key, BASE);
        base.state.fill(whole::encode(&json::write::value(document.clone())).unwrap_or_default());
        editor.store_cell(space, BASE, &base);
    }
}
