//! Whether two servers hold the same data, read key by key while clients write. It needs no shared offset, so it also works for a move
//! from Redis or Valkey.
//!
//! ```text
//!   SCAN of the old one, or RANDOMKEY where there are many ─► keys ─► DUMP on both ─┬─ alike: done
//!                                                                                   ├─ other bytes: read as what it is ─► alike
//!                                                                                   └─ another value: looked at again and again
//!   again: the old value has not moved for a while, and ours is still another ─► different        it moves each time ─► busy
//! ```
//!
//! A payload of DUMP depends on how a server packs a value, so other bytes prove nothing. Values that are large are not moved
//! through this program; of those only type, length and time are compared.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use client::Value;
use discovery::Fields;
use inspect::text::shown_bytes;
use rdb::{Acceptance, Content};
use value::digest::Digest;
use value::extension::Extension;
use value::fingerprint::Fingerprint;
use value::{Limits, RawString, ValueType};

use crate::error::{Error, Result};
use crate::link::Link;

/// Up to so many keys all are compared, beyond it so many.
const ALL: i64 = 100_000;
const SAMPLE: usize = 20_000;

/// Keys that are asked about at once.
const BATCH: usize = 200;

/// Bytes in memory from which on a value is large.
const LARGE: i64 = 4 << 20;

/// How long the old value stands still before a difference is one, and how long is waited for that.
const STILL: Duration = Duration::from_millis(1500);
const LONGEST: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(50);

/// Version and checksum at the end of a payload.
const TAIL: usize = 10;

/// A key and its database.
pub type Key = (i64, Vec<u8>);

/// What came of a comparison.
#[derive(Debug, Default)]
pub struct Compared {
    /// Keys that were looked at, and all there are.
    pub looked_at: u64,
    pub of: u64,
    /// Keys with another value in ours, though it does not change any more: `db key`, as text that can be shown.
    pub different: Vec<String>,
    /// Keys that changed each time they were looked at. In a pause of writes they stand still ([`check_paused`]).
    pub busy: Vec<Key>,
}

impl Compared {
    /// A line for people.
    pub fn line(&self) -> String {
        let which = match self.of > ALL as u64 {
            true => format!("a sample of {} among {} keys", self.looked_at, self.of),
            false => format!("all {} keys", self.looked_at),
        };
        match self.different.len() {
            0 => format!("compared {which}: no differences"),
            count => format!("compared {which}: {count} differ"),
        }
    }
}

/// Shows how far a comparison is. An error ends it.
type Progress<'a> = &'a mut dyn FnMut(&str) -> Result<()>;

/// Compares while clients write: all keys where there are few, a sample where there are many. It changes the selected databases.
pub fn compare(old: &mut Link, ours: &mut Link, progress: Progress<'_>) -> Result<Compared> {
    let (mut compared, mut open) = (Compared::default(), Vec::new());
    compared.of = walk(old, |old, db, batch| {
        compared.looked_at += batch.len() as u64;
        progress(&format!("{} keys", compared.looked_at))?;
        ours.ask(&["SELECT", &db.to_string()])?;
        let alike = alike(old, ours, batch)?;
        open.extend(batch.iter().zip(alike).filter(|(_, alike)| !alike).map(|(key, _)| (db, key.clone())));
        Ok(())
    })?;
    settle(progress, old, ours, open, &mut compared)?;
    // A node of a larger cluster would have to ask the other shards.
    if !old.info()?.is("cluster_enabled", "1") {
        select(old, ours, 0)?;
        let present = indexes(ours);
        for name in indexes(old) {
            if !present.contains(&name) {
                compared.different.push(format!("index {}", shown_bytes(&name)));
            } else if !synonyms(old, &name).is_subset(&synonyms(ours, &name)) {
                compared.different.push(format!("synonyms of the index {}", shown_bytes(&name)));
            }
        }
    }
    Ok(compared)
}

/// Visits all keys in batches, or a sample where there are many, with their database selected. Returns the number of all keys.
fn walk(link: &mut Link, mut visit: impl FnMut(&mut Link, i64, &[Vec<u8>]) -> Result<()>) -> Result<u64> {
    let info = link.info()?;
    let databases: Vec<(i64, i64)> =
        info.numbered("db").filter_map(|(db, fields)| Some((db.parse().ok()?, fields.int("keys")?))).collect();
    let total: i64 = databases.iter().map(|(_, keys)| keys).sum();
    for (db, keys) in databases {
        link.ask(&["SELECT", &db.to_string()])?;
        if total > ALL {
            let share = (SAMPLE as i64 * keys / total).max(1) as usize;
            sample(link, share)?.chunks(BATCH).try_for_each(|batch| visit(link, db, batch))?;
            continue;
        }
        let mut cursor = b"0".to_vec();
        loop {
            let reply = link.ask(&[b"SCAN".as_slice(), &cursor, b"COUNT", BATCH.to_string().as_bytes()])?;
            let [next, keys] = reply.as_array().unwrap_or_default() else { return Err(link.bad_reply("SCAN")) };
            visit(link, db, &texts(keys.as_array().unwrap_or_default()))?;
            cursor = next.as_bytes().unwrap_or_default().to_vec();
            if cursor == b"0" || cursor.is_empty() {
                break;
            }
        }
    }
    Ok(total as u64)
}

/// The names of a server's search indexes. A server without search replies with an error.
pub(crate) fn indexes(link: &mut Link) -> BTreeSet<Vec<u8>> {
    link.ask(&["FT._LIST"]).iter().flat_map(|names| texts(names.as_array().unwrap_or_default())).collect()
}

/// Each synonym of an index with each of its groups.
fn synonyms(link: &mut Link, index: &[u8]) -> BTreeSet<(String, Vec<u8>)> {
    let reply = link.ask(&[b"FT.SYNDUMP".as_slice(), index]).unwrap_or(Value::Null);
    let mut pairs = BTreeSet::new();
    for [term, groups] in reply.as_array().unwrap_or_default().as_chunks().0 {
        // Redis folds the case of ASCII only.
        let term = String::from_utf8_lossy(term.as_bytes().unwrap_or_default()).to_lowercase().replace('ς', "σ");
        pairs.extend(texts(groups.as_array().unwrap_or_default()).into_iter().map(|group| (term.clone(), group)));
    }
    pairs
}

/// While writes are paused and the replica has caught up: counts all keys, and compares those that were `busy`.
pub fn check_paused(old: &mut Link, ours: &mut Link, busy: &[Key]) -> Result<()> {
    let keyspace = |link: &mut Link| link.ask(&["INFO", "keyspace"]).map(|reply| Fields::of_info(&reply));
    let (theirs, mine) = (keyspace(old)?, keyspace(ours)?);
    for (db, fields) in theirs.numbered("db") {
        let keys = |fields: &Fields| fields.int("keys").unwrap_or(0);
        let (primary, replica) = (keys(&fields), keys(&Fields::of_words(mine.text(&format!("db{db}")), ',')));
        // Servers differ in whether they count expired keys.
        if (primary - replica).abs() > fields.int("expires").unwrap_or(0) {
            return Err(Error::KeyCountsDiffer { db: db.to_owned(), primary, replica });
        }
    }
    for (db, key) in busy {
        select(old, ours, *db)?;
        if alike(old, ours, std::slice::from_ref(key))? != [true] {
            return Err(Error::KeyDiffers(name(*db, key)));
        }
    }
    Ok(())
}

/// Looks at keys again that were different, until it is known why.
fn settle(
    progress: Progress<'_>,
    old: &mut Link,
    ours: &mut Link,
    open: Vec<Key>,
    compared: &mut Compared,
) -> Result<()> {
    let begun = Instant::now();
    let mut open: Vec<(Key, Option<Value>, Instant)> = open.into_iter().map(|key| (key, None, begun)).collect();
    while !open.is_empty() && begun.elapsed() < LONGEST {
        progress(&format!("comparing {} changed keys again", open.len()))?;
        let mut left = Vec::new();
        for (key, seen, since) in open {
            select(old, ours, key.0)?;
            let is = old.ask(&[b"DUMP".as_slice(), &key.1])?;
            if alike(old, ours, std::slice::from_ref(&key.1))? == [true] {
                continue;
            }
            match seen.is_some_and(|seen| seen == is) {
                true if since.elapsed() > STILL => compared.different.push(name(key.0, &key.1)),
                true => left.push((key, Some(is), since)),
                false => left.push((key, Some(is), Instant::now())),
            }
        }
        open = left;
        std::thread::sleep(PAUSE);
    }
    compared.busy = open.into_iter().map(|(key, ..)| key).collect();
    Ok(())
}

fn name(db: i64, key: &[u8]) -> String {
    format!("{} (database {db})", shown_bytes(key))
}

fn select(old: &mut Link, ours: &mut Link, db: i64) -> Result<()> {
    for link in [old, ours] {
        link.ask(&["SELECT", &db.to_string()])?;
    }
    Ok(())
}

fn texts(values: &[Value]) -> Vec<Vec<u8>> {
    values.iter().filter_map(Value::as_bytes).map(<[u8]>::to_vec).collect()
}

fn sample(old: &mut Link, count: usize) -> Result<Vec<Vec<u8>>> {
    let keys = texts(&old.pipeline(&vec![vec!["RANDOMKEY"]; count])?);
    Ok(keys.into_iter().collect::<BTreeSet<_>>().into_iter().collect())
}

/// Of each key whether both have the same.
fn alike(old: &mut Link, ours: &mut Link, keys: &[Vec<u8>]) -> Result<Vec<bool>> {
    let ask = |words: &[&str]| -> Vec<Vec<Vec<u8>>> {
        let word = |word: &&str| word.as_bytes().to_vec();
        let command = |key: &Vec<u8>| words.iter().map(word).chain([key.clone()]).collect();
        keys.iter().map(command).collect()
    };
    let sizes = old.pipeline(&ask(&["MEMORY", "USAGE"]))?;
    let is_large: Vec<bool> = sizes.iter().map(|size| size.as_int().is_some_and(|size| size > LARGE)).collect();
    // Of a large value its type takes the place of its payload; the length comes below.
    let dumps: Vec<Vec<Vec<u8>>> = ask(&["DUMP"])
        .into_iter()
        .zip(ask(&["TYPE"]))
        .zip(&is_large)
        .map(|((dump, kind), is_large)| if *is_large { kind } else { dump })
        .collect();
    let (theirs, mine) = (old.pipeline(&dumps)?, ours.pipeline(&dumps)?);
    let times = ask(&["PEXPIRETIME"]);
    let (their_times, my_times) = (old.pipeline(&times)?, ours.pipeline(&times)?);
    let mut alike = Vec::with_capacity(keys.len());
    for (at, key) in keys.iter().enumerate() {
        // Servers before 7.0 do not tell the time.
        let same_time = their_times[at].as_error().is_some() || their_times[at] == my_times[at];
        let same = match (&theirs[at], &mine[at]) {
            (Value::Null, Value::Null) => true,
            (Value::Null, _) | (_, Value::Null) => false,
            _ if is_large[at] => same_value(old, ours, key, true)?,
            (one, other) if [one, other].into_iter().map(payload).any(rdb::dump::has_member_ttls) => {
                decoded(one).zip(decoded(other)).is_some_and(|(a, b)| Fingerprint::of(&a) == Fingerprint::of(&b))
            }
            (one, other) => payload(one) == payload(other) || same_value(old, ours, key, false)?,
        };
        alike.push(same && same_time);
    }
    Ok(alike)
}

fn payload(value: &Value) -> &[u8] {
    let bytes = value.as_bytes().unwrap_or_default();
    &bytes[..bytes.len().saturating_sub(TAIL)]
}

/// Reads a value as what it is; of a large one the length.
fn same_value(old: &mut Link, ours: &mut Link, key: &[u8], is_large: bool) -> Result<bool> {
    let kind = old.ask(&[b"TYPE".as_slice(), key])?;
    let (length, read): (&[&str], &[&str]) = match kind.as_bytes().unwrap_or_default() {
        b"string" => (&["STRLEN", "K"], &["GET", "K"]),
        // Redis' compressed bitmaps are strings here, and refuse GET there.
        b"bitmap" if !is_large => return Ok(string(old, key)?.zip(string(ours, key)?).is_some_and(|(a, b)| a == b)),
        b"bitmap" => (&["BITCOUNT", "K"], &[]),
        b"list" => (&["LLEN", "K"], &["LRANGE", "K", "0", "-1"]),
        b"set" => (&["SCARD", "K"], &["SMEMBERS", "K"]),
        b"hash" => (&["HLEN", "K"], &["HGETALL", "K"]),
        b"zset" => (&["ZCARD", "K"], &["ZRANGE", "K", "0", "-1", "WITHSCORES"]),
        b"stream" => (&["XLEN", "K"], &["XRANGE", "K", "-", "+"]),
        b"array" => (&["ARCOUNT", "K"], &["ARSCAN", "K", "0", "18446744073709551614"]),
        b"vectorset" => (&["VCARD", "K"], &["VCARD", "K"]),
        other => return ValueType::named(other).map_or(Ok(false), |of| same_extension(old, ours, of, key, is_large)),
    };
    let words: Vec<&[u8]> = if is_large { length } else { read }
        .iter()
        .map(|word| if *word == "K" { key } else { word.as_bytes() })
        .collect();
    let (theirs, mine) = (old.try_ask(&words)?, ours.try_ask(&words)?);
    let is_unordered = matches!(kind.as_bytes(), Some(b"set" | b"hash")) && !is_large;
    let width = if kind.as_bytes() == Some(b"hash") { 2 } else { 1 };
    let same = if is_unordered { sorted(&theirs, width) == sorted(&mine, width) } else { theirs == mine };
    let has_groups = kind.as_bytes() == Some(b"stream");
    Ok(same && theirs.as_error().is_none() && (!has_groups || groups(old, key)? == groups(ours, key)?))
}

/// Compares values of a type that has a descriptor: by their decoded payloads, and then by replies. Equal content may be stored
/// differently, for example in other chunks.
fn same_extension(old: &mut Link, ours: &mut Link, of: &ValueType, key: &[u8], is_large: bool) -> Result<bool> {
    if !is_large
        && extension(old, key)?
            .zip(extension(ours, key)?)
            .is_some_and(|(theirs, mine)| digest(&theirs) == digest(&mine) || theirs.resembles(&mine))
    {
        return Ok(true);
    }
    let size = of.size.map(|size| size.words.iter().map(|word| word.as_bytes()).chain([key]).collect());
    let reads: Vec<Vec<&[u8]>> = of.sample.reads_of(key).filter(|_| !is_large).chain(size).collect();
    for words in &reads {
        let theirs = old.try_ask(words)?;
        if theirs.as_error().is_some() || theirs != ours.try_ask(words)? {
            return Ok(false);
        }
    }
    Ok(is_large || !reads.is_empty())
}

fn string(link: &mut Link, key: &[u8]) -> Result<Option<RawString>> {
    let payload = link.ask(&[b"DUMP".as_slice(), key])?;
    Ok(match content(&payload) {
        Some(Content::Int(number)) => Some(RawString::from_bytes(number.to_string().as_bytes())),
        Some(Content::Bytes(bytes)) => Some(RawString::from_bytes(bytes)),
        Some(Content::Value(value::Value::Raw(string))) => Some(string),
        _ => None,
    })
}

fn content(dump: &Value) -> Option<Content<'_>> {
    rdb::dump::read(dump.as_bytes()?, &Limits::default(), Acceptance::Relaxed, true).ok()
}

fn decoded(dump: &Value) -> Option<value::Value> {
    if let Content::Value(value) = content(dump)? { Some(value) } else { None }
}

fn extension(link: &mut Link, key: &[u8]) -> Result<Option<Extension>> {
    let value = decoded(&link.ask(&[b"DUMP".as_slice(), key])?);
    Ok(if let Some(value::Value::Extension(value)) = value { Some(value) } else { None })
}

fn digest(value: &Extension) -> Digest {
    let mut digest = Digest::default();
    value.digest(&mut digest);
    digest
}

/// Members, or fields with their values, in an order of their own.
fn sorted(reply: &Value, width: usize) -> Vec<Vec<Vec<u8>>> {
    let mut items: Vec<Vec<Vec<u8>>> = reply.as_array().unwrap_or_default().chunks(width).map(texts).collect();
    items.sort_unstable();
    items
}

/// What counts of the groups of a stream.
fn groups(link: &mut Link, key: &[u8]) -> Result<Vec<Vec<Value>>> {
    let reply = link.ask(&[b"XINFO".as_slice(), b"GROUPS", key])?;
    let counts = |name: &Value| matches!(name.as_bytes(), Some(b"name" | b"pending" | b"last-delivered-id"));
    let group = |group: &Value| {
        let fields = group.as_array().unwrap_or_default().as_chunks::<2>().0.iter();
        fields.filter(|pair| counts(&pair[0])).map(|pair| pair[1].clone()).collect()
    };
    Ok(reply.as_array().unwrap_or_default().iter().map(group).collect())
}
