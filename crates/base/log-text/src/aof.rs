//! The append-only file: rewritten, loaded, cut short.

pub const REWRITE_STARTED: &str = "Background append only file rewriting started";
pub const REWRITE_TERMINATED: &str = "Background AOF rewrite terminated with success";
pub const REWRITE_DONE: &str = "Background AOF rewrite finished successfully";
pub const REWRITE_FAILED: &str = "Background AOF rewrite terminated with error";
pub const SCHEDULED: &str = "Another background task is running. An AOF background was scheduled to start after it.";
pub const BASE: &str = "Reading RDB base file on AOF loading...";

pub const RELOADED: &str = "Append Only File loaded by DEBUG LOADAOF";

pub const KILLING: &str = "Killing running AOF rewrite child (a thread of this process)";
pub const UNSCHEDULED: &str = "AOF was disabled but there is a scheduled AOF background, cancel it.";

pub const MANIFEST_FAULT: &str = "*** FATAL AOF MANIFEST FILE ERROR ***";
pub const TRIMMED: &str = "AOF writing fell behind: the journal no longer holds the next commands";
pub const NO_INCREMENT: &str = "The AOF rewrite has no incr file that continues from it";
pub const TURNED_OFF: &str = "AOF is disabled";

/// Rewrites are the way out of both.
pub const LOST: &str = "Data lost from the AOF by a failed fsync is no longer buffered: an AOF rewrite is needed";
pub const ASTRAY: &str = "The AOF is not in the configured directory (it was deleted or replaced, or dir was changed): \
                        rewriting it there";
pub const MOVED_AGAIN: &str = "The configured directory changed during the AOF rewrite";
pub const WRITES_AGAIN: &str = "AOF write error looks solved. The server can write again.";
pub const SYNCS_AGAIN: &str = "AOF fsync succeeded again, including all writes since the failure.";

/// The copy of a full sync is the base. `stored`: it was a file before it was loaded.
pub fn received_base(name: &str, stored: bool) -> String {
    match stored {
        true => format!("Reused RDB file from primary sync as AOF base file: {name}"),
        false => format!("Using the RDB received from the primary as the AOF base file: {name}"),
    }
}

/// It cannot be.
pub fn no_received_base(why: &str) -> String {
    format!("Cannot use the RDB received from the primary as the AOF base file, so an AOF rewrite will follow: {why}")
}

/// The append-only file is in another folder from now on.
pub fn moved(from: &str, to: &str) -> String {
    format!("The AOF has moved to {to}. The files left in {from} are no longer written.")
}

pub fn by_signal(signal: i32) -> String {
    format!("Background AOF rewrite terminated by signal {signal}")
}

pub fn cannot_make(dir: &str, why: &str) -> String {
    format!("Can't open or create append-only dir {dir}: {why}")
}

pub fn cannot_open_manifest(file: &str, why: &str) -> String {
    format!("Fatal error: can't open the AOF manifest file {file} for reading: {why}")
}

pub fn cannot_open(file: &str, why: &str) -> String {
    format!("Fatal error: can't open the append log file {file} for reading: {why}")
}

pub fn missing(file: &str, why: &str) -> String {
    format!(
        "The append log file {file} doesn't exist: {why}. The manifest lists it and the dataset is incomplete \
         without it: restore it"
    )
}

pub fn cannot_append(file: &str, why: &str) -> String {
    format!("Can't open or create append-only file {file}: {why}")
}

pub fn write_failed(why: &str) -> String {
    format!("Error writing to the AOF file: {why}")
}

pub fn sync_failed(why: &str) -> String {
    format!("Fail to fsync the AOF file: {why}")
}

pub const CANNOT_RECOVER: &str = "Can't recover from AOF write error when the AOF fsync policy is 'always'. Exiting...";

pub fn base_aborted(file: &str) -> String {
    format!("Error reading the RDB base file {file}, AOF loading aborted")
}

/// The snapshot that a file begins with cannot be read.
pub fn base_refused(file: &str, why: &str) -> String {
    format!("{}, the file is unchanged: {why}", base_aborted(file))
}

/// A command that is not known here; `error` says what is wrong with it. The file is sound, so nothing is to be cut.
pub fn unreadable(file: &str, offset: u64, error: &str) -> String {
    format!(
        "Error reading the append only file {file}, error: {error} at offset {offset}. The file is unchanged. To \
         convert it, run BGREWRITEAOF with aof-use-rdb-preamble yes on the server that wrote it. To skip such \
         commands and load the rest, set propagation-error-behavior ignore"
    )
}

/// A command of a feature that this server lacks. A rewrite alone would not help, because the base would have its data.
pub fn unsupported(file: &str, offset: u64, feature: &str, remedy: &str) -> String {
    format!(
        "Error reading the append only file {file}: the command at offset {offset} uses {feature}, which Rubellite does \
         not support. The file is unchanged. {remedy}"
    )
}

/// A command has failed, which ends the load. `offset` is that of its transaction, if it has one.
pub fn failed(file: &str, offset: u64, command: &str, error: &str) -> String {
    format!(
        "Error reading the append only file {file}: the command '{command}' at offset {offset} has failed: {error}. The \
         file is unchanged. Start with the settings of the server that wrote it, such as databases. To skip such \
         commands and load the rest, set propagation-error-behavior ignore"
    )
}

pub fn bad_length(file: &str, offset: u64) -> String {
    bad_format(file, &format!("the command at offset {offset} has a length that covers all later commands"), true)
}

pub fn changed(file: &str, unchanged: u64, position: &str) -> String {
    format!(
        "The append only file {file} has a wrong checksum: bytes after offset {unchanged} differ from what was written. \
         Restore it from a replica or a backup. To load it as it is, delete {position}"
    )
}

pub const ALTERED: &str =
    "The AOF differs from what this server wrote: it was cut, edited or replaced. It is loaded as it is";

pub fn conflict(snapshot: &str, aof: &str, is_unrelated: bool) -> String {
    let what =
        if is_unrelated { "a snapshot of other data" } else { "a snapshot that may be older or have other writes" };
    format!(
        "The directory has an AOF and {what}. Both are unchanged. To load the snapshot, move {aof} away. To load the \
         AOF, move {snapshot} away"
    )
}

/// `former` is the AOF's former manifest.
pub fn superseded(snapshot: &str, former: &str) -> String {
    format!(
        "Loading {snapshot}, because it is later than the AOF. The AOF's former files are kept, and listed in {former}"
    )
}

pub const LATER_THAN_SNAPSHOT: &str =
    "Loading the AOF, because a command had turned it on and no snapshot is later. It is off again: see appendonly";

/// A command that has failed; the load goes on.
pub fn refused(file: &str, error: &str) -> String {
    format!("A command in the append only file {file} failed: {error}")
}

pub fn upgraded(file: &str, dir: &str) -> String {
    format!("Successfully migrated an old-style AOF configuration ({file}) into the AOF directory ({dir}).")
}

pub fn base_of_snapshot(keys: u64, file: &str) -> String {
    format!("appendonly is enabled but no AOF exists: loaded {keys} keys from {file}, which becomes the AOF base file")
}

pub fn reverted(file: &str) -> String {
    format!("Revert incomplete MULTI/EXEC transaction in AOF file {file}")
}

pub fn short_read(file: &str) -> String {
    format!("!!! Warning: short read while loading the AOF file {file}!!!")
}

pub fn limited(minutes: i64) -> String {
    format!("Background AOF rewrite has repeatedly failed and triggered the limit, will retry in {minutes} minutes")
}

pub fn automatic(percent: u64) -> String {
    format!("Starting automatic rewriting of AOF on {percent}% growth")
}

/// `when` is `on server start` or `on background rewrite`.
pub fn creating_base(file: &str, when: &str) -> String {
    format!("Creating AOF base file {file} {when}")
}

pub fn opening_increment(file: &str) -> String {
    format!("Opening AOF incr file {file} on server start")
}

/// What was written since a rewrite began that has failed, and that was to be the first.
pub fn removing_temporary(file: &str) -> String {
    format!("Removing the temp incr aof file {file} in the background")
}

pub fn removing_history(file: &str) -> String {
    format!("Removing the history file {file} in the background")
}

pub fn base_loaded(file: &str, seconds: f64) -> String {
    format!("DB loaded from base file {file}: {seconds:.3} seconds")
}

pub fn increment_loaded(file: &str, seconds: f64) -> String {
    format!("DB loaded from incr file {file}: {seconds:.3} seconds")
}

pub fn loaded_in(seconds: f64) -> String {
    format!("DB loaded from append only file: {seconds:.3} seconds")
}

/// `good` bytes of the file are complete units.
pub fn unexpected_end(file: &str, good: u64, last: bool) -> String {
    let or = if last { ", or start with aof-load-truncated yes" } else { "" };
    let remedy = remedy(last);
    format!(
        "Unexpected end of file reading the append only file {file}. It is valid up to offset {good} and is \
         unchanged. {remedy}{or}"
    )
}

/// `fault` tells the offset.
pub fn bad_format(file: &str, fault: &str, last: bool) -> String {
    let remedy = remedy(last);
    format!("Bad file format reading the append only file {file}, which is unchanged: {fault}. {remedy}")
}

/// Only the last file can be cut: what follows another would not go on from it.
fn remedy(last: bool) -> &'static str {
    match last {
        true => "Make a backup of your AOF file, then use redis-check-aof --fix <filename.manifest>",
        false => "Later AOF files depend on its missing part: restore it from a backup",
    }
}

/// The last line about a manifest that is refused.
pub fn manifest_refused(file: &str, fault: &str) -> String {
    format!("{fault}: {file} is unchanged. Fix that line, or restore the file from a backup")
}

pub fn truncating(file: &str, offset: u64) -> String {
    format!("!!! Truncating the AOF {file} at offset {offset} !!!")
}

pub fn damaged_tail(file: &str, bytes: u64) -> String {
    format!(
        "AOF {file} loaded without its last {bytes} bytes, which are corrupt, as aof-load-corrupt-tail-max-size allows"
    )
}

pub fn truncated(file: &str) -> String {
    format!("AOF {file} loaded anyway because aof-load-truncated is enabled")
}

pub const POSITION_UNUSABLE: &str = "The AOF does not match its recorded replication offset (truncated, edited or loaded with errors): a full sync is needed";

pub fn position_recovered(id: &str, offset: u64, surplus: u64) -> String {
    let text = format!("Recovered replication ID {id} and offset {offset} from the AOF");
    match surplus {
        0 => text,
        _ => format!("{text}; the {surplus} bytes after that offset start a new replication history"),
    }
}

pub fn position_not_written(file: &str, why: &str) -> String {
    format!("Cannot write the replication offset to {file}: {why}. The next restart may need a full sync")
}
