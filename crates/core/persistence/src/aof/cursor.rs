//! Reads an increment from one of its headers on, as the replication stream that it holds.

use std::path::Path;

use ::aof::frame::{Line, RunningDigest};
use ::aof::{Item, Scanner};
use journal::History;
use platform::disk::{Disk, DiskError, ReadFile};
use roster::weaken::{Rule, is_weak};

use super::index::Entry;
use super::messages;

const READ: usize = 256 * 1024;

/// What a cursor has passed. Commands and gaps are unverified until the next [`Step::Verified`].
pub(super) enum Step {
    /// A command of the stream.
    Command,
    /// An omitted message.
    Gap,
    /// A trailer that matches.
    Verified,
    /// Bytes that are not part of the stream.
    Other,
    /// The end of the file.
    End,
    /// Bytes that cannot be parsed, or a frame that contradicts them.
    Damage,
}

/// A position in an increment.
pub(super) struct Cursor {
    file: Box<dyn ReadFile>,
    buffer: Vec<u8>,
    /// How far the file was read.
    read: u64,
    /// The commands before this byte are not part of the stream.
    added_end: u64,
    pub(super) scanner: Scanner,
    pub(super) digest: RunningDigest,
    pub(super) offset: u64,
    /// The database that the stream has selected.
    pub(super) db: Option<u16>,
    /// Of the last header.
    pub(super) history: Option<History>,
}

impl Cursor {
    /// Stands before a header; `None` if its file is gone.
    pub(super) fn open(disk: &dyn Disk, dir: &Path, entry: &Entry) -> Result<Option<Self>, DiskError> {
        Ok(disk.open(&dir.join(&entry.name))?.map(|file| Cursor {
            file,
            buffer: vec![0; READ],
            read: entry.stream.start,
            added_end: 0,
            scanner: Scanner::new(entry.stream.start),
            digest: entry.digest.clone(),
            offset: entry.stream.offset,
            db: entry.stream.db,
            history: None,
        }))
    }

    /// Whether it has yet to pass bytes that the last header has announced as added.
    pub(super) fn is_in_added(&self) -> bool {
        self.scanner.offset() < self.added_end
    }

    /// Passes one command or annotation.
    pub(super) fn step(&mut self) -> Result<Step, DiskError> {
        let at = self.scanner.offset();
        let (is_command, gap) = loop {
            match self.scanner.next() {
                Ok(Some(Item::Command(args, _))) => {
                    let selected = args.get(1).filter(|_| args.at(0).eq_ignore_ascii_case(b"select"));
                    self.db = selected.and_then(structures::number::parse_i64).map(|db| db as u16).or(self.db);
                    break (true, None);
                }
                Ok(Some(Item::Annotation(annotation))) => break (false, messages::gap(annotation)),
                Ok(None) => {}
                Err(_) => return Ok(Step::Damage),
            }
            let len = self.file.read_at(self.read, &mut self.buffer)?;
            if len == 0 {
                return Ok(Step::End);
            }
            self.read += len as u64;
            self.scanner.feed(&self.buffer[..len]);
        };
        let bytes = self.scanner.bytes_since(at);
        let (step, len) = match Line::parse(bytes) {
            Some(Line::Trailer(it))
                if it.offset == self.offset && (it.digest == self.digest.short() || is_weak(Rule::Digest)) =>
            {
                (Step::Verified, 0)
            }
            Some(Line::Header(it)) if it.offset == self.offset => {
                (self.added_end, self.history) = (self.scanner.offset() + it.added, History::parse(it.history));
                (Step::Other, 0)
            }
            Some(_) => (Step::Damage, 0),
            None if is_command && at >= self.added_end => (Step::Command, bytes.len() as u64),
            None => gap.map_or((Step::Other, 0), |len| (Step::Gap, len)),
        };
        self.digest.update(bytes);
        self.offset = self.offset.saturating_add(len);
        Ok(step)
    }
}
