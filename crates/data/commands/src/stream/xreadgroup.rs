//! XREADGROUP: entries for one consumer of a group, each of which another consumer does not get.
//!
//! ```text
//!   id >     what nobody in the group has got: it becomes pending with this consumer, unless NOACK says otherwise
//!   any ID   what is pending with this consumer beyond it: its own history, and nothing new
//! ```
//!
//! With CLAIM a consumer gets first what has been pending for too long, with whomever: what was given back, then the oldest. Each entry
//! is answered with two more numbers, for how long it was pending and how often it had been delivered; both are 0 for new ones. Who
//! waits is served when something has been pending for that long, too.
//!
//! On an active-active site `>` begins with the entries that the group has passed without delivering them ([`UNDELIVERED`]).
//!
//! Deliveries are journalled one by one, and how far the group is behind them. Who waits notices that the group or the stream
//! is gone: the command is run again, and says so.

use command::context::{Context, Done};
use command::effects::class;
use keyspace::{Key, UnixMillis};
use resp::error::{self, Error};
use resp::reply::Reply;
use smallvec::SmallVec;
use value::stream::{Consumer, Entry, Group, Log, Parts, Pending, UNDELIVERED};
use value::{Stream, StreamId};

use super::xread::{Answer, Budget, Reading};
use super::{Delivery, answer_entry, answer_fields, answer_id, id, journal_progress, once_more};

/// Who waits for what is left pending looks at a group without anything pending after so many milliseconds at the earliest.
const LOOK_AGAIN: i64 = 100;

/// What a consumer wants of a stream.
#[derive(Clone, Copy)]
enum Wanted {
    New,
    /// Of its own.
    Beyond(StreamId),
}

pub(super) fn xreadgroup(ctx: &mut Context<'_, '_>) -> Done {
    let reading = Reading::parse(ctx, true)?;
    let Some((group, consumer)) = reading.group else { return Err(error::stream::NO_GROUP_OPTION.into()) };
    let mut wanted = SmallVec::<Wanted, 4>::new();
    for index in 0..reading.streams {
        let arg = ctx.args.at(reading.id_at(index));
        let key = ctx.key(reading.key_at(index));
        if ctx.space.read::<Stream>(&key)?.is_none_or(|stream| !stream.groups.contains_key(group)) {
            return Err(error::stream::no_group_in_xreadgroup(key.bytes, group).into());
        }
        wanted.push(match arg {
            b"$" => return Err(error::stream::DOLLAR_IN_XREADGROUP.into()),
            b"+" => return Err(error::stream::PLUS_IN_XREADGROUP.into()),
            b">" => Wanted::New,
            _ => Wanted::Beyond(id(arg, 0)?),
        });
    }
    ctx.effects.nothing();
    let (mut answer, mut budget, mut due) = (Answer::default(), reading.budget(), None);
    for (index, wanted) in wanted.into_iter().enumerate() {
        let key = ctx.key(reading.key_at(index));
        let is_new = greet(ctx, &key, group, consumer)?;
        // Valkey's order: with NOACK the consumer comes first.
        if is_new && reading.no_ack {
            journal_consumer(ctx, &key, group, consumer)?;
        }
        if !budget.is_spent() {
            let mark = answer.begin(ctx.reply, key.bytes, &mut budget);
            let mut reader = Reader { key, group, consumer, reading: &reading, budget: &mut budget };
            let is_served = match wanted {
                Wanted::New => reader.deliver(ctx, &mut due)?,
                Wanted::Beyond(id) => reader.repeat(ctx, id)?,
            };
            if !is_served {
                answer.take_back(ctx.reply, mark);
            }
        }
        if is_new && !reading.no_ack {
            let key = ctx.key(reading.key_at(index));
            journal_consumer(ctx, &key, group, consumer)?;
        }
    }
    if answer.end(ctx.reply) { Ok(()) } else { reading.wait(ctx, Vec::new(), due) }
}

/// Updates a consumer's seen time. Returns true if it had to be created, which needs [`journal_consumer`].
pub(super) fn greet(ctx: &mut Context<'_, '_>, key: &Key<'_>, group: &[u8], name: &[u8]) -> Result<bool, Error> {
    let now = ctx.now().0;
    let Some(found) = ctx.space.edit::<Stream>(key)?.and_then(|stream| stream.groups.get_mut(group)) else {
        return Ok(false);
    };
    if let Some(owner) = found.find(name) {
        found.consumer_mut(owner).seen = now;
        return Ok(false);
    }
    found.add_consumer(name, now);
    ctx.changed_quietly(key, 1);
    ctx.notify(key, class::STREAM, "xgroup-createconsumer");
    Ok(true)
}

/// Journals a new consumer, unless the `XCLAIM` of a delivery to it creates it on a replica.
pub(super) fn journal_consumer(ctx: &mut Context<'_, '_>, key: &Key<'_>, group: &[u8], name: &[u8]) -> Done {
    let found = ctx.space.edit::<Stream>(key)?.and_then(|stream| stream.groups.get(group));
    if found.is_some_and(|found| found.find(name).is_some_and(|owner| found.consumer(owner).pending() == 0)) {
        ctx.effects.rewrite(ctx.space.db, &[&b"XGROUP"[..], b"CREATECONSUMER", key.bytes, group, name]);
    }
    Ok(())
}

/// A consumer that reads one stream.
struct Reader<'r, 'a> {
    key: Key<'a>,
    group: &'a [u8],
    consumer: &'a [u8],
    reading: &'r Reading<'a>,
    budget: &'r mut Budget,
}

impl Reader<'_, '_> {
    /// Answers what has been pending for too long, if that is wanted, and entries that nobody in the group has got; false if there are
    /// none. The earliest time at which another one will have been pending for too long goes into `due`.
    fn deliver(&mut self, ctx: &mut Context<'_, '_>, due: &mut Option<UnixMillis>) -> Result<bool, Error> {
        let (now, reading) = (ctx.now().0, self.reading);
        let Some(stream) = ctx.space.edit::<Stream>(&self.key)? else { return Ok(false) };
        let Parts { log, groups, .. } = &mut **stream;
        let Some(group) = groups.get_mut(self.group) else { return Ok(false) };
        let Some(owner) = group.find(self.consumer) else { return Ok(false) };
        let holder = ctx.env.interceptor.as_ref().and_then(|_| group.find(UNDELIVERED)).filter(|it| *it != owner);
        if reading.claim.is_none() && holder.is_none() && log.top_id() <= group.last_id {
            return Ok(false);
        }
        let header = ctx.reply.deferred();
        let most = if reading.count == 0 { usize::MAX } else { usize::try_from(reading.count).unwrap_or(usize::MAX) };
        let (mut count, mut deliveries) = (0, Vec::new());
        let idle_since = reading.claim.map(|idle| now.saturating_sub(idle));
        let late = idle_since.map_or(Vec::new(), |since| overdue(log, group, since, most, &mut deliveries));
        for id in late {
            let (Some(pending), Some(entry)) = (group.pending(id).copied(), log.get(id)) else { continue };
            let told = (now.saturating_sub(pending.time), pending.count);
            if !self.budget.answer(ctx.reply, |reply| answer_claimed(reply, &entry, told)) {
                break;
            }
            let pending = Pending::new(id, now, once_more(pending.count), owner);
            group.assign(pending);
            group.consumer_mut(owner).active = now;
            deliveries.push(Delivery::of(group, pending));
            count += 1;
        }
        let (late, from) = (count, group.last_id.next().unwrap_or(StreamId::MAX));
        let passed = holder.into_iter().flat_map(|holder| group.consumer(holder).owned_from(StreamId::MIN));
        let passed: Vec<_> = passed.filter_map(|id| log.get(id)).take(most - count).collect();
        let mut acknowledged = Vec::new();
        for entry in passed.into_iter().chain(log.range(from, StreamId::MAX)).take(most - count) {
            let write = |reply: &mut Reply| match reading.claim {
                Some(_) => answer_claimed(reply, &entry, (0, 0)),
                None => answer_entry(reply, &entry),
            };
            if !self.budget.answer(ctx.reply, write) {
                break;
            }
            if entry.id >= from {
                group.advance(log, entry.id);
            } else if reading.no_ack {
                group.forget(entry.id);
                acknowledged.push(entry.id);
            }
            if !reading.no_ack {
                let pending = Pending::new(entry.id, now, 1, owner);
                group.assign(pending);
                group.consumer_mut(owner).active = now;
                deliveries.push(Delivery::of(group, pending));
            }
            count += 1;
        }
        ctx.reply.set_array_len(header, count);
        if let Some(idle) = reading.claim {
            // What others get while this one waits may be left to it later, too.
            let next = match group.oldest() {
                Some(oldest) => oldest.saturating_add(idle).max(now + 1),
                None => now.saturating_add(idle.max(LOOK_AGAIN)),
            };
            *due = Some(due.map_or(UnixMillis(next), |due| due.min(UnixMillis(next))));
        }
        let (last_id, read) = (group.last_id, group.entries_read);
        ctx.changed_quietly(&self.key, u64::from(count > 0 || !deliveries.is_empty()));
        deliveries.iter().for_each(|delivery| delivery.journal(ctx, &self.key, self.group));
        for id in acknowledged {
            ctx.effects.rewrite(ctx.space.db, &[b"XACK", self.key.bytes, self.group, &id.text()]);
        }
        if count > late {
            journal_progress(ctx, &self.key, self.group, last_id, read);
        }
        Ok(count > 0)
    }

    /// Answers what is pending with the consumer, even if that is nothing. What was deleted meanwhile has no fields any more.
    fn repeat(&mut self, ctx: &mut Context<'_, '_>, after: StreamId) -> Result<bool, Error> {
        let now = ctx.now().0;
        let Some(stream) = ctx.space.edit::<Stream>(&self.key)? else { return Ok(false) };
        let Parts { log, groups, .. } = &mut **stream;
        let Some(group) = groups.get_mut(self.group) else { return Ok(false) };
        let header = ctx.reply.deferred();
        let (mut count, mut deliveries) = (0, Vec::new());
        for id in owned(group, self.consumer, after, self.reading.count) {
            let entry = log.get(id);
            let write = |reply: &mut Reply| match &entry {
                Some(entry) => answer_entry(reply, entry),
                None => {
                    reply.array(2);
                    answer_id(reply, id);
                    reply.null_array();
                }
            };
            if !self.budget.answer(ctx.reply, write) {
                break;
            }
            count += 1;
            if let Some(pending) = group.pending(id).copied().filter(|_| entry.is_some()) {
                let pending = Pending::new(id, now, once_more(pending.count), pending.owner);
                group.assign(pending);
                deliveries.push(Delivery::of(group, pending));
            }
        }
        ctx.reply.set_array_len(header, count);
        ctx.changed_quietly(&self.key, 1);
        deliveries.iter().for_each(|delivery| delivery.journal(ctx, &self.key, self.group));
        Ok(true)
    }
}

/// Up to `most` entries that were delivered at the time `since` or before, the oldest first. Deliveries of deleted entries that are met
/// on the way are pending no longer, and go into `dropped`.
fn overdue(log: &Log, group: &mut Group, since: i64, most: usize, dropped: &mut Vec<Delivery>) -> Vec<StreamId> {
    loop {
        // Each look goes further by all that has been dropped, so there are few of them.
        let ids = group.made_until(since, most.saturating_add(dropped.len()));
        let (mut there, deleted): (Vec<_>, Vec<_>) = ids.into_iter().partition(|id| log.get(*id).is_some());
        for id in &deleted {
            dropped.extend(group.pending(*id).map(|pending| Delivery::of(group, *pending)));
            group.forget(*id);
        }
        if deleted.is_empty() || there.len() >= most {
            there.truncate(most);
            return there;
        }
    }
}

/// An entry with how long it was pending and how often it was delivered before.
fn answer_claimed(reply: &mut Reply, entry: &Entry<'_>, (idle, times): (i64, u64)) {
    reply.array(4);
    answer_id(reply, entry.id);
    answer_fields(reply, entry);
    reply.integer(idle);
    reply.integer(times.cast_signed());
}

fn owned(group: &Group, consumer: &[u8], after: StreamId, count: u64) -> Vec<StreamId> {
    let (Some(owner), Some(from)) = (group.find(consumer), after.next()) else { return Vec::new() };
    let most = if count == 0 { usize::MAX } else { usize::try_from(count).unwrap_or(usize::MAX) };
    Consumer::owned_from(group.consumer(owner), from).take(most).collect()
}

#[cfg(test)]
mod tests {
    use crate::testing::Keyspace;

    #[test]
    fn consumers_and_delivery_counts_reach_a_replica() {
        let (mut primary, mut replica) = (Keyspace::new(), Keyspace::new());
        for line in [
            "XADD s 1-1 f v",
            "XGROUP CREATE s g 0",
            "XREADGROUP GROUP g ann STREAMS s >",
            "XREADGROUP GROUP g ann STREAMS s 0",
            "XREADGROUP GROUP g bob STREAMS s >",
            "XREADGROUP GROUP g cy STREAMS s 0",
            "XAUTOCLAIM s g dan 99999 0",
            "XCLAIM s g eve 99999 1-1",
        ] {
            primary.run(line);
            primary.effects().iter().for_each(|effect| _ = replica.run(effect));
            for question in ["XPENDING s g - + 10", "XINFO GROUPS s"] {
                assert_eq!(replica.run(question), primary.run(question), "{line}");
            }
        }
    }
}
