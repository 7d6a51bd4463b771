//! The steps that take a pod or its role away: rollouts, scaling in, and planned failovers.

use cluster_admin::Slot;
use cluster_admin::failover::Failover;
use cluster_admin::order::{self, Keeps, Members, Part, Way};
use discovery::sentinel::Instance;

use super::health::{self, trouble};
use super::recovery::is_last_copy;
use super::step::{Action, Next, send, step};
use crate::desired::{Desired, final_size};
use crate::domain::Lookup;
use crate::names::{Group, INSTANCE};
use crate::observed::{Member, Observed, Pod};
use crate::problem::Cause;
use crate::resource::{Spec, Topology};

/// The time that a proxy gets to find new servers by itself.
const PROXY_SECONDS: u64 = 30;

fn is_outdated(desired: &Desired<'_>, member: &Member) -> bool {
    (member.pod.revision != desired.revision(member.group) || member.pod.is_restart_due)
        && !desired.trials.held.contains(&member.group)
}

fn restart(pod: &Pod) -> Option<Next> {
    let (name, uid) = (pod.name.clone(), pod.uid.clone());
    step("Restarting", format!("restarting {name}"), [Action::DeletePod { name, uid }])
}

/// Only for a deployment that has no primary, and no data of its own.
pub fn restart_outdated(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    restart(&observed.members.iter().find(|it| is_outdated(desired, it) && !it.pod.is_terminating)?.pod)
}

/// It aborts unless the replica has caught up. Sentinels choose the replica themselves.
pub fn hand_over(observed: &Observed, from: &Member, to: &Member) -> Option<Next> {
    let (recipient, failover) = match observed.of(Group::Sentinels).next() {
        Some(sentinel) => (sentinel, Failover::Coordinated { group: observed.names.resource.clone(), replica: None }),
        None => (to, Failover::Cluster),
    };
    let action = send(recipient, &Vec::from_iter(failover.command().iter().map(String::as_str)));
    step("FailingOver", format!("moving the primary role away from {}", from.pod.name), [action])
}

/// Whether the chosen pods work, and serve all keys without the others.
fn suffice(observed: &Observed, is_chosen: impl Fn(Group, &str) -> bool) -> bool {
    let primaries: Vec<&Member> = observed.primaries().filter(|it| is_chosen(it.group, &it.pod.name)).collect();
    let slots: usize = primaries.iter().map(|it| it.node().map_or(Slot::COUNT, |node| node.slots.len())).sum();
    let needs_other = observed.servers().any(|it| !is_chosen(it.group, &it.pod.name) && is_last_copy(observed, it));
    slots == Slot::COUNT && !needs_other && health::unwell(observed, is_chosen).is_none()
}

/// Replaces a broken pod whose settings have changed since, so that reverting a change recovers.
pub fn replace_broken(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let is_dispensable = |member: &Member| {
        trouble(member).is_some() && !member.pod.is_ready && suffice(observed, |_, name| name != member.pod.name)
    };
    let keeps_volume = |member: &Member| observed.claim(member).is_none_or(|claim| !claim.is_terminating);
    // Where a rollout has stopped at a failing pod, a container that is only restarting must not get the same settings.
    let would_fail = |member: &Member| {
        let mut updated = observed.members.iter().filter(|it| it.pod.revision == desired.revision(member.group));
        updated.clone().any(|it| it.pod.failure.is_some()) && !updated.any(|it| it.pod.is_running)
    };
    let may_improve = |member: &&Member| member.pod.node.is_empty() || !would_fail(member);
    let mut outdated =
        observed.members.iter().filter(|it| is_outdated(desired, it) && !it.pod.is_terminating).filter(may_improve);
    restart(&outdated.find(|member| !member.pod.is_running && keeps_volume(member) || is_dispensable(member))?.pod)
}

/// Gives a pod that cannot start what has changed outside the spec, such as the operator's `--pod-template`.
pub fn replace_failing(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let is_due = |member: &&Member| {
        let pod = &member.pod;
        pod.has_old_template
            && pod.failure.is_some()
            && !pod.is_running
            // Otherwise the new template also has changes of the spec, which `replace_broken` judges.
            && pod.revision == desired.revision(member.group)
            && observed.claim(member).is_none_or(|claim| !claim.is_terminating)
    };
    restart(&observed.members.iter().find(is_due)?.pod)
}

/// Restarts the pods whose [domain](crate::domain) does not exist. Each gets a new identity under its new name, which
/// the old pods would not recognise, so all restart at once.
pub fn change_domain(observed: &Observed) -> Option<Next> {
    let (names, is) = (&observed.names, |domain: &str, lookup| observed.domains.get(domain) == Some(&lookup));
    let strays = observed.members.iter().filter(|it| is(&it.pod.domain, Lookup::Absent) && !it.pod.is_terminating);
    if !is(&names.domain, Lookup::Found) || !strays.clone().all(|it| it.pod.has_old_template) {
        return None;
    }
    let would_lose_keys = |it: &&Member| {
        let may_have_keys = it.report.info.keys() > 0 || it.pod.is_running && !it.answers();
        it.group != Group::Sentinels && may_have_keys && observed.claim(it).is_none_or(|claim| claim.is_terminating)
    };
    if let Some(member) = strays.clone().find(would_lose_keys) {
        let message = format!(
            "the pods must restart to get names in the DNS domain {}, and {} has no volume to keep its keys. To \
             restart them empty: kubectl delete pod -l {INSTANCE}={}",
            names.domain, member.pod.name, names.resource
        );
        // No other pod uses the name that a standalone server announces.
        return (observed.topology != Topology::Standalone)
            .then(|| Next::Blocked(Cause::DataWouldBeLost.with(message)));
    }
    let actions = strays.map(|it| Action::DeletePod { name: it.pod.name.clone(), uid: it.pod.uid.clone() });
    step("Restarting", format!("restarting the pods with names in the DNS domain {}", names.domain), actions)
}

/// A pod whose claim was deleted is replaced too, while other copies exist.
pub fn roll_out(desired: &Desired<'_>, observed: &Observed) -> Option<Next> {
    let all = &observed.members;
    let describe = |member: &Member| {
        let primary = all.iter().position(|other| other.group == member.group && other.is_primary());
        let loses_volume = observed.claim(member).map(|claim| claim.is_terminating);
        order::Member {
            name: member.pod.name.clone(),
            is_old: is_outdated(desired, member) || loses_volume == Some(true),
            part: if member.is_primary() { Part::Leads } else { primary.map_or(Part::Sentinel, Part::Follows) },
            way: if member.node().is_some() { Way::Cluster } else { Way::Sentinels(observed.names.resource.clone()) },
            may_lead: true,
            remembers: true,
            keeps: if loses_volume == Some(false) { Keeps::All } else { Keeps::Nothing },
            keys: member.report.info.keys() as i64,
        }
    };
    let members = Members(all.iter().map(describe).collect());
    let next = members.next(&[])?;
    if let Some(problem) = health::regression(observed, |member| is_outdated(desired, member)) {
        return Some(Next::Blocked(problem));
    }
    if let Some(loss) = members.dangers(&[next]).pop() {
        let message = format!(
            "{} has the only copy of its keys and no volume to keep. Delete the pod to restart it empty",
            loss.name
        );
        return Some(Next::Blocked(Cause::DataWouldBeLost.with(message)));
    }
    match next {
        order::Step::Restart(at) | order::Step::Pause(at) => restart(&all[at].pod),
        order::Step::HandOver { from, to } => hand_over(observed, &all[from], &all[to]),
    }
}

/// The claims go first, and Kubernetes keeps them until their pods have ended. After a crash between the two, the StatefulSet
/// still shows what remains to be done.
fn shrink(observed: &Observed, group: Group, size: usize) -> Option<Next> {
    let claims = observed.claims.iter().filter(|claim| claim.group == group && claim.ordinal >= size);
    let actions = claims.map(|claim| Action::DeleteClaim(claim.name.clone())).chain([Action::Shrink { group, size }]);
    let name = if size == 0 { observed.names.set(group) } else { observed.names.pod(group, size) };
    step("Removing", format!("removing {name}"), actions)
}

/// Removes a shard without slots, or a replica that does not work, such as one that could not be scheduled.
pub fn remove_unused(spec: &Spec, observed: &Observed) -> Option<Next> {
    let stays = |group, name: &str| (0..final_size(spec, group)).any(|at| observed.names.pod(group, at) == name);
    let is_needed = |group, name: &str| {
        stays(group, name) || observed.member(name).is_some_and(|it| it.is_primary() && final_size(spec, group) > 0)
    };
    if observed.members.iter().any(|member| member.pod.is_terminating) || !suffice(observed, is_needed) {
        return None;
    }
    observed.sets.iter().rev().find_map(|(&group, &size)| match final_size(spec, group) {
        0 => shrink(observed, group, 0).filter(|_| observed.of(group).all(|member| member.slots() == 0)),
        wanted if wanted < size => {
            let last = observed.member(&observed.names.pod(group, size - 1));
            shrink(observed, group, size - 1).filter(|_| last.is_none_or(|member| trouble(member).is_some()))
        }
        _ => None,
    })
}

pub fn remove_replica(spec: &Spec, observed: &Observed) -> Option<Next> {
    let (&group, &size) =
        observed.sets.iter().find(|(group, size)| (1..**size).contains(&final_size(spec, **group)))?;
    match observed.primary(group).filter(|primary| primary.ordinal == size - 1) {
        Some(primary) => hand_over(observed, primary, observed.of(group).next()?),
        None => shrink(observed, group, size - 1),
    }
}

/// Sentinels never forget by themselves. The next one is reset only when this one has found the others again.
pub fn reset_sentinel(observed: &Observed) -> Option<Next> {
    let is_stale = |it: &Instance| it.has_flag("s_down") || it.has_flag("disconnected") || it.fields.is("port", "0");
    let sentinel = observed.of(Group::Sentinels).find(|member| member.report.instances.iter().any(is_stale))?;
    step(
        "Forgetting",
        format!("removing former members from {}", sentinel.pod.name),
        [send(sentinel, &["SENTINEL", "RESET", &observed.names.resource])],
    )
}

/// A proxy does not follow a deployment that it cannot tell from a stranger at the same addresses, as after the loss of all servers.
/// Its replacement is younger than the servers, so this does not repeat.
pub fn replace_stuck_proxy(observed: &Observed) -> Option<Next> {
    let youngest = &observed.servers().min_by_key(|it| it.report.info.number("uptime_in_seconds"))?.report.info;
    let uptime = youngest.number("uptime_in_seconds");
    let started = (youngest.number("server_time_usec") / 1_000_000).saturating_sub(uptime);
    let is_stuck = |pod: &&Pod| pod.has_started && !pod.is_ready && pod.created < started;
    restart(observed.proxies.iter().find(is_stuck).filter(|_| uptime >= PROXY_SECONDS)?)
}
