//! XINFO: what a stream, its groups and their consumers are like.

use command::context::{Context, Done};
use resp::error::{self, Error};
use resp::reply::Reply;
use value::stream::{Consumer, Group};
use value::{Stream, StreamId};

use super::{answer_entries, answer_entry, answer_id};
use crate::options::{integer, is};

/// Entries and deliveries that FULL tells, unless COUNT says otherwise.
const SHOWN: u64 = 10;

fn existing<'s>(ctx: &'s mut Context<'_, '_>) -> Result<(&'s Stream, &'s mut Reply), Error> {
    let key = ctx.key(2);
    let stream = ctx.space.read::<Stream>(&key)?.ok_or(error::common::NO_SUCH_KEY)?;
    Ok((stream, ctx.reply))
}

pub(super) fn stream(ctx: &mut Context<'_, '_>) -> Done {
    let args = ctx.args;
    let wrong = || error::common::subcommand_syntax(args.at(0), args.at(1));
    let (stream, reply) = existing(ctx)?;
    let full = match args.len() {
        3 => None,
        4 | 6 if !is(args.at(3), "FULL") => return Err(wrong().into()),
        4 => Some(SHOWN),
        6 if !is(args.at(4), "COUNT") => return Err(wrong().into()),
        6 => Some(u64::try_from(integer(args.at(5))?).unwrap_or(SHOWN)),
        _ => return Err(wrong().into()),
    };
    let log = &stream.log;
    let own = if stream.producers.is_some() { 6 } else { 0 };
    reply.map(own + if full.is_some() { 9 } else { 10 });
    reply.bulk(b"length");
    reply.length(log.len());
    for (name, count) in [("radix-tree-keys", log.blocks()), ("radix-tree-nodes", log.index_nodes())] {
        reply.bulk(name.as_bytes());
        reply.length(count);
    }
    let ids = [("last-generated-id", log.last_id), ("max-deleted-entry-id", log.max_deleted)];
    for (name, id) in ids {
        reply.bulk(name.as_bytes());
        answer_id(reply, id);
    }
    reply.bulk(b"entries-added");
    reply.integer(log.added.cast_signed());
    reply.bulk(b"recorded-first-entry-id");
    answer_id(reply, log.first_id());
    if let Some(producers) = &stream.producers {
        let counts = [
            ("idmp-duration", u64::from(producers.duration)),
            ("idmp-maxsize", u64::from(producers.most)),
            ("pids-tracked", producers.len() as u64),
            ("iids-tracked", producers.messages() as u64),
            ("iids-added", producers.added),
            ("iids-duplicates", producers.duplicates),
        ];
        for (name, count) in counts {
            reply.bulk(name.as_bytes());
            reply.integer(count.cast_signed());
        }
    }
    match full {
        None => {
            reply.bulk(b"groups");
            reply.length(stream.groups.len());
            let ends = [
                ("first-entry", log.iter().next()),
                ("last-entry", log.range_back(StreamId::MIN, StreamId::MAX).next()),
            ];
            for (name, entry) in ends {
                reply.bulk(name.as_bytes());
                match entry {
                    Some(entry) => answer_entry(reply, &entry),
                    None => reply.null(),
                }
            }
        }
        Some(most) => {
            reply.bulk(b"entries");
            answer_entries(reply, log.iter(), most);
            reply.bulk(b"groups");
            reply.array(stream.groups.len());
            let most = if most == 0 { usize::MAX } else { most as usize };
            stream.groups.iter().for_each(|(name, group)| whole_group(reply, stream, (name, group), most));
        }
    }
    Ok(())
}

/// A group with its consumers and up to `most` deliveries of each.
fn whole_group(reply: &mut Reply, stream: &Stream, (name, group): (&[u8], &Group), most: usize) {
    let nobody = group.find_nobody();
    reply.map(7 + usize::from(nobody.is_some()));
    reply.bulk(b"name");
    reply.bulk(name);
    progress(reply, stream, group);
    reply.bulk(b"pel-count");
    reply.length(group.pending_count());
    if let Some(nobody) = nobody {
        reply.bulk(b"nacked-count");
        reply.length(nobody.pending());
    }
    reply.bulk(b"pending");
    reply.array(group.pending_count().min(most));
    for pending in group.pending_from(StreamId::MIN).take(most) {
        reply.array(4);
        answer_id(reply, pending.id);
        reply.bulk(group.consumer(pending.owner).name());
        reply.integer(pending.time);
        reply.integer(pending.count.cast_signed());
    }
    reply.bulk(b"consumers");
    reply.array(group.member_count());
    for consumer in group.members() {
        whole_consumer(reply, group, consumer, most);
    }
}

fn whole_consumer(reply: &mut Reply, group: &Group, consumer: &Consumer, most: usize) {
    reply.map(5);
    reply.bulk(b"name");
    reply.bulk(consumer.name());
    for (name, value) in
        [("seen-time", consumer.seen), ("active-time", consumer.active), ("pel-count", consumer.pending() as i64)]
    {
        reply.bulk(name.as_bytes());
        reply.integer(value);
    }
    reply.bulk(b"pending");
    reply.array(consumer.pending().min(most));
    for pending in consumer.owned_from(StreamId::MIN).take(most).filter_map(|id| group.pending(id)) {
        reply.array(3);
        answer_id(reply, pending.id);
        reply.integer(pending.time);
        reply.integer(pending.count.cast_signed());
    }
}

/// How far a group is: its last delivery, how many entries that is, and how many it has before it.
fn progress(reply: &mut Reply, stream: &Stream, group: &Group) {
    reply.bulk(b"last-delivered-id");
    answer_id(reply, group.last_id);
    for (name, count) in [("entries-read", group.entries_read.map(u64::cast_signed)), ("lag", stream.lag(group))] {
        reply.bulk(name.as_bytes());
        match count {
            Some(count) => reply.integer(count),
            None => reply.null(),
        }
    }
}

pub(super) fn groups(ctx: &mut Context<'_, '_>) -> Done {
    let (stream, reply) = existing(ctx)?;
    reply.array(stream.groups.len());
    for (name, group) in &stream.groups {
        reply.map(6);
        reply.bulk(b"name");
        reply.bulk(name);
        for (name, count) in [("consumers", group.member_count()), ("pending", group.pending_count())] {
            reply.bulk(name.as_bytes());
            reply.length(count);
        }
        progress(reply, stream, group);
    }
    Ok(())
}

pub(super) fn consumers(ctx: &mut Context<'_, '_>) -> Done {
    let (key, name, now) = (ctx.key(2), ctx.args.at(3), ctx.now().0);
    let (stream, reply) = existing(ctx)?;
    let Some(group) = stream.groups.get(name) else { return Err(error::stream::no_group(name, key.bytes).into()) };
    reply.array(group.member_count());
    for consumer in group.members() {
        reply.map(4);
        reply.bulk(b"name");
        reply.bulk(consumer.name());
        let inactive = if consumer.active == -1 { -1 } else { now.wrapping_sub(consumer.active) };
        let idle = now.saturating_sub(consumer.seen).max(0);
        for (name, value) in [("pending", consumer.pending() as i64), ("idle", idle), ("inactive", inactive)] {
            reply.bulk(name.as_bytes());
            reply.integer(value);
        }
    }
    Ok(())
}

pub(super) fn help(ctx: &mut Context<'_, '_>) -> Done {
    ctx.reply.help(&[
        "XINFO <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "CONSUMERS <key> <groupname>",
        "    List the consumers of a group.",
        "GROUPS <key>",
        "    List the consumer groups of a stream.",
        "STREAM <key> [FULL [COUNT <count>]",
        "    Show information about a stream.",
        "HELP",
        "    Print this help.",
    ]);
    Ok(())
}
