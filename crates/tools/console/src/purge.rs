//! Counts or deletes what matches a pattern: keys, or the elements of one key. A request does a part of the scan, as in `keys.rs`.
//!
//! Invariant: a count and its deletion scan the same processes with the same slots. Otherwise the deletion would reach a node that
//! was not counted, or miss keys and still end normally, since a cursor is valid only in the process that returned it.

use std::time::Instant;

use serde_json::{Value as Json, json};

use crate::ask::{connect, primaries};
use crate::board::Board;
use crate::error::Error;
use crate::json;
use crate::keys::{self, Search, WHILE};
use crate::link::Link;
use crate::node::Node;
use crate::watch::Watch;

/// The `COUNT` of a scan.
const AT_ONCE: usize = 1000;

/// Names that a confirmation shows.
const EXAMPLES: usize = 5;

/// What one request has found.
pub struct Purge<'a> {
    search: &'a Search<'a>,
    /// The digest of the scanned nodes, from the previous reply. Empty at the start of a count.
    scope: String,
    is_confirmed: bool,
    /// Matches, or deletions once confirmed.
    count: i64,
    examples: Vec<Json>,
}

impl<'a> Purge<'a> {
    /// Only counts, unless `is_confirmed`.
    pub fn new(search: &'a Search<'a>, scope: &str, is_confirmed: bool) -> Result<Purge<'a>, Error> {
        if search.pattern.is_empty() {
            return Err(Error::Parameter("pattern", "is required"));
        }
        if is_confirmed && scope.is_empty() {
            return Err(Error::Parameter("scope", "is required"));
        }
        Ok(Purge { search, scope: scope.to_owned(), is_confirmed, count: 0, examples: Vec::new() })
    }

    pub fn keys(mut self, watch: &Watch) -> Result<Json, Error> {
        self.keep_scope(whole_scope(watch)?)?;
        // One command per key, because the keys of a cluster are in different slots.
        let walked = keys::walk(watch, self.search, AT_ONCE, |link, _, names| {
            self.take(link, &[b"UNLINK"], &names).map(|()| false)
        });
        let after = walked.and_then(|(after, _)| self.keep_scope(whole_scope(watch)?).map(|()| after));
        Ok(self.reply(after))
    }

    pub fn elements(&mut self, watch: &Watch, place: &str, key: &[u8]) -> Result<Json, Error> {
        self.keep_scope(json::digest(process(&watch.board(), place).as_bytes()))?;
        let after = self.scan(&mut connect(watch, place, self.search.database)?, key);
        Ok(self.reply(after))
    }

    /// Scans a key for a while, and returns the next cursor.
    fn scan(&mut self, link: &mut Link, key: &[u8]) -> Result<Option<String>, Error> {
        let Search { pattern, kind, after, .. } = *self.search;
        let (scan, remove, step): (&[u8], &[u8], _) = match kind {
            "hash" => (b"HSCAN", b"HDEL", 2),
            "set" => (b"SSCAN", b"SREM", 1),
            "zset" => (b"ZSCAN", b"ZREM", 2),
            _ => return Err(Error::UnsupportedEdit { action: "delete matching".to_owned(), kind: kind.to_owned() }),
        };
        let (until, pattern, count) = (Instant::now() + WHILE, keys::pattern(pattern), AT_ONCE.to_string());
        let mut cursor = if after.is_empty() { "0" } else { after }.to_owned();
        loop {
            let reply = link.ask(&[scan, key, cursor.as_bytes(), b"MATCH", &pattern, b"COUNT", count.as_bytes()])?;
            let items;
            (cursor, items) = keys::page(reply);
            self.take(link, &[remove, key], &Vec::from_iter(items.into_iter().step_by(step)))?;
            if cursor == "0" || Instant::now() >= until {
                return Ok((cursor != "0").then_some(cursor));
            }
        }
    }

    fn keep_scope(&mut self, scope: String) -> Result<(), Error> {
        if self.scope.is_empty() {
            self.scope.clone_from(&scope);
        }
        if self.scope == scope { Ok(()) } else { Err(Error::NodesChanged) }
    }

    /// Counts the names, or sends `command` for each.
    fn take(&mut self, link: &mut Link, command: &[&[u8]], names: &[Vec<u8>]) -> Result<(), Error> {
        if !self.is_confirmed {
            self.count += names.len() as i64;
            let wanted = EXAMPLES - self.examples.len();
            self.examples.extend(names.iter().take(wanted).map(|name| json::bytes(name, 200)));
            return Ok(());
        }
        let replies = link.pipeline(&Vec::from_iter(names.iter().map(|name| [command, &[name]].concat())))?;
        self.count += replies.iter().filter_map(|reply| reply.as_int()).sum::<i64>();
        replies.iter().find_map(|reply| reply.as_error()).map_or(Ok(()), |text| Err(Error::Refused(text.to_vec())))
    }

    /// A failure ends the scan, but the count of what was deleted before it must still reach the page.
    fn reply(&self, after: Result<Option<String>, Error>) -> Json {
        let Purge { search, scope, count, examples, .. } = self;
        let pattern = json::legible(&keys::pattern(search.pattern)).0;
        let (failure, after) = (after.as_ref().err().map(Error::to_string), after.ok().flatten());
        json!({ "pattern": pattern, "scope": scope, "count": count, "examples": examples, "failure": failure, "after": after })
    }
}

/// The scope of a scan through all primaries, none of which may be missing.
fn whole_scope(watch: &Watch) -> Result<String, Error> {
    let (places, board) = (primaries(watch), watch.board());
    let slots = board.slots.stretches();
    let is_needed = |node: &&Node| slots.is_empty() && node.is_primary() && board.successor(&node.place).is_none();
    let owners = slots.iter().filter_map(|(.., owner)| *owner);
    let mut needed = owners.chain(board.nodes.values().filter(is_needed).map(|node| &*node.place));
    if let Some(missing) = needed.find(|place| !places.iter().any(|own| own == place)) {
        return Err(Error::PrimaryMissing(missing.to_owned()));
    }
    let processes = Vec::from_iter(places.iter().map(|place| process(&board, place)));
    Ok(json::digest(format!("{processes:?} {slots:?} {:?}", board.slots.moving).as_bytes()))
}

fn process(board: &Board, place: &str) -> String {
    format!("{place} {}", board.nodes.get(place).map_or("", |node| node.server.info.text("run_id")))
}
