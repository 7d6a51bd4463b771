//! The kind "cluster": ours join as replicas, take over shard by shard, and the cluster tells clients where they are.
//!
//! ```text
//!   old primary ◄── old replica          old primary ──┐                                      ours ◄── ours
//!        ▲  ▲                                          ▼                         finish
//!        │  └───── ours         hand over     ours ◄── old replica ──────────────────►      the old ones are forgotten,
//!        └──────── ours         ────────►       ▲                                           and go on to follow ours until
//!                               ◄────────       └───── ours                                 they are stopped
//!                                 back
//! ```
//!
//! Each old node gets one of ours in its shard. Which of them leads is not written down: it is asked, since a failover may have come
//! between. So a node that dies in the middle changes who hands over, and nothing else.

mod farewell;
mod findings;
mod hand_over;
mod join;
pub mod members;
mod start;

use crate::pair;
use crate::recipe::Recipe;
use crate::record::Record;
use crate::step::Step;

pub const RECIPE: Recipe = Recipe {
    plan: |deployment, request, found| {
        found.extend(findings::findings(deployment));
        Ok(Record::plan(deployment.kind, &pair::assign(findings::members(deployment)?, request.base_port)?))
    },
    rewrites: findings::rewrites,
    reboot: |_| {
        "Rubellite does not start at boot until you add it to your service manager. After the switchover the old nodes would \
             come back as replicas without their primaries, and the cluster would be down until you start the Rubellite nodes."
    },
    steps,
    farewell: farewell::steps,
    stop_old: farewell::stop_old,
};

fn steps(record: &Record) -> Vec<Box<dyn Step>> {
    let mut steps: Vec<Box<dyn Step>> = Vec::new();
    for pair in &record.pairs {
        steps.push(Box::new(start::Start(pair.clone())));
        steps.push(Box::new(join::Join(pair.clone())));
        steps.push(Box::new(join::Compare(pair.clone())));
    }
    steps.push(Box::new(hand_over::HandOver));
    steps
}
