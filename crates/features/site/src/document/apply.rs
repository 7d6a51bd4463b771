//! Changes a document to what its cells show.
//!
//! No command puts a member before another, so the later ones are deleted and set again. What cannot be done in place,
//! or only at a greater cost, is done once for a whole message by rendering the document.

use command::context::Context;
use command::effects::class;
use json::read::View;
use json::write::Node;
use keyspace::Expiry;
use structures::number;

use super::cells::{self, index, names_below, read_sorted, visible};
use super::contents::{self, Tree};
use super::index::{Class, entry};
use super::target::Target;
use crate::crdt::Cell;
use crate::crdt::json::{BASE, Edit, Form, Step, find, render, render_base, shown_base, split};
use crate::editor::Editor;
use crate::merge::apply::{delete, journal};
use crate::{shadow, whole};

/// The bytes of members that one message may move in a document that is smaller.
const MOVED_BYTES: usize = 4096;

/// Renders the whole document from its base and its edits. The key keeps its deadline.
pub(super) fn replace(editor: &Editor<'_>, ctx: &mut Context<'_, '_>, base: &Cell, edits: &[(Vec<u8>, Cell)]) {
    let key = &editor.key;
    let Some((dot, payload)) = shown_base(base) else {
        if visible(ctx.space, key).is_some() {
            ctx.space.remove_index(key);
            delete(ctx, key);
        }
        return;
    };
    // A message is validated before it is merged, so only an altered file can have left another payload in the shadow.
    let Some(mut value) = whole::decode(payload, &ctx.env.limits) else { return };
    let mut edited = None;
    if let Some(content) = json::read::root(&value).filter(|_| !edits.is_empty()).map(|root| root.cloned()) {
        value = json::write::value(render_base(dot, content, edits));
        edited = whole::encode(&value);
    }
    let deadline = ctx.space.stored(key).and_then(|view| view.expire());
    ctx.space.insert_value(key, value, Expiry::Keep);
    journal(ctx, "restore", key, [b"0", edited.as_deref().unwrap_or(payload), b"replace"]);
    if let Some(at) = deadline {
        journal(ctx, "pexpireat", key, [number::int(at.0).as_bytes()]);
    }
    ctx.changed(key, class::GENERIC, "restore", 1);
}

/// The changes that one message or command makes to a document.
#[derive(Default)]
pub(super) struct Update {
    /// Set once the document no longer follows the cells, and is rendered at the end: the cells that it last showed, unfolded.
    stale: Option<Tree>,
    moved_bytes: usize,
}

/// A cell that has been stored, and the form of the write that it showed before.
#[derive(Clone, Copy)]
struct Changed<'c> {
    name: &'c [u8],
    cell: &'c Cell,
    was: Option<Form>,
}

impl Update {
    /// Follows a cell that has been stored, and raises the event.
    pub fn follow(&mut self, editor: &Editor<'_>, ctx: &mut Context<'_, '_>, name: &[u8], old: &Cell, cell: &Cell) {
        let (was, now, has_counted) = (Edit::of(old), Edit::of(cell), old.counter != cell.counter);
        let is_number = |edit: Edit<'_>| edit.is_number();
        let is_increment = has_counted && cell.is_counter() && now.is_some_and(is_number);
        let stays_removed = [was, now].iter().all(|edit| edit.is_some_and(|edit| edit.form == Form::Removed));
        if (was != now && !stays_removed || has_counted && now.is_some_and(is_number))
            && let Some(event) = self.show(editor, ctx, name, old, cell)
        {
            ctx.changed(&editor.key, class::MODULE, if is_increment { "json.numincrby" } else { event }, 1);
        }
    }

    /// Sets a value to what its cell shows, without an event.
    pub fn refresh(&mut self, editor: &Editor<'_>, ctx: &mut Context<'_, '_>, name: &[u8]) {
        let cell = &shadow::read::<Cell>(ctx.space, &editor.key, name).state;
        self.show(editor, ctx, name, cell, cell);
    }

    /// Whether the document is what the cells show.
    pub fn is_current(&self) -> bool {
        self.stale.is_none()
    }

    pub fn finish(self, editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>) {
        let Some(unfolded) = self.stale else { return };
        let mut tree = contents::tree(ctx.space, &editor.key, BASE, editor.limits);
        for (name, cell) in &mut tree {
            let rank = cell.rank;
            find(&unfolded, name).into_iter().for_each(|at| cell.store_like(&unfolded[at].1));
            cell.rank = rank;
        }
        replace(editor, ctx, &tree[0].1, &tree[1..]);
        if shadow::has_folded_base(ctx.space, &editor.key) {
            for (at, rank) in contents::missing_ranks(&tree, editor.limits) {
                cells::set_rank(editor, ctx.space, &tree[at].0, rank);
            }
        }
    }

    /// Returns the event, if the document has changed in place.
    fn show(
        &mut self,
        editor: &Editor<'_>,
        ctx: &mut Context<'_, '_>,
        name: &[u8],
        old: &Cell,
        cell: &Cell,
    ) -> Option<&'static str> {
        let (key, limits, edit) = (&editor.key, editor.limits, Edit::of(cell));
        visible(ctx.space, key).filter(|_| self.is_current())?;
        // Only adding a member can fail after it has changed the document.
        let adds =
            edit.is_some_and(|it| it.form.order().is_some()) && matches!(split(name), Some((_, Step::Member(_))));
        let before = adds.then(|| cells::copy(ctx.space, key)).flatten();
        if cells::is_in_array(name) || edit.is_none_or(|edit| edit.form.order().is_some()) {
            cells::ensure_index(ctx.space, key, limits);
        }
        let parent = Target::parent_of(ctx.space, key, name)?;
        let shown = edit.and_then(|edit| {
            let names =
                edit.can_enclose().then(|| names_below(ctx.space, key, &Step::Write(edit.dot).after(name), limits));
            let mut cells = read_sorted(ctx.space, key, names.unwrap_or_default());
            cells.insert(0, (name.to_vec(), cell.clone()));
            render(name, None, &cells).map(|(_, value)| value)
        });
        let event = self.change(ctx, &parent, Changed { name, cell, was: Edit::of(old).map(|edit| edit.form) }, shown);
        if event.is_none() {
            let mut tree = contents::tree(ctx.space, key, BASE, limits);
            tree.retain(|(other, _)| other != name);
            tree.insert(tree.partition_point(|(other, _)| **other < *name), (name.to_vec(), old.clone()));
            contents::unfold(&mut tree, before.or_else(|| cells::copy(ctx.space, key))?, BASE);
            self.stale = Some(tree);
        }
        event
    }

    /// Returns the event; `None` if the change cannot be made in place.
    fn change(
        &mut self,
        ctx: &mut Context<'_, '_>,
        parent: &Target<'_>,
        changed @ Changed { name, cell, was }: Changed<'_>,
        shown: Option<Node>,
    ) -> Option<&'static str> {
        let now = Edit::of(cell).map(|edit| edit.form);
        let (parent_name, step) = split(name)?;
        let value = parent.value(ctx.space)?;
        match (step, value.view()) {
            (Step::Top, _) => parent.set(ctx, shown?),
            (Step::Suffix(_), View::String(_)) => {
                let is_last =
                    index(ctx.space, &parent.key).last(parent_name, Class::Inserted).is_some_and(|last| last == name);
                parent.append(ctx, shown.filter(|_| was.is_none() && is_last)?)
            }
            (Step::Original(_) | Step::Inserted(..), View::Array(elements)) => {
                let at = index(ctx.space, &parent.key).array(parent_name).index_of(step);
                let exists = was.map_or(matches!(step, Step::Original(_)), |was| was != Form::Removed);
                match shown {
                    _ if at + usize::from(exists) > elements.len() => None,
                    Some(shown) if exists => parent.child(at, None).set(ctx, shown),
                    Some(shown) if at == elements.len() => parent.insert(ctx, at, shown).map(|_| "json.arrappend"),
                    Some(shown) => parent.insert(ctx, at, shown),
                    None => exists.then(|| parent.child(at, None).remove(ctx))?,
                }
            }
            (Step::Member(member), View::Object(members)) => {
                let old = members.member(member).map(|(at, _)| parent.child(at, Some(member)));
                match (old, shown, now.and_then(Form::order)) {
                    (old, None, _) => old?.remove(ctx),
                    (Some(old), Some(shown), order) if order == was.and_then(Form::order) => old.set(ctx, shown),
                    (_, Some(_), None) => None,
                    (old, Some(shown), Some(_)) => {
                        old.iter().try_for_each(|old| old.remove(ctx).map(drop))?;
                        self.add_member(ctx, parent, changed, (member, shown))
                    }
                }
            }
            _ => None,
        }
    }

    fn add_member(
        &mut self,
        ctx: &mut Context<'_, '_>,
        object: &Target<'_>,
        Changed { name, cell, .. }: Changed<'_>,
        (member, value): (&[u8], Node),
    ) -> Option<&'static str> {
        let index = index(ctx.space, &object.key);
        let added = index.children(split(name)?.0, Class::AddedMember);
        let later = added.end.checked_sub(index.rank(&entry(name, cell)?) + 1)?;
        let members = object.value(ctx.space)?.children()?;
        let (first, mut moved) = (members.len().checked_sub(later)?, Vec::new());
        let limit = visible(ctx.space, &object.key)?.memory().max(MOVED_BYTES);
        for (member, value) in members.entries_from(first) {
            self.moved_bytes += object.path_len() + member.len() + value.memory();
            if self.moved_bytes > limit {
                return None;
            }
            moved.push((member.to_vec(), value.cloned()));
        }
        for (nth, (member, _)) in moved.iter().enumerate().rev() {
            object.child(first + nth, Some(member)).remove(ctx)?;
        }
        let event = object.push(ctx, member, value);
        moved.into_iter().try_fold(event?, |_, (member, value)| object.push(ctx, &member, value))
    }
}
