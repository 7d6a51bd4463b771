//! Whether a deployment serves clients, and whether it could lose a pod.

use cluster_admin::Slot;
use cluster_admin::defect::{self, Area, Defect};
use cluster_admin::health::{self, Needs};
use discovery::sentinel::Instance;

use super::recovery;
use crate::names::{Group, pod_of};
use crate::observed::{Member, Observed};
use crate::problem::{Cause, Problem};
use crate::resource::Topology;

/// Why some keys cannot be written.
pub fn outage(observed: &Observed) -> Option<String> {
    let mut serving = observed.servers().filter(|member| member.is_primary() && member.is_serving());
    if observed.topology != Topology::Cluster {
        if let Some(replica) = observed.servers().find(|it| it.report.info.is("master_sync_refused", "1")) {
            return Some(format!("the primary lacks the data of {}", replica.pod.name));
        }
        return serving.next().is_none().then(|| "no primary accepts writes".to_owned());
    }
    // A migration's source and target are asked at different moments, so a slot counts if any of them names a serving owner.
    let serving: Vec<&Member> = serving.collect();
    let ids: Vec<_> = serving.iter().filter_map(|primary| Some(&primary.node()?.id)).collect();
    let mut served = cluster_admin::SlotSet::new();
    let owners = serving.iter().flat_map(|primary| &primary.report.nodes).filter(|node| ids.contains(&&node.id));
    owners.for_each(|node| served.unite(&node.slots));
    (served.len() < Slot::COUNT)
        .then(|| format!("{} slots have no primary that accepts writes", Slot::COUNT - served.len()))
}

/// The first of the chosen pods that is not a working member.
pub fn unwell(observed: &Observed, is_chosen: impl Fn(Group, &str) -> bool) -> Option<String> {
    observed.expected().filter(|(group, name)| is_chosen(*group, name)).find_map(|(_, name)| {
        let trouble = observed.member(&name).map_or(Some("does not exist yet".to_owned()), trouble)?;
        Some(format!("{name} {trouble}"))
    })
}

pub fn trouble(member: &Member) -> Option<String> {
    let (pod, info) = (&member.pod, &member.report.info);
    Some(match () {
        () if pod.is_terminating => "is terminating".to_owned(),
        () if pod.node.is_empty() => "has no node or volume yet".to_owned(),
        () if !pod.is_running => "is starting".to_owned(),
        () if !member.answers() => format!("does not answer: {}", member.report.error),
        () => match health::fault(info, None, Needs::of_pod(info, None)) {
            Some(fault) => fault.to_string(),
            None => (!pod.is_ready).then(|| "is not ready".to_owned())?,
        },
    })
}

/// Why no pod may be taken away now.
pub fn unsettled(observed: &Observed) -> Option<String> {
    let leaving = || observed.members.iter().find(|member| observed.sets.get(&member.group) <= Some(&member.ordinal));
    unwell(observed, |_, _| true)
        .or_else(|| leaving().map(|member| format!("{} is terminating", member.pod.name)))
        .or_else(|| outage(observed))
        .or_else(|| observed.shards().find_map(|group| shard(observed, group)))
        .or_else(|| observed.of(Group::Sentinels).find_map(|member| sentinel(observed, member)))
        .or_else(|| cluster(observed))
}

fn shard(observed: &Observed, group: Group) -> Option<String> {
    let Some(primary) = observed.primary(group) else {
        return Some(format!("{} does not have exactly one primary", observed.names.set(group)));
    };
    let (name, info) = (&primary.pod.name, &primary.report.info);
    if let Some(stray) = observed.of(group).find(|it| !it.report.info.is("master_replid", info.text("master_replid"))) {
        return Some(format!("{} does not replicate {name}", stray.pod.name));
    }
    let needs = Needs::of_pod(info, Some(observed.of(group).count() as u64));
    health::fault(info, None, needs).map(|fault| format!("{name} {fault}"))
}

/// Whether a Sentinel's entry is the current process of a pod.
pub fn describes(instance: &Instance, member: &Member) -> bool {
    let fields = &instance.fields;
    pod_of(fields.text("ip")) == member.pod.name
        && match member.group {
            Group::Sentinels => fields.is("flags", "sentinel"),
            _ if !fields.is("runid", member.report.info.text("run_id")) => false,
            _ if member.is_primary() => fields.is("flags", "master"),
            _ => instance.is_healthy_replica(),
        }
}

fn sentinel(observed: &Observed, sentinel: &Member) -> Option<String> {
    let name = &sentinel.pod.name;
    if sentinel.report.info.is("sentinel_tilt", "1") {
        return Some(format!("{name} is in TILT mode"));
    }
    let mut others = observed.members.iter().filter(|member| member.pod.name != *name);
    let unseen = others.find(|member| !sentinel.report.instances.iter().any(|instance| describes(instance, member)))?;
    Some(format!("{name} has not seen {} in its current role", unseen.pod.name))
}

fn cluster(observed: &Observed) -> Option<String> {
    let views = || observed.servers().map(|it| (it.pod.name.as_str(), &it.report.nodes[..]));
    health::stranger(views()).or_else(|| health::disagreement(views()))
}

/// A failure that waiting is unlikely to end.
pub fn failure(observed: &Observed) -> Option<Problem> {
    if let Some(problem) = recovery::stalled(observed) {
        return Some(problem);
    }
    let mut pods = observed.members.iter().map(|member| &member.pod).chain(&observed.proxies);
    let pod = pods.find_map(|pod| Some(format!("{}: {}", pod.name, pod.failure.as_ref()?)));
    match pod.or_else(|| observed.proxy_failure.clone()).or_else(|| observed.refusal.clone()) {
        Some(message) => Some(Cause::PodFailing.with(message)),
        None => observed.servers().find_map(|member| {
            // A server that restarts can interrupt writes.
            let is_lasting = |it: &Problem| it.cause != Cause::WritesRefused || unsettled(observed).is_none();
            defects(member).iter().filter_map(|defect| problem(member, defect)).find(is_lasting)
        }),
    }
}

/// Why a rollout must stop: a replica that has the new settings is worse than its primary, which still has the former ones.
pub fn regression(observed: &Observed, is_outdated: impl Fn(&Member) -> bool) -> Option<Problem> {
    observed.servers().filter(|member| !is_outdated(member)).find_map(|member| {
        let former = defects(observed.primary(member.group).filter(|primary| is_outdated(primary))?);
        let defect = defects(member).into_iter().find(|defect| defect.is_new(&former))?;
        Some(Cause::PodFailing.with(format!("the rollout has stopped, because {} {defect}", member.pod.name)))
    })
}

/// No replica is compared with its primary, because a spec may remove the archive.
fn defects(member: &Member) -> Vec<Defect> {
    defect::defects(&member.report.info, &member.report.config, None)
}

fn problem(member: &Member, defect: &Defect) -> Option<Problem> {
    let cause = match defect.area {
        Area::Fence | Area::Closed | Area::Writes => Cause::WritesRefused,
        Area::Memory => Cause::MemoryFull,
        Area::Disk | Area::Backups => Cause::PersistenceFailing,
        Area::Certificate => Cause::PodFailing,
        // Both are part of every failover.
        Area::Pause | Area::FirstBackup => return None,
        // These come from comparing servers, which `defects` does not do.
        Area::Clients | Area::Mismatch | Area::NoWriter => return None,
    };
    Some(cause.with(format!("{} {defect}", member.pod.name)))
}
