//! Local deployments in one command: `rubellite up`, `rubellite status` and `rubellite down`.
//!
//! ```text
//!   up primary-replica ──recipe──► nodes ──► D/topology            shape, names, ports: what `down` and the next `up` read
//!                                            D/primary/redis.conf   an ordinary configuration file, written once
//!                                            D/primary/…            its pid file, log and data
//!                        processes in the background ──► INFO until healthy ──► a table
//! ```
//!
//! Each node has an ordinary configuration file and could be started by hand, in its directory.
//!
//! Invariants
//! 1. An existing configuration file is kept: `up` on an existing directory starts the stopped nodes as they are configured.
//!    Only paths into the directory's former place are changed (`relocate.rs`).
//! 2. A process is signalled only after it is identified as part of this deployment, by its INFO (process ID and
//!    configuration file) or its working directory.
//! 3. Waits poll for a state and time out when there is no progress (`PATIENCE`).
//! 4. If `up` fails or is interrupted, it stops what it started. Nodes that have joined and only report that they are not ready
//!    keep running.
//!
//! `--tls` creates a private CA and TLS-only nodes (`node.rs`). `--metrics-port` writes files for Prometheus and
//! Grafana (`monitoring.rs`). `--proxy` adds a proxy in front of the nodes (`proxy.rs`).
//!
//! `--durable` sets `durability replicated` and waits for a complete roster (`durable.rs`).
//!
//! A shape (`shape.rs`) defines the nodes, how they are joined, the health check and the suggested next commands.
//!
//! The exit code is 0 when the deployment is healthy or was stopped; otherwise it is 1, with the reason on standard error.

#![forbid(unsafe_code)]

mod down;
mod durable;
mod error;
mod folder;
mod group;
mod grow;
mod health;
mod monitoring;
pub mod node;
mod options;
mod probe;
pub mod process;
mod proxy;
mod relocate;
mod screen;
mod shape;
mod status;
mod up;

use std::time::Duration;

use arguments::{Arguments, Failure};

pub use error::Error;
pub use folder::FILE;
pub use group::open_directory;
pub use options::{DOWN, UP};

/// How long nothing may change before waiting ends.
const PATIENCE: Duration = Duration::from_secs(30);

/// How often is looked.
const INTERVAL: Duration = Duration::from_millis(25);

/// Runs `rubellite up`.
pub fn up_main(arguments: Arguments) -> Result<(), Failure> {
    up::run(&options::Up::read(arguments)?).map_err(Failure::of)
}

/// Runs `rubellite status`.
pub fn status_main(mut arguments: Arguments) -> Result<(), Failure> {
    status_of(&options::folder(&mut arguments)?)
}

/// The same for this directory.
pub fn status_of(directory: &std::path::Path) -> Result<(), Failure> {
    operate::status_of(&status::servers(directory).map_err(Failure::of)?)
}

/// Runs `rubellite down`.
pub fn down_main(mut arguments: Arguments) -> Result<(), Failure> {
    down::run(&options::folder(&mut arguments)?).map_err(Failure::of)
}
