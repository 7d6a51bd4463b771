//! A member of a group: `group shop db1:6379 db2:6379 db3:6379`.
//!
//! ```text
//!   INFO group of each listed address ─► Report ─┐             ┌─► its role, and whether it serves or may found
//!                                                ├─► Member ───┼─► its Sentinel: what to monitor
//!   its own data, roster and Sentinel ─► Own ────┘             └─► group.state
//! ```
//!
//! Only the roster lets a server acknowledge writes or replace the data of an in-sync copy. This crate decides when the
//! first roster is made, and otherwise affects only availability. `docs/internals/group.md` has the reasons.

#![forbid(unsafe_code)]

mod change;
pub mod driver;
mod founder;
mod housekeeping;
mod joining;
mod member;
mod newer;
mod polls;
mod report;
mod standbys;
mod status;
mod stored;

pub use change::{check_change, check_growing, check_seats, check_sentinel_name};
pub use housekeeping::Housekeeping;
pub use member::{Decision, Member, Own, Step};
pub use polls::Answer;
pub use report::{Holds, KnownRoster, Report, SentinelReport};
pub use standbys::Standbys;
pub use status::{Reason, State, Status};
pub use stored::Stored;

#[cfg(test)]
mod tests;
