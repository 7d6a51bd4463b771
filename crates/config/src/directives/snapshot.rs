//! Snapshots: when they are taken, where they go, and how they are read.

use super::{INT_MAX, MB};
use crate::kind::{SavePoint, YES_NO, choice, int, memory, save_points, text};
use crate::reason::{self, Reason};

choice! {
    /// What to do with an RDB file of a version that we do not know.
    RdbVersionCheck {
        Strict = "strict",
        /// Try to read it.
        Relaxed = "relaxed",
    }
}

choice! {
    /// What to do with data in an RDB file of types that this server does not hold: modules, streams.
    UnsupportedData {
        /// Refuse the file.
        Refuse = "refuse",
        /// Load it without them.
        Skip = "skip",
    }
}

choice! {
    /// Whose newer versions of the format are written where the oldest cannot hold the data.
    RdbCompatibleWith {
        Valkey = "valkey",
        Redis = "redis",
        Redis70 = "redis-7.0",
        Redis88 = "redis-8.8",
    }
}

choice! {
    /// From whom payloads are checked in full.
    SanitizeDumpPayload {
        No = "no",
        Yes = "yes",
        /// From clients, not from primaries.
        Clients = "clients",
    }
}

section! {
    /// RDB files.
    Snapshot in snapshot;

    /// Save points, as pairs of seconds and changes: write a snapshot when both are reached. `""` disables them.
    save: Vec<SavePoint> = default_save_points() => "save", save_points();
    /// Reject writes while the last snapshot has failed.
    stop_writes_on_bgsave_error: bool = true => "stop-writes-on-bgsave-error", YES_NO;
    /// Compress strings in RDB files with LZF.
    rdbcompression: bool = true => "rdbcompression", YES_NO;
    /// Write and verify the checksum of RDB files.
    rdbchecksum: bool = true => "rdbchecksum", YES_NO, [immutable];
    /// Whether to reject (`strict`) or try to load (`relaxed`) an RDB file of an unknown version.
    rdb_version_check: RdbVersionCheck = RdbVersionCheck::Strict => "rdb-version-check", choice();
    /// Whether to reject an RDB file that contains module data, or load it without those keys.
    rdb_unsupported_data: UnsupportedData = UnsupportedData::Refuse => "rdb-unsupported-data", choice();
    /// Which server must be able to read RDB files and `DUMP` payloads where the formats differ. `redis-7.0` also writes
    /// streams in that version's format; `redis-8.8` also uses its stream commands in replication.
    rdb_compatible_with: RdbCompatibleWith = RdbCompatibleWith::Valkey => "rdb-compatible-with", choice();
    /// Name of the RDB file, inside `dir`.
    dbfilename: Vec<u8> = b"dump.rdb".to_vec() => "dbfilename", text(file_name), [protected];
    /// Delete RDB files that were written only for a full sync.
    rdb_del_sync_files: bool = false => "rdb-del-sync-files", YES_NO;
    /// Fsync every few megabytes while writing a snapshot.
    rdb_save_incremental_fsync: bool = true => "rdb-save-incremental-fsync", YES_NO;
    /// Memory for the old values of keys that change while a snapshot runs. Beyond this limit they move to an unnamed
    /// temporary file in `dir`, or stay in memory if that file cannot be written.
    snapshot_memory_limit: u64 = 64 * MB => "snapshot-memory-limit", memory(MB, super::SIZE_MAX);
    /// Validate RDB files and `RESTORE` payloads in depth.
    sanitize_dump_payload: SanitizeDumpPayload = SanitizeDumpPayload::No => "sanitize-dump-payload", choice(),
        accepted "Payloads are always fully validated.";
    /// Microseconds to wait after each key saved; negative, keys to save before waiting for one. For tests.
    rdb_key_save_delay: i32 = 0 => "rdb-key-save-delay", int(i32::MIN as i128, INT_MAX), [hidden];
    /// Microseconds to wait after each key loaded; negative, keys to load before waiting for one. For tests.
    key_load_delay: i32 = 0 => "key-load-delay", int(i32::MIN as i128, INT_MAX), [hidden];
    /// Bytes to load before serving clients again.
    loading_process_events_interval_bytes: u32 = 2 * MB as u32 => "loading-process-events-interval-bytes",
        int(1024, INT_MAX), [hidden];
}

fn default_save_points() -> Vec<SavePoint> {
    [(3600, 1), (300, 100), (60, 10000)].map(|(seconds, changes)| SavePoint { seconds, changes }).to_vec()
}

fn file_name(name: &[u8]) -> Result<(), Reason> {
    match name {
        [] => Err(reason::DBFILENAME_EMPTY),
        _ if !is_base_name(name) => Err(reason::DBFILENAME_PATH),
        _ => Ok(()),
    }
}

/// Whether `name` stays in its directory.
pub(super) fn is_base_name(name: &[u8]) -> bool {
    !name.iter().any(|byte| matches!(byte, b'/' | b'\\'))
}
