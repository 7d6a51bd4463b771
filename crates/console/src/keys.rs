//! Keys: found in pages, never all at once, and each shown by its type.
//!
//! `SCAN` goes through the primaries one after the other. A page ends when it is full or when a while has passed, so that a rare name
//! among a billion keys is looked for in many short requests, each of which says how far it has come.

use std::time::{Duration, Instant};

use client::{Client, Value};

use crate::ask::{call, connect, primaries};
use crate::json::{self, Json, object};
use crate::link::{away, refusal};
use crate::watch::Watch;

/// Keys of a page.
const PAGE: usize = 100;

/// How long a page may be looked for.
const WHILE: Duration = Duration::from_millis(400);

/// Letters of a key or element in a list.
const CELL: usize = 2048;

/// Bytes of a string on one page, and of the elements of other types, about.
const TEXT: usize = 16 * 1024;
const ELEMENTS: u64 = 1 << 20;

/// What is looked for.
#[derive(Default)]
pub struct Search<'a> {
    /// A pattern as `SCAN` has it, or a part of a name.
    pub pattern: &'a str,
    /// Empty for all.
    pub kind: &'a str,
    /// Where the last page has ended: `<place> <cursor>`. Empty at the beginning.
    pub after: &'a str,
    pub database: i64,
}

/// A page of keys.
pub fn list(watch: &Watch, search: &Search<'_>) -> Result<Json, String> {
    // Without a pattern nearly all that is looked at is found.
    let count = if search.pattern.is_empty() && search.kind.is_empty() { PAGE } else { 1000 };
    let mut found = Vec::new();
    let (after, looked) = walk(watch, search, count, |client, place, keys| {
        found.extend(details(client, place, keys)?);
        Ok(found.len() >= PAGE)
    })?;
    Ok(object! { "keys": found, "after": after, "looked": looked })
}

/// Goes on through the keys of all primaries, for a while or until `take` has enough; `count` of them at once. Tells where the next page
/// begins, and how many were looked at.
pub fn walk(
    watch: &Watch,
    search: &Search<'_>,
    count: usize,
    mut take: impl FnMut(&mut Client, &str, Vec<Vec<u8>>) -> Result<bool, String>,
) -> Result<(Option<String>, u64), String> {
    let until = Instant::now() + WHILE;
    let places = primaries(watch);
    let (start, mut cursor) = match search.after.split_once(' ') {
        Some((place, cursor)) => (place, cursor.to_owned()),
        None => ("", "0".to_owned()),
    };
    if places.is_empty() {
        return Err("No primary answers at the moment.".to_owned());
    }
    if !start.is_empty() && !places.iter().any(|place| place == start) {
        return Err(format!("{start} is no primary any more: begin the search anew."));
    }
    let pattern = pattern(search.pattern);
    let mut looked = 0_u64;
    for place in places.iter().skip_while(|place| !start.is_empty() && *place != start) {
        let mut client = connect(watch, place, search.database)?;
        loop {
            let mut words =
                vec![b"SCAN".to_vec(), cursor.clone().into_bytes(), b"COUNT".to_vec(), count.to_string().into()];
            if !pattern.is_empty() {
                words.extend([b"MATCH".to_vec(), pattern.clone()]);
            }
            if !search.kind.is_empty() {
                words.extend([b"TYPE".to_vec(), search.kind.into()]);
            }
            let (next, keys) = page(&call(&mut client, &words)?)?;
            looked += count as u64;
            let is_enough = take(&mut client, place, keys)?;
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
fn page(reply: &Value) -> Result<(String, Vec<Vec<u8>>), String> {
    if let Some(text) = reply.as_error() {
        return Err(refusal(text));
    }
    let parts = reply.as_array().unwrap_or_default();
    let cursor = parts.first().and_then(Value::as_str).unwrap_or("0").to_owned();
    let items = parts.get(1).and_then(Value::as_array).unwrap_or_default();
    Ok((cursor, items.iter().map(|item| item.as_bytes().unwrap_or_default().to_vec()).collect()))
}

/// A pattern from what somebody typed: a part of a name becomes `*part*`, and `\x00` stands for a byte.
fn pattern(typed: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut rest = typed.as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        let hex = after.strip_prefix(b"x").and_then(|after| after.get(..2));
        let hex = hex.filter(|_| byte == b'\\').and_then(|pair| json::unhex(std::str::from_utf8(pair).ok()?));
        match hex {
            Some(byte) => {
                bytes.push(b'\\');
                bytes.extend(byte);
                rest = &after[3..];
            }
            None => {
                bytes.push(byte);
                rest = after;
            }
        }
    }
    if bytes.is_empty() || typed.contains(['*', '?', '[']) {
        return bytes;
    }
    [b"*", bytes.as_slice(), b"*"].concat()
}

/// What stands beside the names of keys in a list.
pub fn details(client: &mut Client, place: &str, keys: Vec<Vec<u8>>) -> Result<Vec<Json>, String> {
    let questions = |key: &Vec<u8>| {
        let ask = |words: &[&str]| words.iter().map(|word| word.as_bytes().to_vec()).chain([key.clone()]).collect();
        [ask(&["TYPE"]), ask(&["PTTL"]), ask(&["MEMORY", "USAGE"]), ask(&["OBJECT", "ENCODING"])]
    };
    let words: Vec<Vec<Vec<u8>>> = keys.iter().flat_map(questions).collect();
    let replies = client.pipeline(&words).map_err(|why| away(why).to_string())?;
    if let Some(text) = replies.first().and_then(Value::as_error) {
        return Err(refusal(text));
    }
    let tell = |(key, replies): (&Vec<u8>, &[Value])| {
        object! {
            "id": json::hex(key),
            "key": json::bytes(key, CELL),
            "node": place,
            "type": replies[0].as_str(),
            "ttl": replies[1].as_int().filter(|time| *time >= 0),
            "memory": replies[2].as_int(),
            "encoding": replies[3].as_str(),
        }
    };
    // A key that is gone meanwhile has no type.
    let is_there = |(_, replies): &(&Vec<u8>, &[Value])| replies[0].as_str() != Some("none");
    Ok(keys.iter().zip(replies.chunks_exact(4)).filter(is_there).map(tell).collect())
}

/// A value, or a page of it.
pub fn show(watch: &Watch, place: &str, database: i64, key: &[u8], after: &str) -> Result<Json, String> {
    let mut client = connect(watch, place, database)?;
    let about = details(&mut client, place, vec![key.to_vec()])?.into_iter().next();
    let Some(about) = about else { return Err("This key is gone: it was deleted, or its time is over.".to_owned()) };
    let field = |name: &str| match &about {
        Json::Object(fields) => fields.iter().find(|(own, _)| *own == name).map(|(_, value)| value.clone()),
        _ => None,
    };
    let Some(Json::Text(kind)) = field("type") else { return Err("The server does not tell its type.".to_owned()) };
    let memory = if let Some(Json::Int(memory)) = field("memory") { memory as u64 } else { 0 };
    let value = Reader { client: &mut client, key, memory, after }.read(&kind)?;
    Ok(object! { "about": about, "value": value })
}

/// Reads one value of any type as a table.
struct Reader<'a> {
    client: &'a mut Client,
    key: &'a [u8],
    memory: u64,
    after: &'a str,
}

/// Names of columns, rows, and where the next page begins.
type Table = (&'static [&'static str], Vec<Vec<Json>>, Option<String>);

impl Reader<'_> {
    fn read(&mut self, kind: &str) -> Result<Json, String> {
        if kind == "string" {
            return self.string();
        }
        let count = match kind {
            "list" => "LLEN",
            "set" => "SCARD",
            "hash" => "HLEN",
            "zset" => "ZCARD",
            "stream" => "XLEN",
            "vectorset" => "VCARD",
            "array" => "ARCOUNT",
            _ => {
                return Err(format!(
                    "Values of the type {kind} belong to a module, and only its own commands can read them."
                ));
            }
        };
        let count = self.ask(count, &[])?.as_int().unwrap_or(0).max(0) as u64;
        let page = (ELEMENTS / (self.memory / count.max(1)).max(1)).clamp(1, PAGE as u64);
        let (columns, rows, next) = match kind {
            "list" => self.list(count, page)?,
            "zset" => self.zset(count, page)?,
            "stream" => self.stream(page)?,
            "vectorset" => self.vectors(page)?,
            "array" => self.array(page)?,
            _ => self.scanned(kind, page)?,
        };
        let rows = Json::list(rows);
        Ok(object! { "count": count, "columns": Json::list(columns.iter().copied()), "rows": rows, "after": next })
    }

    fn ask(&mut self, verb: &str, rest: &[&str]) -> Result<Value, String> {
        let words: Vec<&[u8]> =
            [verb.as_bytes(), self.key].into_iter().chain(rest.iter().map(|word| word.as_bytes())).collect();
        let reply = call(self.client, &words)?;
        reply.as_error().map_or(Ok(()), |text| Err(refusal(text)))?;
        Ok(reply)
    }

    fn from(&self) -> u64 {
        self.after.parse().unwrap_or(0)
    }

    fn string(&mut self) -> Result<Json, String> {
        let from = self.from();
        let count = self.ask("STRLEN", &[])?.as_int().unwrap_or(0).max(0) as u64;
        let end = from + TEXT as u64;
        let text = self.ask("GETRANGE", &[&from.to_string(), &(end - 1).to_string()])?;
        let text = json::bytes(text.as_bytes().unwrap_or_default(), TEXT);
        Ok(object! { "count": count, "text": text, "from": from, "after": (end < count).then(|| end.to_string()) })
    }

    fn list(&mut self, count: u64, page: u64) -> Result<Table, String> {
        let from = self.from();
        let reply = self.ask("LRANGE", &[&from.to_string(), &(from + page - 1).to_string()])?;
        let items = reply.as_array().unwrap_or_default();
        let rows = items.iter().zip(from..).map(|(item, at)| vec![Json::from(at), cell(item)]).collect();
        Ok((&["place", "value"], rows, next(from + page, count)))
    }

    fn array(&mut self, page: u64) -> Result<Table, String> {
        let [from, last, most] = [self.from(), u64::MAX - 1, page + 1].map(|number| number.to_string());
        let reply = self.ask("ARSCAN", &[&from, &last, "LIMIT", &most])?;
        // Indexes are texts here: they may be too large for the numbers of the protocol, and of a browser.
        let mut pairs = reply.as_array().unwrap_or_default().iter().filter_map(|pair| {
            let [index, item] = pair.as_array()? else { return None };
            Some((index.as_str().map(str::to_owned).or_else(|| Some(index.as_int()?.to_string()))?, item))
        });
        let rows =
            pairs.by_ref().take(page as usize).map(|(index, item)| vec![Json::from(index), cell(item)]).collect();
        Ok((&["index", "value"], rows, pairs.next().map(|(index, _)| index)))
    }

    fn zset(&mut self, count: u64, page: u64) -> Result<Table, String> {
        let from = self.from();
        let reply = self.ask("ZRANGE", &[&from.to_string(), &(from + page - 1).to_string(), "WITHSCORES"])?;
        let pairs = reply.as_array().unwrap_or_default().chunks_exact(2);
        let rows = pairs.zip(from..).map(|(pair, at)| vec![Json::from(at), cell(&pair[1]), cell(&pair[0])]).collect();
        Ok((&["place", "score", "member"], rows, next(from + page, count)))
    }

    fn scanned(&mut self, kind: &str, page: u64) -> Result<Table, String> {
        let cursor = if self.after.is_empty() { "0" } else { self.after };
        let verb = if kind == "hash" { "HSCAN" } else { "SSCAN" };
        let reply = self.ask(verb, &[cursor, "COUNT", &page.to_string()])?;
        let (cursor, items) = self::page(&reply)?;
        let after = Some(cursor).filter(|cursor| cursor != "0");
        let shown = |item: &Vec<u8>| json::bytes(item, CELL);
        if kind == "set" {
            return Ok((&["member"], items.iter().map(|item| vec![shown(item)]).collect(), after));
        }
        let times = self.times(&items)?;
        let pairs = items.chunks_exact(2);
        if times.iter().any(Option::is_some) {
            let rows =
                pairs.zip(times).map(|(pair, time)| vec![shown(&pair[0]), shown(&pair[1]), time.into()]).collect();
            return Ok((&["field", "value", "time to live"], rows, after));
        }
        Ok((&["field", "value"], pairs.map(|pair| vec![shown(&pair[0]), shown(&pair[1])]).collect(), after))
    }

    /// How many milliseconds the fields of a hash have left, where a server knows such times.
    fn times(&mut self, items: &[Vec<u8>]) -> Result<Vec<Option<i64>>, String> {
        let fields: Vec<&[u8]> = items.iter().step_by(2).map(Vec::as_slice).collect();
        let count = fields.len().to_string();
        let head: [&[u8]; 4] = [b"HPTTL", self.key, b"FIELDS", count.as_bytes()];
        let reply = call(self.client, &head.into_iter().chain(fields).collect::<Vec<_>>())?;
        let times = reply.as_array().unwrap_or_default().iter();
        let mut times: Vec<_> = times.map(|time| time.as_int().filter(|time| *time >= 0)).collect();
        times.resize(items.len() / 2, None);
        Ok(times)
    }

    fn stream(&mut self, page: u64) -> Result<Table, String> {
        let from = if self.after.is_empty() { "-" } else { self.after };
        let reply = self.ask("XRANGE", &[from, "+", "COUNT", &(page + 1).to_string()])?;
        let entries = reply.as_array().unwrap_or_default();
        let id = |entry: &Value| entry.as_array()?.first()?.as_str().map(str::to_owned);
        let row = |entry: &Value| {
            let parts = entry.as_array().unwrap_or_default();
            let fields = parts.get(1).and_then(Value::as_array).unwrap_or_default();
            let pair = |pair: &[Value]| {
                let text = |value: &Value| json::legible(value.as_bytes().unwrap_or_default()).0;
                format!("{}: {}", text(&pair[0]), text(&pair[1]))
            };
            let text = fields.chunks_exact(2).map(pair).collect::<Vec<_>>().join("\n");
            vec![Json::from(id(entry)), json::bytes(text.as_bytes(), CELL)]
        };
        let after = entries.get(page as usize).and_then(id);
        Ok((&["id", "fields"], entries.iter().take(page as usize).map(row).collect(), after))
    }

    /// Members have no order by which they could be paged: some of them, at random.
    fn vectors(&mut self, page: u64) -> Result<Table, String> {
        let reply = self.ask("VRANDMEMBER", &[&page.to_string()])?;
        let members = reply.as_array().unwrap_or_default();
        let ask = |member: &Value| {
            vec![b"VGETATTR".to_vec(), self.key.to_vec(), member.as_bytes().unwrap_or_default().to_vec()]
        };
        let words: Vec<Vec<Vec<u8>>> = members.iter().map(ask).collect();
        let attributes = self.client.pipeline(&words).map_err(|why| away(why).to_string())?;
        let rows = members.iter().zip(&attributes).map(|(member, own)| vec![cell(member), cell(own)]).collect();
        Ok((&["some members", "attributes"], rows, None))
    }
}

fn next(from: u64, count: u64) -> Option<String> {
    (from < count).then(|| from.to_string())
}

fn cell(value: &Value) -> Json {
    value.as_bytes().map_or(Json::Null, |bytes| json::bytes(bytes, CELL))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_typed_becomes_a_pattern() {
        for (typed, expect) in [
            ("", &b""[..]),
            ("user", b"*user*"),
            ("user:*", b"user:*"),
            (r"a\x00b", b"*a\\\x00b*"),
            (r"\x2a?", b"\\*?"),
            (r"a\xz", b"*a\\xz*"),
        ] {
            assert_eq!(pattern(typed), expect, "{typed}");
        }
    }
}
