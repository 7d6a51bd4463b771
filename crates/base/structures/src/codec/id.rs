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

use super::{hex, words};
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

/// A shorter ID needs text around it.
const MIN_ALONE: usize = 3;

const ALPHABET: &[u8; 16] = b"0123456789-.:_TZ";

/// The two characters of a byte of the last kind.
static PAIRS: [[u8; 2]; 256] = {
    let mut pairs = [[0; 2]; 256];
    let mut byte = 0;
    while byte < 256 {
        pairs[byte] = [ALPHABET[byte >> 4], ALPHABET[byte & 15]];
        byte += 1;
    }
    pairs
};

/// The values of that alphabet, and 16 for other characters.
static NIBBLES: [u8; 256] = {
    let mut nibbles = [16; 256];
    let mut value = 0;
    while value < 16 {
        nibbles[ALPHABET[value] as usize] = value as u8;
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
pub(crate) fn size(head: u8) -> usize {
    SIZES[usize::from(head)].into()
}

/// The binary form of an ID, on the stack.
pub struct Id([u8; 1 + MAX_HEX / 2]);

impl Deref for Id {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.0[..size(self.0[0])]
    }
}

impl Id {
    pub(crate) fn copy_of(bytes: &[u8]) -> Id {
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

    /// The ID of 16 to 64 hex digits, a multiple of four. `kind` has their case.
    #[inline(always)]
    fn hex(kind: u8, text: &[u8]) -> Id {
        let mut id = Id([kind + (text.len() / 4 - 1) as u8; _]);
        let (parts, last) = (text.as_chunks().0, *text.last_chunk().expect("there are 16 digits"));
        id.0[1..].as_chunks_mut().0.iter_mut().zip(parts).for_each(|(bytes, &digits)| *bytes = hex::decode(digits));
        if !text.len().is_multiple_of(16) {
            id.0[text.len() / 2 - 7..][..8].copy_from_slice(&hex::decode(last));
        }
        id
    }

    /// The UUID that a text is.
    #[inline(always)]
    fn uuid(text: &[u8; UUID_LEN]) -> Option<Id> {
        let digits = without_dashes(text)?;
        let bytes = [hex::decode(digits[0]), hex::decode(digits[1])];
        let is_in_case = |a| hex::are_digits_of(digits[0], &bytes[0], a) && hex::are_digits_of(digits[1], &bytes[1], a);
        let mut id = Id([0; _]);
        id.0[0] = if is_in_case(b'a') { UUID } else { is_in_case(b'A').then_some(UPPER_UUID)? };
        id.0[1..17].copy_from_slice(bytes.as_flattened());
        Some(id)
    }

    /// The ID of decimal digits, if they are a canonical integer. `word` reads them from an offset.
    #[inline(always)]
    fn number(len: usize, word: impl Fn(usize) -> u64) -> Option<Id> {
        if len >= 20 || len > 1 && word(0) as u8 == b'0' {
            return None;
        }
        let mut at = (len - 1) % 8 + 1;
        let mut number = words::from_decimal(word(0), at);
        while at < len {
            (number, at) = (number * 100_000_000 + words::from_decimal(word(at), 8), at + 8);
        }
        i64::try_from(number).ok().map(Id::integer)
    }

    /// The ID at `place` in a text, if all of that is one.
    #[inline(always)]
    pub(crate) fn within(text: &[u8], place: Range<usize>) -> Option<Id> {
        match short_number(text, place.clone()) {
            Some(number) => Some(Id::integer(number as i64)),
            None => Id::of(&text[place]),
        }
    }

    /// The ID that a whole text is. It agrees with the split of the codec, but is faster, above all for a text that is no ID.
    #[inline(always)]
    pub fn of(text: &[u8]) -> Option<Id> {
        let may_be = (MIN_ALONE..=MAX_HEX).contains(&text.len()) && text[0].is_ascii_hexdigit();
        may_be.then(|| Id::of_any_kind(text))?
    }

    #[inline(never)]
    fn of_any_kind(text: &[u8]) -> Option<Id> {
        let len = text.len();
        if let Some(start) = text.first_chunk()
            && let Some(id) = Id::uuid(start)
        {
            return (len == UUID_LEN && words::digits(words::word(text, 0)) != 0).then_some(id);
        }
        if words::are_digits(text) {
            let word = |at: usize| if len < 8 { read_uint(text) } else { words::word(text, at) };
            return Id::number(len, word).or_else(|| (len <= MAX_DIGITS).then(|| Id::decimal(text)));
        }
        if len >= MIN_HEX && len.is_multiple_of(4) {
            let mut id = Id::hex(HEX, text);
            let is_lower = is_hex(&id.0[1..=len / 2], text, b'a');
            if is_lower || is_hex(&id.0[1..=len / 2], text, b'A') {
                id.0[0] += if is_lower { 0 } else { UPPER_HEX - HEX };
                return text.iter().any(u8::is_ascii_digit).then_some(id);
            }
        }
        // Digits with separators, each of which comes between two digits. Only a `Z` may be last. A longer text may end in a UUID.
        let mut is_digit = false;
        for &character in text {
            match NIBBLES[usize::from(character)] {
                ..10 => is_digit = true,
                10..16 if is_digit => is_digit = false,
                _ => return None,
            }
        }
        (len <= UUID_LEN && (is_digit || text[len - 1] == b'Z')).then(|| Id::digits(text))
    }

    /// [`Id::digits`] for decimal digits alone, which have the values of hex digits. Most are a counter with leading zeros.
    #[inline(always)]
    fn decimal(text: &[u8]) -> Id {
        let len @ 8..=16 = text.len() else { return Id::digits(text) };
        let rest = u128::from(words::word(text, len - 8)) << (8 * (len - 8));
        let mut id = Id([DIGITS + len as u8 - 1; _]);
        id.0[1..9].copy_from_slice(&hex::decode((u128::from(words::word(text, 0)) | rest).to_le_bytes()));
        id
    }

    /// The ID of characters of the last kind.
    #[inline(always)]
    fn digits(text: &[u8]) -> Id {
        let value = |character: u8| NIBBLES[usize::from(character)] & 15;
        let mut id = Id([DIGITS + text.len() as u8 - 1; _]);
        let (pairs, odd) = text.as_chunks();
        id.0[1..].iter_mut().zip(pairs).for_each(|(byte, &[high, low])| *byte = value(high) << 4 | value(low));
        if let &[last] = odd {
            id.0[1 + pairs.len()] = value(last) << 4;
        }
        id
    }
}

/// The 32 digits of a text that has the dashes of a UUID.
#[inline(always)]
fn without_dashes(text: &[u8; UUID_LEN]) -> Option<[[u8; 16]; 2]> {
    let word = |at: usize| u128::from(words::word(text, at));
    let joined = |at: usize| word(at) & 0xffff_ffff | (word(at + 5) & 0xffff_ffff) << 32;
    let has_dashes = text[8] == b'-' && text[13] == b'-' && text[18] == b'-' && text[23] == b'-';
    has_dashes.then(|| [(word(0) | joined(9) << 64).to_le_bytes(), (joined(19) | word(28) << 64).to_le_bytes()])
}

/// The number at `place` in a text, if it has up to eight digits and does not end in the first seven bytes.
#[inline(always)]
pub(crate) fn short_number(text: &[u8], Range { start, end }: Range<usize>) -> Option<u64> {
    if end < 8 {
        return None;
    }
    let (word, len) = (words::word(&text[..end], end - 8), end - start);
    (1..=8).contains(&len).then(|| words::last_decimal(word, len))?
}

/// How many bytes follow `head`, if it begins a number of up to four bytes that is not negative.
#[inline(always)]
pub(crate) fn short_width(head: u8) -> Option<usize> {
    (NUMBER..NUMBER + 4).contains(&head).then(|| usize::from(head - NUMBER) + 1)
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
        words::word(&self.0, at % 256)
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
        Id::uuid(self.0[at..].first_chunk()?)
    }

    /// The end of the digits before `end`, with those that follow after single separators, and a `Z` that ends the text.
    #[inline(always)]
    fn digits_end(&self, mut end: usize) -> usize {
        while NIBBLES[usize::from(self.byte(end))] < 16 && self.byte(end + 1).is_ascii_digit() {
            let next = self.first(end + 1, |word| words::others(words::digits(word)));
            // As in `v2:7f3a…`, these digits may begin a longer ID.
            if self.byte(next).is_ascii_hexdigit() || next == end + 9 && self.uuid(end + 1).is_some() {
                break;
            }
            end = next;
        }
        end + usize::from(self.word(end) as u16 == u16::from(b'Z'))
    }
}

/// The ID of a text of up to [`MAX_TEXT`](super::MAX_TEXT) bytes, if sharing the text around it is likely to pay: its first UUID,
/// or else its longest run of digits.
#[inline]
pub(super) fn find(text: &[u8]) -> Option<(Range<usize>, Id)> {
    // Most texts have no digits, or only a short number at their end.
    let digit = words::first_digit(text)?;
    let is_apart = text.len() < MIN_HEX || digit == 0 || !text[digit - 1].is_ascii_hexdigit();
    match short_number(text, digit..text.len()) {
        Some(number) if is_apart && text.len() - digit >= MIN_ALONE && text.is_ascii() => {
            Some((digit..text.len(), Id::integer(number as i64)))
        }
        _ => find_any(text),
    }
}

/// The same for any text.
pub(super) fn find_any(text: &[u8]) -> Option<(Range<usize>, Id)> {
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
    if place.len() < MIN_ALONE && (place.start < 3 || is_word(place.start - 1) || is_word(place.end)) {
        return None;
    }
    let id = match kind {
        NUMBER if let Some(id) = Id::number(place.len(), |at| text.word(place.start + at)) => id,
        NUMBER | DIGITS => Id::digits(&text.0[place.clone()]),
        _ => Id::hex(kind, &text.0[place.clone()]),
    };
    Some((place, id))
}

/// The value of an ID that is a number.
#[inline(always)]
pub(crate) fn integer(id: &[u8]) -> Option<i64> {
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
    let (head, bytes) = (id[0], &id[1..]);
    match head {
        HEX..DIGITS => {
            let (a, out) = (if head < UPPER_HEX { b'a' } else { b'A' }, &mut out[..2 * bytes.len()]);
            let parts = out.as_chunks_mut().0.iter_mut().zip(bytes.as_chunks().0);
            parts.for_each(|(digits, bytes)| *digits = hex::encode(bytes, a));
            if !bytes.len().is_multiple_of(8)
                && let (Some(digits), Some(bytes)) = (out.last_chunk_mut(), bytes.last_chunk())
            {
                *digits = hex::encode(bytes, a);
            }
            out.len()
        }
        DIGITS..UUID => {
            out.as_chunks_mut().0.iter_mut().zip(bytes).for_each(|(pair, &byte)| *pair = PAIRS[usize::from(byte)]);
            usize::from(head - DIGITS) + 1
        }
        _ => {
            let (a, halves) = (if head == UUID { b'a' } else { b'A' }, &bytes.as_chunks().0[..2]);
            let (first, last, out) = (hex::encode(&halves[0], a), hex::encode(&halves[1], a), &mut out[..UUID_LEN]);
            out[..8].copy_from_slice(&first[..8]);
            out[9..13].copy_from_slice(&first[8..12]);
            out[14..18].copy_from_slice(&first[12..]);
            out[19..23].copy_from_slice(&last[..4]);
            out[24..].copy_from_slice(&last[4..]);
            (out[8], out[13], out[18], out[23]) = (b'-', b'-', b'-', b'-');
            UUID_LEN
        }
    }
}

/// Whether `text` is the text of the ID.
#[inline(always)]
pub(super) fn is(id: &[u8], text: &[u8]) -> bool {
    match integer(id) {
        Some(value @ ..100_000_000) => {
            let (word, len) = words::to_decimal(value as u64);
            len == text.len() && word == read_uint(text)
        }
        _ => is_any(id, text),
    }
}

/// The same without a short path for small numbers. Each kind has a function, so that the others do not pay for its registers.
#[inline(always)]
pub(crate) fn is_any(id: &[u8], text: &[u8]) -> bool {
    let (head, bytes) = (id[0], &id[1..]);
    match head {
        HEX..UPPER_HEX => is_hex(bytes, text, b'a'),
        UPPER_HEX..DIGITS => is_hex(bytes, text, b'A'),
        DIGITS..UUID => text.len() == usize::from(head - DIGITS) + 1 && are_characters(bytes, text),
        UUID => is_uuid(bytes, text, b'a'),
        UPPER_UUID => is_uuid(bytes, text, b'A'),
        TINY.. => is_tiny(head - TINY, text),
        _ => is_number(id, text),
    }
}

/// For a value below 16. The number of its digits varies, so only a mismatch takes a branch.
#[inline(never)]
fn is_tiny(value: u8, text: &[u8]) -> bool {
    let (last, has_tens) = (b'0' + value % 10, value >= 10);
    let first = if has_tens { b'1' } else { last };
    text.len() == 1 + usize::from(has_tens) && text[0] == first && text[text.len() - 1] == last
}

/// The last part of 16 digits may overlap the one before.
#[inline(never)]
fn is_hex(bytes: &[u8], text: &[u8], a: u8) -> bool {
    let is_part = |at: usize| match (text[2 * at..].first_chunk(), bytes[at..].first_chunk()) {
        (Some(&digits), Some(bytes)) => hex::are_digits_of(digits, bytes, a),
        _ => false,
    };
    let len = bytes.len();
    len >= 8
        && text.len() == 2 * len
        && is_part(0)
        && (len == 8 || is_part(len - 8) && (len <= 16 || is_part(8) && (len <= 24 || is_part(16))))
}

#[inline(never)]
fn is_uuid(bytes: &[u8], text: &[u8], a: u8) -> bool {
    let (Some(digits), [first, last]) = (text.as_array().and_then(without_dashes), bytes.as_chunks().0) else {
        return false;
    };
    hex::are_digits_of(digits[0], first, a) && hex::are_digits_of(digits[1], last, a)
}

#[inline(never)]
fn are_characters(bytes: &[u8], text: &[u8]) -> bool {
    let (pairs, odd) = text.as_chunks();
    pairs.iter().zip(bytes).all(|(pair, &byte)| *pair == PAIRS[usize::from(byte)])
        && odd.first().zip(bytes.last()).is_none_or(|(&last, &byte)| last == PAIRS[usize::from(byte)][0])
}

#[inline(never)]
fn is_number(id: &[u8], text: &[u8]) -> bool {
    let mut own = [0; 32];
    let len = write(id, &mut own);
    words::are_same(&own[..len], text)
}
