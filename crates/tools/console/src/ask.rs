//! Questions of the page to a server: each on a connection of its own, which ends with the answer.

use client::{Address, Limits, Value};
use command::{Flags, Group, Row};
use discovery::Refusal;
use inspect::group;
use resp::{OwnedArgs, inline};
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json::legible;
use crate::link::{LIMITS, Link};
use crate::node::{Node, Role};
use crate::owner;
use crate::permit::Permit;
use crate::reach;
use crate::watch::Watch;

/// Letters of an answer that the page is given.
const LONGEST: usize = 256 * 1024;

/// Connects to the server at `place`, which must be one of those that are watched. What is looked at there does not count as used.
pub fn connect(watch: &Watch, place: &str, database: i64) -> Result<Link, Error> {
    connect_with(watch, place, database, LIMITS)
}

pub fn connect_with(watch: &Watch, place: &str, database: i64, limits: Limits) -> Result<Link, Error> {
    let known =
        |node: &Node| (node.server.address.clone(), matches!(node.role, Role::Replica(_)), node.server.is_in_cluster());
    let Some((address, is_replica, is_cluster)) = watch.board().nodes.get(place).map(known) else {
        return Err(Error::NotMonitored(place.to_owned()));
    };
    let mut client =
        Link::open(&watch.access, address, limits).map_err(|why| Error::Unreachable(place.to_owned(), why))?;
    let mut words = vec![vec!["CLIENT".to_owned(), "NO-TOUCH".to_owned(), "ON".to_owned()]];
    if is_cluster && is_replica {
        words.push(vec!["READONLY".to_owned()]);
    }
    if database != 0 {
        words.push(vec!["SELECT".to_owned(), database.to_string()]);
    }
    let replies = client.pipeline(&words)?;
    match replies.last().and_then(Value::as_error) {
        Some(text) if database != 0 => Err(Error::Refused(text.to_vec())),
        _ => Ok(client),
    }
}

/// Connects for a `SENTINEL` command, which a group's member takes at its Sentinel port.
pub fn connect_to_sentinel(watch: &Watch, place: &str) -> Result<Link, Error> {
    let member = watch.board().nodes.get(place).and_then(|node| node.server.listed_address());
    let Some(address) = member.and_then(|member| group::sentinel_of(&member)) else { return connect(watch, place, 0) };
    Link::open(&watch.access, address.clone(), LIMITS).map_err(|why| Error::Unreachable(address.to_string(), why))
}

/// Primaries that can be asked, in their order.
pub fn primaries(watch: &Watch) -> Vec<String> {
    let board = watch.board();
    let has_data = |node: &&Node| {
        node.is_up() && node.is_primary() && (!board.slots.is_cluster() || board.slots.count(&node.place) > 0)
    };
    board.nodes.values().filter(has_data).map(|node| node.place.clone()).collect()
}

/// A command line from the prompt.
pub struct Line<'a> {
    pub text: &'a [u8],
    /// Empty to route the command by its keys.
    pub place: &'a str,
    pub database: i64,
    /// Whether to describe a destructive command instead of running it.
    pub wants_confirmation: bool,
}

/// Runs a line from the prompt and answers with its reply as text.
pub fn run(watch: &Watch, permit: &Permit, line: &Line<'_>) -> Result<Json, Error> {
    let words = inline::split_owned(line.text).map_err(|_| Error::UnbalancedQuotes)?;
    if words.is_empty() {
        return Err(Error::EmptyCommand);
    }
    permit.judge(&words)?;
    let mut place = route(watch, permit, &words, line.place)?;
    if let Some(effect) = permit.warning(&words).filter(|_| line.wants_confirmation) {
        let row = permit.row(&words);
        let name = row.map_or_else(|| legible(&words[0]).0, |row| row.fullname.replace('|', " "));
        let reach = reach::describe(&watch.board(), &place, row, &keys(row, &words));
        let confirm = json!({ "command": name.to_uppercase(), "effect": effect, "reach": reach });
        return Ok(json!({ "confirm": confirm, "node": place }));
    }
    let send = |mut link: Link| link.client.call(&words);
    let mut reply = send(match permit.row(&words).is_some_and(|row| row.has(Flags::ONLY_SENTINEL)) {
        true => connect_to_sentinel(watch, &place)?,
        false => connect(watch, &place, line.database)?,
    })?;
    // The slot may have moved since the last poll.
    let refusal = reply.as_error().and_then(Refusal::parse);
    if let Some(Refusal::Moved(redirect) | Refusal::Ask(redirect)) = &refusal {
        let other = match watch.board().nodes.get(&place).map(|node| &node.server.address) {
            Some(Address::Tcp { host, .. }) => redirect.address(host).to_string(),
            _ => redirect.address("").to_string(),
        };
        let mut link = connect(watch, &other, line.database)?;
        if matches!(refusal, Some(Refusal::Ask(_))) {
            link.call(&["ASKING"])?;
        }
        reply = send(link)?;
        place = other;
    }
    let mut text = String::new();
    format(&mut text, &reply, 0);
    let is_cut = text.len() > LONGEST;
    if is_cut {
        text.truncate(text.floor_char_boundary(LONGEST));
    }
    let shards = shards(watch, permit.row(&words), &words);
    Ok(json!({ "text": text, "node": place, "error": reply.as_error().is_some(), "cut": is_cut, "shards": shards }))
}

/// The number of shards, if there are several and the command covers only the one that runs it.
fn shards(watch: &Watch, row: Option<&Row>, words: &[Vec<u8>]) -> Option<usize> {
    let is_global = |row: &Row| matches!(row.group, Group::Family(_) | Group::Cluster) || row.fullname == "publish";
    let board = watch.board();
    let count = board.nodes.keys().filter(|place| board.slots.count(place) > 0).count();
    (count > 1 && keys(row, words).is_empty() && row.is_some_and(|row| !is_global(row))).then_some(count)
}

/// The node for a command: the chosen one, a Sentinel for `SENTINEL`, or the owner of its keys.
fn route(watch: &Watch, permit: &Permit, words: &[Vec<u8>], chosen: &str) -> Result<String, Error> {
    if !chosen.is_empty() {
        return Ok(chosen.to_owned());
    }
    let row = permit.row(words);
    if row.is_some_and(|row| row.has(Flags::ONLY_SENTINEL)) {
        let (board, first) = (watch.board(), watch.access.server.address());
        let sentinels = board.nodes.values().filter(|node| node.is_up() && node.role == Role::Sentinel);
        if let Some(sentinel) = sentinels.min_by_key(|node| node.server.address != first) {
            return Ok(sentinel.place.clone());
        }
    }
    owner::find(watch, keys(row, words).first().copied(), "")
}

fn keys<'a>(row: Option<&Row>, words: &'a [Vec<u8>]) -> Vec<&'a [u8]> {
    let args = OwnedArgs::from_slices(words);
    let row = row.filter(|row| row.accepts(words.len()));
    let keys = row.and_then(|row| row.routed_by(&args.as_args()).ok()).unwrap_or_default();
    keys.iter().filter_map(|key| words.get(key.index as usize)).map(Vec::as_slice).collect()
}

/// A reply as people read it: elements are numbered, and what has lines keeps them.
fn format(out: &mut String, reply: &Value, indent: usize) {
    if out.len() > LONGEST {
        return;
    }
    match reply {
        Value::Error(text) | Value::BulkError(text) => out.push_str(&legible(text).0),
        Value::Integer(number) => out.push_str(&number.to_string()),
        Value::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
        Value::Null | Value::NullArray => out.push_str("(nil)"),
        Value::Simple(text) | Value::Verbatim { text, .. } | Value::Double(text) | Value::BigNumber(text) => {
            out.push_str(&legible(text).0);
        }
        Value::Bulk(text) if indent == 0 => {
            let text = &text[..text.len().min(LONGEST + 1)];
            // INFO and its kin end lines as the protocol does.
            match std::str::from_utf8(text) {
                Ok(text) => out.push_str(&legible(text.replace("\r\n", "\n").as_bytes()).0),
                Err(_) => out.push_str(&legible(text).0),
            }
        }
        Value::Bulk(text) => {
            let (text, is_escaped) = legible(&text[..text.len().min(LONGEST + 1)]);
            out.push('"');
            out.push_str(&if is_escaped { text } else { text.replace('\n', "\\n").replace('\r', "\\r") });
            out.push('"');
        }
        Value::Attributed(_, value) => format(out, value, indent),
        Value::Array(items) | Value::Set(items) | Value::Push(items) => {
            if items.is_empty() {
                out.push_str("(empty array)");
            }
            let width = items.len().to_string().len();
            for (at, item) in items.iter().enumerate() {
                if at > 0 {
                    out.push('\n');
                    out.extend(std::iter::repeat_n(' ', indent));
                }
                out.push_str(&format!("{:>width$}) ", at + 1));
                format(out, item, indent + width + 2);
            }
        }
        Value::Map(pairs) => {
            for (at, (name, value)) in pairs.iter().enumerate() {
                if at > 0 {
                    out.push('\n');
                    out.extend(std::iter::repeat_n(' ', indent));
                }
                format(out, name, indent + 2);
                out.push_str(": ");
                format(out, value, indent + 2);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bulk(text: &str) -> Value {
        Value::Bulk(text.as_bytes().to_vec())
    }

    fn check(reply: Value, expect: &str) {
        let mut text = String::new();
        format(&mut text, &reply, 0);
        assert_eq!(text, expect);
    }

    #[test]
    fn replies_are_readable() {
        check(bulk("# Server\r\na:1"), "# Server\na:1");
        check(Value::Bulk(b"\x00\xff".to_vec()), r"\x00\xff");
        let inner = Value::Array(vec![bulk("a\nb"), Value::Null]);
        check(Value::Array(vec![inner, Value::Integer(7)]), "1) 1) \"a\\nb\"\n   2) (nil)\n2) 7");
        check(Value::Array(vec![]), "(empty array)");
        check(Value::Error(b"ERR no".to_vec()), "ERR no");
    }
}
