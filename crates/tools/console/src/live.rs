//! The live view: the output of `MONITOR`, or the messages of channels.
//!
//! ```text
//!   node ─► reader thread ─► filter ─► newest lines ◄─ poll ─ page
//! ```
//!
//! Invariants
//! 1. A reader never waits for the page, which would fill the server's output buffer. Old lines are dropped and counted instead.
//! 2. A feed ends by itself: after its duration, after [`MAX_BYTES`], or when the page has stopped polling.
//! 3. Its connections are the console user's, so the server applies that user's ACL rules.
//! 4. A feed of all primaries ends when the dataset has a new one, and the page then starts another.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use client::{Limits, Value};
use discovery::Fields;
use resp::inline;
use resp::value::DecodeError;
use serde_json::{Value as Json, json};
use structures::glob;

use crate::error::Error;
use crate::json;
use crate::keys::CELL;
use crate::link::{self, Link};
use crate::pattern::Pattern;
use crate::target::{Target, connect};
use crate::watch::{Watch, now};

const MAX_FEEDS: usize = 4;
/// Lines that are kept between two polls.
const MAX_LINES: usize = 500;
/// Bytes received before the filter. `MONITOR` slows a busy server, which sends these within seconds.
const MAX_BYTES: usize = 32 << 20;

const MONITOR_TIME: Duration = Duration::from_secs(60);
const CHANNEL_TIME: Duration = Duration::from_secs(600);
const IDLE_TIME: Duration = Duration::from_secs(10);

/// How often a silent reader checks whether its feed has ended.
const TICK: Duration = Duration::from_millis(200);

/// The prefix of the channels that Sentinels and members use among themselves.
const INTERNAL: &str = "__sentinel__:";

/// What to watch.
pub struct Subject<'a> {
    /// `commands`, `channels` or `shard`.
    pub source: &'a str,
    pub channel: &'a str,
    /// A pattern or a part of a line, in any case.
    pub filter: &'a str,
}

/// The feeds of one console, by their IDs.
#[derive(Default)]
pub struct Feeds(Mutex<BTreeMap<String, Arc<Mutex<Feed>>>>);

struct Feed {
    lines: VecDeque<Line>,
    received: u64,
    matched: u64,
    bytes: usize,
    deadline: Instant,
    polled: Instant,
    /// Why it has ended.
    end: Option<String>,
    /// The nodes that are watched, if they should be all primaries.
    primaries: Option<Vec<String>>,
}

struct Line {
    at: u64,
    place: Arc<str>,
    /// The channel, or the database and client of a command.
    origin: Vec<u8>,
    /// At most one byte more than a cell, of `size` in all.
    text: Vec<u8>,
    size: usize,
}

impl Feeds {
    pub fn start(&self, target: &Target<'_>, subject: &Subject<'_>) -> Result<Json, Error> {
        let Subject { source, channel, filter } = *subject;
        let (command, duration) = match source {
            "commands" => (vec!["MONITOR"], MONITOR_TIME),
            "channels" | "shard" if channel.is_empty() => return Err(Error::Parameter("channel", "is required")),
            "channels" if channel.contains(['*', '?', '[']) => (vec!["PSUBSCRIBE", channel], CHANNEL_TIME),
            "channels" => (vec!["SUBSCRIBE", channel], CHANNEL_TIME),
            "shard" => (vec!["SSUBSCRIBE", channel], CHANNEL_TIME),
            _ => return Err(Error::Parameter("source", "must be commands, channels or shard")),
        };
        // A published message reaches every node of a cluster, but commands and keyspace notifications are local.
        let is_local = source == "commands" || channel.starts_with("__key");
        let places = match is_local {
            true => target.places()?,
            false => vec![target.owner((source == "shard").then_some(channel.as_bytes()))?],
        };
        let is_silent = |place: &String| {
            let reply =
                target.connect(place).and_then(|mut link| link.call(&["CONFIG", "GET", "notify-keyspace-events"]));
            reply.is_ok_and(|reply| Fields::of_reply(&reply).is("notify-keyspace-events", ""))
        };
        let is_silent = source == "channels" && channel.starts_with("__key") && places.iter().any(is_silent);
        let open = |place: &String| Reader::open(target.watch, place, &command, filter);
        let readers = places.iter().map(open).collect::<Result<Vec<_>, _>>()?;
        let (lines, deadline, polled) = (VecDeque::new(), Instant::now() + duration, Instant::now());
        let primaries = (is_local && target.node.is_empty()).then(|| places.clone());
        let feed = Feed { lines, received: 0, matched: 0, bytes: 0, deadline, polled, end: None, primaries };
        let feed = Arc::new(Mutex::new(feed));
        let id = String::from_utf8_lossy(&runtime::entropy::hex_id()).into_owned();
        let mut feeds = lock(&self.0);
        feeds.retain(|_, feed| lock(feed).polled.elapsed() < IDLE_TIME);
        if feeds.len() >= MAX_FEEDS {
            return Err(Error::TooManyFeeds(MAX_FEEDS));
        }
        for reader in readers {
            let own = feed.clone();
            if let Err(why) = thread::Builder::new().name("console-live".to_owned()).spawn(move || reader.run(&own)) {
                lock(&feed).stop(&format!("at an error: {why}"));
            }
        }
        feeds.insert(id.clone(), feed);
        Ok(json!({ "id": id, "nodes": places, "seconds": duration.as_secs(), "silent": is_silent }))
    }

    /// The lines since the last poll. A feed is forgotten once its end has been reported.
    pub fn poll(&self, target: &Target<'_>, id: &str, should_stop: bool) -> Result<Json, Error> {
        let shared = lock(&self.0).get(id).cloned().ok_or(Error::NoFeed)?;
        let current = target.places().unwrap_or_default();
        let mut feed = lock(&shared);
        if !feed.has_ended(Instant::now()) && should_stop {
            feed.stop("on request");
        }
        let misses_one = |watched: &Vec<String>| current.iter().any(|place| !watched.contains(place));
        let has_moved = feed.end.is_none() && feed.primaries.as_ref().is_some_and(misses_one);
        if has_moved {
            feed.stop("because the primaries have changed");
        }
        feed.polled = Instant::now();
        let (lines, received, matched, end) =
            (std::mem::take(&mut feed.lines), feed.received, feed.matched, feed.end.clone());
        drop(feed);
        if end.is_some() {
            lock(&self.0).remove(id);
        }
        let line = |Line { at, place, origin, text, size }| {
            let mut text = json::bytes(&text, CELL);
            text["whole"] = (size > CELL).then_some(size).into();
            json!({ "at": at, "node": *place, "origin": json::bytes(&origin, CELL), "text": text })
        };
        let lines = Json::from_iter(lines.into_iter().map(line));
        Ok(json!({ "lines": lines, "received": received, "matched": matched, "end": end, "moved": has_moved }))
    }
}

impl Feed {
    fn stop(&mut self, why: &str) {
        self.end.get_or_insert_with(|| why.trim_end_matches('.').to_owned());
    }

    fn has_ended(&mut self, now: Instant) -> bool {
        let why = match () {
            () if self.end.is_some() => return true,
            () if self.bytes >= MAX_BYTES => format!("at its limit of {} MB", MAX_BYTES >> 20),
            () if now >= self.deadline => "at its time limit".to_owned(),
            () if now >= self.polled + IDLE_TIME => "because the page was inactive".to_owned(),
            () => return false,
        };
        self.end = Some(why);
        true
    }
}

struct Reader {
    link: Link,
    place: Arc<str>,
    filter: Pattern,
    /// The addresses of the console's polling connections and of Sentinels, whose commands are left out.
    hidden: Vec<String>,
    /// The origin that last took the console's name. The checks reconnect each time, and send one `INFO`.
    newest: Vec<u8>,
    shows_internal: bool,
}

impl Reader {
    fn open(watch: &Watch, place: &str, command: &[&str], filter: &str) -> Result<Reader, Error> {
        let mut link = connect(watch, place, 0, Limits { text: MAX_BYTES, ..link::LIMITS })?;
        let list = if command == ["MONITOR"] { link.call(&["CLIENT", "LIST"])? } else { Value::Null };
        let mut clients = inspect::facts::clients(list.as_str().unwrap_or_default());
        clients.retain(|client| client.text("name") == link::NAME || client.text("name").starts_with("sentinel-"));
        let hidden = clients.iter().map(|client| format!(" {}", client.text("addr"))).collect();
        link.ask(command)?;
        link.client.stream().set_timeouts(Some(TICK), Some(TICK)).map_err(client::Error::Connect)?;
        Ok(Reader {
            link,
            place: place.into(),
            filter: Pattern::new(filter),
            hidden,
            newest: Vec::new(),
            shows_internal: command.iter().any(|word| word.starts_with(INTERNAL)),
        })
    }

    fn run(mut self, feed: &Mutex<Feed>) {
        while !lock(feed).has_ended(Instant::now()) {
            match self.link.client.next_value() {
                Ok(value) => self.take(&value, feed),
                Err(client::Error::TimedOut) => (),
                Err(client::Error::Protocol(DecodeError::TooLong)) => lock(feed).bytes = MAX_BYTES,
                Err(why) => lock(feed).stop(&format!("at {}: {}", self.place, Error::from(why))),
            }
        }
    }

    fn take(&mut self, value: &Value, feed: &Mutex<Feed>) {
        let (at, origin, text) = match value.as_array() {
            Some([kind, .., channel, message]) if kind.as_str().is_some_and(|kind| kind.ends_with("message")) => {
                (now(), channel.as_bytes().unwrap_or_default(), message.as_bytes().unwrap_or_default())
            }
            // The server ends a shard channel's subscription when its slot moves.
            Some(_) => return lock(feed).stop("because the channel has moved"),
            None => value.as_str().and_then(command).unwrap_or((now(), b"", value.as_bytes().unwrap_or_default())),
        };
        let unescaped = value.as_array().is_none().then(|| unescape(text)).flatten();
        let text = unescaped.as_ref().map_or(text, String::as_bytes);
        let is_naming =
            text.strip_prefix(br#""CLIENT" "SETNAME" ""#).is_some_and(|name| name.starts_with(link::NAME.as_bytes()));
        if is_naming {
            origin.clone_into(&mut self.newest);
        }
        let is_hidden = is_naming
            || text == br#""INFO""# && origin == self.newest
            || self.hidden.iter().any(|address| origin.ends_with(address.as_bytes()))
            || text == br#""INFO" "group""#
            || origin.starts_with(INTERNAL.as_bytes()) && !self.shows_internal;
        let matches = |part: &[u8]| self.filter.matches_by(glob::matches_nocase, part);
        // The line of a command has its backslashes and quotes escaped.
        let is_quoted = value.as_array().is_none() && text.contains(&b'\\');
        let in_words =
            || is_quoted && inline::split_owned(text).is_ok_and(|words| words.iter().any(|word| matches(word)));
        let is_match = !is_hidden && (matches(text) || matches(origin) || in_words());
        let mut feed = lock(feed);
        feed.bytes += origin.len() + text.len();
        feed.received += u64::from(!is_hidden);
        if is_match {
            feed.matched += 1;
            if feed.lines.len() == MAX_LINES {
                feed.lines.pop_front();
            }
            let cut = |bytes: &[u8]| bytes[..bytes.len().min(CELL + 1)].to_vec();
            let line = Line { at, place: self.place.clone(), origin: cut(origin), text: cut(text), size: text.len() };
            feed.lines.push_back(line);
        }
    }
}

/// The time in milliseconds, the origin and the words of `1700000000.123456 [0 127.0.0.1:5000] "GET" "k"`.
fn command(line: &str) -> Option<(u64, &[u8], &[u8])> {
    let (time, rest) = line.split_once(" [")?;
    let (origin, words) = rest.split_once("] ")?;
    Some(((time.parse::<f64>().ok()? * 1000.0) as u64, origin.as_bytes(), words.as_bytes()))
}

/// The words of a command with their non-ASCII text restored, which `MONITOR` escapes. `None` if there is none.
fn unescape(words: &[u8]) -> Option<String> {
    let words = words.windows(2).any(|pair| pair == br"\x").then(|| inline::split_owned(words).ok())??;
    Some(Vec::from_iter(words.iter().map(|word| json::quoted(word))).join(" "))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feed_ends_at_each_of_its_limits() {
        let start = Instant::now();
        let end = |bytes, polled, seconds| {
            let (deadline, polled) = (start + MONITOR_TIME, start + Duration::from_secs(polled));
            let mut feed = Feed {
                lines: VecDeque::new(),
                received: 0,
                matched: 0,
                bytes,
                deadline,
                polled,
                end: None,
                primaries: None,
            };
            feed.has_ended(start + Duration::from_secs(seconds));
            feed.end.unwrap_or_default()
        };
        assert_eq!(end(MAX_BYTES - 1, 50, 59), "");
        assert_eq!(end(MAX_BYTES, 0, 0), "at its limit of 32 MB");
        assert_eq!(end(0, 59, 60), "at its time limit");
        assert_eq!(end(0, 0, 10), "because the page was inactive");
    }

    #[test]
    fn a_monitor_line_may_have_an_ipv6_client() {
        let line = r#"1700000000.250000 [3 [::1]:5000] "GET" "a] b""#;
        assert_eq!(command(line), Some((1_700_000_000_250, &b"3 [::1]:5000"[..], &br#""GET" "a] b""#[..])));
    }
}
