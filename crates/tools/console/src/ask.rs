//! The commands of Prompt: each on a connection of its own, which ends with the reply.

use client::Value;
use command::traits::Traits;
use command::{Flags, Group, Row};
use resp::{OwnedArgs, inline};
use serde_json::{Value as Json, json};

use crate::destructive::Risk;
use crate::error::Error;
use crate::json::legible;
use crate::link::Link;
use crate::node::Role;
use crate::permit::Permit;
use crate::reach;
use crate::target::{Target, connect_to_sentinel};
use crate::watch::Watch;

/// Letters of an answer that the page is given.
const LONGEST: usize = 256 * 1024;

/// Runs a line from the prompt and answers with its reply as text. With `wants_confirmation`, a destructive command is only described.
pub fn run(target: &Target<'_>, permit: &Permit, line: &[u8], wants_confirmation: bool) -> Result<Json, Error> {
    let words = inline::split_owned(line).map_err(|_| Error::UnbalancedQuotes)?;
    if words.is_empty() {
        return Err(Error::EmptyCommand);
    }
    permit.judge(&words)?;
    let (watch, row) = (target.watch, permit.row(&words));
    // Administration must also work on a server that does not answer INFO.
    let is_change = row.is_none_or(|row| row.has(Flags::WRITE) || row.is(Traits::RUNS_SCRIPT));
    let target = &Target { is_change, ..*target };
    let mut place = route(target, row, &words)?;
    let mut link = match row.is_some_and(|row| row.has(Flags::ONLY_SENTINEL)) {
        true => connect_to_sentinel(watch, &place)?,
        false => target.connect(&place)?,
    };
    if let Some(Risk { effect, replaced }) = permit.risk(&words).filter(|_| wants_confirmation)
        && (replaced.is_empty() || link.call(&[&[&b"EXISTS"[..]], &replaced[..]].concat())?.as_int() != Some(0))
    {
        let name = row.map_or_else(|| legible(&words[0]).0, |row| row.fullname.replace('|', " "));
        let size = if name == "flushdb" { link.call(&["DBSIZE"])?.as_int() } else { None };
        let database = size.map(|keys| reach::Database { number: target.database, keys });
        let reach = reach::describe(&watch.board(), &place, row, &keys(row, &words), database);
        let confirm = json!({ "command": name.to_uppercase(), "effect": effect, "summary": row.map(|row| row.summary), "reach": reach });
        return Ok(json!({ "confirm": confirm, "node": place, "history": link.history }));
    }
    let send = |link: &mut Link| {
        link.client
            .call(&words)
            .map_err(|why| if matches!(why, client::Error::TimedOut) { Error::NoReply } else { why.into() })
    };
    let mut reply = send(&mut link)?;
    // The slot may have moved since the last poll.
    if let Some(mut link) = reply.as_error().map(|error| target.redirect(&place, error)).transpose()?.flatten() {
        if link.is_asking {
            link.client.call(&["ASKING"])?;
        }
        reply = send(&mut link)?;
        place = link.place;
    }
    let mut text = String::new();
    format(&mut text, &reply, 0);
    let is_cut = text.len() > LONGEST;
    if is_cut {
        text.truncate(text.floor_char_boundary(LONGEST));
    }
    let shards = shards(watch, row, &words);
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
fn route(target: &Target<'_>, row: Option<&Row>, words: &[Vec<u8>]) -> Result<String, Error> {
    let watch = target.watch;
    if target.node.is_empty() && row.is_some_and(|row| row.has(Flags::ONLY_SENTINEL)) {
        let (board, first) = (watch.board(), watch.access.server.address());
        let sentinels = board.nodes.values().filter(|node| node.is_up() && node.role == Role::Sentinel);
        if let Some(sentinel) = sentinels.min_by_key(|node| node.server.address != first) {
            return Ok(sentinel.place.clone());
        }
    }
    target.owner(keys(row, words).first().copied())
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
