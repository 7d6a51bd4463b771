//! Streams: entries that are added at the end and stay, and groups of consumers that share the work of reading them.
//!
//! | file | |
//! |---|---|
//! | `xadd`, `xtrim`, `xdel`, `xdelex`, `xsetid` | what changes entries |
//! | `xcfgset` | what is remembered of producers |
//! | `xrange`, `xread`, `xlen` | what reads them |
//! | `xgroup`, `xreadgroup`, `xack`, `xnack`, `xpending`, `xclaim`, `xautoclaim` | groups |
//! | `references` | what becomes of deliveries when entries go |
//! | `xinfo` | what there is |
//!
//! Whoever waits runs the whole command again when one of its streams has changed. What a group does is journalled by its
//! results: an XCLAIM for each delivery, and XGROUP SETID for how far it is, as the peers do it.

use command::binding::{Binding, keys};
use command::context::Context;
use keyspace::Key;
use resp::error::{self, Error};
use resp::reply::Reply;
use structures::number;
use value::stream::{Entry, Group, Pending};
use value::{Item, StreamId};

mod references;
mod xack;
mod xadd;
mod xautoclaim;
mod xcfgset;
mod xclaim;
mod xdel;
mod xdelex;
mod xgroup;
mod xinfo;
mod xlen;
mod xnack;
mod xpending;
mod xrange;
mod xread;
mod xreadgroup;
mod xsetid;
mod xtrim;

pub(crate) const TABLE: &[Binding] = &[
    keys("xack", xack::xack),
    keys("xackdel", xdelex::xackdel),
    keys("xadd", xadd::xadd),
    keys("xautoclaim", xautoclaim::xautoclaim),
    keys("xcfgset", xcfgset::xcfgset),
    keys("xclaim", xclaim::xclaim),
    keys("xdel", xdel::xdel),
    keys("xdelex", xdelex::xdelex),
    keys("xgroup|create", xgroup::create),
    keys("xgroup|createconsumer", xgroup::createconsumer),
    keys("xgroup|delconsumer", xgroup::delconsumer),
    keys("xgroup|destroy", xgroup::destroy),
    keys("xgroup|help", xgroup::help),
    keys("xgroup|setid", xgroup::setid),
    keys("xidmprecord", xcfgset::xidmprecord),
    keys("xinfo|consumers", xinfo::consumers),
    keys("xinfo|groups", xinfo::groups),
    keys("xinfo|help", xinfo::help),
    keys("xinfo|stream", xinfo::stream),
    keys("xlen", xlen::xlen),
    keys("xnack", xnack::xnack),
    keys("xpending", xpending::xpending),
    keys("xrange", xrange::xrange),
    keys("xread", xread::xread),
    keys("xreadgroup", xreadgroup::xreadgroup),
    keys("xrevrange", xrange::xrevrange),
    keys("xsetid", xsetid::xsetid),
    keys("xtrim", xtrim::xtrim),
];

// --- IDs as clients write them

/// An ID, in which a number that is left out counts as `missing`.
fn id(arg: &[u8], missing: u64) -> Result<StreamId, Error> {
    StreamId::parse(arg, missing).ok_or(error::stream::INVALID_ID)
}

/// An end of an interval: an ID, `-` or `+`.
fn end(arg: &[u8], missing: u64) -> Result<StreamId, Error> {
    match arg {
        b"-" => Ok(StreamId::MIN),
        b"+" => Ok(StreamId::MAX),
        _ => id(arg, missing),
    }
}

/// The first ID of an interval; `(` leaves the one that is named out.
fn start_of(arg: &[u8]) -> Result<StreamId, Error> {
    match arg {
        [b'(', rest @ ..] if !rest.is_empty() => id(rest, 0)?.next().ok_or(error::stream::INVALID_START),
        _ => end(arg, 0),
    }
}

/// The last ID of an interval.
fn end_of(arg: &[u8]) -> Result<StreamId, Error> {
    match arg {
        [b'(', rest @ ..] if !rest.is_empty() => id(rest, u64::MAX)?.prev().ok_or(error::stream::INVALID_END),
        _ => end(arg, u64::MAX),
    }
}

// --- replies

fn answer_id(reply: &mut Reply, id: StreamId) {
    reply.bulk(&id.text());
}

#[inline(always)]
fn answer_text(reply: &mut Reply, item: Item<'_>) {
    match item {
        Item::Bytes(bytes) => reply.bulk(bytes),
        Item::Int(n) => reply.bulk_int(n),
        Item::Packed(packed) => reply.bulk(packed.text_in(&mut Default::default())),
    }
}

/// An entry: its ID, and its fields and values in turn.
fn answer_entry(reply: &mut Reply, entry: &Entry<'_>) {
    reply.array(2);
    answer_id(reply, entry.id);
    answer_fields(reply, entry);
}

fn answer_fields(reply: &mut Reply, entry: &Entry<'_>) {
    reply.array(2 * entry.len);
    for (name, value) in entry.pairs() {
        answer_text(reply, name);
        answer_text(reply, value);
    }
}

/// Up to `most` entries, all with 0; answers how many.
fn answer_entries<'a>(reply: &mut Reply, entries: impl Iterator<Item = Entry<'a>>, most: u64) -> usize {
    let header = reply.deferred();
    let mut count = 0;
    for entry in entries {
        answer_entry(reply, &entry);
        count += 1;
        if count as u64 == most || reply.overflows() {
            break;
        }
    }
    reply.set_array_len(header, count);
    count
}

// --- deliveries

/// The count of deliveries of what nobody should try again.
const FATAL: u64 = i64::MAX.unsigned_abs();

/// The count of deliveries after one more.
fn once_more(count: u64) -> u64 {
    count.saturating_add(1).min(FATAL)
}

/// Whether XNACK has left a delivery to whoever wants it.
fn is_given_back(group: &Group, pending: &Pending) -> bool {
    pending.time == 0 && group.consumer(pending.owner).is_nobody()
}

/// Whether a delivery has been left alone for so many milliseconds, or was given back.
fn is_idle(group: &Group, pending: &Pending, least: i64, now: i64) -> bool {
    least == 0 || now.saturating_sub(pending.time) >= least || is_given_back(group, pending)
}

// --- what a group does, as it is journalled

/// The ID of a group's last delivery, and how many entries it has read.
fn journal_progress(ctx: &mut Context<'_, '_>, key: &Key<'_>, name: &[u8], last_id: StreamId, read: Option<u64>) {
    if !ctx.effects.is_logged() {
        return;
    }
    let read = read.map_or(number::int(-1), number::unsigned);
    let words = [&b"XGROUP"[..], b"SETID", key.bytes, name, &last_id.text(), b"ENTRIESREAD", &read];
    ctx.effects.rewrite(ctx.space.db, &words);
}

/// A delivery: what a replica needs to have it, and how far its group is.
struct Delivery {
    pending: Pending,
    consumer: Vec<u8>,
    last_id: StreamId,
}

impl Delivery {
    fn of(group: &Group, pending: Pending) -> Self {
        Self { pending, consumer: group.consumer(pending.owner).name().to_vec(), last_id: group.last_id }
    }

    fn journal(&self, ctx: &mut Context<'_, '_>, key: &Key<'_>, group: &[u8]) {
        let Pending { id, time, count, .. } = self.pending;
        if self.consumer.is_empty() && time == 0 {
            ctx.space.note_features(key, keyspace::RdbFeatures::GIVEN_BACK);
            if ctx.env.for_redis_8_8 {
                return xnack::journal(ctx, key, group, self.pending);
            }
        }
        let (id, last_id) = (id.text(), self.last_id.text());
        let (time, count) = (number::int(time), number::unsigned(count));
        let head = [&b"XCLAIM"[..], key.bytes, group, &self.consumer, b"0", &id];
        let tail = [&b"TIME"[..], &time, b"RETRYCOUNT", &count, b"FORCE", b"JUSTID", b"LASTID", &last_id];
        ctx.effects.rewrite(ctx.space.db, &[&head[..], &tail].concat());
    }
}
