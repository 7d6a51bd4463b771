//! Keys: listed in pages, never all at once.
//!
//! `SCAN` goes through the primaries one after the other. A page ends when it is full or when a while has passed, so that a rare name
//! among a billion keys is looked for in many short requests, each of which says how far it has come.

use std::time::{Duration, Instant};

use client::Value;
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json;
use crate::link::Link;
use crate::node::Node;
use crate::pattern::Pattern;
use crate::target::Target;

/// Keys of a page.
pub const PAGE: usize = 100;

/// How long a page may be looked for.
pub const WHILE: Duration = Duration::from_millis(400);

/// Letters of a key or element in a list.
pub const CELL: usize = 2048;

/// What is looked for.
#[derive(Default)]
pub struct Search<'a> {
    /// A pattern as `SCAN` has it, or a part of a name.
    pub pattern: &'a str,
    /// Empty for all.
    pub kind: &'a str,
    /// Where the last page has ended: `<place> <cursor>`. Empty at the beginning.
    pub after: &'a str,
}

/// The reply to `TYPE` and a readable name, for each type of this program.
pub fn types() -> impl Iterator<Item = (&'static str, &'static str)> {
    let classic = ["string", "hash", "list", "set", "zset", "stream"];
    let classic = classic.map(|name| (name, if name == "zset" { "sorted set" } else { name }));
    let without_article = |noun: &'static str| noun.split_once(' ').map_or(noun, |(_, noun)| noun);
    classic
        .into_iter()
        .chain(value::extension::types().iter().map(move |kind| (kind.name, without_article(kind.singular))))
}

/// A page of keys.
pub fn list(target: &Target<'_>, search: &Search<'_>) -> Result<Json, Error> {
    // Without a pattern nearly all that is looked at is found.
    let count = if search.pattern.is_empty() && search.kind.is_empty() { PAGE } else { 1000 };
    let mut found = Vec::new();
    let (after, looked) = walk(target, search, count, |client, keys| {
        found.extend(details(client, keys)?);
        Ok(found.len() >= PAGE)
    })?;
    Ok(json!({ "keys": found, "after": after, "looked": looked }))
}

/// Goes on through the keys of the dataset's primaries, for a while or until `take` has enough; `count` of them at once. Tells where the next page
/// begins, and how many were looked at.
pub fn walk(
    target: &Target<'_>,
    search: &Search<'_>,
    count: usize,
    mut take: impl FnMut(&mut Link, Vec<Vec<u8>>) -> Result<bool, Error>,
) -> Result<(Option<String>, u64), Error> {
    let until = Instant::now() + WHILE;
    let places = target.places()?;
    let (start, mut cursor) = match search.after.split_once(' ') {
        Some((place, cursor)) => (place, cursor.to_owned()),
        None => ("", "0".to_owned()),
    };
    if !start.is_empty() && !places.iter().any(|place| place == start) {
        return Err(Error::ScanInterrupted(start.to_owned()));
    }
    let pattern = Pattern::new(search.pattern);
    let mut looked = 0_u64;
    for place in places.iter().skip_while(|place| !start.is_empty() && *place != start) {
        let mut client = target.connect(place)?;
        let imports = |node: &Node| node.server.myself().is_some_and(|own| !own.importing.is_empty());
        client.is_asking = target.watch.board().nodes.get(place).is_some_and(imports);
        loop {
            let mut words =
                vec![b"SCAN".to_vec(), cursor.clone().into_bytes(), b"COUNT".to_vec(), count.to_string().into()];
            if !pattern.is_empty() {
                words.extend([b"MATCH".to_vec(), pattern.glob.clone()]);
            }
            if !search.kind.is_empty() {
                words.extend([b"TYPE".to_vec(), search.kind.into()]);
            }
            let (next, mut keys) = page(client.ask(&words)?);
            keys.retain(|key| pattern.keeps(key));
            looked += count as u64;
            let is_enough = take(&mut client, keys)?;
            cursor = next;
            let is_done = cursor == "0";
            if is_enough || Instant::now() >= until {
                let after = if is_done {
                    let next = places.iter().skip_while(|own| *own != place).nth(1);
                    next.map(|next| format!("{next} 0"))
                } else {
                    Some(format!("{place} {cursor}"))
                };
                return Ok((after, looked));
            }
            if is_done {
                break;
            }
        }
    }
    Ok((None, looked))
}

/// Cursor and elements of a `SCAN` of any kind.
pub fn page(reply: Value) -> (String, Vec<Vec<u8>>) {
    let mut parts = items(reply);
    let cursor = parts.next().as_ref().and_then(Value::as_str).unwrap_or("0").to_owned();
    (cursor, parts.flat_map(items).map(into_bytes).collect())
}

/// The elements of an array reply, without copying them.
pub fn items(reply: Value) -> std::vec::IntoIter<Value> {
    if let Value::Array(items) = reply { items } else { Vec::new() }.into_iter()
}

pub fn into_bytes(reply: Value) -> Vec<u8> {
    if let Value::Bulk(bytes) = reply { bytes } else { reply.as_bytes().unwrap_or_default().to_vec() }
}

/// Fails if a command is refused for every key. `SCAN` also returns keys that the user may not read, or that have moved since.
pub fn refuse_command(replies: &[Value]) -> Result<(), Error> {
    let is_about_key = |text: &[u8]| {
        text.starts_with(b"NOPERM") && !text.ends_with(b"command")
            || text.starts_with(b"ASK ")
            || text.starts_with(b"MOVED ")
    };
    let refusal = replies.first().and_then(Value::as_error).filter(|text| !is_about_key(text));
    refusal.map_or(Ok(()), |text| Err(Error::Refused(text.to_vec())))
}

/// What stands beside the names of keys in a list.
pub fn details(client: &mut Link, keys: Vec<Vec<u8>>) -> Result<Vec<Json>, Error> {
    let questions = |key: &Vec<u8>| {
        let ask = |words: &[&str]| words.iter().map(|word| word.as_bytes().to_vec()).chain([key.clone()]).collect();
        [ask(&["TYPE"]), ask(&["PTTL"]), ask(&["MEMORY", "USAGE"]), ask(&["OBJECT", "ENCODING"])]
    };
    let words: Vec<Vec<Vec<u8>>> = keys.iter().flat_map(questions).collect();
    let replies = client.pipeline(&words)?;
    refuse_command(&replies)?;
    let tell = |(key, replies): (&Vec<u8>, &[Value; 4])| {
        json!({
            "id": json::hex(key),
            "key": json::bytes(key, CELL),
            "node": client.place,
            "history": client.history,
            "type": replies[0].as_str(),
            "ttl": replies[1].as_int().filter(|time| *time >= 0),
            "memory": replies[2].as_int(),
            "encoding": replies[3].as_str(),
        })
    };
    // A key that is gone meanwhile has no type.
    let is_there = |(_, replies): &(&Vec<u8>, &[Value; 4])| replies[0].as_str() != Some("none");
    Ok(keys.iter().zip(replies.as_chunks::<4>().0).filter(is_there).map(tell).collect())
}
