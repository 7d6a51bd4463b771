//! The planner: from the desired and the observed state to one next step.
//!
//! Invariants
//! 1. It remembers nothing, so the operator can be killed at any point.
//! 2. It promotes a replica only if its primary is gone for good. Otherwise it requests a planned failover, in a settled deployment.
//! 3. A working pod is restarted only in a settled deployment or to leave a DNS domain that does not exist, and never
//!    with the only copy of some keys.
//! 4. A volume is deleted only while the remaining pods serve all slots.
//! 5. A server without a replica is restarted only with settings that have started in another pod.

mod cluster;
pub mod health;
pub mod migration;
mod pods;
mod recovery;
mod settings;
mod step;
#[cfg(test)]
mod tests;
mod trial;
pub mod zones;

use std::cell::LazyCell;

use cluster_admin::planner;

pub use self::step::{Action, Next, Step};
use crate::desired::Desired;
use crate::desired::secrets::State;
use crate::observed::Observed;
use crate::resource::Spec;

/// What is done even while the spec is invalid.
pub fn repair(spec: &Spec, state: &State, observed: &Observed) -> Option<Next> {
    migration::lift_fence(spec, state, observed)
        .or_else(|| cluster::repair(spec, observed))
        .or_else(|| settings::mark_volumes(state, observed))
}

/// The steps of one pass: a promotion, the main step, and a reload of the users. One that keeps failing does not delay the others.
pub fn steps(main: Option<Next>, spec: &Spec, acl_marker: &String, observed: &Observed) -> [Option<Step>; 3] {
    let (promotion, reload) = (recovery::promote(spec, observed), settings::users(acl_marker, observed));
    let main = main.filter(|main| ![promotion.as_ref(), reload.as_ref()].contains(&Some(main)));
    [promotion.filter(|_| !spec.paused), main, reload].map(|next| match next {
        Some(Next::Step(step)) => Some(step),
        _ => None,
    })
}

/// The order of the rules is their priority.
pub fn next(desired: &Desired<'_>, observed: &Observed) -> Next {
    let spec = desired.spec;
    let nodes = LazyCell::new(|| cluster::describe(spec, observed));
    let wait_unless = |holds: bool, what: &str| (!holds).then(|| Next::Wait(what.to_owned()));
    repair(spec, &desired.state, observed)
        .or_else(|| settings::users(&desired.access.acl_marker, observed))
        .or_else(|| settings::directives(desired, observed))
        .or_else(|| zones::announce(desired, observed))
        // A full volume may be the reason why the deployment does not settle.
        .or_else(|| settings::grow_volumes(desired, observed))
        // It is also taken beside the rules above: see `steps`.
        .or_else(|| recovery::promote(spec, observed))
        .or_else(|| {
            wait_unless(desired.is_proven(observed), "no proxy has started with the current image and settings")
        })
        .or_else(|| {
            wait_unless(
                observed.are_sets_current && observed.sets == desired.sets,
                "the StatefulSets are being updated",
            )
        })
        .or_else(|| trial::end(desired, observed))
        .or_else(|| pods::change_domain(observed))
        .or_else(|| pods::replace_broken(desired, observed))
        .or_else(|| pods::replace_failing(desired, observed))
        .or_else(|| planner::running(&nodes).map(Next::from))
        .or_else(|| pods::remove_unused(spec, observed))
        .or_else(|| planner::lost_shard(&nodes).map(Next::from))
        .or_else(|| recovery::lost_volumes(spec, observed))
        .or_else(|| migration::next(desired, observed))
        .or_else(|| health::unsettled(observed).map(Next::Wait))
        .or_else(|| pods::replace_stuck_proxy(observed))
        .or_else(|| pods::reset_sentinel(observed))
        .or_else(|| pods::remove_replica(spec, observed))
        .or_else(|| pods::roll_out(desired, observed))
        .or_else(|| cluster::balance(spec, observed, &nodes))
        .or_else(|| zones::spread_primaries(observed))
        .or_else(|| trial::wait(desired, observed))
        .or_else(|| wait_unless(desired.are_proxies_done(observed), "not all proxies are up to date and ready"))
        .or_else(|| settings::await_volumes(desired, observed))
        .or_else(|| migration::watch_source(desired, observed))
        .unwrap_or(Next::Done)
}
