//! Appends the journal to the log's files. Its lock is held during disk calls, but not during an fsync.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use journal::ReplOffset;
use platform::Platform;
use platform::disk::{AppendFile, DiskError, Making, Stamp, Syncer};

use super::directory::Directory;
use super::format::{Identity, Link, MAGIC, Point, Record};
use super::plan::{Cause, Segment};

/// Shorter pieces are copied together, to save system calls.
const COPIED: usize = 64 << 10;
/// The most bytes in one call, so that a large value shows progress.
const WRITE: usize = 1 << 20;
/// A write to the page cache takes less than this, and as much again for each 200 KB.
const FAST_NANOS: u64 = 1_000_000;

/// A log asks for a snapshot at this size, unless the last one was larger.
const LIMIT: u64 = 512 << 20;
const LIMIT_IN_MEMORY: u64 = 64 << 20;

/// Each start and each failed snapshot add a file. A log asks for a snapshot at the first number, and ends at the second.
const MANY_FILES: usize = 64;
const MOST_FILES: usize = 1024;

/// What the control thread samples of the `write` calls.
#[derive(Default)]
pub(super) struct Calls {
    /// Counts the pieces that have been hashed or written.
    pub(super) steps: AtomicU64,
    /// When the running one becomes slow, in ns; 0 if none is running.
    pub(super) slow_at: AtomicU64,
}

impl From<DiskError> for Cause {
    fn from(error: DiskError) -> Self {
        Cause::Failed(format!("its file cannot be written: {error}"))
    }
}

/// A segment that has begun.
pub(super) struct Part {
    pub(super) segment: Arc<Segment>,
    previous: Option<Link>,
    /// It has the journal up to here.
    pub(super) at: ReplOffset,
    pub(super) identity: Identity,
    /// What it will say of snapshots once it has a file.
    notes: Vec<Record<'static>>,
    file: Option<File>,
}

impl Part {
    pub(super) fn has_file(&self) -> bool {
        self.file.is_some()
    }
}

struct File {
    number: u64,
    handle: Box<dyn AppendFile>,
    /// [`Stamp::identity`].
    identity: (u64, u64),
    /// The checksum of the last record.
    sum: u64,
    is_synced: bool,
}

/// Files with unsynced bytes, and their directory if it has a new name.
#[derive(Default)]
pub(super) struct Unsynced {
    pub(super) files: Vec<Box<dyn Syncer>>,
    pub(super) directory: Option<PathBuf>,
}

pub(super) struct Writer {
    platform: Platform,
    calls: Arc<Calls>,
    directory: Option<Directory>,
    /// Oldest first. Earlier ones stay until they are synced, and while a snapshot that began with them is running.
    pub(super) parts: Vec<Part>,
    /// Whether the last of them takes the journal.
    pub(super) is_open: bool,
    /// [`Plan::aborts`](super::plan::Plan::aborts), as far as it has been followed.
    pub(super) aborts: u64,
    /// The directories of other snapshot files beside which this process has written a log.
    former: Vec<Directory>,
    /// The last chain that has a file, and the number of its first.
    last_chain: (u64, u64),
    /// Files of an earlier process, which may not have synced them.
    pub(super) inherited: Vec<u64>,
    has_new_name: bool,
    /// The stamp that the snapshot file should have, and its length.
    pub(super) snapshot: Option<(Stamp, u64)>,
    /// The size at which the log asks for a snapshot, and that at which it ends.
    pub(super) limits: (u64, u64),
    buffer: Vec<u8>,
}

impl Writer {
    pub(super) fn new(platform: Platform, calls: Arc<Calls>) -> Self {
        Writer {
            platform,
            calls,
            directory: None,
            parts: Vec::new(),
            is_open: false,
            aborts: 0,
            former: Vec::new(),
            last_chain: (0, 0),
            inherited: Vec::new(),
            has_new_name: false,
            snapshot: None,
            limits: (u64::MAX, u64::MAX),
            buffer: Vec::new(),
        }
    }

    /// The files beside this snapshot file. Those beside another stay as they are.
    pub(super) fn directory(&mut self, snapshot: &Path) -> &mut Directory {
        if let Some(mut former) = self.directory.take_if(|it| it.snapshot != snapshot) {
            former.release();
            self.close();
            self.snapshot = None;
            self.inherited.clear();
            self.former.extend(former.first_own.is_some().then_some(former));
            self.directory = self.former.extract_if(.., |it| it.snapshot == snapshot).next();
        }
        self.directory.get_or_insert_with(|| Directory::new(self.platform.disk.clone(), snapshot.to_owned()))
    }

    /// Takes over the directory in which a start has found a log.
    pub(super) fn adopt(&mut self, directory: Directory) {
        self.directory = Some(directory);
    }

    pub(super) fn present_directory(&mut self) -> Option<&mut Directory> {
        self.directory.as_mut()
    }

    /// The bytes in the log's files.
    pub(super) fn size(&self) -> u64 {
        self.directory.iter().flat_map(|directory| directory.logs.values()).sum()
    }

    /// The segment that takes the journal.
    pub(super) fn open(&self) -> Option<&Part> {
        self.parts.last().filter(|_| self.is_open)
    }

    /// Whether a flush would only append.
    pub(super) fn only_appends(&self) -> bool {
        self.open().is_some_and(Part::has_file)
    }

    /// The journal goes into this segment from now on. It continues the open one, or else the recovered log that ends at `link`.
    pub(super) fn begin(&mut self, segment: Arc<Segment>, link: Option<Link>) {
        self.directory(&segment.snapshot);
        let previous = self.open().map(|part| Link { id: part.segment.id, offset: part.at }).or(link);
        let (at, identity) = (segment.start.offset, segment.identity);
        self.parts.push(Part { segment, previous, at, identity, notes: Vec::new(), file: None });
        self.is_open = true;
    }

    /// Nothing more is appended to any file.
    pub(super) fn close(&mut self) {
        self.parts.clear();
        self.is_open = false;
    }

    /// Removes the files that this process has written.
    pub(super) fn discard(&mut self) {
        self.close();
        self.directory.iter_mut().chain(&mut self.former).for_each(Directory::discard);
    }

    /// Lets another process use the log.
    pub(super) fn release(&mut self) {
        self.directory.iter_mut().for_each(Directory::release);
    }

    /// Removes the files of a chain, if it is the last.
    pub(super) fn abandon(&mut self, chain: u64) {
        if let Some(directory) = self.directory.as_mut().filter(|_| self.last_chain.0 == chain) {
            directory.remove_logs(self.last_chain.1..);
        }
    }

    /// Removes the files before this part; all of them, if there is no such part.
    pub(super) fn remove_before(&mut self, index: usize) {
        self.parts.drain(..index);
        if let Some(Part { notes, .. }) = self.parts.first_mut() {
            // An idle server would collect those of all its snapshots.
            notes.drain(..notes.iter().rposition(|note| matches!(note, Record::Snapshot(_))).unwrap_or(0));
        }
        let first = self.parts.iter().find_map(|part| part.file.as_ref()).map_or(u64::MAX, |file| file.number);
        self.directory.iter_mut().for_each(|directory| directory.remove_logs(..first));
        self.inherited.clear();
        self.measure();
    }

    /// The same for a log that has ended. A power failure must not bring its files back, which would outrank a later log.
    pub(super) fn remove_ended(&mut self, index: usize) {
        let size = self.size();
        self.remove_before(index);
        if let Some(directory) = self.directory.as_ref().filter(|_| self.size() < size) {
            let _ = self.platform.disk.sync_folder(directory.parent());
        }
    }

    /// Adds a record about a snapshot to a part. That creates no file.
    pub(super) fn note(&mut self, index: usize, record: Record<'static>) -> Result<(), Cause> {
        if self.parts[index].file.is_some() {
            return self.append(index, &[record], &[]);
        }
        self.parts[index].notes.push(record);
        Ok(())
    }

    /// Warns the next start, as far as the disk still takes a write.
    pub(super) fn note_failed_sync(&mut self) {
        let Some(last) = self.parts.len().checked_sub(1) else { return };
        let first = if self.parts[last].has_file() { Ok(Vec::new()) } else { self.create(last) };
        let _ = first.and_then(|mut records| {
            records.push(Record::SyncFailed);
            self.append(last, &records, &[])
        });
    }

    /// Appends the journal's pieces up to `end` to the open segment.
    pub(super) fn write(&mut self, identity: Identity, end: Point, pieces: &[Bytes]) -> Result<(), Cause> {
        let index = self.parts.len() - 1;
        let (flush, part) = (Record::Flush { end, commands: &[] }, &mut self.parts[index]);
        if part.file.is_some() && part.identity == identity {
            self.append(index, &[flush], pieces)?;
        } else {
            let mut records = if part.file.is_none() { self.create(index)? } else { Vec::new() };
            records.extend([Record::Identity(Box::new(identity)), flush]);
            self.append(index, &records, pieces)?;
            self.parts[index].identity = identity;
        }
        self.parts[index].at = end.offset;
        if self.size() > self.limits.1 {
            return Err(Cause::Failed("it has outgrown its share of the disk".to_owned()));
        }
        Ok(())
    }

    /// Creates the file of a part, and returns its first records.
    fn create(&mut self, index: usize) -> Result<Vec<Record<'static>>, Cause> {
        let (disk, segment) = (self.platform.disk.clone(), self.parts[index].segment.clone());
        let directory = self.directory(&segment.snapshot);
        if !directory.own() {
            return Err(Cause::Failed("another server uses the same dir and dbfilename".to_owned()));
        }
        if directory.logs.len() >= MOST_FILES {
            return Err(Cause::Failed("too many snapshots have failed".to_owned()));
        }
        let number = directory.next_number();
        let path = directory.log(number);
        let mut file = disk.create(&path, Making { is_private: true, ..Making::default() })?;
        file.write(MAGIC)?;
        file.commit_soon()?;
        directory.logs.insert(number, MAGIC.len() as u64);
        directory.first_own.get_or_insert(number);
        self.has_new_name = true;
        if self.last_chain.0 != segment.chain {
            self.last_chain = (segment.chain, number);
        }
        let (handle, identity) = (disk.append(&path)?, disk.stamp(&path).map_or((0, 0), Stamp::identity));
        self.measure();
        let part = &mut self.parts[index];
        part.file = Some(File { number, handle, identity, sum: 0, is_synced: false });
        let start = Record::Start { id: segment.id, at: segment.start, previous: part.previous, file: identity };
        Ok([start].into_iter().chain(std::mem::take(&mut part.notes)).collect())
    }

    /// Appends records to a part's file. The payload of the last continues with `rest`.
    fn append(&mut self, index: usize, records: &[Record<'_>], rest: &[Bytes]) -> Result<(), Cause> {
        let Some(file) = &mut self.parts[index].file else { return Ok(()) };
        let (buffer, calls, clock) = (&mut self.buffer, &self.calls, &self.platform.clock);
        buffer.clear();
        for (at, record) in records.iter().enumerate() {
            let rest = if at + 1 == records.len() { rest } else { &[] };
            // Hashing a large value is progress too.
            let pieces = rest.iter().flat_map(|piece| piece.chunks(WRITE));
            record.write(buffer, pieces.inspect(|_| _ = calls.steps.fetch_add(1, Ordering::Relaxed)), &mut file.sum);
        }
        file.is_synced = false;
        let mut write = |bytes: &[u8]| {
            bytes.chunks(WRITE).try_for_each(|bytes| {
                calls.slow_at.store(clock.nanos() + FAST_NANOS + 5 * bytes.len() as u64, Ordering::Relaxed);
                let result = file.handle.append(bytes);
                calls.slow_at.store(0, Ordering::Relaxed);
                calls.steps.fetch_add(1, Ordering::Relaxed);
                result
            })
        };
        for piece in rest {
            if piece.len() >= COPIED || buffer.len() >= COPIED {
                write(buffer)?;
                buffer.clear();
            }
            if piece.len() >= COPIED { write(piece)? } else { buffer.extend_from_slice(piece) }
        }
        write(buffer)?;
        if let Some(directory) = &mut self.directory {
            directory.logs.insert(file.number, file.handle.len());
        }
        Ok(())
    }

    /// Updates the limits. The log takes no more than half of the space that it finds, so that a snapshot has room beside it.
    pub(super) fn measure(&mut self) {
        let (Some(directory), disk) = (&self.directory, &self.platform.disk) else { return };
        let room = disk.space(directory.parent()).map_or(u64::MAX, |space| space.free.saturating_add(self.size()));
        let limit = if disk.is_in_memory(directory.parent()) { LIMIT_IN_MEMORY } else { LIMIT };
        let limit = limit.min(room / 4).max(self.snapshot.map_or(0, |(_, len)| len));
        self.limits =
            (if directory.logs.len() > MANY_FILES { 0 } else { limit }, limit.saturating_mul(4).min(room / 2));
    }

    /// Whether a snapshot that has found the disk full might fit without the log.
    pub(super) fn is_in_the_way(&self) -> bool {
        let space = self.directory.as_ref().and_then(|directory| self.platform.disk.space(directory.parent()));
        let (size, free) = (self.size(), space.map_or(0, |space| space.free));
        size > free / 16 && free.saturating_add(size) >= self.snapshot.map_or(0, |(_, len)| len)
    }

    /// Whether a file that a start would need has been removed or replaced.
    pub(super) fn has_lost_file(&self) -> bool {
        let (Some(directory), disk) = (&self.directory, &self.platform.disk) else { return false };
        let identity = |number| disk.stamp(&directory.log(number)).map(Stamp::identity);
        let open = self.open().and_then(|part| part.file.as_ref());
        open.is_some_and(|file| identity(file.number) != Some(file.identity))
            || directory.logs.keys().any(|number| identity(*number).is_none())
    }

    /// What an fsync of everything so far has to cover. From now on it counts as synced.
    pub(super) fn begin_sync(&mut self) -> Result<Unsynced, DiskError> {
        let Some(directory) = &self.directory else { return Ok(Unsynced::default()) };
        let mut syncers = Vec::new();
        for number in std::mem::take(&mut self.inherited) {
            // Appending would create it.
            let path = Some(directory.log(number)).filter(|path| self.platform.disk.len(path).is_some());
            syncers.extend(path.and_then(|path| self.platform.disk.append(&path).ok()?.syncer().ok()));
            self.has_new_name = true;
        }
        for file in self.parts.iter_mut().filter_map(|part| part.file.as_mut()) {
            if !std::mem::replace(&mut file.is_synced, true) {
                syncers.push(file.handle.syncer()?);
            }
        }
        let last = self.parts.pop_if(|_| self.is_open);
        self.parts.retain(|part| Arc::strong_count(&part.segment) > 1);
        self.parts.extend(last);
        Ok(Unsynced {
            files: syncers,
            directory: std::mem::take(&mut self.has_new_name).then(|| directory.parent().to_owned()),
        })
    }
}
