//! The end of an increment that an earlier process has written, and that no fsync is known to cover.
//!
//! After a failed fsync, Linux marks the pages clean and goes on serving them from its cache. A start loads them although the
//! disk lacks them, and its own first fsync succeeds. So it writes them again before that fsync.

use std::ops::Range;

use ::aof::frame::RunningDigest;
use platform::disk::{AppendFile, ReadFile};

use super::AofError;

const PIECE: u64 = 1 << 20;

/// Bytes that were loaded, and that only the page cache may have.
pub(super) struct Inherited {
    pub(super) file: Box<dyn ReadFile>,
    pub(super) range: Range<u64>,
    /// Of these bytes, as they were first read.
    pub(super) digest: Option<u64>,
}

impl Inherited {
    /// Writes them to the same place. Fails with [`AofError::Lost`] if the cache has dropped some, and the disk had others.
    pub(super) fn write_again(&mut self, to: &mut dyn AppendFile) -> Result<(), AofError> {
        let (Range { start, end }, mut digest) = (self.range.clone(), RunningDigest::default());
        let mut buffer = vec![0; PIECE.min(end - start) as usize];
        for at in (start..end).step_by(PIECE as usize) {
            let piece = &mut buffer[..PIECE.min(end - at) as usize];
            if self.file.read_at(at, piece)? < piece.len() {
                return Err(AofError::Lost);
            }
            digest.update(piece);
            to.write_again(at, piece)?;
        }
        if *self.digest.get_or_insert(digest.value()) == digest.value() { Ok(()) } else { Err(AofError::Lost) }
    }
}
