//! Calls the cluster planner of `cluster-admin`, with a StatefulSet for each line. Pods and volumes decide which nodes are gone.

use std::collections::{BTreeMap, BTreeSet};

use cluster_admin::NodeId;
use cluster_admin::planner::{self, Cluster, Kind};

use super::step::{Action, Next, Step};
use crate::desired::final_size;
use crate::names::{Group, PORT, pod_of};
use crate::observed::{Member, Observed};
use crate::problem::Cause;
use crate::resource::{Balance, Spec, Topology};

/// Joins new pods and forgets replaced ones. These steps need no valid spec, and do not wait for readiness.
pub fn repair(spec: &Spec, observed: &Observed) -> Option<Next> {
    let cluster = &describe(spec, observed);
    planner::meet(cluster)
        .or_else(|| assign(spec, observed, cluster))
        .or_else(|| planner::replicate(cluster))
        .or_else(|| planner::forget(cluster))
        // A cache starts a lost shard again empty. With volumes, that is a person's decision.
        .or_else(|| planner::abandon(cluster).filter(|_| observed.claims.is_empty()))
        .map(Next::from)
}

fn assign(spec: &Spec, observed: &Observed, cluster: &Cluster) -> Option<planner::Next> {
    let is_lost = observed.awaits_volumes() && !cluster.members().any(planner::Member::knows_slots);
    let assign = planner::assign(cluster).filter(|_| !is_lost && observed.shards().count() >= spec.shard_count())?;
    // Loading a function is a write, which may need a replica.
    Some(planner::copy_functions(cluster).map_or(assign, |copy| planner::replicate(cluster).unwrap_or(copy)))
}

/// Copies the functions to new shards, and moves slots. The cluster must be settled.
pub fn balance(spec: &Spec, observed: &Observed, cluster: &Cluster) -> Option<Next> {
    if let Some(copy) = planner::copy_functions(cluster) {
        return Some(copy.into());
    }
    if spec.balance == Some(Balance::Manual) {
        let leaving = cluster.owners().find(|owner| owner.is_leaving)?;
        return Some(Next::Blocked(Cause::DataWouldBeLost.with(format!(
            "{} still has {} slots. Move them to other shards, or remove balance: manual",
            leaving.name,
            leaving.slots()
        ))));
    }
    let moves = planner::move_slots(cluster)?;
    Some(match observed.primaries().find(|it| observed.may_lack_functions() && it.report.functions.is_none()) {
        Some(unread) => Next::Wait(format!("{} has not listed its functions", unread.pod.name)),
        None => moves.into(),
    })
}

/// The planner's input. It is empty in other topologies.
pub fn describe(spec: &Spec, observed: &Observed) -> Cluster {
    if spec.topology != Topology::Cluster {
        return Cluster::default();
    }
    let pods = observed.servers().map(|it| (it.group, member(it)));
    let missing = observed.expected().filter(|(_, name)| observed.member(name).is_none());
    let missing = missing.map(|(group, name)| (group, planner::Member { name, ..Default::default() }));
    let mut lines: BTreeMap<Group, Vec<planner::Member>> = BTreeMap::new();
    for (group, member) in pods.chain(missing) {
        lines.entry(group).or_default().push(planner::Member { is_leaving: final_size(spec, group) == 0, ..member });
    }
    // This node stands for any pod or volume outside the StatefulSets, which may have slots.
    let unknown = (!all_answer(observed)).then(|| vec![planner::Member { is_leaving: true, ..Default::default() }]);
    Cluster { lines: lines.into_values().chain(unknown).collect(), gone: gone(observed), ..Cluster::default() }
}

pub fn member(Member { pod, report, .. }: &Member) -> planner::Member {
    planner::Member {
        name: pod.name.clone(),
        ip: pod.ip.clone(),
        port: PORT,
        is_leaving: false,
        report: report.clone(),
    }
}

fn answers(observed: &Observed, pod: &str) -> bool {
    observed.member(pod).is_some_and(|member| member.node().is_some())
}

fn all_answer(observed: &Observed) -> bool {
    observed.expected().all(|(_, name)| answers(observed, &name))
        && observed.members.iter().all(|member| observed.sets.get(&member.group) > Some(&member.ordinal))
        && observed.live_claims().all(|claim| observed.sets.contains_key(&claim.group))
}

/// The nodes that can never return, because their pod has another ID or no longer exists.
fn gone(observed: &Observed) -> BTreeSet<NodeId> {
    let running = BTreeSet::from_iter(observed.servers().filter_map(Member::node).map(|node| &node.id));
    let known = observed.servers().flat_map(|member| &member.report.nodes);
    let absent = known.filter(|node| !node.has_flag("handshake") && !running.contains(&node.id));
    let is_complete = all_answer(observed);
    absent.filter(|node| is_complete || answers(observed, pod_of(&node.hostname))).map(|node| node.id.clone()).collect()
}

impl From<planner::Next> for Next {
    fn from(next: planner::Next) -> Next {
        match next {
            planner::Next::Done => Next::Done,
            planner::Next::Wait(state) => Next::Wait(state),
            planner::Next::Blocked(cause, message) => Next::Blocked(Cause::from(cause).with(message)),
            planner::Next::Step(planner::Step { kind, message, commands }) => {
                let actions = commands.into_iter().map(|(pod, command)| Action::Send { pod, command }).collect();
                Next::Step(Step { reason: reason(kind), message, actions })
            }
        }
    }
}

/// That of the step's Event.
fn reason(kind: Kind) -> &'static str {
    match kind {
        Kind::Naming | Kind::Joining => "Joining",
        Kind::Replicating => "Replicating",
        Kind::CopyingFunctions => "CopyingFunctions",
        Kind::AssigningSlots => "AssigningSlots",
        Kind::Promoting => "Promoting",
        Kind::HandingOver => "FailingOver",
        Kind::MovingSlots | Kind::Cancelling => "MovingSlots",
        Kind::Forgetting | Kind::Resetting => "Forgetting",
    }
}

impl From<planner::Cause> for Cause {
    fn from(cause: planner::Cause) -> Cause {
        match cause {
            planner::Cause::BadInput => Cause::InvalidSpec,
            planner::Cause::ShardLost => Cause::ShardLost,
            planner::Cause::DataWouldNotFit => Cause::DataWouldNotFit,
            planner::Cause::DataWouldBeLost => Cause::DataWouldBeLost,
            planner::Cause::StepFailed => Cause::StepFailed,
            planner::Cause::RecoveryNeeded => Cause::RecoveryNeeded,
        }
    }
}
