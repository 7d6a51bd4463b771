//! Hashes that Redis stores with a *template*: a list of field names that many keys share. They become ordinary hashes.
//!
//! ```text
//!   opcode 242   id  count  name …                       defines a template for the rest of the file
//!   type 30      listpack [id, value …]
//!   type 32      id  value …
//!   type 29      names  listpack [unused id, value …]    in payloads, which carry their template
//!   type 31      names  value …
//!
//!   names:       0  listpack [name …]   |   1  count  name …
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use value::{Hash, Limits, Value};

use super::{Begun, Build, Done, listpack_of, non_empty};
use crate::read::{Reader, Step};
use crate::{Damage, Kind};

type Names = Arc<[Vec<u8>]>;

/// The templates of a file, by their IDs.
pub(crate) type Templates = BTreeMap<u64, Names>;

/// A hash whose values come one by one.
#[derive(Debug)]
pub(crate) struct TemplateBuild {
    kind: Kind,
    names: Names,
    hash: Hash,
}

/// Reads a count and that many names.
pub(in crate::decode) fn names(reader: &mut Reader<'_>) -> Step<Names> {
    let count = reader.length()?;
    // Nothing is allocated until all of them have arrived.
    let mut ahead = reader.clone();
    (0..count).try_for_each(|_| ahead.text().map(drop))?;
    let mut scratch = Vec::new();
    (0..count).map(|_| -> Step<Vec<u8>> { Ok(reader.text()?.bytes(&mut scratch)?.to_vec()) }).collect()
}

/// Begins a hash of one of the four types.
pub(super) fn begin(kind: Kind, reader: &mut Reader<'_>, limits: &Limits, templates: &Templates) -> Step<Begun> {
    let mut scratch = Vec::new();
    let defined = |id: Option<u64>| {
        id.and_then(|id| templates.get(&id)).cloned().ok_or(Damage::Invalid("Hash with an undefined template"))
    };
    let known: Option<Names> = match kind {
        Kind::TEMPLATE_LISTPACK_REF => None,
        Kind::TEMPLATE_ARRAY_REF => Some(defined(Some(reader.length()?))?),
        _ => Some(match reader.length()? {
            0 => listpack_of(kind, reader.text()?.bytes(&mut scratch)?)?.iter().map(|name| name.to_vec()).collect(),
            1 => names(reader)?,
            _ => return Err(Damage::Structure(kind).into()),
        }),
    };
    let build = |names| TemplateBuild { kind, names, hash: Hash::new() };
    if let (Kind::TEMPLATE_ARRAY | Kind::TEMPLATE_ARRAY_REF, Some(names)) = (kind, &known) {
        return Ok(Begun::Elements(Build::Template(Box::new(build(names.clone())))));
    }
    let pack = listpack_of(kind, reader.text()?.bytes(&mut scratch)?)?;
    let mut items = pack.iter();
    let id = items.next().and_then(|id| u64::try_from(id.int()?).ok());
    let mut build = build(known.map_or_else(|| defined(id), Ok)?);
    if pack.len() != build.names.len() + 1 {
        return Err(Damage::Structure(kind).into());
    }
    for value in items {
        build.add(&value.text(), limits)?;
    }
    Ok(Begun::Done(non_empty(Value::Hash(build.hash))))
}

impl TemplateBuild {
    /// See [`Build::advance`].
    pub(super) fn advance(&mut self, reader: &mut Reader<'_>, limits: &Limits, most: usize) -> Step<Option<Done>> {
        let mut scratch = Vec::new();
        for _ in 0..most {
            if self.hash.len() == self.names.len() {
                return Ok(Some(non_empty(Value::Hash(std::mem::take(&mut self.hash)))));
            }
            let start = reader.at();
            let value = reader.text().inspect_err(|_| reader.rewind(start))?;
            self.add(value.bytes(&mut scratch)?, limits)?;
        }
        Ok(None)
    }

    /// Adds the value of the next field.
    fn add(&mut self, value: &[u8], limits: &Limits) -> Result<(), Damage> {
        let name = &self.names[self.hash.len()];
        self.hash.set(name, value, limits).ok_or(Damage::Duplicate(self.kind))
    }
}
