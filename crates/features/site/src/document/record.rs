//! Turns the changes of a client's command into cells. The index still describes the document before each change.

use command::context::Context;
use json::write::{Action, Change, Changes, Child, Node};
use keyspace::Space;

use super::apply::Update;
use super::cells::{self, index, parent_name};
use super::index::Class;
use super::{folding, orphans};
use crate::crdt::json::{self as crdt, BASE, Edit, Form, Step, split};
use crate::crdt::{Cell, position};
use crate::editor::Editor;
use crate::shadow;

/// Records what a command has done to a key that now holds a document.
pub(crate) fn record(editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>, Changes { before, list, .. }: Changes) {
    let replaces_all = |change: &Change| change.path.is_empty() && matches!(change.action, Action::Set(_));
    let base = parent_name(ctx.space, &editor.key, BASE);
    let Some((before, base)) = before.zip(base).filter(|_| !list.iter().any(replaces_all)) else {
        editor.write_element(ctx.space, BASE);
        let base = shadow::preview(ctx.space, &editor.key, BASE);
        orphans::drop_below(editor, ctx.space, BASE, &base);
        return ctx.space.remove_index(&editor.key);
    };
    if !editor.site.folds() && !list.is_empty() {
        folding::unfold_from(editor, ctx.space, BASE, before);
    }
    let (folds, mut rounded) = (shadow::has_folded_base(ctx.space, &editor.key), Vec::new());
    for Change { path, action } in list {
        if !matches!(action, Action::Increment { .. } | Action::Set(_))
            || path.iter().any(|it| matches!(it, Child::Element(_)))
        {
            cells::ensure_index(ctx.space, &editor.key, editor.limits);
        }
        editor.renew_dot();
        let mut recorder = Recorder { editor, space: ctx.space, folds };
        let name = path.iter().fold(Step::Top.after(&base), |name, at| recorder.child(&recorder.parent(&name), at));
        if !recorder.record(&name, action) {
            rounded.push(name);
        }
    }
    // Every site must store the same digits.
    let mut update = Update::default();
    rounded.iter().for_each(|name| update.refresh(editor, ctx, name));
    update.finish(editor, ctx);
    cells::trim_index(editor.site, ctx.space, &editor.key);
}

struct Recorder<'r, 'e, 's> {
    editor: &'r mut Editor<'e>,
    space: &'r mut Space<'s>,
    folds: bool,
}

impl Recorder<'_, '_, '_> {
    /// Returns false if the cell shows a number that is rounded differently.
    fn record(&mut self, name: &[u8], action: Action) -> bool {
        let (dot, mut is_exact) = (self.editor.dot, true);
        match action {
            Action::Set(value) => self.edit(name, |cell| cell.write(dot, Edit::replacing(cell).with(Some(&value)))),
            Action::Increment { old, new } => self.edit(name, |cell| is_exact = crdt::increment(cell, dot, old, new)),
            Action::Append(text) if text.get().length() == 0 => {}
            Action::Append(text) => self.append(&self.parent(name), &text),
            Action::Add(member, value) => self.add(&self.parent(name), &member, &value),
            Action::Insert(at, value) => self.insert(&self.parent(name), at, &value),
            Action::Remove(children) => {
                let parent = self.parent(name);
                children.iter().for_each(|child| self.remove(&parent, child));
            }
        }
        is_exact
    }

    fn parent(&self, name: &[u8]) -> Vec<u8> {
        parent_name(self.space, &self.editor.key, name).unwrap_or_else(|| name.to_vec())
    }

    fn child(&self, parent: &[u8], child: &Child) -> Vec<u8> {
        match child {
            Child::Member(member, _) => Step::Member(member).after(parent),
            Child::Element(at) => index(self.space, &self.editor.key).array(parent).name_at(*at),
        }
    }

    fn edit(&mut self, name: &[u8], change: impl FnOnce(&mut Cell)) {
        let old = shadow::read::<Cell>(self.space, &self.editor.key, name);
        let mut new = old.clone();
        change(&mut new.state);
        if self.folds && new.state.plain_dot() == Some(self.editor.dot) && folding::is_long(name, &new.state) {
            crdt::fold(name, &mut new.state);
        }
        let cell = new.state.clone();
        cells::change(self.editor, self.space, name, &old.state, new);
        // Nothing is below a number, or below what has just been added.
        let may_have_orphans = match old.state.is_empty() {
            true => Edit::of(&cell).is_some_and(|edit| !matches!(edit.form, Form::Original | Form::Added(_))),
            false => old.state.has_cancelled() || Edit::all(&old.state).any(|edit| edit.can_enclose()),
        };
        if may_have_orphans {
            orphans::drop_after_change(self.editor, self.space, name, [&old.state, &cell]);
        }
    }

    fn remove(&mut self, parent: &[u8], child: &Child) {
        let (name, dot) = (self.child(parent, child), self.editor.dot);
        let rank = match child {
            Child::Member(_, at) if self.folds => Some(index(self.space, &self.editor.key).member_rank(parent, *at)),
            _ => None,
        };
        self.edit(&name, |cell| match Edit::of(cell).map(|edit| edit.form) {
            Some(Form::Added(_)) => cell.cancel(),
            Some(Form::AddedAgain(_)) => cell.write(dot, Form::Removed.with(None)),
            _ => {
                cell.write(dot, Form::Removed.with(None));
                cell.rank = rank;
            }
        });
    }

    fn create(&mut self, name: &[u8], value: &Node) {
        let dot = self.editor.dot;
        self.edit(name, |cell| cell.write(dot, Form::Added(0).with(Some(value))));
    }

    fn add(&mut self, parent: &[u8], member: &[u8], value: &Node) {
        let (key, dot) = (&self.editor.key, self.editor.dot);
        let last = index(self.space, key).last(parent, Class::AddedMember);
        let last = last.and_then(|name| Edit::of(&shadow::preview(self.space, key, &name))?.form.order());
        let order = last.map_or(0, |order| order.saturating_add(1)).max(dot.born.0);
        self.edit(&Step::Member(member).after(parent), |cell| {
            let form = if Edit::of(cell).is_some() { Form::AddedAgain(order) } else { Form::Added(order) };
            cell.write(dot, form.with(Some(value)));
        });
    }

    fn append(&mut self, parent: &[u8], text: &Node) {
        let last = index(self.space, &self.editor.key).last(parent, Class::Inserted);
        let left = if let Some((_, Step::Suffix(left))) = last.as_deref().and_then(split) { Some(left) } else { None };
        self.create(&Step::Suffix(&position::in_run(left, self.editor.dot)).after(parent), text);
    }

    /// The new element follows its left neighbour directly, also where elements were removed after that.
    fn insert(&mut self, parent: &[u8], at: usize, value: &Node) {
        let array = index(self.space, &self.editor.key).array(parent);
        let (left, right) = (at.checked_sub(1).map(|at| array.name_at(at)), array.name_at(at));
        let (gap, left) = match left.as_deref().and_then(split) {
            Some((_, Step::Inserted(gap, position))) => (gap, Some(position)),
            Some((_, Step::Original(index))) => (index.saturating_add(1), None),
            _ => (0, None),
        };
        let position = match split(&right) {
            Some((_, Step::Inserted(its_gap, right))) if its_gap == gap => {
                position::between(left, Some(right), self.editor.dot)
            }
            _ => position::in_run(left, self.editor.dot),
        };
        self.create(&Step::Inserted(gap, &position).after(parent), value);
    }
}
