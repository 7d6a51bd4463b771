//! The log as operations, replicas, the AOF writer and snapshots see it.
//!
//! ```text
//!   append ─► lock · MULTI SELECT … EXEC into the open block · unlock ─► appended level rises ─► sleepers on it are called
//!   read   ─► lock · references to blocks · unlock
//!   trim   ─► whole blocks that are older than the backlog and than every hold; freed after unlocking
//! ```
//!
//! Invariants:
//!
//! 1. The end of the log is the number of bytes of the stream so far; it never moves but by the bytes appended, except by
//!    [`Journal::restart`].
//! 2. What a [`Hold`] is set to, and everything after it, is in memory, or for a spillable hold on disk (`holds.rs`).
//! 3. At least the last `backlog size` bytes are in memory, and rarely more than a block beyond that if nothing is held
//!    (Valkey trims by the same rule, so `repl_backlog_histlen` moves alike).
//! 4. While the journal sleeps nothing is kept and offsets stand still, though data changes. So a wake gives it a new
//!    name: nobody can continue from a position inside such a gap. (Valkey: a new replication id when the backlog is made.)
//! 5. For the recovery log alone it is awake *without a backlog*: it keeps only what is held, and to replication it is asleep.
//!
//! A reader is only a position. It costs the log nothing; memory that has passed it is gone, and it is told so. Who must
//! not be passed (the AOF writer, a snapshot under way, replicas within their limit) holds.

use crate::history::{History, ReplId};
use crate::holds::{Holds, SpillWork};
use crate::level::Level;
use crate::lock::SpinMutex;
use crate::marks::{Mark, Marks};
use crate::operation::{Log, Operation, Out};
use crate::renames::Renames;
use crate::tail::{Boundary, Chunk, ReadError, Tail};
use crate::watermark::{Reached, Watermark};
use bytes::Bytes;
use newtypes::{DbIndex, ReplOffset};
use resp::args::SHARE_MIN;
use std::ops::{Range, RangeInclusive};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, MutexGuard, OnceLock};

/// The one log.
pub struct Journal {
    state: SpinMutex<State>,
    awake: AtomicBool,
    has_backlog: AtomicBool,
    epoch: AtomicU64,
    renames: Renames,
    /// Gives the Unix time in milliseconds, if time marks are kept.
    clock: OnceLock<Box<dyn Fn() -> i64 + Send + Sync>>,
    /// Is called when a reader needs bytes from disk.
    spiller: OnceLock<Arc<dyn Reached>>,
    /// Bytes of blocks that were trimmed and are not free yet. Other threads must not take them for data, and evict keys.
    leaving: Padded<AtomicU64>,
    /// Offsets that are in the log. Also the end of the log, and what a reader that has read everything waits for.
    pub appended: Watermark,
    /// Offsets that have been written to the AOF or the recovery log, or that no longer wait for the latter.
    pub written: Watermark,
    /// Offsets that are on disk; moved by the AOF's writer.
    pub fsynced: Watermark,
    /// Offsets that every in-sync replica has, under `durability replicated`. It can go down.
    pub committed: Watermark,
}

/// The start of the tail is on the lock's cache line. The fields that rarely change come last, away from what readers change.
#[repr(C)]
struct State {
    tail: Tail,
    holds: Holds,
    /// No Pub/Sub message lies after this offset.
    messages_end: ReplOffset,
    history: History,
    awake: bool,
    /// The next record that names a database is preceded by a SELECT, whatever the stream's database is.
    select: bool,
    backlog_size: u64,
    /// Where the backlog has begun, if there is one.
    backlog_start: Option<ReplOffset>,
    /// The hold of [`Journal::hold_locally`].
    local_hold: Option<u64>,
    marks: Marks,
}

/// A value that changes often, kept off the cache line of the fields that every command reads.
#[repr(align(128))]
struct Padded<T>(T);

/// What INFO tells of the backlog.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Backlog {
    /// The first position in memory or on disk; `repl_backlog_first_byte_offset` is its [`ReplOffset::next_byte`].
    pub start: ReplOffset,
    /// The end of the log.
    pub end: ReplOffset,
    /// The size that was asked for.
    pub size: u64,
    /// Bytes of memory in use for it.
    pub memory: u64,
}

impl Backlog {
    /// Bytes that can be read.
    pub fn histlen(&self) -> u64 {
        self.end.0 - self.start.0
    }
}

impl Journal {
    /// A sleeping journal at position `at` of `history`, which will keep `backlog_size` bytes.
    pub fn new(history: History, at: ReplOffset, backlog_size: u64) -> Self {
        let state = State {
            tail: Tail::new(at, None, block_size(backlog_size)),
            history,
            awake: false,
            select: true,
            backlog_size,
            backlog_start: None,
            local_hold: None,
            holds: Holds::default(),
            marks: Marks::default(),
            messages_end: at,
        };
        Journal {
            state: SpinMutex::new(state),
            awake: AtomicBool::new(false),
            has_backlog: AtomicBool::new(false),
            epoch: AtomicU64::new(0),
            renames: Renames::default(),
            clock: OnceLock::new(),
            spiller: OnceLock::new(),
            leaving: Padded(AtomicU64::new(0)),
            appended: Watermark::new(at),
            written: Watermark::new(at),
            fsynced: Watermark::new(at),
            committed: Watermark::new(ReplOffset(0)),
        }
    }

    /// The same journal, writing these commands under their new names.
    pub fn with_renames(self, renames: Renames) -> Self {
        Journal { renames, ..self }
    }

    /// Whether anything is kept; if not, an operation need not even be encoded. Changes only inside a global operation.
    pub fn is_awake(&self) -> bool {
        self.awake.load(Ordering::Acquire)
    }

    /// Whether its ID and offsets name the data for replication. Changes only inside a global operation.
    pub fn has_backlog(&self) -> bool {
        self.has_backlog.load(Ordering::Acquire)
    }

    /// The end of the log.
    pub fn end(&self) -> ReplOffset {
        self.appended.get()
    }

    /// The watermark of a durability level.
    #[inline]
    pub fn watermark(&self, level: Level) -> &Watermark {
        match level {
            Level::Written => &self.written,
            Level::Fsynced => &self.fsynced,
            Level::Committed => &self.committed,
        }
    }

    /// Counts the calls of [`Journal::abandon_waits`]. An offset from an earlier epoch may never become durable.
    #[inline]
    pub fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::SeqCst)
    }

    /// Starts a new epoch and wakes the waiters of all levels. Connections with held replies are closed, because their writes
    /// may be lost. Call it before the levels move or stop applying.
    pub fn abandon_waits(&self) {
        self.epoch.fetch_add(1, Ordering::SeqCst);
        Level::ALL.into_iter().for_each(|level| self.watermark(level).wake_all());
    }

    /// Appends one operation and returns where it begins and ends. While the journal sleeps, nothing happens.
    pub fn append(&self, operation: &Operation) -> (ReplOffset, ReplOffset) {
        let renamed = self.renames.apply(operation);
        let operation = renamed.as_ref().unwrap_or(operation);
        let plain = operation.plain();
        let has_messages = plain.is_none() && operation.has_stream_only();
        self.write(|state| {
            if !state.select && plain.is_some_and(|plain| state.tail.try_append(&plain)) {
                return;
            }
            let before = state.tail.db();
            let mut db = if state.select { None } else { before };
            operation.write(&mut db, &mut InDb { tail: &mut state.tail, before });
            if state.select && db.is_some() {
                state.select = false;
            }
            if has_messages {
                state.messages_end = state.tail.end();
            }
        })
    }

    /// Appends the primary's bytes as they came. `ends` tells where each operation in them ends, ascending up to the length of
    /// `bytes`, and in which database the stream is there.
    pub fn append_verbatim(&self, bytes: &Bytes, ends: &[(usize, Option<DbIndex>)]) -> (ReplOffset, ReplOffset) {
        self.append_parsed(bytes, ends, true)
    }

    /// The same for a caller that knows whether the bytes `may_have_messages`, so that the AOF writer need not look for any.
    pub fn append_parsed(
        &self,
        bytes: &Bytes,
        ends: &[(usize, Option<DbIndex>)],
        may_have_messages: bool,
    ) -> (ReplOffset, ReplOffset) {
        debug_assert_eq!(ends.last().map_or(0, |&(end, _)| end), bytes.len(), "whole units only");
        self.write(|state| {
            let mut start = 0;
            for &(end, db) in ends {
                if end - start >= SHARE_MIN {
                    state.tail.link(&bytes.slice(start..end));
                } else {
                    state.tail.copy(&bytes[start..end]);
                }
                state.tail.boundary(db);
                start = end;
            }
            if may_have_messages {
                state.messages_end = state.tail.end();
            }
        })
    }

    fn write(&self, append: impl FnOnce(&mut State)) -> (ReplOffset, ReplOffset) {
        let now = self.clock.get().map(|clock| clock());
        let mut state = self.state.lock();
        let start = state.tail.end();
        if !state.awake {
            return (start, start);
        }
        append(&mut state);
        let end = state.tail.end();
        if let Some(now) = now.filter(|_| end > start) {
            state.marks.note(now, start.0);
        }
        if state.tail.is_trim_due() {
            self.trim(state)
        } else {
            drop(state)
        }
        self.appended.advance_from(start, end);
        (start, end)
    }

    /// Unlocks, and frees the blocks that are no longer needed. Every change that releases a hold or resizes the backlog ends here.
    #[inline]
    fn trim(&self, mut state: MutexGuard<'_, State>) {
        let (limit, keep) = (state.holds.floor(), state.backlog_start.map_or(0, |_| state.backlog_size));
        if state.tail.check_trim(limit, keep) {
            let trimmed = state.tail.trim(limit, keep);
            self.leaving.0.fetch_add(trimmed.memory(), Ordering::Relaxed);
            drop(state);
            trimmed.free(|bytes| self.leaving.0.fetch_sub(bytes, Ordering::Release));
        }
    }

    /// Up to `max` bytes from `from` on; none at the end of the log.
    pub fn read(&self, from: ReplOffset, max: usize) -> Result<Chunk, ReadError> {
        let mut state = self.state.lock();
        if !state.awake {
            return Err(ReadError::Behind { start: state.tail.end() });
        }
        state.tail.read(from, max)
    }

    /// Whether a Pub/Sub message may lie after `offset`.
    pub fn may_have_messages(&self, offset: ReplOffset) -> bool {
        self.state.lock().messages_end > offset
    }

    /// Keeps everything from `offset` on in memory, until the hold is moved or dropped; `None` if it is not there.
    pub fn hold(self: &Arc<Self>, offset: ReplOffset) -> Option<Hold> {
        self.add_hold(offset, false)
    }

    /// Keeps everything from `offset` on in memory or on disk, to be read with [`Hold::read`]; `None` if it is in neither.
    pub fn hold_spillable(self: &Arc<Self>, offset: ReplOffset) -> Option<Hold> {
        self.add_hold(offset, true)
    }

    /// Keeps everything from the end on. A sleeping journal wakes for that, but gets no backlog. Inside a global operation.
    pub fn hold_locally(self: &Arc<Self>) -> Hold {
        let mut state = self.state.lock();
        let at = state.tail.end();
        if !state.awake {
            drop(state.begin(at, None));
            self.awake.store(true, Ordering::Release);
        }
        let memory = state.tail.start();
        let id = state.holds.add(at, false, memory);
        state.local_hold = Some(id);
        Hold { journal: self.clone(), id }
    }

    fn add_hold(self: &Arc<Self>, offset: ReplOffset, is_spillable: bool) -> Option<Hold> {
        let mut state = self.state.lock();
        let memory = state.tail.start();
        let first = if is_spillable { state.holds.first(memory) } else { memory };
        let is_there = state.awake && (first..=state.tail.end()).contains(&offset);
        is_there.then(|| Hold { journal: self.clone(), id: state.holds.add(offset, is_spillable, memory) })
    }

    /// Notes the time of appends from now on. The caller keeps the marks bounded with [`Journal::forget_marks`].
    pub fn keep_marks(&self, clock: Box<dyn Fn() -> i64 + Send + Sync>) {
        let _ = self.clock.set(clock);
    }

    /// The time marks of these offsets, from the one that covers the first.
    pub fn marks(&self, offsets: RangeInclusive<ReplOffset>) -> Vec<Mark> {
        self.state.lock().marks.of(offsets.start().0..=offsets.end().0)
    }

    /// Drops the time marks that only earlier offsets need.
    pub fn forget_marks(&self, before: ReplOffset) {
        self.state.lock().marks.forget(before.0);
    }

    /// The end of the log, and its time: `now` unless the clock has gone back. No later append is marked with an earlier time.
    pub fn seal_time(&self, now: i64) -> (ReplOffset, i64) {
        let mut state = self.state.lock();
        (state.tail.end(), state.marks.seal(now))
    }

    /// Names the spiller, which is called when a reader needs bytes from disk.
    pub fn set_spiller(&self, spiller: Arc<dyn Reached>) {
        let _ = self.spiller.set(spiller);
    }

    /// What the spiller has to do, writing at most `max` bytes. Writing starts when a spillable hold is `slack` bytes before the
    /// backlog.
    pub fn spill_work(&self, slack: u64, max: u64) -> SpillWork {
        let mut state = self.state.lock();
        let (work, unwritten) = state.holds.work(state.tail.end().0, state.backlog_size, slack);
        let len = unwritten.end.saturating_sub(unwritten.start).min(max) as usize;
        let write = (len > 0).then(|| state.tail.read(ReplOffset(unwritten.start), len).ok()).flatten();
        SpillWork { write, ..work }
    }

    /// The spiller has written these offsets, the start of [`SpillWork::write`]. Their memory is freed.
    pub fn spill_written(&self, generation: u64, offsets: Range<u64>) {
        let mut state = self.state.lock();
        let memory = state.tail.start();
        state.holds.written(generation, offsets, memory);
        self.trim(state);
    }

    /// The spiller has done one of [`SpillWork::reads`].
    pub fn spill_read(&self, reader: u64, from: u64, bytes: Bytes) {
        let waiter = self.state.lock().holds.deliver(reader, from, bytes);
        waiter.inspect(|waiter| waiter.reached(0));
    }

    /// The spiller cannot read what it has written. The holds that are before the start of memory become void.
    pub fn spill_lost(&self) {
        let mut state = self.state.lock();
        let memory = state.tail.start();
        let waiters = state.holds.lose_disk(memory);
        self.trim(state);
        waiters.iter().for_each(|waiter| waiter.reached(0));
    }

    /// The offsets that are on disk.
    pub fn spilled(&self) -> Range<u64> {
        self.state.lock().holds.on_disk()
    }

    /// Begins a backlog under a new name, unless there is one. Inside a global operation.
    pub fn wake(&self, id: ReplId) {
        let mut state = self.state.lock();
        if state.backlog_start.is_none() {
            let at = state.tail.end();
            if !state.awake {
                drop(state.begin(at, None));
            }
            (state.history, state.backlog_start, state.select) = (History::new(id), Some(at), true);
            self.awake.store(true, Ordering::Release);
            self.has_backlog.store(true, Ordering::Release);
        }
    }

    /// Frees the backlog, and stops keeping anything unless there is a local hold. Returns `false`, and has no effect, while
    /// there is another hold. Inside a global operation.
    pub fn sleep(&self) -> bool {
        let mut state = self.state.lock();
        if state.holds.len() > usize::from(state.local_hold.is_some()) {
            return false;
        }
        state.backlog_start = None;
        self.has_backlog.store(false, Ordering::Release);
        if state.local_hold.is_some() {
            self.trim(state);
            return true;
        }
        let at = state.tail.end();
        let fresh = Tail::new(at, None, block_size(state.backlog_size));
        let old = std::mem::replace(&mut state.tail, fresh);
        state.awake = false;
        self.awake.store(false, Ordering::Release);
        drop(state);
        drop(old);
        true
    }

    /// Begins anew and awake at `at` of `history`: after a full sync (with the database that the primary's stream is in
    /// there) or a recovery. Holds are void, and whoever waits for a level is called. Inside a global operation.
    pub fn restart(&self, history: History, at: ReplOffset, db: Option<DbIndex>) {
        let old = {
            let mut state = self.state.lock();
            state.history = history;
            state.holds.clear();
            (state.backlog_start, state.local_hold) = (Some(at), None);
            self.awake.store(true, Ordering::Release);
            self.has_backlog.store(true, Ordering::Release);
            state.begin(at, db)
        };
        drop(old);
        self.abandon_waits();
        self.appended.reset(at);
        self.written.reset(at);
        self.fsynced.reset(at);
    }

    /// The names of the log.
    pub fn history(&self) -> History {
        self.state.lock().history
    }

    /// Gives the log other names, its bytes being the same: a primary that told its replica of a new id, a recovered past.
    pub fn set_history(&self, history: History) {
        self.state.lock().history = history;
    }

    /// Goes on under a new id; the old one becomes the second, good up to the present end. The next record selects its
    /// database again. At promotion.
    pub fn change_id(&self, id: ReplId) {
        let mut state = self.state.lock();
        let at = state.tail.end();
        state.history.shift(id, at);
        state.select = true;
    }

    /// Whether a reader that has history `id` up to `from` can be sent the rest, from memory or from disk.
    pub fn can_continue(&self, id: &ReplId, from: ReplOffset) -> bool {
        let state = self.state.lock();
        state.history.covers(id, from) && state.first().is_some_and(|first| (first..=state.tail.end()).contains(&from))
    }

    /// The backlog, if there is one.
    pub fn backlog(&self) -> Option<Backlog> {
        let state = self.state.lock();
        let memory = state.tail.memory() + self.leaving.0.load(Ordering::Acquire);
        Some(Backlog { start: state.first()?, end: state.tail.end(), size: state.backlog_size, memory })
    }

    /// Changes how many bytes are kept at least.
    pub fn set_backlog_size(&self, size: u64) {
        let mut state = self.state.lock();
        state.backlog_size = size;
        state.tail.set_block_size(block_size(size));
        self.trim(state);
    }

    /// The next record that names a database is preceded by a SELECT: a new replica, or a new increment, begins in db 0.
    pub fn reset_db(&self) {
        self.state.lock().select = true;
    }

    /// The database in which the stream is at its end, if any was selected.
    pub fn stream_db(&self) -> Option<DbIndex> {
        self.state.lock().tail.db()
    }

    /// The last place between two operations at or before `offset` that memory knows; where an AOF increment may end.
    pub fn boundary_at_or_before(&self, offset: ReplOffset) -> Option<Boundary> {
        self.state.lock().tail.boundary_at_or_before(offset)
    }
}

/// Blocks: large enough to be few, small enough that the backlog is trimmed in fine steps.
fn block_size(backlog_size: u64) -> usize {
    (backlog_size / 16).clamp(16 * 1024, 256 * 1024) as usize
}

impl State {
    /// The first offset of the backlog, in memory or on disk.
    fn first(&self) -> Option<ReplOffset> {
        self.backlog_start.map(|start| self.holds.first(self.tail.start()).max(start))
    }

    /// Starts over at `at`; returns what was kept, to be freed.
    fn begin(&mut self, at: ReplOffset, db: Option<DbIndex>) -> Tail {
        self.awake = true;
        self.select = true;
        self.marks = Marks::default();
        self.messages_end = at;
        std::mem::replace(&mut self.tail, Tail::new(at, db, block_size(self.backlog_size)))
    }
}

/// An operation that named no database leaves the stream in the one before.
struct InDb<'a> {
    tail: &'a mut Tail,
    before: Option<DbIndex>,
}

impl Out for InDb<'_> {
    fn copy(&mut self, bytes: &[u8]) {
        self.tail.copy(bytes);
    }

    fn link(&mut self, bytes: &Bytes) {
        self.tail.link(bytes);
    }
}

impl Log for InDb<'_> {
    fn boundary(&mut self, db: Option<DbIndex>) {
        self.tail.boundary(db.or(self.before));
    }
}

/// Keeps a part of the log for as long as it lives.
pub struct Hold {
    journal: Arc<Journal>,
    id: u64,
}

impl Hold {
    /// Lets go of what is before `offset`; a hold moves only forwards. False if it is void: the journal has restarted, or
    /// its part on disk is lost.
    pub fn advance(&self, offset: ReplOffset) -> bool {
        let mut state = self.journal.state.lock();
        let memory = state.tail.start();
        let is_valid = state.holds.advance(self.id, offset, memory);
        self.journal.trim(state);
        is_valid
    }

    /// Like [`Journal::read`], but a spillable hold also reads what is on disk. That never blocks: after [`ReadError::OnDisk`],
    /// `waiter` is called when the same read will succeed.
    pub fn read(&self, from: ReplOffset, max: usize, waiter: &Arc<dyn Reached>) -> Result<Chunk, ReadError> {
        let mut state = self.journal.state.lock();
        let start = state.tail.start();
        if from >= start {
            state.holds.stop_fetching(self.id);
            return state.tail.read(from, max);
        }
        let result = state.holds.fetched(self.id, from.0, max, waiter).unwrap_or(Err(ReadError::Behind { start }));
        drop(state);
        self.journal.spiller.get().inspect(|spiller| spiller.reached(0));
        result
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        let mut state = self.journal.state.lock();
        let memory = state.tail.start();
        state.holds.remove(self.id, memory);
        state.local_hold.take_if(|id| *id == self.id);
        self.journal.trim(state);
    }
}

/// A position that goes through the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reader {
    /// The next byte to read.
    pub at: ReplOffset,
}

impl Reader {
    /// Up to `max` bytes, and steps behind them.
    pub fn next(&mut self, journal: &Journal, max: usize) -> Result<Chunk, ReadError> {
        let chunk = journal.read(self.at, max)?;
        self.at = chunk.end;
        Ok(chunk)
    }
}

#[cfg(test)]
mod tests;
