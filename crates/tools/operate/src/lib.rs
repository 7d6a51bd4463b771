//! The frame of the tools that change a running deployment, and three of them. `adopt`, `topology` and the operator build on it.
//!
//! | module | responsibility |
//! |---|---|
//! | [`link`], `redial` | the connection to a server; replacing one that was closed while it was idle |
//! | [`wait`], [`interrupt`] | waiting for progress; Ctrl-C |
//! | [`screen`], [`finding`], `error` | output, the results of preflight checks, and errors |
//! | [`compare`] | whether two servers hold the same data |
//! | [`settings`], [`config_file`], [`renames`] | a server's settings and users; its files; its renamed commands |
//! | `fence` | stopping the writes of a group |
//! | [`upgrade`] | `rubellite upgrade`: a rolling restart |
//! | `group` | `rubellite group`: the routine tasks of a group, built from the parts of `upgrade` |
//! | [`cluster`] | `rubellite cluster`: makes a cluster match a layout |
//!
//! The exit code of each tool is 0 on success, 1 on a blocker or a failed step, and 2 on bad arguments or an unreachable server.

#![forbid(unsafe_code)]

pub mod cluster;
pub mod compare;
pub mod config_file;
mod error;
mod fence;
pub mod finding;
mod group;
pub mod interrupt;
pub mod link;
#[cfg(any(test, feature = "mock"))]
pub mod mock;
mod redial;
pub mod renames;
pub mod screen;
pub mod settings;
pub mod upgrade;
pub mod wait;

use std::ffi::OsString;
use std::io::Write;

pub use error::{Error, Result};
pub use group::Backups;
use upgrade::directory::OpenDirectory;

/// Runs `rubellite upgrade`. `args` begins with the program's name, and `source` is this program's `rubellite_source_id`.
pub fn upgrade_main(args: &[OsString], source: &str, open_directory: OpenDirectory) -> i32 {
    exit_code("upgrade", upgrade::main(args.get(1..).unwrap_or_default(), source, open_directory))
}

/// Runs `rubellite group`.
pub fn group_main(args: &[OsString], backups: Backups) -> i32 {
    exit_code("group", group::main(args.get(1..).unwrap_or_default(), backups))
}

/// Runs `rubellite cluster`.
pub fn cluster_main(args: &[OsString]) -> i32 {
    exit_code("cluster", cluster::main(args.get(1..).unwrap_or_default()))
}

fn exit_code(tool: &str, result: Result<()>) -> i32 {
    let Err(error) = result else { return 0 };
    let _ = writeln!(std::io::stderr(), "rubellite {tool}: {error}");
    error.exit_code()
}
