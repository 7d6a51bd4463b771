//! Hashes: fields with values under one key.
//!
//! A hash is a listpack while it is small and a table when it is big; what a command answers does not depend on it, but
//! for the order of fields, which is that of their coming in the former and none in the latter.
//!
//! A field may have a time at which it ends. From then on no command sees it, whether it has been removed already or
//! not: reads go through `Hash::alive`, writes are told what they met. Only HLEN counts what is still there, as the
//! peers' does.

use command::binding::{Binding, keys};
use command::context::Context;
use keyspace::Key;
use resp::reply::Reply;
use value::{FieldView, Hash, Item};

mod fields;
mod hdel;
mod hexpire;
mod hget;
mod hgetall;
mod hgetdel;
mod hgetex;
mod himport;
mod hincrby;
mod hrandfield;
mod hscan;
mod hset;
mod hsetex;
mod httl;

pub(crate) const TABLE: &[Binding] = &[
    keys("hdel", hdel::hdel),
    keys("hexists", hget::hexists),
    keys("hexpire", hexpire::hexpire),
    keys("hexpireat", hexpire::hexpireat),
    keys("hexpiretime", httl::hexpiretime),
    keys("hget", hget::hget),
    keys("hgetall", hgetall::hgetall),
    keys("hgetdel", hgetdel::hgetdel),
    keys("hgetex", hgetex::hgetex),
    keys("himport|set", himport::set),
    keys("hincrby", hincrby::hincrby),
    keys("hincrbyfloat", hincrby::hincrbyfloat),
    keys("hkeys", hgetall::hkeys),
    keys("hlen", hget::hlen),
    keys("hmget", hget::hmget),
    keys("hmset", hset::hmset),
    keys("hpersist", hexpire::hpersist),
    keys("hpexpire", hexpire::hpexpire),
    keys("hpexpireat", hexpire::hpexpireat),
    keys("hpexpiretime", httl::hpexpiretime),
    keys("hpttl", httl::hpttl),
    keys("hrandfield", hrandfield::hrandfield),
    keys("hscan", hscan::hscan),
    keys("hset", hset::hset),
    keys("hsetex", hsetex::hsetex),
    keys("hsetnx", hset::hsetnx),
    keys("hstrlen", hget::hstrlen),
    keys("httl", httl::httl),
    keys("hvals", hgetall::hvals),
];

/// Answers a field's name or value.
#[inline]
fn answer(reply: &mut Reply, item: Item<'_>) {
    match item {
        Item::Bytes(bytes) => reply.bulk(bytes),
        Item::Int(n) => reply.bulk_int(n),
        Item::Packed(packed) => reply.bulk(packed.text_in(&mut Default::default())),
    }
}

/// Answers a value, or null where there is none.
fn answer_or_null(reply: &mut Reply, item: Option<Item<'_>>) {
    match item {
        Some(item) => answer(reply, item),
        None => reply.null(),
    }
}

/// What a field is before a change.
fn present<R>(
    ctx: &mut Context<'_, '_>,
    key: &Key<'_>,
    field: &[u8],
    f: impl FnOnce(FieldView<'_>) -> R,
) -> Result<Option<R>, resp::error::Error> {
    let moment = ctx.space.moment();
    let Some(view) = ctx.space.peek(key) else { return Ok(None) };
    Ok(view.collection::<Hash>()?.alive(moment).view(field).map(f))
}
