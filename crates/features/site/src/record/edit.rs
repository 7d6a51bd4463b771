//! Brings the shadow of one key up to date after a command.

use std::borrow::Cow;

use crate::crdt::{Amount, Cell, Dot, Kind, Root, Writer, score_of};
use command::context::Context;
use keyspace::shadow::ROOT;
use keyspace::{Key, Space, UnixMillis, View};
use resp::value::Value;
use smallvec::SmallVec;
use structures::number;

use super::list::ListEdit;
use crate::editor::{Editor, Notes};
use crate::merge::{apply, hash};
use crate::plain::{self, Place};
use crate::stream::record::StreamEdit;
use crate::{Site, document, inherit, shadow, visible};

/// How far the sum of a float counter may be from the command's result, relative to the result or to 1.
const ROUNDING: f64 = 1e-9;

/// A field or member.
type Name<'a> = Cow<'a, [u8]>;
pub(super) type Names<'a> = SmallVec<Name<'a>, 2>;

/// For each of the [`Names`] of an edit, whether the key had it before the command. Empty if no element can inherit.
pub(super) type Existed = SmallVec<bool, 16>;

/// What a command does to a key, apart from creating it, deleting it and changing its deadline, which are seen.
pub(super) enum Edit<'a> {
    Nothing,
    /// It deletes the key, whatever that holds.
    Delete,
    /// It overwrites the whole key.
    Replace,
    /// It sets the deadline, perhaps to what it was.
    SetDeadline,
    /// It writes a string, and leaves its deadline alone.
    WriteString,
    /// It adds to a string or an element, which had this value.
    Increment {
        element: &'a [u8],
        old: Option<Vec<u8>>,
    },
    /// It writes those of these elements that exist afterwards.
    Write(Names<'a>),
    /// It writes those of these elements that no longer have the value beside them.
    WriteChanged(Vec<(Option<Vec<u8>>, Name<'a>)>),
    /// It writes the members of the pairs in its reply.
    WriteReplied,
    /// It removes those of these elements that are gone afterwards.
    Remove(Names<'a>),
    /// The same for the strings in its reply.
    RemoveReplied,
    /// It removes these fields, whose deadlines have passed.
    ExpireFields(Names<'a>),
    /// It writes these fields with their deadlines, or removes them.
    WriteFields {
        fields: Names<'a>,
        keeps_deadlines: bool,
    },
    /// It changes the deadlines of some of these fields, or removes them.
    SetFieldDeadlines(Names<'a>),
    List(ListEdit),
    Stream(StreamEdit<'a>),
    /// It changes a JSON document. The changes are known after the command.
    Document(Option<json::write::Changes>),
}

/// A key that existed before the command.
#[derive(Clone, Copy)]
pub(super) struct Before {
    kind: Option<Kind>,
    deadline: Option<UnixMillis>,
    /// See [`inherit::len`].
    len: usize,
}

impl Before {
    pub fn of(view: &View<'_>) -> Self {
        Before { kind: visible::kind(view), deadline: view.expire(), len: inherit::len(view) }
    }
}

impl Edit<'_> {
    pub fn needs_reply(&self) -> bool {
        matches!(
            self,
            Edit::WriteReplied
                | Edit::RemoveReplied
                | Edit::List(ListEdit::Rotate(..))
                | Edit::Stream(StreamEdit::AcknowledgeReplied(_))
        )
    }

    pub fn existing(&self, view: &View<'_>) -> Existed {
        match self {
            Edit::Write(names)
            | Edit::Remove(names)
            | Edit::WriteFields { fields: names, .. }
            | Edit::SetFieldDeadlines(names)
                if inherit::len(view) > 0 =>
            {
                let mut existed = Existed::new();
                names.iter().for_each(|name| existed.push(visible::contains(view, name)));
                existed
            }
            _ => Existed::new(),
        }
    }

    /// Records the edit on the [short path](crate::plain), if it is an ordinary write.
    #[inline]
    pub fn record_plain(
        &self,
        site: &Site,
        ctx: &mut Context<'_, '_>,
        key: Key<'_>,
        (before, existed): (Option<Before>, &[bool]),
        notes: &mut Notes,
    ) -> bool {
        let element = match self {
            Edit::Delete => {
                let kind = before.and_then(|before| before.kind).filter(|_| ctx.space.stored(&key).is_none());
                return kind.is_some_and(|kind| plain::record_delete(site, ctx, key, kind, notes));
            }
            Edit::Replace => None,
            Edit::Write(names) if names.len() == 1 => Some(&names[0]),
            _ => return false,
        };
        let Some(after) = ctx.space.stored(&key).as_ref().map(Before::of) else { return false };
        let Some(kind) = after.kind.filter(|_| before.is_none_or(|it| it.kind == after.kind)) else { return false };
        match (element, before) {
            (None, _) if kind == Kind::String => {
                let place = Place { key, kind, name: ROOT, exists: before.is_some() };
                plain::record(site, ctx, &place, after.deadline.map(|at| at.0), notes)
            }
            (Some(element), Some(before)) if inherit::is_kind(kind) && before.deadline == after.deadline => {
                let mut name = SmallVec::<u8, 64>::inline([kind as u8]);
                name.extend_from_slice_copy(element);
                let place = Place { key, kind, name: &name, exists: matches!(existed, [true]) };
                (place.exists || after.len > before.len) && plain::record(site, ctx, &place, None, notes)
            }
            _ => false,
        }
    }

    /// Records the edit. The command has run without an error.
    pub fn record(
        self,
        editor: &mut Editor<'_>,
        ctx: &mut Context<'_, '_>,
        before: Option<Before>,
        existed: &[bool],
        reply: &Value,
    ) {
        let after = ctx.space.stored(&editor.key).as_ref().map(Before::of);
        let Some(Before { kind, .. }) = before.or(after) else { return self.record_on_absent_key(editor, ctx.space) };
        let is_described = before.is_none() || kind.is_some_and(|kind| shadow::describes(&editor.root().state, kind));
        let removes_elements =
            matches!(self, Edit::Remove(_) | Edit::RemoveReplied | Edit::ExpireFields(_) | Edit::List(_));
        let is_whole = matches!(self, Edit::Replace) || after.is_none() && !removes_elements;
        let Some(kind) = kind.filter(|_| is_described && !is_whole) else {
            if !is_described || editor.root().state.head.kind().is_some_and(|kind| kind != Kind::String) {
                editor.cancel_elements(ctx.space);
            }
            return editor.write_key(ctx.space);
        };
        let (dot, deadline) = (editor.dot, after.and_then(|after| after.deadline).map(|at| at.0));
        match (before, after) {
            (_, None) => editor.cancel_root(),
            // A new head would cancel the TTL of that value, or the extension that protects it.
            (None, Some(_)) if deadline.is_none() && awaits_value(editor, ctx, kind) => {
                apply::set_deadline(ctx, &editor.key, editor.root().state.head.deadline());
            }
            (None, Some(_)) if deadline.is_none() && was_deleted(editor, ctx) => {
                editor.edit_root().head.create_again(dot, kind);
            }
            (None, Some(_)) if deadline.is_none() => {
                editor.edit_root().head.create_implicitly(dot, kind);
            }
            (None, Some(_)) => editor.edit_root().head.create(dot, kind, deadline),
            (Some(before), Some(after)) if before.deadline != after.deadline || matches!(self, Edit::SetDeadline) => {
                editor.edit_root().head.set_deadline(dot, deadline);
            }
            (Some(_), Some(_)) => {}
        }
        if before.is_none() {
            editor.drop_base();
            if inherit::is_kind(kind) && !matches!(self, Edit::Increment { .. }) && editor.create_base(ctx.space) {
                return;
            }
        }
        match self {
            Edit::Nothing | Edit::Delete | Edit::Replace | Edit::SetDeadline => {}
            Edit::WriteString => editor.edit_root().string.write(dot, Vec::new()),
            Edit::Increment { element, old } => increment(editor, ctx, kind, element, old),
            Edit::Write(names) => zip(&names, existed).for_each(|(it, had)| write(editor, ctx.space, kind, it, had)),
            Edit::WriteChanged(olds) => {
                for (old, name) in olds {
                    if ctx.space.stored(&editor.key).and_then(|view| visible::value(&view, kind, &name)) != old {
                        write(editor, ctx.space, kind, &name, old.is_some());
                    }
                }
            }
            Edit::WriteReplied => {
                let members = reply.as_array().unwrap_or_default().iter();
                let members = members.filter_map(|pair| pair.as_array()?.first()?.as_bytes());
                members.for_each(|member| write(editor, ctx.space, kind, member, true));
            }
            Edit::Remove(names) => zip(&names, existed).for_each(|(it, had)| remove(editor, ctx.space, kind, it, had)),
            Edit::RemoveReplied => {
                // A pop from several keys changes only one.
                let has_shrunk = before.map(|it| it.len) > after.map(|it| it.len);
                for_each_member(reply, kind, &mut |name| remove(editor, ctx.space, kind, name, has_shrunk));
            }
            Edit::ExpireFields(fields) => {
                zip(&fields, existed).for_each(|(it, had)| expire_field(editor, ctx.space, it, had));
            }
            Edit::WriteFields { fields, keeps_deadlines } => {
                zip(&fields, existed).for_each(|(it, had)| write_field(editor, ctx.space, it, had, keeps_deadlines));
            }
            Edit::SetFieldDeadlines(fields) => {
                zip(&fields, existed).for_each(|(it, had)| set_field_deadline(editor, ctx.space, it, had));
            }
            Edit::Document(changes) => changes.into_iter().for_each(|it| document::record(editor, ctx, it)),
            Edit::Stream(edit) => edit.record(editor, ctx, reply),
            // A pop from several keys ends at the first list, so a later key may be anything.
            Edit::List(_) if kind != Kind::List => {}
            Edit::List(edit) => edit.record(editor, ctx.space, before.is_some(), reply),
        }
    }

    /// The key may have expired entries.
    fn record_on_absent_key(self, editor: &mut Editor<'_>, space: &mut Space<'_>) {
        match (self, editor.root().state.head.kind()) {
            (Edit::Delete, Some(_)) => {
                editor.cancel_elements(space);
                editor.cancel_root();
            }
            (Edit::Remove(names), Some(kind)) => names.iter().for_each(|it| remove(editor, space, kind, it, false)),
            _ => {}
        }
    }
}

fn zip<'n>(names: &'n [Name<'_>], existed: &'n [bool]) -> impl Iterator<Item = (&'n [u8], bool)> {
    names.iter().map(|name| &**name).zip(existed.iter().copied().chain(std::iter::repeat(false)))
}

/// Whether the key was absent because its deadline has arrived before its value. The value has expired here and a peer
/// has extended it, or the changes of the site that wrote it are late.
fn awaits_value(editor: &Editor<'_>, ctx: &Context<'_, '_>, kind: Kind) -> bool {
    let Root { head, string, .. } = &editor.root().state;
    let is_extended = |cell: &Cell| cell.expired().is_some_and(|(mark, _)| head.extends(mark));
    head.is_live()
        && head.kind() == Some(kind)
        && head.deadline().is_none_or(|at| at > ctx.now().0)
        && (head.deadline_history().any(|dot| is_late(editor, dot))
            || is_extended(string)
            || shadow::cells(ctx.space, &editor.key).any(|(_, cell)| is_extended(&cell.state)))
}

/// Whether elements that precede this write to the head may still arrive, and no delete of their key is known.
fn is_late(editor: &Editor<'_>, dot: Dot) -> bool {
    let Root { head, cleared, .. } = &editor.root().state;
    // A string travels with its head.
    head.kind() != Some(Kind::String)
        && cleared.dots().all(|deleted| deleted.born < head.created())
        && editor.site.ledger.lock().awaits_entries_before(editor.key.bytes, dot)
}

/// Whether the key was absent because it was deleted or emptied. One that has only expired, or has yet to arrive, can
/// still be extended by a peer.
fn was_deleted(editor: &Editor<'_>, ctx: &Context<'_, '_>) -> bool {
    let Root { head, string, .. } = &editor.root().state;
    let has_expired_cell = || shadow::cells(ctx.space, &editor.key).any(|(_, cell)| cell.state.expired().is_some());
    let has_passed = head.deadline().is_some_and(|at| at <= ctx.now().0);
    let has_expired = string.expired().is_some() || has_passed && (head.is_live() || has_expired_cell());
    !has_expired && !head.0.live().any(|write| is_late(editor, write.dot))
}

fn exists(editor: &Editor<'_>, space: &Space<'_>, element: &[u8]) -> bool {
    space.stored(&editor.key).is_some_and(|view| visible::contains(&view, element))
}

fn write(editor: &mut Editor<'_>, space: &mut Space<'_>, kind: Kind, element: &[u8], existed: bool) {
    if exists(editor, space, element) {
        let name = kind.cell_name(element);
        editor.write_over(space, &name, editor.cell(space, &name, existed));
    }
}

fn remove(editor: &mut Editor<'_>, space: &mut Space<'_>, kind: Kind, element: &[u8], existed: bool) {
    if !matches!(kind, Kind::String | Kind::List | Kind::Stream) && !exists(editor, space, element) {
        let name = kind.cell_name(element);
        editor.cancel_cell(space, &name, editor.cell(space, &name, existed));
    }
}

fn write_field(editor: &mut Editor<'_>, space: &mut Space<'_>, field: &[u8], existed: bool, keeps_deadline: bool) {
    let name = Kind::Hash.cell_name(field);
    let cell = editor.cell(space, &name, existed);
    if exists(editor, space, field) {
        editor.write_field(space, &name, cell, keeps_deadline)
    } else {
        editor.cancel_cell(space, &name, cell)
    }
}

fn expire_field(editor: &mut Editor<'_>, space: &mut Space<'_>, field: &[u8], existed: bool) {
    let name = Kind::Hash.cell_name(field);
    let mut cell = editor.cell(space, &name, existed);
    editor.expire_field(&mut cell.state);
    editor.change_cell(space, &name, cell, Writer::NONE);
}

fn set_field_deadline(editor: &mut Editor<'_>, space: &mut Space<'_>, field: &[u8], existed: bool) {
    let (name, deadline) = (Kind::Hash.cell_name(field), visible::field_deadline(space, &editor.key, field));
    let mut cell = editor.cell(space, &name, existed);
    if !cell.state.is_live() || !exists(editor, space, field) {
        write_field(editor, space, field, existed, false);
    } else if cell.state.deadline() != deadline {
        cell.state.set_deadline(editor.dot, deadline);
        editor.change_cell(space, &name, cell, Writer::NONE);
    }
}

/// Visits the members in the reply of a pop. That of a sorted set has a score after each, and may begin with the key.
fn for_each_member(reply: &Value, kind: Kind, f: &mut dyn FnMut(&[u8])) {
    match reply {
        Value::Bulk(member) => f(member),
        Value::Array(items) | Value::Set(items) if kind != Kind::SortedSet => {
            items.iter().for_each(|item| for_each_member(item, kind, f));
        }
        Value::Array(items) if items.iter().all(|item| item.as_array().is_none()) => {
            items.rchunks_exact(2).for_each(|pair| for_each_member(&pair[0], kind, f));
        }
        Value::Array(items) => {
            items.iter().filter(|item| item.as_array().is_some()).for_each(|item| for_each_member(item, kind, f));
        }
        _ => {}
    }
}

fn increment(editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>, kind: Kind, element: &[u8], old: Option<Vec<u8>>) {
    let (key, dot) = (editor.key, editor.dot);
    let Some(new) = ctx.space.stored(&key).and_then(|view| visible::value(&view, kind, element)) else { return };
    let count = |ctx: &mut Context<'_, '_>, cell: &mut Cell, old: Option<Vec<u8>>| {
        let amount = Amount::between(kind, old.as_deref(), &new);
        if cell.is_plain() {
            cell.fill(old.unwrap_or_default());
        }
        amount.into_iter().for_each(|amount| cell.increment(dot, amount));
        match cell.shown(kind).filter(|_| amount.is_some()) {
            Some(sum) if *sum == new => {}
            // Every site must store the same digits.
            Some(sum) if is_close(kind, &sum, &new) => apply::put(ctx, &key, kind, &[(element, sum.into_owned())]),
            // An infinity, or a number that vanishes beside the other increments.
            _ => cell.write(dot, Vec::new()),
        }
    };
    if kind == Kind::String {
        return count(ctx, &mut editor.edit_root().string, old);
    }
    let name = kind.cell_name(element);
    let mut cell = editor.cell(ctx.space, &name, old.is_some());
    let deadline = cell.state.deadline();
    // The command has taken an expired field for absent.
    let has_expired = deadline.is_some_and(|at| at < ctx.space.moment());
    if has_expired {
        editor.expire_field(&mut cell.state);
    }
    count(ctx, &mut cell.state, old.filter(|_| !has_expired));
    // Storing a float again, in the key or in the cell, has dropped the deadline there.
    if deadline.is_some() && !has_expired {
        hash::set_deadlines(ctx, &key, &[(element, deadline)]);
        if cell.state.deadline() != deadline {
            cell.state.set_deadline(dot, deadline);
        }
    }
    editor.change_cell(ctx.space, &name, cell, Writer::NONE);
}

fn is_close(kind: Kind, sum: &[u8], result: &[u8]) -> bool {
    let number = |value| if kind == Kind::SortedSet { score_of(value) } else { number::parse_f64(value) };
    number(sum)
        .zip(number(result))
        .is_some_and(|(sum, result)| (sum - result).abs() <= ROUNDING * result.abs().max(1.0))
}
