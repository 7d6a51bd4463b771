//! Merges the elements of one key: those in a message, and those that its key tombstone cancels.

use crate::crdt::{Cell, Cleared, Delta, Kind, Stored};
use command::context::Context;
use keyspace::Space;

use super::apply::Difference;
use super::origin::origin;
use crate::editor::Editor;
use crate::{document, inherit, live, shadow};

/// Makes a peer's cell ready to be merged with the one here.
pub(super) type Receive<'r> = &'r dyn Fn(&Cell, &Cell) -> Cell;

/// The root is merged already. With `must_sweep`, its key tombstone has not been applied to the cells here.
pub(super) fn merge(
    editor: &mut Editor<'_>,
    ctx: &mut Context<'_, '_>,
    (kind, delta): (Kind, &Delta<'_>),
    receive: Receive<'_>,
    must_sweep: bool,
) {
    if delta.elements.is_empty() && !must_sweep {
        return;
    }
    let (key, sender, now_ms) = (editor.key, delta.header.sender, ctx.now().0);
    let (base, cleared) = (editor.base(), editor.root().state.cleared.clone());
    let (swept, absent) = (if must_sweep { sweep(editor, ctx.space, &cleared) } else { Vec::new() }, Cell::default());
    let mut elements: Vec<_> = delta.elements.iter().map(|(name, cell)| (*name, cell)).collect();
    if must_sweep {
        elements.extend(swept.iter().map(|name| (&name[..], &absent)));
        elements.sort_by_key(|(name, _)| *name);
        elements.dedup_by_key(|(name, _)| *name);
    }
    if base.dot.is_some_and(|dot| cleared.covers(dot)) {
        editor.drop_base();
    }
    let may_inherit = editor.base().dot.is_none() && inherit::is_kind(kind);
    let new_base = delta.header.base.filter(|_| may_inherit);
    let (mut difference, mut document) = (Difference::default(), document::Merge::default());
    for (name, theirs) in elements {
        let Stored { state: mut mine, listed } = shadow::cell(ctx.space, &key, base, name);
        let aligned = document::align(ctx.space, &key, delta, name, [&mine, theirs]);
        if aligned.is_none() {
            shadow::fill(ctx.space, &key, name, &mut mine);
        }
        let theirs = aligned.as_ref().unwrap_or(theirs);
        // The sender lacks the key tombstone, which may be about to settle here.
        if cleared.changes(theirs) {
            editor.edit_root();
        }
        let mut cell = receive(theirs, &mine);
        cleared.apply(&mut cell, &mine);
        cell.reconcile(&mine, &editor.root().state.head, now_ms);
        match Kind::split_name(name) {
            Some((Kind::Whole, _)) if kind == Kind::Whole => {}
            Some((its_kind, element)) if its_kind == kind => difference.add(kind, element, &mine, &cell),
            _ => cell.cancel(),
        }
        if name.first() == Some(&(Kind::Whole as u8)) {
            let origin = origin(&cell, &mine, theirs, sender);
            document.add(&cleared, name, mine, Stored { state: cell, listed }, origin);
        } else if cleared.replaces(&cell) {
            if ctx.space.shadow(&key).is_some_and(|shadow| shadow.get(name).is_some()) {
                editor.drop_cell(ctx.space, name, listed);
            }
        } else if let Some(origin) = origin(&cell, &mine, theirs, sender) {
            match new_base.filter(|dot| origin == sender && mine.is_empty() && cell.only_live_write() == Some(*dot)) {
                Some(dot) if editor.base().dot.is_none() => editor.set_base(ctx.space, dot, origin),
                Some(_) => {}
                None => editor.change_cell(ctx.space, name, Stored { state: cell, listed }, origin),
            }
        }
    }
    difference.apply(ctx, &key, kind);
    document.apply(editor, ctx, must_sweep);
}

/// The names of the elements that a key tombstone changes.
fn sweep(editor: &Editor<'_>, space: &mut Space<'_>, cleared: &Cleared) -> Vec<Vec<u8>> {
    let key = &editor.key;
    let mut names = live::names(space, key);
    live::begin(space, key, &names, editor.limits);
    names.retain(|name| cleared.changes(&shadow::read::<Cell>(space, key, name).state));
    if editor.base().dot.is_some_and(|dot| cleared.covers(dot)) {
        names.extend(inherit::names(space, key));
    }
    names
}
