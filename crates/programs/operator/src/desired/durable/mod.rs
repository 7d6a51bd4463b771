//! `durable: true`: the directive `cluster`, and when a running cluster can gain or lose it.
//!
//! The directive needs a restart, while `durability` must change at run time and in order. So the field changes only while
//! every server has `durability replicated`. The rest is an ordinary trial and rollout.

#[cfg(test)]
mod tests;

use config::directives::group::GROUP_DEFAULTS;
use discovery::DurabilityState;

use super::directives::Directives;
use super::secrets::Secrets;
use crate::observed::{Member, Observed};
use crate::problem::{Cause::InvalidSpec, Problem};
use crate::resource::{DURABLE_NEEDS, Spec, Topology};

/// Two copies of each write, and one server that may be restarting.
pub const SHARD_SIZE: usize = 3;

/// States the directive's defaults too, so that a value that is removed from `config` returns to them.
pub fn set(file: &mut Directives, spec: &Spec, name: &str) -> Result<(), Problem> {
    let is_possible = spec.topology == Topology::Cluster && spec.storage.is_some() && spec.shard_size() >= SHARD_SIZE;
    InvalidSpec.unless(is_possible, DURABLE_NEEDS)?;
    let own = [
        ("cluster", name),
        ("durability", "replicated"),
        // Users and settings come from the resource alone.
        ("shared-config", "no"),
        // The planner does that, and knows which pods share a node or are about to restart.
        ("cluster-spread-primaries", "no"),
        // DNS caches keep the former address of a replaced pod.
        ("cluster-preferred-endpoint-type", "ip"),
    ];
    GROUP_DEFAULTS.into_iter().chain(own).try_for_each(|(name, value)| file.set(name, value))
}

/// Checks the servers' complete file, and the way to it from the one that they have.
pub fn check(spec: &Spec, file: &Directives, secrets: &Secrets, observed: &Observed) -> Result<(), Problem> {
    InvalidSpec.unless(
        !spec.config.keys().any(|name| name.eq_ignore_ascii_case("cluster")),
        "the directive cluster is managed by the operator: set durable instead",
    )?;
    let is_replicated = file.show("durability").is_some_and(|mode| mode == "replicated");
    // The file of a deployment that has never worked binds nothing.
    let mounted = secrets.mounted.get("server.conf").filter(|_| secrets.state.origin.is_some());
    let has_line = |start: &str| mounted.map(|it| has_line(it, start));
    let is_named =
        has_line("cluster ") == Some(true) || observed.servers().any(|it| it.report.info.get("cluster_name").is_some());
    if spec.durable != Some(true) {
        return InvalidSpec.unless(
            is_replicated || !is_named,
            "to turn durable off, set config.durability to replicated until the rollout has ended: the servers refuse \
             durability async until they have restarted",
        );
    }
    InvalidSpec.unless(is_replicated, "durable cannot be combined with durability async: set durable: false")?;
    InvalidSpec.unless(
        !file.config.security.shared_config,
        "durable cannot be combined with shared-config yes: shared users could undo a password rotation",
    )?;
    if is_named {
        return Ok(());
    }
    let has_replicas = mounted.is_none() || observed.sets.values().all(|size| *size >= SHARD_SIZE);
    InvalidSpec.unless(
        has_replicas && has_line("durability replicated") != Some(false),
        "durable restarts the servers, and each write then needs two in-sync copies. First apply config.durability: \
         replicated and at least two replicas with durable: false, and wait until the cluster is up to date",
    )?;
    observed.servers().find(|it| is_unprepared(it)).map_or(Ok(()), |it| {
        let name = &it.pod.name;
        Err(InvalidSpec.with(format!(
            "durable needs durability replicated with two in-sync copies, which {name} lacks. Set durable: false until the \
             cluster is up to date"
        )))
    })
}

pub fn has_line(file: &[u8], start: &str) -> bool {
    String::from_utf8_lossy(file).lines().any(|line| line.starts_with(start))
}

fn is_unprepared(server: &Member) -> bool {
    let info = &server.report.info;
    info.durability_state() == Some(DurabilityState::Off)
        || server.slots() > 0 && info.int("durability_copies").is_some_and(|it| it < 2)
}
