//! Keeps the memory of a slow snapshot within `snapshot-memory-limit`.
//!
//! A write to a key that the snapshot has not reached queues the key's old value in the [`Spool`]. The queue grows while the
//! snapshot waits for a slow replica, or writes one large collection. Beyond the limit, the export moves the queue to an
//! unnamed file in the working directory, and reads that file back after the scan. Each chunk selects its database, so
//! the order of chunks does not matter.
//!
//! If the file cannot be written, the chunks stay in memory: a diskless full sync still needs no disk.
//!
//! A slot export runs on an event loop. There another thread uses the file, and the export is blocked meanwhile.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use platform::disk::{Result as DiskResult, ScratchFile};
use platform::{Platform, event_loop};

use crate::spool::{Drained, Spool};

/// Bytes that are read back at a time for an event loop.
const READ_AHEAD: usize = 1 << 20;

/// The records of one snapshot that were taken out of its queue.
pub(super) struct Spill {
    platform: Platform,
    spool: Arc<Spool>,
    limit: u64,
    /// `None` while another thread has it.
    store: Arc<Mutex<Option<Store>>>,
}

#[derive(Default)]
struct Store {
    /// Chunks that have been read back for an event loop.
    read_ahead: VecDeque<DiskResult<Vec<u8>>>,
    file: Option<Box<dyn ScratchFile>>,
    /// Where the complete chunks are in the file.
    chunks: VecDeque<Range<u64>>,
    /// The chunks that could not be written. No further ones are tried.
    unwritten: Option<Drained>,
}

impl Spill {
    pub(super) fn new(platform: Platform, spool: Arc<Spool>, limit: u64) -> Self {
        Spill { platform, spool, limit, store: Arc::new(Mutex::new(Some(Store::default()))) }
    }

    /// Moves the queued chunks to the file if they exceed the limit.
    pub(super) fn relieve(&mut self) {
        if self.spool.waiting() as u64 <= self.limit
            || self.store.lock().as_ref().is_none_or(|store| store.unwritten.is_some())
        {
            return;
        }
        let (chunks, platform) = (self.spool.drain(), self.platform.clone());
        if !chunks.is_empty() {
            self.use_file(move |store| {
                if let Err(e) = store.append(&platform, &chunks) {
                    platform.warning(log_text::snapshot::cannot_spill(&e.text));
                    store.unwritten = Some(chunks);
                }
            });
        }
    }

    /// Whether [`Spill::take`] may be called on this thread now.
    pub(super) fn is_ready(&mut self) -> bool {
        let needs_read = |store: &Store| store.read_ahead.is_empty() && !store.chunks.is_empty();
        if event_loop::is_current() && self.store.lock().as_ref().is_some_and(needs_read) {
            self.use_file(|store| {
                let mut bytes = 0;
                while bytes < READ_AHEAD
                    && let Some(chunk) = store.read()
                {
                    bytes += chunk.as_ref().map_or(READ_AHEAD, Vec::len);
                    store.read_ahead.push_back(chunk);
                }
            });
        }
        self.store.lock().as_ref().is_some_and(|store| !event_loop::is_current() || !needs_read(store))
    }

    /// Returns one of the chunks that were taken out of the queue.
    pub(super) fn take(&mut self) -> DiskResult<Option<Vec<u8>>> {
        let mut store = self.store.lock();
        let store = store.as_mut().expect("the spill is ready");
        let chunk = store.read_ahead.pop_front().or_else(|| store.read()).transpose()?;
        Ok(chunk.or_else(|| store.unwritten.as_mut().and_then(Drained::pop)))
    }

    fn use_file(&self, work: impl FnOnce(&mut Store) + Send + 'static) {
        let (slot, mut store) = (self.store.clone(), self.store.lock().take());
        let job = move || {
            if let Some(store) = &mut store {
                work(store);
            }
            *slot.lock() = store;
        };
        if event_loop::is_current() { self.platform.host.for_backlog(Box::new(job)) } else { job() }
    }
}

impl Store {
    /// Appends all chunks or none.
    fn append(&mut self, platform: &Platform, chunks: &[Vec<u8>]) -> DiskResult<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => {
                let file = platform.disk.scratch()?;
                platform.notice(log_text::snapshot::SPILLING);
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

    fn read(&mut self) -> Option<DiskResult<Vec<u8>>> {
        let (file, place) = self.file.as_ref().zip(self.chunks.pop_front())?;
        let mut chunk = vec![0; (place.end - place.start) as usize];
        Some(file.read_exact_at(place.start, &mut chunk).map(|()| chunk))
    }
}
