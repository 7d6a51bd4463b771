//! Where the records of one snapshot meet.
//!
//! ```text
//!   shard's sink ── encoded under the shard's lock, 64 KiB at a time ──┐
//!   shard's sink ──────────────────────────────────────────────────────┼─► queue ─► drain ─► whoever writes the file
//!   walk of a big collection ── in steps, without a break ─────────────┘
//! ```
//!
//! A long stream, vector set or array is written behind the lock, from a copy that shares its memory, and given away in pieces.
//!
//! Every chunk begins by selecting its database, so chunks may be put together in any order. A record in an RDB file is one
//! piece, so while a big collection is under way the other chunks wait here.
//!
//! What waits here, and what the keyspace has done with but the walk has not, is memory that the snapshot takes. It goes with
//! the snapshot, so it is counted apart from the data ([`Spool::kept`]): nothing is to be evicted or refused for it.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use keyspace::shadow::{Layer, NoteWriter};
use keyspace::{BigHead, BigSink, Db, DbIndex, HandOver, RdbFeatures};
use parking_lot::Mutex;
use rdb::encode::Meta;
use structures::entry::{Entry, Payload};
use value::{Element, Value};

use crate::missing::Missing;
use crate::records::{Accesses, Progress, Records};

/// A sink gives its chunk away when it has grown to this.
const CHUNK: usize = 64 * 1024;

/// A long stream, vector set or array is given away in pieces of at least so much.
const PIECE: usize = 256 * 1024;

/// The meeting place; shared by the sinks of all shards and the walk.
pub struct Spool {
    form: Records,
    accesses: Accesses,
    /// Values of these types count as missing.
    refused: RdbFeatures,
    /// How many databases clients have.
    databases: usize,
    queue: Mutex<Queue>,
    waiting: AtomicUsize,
    /// Bytes of values and databases that left the keyspace before they were written.
    orphaned: AtomicUsize,
    /// Bytes of commands that a slot export has queued.
    changes: AtomicUsize,
    /// The export has ended: whatever still comes is dropped.
    is_closed: AtomicBool,
    records: AtomicU64,
    copied: AtomicU64,
    missing: Mutex<Missing>,
}

#[derive(Default)]
struct Queue {
    chunks: Vec<Vec<u8>>,
    detached: Vec<Detached>,
}

/// A database that left the keyspace before the walk had finished with it.
pub struct Detached {
    /// The number that it had at the cut.
    pub db: DbIndex,
    /// What was in it.
    pub keys: Db,
    bytes: usize,
}

/// Chunks on their way into the file.
pub struct Drained {
    spool: Arc<Spool>,
    chunks: Vec<Vec<u8>>,
}

impl Drained {
    /// Removes one of them.
    pub fn pop(&mut self) -> Option<Vec<u8>> {
        self.chunks.pop().inspect(|chunk| {
            self.spool.waiting.fetch_sub(chunk.len(), Ordering::Relaxed);
        })
    }
}

impl Deref for Drained {
    type Target = [Vec<u8>];

    fn deref(&self) -> &[Vec<u8>] {
        &self.chunks
    }
}

impl Drop for Drained {
    fn drop(&mut self) {
        self.spool.waiting.fetch_sub(self.chunks.iter().map(Vec::len).sum(), Ordering::Relaxed);
    }
}

impl Spool {
    /// An empty spool.
    pub fn new(form: Records, accesses: Accesses, refused: RdbFeatures, databases: usize) -> Arc<Self> {
        Arc::new(Spool {
            form,
            accesses,
            refused,
            databases,
            queue: Mutex::default(),
            waiting: AtomicUsize::new(0),
            changes: AtomicUsize::new(0),
            is_closed: AtomicBool::new(false),
            orphaned: AtomicUsize::new(0),
            records: AtomicU64::new(0),
            copied: AtomicU64::new(0),
            missing: Mutex::default(),
        })
    }

    /// A sink for one shard.
    pub fn sink(self: &Arc<Self>) -> Box<Sink> {
        Box::new(Sink { spool: self.clone(), chunk: Vec::new(), db: None })
    }

    /// Takes the chunks that wait. They count as waiting for as long as they are held.
    pub fn drain(self: &Arc<Self>) -> Drained {
        Drained { spool: self.clone(), chunks: std::mem::take(&mut self.queue.lock().chunks) }
    }

    /// Takes a database that left the keyspace before the walk had finished with it.
    pub fn take_detached(&self) -> Option<Detached> {
        self.queue.lock().detached.pop()
    }

    /// It has been written, or is not wanted any more.
    pub fn free_detached(&self, detached: Detached) {
        let bytes = detached.bytes;
        drop(detached);
        self.orphaned.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Bytes of memory that nobody needs but the snapshot.
    pub fn kept(&self) -> usize {
        [&self.waiting, &self.orphaned, &self.changes].iter().map(|bytes| bytes.load(Ordering::Relaxed)).sum()
    }

    /// A slot export has queued this many bytes of commands.
    pub fn set_changes(&self, bytes: usize) {
        self.changes.store(bytes, Ordering::Relaxed);
    }

    /// Frees what is queued. Sinks that are still in a shard encode nothing from now on.
    pub fn close(self: &Arc<Self>) {
        self.is_closed.store(true, Ordering::Relaxed);
        drop(self.drain());
        while let Some(detached) = self.take_detached() {
            self.free_detached(detached);
        }
    }

    fn refuses(&self, value: &Value) -> bool {
        self.refused != RdbFeatures::NONE && self.refused.has(RdbFeatures::of(value))
    }

    /// Bytes of chunks that are queued or on their way into the file.
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// How many keys have been handed over.
    pub fn records(&self) -> u64 {
        self.records.load(Ordering::Relaxed)
    }

    /// Bytes that were encoded because a change came before the walk: what a forked child would have had copied.
    pub fn copied(&self) -> u64 {
        self.copied.load(Ordering::Relaxed)
    }

    /// The keys that could not be written so far.
    pub fn missing(&self) -> Missing {
        self.missing.lock().clone()
    }

    /// Counts a key, written or not.
    fn note(&self, db: DbIndex, key: &[u8], written: bool) {
        self.records.fetch_add(1, Ordering::Relaxed);
        if !written {
            self.missing.lock().note(db, key);
        }
    }

    fn push(&self, chunk: Vec<u8>) {
        self.waiting.fetch_add(chunk.len(), Ordering::Relaxed);
        self.queue.lock().chunks.push(chunk);
    }
}

/// Encodes what a shard hands over. Lives in the shard.
pub struct Sink {
    spool: Arc<Spool>,
    chunk: Vec<u8>,
    db: Option<DbIndex>,
}

impl Sink {
    fn select(&mut self, db: DbIndex) {
        if self.db != Some(db) {
            self.db = Some(db);
            self.spool.form.select_db(&mut self.chunk, u64::from(db.0));
        }
    }

    fn add_key(&mut self, db: DbIndex, entry: &Entry<Value>, access: u32) {
        if matches!(entry.payload(), Payload::Value(value) if self.spool.refuses(value)) {
            return self.spool.note(db, entry.key(), false);
        }
        self.select(db);
        let meta = self.spool.accesses.meta(entry.expire(), access);
        let written = self.spool.form.record(&mut self.chunk, entry.key(), &meta, entry.payload());
        self.spool.note(db, entry.key(), written.is_ok());
    }

    fn flush(&mut self) {
        if !self.chunk.is_empty() {
            self.spool.push(std::mem::take(&mut self.chunk));
        }
        self.db = None;
    }
}

impl HandOver for Sink {
    fn hand_over(&mut self, db: DbIndex, entry: &Entry<Value>, access: u32) {
        if self.is_closed() {
            return;
        }
        match Layer::of(db, self.spool.databases) {
            Layer::Keys => self.add_key(db, entry, access),
            Layer::Shadows(db) => {
                self.select(db);
                self.spool.form.shadow(&mut self.chunk, entry.key(), entry.payload());
            }
            Layer::Indexes => {}
        }
        if self.chunk.len() >= CHUNK {
            self.flush();
        }
    }

    fn hand_over_early(&mut self, db: DbIndex, entry: &Entry<Value>, access: u32) {
        let copied = entry.key().len() + entry.allocation_size();
        self.spool.copied.fetch_add(copied as u64, Ordering::Relaxed);
        self.hand_over(db, entry, access);
    }

    fn take(&mut self, db: DbIndex, keys: Db) {
        let bytes = keys.memory();
        self.keeps(bytes);
        self.spool.queue.lock().detached.push(Detached { db, keys, bytes });
    }

    fn keeps(&mut self, bytes: usize) {
        self.spool.orphaned.fetch_add(bytes, Ordering::Relaxed);
    }

    fn lets_go(&mut self, bytes: usize) {
        self.spool.orphaned.fetch_sub(bytes, Ordering::Relaxed);
    }

    fn is_closed(&self) -> bool {
        self.spool.is_closed.load(Ordering::Relaxed)
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        self.flush();
    }
}

/// Encodes big collections, one after the other. The walk owns it.
pub struct BigRecords {
    spool: Arc<Spool>,
    /// `None` for one that cannot be written.
    progress: Option<Progress>,
    /// Bytes of the record in progress, or of several that have been finished.
    bytes: Vec<u8>,
    /// How many of them, at the end, are an incomplete command. They are not given away yet.
    incomplete: usize,
    /// Whether a record has begun and not ended: nothing else may be written before the rest of it.
    pub open: bool,
    /// A value that shares its memory and is to be written when no lock is held.
    shared: Option<(Vec<u8>, Meta, Value)>,
    /// The notes of a shadow that is in progress.
    shadow: Option<NoteWriter>,
}

impl BigRecords {
    /// Nothing begun yet.
    pub fn new(spool: Arc<Spool>) -> Self {
        BigRecords { spool, progress: None, bytes: Vec::new(), incomplete: 0, open: false, shared: None, shadow: None }
    }

    /// Gives away what was encoded, and the shared value that was begun. No lock is held. `out` answers false to give the snapshot up.
    pub fn flush(&mut self, out: &mut dyn FnMut(&[u8]) -> bool) -> bool {
        let mut give = |bytes: &mut Vec<u8>, least: usize| {
            let goes_on = bytes.len() < least || out(bytes);
            if bytes.len() >= least {
                bytes.clear();
            }
            goes_on
        };
        if let Some((key, meta, value)) = self.shared.take() {
            let form = self.spool.form;
            if !form.in_pieces(&mut self.bytes, &key, &meta, &value, &mut |bytes| give(bytes, PIECE)) {
                return false;
            }
        }
        let complete = self.bytes.len() - self.incomplete;
        let goes_on = complete == 0 || out(&self.bytes[..complete]);
        self.bytes.drain(..complete);
        goes_on
    }
}

impl BigSink for BigRecords {
    fn begin(&mut self, db: DbIndex, key: &[u8], head: &BigHead, value: &Value) {
        let form = self.spool.form;
        (self.open, self.progress) = (true, None);
        match Layer::of(db, self.spool.databases) {
            Layer::Keys => form.select_db(&mut self.bytes, u64::from(db.0)),
            Layer::Shadows(db) => {
                self.shadow = Some(NoteWriter::new(key));
                return form.select_db(&mut self.bytes, u64::from(db.0));
            }
            Layer::Indexes => return,
        }
        let meta = self.spool.accesses.meta(head.expire, head.access);
        if self.spool.refuses(value) {
            return self.spool.note(db, key, false);
        }
        if !matches!(value, Value::Raw(_) | Value::List(_) | Value::Set(_) | Value::Hash(_) | Value::Zset(_)) {
            self.shared = Some((key.to_vec(), meta, value.clone()));
            return self.spool.note(db, key, true);
        }
        let begun = form.begin(&mut self.bytes, key, &meta, head, value);
        self.spool.note(db, key, begun.is_ok());
        self.progress = begun.ok();
    }

    fn element(&mut self, element: Element<'_>) {
        if let (Some(writer), Element::Field(field)) = (&mut self.shadow, &element) {
            writer.add(&field.field.text(), Some(&field.value.text()));
            writer.take_full().iter().for_each(|note| self.spool.form.note(&mut self.bytes, note));
        }
        if let Some(progress) = &mut self.progress {
            let start = self.bytes.len() - self.incomplete;
            self.spool.form.element(&mut self.bytes, element, progress);
            self.incomplete = if progress.is_in_command() { self.bytes.len() - start } else { 0 };
        }
    }

    fn end(&mut self) {
        for note in self.shadow.take().into_iter().flat_map(NoteWriter::finish) {
            self.spool.form.note(&mut self.bytes, &note);
        }
        if let Some(progress) = &mut self.progress {
            self.spool.form.end(&mut self.bytes, progress);
        }
        self.open = false;
    }
}
