//! The configuration of the servers, the Sentinels and the proxies.

use super::directives::{Directives, of_proxy, scalar};
use super::memory::Limits;
use super::{durable, users};
use crate::names::{Group, METRICS_PORT, MOUNT, Names, PORT, SENTINELS, SYSTEM_USER};
use crate::problem::{Cause::InvalidSpec, Problem};
use crate::resource::{Spec, Topology};

const FAILURE_TIMEOUT_MS: i32 = 5000;

fn probed() -> Result<Directives, Problem> {
    let mut file = Directives::default();
    file.set("metrics-port", METRICS_PORT)?;
    file.set("metrics-bind", "* -::*")?;
    Ok(file)
}

fn common(spec: &Spec) -> Result<Directives, Problem> {
    let mut file = probed()?;
    file.set("port", if spec.tls.is_some() { 0 } else { PORT })?;
    if spec.tls.is_some() {
        file.set("tls-port", PORT)?;
        file.set("tls-cert-file", format!("{MOUNT}/tls.crt"))?;
        file.set("tls-key-file", format!("{MOUNT}/tls.key"))?;
        file.set("tls-ca-cert-file", format!("{MOUNT}/ca.crt"))?;
        file.set("tls-auth-clients", "no")?;
        file.set("tls-replication", "yes")?;
        file.set("tls-auto-reload-interval", 5)?;
    }
    Ok(file)
}

pub fn server(spec: &Spec, names: &Names, password: &str, limits: Limits) -> Result<Directives, Problem> {
    let mut file = common(spec)?;
    file.set("aclfile", format!("{MOUNT}/users.acl"))?;
    file.set("primaryuser", SYSTEM_USER)?;
    file.set("primaryauth", password)?;
    // A replica waits for no others before its full sync, because pods restart one at a time.
    file.set("repl-diskless-sync-delay", 0)?;
    file.set("save", "")?;
    file.set(if spec.storage.is_some() { "appendonly" } else { "rdb-del-sync-files" }, "yes")?;
    if spec.topology != Topology::Standalone {
        file.set("shutdown-on-sigterm", "failover")?;
    }
    if spec.topology == Topology::Cluster {
        file.set("cluster-enabled", "yes")?;
        file.set("cluster-node-timeout", FAILURE_TIMEOUT_MS)?;
        file.set("cluster-allow-replica-migration", "no")?;
        file.set("cluster-require-full-coverage", "no")?;
        file.set("cluster-seeds", format!("{}:{PORT}", names.service_host(&names.with("pods"))))?;
        file.set("tls-cluster", if spec.tls.is_some() { "yes" } else { "no" })?;
    }
    if spec.durable == Some(true) {
        durable::set(&mut file, spec, &names.resource)?;
    }
    if let Some(archive) = &spec.archive {
        file.set("archive-url", &archive.url)?;
    }
    if let Some(bytes) = limits.maxmemory() {
        file.set("maxmemory", bytes)?;
    }
    file.set_from_spec(&spec.config, false)?;
    // Under Sentinel, a server cannot distinguish a replica that was scaled in from one that is down.
    let wants_two = file.show("durability").as_deref() == Some("replicated")
        && file.show("durability-min-copies").as_deref() == Some("0");
    if wants_two && spec.topology == Topology::Sentinel && spec.shard_size() < 3 {
        file.set("durability-min-copies", 1)?;
    }

    let is = |name, value| file.show(name).as_deref() == Some(value);
    let number = |name| file.show(name).and_then(|value| value.parse::<u64>().ok());
    let limit = limits.requested;
    InvalidSpec.unless(limit.is_none() || number("maxmemory") < limit, "maxmemory must be below the memory limit")?;
    InvalidSpec.unless(
        spec.storage.is_none() || is("appendonly", "yes"),
        "storage needs appendonly yes: a server without it would ignore the data on its volume",
    )?;
    InvalidSpec.unless(
        spec.topology != Topology::Standalone || is("durability", "async"),
        "durability replicated needs the sentinel or cluster topology",
    )?;
    InvalidSpec.unless(
        number("maxclients") >= Some(100),
        "maxclients must be at least 100: the pods also connect to each other",
    )?;
    let size = Some(spec.shard_size() as u64);
    InvalidSpec.unless(number("durability-min-copies") <= size, "durability-min-copies needs more replicas")?;
    InvalidSpec.unless(number("min-replicas-to-write") < size, "min-replicas-to-write needs more replicas")?;
    Ok(file)
}

/// Whether the pods ask each other for a client certificate. The cluster bus always does.
pub fn is_mutual(spec: &Spec) -> bool {
    let is_on = |(name, value): (&String, _)| {
        name.eq_ignore_ascii_case("tls-auth-clients") && scalar(value).is_some_and(|it| !it.eq_ignore_ascii_case("no"))
    };
    spec.topology == Topology::Cluster || spec.config.iter().any(is_on)
}

/// An empty server with the spec's startup directives. It has no peers and no archive, and no client reaches it.
pub fn trial(server: &Directives) -> Result<String, Problem> {
    let mut file = probed()?;
    file.set("bind", "127.0.0.1")?;
    file.set("save", "")?;
    Ok(file.text() + &server.startup_lines())
}

pub fn sentinel(spec: &Spec, names: &Names, password: &str) -> Result<String, Problem> {
    let down_after = spec.sentinel.as_ref().and_then(|it| it.down_after_milliseconds).unwrap_or(FAILURE_TIMEOUT_MS);
    let (common, system, group, timeout) =
        (common(spec)?.text(), users::system_line(password), &names.resource, 3 * down_after.max(FAILURE_TIMEOUT_MS));
    Ok(format!(
        "{common}{system}\
         user default off\n\
         sentinel resolve-hostnames yes\n\
         sentinel announce-hostnames yes\n\
         sentinel sentinel-user {SYSTEM_USER}\n\
         sentinel sentinel-pass {password}\n\
         sentinel auth-user {group} {SYSTEM_USER}\n\
         sentinel auth-pass {group} {password}\n\
         sentinel down-after-milliseconds {group} {down_after}\n\
         sentinel failover-timeout {group} {timeout}\n"
    ))
}

/// The proxies' seeds. These pods exist at every size, so scaling restarts no proxy.
pub fn upstream(spec: &Spec, names: &Names) -> String {
    let seeds = match spec.topology {
        Topology::Sentinel => names.hosts(Group::Sentinels, SENTINELS),
        _ => (0..spec.shard_count().min(3)).flat_map(|index| names.hosts(Group::Shard(index), 1)).collect(),
    };
    seeds.iter().map(|host| format!("{host}:{PORT}")).collect::<Vec<_>>().join(",")
}

pub fn proxy(spec: &Spec, names: &Names, password: &str) -> Result<Directives, Problem> {
    let mut file = common(spec)?;
    file.set("upstream", upstream(spec, names))?;
    file.set("upstream-user", SYSTEM_USER)?;
    file.set("upstream-password", password)?;
    file.set("upstream-tls", if spec.tls.is_some() { "yes" } else { "no" })?;
    file.set_from_spec(&of_proxy(spec), true)?;
    Ok(file)
}
