//! Counts or deletes what matches a pattern: keys, or the elements of one key. A request does a part of the scan, as in `keys.rs`.

use std::time::Instant;

use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json;
use crate::keys::{self, Search, WHILE};
use crate::link::Link;
use crate::watch::Watch;

/// The `COUNT` of a scan.
const AT_ONCE: usize = 1000;

/// Names that a confirmation shows.
const EXAMPLES: usize = 5;

/// What one request has found.
pub struct Purge {
    /// The pattern as it is sent.
    pattern: Vec<u8>,
    is_confirmed: bool,
    /// Matches, or deletions once confirmed.
    count: i64,
    examples: Vec<Json>,
    /// The first error reply to a deletion. It ends the scan, but the count must still reach the page.
    refusal: Option<String>,
}

impl Purge {
    /// Only counts, unless `is_confirmed`.
    pub fn new(typed: &str, is_confirmed: bool) -> Result<Purge, Error> {
        if typed.is_empty() {
            return Err(Error::Parameter("pattern", "is required"));
        }
        Ok(Purge { pattern: keys::pattern(typed), is_confirmed, count: 0, examples: Vec::new(), refusal: None })
    }

    pub fn keys(mut self, watch: &Watch, search: &Search<'_>) -> Result<Json, Error> {
        // One command per key, because the keys of a cluster are in different slots.
        let (after, _) = keys::walk(watch, search, AT_ONCE, |link, _, names| self.take(link, &[b"UNLINK"], &names))?;
        Ok(self.reply(after))
    }

    pub fn elements(&mut self, link: &mut Link, key: &[u8], kind: &str, after: &str) -> Result<Json, Error> {
        let (scan, remove, step): (&[u8], &[u8], _) = match kind {
            "hash" => (b"HSCAN", b"HDEL", 2),
            "set" => (b"SSCAN", b"SREM", 1),
            "zset" => (b"ZSCAN", b"ZREM", 2),
            _ => return Err(Error::UnsupportedEdit { action: "delete matching".to_owned(), kind: kind.to_owned() }),
        };
        let (until, count) = (Instant::now() + WHILE, AT_ONCE.to_string());
        let mut cursor = if after.is_empty() { "0" } else { after }.to_owned();
        loop {
            let reply =
                link.ask(&[scan, key, cursor.as_bytes(), b"MATCH", &self.pattern, b"COUNT", count.as_bytes()])?;
            let items;
            (cursor, items) = keys::page(reply);
            let is_refused = self.take(link, &[remove, key], &Vec::from_iter(items.into_iter().step_by(step)))?;
            if cursor == "0" || is_refused || Instant::now() >= until {
                return Ok(self.reply((cursor != "0").then_some(cursor)));
            }
        }
    }

    /// Counts the names, or sends `command` for each. Returns whether a deletion was refused.
    fn take(&mut self, link: &mut Link, command: &[&[u8]], names: &[Vec<u8>]) -> Result<bool, Error> {
        if !self.is_confirmed {
            self.count += names.len() as i64;
            let wanted = EXAMPLES - self.examples.len();
            self.examples.extend(names.iter().take(wanted).map(|name| json::bytes(name, 200)));
            return Ok(false);
        }
        for reply in link.pipeline(&Vec::from_iter(names.iter().map(|name| [command, &[name]].concat())))? {
            self.count += reply.as_int().unwrap_or(0);
            self.refusal = self.refusal.take().or_else(|| Some(Error::Refused(reply.as_error()?.to_vec()).to_string()));
        }
        Ok(self.refusal.is_some())
    }

    fn reply(&self, after: Option<String>) -> Json {
        let Purge { pattern, count, examples, refusal, .. } = self;
        let pattern = json::legible(pattern).0;
        json!({ "pattern": pattern, "count": count, "examples": examples, "refusal": refusal, "after": after })
    }
}
