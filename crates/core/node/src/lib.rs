//! The core of a server, without I/O. Crate `service` adds the features, the control commands and the background work.
//!
//! ```text
//!   runtime ── bytes of a client ─► Worker ─ parse ─► admission ─► plan ─► engine operation ─► reply in the client's output
//!                                     │                  │                    └─ journal, events, served waiters
//!                                     │                  └─ Control: role, pause, loading, users, config (one value)
//!                                     └─ the table of control commands, which it is given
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
//! | [`clock`] | The wall clock, checked against those of the witnesses |
//! | [`life`] | Start time, shutdown state, thread activity, `DEBUG` switches |
//! | [`clients`] | The client registry, mailboxes, client memory, tracking and `MONITOR` |
//! | [`busy`] | Long-running operations, for `-BUSY` and `SCRIPT KILL` |
//! | [`functions`] | Function libraries |
//! | [`maxmemory`] | How far memory use is above the limit |
//! | [`missed_expiry`] | Shards in which active expiry is overdue |
//! | [`frozen`] | Keys that `MIGRATE` is sending |
//! | [`users`] | ACL users from the configuration and the ACL file |
//! | [`cluster`] | The cluster state machine and its file, routing, keys that were set aside |
//! | [`watched`] | The Sentinels that monitor this server |
//! | [`handlers`] | Which handler serves each command, and what it locks |
//! | **Core** | |
//! | [`handle`] | The parts that a feature may use |
//! | [`feature`] | The events that a feature receives |
//! | [`server`] | Composes the subsystems |
//! | [`run`] | The path of a request, in stages: admission, locking, execution, effects, waiting |
//! | [`slot_keys`] | The keys of a hash slot: counting, deleting, setting aside |
//! | [`import`] | Applies the commands and snapshots of other servers and of files |
//! | **Tasks** | Use an executor on behalf of a subsystem |
//! | [`expiry`] | Active expiry |
//! | [`migrate`] | `MIGRATE` |
//! | [`persistence`] | Starting saves, and moving the files |
//! | [`replication`] | The primary's side, role changes, `FAILOVER`, the restart of a monitored primary |
//! | [`cluster_actions`] | Applies the decisions of the cluster's state machine |
//! | **Top** | |
//! | [`worker`] | The clients of one I/O thread: pipelines, waits, held replies |
//!
//! The crate does not depend on `runtime`: sockets, files, threads, clocks and entropy come through [`platform::Platform`].
#![forbid(unsafe_code)]

pub mod busy;
pub mod clients;
pub mod clock;
pub mod cluster;
pub mod cluster_actions;
pub mod control;
pub mod expiry;
pub mod feature;
pub mod frozen;
pub mod functions;
pub mod handle;
pub mod handlers;
pub mod import;
pub mod life;
pub mod maxmemory;
pub mod migrate;
pub mod missed_expiry;
pub mod persistence;
pub mod replication;
pub mod run;
pub mod server;
pub mod slot_keys;
pub mod users;
pub mod watched;
pub mod worker;
