//! The journal from one position on: what follows a snapshot, or what a partial resynchronization sends.

use std::sync::Arc;

use journal::{Chunk, DbIndex, Hold, Journal, Reached, ReadError, ReplId, ReplOffset};

use super::{ExportError, Sink, Step};

/// Bytes that are read at a time.
const PIECE: usize = 256 * 1024;

/// A place in the replication stream from which an export can resume.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    /// The replication id.
    pub id: ReplId,
    /// The offset.
    pub offset: ReplOffset,
    /// The database that the stream has selected there, if known. Only a slot export needs it to resume.
    pub db: Option<DbIndex>,
}

impl Position {
    /// The end of the journal. The caller holds the global lock.
    pub(crate) fn end_of(journal: &Journal) -> Self {
        Position { id: journal.history().id, offset: journal.end(), db: journal.stream_db() }
    }
}

/// Reads the journal, and keeps what it has not read yet: in memory, or if it is spillable also on disk.
pub struct Tail {
    journal: Arc<Journal>,
    hold: Hold,
    at: ReplOffset,
    /// Where the hold is.
    held: ReplOffset,
    /// The hold does not pass this offset.
    keep: ReplOffset,
    /// The hold is still before the last chunk.
    holds_last_chunk: bool,
}

impl Tail {
    /// Starts at `from`, if the journal has everything after it in memory.
    pub fn resume(journal: &Arc<Journal>, from: Position) -> Result<Self, ExportError> {
        Self::with_hold(journal, from, journal.hold(from.offset))
    }

    /// Starts at `from`, if the journal has everything after it in memory or on disk. What this tail has not read may be spilled to
    /// disk, so it is read with [`Tail::read_or_wake`]. Its owner limits how far it falls behind.
    pub fn spillable(journal: &Arc<Journal>, from: Position) -> Result<Self, ExportError> {
        Self::with_hold(journal, from, journal.hold_spillable(from.offset))
    }

    fn with_hold(journal: &Arc<Journal>, from: Position, hold: Option<Hold>) -> Result<Self, ExportError> {
        let hold = hold.filter(|_| journal.can_continue(&from.id, from.offset)).ok_or(ExportError::PositionLost)?;
        let (at, keep) = (from.offset, ReplOffset(u64::MAX));
        Ok(Tail { journal: journal.clone(), hold, at, held: at, keep, holds_last_chunk: false })
    }

    /// Also keeps what it has read from this offset on.
    pub fn keep_from(&mut self, offset: ReplOffset) {
        self.keep = offset;
    }

    /// The first offset that it keeps; `None` if the journal has restarted or lost those bytes.
    pub fn kept_from(&self) -> Option<ReplOffset> {
        let offset = self.at.min(self.keep).max(self.held);
        self.hold.advance(offset).then_some(offset)
    }

    /// The offset of the next byte.
    pub fn offset(&self) -> ReplOffset {
        self.at
    }

    /// The next bytes before `until`, or `None` if there are none. They share the journal's memory, and count as part of it until
    /// the next call.
    pub fn read(&mut self, until: ReplOffset) -> Result<Option<Chunk>, ExportError> {
        self.read_by(until, |tail, len| tail.journal.read(tail.at, len))
    }

    /// Like [`Tail::read`], but also `None` while the bytes are being read from disk. `waiter` is called when they are ready.
    pub fn read_or_wake(&mut self, until: ReplOffset, waiter: &Arc<dyn Reached>) -> Result<Option<Chunk>, ExportError> {
        self.read_by(until, |tail, len| match tail.hold.read(tail.at, len, waiter) {
            Err(ReadError::OnDisk) => Ok(Chunk::default()),
            result => result,
        })
    }

    fn read_by(
        &mut self,
        until: ReplOffset,
        read: impl FnOnce(&Self, usize) -> Result<Chunk, ReadError>,
    ) -> Result<Option<Chunk>, ExportError> {
        let len = until.0.saturating_sub(self.at.0).min(PIECE as u64) as usize;
        let chunk = (len > 0).then(|| read(self, len)).transpose();
        let chunk = chunk.map_err(|_| ExportError::PositionLost)?.filter(|chunk| chunk.end > self.at);
        // After the read, because a journal that has restarted may have other bytes at the same offset.
        let must_check = chunk.is_some() || self.holds_last_chunk || until < self.at;
        if must_check {
            self.held = self.kept_from().ok_or(ExportError::PositionLost)?;
        }
        self.holds_last_chunk = chunk.is_some();
        self.at = chunk.as_ref().map_or(self.at, |chunk| chunk.end);
        Ok(chunk)
    }

    pub(super) fn end(&self) -> ReplOffset {
        self.journal.end()
    }

    pub(super) fn unread(&self) -> u64 {
        self.end().0.saturating_sub(self.at.0)
    }

    pub(super) fn position(&self, db: Option<DbIndex>) -> Position {
        Position { id: self.journal.history().id, offset: self.at, db }
    }

    /// Gives the sink the next piece.
    pub(super) fn send(&mut self, sink: &mut dyn Sink) -> Result<Step, ExportError> {
        let end = self.end();
        if let Some(chunk) = self.read(end)? {
            chunk.pieces.iter().try_for_each(|piece| sink.write(piece))?;
        }
        Ok(if self.at < end { Step::Working(0) } else { Step::CaughtUp(self.position(None)) })
    }
}
