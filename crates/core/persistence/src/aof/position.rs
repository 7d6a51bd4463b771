//! Records where the AOF stands in the replication stream: in the frame of each flush (`aof::frame`), and in the position file.
//!
//! ```text
//!   increment   ──────┬───────────┬─────┬─────┬─────┐
//!                   synced      written   later flushes      two checkpoints, then trailers
//! ```
//!
//! The position file ties the increments to their base, shows when their end was cut off, and is all that 0.6.0 reads. It is written
//! with the sync of each second. An old one is never wrong, because trailers extend it, so it is synced only when the IDs or the
//! files change.
//!
//! Invariants
//! 1. A checkpoint or frame is written only while loading the files would give exactly the data of its offset ([`Recorder::is_exact`]).
//! 2. A server that neither replicates nor archives uses both only as checksums. It writes no header and no ID, because it leaves
//!    no gaps for Pub/Sub messages. Its frames begin after [`UNFRAMED`] bytes; up to there each flush writes a checkpoint.
//! 3. A new ID is stored with its first byte, or when another server learns it. A start alone stores none.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ::aof::frame::{self, Header, Key, Trailer};
use ::aof::position::{Checkpoint, Position, Stream};
use journal::{History, Journal, ReplId, ReplOffset};
use parking_lot::Mutex;

use super::digest::{Digest, combine};
use super::index::{Entry, HEADER_INTERVAL, Index};
use super::resume::Files;
use platform::Platform;
use platform::disk::{DiskError, FixedFile};

/// Test suites that are written for Redis compare the first commands of an increment, and expect no annotation among them.
const UNFRAMED: u64 = 4096;

/// Gives the offset of the last write, as long as only expiries and messages have been journaled after it.
pub type DataOffsetSource = Box<dyn Fn() -> Option<ReplOffset> + Send>;

/// A place between two transactions in the current increment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Point {
    len: u64,
    /// The digest of this increment up to there.
    hash: u64,
    offset: u64,
}

/// What a flush is about to append.
pub(super) struct Flush<'f> {
    /// The name of the increment, and its length so far.
    pub(super) name: &'f Path,
    pub(super) start: u64,
    pub(super) from: ReplOffset,
    pub(super) to: ReplOffset,
    /// Its bytes without the frame, and how many at their start are not from the journal.
    pub(super) len: u64,
    pub(super) added: usize,
    /// It is the first in this file or of this process.
    pub(super) begins: bool,
    /// `None` if it gets no checksum.
    pub(super) history: Option<&'f History>,
}

/// See the head of this file.
pub(super) struct Recorder {
    platform: Platform,
    path: PathBuf,
    manifest: PathBuf,
    file: Option<Box<dyn FixedFile>>,
    /// What was last written to it.
    bytes: Vec<u8>,
    /// This process has created the file, and no fsync of it has failed since. Otherwise its block may never reach the disk.
    is_trusted: bool,
    digest: Digest,
    key: Option<Key>,
    /// The IDs that the files have, while their end is recorded.
    history: Option<History>,
    index: Arc<Mutex<Index>>,
    /// It is dropped when the data have changed.
    pub(super) data_offset: Option<DataOffsetSource>,
    /// The length of the increment from which a flush gets a header, or else a checkpoint; 0 until its first frame.
    header_due: u64,
    /// How much of the increment this process has seen synced.
    synced_len: u64,
    /// The position file is behind `synced` or `written`.
    is_stale: bool,
    /// After a power failure, the position file leads to the frames.
    is_linked: bool,
    stream: Stream,
    synced: Option<Point>,
    written: Option<Point>,
    /// Loading the files gives the data that the replication stream gives.
    pub(super) is_exact: bool,
    /// The same will hold for the base of the rewrite in progress.
    pub(super) next_is_exact: bool,
    /// This server has a primary or replicas, or had them.
    pub(super) is_wanted: bool,
    /// This server has an archive, which it continues from its position after a restart. Or it had one, so the files have headers.
    pub(super) is_archived: bool,
    /// The ids and files that the position file was last written for, and last synced for.
    recorded: Option<(History, u64)>,
    durable: Option<(History, u64)>,
    has_complained: bool,
}

impl Recorder {
    /// Records nothing until it knows the files: by [`Recorder::resume`], or by a new base.
    pub(super) fn new(platform: &Platform, dir: &Path, names: &::aof::Names, index: Arc<Mutex<Index>>) -> Self {
        Recorder {
            platform: platform.clone(),
            path: dir.join(platform::disk::path(&names.position())),
            manifest: dir.join(platform::disk::path(&names.manifest())),
            file: None,
            bytes: Vec::new(),
            is_trusted: false,
            digest: Digest::default(),
            key: None,
            history: None,
            index,
            data_offset: None,
            header_due: 0,
            synced_len: 0,
            is_stale: false,
            is_linked: false,
            stream: Stream::default(),
            synced: None,
            written: None,
            is_exact: false,
            next_is_exact: false,
            is_wanted: false,
            is_archived: false,
            recorded: None,
            durable: None,
            has_complained: false,
        }
    }

    /// Continues the files that were loaded at startup.
    pub(super) fn resume(&mut self, files: Files) {
        (self.digest, self.key, self.history, self.is_exact) = (files.digest, files.key, files.history, true);
        self.is_linked = files.key.is_some() && files.history.is_some();
        *self.index.lock() = files.index;
    }

    /// The data have changed in a way that is not in the journal.
    pub(super) fn diverge(&mut self) {
        (self.is_exact, self.next_is_exact) = (false, false);
        self.end_frames();
    }

    /// What is appended from now on does not continue the frames so far.
    pub(super) fn end_frames(&mut self) {
        if self.history.is_some() {
            (self.history, self.is_linked) = (None, false);
            self.index.lock().0.clear();
        }
    }

    /// An empty increment begins.
    pub(super) fn next_increment(&mut self) {
        self.digest.next_increment();
        (self.synced, self.written, self.header_due, self.synced_len) = (None, None, 0, 0);
    }

    /// The increment is `len` bytes long and ends at `at`. After `head` more bytes, its commands are the stream.
    pub(super) fn begin_stream(&mut self, journal: &Journal, len: u64, head: usize, at: ReplOffset) {
        self.stream = stream_at(journal, len + head as u64, at);
        self.reached(len, at);
        self.synced = self.written;
    }

    /// The digest after these bytes are appended.
    pub(super) fn digest_with<'b>(&self, pieces: impl Iterator<Item = &'b [u8]>) -> Digest {
        let mut digest = self.digest.clone();
        pieces.for_each(|piece| digest.update(piece));
        digest
    }

    /// Whether flushes get checksums.
    pub(super) fn is_framing(&self) -> bool {
        self.is_exact
    }

    fn has_frame(&self, flush: &Flush<'_>) -> bool {
        flush.history.is_some() && (self.is_kept() || flush.start + flush.len > UNFRAMED)
    }

    /// The IDs that the files have, or else those of the journal.
    pub(super) fn history(&self, journal: &Journal) -> History {
        self.history.unwrap_or_else(|| journal.history())
    }

    /// Whether the increment has yet to get a header with these IDs.
    pub(super) fn lacks_header(&self, history: &History) -> bool {
        self.is_kept() && (self.header_due == 0 || self.history.as_ref() != Some(history))
    }

    /// Appends the first line of a flush. Returns its place if it is a header.
    pub(super) fn open_frame(&mut self, journal: &Journal, flush: &Flush<'_>, out: &mut Vec<u8>) -> Option<Stream> {
        let history = flush.history.filter(|_| self.has_frame(flush))?;
        let data_offset = self.data_offset.as_ref().and_then(|source| source());
        if data_offset.is_none() && self.data_offset.take().is_some() {
            // A new header withdraws the offset in the last one.
            self.header_due = self.header_due.min(flush.start);
        }
        if !self.is_kept() || !flush.begins && flush.start < self.header_due && !self.lacks_header(history) {
            frame::write_length(out, flush.len);
            return None;
        }
        let (stream, ids) = (stream_at(journal, flush.start, flush.from), history.to_string());
        let header = Header {
            len: flush.len,
            offset: stream.offset,
            db: stream.db,
            added: flush.added as u64,
            history: ids.as_bytes(),
            data_offset: data_offset.map(|offset| offset.0),
        };
        header.write(out, self.key(), flush.start);
        Some(stream)
    }

    /// Appends its last line, and adds that to the digest.
    pub(super) fn close_frame(&mut self, flush: &Flush<'_>, digest: &mut Digest, out: &mut Vec<u8>) {
        if self.has_frame(flush) {
            let start = out.len();
            Trailer { offset: flush.to.0, synced: self.synced_len, digest: digest.increment.short() }
                .write(out, self.key());
            digest.update(&out[start..]);
        }
    }

    /// The flush was appended, and the increment now has this digest and length.
    pub(super) fn appended(
        &mut self,
        journal: &Journal,
        flush: &Flush<'_>,
        header: Option<Stream>,
        digest: Digest,
        len: u64,
    ) {
        if let Some(stream) = header {
            let mut index = self.index.lock();
            if self.history.is_none() {
                index.0.clear();
            }
            index.0.push(Entry { name: flush.name.into(), stream, digest: self.digest.increment.clone() });
            (self.history, self.header_due) = (flush.history.copied(), flush.start + HEADER_INTERVAL);
        }
        self.digest = digest;
        self.reached(len, flush.to);
        if header.is_some() {
            self.record(journal);
        } else if !self.is_kept() && flush.start >= self.header_due {
            self.header_due = if self.has_frame(flush) { flush.start + HEADER_INTERVAL } else { 0 };
            self.record(journal);
        }
    }

    fn key(&mut self) -> Key {
        *self.key.get_or_insert_with(|| Key(self.platform.host.entropy()))
    }

    /// The increment ends at `len` and `at`, between two transactions.
    pub(super) fn reached(&mut self, len: u64, at: ReplOffset) {
        self.written = Some(Point { len, hash: self.digest.of_increment(), offset: at.0 });
        self.is_stale = true;
    }

    /// What a sync that begins now will make durable.
    pub(super) fn written(&self) -> Option<Point> {
        self.written
    }

    /// That sync has succeeded, for `len` bytes of the increment.
    pub(super) fn synced(&mut self, point: Option<Point>, len: u64) {
        (self.synced_len, self.is_stale) = (len, true);
        self.synced = point.filter(|point| point.offset >= self.stream.offset).or(self.synced);
    }

    /// Another server is about to hold the data under the current id. If the files do not give those data, their checkpoints go: that
    /// server could otherwise continue from one of them.
    pub(super) fn share(&mut self, journal: &Journal, was_local: bool) {
        match self.is_exact {
            true => self.record(journal),
            false => self.write(journal, Vec::new()),
        }
        if was_local || self.is_exact && !self.is_linked {
            self.durable = None;
            self.sync_file();
        }
    }

    /// Whether this server has a use for its replication offset.
    pub(super) fn is_kept(&self) -> bool {
        self.is_wanted || self.is_archived
    }

    /// Writes the position file.
    fn record(&mut self, journal: &Journal) {
        if self.is_framing() && self.written.is_some() {
            let before = self.digest.before;
            let points = [self.written, self.synced].into_iter().flatten();
            self.write(journal, points.map(|point| point.checkpoint(before)).collect());
        }
    }

    /// The manifest is about to name this base before the current increment. A start finds a checkpoint with either manifest.
    pub(super) fn prepare_base(&mut self, journal: &Journal, base: u64) {
        if !self.next_is_exact {
            return;
        }
        let befores = [Some(base), self.is_exact.then_some(self.digest.before)].into_iter().flatten();
        let points = [self.written, self.synced].into_iter().flatten();
        let checkpoints = befores.flat_map(|before| points.clone().map(move |point| point.checkpoint(before)));
        self.write(journal, checkpoints.collect());
        self.durable = None;
        self.sync_file();
    }

    /// The manifest names it.
    pub(super) fn take_base(&mut self, base: u64) {
        self.digest.before = base;
        self.is_exact = std::mem::take(&mut self.next_is_exact);
    }

    /// Brings the position file up to date, after a sync of the increment.
    pub(super) fn sync(&mut self, journal: &Journal) {
        if self.is_stale && (self.history.is_some() || !self.is_kept()) {
            self.record(journal);
        }
        self.sync_file();
    }

    /// Syncs the position file if its ids or files have changed since the last time.
    fn sync_file(&mut self) {
        let Some(file) = self.file.as_ref().filter(|_| self.recorded != self.durable) else { return };
        let disk = &self.platform.disk;
        let result = if self.is_trusted {
            file.sync()
        } else {
            let replaced = disk.replace(&self.path, &self.bytes);
            self.is_trusted = replaced.is_ok();
            // Without room for a new file, the old one is better than none.
            let result = replaced.or_else(|error| if error.is_device_error() { Err(error) } else { file.sync() });
            // Even a failed replacement may have renamed the file.
            self.file = disk.overwrite(&self.path).ok();
            result
        };
        self.is_trusted &= result.is_ok();
        self.durable = self.recorded.filter(|_| result.is_ok());
        self.is_linked = result.is_ok() && self.is_kept() && (self.is_exact || self.next_is_exact);
        self.check(result);
    }

    fn write(&mut self, journal: &Journal, checkpoints: Vec<Checkpoint>) {
        let history = if self.is_kept() { self.history(journal) } else { History::new(ReplId::NONE) };
        let key = Some(self.key());
        let second = history.second().map(|(id, limit)| (id.digits(), limit.0));
        let (id, before) = (history.id.digits(), self.is_exact.then_some(self.digest.before));
        let bytes = Position { id, second, stream: self.stream, before, checkpoints, key, is_local: !self.is_wanted }
            .to_bytes();
        let result = self.open().and_then(|file| file.overwrite(&bytes));
        (self.is_stale, self.bytes) = (result.is_err(), bytes.to_vec());
        self.recorded = Some((history, self.digest.before));
        self.check(result);
    }

    fn open(&mut self) -> Result<&mut Box<dyn FixedFile>, DiskError> {
        let file = match self.file.take() {
            Some(file) => file,
            None => {
                let is_new = self.platform.disk.len(&self.path).is_none();
                let file = self.platform.disk.overwrite(&self.path)?;
                // A job that copies an existing AOF's directory must be able to read this file too.
                if is_new {
                    self.platform.disk.share_like(&self.path, &self.manifest);
                }
                self.path.parent().map_or(Ok(()), |dir| self.platform.disk.sync_folder(dir))?;
                file
            }
        };
        Ok(self.file.insert(file))
    }

    /// A failure costs a full sync after the next restart and nothing else, so it is logged once and writes go on.
    fn check(&mut self, result: Result<(), DiskError>) {
        if let Err(error) = result
            && !std::mem::replace(&mut self.has_complained, true)
        {
            self.platform.warning(log_text::aof::position_not_written(&self.path.display().to_string(), &error.text));
        }
    }
}

fn stream_at(journal: &Journal, start: u64, at: ReplOffset) -> Stream {
    let db = journal.boundary_at_or_before(at).and_then(|boundary| boundary.db);
    Stream { start, offset: at.0, db: db.map(|db| db.0) }
}

impl Point {
    fn checkpoint(self, before: u64) -> Checkpoint {
        Checkpoint { len: self.len, digest: combine(before, self.hash), offset: self.offset }
    }
}
