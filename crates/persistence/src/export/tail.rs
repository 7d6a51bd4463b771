//! The journal from one position on: what follows a snapshot, or what a partial resynchronization sends.

use std::sync::Arc;

use journal::{Chunk, DbIndex, Hold, Journal, ReplId, ReplOffset};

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

/// Reads the journal, and keeps in memory what it has not read yet.
pub struct Tail {
    journal: Arc<Journal>,
    hold: Hold,
    at: ReplOffset,
    /// The hold is still before the last chunk.
    holds_last_chunk: bool,
}

impl Tail {
    /// Starts at `from`, if the journal has everything after it.
    pub fn resume(journal: &Arc<Journal>, from: Position) -> Result<Self, ExportError> {
        let hold = journal.hold(from.offset).filter(|_| journal.can_continue(&from.id, from.offset));
        let hold = hold.ok_or(ExportError::PositionLost)?;
        Ok(Tail { journal: journal.clone(), hold, at: from.offset, holds_last_chunk: false })
    }

    /// The offset of the next byte.
    pub fn offset(&self) -> ReplOffset {
        self.at
    }

    /// The next bytes before `until`, or `None` if there are none. They share the journal's memory, and count as part of it until
    /// the next call.
    pub fn read(&mut self, until: ReplOffset) -> Result<Option<Chunk>, ExportError> {
        let len = until.0.saturating_sub(self.at.0).min(PIECE as u64) as usize;
        let chunk = (len > 0).then(|| self.journal.read(self.at, len)).transpose();
        let chunk = chunk.map_err(|_| ExportError::PositionLost)?.filter(|chunk| chunk.end > self.at);
        // After the read, because a journal that has restarted may have other bytes at the same offset.
        let must_check = chunk.is_some() || self.holds_last_chunk || until < self.at;
        if must_check && !self.hold.advance(self.at) {
            return Err(ExportError::PositionLost);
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
