//! The ID in a text: where it is, and its binary form. An ID's first byte gives its kind and its size.
//!
//! ```text
//!   f0..ff  0 to 15                                  90..9f  4, 8, … 64 lower-case hex digits, two in a byte
//!   80..87  a number of 1 to 8 bytes                 a0..af  the same in upper case
//!   88..8f  the complement of a negative number      b0..d7  1 to 40 of `0123456789-.:_TZ`, two in a byte
//!   e8, e9  a UUID in lower or upper case
//! ```
//!
//! The last kind covers leading zeros, decimal fractions, IPv4 addresses, dates and stream IDs.

use std::ops::{Deref, Range};

use crate::number;
use crate::packed::{byte_width, read_uint};

const NUMBER: u8 = 0x80;
const NEGATIVE: u8 = 0x88;
const HEX: u8 = 0x90;
const UPPER_HEX: u8 = 0xa0;
const DIGITS: u8 = 0xb0;
const UUID: u8 = 0xe8;
const UPPER_UUID: u8 = 0xe9;
const TINY: u8 = 0xf0;

const MAX_HEX: usize = 64;
const MAX_DIGITS: usize = 40;
const UUID_LEN: usize = 36;
/// The hex digits of a UUID, between its dashes.
const UUID_GROUPS: [Range<usize>; 5] = [0..8, 9..13, 14..18, 19..23, 24..36];

const ALPHABETS: [&[u8; 16]; 3] = [b"0123456789abcdef", b"0123456789ABCDEF", b"0123456789-.:_TZ"];

/// For each alphabet, the two characters of a byte.
static PAIRS: [[[u8; 2]; 256]; 3] = {
    let mut pairs = [[[0; 2]; 256]; 3];
    let mut at = 0;
    while at < 3 * 256 {
        let (alphabet, byte) = (ALPHABETS[at / 256], at % 256);
        pairs[at / 256][byte] = [alphabet[byte >> 4], alphabet[byte & 15]];
        at += 1;
    }
    pairs
};

/// For each character, its value in the low four bits, and above them a bit for each alphabet that has it.
static CHARACTERS: [u8; 256] = {
    let mut characters = [0; 256];
    let mut at = 0;
    while at < 3 * 16 {
        characters[ALPHABETS[at / 16][at % 16] as usize] |= (IN_LOWER << (at / 16)) | (at % 16) as u8;
        at += 1;
    }
    characters
};
const IN_LOWER: u8 = 0x10;
const IN_UPPER: u8 = 0x20;
const IN_DIGITS: u8 = 0x40;

static SIZES: [u8; 256] = {
    let mut sizes = [1; 256];
    let mut head = NUMBER;
    while head < TINY {
        sizes[head as usize] += match head {
            NUMBER..HEX => head % 8 + 1,
            HEX..DIGITS => 2 * (head % 16 + 1),
            UUID | UPPER_UUID => 16,
            _ => (head - DIGITS) / 2 + 1,
        };
        head += 1;
    }
    sizes
};

/// The bytes of an ID that begins with `head`.
#[inline]
pub(super) fn size(head: u8) -> usize {
    SIZES[usize::from(head)].into()
}

/// The binary form of an ID, on the stack.
pub(super) struct Id([u8; 1 + MAX_HEX / 2]);

impl Deref for Id {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.0[..size(self.0[0])]
    }
}

impl Id {
    pub(super) fn copy_of(bytes: &[u8]) -> Id {
        let mut id = Id([0; _]);
        id.0[..bytes.len()].copy_from_slice(bytes);
        id
    }

    #[inline]
    pub(super) fn integer(value: i64) -> Id {
        let (kind, bits) = if value < 0 { (NEGATIVE, !value as u64) } else { (NUMBER, value as u64) };
        let mut id = Id([0; _]);
        id.0[0] = if (0..16).contains(&value) { TINY + value as u8 } else { kind + byte_width(bits | 1) as u8 - 1 };
        id.0[1..9].copy_from_slice(&bits.to_le_bytes());
        id
    }

    /// Only the last of the `groups` may have an odd length.
    #[inline]
    fn nibbles<'a>(head: u8, groups: impl IntoIterator<Item = &'a [u8]>) -> Id {
        let value = |character: u8| CHARACTERS[usize::from(character)] & 15;
        let mut id = Id([0; _]);
        id.0[0] = head;
        let mut at = 1;
        for group in groups {
            let (pairs, odd) = group.as_chunks();
            for (byte, &[high, low]) in id.0[at..].iter_mut().zip(pairs) {
                *byte = value(high) << 4 | value(low);
            }
            at += pairs.len();
            if let [last] = odd {
                id.0[at] = value(*last) << 4;
            }
        }
        id
    }
}

/// The alphabets that have all these characters.
#[inline]
fn alphabets(text: &[u8]) -> u8 {
    text.iter().fold(!0, |all, &character| all & CHARACTERS[usize::from(character)])
}

/// The longest ID of a text, if sharing the text around it is likely to pay.
pub(super) fn find(text: &[u8]) -> Option<(Range<usize>, Id)> {
    let (mut place, mut head, mut from) = (0..0, DIGITS, 0);
    while let Some(skipped) = text[from..].iter().position(u8::is_ascii_digit) {
        let digit = from + skipped;
        let digits = digit..digits_end(text, digit);
        let (next, kind) = match hex_around(text, from, digit) {
            Some(hex) if hex.0.end >= digits.end => hex,
            _ => (digits, DIGITS),
        };
        from = next.end;
        if next.len() >= place.len() {
            (place, head) = (next, kind);
        }
    }
    // One or two digits in a word, as in `utf8` or `line2`, are rarely an ID. Neither are digits among binary data.
    let is_word = |at: usize| text.get(at).is_some_and(u8::is_ascii_alphanumeric);
    let stands_apart = || place.start > 2 && !is_word(place.start - 1) && !is_word(place.end);
    if !(place.len() > 2 || stands_apart()) || !text.is_ascii() {
        return None;
    }
    let own = &text[place.clone()];
    let id = match head {
        UUID | UPPER_UUID => Id::nibbles(head, UUID_GROUPS.map(|group| &own[group])),
        HEX | UPPER_HEX => Id::nibbles(head + (own.len() / 4 - 1) as u8, [own]),
        _ => number::parse_i64(own).map_or_else(|| Id::nibbles(DIGITS + own.len() as u8 - 1, [own]), Id::integer),
    };
    Some((place, id))
}

/// The end of the digits from `start` on, with single separators between them and a `Z` after them.
#[inline]
fn digits_end(text: &[u8], start: usize) -> usize {
    let text = &text[..text.len().min(start + MAX_DIGITS)];
    let mut end = start;
    loop {
        end += text[end..].iter().take_while(|character| character.is_ascii_digit()).count();
        match text[end..] {
            [b'Z'] => return end + 1,
            [separator, b'0'..=b'9', ..] if alphabets(&[separator]) & IN_DIGITS != 0 => end += 1,
            _ => return end,
        }
    }
}

/// The UUID, or the hex digits with a letter among them, that include the decimal digit at `digit` and start at `from` or later.
#[inline]
fn hex_around(text: &[u8], from: usize, digit: usize) -> Option<(Range<usize>, u8)> {
    if text.len() - from < 16 {
        return None;
    }
    let is_hex = |character: &&u8| alphabets(&[**character]) & (IN_LOWER | IN_UPPER) != 0;
    let start = digit - text[from..digit].iter().rev().take_while(is_hex).count();
    let end = digit + text[digit..].iter().take_while(is_hex).count();
    let in_case = |all: u8, lower: u8, upper: u8| match all {
        _ if all & IN_LOWER != 0 => Some(lower),
        _ if all & IN_UPPER != 0 => Some(upper),
        _ => None,
    };
    if end - start == 8
        && let Some(uuid) = text[start..].first_chunk::<UUID_LEN>()
        && UUID_GROUPS[..4].iter().all(|group| uuid[group.end] == b'-')
    {
        let all = UUID_GROUPS.into_iter().fold(!0, |all, group| all & alphabets(&uuid[group]));
        return Some((start..start + UUID_LEN, in_case(all, UUID, UPPER_UUID)?));
    }
    let len = (end - start).min(MAX_HEX) / 4 * 4;
    let all = if len < 16 { 0 } else { alphabets(&text[end - len..end]) };
    in_case(all, HEX, UPPER_HEX).filter(|_| all & IN_DIGITS == 0).map(|head| (end - len..end, head))
}

/// The value of an ID that is a number.
#[inline]
pub(super) fn integer(id: &[u8]) -> Option<i64> {
    match id[0] {
        NUMBER..NEGATIVE => Some(read_uint(&id[1..]) as i64),
        NEGATIVE..HEX => Some(!read_uint(&id[1..]) as i64),
        head @ TINY.. => Some((head - TINY).into()),
        _ => None,
    }
}

#[inline]
pub(super) fn text_len(id: &[u8]) -> usize {
    match id[0] {
        HEX..DIGITS => 2 * (id.len() - 1),
        head @ DIGITS..UUID => usize::from(head - DIGITS) + 1,
        UUID | UPPER_UUID => UUID_LEN,
        _ => integer(id).map_or(0, number::int_len),
    }
}

/// Writes the text of an ID that is not negative, and returns its length. It may overwrite one more byte.
#[inline]
pub(super) fn write(id: &[u8], out: &mut [u8]) -> usize {
    if let Some(value) = integer(id) {
        return number::write_digits(out, value as u64);
    }
    let (head, mut bytes) = (id[0], &id[1..]);
    let pairs = match head {
        HEX..UPPER_HEX | UUID => &PAIRS[0],
        UPPER_HEX..DIGITS | UPPER_UUID => &PAIRS[1],
        _ => &PAIRS[2],
    };
    let expand = |bytes: &[u8], out: &mut [u8]| {
        out.as_chunks_mut().0.iter_mut().zip(bytes).for_each(|(pair, &byte)| *pair = pairs[usize::from(byte)]);
    };
    if head < UUID {
        expand(bytes, out);
    } else {
        let out = &mut out[..UUID_LEN];
        out.fill(b'-');
        for group in UUID_GROUPS {
            let own;
            (own, bytes) = bytes.split_at(group.len() / 2);
            expand(own, &mut out[group]);
        }
    }
    text_len(id)
}

/// Whether `text` is the text of the ID.
#[inline]
pub(super) fn is(id: &[u8], text: &[u8]) -> bool {
    if let Some(value) = integer(id) {
        return number::parse_i64(text) == Some(value);
    }
    let mut own = [0; MAX_HEX];
    text.len() == text_len(id) && {
        let len = write(id, &mut own);
        own[..len] == *text
    }
}
