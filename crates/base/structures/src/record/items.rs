//! The encoding of names and values.
//!
//! ```text
//!   a length below 240, then the text      │      240 + n, then an integer of n bytes
//! ```

use crate::item::Item;

const INTEGER: u8 = 240;

/// The limits of a list of names. Names are always stored as text.
pub(super) const MOST_NAMES: usize = 64;
pub(super) const MOST_NAME_BYTES: usize = 512;

/// Appends an item; `None` if it is too long.
pub(super) fn encode(item: Item<'_>, out: &mut impl Extend<u8>) -> Option<()> {
    match item {
        Item::Int(value) => {
            let bits = 65 - if value < 0 { value.leading_ones() } else { value.leading_zeros() } as usize;
            out.extend([INTEGER + bits.div_ceil(8) as u8]);
            out.extend(value.to_le_bytes().into_iter().take(bits.div_ceil(8)));
        }
        _ => {
            let text = item.text();
            out.extend([u8::try_from(text.len()).ok().filter(|len| *len < INTEGER)?]);
            out.extend(text.iter().copied());
        }
    }
    Some(())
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

impl<'a> Items<'a> {
    /// Steps over the next item, and returns its first byte and its others.
    #[inline]
    pub(super) fn step(&mut self) -> Option<(u8, &'a [u8])> {
        let (&head, rest) = self.0.split_first()?;
        let bytes;
        (bytes, self.0) = rest.split_at(usize::from(if head < INTEGER { head } else { head - INTEGER }));
        Some((head, bytes))
    }
}

impl<'a> Iterator for Items<'a> {
    type Item = Item<'a>;

    #[inline]
    fn next(&mut self) -> Option<Item<'a>> {
        let (head, bytes) = self.step()?;
        let Some((&last, rest)) = bytes.split_last().filter(|_| head >= INTEGER) else {
            return Some(Item::Bytes(bytes));
        };
        Some(Item::Int(rest.iter().rev().fold(i64::from(last as i8), |value, byte| value << 8 | i64::from(*byte))))
    }

    #[inline]
    fn nth(&mut self, n: usize) -> Option<Item<'a>> {
        (0..n).try_for_each(|_| self.step().map(drop))?;
        self.next()
    }
}
