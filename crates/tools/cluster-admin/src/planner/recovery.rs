//! Shards that have lost their primary in a way that no election repairs.

use discovery::DurabilityReason;

use super::cluster::{Cluster, Member};
use super::step::{Cause, Command, Kind, Next, command, step};
use crate::Node;

/// The time that the nodes get for an election of their own.
const ELECTION_SECONDS: u64 = 20;
/// After this time without a primary, a person is asked.
const STALLED_SECONDS: u64 = 45;

/// The command that promotes a replica whose primary is gone for good. In a durable shard the witnesses still decide, so there
/// it is enough that the primary has failed.
pub fn take_over(cluster: &Cluster, replica: &Member, is_overdue: bool) -> Option<Command> {
    let primary = absent_primary(cluster, replica)?;
    let has_witnesses = is_in_roster(replica) && !replica.report.witnesses.is_empty();
    if !(cluster.gone.contains(&primary.id) || has_witnesses && cluster.has_failed(&primary.id)) {
        return None;
    }
    match can_elect(cluster, replica) {
        true => is_overdue.then(|| command(&["CLUSTER", "FAILOVER", "FORCE"])),
        false => Some(command(&["CLUSTER", "FAILOVER", "TAKEOVER"])),
    }
}

/// Whether a majority of the replica's voters runs. `TAKEOVER` skips their vote, so it is the last resort.
fn can_elect(cluster: &Cluster, replica: &Member) -> bool {
    let info = &replica.report.info;
    if info.is("cluster_voting", "nodes") && is_in_roster(replica) {
        // A node that has just started has yet to connect to the others.
        let answering =
            cluster.members().filter(|it| it.slots() > 0 || it.primary().is_some_and(|id| cluster.has_slots(id)));
        return 2 * info.number("cluster_voters_up").max(answering.count() as u64) > info.number("cluster_voters");
    }
    2 * cluster.owners().count() > replica.report.nodes.iter().filter(|node| !node.slots.is_empty()).count()
}

fn absent_primary<'a>(cluster: &Cluster, replica: &'a Member) -> Option<&'a Node> {
    replica.view(replica.primary()?).filter(|primary| cluster.is_unclaimed(primary))
}

fn is_in_roster(member: &Member) -> bool {
    member.report.info.is("durability_member", "1")
}

/// For how long a replica has had no link to its primary.
fn orphaned_seconds(member: &Member) -> u64 {
    let info = &member.report.info;
    u64::try_from(info.int("master_link_down_since_seconds").unwrap_or(0)).unwrap_or(info.number("uptime_in_seconds"))
}

/// The replica to promote. Without a roster, any member that does not answer could have more data.
fn candidate<'a>(cluster: &Cluster, line: &'a [Member]) -> Option<&'a Member> {
    let is_complete = |it: &&Member| match it.is_durable() {
        true => is_in_roster(it) && !cluster.lacks_witnesses(it),
        false => it.report.info.offset() > 0 && line.iter().all(|it| it.report.info.is("loading", "0")),
    };
    let replicas =
        line.iter().filter(|it| it.node().is_some_and(|own| own.is_replica() && !own.has_flag("nofailover")));
    replicas.filter(is_complete).max_by_key(|it| (it.report.info.offset(), !it.is_leaving))
}

pub fn promote(cluster: &Cluster) -> Option<Next> {
    let candidates = cluster.lines.iter().filter_map(|line| candidate(cluster, line));
    let promotion =
        |it: &Member| Some((it.name.clone(), take_over(cluster, it, orphaned_seconds(it) >= ELECTION_SECONDS)?));
    let commands = Vec::from_iter(candidates.filter_map(promotion));
    let names = Vec::from_iter(commands.iter().map(|(name, _)| name.as_str())).join(", ");
    step(Kind::Promoting, format!("promoting {names} in place of a failed primary"), commands)
}

/// A primary that restarts during its first roster may never lead. Without slots or keys, it can start over as a new node.
pub fn restart_empty_shard(cluster: &Cluster) -> Option<Next> {
    cluster.leaders().into_iter().find_map(|(line, leader)| {
        let leader = leader.filter(|it| it.report.info.durability_reason() == Some(DurabilityReason::NotMember))?;
        let is_empty = |it: &Member| it.report.info.keys() == 0 && it.report.info.is("loading", "0");
        let is_unused = cluster.is_vacant(line) && !cluster.has_slots(leader.id()?) && line.iter().all(is_empty);
        let is_idle =
            cluster.all_answer() && cluster.members().all(|it| it.report.running_migrations().next().is_none());
        let reset = (is_unused && is_idle).then(|| leader.send(&["CLUSTER", "RESET", "HARD"]));
        step(Kind::Resetting, format!("resetting {}, which is empty and cannot lead", leader.name), reset)
    })
}

/// A durable shard that needs nodes to return, or a person who accepts the loss of writes.
pub fn stalled(cluster: &Cluster) -> Option<Next> {
    let lines = cluster.lines.iter().filter(|line| candidate(cluster, line).is_none());
    lines.flatten().filter(|member| member.is_durable()).find_map(|replica| {
        absent_primary(cluster, replica).filter(|primary| cluster.has_failed(&primary.id))?;
        let is_loading = cluster.members().any(|it| it.report.info.is("loading", "1"));
        let lack = match cluster.lacks_witnesses(replica) {
            true => "no majority of its witnesses",
            false if orphaned_seconds(replica) >= STALLED_SECONDS && !is_loading => "no replica that may take over",
            false => return None,
        };
        let remedy = match replica.report.witnesses.is_empty() {
            true => "This copy has never been in a roster. If the cluster is copying a group, rerun with --from",
            false => {
                "If they are gone for good, send DURABILITY FORCE to the copy that `rubellite doctor` names; any writes that it \
                 lacks are lost"
            }
        };
        let message = format!("the shard of {} has no primary, and {lack}. Start the nodes that are down. {remedy}", replica.name);
        Some(Next::Blocked(Cause::RecoveryNeeded, message))
    })
}
