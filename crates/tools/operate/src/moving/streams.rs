//! Updates the copy of a large stream without `DUMP`: its new entries, its trim, and the changes of its consumer groups.
//!
//! Each step is checked by reading both sides. Whatever it cannot reproduce, such as an `XDEL` in the middle, returns `None`,
//! and the caller copies the whole key.

use std::collections::{BTreeMap, BTreeSet};

use client::Value;
use value::fingerprint::Fingerprint;

use super::digests::{Digest, Expiry, Kind};
use crate::error::Result;
use crate::link::Link;

const COUNT: usize = 500;
/// The fields of `XINFO STREAM` that the copy must have too.
const FIELDS: [&str; 6] =
    ["length", "last-generated-id", "entries-added", "max-deleted-entry-id", "first-entry", "last-entry"];
/// Idle times that differ by less are equal, because the two sides are read at different moments.
const IDLE_SLACK_MS: i64 = 1000;

type Words = Vec<Vec<u8>>;

/// A stream without its entries.
#[derive(Debug, PartialEq)]
struct Head {
    /// The values of [`FIELDS`].
    fields: [Value; 6],
    expires_at: i64,
}

#[derive(Debug, Default, PartialEq)]
struct Group {
    last_id: Vec<u8>,
    entries_read: Option<i64>,
    consumers: BTreeSet<Vec<u8>>,
    /// By entry ID: the consumer and the number of deliveries.
    pending: BTreeMap<Vec<u8>, (Vec<u8>, i64)>,
}

/// The groups by name, and the idle time of each pending entry by group and ID.
#[derive(Default)]
struct Groups {
    named: BTreeMap<Vec<u8>, Group>,
    idle: BTreeMap<(Vec<u8>, Vec<u8>), i64>,
}

/// Leaves the function with `Ok(None)` for a `None`.
macro_rules! some {
    ($option:expr) => {
        match $option {
            Some(value) => value,
            None => return Ok(None),
        }
    };
}

/// What an audit compares of a stream that [`update`] has copied.
pub fn digest(link: &mut Link, key: &[u8]) -> Result<Option<Digest>> {
    Ok(Some(digest_of(&some!(head(link, key)?), &some!(groups(link, key)?))))
}

fn digest_of(head: &Head, groups: &Groups) -> Digest {
    let expiry = if head.expires_at < 0 { Expiry::Never } else { Expiry::At(head.expires_at) };
    let content = Fingerprint::default().bytes(format!("{:?} {:?}", head.fields, groups.named).as_bytes());
    Digest::new(content, expiry, Kind::Stream)
}

/// Brings the copy to the state that the source has now. While clients write, that may be a mix of several moments.
pub fn update(source: &mut Link, target: &mut Link, key: &[u8]) -> Result<Option<Digest>> {
    // The groups come first, so that all their pending entries are in the head.
    let (wanted_groups, wanted) = (some!(groups(source, key)?), some!(head(source, key)?));
    let [_, last_id, added, max_deleted, first, _] = &wanted.fields;
    let (last_id, mut newest) = (text(last_id), some!(head(target, key)?).fields[5].clone());
    loop {
        let from = some!(entry_id(&newest));
        let reply = source.try_ask(&[b"XRANGE", key, &from, &last_id, b"COUNT", COUNT.to_string().as_bytes()])?;
        let mut entries = some!(reply.as_array());
        if entries.first().and_then(entry_id) == Some(from) {
            entries = some!(entries.strip_prefix(&[newest]));
        }
        let Some(last) = entries.last() else { break };
        let add = |entry: &Value| {
            let [id, pairs] = entry.as_array()? else { return None };
            let pairs = pairs.as_array()?.iter().map(text);
            Some(words(&[b"XADD", key, &text(id)]).into_iter().chain(pairs).collect())
        };
        some!(run(target, &some!(entries.iter().map(add).collect::<Option<Vec<Words>>>()))?);
        newest = last.clone();
    }
    let present = some!(groups(target, key)?);
    let counters =
        words(&[b"XSETID", key, &last_id, b"ENTRIESADDED", &text(added), b"MAXDELETEDID", &text(max_deleted)]);
    let mut commands = [vec![counters], group_changes(key, &present, &wanted_groups)].concat();
    // After the groups, because only an entry that exists can be claimed.
    commands.push(words(&[b"XTRIM", key, b"MINID", &some!(entry_id(first))]));
    commands.push(match wanted.expires_at {
        ..0 => words(&[b"PERSIST", key]),
        at => words(&[b"PEXPIREAT", key, at.to_string().as_bytes()]),
    });
    some!(run(target, &commands)?);
    let is_equal = some!(head(target, key)?) == wanted && some!(groups(target, key)?).named == wanted_groups.named;
    Ok(is_equal.then(|| digest_of(&wanted, &wanted_groups)))
}

fn group_changes(key: &[u8], present: &Groups, wanted: &Groups) -> Vec<Words> {
    let gone = present.named.keys().filter(|name| !wanted.named.contains_key(*name));
    let mut commands = Vec::from_iter(gone.map(|name| words(&[b"XGROUP", b"DESTROY", key, name])));
    let none = Group::default();
    for (name, group) in &wanted.named {
        let (verb, own) = present.named.get(name).map_or(("CREATE", &none), |own| ("SETID", own));
        let mut add = |head: &[&[u8]], rest: &[&[u8]]| commands.push(words(&[head, &[key, name], rest].concat()));
        let read = group.entries_read.unwrap_or(-1).to_string();
        add(&[b"XGROUP", verb.as_bytes()], &[&group.last_id, b"ENTRIESREAD", read.as_bytes()]);
        group.consumers.difference(&own.consumers).for_each(|it| add(&[b"XGROUP", b"CREATECONSUMER"], &[it]));
        own.pending.keys().filter(|id| !group.pending.contains_key(*id)).for_each(|id| add(&[b"XACK"], &[id]));
        for (id, delivery @ (consumer, count)) in &group.pending {
            let [idle, own_idle] = [wanted, present].map(|it| it.idle.get(&(name.clone(), id.clone())).copied());
            let is_renewed = own_idle > idle.map(|idle| idle.saturating_add(IDLE_SLACK_MS));
            if own.pending.get(id) != Some(delivery) || is_renewed {
                let [idle, count] = [idle.unwrap_or(0), *count].map(|number| number.to_string().into_bytes());
                add(&[b"XCLAIM"], &[consumer, b"0", id, b"IDLE", &idle, b"RETRYCOUNT", &count, b"FORCE", b"JUSTID"]);
            }
        }
        own.consumers.difference(&group.consumers).for_each(|it| add(&[b"XGROUP", b"DELCONSUMER"], &[it]));
    }
    commands
}

/// `None` also for a stream with idempotent producers, which no command copies.
fn head(link: &mut Link, key: &[u8]) -> Result<Option<Head>> {
    let replies = link.pipeline(&[vec![&b"XINFO"[..], b"STREAM", key], vec![b"PEXPIRETIME", key]])?;
    let fields = FIELDS.map(|name| replies[0].field(name).cloned());
    let has_producers = replies[0].field("pids-tracked").and_then(Value::as_int).is_some_and(|count| count > 0);
    let is_complete = fields.iter().all(Option::is_some) && !has_producers;
    let fields = fields.map(|field| field.unwrap_or(Value::Null));
    Ok(replies[1].as_int().filter(|_| is_complete).map(|expires_at| Head { fields, expires_at }))
}

fn groups(link: &mut Link, key: &[u8]) -> Result<Option<Groups>> {
    let mut all = Groups::default();
    for line in some!(link.try_ask(&[&b"XINFO"[..], b"GROUPS", key])?.as_array()) {
        let name = text(some!(line.field("name")));
        let consumers = link.try_ask(&[&b"XINFO"[..], b"CONSUMERS", key, &name])?;
        let mut group = Group {
            last_id: text(some!(line.field("last-delivered-id"))),
            entries_read: line.field("entries-read").and_then(Value::as_int),
            consumers: some!(consumers.as_array()).iter().filter_map(|it| it.field("name")).map(text).collect(),
            pending: BTreeMap::new(),
        };
        let mut from = b"-".to_vec();
        loop {
            let reply = link.try_ask(&[b"XPENDING", key, &name, &from, b"+", COUNT.to_string().as_bytes()])?;
            for entry in some!(reply.as_array()) {
                let Some([id, consumer, Value::Integer(idle @ 0..), Value::Integer(count)]) = entry.as_array() else {
                    return Ok(None);
                };
                from = [b"(", &text(id)[..]].concat();
                group.pending.insert(text(id), (text(consumer), *count));
                all.idle.insert((name.clone(), text(id)), *idle);
            }
            if some!(reply.as_array()).len() < COUNT {
                break;
            }
        }
        all.named.insert(name, group);
    }
    Ok(Some(all))
}

fn run(link: &mut Link, commands: &[Words]) -> Result<Option<()>> {
    Ok(link.pipeline(commands)?.iter().all(|reply| reply.as_error().is_none()).then_some(()))
}

fn entry_id(entry: &Value) -> Option<Vec<u8>> {
    entry.as_array()?.first().map(text)
}

fn text(value: &Value) -> Vec<u8> {
    value.as_bytes().map_or_else(|| value.as_int().unwrap_or(0).to_string().into_bytes(), <[u8]>::to_vec)
}

fn words(words: &[&[u8]]) -> Words {
    words.iter().map(|word| word.to_vec()).collect()
}
