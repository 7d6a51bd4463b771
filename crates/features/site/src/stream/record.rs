//! Records what a client's command has done to a stream.
//!
//! An edit only names candidates. The stream says which of them were deleted or acknowledged, so naming too many is harmless.

use crate::crdt::codec::Codec;
use crate::crdt::stream::{self as cells, Element, Group};
use crate::crdt::{Cell, Dot, Writer};
use command::context::Context;
use keyspace::Space;
use resp::args::Args;
use resp::value::Value;
use value::stream::Log;
use value::{Stream, StreamId};

use super::{cell, group, groups, prune_undelivered, stored};
use crate::editor::Editor;
use crate::shadow;

/// What a command may do to a stream.
pub(crate) enum StreamEdit<'a> {
    /// It changes only what stays at this site.
    Local,
    /// It adds an entry after this ID, or trims these entries, or both.
    AddOrTrim(StreamId, Option<Box<Log>>),
    /// It deletes entries.
    Delete(Vec<StreamId>),
    /// It acknowledges entries for a group, and perhaps deletes them.
    Acknowledge(&'a [u8], Vec<StreamId>),
    /// It acknowledges the entries in its reply for a group.
    AcknowledgeReplied(&'a [u8]),
    /// It creates, moves or destroys a group.
    Group(&'a [u8]),
    SetLastId,
}

impl<'a> StreamEdit<'a> {
    /// `XADD` or `XTRIM`. A clone of a log shares its blocks.
    pub fn add_or_trim(args: Args<'a>, stream: Option<&Stream>) -> Self {
        let has_options = args.at(2).first().is_some_and(u8::is_ascii_alphabetic);
        let before = stream.filter(|_| has_options).map(|stream| Box::new(stream.log.clone()));
        StreamEdit::AddOrTrim(stream.map_or(StreamId::MIN, |stream| stream.log.last_id), before)
    }

    /// `XREADGROUP`.
    pub fn read(args: Args<'a>) -> Self {
        let (mut words, mut group, mut is_noack) = (args.from(1).iter(), None, false);
        while let Some(word) = words.next().filter(|word| !word.eq_ignore_ascii_case(b"streams")) {
            is_noack |= word.eq_ignore_ascii_case(b"noack");
            if word.eq_ignore_ascii_case(b"group") {
                (group, _) = (words.next(), words.next());
            }
        }
        group.filter(|_| is_noack).map_or(StreamEdit::Local, StreamEdit::AcknowledgeReplied)
    }

    /// `XGROUP DELCONSUMER`, after which the consumer's entries are never delivered again.
    pub fn delete_consumer(args: Args<'a>, stream: Option<&Stream>) -> Self {
        let group = stream.and_then(|stream| stream.groups.get(args.at(3)));
        let consumer = group.and_then(|group| Some(group.consumer(group.find(args.at(4))?)));
        StreamEdit::Acknowledge(args.at(3), consumer.into_iter().flat_map(|it| it.owned_from(StreamId::MIN)).collect())
    }

    pub fn record(self, editor: &mut Editor<'_>, ctx: &mut Context<'_, '_>, reply: &Value) {
        let key = editor.key;
        let Some(stream) = stored(ctx.space, &key) else { return };
        let (last_id, mut deleted) = (stream.log.last_id, Vec::new());
        let is_gone = |id: &StreamId| stream.log.get(*id).is_none();
        match self {
            StreamEdit::Local => {}
            StreamEdit::AddOrTrim(after, before) => {
                let is_added = stream.log.top_id() > after;
                deleted = before.map_or(Vec::new(), |before| trimmed(&before, &stream.log, is_added));
                if is_added {
                    editor.write_element(ctx.space, &Element::Entry(last_id.into()).cell_name());
                }
                keep_last_id(editor, ctx.space);
            }
            StreamEdit::Delete(ids) => deleted.extend(ids.into_iter().filter(is_gone)),
            StreamEdit::Acknowledge(name, ids) => {
                deleted.extend(ids.iter().copied().filter(is_gone));
                acknowledge(editor, ctx.space, name, &ids);
            }
            StreamEdit::AcknowledgeReplied(name) => acknowledge(editor, ctx.space, name, &replied_ids(reply)),
            StreamEdit::Group(name) => {
                match stream.groups.get(name).map(|group| group.last_id) {
                    Some(start) => write_group(editor, ctx.space, name, start),
                    None => editor.cancel_element(ctx.space, &Element::Group(name).cell_name()),
                }
                group::drop_undelivered(ctx, &key, name);
                keep_last_id(editor, ctx.space);
            }
            StreamEdit::SetLastId => write_last_id(editor, ctx.space, last_id),
        }
        if !deleted.is_empty() {
            keep_last_id(editor, ctx.space);
        }
        deleted.iter().for_each(|id| editor.cancel_element(ctx.space, &Element::Entry((*id).into()).cell_name()));
        prune_undelivered(ctx, &key, &deleted);
    }
}

/// The arguments that are IDs.
pub(crate) fn ids(args: Args<'_>) -> Vec<StreamId> {
    args.iter().filter_map(|word| StreamId::parse(word, 0)).collect()
}

/// The IDs in a reply of `XREADGROUP`.
fn replied_ids(reply: &Value) -> Vec<StreamId> {
    let streams: Vec<&Value> = match reply {
        Value::Map(streams) => streams.iter().map(|(_, entries)| entries).collect(),
        _ => reply.as_array().unwrap_or_default().iter().filter_map(|pair| pair.as_array()?.get(1)).collect(),
    };
    let entries = streams.into_iter().filter_map(Value::as_array).flatten();
    entries.filter_map(|entry| StreamId::parse(entry.as_array()?.first()?.as_bytes()?, 0)).collect()
}

/// The entries that are no longer there. It reads up to the last of them.
fn trimmed(before: &Log, after: &Log, is_added: bool) -> Vec<StreamId> {
    let mut kept = after.iter().map(|entry| entry.id).peekable();
    let gone = before.iter().map(|entry| entry.id).filter(|id| kept.next_if_eq(id).is_none());
    gone.take((before.len() + usize::from(is_added)).saturating_sub(after.len())).collect()
}

/// Writes the cells that a whole new stream has beside its entries.
pub(crate) fn write_metadata(editor: &mut Editor<'_>, space: &mut Space<'_>) {
    let Some(stream) = stored(space, &editor.key).cloned() else { return };
    write_last_id(editor, space, stream.log.last_id);
    for (name, group) in &stream.groups {
        let before_pending = group.pending_ends().and_then(|(first, _)| first.prev());
        let start = before_pending.map_or(group.last_id, |id| id.min(group.last_id));
        editor.renew_dot();
        write_group(editor, space, name, start);
        let delivered: Vec<_> = stream.log.range(start, group.last_id).map(|entry| entry.id).collect();
        acknowledge(editor, space, name, &delivered);
    }
}

fn change(editor: &mut Editor<'_>, space: &mut Space<'_>, element: Element<'_>, edit: impl FnOnce(&mut Cell, Dot)) {
    let name = element.cell_name();
    let mut cell = shadow::read::<Cell>(space, &editor.key, &name);
    edit(&mut cell.state, editor.dot);
    editor.change_cell(space, &name, cell, Writer::NONE);
}

fn write_group(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], start: StreamId) {
    change(editor, space, Element::Group(name), |cell, dot| Group::write(cell, dot, start.into()));
}

fn write_last_id(editor: &mut Editor<'_>, space: &mut Space<'_>, id: StreamId) {
    change(editor, space, Element::LastId, |cell, dot| cell.write(dot, cells::Id::from(id).to_bytes()));
}

/// Writes the last ID if its cell is not live, or if neither that cell nor an entry has it.
fn keep_last_id(editor: &mut Editor<'_>, space: &mut Space<'_>) {
    let Some((last, top)) = stored(space, &editor.key).map(|it| (it.log.last_id, it.log.top_id())) else { return };
    if cells::last_id(&cell(space, &editor.key, Element::LastId)).is_none_or(|known| top.max(known.into()) < last) {
        write_last_id(editor, space, last);
    }
}

/// Adds an acknowledgement to those of the entries that the group is done with.
fn acknowledge(editor: &mut Editor<'_>, space: &mut Space<'_>, name: &[u8], ids: &[StreamId]) {
    let key = editor.key;
    let Some(merged) = Group::of(&cell(space, &key, Element::Group(name))) else { return };
    let Some((stream, group)) = stored(space, &key).and_then(|it| Some((it, it.groups.get(name)?))) else { return };
    let is_done = |id: &StreamId| *id <= group.last_id && group.pending(*id).is_none() && stream.log.get(*id).is_some();
    let (done, group_count): (Vec<_>, _) = (ids.iter().copied().filter(is_done).collect(), stream.groups.len());
    let mut all_groups = None;
    for id in done {
        let name = Element::Entry(id.into()).cell_name();
        let mut entry = shadow::read::<Cell>(space, &key, &name);
        if !entry.state.is_live() || merged.has_acknowledged(&entry.state) {
            continue;
        }
        merged.acknowledge(&mut entry.state);
        // Groups that come and go would add to a lasting entry without a bound.
        if entry.state.acks().count() > group_count {
            let all = all_groups.get_or_insert_with(|| groups(space, &key));
            entry.state.retain_acks(|ack| all.iter().any(|(_, group)| group.owns(ack)));
        }
        editor.change_cell(space, &name, entry, Writer::NONE);
    }
}
