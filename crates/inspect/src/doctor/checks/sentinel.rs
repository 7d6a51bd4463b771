//! Whether somebody will notice when the primary dies, and be able to agree on it.

use super::Gravity::{Advice, Danger, Warning};
use super::{Case, Check, Look};
use crate::hello;
use crate::text::shown;

pub const CHECKS: &[Check] = &[
    Check {
        name: "quorum-unreachable",
        gravity: Danger,
        title: "The Sentinels cannot agree on a failover",
        why: "Too few of them see each other: when the primary dies, it stays dead.",
        look: Look::Watched(|_, primary| {
            let verdict = primary.get("usable")?;
            (verdict != "yes").then(|| {
                Case::new(format!("{}: {verdict}", shown(primary.text("name"))))
                    .say("Start the missing Sentinels; forget those that are gone for ever with SENTINEL RESET.")
            })
        }),
    },
    Check {
        name: "watched-down",
        gravity: Danger,
        title: "A watched primary is down",
        why: "Its clients cannot write.",
        look: Look::Watched(|sentinel, primary| {
            let flags = primary.get("flags")?;
            let is_down = flags.split(',').any(|flag| matches!(flag, "s_down" | "o_down" | "disconnected"));
            let name = primary.text("name");
            is_down.then(|| {
                Case::new(format!("{}: {}", shown(name), shown(flags)))
                    .tell(sentinel, &format!("SENTINEL MASTER {}", crate::text::shell_word(name)))
            })
        }),
    },
    Check {
        name: "few-sentinels",
        gravity: Danger,
        title: "Fewer than three Sentinels watch a primary",
        why: "With the failure of one Sentinel, perhaps on the same machine as the primary, nobody can replace the primary.",
        look: Look::Watched(|_, primary| {
            let all = primary.int("num-other-sentinels")? + 1;
            (all < 3).then(|| {
                Case::new(format!("{}: {all}", shown(primary.text("name"))))
                    .say("Start more, on machines of their own: rubellite sentinel /path/to/sentinel.conf")
            })
        }),
    },
    Check {
        name: "nobody-to-promote",
        gravity: Warning,
        title: "A watched primary has no replica",
        why: "The Sentinels have nobody to put in its place.",
        look: Look::Watched(|_, primary| {
            let replicas = primary.int("num-slaves").or(primary.int("num-replicas"))?;
            (replicas == 0)
                .then(|| Case::new(shown(primary.text("name"))).say("On another server: REPLICAOF <host> <port>"))
        }),
    },
    Check {
        name: "nobody-watches",
        gravity: Advice,
        title: "Nobody puts a replica in the place of a dead primary",
        why: "There are replicas and no Sentinels: somebody has to do it by hand.",
        look: Look::Data(|server| {
            let has_replicas = server.info.int("connected_slaves")? > 0 && !server.is_replica();
            let has_looked = !server.clients.is_empty();
            (has_replicas && has_looked && !server.is_in_cluster() && hello::expected(server) == 0).then(|| {
                Case::new("no Sentinel is connected")
                    .say("docs/guide/sentinel.md tells how to set them up; `rubellite up sentinel` shows them at work.")
            })
        }),
    },
];

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("quorum-unreachable", "sentinel; watched name=m usable=NOQUORUM"),
    ("watched-down", "sentinel; watched name=m flags=master,s_down"),
    ("few-sentinels", "sentinel; watched name=m num-other-sentinels=0"),
    ("nobody-to-promote", "sentinel; watched name=m num-slaves=0"),
    ("nobody-watches", "connected_slaves:1; client id=1 name=app"),
];
