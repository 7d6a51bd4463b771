//! How data reach files and come back: snapshots, the append-only file, and what a start finds.

pub mod aof;
pub mod jobs;
pub mod loading;
pub mod moves;
pub mod origin;
pub mod saving;
pub(crate) mod snapshot_version;
pub mod users;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use persistence::aof::Aof;
use platform::Platform;

use self::jobs::Jobs;
use self::loading::Progress;
use self::saving::Saving;
use crate::server::Server;

/// What a server keeps on disk, and how far it is with that.
pub struct Persistence {
    /// The append-only file.
    pub aof: Aof,
    platform: Platform,
    /// Saves.
    pub saving: Mutex<Saving>,
    /// What the thread that writes snapshots is to do.
    pub snapshots: Jobs,
    /// How far a load is.
    pub loading: Progress,
    /// The types that were reported as unreadable by the Redis from which the data came.
    warned: origin::Warned,
    /// How many of all changes are in a file.
    saved_changes: AtomicU64,
    /// What was to be loaded at the start could not be: the server has no data and must write none.
    pub unrecovered: AtomicBool,
}

impl Persistence {
    /// Nothing is saved yet by a server that started at `started`, in ms.
    pub fn new(aof: Aof, platform: Platform, started: i64) -> Self {
        let saving = Saving { last_ok: true, last_seconds: -1, last_save: started / 1000, ..Saving::default() };
        Persistence {
            aof,
            platform,
            saving: Mutex::new(saving),
            snapshots: Jobs::default(),
            loading: Progress::default(),
            warned: origin::Warned::default(),
            saved_changes: AtomicU64::new(0),
            unrecovered: AtomicBool::new(false),
        }
    }
}

impl Server {
    /// How many changes there have been since the start. Each thread counts its own: a common number would pass from core to core
    /// with every write.
    pub(crate) fn changes(&self) -> u64 {
        self.stats.counters.iter().map(|counters| counters.changes.load(Ordering::Relaxed)).sum()
    }

    /// How many of them are in no file.
    pub(crate) fn unsaved_changes(&self) -> u64 {
        self.changes().saturating_sub(self.persistence.saved_changes.load(Ordering::Relaxed))
    }

    /// The first so many are in a file.
    pub(crate) fn count_saved(&self, changes: u64) {
        self.persistence.saved_changes.fetch_max(changes, Ordering::Relaxed);
    }
}
