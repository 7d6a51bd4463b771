//! Snapshot writing, as a state machine without I/O.
//!
//! | topic | location |
//! |---|---|
//! | starting a snapshot and scanning the keyspace | `snapshot.rs`, `spool.rs` |
//! | encoding keys | `records.rs` |
//! | reporting keys that the format cannot store | `missing.rs` |
//!
//! The driver (a runtime thread or the simulator) supplies files and time.
#![forbid(unsafe_code)]

pub mod aof;
pub mod missing;
pub mod records;
pub mod snapshot;
pub mod spool;
pub mod staging;
