//! XCLAIM: a consumer takes over what is pending with another one for too long.
//!
//! It is also how deliveries are journalled: with FORCE an entry becomes pending that was not, and TIME, RETRYCOUNT and LASTID
//! make replicas remember the same. With no name and the time 0 it tells of what a consumer has given back (XNACK).

use command::context::{Context, Done};
use resp::error::{self, Error};
use structures::number;
use value::stream::{Parts, Pending};
use value::{Stream, StreamId};

use super::xreadgroup::{greet, journal_consumer};
use super::{Delivery, answer_entry, answer_id, id, is_idle, journal_progress, once_more};
use crate::options::is;

/// The options behind the IDs.
struct Options {
    /// When the entries count as delivered.
    time: Option<i64>,
    count: Option<u64>,
    force: bool,
    just_id: bool,
    last_id: StreamId,
}

impl Options {
    fn parse(ctx: &Context<'_, '_>, mut at: usize) -> Result<Self, Error> {
        let (args, now) = (&ctx.args, ctx.now().0);
        let mut options = Options { time: None, count: None, force: false, just_id: false, last_id: StreamId::MIN };
        let number = |at: usize, error: Error| number::parse_i64(args.at(at)).ok_or(error);
        while let Some(word) = args.get(at) {
            let has_more = at + 1 < args.len();
            if is(word, "FORCE") {
                options.force = true;
            } else if is(word, "JUSTID") {
                options.just_id = true;
            } else if !has_more {
                return Err(error::stream::unknown_xclaim_option(word));
            } else {
                at += 1;
                if is(word, "IDLE") {
                    options.time = Some(now.wrapping_sub(number(at, error::stream::XCLAIM_IDLE)?));
                } else if is(word, "TIME") {
                    options.time = Some(number(at, error::stream::XCLAIM_TIME)?);
                } else if is(word, "RETRYCOUNT") {
                    options.count = u64::try_from(number(at, error::stream::XCLAIM_RETRYCOUNT)?).ok();
                } else if is(word, "LASTID") {
                    options.last_id = id(args.at(at), 0)?;
                } else {
                    return Err(error::stream::unknown_xclaim_option(word));
                }
            }
            at += 1;
        }
        // A time that has not come, or that nobody can have meant, is now.
        options.time = options.time.filter(|time| (0..=now).contains(time));
        Ok(options)
    }
}

impl Options {
    /// Whether it is nobody who claims.
    fn gives_back(&self, consumer: &[u8]) -> bool {
        consumer.is_empty() && self.time == Some(0)
    }
}

/// What became of an ID.
enum Claimed {
    /// Its entry is gone, and so is the delivery, which was as it is told here.
    Gone(Delivery),
    Taken(Delivery),
}

pub(super) fn xclaim(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args, now) = (ctx.key(1), ctx.args, ctx.now().0);
    let (group, consumer) = (args.at(2), args.at(3));
    if ctx.space.read::<Stream>(&key)?.is_none_or(|stream| !stream.groups.contains_key(group)) {
        return Err(error::stream::no_key_or_group(key.bytes, group).into());
    }
    let min_idle = number::parse_i64(args.at(4)).ok_or(error::stream::XCLAIM_MIN_IDLE)?.max(0);
    let ids: Vec<StreamId> = args.from(5).iter().map_while(|arg| id(arg, 0).ok()).collect();
    let options = Options::parse(ctx, 5 + ids.len())?;
    ctx.effects.nothing();
    let mut moved_on = None;
    if let Some(found) = ctx.space.edit::<Stream>(&key)?.and_then(|stream| stream.groups.get_mut(group))
        && options.last_id > found.last_id
    {
        found.last_id = options.last_id;
        moved_on = Some(found.entries_read);
    }
    let mut is_new = false;
    if options.gives_back(consumer) {
        if let Some(found) = ctx.space.edit::<Stream>(&key)?.and_then(|stream| stream.groups.get_mut(group)) {
            found.nobody();
        }
    } else {
        is_new = greet(ctx, &key, group, consumer)?;
    }
    let header = ctx.reply.deferred();
    let mut count = 0;
    for id in ids {
        let Some(claimed) = claim(ctx, &key, id, min_idle, now, &options)? else { continue };
        let delivery = match &claimed {
            Claimed::Gone(delivery) => delivery,
            Claimed::Taken(delivery) => {
                count += 1;
                delivery
            }
        };
        delivery.journal(ctx, &key, group);
        ctx.changed_quietly(&key, 1);
        moved_on = None;
    }
    if let Some(read) = moved_on {
        journal_progress(ctx, &key, group, options.last_id, read);
        ctx.changed_quietly(&key, 1);
    }
    ctx.reply.set_array_len(header, count);
    if is_new { journal_consumer(ctx, &key, group, consumer) } else { Ok(()) }
}

/// Takes one entry over, and answers it.
fn claim(
    ctx: &mut Context<'_, '_>,
    key: &keyspace::Key<'_>,
    id: StreamId,
    min_idle: i64,
    now: i64,
    options: &Options,
) -> Result<Option<Claimed>, Error> {
    let args = ctx.args;
    let Some(stream) = ctx.space.edit::<Stream>(key)? else { return Ok(None) };
    let Parts { log, groups, .. } = &mut **stream;
    let Some(group) = groups.get_mut(args.at(2)) else { return Ok(None) };
    let Some(owner) = group.find(args.at(3)) else { return Ok(None) };
    let former = group.pending(id).copied();
    let Some(entry) = log.get(id) else {
        let gone = former.map(|pending| Claimed::Gone(Delivery::of(group, pending)));
        group.forget(id);
        return Ok(gone);
    };
    let former = match former {
        Some(pending) if !is_idle(group, &pending, min_idle, now) => return Ok(None),
        None if !options.force => return Ok(None),
        // A delivery that is made here counts once, and once more if it is not JUSTID.
        former => former.unwrap_or(Pending::new(id, now, 1, owner)),
    };
    let count = options.count.unwrap_or(if options.just_id { former.count } else { once_more(former.count) });
    let pending = Pending::new(id, options.time.unwrap_or(now), count, owner);
    group.assign(pending);
    if !options.gives_back(args.at(3)) {
        group.consumer_mut(owner).active = now;
    }
    match options.just_id {
        true => answer_id(ctx.reply, id),
        false => answer_entry(ctx.reply, &entry),
    }
    Ok(Some(Claimed::Taken(Delivery::of(group, pending))))
}
