//! The value of a key, read in pages and laid out for its type.

use client::Value;
use discovery::Fields;
use serde_json::{Value as Json, json};

use crate::ask::connect;
use crate::document;
use crate::error::Error;
use crate::json;
use crate::keys::{CELL, PAGE, details, page};
use crate::link::Link;
use crate::series;
use crate::sketch;
use crate::watch::Watch;

/// Bytes of a string per page, and the approximate bytes of elements per page for other types.
const TEXT: usize = 16 * 1024;
const ELEMENTS: u64 = 1 << 20;

/// Consumer groups listed for a stream.
const GROUPS: usize = 100;

/// Which part of a value to read, and how.
pub struct Part<'a> {
    /// Where the previous page ended; empty for the first.
    pub after: &'a str,
    /// `geo` reads a sorted set as a geo set. `auto` recognizes geo sets and HyperLogLogs, and reads a stream newest first and with
    /// its consumer groups. Anything else reads the value as it is stored.
    pub view: &'a str,
}

/// A value, or a page of it.
pub fn show(watch: &Watch, place: &str, database: i64, key: &[u8], part: &Part<'_>) -> Result<Json, Error> {
    let mut client = connect(watch, place, database)?;
    let about = details(&mut client, place, vec![key.to_vec()])?.into_iter().next();
    let Some(about) = about else { return Err(Error::KeyGone) };
    let kind = about["type"].as_str().ok_or(Error::KeyGone)?;
    let memory = about["memory"].as_u64().unwrap_or(0);
    let value = Reader { client: &mut client, key, memory, after: part.after, view: part.view }.read(kind)?;
    Ok(json!({ "about": about, "value": value }))
}

/// Reads one value of any type as a table.
struct Reader<'a> {
    client: &'a mut Link,
    key: &'a [u8],
    memory: u64,
    after: &'a str,
    view: &'a str,
}

/// Names of columns, rows, and where the next page begins.
type Table = (&'static [&'static str], Vec<Vec<Json>>, Option<String>);

impl Reader<'_> {
    fn read(&mut self, kind: &str) -> Result<Json, Error> {
        if kind == "string" {
            return self.string();
        }
        if kind == document::TYPE {
            return document::read(self.client, self.key, self.after);
        }
        if kind == series::TYPE {
            let after = self.after;
            return series::read(&mut |verb, rest| self.ask(verb, rest), after);
        }
        let (memory, from) = (self.memory, self.from());
        if let Some(view) = sketch::read(&mut |verb, rest| self.ask(verb, rest), kind, memory, from)? {
            return Ok(view);
        }
        let count = match kind {
            "list" => "LLEN",
            "set" => "SCARD",
            "hash" => "HLEN",
            "zset" => "ZCARD",
            "stream" => "XLEN",
            "vectorset" => "VCARD",
            "array" => "ARCOUNT",
            _ => return self.parameters(kind),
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
        let rows = Json::from_iter(rows);
        let has_groups = kind == "stream" && self.view == "auto" && self.after.is_empty();
        let groups = if has_groups { self.groups()? } else { Json::Null };
        let columns = Json::from_iter(columns.iter().copied());
        Ok(json!({ "count": count, "columns": columns, "rows": rows, "after": next, "groups": groups }))
    }

    /// For a type without a view of its own: the reply of its `INFO` command, such as `BF.INFO`.
    fn parameters(&mut self, kind: &str) -> Result<Json, Error> {
        let prefix = ::value::ValueType::named(kind.as_bytes()).and_then(|of| of.sample.read.first()?.split_once('.'));
        let (prefix, _) = prefix.ok_or_else(|| Error::ModuleType(kind.to_owned()))?;
        let reply = self.ask(&format!("{prefix}.INFO"), &[])?;
        let shown = |value: &Value| value.as_int().map_or_else(|| cell(value), Json::from);
        let pairs = reply.as_array().unwrap_or_default().chunks_exact(2);
        let rows = Json::from_iter(pairs.map(|pair| vec![cell(&pair[0]), shown(&pair[1])]));
        Ok(json!({ "count": null, "columns": ["parameter", "value"], "rows": rows, "after": null, "groups": null }))
    }

    /// The consumer groups of a stream; null if the user may not list them.
    fn groups(&mut self) -> Result<Json, Error> {
        let reply = self.client.call(&[b"XINFO", &b"GROUPS"[..], self.key])?;
        let group = |group: &Value| {
            let fields = Fields::of_reply(group);
            json!({
                "name": group.as_array().and_then(|pairs| pairs.get(1)).map(cell),
                "consumers": fields.int("consumers"),
                "pending": fields.int("pending"),
                "delivered": fields.get("last-delivered-id"),
                "lag": fields.int("lag"),
            })
        };
        Ok(reply.as_array().map(|groups| Json::from_iter(groups.iter().take(GROUPS).map(group))).into())
    }

    /// The estimate and encoding of a HyperLogLog, or null if the string that starts with `head` is none.
    fn hyperloglog(&mut self, head: &[u8]) -> Result<Json, Error> {
        let Some([encoding, ..]) = head.strip_prefix(b"HYLL") else { return Ok(Json::Null) };
        // With a single key, PFCOUNT writes its cached result into the value, and replicates that.
        let estimate = self.client.call(&[b"PFCOUNT", self.key, self.key])?.as_int();
        let encoding = if *encoding == 0 { "dense" } else { "sparse" };
        Ok(estimate.map(|estimate| json!({ "cardinality": estimate, "encoding": encoding })).into())
    }

    fn ask(&mut self, verb: &str, rest: &[&str]) -> Result<Value, Error> {
        let words: Vec<&[u8]> =
            [verb.as_bytes(), self.key].into_iter().chain(rest.iter().map(|word| word.as_bytes())).collect();
        self.client.ask(&words)
    }

    fn from(&self) -> u64 {
        self.after.parse().unwrap_or(0)
    }

    fn string(&mut self) -> Result<Json, Error> {
        let from = self.from();
        let count = self.ask("STRLEN", &[])?.as_int().unwrap_or(0).max(0) as u64;
        let end = from.saturating_add(TEXT as u64);
        let text = self.ask("GETRANGE", &[&from.to_string(), &(end - 1).to_string()])?;
        let text = text.as_bytes().unwrap_or_default();
        let hyperloglog = if self.view == "auto" && from == 0 { self.hyperloglog(text)? } else { Json::Null };
        let (text, after) = (json::bytes(text, TEXT), (end < count).then(|| end.to_string()));
        Ok(json!({ "count": count, "text": text, "from": from, "after": after, "hyperloglog": hyperloglog }))
    }

    fn list(&mut self, count: u64, page: u64) -> Result<Table, Error> {
        let from = self.from();
        let reply = self.ask("LRANGE", &[&from.to_string(), &from.saturating_add(page - 1).to_string()])?;
        let items = reply.as_array().unwrap_or_default();
        let rows = items.iter().zip(from..=u64::MAX).map(|(item, at)| vec![Json::from(at), cell(item)]).collect();
        Ok((&["place", "value"], rows, next(from.saturating_add(page), count)))
    }

    fn array(&mut self, page: u64) -> Result<Table, Error> {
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

    fn zset(&mut self, count: u64, page: u64) -> Result<Table, Error> {
        let from = self.from();
        let reply =
            self.ask("ZRANGE", &[&from.to_string(), &from.saturating_add(page - 1).to_string(), "WITHSCORES"])?;
        let pairs = reply.as_array().unwrap_or_default().chunks_exact(2);
        let looks_geo = self.view == "auto" && pairs.clone().all(|pair| is_geohash(&pair[1]));
        if self.view == "geo" || looks_geo {
            let members = pairs.clone().map(|pair| pair[0].as_bytes().unwrap_or_default());
            let positions = self.client.call(&[b"GEOPOS", self.key].into_iter().chain(members).collect::<Vec<_>>())?;
            if let Some(positions) = positions.as_array() {
                let row = |(pair, position): (&[Value], &Value)| {
                    let degrees = |at: usize| Json::from(position.as_array().and_then(|both| both.get(at)?.as_str()));
                    vec![cell(&pair[0]), degrees(0), degrees(1), cell(&pair[1])]
                };
                let rows = pairs.zip(positions).map(row).collect();
                return Ok((
                    &["member", "longitude", "latitude", "score"],
                    rows,
                    next(from.saturating_add(page), count),
                ));
            }
        }
        let rows =
            pairs.zip(from..=u64::MAX).map(|(pair, at)| vec![Json::from(at), cell(&pair[1]), cell(&pair[0])]).collect();
        Ok((&["place", "score", "member"], rows, next(from.saturating_add(page), count)))
    }

    fn scanned(&mut self, kind: &str, page: u64) -> Result<Table, Error> {
        let cursor = if self.after.is_empty() { "0" } else { self.after };
        let verb = if kind == "hash" { "HSCAN" } else { "SSCAN" };
        let reply = self.ask(verb, &[cursor, "COUNT", &page.to_string()])?;
        let (cursor, items) = self::page(&reply);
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
    fn times(&mut self, items: &[Vec<u8>]) -> Result<Vec<Option<i64>>, Error> {
        let fields: Vec<&[u8]> = items.iter().step_by(2).map(Vec::as_slice).collect();
        let count = fields.len().to_string();
        let head: [&[u8]; 4] = [b"HPTTL", self.key, b"FIELDS", count.as_bytes()];
        let reply = self.client.call(&head.into_iter().chain(fields).collect::<Vec<_>>())?;
        let times = reply.as_array().unwrap_or_default().iter();
        let mut times: Vec<_> = times.map(|time| time.as_int().filter(|time| *time >= 0)).collect();
        times.resize(items.len() / 2, None);
        Ok(times)
    }

    fn stream(&mut self, page: u64) -> Result<Table, Error> {
        let (verb, first, last) = if self.view == "auto" { ("XREVRANGE", "+", "-") } else { ("XRANGE", "-", "+") };
        let from = if self.after.is_empty() { first } else { self.after };
        let reply = self.ask(verb, &[from, last, "COUNT", &(page + 1).to_string()])?;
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
    fn vectors(&mut self, page: u64) -> Result<Table, Error> {
        let reply = self.ask("VRANDMEMBER", &[&page.to_string()])?;
        let members = reply.as_array().unwrap_or_default();
        let ask = |member: &Value| {
            vec![b"VGETATTR".to_vec(), self.key.to_vec(), member.as_bytes().unwrap_or_default().to_vec()]
        };
        let words: Vec<Vec<Vec<u8>>> = members.iter().map(ask).collect();
        let attributes = self.client.pipeline(&words)?;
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

/// Whether a score could be a 52-bit geohash. Lower ones lie in Antarctica, and are far more likely counters or timestamps.
fn is_geohash(score: &Value) -> bool {
    score.as_str().and_then(|text| text.parse::<u64>().ok()).is_some_and(|hash| (1 << 44..1 << 52).contains(&hash))
}
