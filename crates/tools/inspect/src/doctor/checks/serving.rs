//! Whether a server holds or refuses commands because its role or its data are in doubt, or it lacks replicas.

use super::Gravity::{Danger, Warning};
use super::{Case, Check, Look};
use crate::durability;
use crate::picture::Server;
use crate::text::{several, shown};

pub const CHECKS: &[Check] = &[
    Check {
        name: "not-serving",
        gravity: Warning,
        title: "A server holds or refuses writes",
        why: "It may have been replaced, or may lack data. After a restart or a failover that lasts a few seconds.",
        look: Look::Data(not_serving),
    },
    Check {
        name: "writes-refused",
        gravity: Danger,
        title: "A primary refuses every write",
        why: "It has fewer replicas than min-replicas-to-write, without those that lag by more than min-replicas-max-lag.",
        look: Look::Data(|server| {
            // Other checks report the other errors, with their causes.
            let lacks_replicas = write_error(server)? == "NOREPLICAS" && durability::stall(&server.info).is_none();
            let good = server.info.int("min_slaves_good_slaves").filter(|_| lacks_replicas)?;
            let case = Case::new(format!("writes get NOREPLICAS, with {}", several(good, "good replica")));
            Some(
                case.say("Restore its replicas, or accept fewer copies:")
                    .tell(server, &format!("CONFIG SET min-replicas-to-write {good}")),
            )
        }),
    },
];

/// The code of the error that every write gets. Redis and Valkey report only their good replicas.
pub fn write_error(server: &Server) -> Option<&str> {
    let derived = || {
        let is_short = server.info.int("min_slaves_good_slaves")? < server.config.int("min-replicas-to-write")?;
        (is_short && !server.is_replica()).then_some("NOREPLICAS")
    };
    server.info.get("serving_write_error").or_else(derived).filter(|code| *code != "none")
}

fn not_serving(server: &Server) -> Option<Case> {
    if let Some((cause, _)) = server.info.text("serving_wait").split_once(". ") {
        let (wait, command) = match server.is_in_cluster() {
            true => (
                "Start its replicas. If one has more data and is not promoted, run CLUSTER FAILOVER FORCE there.",
                "CLUSTER BUMPEPOCH",
            ),
            false => ("Check that its replicas and Sentinels run, and reach it.", "REPLICAOF NO ONE"),
        };
        let case = Case::new(format!("{}.", shown(cause))).say(wait);
        return Some(
            case.say("To accept writes now, and discard what other servers have beyond its data:")
                .tell(server, command),
        );
    }
    let reason = server.info.get("serving_reason").filter(|reason| *reason != "none")?;
    // `cluster-down`, `cluster-damaged`, `writes-stalled` and `site-not-ready` name these reasons.
    let is_cluster_fault = reason == "cluster-down" || !server.info.text("cluster_damaged_files").is_empty();
    if is_cluster_fault || durability::stall(&server.info).is_some() || reason.starts_with("site-") {
        return None;
    }
    let remedy = match reason {
        "loading" => "Wait until it has loaded its data.",
        "restart-guard" => "Wait for sentinel-guard-ms to pass, or confirm its role with REPLICAOF NO ONE.",
        "awaiting-sentinels" => "Check that its Sentinels can reach it. If they are gone, run REPLICAOF NO ONE.",
        "stale-data" => "A replica has newer data. Let the Sentinels promote it.",
        "cluster-recovering" => {
            "Start its replicas. If one has newer data and is not promoted, run CLUSTER FAILOVER FORCE there, or \
             CLUSTER BUMPEPOCH here to discard them."
        }
        "disk-stalled" => "Repair its disk. If a replica can take over, it does so after the failure timeout.",
        "lease-expired" => "Restore the network to the other nodes.",
        _ => "Run doctor again in a few seconds.",
    };
    let verb = if server.info.is("serving_state", "hold") { "holds" } else { "refuses" };
    Some(Case::new(format!("It {verb} writes: {}.", shown(reason))).say(remedy))
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("not-serving", "serving_state:hold; serving_reason:awaiting-sentinels"),
    ("not-serving", "serving_state:open; serving_reason:none; serving_wait:A Sentinel has paused it. To accept writes"),
    ("not-serving", "serving_state:refuse; serving_reason:lease-expired"),
    ("writes-refused", "serving_write_error:NOREPLICAS; min_slaves_good_slaves:1"),
    ("writes-refused", "min_slaves_good_slaves:0; min-replicas-to-write=1"),
];
