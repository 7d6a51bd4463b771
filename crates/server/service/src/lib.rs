//! One complete server without I/O: the core (crate `node`) with its features, control commands, `INFO` and background work.
//!
//! Each module uses only those above it in this table, which `cargo xtask tidy` checks.
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`features`] | What is attached to the core |
//! | [`sync_guard`] | What `repl-sync-guard` checks at both ends of a replication link |
//! | [`sync_checks`] | What a cluster node checks there |
//! | [`compression`] | Background compression of values: when it runs, and for how long |
//! | [`defrag`] | Active defragmentation: when it runs, and for how long |
//! | [`health`] | What impairs this server or its replicas |
//! | [`levelling`] | The winner of a takeover fetches what other members have beyond its log |
//! | [`takeover`] | Timers and promotions of `durability replicated` |
//! | [`reconfigure`] | Puts another configuration or other users into effect |
//! | [`shared`] | Users and directives that belong to the deployment |
//! | [`group_port`] | Where the connections of the group port go |
//! | [`group`] | A member of a group: its start, and the steps that its state machine decides |
//! | [`named_cluster`] | The start of a node with `cluster NAME` |
//! | [`lost_slots`] | Such a node rewrites its AOF after giving slots away |
//! | [`replica`] | Applies what the primary sends |
//! | [`shutdown`] | The steps of a shutdown |
//! | [`watchdog`] | Reports stalls |
//! | [`info`] | `INFO` and the metrics |
//! | [`commands`] | The control commands |
//! | [`drive`] | Assembles a server, loads its data, and runs its background work |
//! | [`testing`] | A server with a fake platform, for tests |
#![forbid(unsafe_code)]

pub mod commands;
pub mod compression;
pub mod defrag;
pub mod drive;
pub mod features;
pub mod group;
pub mod group_port;
pub mod health;
pub mod info;
pub mod levelling;
pub mod lost_slots;
pub mod named_cluster;
pub mod reconfigure;
pub mod replica;
pub mod shared;
pub mod shutdown;
pub mod sync_checks;
pub mod sync_guard;
pub mod takeover;
pub mod testing;
#[cfg(test)]
mod tests;
pub mod watchdog;
