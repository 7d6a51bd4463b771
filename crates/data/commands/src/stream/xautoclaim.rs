//! XAUTOCLAIM: as XCLAIM, for whatever has been pending for too long, a few at a time.
//!
//! It answers from where to go on, what was taken over, and the IDs whose entries are gone: those are pending no longer.

use command::context::{Context, Done};
use resp::error;
use structures::number;
use value::stream::{Parts, Pending};
use value::{Stream, StreamId};

use super::xreadgroup::{greet, journal_consumer};
use super::{Delivery, answer_entry, answer_id, is_idle, once_more, start_of};
use crate::options::is;

/// Deliveries that are looked at for each that may be answered.
const LOOKS: u64 = 10;
/// The greatest COUNT of the peers.
const MOST: i64 = i64::MAX / 16;

pub(super) fn xautoclaim(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args, now) = (ctx.key(1), ctx.args, ctx.now().0);
    let min_idle = number::parse_i64(args.at(4)).ok_or(error::stream::XAUTOCLAIM_MIN_IDLE)?.max(0);
    let mut from = Some(start_of(args.at(5))?);
    let (mut count, mut just_id) = (100, false);
    let mut at = 6;
    while let Some(word) = args.get(at) {
        match args.get(at + 1) {
            Some(most) if is(word, "COUNT") => {
                let most = number::parse_i64(most).filter(|most| (1..=MOST).contains(most));
                count = most.ok_or(error::stream::XAUTOCLAIM_COUNT)?.unsigned_abs();
                at += 1;
            }
            _ if is(word, "JUSTID") => just_id = true,
            _ => return Err(error::common::SYNTAX.into()),
        }
        at += 1;
    }
    let (name, consumer) = (args.at(2), args.at(3));
    if ctx.space.read::<Stream>(&key)?.is_none_or(|stream| !stream.groups.contains_key(name)) {
        return Err(error::stream::no_key_or_group(key.bytes, name).into());
    }
    ctx.effects.nothing();
    let is_new = greet(ctx, &key, name, consumer)?;
    let Some(stream) = ctx.space.edit::<Stream>(&key)? else { return Ok(()) };
    let Parts { log, groups, .. } = &mut **stream;
    let Some(group) = groups.get_mut(name) else { return Ok(()) };
    let Some(owner) = group.find(consumer) else { return Ok(()) };

    let mut looks = count.saturating_mul(LOOKS);
    let (mut taken, mut gone, mut deliveries) = (Vec::new(), Vec::new(), Vec::new());
    while looks > 0
        && count > 0
        && let Some(pending) = from.and_then(|from| group.pending_from(from).next()).copied()
    {
        let id = pending.id;
        looks -= 1;
        from = id.next();
        let Some(entry) = log.get(id) else {
            deliveries.push(Delivery::of(group, pending));
            group.forget(id);
            gone.push(id);
            count -= 1;
            continue;
        };
        if !is_idle(group, &pending, min_idle, now) {
            continue;
        }
        let times = if just_id { pending.count } else { once_more(pending.count) };
        let pending = Pending::new(id, now, times, owner);
        group.assign(pending);
        group.consumer_mut(owner).active = now;
        deliveries.push(Delivery::of(group, pending));
        taken.push(entry);
        count -= 1;
    }
    let next = from.and_then(|from| group.pending_from(from).next()).map_or(StreamId::MIN, |pending| pending.id);

    ctx.reply.array(3);
    answer_id(ctx.reply, next);
    ctx.reply.array(taken.len());
    for entry in &taken {
        match just_id {
            true => answer_id(ctx.reply, entry.id),
            false => answer_entry(ctx.reply, entry),
        }
    }
    ctx.reply.array(gone.len());
    gone.into_iter().for_each(|id| answer_id(ctx.reply, id));
    ctx.changed_quietly(&key, deliveries.len() as u64);
    deliveries.iter().for_each(|delivery| delivery.journal(ctx, &key, name));
    if is_new { journal_consumer(ctx, &key, name, consumer) } else { Ok(()) }
}
