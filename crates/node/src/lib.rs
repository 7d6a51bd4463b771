//! One server, composed, without I/O.
//!
//! ```text
//!   runtime ── bytes of a client ─► Worker ─ parse ─► admission ─► plan ─► engine unit ─► reply in the client's output
//!                                     │                  │                    └─ journal, events, served waiters
//!                                     │                  └─ Control: role, pause, loading, users, config (one value)
//!                                     └─ commands/*.rs: the control commands, one file per container
//! ```
//!
//! | to see | look in |
//! |---|---|
//! | what a server consists of | `server.rs` |
//! | what may forbid a command, and in which order it is asked | `control.rs`, `run/admission.rs` |
//! | the way of a command | `client/worker.rs`, then `run/` |
//! | blocked, parked and paused clients | `client/waiting.rs` |
//! | what a client may use, and when it is closed | `client/limits.rs` |
//! | who follows us, and whom we follow | `replication/` |
//! | a server that is a Sentinel | `sentinel.rs` |
//! | a primary that Sentinels watch, when it comes back | `life/watched.rs` |
//! | a planned change of primary | `life/failover.rs` |
//! | libraries of functions | `data/functions.rs` |
//! | the append-only file, and what a start finds | `persistence/` |
//! | what a commit does outside the keyspace | `run/hooks.rs` |
//! | how a server is put together, its clock, its snapshots | `drive/` |
//!
//! The crate does not know `runtime`: sockets, files, threads, clocks and entropy reach it through [`world::World`]. Its rooms
//! stand on floors, and none uses one above its own (`xtask/src/tidy/rooms.rs`).
#![forbid(unsafe_code)]

pub mod client;
pub mod cluster;
pub mod commands;
pub mod control;
pub mod data;
pub mod drive;
pub mod info;
pub mod life;
pub mod migrate;
pub mod persistence;
pub mod replication;
pub mod run;
pub mod sentinel;
pub mod server;
pub mod stats;
pub mod testing;
pub mod world;
