//! `rubellite move`: copies a running Redis, Valkey or Rubellite into another deployment without `PSYNC`, and cuts over.
//!
//! ```text
//!   close the target ─► track ─► copy all keys ─► recopy reported keys ─┬─► end of a rehearsal
//!                                      ▲                                └─► hold ─► drain ─► fence ─► drain ─► open ─► audit
//!                                      └──── release the source ◄── a failover, a lost connection, a flush
//! ```
//!
//! Invariants
//! 1. Only a closed target is written to, or one that has no `moving-from` and was named with `--replace`.
//! 2. The target opens only after a drain that began when the source could no longer take writes.
//! 3. The source is released only while the target is certain to be closed.
//! 4. An attempt keeps nothing for the next one. The servers hold all the state of a move: see `gate`.
//!
//! | module | responsibility |
//! |---|---|
//! | `options`, `run`, `cut_over` | the command line; the steps up to the end of a rehearsal; those from the hold to the audit |
//! | `attempt` | what those steps share |
//! | `topology`, `side` | finding the primaries of a deployment; the connections to them |
//! | `gate`, `hold` | closing and opening the target; stopping and releasing the writes of the source |
//! | `checks`, `traffic` | the plan; whether the application will work in a cluster |
//! | `copy`, `reader`, `writer`, `digests` | keeping the target equal to the source, key by key |
//! | `tracker`, `calls` | which keys have changed; the commands that tracking does not report |
//! | `streams`, `series`, `definitions` | large streams; compaction rules; functions, users and settings |

mod attempt;
mod calls;
mod checks;
mod copy;
mod cut_over;
mod definitions;
mod digests;
mod gate;
mod hold;
mod options;
mod reader;
mod run;
mod series;
mod side;
mod streams;
mod topology;
mod tracker;
mod traffic;
mod writer;

use arguments::Arguments;

pub(crate) use self::checks::for_cluster;
pub use self::options::GRAMMAR;
pub(crate) use self::options::{Options, TIMEOUT};
pub(crate) use self::run::run;
pub(crate) use self::topology::Locator;
pub(crate) use self::traffic::{FLAGS as TRAFFIC_FLAGS, Sampling};
use crate::error::{Error, Result};

pub(crate) fn main(arguments: Arguments, health: options::Health) -> Result<()> {
    let (source, target, options) = options::read(arguments, health).map_err(Error::Usage)?;
    run(source, target, &options)
}
