//! Finds the boundaries of key records without decoding them, so that several threads can decode one file.
//!
//! ```text
//!   AUX │ key key key │ SELECTDB key key │ key key │ stream │ key ke…
//!       └── slice ────┴───── slice ──────┴─ slice ─┘
//!       └──────────────── one run ─────────────────┘
//! ```
//!
//! Only lengths are read here, and nothing is judged: a run ends before whatever is unknown, damaged or incomplete. Each slice is
//! read by an ordinary [`Decoder`] that starts at the slice's offset, so events and errors are those of a single decoder.

use std::sync::Arc;

use super::build::skip_module;
use super::build::template::Templates;
use super::short::ShortString;
use super::step::State;
use super::{Decoder, Options};
use crate::read::{Reader, Step};
use crate::{Header, Kind, kind};

/// A slice is copied, so a longer record is left to the main decoder.
const LONGEST_RECORD: usize = 1 << 20;

/// Consecutive, complete key records.
#[derive(Debug)]
pub struct Run<'a> {
    /// Its parts, in order.
    pub slices: Vec<Slice<'a>>,
}

/// Records that can be decoded without those before them. It ends with a key.
#[derive(Debug)]
pub struct Slice<'a> {
    /// The last database that earlier slices of the run select.
    pub db: Option<u64>,
    bytes: &'a [u8],
    offset: u64,
    header: Option<Header>,
    options: Options,
    templates: &'a Arc<Templates>,
}

impl Slice<'_> {
    /// A decoder that yields its events, until its offset is [`Slice::end`].
    pub fn decoder(&self) -> Decoder {
        Decoder {
            buffer: self.bytes.to_vec(),
            base: self.offset,
            needed: 0,
            finished: true,
            header: self.header,
            state: State::Body,
            templates: self.templates.clone(),
            ..Decoder::new(Options { checksum: false, ..self.options })
        }
    }

    /// Its end in the file.
    pub fn end(&self) -> u64 {
        self.offset + self.bytes.len() as u64
    }
}

impl Decoder {
    /// Skips the key records that come next, and returns them as up to `most` slices of about `slice_bytes`. If there are too few
    /// for that to pay, [`Decoder::next`] yields them as usual.
    pub fn take_run(&mut self, slice_bytes: usize, most: usize) -> Option<Run<'_>> {
        if !self.is_between_records() || self.buffer.len() < self.needed || self.offset() < self.short_run_end {
            return None;
        }
        let mut reader = Reader::new(&self.buffer, self.at);
        let (mut start, mut end) = (self.at, self.at);
        let (mut slices, mut first_db, mut db) = (Vec::new(), None, None);
        let slice = |db, start: usize, end| Slice {
            db,
            bytes: &self.buffer[start..end],
            offset: self.base + start as u64,
            header: self.header,
            options: self.options,
            templates: &self.templates,
        };
        while slices.len() < most {
            let mut selected = db;
            if !matches!(self.skip_record(&mut reader, &mut selected), Ok(true)) || reader.at() - end > LONGEST_RECORD {
                break;
            }
            (end, db) = (reader.at(), selected);
            if end - start >= slice_bytes {
                slices.push(slice(first_db, start, end));
                (start, first_db) = (end, db);
            }
        }
        if end - self.at <= slice_bytes / 8 {
            self.short_run_end = self.base + end as u64;
            return None;
        }
        if start < end {
            slices.push(slice(first_db, start, end));
        }
        (self.at, self.needed) = (end, 0);
        Some(Run { slices })
    }

    /// Skips a key with the opcodes before it. Returns false if something else comes.
    #[inline]
    fn skip_record(&self, reader: &mut Reader<'_>, db: &mut Option<u64>) -> Step<bool> {
        if let Some(record) = ShortString::at(&self.buffer[reader.at()..]) {
            return reader.take(record.len).map(|_| true);
        }
        loop {
            match reader.byte()? {
                kind::EXPIRE_MS => drop(reader.take(8)?),
                kind::EXPIRE_SECONDS => drop(reader.take(4)?),
                kind::FREQ => drop(reader.byte()?),
                kind::IDLE => drop(reader.length()?),
                kind::SELECT_DB => *db = Some(reader.length()?),
                byte if Kind(byte) == Kind::STRING => return reader.text().and_then(|_| reader.text()).map(|_| true),
                byte if Kind(byte) == Kind::HASH_2 && self.is_redis() => return Ok(false),
                byte => return self.check_kind(byte).map_or(Ok(false), |kind| skip_collection(reader, kind)),
            }
        }
    }
}

/// Skips a key and its value. Returns false for streams, arrays and some rare types, whose layout only their decoders know.
fn skip_collection(reader: &mut Reader<'_>, kind: Kind) -> Step<bool> {
    reader.text()?;
    // What an element consists of: lengths, strings, and further bytes.
    let (lengths, strings, bytes) = match kind {
        Kind::HASH_ZIPMAP
        | Kind::LIST_ZIPLIST
        | Kind::SET_INTSET
        | Kind::ZSET_ZIPLIST
        | Kind::HASH_ZIPLIST
        | Kind::HASH_LISTPACK
        | Kind::ZSET_LISTPACK
        | Kind::TEMPLATE_LISTPACK_REF
        | Kind::SET_LISTPACK => return reader.text().map(|_| true),
        Kind::HASH_LISTPACK_EX | Kind::SET_LISTPACK_EX => {
            return reader.take(8).and_then(|_| reader.text()).map(|_| true);
        }
        Kind::MODULE_2 => return reader.length().and_then(|_| skip_module(reader, usize::MAX)).map(|_| true),
        Kind::LIST | Kind::SET | Kind::QUICKLIST => (0, 1, 0),
        Kind::SET_METADATA => reader.take(8).map(|_| (1, 1, 0))?,
        Kind::QUICKLIST_2 => (1, 1, 0),
        Kind::ZSET_2 => (0, 1, 8),
        Kind::HASH => (0, 2, 0),
        Kind::HASH_2 => (0, 2, 8),
        Kind::HASH_METADATA => reader.take(8).map(|_| (1, 2, 0))?,
        _ => return Ok(false),
    };
    for _ in 0..reader.length()? {
        (0..lengths).try_for_each(|_| reader.length().map(drop))?;
        (0..strings).try_for_each(|_| reader.text().map(drop))?;
        reader.take(bytes)?;
    }
    Ok(true)
}
