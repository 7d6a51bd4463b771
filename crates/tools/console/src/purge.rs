//! Counts or deletes what matches a pattern: keys, or the elements of one key. A request does a part of the scan, as in `keys.rs`.
//!
//! Invariant: a count and its deletion scan the same processes with the same slots. Otherwise the deletion would reach a node that
//! was not counted, or miss keys and still end normally, since a cursor is valid only in the process that returned it.

use std::time::Instant;

use discovery::Node as ClusterNode;
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json;
use crate::keys::{self, Search, WHILE};
use crate::link::Link;
use crate::pattern::Pattern;
use crate::target::{Target, identity};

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

    pub fn keys(mut self, target: &Target<'_>) -> Result<Json, Error> {
        self.keep_scope(whole_scope(target)?)?;
        let walked = keys::walk(target, self.search, AT_ONCE, |link, names| {
            check_slots(target, link)?;
            self.keep_scope(whole_scope(target)?)?;
            // One command per key, because the keys of a cluster are in different slots.
            self.take(link, &[b"UNLINK"], &names).map(|()| false)
        });
        let after = walked.and_then(|(after, _)| {
            target.check_sources(&target.dataset()?, "")?;
            self.keep_scope(whole_scope(target)?).map(|()| after)
        });
        Ok(self.reply(after))
    }

    pub fn elements(&mut self, target: &Target<'_>, link: &mut Link, key: &[u8]) -> Result<Json, Error> {
        let process = identity(&target.check(link)?);
        self.keep_scope(json::digest(format!("{process} {}", link.history).as_bytes()))?;
        let after = self.scan(link, key);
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
        let (until, pattern, count) = (Instant::now() + WHILE, Pattern::new(pattern), AT_ONCE.to_string());
        let mut cursor = if after.is_empty() { "0" } else { after }.to_owned();
        loop {
            let reply =
                link.ask(&[scan, key, cursor.as_bytes(), b"MATCH", &pattern.glob, b"COUNT", count.as_bytes()])?;
            let items;
            (cursor, items) = keys::page(reply);
            self.take(
                link,
                &[remove, key],
                &Vec::from_iter(items.into_iter().step_by(step).filter(|name| pattern.keeps(name))),
            )?;
            if cursor == "0" || Instant::now() >= until {
                return Ok((cursor != "0").then_some(cursor));
            }
        }
    }

    fn keep_scope(&mut self, scope: String) -> Result<(), Error> {
        if self.scope.is_empty() {
            self.scope.clone_from(&scope);
        }
        (self.scope == scope).ok_or(Error::NodesChanged)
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
        let pattern = if search.pattern.contains(['*', '?', '[']) {
            search.pattern.to_owned()
        } else {
            format!("*{}*", search.pattern)
        };
        let (failure, after) = (after.as_ref().err().map(Error::to_string), after.ok().flatten());
        json!({ "pattern": pattern, "scope": scope, "count": count, "examples": examples, "failure": failure, "after": after })
    }
}

/// The scope of a scan through the dataset's primaries, none of which may be missing.
fn whole_scope(target: &Target<'_>) -> Result<String, Error> {
    let (dataset, board) = (target.dataset()?, target.watch.board());
    if let Some(missing) = dataset.expected.iter().find(|place| !dataset.primaries.contains(place)) {
        return Err(Error::PrimaryMissing(missing.clone()));
    }
    let servers = dataset.primaries.iter().filter_map(|place| board.nodes.get(place)).map(|node| &node.server);
    let processes = Vec::from_iter(servers.map(|server| {
        let slots = server.myself().map(|own| Vec::from_iter(own.slots.ranges()));
        (identity(&server.info), server.info.text("master_replid"), slots)
    }));
    Ok(json::digest(format!("{} {processes:?}", dataset.id).as_bytes()))
}

/// Checks that a primary has kept its role and its slots since the last poll, and moves none of them.
fn check_slots(target: &Target<'_>, link: &mut Link) -> Result<(), Error> {
    target.check(link)?;
    let polled = target.watch.board().nodes.get(&link.place).and_then(|node| node.server.myself().cloned());
    let Some(polled) = polled else { return Ok(()) };
    let nodes = ClusterNode::parse_valid(&link.ask(&["CLUSTER", "NODES"])?);
    match nodes.iter().find(|node| node.has_flag("myself")) {
        Some(own) if !own.migrating.is_empty() || !own.importing.is_empty() => Err(Error::Migrating),
        Some(own) if own.slots == polled.slots => Ok(()),
        _ => Err(Error::Stale(link.place.clone())),
    }
}
