//! The bytes of one file of the recovery log. `docs/reference/formats.md` specifies them.
//!
//! ```text
//!   magic │ Start │ Snapshot │ Placed │ Identity │ Flush │ Flush │ … │ Snapshot │ Placed │ Flush │ …
//!
//!   record:  kind · length · checksum · check of these three │ payload
//! ```
//!
//! Each checksum includes the one before it, and the first covers a random ID. So neither a stale block of another file nor a
//! client's value can pass for a record.

use bytes::{Buf, BufMut};
use journal::{DbIndex, History, ReplOffset};
use keyspace::UnixMillis;
use platform::disk::{ReadFile, Result, Stamp};
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

use super::fingerprint::Fingerprint;

/// The first bytes, with the version of the format.
pub(super) const MAGIC: &[u8] = b"RUBLOG01";
const HEAD: usize = 21;
const READ: usize = 1 << 20;
const NO_DB: u16 = u16::MAX;

/// A place in the replication stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Point {
    pub(crate) offset: ReplOffset,
    /// The database that is selected there.
    pub(crate) db: Option<DbIndex>,
}

/// The place in an earlier file at which another continues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Link {
    pub(crate) id: u64,
    pub(crate) offset: ReplOffset,
}

/// A snapshot that has the data as of a file's start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Base {
    pub(super) fingerprint: Fingerprint,
    /// The keys and fields that had expired by this time were not loaded from it, so the log has no deletions for them.
    pub(crate) loaded_at: Option<UnixMillis>,
    /// It is the empty snapshot, which is created only after the first write.
    pub(super) is_pending: bool,
}

/// What replication knows the stream by.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    /// `None` on a server without a backlog.
    pub(crate) history: Option<History>,
    /// Only expiries and messages follow this offset.
    pub(crate) data_offset: Option<ReplOffset>,
}

impl Identity {
    pub(crate) const NONE: Identity = Identity { history: None, data_offset: None };
}

/// One record.
pub(crate) enum Record<'a> {
    /// The first. `file` is [`Stamp::identity`] of this file when it was created.
    Start { id: u64, at: Point, previous: Option<Link>, file: (u64, u64) },
    /// The stream up to `end`, with an annotation in place of each Pub/Sub message.
    Flush { end: Point, commands: &'a [u8] },
    /// It holds for the flushes that follow.
    Identity(Box<Identity>),
    /// It is written before that snapshot gets its name.
    Snapshot(Base),
    /// That snapshot has been seen under its name.
    Placed(Fingerprint, Stamp),
    /// An fsync has failed. Earlier records may be only in the page cache, and no later fsync would write them.
    SyncFailed,
}

impl<'a> Record<'a> {
    /// Appends it to `out`. The payload continues with `rest`, which the caller writes after `out`. `sum` is the checksum of
    /// the previous record, and becomes this one's.
    pub(super) fn write<'r>(&self, out: &mut Vec<u8>, rest: impl Iterator<Item = &'r [u8]>, sum: &mut u64) {
        let start = out.len();
        out.resize(start + HEAD, 0);
        let kind = self.write_payload(out);
        let mut len = out.len() - start - HEAD;
        *sum = checksum(*sum, &out[start + HEAD..], rest.inspect(|piece| len += piece.len()));
        let head = &mut out[start..start + HEAD];
        let mut fields = &mut *head;
        fields.put_u8(kind);
        fields.put_u64_le(len as u64);
        fields.put_u64_le(*sum);
        let check = xxh3_64(&head[..HEAD - 4]) as u32;
        head[HEAD - 4..].copy_from_slice(&check.to_le_bytes());
    }

    fn write_payload(&self, out: &mut Vec<u8>) -> u8 {
        let numbers = |out: &mut Vec<u8>, numbers: &[u64]| numbers.iter().for_each(|number| out.put_u64_le(*number));
        let point = |out: &mut Vec<u8>, point: &Point| {
            out.put_u64_le(point.offset.0);
            out.put_u16_le(point.db.map_or(NO_DB, |db| db.0));
        };
        match self {
            Record::Start { id, at, previous, file } => {
                point(out, at);
                numbers(out, &[*id, file.0, file.1]);
                previous.inspect(|link| numbers(out, &[link.id, link.offset.0]));
                b'S'
            }
            Record::Flush { end, commands } => {
                point(out, end);
                out.extend_from_slice(commands);
                b'F'
            }
            Record::Identity(identity) => {
                out.put_u64_le(identity.data_offset.map_or(u64::MAX, |offset| offset.0));
                out.extend(identity.history.iter().flat_map(|history| history.to_string().into_bytes()));
                b'I'
            }
            Record::Snapshot(Base { fingerprint, loaded_at, is_pending }) => {
                numbers(out, &[fingerprint.len, fingerprint.hash]);
                out.put_u8(u8::from(*is_pending));
                loaded_at.inspect(|time| out.put_i64_le(time.0));
                b'B'
            }
            Record::Placed(fingerprint, stamp) => {
                numbers(out, &[fingerprint.len, fingerprint.hash, stamp.inode, stamp.modified, stamp.created]);
                b'P'
            }
            Record::SyncFailed => b'E',
        }
    }

    fn parse(kind: u8, mut payload: &'a [u8]) -> Option<Self> {
        let bytes = &mut payload;
        let number = |bytes: &mut &[u8]| bytes.try_get_u64_le().ok();
        let offset = |bytes: &mut &[u8]| number(bytes).filter(|offset| *offset <= 1 << 62).map(ReplOffset);
        let fingerprint = |bytes: &mut &[u8]| Some(Fingerprint { len: number(bytes)?, hash: number(bytes)? });
        let point = |bytes: &mut &[u8]| {
            let (offset, db) = (offset(bytes)?, bytes.try_get_u16_le().ok()?);
            Some(Point { offset, db: (db != NO_DB).then_some(DbIndex(db)) })
        };
        Some(match kind {
            b'S' => Record::Start {
                at: point(bytes)?,
                id: number(bytes)?,
                file: (number(bytes)?, number(bytes)?),
                previous: number(bytes).zip(offset(bytes)).map(|(id, offset)| Link { id, offset }),
            },
            b'F' => Record::Flush { end: point(bytes)?, commands: payload },
            b'I' => Record::Identity(Box::new(Identity { data_offset: offset(bytes), history: History::parse(bytes) })),
            b'B' => Record::Snapshot(Base {
                fingerprint: fingerprint(bytes)?,
                is_pending: bytes.try_get_u8().ok()? == 1,
                loaded_at: bytes.try_get_i64_le().ok().map(UnixMillis),
            }),
            b'P' => Record::Placed(
                fingerprint(bytes)?,
                Stamp { inode: number(bytes)?, modified: number(bytes)?, created: number(bytes)? },
            ),
            b'E' => Record::SyncFailed,
            _ => return None,
        })
    }
}

fn checksum<'p>(previous: u64, first: &[u8], rest: impl Iterator<Item = &'p [u8]>) -> u64 {
    let mut sum = Xxh3Default::new();
    sum.update(&previous.to_le_bytes());
    sum.update(first);
    rest.for_each(|part| sum.update(part));
    sum.digest()
}

/// Reads the records of a file, up to the first that is incomplete or damaged.
pub(crate) struct Records {
    file: Box<dyn ReadFile>,
    size: u64,
    /// The bytes from `buffered_at` on.
    buffer: Vec<u8>,
    buffered_at: u64,
    /// Where the next record begins.
    at: u64,
    sum: u64,
    is_damaged: bool,
}

impl Records {
    pub(crate) fn new(file: Box<dyn ReadFile>) -> Result<Self> {
        let size = file.size()?;
        let mut records = Records { file, size, buffer: Vec::new(), buffered_at: 0, at: 0, sum: 0, is_damaged: false };
        if records.peek(MAGIC.len() as u64)? == Some(MAGIC) {
            records.at = MAGIC.len() as u64;
        }
        Ok(records)
    }

    /// The bytes that have been read as records.
    pub(crate) fn position(&self) -> u64 {
        self.at
    }

    pub(crate) fn next(&mut self) -> Result<Option<Record<'_>>> {
        let Some(mut head) = self.peek(HEAD as u64)? else { return Ok(None) };
        let check = xxh3_64(&head[..HEAD - 4]) as u32;
        let (kind, len, sum) = (head.get_u8(), head.get_u64_le(), head.get_u64_le());
        if check != head.get_u32_le() || self.at == 0 {
            self.is_damaged = true;
            return Ok(None);
        }
        let previous = self.sum;
        let Some(record) = self.peek(len.saturating_add(HEAD as u64))? else { return Ok(None) };
        let (len, is_intact) = (record.len(), checksum(previous, &record[HEAD..], std::iter::empty()) == sum);
        let start = (self.at - self.buffered_at) as usize;
        let record = Record::parse(kind, &self.buffer[start + HEAD..start + len]).filter(|_| is_intact);
        match record {
            Some(_) => (self.at, self.sum) = (self.at + len as u64, sum),
            None => self.is_damaged = true,
        }
        Ok(record)
    }

    /// Whether more than an interrupted write follows the last record. A power failure can also leave zeros.
    pub(super) fn has_damage(&mut self) -> Result<bool> {
        while self.is_damaged && self.at < self.size {
            let len = (self.size - self.at).min(READ as u64);
            if self.peek(len)?.is_none_or(|bytes| bytes.iter().any(|byte| *byte != 0)) {
                return Ok(true);
            }
            self.at += len;
        }
        Ok(false)
    }

    /// The next `len` bytes, if the file has them.
    fn peek(&mut self, len: u64) -> Result<Option<&[u8]>> {
        let left = self.size - self.at;
        if len > left {
            return Ok(None);
        }
        if self.at + len > self.buffered_at + self.buffer.len() as u64 {
            self.buffer.resize(len.max(READ as u64).min(left) as usize, 0);
            let read = self.file.read_at(self.at, &mut self.buffer)?;
            self.buffer.truncate(read);
            self.buffered_at = self.at;
        }
        Ok(self.buffer[(self.at - self.buffered_at) as usize..].get(..len as usize))
    }
}
