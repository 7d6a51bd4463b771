//! A JSON document, as the nodes of a tree. A small value is read whole, and a large one as pages of its children.
//!
//! Values reach the page as JSON text, because a browser would round large integers.

use client::Value;
use plaintext::json::printable;
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json;
use crate::keys::{CELL, PAGE};
use crate::link::Link;

/// What `TYPE` answers.
pub const TYPE: &str = "ReJSON-RL";

/// The memory up to which a value is read whole, and up to which a child comes with its page.
const WHOLE: i64 = 64 * 1024;
const INLINE: i64 = 2048;

/// `after` is empty for the root. Otherwise it is the position of the page's first child, and directly after it the value's path.
pub fn read(client: &mut Link, key: &[u8], after: &str) -> Result<Json, Error> {
    let (from, path) = after.find('$').map_or(("0", "$"), |at| after.split_at(at));
    let from: usize = from.parse().unwrap_or(0);
    let mut ask = |verb: &str, path: &str| -> Result<Value, Error> {
        let words: Vec<&[u8]> = verb.split(' ').map(str::as_bytes).chain([key, path.as_bytes()]).collect();
        client.ask(&words)
    };
    let first = |reply: Value| reply.as_array().and_then(<[Value]>::first).cloned().ok_or(Error::ValueGone);

    let kind = first(ask("JSON.TYPE", path)?)?.as_str().unwrap_or_default().to_owned();
    let count = match kind.as_str() {
        "array" => first(ask("JSON.ARRLEN", path)?)?.as_int(),
        "object" => first(ask("JSON.OBJLEN", path)?)?.as_int(),
        "string" => first(ask("JSON.STRLEN", path)?)?.as_int(),
        _ => None,
    };
    if from == 0 && first(ask("JSON.DEBUG MEMORY", path)?)?.as_int().is_some_and(|memory| memory <= WHOLE) {
        let count = count.filter(|_| kind != "string");
        return Ok(json!({ "count": count, "document": { "values": text(&ask("JSON.GET", path)?) } }));
    }

    let len = count.unwrap_or(0) as usize;
    // Each child's label and its selector in a path.
    let children: Vec<(Json, String)> = match kind.as_str() {
        "array" => (from..len).take(PAGE).map(|at| (at.into(), at.to_string())).collect(),
        "object" => {
            let names = first(ask("JSON.OBJKEYS", path)?)?;
            let names = names.as_array().unwrap_or_default().iter().skip(from).take(PAGE).filter_map(Value::as_str);
            names.map(|name| (json::bytes(name.as_bytes(), CELL), quoted(name))).collect()
        }
        _ => Vec::new(),
    };
    let mut ask_about = |verb: &str, selectors: Vec<&str>| match selectors[..] {
        [] => Ok(None),
        _ => ask(verb, &format!("{path}[{}]", selectors.join(","))).map(Some),
    };
    let sizes = ask_about("JSON.DEBUG MEMORY", children.iter().map(|(_, selector)| selector.as_str()).collect())?;
    let sizes =
        sizes.as_ref().and_then(Value::as_array).unwrap_or_default().iter().map(|size| size.as_int().unwrap_or(0));
    let children: Vec<_> = children.iter().zip(sizes).collect();
    let inline = children.iter().filter(|(_, size)| *size <= INLINE).map(|((_, selector), _)| selector.as_str());
    let values = ask_about("JSON.GET", inline.collect())?.map_or("[]".to_owned(), |reply| text(&reply));
    let next =
        Some(from + children.len()).filter(|next| *next > from && *next < len).map(|next| format!("{next}{path}"));
    let children = Json::from_iter(children.iter().map(|((label, selector), size)| {
        json!({ "label": label, "size": size, "after": (*size > INLINE).then(|| format!("0{path}[{selector}]")) })
    }));
    let document = json!({ "type": kind, "count": len, "children": children, "values": values, "next": next });
    Ok(json!({ "count": count, "document": document }))
}

/// A reply of `JSON.GET` as the page gets it.
pub fn text(reply: &Value) -> String {
    printable(reply.as_str().unwrap_or("[]"))
}

/// A member's name in a path.
fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))
}
