//! The keys that `MIGRATE` is sending. A command that names one waits until the target has answered (`migrate`).

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use journal::watermark::WaitId;
use keyspace::DbIndex;
use parking_lot::Mutex;
use platform::sockets::{Order, Sent};

/// The keys on their way.
#[derive(Debug, Default)]
pub struct Frozen {
    count: AtomicUsize,
    keys: Mutex<Vec<(DbIndex, Box<[u8]>)>>,
}

impl Frozen {
    /// Whether there is none; one load.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.count.load(Ordering::Acquire) == 0
    }

    pub(crate) fn freeze(&self, db: DbIndex, names: &[Box<[u8]>]) {
        let mut keys = self.keys.lock();
        keys.extend(names.iter().map(|name| (db, name.clone())));
        self.count.store(keys.len(), Ordering::Release);
    }

    pub(crate) fn thaw(&self, db: DbIndex, names: &[Box<[u8]>]) {
        let mut keys = self.keys.lock();
        keys.retain(|(of, name)| *of != db || !names.contains(name));
        self.count.store(keys.len(), Ordering::Release);
    }

    pub(crate) fn has_any(&self, is_wanted: impl Fn(&[u8]) -> bool) -> bool {
        self.keys.lock().iter().any(|(_, key)| is_wanted(key))
    }

    pub(crate) fn holds(&self, db: DbIndex, name: &[u8]) -> bool {
        self.keys.lock().iter().any(|(of, key)| *of == db && **key == *name)
    }
}

/// A migration under way.
pub struct Migration {
    pub client: u64,
    pub db: DbIndex,
    pub names: Vec<Box<[u8]>>,
    pub(crate) copies: bool,
    /// They move within an active-active site, and leave no tombstones.
    pub(crate) stays_in_site: bool,
    pub sent: OnceLock<Sent>,
}

/// A migration that waits for its values to be committed under `durability replicated`, or for `nodes.conf`.
pub(crate) struct Unsent {
    pub(crate) migration: Arc<Migration>,
    pub(crate) order: Order,
    pub offset: u64,
    pub(crate) epoch: u64,
    /// The pass of the disk thread that saves the slot's migrating state. Without that state, a restarted source would leave
    /// `--cluster fix` to bring the target's outdated values back.
    pub(crate) file_pass: u64,
    pub wait: Option<WaitId>,
}
