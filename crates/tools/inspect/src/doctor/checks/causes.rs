//! Replaces the findings that follow from one cause by that cause: a server that is down, a first sync, or a bad directory.
//!
//! A finding is removed only at the servers that the cause can affect, so a fault of another shard stays in the report.

use std::collections::BTreeSet;

use client::Address;

use super::replication::{LATE, is_in_first_sync, reporter};
use super::{Case, Finding, Gravity, Remedy};
use crate::doctor::survival::group::{Failover, Group, Shard};
use crate::doctor::survival::takeover::Obstacle;
use crate::picture::{Picture, Server};

/// At a replica that has no link.
const WITHOUT_LINK: [&str; 3] = ["link-down", "not-serving", "shared-config-failed"];
/// At a primary with a replica that does not keep up.
const REPLICA_BEHIND: [&str; 3] = ["replica-late", "replica-not-in-sync", "single-copy"];
/// At a primary that has one copy fewer.
const COPY_MISSING: [&str; 4] = ["no-successor", "primary-alone", "single-copy", "too-few-copies-left"];
/// At a primary that has lost a Sentinel or witness.
const VOTE_MISSING: [&str; 2] = ["majority-at-risk", "too-few-witnesses"];
/// At a server that cannot create files.
const WITHOUT_FILES: [&str; 6] =
    ["aof-failed", "backlog-disk-failed", "disk-full", "group-member-waits", "save-failed", "server-impaired"];

/// The cases that a cause explains, each as the name of its check and its place.
#[derive(Default)]
pub struct Symptoms(BTreeSet<(&'static str, String)>);

impl Symptoms {
    pub fn add(&mut self, checks: &[&'static str], place: &Address) {
        self.0.extend(checks.iter().map(|check| (*check, place.to_string())));
    }

    /// Removes them from the findings, and returns them.
    fn take(&self, findings: &mut Vec<Finding>) -> Vec<Finding> {
        let is_symptom = |check, case: &Case| self.0.contains(&(check, case.place.clone()));
        let taken = findings.iter_mut().map(|Finding { check, gravity, cases }| {
            let cases = cases.extract_if(.., |case| is_symptom(check.name, case)).collect();
            Finding { check, gravity: *gravity, cases }
        });
        let taken = taken.filter(|finding| !finding.cases.is_empty()).collect();
        findings.retain(|finding| !finding.cases.is_empty());
        taken
    }

    /// Replaces them by a sentence under the finding of the check `cause`, which becomes as grave as the worst of them.
    pub fn fold_into(&self, cause: &str, findings: &mut Vec<Finding>) {
        if findings.iter().all(|finding| finding.check.name != cause) {
            return;
        }
        let taken = self.take(findings);
        let Some(cause) = findings.iter_mut().find(|finding| finding.check.name == cause) else { return };
        cause.gravity = taken.iter().map(|finding| finding.gravity).fold(cause.gravity, Gravity::min);
        let Some(Case { remedies, .. }) = cause.cases.last_mut().filter(|_| !taken.is_empty()) else { return };
        // Whether a failover is pending, in progress or impossible.
        let outlooks = taken.iter().filter(|it| it.check.name == "link-down").flat_map(|finding| &finding.cases);
        for outlook in outlooks.flat_map(|case| &case.remedies).filter(|it| super::failover::is_outlook(it)) {
            if !remedies.contains(outlook) {
                remedies.push(outlook.clone());
            }
        }
        let names = Vec::from_iter(taken.iter().map(|it| format!("{} ({})", it.check.title, it.check.name)));
        remedies
            .push(Remedy::Say(format!("Then run doctor again. This probably also explains: {}.", names.join("; "))));
    }
}

pub fn fold_symptoms(picture: &Picture, groups: &[Group<'_>], findings: &mut Vec<Finding>) {
    for cause in ["nodes-failed", "watched-down", "out-of-reach"] {
        let down = picture.servers.iter().filter(|it| it.is_silent() && reporter(picture, it) == cause);
        let down = Vec::from_iter(down.flat_map(Server::addresses));
        if !down.is_empty() {
            of_outage(picture, groups, &down).fold_into(cause, findings);
        }
    }

    let mut symptoms = Symptoms::default();
    for server in picture.data().filter(|it| it.info.get("dir_status").is_some_and(|status| status != "ok")) {
        symptoms.add(&WITHOUT_FILES, &server.address);
    }
    symptoms.fold_into("dir-unwritable", findings);

    // These are the ordinary course of a first sync, and not worth a mention.
    of_first_syncs(picture, groups).take(findings);
}

fn of_outage(picture: &Picture, groups: &[Group<'_>], down: &[&Address]) -> Symptoms {
    let (mut symptoms, is_cause) = (Symptoms::default(), |address: &Address| down.contains(&address));
    for replica in picture.data().filter(|it| it.is_replica() && !it.info.is_linked()) {
        if picture.primary_of(replica).is_some_and(|primary| is_cause(&primary.address)) {
            symptoms.add(&WITHOUT_LINK, &replica.address);
        }
    }
    for group in groups {
        let is_cluster = matches!(group.failover, Failover::Cluster);
        let sentinels = if let Failover::Sentinels { sentinels, .. } = &group.failover { &sentinels[..] } else { &[] };
        let lacks_sentinel = sentinels.iter().any(|it| it.member.is_down && is_cause(&it.member.address));
        sentinels
            .iter()
            .filter(|_| lacks_sentinel)
            .for_each(|it| symptoms.add(&["quorum-unreachable"], &it.member.address));
        // A cluster lists a replaced primary without slots, in no shard.
        let has_replaced = is_cluster && down.iter().any(|it| group.members().all(|member| member.address != **it));
        let most_replicas = group.shards.iter().map(|shard| shard.replicas.len()).max().unwrap_or(0);
        for shard in &group.shards {
            let (primary, info) = (&shard.primary, shard.primary.server.map(|server| &server.info));
            if is_cluster && is_cause(&primary.address) {
                picture.data().for_each(|node| symptoms.add(&["cluster-down"], &node.address));
            }
            if lacks_sentinel || is_cluster && shard.witnesses.iter().any(|witness| witness.is_down) {
                symptoms.add(&VOTE_MISSING, &primary.address);
            }
            if !others_keep_up(shard, is_cause) {
                continue;
            }
            let lost = || shard.replicas.iter().filter(|replica| is_cause(&replica.member.address));
            if lost().next().is_some() {
                symptoms.add(&REPLICA_BEHIND, &primary.address);
            }
            let was_promoted = info.is_some_and(|info| info.int("second_repl_offset") > Some(0));
            let is_successor = has_replaced && was_promoted && shard.replicas.len() < most_replicas;
            if is_successor || lost().any(|replica| replica.member.is_down) {
                symptoms.add(&COPY_MISSING, &primary.address);
                if info.is_some_and(|info| info.is("durability_reason", "too-few-copies")) {
                    symptoms.add(&["writes-stalled"], &primary.address);
                }
            }
        }
    }
    symptoms
}

fn of_first_syncs(picture: &Picture, groups: &[Group<'_>]) -> Symptoms {
    let mut symptoms = Symptoms::default();
    let syncing = Vec::from_iter(picture.data().filter(|server| is_in_first_sync(picture, server)));
    for replica in &syncing {
        symptoms.add(&WITHOUT_LINK, &replica.address);
        if replica.info.is("group_state", "joining") && matches!(replica.info.text("group_reason"), "none" | "loading")
        {
            symptoms.add(&["group-member-waits"], &replica.address);
        }
    }
    let is_cause = |address: &Address| syncing.iter().flat_map(|server| server.addresses()).any(|own| own == address);
    for shard in groups.iter().flat_map(|group| &group.shards) {
        if shard.replicas.iter().any(|replica| is_cause(&replica.member.address)) && others_keep_up(shard, is_cause) {
            symptoms.add(&[&REPLICA_BEHIND[..], &COPY_MISSING].concat(), &shard.primary.address);
        }
    }
    symptoms
}

/// Whether the replicas of a shard are up and in sync, except for those that `is_cause` names.
fn others_keep_up(shard: &Shard<'_>, is_cause: impl Fn(&Address) -> bool) -> bool {
    let mut replicas = shard.replicas.iter().filter(|replica| !is_cause(&replica.member.address));
    let links = shard.primary.server.into_iter().flat_map(|primary| primary.info.replicas());
    !replicas.any(|it| matches!(it.obstacle, Some(Obstacle::Down | Obstacle::NotInSync | Obstacle::Unready(_))))
        && links.filter(|link| !is_cause(&link.address)).all(|link| link.is_online && link.lag_seconds < LATE as u64)
}

#[cfg(test)]
mod tests;
