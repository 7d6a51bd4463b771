//! Brings the shadow of one key up to date after a command.

use std::borrow::Cow;

use crate::crdt::{Amount, Cell, Kind, Writer, score_of};
use command::context::Context;
use keyspace::{Space, UnixMillis, View};
use resp::value::Value;
use smallvec::SmallVec;
use structures::number;

use super::list::ListEdit;
use crate::editor::Editor;
use crate::merge::{apply, hash};
use crate::stream::record::StreamEdit;
use crate::{document, shadow, visible};

/// How far the sum of a float counter may be from the command's result, relative to the result or to 1.
const ROUNDING: f64 = 1e-9;

/// A field or member.
type Name<'a> = Cow<'a, [u8]>;
pub(super) type Names<'a> = SmallVec<[Name<'a>; 2]>;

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
}

impl Before {
    pub fn of(view: &View<'_>) -> Self {
        Before { kind: visible::kind(view), deadline: view.expire() }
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

    /// Records the edit. The command has run without an error.
    pub fn record(self, editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>, before: Option<Before>, reply: &Value) {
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
            (None, Some(_)) if deadline.is_none() => {
                editor.edit_root().head.create_implicitly(dot, kind);
            }
            (None, Some(_)) => editor.edit_root().head.create(dot, kind, deadline),
            (Some(before), Some(after)) if before.deadline != after.deadline || matches!(self, Edit::SetDeadline) => {
                editor.edit_root().head.set_deadline(dot, deadline);
            }
            (Some(_), Some(_)) => {}
        }
        match self {
            Edit::Nothing | Edit::Delete | Edit::Replace | Edit::SetDeadline => {}
            Edit::WriteString => editor.edit_root().string.write(dot, Vec::new()),
            Edit::Increment { element, old } => increment(editor, ctx, kind, element, old),
            Edit::Write(names) => names.iter().for_each(|name| write(editor, ctx.space, kind, name)),
            Edit::WriteChanged(olds) => {
                for (old, name) in olds {
                    if ctx.space.stored(&editor.key).and_then(|view| visible::value(&view, kind, &name)) != old {
                        write(editor, ctx.space, kind, &name);
                    }
                }
            }
            Edit::WriteReplied => {
                let members = reply.as_array().unwrap_or_default().iter();
                let members = members.filter_map(|pair| pair.as_array()?.first()?.as_bytes());
                members.for_each(|member| write(editor, ctx.space, kind, member));
            }
            Edit::Remove(names) => names.iter().for_each(|name| remove(editor, ctx.space, kind, name)),
            Edit::RemoveReplied => for_each_string(reply, &mut |name| remove(editor, ctx.space, kind, name)),
            Edit::ExpireFields(fields) => fields.iter().for_each(|field| expire_field(editor, ctx.space, field)),
            Edit::WriteFields { fields, keeps_deadlines } => {
                fields.iter().for_each(|field| write_field(editor, ctx.space, field, keeps_deadlines));
            }
            Edit::SetFieldDeadlines(fields) => fields.iter().for_each(|it| set_field_deadline(editor, ctx.space, it)),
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
            (Edit::Remove(names), Some(kind)) => names.iter().for_each(|name| remove(editor, space, kind, name)),
            _ => {}
        }
    }
}

fn exists(editor: &Editor<'_>, space: &Space<'_>, element: &[u8]) -> bool {
    space.stored(&editor.key).is_some_and(|view| visible::contains(&view, element))
}

fn write(editor: &mut Editor<'_>, space: &mut Space<'_>, kind: Kind, element: &[u8]) {
    if exists(editor, space, element) {
        editor.write_element(space, &kind.cell_name(element));
    }
}

fn remove(editor: &mut Editor<'_>, space: &mut Space<'_>, kind: Kind, element: &[u8]) {
    if !matches!(kind, Kind::String | Kind::List | Kind::Stream) && !exists(editor, space, element) {
        editor.cancel_element(space, &kind.cell_name(element));
    }
}

fn write_field(editor: &mut Editor<'_>, space: &mut Space<'_>, field: &[u8], keeps_deadline: bool) {
    let name = Kind::Hash.cell_name(field);
    if exists(editor, space, field) {
        editor.write_field(space, &name, keeps_deadline)
    } else {
        editor.cancel_element(space, &name)
    }
}

fn expire_field(editor: &mut Editor<'_>, space: &mut Space<'_>, field: &[u8]) {
    let name = Kind::Hash.cell_name(field);
    let mut cell = shadow::read::<Cell>(space, &editor.key, &name);
    editor.expire_field(&mut cell.state);
    editor.change_cell(space, &name, cell, Writer::NONE);
}

fn set_field_deadline(editor: &mut Editor<'_>, space: &mut Space<'_>, field: &[u8]) {
    let (name, deadline) = (Kind::Hash.cell_name(field), visible::field_deadline(space, &editor.key, field));
    let mut cell = shadow::read::<Cell>(space, &editor.key, &name);
    if !cell.state.is_live() || !exists(editor, space, field) {
        write_field(editor, space, field, false);
    } else if cell.state.deadline() != deadline {
        cell.state.set_deadline(editor.dot, deadline);
        editor.change_cell(space, &name, cell, Writer::NONE);
    }
}

fn for_each_string(reply: &Value, f: &mut dyn FnMut(&[u8])) {
    match reply {
        Value::Bulk(string) => f(string),
        Value::Array(items) | Value::Set(items) => items.iter().for_each(|item| for_each_string(item, f)),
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
    let mut cell = shadow::read::<Cell>(ctx.space, &key, &name);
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
