//! Test harness for real server processes.
//!
//! ```text
//!   Program ──── a directory of binaries: Rubellite, Valkey or Redis
//!      │
//!   Builder ──── starts a Group (replicas, Sentinels), Members or a Cluster, which a Load writes to and checks
//!      │
//!   Server  ──── one process with its own directory and port; its log; kill −9, restart, shell commands
//!      │ connect            │ through
//!   Connection            Proxy ── a TCP link that a test can cut and restore; Hosts ── network namespaces
//!      │ run
//!   Reply   ──── shown in the notation of `redis-cli`, in which tests and specs state what they expect
//! ```
//!
//! Invariants:
//!
//! 1. A test waits for an event (a log line, a condition), never for an amount of time. The one place that looks
//!    again and again is [`wait::until`].
//! 2. No port is fixed and no directory is shared, so all tests may run at once.
//! 3. A process ends with the value that owns it, in a test that panics as well.
//! 4. This crate speaks the protocol with code of its own: an error in the server's reader or writer cannot hide
//!    behind the same error in the test.
//! 5. A missing prerequisite fails the test ([`require`]), and a test that hangs ends the run.
//!
//! | variable | meaning |
//! |---|---|
//! | `RUBELLITE_BIN` | the server to test in place of the one that cargo built; a real Valkey checks the tests themselves |
//! | `RUBELLITE_PEERS` | a directory with Valkey and Redis in `bin/`; without it they are looked up on `PATH` |
//! | `RUBELLITE_RELEASED` | the source of the last release, built in its `target/debug`; without it, it is built from git history |
//! | `RUBELLITE_SEED` | varies all random workloads; 0 by default |
//! | `RUBELLITE_TEST_TIMEOUT` | the seconds that one test may take; 600 by default |

#![forbid(unsafe_code)]

mod builder;
pub mod cluster;
mod connection;
pub mod dataset;
mod hosts;
pub mod load;
mod log;
pub mod members;
pub mod page;
pub mod ports;
pub mod power;
mod program;
mod proxy;
mod reply;
pub mod require;
pub mod sentinels;
mod server;
mod shell;
mod supervise;
pub mod tls;
pub mod wait;
pub mod words;
pub mod workload;

pub use builder::Builder;
pub use cluster::Cluster;
pub use connection::{Access, Connection, encode};
pub use hosts::{Fault, Host, Hosts};
pub use members::Members;
pub use program::{Program, absent, profile, released};
pub use proxy::Proxy;
pub use reply::Reply;
pub use require::{ioredis, python};
pub use sentinels::Group;
pub use server::{Output, Server};
pub use shell::Shell;
pub use supervise::children;
