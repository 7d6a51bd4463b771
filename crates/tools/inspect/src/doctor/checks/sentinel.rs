//! Whether Sentinels monitor a primary, and could fail it over now.

use discovery::Fields;

use super::Gravity::{Advice, Danger};
use super::{Case, Check, Look, failover, with_failure};
use crate::hello;
use crate::text::shown;

pub const CHECKS: &[Check] = &[
    Check {
        name: "quorum-unreachable",
        gravity: Danger,
        title: "The Sentinels cannot reach quorum",
        why: "Too few Sentinels are reachable to authorize a failover.",
        look: Look::Watched(|picture, _, primary| {
            let (name, verdict) = (primary.text("name"), primary.get("usable").filter(|verdict| *verdict != "yes")?);
            let running =
                picture.sentinels().filter(|it| it.watched.iter().any(|entry| entry.is("name", name))).count() as u64;
            let remedy = if running > primary.number("num-other-sentinels") && running >= primary.number("quorum") {
                "Every Sentinel that it knows is running. See whether they reach each other and the primary, and whether they \
                 are still its witnesses."
            } else {
                "Start the missing Sentinels, or remove decommissioned ones with SENTINEL RESET."
            };
            Some(Case::new(format!("{}: {verdict}", shown(name))).say(remedy))
        }),
    },
    Check {
        name: "watched-down",
        gravity: Danger,
        title: "A monitored primary is down",
        why: "Clients cannot write until it recovers or a replica is promoted.",
        look: Look::Watched(|picture, sentinel, primary| {
            let (name, flags) = (primary.text("name"), primary.text("flags"));
            is_down(primary).then(|| {
                let at = primary.address("ip", "port").map(|it| format!(" at {}", with_failure(picture, &it)));
                let case = Case::new(format!("{}{}: {}", shown(name), at.unwrap_or_default(), shown(flags)));
                failover::of_monitored(picture, primary)
                    .into_iter()
                    .fold(case, Case::say)
                    .tell(sentinel, &format!("SENTINEL MASTER {}", crate::text::shell_word(name)))
            })
        }),
    },
    Check {
        name: "nobody-watches",
        gravity: Advice,
        title: "No automatic failover",
        why: "The primary has replicas but no Sentinels, so a failover must be done manually.",
        look: Look::Data(|server| {
            let has_replicas = server.info.int("connected_slaves")? > 0 && !server.is_replica();
            let has_looked = !server.clients.is_empty();
            let has_failover = server.is_in_cluster() || server.is_member();
            (has_replicas && has_looked && !has_failover && hello::expected(server) == 0).then(|| {
                Case::new("no Sentinel is connected")
                    .say("See docs/guide/sentinel.md, or try a local setup with `rubellite up sentinel`.")
            })
        }),
    },
];

/// Whether an entry of `SENTINEL MASTERS` shows a primary that does not answer.
pub fn is_down(primary: &Fields) -> bool {
    primary.text("flags").split(',').any(|flag| matches!(flag, "s_down" | "o_down" | "disconnected"))
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("quorum-unreachable", "sentinel; watched name=m usable=NOQUORUM"),
    ("watched-down", "sentinel; watched name=m flags=master,s_down"),
    ("few-sentinels", "sentinel; watched name=m num-other-sentinels=0"),
    ("nobody-to-promote", "sentinel; watched name=m num-slaves=0"),
    ("nobody-watches", "connected_slaves:1; client id=1 name=app"),
];
