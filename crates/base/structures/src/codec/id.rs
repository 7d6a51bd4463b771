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

use super::words;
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

const MIN_HEX: usize = 16;
const MAX_HEX: usize = 64;
const MAX_DIGITS: usize = 40;
const UUID_LEN: usize = 36;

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

/// The values of the last alphabet, and 16 for other characters.
static NIBBLES: [u8; 256] = {
    let mut nibbles = [16; 256];
    let mut value = 0;
    while value < 16 {
        nibbles[ALPHABETS[2][value] as usize] = value as u8;
        value += 1;
    }
    nibbles
};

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

    #[inline(always)]
    fn hex(head: u8, words: impl Iterator<Item = u64>) -> Id {
        let mut id = Id([head; _]);
        id.0[1..].as_chunks_mut().0.iter_mut().zip(words).for_each(|(bytes, word)| *bytes = words::from_hex(word));
        id
    }
}

/// A text of ASCII characters, followed by zeros.
struct Padded([u8; 256 + 8]);

impl Padded {
    #[inline(always)]
    fn byte(&self, at: usize) -> u8 {
        self.0[at % 256]
    }

    #[inline(always)]
    fn word(&self, at: usize) -> u64 {
        u64::from_le_bytes(*self.0[at % 256..].first_chunk().expect("eight bytes are left"))
    }

    /// The first place from `at` on that is in a `class`, which includes the zeros.
    #[inline(always)]
    fn first(&self, mut at: usize, class: impl Fn(u64) -> u64) -> usize {
        loop {
            match class(self.word(at)) {
                0 => at += 8,
                found => return at + found.trailing_zeros() as usize / 8,
            }
        }
    }

    /// The UUID that begins at `at`.
    #[inline(always)]
    fn uuid(&self, at: usize) -> Option<Id> {
        if [8, 13, 18, 23].iter().any(|dash| self.byte(at + dash) != b'-') {
            return None;
        }
        let joined = |first: usize| self.word(at + first) & 0xffff_ffff | self.word(at + first + 5) << 32;
        let words = [self.word(at), joined(9), joined(19), self.word(at + 28)];
        let is_in_case = |a| words::others(words.iter().fold(!0, |all, &word| all & words::hex(word, a))) == 0;
        let head = if is_in_case(b'a') { UUID } else { is_in_case(b'A').then_some(UPPER_UUID)? };
        Some(Id::hex(head, words.into_iter()))
    }

    /// The end of the digits before `end`, with those that follow after single separators, and a `Z` that ends the text.
    #[inline(always)]
    fn digits_end(&self, mut end: usize) -> usize {
        while NIBBLES[usize::from(self.byte(end))] < 16 && self.byte(end + 1).is_ascii_digit() {
            end = self.first(end + 1, |word| words::others(words::digits(word)));
        }
        end + usize::from(self.word(end) as u16 == u16::from(b'Z'))
    }

    /// The ID of decimal digits, with or without separators.
    #[inline(always)]
    fn digits(&self, Range { start, end }: Range<usize>, has_separators: bool) -> Id {
        let len = end - start;
        if !has_separators && len < 20 && (len == 1 || self.byte(start) != b'0') {
            let first = (len - 1) % 8 + 1;
            let (mut number, mut at) = (words::from_decimal(self.word(start), first), start + first);
            while at < end {
                (number, at) = (number * 100_000_000 + words::from_decimal(self.word(at), 8), at + 8);
            }
            if let Ok(number) = i64::try_from(number) {
                return Id::integer(number);
            }
        }
        let value = |character: u8| NIBBLES[usize::from(character)] & 15;
        let mut id = Id([DIGITS + len as u8 - 1; _]);
        let pairs = self.0[start..end + len % 2].as_chunks().0;
        id.0[1..].iter_mut().zip(pairs).for_each(|(byte, &[high, low])| *byte = value(high) << 4 | value(low));
        id.0[pairs.len()] &= if len % 2 == 1 { 0xf0 } else { 0xff };
        id
    }
}

/// The ID of a text of up to [`MAX_TEXT`](super::MAX_TEXT) bytes, if sharing the text around it is likely to pay: its first UUID,
/// or else its longest run of digits.
pub(super) fn find(text: &[u8]) -> Option<(Range<usize>, Id)> {
    if !text.is_ascii() {
        return None;
    }
    let (len, mut padded) = (text.len(), Padded([0; _]));
    padded.0[..len].copy_from_slice(text);
    let text = &padded;
    let (mut place, mut kind, mut from) = (0..0, NUMBER, 0);
    while from < len {
        let found = words::digits(text.word(from));
        if found == 0 {
            from += 8;
            continue;
        }
        let digit = from + found.trailing_zeros() as usize / 8;
        let plain = text.first(digit, |word| words::others(words::digits(word)));
        let end = text.digits_end(plain).min(digit + MAX_DIGITS);
        let mut next = (digit..end, if end > plain { DIGITS } else { NUMBER });
        if len >= MIN_HEX {
            let mut start = digit;
            while start > 0 && text.byte(start - 1).is_ascii_hexdigit() && !text.byte(start - 1).is_ascii_digit() {
                start -= 1;
            }
            if let Some(id) = text.uuid(start) {
                return Some((start..start + UUID_LEN, id));
            }
            let letter = text.byte(if start < digit { digit - 1 } else { plain });
            if letter.is_ascii_hexdigit() {
                let (head, a) = if letter < b'a' { (UPPER_HEX, b'A') } else { (HEX, b'a') };
                let end = text.first(start, |word| words::others(words::hex(word, a)));
                let hex = (end - start).min(MAX_HEX) / 4 * 4;
                if hex >= MIN_HEX && end >= next.0.end {
                    next = (end - hex..end, head);
                }
            }
        }
        from = next.0.end;
        if next.0.len() >= place.len() {
            (place, kind) = next;
        }
    }
    // One or two digits in a word, as in `utf8` or `line2`, are rarely an ID.
    let is_word = |at: usize| text.byte(at).is_ascii_alphanumeric();
    if place.len() < 3 && (place.start < 3 || is_word(place.start - 1) || is_word(place.end)) {
        return None;
    }
    let id = match kind {
        NUMBER | DIGITS => text.digits(place.clone(), kind == DIGITS),
        _ => Id::hex(kind + (place.len() / 4 - 1) as u8, place.clone().step_by(8).map(|at| text.word(at))),
    };
    Some((place, id))
}

/// The value of an ID that is a number.
#[inline(always)]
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

/// Writes the text of an ID that is not negative, and returns its length. It may overwrite up to seven more bytes.
#[inline(always)]
pub(super) fn write(id: &[u8], out: &mut [u8]) -> usize {
    match integer(id) {
        Some(value) => words::write_decimal(value as u64, out),
        None => write_nibbles(id, out),
    }
}

fn write_nibbles(id: &[u8], out: &mut [u8]) -> usize {
    let (pairs, len) = match id[0] {
        head @ HEX..DIGITS => (&PAIRS[usize::from(head >= UPPER_HEX)], 2 * (id.len() - 1)),
        head @ DIGITS..UUID => (&PAIRS[2], usize::from(head - DIGITS) + 1),
        head => {
            let (pairs, out) = (&PAIRS[usize::from(head == UPPER_UUID)], &mut out[..UUID_LEN]);
            out.fill(b'-');
            for (at, &byte) in [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34].iter().zip(&id[1..17]) {
                out[*at..at + 2].copy_from_slice(&pairs[usize::from(byte)]);
            }
            return UUID_LEN;
        }
    };
    out.as_chunks_mut().0.iter_mut().zip(&id[1..]).for_each(|(pair, &byte)| *pair = pairs[usize::from(byte)]);
    len
}

/// Whether `text` is the text of the ID.
#[inline(always)]
pub(super) fn is(id: &[u8], text: &[u8]) -> bool {
    match integer(id) {
        Some(value @ ..100_000_000) => {
            let (word, len) = words::to_decimal(value as u64);
            len == text.len() && word == read_uint(text)
        }
        _ => is_long(id, text),
    }
}

fn is_long(id: &[u8], text: &[u8]) -> bool {
    let mut own = [0; MAX_HEX];
    let len = write(id, &mut own);
    words::are_same(&own[..len], text)
}
