//! One complete server, without I/O.
//!
//! ```text
//!   runtime ── bytes of a client ─► Worker ─ parse ─► admission ─► plan ─► engine unit ─► reply in the client's output
//!                                     │                  │                    └─ journal, events, served waiters
//!                                     │                  └─ Control: role, pause, loading, users, config (one value)
//!                                     └─ commands/*.rs: the control commands, one file per container
//! ```
//!
//! | topic | location |
//! |---|---|
//! | the server's components | `server.rs` |
//! | admission checks and their order | `control.rs`, `run/admission.rs` |
//! | command execution | `client/worker.rs`, then `run/` |
//! | blocked, parked and paused clients | `client/waiting.rs` |
//! | client limits and timeouts | `client/limits.rs` |
//! | primary and replica roles | `replication/`, `replica/` |
//! | applying commands and snapshots of other servers and of files | `import/` |
//! | Sentinel mode | `sentinel.rs` |
//! | restart of a primary that Sentinels monitor | `replication/watched.rs` |
//! | `FAILOVER` | `replication/failover.rs` |
//! | function libraries | `data/functions.rs` |
//! | starting saves, and loading at startup | `persistence/` |
//! | side effects of a commit | `run/hooks.rs` |
//! | assembly, periodic tasks, snapshots | `drive/` |
//!
//! The crate does not depend on `runtime`: sockets, files, threads, clocks and entropy come through the platform trait
//! [`platform::Platform`]. Its modules are layered, which `xtask/src/tidy/rooms.rs` checks.
#![forbid(unsafe_code)]

pub mod busy;
pub mod clients;
pub mod cluster;
pub mod cluster_bus;
pub mod commands;
pub mod control;
pub mod drive;
pub mod expiry;
pub mod frozen;
pub mod functions;
pub mod import;
pub mod info;
pub mod life;
pub mod maxmemory;
pub mod migrate;
pub mod missed_expiry;
pub mod persistence;
pub mod replica;
pub mod replication;
pub mod run;
pub mod sentinel;
pub mod server;
pub mod shutdown;
pub mod testing;
pub mod users;
pub mod watchdog;
pub mod watched;
pub mod worker;
