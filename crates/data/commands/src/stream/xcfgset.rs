//! XCFGSET, XIDMPRECORD: for how long, and how many, names of messages a stream remembers; and one such name.
//!
//! XADD with IDMP adds nothing when its producer has sent a message of the same name. XCFGSET says how much of that is remembered, and
//! forgets all of it when it says something new. XIDMPRECORD tells of an entry that is there already; Redis 8.8 sends it to replicas.
//!
//! What is journalled older servers do not take amiss: see [`Told`].

use command::context::{Context, Done};
use keyspace::{Key, RdbFeatures};
use resp::error;
use structures::number;
use value::stream::Told;
use value::{Stream, StreamId};

use super::id;
use crate::options::{integer, is};

pub(super) fn xcfgset(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args) = (ctx.key(1), ctx.args);
    let stream = ctx.space.edit::<Stream>(&key)?.ok_or(error::common::NO_SUCH_KEY)?;
    let (mut duration, mut most) = (None, None);
    let mut at = 2;
    while let Some(word) = args.get(at) {
        let arg = args.get(at + 1).ok_or(error::common::SYNTAX)?;
        let (limit, last, beyond) = match word {
            _ if is(word, "IDMP-DURATION") => (&mut duration, 86_400, error::stream::IDMP_DURATION),
            _ if is(word, "IDMP-MAXSIZE") => (&mut most, 10_000, error::stream::IDMP_MAXSIZE),
            _ => return Err(error::common::SYNTAX.into()),
        };
        if limit.is_some() {
            return Err(error::stream::said_twice(word).into());
        }
        *limit = Some(u32::try_from(integer(arg)?).ok().filter(|n| (1..=last).contains(n)).ok_or(beyond)?);
        at += 2;
    }
    if duration.is_none() && most.is_none() {
        return Err(error::stream::XCFGSET_NOTHING.into());
    }
    begin(stream, ctx.env.idmp_limits);
    let producers = stream.producers_mut();
    let (duration, most) = (duration.unwrap_or(producers.duration), most.unwrap_or(producers.most));
    producers.limit(duration, most);
    ctx.changed_quietly(&key, 1);
    journal_limits(ctx, &key, (duration, most));
    ctx.reply.ok();
    Ok(())
}

pub(super) fn xidmprecord(ctx: &mut Context<'_, '_>) -> Done {
    let (key, args, now) = (ctx.key(1), ctx.args, ctx.now().0);
    let (producer, name) = (args.at(2), args.at(3));
    let id = id(args.at(4), 0)?;
    if producer.is_empty() {
        return Err(error::stream::RECORD_NO_PRODUCER.into());
    }
    if name.is_empty() {
        return Err(error::stream::RECORD_NO_NAME.into());
    }
    let obey = ctx.env.obey;
    let stream = ctx.space.edit::<Stream>(&key)?.ok_or(error::common::NO_SUCH_KEY)?;
    match stream.producers.as_ref().and_then(|known| known.find(producer, name, now)) {
        // A primary may have trimmed the entry together with adding it.
        _ if !obey && stream.log.get(id).is_none() => return Err(error::stream::IDMP_NO_ENTRY.into()),
        Some(known) if known == id => {}
        Some(_) if !obey => return Err(error::stream::IDMP_TAKEN.into()),
        _ => {
            let has_new_limits = begin(stream, ctx.env.idmp_limits);
            note(stream, (producer, name), id, now);
            if has_new_limits {
                journal_limits(ctx, &key, ctx.env.idmp_limits);
            }
            ctx.changed_quietly(&key, 1);
            journal(ctx, &key, Told::Message(producer, name), id);
        }
    }
    ctx.reply.ok();
    Ok(())
}

/// Gives a stream that remembers nothing yet the limits of the configuration. True if they have to be journalled: its readers assume the
/// usual ones, whatever their own configuration says.
pub(super) fn begin(stream: &mut Stream, (duration, most): (u32, u32)) -> bool {
    if stream.producers.is_some() {
        return false;
    }
    let producers = stream.producers_mut();
    let are_usual = (duration, most) == (producers.duration, producers.most);
    producers.limit(duration, most);
    !are_usual
}

/// Journals for how many seconds, and how many, names are remembered.
pub(super) fn journal_limits(ctx: &mut Context<'_, '_>, key: &Key<'_>, (duration, most): (u32, u32)) {
    journal(ctx, key, Told::Limits, StreamId::new(duration.into(), most.into()));
}

/// Remembers under which name a producer has sent an entry.
pub(super) fn note(stream: &mut Stream, (producer, name): (&[u8], &[u8]), id: StreamId, now: i64) {
    let producers = stream.producers_mut();
    producers.note(producer, name, id, now);
    producers.added = producers.added.saturating_add(1);
}

/// Journals what is to be remembered.
pub(super) fn journal(ctx: &mut Context<'_, '_>, key: &Key<'_>, told: Told<'_>, id: StreamId) {
    ctx.space.note_features(key, RdbFeatures::PRODUCERS);
    let (db, key) = (ctx.space.db, key.bytes);
    match told {
        _ if !ctx.env.for_redis_8_8 => ctx.effects.rewrite(db, &[b"XACK", key, &told.text(), &id.text()]),
        Told::Message(producer, name) => ctx.effects.rewrite(db, &[b"XIDMPRECORD", key, producer, name, &id.text()]),
        Told::Limits => {
            let [duration, most] = [id.ms, id.seq].map(number::unsigned);
            ctx.effects.rewrite(db, &[b"XCFGSET", key, b"IDMP-DURATION", &duration, b"IDMP-MAXSIZE", &most]);
        }
    }
}

/// Takes in what was journalled so. True if it was that.
pub(super) fn heard(stream: &mut Stream, group: &[u8], id: StreamId, now: i64) -> bool {
    let number = |n: u64| u32::try_from(n).unwrap_or(u32::MAX);
    match Told::read(group) {
        Some(Told::Limits) => stream.producers_mut().limit(number(id.ms), number(id.seq)),
        Some(Told::Message(producer, name)) => note(stream, (producer, name), id, now),
        None => return false,
    }
    true
}

/// An entry that a producer has sent before under the same name, if that is known.
pub(super) fn duplicate(stream: &mut Stream, producer: &[u8], name: &[u8], now: i64) -> Option<StreamId> {
    let found = stream.producers.as_ref()?.find(producer, name, now)?;
    let known = stream.producers_mut();
    known.duplicates = known.duplicates.saturating_add(1);
    Some(found)
}
