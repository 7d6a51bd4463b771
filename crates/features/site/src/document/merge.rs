//! Stores the merged cells of a document one by one, so that after each the document is what the cells show.

use command::context::Context;
use keyspace::Space;

use super::apply::{self, Update};
use super::cells::{self, names_below, visible};
use super::orphans::{self, Binding};
use crate::crdt::json::{BASE, Edit};
use crate::crdt::{Cell, Cleared, Stored, Writer};
use crate::editor::Editor;
use crate::shadow;

struct Merged<'d> {
    name: &'d [u8],
    old: Cell,
    new: Stored<Cell>,
    /// `None` if the key tombstone takes the place of the cell.
    origin: Option<Writer>,
}

/// The cells of one message that are to be stored.
#[derive(Default)]
pub(crate) struct Merge<'d>(Vec<Merged<'d>>);

impl<'d> Merge<'d> {
    /// Adds the result of a merge, which has an origin if it must be listed.
    pub fn add(&mut self, cleared: &Cleared, name: &'d [u8], old: Cell, new: Stored<Cell>, origin: Option<Writer>) {
        if !cleared.replaces(&new.state) {
            self.0.extend(origin.is_some().then_some(Merged { name, old, new, origin }));
        } else if !old.is_empty() {
            self.0.push(Merged { name, old, new: Stored { state: Cell::default(), ..new }, origin: None });
        }
    }

    /// A new key tombstone can cancel a base that has never arrived.
    pub fn apply(mut self, editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>, has_new_tombstone: bool) {
        // After the base any order is correct. In that of their writer, members need not be moved.
        self.0.sort_by_cached_key(|it| {
            let time = |edit: Edit<'_>| edit.form.order().filter(|order| *order > 0).unwrap_or(edit.dot.born.0);
            (it.name != BASE).then(|| Edit::of(&it.new.state).map_or(u64::MAX, time))
        });
        let (key, mut update, mut written) = (editor.key, Update::default(), Vec::new());
        if has_new_tombstone && self.0.first().is_none_or(|first| first.name != BASE) {
            let base = shadow::preview(ctx.space, &key, BASE);
            orphans::drop_below(editor, ctx.space, BASE, &base);
        }
        for mut merged in self.0 {
            if merged.name == BASE {
                merged.apply_base(editor, ctx);
                continue;
            }
            match orphans::binding(editor, ctx.space, merged.name) {
                Binding::Intact => {}
                Binding::Collected if merged.new.state.is_cancellable() => {
                    merged.new.state.cancel();
                    merged.origin = Some(Writer::NONE);
                }
                Binding::Collected => {}
                Binding::Cancelled => {
                    orphans::drop_cell(editor, ctx.space, merged.name);
                    continue;
                }
            }
            let (name, cell) = (merged.name, merged.new.state.clone());
            if let Some(document) = visible(ctx.space, &key).filter(|_| cell.is_live()).map(|root| root.cloned()) {
                cells::keep_base(editor, ctx.space, &document);
            }
            let old = merged.store(editor, ctx.space);
            update.follow(editor, ctx, name, &old, &cell);
            written.extend((cell.writes != old.writes).then_some((name, Edit::of(&old).is_none())));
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

impl Merged<'_> {
    /// Returns the former cell.
    fn store(self, editor: &mut Editor<'_>, space: &mut Space<'_>) -> Cell {
        cells::reindex(editor, space, self.name, [&self.old, &self.new.state]);
        match self.origin {
            Some(origin) => editor.change_cell(space, self.name, self.new, origin),
            None => editor.drop_cell(space, self.name, self.new.listed),
        }
        self.old
    }

    fn apply_base(mut self, editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>) {
        orphans::drop_below(editor, ctx.space, BASE, &self.new.state);
        let edits = names_below(editor, ctx.space, BASE);
        let has_edits = !edits.is_empty();
        if apply::shown_base(&self.old) != apply::shown_base(&self.new.state) {
            apply::replace(editor, ctx, &self.new.state, edits);
        }
        if !has_edits && self.new.state.is_plain() {
            self.new.state.fill(Vec::new());
        }
        cells::trim_index(ctx.space, &editor.key);
        self.store(editor, ctx.space);
    }
}
