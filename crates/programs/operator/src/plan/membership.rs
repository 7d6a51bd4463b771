//! Joins new pods to a cluster and forgets replaced ones. Creating a cluster is the case in which all pods are new.
//!
//! These steps need no valid spec, do not wait for readiness, and never change a node that has slots.

use cluster_admin::{Node, NodeId, Slot, SlotSet, command};

use super::step::{Action, Next, step};
use crate::names::{Group, PORT, pod_of};
use crate::observed::{Member, Observed};
use crate::problem::Cause;

pub fn next(observed: &Observed, shards: usize) -> Option<Next> {
    meet(observed).or_else(|| assign(observed, shards)).or_else(|| replicate(observed)).or_else(|| forget(observed))
}

fn send(member: &Member, command: Vec<String>) -> Action {
    Action::Send { pod: member.pod.name.clone(), command }
}

fn knows(member: &Member, id: &NodeId) -> bool {
    member.report.nodes.iter().any(|node| node.id == *id)
}

fn holder<'a>(observed: &'a Observed, id: &NodeId) -> Option<&'a Member> {
    observed.servers().find(|member| member.node().is_some_and(|node| node.id == *id))
}

fn listed(observed: &Observed) -> impl Iterator<Item = &Node> {
    observed.servers().flat_map(|member| &member.report.nodes)
}

fn all_answer(observed: &Observed) -> bool {
    let has_pod = |group, ordinal| observed.sets.get(&group) > Some(&ordinal);
    observed.expected().all(|(_, name)| observed.member(&name).is_some_and(|member| member.node().is_some()))
        && observed.members.iter().all(|member| has_pod(member.group, member.ordinal))
        && observed.live_claims().all(|claim| observed.sets.contains_key(&claim.group))
}

/// Whether a node can never return, because its pod has another ID or no longer exists.
pub fn is_gone(observed: &Observed, node: &Node) -> bool {
    let is_replaced = || observed.member(pod_of(&node.hostname)).is_some_and(|member| member.node().is_some());
    !node.has_flag("handshake") && holder(observed, &node.id).is_none() && (is_replaced() || all_answer(observed))
}

fn has_slots(observed: &Observed, id: &NodeId) -> bool {
    listed(observed).any(|node| node.id == *id && !node.slots.is_empty())
}

/// Whether a node has the volume of another cluster than `anchor`. Joining it would give its slots two owners.
pub fn is_foreign(member: &Member, anchor: &Member) -> bool {
    let nodes = &member.report.nodes;
    nodes.iter().any(|node| !node.slots.is_empty()) && !nodes.iter().any(|node| knows(anchor, &node.id))
}

fn meet(observed: &Observed) -> Option<Next> {
    // The choice must not change while nodes are joining.
    let anchor = observed
        .servers()
        .find(|member| member.slots() > 0)
        .or_else(|| observed.servers().next().filter(|_| all_answer(observed)))?;
    let id = &anchor.node()?.id;
    let is_outside =
        |member: &&Member| member.node().is_some_and(|node| !knows(member, id) || !knows(anchor, &node.id));
    let meet = |member| send(member, command::meet(&anchor.pod.ip, PORT, 0));
    step(
        "Joining",
        "joining new nodes to the cluster",
        observed.servers().filter(is_outside).filter(|member| !is_foreign(member, anchor)).map(meet),
    )
}

/// The node that the rest of a shard should replicate. `None` while a node that has its slots may be down.
fn leader(observed: &Observed, group: Group) -> Option<&Member> {
    if observed.of(group).any(|member| member.slots() > 0) {
        return observed.primary(group);
    }
    let followed: Vec<&NodeId> = observed.of(group).filter_map(|member| member.node()?.primary.as_ref()).collect();
    let is_complete = observed.of(group).filter_map(Member::node).count() == observed.sets[&group];
    let is_empty = is_complete && !followed.iter().any(|id| has_slots(observed, id));
    let candidates = observed.of(group).filter(|member| is_empty && member.is_primary());
    candidates.min_by_key(|member| !member.node().is_some_and(|node| followed.contains(&&node.id)))
}

/// Divides the slots that no node attributes to any owner among the shards that have none.
fn assign(observed: &Observed, shards: usize) -> Option<Next> {
    let mut free = SlotSet::full();
    listed(observed).for_each(|node| free.subtract(&node.slots));
    let is_lost = free.len() == Slot::COUNT && observed.awaits_volumes();
    if free.is_empty() || is_lost || !all_answer(observed) || observed.shards().count() < shards {
        return None;
    }
    let free: Vec<Slot> = free.iter().collect();
    let empty: Vec<&Member> =
        observed.shards().filter_map(|group| leader(observed, group)).filter(|it| it.slots() == 0).collect();
    let add = |(slots, member): (&[Slot], &&Member)| send(member, command::add_slots(&slots.iter().copied().collect()));
    let shares = free.chunks(free.len().div_ceil(empty.len().max(1)));
    step("AssigningSlots", format!("assigning {} slots to empty shards", free.len()), shares.zip(&empty).map(add))
}

fn replicate(observed: &Observed) -> Option<Next> {
    let attach = |member: &Member| {
        let own = member.node().filter(|_| observed.sets.contains_key(&member.group))?;
        let primary = &leader(observed, member.group)?.node()?.id;
        let is_free = match &own.primary {
            None => own.id != *primary && !has_slots(observed, &own.id),
            Some(id) => holder(observed, id).is_none_or(|it| it.group != member.group) && !has_slots(observed, id),
        };
        (is_free && knows(member, primary)).then(|| send(member, command::replicate(primary)))
    };
    step("Replicating", "attaching new replicas to their primaries", observed.servers().filter_map(attach))
}

/// The nodes that are gone, except those that a replica has yet to replace.
fn stale(observed: &Observed) -> impl Iterator<Item = &Node> {
    let is_followed = |id| observed.servers().filter_map(Member::node).any(|node| node.primary.as_ref() == Some(id));
    listed(observed).filter(move |node| is_gone(observed, node) && !is_followed(&node.id))
}

/// A cache starts a lost shard again empty. With volumes, that is a person's decision.
fn forget(observed: &Observed) -> Option<Next> {
    let is_abandoned = |node: &Node| observed.claims.is_empty() && all_answer(observed) && is_unclaimed(observed, node);
    let id = &stale(observed).find(|node| !has_slots(observed, &node.id) || is_abandoned(node))?.id;
    let actions = observed.servers().filter(|it| knows(it, id)).map(|it| send(it, command::forget(id)));
    step("Forgetting", format!("removing the former node {id}"), actions)
}

pub fn is_unclaimed(observed: &Observed, node: &Node) -> bool {
    node.slots
        .iter()
        .next()
        .is_some_and(|slot| observed.servers().filter_map(Member::node).all(|own| !own.slots.contains(slot)))
}

pub fn lost_shard(observed: &Observed) -> Option<Next> {
    let node = stale(observed).find(|node| all_answer(observed) && is_unclaimed(observed, node))?;
    Some(Next::Blocked(Cause::ShardLost.with(format!(
        "no volume has the data of {} slots. Restore a backup, or send CLUSTER FORGET {} to every server to continue without them",
        node.slots.len(),
        node.id
    ))))
}
