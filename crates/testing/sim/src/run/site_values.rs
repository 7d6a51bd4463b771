//! What the sites must agree on beyond a value's digest: the deadlines of hash fields, and the work left for consumer groups.

use std::collections::BTreeSet;

use keyspace::shadow::{ROOT, Shadow, shadows_of};
use keyspace::{DbIndex, Shard};
use site::crdt::codec::Codec;
use site::crdt::stream::{Element, Group};
use site::crdt::{Base, Cell, Kind, Stored, page};
use value::{Stream, Value};

/// How many cells a settled collection must have, and a text that is equal at all sites.
pub(super) fn describe(shard: &Shard, key: &[u8], value: &Value) -> Result<(usize, String), String> {
    let shadow = shard.db(shadows_of(DbIndex(0))).views().find(|view| view.key() == key);
    let shadow = Shadow(shadow.ok_or("it has no shadow")?.payload());
    let base = Base::take(&mut shadow.get(ROOT).ok_or("it has no root")?).map_err(|_| "its base is malformed")?;
    // With a base, an element needs no cell. But each cell must be that of an element.
    let cells = |contains: &dyn Fn(&[u8]) -> bool| match base.dot {
        Some(_) => shadow.elements().filter_map(|(name, _)| Kind::split_name(name)).filter(|it| contains(it.1)).count(),
        None => value.len(),
    };
    match value {
        Value::Hash(hash) => {
            let deadlines: BTreeSet<_> = hash.iter().filter_map(|it| Some((it.field.to_vec(), it.expire?))).collect();
            Ok((cells(&|field| hash.contains(field)), format!("{deadlines:?}")))
        }
        Value::Extension(_) => {
            check_folded(shadow)?;
            let text = json::read::root(value).map_or_default(json::read::compact);
            Ok((shadow.element_count(), String::from_utf8_lossy_owned(text)))
        }
        Value::Set(set) => Ok((cells(&|member| set.contains(member)), String::new())),
        Value::Zset(zset) => Ok((cells(&|member| zset.score(member).is_some()), String::new())),
        Value::Stream(stream) => describe_stream(stream, shadow),
        _ => Ok((value.len(), String::new())),
    }
}

/// A settled document has a base without a payload, and pages of live edits that hold no string, array or object.
fn check_folded(shadow: Shadow<'_>) -> Result<(), String> {
    let check = |name: &[u8], bytes: &[u8], is_folded: fn(&[u8]) -> bool| {
        let cell = Stored::<Cell>::from_bytes(bytes).unwrap_or_default().state;
        let is_settled = cell.is_live() && !cell.has_cancelled() && cell.values().all(is_folded);
        is_settled.then_some(()).ok_or_else(|| format!("the cell {} is not folded: {cell:?}", name.escape_ascii()))
    };
    shadow.elements().try_for_each(|(name, bytes)| match Kind::split_name(name) {
        Some((Kind::Whole, [])) => check(name, bytes, <[u8]>::is_empty),
        Some((Kind::Whole, [0, ..])) => page::decode(bytes)
            .iter()
            .try_for_each(|(name, bytes)| check(name, bytes, |value| !matches!(value, [.., b'"' | b']' | b'}']))),
        _ => Err(format!("the cell {} is in no page", name.escape_ascii())),
    })
}

/// An entry after a group's start must be unread or pending exactly if no site has acknowledged it.
fn describe_stream(stream: &Stream, shadow: Shadow<'_>) -> Result<(usize, String), String> {
    let cell = |element: Element<'_>| {
        let stored = shadow.get(&element.cell_name()).and_then(|bytes| Stored::<Cell>::from_bytes(bytes).ok());
        stored.unwrap_or_default().state
    };
    let mut text = String::new();
    for (name, group) in &stream.groups {
        let merged = Group::of(&cell(Element::Group(name))).ok_or("a group has no cell")?;
        text.push_str(&format!(" group {}:", name.escape_ascii()));
        for id in stream.log.iter().map(|entry| entry.id).filter(|id| u128::from(*id) > merged.start) {
            let is_open = id > group.last_id || group.pending(id).is_some();
            match (is_open, merged.has_acknowledged(&cell(Element::Entry(id.into())))) {
                (true, false) => text.push_str(&format!(" {id}")),
                (true, true) => return Err(format!("group {} has {id} again", name.escape_ascii())),
                (false, false) => return Err(format!("group {} has skipped {id}", name.escape_ascii())),
                (false, true) => {}
            }
        }
    }
    Ok((stream.len() + stream.groups.len() + usize::from(cell(Element::LastId).is_live()), text))
}
