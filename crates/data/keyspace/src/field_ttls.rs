//! Changes the TTLs of hash fields and set members. The caller cannot write a value, so the change feed can say that none changed.

use std::ops::Deref;

use resp::error::Error;
use value::Expiring;

use crate::feed::ChangeKind;
use crate::{Key, Space, UnixMillis};

/// The new TTL of some fields or members.
#[derive(Clone, Copy, Debug)]
pub enum FieldTtl {
    /// They expire at this time.
    At(UnixMillis),
    /// They do not expire.
    None,
    /// The time has passed, so they are deleted.
    Past,
}

/// A hash or set that can be read, and whose elements can be given one [`FieldTtl`].
pub struct FieldTtls<'s, T> {
    value: &'s mut T,
    ttl: FieldTtl,
}

impl Space<'_> {
    /// Like [`Space::edit`]. The caller then reports the result with [`Space::timed`] or [`Space::untimed`].
    pub fn edit_field_ttls<T: Expiring>(
        &mut self,
        key: &Key<'_>,
        ttl: FieldTtl,
    ) -> Result<Option<FieldTtls<'_, T>>, Error> {
        let kind = if matches!(ttl, FieldTtl::Past) { ChangeKind::Value } else { ChangeKind::FieldTtls };
        Ok(self.edit_as::<T>(key, kind)?.map(|value| FieldTtls { value, ttl }))
    }
}

impl<T: Expiring> FieldTtls<'_, T> {
    /// Gives an element the TTL, if it exists.
    pub fn apply(&mut self, name: &[u8]) {
        match self.ttl {
            FieldTtl::At(at) => self.value.set_expire(name, Some(at.0)),
            FieldTtl::None => self.value.set_expire(name, None),
            FieldTtl::Past => self.value.remove(name),
        };
    }
}

impl<T> Deref for FieldTtls<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value
    }
}
