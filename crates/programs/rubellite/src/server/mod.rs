//! `rubellite server`: from arguments to a running server.
//!
//! ```text
//!   arguments, redis.conf ─► load ─► prepare: log, daemon, Server ─► listeners ─► pid file ─► threads ─► exit
//!                              └───► check: the same steps, without effects
//! ```
//!
//! `start.rs` has that order. A Sentinel is the same server with other commands: it has one I/O thread, no link, no data, and a thread that watches
//! (`sentinel.rs`). The member of a group runs one beside its server (`member_sentinel.rs`).

mod aof_databases;
mod archive;
mod archive_restore;
mod check;
mod checker;
mod clients;
mod console;
mod control;
mod descriptors;
pub mod disk;
mod dry_disk;
mod exit;
mod facts;
mod first_load;
mod group_port;
mod group_probe;
pub mod host;
pub mod listeners;
pub mod load;
mod member_sentinel;
mod migrator;
mod offline;
mod ownership;
pub mod page;
mod peer_check;
mod peers;
mod prepare;
mod pulse;
mod replica;
mod reread;
mod running;
mod sentinel;
pub mod settings;
mod site;
pub mod start;
mod thread;
mod threads;
pub mod tls;
mod traces;
mod watchdog;

pub use offline::offline;
pub use start::{main, sentinel_main};
