//! XPENDING: what a group has delivered and nobody has acknowledged: a summary, or one by one.

use command::context::{Context, Done};
use resp::error::{self, Error};
use value::stream::{Group, Pending};
use value::{Stream, StreamId};

use super::{answer_id, end_of, is_given_back, is_idle, start_of};
use crate::options::{integer, is};

/// Which deliveries are to be told one by one.
struct Wanted<'a> {
    idle: i64,
    from: StreamId,
    to: StreamId,
    count: u64,
    consumer: Option<&'a [u8]>,
}

impl<'a> Wanted<'a> {
    fn parse(ctx: &Context<'a, '_>) -> Result<Self, Error> {
        let args = ctx.args;
        let (mut at, mut idle) = (3, 0);
        if is(args.at(3), "IDLE") {
            idle = integer(args.at(4))?;
            if args.len() < 8 {
                return Err(error::common::SYNTAX);
            }
            at = 5;
        }
        let count = integer(args.at(at + 2))?.max(0).unsigned_abs();
        let (from, to) = (start_of(args.at(at))?, end_of(args.at(at + 1))?);
        Ok(Wanted { idle, from, to, count, consumer: args.get(at + 3) })
    }
}

pub(super) fn xpending(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args, now) = (ctx.key(1), ctx.args, ctx.now().0);
    let wanted = match args.len() {
        3 => None,
        6..=9 => Some(Wanted::parse(ctx)?),
        _ => return Err(error::common::SYNTAX.into()),
    };
    let name = args.at(2);
    let group = ctx.space.read::<Stream>(&key)?.and_then(|stream| stream.groups.get(name));
    let Some(group) = group else { return Err(error::stream::no_key_or_group(key.bytes, name).into()) };
    let reply = &mut *ctx.reply;
    let Some(wanted) = wanted else {
        summarise(reply, group);
        return Ok(());
    };
    let header = reply.deferred();
    let mut count = 0;
    let mut show = |pending: &Pending| {
        if is_idle(group, pending, wanted.idle, now) && count < wanted.count {
            count += 1;
            reply.array(4);
            answer_id(reply, pending.id);
            reply.bulk(group.consumer(pending.owner).name());
            reply.integer(if is_given_back(group, pending) { -1 } else { now.saturating_sub(pending.time).max(0) });
            reply.integer(pending.count.cast_signed());
        }
        count < wanted.count
    };
    match wanted.consumer {
        None => {
            group.pending_from(wanted.from).take_while(|pending| pending.id <= wanted.to).all(&mut show);
        }
        Some(name) => {
            if let Some(owner) = group.find(name) {
                let ids = group.consumer(owner).owned_from(wanted.from).take_while(|id| *id <= wanted.to);
                ids.filter_map(|id| group.pending(id)).all(&mut show);
            }
        }
    }
    reply.set_array_len(header, count as usize);
    Ok(())
}

/// How many, from where to where, and with whom.
fn summarise(reply: &mut resp::reply::Reply, group: &Group) {
    reply.array(4);
    reply.length(group.pending_count());
    let Some((first, last)) = group.pending_ends() else {
        reply.null();
        reply.null();
        return reply.null_array();
    };
    answer_id(reply, first);
    answer_id(reply, last);
    let header = reply.deferred();
    let mut count = 0;
    for consumer in group.members().filter(|consumer| consumer.pending() > 0) {
        count += 1;
        reply.array(2);
        reply.bulk(consumer.name());
        reply.bulk_int(consumer.pending() as i64);
    }
    reply.set_array_len(header, count);
}
