//! Which keys take most of the memory, and which most of the time.
//!
//! Memory: all keys are weighed in pages, as in any search (`keys.rs`), and the heaviest of each page are told; the page keeps the heaviest
//! of all, and rests between its questions as long as they took. Time: nobody records it all the time, so servers are asked to count for
//! some seconds (`HOTKEYS`, which ends by itself). Where there is no such command, an LFU policy has counted how often keys are used.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use client::Value;
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json;
use crate::keys::{Search, details, refuse_command, walk};
use crate::link::Link;
use crate::target::Target;

/// Keys that are told.
const SHOWN: usize = 20;

/// Keys that are weighed at once.
const AT_ONCE: usize = 500;

/// How long is counted.
const SECONDS: u64 = 5;

/// Letters of a name.
const NAME: usize = 2048;

/// The heaviest keys of the next page.
pub fn largest(target: &Target<'_>, search: &Search<'_>) -> Result<Json, Error> {
    let (heaviest, after, looked) = ranked(target, search, &["MEMORY", "USAGE"])?;
    let mut keys = Vec::new();
    for (place, own) in by_place(heaviest) {
        keys.extend(details(&mut target.connect(&place)?, own)?);
    }
    Ok(json!({ "keys": keys, "after": after, "looked": looked }))
}

/// A number with whose key it is, and where that is.
type Ranked = (i64, String, Vec<u8>);

/// The keys of a page to which a question has the greatest numbers as its answer.
fn ranked(target: &Target<'_>, search: &Search<'_>, ask: &[&str]) -> Result<(Vec<Ranked>, Option<String>, u64), Error> {
    let mut all: Vec<Ranked> = Vec::new();
    let (after, looked) = walk(target, search, AT_ONCE, |client, keys| {
        let words = |key: &Vec<u8>| ask.iter().map(|word| word.as_bytes().to_vec()).chain([key.clone()]).collect();
        let words: Vec<Vec<Vec<u8>>> = keys.iter().map(words).collect();
        let replies = client.pipeline(&words)?;
        refuse_command(&replies)?;
        let numbers = keys.into_iter().zip(&replies);
        all.extend(numbers.filter_map(|(key, reply)| Some((reply.as_int()?, client.place.clone(), key))));
        all.sort_by(|one, other| other.cmp(one));
        all.truncate(SHOWN);
        Ok(false)
    })?;
    Ok((all, after, looked))
}

fn by_place(ranked: Vec<Ranked>) -> BTreeMap<String, Vec<Vec<u8>>> {
    let mut all: BTreeMap<String, Vec<Vec<u8>>> = BTreeMap::new();
    ranked.into_iter().for_each(|(_, place, key)| all.entry(place).or_default().push(key));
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
    let mut rows: Vec<(String, Vec<u8>, Cost)> = Vec::new();
    let (mut all, mut millis) = (0_u64, 0);
    for (place, mut client, is_ours) in counting {
        let counted = Counted::read(&client.call(&["HOTKEYS", "GET"])?);
        if is_ours {
            client.call(&["HOTKEYS", "RESET"])?;
        }
        let Some(counted) = counted else { continue };
        (all, millis) = (all.saturating_add(counted.micros), millis.max(counted.millis));
        rows.extend(counted.keys.into_iter().map(|(key, cost)| (place.clone(), key, cost)));
    }
    rows.sort_by_key(|(_, _, cost)| std::cmp::Reverse((cost.micros, cost.bytes)));
    let seconds = millis as f64 / 1000.0;
    let row = |(place, key, cost): (String, Vec<u8>, Cost)| {
        json!({
            "id": json::hex(&key),
            "key": json::bytes(&key, NAME),
            "node": place,
            "share": cost.micros.map(|micros| micros as f64 / all.max(1) as f64),
            "bytes": cost.bytes.map(|bytes| bytes as f64 / seconds.max(0.001)),
        })
    };
    Ok(json!({ "seconds": seconds, "keys": Json::from_iter(rows.into_iter().take(SHOWN).map(row)) }))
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

/// The keys with the greatest counters of an LFU policy, among as many as can be looked at in a moment.
fn most_used(target: &Target<'_>) -> Result<Json, Error> {
    let has_counters =
        target.watch.board().nodes.values().any(|node| node.server.info.text("maxmemory_policy").contains("lfu"));
    if !has_counters {
        return Err(Error::NoHotKeys);
    }
    let (used, after, looked) = ranked(target, &Search::default(), &["OBJECT", "FREQ"])?;
    let row = |(count, place, key): Ranked| json!({ "id": json::hex(&key), "key": json::bytes(&key, NAME), "node": place, "counter": count });
    let rows = Json::from_iter(used.into_iter().map(row));
    Ok(json!({ "keys": rows, "looked": looked, "all": after.is_none() }))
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
