//! The memory limit from which the default `maxmemory` follows, and whether the data fit it.
//!
//! A limit that the spec asks for counts at once, and is refused if the data do not fit. One that the pods already have cannot
//! be refused. It counts once the data fit, so that it neither stops writes nor evicts keys, and [`outgrown`] warns until then.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use cluster_admin::capacity::Memory;

use super::directives::scalar;
use super::quantity;
use super::secrets::State;
use crate::names::Group;
use crate::observed::{Member, Observed, items};
use crate::problem::Cause::{DataWouldNotFit, InvalidSpec, MemoryFull};
use crate::problem::Problem;
use crate::resource::Spec;

#[derive(Clone, Copy, Default)]
pub struct Limits {
    /// That of `resources`, or a lower one that a pod template is about to set.
    pub requested: Option<u64>,
    /// The lowest that the servers' pods have or are about to get, also from a LimitRange.
    pub pods: Option<u64>,
}

impl Limits {
    pub fn new(spec: &Spec, state: &State, observed: &Observed) -> Result<Limits, Problem> {
        let (resources, template, is_new) = (of_resources(spec)?, of_template(spec), state.origin.is_none());
        let lowers = |limit: &u64| observed.servers().any(|it| of_pod(it).is_none_or(|now| *limit < now));
        let pending = template.filter(|limit| is_new || observed.sets.is_empty() || lowers(limit));
        // The operator of 0.6.0 recorded a limit beside `resources` without applying it, so the data may have outgrown it.
        let holds =
            |limit: &u64| resources.is_none() || observed.servers().all(|it| fits(it, default_maxmemory(*limit)));
        // A restore that gets a larger pod must not evict keys to fit the former one.
        let previous = state.pod_limit.filter(holds).filter(|_| !is_new || template.is_none());
        Ok(Limits { requested: lower(resources, pending), pods: lower(of_pods(previous, observed), pending) })
    }

    pub fn maxmemory(self) -> Option<u64> {
        lower(self.requested, self.pods).map(default_maxmemory)
    }
}

/// A server that is close to its pod's limit, and that `maxmemory` would not stop there.
pub fn outgrown(server: &Member) -> Option<Problem> {
    let (limit, now) = (of_pod(server)?, Memory::of(&server.report.info));
    (now.used > default_maxmemory(limit) && !(1..limit).contains(&now.limit)).then(|| {
        MemoryFull.with(format!(
            "{} uses over 75% of its memory limit of {} and has no lower maxmemory, so it may be OOM-killed. Raise the \
             limit, or set maxmemory",
            server.pod.name, server.pod.memory_limit
        ))
    })
}

/// A lower `maxmemory` would make a server refuse writes, and a lower memory limit would keep it from loading its data.
pub fn check(directives: &BTreeMap<String, String>, observed: &Observed) -> Result<(), Problem> {
    let evicts = directives.get("maxmemory-policy").is_some_and(|policy| policy.starts_with("allkeys-"));
    let limit = directives.get("maxmemory").and_then(|limit| limit.parse::<u64>().ok());
    let limit = limit.filter(|limit| *limit > 0 && !evicts);
    if directives.get("value-compression").is_some_and(|value| value == "no") {
        observed.servers().try_for_each(|server| check_plain_size(server, limit))?;
    }
    let Some(limit) = limit else { return Ok(()) };
    observed.servers().try_for_each(|server| {
        let name = &server.pod.name;
        DataWouldNotFit.unless(fits(server, limit), format!("{name} uses more than the new maxmemory of {limit} bytes"))
    })
}

/// Before compression is turned off. Even a cache must fit its pod then, because it evicts nothing while it loads.
fn check_plain_size(server: &Member, maxmemory: Option<u64>) -> Result<(), Problem> {
    let now = Memory::of(&server.report.info);
    let room = maxmemory.or_else(|| of_pod(server).map(default_maxmemory));
    let needed =
        room.filter(|_| now.compresses).and_then(|room| now.outgrows(Memory { compresses: false, ..now }, room));
    needed.map_or(Ok(()), |bytes| {
        Err(DataWouldNotFit.with(format!("without value-compression, {} would need {bytes} bytes", server.pod.name)))
    })
}

fn fits(server: &Member, maxmemory: u64) -> bool {
    let now = Memory::of(&server.report.info);
    now.used.saturating_add(now.growth_on(now)) <= maxmemory || (1..=maxmemory).contains(&now.limit)
}

fn default_maxmemory(memory_limit: u64) -> u64 {
    memory_limit / 4 * 3
}

fn lower(one: Option<u64>, other: Option<u64>) -> Option<u64> {
    one.into_iter().chain(other).min()
}

fn of_resources(spec: &Spec) -> Result<Option<u64>, Problem> {
    let Some(limit) = spec.resources.as_ref().and_then(|it| it.limits.get("memory")) else { return Ok(None) };
    let bytes = scalar(limit).and_then(|text| quantity::bytes(&text)).filter(|bytes| *bytes >= 32 << 20);
    bytes.map(Some).ok_or_else(|| InvalidSpec.with("resources.limits.memory must be a quantity of at least 32Mi"))
}

/// The servers' own template replaces the value of the common one.
fn of_template(spec: &Spec) -> Option<u64> {
    let templates = spec.role_template(Some(Group::Shard(0))).into_iter().chain([&spec.pod_template]);
    let containers = templates.filter_map(|it| it.get("spec")).flat_map(|pod| items(&pod["containers"]));
    let limit = containers.filter(|it| it["name"] == "server").find_map(|it| it.pointer("/resources/limits/memory"))?;
    quantity::bytes(&scalar(limit)?)
}

fn of_pod(server: &Member) -> Option<u64> {
    quantity::bytes(&server.pod.memory_limit)
}

/// The lowest limit of the servers' pods, once all data are seen to fit it.
fn of_pods(previous: Option<u64>, observed: &Observed) -> Option<u64> {
    let limit = observed.servers().filter_map(of_pod).min();
    let maxmemory = limit.map_or(u64::MAX, default_maxmemory);
    let is_safe = |it: &Member| it.report.info.is("loading", "0") && fits(it, maxmemory);
    let mut servers = observed.expected().filter(|(group, _)| *group != Group::Sentinels);
    if servers.all(|(_, name)| observed.member(&name).is_some_and(is_safe)) { limit } else { previous }
}
