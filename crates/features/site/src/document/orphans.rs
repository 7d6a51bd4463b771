//! Removes the edits below a value that is gone.
//!
//! An edit is an *orphan* if it is bound to a cancelled write, or lies in a part of a content that another edit hides.
//! Every site can tell, so each drops it without a tombstone and ignores it when it arrives. A tombstone could overtake
//! the cancellation, and show the content that the edit hid.

use keyspace::Space;

use super::cells::{self, ensure_index, index, names_below, visible};
use crate::crdt::json::{BASE, Edit, Form, Step, is_edit, steps};
use crate::crdt::{Cell, Dot, Stored};
use crate::editor::Editor;
use crate::shadow;

/// What has become of the write that an edit is bound to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Binding {
    /// It is live, has only expired, or has not arrived.
    Intact,
    /// Only the version vector remembers it. A site that sends the edit may never learn that, and needs a tombstone.
    Collected,
    Cancelled,
}

fn binding_to(editor: &Editor<'_>, cell: &Cell, dot: Dot) -> Binding {
    match cell.writes.knows(dot) {
        true if cell.writes.all().iter().any(|write| write.dot == dot && !write.is_final) => Binding::Intact,
        true => Binding::Cancelled,
        false if editor.root().state.cleared.covers(dot) => Binding::Cancelled,
        false if editor.site.ledger.lock().vector.covers(editor.key.bytes, dot) => Binding::Collected,
        false => Binding::Intact,
    }
}

/// The worst state of the writes that enclose an edit.
pub(super) fn binding(editor: &Editor<'_>, space: &Space<'_>, name: &[u8]) -> Binding {
    let mut is_cell = true;
    let of_step = |(parent, step): (&[u8], Step<'_>)| {
        let cell = if is_cell { shadow::preview(space, &editor.key, parent) } else { Cell::default() };
        is_cell = !matches!(step, Step::Write(_));
        match step {
            Step::Write(dot) => binding_to(editor, &cell, dot),
            _ if covers(&cell) => Binding::Cancelled,
            _ => Binding::Intact,
        }
    };
    steps(name).map(of_step).max().unwrap_or(Binding::Intact)
}

/// Whether a cell hides a value that may have edits.
fn covers(cell: &Cell) -> bool {
    Edit::of(cell).is_some_and(|edit| edit.form.hides_content() && edit.form != Form::Original)
}

/// Removes an orphan, if it is stored.
pub(super) fn drop_cell(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8]) {
    let (old, new) = (shadow::preview(space, &editor.key, name), Stored::<Cell>::default());
    if old.is_cancellable() {
        cells::reindex(editor, space, name, [&old, &new.state]);
        editor.store_cell(space, name, &new);
    }
}

/// Drops the orphans of the writes to a cell. The key holds a document, unless the cell is its base.
pub(super) fn drop_below(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], cell: &Cell) {
    let write_of = |below: &[u8]| match Step::take(&mut &below[name.len()..]) {
        Some(Step::Write(dot)) => Some(dot),
        _ => None,
    };
    let is_gone = |dot| binding_to(editor, cell, dot) != Binding::Intact;
    let mut orphans = Vec::new();
    if name == BASE {
        orphans = names_below(space, &editor.key, name, editor.limits);
        orphans.retain(|below| write_of(below).is_some_and(is_gone));
    } else {
        ensure_index(space, &editor.key, editor.limits);
        let index = index(space, &editor.key);
        let mut ranks = index.within(&Step::Write(Dot::default()).after(name)[..=name.len()]);
        while let Some(dot) = (!ranks.is_empty()).then(|| write_of(&index.name(ranks.start))).flatten() {
            let bound = index.within(&Step::Write(dot).after(name));
            ranks.start = bound.end;
            if is_gone(dot) {
                orphans.extend(index.names(bound));
            }
        }
    }
    orphans.iter().for_each(|orphan| drop_cell(editor, space, orphan));
}

/// A cell is about to be collected, which makes the expiry of its writes final.
pub(crate) fn drop_below_expired(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], cell: &Cell) {
    if cell.expired().is_some() && (name == BASE || is_edit(name) && visible(space, &editor.key).is_some()) {
        let mut cell = cell.clone();
        cell.finalize();
        drop_below(editor, space, name, &cell);
    }
}

/// Drops the orphans that a change of an edit has made.
pub(super) fn drop_after_change(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], [old, new]: [&Cell; 2]) {
    if covers(new) && !covers(old) {
        let mut names = names_below(space, &editor.key, name, editor.limits);
        names.retain(|below| !matches!(Step::take(&mut &below[name.len()..]), Some(Step::Write(_))));
        names.iter().for_each(|below| drop_cell(editor, space, below));
    }
    if new.writes != old.writes && visible(space, &editor.key).is_some() {
        drop_below(editor, space, name, new);
    }
}
