//! Continuous backups and point-in-time restore. The crate does no I/O and reads no clock: objects come and go through a [`Store`].
//!
//! ```text
//!   journal ─► Feed ─► Uploader ─► logs ──┐          ┌─► Catalog ─► Plan ─► Target (a server that loads)
//!   snapshot ────────► Archiver ─► bases ─┴─► Store ─┴─► retention
//! ```
//!
//! | Topic | Location |
//! |---|---|
//! | Object names and JSON documents; the encoding of a log | `format.rs`, `segment.rs` |
//! | The part of the journal that is not archived yet | `feed.rs` |
//! | Uploading logs, and following failovers | `uploader.rs`, `writer.rs`, `standby.rs` |
//! | Whether a server may write to an archive | `lineage/` |
//! | Bases, maintenance and status | `archiver.rs`, `maintenance.rs`, `retention.rs`, `clock.rs` |
//! | Which times can be restored | `catalog.rs`, `spans.rs` |
//! | Choosing the objects of a restore, and reading them | `plan/`, `read.rs` |
//! | A consistent restore of a cluster whose keys were moving | `plan/cluster.rs` |
//!
//! Times are Unix milliseconds. The data *at* time `t` are the result of every write that was journaled before `t`.
#![forbid(unsafe_code)]

mod archiver;
pub mod catalog;
mod clock;
pub mod driver;
mod error;
mod feed;
pub mod format;
mod idle;
mod lineage;
mod listing;
mod maintenance;
pub mod plan;
pub mod read;
mod retention;
mod segment;
mod situation;
mod spans;
mod standby;
mod store;
pub mod time;
mod uploader;
mod writer;

pub use archiver::{Archiver, Status, Timeline};
pub use error::{Error, Refusal};
pub use listing::last_uploads;
pub use maintenance::{Expired, Maintenance, Policy};
pub use read::Checksum;
pub use situation::{Loaded, Local, Situation};
pub use store::{END, Listing, Object, Replies, Requests, Store, StoreError};
pub use uploader::Uploader;
