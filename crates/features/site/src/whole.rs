//! A JSON document as one value (`SitePolicy::Json`): the base that its edits are bound to.
//!
//! Of two concurrent writes the later one's value wins, and a write survives a concurrent delete. The cell's value is
//! the key's `DUMP` payload, which is made only when the cell is sent or merged.

use crate::crdt::{Delta, Kind};
use rdb::{Acceptance, Bounds, Content, Form, dump};
use structures::entry::Payload;
use value::extension::SitePolicy;
use value::{Limits, Value, ValueType};

/// The element of the base.
pub(crate) const ELEMENT: &[u8] = b"";

pub(crate) fn is_type(of: &ValueType) -> bool {
    of.site == SitePolicy::Json
}

pub(crate) fn is_value(value: &Value) -> bool {
    matches!(value, Value::Extension(value) if is_type(value.descriptor()))
}

/// The value of its cell. It is not compressed, so that every site makes the same bytes.
pub(crate) fn encode(value: &Value) -> Option<Vec<u8>> {
    let mut payload = Vec::new();
    dump::write(Form { compress: false, ..Form::COMMON }, &mut payload, Payload::Value(value)).ok()?;
    Some(payload)
}

/// The inverse of [`encode`]; `None` for a damaged payload, or one of another type.
pub(crate) fn decode(payload: &[u8], limits: &Limits) -> Option<Value> {
    dump::module_type(payload).filter(|of| is_type(of))?;
    match dump::read_within(payload, limits, Acceptance::Strict, true, Bounds { expansion: 0, ..Bounds::DEFAULT }) {
        Ok(Content::Value(value)) => Some(value),
        _ => None,
    }
}

/// Whether every whole value in a message can be stored.
pub(crate) fn are_valid(delta: &Delta<'_>, limits: &Limits) -> bool {
    let cells = delta.elements.iter().filter(|(name, _)| Kind::split_name(name) == Some((Kind::Whole, ELEMENT)));
    cells.flat_map(|(_, cell)| cell.values()).all(|payload| decode(payload, limits).is_some())
}
