//! The encoding of names and values. A name is a byte for its length and then its text. A value is [packed](crate::codec).

use super::Buffer;
use crate::codec;
use crate::item::Item;

/// A record has at most so many fields.
pub const MOST_NAMES: usize = 64;
pub(super) const MOST_NAME_BYTES: usize = 512;

/// The limit of a record's packed values. Within it every listpack is portable.
pub(super) const MOST_BYTES: usize = 4096;

/// Appends a name; `None` if it is too long, or the list becomes so.
#[inline]
pub(super) fn encode_name(name: &[u8], list: &mut Buffer) -> Option<()> {
    list.push(u8::try_from(name.len()).ok().filter(|_| list.len() + name.len() < MOST_NAME_BYTES)?);
    list.extend_from_slice_copy(name);
    Some(())
}

/// Appends a value; `None` if the values become too long.
#[inline]
pub(super) fn encode_value(value: Item<'_>, values: &mut Buffer) -> Option<()> {
    if matches!(value, Item::Bytes(text) if text.len() > MOST_BYTES) {
        return None;
    }
    codec::encode(value, values);
    (values.len() <= MOST_BYTES).then_some(())
}

/// The names of an encoded list.
#[derive(Clone)]
pub(super) struct Texts<'a>(pub &'a [u8]);

impl<'a> Iterator for Texts<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        let (&len, rest) = self.0.split_first()?;
        let text;
        (text, self.0) = rest.split_at(len.into());
        Some(text)
    }
}

/// Encoded values.
#[derive(Clone)]
pub struct Items<'a>(pub(super) &'a [u8]);

impl Items<'_> {
    /// Steps over so many values, which exist.
    #[inline]
    pub(super) fn pass(&mut self, count: usize) {
        self.0 = (0..count).fold(self.0, |rest, _| codec::skip(rest));
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<Item<'a>> {
        self.0.first()?;
        let item;
        (item, self.0) = codec::split(self.0);
        Some(item)
    }
}
