//! `rubellite cluster --from`: blank nodes copy a live group, and with `--cut-over` take its place.
//!
//! ```text
//!   group ─► first node, with all slots ─► its replicas          the other shards have no slots yet
//! ```
//!
//! Each pass reads all servers, and [`decide`] chooses one step. So a rerun resumes, from any workstation.

mod checks;
mod decide;
mod read;
mod run;
mod state;
#[cfg(test)]
mod tests;

use client::Address;

pub use self::run::run;
use crate::words::Growth;

#[derive(Default, PartialEq)]
pub struct Options {
    /// Any member of the group.
    pub member: Option<Address>,
    pub cuts_over: bool,
    /// How the traffic is judged.
    pub traffic: Growth,
}
