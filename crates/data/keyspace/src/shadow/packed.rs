//! The fields of a small shadow, as a string inside its entry. A hash would take a second allocation, and several
//! more to build.
//!
//! ```text
//!   (length of the name, length of the value, name, value)…        each length is one byte
//! ```

use crate::mutation::EMBED_MAX;

/// The names and values.
#[inline]
pub(super) fn fields(mut bytes: &[u8]) -> impl Iterator<Item = (&[u8], &[u8])> {
    std::iter::from_fn(move || take(&mut bytes))
}

#[inline]
fn take<'b>(bytes: &mut &'b [u8]) -> Option<(&'b [u8], &'b [u8])> {
    let ([name, value], mut rest) = bytes.split_first_chunk()?;
    let field = (rest.split_off(..usize::from(*name))?, rest.split_off(..usize::from(*value))?);
    *bytes = rest;
    Some(field)
}

/// The fields before and after the one with this name. If there is none, all are before it.
#[inline]
pub(super) fn around<'b>(bytes: &'b [u8], name: &[u8]) -> (&'b [u8], &'b [u8]) {
    let (mut rest, mut start) = (bytes, 0);
    while take(&mut rest).is_some_and(|(other, _)| other != name) {
        start = bytes.len() - rest.len();
    }
    (&bytes[..start], rest)
}

/// Fields that are being packed. Its methods fail if they do not fit.
pub(super) struct Packer {
    bytes: [u8; EMBED_MAX],
    len: usize,
}

impl Packer {
    #[inline]
    pub fn new() -> Self {
        Packer { bytes: [0; EMBED_MAX], len: 0 }
    }

    /// Adds fields that are packed already.
    #[inline]
    pub fn extend(&mut self, bytes: &[u8]) -> Option<&mut Self> {
        if !bytes.is_empty() {
            self.bytes.get_mut(self.len..self.len + bytes.len())?.copy_from_slice(bytes);
            self.len += bytes.len();
        }
        Some(self)
    }

    #[inline]
    pub fn push(&mut self, name: &[u8], value: &[u8]) -> Option<&mut Self> {
        self.extend(&[name.len().try_into().ok()?, value.len().try_into().ok()?])?.extend(name)?.extend(value)
    }

    #[inline]
    pub fn bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}
