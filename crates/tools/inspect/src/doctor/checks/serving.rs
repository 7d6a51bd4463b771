//! Whether a server holds or refuses commands because its role or its data are in doubt.

use super::Gravity::Warning;
use super::{Case, Check, Look};
use crate::durability;
use crate::picture::Server;
use crate::text::shown;

pub const CHECKS: &[Check] = &[Check {
    name: "not-serving",
    gravity: Warning,
    title: "A server holds or refuses writes",
    why: "It may have been replaced, or may lack data. After a restart or a failover that lasts a few seconds.",
    look: Look::Data(not_serving),
}];

fn not_serving(server: &Server) -> Option<Case> {
    let reason = server.info.get("serving_reason").filter(|reason| *reason != "none")?;
    // `writes-stalled` and `site-not-ready` name these reasons.
    if durability::stall(&server.info).is_some() || reason.starts_with("site-") {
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
        "cluster-down" => "Add it to a cluster, or restore the primaries that are missing.",
        "disk-stalled" => "Repair its disk. If a replica can take over, it does so after the failure timeout.",
        "lease-expired" => "Restore the network to the other primaries.",
        _ => "Run doctor again in a few seconds.",
    };
    let verb = if server.info.is("serving_state", "hold") { "holds" } else { "refuses" };
    Some(Case::new(format!("It {verb} writes: {}.", shown(reason))).say(remedy))
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("not-serving", "serving_state:hold; serving_reason:awaiting-sentinels"),
    ("not-serving", "serving_state:refuse; serving_reason:lease-expired"),
];
