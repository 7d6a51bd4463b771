//! Which keys take most of the memory, and which most of the time.
//!
//! Memory: all keys are measured in pages, as in any search (`keys.rs`). A reply has the largest keys of its page, and the browser
//! keeps as many of all replies, so it misses none. Time: the servers count for some seconds (`HOTKEYS`, which ends by itself).
//! Without that command, the counters of an LFU policy show how often keys are used.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use client::Value;
use discovery::Fields;
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json;
use crate::keys::{Search, details, refuse_command, walk};
use crate::link::Link;
use crate::target::Target;

/// Rows in the list of hot keys, and in that of the largest keys.
const SHOWN: usize = 20;
const LARGEST: usize = 100;

/// Databases whose LFU counters are read.
const DATABASES: usize = 16;

/// Keys that are weighed at once.
const AT_ONCE: usize = 500;

/// How long is counted.
const SECONDS: u64 = 5;

/// Letters of a name.
const NAME: usize = 2048;

/// The largest keys of the next page.
pub fn largest(target: &Target<'_>, search: &Search<'_>) -> Result<Json, Error> {
    let (heaviest, Page { after, looked, refused }) = ranked(target, search, &["MEMORY", "USAGE"])?;
    let mut keys = Vec::new();
    for (place, own) in by_place(heaviest) {
        keys.extend(details(&mut target.connect(&place)?, own)?);
    }
    Ok(json!({ "keys": keys, "limit": LARGEST, "after": after, "looked": looked, "refused": refused }))
}

pub struct Page {
    /// Where the next page begins.
    pub after: Option<String>,
    pub looked: u64,
    /// Keys that the user may not read, or that have moved.
    pub refused: usize,
}

/// Runs `command` on each key of a page, and passes the node, the key and the integer reply to `take`.
pub fn measure(
    target: &Target<'_>,
    search: &Search<'_>,
    command: &[&str],
    mut take: impl FnMut(&str, Vec<u8>, u64),
) -> Result<Page, Error> {
    let mut refused = 0;
    let (after, looked) = walk(target, search, AT_ONCE, |client, keys| {
        let words = |key: &Vec<u8>| command.iter().map(|word| word.as_bytes().to_vec()).chain([key.clone()]).collect();
        let words: Vec<Vec<Vec<u8>>> = keys.iter().map(words).collect();
        let replies = client.pipeline(&words)?;
        refuse_command(&replies)?;
        refused += replies.iter().filter_map(Value::as_error).count();
        for (key, number) in keys.into_iter().zip(&replies).filter_map(|(key, reply)| Some((key, reply.as_int()?))) {
            take(&client.place, key, number.max(0) as u64);
        }
        Ok(false)
    })?;
    Ok(Page { after, looked, refused })
}

/// A number, a node and a key.
type Ranked = (u64, String, Vec<u8>);

/// The keys of a page for which `command` returns the greatest numbers.
fn ranked(target: &Target<'_>, search: &Search<'_>, command: &[&str]) -> Result<(BTreeSet<Ranked>, Page), Error> {
    let mut all = BTreeSet::new();
    let page = measure(target, search, command, |place, key, number| {
        all.insert((number, place.to_owned(), key));
        if all.len() > LARGEST {
            all.pop_first();
        }
    })?;
    Ok((all, page))
}

fn by_place(ranked: BTreeSet<Ranked>) -> BTreeMap<String, Vec<Vec<u8>>> {
    let mut all: BTreeMap<String, Vec<Vec<u8>>> = BTreeMap::new();
    ranked.into_iter().rev().for_each(|(_, place, key)| all.entry(place).or_default().push(key));
    all
}

/// The keys that cost most in the next seconds, at the chosen server or at the dataset's primaries.
pub fn busiest(target: &Target<'_>) -> Result<Json, Error> {
    let mut counting: Vec<(String, Link, bool)> = Vec::new();
    for place in target.places()? {
        let mut client = target.connect(&place)?;
        let duration = SECONDS.to_string();
        let begin = ["HOTKEYS", "START", "METRICS", "2", "CPU", "NET", "COUNT", "20", "DURATION", &duration];
        let refused = client.call(&begin)?.as_error().map(<[u8]>::to_vec);
        // Somebody may be counting already: then there are figures all the same.
        if let Some(text) = &refused
            && Counted::read(&client.call(&["HOTKEYS", "GET"])?).is_none()
        {
            return if text.to_ascii_lowercase().windows(15).any(|part| part == b"unknown command") {
                most_used(target)
            } else {
                Err(Error::Refused(text.to_vec()))
            };
        }
        counting.push((place, client, refused.is_none()));
    }
    thread::sleep(Duration::from_secs(SECONDS) + Duration::from_millis(50));
    let mut rows: Vec<(String, Vec<u8>, Cost, Vec<i64>)> = Vec::new();
    let (mut all, mut millis) = (0_u64, 0);
    for (place, mut client, is_ours) in counting {
        let counted = Counted::read(&client.call(&["HOTKEYS", "GET"])?);
        if is_ours {
            client.call(&["HOTKEYS", "RESET"])?;
        }
        let Some(counted) = counted else { continue };
        (all, millis) = (all.saturating_add(counted.micros), millis.max(counted.millis));
        let found = locate(&mut client, &Vec::from_iter(counted.keys.keys()))?;
        rows.extend(counted.keys.into_iter().zip(found).map(|((key, cost), found)| (place.clone(), key, cost, found)));
    }
    rows.sort_by_key(|(_, _, cost, _)| Reverse((cost.micros, cost.bytes)));
    let seconds = millis as f64 / 1000.0;
    let row = |(place, key, cost, databases): (String, Vec<u8>, Cost, Vec<i64>)| {
        json!({
            "id": json::hex(&key),
            "key": json::bytes(&key, NAME),
            "node": place,
            "databases": databases,
            "share": cost.micros.map(|micros| micros as f64 / all.max(1) as f64),
            "bytes": cost.bytes.map(|bytes| bytes as f64 / seconds.max(0.001)),
        })
    };
    Ok(json!({ "seconds": seconds, "keys": Json::from_iter(rows.into_iter().take(SHOWN).map(row)) }))
}

/// The databases that have keys.
fn databases(link: &mut Link) -> Result<Vec<i64>, Error> {
    let info = Fields::of_info(&link.ask(&["INFO", "keyspace"])?);
    let all = BTreeSet::from_iter(info.numbered("db").filter_map(|(number, _)| number.parse().ok()));
    Ok(Vec::from_iter(all))
}

/// For each name, the databases that may have such a key, because `HOTKEYS` reports only names. `link` is in database 0.
fn locate(link: &mut Link, keys: &[&Vec<u8>]) -> Result<Vec<Vec<i64>>, Error> {
    let mut found = vec![Vec::new(); keys.len()];
    for database in databases(link)? {
        let is_selected = database == 0 || link.call(&["SELECT", &database.to_string()])?.as_error().is_none();
        let replies = link.pipeline(&Vec::from_iter(keys.iter().map(|key| vec![&b"EXISTS"[..], key])))?;
        for (own, reply) in found.iter_mut().zip(replies) {
            own.extend((!is_selected || reply.as_int() != Some(0)).then_some(database));
        }
    }
    Ok(found)
}

/// What a key has cost; nothing where it was not among those with the most.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Cost {
    micros: Option<u64>,
    bytes: Option<u64>,
}

/// What a server has counted.
#[derive(Debug, Default, PartialEq, Eq)]
struct Counted {
    millis: u64,
    /// Of all commands.
    micros: u64,
    keys: BTreeMap<Vec<u8>, Cost>,
}

impl Counted {
    /// The answer of `HOTKEYS GET`; `None` when nobody counts.
    fn read(reply: &Value) -> Option<Counted> {
        let fields = reply.as_array()?.first()?.pairs();
        let number = |value: &Value| value.as_int().and_then(|number| u64::try_from(number).ok()).unwrap_or(0);
        let mut counted = Counted::default();
        for (name, value) in fields {
            match name.as_bytes().unwrap_or_default() {
                b"collection-duration-ms" => counted.millis = number(value),
                b"all-commands-all-slots-us" => counted.micros = number(value),
                b"by-cpu-time-us" => {
                    for (key, micros) in value.pairs() {
                        counted.keys.entry(key.as_bytes()?.to_vec()).or_default().micros = Some(number(micros));
                    }
                }
                b"by-net-bytes" => {
                    for (key, bytes) in value.pairs() {
                        counted.keys.entry(key.as_bytes()?.to_vec()).or_default().bytes = Some(number(bytes));
                    }
                }
                _ => (),
            }
        }
        Some(counted)
    }
}

/// The keys with the greatest counters of an LFU policy, among as many of each database as can be read in a moment.
fn most_used(target: &Target<'_>) -> Result<Json, Error> {
    let has_counters =
        target.watch.board().nodes.values().any(|node| node.server.info.text("maxmemory_policy").contains("lfu"));
    if !has_counters {
        return Err(Error::NoHotKeys);
    }
    let mut numbers = BTreeSet::new();
    for place in target.places()? {
        numbers.extend(databases(&mut target.connect(&place)?)?);
    }
    let (mut used, mut looked, mut is_all) = (BTreeSet::new(), 0, numbers.len() <= DATABASES);
    for database in numbers.into_iter().take(DATABASES) {
        match ranked(&Target { database, ..*target }, &Search::default(), &["OBJECT", "FREQ"]) {
            Ok((keys, page)) => {
                used.extend(keys.into_iter().map(|key| (key, database)));
                (looked, is_all) = (looked + page.looked, is_all && page.after.is_none());
            }
            // The user may lack SELECT, or the right to this database.
            Err(Error::Refused(_)) if !used.is_empty() => is_all = false,
            Err(why) => return Err(why),
        }
    }
    let row = |((count, place, key), database): (Ranked, i64)| {
        let (id, key) = (json::hex(&key), json::bytes(&key, NAME));
        json!({ "id": id, "key": key, "node": place, "databases": [database], "counter": count })
    };
    let rows = Json::from_iter(used.into_iter().rev().take(SHOWN).map(row));
    Ok(json!({ "keys": rows, "looked": looked, "all": is_all }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_of_both_protocols_are_read() {
        let bulk = |text: &str| Value::Bulk(text.as_bytes().to_vec());
        let list = |items: &[(&str, i64)]| {
            Value::Array(items.iter().flat_map(|(key, count)| [bulk(key), Value::Integer(*count)]).collect())
        };
        let fields = vec![
            (bulk("collection-duration-ms"), Value::Integer(5000)),
            (bulk("selected-slots"), Value::Array(vec![])),
            (bulk("all-commands-all-slots-us"), Value::Integer(70)),
            (bulk("by-cpu-time-us"), list(&[("a", 50), ("b", 20)])),
            (bulk("by-net-bytes"), list(&[("a", 9)])),
        ];
        let flat = fields.iter().flat_map(|(name, value)| [name.clone(), value.clone()]).collect();
        let (two, three) = (Value::Array(vec![Value::Array(flat)]), Value::Array(vec![Value::Map(fields)]));
        let cost = |micros, bytes| Cost { micros: Some(micros), bytes };
        let keys = BTreeMap::from([(b"a".to_vec(), cost(50, Some(9))), (b"b".to_vec(), cost(20, None))]);
        assert_eq!(Counted::read(&two), Some(Counted { millis: 5000, micros: 70, keys }));
        assert_eq!(Counted::read(&two), Counted::read(&three));
        assert_eq!(Counted::read(&Value::Null), None);
    }
}
