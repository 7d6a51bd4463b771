//! Makes the local state of a consumer group follow what other sites have done. The journal gets ordinary commands.

use command::context::Context;
use command::effects::class;
use keyspace::Key;
use structures::number;
use value::StreamId;
use value::stream::{Group, Parts, Pending, UNDELIVERED};

use super::{edit, journal_ids};

pub(super) fn destroy(ctx: &mut Context<'_, '_>, key: &Key<'_>, name: &[u8]) {
    if edit(ctx.space, key).is_some_and(|stream| stream.groups.remove(name)) {
        ctx.effects.rewrite(ctx.space.db, &[b"XGROUP", b"DESTROY", key.bytes, name]);
        changed(ctx, key, "xgroup-destroy");
    }
}

/// Creates a group, or moves it as `XGROUP SETID` does.
pub(super) fn place(ctx: &mut Context<'_, '_>, key: &Key<'_>, name: &[u8], start: StreamId) {
    drop_undelivered(ctx, key, name);
    let Some(stream) = edit(ctx.space, key) else { return };
    let (verb, event) = if let Some(group) = stream.groups.get_mut(name) {
        (group.last_id, group.entries_read) = (start, None);
        ("SETID", "xgroup-setid")
    } else {
        stream.groups.insert(name.into(), Group::new(start, None));
        ("CREATE", "xgroup-create")
    };
    ctx.effects.rewrite(ctx.space.db, &[b"XGROUP", verb.as_bytes(), key.bytes, name, &start.text()]);
    changed(ctx, key, event);
}

/// After a move, the new position alone says what is to be delivered.
pub(super) fn drop_undelivered(ctx: &mut Context<'_, '_>, key: &Key<'_>, name: &[u8]) {
    if edit(ctx.space, key).and_then(|stream| stream.groups.get_mut(name)?.remove_consumer(UNDELIVERED)).is_some() {
        ctx.effects.rewrite(ctx.space.db, &[b"XGROUP", b"DELCONSUMER", key.bytes, name, UNDELIVERED]);
    }
}

fn changed(ctx: &mut Context<'_, '_>, key: &Key<'_>, event: &'static str) {
    ctx.changed_quietly(key, 1);
    ctx.notify(key, class::STREAM, event);
    ctx.awaken(key);
}

/// Tells a group of entries in ascending order, each with whether it is acknowledged. The group moves on to the last
/// acknowledged one. Other entries that it has passed are left for [`UNDELIVERED`].
pub(super) fn follow(
    ctx: &mut Context<'_, '_>,
    key: &Key<'_>,
    name: &[u8],
    start: StreamId,
    entries: impl IntoIterator<Item = (StreamId, bool)>,
) {
    let now = ctx.now().0;
    let Some(Parts { log, groups, .. }) = edit(ctx.space, key).map(|stream| &mut **stream) else { return };
    let Some(group) = groups.get_mut(name) else { return };
    let (before, mut acknowledged, mut passed) = (group.last_id, Vec::new(), Vec::new());
    if group.last_id < start {
        (group.last_id, group.entries_read) = (start, None);
    }
    for (id, is_acknowledged) in entries {
        if !is_acknowledged {
            passed.extend((start < id && id <= group.last_id).then_some(id));
            continue;
        }
        acknowledged.extend(group.forget(id).then_some(id));
        for entry in group.last_id.next().into_iter().flat_map(|from| log.range(from, id)) {
            group.advance(log, entry.id);
            passed.extend((entry.id != id).then_some(entry.id));
        }
    }
    passed.retain(|id| group.pending(*id).is_none());
    for id in &passed {
        let owner = group.find(UNDELIVERED).unwrap_or_else(|| group.add_consumer(UNDELIVERED, now));
        group.assign(Pending::new(*id, now, 0, owner));
    }
    let (last_id, read) = (group.last_id, group.entries_read.map_or(-1, |read| read.cast_signed().max(-1)));
    journal_ids(ctx, &[b"XACK", key.bytes, name], &acknowledged, &[]);
    let options: [&[u8]; 6] = [b"TIME", &number::int(now), b"RETRYCOUNT", b"0", b"FORCE", b"JUSTID"];
    journal_ids(ctx, &[b"XCLAIM", key.bytes, name, UNDELIVERED, b"0"], &passed, &options);
    if last_id != before {
        let (id, read) = (last_id.text(), number::int(read));
        ctx.effects.rewrite(ctx.space.db, &[b"XGROUP", b"SETID", key.bytes, name, &id, b"ENTRIESREAD", &read]);
    }
    ctx.changed_quietly(key, (acknowledged.len() + passed.len()) as u64 + u64::from(last_id != before));
    if !passed.is_empty() {
        ctx.awaken(key);
    }
}
