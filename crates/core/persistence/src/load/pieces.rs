//! Reads, verifies and scans the commands of one file of the AOF, a piece at a time. It touches no data, so another thread can
//! prepare the next piece while the loader applies one.

use platform::disk::ReadFile;

use super::{Batches, LoadError, Scanned};
use crate::aof::verify::{Pause, Verifier};

/// How often the verifier may read for [`Pieces::ahead`]. It needs more to find the end of a very long flush.
const READS_AHEAD: usize = 4;

/// The number of bytes that were read, and the parts that they have completed.
pub(super) type Piece = (usize, Vec<Scanned>);

/// See the module's documentation.
pub(super) struct Pieces<'a> {
    pub(super) name: String,
    pub(super) file: Box<dyn ReadFile>,
    pub(super) buffer: Vec<u8>,
    /// The bytes in `buffer` that have been read but not scanned.
    pub(super) unscanned: Option<usize>,
    /// What is to be scanned of those, if they begin with the end of a snapshot.
    pub(super) after_snapshot: Option<Vec<u8>>,
    pub(super) log: Batches,
    /// Whether zeros at the end count as missing.
    pub(super) may_be_padded: bool,
    pub(super) verifier: Option<Verifier<'a>>,
    /// The file's number among the increments.
    pub(super) increment: Option<usize>,
    /// Otherwise it keeps the whole commands of a flush that is only cut short.
    pub(super) cuts_torn_flushes: bool,
    /// The bytes of the file that have been verified.
    pub(super) verified: u64,
    /// Where a torn flush begins, which ends the pieces.
    pub(super) torn_at: Option<u64>,
}

impl Pieces<'_> {
    /// The next piece, or `None` at the end. After an error of `pause`, another call continues.
    pub(super) fn next(&mut self, pause: Pause<'_, LoadError>) -> Result<Option<Piece>, LoadError> {
        if self.torn_at.is_some() {
            return Ok(None);
        }
        let fail = |error| LoadError::OpenAof { name: self.name.clone(), error: Some(error) };
        let mut len = self.unscanned.map_or_else(|| self.file.read(&mut self.buffer).map_err(fail), Ok)?;
        self.unscanned = Some(len);
        if let Some((verifier, number)) = self.verifier.as_mut().zip(self.increment) {
            verifier.advance(number, self.verified + len as u64, pause)?;
            if self.may_be_padded
                && let Some(at) = verifier.torn_before(self.verified + len as u64, pause)?
                && (self.cuts_torn_flushes || verifier.has_holes()?)
            {
                self.torn_at = Some(at);
            }
            len = self.torn_at.map_or(len, |at| at.saturating_sub(self.verified) as usize);
            self.verified += len as u64;
        }
        self.unscanned = None;
        let after_snapshot = self.after_snapshot.take();
        let bytes = match &after_snapshot {
            Some(bytes) => bytes,
            None if len == 0 => return Ok(None),
            None => &self.buffer[..len],
        };
        match self.may_be_padded {
            true => self.log.scanner.feed_padded(bytes),
            false => self.log.scanner.feed(bytes),
        }
        Ok(Some((len, self.log.scan())))
    }

    /// The result of [`Pieces::next`], unless that takes so long that the caller must pause meanwhile.
    pub(super) fn ahead(&mut self) -> Option<Result<Option<Piece>, LoadError>> {
        let mut reads = 1..READS_AHEAD;
        let next = self.next(&mut || reads.next().map(drop).ok_or(LoadError::Aborted));
        (!matches!(next, Err(LoadError::Aborted))).then_some(next)
    }
}
