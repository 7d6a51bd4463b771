//! Removes the edits below a value that is gone.
//!
//! An edit that is bound to a cancelled write is an *orphan*. Every site can tell, so each drops it without a tombstone
//! and ignores it when it arrives. A tombstone could overtake the cancellation, and show the content that the edit hid.

use keyspace::Space;

use super::cells::{self, ensure_index, index, names_below, visible};
use crate::crdt::json::{BASE, Edit, Step, is_edit, steps};
use crate::crdt::{Cell, Dot, Stored, Writer};
use crate::editor::Editor;
use crate::shadow;

/// Whether a write to a cell is cancelled for good. It may also have only expired, or not have arrived.
fn is_gone(editor: &Editor<'_>, cell: &Cell, dot: Dot) -> bool {
    match cell.writes.knows(dot) {
        true => !cell.writes.all().iter().any(|write| write.dot == dot && !write.is_final),
        false => editor.site.ledger.lock().vector.covers(editor.key.bytes, dot),
    }
}

pub(super) fn is_orphan(editor: &Editor<'_>, space: &Space<'_>, name: &[u8]) -> bool {
    steps(name).any(|(parent, step)| {
        matches!(step, Step::Write(dot) if is_gone(editor, &shadow::preview(space, &editor.key, parent), dot))
    })
}

/// Drops the orphans of the writes to a cell. The key holds a document, unless the cell is its base.
pub(super) fn drop_below(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], cell: &Cell) {
    let write_of = |below: &[u8]| match Step::take(&mut &below[name.len()..]) {
        Some(Step::Write(dot)) => Some(dot),
        _ => None,
    };
    let mut orphans = Vec::new();
    if name == BASE {
        orphans = names_below(editor, space, name);
        orphans.retain(|below| write_of(below).is_some_and(|dot| is_gone(editor, cell, dot)));
    } else {
        ensure_index(editor, space);
        let index = index(space, &editor.key);
        let mut ranks = index.within(&Step::Write(Dot::default()).after(name)[..=name.len()]);
        while let Some(dot) = (!ranks.is_empty()).then(|| write_of(&index.name(ranks.start))).flatten() {
            let bound = index.within(&Step::Write(dot).after(name));
            ranks.start = bound.end;
            if is_gone(editor, cell, dot) {
                orphans.extend(index.names(bound));
            }
        }
    }
    for orphan in orphans {
        let old = shadow::preview(space, &editor.key, &orphan);
        cells::store(editor, space, (&orphan, &old), Stored::default(), None);
    }
}

/// A cell is about to be collected, which makes the expiry of its writes final.
pub(crate) fn drop_below_expired(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], cell: &Cell) {
    if cell.expired().is_some() && (name == BASE || is_edit(name) && visible(space, &editor.key).is_some()) {
        let mut cell = cell.clone();
        cell.finalize();
        drop_below(editor, space, name, &cell);
    }
}

/// A cell has got its first write, so what was added to the content below it is cancelled. The edits that hide a part
/// of that content stay, because the write may expire before it has reached another site.
pub(super) fn cancel_added_below(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8]) {
    let mut names = names_below(editor, space, name);
    names.retain(|below| !matches!(Step::take(&mut &below[name.len()..]), Some(Step::Write(_))));
    names.sort_unstable();
    for below in names {
        let old = shadow::read::<Cell>(space, &editor.key, &below);
        if Edit::of(&old.state).is_some_and(|edit| !edit.form.hides_content()) {
            let mut new = old.clone();
            new.state.cancel();
            drop_below(editor, space, &below, &new.state);
            cells::store(editor, space, (&below, &old.state), new, Some(Writer::NONE));
        }
    }
}
