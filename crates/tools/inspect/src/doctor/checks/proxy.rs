//! Whether a proxy serves its clients. A proxy is checked only when it is the address that was named.

use super::Gravity::{Advice, Danger, Warning};
use super::{Case, Check, Look};
use crate::text::{several, shown};

pub const CHECKS: &[Check] =
    &[
        Check {
            name: "proxy-not-ready",
            gravity: Danger,
            title: "The proxy cannot serve all requests",
            why: "Requests for an unavailable shard wait for failover-wait seconds and then fail.",
            look: Look::Proxy(|proxy| {
                let status = proxy.info.get("proxy_status").filter(|status| *status != "ok")?;
                Some(Case::new(shown(status)).tell(proxy, "INFO proxy"))
            }),
        },
        Check {
            name: "proxy-unknown-outcomes",
            gravity: Warning,
            title: "The proxy lost connections with writes in flight",
            why: "Their clients received an error, and those writes may or may not have been applied.",
            look: Look::Proxy(|proxy| {
                let writes = proxy.info.int("proxy_unknown_outcomes").filter(|writes| *writes > 0)?;
                Some(Case::new(format!("{} since the proxy started", several(writes, "write"))).say(
                    "Check the servers' logs for crashes, and compare upstream-timeout with your slowest command.",
                ))
            }),
        },
        Check {
            name: "proxy-drops-clients",
            gravity: Advice,
            title: "The proxy has refused or disconnected clients",
            why: "They met protected mode, maxclients or a memory limit.",
            look: Look::Proxy(|proxy| {
                let (refused, evicted) =
                    (proxy.info.int("proxy_connections_rejected")?, proxy.info.int("proxy_clients_evicted")?);
                (refused > 0 || evicted > 0).then(|| {
                    Case::new(format!("{refused} refused, {evicted} disconnected"))
                        .say("The proxy's log names each disconnected client and the limit that it exceeded.")
                })
            }),
        },
    ];

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("proxy-not-ready", "proxy_version:1; proxy_status:down"),
    ("proxy-unknown-outcomes", "proxy_version:1; proxy_unknown_outcomes:2"),
    ("proxy-drops-clients", "proxy_version:1; proxy_connections_rejected:0; proxy_clients_evicted:1"),
];
