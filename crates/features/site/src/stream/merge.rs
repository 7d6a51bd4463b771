//! Changes a stream as a merge has decided. The shadow has the merged cells already.

use crate::crdt::stream::{self as cells, Element, Group};
use crate::crdt::{Cell, Dot, Kind};
use command::context::Context;
use command::effects::class;
use keyspace::Key;
use value::stream::{INSERTION, Keep, Trim, decode_pairs};
use value::{Stream, StreamId};

use super::{cell, edit, group, groups, journal_ids, prune_undelivered, stored};

/// What changes in one stream.
#[derive(Default)]
pub(crate) struct Difference<'d> {
    written: Vec<(StreamId, Vec<u8>)>,
    removed: Vec<StreamId>,
    /// Entries that groups must look at, with their acknowledgements and whether they are written.
    offered: Vec<(StreamId, Vec<Dot>, bool)>,
    /// Each as it was and as it is.
    groups: Vec<(&'d [u8], Option<Group>, Option<Group>)>,
    has_new_last_id: bool,
}

impl<'d> Difference<'d> {
    pub fn add(&mut self, element: &'d [u8], old: &Cell, new: &Cell) {
        match Element::parse(element).filter(|_| old != new) {
            Some(Element::Entry(id)) => match (old.shown(Kind::Stream), new.shown(Kind::Stream)) {
                (old, None) => self.removed.extend(old.map(|_| StreamId::from(id))),
                (old, Some(pairs)) => {
                    let is_written = old.as_ref() != Some(&pairs);
                    self.written.extend(is_written.then(|| (id.into(), pairs.into_owned())));
                    self.offered.push((id.into(), new.acks().collect(), is_written));
                }
            },
            Some(Element::Group(name)) => {
                let (old, new) = (Group::of(old), Group::of(new));
                self.groups.extend((old != new).then_some((name, old, new)));
            }
            Some(Element::LastId) => self.has_new_last_id = true,
            None => {}
        }
    }

    /// The first step: removes entries and groups. Returns whether the key must be deleted before the second.
    pub fn remove(&mut self, ctx: &mut Context<'_, '_>, key: &Key<'_>) -> bool {
        self.removed.sort_unstable();
        remove_entries(ctx, key, &self.removed);
        for (name, old, new) in &self.groups {
            if old.as_ref().zip(new.as_ref()).is_none_or(|(old, new)| new.is_recreated_since(old)) {
                group::destroy(ctx, key, name);
            }
        }
        let Some(stream) = stored(ctx.space, key).filter(|it| it.is_empty() && it.groups.is_empty()) else {
            return false;
        };
        // The last ID goes back if the stream was deleted and created again.
        let last_id = merged_last_id(ctx, key).max(self.written.last().map(|(id, _)| *id));
        last_id.is_none_or(|id| self.has_new_last_id && id < stream.log.last_id)
    }

    /// The second step: adds entries and groups, and applies acknowledgements.
    pub fn write(self, ctx: &mut Context<'_, '_>, key: &Key<'_>) {
        self.written.iter().for_each(|(id, pairs)| write_entry(ctx, key, *id, pairs));
        let last_id = self.has_new_last_id.then(|| merged_last_id(ctx, key)).flatten();
        if stored(ctx.space, key).is_none() && (last_id.is_some() || self.groups.iter().any(|it| it.2.is_some())) {
            create_empty(ctx, key);
        }
        if self.has_new_last_id || !self.removed.is_empty() {
            follow_last_id(ctx, key);
        }
        for (name, old, new) in &self.groups {
            let Some(new) = new else { continue };
            if old.as_ref().is_none_or(|old| new.is_moved_since(old)) {
                group::place(ctx, key, name, new.start.into());
            }
            let entries = stored(ctx.space, key).map(|stream| stream.log.range(new.start.into(), StreamId::MAX));
            let state = |id: StreamId| (id, new.has_acknowledged(&cell(ctx.space, key, Element::Entry(id.into()))));
            let entries: Vec<_> = entries.into_iter().flatten().map(|entry| state(entry.id)).collect();
            group::follow(ctx, key, name, new.start.into(), entries);
        }
        for (name, merged) in if self.offered.is_empty() { Vec::new() } else { groups(ctx.space, key) } {
            let entries = self.offered.iter().filter_map(|(id, acks, is_written)| {
                let is_acknowledged = acks.iter().any(|ack| merged.owns(*ack));
                (is_acknowledged || *is_written).then_some((*id, is_acknowledged))
            });
            group::follow(ctx, key, &name, merged.start.into(), entries);
        }
        prune_undelivered(ctx, key, &self.removed);
    }
}

fn merged_last_id(ctx: &Context<'_, '_>, key: &Key<'_>) -> Option<StreamId> {
    cells::last_id(&cell(ctx.space, key, Element::LastId)).map(StreamId::from)
}

/// Those at the front are trimmed, which keeps the `lag` of groups known.
fn remove_entries(ctx: &mut Context<'_, '_>, key: &Key<'_>, ids: &[StreamId]) {
    if ids.is_empty() {
        return;
    }
    let Some(log) = edit(ctx.space, key).map(|stream| &mut stream.log) else { return };
    let in_front = log.iter().zip(ids).take_while(|(entry, id)| entry.id == **id && entry.id != StreamId::MAX).count();
    let (trimmed, deleted) = ids.split_at(in_front);
    let first = trimmed.last().and_then(|id| id.next());
    if let Some(first) = first {
        log.trim(&Trim { keep: Keep::From(first), approximate: false, limit: 0, before: StreamId::MAX });
    }
    for id in deleted {
        log.remove(*id);
        log.max_deleted = log.max_deleted.max(*id);
    }
    if let Some(first) = first {
        ctx.effects.rewrite(ctx.space.db, &[b"XTRIM", key.bytes, b"MINID", &first.text()]);
        ctx.changed(key, class::STREAM, "xtrim", trimmed.len() as u64);
    }
    if !deleted.is_empty() {
        journal_ids(ctx, &[b"XDEL", key.bytes], deleted, &[]);
        ctx.changed(key, class::STREAM, "xdel", deleted.len() as u64);
    }
}

fn write_entry(ctx: &mut Context<'_, '_>, key: &Key<'_>, id: StreamId, encoded: &[u8]) {
    let Some(pairs) = decode_pairs(encoded) else { return };
    let Ok(stream) = ctx.space.edit_or_create::<Stream>(key) else { return };
    let is_late = id <= stream.log.last_id;
    stream.insert(id, &pairs, &ctx.env.limits);
    if is_late {
        journal_ids(ctx, &[b"XACK", key.bytes, &[INSERTION, encoded].concat()], &[id], &[]);
    } else if ctx.effects.is_logged() {
        let texts: Vec<_> = pairs.iter().flat_map(|(field, value)| [field.text(), value.text()]).collect();
        journal_ids(ctx, &[b"XADD", key.bytes], &[id], &texts.iter().map(|text| &**text).collect::<Vec<_>>());
    }
    ctx.changed(key, class::STREAM, "xadd", 1);
}

fn create_empty(ctx: &mut Context<'_, '_>, key: &Key<'_>) {
    if ctx.space.edit_or_create::<Stream>(key).is_ok() {
        // No other command creates a stream whose last ID is 0-0.
        ctx.effects.rewrite(ctx.space.db, &[b"XGROUP", b"CREATE", key.bytes, b"", b"0", b"MKSTREAM"]);
        ctx.effects.rewrite(ctx.space.db, &[b"XGROUP", b"DESTROY", key.bytes, b""]);
        ctx.space.touch(key);
        ctx.changed_quietly(key, 1);
    }
}

/// The last ID can also go back: the cells of a stream that was deleted and created again may arrive in several merges.
fn follow_last_id(ctx: &mut Context<'_, '_>, key: &Key<'_>) {
    let Some((stream, merged)) = stored(ctx.space, key).zip(merged_last_id(ctx, key)) else { return };
    // A group may have read up to the present last ID.
    let floor =
        if stream.groups.is_empty() { stream.log.top_id().max(stream.log.max_deleted) } else { stream.log.last_id };
    let id = merged.max(floor);
    if id != stream.log.last_id
        && let Some(stream) = edit(ctx.space, key)
    {
        stream.log.last_id = id;
        ctx.effects.rewrite(ctx.space.db, &[b"XSETID", key.bytes, &id.text()]);
        ctx.changed_quietly(key, 1);
    }
}
