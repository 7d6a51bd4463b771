//! The consumer groups of a stream, and one group's consumers and pending entries.

use client::Value;
use discovery::Fields;
use serde_json::{Value as Json, json};

use crate::error::Error;
use crate::json;
use crate::keys::{CELL, PAGE};
use crate::link::Link;

/// The first groups; null if the user may not list them.
pub fn groups(link: &mut Link, key: &[u8]) -> Result<Json, Error> {
    let group = |group: &Value| {
        let fields = Fields::of_reply(group);
        json!({
            "id": json::hex(name(group)),
            "name": json::bytes(name(group), CELL),
            "consumers": fields.int("consumers"),
            "pending": fields.int("pending"),
            "delivered": fields.get("last-delivered-id"),
            "lag": fields.int("lag"),
        })
    };
    let reply = link.call(&[b"XINFO", &b"GROUPS"[..], key])?;
    Ok(reply.as_array().map(|groups| Json::from_iter(groups.iter().take(PAGE).map(group))).into())
}

/// The consumers with the most pending entries, and the page of pending entries that starts at the ID `after`.
pub fn read(link: &mut Link, key: &[u8], group: &[u8], after: &str) -> Result<Json, Error> {
    let reply = link.ask(&[b"XINFO", &b"CONSUMERS"[..], key, group])?;
    let number = |consumer: &Value, name| consumer.field(name).and_then(Value::as_int);
    let mut all = Vec::from_iter(reply.as_array().unwrap_or_default());
    all.sort_by_key(|it| std::cmp::Reverse(number(it, "pending")));
    let consumers = all.iter().take(PAGE).map(|it| {
        json!({ "name": json::bytes(name(it), CELL), "pending": number(it, "pending"), "idle": number(it, "idle") })
    });
    let (from, count) = (if after.is_empty() { "-" } else { after }, (PAGE + 1).to_string());
    let reply = link.ask(&[b"XPENDING", key, group, from.as_bytes(), b"+", count.as_bytes()])?;
    let mut entries = reply.as_array().unwrap_or_default().iter().filter_map(|entry| {
        let [id, consumer, idle, deliveries] = entry.as_array()? else { return None };
        let consumer = json::bytes(consumer.as_bytes()?, CELL);
        Some(json!({ "id": id.as_str(), "consumer": consumer, "idle": idle.as_int(), "deliveries": deliveries.as_int() }))
    });
    let pending = Json::from_iter(entries.by_ref().take(PAGE));
    let after = entries.next().map(|mut entry| entry["id"].take());
    Ok(json!({ "count": all.len(), "consumers": Json::from_iter(consumers), "pending": pending, "after": after }))
}

fn name(entry: &Value) -> &[u8] {
    entry.field("name").and_then(Value::as_bytes).unwrap_or_default()
}
