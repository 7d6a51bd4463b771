//! Stores the merged cells of a document one by one, so that after each the document is what the cells show.

use command::context::Context;
use keyspace::{Key, Space};

use super::apply::{self, Update};
use super::cells::{self, has_edits, index, names_below, read_sorted, visible};
use super::orphans::{self, Binding};
use super::target::Target;
use super::{contents, folding};
use crate::crdt::json::{BASE, Edit, Form, Step, is_edit, is_folded, render, shown_base, split, steps, vacates};
use crate::crdt::{Cell, Cleared, Delta, Dot, Stamp, Stored, Writer};
use crate::editor::Editor;
use crate::shadow;

/// A peer's cell of an edited document, with the writes that are here too in their stored form. Their contents may differ
/// where edits hide them, which must not count as a change. `None` for any other cell.
pub(crate) fn align(
    space: &Space<'_>,
    key: &Key<'_>,
    delta: &Delta<'_>,
    name: &[u8],
    [mine, theirs]: [&Cell; 2],
) -> Option<Cell> {
    let is_edited = || !mine.is_plain() || has_edits(space, key) || delta.elements.len() > 1;
    (is_edit(name) || name == BASE && is_edited() && visible(space, key).is_some()).then(|| {
        let mut theirs = theirs.clone();
        theirs.store_like(mine);
        theirs
    })
}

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
        if self.0.is_empty() && !has_new_tombstone {
            return;
        }
        // After the base any order is correct. In that of their writer, members need not be moved.
        self.0.sort_by_cached_key(|it| {
            let time = |edit: Edit<'_>| edit.form.order().filter(|order| *order > 0).unwrap_or(edit.dot.born.0);
            (it.name != BASE).then(|| Edit::of(&it.new.state).map_or(u64::MAX, time))
        });
        let (key, mut update, mut written) = (editor.key, Update::default(), Vec::new());
        let has_base = self.0.first().is_some_and(|first| first.name == BASE);
        let mut is_unfolded = has_base;
        if has_base {
            self.0.remove(0).apply_base(editor, ctx);
        } else if has_new_tombstone {
            let base = shadow::preview(ctx.space, &key, BASE);
            orphans::drop_below(editor, ctx.space, BASE, &base);
        }
        if !editor.site.folds() && self.0.iter().any(|it| it.new.state.is_live()) {
            folding::unfold(editor, ctx.space, BASE);
            is_unfolded = true;
        }
        self.0.iter_mut().for_each(|merged| is_unfolded |= merged.prepare(editor, ctx.space));
        for mut merged in self.0 {
            if is_unfolded {
                merged.reread(editor, ctx.space);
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
            if vacates(merged.name, &merged.new.state) && !vacates(merged.name, &merged.old) {
                merged.new.state.rank =
                    update.is_current().then(|| member_rank(editor, ctx.space, merged.name)).flatten();
            }
            let (name, cell) = (merged.name, merged.new.state.clone());
            let old = merged.store(editor, ctx.space);
            update.follow(editor, ctx, name, &old, &cell);
            written.extend((cell.writes != old.writes).then_some((name, old, cell)));
        }
        update.finish(editor, ctx);
        for (name, old, cell) in &written {
            orphans::drop_after_change(editor, ctx.space, name, [old, cell]);
        }
        if has_base && !shadow::has_folded_base(ctx.space, &key) {
            folding::fold(editor, ctx.space, BASE);
        }
        for (name, ..) in written.iter().filter(|(name, _, cell)| folding::is_long(name, cell)) {
            folding::fold(editor, ctx.space, name);
        }
        cells::trim_index(editor.site, ctx.space, &key);
        if has_base {
            cells::free_idle_index(ctx.space, &key);
        }
    }
}

/// The rank of a member that is still in its place, if the document is folded.
fn member_rank(editor: &Editor<'_>, space: &mut Space<'_>, name: &[u8]) -> Option<u32> {
    let key = &editor.key;
    visible(space, key).filter(|_| shadow::has_folded_base(space, key))?;
    cells::ensure_index(space, key, editor.limits);
    Some(index(space, key).member_rank(split(name)?.0, Target::of(space, key, name)?.position()?))
}

/// Whether each write that encloses a cell is live here.
fn is_in_live_writes(space: &Space<'_>, key: &Key<'_>, name: &[u8]) -> bool {
    steps(name).all(|(parent, step)| match step {
        Step::Write(dot) => shadow::preview(space, key, parent).writes.live().any(|write| write.dot == dot),
        _ => true,
    })
}

/// The stamp of an edit that is written again: that of the enclosing write. Every client's write to the cell is later.
fn restated_at(name: &[u8]) -> Stamp {
    steps(name).fold(Stamp::NEVER, |born, (_, step)| if let Step::Write(dot) = step { dot.born } else { born })
}

impl Merged<'_> {
    /// Whether the write that was shown goes out of sight, and may be shown again.
    fn hides(&self, [was, now]: [Option<Dot>; 2]) -> bool {
        was != now && self.new.state.writes.all().iter().any(|write| Some(write.dot) == was && !write.is_final)
    }

    /// Takes from the document what an edit will need after it has changed. Returns whether cells were unfolded.
    fn prepare(&mut self, editor: &mut Editor<'_>, space: &mut Space<'_>) -> bool {
        self.yield_to_removal();
        let Some(was) = Edit::of(&self.old) else { return false };
        let (form, now) = (was.form, Edit::of(&self.new.state).map(|edit| edit.dot));
        let is_suffix = matches!(split(self.name), Some((_, Step::Suffix(_))));
        let must_unfold = was.can_enclose() && !is_suffix && self.hides([Some(was.dot), now]);
        if now.is_none() && form.hides_content() && is_in_live_writes(space, &editor.key, self.name) {
            self.write_again(editor, space, form);
        } else if must_unfold {
            folding::unfold(editor, space, self.name);
        }
        must_unfold
    }

    /// A peer has cancelled an edit, but not the content that it hides: it has deleted or expired a key of which it had
    /// only a part. That content may be gone here, so a new write states what the cell has shown.
    ///
    /// Its stamp is old, so that a concurrent write wins. Version vectors cover that stamp for this node's writer, so it
    /// needs a writer of its own.
    fn write_again(&mut self, editor: &mut Editor<'_>, space: &mut Space<'_>, form: Form) {
        let tree = contents::outgoing(space, &editor.key, self.name, editor.limits);
        let value = render(self.name, None, &tree).map(|(_, value)| value).unwrap_or_else(json::write::Node::null);
        let content = match form {
            Form::Removed => form.with(None),
            _ => Edit::replacing(&self.old).with(Some(&value)),
        };
        let dot = Dot { born: restated_at(self.name), writer: editor.site.draw_writer() };
        self.new.state.write(dot, content);
        (self.new.state.rank, self.origin) = (self.old.rank, Some(Writer::NONE));
    }

    /// A value beats a removal whatever their stamps, so one that was only written again is cancelled beside a client's.
    fn yield_to_removal(&mut self) {
        let (name, cell) = (self.name, &mut self.new.state);
        let is_restated = |dot: Dot| dot.born == restated_at(name);
        if Edit::all(cell).any(|edit| edit.form == Form::Removed && !is_restated(edit.dot))
            && Edit::all(cell).any(|edit| is_restated(edit.dot))
        {
            cell.writes.cancel_if(|write| !write.is_cancelled && is_restated(write.dot));
            self.origin = Some(Writer::NONE);
        }
    }

    /// The cell may be stored in another form than when it was merged.
    fn reread(&mut self, editor: &Editor<'_>, space: &Space<'_>) {
        self.old = shadow::read::<Cell>(space, &editor.key, self.name).state;
        self.new.state.store_like(&self.old);
    }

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
        let (key, dots) = (editor.key, [&self.old, &self.new.state].map(|base| shown_base(base).map(|(dot, _)| dot)));
        let has_rival = self.new.state.values().count() > 1;
        let is_needed = self.hides(dots) || has_rival && !editor.site.folds();
        if is_needed && is_folded(BASE, &self.old) {
            folding::unfold(editor, ctx.space, BASE);
            self.reread(editor, ctx.space);
        }
        orphans::drop_below(editor, ctx.space, BASE, &self.new.state);
        if shown_base(&self.old) != shown_base(&self.new.state) {
            let names = names_below(ctx.space, &key, BASE, editor.limits);
            let edits = read_sorted(ctx.space, &key, names);
            apply::replace(editor, ctx, &self.new.state, &edits);
        }
        if self.new.state.is_plain() && names_below(ctx.space, &key, BASE, editor.limits).is_empty() {
            self.new.state.fill(Vec::new());
        }
        self.store(editor, ctx.space);
    }
}
