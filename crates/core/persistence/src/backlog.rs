//! Spills the journal to disk for readers that are far behind, and reads it back for them.
//!
//! ```text
//!   tick, or a reader that needs bytes ─► one job on the host's backlog thread ─► journal.spill_work() ─► segment files
//! ```
//!
//! Only that thread touches the files, so neither writers nor readers of the journal wait for the disk. Segments have no name and are
//! never synced: they disappear with the process, however it ends. Any reader can use them, through
//! [`Tail::spillable`](crate::export::Tail::spillable).

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use journal::{Chunk, Journal, Reached};
use log_text::Complaint;
use parking_lot::Mutex;
use platform::disk::ScratchFile;
use platform::{DiskError, Platform};

/// Spilling starts when a reader is this many bytes behind the in-memory backlog, so that short delays cause no I/O.
pub const SLACK: u64 = 32 << 20;
/// Bytes that are written at a time.
const WRITE: u64 = 4 << 20;
/// The limit is divided into this many files, which are freed whole.
const SEGMENTS: u64 = 16;
/// How long after a failed write the next is tried, in ms.
const RETRY_MS: u64 = 5_000;
/// How long the disk is not used after a failed read, in ms. Spilling to it again could cost another full sync.
const UNREADABLE_MS: u64 = 300_000;

/// How much the disk holds, and can hold.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SpillStatus {
    /// The size of the files.
    pub bytes: u64,
    /// The most that they may hold: `repl-backlog-disk-size`, or less if free space is short or the disk has failed.
    pub capacity: u64,
    /// The journal offset up to which they reach; 0 if there are none.
    pub end: u64,
    /// The files cannot grow: a write or read has failed, or free space is short.
    pub has_failed: bool,
}

/// The part of the backlog that is on disk.
pub struct Spill {
    journal: Arc<Journal>,
    platform: Platform,
    shared: Mutex<Shared>,
    is_scheduled: AtomicBool,
    /// Locked by the job, during I/O.
    files: Mutex<Files>,
    complaint: Complaint,
}

#[derive(Clone, Copy, Default)]
struct Shared {
    limit: u64,
    bytes: u64,
    /// Half of the space that the files could take, when it was last measured.
    allowance: Option<u64>,
    /// After a failure, when the disk is tried again.
    retry_at_ms: Option<u64>,
}

impl Shared {
    fn capacity(&self) -> u64 {
        self.limit.min(self.allowance.unwrap_or(u64::MAX))
    }
}

#[derive(Default)]
struct Files {
    generation: u64,
    segments: VecDeque<Segment>,
}

struct Segment {
    offsets: Range<u64>,
    file: Box<dyn ScratchFile>,
}

/// Schedules the job when a reader needs bytes.
struct Demand(Weak<Spill>);

impl Reached for Demand {
    fn reached(&self, _: u64) {
        if let Some(spill) = self.0.upgrade() {
            spill.schedule();
        }
    }
}

impl Spill {
    /// Becomes the spiller of the journal.
    pub fn new(journal: Arc<Journal>, platform: Platform) -> Arc<Self> {
        Arc::new_cyclic(|spill| {
            journal.set_spiller(Arc::new(Demand(spill.clone())));
            let (shared, is_scheduled, files, complaint) = Default::default();
            Spill { journal, platform, shared, is_scheduled, files, complaint }
        })
    }

    /// Starts to write or free files if that is due, and reports. `limit` is `repl-backlog-disk-size`.
    pub fn tick(self: &Arc<Self>, limit: u64) -> SpillStatus {
        let has_files = {
            let mut shared = self.shared.lock();
            shared.limit = limit;
            shared.bytes > 0
        };
        if has_files || limit > 0 && self.journal.spill_work(SLACK, 1).write.is_some() {
            self.schedule();
        } else {
            let now_ms = self.now_ms();
            let mut shared = self.shared.lock();
            (shared.allowance, shared.retry_at_ms) = (None, shared.retry_at_ms.filter(|at| now_ms < *at));
        }
        self.status()
    }

    /// Reports without waiting for the disk.
    pub fn status(&self) -> SpillStatus {
        let shared = *self.shared.lock();
        let capacity = if shared.retry_at_ms.is_some() { shared.bytes } else { shared.capacity() };
        let has_failed = shared.retry_at_ms.is_some() || capacity < shared.limit && shared.bytes >= capacity;
        SpillStatus { bytes: shared.bytes, capacity, end: self.journal.spilled().end, has_failed }
    }

    fn now_ms(&self) -> u64 {
        self.platform.micros() / 1000
    }

    fn schedule(self: &Arc<Self>) {
        if !self.is_scheduled.swap(true, Ordering::SeqCst) {
            let spill = self.clone();
            self.platform.host.for_backlog(Box::new(move || {
                spill.is_scheduled.store(false, Ordering::SeqCst);
                let mut files = spill.files.lock();
                while spill.step(&mut files) {}
            }));
        }
    }

    /// Frees, reads and writes once. Returns whether there may be more to do.
    fn step(&self, files: &mut Files) -> bool {
        let work = self.journal.spill_work(SLACK, WRITE);
        let is_current = std::mem::replace(&mut files.generation, work.generation) == work.generation;
        files.segments.retain(|segment| is_current && segment.offsets.end > work.on_disk.start);
        self.shared.lock().bytes = files.bytes();
        for (reader, offsets) in &work.reads {
            match files.read(offsets.clone()) {
                Ok(bytes) => self.journal.spill_read(*reader, offsets.start, bytes),
                Err(error) => {
                    self.platform.warning(log_text::backlog::read_failed(&error.text));
                    self.shared.lock().retry_at_ms = Some(self.now_ms() + UNREADABLE_MS);
                    self.journal.spill_lost();
                    return true;
                }
            }
        }
        let has_written = work.write.is_some_and(|chunk| self.write(files, &chunk));
        has_written || !work.reads.is_empty()
    }

    /// Writes as much of the chunk as there is room for. Returns whether it wrote all of a full chunk.
    fn write(&self, files: &mut Files, chunk: &Chunk) -> bool {
        let (now_ms, held) = (self.now_ms(), files.bytes());
        let mut shared = *self.shared.lock();
        if shared.retry_at_ms.is_some_and(|at| now_ms < at) {
            return false;
        }
        shared.allowance = self.platform.disk.space(std::path::Path::new(".")).map(|space| (space.free + held) / 2);
        self.shared.lock().allowance = shared.allowance;
        let len = (chunk.end.0 - chunk.start.0).min(shared.capacity().saturating_sub(held));
        if len == 0 {
            if shared.capacity() < shared.limit && self.complaint.is_due(now_ms as i64) {
                self.platform.warning(log_text::backlog::short_of_space(held, shared.limit));
            }
            return false;
        }
        let result = files.append(&self.platform, chunk, len, (shared.capacity() / SEGMENTS).max(1));
        let mut shared = self.shared.lock();
        (shared.bytes, shared.retry_at_ms) = (files.bytes(), result.is_err().then_some(now_ms + RETRY_MS));
        drop(shared);
        if let Err(error) = result {
            if self.complaint.is_due(now_ms as i64) {
                self.platform.warning(log_text::backlog::write_failed(&error.text));
            }
            return false;
        }
        self.journal.spill_written(files.generation, chunk.start.0..chunk.start.0 + len);
        len == WRITE
    }
}

impl Files {
    fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.offsets.end - segment.offsets.start).sum()
    }

    /// Appends the first `len` bytes of the chunk, in a new file if the last has reached `segment_size`.
    fn append(&mut self, platform: &Platform, chunk: &Chunk, len: u64, segment_size: u64) -> Result<(), DiskError> {
        let start = chunk.start.0;
        let has_room = |last: &Segment| last.offsets.end == start && start - last.offsets.start < segment_size;
        if !self.segments.back().is_some_and(has_room) {
            self.segments.retain(|segment| !segment.offsets.is_empty());
            self.segments.push_back(Segment { offsets: start..start, file: platform.disk.scratch()? });
        }
        let Some(last) = self.segments.back_mut() else { return Ok(()) };
        let mut at = start;
        for piece in &chunk.pieces {
            let piece = &piece[..piece.len().min((start + len - at) as usize)];
            last.file.write_at(at - last.offsets.start, piece)?;
            at += piece.len() as u64;
        }
        last.offsets.end = at;
        Ok(())
    }

    fn read(&self, offsets: Range<u64>) -> Result<Bytes, DiskError> {
        let mut bytes = vec![0; (offsets.end - offsets.start) as usize];
        for Segment { offsets: held, file } in &self.segments {
            let (start, end) = (offsets.start.max(held.start), offsets.end.min(held.end));
            if start < end {
                let into = &mut bytes[(start - offsets.start) as usize..(end - offsets.start) as usize];
                file.read_exact_at(start - held.start, into)?;
            }
        }
        Ok(bytes.into())
    }
}
