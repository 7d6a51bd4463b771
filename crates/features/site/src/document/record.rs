//! Turns the changes of a client's command into cells. The index still describes the document before each change.

use command::context::Context;
use json::write::{Action, Change, Changes, Child, Node};
use keyspace::Space;

use super::apply::Update;
use super::cells::{self, index, parent_name};
use super::index::Class;
use super::orphans;
use crate::crdt::json::{self as crdt, BASE, Edit, Form, Step, split};
use crate::crdt::{Cell, position};
use crate::editor::Editor;
use crate::shadow;

/// Records what a command has done to a key that now holds a document.
pub(crate) fn record(editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>, Changes { before, list, .. }: Changes) {
    let replaces_all = |change: &Change| change.path.is_empty() && matches!(change.action, Action::Set(_));
    let base = parent_name(ctx.space, &editor.key, BASE);
    let is_whole = editor.site.has_old_peer() || list.iter().any(replaces_all);
    let Some((before, base)) = before.zip(base).filter(|_| !is_whole) else {
        editor.write_element(ctx.space, BASE);
        let base = shadow::preview(ctx.space, &editor.key, BASE);
        orphans::drop_below(editor, ctx.space, BASE, &base);
        return cells::trim_index(ctx.space, &editor.key);
    };
    let mut rounded = Vec::new();
    for Change { path, action } in list {
        cells::keep_base(editor, ctx.space, &before);
        cells::ensure_index(editor, ctx.space);
        editor.renew_dot();
        let mut recorder = Recorder { editor, space: ctx.space };
        let name = path.iter().fold(Step::Top.after(&base), |name, at| recorder.child(&recorder.parent(&name), at));
        if !recorder.record(&name, action) {
            rounded.push(name);
        }
    }
    // Every site must store the same digits.
    let mut update = Update::default();
    rounded.iter().for_each(|name| update.refresh(editor, ctx, name));
    update.finish(editor, ctx);
}

struct Recorder<'r, 'e, 's> {
    editor: &'r mut Editor<'e>,
    space: &'r mut Space<'s>,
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
                for child in children {
                    self.edit(&self.child(&parent, &child), |cell| match Edit::of(cell) {
                        Some(edit) if !edit.form.hides_content() => cell.cancel(),
                        _ => cell.write(dot, Form::Removed.with(None)),
                    });
                }
            }
        }
        is_exact
    }

    fn parent(&self, name: &[u8]) -> Vec<u8> {
        parent_name(self.space, &self.editor.key, name).unwrap_or_else(|| name.to_vec())
    }

    fn child(&self, parent: &[u8], child: &Child) -> Vec<u8> {
        match child {
            Child::Member(member) => Step::Member(member).after(parent),
            Child::Element(at) => index(self.space, &self.editor.key).array(parent).name_at(*at),
        }
    }

    fn edit(&mut self, name: &[u8], change: impl FnOnce(&mut Cell)) {
        let old = shadow::read::<Cell>(self.space, &self.editor.key, name);
        let mut new = old.clone();
        change(&mut new.state);
        if new.state.writes != old.state.writes && !old.state.is_empty() {
            orphans::drop_below(self.editor, self.space, name, &new.state);
        }
        let is_first = Edit::of(&old.state).is_none() && Edit::of(&new.state).is_some_and(|it| it.form.hides_content());
        cells::change(self.editor, self.space, name, &old.state, new);
        if is_first {
            orphans::cancel_added_below(self.editor, self.space, name);
        }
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
