//! A fast path for the commonest record: a string of less than 16 KB, with or without a deadline.
//!
//! It reports no errors. Whatever it does not accept is left to [`Decoder::next`], which is slower.

use structures::{lzf, number};

use super::Decoder;
use crate::read::Text;
use crate::{Content, Kind, Record, kind};

/// Such a record, before its value is decompressed.
pub(super) struct ShortString<'a> {
    expire: Option<i64>,
    key: &'a [u8],
    value: Text<'a>,
    /// Its length in the file.
    pub len: usize,
}

impl<'a> ShortString<'a> {
    /// The record at the start of `bytes`.
    #[inline(always)]
    pub fn at(bytes: &'a [u8]) -> Option<Self> {
        let (expire, rest) = match bytes {
            [kind::EXPIRE_MS, rest @ ..] => {
                rest.split_first_chunk().map(|(time, rest)| (Some(i64::from_le_bytes(*time)), rest))?
            }
            _ => (None, bytes),
        };
        let (key, rest) = plain(rest.strip_prefix(&[Kind::STRING.0])?)?;
        let (value, rest) = match rest {
            [0xC0, a, rest @ ..] => (Text::Int(a.cast_signed().into()), rest),
            [0xC1, a, b, rest @ ..] => (Text::Int(i16::from_le_bytes([*a, *b]).into()), rest),
            [0xC2, a, b, c, d, rest @ ..] => (Text::Int(i32::from_le_bytes([*a, *b, *c, *d])), rest),
            [0xC3, rest @ ..] => {
                let (compressed, rest) = length(rest)?;
                let (len, rest) = length(rest)?;
                rest.split_at_checked(compressed).map(|(data, rest)| (Text::Lzf { data, len }, rest))?
            }
            _ => plain(rest).map(|(bytes, rest)| (Text::Plain(bytes), rest))?,
        };
        Some(ShortString { expire, key, value, len: bytes.len() - rest.len() })
    }
}

#[inline(always)]
fn length(bytes: &[u8]) -> Option<(usize, &[u8])> {
    match bytes {
        [low @ ..0x40, rest @ ..] => Some((usize::from(*low), rest)),
        [high @ 0x40..0x80, low, rest @ ..] => Some((usize::from(high & 0x3F) << 8 | usize::from(*low), rest)),
        _ => None,
    }
}

#[inline(always)]
fn plain(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    length(bytes).and_then(|(len, rest)| rest.split_at_checked(len))
}

impl Decoder {
    /// The record that [`Decoder::next`] would yield, if it is a short string. Otherwise nothing has changed.
    #[inline(always)]
    pub fn next_short_string(&mut self) -> Option<Record<'_>> {
        if !self.is_between_records() {
            return None;
        }
        let ShortString { expire, key, value, len } = ShortString::at(&self.buffer[self.at..])?;
        let string = |bytes| number::parse_i64(bytes).map_or(Content::Bytes(bytes), Content::Int);
        let content = match value {
            Text::Int(n) => Content::Int(n.into()),
            Text::Plain(bytes) => string(bytes),
            Text::Lzf { data, len } => {
                self.second.clear();
                lzf::decompress_into(&mut self.second, data, len).ok()?;
                string(&self.second)
            }
        };
        (self.at, self.needed) = (self.at + len, 0);
        Some(Record { key, kind: Kind::STRING, content, expire, idle: None, freq: None })
    }
}
