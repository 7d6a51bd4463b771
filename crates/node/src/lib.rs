//! One complete server, without I/O.
//!
//! ```text
//!   runtime ── bytes of a client ─► Worker ─ parse ─► admission ─► plan ─► engine operation ─► reply in the client's output
//!                                     │                  │                    └─ journal, events, served waiters
//!                                     │                  └─ Control: role, pause, loading, users, config (one value)
//!                                     └─ commands/*.rs: the control commands, one file per container
//! ```
//!
//! The top-level modules form a strict order: each uses only those above it in this table. `cargo xtask tidy` reads the table and
//! checks the imports. It also checks that `impl Server` and `impl Executor` appear only in `server` and `run`, because a method that
//! a later module adds could be called from an earlier one without an import.
//!
//! | Module | Responsibility |
//! |---|---|
//! | **Shared state** | Private fields; given the handles that it needs, never the server |
//! | [`control`] | Role, pauses, users and configuration, as one immutable value |
//! | [`life`] | Start time, shutdown state, thread activity, `DEBUG` switches |
//! | [`clients`] | The client registry, mailboxes, client memory, tracking and `MONITOR` |
//! | [`busy`] | Long-running operations, for `-BUSY` and `SCRIPT KILL` |
//! | [`functions`] | Function libraries |
//! | [`maxmemory`] | How far memory use is above the limit |
//! | [`missed_expiry`] | Shards in which active expiry is overdue |
//! | [`frozen`] | Keys that `MIGRATE` is sending |
//! | [`users`] | ACL users from the configuration and the ACL file |
//! | [`cluster`](crate::cluster) | The cluster state machine and its file, routing, keys that were set aside |
//! | [`archive`](crate::archive) | Progress and errors of continuous backups |
//! | [`watched`] | The Sentinels that monitor this server |
//! | [`sentinel`](crate::sentinel) | Sentinel mode |
//! | [`sites`] | Tells an active-active site of the role, the slots and the configuration |
//! | [`handlers`] | Which handler serves each command, and what it locks |
//! | **Core** | |
//! | [`server`] | Composes the subsystems |
//! | [`run`] | The executor: admission, lock planning, transactions, scripts, eviction, side effects of a commit |
//! | [`import`] | Applies the commands and snapshots of other servers and of files |
//! | **Drivers** | Use an executor on behalf of a subsystem |
//! | [`expiry`] | Active expiry |
//! | [`defrag`] | Active defragmentation: when it runs, and for how long |
//! | [`migrate`] | `MIGRATE` |
//! | [`persistence`](crate::persistence) | Starting saves, and moving the files |
//! | [`replication`](crate::replication) | The primary's side, role changes, `FAILOVER`, the restart of a monitored primary |
//! | [`cluster_bus`] | The links of the cluster bus, and the actions of its state machine |
//! | [`replica`] | Applies what the primary sends |
//! | [`takeover`] | Timers and promotions of `durability replicated` |
//! | [`site_links`] | The links of an active-active site |
//! | [`shutdown`] | The steps of a shutdown |
//! | [`watchdog`] | Reports stalls |
//! | **Top** | |
//! | [`worker`] | The clients of one I/O thread: pipelines, waits, held replies |
//! | [`info`] | `INFO` and the metrics |
//! | [`commands`](crate::commands) | The control commands |
//! | [`drive`] | Assembles a server, loads its data, and runs its background work |
//! | [`testing`] | A server with a fake platform, for tests |
//!
//! The crate does not depend on `runtime`: sockets, files, threads, clocks and entropy come through [`platform::Platform`].
#![forbid(unsafe_code)]

pub mod archive;
pub mod busy;
pub mod clients;
pub mod cluster;
pub mod cluster_bus;
pub mod commands;
pub mod control;
pub mod defrag;
pub mod drive;
pub mod expiry;
pub mod frozen;
pub mod functions;
pub mod handlers;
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
pub mod site_links;
pub mod sites;
pub mod takeover;
pub mod testing;
pub mod users;
pub mod watchdog;
pub mod watched;
pub mod worker;
