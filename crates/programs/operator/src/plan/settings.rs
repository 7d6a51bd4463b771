//! Changes that need no restart: directives, users and the sizes of volumes.

use super::step::{Action, Next, send, step};
use super::{migration, recovery};
use crate::desired::secrets::State;
use crate::desired::{Desired, quantity};
use crate::names::Group;
use crate::observed::{Claim, Member, Observed};

fn loaded(observed: &Observed) -> impl Iterator<Item = &Member> {
    observed.servers().filter(|member| member.report.info.is("loading", "0"))
}

pub fn directives(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    // Replicated durability is turned on at the replicas first, and off at the primary first.
    let is_durable = desired.directives.get("durability").is_some_and(|mode| mode == "replicated");
    let mut servers: Vec<&Member> = loaded(observed).collect();
    servers.sort_by_key(|member| member.is_primary() == is_durable);
    servers.into_iter().find_map(|member| {
        let mut wanted = desired.directives.clone();
        // An older image may refuse this release's default.
        let former = |name: &String| Some((name.clone(), member.report.info.former_default(name)?.to_owned()));
        wanted.extend(desired.unset.iter().filter_map(former));
        if migration::follower(desired, observed).is_some_and(|first| first.pod.name == member.pod.name) {
            wanted.extend(desired.following.iter().flat_map(|it| it.directives.clone()));
        }
        let is_due = |(name, value): &(&String, &String)| {
            // An older image may not know the directive, and an older pod may have a lower memory limit.
            let Some(current) = member.report.config.get(name) else { return false };
            let limit = |text: &str| text.parse().ok().filter(|bytes| *bytes > 0).unwrap_or(u64::MAX);
            let outgrows_pod = *name == "maxmemory"
                && limit(value) > limit(current)
                && member.pod.revision != desired.revisions.server;
            // Without a value in the spec, it is the node's zone.
            let is_located = *name == "availability-zone" && value.is_empty() && !member.pod.zone.is_empty();
            current != *value && !outgrows_pod && !is_located
        };
        let due: Vec<[&str; 2]> = wanted.iter().filter(is_due).map(|(name, value)| [name.as_str(), value]).collect();
        let names: Vec<&str> = due.iter().map(|[name, _]| *name).collect();
        // The rewrite is for a restart of the container alone, which does not run `pod-init`.
        let actions =
            [send(member, &[&["CONFIG", "SET"], due.as_flattened()].concat()), send(member, &["CONFIG", "REWRITE"])];
        step("Configuring", format!("setting {} on {}", names.join(", "), member.pod.name), actions)
            .filter(|_| !due.is_empty())
    })
}

/// The kubelet updates a mounted Secret late, so this repeats until each server has loaded the current file.
pub fn users(marker: &String, observed: &Observed) -> Option<Next> {
    let outdated = loaded(observed).filter(|member| !member.report.users.contains(marker));
    step(
        "ReloadingUsers",
        "reloading the users as the kubelets update their file",
        outdated.map(|it| send(it, &["ACL", "LOAD"])),
    )
}

pub fn mark_volumes(state: &State, observed: &Observed) -> Option<Next> {
    let origin = state.origin.as_ref().filter(|_| !recovery::has_lost_volumes(observed))?;
    let claims =
        observed.servers().filter(|member| member.pod.is_ready && member.answers()).filter_map(|it| observed.claim(it));
    let unmarked = claims.filter(|claim| claim.origin.is_none() && !claim.is_terminating);
    let (reason, message) = match observed.awaits_volumes() {
        true => ("Restored", "the former volumes are lost; continuing with restored data"),
        false => ("MarkingVolumes", "recording that the volumes have data"),
    };
    step(reason, message, unmarked.map(|it| Action::MarkClaim { name: it.name.clone(), origin: origin.clone() }))
}

pub fn grow_volumes(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let size = &desired.spec.storage.as_ref()?.size;
    // Kubernetes lets a request that has not been met be lowered, to more than the capacity.
    let is_due = |it: &&Claim| is_below(&it.size, size) || is_below(size, &it.size) && lacks(it, size);
    let small = observed.live_claims().filter(|it| it.group != Group::Sentinels).filter(is_due);
    step(
        "GrowingVolumes",
        format!("requesting {size} for each volume"),
        small.map(|it| Action::GrowClaim { name: it.name.clone(), size: size.clone() }),
    )
}

pub fn await_volumes(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let size = &desired.spec.storage.as_ref()?.size;
    let claim = observed.live_claims().find(|it| it.group != Group::Sentinels && lacks(it, size))?;
    Some(Next::Wait(format!("the volume {} has {} and has not grown to {size}", claim.name, claim.capacity.as_ref()?)))
}

fn is_below(one: &str, other: &str) -> bool {
    quantity::bytes(one) < quantity::bytes(other)
}

fn lacks(claim: &Claim, size: &str) -> bool {
    claim.capacity.as_ref().is_some_and(|capacity| is_below(capacity, size))
}
