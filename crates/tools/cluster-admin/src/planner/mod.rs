//! The planner: from the wanted shards and the nodes' reports to one next step.
//!
//! ```text
//!   Cluster: a line of members for each shard, each with its Report ─► next ─► Step │ Wait │ Blocked │ Done
//! ```
//!
//! Invariants
//! 1. It remembers nothing, so its caller can be killed at any point.
//! 2. The caller decides which nodes are gone for good. Any other node that does not answer may return.
//! 3. It promotes a replica only if its primary is gone for good, or if witnesses decide.
//! 4. It hands over, moves slots and resets leaving nodes only in a settled cluster.
//! 5. [`next`] never forgets a node with slots, so a lost shard is not replaced by an empty one.
//!
//! Each rule is public, for callers that put rules of their own in between.

mod cluster;
mod functions;
mod health;
mod membership;
mod recovery;
mod report;
mod slots;
mod step;

pub use self::cluster::{Cluster, Member};
pub use self::functions::copy_functions;
pub use self::membership::{abandon, assign, forget, is_foreign, lost_shard, meet, replicate};
pub use self::recovery::take_over;
pub use self::report::{Functions, Report};
pub(crate) use self::slots::{cancel_overflow, overflow};
pub use self::slots::{move_slots, running, transfers};
pub(crate) use self::step::step;
pub use self::step::{Cause, Command, Kind, Next, Step, command};

/// The order of the rules is their priority.
pub fn next(cluster: &Cluster) -> Next {
    membership::form_shards(cluster)
        .or_else(|| membership::reset_forgotten(cluster))
        .or_else(|| meet(cluster))
        .or_else(|| recovery::promote(cluster))
        // Once a replacement is attached, nothing shows that it replaces a node. So that node is forgotten first.
        .or_else(|| forget(cluster))
        .or_else(|| membership::await_forget(cluster))
        .or_else(|| replicate(cluster))
        .or_else(|| recovery::restart_empty_shard(cluster))
        .or_else(|| lost_shard(cluster))
        .or_else(|| recovery::stalled(cluster))
        .or_else(|| copy_functions(cluster))
        .or_else(|| assign(cluster).map(|step| health::unsynced(cluster).map_or(step, Next::Wait)))
        .or_else(|| running(cluster))
        .or_else(|| slots::open(cluster))
        .or_else(|| health::unsettled(cluster).map(Next::Wait))
        .or_else(|| membership::hand_over(cluster))
        .or_else(|| move_slots(cluster))
        .or_else(|| membership::reset(cluster))
        .unwrap_or(Next::Done)
}
