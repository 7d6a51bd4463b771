//! Live migration from Redis or Valkey: `rubellite adopt`, on the frame of [`operate`].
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
//! | `options`, `error` | command line and errors |
//! | `deployment`, `pair` | the surveyed deployment and its kind; an old server with its replacement |
//! | `checks`, `inherit` | checks common to all kinds; configuration and users to carry over |
//! | `record`, `step`, `recipe` | the progress file; doing and undoing steps; the interface of a deployment kind |
//! | `work`, `ours` | the context of a step; the new servers |
//! | `guard`, `last_copy` | `repl-sync-guard` on the new servers; what happens when one side has lost the data |
//! | `mirror`, `link_tls`, `serving` | users and settings at a switchover; TLS on the link; the probe of the address |
//! | `place/` | standalone, replicated and Sentinel deployments: the new server takes over the old address |
//! | `cluster/` | clusters: new nodes join as replicas and are promoted |
//!
//! To add a kind, write a `recipe::Recipe` and name it in `run::recipe`.

#![forbid(unsafe_code)]

mod checks;
mod cluster;
mod deployment;
mod error;
mod guard;
mod inherit;
mod last_copy;
mod link_tls;
mod mirror;
mod options;
mod ours;
mod pair;
mod place;
mod recipe;
mod record;
mod run;
mod serving;
mod step;
mod unsupported;
mod way_back;
mod work;

use arguments::{Arguments, Failure};

pub use options::GRAMMAR;

/// Runs `rubellite adopt`.
pub fn main(arguments: Arguments) -> Result<(), Failure> {
    run::run(&options::read(arguments)?).map_err(|error| Failure::Error(error.exit_code(), error.to_string()))
}
