//! What an entry holds beside its key, as it is read, changed and written.

use std::ptr::NonNull;

use super::{ALIGN, KIND_BYTES, KIND_ID, KIND_INT, KIND_VALUE, RAW, WIDE};
use crate::codec::IdRef;
use crate::packed::{length_size, write_bytes, write_length};

/// What an entry holds beside its key.
#[derive(Debug, PartialEq)]
pub enum Payload<'a, V> {
    Int(i64),
    Bytes {
        bytes: &'a [u8],
        /// Whether the string was changed in place since it was set.
        raw: bool,
    },
    /// A string that is an ID, such as a UUID or a digest.
    Id(IdRef<'a>),
    Value(&'a V),
}

impl<V> Clone for Payload<'_, V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for Payload<'_, V> {}

/// As [`Payload`], to be changed in place.
#[derive(Debug)]
pub enum PayloadMut<'a, V> {
    /// To be changed by [`Entry::set_int`](super::Entry::set_int).
    Int(i64),
    /// The bytes may be changed, not their number.
    Bytes {
        bytes: &'a mut [u8],
        raw: bool,
    },
    /// To be replaced as a whole.
    Id,
    Value(&'a mut V),
}

/// A [`Payload`] that is to be written.
pub enum Content<'a, V> {
    Int(i64),
    /// With whether it was changed in place.
    Bytes(&'a [u8], bool),
    Id(IdRef<'a>),
    Value(V),
}

impl<V> Content<'_, V> {
    #[inline(always)]
    pub(super) fn flags(&self) -> u8 {
        match self {
            Content::Int(value) => KIND_INT | (WIDE * u8::from(i32::try_from(*value).is_err())),
            Content::Bytes(_, raw) => KIND_BYTES | (RAW * *raw as u8),
            Content::Id(_) => KIND_ID,
            Content::Value(_) => KIND_VALUE,
        }
    }

    /// The end of the content if it begins at `start`.
    #[inline(always)]
    pub(super) fn end(&self, start: usize) -> usize {
        match self {
            Content::Int(_) => start + 4 + usize::from(self.flags() & WIDE),
            Content::Bytes(bytes, _) => start + length_size(bytes.len()) + bytes.len(),
            Content::Id(id) => start + id.0.len(),
            Content::Value(_) => start.next_multiple_of(ALIGN) + size_of::<V>(),
        }
    }

    /// # Safety
    /// The allocation is aligned and reaches to [`Content::end`], and the content's bytes lie elsewhere.
    #[inline(always)]
    pub(super) unsafe fn write(self, raw: NonNull<u8>, start: usize) {
        // SAFETY: the caller's promise.
        unsafe {
            match self {
                Content::Int(value) if let Ok(small) = i32::try_from(value) => {
                    raw.add(start).cast().write_unaligned(small);
                }
                Content::Int(value) => raw.add(start).cast().write_unaligned(value),
                Content::Bytes(bytes, _) => write_bytes(raw, write_length(raw, start, bytes.len()), bytes),
                Content::Id(id) => write_bytes(raw, start, id.0),
                Content::Value(value) => raw.add(start.next_multiple_of(ALIGN)).cast::<V>().write(value),
            }
        }
    }
}
