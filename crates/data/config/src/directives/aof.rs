//! The append-only file.

use super::snapshot::is_base_name;
use super::{INT_MAX, MB, NO_FORK, SIZE_MAX};
use crate::kind::{YES_NO, choice, int, memory, text};
use crate::reason::{self, Reason};

choice! {
    /// When what was appended is forced to disk.
    AppendFsync {
        /// Once a second, in the background.
        Everysec = "everysec",
        /// Before the reply.
        Always = "always",
        /// When the operating system likes.
        No = "no",
    }
}

section! {
    /// The append-only file.
    Aof in aof;

    /// Log every write to the append-only file (AOF).
    appendonly: bool = false => "appendonly", YES_NO, [denied_while_loading], takes AppendOnly;
    /// Base name of the AOF files.
    appendfilename: Vec<u8> = b"appendonly.aof".to_vec() => "appendfilename", text(file_name), [immutable, per_host];
    /// Directory that holds the AOF files, inside `dir`.
    appenddirname: Vec<u8> = b"appendonlydir".to_vec() => "appenddirname", text(directory_name), [immutable, per_host];
    /// When the AOF is fsynced: every second, before each reply, or when the operating system chooses.
    appendfsync: AppendFsync = AppendFsync::Everysec => "appendfsync", choice(), [shared];
    /// Skip the fsync of `appendfsync everysec` while a save or an AOF rewrite runs.
    no_appendfsync_on_rewrite: bool = false => "no-appendfsync-on-rewrite", YES_NO, [shared];
    /// Rewrite the AOF when it has grown by this percentage since the last rewrite; 0 disables automatic rewrites.
    auto_aof_rewrite_percentage: u32 = 100 => "auto-aof-rewrite-percentage", int(0, INT_MAX), [shared];
    /// Minimum AOF size for an automatic rewrite.
    auto_aof_rewrite_min_size: u64 = 64 * MB => "auto-aof-rewrite-min-size", memory(0, SIZE_MAX), [shared];
    /// Start even if the last command in the AOF is truncated.
    aof_load_truncated: bool = true => "aof-load-truncated", YES_NO;
    /// Maximum bytes of corrupt data to discard from the end of the last AOF file at startup.
    aof_load_corrupt_tail_max_size: u64 = 0 => "aof-load-corrupt-tail-max-size", int(0, super::LONG_MAX);
    /// Write the AOF base file in RDB format.
    aof_use_rdb_preamble: bool = true => "aof-use-rdb-preamble", YES_NO, [shared];
    /// Write timestamp annotations to the AOF, for point-in-time recovery.
    aof_timestamp_enabled: bool = false => "aof-timestamp-enabled", YES_NO, [shared];
    /// Fsync every few megabytes during an AOF rewrite.
    aof_rewrite_incremental_fsync: bool = true => "aof-rewrite-incremental-fsync", YES_NO, [shared];
    /// Keep obsolete AOF files after a rewrite. For tests.
    aof_disable_auto_gc: bool = false => "aof-disable-auto-gc", YES_NO, [hidden], takes AofGarbage;
    /// CPU affinity of the AOF rewrite process.
    aof_rewrite_cpulist: Option<Vec<u8>> = None => "aof-rewrite-cpulist" | "aof_rewrite_cpulist",
        crate::kind::optional_text(crate::kind::anything), [immutable, per_host], accepted NO_FORK;
}

fn file_name(name: &[u8]) -> Result<(), Reason> {
    match name {
        [] => Err(reason::APPENDFILENAME_EMPTY),
        _ if !is_base_name(name) => Err(reason::APPENDFILENAME_PATH),
        _ => Ok(()),
    }
}

fn directory_name(name: &[u8]) -> Result<(), Reason> {
    match name {
        [] => Err(reason::APPENDDIRNAME_EMPTY),
        _ if !is_base_name(name) => Err(reason::APPENDDIRNAME_PATH),
        _ => Ok(()),
    }
}
