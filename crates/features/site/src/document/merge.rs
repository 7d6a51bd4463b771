//! Stores the merged cells of a document one by one, so that after each the document is what the cells show.

use command::context::Context;

use super::apply::{self, Update};
use super::cells::{self, names_below, visible};
use super::orphans;
use crate::crdt::json::{BASE, Edit};
use crate::crdt::{Cell, Stored, Writer};
use crate::editor::Editor;
use crate::shadow;

struct Merged<'d> {
    name: &'d [u8],
    old: Cell,
    new: Stored<Cell>,
    origin: Writer,
}

/// The cells of one message that are to be stored and listed.
#[derive(Default)]
pub(crate) struct Merge<'d>(Vec<Merged<'d>>);

impl<'d> Merge<'d> {
    pub fn add(&mut self, name: &'d [u8], old: Cell, new: Stored<Cell>, origin: Writer) {
        self.0.push(Merged { name, old, new, origin });
    }

    pub fn apply(mut self, editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>) {
        // Any order is correct. In that of their writer, members need not be moved.
        self.0.sort_by_cached_key(|it| {
            let time = |edit: Edit<'_>| edit.form.order().filter(|order| *order > 0).unwrap_or(edit.dot.born.0);
            (it.name != BASE).then(|| Edit::of(&it.new.state).map_or(u64::MAX, time))
        });
        let (key, mut update, mut written) = (editor.key, Update::default(), Vec::new());
        for Merged { name, old, new, origin } in self.0 {
            if name == BASE {
                merge_base(editor, ctx, &old, new, origin);
            } else if !orphans::is_orphan(editor, ctx.space, name) {
                let (cell, document) = (new.state.clone(), visible(ctx.space, &key).map(|root| root.cloned()));
                if let Some(document) = document.filter(|_| cell.is_live()) {
                    cells::keep_base(editor, ctx.space, &document);
                }
                cells::store(editor, ctx.space, (name, &old), new, Some(origin));
                update.follow(editor, ctx, name, &old, &cell);
                written.extend((cell.writes != old.writes).then_some((name, Edit::of(&old).is_none())));
            }
        }
        update.finish(editor, ctx);
        for (name, is_first) in written {
            if visible(ctx.space, &key).is_some() {
                let cell = shadow::preview(ctx.space, &key, name);
                orphans::drop_below(editor, ctx.space, name, &cell);
                if is_first && Edit::of(&cell).is_some_and(|edit| edit.form.hides_content()) {
                    orphans::cancel_added_below(editor, ctx.space, name);
                }
            }
        }
    }
}

fn merge_base(editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>, old: &Cell, mut new: Stored<Cell>, origin: Writer) {
    orphans::drop_below(editor, ctx.space, BASE, &new.state);
    let edits = names_below(editor, ctx.space, BASE);
    let has_edits = !edits.is_empty();
    if apply::shown_base(old) != apply::shown_base(&new.state) {
        apply::replace(editor, ctx, &new.state, edits);
    }
    if !has_edits && new.state.is_plain() {
        new.state.fill(Vec::new());
    }
    cells::trim_index(ctx.space, &editor.key);
    editor.change_cell(ctx.space, BASE, new, origin);
}
