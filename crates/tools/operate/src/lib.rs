//! The frame of the tools that change a running deployment, and five of them. `adopt`, `topology` and the operator build on it.
//!
//! | module | responsibility |
//! |---|---|
//! | [`link`], `redial` | the connection to a server; replacing one that was closed while it was idle |
//! | [`wait`], [`interrupt`] | waiting for progress; Ctrl-C |
//! | [`screen`], [`finding`], `error` | output, the results of preflight checks, and errors |
//! | [`scan_compare`] | whether any two servers hold the same data, read key by key |
//! | [`settings`], [`config_file`], [`renames`] | a server's settings and users; its files; its renamed commands |
//! | [`refusal`] | why a server refuses to restart |
//! | `fence` | stopping the writes of a group |
//! | [`upgrade`] | `rubellite upgrade`: a rolling restart |
//! | `group` | `rubellite group`: the routine tasks of a group, built from the parts of `upgrade` |
//! | `offset_compare` | `rubellite compare`: whether the copies of each shard hold the same data at one offset |
//! | `moving` | `rubellite move`: copies a running deployment into another, and cuts over |
//! | [`cluster`] | `rubellite cluster`: makes a cluster match a layout |
//!
//! The exit code of each tool is 0 on success, 1 on a blocker or a failed step, and 2 on bad arguments or an unreachable server.

#![forbid(unsafe_code)]

pub mod cluster;
pub mod config_file;
mod error;
mod fence;
pub mod finding;
mod group;
pub mod interrupt;
pub mod link;
#[cfg(any(test, feature = "mock"))]
pub mod mock;
mod moving;
mod offset_compare;
mod redial;
pub mod refusal;
pub mod renames;
pub mod scan_compare;
pub mod screen;
pub mod settings;
pub mod upgrade;
pub mod wait;

use arguments::{Arguments, Failure};

pub use cluster::GRAMMAR as CLUSTER;
pub use error::{Error, Result};
pub use group::{
    Backups, COMMON as TASK_FLAGS, GRAMMAR as GROUP, Local, RESTART, ROTATE_PASSWORD, SHARDS as SHARD_FLAGS, STATUS,
    WAIT,
};
pub use moving::GRAMMAR as MOVE;
pub use offset_compare::GRAMMAR as COMPARE;
use upgrade::directory::OpenDirectory;
pub use upgrade::options::GRAMMAR as UPGRADE;

/// Runs `rubellite upgrade`. `source` is this program's `rubellite_source_id`.
pub fn upgrade_main(arguments: Arguments, source: &str, open_directory: OpenDirectory) -> Result<(), Failure> {
    upgrade::main(arguments, source, open_directory).map_err(failure)
}

/// Runs `rubellite group`.
pub fn group_main(mut arguments: Arguments, backups: Backups) -> Result<(), Failure> {
    task_main(&arguments.operands.pop_front().unwrap_or_default().to_string_lossy(), arguments, backups)
}

/// Runs a task of `rubellite group` as a program of its own.
pub fn task_main(name: &str, arguments: Arguments, backups: Backups) -> Result<(), Failure> {
    group::main(name, arguments, backups).map_err(failure)
}

/// Runs `rubellite status` for servers that `up` has not started.
pub fn status_main(arguments: Arguments) -> Result<(), Failure> {
    group::status(arguments).map_err(Failure::of)
}

/// Runs it for the servers of a directory.
pub fn status_of(nodes: &[Local]) -> Result<(), Failure> {
    group::run_local(nodes).map_err(Failure::of)
}

/// Runs `rubellite cluster`.
pub fn cluster_main(arguments: Arguments) -> Result<(), Failure> {
    cluster::main(arguments).map_err(failure)
}

/// Runs `rubellite move`.
pub fn move_main(arguments: Arguments) -> Result<(), Failure> {
    moving::main(arguments, |access| group::Verdict::ask(access, &[]).obstacle()).map_err(failure)
}

/// Runs `rubellite compare`.
pub fn compare_main(arguments: Arguments) -> Result<(), Failure> {
    offset_compare::main(arguments).map_err(failure)
}

fn failure(error: Error) -> Failure {
    Failure::Error(error.exit_code(), error.to_string())
}
