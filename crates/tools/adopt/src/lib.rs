//! Live migration from Redis or Valkey (`rubellite adopt`), rolling upgrades (`rubellite upgrade`), `rubellite group` and `rubellite cluster`.
//!
//! ```text
//!   survey ─► Deployment ─► Recipe of its kind ─┬─► findings: OK, warning, blocker   ─► printed, nothing changed
//!                                               └─► pairs: old server, new server
//!   --apply: pairs ─► Record (a file) ─► steps: join ─► compare ─► hand over          recorded before and after
//!                                          ▲                          │
//!             back: the same, undone, last first ◄────────────────────┴─► finish: the old servers are detached
//! ```
//!
//! Until the switchover the old deployment is authoritative and Rubellite replicates it. Afterwards the roles are reversed,
//! so a rollback loses nothing.
//!
//! Invariants
//! 1. Without `--apply` nothing is changed or written.
//! 2. Two servers never accept writes for the same keys: the old primary is demoted before clients can reach the new one.
//! 3. Each step is recorded before it starts and after it ends. Steps are idempotent, so they can be redone or undone after
//!    a crash or Ctrl-C.
//! 4. Steps derive from the record, never from a new survey, so they do not depend on earlier progress.
//! 5. An old server is stopped only when the user asks for it.
//! 6. A server that has lost the data never replaces those of the other in its pair, and no command reports success.
//! 7. A switchover in either direction is undone unless clients can read and write afterwards.
//!
//! | module | responsibility |
//! |---|---|
//! | `words`, `screen`, `error` | command line, output and errors |
//! | `deployment`, `finding` | the surveyed deployment, its kind, and preflight findings |
//! | `checks`, `settings` | checks common to all kinds; configuration and users to carry over |
//! | `config_file`, `renames` | an old server's files with their includes; its renamed commands |
//! | `record`, `step`, `recipe` | the progress file; doing and undoing steps; the interface of a deployment kind |
//! | `work`, `ours`, `compare` | connections and waiting; the new servers; data comparison |
//! | `redial` | replacing a connection that was closed while it was idle |
//! | `guard`, `last_copy` | `repl-sync-guard` on the new servers; what happens when one side has lost the data |
//! | `mirror`, `link_tls`, `serving` | users and settings at a switchover; TLS on the link; the probe of the address |
//! | `place/` | standalone, replicated and Sentinel deployments: the new server takes over the old address |
//! | `cluster/` | clusters: new nodes join as replicas and are promoted |
//! | `grow/` | `--shards`: one server becomes a cluster behind a proxy |
//! | `upgrade/` | rolling upgrade of Rubellite servers |
//! | `group/` | the routine tasks of a group, built from the parts of `upgrade/` |
//! | `shards/` | `rubellite cluster`: makes a cluster match a layout |
//!
//! To add a kind, write a `recipe::Recipe` and name it in `deployment::Kind::recipe`.

#![forbid(unsafe_code)]

mod checks;
mod cluster;
mod compare;
mod config_file;
mod deployment;
mod error;
mod fence;
mod finding;
mod group;
mod grow;
mod guard;
mod last_copy;
mod link_tls;
mod mirror;
#[cfg(test)]
mod mock;
mod ours;
mod place;
mod recipe;
mod record;
mod redial;
mod renames;
mod run;
mod screen;
mod serving;
mod settings;
mod shards;
mod step;
mod upgrade;
mod words;
mod work;

/// The comparison of a primary and its replica, which the Kubernetes operator also runs before a cutover.
pub mod verify {
    pub use crate::compare::{Compared, check_paused, compare_links as compare};
    pub use crate::error::Error;
    pub use crate::work::Link;
}

use std::ffi::OsString;
use std::io::Write;

pub use group::Backups;

/// Runs `rubellite adopt`: `args` begins with the program's name. The exit code is 0 when what was asked for is done, 1 when
/// something is in the way, 2 when nobody could look.
pub fn main(args: &[OsString]) -> i32 {
    let result = words::parse(args.get(1..).unwrap_or_default()).and_then(|parsed| match parsed {
        words::Parsed::Print(text) => screen::print(&text),
        words::Parsed::Run(request) => run::run(&request),
    });
    let Err(error) = result else { return 0 };
    let _ = writeln!(std::io::stderr(), "rubellite adopt: {error}");
    error.exit_code()
}

/// Runs `rubellite upgrade`, with the same exit codes. `source` is this program's `rubellite_source_id`.
pub fn upgrade_main(args: &[OsString], source: &str) -> i32 {
    let Err(error) = upgrade::main(args.get(1..).unwrap_or_default(), source) else { return 0 };
    let _ = writeln!(std::io::stderr(), "rubellite upgrade: {error}");
    error.exit_code()
}

/// Runs `rubellite group`, with the same exit codes.
pub fn group_main(args: &[OsString], backups: Backups) -> i32 {
    let Err(error) = group::main(args.get(1..).unwrap_or_default(), backups) else { return 0 };
    let _ = writeln!(std::io::stderr(), "rubellite group: {error}");
    error.exit_code()
}

/// Runs `rubellite cluster`, with the same exit codes.
pub fn cluster_main(args: &[OsString]) -> i32 {
    let Err(error) = shards::main(args.get(1..).unwrap_or_default()) else { return 0 };
    let _ = writeln!(std::io::stderr(), "rubellite cluster: {error}");
    error.exit_code()
}
