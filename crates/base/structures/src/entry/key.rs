//! The key of an entry, plain or packed.

use std::ops::Range;
use std::ptr::NonNull;

use super::PACKED;
use crate::codec::{self, Text, id};
use crate::hash::hash;
use crate::item::ItemText;
use crate::packed::{class_below, length_size, read_length, slice, write_bytes, write_length};
use crate::templates::Template;

/// The offset of the key, after the flags and the mark.
const AT: usize = 2;

/// The offset of a packed key's ID.
const ID_AT: usize = AT + size_of::<Template>();

#[derive(Clone, Copy)]
pub(super) enum StoredKey<'a> {
    Plain(&'a [u8]),
    Packed(Template, &'a [u8]),
}

impl<'a> StoredKey<'a> {
    /// # Safety
    /// `raw` is an entry that is alive, and whose key does not change, for `'a`.
    #[inline(always)]
    pub(super) unsafe fn read(raw: NonNull<u8>) -> Self {
        // SAFETY: `write` has written the form that the flags give.
        unsafe {
            if raw.read() & PACKED == 0 {
                let (at, len) = read_length(raw, AT);
                StoredKey::Plain(slice(raw, at, len))
            } else {
                StoredKey::Packed(raw.add(AT).cast().read(), slice(raw, ID_AT, id::size(raw.add(ID_AT).read())))
            }
        }
    }

    /// # Safety
    /// `raw` is an aligned allocation that reaches to [`StoredKey::end`], and the key's bytes lie elsewhere.
    #[inline(always)]
    pub(super) unsafe fn write(self, raw: NonNull<u8>) {
        // SAFETY: the caller's promise.
        unsafe {
            match self {
                StoredKey::Plain(text) => write_bytes(raw, write_length(raw, AT, text.len()), text),
                StoredKey::Packed(template, id) => {
                    raw.add(AT).cast().write(template);
                    write_bytes(raw, ID_AT, id);
                }
            }
        }
    }

    #[inline(always)]
    pub(super) fn flags(self) -> u8 {
        if let StoredKey::Packed(..) = self { PACKED } else { 0 }
    }

    /// The offset at which it ends in an entry.
    #[inline(always)]
    pub(super) fn end(self) -> usize {
        match self {
            StoredKey::Plain(text) => AT + length_size(text.len()) + text.len(),
            StoredKey::Packed(_, id) => ID_AT + id.len(),
        }
    }

    #[inline(always)]
    pub(super) fn text(self) -> ItemText<'a> {
        match self {
            StoredKey::Plain(text) => ItemText::Stored(text),
            StoredKey::Packed(template, id) => unpack(template, id),
        }
    }

    /// The hash of the text.
    #[inline(always)]
    pub(super) fn hash(self) -> u64 {
        let mut text;
        hash(match self {
            StoredKey::Plain(text) => text,
            StoredKey::Packed(template, id) => {
                text = Text::default();
                template.write(id, &mut text);
                &text
            }
        })
    }

    /// The size of the largest ID with which an entry would be in a smaller size class, if `rest` bytes follow this key.
    #[inline(always)]
    pub(super) fn room_for_id(self, rest: usize) -> usize {
        class_below(self.end() + rest).saturating_sub(ID_AT + rest)
    }
}

/// [`StoredKey::end`] of an entry, in fewer instructions.
///
/// # Safety
/// `raw` is an entry that is alive.
#[inline(always)]
pub(super) unsafe fn end_in(raw: NonNull<u8>) -> usize {
    // SAFETY: as in `StoredKey::read`.
    unsafe {
        if raw.read() & PACKED != 0 {
            return ID_AT + id::size(raw.add(ID_AT).read());
        }
        let (at, len) = read_length(raw, AT);
        at + len
    }
}

#[inline(never)]
fn unpack(template: Template, id: &[u8]) -> ItemText<'static> {
    let mut text = ItemText::Unpacked(Default::default());
    if let ItemText::Unpacked(buffer) = &mut text {
        template.write(id, buffer);
    }
    text
}

/// Whether an entry has this key.
///
/// # Safety
/// `raw` is an entry that is alive.
#[inline(always)]
pub(super) unsafe fn is_in(raw: NonNull<u8>, key: &[u8]) -> bool {
    // SAFETY: the caller's promise.
    match unsafe { StoredKey::read(raw) } {
        StoredKey::Plain(text) => text == key,
        // SAFETY: likewise, and the key is packed.
        StoredKey::Packed(..) => unsafe { is_packed_in(raw, key) },
    }
}

/// # Safety
/// `raw` is an entry that is alive, with a packed key.
#[inline(never)]
unsafe fn is_packed_in(raw: NonNull<u8>, key: &[u8]) -> bool {
    /// # Safety
    /// As above.
    #[inline(never)]
    unsafe fn with_any_template(raw: NonNull<u8>, key: &[u8], template: Template) -> bool {
        // SAFETY: the caller's promise.
        template.strip(key).is_some_and(|place| unsafe { has_id(raw, key, place) })
    }
    // SAFETY: the caller's promise.
    unsafe {
        let template = raw.add(AT).cast::<Template>().read();
        // The common case needs few registers, so it saves none.
        match template.short_prefix() {
            Some(prefix) => codec::strip(prefix, &[], key).is_some_and(|place| has_id(raw, key, place)),
            None => with_any_template(raw, key, template),
        }
    }
}

/// Whether an entry has the ID that is at `place` in a key.
///
/// # Safety
/// `raw` is an entry that is alive, with a packed key.
#[inline(always)]
unsafe fn has_id(raw: NonNull<u8>, key: &[u8], place: Range<usize>) -> bool {
    // SAFETY: the caller's promise.
    let head = unsafe { raw.add(ID_AT).read() };
    if let Some(width) = id::short_width(head)
        && let Some(given) = id::short_number(key, place.clone())
    {
        // SAFETY: these four bytes end with the ID, and begin with the template at the earliest.
        let last = unsafe { raw.add(ID_AT + 1 + width - 4).cast::<[u8; 4]>().read() };
        return u64::from(u32::from_le_bytes(last) >> (32 - 8 * width)) == given;
    }
    // SAFETY: the ID has the size that its first byte gives.
    id::is_any(unsafe { slice(raw, ID_AT, id::size(head)) }, &key[place])
}
