//! Replication, without I/O.
//!
//! ```text
//!                    ┌──────────────────── State ────────────────────┐
//!   REPLICAOF ─────► │ role · link to the primary · replicas · FAILOVER │ ─► Action, FailoverStep
//!   PSYNC, ACK, tick └───────────────────────────────────────────────┘
//!
//!   bytes of the primary ─► Follower ─► Link ─┬─ handshake: PING, AUTH, REPLCONF, PSYNC
//!                                             ├─ a snapshot ────────────────────────────┬─► Local: the server's data
//!                                             └─ the stream ─► Cutter ─► atomic operations ──┘
//! ```
//!
//! - [`State`] is the state machine. It takes time and offsets as arguments. [`Replication`] shares it between threads.
//! - [`feed`] sends each replica its snapshot and the stream. A [`Screen`] ends the stream before a write that the replica cannot store.
//! - [`follower`] runs one connection to a primary after another. It uses [`link`] for the protocol and [`stream`] to split the
//!   command stream into atomic operations.
//! - [`compression`] negotiates `repl-compression`, and has the codecs of both ends.
//! - [`SyncGuard`] refuses a full sync that would destroy the only copy of the data.
//! - [`durability`] shares the machines of the crate `roster` between threads, and keeps their files.
//!
//! The driver owns sockets and files, runs commands, and takes the global lock.
#![forbid(unsafe_code)]

mod announced;
pub mod compression;
pub mod durability;
pub mod feed;
pub mod follower;
pub mod link;
mod resync;
mod screen;
mod shared;
mod state;
pub mod stream;
mod sync_guard;
mod sync_reason;

pub use announced::{Announced, DATA_STATE, NEWER_DATA, SYNC_REFUSED, Version, Wants};
pub use resync::Resync;
pub use screen::Screen;
pub use shared::Replication;
pub use state::{
    Action, FailoverRequest, FailoverStep, LinkStage, LinkStatus, Replica, Role, Stage, State, Target, Tick,
    backlog_info,
};
pub use sync_guard::SyncGuard;
pub use sync_reason::FullSyncReason;
