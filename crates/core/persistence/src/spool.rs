//! Where the records of one snapshot meet.
//!
//! ```text
//!   shard's sink ── encoded under the shard's lock, 64 KiB at a time ──┐
//!   shard's sink ──────────────────────────────────────────────────────┼─► queue ─► drain ─► whoever writes the file
//!   walk of a big collection ── in steps, without a break ─────────────┘
//! ```
//!
//! Every chunk begins by selecting its database, so chunks may be put together in any order. A record in an RDB file is one
//! piece, so while a big collection is under way the other chunks wait here.
//!
//! What waits here, and what the keyspace has done with but the walk has not, is the snapshot's working memory ([`Spool::kept`]).

mod big;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use keyspace::shadow::Layer;
use keyspace::{Db, DbIndex, HandOver, RdbFeatures};
use parking_lot::Mutex;
use structures::entry::{Entry, Payload};
use value::Value;

pub use self::big::BigRecords;
use crate::missing::Missing;
use crate::records::{Accesses, Records};

/// A sink gives its chunk away when it has grown to this.
const CHUNK: usize = 64 * 1024;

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
        let key = &*entry.key();
        if matches!(entry.payload(), Payload::Value(value) if self.spool.refuses(value)) {
            return self.spool.note(db, key, false);
        }
        self.select(db);
        let meta = self.spool.accesses.meta(entry.expire(), access);
        let written = self.spool.form.record(&mut self.chunk, key, &meta, entry.payload());
        self.spool.note(db, key, written.is_ok());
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
                self.spool.form.shadow(&mut self.chunk, &entry.key(), entry.payload());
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
