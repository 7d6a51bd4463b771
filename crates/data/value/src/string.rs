//! A string as commands read it, whatever its representation.

use std::borrow::Cow;
use std::sync::Arc;

use structures::codec::IdRef;

use crate::compression::Compressed;
use crate::{Bitmap, Item, Sparse};

/// A borrowed string. Only the methods that return or compare its bytes decompress or expand it.
#[derive(Clone, Copy, Debug)]
pub enum StringRef<'a> {
    /// The canonical decimal form of this integer.
    Int(i64),
    /// These bytes.
    Bytes(&'a [u8]),
    /// A UUID or a digest in its binary form. Never an integer or a HyperLogLog.
    Id(IdRef<'a>),
    /// Never an integer or a HyperLogLog.
    Compressed(&'a Arc<Compressed>),
    /// Likewise.
    Sparse(&'a Arc<Sparse>),
}

impl<'a> StringRef<'a> {
    /// The bytes.
    #[inline]
    pub fn bytes(&self) -> Cow<'a, [u8]> {
        match *self {
            Self::Int(value) => Cow::Owned(Item::Int(value).to_vec()),
            Self::Bytes(bytes) => Cow::Borrowed(bytes),
            Self::Id(id) => Cow::Owned(id.item().to_vec()),
            Self::Compressed(string) => Cow::Owned(string.to_vec()),
            Self::Sparse(string) => Cow::Owned(string.part(0..string.len())),
        }
    }

    /// Passes the string to `f` in the form that the elements of collections have.
    #[inline]
    pub fn with_item<R>(&self, f: impl FnOnce(Item<'_>) -> R) -> R {
        let plain;
        f(match *self {
            Self::Int(value) => Item::Int(value),
            Self::Bytes(bytes) => Item::Bytes(bytes),
            Self::Id(id) => id.item(),
            Self::Compressed(_) | Self::Sparse(_) => {
                plain = self.to_vec();
                Item::Bytes(&plain)
            }
        })
    }

    /// Passes the bytes to `f`.
    #[inline]
    pub fn with_bytes<R>(&self, f: impl FnOnce(&[u8]) -> R) -> R {
        self.with_item(|item| item.with_bytes(f))
    }

    /// The string for reads of its parts, which count as one use of a compressed string.
    #[inline]
    pub fn bitmap(&self) -> Bitmap<'a> {
        match *self {
            Self::Sparse(string) => return Bitmap::Sparse(string),
            Self::Compressed(string) => string.note_read(),
            Self::Int(_) | Self::Bytes(_) | Self::Id(_) => {}
        }
        Bitmap::Plain(self.bytes())
    }

    /// A copy of the bytes.
    pub fn to_vec(&self) -> Vec<u8> {
        self.bytes().into_owned()
    }

    /// The number of bytes.
    #[inline]
    pub fn len(&self) -> usize {
        match *self {
            Self::Int(value) => Item::Int(value).len(),
            Self::Bytes(bytes) => bytes.len(),
            Self::Id(id) => id.item().len(),
            Self::Compressed(string) => string.len(),
            Self::Sparse(string) => string.len(),
        }
    }

    /// Whether it has no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The integer of which it is the canonical form.
    pub fn int(&self) -> Option<i64> {
        match *self {
            Self::Int(value) => Some(value),
            Self::Bytes(bytes) => Item::Bytes(bytes).int(),
            Self::Id(_) | Self::Compressed(_) | Self::Sparse(_) => None,
        }
    }
}

impl PartialEq for StringRef<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.with_item(|this| other.with_item(|other| this == other))
    }
}
