//! Loading snapshots and the AOF.
//!
//! | Topic | Location |
//! |---|---|
//! | RDB bytes become keys | `snapshot.rs` |
//! | Decoding and inserting keys on several threads | `keys.rs` |
//! | Sizing the tables | `sizing.rs` |
//! | Reading a snapshot file, or the files of a manifest | `files.rs` |
//! | Preparing the next piece of an AOF while one is applied | `pieces.rs` |
//! | The commands of a log, in batches of whole operations | `batches.rs` |
//! | Whether the snapshot or the AOF is loaded | `choice.rs` |
//! | What a start loads, and how the AOF continues | `recover.rs` |
//! | A start from the snapshot file and its recovery log | `dump.rs`, `replay.rs` |
//! | Which errors are damage, and which only a torn tail | `damage.rs`, `tail.rs` |
//!
//! The server provides a [`Context`], and for files an [`Importer`] that holds the global lock and executes commands.

mod batches;
mod choice;
mod compress;
mod damage;
mod dump;
mod error;
mod files;
mod keys;
pub mod peek;
mod pieces;
mod progress;
mod recover;
mod replay;
mod sizing;
mod snapshot;
mod tail;

use std::sync::Arc;

use config::Config;
use keyspace::{AccessClock, Space, UnixMillis};
use resp::args::Args;
use value::Limits;

pub use self::batches::{Batch, Batches, Logged, Scanned, Start};
pub use self::damage::DamagedFile;
pub use self::error::{LoadError, SnapshotError};
pub use self::files::Reader;
pub use self::progress::{Figures, Progress};
pub use self::snapshot::{Loader, Options, Summary};
use crate::origin::Writer;
use crate::{Persistence, SlotImports, StoredCatalog};

/// What is known about the data that a start has loaded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Recovery {
    /// Nothing casts doubt on them.
    Clean,
    /// A replica without persistence has loaded a snapshot of Redis, Valkey or an earlier release. They keep the file of
    /// a full sync, however old it gets.
    Leftover,
    /// A replica's AOF has writes beyond its recorded replication offset.
    Unverified,
    /// A primary's AOF no longer matches its recorded replication offset, as after a repair.
    Altered,
}

/// What loading needs from a server, apart from a keyspace.
pub trait Context {
    /// Its persistence.
    fn persistence(&self) -> &Persistence;
    /// The current configuration.
    fn config(&self) -> Arc<Config>;
    /// The sizes at which encodings change.
    fn limits(&self) -> Limits;
    /// Whether it is a replica.
    fn is_replica(&self) -> bool;
    /// Whether it starts as a primary that may write without the consent of other servers. It may wait for the disk.
    fn starts_writable(&self) -> bool;
    /// Encodes the LRU and LFU data of keys.
    fn access_clock(&self, now: UnixMillis) -> AccessClock;
    /// Removes all function libraries.
    fn flush_functions(&self);
    /// Adds a function library.
    fn load_function(&self, code: &[u8], replace: bool) -> Result<(), resp::error::Error>;
    /// Checks the definitions of indexes, without adding them.
    fn check_catalog(&self, record: &value::extension::AuxRecord) -> Result<(), resp::error::Error>;
    /// Checks the first line of a function library, without adding it.
    fn check_function(&self, code: &[u8]) -> Result<(), resp::error::Error>;
}

/// Applies files to the live keyspace. It holds the global lock between two calls.
pub trait Importer {
    /// The whole keyspace.
    fn space(&mut self) -> Space<'_>;
    /// A file of commands starts, with database 0 selected.
    fn begin_file(&mut self);
    /// Applies commands, and reports each that has had no effect. Returns how many have run; loading skips some.
    fn apply(&mut self, commands: &[Logged<'_>], refused: OnRefusal<'_, LoadError>) -> Result<u64, LoadError>;
    /// Applies one command.
    fn execute(&mut self, args: Args<'_>) -> Result<(), Refused>;
    /// Removes all that has been loaded.
    fn flush(&mut self);
    /// Writes all that has been loaded to the snapshot file.
    fn save(&mut self) -> Result<(), crate::save::SaveError>;
    /// The data now come from this writer.
    fn inherit(&mut self, writer: Writer);
    /// A snapshot has been loaded that has the keys of these imports.
    fn open_slot_imports(&mut self, _imports: &SlotImports) {}

    /// A snapshot has been loaded that has this state of an active-active site, or none.
    fn restore_site(&mut self, _state: Option<&[u8]>) {}
    /// A snapshot has been loaded that has these definitions of indexes.
    fn restore_catalog(&mut self, _catalog: &StoredCatalog) {}
    /// Called after each piece of a file and each batch, with its number of keys or commands. It may release the lock meanwhile.
    fn pause(&mut self, keys: u64) -> Result<(), LoadError>;
    /// Whether the data were flushed during a pause, as when a cluster node joins another shard.
    fn was_flushed(&self) -> bool;
}

/// Why an imported command has had no effect.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refused {
    /// This server does not have the command. The text is the error that a client would get.
    Unknown(Vec<u8>),
    /// The command replied with this error.
    Failed(Vec<u8>),
}

/// Gets each refused command of a log, in order. An error ends the load. Nothing after an unknown command has run then, but
/// commands after one that has failed may have.
pub type OnRefusal<'r, E> = &'r mut dyn FnMut(&Logged<'_>, Refused) -> Result<(), E>;

/// The microseconds that so many keys take under `key-load-delay`: a negative one says how many keys share one.
pub fn delay_micros(delay: i32, keys: u64) -> u128 {
    match delay {
        0.. => u128::from(keys) * delay.unsigned_abs() as u128,
        _ => u128::from(keys / u64::from(delay.unsigned_abs())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_is_per_key_or_shared_by_several() {
        assert_eq!(delay_micros(50, 3), 150);
        assert_eq!(delay_micros(-10, 35), 3);
        assert_eq!(delay_micros(0, 35), 0);
    }
}
