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
mod rules;
mod run;
mod state;
#[cfg(test)]
mod tests;

pub use self::run::run;
