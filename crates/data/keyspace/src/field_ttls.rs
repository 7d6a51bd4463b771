//! Changes the TTLs of hash fields. The caller cannot write a value, so the change feed can say that none changed.

use std::ops::Deref;

use resp::error::Error;
use value::Hash;

use crate::feed::ChangeKind;
use crate::{Key, Space, UnixMillis};

/// The new TTL of some fields.
#[derive(Clone, Copy, Debug)]
pub enum FieldTtl {
    /// They expire at this time.
    At(UnixMillis),
    /// They do not expire.
    None,
    /// The time has passed, so they are deleted.
    Past,
}

/// A hash that can be read, and whose fields can be given one [`FieldTtl`].
pub struct FieldTtls<'s> {
    hash: &'s mut Hash,
    ttl: FieldTtl,
}

impl Space<'_> {
    /// Like [`Space::edit`]. The caller then reports the result with [`Space::timed`] or [`Space::untimed`].
    pub fn edit_field_ttls(&mut self, key: &Key<'_>, ttl: FieldTtl) -> Result<Option<FieldTtls<'_>>, Error> {
        let kind = if matches!(ttl, FieldTtl::Past) { ChangeKind::Value } else { ChangeKind::FieldTtls };
        Ok(self.edit_as::<Hash>(key, kind)?.map(|hash| FieldTtls { hash, ttl }))
    }
}

impl FieldTtls<'_> {
    /// Gives a field the TTL, if it exists.
    pub fn apply(&mut self, field: &[u8]) {
        match self.ttl {
            FieldTtl::At(at) => self.hash.set_expire(field, Some(at.0)),
            FieldTtl::None => self.hash.set_expire(field, None),
            FieldTtl::Past => self.hash.remove(field),
        };
    }
}

impl Deref for FieldTtls<'_> {
    type Target = Hash;

    fn deref(&self) -> &Hash {
        self.hash
    }
}
