//! Keeps the position file (`aof::position`) up to date while the AOF is written.
//!
//! ```text
//!   increment   ──────┬───────────┬───────────┐
//!                   synced      written     upcoming      three checkpoints, recorded before the upcoming bytes are written
//! ```
//!
//! After `kill -9` the increment ends at `written` or at `upcoming`; after a power failure `synced` is usually still there. Whatever
//! is lost, a checkpoint is never wrong (it is only not found), so the file is synced only when the ids or the files change.
//!
//! Invariants
//! 1. A checkpoint is recorded only while loading the files would give exactly the data of its offset ([`Recorder::is_exact`]).
//! 2. A server that neither replicates nor archives has no position file and pays only for the digest.

use std::path::PathBuf;

use ::aof::position::{Checkpoint, Position, Stream};
use journal::{History, Journal, ReplOffset};

use super::digest::{Digest, combine};
use platform::Platform;
use platform::disk::{DiskError, FixedFile};

/// A place between two transactions in the current increment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Point {
    len: u64,
    /// The digest of this increment up to there.
    hash: u64,
    offset: u64,
}

/// See the head of this file.
pub(super) struct Recorder {
    platform: Platform,
    path: PathBuf,
    file: Option<Box<dyn FixedFile>>,
    digest: Digest,
    stream: Stream,
    synced: Option<Point>,
    written: Option<Point>,
    /// Loading the files gives the data that the replication stream gives.
    pub(super) is_exact: bool,
    /// The same will hold for the base of the rewrite in progress.
    pub(super) next_is_exact: bool,
    /// This server has a primary or replicas, or had them.
    pub(super) is_wanted: bool,
    /// This server has an archive, which it continues from its position after a restart.
    pub(super) is_archived: bool,
    /// The ids and files that the position file was last written for, and last synced for.
    recorded: Option<(History, u64)>,
    durable: Option<(History, u64)>,
    has_complained: bool,
}

impl Recorder {
    /// Records nothing until it knows the files: by [`Recorder::resume`], or by a new base.
    pub(super) fn new(platform: &Platform, path: PathBuf) -> Self {
        Recorder {
            platform: platform.clone(),
            path,
            file: None,
            digest: Digest::default(),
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

    /// The files were loaded at startup and have this digest.
    pub(super) fn resume(&mut self, digest: Digest) {
        (self.digest, self.is_exact) = (digest, true);
    }

    /// The data have changed in a way that is not in the journal.
    pub(super) fn diverge(&mut self) {
        (self.is_exact, self.next_is_exact) = (false, false);
    }

    /// An empty increment begins.
    pub(super) fn next_increment(&mut self) {
        self.digest.next_increment();
        (self.synced, self.written) = (None, None);
    }

    /// The increment is `len` bytes long and ends at `at`. After `head` more bytes, its commands are the stream.
    pub(super) fn begin_stream(&mut self, journal: &Journal, len: u64, head: usize, at: ReplOffset) {
        let db = journal.boundary_at_or_before(at).and_then(|boundary| boundary.db);
        self.stream = Stream { start: len + head as u64, offset: at.0, db: db.map(|db| db.0) };
        self.reached(len, at);
        self.synced = self.written;
    }

    /// The digest after these bytes are appended.
    pub(super) fn digest_with<'b>(&self, pieces: impl Iterator<Item = &'b [u8]>) -> Digest {
        let mut digest = self.digest.clone();
        pieces.for_each(|piece| digest.update(piece));
        digest
    }

    /// Records that the increment is about to end at `len` and `at`, between two transactions.
    pub(super) fn announce(&mut self, journal: &Journal, digest: &Digest, len: u64, at: ReplOffset) {
        if self.is_kept() {
            self.record(journal, Some(Point { len, hash: digest.of_increment(), offset: at.0 }));
        }
    }

    /// The bytes of [`Recorder::digest_with`] were appended.
    pub(super) fn appended(&mut self, digest: Digest) {
        self.digest = digest;
    }

    /// The increment ends at `len` and `at`, between two transactions.
    pub(super) fn reached(&mut self, len: u64, at: ReplOffset) {
        self.written = Some(Point { len, hash: self.digest.of_increment(), offset: at.0 });
    }

    /// What a sync that begins now will make durable.
    pub(super) fn written(&self) -> Option<Point> {
        self.written
    }

    /// That sync has succeeded.
    pub(super) fn synced(&mut self, point: Option<Point>) {
        self.synced = point.filter(|point| point.offset >= self.stream.offset).or(self.synced);
    }

    /// Another server is about to hold the data under the current id. If the files do not give those data, their checkpoints go: that
    /// server could otherwise continue from one of them.
    pub(super) fn share(&mut self, journal: &Journal) {
        let was_local = !std::mem::replace(&mut self.is_wanted, true) && self.is_archived;
        match self.is_exact {
            true => self.record(journal, None),
            false => self.write(journal, Vec::new()),
        }
        if was_local {
            self.durable = None;
            self.sync();
        }
    }

    fn is_kept(&self) -> bool {
        self.is_wanted || self.is_archived
    }

    /// Writes the position file.
    pub(super) fn record(&mut self, journal: &Journal, upcoming: Option<Point>) {
        if self.is_kept() && self.is_exact {
            let before = self.digest.before;
            let points = [upcoming, self.written, self.synced].into_iter().flatten();
            self.write(journal, points.map(|point| point.checkpoint(before)).collect());
        }
    }

    /// The manifest is about to name this base before the current increment. A start finds a checkpoint with either manifest.
    pub(super) fn prepare_base(&mut self, journal: &Journal, base: u64) {
        if !(self.is_kept() && self.next_is_exact) {
            return;
        }
        let befores = [Some(base), self.is_exact.then_some(self.digest.before)].into_iter().flatten();
        let points = [self.written, self.synced].into_iter().flatten();
        let checkpoints = befores.flat_map(|before| points.clone().map(move |point| point.checkpoint(before)));
        self.write(journal, checkpoints.collect());
        self.durable = None;
        self.sync();
    }

    /// The manifest names it.
    pub(super) fn take_base(&mut self, base: u64) {
        self.digest.before = base;
        self.is_exact = std::mem::take(&mut self.next_is_exact);
    }

    /// Syncs the position file if its ids or files have changed since the last time.
    pub(super) fn sync(&mut self) {
        if self.recorded != self.durable
            && let Some(file) = &self.file
        {
            self.durable = self.recorded;
            let result = file.sync();
            self.check(result);
        }
    }

    fn write(&mut self, journal: &Journal, checkpoints: Vec<Checkpoint>) {
        // Read after the bytes that the checkpoints are about: a newer id also names everything before it.
        let history = journal.history();
        let second = history.second().map(|(id, limit)| (id.digits(), limit.0));
        let (id, before) = (history.id.digits(), self.is_exact.then_some(self.digest.before));
        let bytes =
            Position { id, second, stream: self.stream, before, checkpoints, is_local: !self.is_wanted }.to_bytes();
        let result = self.open().and_then(|file| file.overwrite(&bytes));
        self.recorded = Some((history, self.digest.before));
        self.check(result);
    }

    fn open(&mut self) -> Result<&mut Box<dyn FixedFile>, DiskError> {
        let file = match self.file.take() {
            Some(file) => file,
            None => {
                let file = self.platform.disk.overwrite(&self.path)?;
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

impl Point {
    fn checkpoint(self, before: u64) -> Checkpoint {
        Checkpoint { len: self.len, digest: combine(before, self.hash), offset: self.offset }
    }
}
