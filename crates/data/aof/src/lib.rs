//! The append-only file format: the manifest, file names and command streams.
//!
//! ```text
//!   appendonlydir/
//!     appendonly.aof.manifest           which files, in which order                                         manifest
//!     appendonly.aof.position           a checksum, and the replication id and offset                       position
//!     appendonly.aof.lineage            its order among the snapshots                                       lineage
//!     appendonly.aof.3.base.rdb         the state at one point: a snapshot, or commands that make it
//!     appendonly.aof.7.incr.aof         what came after it                                                  scan
//!     appendonly.aof.8.incr.aof
//!
//!   an increment:   #TS:1700000000   SELECT 9 │ the stream's bytes, unchanged, annotations between units
//!                   if wanted        if needed
//! ```
//!
//! - [`manifest::Manifest`]: reads and writes the list of files, with the checks and messages of Redis and Valkey.
//! - [`name::Names`]: file names.
//! - [`scan::Scanner`]: parses commands and annotations from chunks of any size, and tracks the end of the last complete
//!   command or transaction, to which a truncated file is cut back.
//! - [`position`]: the replication ID and offset of the files.
//! - [`lineage`]: whether the snapshot or the AOF is later.
//! - [`annotation`]: comment lines between commands.
//! - [`frame`]: the annotations that give each flush its replication offset and a checksum.
//!
//! Invariants:
//! 1. No input panics, and memory is bounded by the bytes received.
//! 2. Valkey and Redis 7 or later load every file that this crate writes.
#![forbid(unsafe_code)]

pub mod annotation;
pub mod frame;
pub mod lineage;
pub mod manifest;
pub mod name;
pub mod position;
pub mod scan;

pub use annotation::Annotation;
pub use manifest::{File, Manifest, Role};
pub use name::Names;
pub use scan::{Item, Lack, Place, Scanner, Tail};

/// Whether a file that begins with these bytes (6 are enough) begins with a snapshot, which Valkey may have compressed.
pub fn begins_with_snapshot(bytes: &[u8]) -> bool {
    [&b"REDIS0"[..], b"VALKEY", b"VCS"].iter().any(|magic| bytes.starts_with(magic))
}
