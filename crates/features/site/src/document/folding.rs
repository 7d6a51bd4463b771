//! Decides how the cells of a document are stored. Apart from [`settle`], nothing here is a change that peers get.
//!
//! | What | When |
//! |---|---|
//! | The base, and a long value, is folded | As soon as the document shows it |
//! | Any other value is folded, and its cell moves to a page | When it has settled |
//! | A write is unfolded, with all below it | Before it goes out of sight without being cancelled |
//!
//! Invariants
//! 1. The document shows each folded write, and each member that is removed from one has its rank.
//! 2. While the base is not folded, no cell is. Until it is [converted](convert), a document that was stored without
//!    folding has no ranks or pages either.

use json::write::Node;
use keyspace::Space;

use super::cells::{self, has_edits, visible};
use super::contents::{self, Tree};
use super::orphans::{self, Binding};
use crate::crdt::json::{self as crdt, BASE, Edit, Step, split};
use crate::crdt::{Cell, Stamp, Stored};
use crate::editor::Editor;
use crate::shadow;

/// A value with more text is folded at once. A shorter one is cheaper to send from its cell.
const LONG_BYTES: usize = 64;

pub(super) fn is_long(name: &[u8], cell: &Cell) -> bool {
    cell.values().any(|content| content.len() > LONG_BYTES) && !matches!(split(name), Some((_, Step::Suffix(_))))
}

/// Folds the write that a cell shows, and all that the document shows below it.
pub(super) fn fold(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8]) {
    let (key, limits) = (&{ editor.key }, editor.limits);
    let may_fold = editor.site.folds() && (name == BASE || shadow::has_folded_base(space, key));
    if !may_fold || contents::shown(space, key, name, limits).is_none() {
        return;
    }
    let mut tree = contents::tree(space, key, name, limits);
    for (at, rank) in contents::missing_ranks(&tree, limits) {
        cells::set_rank(editor, space, &tree[at].0, rank);
        tree[at].1.rank = rank;
    }
    let mut paged = Vec::new();
    for (below, mut state) in tree {
        // Release 0.6.0 has kept the edits inside a value that was replaced or removed.
        if name == BASE && orphans::binding(editor, space, &below) == Binding::Cancelled {
            orphans::drop_cell(editor, space, &below);
            continue;
        }
        if below == name || is_foldable(&state) && contents::shown(space, key, &below, limits).is_some() {
            crdt::fold(&below, &mut state);
        }
        let cell = Stored { state, listed: shadow::listed(space, key, &below) };
        match below != name && fits_page(&cell.state) {
            true => paged.push((below, cell)),
            false => editor.store_cell(space, &below, &cell),
        }
    }
    editor.page_cells(space, paged);
}

fn is_foldable(cell: &Cell) -> bool {
    Edit::of(cell).is_some_and(|edit| edit.is_foldable())
}

fn fits_page(cell: &Cell) -> bool {
    cell.is_live() && !cell.has_cancelled() && cell.values().all(|content| content.len() <= LONG_BYTES)
}

/// Stores the contents of a cell and of those below it.
pub(super) fn unfold(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8]) {
    if let Some(shown) = contents::shown(space, &editor.key, name, editor.limits) {
        unfold_from(editor, space, name, shown);
    }
}

/// The same if the cells describe this value, which the key may have lost.
pub(super) fn unfold_from(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], shown: Node) {
    if shadow::has_folded_base(space, &editor.key) {
        let mut tree = contents::tree(space, &editor.key, name, editor.limits);
        contents::unfold(&mut tree, shown, name);
        store_unfolded(editor, space, name, tree);
    }
}

fn store_unfolded(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], tree: Tree) {
    for (below, old) in tree {
        let state = Cell { rank: old.rank.filter(|_| below == name), ..old.clone() };
        cells::reindex(editor, space, &below, [&old, &state]);
        editor.store_cell(space, &below, &Stored { state, listed: shadow::listed(space, &editor.key, &below) });
    }
}

/// A key has been removed after its deadline. Its edits outlast it if a peer may bring back its base.
pub(crate) fn keep_expired_edits(editor: &mut Editor<'_>, space: &mut Space<'_>, document: Option<Node>) {
    if !shadow::has_folded_base(space, &editor.key) || !has_edits(space, &editor.key) {
        return;
    }
    let may_return = editor.site.may_be_extended(editor.root().state.head.deadline());
    let Some(document) = document.filter(|_| may_return) else { return editor.cancel_elements(space) };
    let mut tree = contents::tree(space, &editor.key, BASE, editor.limits);
    contents::unfold(&mut tree, document, BASE);
    store_unfolded(editor, space, BASE, tree.split_off(1));
}

/// A change of a cell has left the change list. If the cell has not changed since `settled`, each site has all of its
/// writes. No command can then cancel the shown one alone, so those that it has beaten can never be shown.
pub(crate) fn settle(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], settled: Stamp) {
    let key = &{ editor.key };
    if visible(space, key).is_none() {
        return;
    }
    let old = shadow::read::<Cell>(space, key, name);
    if old.listed < settled && editor.site.folds() && shadow::has_folded_base(space, key) {
        let beaten = crdt::beaten(name, &old.state);
        if !beaten.is_empty() {
            let mut new = old.clone();
            new.state.writes.cancel_if(|write| beaten.contains(&write.dot));
            orphans::drop_below(editor, space, name, &new.state);
            cells::change(editor, space, name, &old.state, new);
        } else if name != BASE {
            pack(editor, space, name, old);
        }
    }
    cells::trim_index(editor.site, space, key);
    cells::free_idle_index(space, key);
}

fn pack(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], mut cell: Stored<Cell>) {
    if is_foldable(&cell.state) {
        fold(editor, space, name);
        cell = shadow::read(space, &editor.key, name);
    }
    if fits_page(&cell.state) {
        editor.page_cells(space, vec![(name.to_vec(), cell)]);
    }
}

/// Folds a document that was stored without folding. It may come from a file, or from a former primary.
pub(crate) fn convert(editor: &mut Editor<'_>, space: &mut Space<'_>) {
    let key = &{ editor.key };
    if shadow::has_folded_base(space, key) {
        for name in shadow::unpaged_edits(space, key).map(<[u8]>::to_vec).collect::<Vec<_>>() {
            pack(editor, space, &name, shadow::read(space, key, &name));
        }
    } else {
        fold(editor, space, BASE);
    }
    space.remove_index(key);
}
