//! Shards that have lost their primary, or their data, in a way that no election repairs.
//!
//! A server is *gone for good* when its pod has been replaced and has no volume with data. One that only does not answer may return,
//! so nothing is promoted in its place. Each wait that only a person can end is reported with its remedy.

use cluster_admin::{Node, planner};
use discovery::DurabilityReason::{self, AwaitingMembers, Behind, NoMajority, NotMember, OtherGroup};
use roster::{CopyInfo, best_copy};

use super::cluster;
use super::step::{Action, Next, send, step};
use crate::names::{self, Group, pod_of};
use crate::observed::{Member, Observed};
use crate::problem::{Cause, Problem};
use crate::resource::{Spec, Topology};

/// The time that Sentinels and cluster nodes get for an election of their own.
const ELECTION_SECONDS: u64 = 20;
/// After this time without a primary, a person is asked.
const STALLED_SECONDS: u64 = 45;
/// The values of `durability_reason` that only other pods can end.
const CANNOT_LEAD: [DurabilityReason; 5] = [NotMember, OtherGroup, NoMajority, AwaitingMembers, Behind];

/// Whether a pod is known to have no data without asking it: no server has started in it, and its volume is new.
fn is_blank(observed: &Observed, group: Group, name: &str) -> bool {
    let has_marked_claim = observed
        .claims
        .iter()
        .any(|it| it.origin.is_some() && observed.names.pod(group, it.ordinal) == name && it.group == group);
    !has_marked_claim && observed.member(name).is_none_or(|it| it.pod.node.is_empty() || it.pod.is_initializing)
}

/// The servers of a shard that could become its primary; none if another pod could hide data.
fn copies(observed: &Observed, group: Group) -> impl Iterator<Item = &Member> {
    let has_loaded = |name: &str| observed.member(name).is_some_and(|it| it.report.info.is("loading", "0"));
    let mut pods = observed.expected().filter(|(of, _)| *of == group);
    let is_known = pods.all(|(_, name)| has_loaded(&name) || is_blank(observed, group, &name));
    observed.of(group).filter(move |member| is_known && member.answers() && !awaits_first_sync(observed, member))
}

fn best<'a>(copies: impl Iterator<Item = &'a Member>) -> Option<&'a Member> {
    best_copy(copies.map(|it| (it, CopyInfo::from_info(|name| it.report.info.get(name), it.report.info.keys()))))
}

fn uptime(member: &Member) -> u64 {
    member.report.info.number("uptime_in_seconds")
}

/// For how long a replica has had no link to its primary.
fn orphaned_seconds(member: &Member) -> Option<u64> {
    let seconds = member.report.info.int("master_link_down_since_seconds")?;
    Some(u64::try_from(seconds).unwrap_or(uptime(member)))
}

/// For how long no server or Sentinel has started.
fn quiet_seconds(observed: &Observed) -> u64 {
    observed.members.iter().filter(|member| member.answers()).map(uptime).min().unwrap_or(0)
}

fn is_electable(member: &Member) -> bool {
    !member.report.info.is("slave_priority", "0")
}

/// Whether this is an empty replica of a Sentinel group whose primary has yet to start. That pod may be restoring a backup, and it
/// does not wait for the promotion of such a replica.
fn awaits_first_sync(observed: &Observed, member: &Member) -> bool {
    let is_starting = |name: &str| !observed.member(name).is_some_and(Member::answers);
    member.node().is_none()
        && member.report.info.keys() == 0
        && observed.claim(member).is_none_or(|claim| claim.origin.is_none())
        && member.report.info.get("master_host").is_some_and(|primary| is_starting(pod_of(primary)))
}

fn is_durable(member: &Member) -> bool {
    cluster_admin::health::is_durable(&member.report.info)
}

/// Promotes the best replica of each primary that is gone for good. That cannot leave two primaries.
pub fn promote(spec: &Spec, observed: &Observed) -> Option<Next> {
    let action = |group| {
        let replica = best(copies(observed, group)).filter(|it| is_electable(it))?;
        // With volumes, continuing without the data is a person's decision.
        let is_copy = observed.claim(replica).is_none_or(|claim| claim.origin.is_some());
        let is_overdue = orphaned_seconds(replica).filter(|_| is_copy)? >= ELECTION_SECONDS;
        let action = match replica.node() {
            Some(own) => take_over(spec, observed, replica, own, is_overdue),
            None => detach(observed, replica).filter(|_| is_overdue),
        };
        Some((replica.pod.name.as_str(), action?))
    };
    let (names, actions): (Vec<&str>, Vec<Action>) = observed.shards().filter_map(action).unzip();
    step("Promoting", format!("promoting {} in place of a primary that is gone for good", names.join(", ")), actions)
}

/// In a durable shard the witnesses still decide.
fn take_over(spec: &Spec, observed: &Observed, replica: &Member, own: &Node, is_overdue: bool) -> Option<Action> {
    let primary = replica.report.nodes.iter().find(|node| own.primary.as_ref() == Some(&node.id))?;
    let mut nodes = cluster::describe(spec, observed);
    nodes.gone.extend(is_blank(observed, replica.group, pod_of(&primary.hostname)).then(|| primary.id.clone()));
    let command = planner::take_over(&nodes, nodes.holder(&own.id)?, is_overdue)?;
    Some(Action::Send { pod: replica.pod.name.clone(), command })
}

/// New Sentinels do not elect a replica whose link has been down for much longer than they have run. They do elect a primary.
fn detach(observed: &Observed, replica: &Member) -> Option<Action> {
    let primary = replica.report.info.text("master_host");
    let is_member = observed.expected().any(|(_, name)| observed.names.host(&name) == primary);
    let is_lost = is_member && is_blank(observed, replica.group, pod_of(primary));
    let have_tried = have_voters(observed) && quiet_seconds(observed) >= ELECTION_SECONDS;
    (is_lost && have_tried && !is_durable(replica) && !observed.servers().any(Member::is_primary))
        .then(|| send(replica, &["REPLICAOF", "NO", "ONE"]))
}

/// Whether every pod answers that could vote in a failover.
fn have_voters(observed: &Observed) -> bool {
    let mut voters =
        observed.expected().filter(|(group, _)| *group == Group::Sentinels || observed.topology == Topology::Cluster);
    voters.all(|(_, name)| observed.member(&name).is_some_and(Member::answers))
}

/// Whether a replica has data that its primary lacks, so that it must not be restarted or removed.
pub fn is_last_copy(observed: &Observed, member: &Member) -> bool {
    let info = &member.report.info;
    let has_keys = |primary: &Member| primary.report.info.keys() > 0;
    info.keys() > 0
        && info.is("master_link_status", "down")
        && (info.is("master_sync_refused", "1") || !observed.primary(member.group).is_some_and(has_keys))
}

/// Whether the deployment has lost all volumes with data, and no primary has started from restored ones. Its keys prove nothing:
/// an older image starts empty, and accepts writes.
pub fn has_lost_volumes(observed: &Observed) -> bool {
    let has_loaded = |it: &Member| {
        ["rdb_last_load_keys_loaded", "rdb_last_load_keys_expired"].iter().any(|name| it.report.info.number(name) > 0)
    };
    observed.awaits_volumes() && !observed.servers().any(|it| it.slots() > 0 || it.is_primary() && has_loaded(it))
}

pub fn lost_volumes(spec: &Spec, observed: &Observed) -> Option<Next> {
    let failure =
        observed.servers().find_map(|it| it.pod.failure.as_ref().filter(|text| text.contains("cannot restore")));
    let is_lost = has_lost_volumes(observed) && !observed.servers().any(|it| it.report.info.is("loading", "1"));
    let may_restore = spec.archive.is_some() && spec.topology != Topology::Cluster && failure.is_none();
    let started =
        observed.servers().find(|it| is_lost && (it.pod.is_initializing && !may_restore || it.is_primary()))?;
    Some(Next::Blocked(Cause::ShardLost.with(format!(
        "no volume has the data any more. Restore a backup, or continue without them: kubectl annotate pvc {} {}=true{}",
        observed.claim(started)?.name,
        names::START_EMPTY,
        failure.map(|text| format!(" ({text})")).unwrap_or_default()
    ))))
}

/// A wait that only a person can end.
pub fn stalled(observed: &Observed) -> Option<Problem> {
    lost_node(observed).or_else(|| foreign_volume(observed)).or_else(|| {
        let has_had_time = have_voters(observed) && quiet_seconds(observed) >= STALLED_SECONDS;
        observed.shards().filter(|_| has_had_time).find_map(|group| without_primary(observed, group))
    })
}

fn lost_node(observed: &Observed) -> Option<Problem> {
    let pod = &observed.members.iter().find(|member| member.pod.is_node_lost && !member.answers())?.pod;
    Some(Cause::NodeLost.with(format!(
        "{} is on {}, which does not respond. If that node is gone for good, delete it or mark it out-of-service",
        pod.name, pod.node
    )))
}

fn foreign_volume(observed: &Observed) -> Option<Problem> {
    let anchor = cluster::member(observed.servers().find(|member| member.slots() > 0)?);
    let other = observed.servers().find(|member| planner::is_foreign(&cluster::member(member), &anchor))?;
    Some(Cause::RecoveryNeeded.with(format!(
        "the volumes of {} and {} are from different clusters. Delete the claim and the pod of the wrong one",
        anchor.name, other.pod.name
    )))
}

fn without_primary(observed: &Observed, group: Group) -> Option<Problem> {
    let is_orphan = |it: &Member| orphaned_seconds(it) >= Some(STALLED_SECONDS);
    let is_stuck = |it: &Member| {
        is_electable(it)
            && (is_orphan(it) || it.report.info.durability_reason().is_some_and(|it| CANNOT_LEAD.contains(&it)))
    };
    let command = |it: &Member| match (is_durable(it), it.node()) {
        (true, _) => "DURABILITY FORCE",
        (false, Some(_)) => "CLUSTER FAILOVER TAKEOVER",
        (false, None) => "REPLICAOF NO ONE",
    };
    // A cluster node that has replaced the primary's pod is a primary too, without slots.
    let leads = |it: &&Member| it.is_primary() && it.is_serving() && (it.node().is_none() || it.slots() > 0);
    let shard = observed.names.set(group);
    let message = if let Some(primary) = observed.of(group).find(leads) {
        let refuses =
            |it: &&Member| is_orphan(it) && it.report.info.is("master_sync_refused", "1") && it.node().is_none();
        format!(
            "{} has data that its primary {} lacks. To keep them, send SENTINEL FAILOVER {} FORCE to a Sentinel. To discard \
             them, delete that replica's pod and claim",
            copies(observed, group).find(refuses)?.pod.name,
            primary.pod.name,
            observed.names.resource
        )
    } else if let Some(best) = best(copies(observed, group)) {
        format!(
            "{shard} cannot elect a primary. Send {} to {}, which has the best copy ({} keys). Any writes that it lacks are lost",
            command(Some(best).filter(|it| is_stuck(it))?),
            best.pod.name,
            best.report.info.keys()
        )
    } else {
        format!(
            "{shard} cannot elect a primary, and its pods have unrelated data. Send {} to the one whose data you want to keep",
            command(copies(observed, group).find(|it| is_stuck(it))?)
        )
    };
    Some(Cause::RecoveryNeeded.with(message))
}
