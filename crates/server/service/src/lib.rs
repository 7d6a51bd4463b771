//! One complete server without I/O: the core (crate `node`) with its features, control commands, `INFO` and background work.
//!
//! Each module uses only those above it in this table, which `cargo xtask tidy` checks.
//!
//! | Module | Responsibility |
//! |---|---|
//! | [`features`] | What is attached to the core |
//! | [`compression`] | Background compression of values: when it runs, and for how long |
//! | [`defrag`] | Active defragmentation: when it runs, and for how long |
//! | [`durability`] | What protects the data across a sync or a change of the primary |
//! | [`reconfigure`] | Puts another configuration or other users into effect |
//! | [`revocations`] | Keeps a restart from undoing the removal of a user or password |
//! | [`shared`] | Users and directives that belong to the deployment |
//! | [`group`] | A member of a group: its start, its group port, and the steps that its state machine decides |
//! | [`named_cluster`] | A node with `cluster NAME`: its start, and the rewrite of its AOF after it has given slots away |
//! | [`replica`] | Applies what the primary sends |
//! | [`restart`] | The conditions under which a server restarts itself |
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
pub mod durability;
pub mod features;
pub mod group;
pub mod info;
pub mod named_cluster;
pub mod reconfigure;
pub mod replica;
pub mod restart;
pub mod revocations;
pub mod shared;
pub mod shutdown;
pub mod testing;
#[cfg(test)]
mod tests;
pub mod watchdog;
