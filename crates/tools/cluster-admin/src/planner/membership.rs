//! Joins new nodes to a cluster and removes former ones. Forming a cluster is the case in which all nodes are new.

use super::cluster::{Cluster, Member, crowding, is_leaving};
use super::step::{Cause, Command, Kind, Next, step};
use crate::failover::Failover;
use crate::{Node, NodeId, SlotSet, command};

/// Whether a member has the files of another cluster than `anchor`. Joining it would give its slots two owners.
pub fn is_foreign(member: &Member, anchor: &Member) -> bool {
    member.knows_slots() && !member.report.nodes.iter().any(|node| anchor.view(&node.id).is_some())
}

/// In a new cluster, each line becomes a shard before the lines meet. Otherwise every node would join as a primary, and found a
/// roster and negotiate an epoch with all others.
pub fn form_shards(cluster: &Cluster) -> Option<Next> {
    if !cluster.all_answer() || cluster.members().any(Member::knows_slots) {
        return None;
    }
    let meetings = cluster.leaders().into_iter().filter_map(|(line, leader)| introductions(line.iter(), leader?));
    step(Kind::Joining, "joining the nodes of each shard", meetings.flatten()).or_else(|| replicate(cluster))
}

/// Gives a new ID to a replica that was forgotten while it was down, and is wanted again. The cluster bans the old ID for
/// `cluster-blacklist-ttl`, and undoes every `CLUSTER MEET` until then. A reset drops the replica's data, so its primary must have
/// that data and commit without it.
pub fn reset_forgotten(cluster: &Cluster) -> Option<Next> {
    let is_known = |id: &NodeId| cluster.owners().any(|it| it.view(id).is_some() || it.report.witnesses.contains(id));
    cluster.members().filter(|it| !it.is_leaving).find_map(|replica| {
        let (id, primary) = (replica.id()?, cluster.holder(replica.primary()?)?);
        let is_forgotten = primary.view(id).is_none() && !is_known(id) && is_known(primary.id()?);
        let is_redundant = replica.report.info.is_linked() && primary.can_commit() && !primary.counts(replica);
        if !(is_forgotten && is_redundant && cluster.all_answer()) {
            return None;
        }
        let message = format!("resetting {}, which the cluster has forgotten", replica.name);
        step(Kind::Resetting, message, [replica.send(&["CLUSTER", "RESET", "HARD"])])
    })
}

pub fn meet(cluster: &Cluster) -> Option<Next> {
    // The choice must not change while nodes are joining.
    let anchor = cluster.owners().next().or_else(|| cluster.members().find(|member| member.knows_slots()));
    let anchor = anchor.or_else(|| cluster.members().next().filter(|_| cluster.all_answer()))?;
    step(Kind::Joining, "joining new nodes to the cluster", introductions(cluster.members(), anchor)?)
}

fn introductions<'a>(members: impl Iterator<Item = &'a Member>, anchor: &Member) -> Option<Vec<(String, Command)>> {
    let own = anchor.node()?;
    // Restored nodes know each other, but possibly at their former addresses.
    let is_current = |known: &Node| known.connected || known.host == anchor.ip && known.port == anchor.port;
    let is_inside = |it: &Member, id| it.view(&own.id).is_some_and(is_current) && anchor.view(id).is_some();
    let outside = members.filter(|it| it.id().is_some_and(|id| !is_inside(it, id)));
    let meet = command::meet(&anchor.ip, anchor.port, own.bus_port);
    Some(outside.filter(|member| !is_foreign(member, anchor)).map(|member| member.send(&meet)).collect())
}

/// Divides the slots that no node attributes to any owner among the shards that have none.
pub fn assign(cluster: &Cluster) -> Option<Next> {
    let mut free = SlotSet::full();
    cluster.known().for_each(|node| free.subtract(&node.slots));
    if free.is_empty() || !cluster.all_answer() {
        return None;
    }
    let staying = cluster.leaders().into_iter().filter(|(line, _)| !is_leaving(line));
    let mut takers: Vec<&Member> = staying.map(|(_, leader)| leader).collect::<Option<_>>()?;
    let to_empty = !cluster.is_attended || takers.iter().any(|it| it.slots() == 0);
    takers.retain(|it| !to_empty || it.slots() == 0);
    if takers.is_empty() {
        // A leaving shard has lost its data. It takes its slots again, and is then drained.
        takers.extend(cluster.leaders().into_iter().filter_map(|(_, leader)| leader).filter(|it| it.slots() == 0));
    }
    let free = Vec::from_iter(free.iter());
    takers.truncate(free.len());
    let bound = |index: usize| (2 * index * free.len() + takers.len()) / (2 * takers.len());
    let share = |index| free[bound(index)..bound(index + 1)].iter().copied().collect();
    let commands = takers.iter().enumerate().map(|(index, it)| it.send(&command::add_slots(&share(index))));
    let shards = if to_empty { "empty shards" } else { "all shards" };
    step(Kind::AssigningSlots, format!("assigning {} slots to {shards}", free.len()), commands)
}

pub fn replicate(cluster: &Cluster) -> Option<Next> {
    let mut commands = Vec::new();
    for (line, leader) in cluster.leaders() {
        let is_orphan = |it: &Member| {
            it.primary().is_some_and(|id| line.iter().all(|other| other.id() != Some(id)) && !cluster.has_slots(id))
        };
        let is_empty = |it: &Member| it.report.info.keys() == 0;
        let Some(primary) = leader.and_then(Member::node) else {
            let needs_primary = line.iter().all(|it| is_orphan(it) && is_empty(it));
            let first = line.iter().find(|it| needs_primary && !it.is_leaving);
            commands.extend(first.map(|it| it.send(&["CLUSTER", "REPLICATE", "NO", "ONE"])));
            continue;
        };
        let is_free = |it: &&Member| match it.id().filter(|_| it.is_primary()) {
            Some(id) => *id != primary.id && !cluster.has_slots(id),
            None => is_orphan(it) && (is_empty(it) || !primary.slots.is_empty()),
        };
        let free = line.iter().filter(is_free).filter(|it| it.view(&primary.id).is_some());
        commands.extend(free.map(|it| it.send(&command::replicate(&primary.id))));
    }
    step(Kind::Replicating, "attaching new replicas to their primaries", commands)
}

/// The nodes that are gone, except those that a replica has yet to replace.
fn stale(cluster: &Cluster) -> impl Iterator<Item = &Node> {
    let is_followed = |id| cluster.members().any(|member| member.primary() == Some(id));
    cluster.known().filter(move |node| cluster.gone.contains(&node.id) && !is_followed(&node.id))
}

fn forget_everywhere(cluster: &Cluster, id: &NodeId) -> Option<Next> {
    let commands = cluster.members().filter(|it| it.view(id).is_some()).map(|it| it.send(&command::forget(id)));
    step(Kind::Forgetting, format!("removing the former node {id}"), commands)
}

pub fn forget(cluster: &Cluster) -> Option<Next> {
    forget_everywhere(cluster, &stale(cluster).find(|node| !cluster.has_slots(&node.id))?.id)
}

/// Waits while a primary that is gone has been replaced, and cannot be forgotten because some node does not know that.
pub fn await_forget(cluster: &Cluster) -> Option<Next> {
    let is_outdated = |it: &Node| cluster.gone.contains(&it.id) && !it.slots.is_empty() && !cluster.is_unclaimed(it);
    let member = cluster.members().find(|member| member.report.nodes.iter().any(is_outdated))?;
    Some(Next::Wait(format!("{} has not learned of a failover yet", member.name)))
}

fn lost(cluster: &Cluster) -> Option<&Node> {
    stale(cluster).find(|node| cluster.all_answer() && cluster.is_unclaimed(node))
}

/// Forgets a shard that has no copy left, so that it starts again empty. Only a cache may do that without a person.
pub fn abandon(cluster: &Cluster) -> Option<Next> {
    forget_everywhere(cluster, &lost(cluster)?.id)
}

pub fn lost_shard(cluster: &Cluster) -> Option<Next> {
    let Node { id, slots, .. } = lost(cluster)?;
    let remedy = format!("Restore a backup, or send CLUSTER FORGET {id} to every server to continue without them");
    Some(Next::Blocked(Cause::ShardLost, format!("no volume has the data of {} slots. {remedy}", slots.len())))
}

/// Replaces a leaving primary whose shard stays.
pub fn hand_over(cluster: &Cluster) -> Option<Next> {
    cluster.leaders().into_iter().find_map(|(line, leader)| {
        let leader = leader.filter(|it| it.is_leaving)?;
        let others = Vec::from_iter(cluster.owners().filter(|it| it.name != leader.name));
        let rank = |it: &&Member| (it.node().is_some_and(|own| own.has_flag("nofailover")), crowding(it, &others));
        let successor = line.iter().filter(|it| !it.is_leaving).min_by_key(rank)?;
        let message = format!("handing over from {} to {}", leader.name, successor.name);
        step(Kind::HandingOver, message, [successor.send(&Failover::Cluster.command())])
    })
}

/// Gives a leaving node a new ID, which leaves the old one gone for good. If it were forgotten first, a rerun would not find it.
/// Nodes leave one at a time, because they may be witnesses.
pub fn reset(cluster: &Cluster) -> Option<Next> {
    let leaving = || cluster.members().filter(|member| member.is_leaving);
    if let Some(member) = leaving().find(|it| it.slots() > 0 || it.is_primary() && it.report.info.keys() > 0) {
        return Some(Next::Wait(format!("{} still has keys or slots", member.name)));
    }
    let member = leaving().min_by_key(|member| member.is_primary())?;
    // A restore needs the last moves of a drained shard, so its primary goes last, and not after a failed flush.
    if let Some(writer) = leaving().find(|it| it.is_primary() && it.report.info.is("archive_state", "failing")) {
        return Some(Next::Wait(format!("the archive of {} is failing", writer.name)));
    }
    let is_writer = |it: &&Member| it.report.info.is("archive_state", "archiving") && it.can_commit();
    let flushes = leaving().filter(is_writer).map(|it| it.send(&["ARCHIVE", "FLUSH"]));
    let commands = flushes.chain([member.send(&["CLUSTER", "RESET", "HARD"])]);
    step(Kind::Resetting, format!("resetting {}", member.name), commands)
}
