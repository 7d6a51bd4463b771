//! Local deployments in one command: `rubellite up`, `rubellite status` and `rubellite down`.
//!
//! ```text
//!   up primary-replica ──recipe──► nodes ──► D/topology            shape, names, ports: what `down` and the next `up` read
//!                                            D/primary/redis.conf   an ordinary configuration file, written once
//!                                            D/primary/…            its pid file, log and data
//!                        processes in the background ──► INFO until healthy ──► a table
//! ```
//!
//! Each node has an ordinary configuration file and could be started by hand.
//!
//! Invariants
//! 1. An existing configuration file is never overwritten: `up` on an existing directory starts the stopped nodes as they
//!    are configured.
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
mod probe;
pub mod process;
mod proxy;
mod screen;
mod shape;
mod status;
mod up;
mod words;

use std::ffi::OsString;
use std::io::Write;
use std::time::Duration;

pub use error::Error;
pub use group::open_directory;

/// How long nothing may change before waiting ends.
const PATIENCE: Duration = Duration::from_secs(30);

/// How often is looked.
const INTERVAL: Duration = Duration::from_millis(25);

/// Runs `up`: `args` begins with the program's name. The result is the exit code.
pub fn up_main(args: &[OsString]) -> i32 {
    finish(words::Up::parse(args.get(1..).unwrap_or_default()).map_err(Error::from).and_then(|request| match request {
        words::Request::Help => screen::print(words::UP_HELP),
        words::Request::Run(up) => up::run(&up),
    }))
}

/// Runs `status`.
pub fn status_main(args: &[OsString]) -> i32 {
    finish(words::Down::parse(args.get(1..).unwrap_or_default(), "status").map_err(Error::from).and_then(|request| {
        match request {
            words::Request::Help => screen::print(words::STATUS_HELP),
            words::Request::Run(asked) => status::run(&asked.folder),
        }
    }))
}

/// Runs `down`.
pub fn down_main(args: &[OsString]) -> i32 {
    finish(words::Down::parse(args.get(1..).unwrap_or_default(), "down").map_err(Error::from).and_then(|request| {
        match request {
            words::Request::Help => screen::print(words::DOWN_HELP),
            words::Request::Run(down) => down::run(&down),
        }
    }))
}

fn finish(result: Result<(), Error>) -> i32 {
    let Err(error) = result else { return 0 };
    // Nobody may be there to read it.
    let _ = writeln!(std::io::stderr(), "rubellite: {error}");
    1
}
