//! Snapshots: when they are taken, where they go, and how they are read.

use super::{INT_MAX, MB};
use crate::kind::{Given, Kind, RewriteLine, SavePoint, YES_NO, choice, int, memory, save_points, text};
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
        Redis812 = "redis-8.12",
    }
}

/// The major and minor version of a Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RedisVersion(pub u32, pub u32);

impl RedisVersion {
    /// Reads `8.0` or `8.0.6`.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let mut numbers = std::str::from_utf8(text).ok()?.split('.').map(str::parse);
        Some(RedisVersion(numbers.next()?.ok()?, numbers.next()?.ok()?))
    }
}

impl std::fmt::Display for RedisVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

/// The value of `rdb-compatible-with`: the user's choice, or else what follows from the origin of the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RdbCompatibility {
    chosen: Option<RdbCompatibleWith>,
    /// The Redis from which the data came, if any. The server sets it when it loads them.
    pub origin: Option<RedisVersion>,
}

impl RdbCompatibility {
    /// Nothing is chosen, and the data did not come from Redis.
    pub const DEFAULT: Self = RdbCompatibility { chosen: None, origin: None };

    /// The Redis that must be able to read files because the user has not chosen another reader.
    pub fn inherited(self) -> Option<RedisVersion> {
        self.origin.filter(|_| self.chosen.is_none())
    }

    /// Whether the user has declared that Redis replicas are 8.12 or later. The origin of the data says nothing about them.
    pub fn has_redis_8_12_replicas(self) -> bool {
        self.chosen == Some(RdbCompatibleWith::Redis812)
    }

    /// The value in effect.
    pub fn reader(self) -> RdbCompatibleWith {
        self.chosen.unwrap_or(match self.origin {
            None => RdbCompatibleWith::Valkey,
            Some(redis) if redis < RedisVersion(7, 2) => RdbCompatibleWith::Redis70,
            Some(_) => RdbCompatibleWith::Redis,
        })
    }
}

/// Shows the value in effect, and writes a line only for a choice.
struct Compatibility;

impl Kind for Compatibility {
    type Value = RdbCompatibility;

    fn parse(&self, words: &[Vec<u8>], given: Given<'_, RdbCompatibility>) -> Result<RdbCompatibility, Reason> {
        let chosen = choice().parse(words, Given { current: &given.current.reader(), again: given.again })?;
        Ok(RdbCompatibility { chosen: Some(chosen), ..*given.current })
    }

    fn show(&self, value: &RdbCompatibility) -> Vec<u8> {
        value.reader().name().into()
    }

    fn lines(&self, name: &str, value: &RdbCompatibility, _: &RdbCompatibility) -> Vec<RewriteLine> {
        vec![RewriteLine::new(name, &self.show(value), value.chosen.is_some())]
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

choice! {
    /// Whether RDB data are compressed. Valkey 9.2 compresses a whole file under `lz4` and `zstd`, which earlier servers cannot read.
    RdbCompression {
        No = "no",
        /// The other words are aliases, because 0.9.0 accepts only `yes` and `no` in a shared configuration.
        Yes = "yes" | "lzf" | "lz4" | "zstd",
    }
}

impl RdbCompression {
    /// Whether strings are compressed with LZF.
    pub fn is_on(self) -> bool {
        self != Self::No
    }
}

section! {
    /// RDB files.
    Snapshot in snapshot;

    /// Save points, as pairs of seconds and changes: write a snapshot when both are reached. `""` disables them.
    save: Vec<SavePoint> = default_save_points() => "save", save_points();
    /// With save points and no AOF, log the writes since the last snapshot, and replay them after a crash.
    recovery_log: bool = true => "recovery-log", YES_NO;
    /// Reject writes while the last snapshot has failed.
    stop_writes_on_bgsave_error: bool = true => "stop-writes-on-bgsave-error", YES_NO, [shared];
    /// Compress strings in RDB files with LZF. Every value but `no` means `yes`: Rubellite reads Valkey's `lz4` and `zstd` files, but
    /// does not write them.
    rdbcompression: RdbCompression = RdbCompression::Yes => "rdbcompression", choice(), [shared];
    /// Write and verify the checksum of RDB files.
    rdbchecksum: bool = true => "rdbchecksum", YES_NO, [immutable];
    /// Whether to reject (`strict`) or try to load (`relaxed`) an RDB file of version 100 or later.
    rdb_version_check: RdbVersionCheck = RdbVersionCheck::Strict => "rdb-version-check", choice();
    /// Whether to reject an RDB file that contains data of an unsupported module, or load it without those keys.
    rdb_unsupported_data: UnsupportedData = UnsupportedData::Refuse => "rdb-unsupported-data", choice();
    /// Which server must be able to read RDB files and `DUMP` payloads where the formats differ. `redis-7.0` also writes
    /// streams in that version's format; `redis-8.8` also uses its stream commands in replication, and `redis-8.12` also
    /// sends the TTLs of set members to Redis replicas. If it is not set, data that came from Redis stays readable by that Redis.
    rdb_compatible_with: RdbCompatibility = RdbCompatibility::DEFAULT => "rdb-compatible-with", Compatibility;
    /// Name of the RDB file, inside `dir`.
    dbfilename: Vec<u8> = b"dump.rdb".to_vec() => "dbfilename", text(file_name), [protected, per_host];
    /// Delete RDB files that were written only for a full sync. A replica without save points, an AOF or `repl-sync-guard` always does.
    rdb_del_sync_files: bool = false => "rdb-del-sync-files", YES_NO;
    /// Fsync every few megabytes while writing a snapshot.
    rdb_save_incremental_fsync: bool = true => "rdb-save-incremental-fsync", YES_NO, [shared];
    /// Memory for the old values of keys that change while a snapshot runs. Beyond this limit they move to an unnamed
    /// temporary file in `dir`, or stay in memory if that file cannot be written.
    snapshot_memory_limit: u64 = 64 * MB => "snapshot-memory-limit", memory(MB, super::SIZE_MAX), [shared];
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

impl Snapshot {
    /// Whether writes are refused after a failed save.
    pub fn failure_stops_writes(&self) -> bool {
        self.stop_writes_on_bgsave_error && !self.save.is_empty()
    }
}
