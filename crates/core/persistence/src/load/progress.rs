//! The progress of the running load and the result of the last one, for `INFO`.

use parking_lot::Mutex;

/// Shared between the loading thread and readers.
#[derive(Debug, Default)]
pub struct Progress(Mutex<Figures>);

/// A copy of the figures.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// When the load started, in Unix seconds.
    pub since: i64,
    /// Bytes to load; 0 if unknown.
    pub total: u64,
    /// Bytes loaded.
    pub loaded: u64,
    /// The memory that the data took on the server that saved them.
    pub used_mem: u64,
    /// When the last snapshot was created, in Unix seconds.
    pub saved_at: i64,
    /// The offset of the last write in the files from which the journal continues.
    pub data_offset: Option<u64>,
    /// Keys loaded from the last snapshot.
    pub last_keys: u64,
    /// Keys of the last snapshot that had expired.
    pub last_expired: u64,
}

impl Progress {
    /// A load of `total` bytes starts.
    pub fn begin(&self, since: i64, total: u64) {
        self.update(|figures| *figures = Figures { since, total, loaded: 0, used_mem: 0, ..*figures });
    }

    /// This many more bytes were loaded.
    pub fn advance(&self, bytes: u64) {
        self.update(|figures| figures.loaded += bytes);
    }

    /// The current figures.
    pub fn figures(&self) -> Figures {
        *self.0.lock()
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Figures)) {
        change(&mut self.0.lock());
    }
}
