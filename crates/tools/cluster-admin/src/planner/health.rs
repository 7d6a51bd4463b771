//! Whether a cluster is settled: all nodes agree, every copy is in sync, and every slot takes writes.

use super::cluster::{Cluster, Member, is_leaving};
use crate::Slot;

/// The first reason why it is not.
pub fn unsettled(cluster: &Cluster) -> Option<String> {
    if let Some(member) = cluster.members().find(|member| !member.answers()) {
        return Some(format!("{} does not answer: {}", member.name, member.report.error));
    }
    let mut in_use = cluster.leaders().into_iter().filter(|(line, _)| !(is_leaving(line) && cluster.is_vacant(line)));
    let owned: usize = cluster.owners().map(Member::slots).sum();
    in_use
        .find_map(|(line, leader)| shard(cluster, line, leader))
        .or_else(|| cluster.members().find_map(|it| Some(format!("{} {}", it.name, disagreement(cluster, it)?))))
        .or_else(|| (owned != Slot::COUNT).then(|| "not every slot has one owner".to_owned()))
}

/// The first replica that is not a complete copy of its primary.
pub fn unsynced(cluster: &Cluster) -> Option<String> {
    cluster.leaders().into_iter().find_map(|(line, leader)| unsynced_replica(line, leader?))
}

fn unsynced_replica(line: &[Member], leader: &Member) -> Option<String> {
    let (name, info) = (&leader.name, &leader.report.info);
    // A replica's own claim to be in the roster may be outdated.
    let is_synced = |it: &Member| {
        let is_member = it.report.info.is("durability_member", "1") && leader.counts(it);
        it.primary() == leader.id() && it.report.info.is_linked() && (is_member || !leader.is_durable())
    };
    let replica = line.iter().find(|it| !it.is_leaving && it.name != *name && !is_synced(it))?;
    Some(match info.text("durability_reason") {
        "" | "none" | "too-few-copies" => format!("{} is not in sync with {name}", replica.name),
        reason => format!("{name} takes no writes: {reason}"),
    })
}

fn shard(cluster: &Cluster, line: &[Member], leader: Option<&Member>) -> Option<String> {
    let Some(leader) = leader else {
        return Some(format!("the shard of {} awaits a failover", line.first()?.name));
    };
    let (name, info) = (&leader.name, &leader.report.info);
    let unless = |field, good| info.get(field).filter(|value| *value != good);
    let refusal = unless("durability_reason", "none")
        .or(unless("durability_state", "leading").filter(|_| leader.is_durable()))
        .or(unless("serving_reason", "none"))
        // A full disk may be the reason why it leaves.
        .or(unless("serving_write_error", "none").filter(|_| !leader.is_leaving));
    let lacks_witness = leader.report.witnesses.iter().any(|id| cluster.holder(id).is_none())
        || info.number("durability_witnesses_up") < info.number("durability_witnesses");
    unsynced_replica(line, leader)
        .or_else(|| refusal.map(|reason| format!("{name} takes no writes: {reason}")))
        .or_else(|| lacks_witness.then(|| format!("{name} does not reach all its witnesses")))
}

/// How a member's view differs from what the others report of themselves.
fn disagreement(cluster: &Cluster, member: &Member) -> Option<String> {
    let is_current = |other: &Member| {
        other.node().and_then(|own| Some((own, member.view(&own.id)?))).is_some_and(|(own, known)| {
            let is_up = known.connected && !["fail", "fail?", "noaddr"].iter().any(|flag| known.has_flag(flag));
            is_up && (&known.primary, &known.slots, &known.hostname) == (&own.primary, &own.slots, &own.hostname)
        })
    };
    if let Some(other) = cluster.members().find(|other| !is_current(other)) {
        return Some(format!("has not seen {} in its current role", other.name));
    }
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
