//! `rubellite group`: one subcommand, and one file, for each routine task of a group. `restart`, `rotate-password`, `restore`,
//! `status` and `wait` are programs too, and work on a named cluster as well.
//!
//! ```text
//!   options ─► Layout: members, standbys ─► checks ─► plan ── --apply ──► steps, on an `upgrade::Operation` ─► final check
//! ```
//!
//! Invariants
//! 1. All checks come before the first change, and without `--apply` there is none. They rehearse file operations on
//!    temporary files.
//! 2. A rerun resumes. It reads from the servers what it can, and the rest from a `Record`, which never overrules them.
//! 3. No task deletes a member's data, and a restore or a switch takes effect once.
//! 4. Passwords travel only in connections, pipes and files.

mod archive;
mod directory;
mod files;
mod forget;
mod hand_over;
mod layout;
mod options;
mod plan;
mod record;
mod replace;
mod restart;
mod restore;
mod room;
mod rotate;
mod shards;
mod shell;
mod status;
mod switch;
mod wait;

use arguments::Arguments;

pub use self::archive::Backups;
pub use self::options::{COMMON, GRAMMAR, RESTART, ROTATE_PASSWORD, SHARDS, STATUS, WAIT};
use self::options::{Request, Task};
pub(crate) use self::status::Verdict;
pub use self::status::{Local, run_local};
use crate::error::{Error, Result};

pub fn status(mut arguments: Arguments) -> Result<()> {
    status::run(&Request::of(&mut arguments).map_err(Error::Usage)?)
}

pub fn main(name: &str, arguments: Arguments, backups: Backups) -> Result<()> {
    let (task, request) = options::read(name, arguments).map_err(Error::Usage)?;
    crate::screen::name_deployment(&request.access)?;
    match task {
        Task::Wait => wait::run(&request),
        Task::Restart => restart::run(&request),
        Task::Replace { old, new } => replace::run(&request, &old, &new),
        Task::RotatePassword { file } => rotate::run(request, &file),
        Task::Restore { time } => restore::run(&request, time.as_deref(), backups),
        Task::Switch { is_group_lost } => switch::run(&request, is_group_lost),
        Task::Forget { standby } => forget::run(&request, &standby),
    }
}
