//! Changes a list as a merge has decided.
//!
//! No command inserts or removes at an index. The journal therefore gets an `LSET` that marks the place with a unique value,
//! followed by `LINSERT` or `LREM` of that value.

use crate::crdt::Kind;
use command::context::Context;
use command::effects::class;
use keyspace::Key;
use structures::number;
use value::{Change, End, List};

use super::apply::{drop_key, journal};

/// An insertion with at most so many elements after it is journaled by popping and pushing those. `LINSERT` would search the
/// whole list.
const NEAR_END: usize = 32;

/// Writes and removes elements by their positions, which are ascending.
pub(super) fn apply(
    ctx: &mut Context<'_, '_>,
    key: &Key<'_>,
    mut written: Vec<(&[u8], Vec<u8>)>,
    mut removed: Vec<&[u8]>,
) {
    // Work from the ends inwards and from the inside outwards, so that pops and pushes stay pops and pushes.
    let ends = ctx.space.index(key).and_then(|index| index.iter().next().zip(index.iter().next_back()));
    if let Some((first, last)) = ends.map(|(first, last)| (first.0.text(), last.0.text())) {
        let in_front = written.partition_point(|(position, _)| **position < first[1..]);
        written[..in_front].reverse();
        if removed.last() == Some(&&last[1..]) {
            removed.reverse();
        }
    }
    written.iter().for_each(|(position, value)| write(ctx, key, position, value));
    removed.iter().for_each(|position| remove(ctx, key, position));
}

fn marker(ctx: &mut Context<'_, '_>) -> Vec<u8> {
    format!("site-merge-{:016x}{:016x}", ctx.random.draw(), ctx.random.draw()).into_bytes()
}

fn write(ctx: &mut Context<'_, '_>, key: &Key<'_>, position: &[u8], value: &[u8]) {
    let (name, limits) = (Kind::List.cell_name(position), &ctx.env.limits);
    let (change, at) = ctx.space.edit_index(key, |index| (index.insert(&name, 0.0, limits), index.rank(&name)));
    let (Ok(list), Some(at)) = (ctx.space.edit_or_create::<List>(key), at) else { return };
    let index = number::unsigned(at as u64);
    let event = if change != Change::Added {
        list.set(at, value, limits);
        journal(ctx, "lset", key, [index.as_bytes(), value]);
        "lset"
    } else if at == 0 || at >= list.len() {
        let (end, command) = if at >= list.len() { (End::Back, "rpush") } else { (End::Front, "lpush") };
        list.push(end, [value], limits);
        journal(ctx, command, key, [value]);
        command
    } else {
        let (after, mut moved) = (list.len() - at, Vec::new());
        list.iter_from(at, false).for_each(if after <= NEAR_END { after } else { 1 }, |item| moved.push(item.to_vec()));
        list.insert_at(at, value, limits);
        if after <= NEAR_END {
            journal(ctx, "rpop", key, [number::unsigned(after as u64).as_bytes()]);
            journal(ctx, "rpush", key, std::iter::once(value).chain(moved.iter().map(Vec::as_slice)));
        } else {
            let marker = marker(ctx);
            journal(ctx, "lset", key, [index.as_bytes(), &marker]);
            journal(ctx, "linsert", key, [&b"after"[..], &marker, &moved[0]]);
            journal(ctx, "lset", key, [index.as_bytes(), value]);
        }
        "linsert"
    };
    ctx.changed(key, class::LIST, event, 1);
}

fn remove(ctx: &mut Context<'_, '_>, key: &Key<'_>, position: &[u8]) {
    let (name, limits) = (Kind::List.cell_name(position), &ctx.env.limits);
    let at = ctx.space.edit_index(key, |index| index.rank(&name).inspect(|_| _ = index.remove(&name)));
    let (Ok(Some(list)), Some(at)) = (ctx.space.edit::<List>(key), at) else { return };
    list.remove_range(at, 1, limits);
    let remaining = list.len();
    let event = if at == 0 || at == remaining {
        let command = if at == 0 { "lpop" } else { "rpop" };
        journal(ctx, command, key, []);
        command
    } else {
        let marker = marker(ctx);
        journal(ctx, "lset", key, [number::unsigned(at as u64).as_bytes(), &marker]);
        journal(ctx, "lrem", key, [if at < remaining / 2 { &b"1"[..] } else { b"-1" }, &marker]);
        "lrem"
    };
    ctx.changed(key, class::LIST, event, 1);
    if remaining == 0 {
        drop_key(ctx, key);
    }
}
