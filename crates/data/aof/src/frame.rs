//! The annotations around each flush, by which an increment states its replication offsets and checks its own bytes.
//!
//! ```text
//!   #REPL:32 2a00 3 17 8f2c…,77e0…:9000 5d1c09aa      header: length, offset, database, added bytes, IDs, check
//!   SELECT 3 │ SET a 1                                 the SELECT is added: it is not in the replication stream
//!   #SUM:2a1b 0 9c1e44f0 41d3b7e2                      trailer: offset, synced length, digest, check
//!   #LEN:1b                                            most flushes begin with their length alone
//!   SET b 2
//!   #SUM:2a36 d4 05ab12c9 e07f3a51
//! ```
//!
//! One damaged length hides all later lines from a parser, so [`find`] searches for them without parsing. It would find them inside
//! values too. The check prevents that: it depends on a random [`Key`] that clients cannot read.
//!
//! A header's check also depends on its place in the file. A trailer's does not, so that it still shows what was synced after an
//! edit has moved it.

use std::ops::Range;

use memchr::{memchr, memchr_iter};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64_with_seed};

use crate::annotation::MAX_LINE;

const LENGTH: &[u8] = b"#LEN:";
const HEADER: &[u8] = b"#REPL:";
const TRAILER: &[u8] = b"#SUM:";
/// The longest trailer, with its line end.
const MAX_TRAILER: u64 = 58;
/// How much of a chain of IDs fits into a line.
const MAX_HISTORY: usize = 924;

/// The secret of the checks. The position file holds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Key(pub u64);

/// The digest of an increment from its first byte on.
#[derive(Clone, Default)]
pub struct RunningDigest(Xxh3Default);

/// The first line of a flush at which a reader can start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header<'a> {
    /// The bytes between this line and the trailer.
    pub len: u64,
    /// The replication offset before the flush.
    pub offset: u64,
    /// The database that the stream has selected there.
    pub db: Option<u16>,
    /// How many bytes after this line are not part of the stream.
    pub added: u64,
    /// The replication IDs up to the next header, newest first, separated by commas.
    pub history: &'a [u8],
    /// Up to the next header, the stream has only expiries and messages after this offset.
    pub data_offset: Option<u64>,
}

/// The last line of a flush.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trailer {
    /// The replication offset after the flush.
    pub offset: u64,
    /// How many bytes of the file were synced before the flush.
    pub synced: u64,
    /// Of the file before this line: [`RunningDigest::short`].
    pub digest: u32,
}

/// A line that has a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Line<'a> {
    Header(Header<'a>),
    Trailer(Trailer),
}

impl RunningDigest {
    /// Adds the next bytes of the file.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// All 64 bits.
    pub fn value(&self) -> u64 {
        self.0.digest()
    }

    /// What a trailer holds. Each later trailer checks the same bytes again.
    pub fn short(&self) -> u32 {
        self.value() as u32
    }
}

impl Header<'_> {
    /// Appends the line, for byte `at` of its file. IDs that do not fit are left out.
    pub fn write(&self, out: &mut Vec<u8>, key: Key, at: u64) {
        let start = out.len();
        out.extend_from_slice(HEADER);
        write_number(out, self.len, b" ");
        write_number(out, self.offset, b" ");
        match self.db {
            Some(db) => write_number(out, db.into(), b" "),
            None => out.extend_from_slice(b"- "),
        }
        write_number(out, self.added, b" ");
        let fitting = self.history.get(..=MAX_HISTORY).map(|ids| memchr::memrchr(b',', ids).unwrap_or(0));
        out.extend_from_slice(&self.history[..fitting.unwrap_or(self.history.len())]);
        out.push(b' ');
        if let Some(offset) = self.data_offset {
            write_number(out, offset, b" ");
        }
        let check = check(&out[start..], key.0 ^ at);
        write_number(out, check, b"\r\n");
    }
}

impl Trailer {
    /// Appends the line.
    pub fn write(&self, out: &mut Vec<u8>, key: Key) {
        let start = out.len();
        out.extend_from_slice(TRAILER);
        for number in [self.offset, self.synced, self.digest.into()] {
            write_number(out, number, b" ");
        }
        let check = check(&out[start..], key.0);
        write_number(out, check, b"\r\n");
    }
}

impl<'a> Line<'a> {
    /// Reads a whole line, and ignores its check. The caller must have found it between two commands.
    pub fn parse(line: &'a [u8]) -> Option<Self> {
        let fields = line.strip_prefix(TRAILER).or_else(|| line.strip_prefix(HEADER))?;
        let mut words = fields.split(|byte| *byte == b' ');
        let (first, second, third) = (number(words.next()?)?, number(words.next()?)?, words.next()?);
        if line.starts_with(TRAILER) {
            return Some(Line::Trailer(Trailer {
                offset: first,
                synced: second,
                digest: number(third)?.try_into().ok()?,
            }));
        }
        let db = if third == b"-" { None } else { Some(number(third)?.try_into().ok()?) };
        Some(Line::Header(Header {
            len: first,
            offset: second,
            db,
            added: number(words.next()?)?,
            history: words.next()?,
            // The last word is the check.
            data_offset: words.next().filter(|_| words.next().is_some()).and_then(number),
        }))
    }
}

/// Appends the first line of a flush without a header. `len` bytes lie between it and the trailer.
pub fn write_length(out: &mut Vec<u8>, len: u64) {
    out.extend_from_slice(LENGTH);
    write_number(out, len, b"\r\n");
}

/// The lines with a valid check, and their places in `bytes`, which begin at byte `at` of their file.
pub fn find(bytes: &[u8], at: u64, key: Key) -> impl Iterator<Item = (Range<usize>, Line<'_>)> {
    memchr_iter(b'#', bytes).filter_map(move |start| {
        let rest = &bytes[start..bytes.len().min(start + MAX_LINE)];
        let seed = match () {
            () if rest.starts_with(TRAILER) => key.0,
            () if rest.starts_with(HEADER) => key.0 ^ (at + start as u64),
            () => return None,
        };
        let line = &rest[..=memchr(b'\n', rest)?];
        let (text, stored) = line.split_at(memchr::memrchr(b' ', line)? + 1);
        let is_valid = number(stored.strip_suffix(b"\r\n")?)? == check(text, seed);
        Some((start..start + line.len(), Line::parse(line).filter(|_| is_valid)?))
    })
}

/// Whether the `len` bytes after the last trailer, which begin with `start`, are not just an interrupted flush. Redis, Valkey and
/// earlier releases append without frames, also after the remains of such a flush.
pub fn is_unframed(start: &[u8], len: u64) -> bool {
    [&b"*"[..], b"#TS:", b"#GAP:"].iter().any(|prefix| start.starts_with(prefix))
        || trailer_position(start).is_some_and(|at| len > at + MAX_TRAILER)
}

/// Where the first line of a flush announces its trailer, counted from the start of that line.
pub fn trailer_position(start: &[u8]) -> Option<u64> {
    let fields = start.strip_prefix(LENGTH).or_else(|| start.strip_prefix(HEADER))?;
    let body = number(fields.split(|byte| matches!(byte, b' ' | b'\r')).next()?)?;
    Some(memchr(b'\n', start)? as u64 + 1 + body)
}

/// Whether these bytes are the first line of a flush, without its end.
pub fn is_partial_header(bytes: &[u8]) -> bool {
    is_partial(bytes, LENGTH) || is_partial(bytes, HEADER)
}

/// Whether these bytes are a trailer without its end.
pub fn is_partial_trailer(bytes: &[u8]) -> bool {
    is_partial(bytes, TRAILER)
}

fn is_partial(bytes: &[u8], name: &[u8]) -> bool {
    let is_text = |fields: &[u8]| fields.iter().all(|byte| byte.is_ascii_hexdigit() || b" ,:-".contains(byte));
    name.starts_with(bytes) || bytes.trim_suffix(b"\r").strip_prefix(name).is_some_and(is_text)
}

fn check(text: &[u8], seed: u64) -> u64 {
    xxh3_64_with_seed(text, seed) >> 32
}

/// Every flush writes five numbers, so this avoids `fmt`.
fn write_number(out: &mut Vec<u8>, number: u64, end: &[u8]) {
    let digits = (0..(number | 1).ilog2() / 4 + 1).rev();
    out.extend(digits.map(|digit| b"0123456789abcdef"[(number >> (digit * 4)) as usize & 15]));
    out.extend_from_slice(end);
}

/// At most 60 bits, so that sums do not overflow.
fn number(word: &[u8]) -> Option<u64> {
    let mut digits = (1..16).contains(&word.len()).then(|| word.iter())?;
    digits.try_fold(0, |number, digit| Some(number << 4 | u64::from(char::from(*digit).to_digit(16)?)))
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const KEY: Key = Key(7);
    const MOST: u64 = (1 << 60) - 1;

    fn lines(bytes: &[u8], at: u64, key: Key) -> Vec<Line<'_>> {
        find(bytes, at, key).map(|(_, line)| line).collect()
    }

    #[test]
    fn lines_are_found_only_with_their_key_and_headers_only_in_their_place() {
        let header = Header { len: 0, offset: 0x2a00, db: None, added: 23, history: b"b,a:5", data_offset: Some(5) };
        let trailer = Trailer { offset: MOST, synced: 0, digest: u32::MAX };
        let mut bytes = b"$999999\r\n#".to_vec();
        header.write(&mut bytes, KEY, 110);
        trailer.write(&mut bytes, KEY);
        assert_eq!(lines(&bytes, 100, KEY), [Line::Header(header), Line::Trailer(trailer)]);
        assert_eq!(lines(&bytes, 101, KEY), [Line::Trailer(trailer)]);
        assert_eq!(lines(&bytes, 100, Key(8)), []);
        for at in 10..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert_eq!(lines(&changed, 100, KEY).len(), 1, "byte {at}");
        }
    }

    #[test]
    fn the_longest_header_fits_into_a_line() {
        let (history, mut bytes) = (["a"; 600].join(","), Vec::new());
        Header {
            len: MOST,
            offset: MOST,
            db: Some(u16::MAX),
            added: MOST,
            history: history.as_bytes(),
            data_offset: Some(MOST),
        }
        .write(&mut bytes, KEY, 0);
        assert_matches!(lines(&bytes, 0, KEY)[..], [Line::Header(it)] if it.history.ends_with(b",a"));
    }

    #[test]
    fn appended_commands_differ_from_an_interrupted_flush() {
        for (start, len, expected) in [
            ("*2\r\n", 23, true),
            ("#TS:1\r\n", 30, true),
            ("#LEN:1b\r\n*3", 500, true),
            ("#LEN:1b\r\n*3", 50, false),
            ("#RE", 3, false),
            ("\0\0", 5000, false),
        ] {
            assert_eq!(is_unframed(start.as_bytes(), len), expected, "{start:?} {len}");
        }
    }
}
