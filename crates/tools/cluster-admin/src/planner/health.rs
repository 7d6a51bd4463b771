//! Whether a cluster is settled: all nodes agree, every copy is in sync, and every slot takes writes.

use discovery::DurabilityReason;

use super::cluster::{Cluster, Member, is_leaving};
use crate::Slot;
use crate::health::{self, Needs, Service};

/// The first reason why it is not.
pub fn unsettled(cluster: &Cluster) -> Option<String> {
    let owned: usize = cluster.owners().map(Member::slots).sum();
    if let Some(member) = cluster.members().find(|member| !member.answers()) {
        let takes_writes = |it: &Member| {
            let fault = health::fault(
                &it.report.info,
                None,
                Needs { service: Service::Writable, is_in_sync: false, roster: None },
            );
            it.can_commit() && fault.is_none() && !it.report.info.is("cluster_state", "fail")
        };
        let serves = owned == Slot::COUNT && cluster.owners().all(takes_writes);
        let service = if serves { "; every shard takes writes" } else { "" };
        return Some(format!("{} does not answer: {}{service}", member.name, member.report.error));
    }
    let mut in_use = cluster.leaders().into_iter().filter(|(line, _)| !(is_leaving(line) && cluster.is_vacant(line)));
    let views = || cluster.members().map(Member::named_view);
    in_use
        .find_map(|(line, leader)| shard(cluster, line, leader))
        .or_else(|| health::stranger(views()).or_else(|| health::disagreement(views())))
        .or_else(|| cluster.members().find_map(|it| Some(format!("{} {}", it.name, disagreement(cluster, it)?))))
        .or_else(|| (owned != Slot::COUNT).then(|| "not every slot has one owner".to_owned()))
}

/// The first replica that is not a complete copy of its primary.
pub fn unsynced(cluster: &Cluster) -> Option<String> {
    cluster.leaders().into_iter().find_map(|(line, leader)| unsynced_replica(line, leader?))
}

fn unsynced_replica(line: &[Member], leader: &Member) -> Option<String> {
    let (name, info) = (&leader.name, &leader.report.info);
    let is_synced = |it: &Member| {
        it.primary() == leader.id()
            && health::fault(&it.report.info, Some(info), Needs::of_layout(info, false)).is_none()
    };
    let replica = line.iter().find(|it| !it.is_leaving && it.name != *name && !is_synced(it))?;
    Some(match info.durability_reason() {
        None | Some(DurabilityReason::TooFewCopies) => format!("{} is not in sync with {name}", replica.name),
        _ => format!("{name} takes no writes: {}", info.text("durability_reason")),
    })
}

fn shard(cluster: &Cluster, line: &[Member], leader: Option<&Member>) -> Option<String> {
    let Some(leader @ Member { name, report, .. }) = leader else {
        return Some(format!("the shard of {} awaits a failover", line.first()?.name));
    };
    let fault = health::fault(&report.info, None, Needs::of_layout(&report.info, leader.is_leaving));
    let lacks_witness = report.witnesses.iter().any(|id| cluster.holder(id).is_none());
    unsynced_replica(line, leader)
        .or_else(|| fault.map(|fault| format!("{name} {fault}")))
        .or_else(|| lacks_witness.then(|| format!("{name} does not reach all its witnesses")))
}

/// How a member differs from the rest of the cluster, other than in its view of the members.
fn disagreement(cluster: &Cluster, member: &Member) -> Option<String> {
    if member.report.nodes.len() > cluster.members().count() {
        let extra = member.report.nodes.iter().find(|node| cluster.holder(&node.id).is_none())?;
        return Some(format!("knows another node at {}", extra.address()));
    }
    let version = |it: &Member| it.report.info.int("shared_config_version");
    let is_behind = version(member).is_some() && cluster.owners().any(|owner| version(owner) > version(member));
    match () {
        () if member.is_leaving => None,
        () if is_behind => Some("lacks the newest users and settings".to_owned()),
        () => member.report.info.is("cluster_state", "fail").then(|| "reports that the cluster is down".to_owned()),
    }
}
