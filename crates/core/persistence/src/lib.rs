//! Snapshots, the append-only file and exports. The crate reaches files and time only through [`platform`], and the server only
//! through a [`Dataset`] and the traits [`save::Owner`], [`load::Context`] and [`load::Importer`].
//!
//! | Topic | Location |
//! |---|---|
//! | A snapshot and the journal's tail, for any receiver | `export/` |
//! | `BGSAVE`, save points, AOF rewrites, full syncs, and their thread | `save/` |
//! | Hashing the data at one offset, to compare them with other copies | `compare/` |
//! | One snapshot shared by several replicas | `transfer.rs` |
//! | The part of the replication backlog that is on disk | `backlog.rs` |
//! | Writing the AOF | `aof/` |
//! | The journal since the snapshot file, for a server without an AOF | `recovery/` |
//! | Loading snapshots and the AOF | `load/`, `staging.rs` |
//! | Encoding keys, and queueing what writers have encoded | `records.rs`, `spool.rs` |
//! | The RDB version to write, and keys that it cannot store | `version.rs`, `origin.rs`, `missing.rs` |
#![forbid(unsafe_code)]

pub mod aof;
pub mod backlog;
pub mod compare;
mod dataset;
pub mod export;
pub mod load;
pub mod missing;
pub mod origin;
pub mod records;
pub mod recovery;
pub mod save;
mod spool;
pub mod staging;
pub mod transfer;
pub mod version;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use journal::{Journal, ReplOffset};
use parking_lot::Mutex;
use platform::{DiskThread, Platform};

use self::aof::Aof;
use self::compare::Comparisons;
pub use self::dataset::{Dataset, SlotImports, StoredCatalog};
use self::export::Exports;
use self::transfer::Transfers;

/// The persistence of one server. Its methods for saves are in [`save`].
pub struct Persistence {
    /// The append-only file.
    pub aof: Aof,
    /// The recovery log.
    pub recovery: recovery::RecoveryLog,
    /// The journal on disk, for readers that are far behind.
    pub spill: Arc<backlog::Spill>,
    /// Starts exports.
    pub exports: Exports,
    /// Comparisons with the other copies.
    pub comparisons: Comparisons,
    /// The snapshots that replicas are reading.
    pub transfers: Transfers,
    /// The queue of the snapshot thread.
    pub jobs: save::Jobs,
    /// The progress of loading.
    pub loading: load::Progress,
    platform: Platform,
    journal: Arc<Journal>,
    saves: Mutex<save::State>,
    warned: origin::Warned,
    /// How many of all changes since startup are in a snapshot file.
    saved_changes: AtomicU64,
    unrecovered: AtomicBool,
}

impl Persistence {
    /// For a server that started at this Unix time, in ms.
    pub fn new(platform: Platform, journal: Arc<Journal>, state_files: Arc<DiskThread>, started_ms: i64) -> Self {
        Persistence {
            aof: Aof::new(journal.clone(), platform.clone(), state_files.clone()),
            recovery: recovery::RecoveryLog::new(journal.clone(), platform.clone(), state_files),
            spill: backlog::Spill::new(journal.clone(), platform.clone()),
            exports: Exports::new(platform.clone(), journal.clone()),
            comparisons: Comparisons::new(platform.clone(), journal.clone()),
            transfers: Transfers::default(),
            jobs: save::Jobs::default(),
            loading: load::Progress::default(),
            platform,
            journal,
            saves: Mutex::new(save::State::new(started_ms / 1000)),
            warned: origin::Warned::default(),
            saved_changes: AtomicU64::new(0),
            unrecovered: AtomicBool::new(false),
        }
    }

    /// How much of the journal up to `to` a replica may be sent, so that none is ahead of the files after `kill -9`. The rest is
    /// requested from the flush thread.
    pub fn sendable(&self, to: ReplOffset) -> ReplOffset {
        let (to, written) = (self.aof.sendable(to), self.journal.written.get());
        if written >= to || !self.recovery.is_awaited() {
            return to;
        }
        self.aof.requests.add(0);
        written
    }

    /// How many of the server's `changes` since startup are in no snapshot file.
    pub fn unsaved_changes(&self, changes: u64) -> u64 {
        changes.saturating_sub(self.saved_changes.load(Ordering::Relaxed))
    }

    /// The first `changes` are on disk.
    pub fn count_saved(&self, changes: u64) {
        self.saved_changes.fetch_max(changes, Ordering::Relaxed);
    }

    /// Loading at startup has failed, so the server has no data and must write none.
    pub fn set_unrecovered(&self) {
        self.unrecovered.store(true, Ordering::Relaxed);
    }

    /// Whether loading at startup has failed.
    pub fn is_unrecovered(&self) -> bool {
        self.unrecovered.load(Ordering::Relaxed)
    }

    /// The current Unix time in seconds.
    fn seconds(&self) -> i64 {
        self.platform.clock.unix_millis() / 1000
    }
}
