//! `master_repl_data_offset`: where a restarted primary's log ends, if expiries and messages are not counted.
//!
//! A primary that has lost writes in a restart stops waiting for a missing replica after a while. Its expired keys and its
//! Sentinels' hellos then take its offset past that replica's, although no client has written. This offset stands still
//! until one does, and snapshots and the AOF carry it through further restarts.
//!
//! A write is counted before it is journaled. So an offset that [`DataOffset::get`] returns holds for all bytes read before the call.

use std::sync::Arc;

use journal::{History, ReplId, ReplOffset};
use parking_lot::Mutex;
use stats::{Counters, Stats};

/// `None` once the data have changed. Clones share it.
#[derive(Clone, Default)]
pub struct DataOffset(Arc<Mutex<Option<Loaded>>>);

struct Loaded {
    /// A sync or a promotion changes it. `None` if the files had no replication ID.
    id: Option<ReplId>,
    offset: ReplOffset,
    counters: Arc<[Counters]>,
    /// The part of their changes that loading and expiry account for.
    changes: u64,
}

impl DataOffset {
    /// A primary has loaded data that end at `offset`.
    pub fn loaded(&self, history: &History, offset: ReplOffset, stats: &Stats) {
        let (counters, changes) = (stats.counters.clone(), stats.changes());
        *self.0.lock() = Some(Loaded { id: history.second().map(|_| history.id), offset, counters, changes });
    }

    /// The loaded offset, unless the data have changed since. `id` is the current replication ID.
    pub fn get(&self, id: ReplId) -> Option<ReplOffset> {
        self.unchanged().filter(|(loaded, _)| *loaded == Some(id)).map(|(_, offset)| offset)
    }

    /// Whether the data have changed since a primary loaded them, other than by expiry.
    pub fn has_changed(&self) -> bool {
        self.unchanged().is_none()
    }

    fn unchanged(&self) -> Option<(Option<ReplId>, ReplOffset)> {
        let mut loaded = self.0.lock();
        loaded.take_if(|it| it.changes != it.counters.iter().map(|one| one.changes.get()).sum::<u64>());
        loaded.as_ref().map(|it| (it.id, it.offset))
    }

    /// Commits an expiry, whose changes go to `counters`.
    pub(crate) fn exclude(&self, counters: &Counters, commit: impl FnOnce()) {
        let (mut loaded, before) = (self.0.lock(), counters.changes.get());
        commit();
        if let Some(loaded) = loaded.as_mut() {
            loaded.changes += counters.changes.get() - before;
        }
    }
}
