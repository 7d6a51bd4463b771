//! The value of a key, read in pages and laid out for its type.

use std::time::{Duration, Instant};

use client::Value;
use serde_json::{Value as Json, json};

use crate::consumers;
use crate::document;
use crate::error::Error;
use crate::json;
use crate::keys::{self, CELL, PAGE, WHILE, details, into_bytes, items};
use crate::link::Link;
use crate::pattern::Pattern;
use crate::series;
use crate::sketch;

/// Bytes of a string per page, and the approximate bytes of elements per page for other types.
const TEXT: usize = 16 * 1024;
const ELEMENTS: u64 = 1 << 20;

/// Elements examined at once under a filter.
const FILTERED: u64 = 1000;

/// How long an element is looked for after the page that listed it, since other clients may have shifted it.
const SEARCH: Duration = Duration::from_secs(3);

/// Which part of a value to read, and how.
#[derive(Clone, Copy)]
pub struct Part<'a> {
    /// Where the previous page ended; empty for the first.
    pub after: &'a str,
    /// `geo` reads a sorted set as a geo set. `auto` recognizes HyperLogLogs, and reads a stream newest first and with its consumer
    /// groups. Anything else reads the value as it is stored.
    pub view: &'a str,
    /// A pattern or a part: of a field or member, which the server matches, or of the content of any other element.
    pub filter: &'a str,
}

/// A value, or a page of it.
pub fn show(client: &mut Link, key: &[u8], part: &Part<'_>) -> Result<Json, Error> {
    let about = details(client, vec![key.to_vec()])?.into_iter().next();
    let Some(about) = about else { return Err(Error::KeyGone) };
    // Without a type, TYPE was refused.
    let Some(kind) = about["type"].as_str() else { return client.ask(&[b"TYPE", key]).and(Err(Error::KeyGone)) };
    let value = Reader::new(client, key, about["memory"].as_u64().unwrap_or(0), part).read(kind)?;
    Ok(json!({ "about": about, "value": value }))
}

/// All bytes of the truncated cell with this digest. An index or a name would not do: the element at an index changes, and a
/// name can itself be truncated.
pub fn element(client: &mut Link, key: &[u8], kind: &str, part: &Part<'_>, wanted: &str) -> Result<Vec<u8>, Error> {
    let memory = client.call(&[b"MEMORY", &b"USAGE"[..], key])?.as_int().unwrap_or(0).max(0) as u64;
    let mut reader = Reader::new(client, key, memory, part);
    let (count, until) = (reader.count(kind)?.ok_or(Error::ElementGone)?, Instant::now() + SEARCH);
    loop {
        let (_, rows, next) = reader.table(kind, count)?;
        let mut all = rows.into_iter().flatten().flat_map(Cell::into_data);
        if let Some(bytes) = all.find(|bytes| bytes.len() > CELL && json::digest(bytes) == wanted) {
            return Ok(bytes);
        }
        reader.after = next.filter(|_| Instant::now() < until).ok_or(Error::ElementGone)?;
    }
}

/// Reads one value of any type as a table.
struct Reader<'a> {
    client: &'a mut Link,
    key: &'a [u8],
    memory: u64,
    after: String,
    view: &'a str,
    filter: Pattern,
    /// The filter as it was typed.
    typed: &'a str,
}

enum Cell {
    /// An index, ID, score or time.
    Label(Json),
    Data(Vec<u8>),
    /// The alternating names and values of a stream entry.
    Pairs(Vec<Vec<u8>>),
}

impl Cell {
    fn label(value: impl Into<Json>) -> Cell {
        Cell::Label(value.into())
    }

    fn into_data(self) -> Vec<Vec<u8>> {
        match self {
            Cell::Label(_) => Vec::new(),
            Cell::Data(bytes) => vec![bytes],
            Cell::Pairs(all) => all,
        }
    }

    fn matches(&self, pattern: &Pattern) -> bool {
        match self {
            Cell::Label(_) => false,
            Cell::Data(bytes) => pattern.matches(bytes),
            Cell::Pairs(all) => all.iter().any(|bytes| pattern.matches(bytes)),
        }
    }

    fn into_json(self) -> Json {
        let preview = |bytes: &Vec<u8>| {
            let mut cell = json::bytes(bytes, CELL);
            cell["digest"] = json::digest(bytes).into();
            cell
        };
        match self {
            Cell::Label(label) => label,
            Cell::Data(bytes) => preview(&bytes),
            Cell::Pairs(all) => {
                let text = |bytes: &[u8]| json::legible(&bytes[..json::boundary(bytes, CELL)]).0;
                let lines = all.as_chunks::<2>().0.iter().map(|pair| format!("{}: {}", text(&pair[0]), text(&pair[1])));
                let mut cell = json::bytes(Vec::from_iter(lines).join("\n").as_bytes(), CELL);
                cell["pairs"] =
                    all.as_chunks::<2>().0.iter().map(|pair| Json::from_iter(pair.iter().map(preview))).collect();
                cell
            }
        }
    }
}

/// Names of columns, rows, and where the next page begins.
type Table = (&'static [&'static str], Vec<Vec<Cell>>, Option<String>);

impl<'a> Reader<'a> {
    fn new(client: &'a mut Link, key: &'a [u8], memory: u64, part: &Part<'a>) -> Reader<'a> {
        let Part { after, view, filter: typed } = *part;
        Reader { client, key, memory, after: after.to_owned(), view, filter: Pattern::new(typed), typed }
    }

    fn read(&mut self, kind: &str) -> Result<Json, Error> {
        if kind == "string" {
            return self.string();
        }
        if kind == document::TYPE {
            return document::read(self.client, self.key, &self.after);
        }
        if kind == series::TYPE {
            let after = self.after.clone();
            return series::read(&mut |verb, rest| self.ask(verb, rest), &after);
        }
        let (memory, from) = (self.memory, self.from());
        if let Some(view) = sketch::read(&mut |verb, rest| self.ask(verb, rest), kind, memory, from)? {
            return Ok(view);
        }
        let Some(count) = self.count(kind)? else { return self.parameters(kind) };
        let has_groups = kind == "stream" && self.view == "auto" && self.after.is_empty();
        let groups = if has_groups { consumers::groups(self.client, self.key)? } else { Json::Null };
        let until = Instant::now() + WHILE;
        // Under a filter, pages without a match are skipped for a while.
        let (columns, rows, next) = loop {
            match self.table(kind, count)? {
                (_, rows, Some(next)) if rows.is_empty() && Instant::now() < until => self.after = next,
                table => break table,
            }
        };
        let rows = Json::from_iter(rows.into_iter().map(|row| Json::from_iter(row.into_iter().map(Cell::into_json))));
        Ok(json!({ "count": count, "columns": columns, "rows": rows, "after": next, "groups": groups }))
    }

    /// The number of elements; `None` for a type that is no collection.
    fn count(&mut self, kind: &str) -> Result<Option<u64>, Error> {
        let verb = match kind {
            "list" => "LLEN",
            "set" => "SCARD",
            "hash" => "HLEN",
            "zset" => "ZCARD",
            "stream" => "XLEN",
            "vectorset" => "VCARD",
            "array" => "ARCOUNT",
            _ => return Ok(None),
        };
        Ok(Some(self.ask(verb, &[])?.as_int().unwrap_or(0).max(0) as u64))
    }

    /// The matching elements of one page.
    fn table(&mut self, kind: &str, count: u64) -> Result<Table, Error> {
        let most = if self.filter.is_empty() { PAGE as u64 } else { FILTERED };
        let page = (ELEMENTS / (self.memory / count.max(1)).max(1)).clamp(1, most);
        let (columns, mut rows, next) = match kind {
            "list" => self.list(count, page)?,
            "zset" if self.filter.is_empty() => self.zset(count, page)?,
            "stream" => self.stream(page)?,
            "vectorset" => self.vectors(page)?,
            "array" => self.array(page)?,
            _ => return self.scanned(kind, page),
        };
        // Only a whole ID or its time finds a stream entry, because a few digits are a part of most IDs.
        let is_wanted = |id: &str| id == self.typed || id.split('-').next() == Some(self.typed);
        let has_id = |cell: &Cell| kind == "stream" && matches!(cell, Cell::Label(Json::String(id)) if is_wanted(id));
        rows.retain(|row| self.filter.is_empty() || row.iter().any(|cell| has_id(cell) || cell.matches(&self.filter)));
        Ok((columns, rows, next))
    }

    /// For a type without a view of its own: the reply of its `INFO` command, such as `BF.INFO`.
    fn parameters(&mut self, kind: &str) -> Result<Json, Error> {
        let prefix = ::value::ValueType::named(kind.as_bytes()).and_then(|of| of.sample.read.first()?.split_once('.'));
        let (prefix, _) = prefix.ok_or_else(|| Error::ModuleType(kind.to_owned()))?;
        let reply = self.ask(&format!("{prefix}.INFO"), &[])?;
        let shown = |value: &Value| value.as_int().map_or_else(|| cell(value), Json::from);
        let pairs = reply.as_array().unwrap_or_default().as_chunks::<2>().0.iter();
        let rows = Json::from_iter(pairs.map(|pair| vec![cell(&pair[0]), shown(&pair[1])]));
        Ok(json!({ "count": null, "columns": ["parameter", "value"], "rows": rows, "after": null, "groups": null }))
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
        // One more byte shows whether the page would end inside a character.
        let text =
            into_bytes(self.ask("GETRANGE", &[&from.to_string(), &from.saturating_add(TEXT as u64).to_string()])?);
        let text = &text[..json::boundary(&text, TEXT)];
        let hyperloglog = if self.view == "auto" && from == 0 { self.hyperloglog(text)? } else { Json::Null };
        let digest = json::digest(text);
        let (after, text) = (next(from.saturating_add(text.len() as u64), count), json::bytes(text, TEXT));
        Ok(
            json!({ "count": count, "text": text, "digest": digest, "from": from, "after": after, "hyperloglog": hyperloglog }),
        )
    }

    fn list(&mut self, count: u64, page: u64) -> Result<Table, Error> {
        let from = self.from();
        let reply = self.ask("LRANGE", &[&from.to_string(), &from.saturating_add(page - 1).to_string()])?;
        let rows = items(reply).zip(from..=u64::MAX).map(|(item, at)| vec![Cell::label(at), data(item)]).collect();
        Ok((&["place", "value"], rows, next(from.saturating_add(page), count)))
    }

    fn array(&mut self, page: u64) -> Result<Table, Error> {
        let [from, last, most] = [self.from(), u64::MAX - 1, page + 1].map(|number| number.to_string());
        let reply = self.ask("ARSCAN", &[&from, &last, "LIMIT", &most])?;
        // Indexes are texts here: they may be too large for the numbers of the protocol, and of a browser.
        let mut pairs = items(reply).map(items).filter_map(|mut pair| {
            let (index, item) = pair.next().zip(pair.next())?;
            Some((index.as_str().map(str::to_owned).or_else(|| Some(index.as_int()?.to_string()))?, item))
        });
        let rows = pairs.by_ref().take(page as usize).map(|(at, item)| vec![Cell::label(at), data(item)]).collect();
        Ok((&["index", "value"], rows, pairs.next().map(|(index, _)| index)))
    }

    fn zset(&mut self, count: u64, page: u64) -> Result<Table, Error> {
        let from = self.from();
        let reply =
            self.ask("ZRANGE", &[&from.to_string(), &from.saturating_add(page - 1).to_string(), "WITHSCORES"])?;
        let (pairs, next) = (pairs(items(reply).map(into_bytes)), next(from.saturating_add(page), count));
        if self.view == "geo" {
            let members = pairs.iter().map(|(member, _)| member.as_slice());
            let positions = self.client.call(&[b"GEOPOS", self.key].into_iter().chain(members).collect::<Vec<_>>())?;
            if let Some(positions) = positions.as_array() {
                let row = |((member, value), position): (Pair, &Value)| {
                    let degrees = |at: usize| Cell::label(position.as_array().and_then(|both| both.get(at)?.as_str()));
                    vec![Cell::Data(member), degrees(0), degrees(1), score(&value)]
                };
                let rows = pairs.into_iter().zip(positions).map(row).collect();
                return Ok((&["member", "longitude", "latitude", "score"], rows, next));
            }
        }
        let row = |((member, value), at): (Pair, u64)| vec![Cell::label(at), score(&value), Cell::Data(member)];
        Ok((&["place", "score", "member"], pairs.into_iter().zip(from..=u64::MAX).map(row).collect(), next))
    }

    fn scanned(&mut self, kind: &str, page: u64) -> Result<Table, Error> {
        let verb: &[u8] = match kind {
            "hash" => b"HSCAN",
            "zset" => b"ZSCAN",
            _ => b"SSCAN",
        };
        let (cursor, count) = (if self.after.is_empty() { "0" } else { &self.after }, page.to_string());
        let words = [verb, self.key, cursor.as_bytes(), b"COUNT", count.as_bytes(), b"MATCH", &self.filter.glob];
        let (cursor, items) = keys::page(self.client.ask(if self.filter.is_empty() { &words[..5] } else { &words })?);
        let elements = items.chunks(if kind == "set" { 1 } else { 2 }).filter(|element| self.filter.keeps(&element[0]));
        let items = Vec::from_iter(elements.flatten().cloned());
        let after = Some(cursor).filter(|cursor| cursor != "0");
        if kind == "zset" {
            let rows =
                pairs(items.into_iter()).into_iter().map(|(member, value)| vec![score(&value), Cell::Data(member)]);
            return Ok((&["score", "member"], rows.collect(), after));
        }
        let (columns, ask): (&[&str], _) = match kind {
            "set" => (&["member", "time to live"], ["SPTTL", "MEMBERS"]),
            _ => (&["field", "value", "time to live"], ["HPTTL", "FIELDS"]),
        };
        let width = columns.len() - 1;
        let times = if items.is_empty() { Vec::new() } else { self.times(ask, &items, width)? };
        let cells = |element: &[Vec<u8>]| Vec::from_iter(element.iter().cloned().map(Cell::Data));
        let mut rows = Vec::from_iter(items.chunks_exact(width).map(cells));
        if times.iter().all(Option::is_none) {
            return Ok((&columns[..width], rows, after));
        }
        rows.iter_mut().zip(times).for_each(|(row, time)| row.push(Cell::label(time)));
        Ok((columns, rows, after))
    }

    /// How many milliseconds the elements of `width` items have left, if the server has that command.
    fn times(
        &mut self,
        [verb, keyword]: [&str; 2],
        items: &[Vec<u8>],
        width: usize,
    ) -> Result<Vec<Option<i64>>, Error> {
        let names: Vec<&[u8]> = items.iter().step_by(width).map(Vec::as_slice).collect();
        let count = names.len().to_string();
        let head = [verb.as_bytes(), self.key, keyword.as_bytes(), count.as_bytes()];
        let reply = self.client.call(&head.into_iter().chain(names).collect::<Vec<_>>())?;
        let times = reply.as_array().unwrap_or_default().iter();
        let mut times: Vec<_> = times.map(|time| time.as_int().filter(|time| *time >= 0)).collect();
        times.resize(items.len() / width, None);
        Ok(times)
    }

    fn stream(&mut self, page: u64) -> Result<Table, Error> {
        let (verb, first, last) = if self.view == "auto" { ("XREVRANGE", "+", "-") } else { ("XRANGE", "-", "+") };
        let from = if self.after.is_empty() { first } else { &self.after }.to_owned();
        let reply = self.ask(verb, &[&from, last, "COUNT", &(page + 1).to_string()])?;
        let mut entries = items(reply).map(items).filter_map(|mut parts| {
            Some((parts.next()?.as_str()?.to_owned(), items(parts.next()?).map(into_bytes).collect()))
        });
        let row = |(id, fields)| vec![Cell::label(id), Cell::Pairs(fields)];
        let rows = entries.by_ref().take(page as usize).map(row).collect();
        Ok((&["id", "fields"], rows, entries.next().map(|(id, _)| id)))
    }

    /// Members have no order by which they could be paged. So this reads a random sample, or the member that `after` has in hex.
    fn vectors(&mut self, page: u64) -> Result<Table, Error> {
        let members = match json::unhex(&self.after).filter(|member| !member.is_empty()) {
            Some(member) => vec![member],
            None => items(self.ask("VRANDMEMBER", &[&page.to_string()])?).map(into_bytes).collect(),
        };
        let words = Vec::from_iter(members.iter().map(|member| vec![b"VGETATTR", self.key, member]));
        let attributes = self.client.pipeline(&words)?;
        let rows = members.into_iter().zip(attributes).map(|(member, own)| vec![Cell::Data(member), data(own)]);
        Ok((&["some members", "attributes"], rows.collect(), None))
    }
}

type Pair = (Vec<u8>, Vec<u8>);

fn pairs(mut items: impl Iterator<Item = Vec<u8>>) -> Vec<Pair> {
    std::iter::from_fn(|| items.next().zip(items.next())).collect()
}

fn data(value: Value) -> Cell {
    if value.as_bytes().is_some() { Cell::Data(into_bytes(value)) } else { Cell::Label(Json::Null) }
}

fn score(text: &[u8]) -> Cell {
    Cell::Label(json::bytes(text, CELL))
}

fn next(from: u64, count: u64) -> Option<String> {
    (from < count).then(|| from.to_string())
}

fn cell(value: &Value) -> Json {
    value.as_bytes().map_or(Json::Null, |bytes| json::bytes(bytes, CELL))
}
