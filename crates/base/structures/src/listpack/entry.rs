//! One entry of a listpack: its bytes written and read. The layout stands on the page of [`super`].

use crate::codec::Text;
use crate::item::Item;

/// The bytes that surround an element's data.
pub(super) struct Encoded<'a> {
    head: [u8; 9],
    head_len: usize,
    /// The text, if the head does not hold the element.
    data: &'a [u8],
    back: [u8; 5],
    back_len: usize,
}

impl<'a> Encoded<'a> {
    /// `buffer` gets the text of a packed item.
    pub(super) fn new(item: Item<'a>, buffer: &'a mut Option<Text>) -> Self {
        let mut head = [0; 9];
        let (head_len, data): (usize, &[u8]) = match item.canonical() {
            Item::Int(value) => (encode_int(value, &mut head), &[]),
            Item::Bytes(text) => (encode_text_len(text.len(), &mut head), text),
            Item::Packed(packed) => {
                let text = packed.text_in(buffer.insert(Text::default()));
                (encode_text_len(text.len(), &mut head), text)
            }
        };
        let mut back = [0; 5];
        let back_len = encode_back(head_len + data.len(), &mut back);
        Self { head, head_len, data, back, back_len }
    }

    pub(super) fn size(&self) -> usize {
        self.head_len + self.data.len() + self.back_len
    }

    pub(super) fn write(&self, out: &mut [u8]) {
        let (head, rest) = out.split_at_mut(self.head_len);
        let (data, back) = rest.split_at_mut(self.data.len());
        head.copy_from_slice(&self.head[..self.head_len]);
        data.copy_from_slice(self.data);
        back[..self.back_len].copy_from_slice(&self.back[..self.back_len]);
    }
}

/// Appends an element's entry.
#[inline(always)]
pub(super) fn append(item: Item<'_>, out: &mut Vec<u8>) {
    let (mut head, mut back) = ([0; 9], [0; 5]);
    let len = match item.canonical() {
        Item::Int(value @ 0..=127) => return out.extend_from_slice(&[value as u8, 1]),
        Item::Int(value) => {
            let len = encode_int(value, &mut head);
            // A copy of a fixed length needs no call.
            out.extend_from_slice(&head);
            out.truncate(out.len() - head.len() + len);
            len
        }
        text => text.with_bytes(|text| {
            let len = encode_text_len(text.len(), &mut head);
            out.push(head[0]);
            if len > 1 {
                out.extend_from_slice(&head[1..len]);
            }
            out.extend_from_slice(text);
            len + text.len()
        }),
    };
    match len {
        ..128 => out.push(len as u8),
        _ => {
            let back_len = encode_back(len, &mut back);
            out.extend_from_slice(&back[..back_len]);
        }
    }
}

/// The bytes of an element's entry with all that surrounds it, without writing it.
#[inline]
pub(super) fn size(item: Item<'_>) -> usize {
    let entry = match item.canonical() {
        Item::Int(0..=127) => 1,
        Item::Int(-4096..=4095) => 2,
        Item::Int(-0x8000..=0x7FFF) => 3,
        Item::Int(-0x80_0000..=0x7F_FFFF) => 4,
        Item::Int(-0x8000_0000..=0x7FFF_FFFF) => 5,
        Item::Int(_) => 9,
        text => match text.len() {
            len @ ..64 => 1 + len,
            len @ ..4096 => 2 + len,
            len => 5 + len,
        },
    };
    entry + back_len(entry)
}

#[inline(always)]
fn encode_int(value: i64, out: &mut [u8; 9]) -> usize {
    let bytes = value.to_le_bytes();
    let (code, width) = match value {
        0..=127 => {
            out[0] = bytes[0];
            return 1;
        }
        -4096..=4095 => {
            out[0] = 0xC0 | (bytes[1] & 0x1F);
            out[1] = bytes[0];
            return 2;
        }
        -0x8000..=0x7FFF => (0xF1, 2),
        -0x80_0000..=0x7F_FFFF => (0xF2, 3),
        -0x8000_0000..=0x7FFF_FFFF => (0xF3, 4),
        _ => (0xF4, 8),
    };
    out[0] = code;
    // The bytes beyond the width are not used, and a copy of a fixed length needs no call.
    out[1..].copy_from_slice(&bytes);
    width + 1
}

#[inline(always)]
fn encode_text_len(len: usize, out: &mut [u8; 9]) -> usize {
    let bytes = (len as u32).to_le_bytes();
    match len {
        0..=63 => {
            out[0] = 0x80 | bytes[0];
            1
        }
        64..=4095 => {
            out[0] = 0xE0 | bytes[1];
            out[1] = bytes[0];
            2
        }
        _ => {
            out[0] = 0xF0;
            out[1..5].copy_from_slice(&bytes);
            5
        }
    }
}

pub(super) fn back_len(entry: usize) -> usize {
    match entry {
        0..=127 => 1,
        128..=16_383 => 2,
        16_384..=2_097_151 => 3,
        2_097_152..=268_435_455 => 4,
        _ => 5,
    }
}

/// Whether Redis gives an entry of this length a backlen of one byte more: it compares with `<` where the format fits `<=`.
pub(super) fn has_long_back(entry: usize) -> bool {
    matches!(entry, 16_383 | 2_097_151 | 268_435_455)
}

fn encode_back(entry: usize, out: &mut [u8; 5]) -> usize {
    let len = back_len(entry);
    let mut rest = entry;
    for (i, byte) in out[..len].iter_mut().rev().enumerate() {
        *byte = (rest & 127) as u8;
        rest >>= 7;
        if i + 1 < len {
            *byte |= 128;
        }
    }
    // The first byte ends the backward reading, every other one continues it.
    out[0] &= 127;
    len
}

/// The backlen that ends right before `end`: the length of the entry without it, and its own length.
pub(super) fn decode_back(bytes: &[u8], end: usize) -> Option<(usize, usize)> {
    let mut value = 0;
    for i in 0..5 {
        let byte = *bytes.get(end.checked_sub(i + 1)?)?;
        value |= usize::from(byte & 127) << (7 * i);
        if byte & 128 == 0 {
            return Some((value, i + 1));
        }
    }
    None
}

/// The length of the entry at `at` without its backlen. `None` if the encoding byte is none or is cut off.
pub(super) fn entry_len(bytes: &[u8], at: usize) -> Option<usize> {
    let code = *bytes.get(at)?;
    Some(match code {
        0..=0x7F => 1,
        0x80..=0xBF => 1 + usize::from(code & 0x3F),
        0xC0..=0xDF => 2,
        0xE0..=0xEF => 2 + (usize::from(code & 0x0F) << 8 | usize::from(*bytes.get(at + 1)?)),
        0xF0 => {
            let len = bytes.get(at + 1..at + 5)?;
            5 + u32::from_le_bytes(len.try_into().ok()?) as usize
        }
        0xF1 => 3,
        0xF2 => 4,
        0xF3 => 5,
        0xF4 => 9,
        _ => return None,
    })
}

/// An element in two words. An [`Item`] that a call returns is copied in wider moves than those that wrote it, which stalls.
enum Stored<'a> {
    Int(i64),
    Bytes(&'a [u8]),
}

/// The element at `at` and the offset behind its entry. The bytes are valid.
#[inline(always)]
pub(super) fn decode(bytes: &[u8], at: usize) -> (Item<'_>, usize) {
    match decode_stored(bytes, at) {
        (Stored::Int(value), next) => (Item::Int(value), next),
        (Stored::Bytes(text), next) => (Item::Bytes(text), next),
    }
}

#[inline]
fn decode_stored(bytes: &[u8], at: usize) -> (Stored<'_>, usize) {
    let code = bytes[at];
    let (item, len) = match code {
        0..=0x7F => return (Stored::Int(i64::from(code)), at + 2),
        0x80..=0xBF => {
            let len = 1 + usize::from(code & 0x3F);
            return (Stored::Bytes(&bytes[at + 1..at + len]), at + len + 1);
        }
        0xC0..=0xDF => {
            let raw = i64::from(code & 0x1F) << 8 | i64::from(bytes[at + 1]);
            return (Stored::Int((raw ^ 0x1000) - 0x1000), at + 3);
        }
        0xE0..=0xEF => {
            let len = 2 + (usize::from(code & 0x0F) << 8 | usize::from(bytes[at + 1]));
            (Stored::Bytes(&bytes[at + 2..at + len]), len)
        }
        0xF0 => {
            let head = &bytes[at + 1..at + 5];
            let len = 5 + u32::from_le_bytes([head[0], head[1], head[2], head[3]]) as usize;
            (Stored::Bytes(&bytes[at + 5..at + len]), len)
        }
        0xF1 => return decode_int::<2>(bytes, at),
        0xF2 => return decode_int::<3>(bytes, at),
        0xF3 => return decode_int::<4>(bytes, at),
        _ => return decode_int::<8>(bytes, at),
    };
    (item, at + len + back_len(len))
}

/// [`decode`] for an integer of `WIDTH` bytes. A width that is known makes the copy a load.
#[inline(always)]
fn decode_int<const WIDTH: usize>(bytes: &[u8], at: usize) -> (Stored<'_>, usize) {
    let mut raw = [0; 8];
    raw[8 - WIDTH..].copy_from_slice(&bytes[at + 1..at + 1 + WIDTH]);
    (Stored::Int(i64::from_le_bytes(raw) >> (64 - 8 * WIDTH)), at + WIDTH + 2)
}
