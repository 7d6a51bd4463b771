//! Changes keys as a merge has decided. The journal gets ordinary commands, and subscribers the events of those.

use crate::crdt::{Cell, Kind, score_of};
use command::context::Context;
use command::effects::class;
use keyspace::{Expiry, Key, UnixMillis};
use structures::entry::Payload;
use structures::number;
use value::{Hash, Set, Value, Zset};

use super::{hash, list};
use crate::{field_expiry, stream, visible, whole};

const KIND_FITS: &str = "a key of another kind is deleted first";

/// The elements of one key that change.
#[derive(Default)]
pub(super) struct Difference<'d> {
    written: Vec<(&'d [u8], Vec<u8>)>,
    removed: Vec<&'d [u8]>,
    /// Of the fields that have or had one.
    deadlines: Vec<(&'d [u8], Option<i64>)>,
    stream: stream::merge::Difference<'d>,
}

impl<'d> Difference<'d> {
    pub fn add(&mut self, kind: Kind, element: &'d [u8], old: &Cell, new: &Cell) {
        if kind == Kind::Stream {
            return self.stream.add(element, old, new);
        }
        if new.has_attributes() {
            self.deadlines.push((element, new.deadline()));
        }
        let (old, new) = (old.shown(kind), new.shown(kind));
        match new {
            _ if new == old => {}
            Some(value) => self.written.push((element, value.into_owned())),
            None => self.removed.push(element),
        }
    }

    /// Writes come first, so that the key does not lose its deadline by being empty in between.
    pub fn apply(self, ctx: &mut Context<'_, '_>, key: &Key<'_>, kind: Kind) {
        let Difference { written, removed, deadlines, mut stream } = self;
        let (class, remove_event) = match kind {
            Kind::String | Kind::Whole => return,
            Kind::Hash => (class::HASH, "hdel"),
            Kind::Set => (class::SET, "srem"),
            Kind::SortedSet => (class::ZSET, "zrem"),
            Kind::List => return list::apply(ctx, key, written, removed),
            Kind::Stream => {
                if stream.remove(ctx, key) {
                    delete(ctx, key);
                }
                return stream.write(ctx, key);
            }
        };
        if !written.is_empty() {
            write(ctx, key, kind, &written);
        }
        if !removed.is_empty() {
            let is_due =
                |it: &&[u8]| visible::field_deadline(ctx.space, key, it).is_some_and(|at| ctx.now().is_past(at));
            let have_expired = !deadlines.is_empty() && removed.iter().all(is_due);
            let is_empty = remove(ctx, key, kind, &removed);
            journal(ctx, remove_event, key, removed.iter().copied());
            if have_expired {
                field_expiry::report(ctx, key, removed.len() as u64, removed.iter().copied());
            } else {
                ctx.changed(key, class, remove_event, removed.len() as u64);
                if kind == Kind::Hash {
                    ctx.name_fields(&removed);
                }
            }
            if is_empty {
                if !deadlines.is_empty() {
                    ctx.space.untimed(key);
                }
                drop_key(ctx, key);
            }
        }
        hash::set_deadlines(ctx, key, &deadlines);
    }
}

/// Journals a command about a key.
pub(crate) fn journal<'w>(
    ctx: &mut Context<'_, '_>,
    command: &'w str,
    key: &Key<'w>,
    rest: impl IntoIterator<Item = &'w [u8]>,
) {
    if ctx.effects.is_logged() {
        let words: smallvec::SmallVec<&[u8], 6> = [command.as_bytes(), key.bytes].into_iter().chain(rest).collect();
        ctx.effects.rewrite(ctx.space.db, &words);
    }
}

/// Journals commands that give a key the value and the deadline that it has now.
pub(crate) fn journal_value(ctx: &mut Context<'_, '_>, key: &Key<'_>) {
    journal(ctx, "del", key, []);
    let Some(view) = ctx.space.stored(key).filter(|_| ctx.effects.is_logged()) else { return };
    let (deadline, mut words) = (view.expire(), Vec::new());
    let command = match view.payload() {
        Payload::Value(Value::List(list)) => {
            list.iter_from(0, false).for_each(list.len(), |item| words.push(item.to_vec()));
            "rpush"
        }
        Payload::Value(Value::Hash(hash)) => {
            words.extend(hash.iter().flat_map(|it| [it.field.to_vec(), it.value.to_vec()]));
            "hset"
        }
        Payload::Value(Value::Set(set)) => {
            words.extend(set.iter().map(|member| member.to_vec()));
            "sadd"
        }
        Payload::Value(Value::Zset(zset)) => {
            words.extend(zset.iter().flat_map(|it| [number::double(it.1).as_bytes().to_vec(), it.0.to_vec()]));
            "zadd"
        }
        Payload::Value(value) if whole::is_value(value) => {
            words.extend([b"0".to_vec()].into_iter().chain(whole::encode(value)));
            "restore"
        }
        _ => {
            words.extend(view.string().map(|string| string.to_vec()));
            "set"
        }
    };
    journal(ctx, command, key, words.iter().map(Vec::as_slice));
    if let Some(at) = deadline {
        journal(ctx, "pexpireat", key, [number::int(at.0).as_bytes()]);
    }
}

/// Stores and journals a string, or elements of a hash, set or sorted set, and raises the event.
pub(crate) fn write(ctx: &mut Context<'_, '_>, key: &Key<'_>, kind: Kind, values: &[(&[u8], impl AsRef<[u8]>)]) {
    put(ctx, key, kind, values);
    let (class, event) = match kind {
        Kind::Hash => (class::HASH, "hset"),
        Kind::Set => (class::SET, "sadd"),
        Kind::SortedSet => (class::ZSET, "zadd"),
        _ => (class::STRING, "set"),
    };
    ctx.changed(key, class, event, values.len() as u64);
    if kind == Kind::Hash {
        ctx.name_fields(values.iter().map(|(field, _)| field));
    }
}

/// The same without an event.
pub(crate) fn put(ctx: &mut Context<'_, '_>, key: &Key<'_>, kind: Kind, values: &[(&[u8], impl AsRef<[u8]>)]) {
    let limits = &ctx.env.limits;
    match kind {
        Kind::String => {
            for (_, value) in values {
                ctx.space.set_string(key, value.as_ref(), Expiry::Keep);
                journal(ctx, "set", key, [value.as_ref(), b"keepttl"]);
            }
        }
        Kind::Hash => {
            let hash = ctx.space.edit_or_create::<Hash>(key).expect(KIND_FITS);
            let is_new = hash.is_empty();
            values.iter().for_each(|(field, value)| _ = hash.set(field, value.as_ref(), limits));
            if hash.has_own_names() {
                ctx.space.share_names(key, is_new);
            }
            journal(ctx, "hset", key, values.iter().flat_map(|(field, value)| [*field, value.as_ref()]));
        }
        Kind::Set => {
            let set = ctx.space.edit_or_create::<Set>(key).expect(KIND_FITS);
            set.prepare(values[0].0, values.len(), limits);
            values.iter().for_each(|(member, _)| _ = set.add(member, limits));
            journal(ctx, "sadd", key, values.iter().map(|(member, _)| *member));
        }
        Kind::SortedSet => {
            let zset = ctx.space.edit_or_create::<Zset>(key).expect(KIND_FITS);
            let scores = values.iter().map(|(member, value)| (*member, score_of(value.as_ref()).unwrap_or(0.0)));
            let scores = scores.inspect(|(member, score)| _ = zset.insert(member, *score, limits));
            let words: Vec<_> = scores.map(|(member, score)| (number::double(score), member)).collect();
            journal(ctx, "zadd", key, words.iter().flat_map(|(score, member)| [score.as_bytes(), member]));
        }
        Kind::List => unreachable!("list elements have positions"),
        Kind::Stream => unreachable!("a stream has its own difference"),
        Kind::Whole => unreachable!("a document has its own merge"),
    }
}

/// Returns whether the collection is empty now.
fn remove(ctx: &mut Context<'_, '_>, key: &Key<'_>, kind: Kind, elements: &[&[u8]]) -> bool {
    let remaining = match kind {
        Kind::Hash => ctx.space.edit::<Hash>(key).expect(KIND_FITS).map(|hash| {
            elements.iter().for_each(|field| _ = hash.remove(field));
            hash.len()
        }),
        Kind::Set => ctx.space.edit::<Set>(key).expect(KIND_FITS).map(|set| {
            elements.iter().for_each(|member| _ = set.remove(member));
            set.len()
        }),
        _ => ctx.space.edit::<Zset>(key).expect(KIND_FITS).map(|zset| {
            elements.iter().for_each(|member| _ = zset.remove(member));
            zset.len()
        }),
    };
    remaining == Some(0)
}

pub(super) fn set_string(ctx: &mut Context<'_, '_>, key: &Key<'_>, value: Vec<u8>, is_counter: bool) {
    put(ctx, key, Kind::String, &[(&b""[..], value)]);
    ctx.changed(key, class::STRING, if is_counter { "incrby" } else { "set" }, 1);
}

pub(crate) fn delete(ctx: &mut Context<'_, '_>, key: &Key<'_>) {
    let has_expired = ctx.space.is_expired(key);
    delete_as(ctx, key, has_expired);
}

/// The same for a caller that knows whether the deadline has passed.
pub(crate) fn delete_as(ctx: &mut Context<'_, '_>, key: &Key<'_>, has_expired: bool) {
    if drop_key_as(ctx, key, has_expired) {
        journal(ctx, "del", key, []);
    }
}

/// Removes a key without journaling that. If its deadline has passed, the peer has merely been the first to expire it.
pub(super) fn drop_key(ctx: &mut Context<'_, '_>, key: &Key<'_>) -> bool {
    let has_expired = ctx.space.is_expired(key);
    drop_key_as(ctx, key, has_expired)
}

fn drop_key_as(ctx: &mut Context<'_, '_>, key: &Key<'_>, has_expired: bool) -> bool {
    let existed = ctx.space.remove(key, ctx.deletion());
    if existed {
        let (class, event) = if has_expired { (class::EXPIRED, "expired") } else { (class::GENERIC, "del") };
        ctx.space.stats.expired += u64::from(has_expired);
        ctx.changed(key, class, event, 1);
    }
    existed
}

pub(crate) fn set_deadline(ctx: &mut Context<'_, '_>, key: &Key<'_>, deadline: Option<i64>) {
    let deadline = deadline.map(|at| UnixMillis(at.max(0)));
    if ctx.space.stored(key).is_none_or(|view| view.expire() == deadline) {
        return;
    }
    ctx.space.set_expire(key, deadline);
    match deadline {
        Some(at) => journal(ctx, "pexpireat", key, [number::int(at.0).as_bytes()]),
        None => journal(ctx, "persist", key, []),
    }
    ctx.changed(key, class::GENERIC, if deadline.is_some() { "expire" } else { "persist" }, 1);
}
