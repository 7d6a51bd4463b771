//! RDB files: saved, loaded, damaged.

pub const SAVED: &str = "DB saved on disk";
pub const BACKGROUND_STARTED: &str = "Background saving started";
pub const BACKGROUND_DONE: &str = "Background saving terminated with success";
pub const BACKGROUND_FAILED: &str = "Background saving error";
pub const BACKGROUND_CANCELLED: &str = "Background saving will be aborted due to user request";

pub const CANCELLED: &str = "Scheduled background saving will be cancelled due to user request";
pub const SCHEDULED: &str = "Background saving scheduled due to user request";
pub const IS_BASE: &str = "RDB is base AOF";
pub const RELOADED: &str = "DB reloaded by DEBUG RELOAD";

pub const CANCELLED_NOW: &str = "Background saving cancelled";

/// `keys` names the first of them.
pub fn lacking(count: u64, keys: &str) -> String {
    format!("{count} keys have values that this RDB format cannot store, so the existing file was kept: {keys}")
}

/// The file `name` is in its place all the same; what it replaces has become `kept`.
pub fn saved_lacking(count: u64, keys: &str, name: &str, kept: &str) -> String {
    format!(
        "{count} keys have values that {name} cannot store: {keys}. All other keys were saved; the last complete \
         file is kept as {kept}."
    )
}

/// One of them, with its database before it.
pub fn lacks_key(key: &str) -> String {
    format!("Missing in this file: {key}")
}

/// What a file says of itself that is loaded.
pub fn lacks(count: u64) -> String {
    format!(
        "This file lacks {count} keys that could not be saved. The last complete file may be in the same directory, \
         with the suffix .complete."
    )
}

pub fn by_signal(signal: i32) -> String {
    format!("Background saving terminated by signal {signal}")
}

pub fn cannot_open(file: &str, why: &str) -> String {
    format!("Fatal error: can't open the RDB file {file} for reading: {why}")
}

pub fn cannot_create(why: &str) -> String {
    format!("Failed opening the temp RDB file for saving: {why}")
}

pub fn write_failed(why: &str) -> String {
    format!("Write error saving DB on disk: {why}")
}

/// The file was written by a server with more databases than this.
pub fn databases(here: usize) -> String {
    format!("Data file was created with a server configured to handle more than {here} databases")
}

pub fn foreign_type(byte: u8, version: u16) -> String {
    format!("Can't handle foreign type or opcode {byte} in RDB with version {version}")
}

/// `what` tells the sums.
pub fn wrong_checksum(what: &str) -> String {
    format!("RDB CRC error. {what}")
}

pub fn duplicate(key: &str) -> String {
    format!("Duplicated key '{key}' found in RDB file")
}

pub fn changes(changes: u64, seconds: u64) -> String {
    format!("{changes} changes in {seconds} seconds. Saving...")
}

pub fn produced_by(product: &str, version: &str) -> String {
    format!("Loading RDB produced by {product} version {version}")
}

pub fn age(seconds: i64) -> String {
    format!("RDB age {seconds} seconds")
}

pub fn memory_then(bytes: u64) -> String {
    format!("RDB memory usage when created {:.2} Mb", bytes as f64 / 1024.0 / 1024.0)
}

pub fn unknown_type(byte: u8) -> String {
    format!("Unknown type or opcode when loading DB. Unrecoverable error, aborting now. It is {byte}")
}

/// The reason `what`, with the key that it is about and what helps.
pub fn refused(what: &str, key: Option<&str>, remedy: &str) -> String {
    match key {
        Some(key) => format!("{what}, key '{key}'. {remedy}"),
        None => format!("{what}. {remedy}"),
    }
}

/// The last line of a start that has found a file it cannot load.
pub fn fatal(file: &str, why: &str) -> String {
    format!("Fatal error loading the DB from {file}, which is unchanged: {why}")
}

/// A key of a type that is not held here, which the configuration allows to leave out.
pub fn skipped_key(key: &str, kind: &str) -> String {
    format!("Loading RDB, skipping key '{key}' of the unsupported type {kind}")
}

/// A write that Valkey has inlined in a snapshot. `offset` is that of its end.
pub fn inlined_refused(offset: u64, error: &str) -> String {
    format!("The inline command before offset {offset} of the RDB file cannot be applied: {error}")
}

/// What a module has kept beside its keys.
pub fn skipped_notes(module: &str) -> String {
    format!("Loading RDB, skipping AUX data of module type '{module}'")
}

pub fn left_out(count: u64) -> String {
    format!(
        "Skipped {count} keys or records because of rdb-unsupported-data. Back up the file: the next save overwrites it"
    )
}

/// A library that cannot be one.
pub fn carried_function(name: &str, reason: &str) -> String {
    format!("The library '{name}' is preserved, but its functions cannot be called on this server: {reason}")
}

pub fn function(why: &str) -> String {
    format!("Failed loading a library of functions from RDB: {why}")
}

pub fn unknown_version(version: u32) -> String {
    format!("Can't handle RDB format version {version}")
}

/// Begins the line that tells of damage.
pub const DAMAGED: &str = "Internal error in RDB reading offset";

/// The file is damaged at `offset`, for the reason `what`.
pub fn damaged(offset: u64, what: &str) -> String {
    format!("{DAMAGED} {offset}: {what}")
}

pub const TERMINATING: &str = "Terminating server after rdb file reading failure.";

/// A collection without elements.
pub fn empty_key(key: &str) -> String {
    format!("Loading RDB, skipping empty key: {key}")
}

pub fn loaded(keys: u64, expired: u64, empty: u64) -> String {
    format!("Done loading RDB, keys loaded: {keys}, keys expired: {expired}, empty keys skipped: {empty}.")
}

pub fn loaded_in(seconds: f64) -> String {
    format!("DB loaded from disk: {seconds:.3} seconds")
}

pub fn cannot_rename(target: &str, dir: &str, why: &str) -> String {
    format!("Failed trying to rename the temp DB into {target} (in server root dir {dir}): {why}")
}

pub const SPILLING: &str =
    "The old values kept for the running snapshot exceed snapshot-memory-limit. Moving them to a temporary file.";

pub fn cannot_spill(why: &str) -> String {
    format!("Cannot write the temporary file for snapshot-memory-limit: {why}. The old values stay in memory.")
}

pub fn origin(redis: &str) -> String {
    format!("The data came from Redis {redis}: RDB files stay readable by it unless rdb-compatible-with is set")
}

pub fn origin_too_old(redis: &str) -> String {
    format!(
        "The data came from Redis {redis}, which cannot read the RDB files that Rubellite writes (they need Redis 7.0 or later). \
         Keep a copy of the original file if you may go back"
    )
}

pub fn origin_lacks(redis: &str, what: &str) -> String {
    format!(
        "The data came from Redis {redis}, which does not support {what}: it cannot load this file while there are any"
    )
}
