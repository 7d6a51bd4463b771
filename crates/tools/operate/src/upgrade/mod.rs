//! Servers of ours get this program, one after the other: `rubellite upgrade`.
//!
//! ```text
//!   folder of `up` ──┐                                        ┌─ restart ──► back, new, in sync? ─┐
//!   HOST:PORT ───────┴─► Fleet ─► Members ─► next step ───────┴─ hand over ─► roles changed? ─────┤
//!                          ▲                                                                      │
//!                          └─────────────────── looked at again ◄─────────────────────────────────┘
//! ```
//!
//! Question of an administrator: how does a new version get to servers that never rest? Whoever is missed least comes first, and the
//! next one only when all are well again; so at most one server is away at any time, and an error stops everything where the
//! group still serves.
//!
//! Invariants
//! 1. Without `--apply` nothing is changed.
//! 2. Nothing is remembered between two steps: what is to be done next is read off the servers. So the same words go on after
//!    ctrl-C, after a failure, and after somebody else has changed something.
//! 3. A server whose data are nowhere else and on no disk is not restarted.

pub(crate) mod command;
pub mod directory;
pub(crate) mod effects;
pub(crate) mod fleet;
mod hand_over;
pub(crate) mod members;
pub(crate) mod operation;
pub(crate) mod options;
pub(crate) mod preflight;
pub(crate) mod release;
mod roll;
mod run;

use arguments::Arguments;

use self::directory::OpenDirectory;
use crate::error::{Error, Result};

pub(crate) fn main(arguments: Arguments, source: &str, open_directory: OpenDirectory) -> Result<()> {
    let request = options::read(arguments).map_err(Error::Usage)?;
    if let options::Target::Servers(access, _) = &request.target {
        crate::screen::name_deployment(access)?;
    }
    run::run(&request, release::Release::ours(source), open_directory)
}
