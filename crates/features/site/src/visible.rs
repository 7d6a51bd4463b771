//! The values that clients see, read as the values of cells.

use std::borrow::Cow;

use crate::crdt::stream::Element;
use crate::crdt::{Kind, score_bytes};
use keyspace::{Key, Space, View};
use structures::entry::Payload;
use value::{Hash, Item, List, Value};

use crate::whole;

/// The kind of a value; `None` if it cannot be merged.
pub(crate) fn kind(view: &View<'_>) -> Option<Kind> {
    match view.payload() {
        Payload::Int(_) | Payload::Bytes { .. } | Payload::Id(_) | Payload::Value(Value::Raw(_)) => Some(Kind::String),
        Payload::Value(Value::Hash(_)) => Some(Kind::Hash),
        Payload::Value(Value::Set(_)) => Some(Kind::Set),
        Payload::Value(Value::Zset(_)) => Some(Kind::SortedSet),
        Payload::Value(Value::List(_)) => Some(Kind::List),
        Payload::Value(value) if whole::is_value(value) => Some(Kind::Whole),
        Payload::Value(Value::Stream(_)) => Some(Kind::Stream),
        Payload::Value(Value::Extension(_)) => None,
    }
}

/// The value of a string, or of an element of anything but a list. It is absent if the key has another kind.
pub(crate) fn value(view: &View<'_>, kind: Kind, element: &[u8]) -> Option<Vec<u8>> {
    borrow(view, kind, element).map(Cow::into_owned)
}

/// The same without a copy, if the key stores these very bytes.
#[inline]
pub(crate) fn borrow<'v>(view: &View<'v>, kind: Kind, element: &[u8]) -> Option<Cow<'v, [u8]>> {
    let item = match (kind, view.payload()) {
        (Kind::String, _) => return Some(view.string().ok()?.bytes()),
        (Kind::Hash, Payload::Value(Value::Hash(hash))) => hash.get(element)?,
        _ => return encode(view, kind, element).map(Cow::Owned),
    };
    Some(if let Item::Bytes(bytes) = item { Cow::Borrowed(bytes) } else { Cow::Owned(item.to_vec()) })
}

fn encode(view: &View<'_>, kind: Kind, element: &[u8]) -> Option<Vec<u8>> {
    match (kind, view.payload()) {
        (Kind::Set, Payload::Value(Value::Set(set))) => set.contains(element).then(Vec::new),
        (Kind::SortedSet, Payload::Value(Value::Zset(zset))) => zset.score(element).map(|it| score_bytes(it).to_vec()),
        (Kind::Stream, Payload::Value(Value::Stream(stream))) => match Element::parse(element)? {
            Element::Entry(id) => stream.log.get(id.into()).map(|entry| entry.encode_pairs()),
            Element::Group(_) | Element::LastId => None,
        },
        (Kind::Whole, Payload::Value(value)) if whole::is_value(value) => whole::encode(value),
        _ => None,
    }
}

/// Whether a hash, set, sorted set or whole value has an element.
pub(crate) fn contains(view: &View<'_>, element: &[u8]) -> bool {
    match view.payload() {
        Payload::Value(Value::Hash(hash)) => hash.contains(element),
        Payload::Value(Value::Set(set)) => set.contains(element),
        Payload::Value(Value::Zset(zset)) => zset.score(element).is_some(),
        Payload::Value(value) if whole::is_value(value) => element == whole::ELEMENT,
        _ => false,
    }
}

/// The cell names of all elements of a hash, set, sorted set or whole value, and of the entries of a stream.
pub(crate) fn cell_names(view: &View<'_>) -> Vec<Vec<u8>> {
    match view.payload() {
        Payload::Value(Value::Hash(hash)) => hash.iter().map(|it| Kind::Hash.cell_name(&it.field.text())).collect(),
        Payload::Value(Value::Set(set)) => set.iter().map(|member| Kind::Set.cell_name(&member.text())).collect(),
        Payload::Value(Value::Zset(zset)) => zset.iter().map(|it| Kind::SortedSet.cell_name(&it.0.text())).collect(),
        Payload::Value(value) if whole::is_value(value) => vec![Kind::Whole.cell_name(whole::ELEMENT)],
        Payload::Value(Value::Stream(stream)) => {
            stream.log.iter().map(|it| Element::Entry(it.id.into()).cell_name()).collect()
        }
        _ => Vec::new(),
    }
}

/// The list under a key.
pub(crate) fn list<'s>(space: &'s Space<'_>, key: &Key<'_>) -> Option<&'s List> {
    space.stored(key)?.collection().ok()
}

/// The deadline of a hash field, even if it has passed.
pub(crate) fn field_deadline(space: &Space<'_>, key: &Key<'_>, field: &[u8]) -> Option<i64> {
    space.stored(key)?.collection::<Hash>().ok().filter(|hash| hash.expiring() > 0)?.view(field)?.expire
}
