//! Keeps the memory of a slow snapshot within `snapshot-memory-limit`.
//!
//! A write to a key that the snapshot has not reached queues the key's old value in the [`Spool`]. The queue grows while the
//! snapshot waits for a slow replica, or writes one large collection. Beyond the limit, the export moves the queue to an
//! unnamed file in the working directory, and reads that file back after the scan. Each chunk selects its database, so
//! the order of chunks does not matter.
//!
//! If the file cannot be written, the chunks stay in memory: a diskless full sync still needs no disk.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use platform::Platform;
use platform::disk::{Result as DiskResult, ScratchFile};

use crate::spool::{Drained, Spool};

/// The records of one snapshot that were taken out of its queue.
pub(super) struct Spill {
    platform: Platform,
    spool: Arc<Spool>,
    limit: u64,
    file: Option<Box<dyn ScratchFile>>,
    /// Where the complete chunks are in the file.
    chunks: VecDeque<Range<u64>>,
    /// The chunks that could not be written. No further ones are tried.
    unwritten: Option<Drained>,
}

impl Spill {
    pub(super) fn new(platform: Platform, spool: Arc<Spool>, limit: u64) -> Self {
        Spill { platform, spool, limit, file: None, chunks: VecDeque::new(), unwritten: None }
    }

    /// Moves the queued chunks to the file if they exceed the limit.
    pub(super) fn relieve(&mut self) {
        if self.spool.waiting() as u64 <= self.limit || self.unwritten.is_some() {
            return;
        }
        let chunks = self.spool.drain();
        if !chunks.is_empty()
            && let Err(e) = self.append(&chunks)
        {
            self.platform.warning(log_text::snapshot::cannot_spill(&e.text));
            self.unwritten = Some(chunks);
        }
    }

    /// Appends all chunks or none.
    fn append(&mut self, chunks: &[Vec<u8>]) -> DiskResult<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => {
                let file = self.platform.disk.scratch()?;
                self.platform.notice(log_text::snapshot::SPILLING);
                self.file.insert(file)
            }
        };
        let mut end = self.chunks.back().map_or(0, |last| last.end);
        let written = chunks.iter().map(|chunk| {
            let start = end;
            end += chunk.len() as u64;
            file.write_at(start, chunk).map(|()| start..end)
        });
        self.chunks.extend(written.collect::<DiskResult<Vec<_>>>()?);
        Ok(())
    }

    /// Returns one of the chunks that were taken out of the queue.
    pub(super) fn take(&mut self) -> DiskResult<Option<Vec<u8>>> {
        let Some((file, place)) = self.file.as_ref().zip(self.chunks.pop_front()) else {
            return Ok(self.unwritten.as_mut().and_then(Drained::pop));
        };
        let mut chunk = vec![0; (place.end - place.start) as usize];
        file.read_exact_at(place.start, &mut chunk)?;
        Ok(Some(chunk))
    }
}
