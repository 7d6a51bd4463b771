//! Who is connected, and how they behave.

use std::collections::BTreeMap;

use discovery::Fields;

use super::Gravity::{Advice, Danger, Warning};
use super::{Case, Check, Look, percent};
use crate::text::{bytes, shown, span};

const HOUR: i64 = 3600;

pub const CHECKS: &[Check] = &[
    Check {
        name: "clients-refused",
        gravity: Danger,
        title: "Connections were rejected",
        why: "The server reached a limit on clients, usually through a connection leak, or is in protected mode.",
        look: Look::Data(|server| {
            let refused = server.info.int("rejected_connections").filter(|refused| *refused > 0)?;
            let limit = server.info.int("maxclients").or(server.config.int("maxclients"))?;
            if super::access::is_protected(server) && percent(server.info.int("connected_clients")?, limit) < 80 {
                let fact = format!("{refused} since startup; protected mode refuses clients on other hosts");
                return Some(Case::new(fact).tell(server, "CONFIG SET requirepass <password>"));
            }
            Some(
                Case::new(format!("{refused} since startup, maxclients is {limit}"))
                    .tell(server, "CLIENT LIST")
                    .tell(server, &format!("CONFIG SET maxclients {}", limit.saturating_mul(2))),
            )
        }),
    },
    Check {
        name: "clients-near-limit",
        gravity: Warning,
        title: "Connections are close to maxclients",
        why: "New connections will be rejected at the limit.",
        look: Look::Data(|server| {
            let now = server.info.int("connected_clients")?;
            let limit = server.info.int("maxclients").or(server.config.int("maxclients"))?;
            (percent(now, limit) >= 80).then(|| {
                Case::new(format!("{now} of {limit}"))
                    .tell(server, &format!("CONFIG SET maxclients {}", limit.saturating_mul(2)))
            })
        }),
    },
    Check {
        name: "output-limit-hit",
        gravity: Warning,
        title: "Clients were disconnected for exceeding their output buffer limit",
        why: "Their pending replies exceeded client-output-buffer-limit. A replica disconnected this way may need a \
              full sync.",
        look: Look::Data(|server| {
            let times = server.info.int("client_output_buffer_limit_disconnections").filter(|times| *times > 0)?;
            let case = Case::new(format!("{times} times since startup"));
            Some(match server.info.int("connected_slaves") {
                Some(1..) if server.config.int("repl-backlog-disk-size") > Some(0) => case.say(
                    "Make subscribers read faster. For replicas, remove any client-output-buffer-limit replica from the \
                     configuration and restart: it turns throttling off, and caps the backlog on disk.",
                ),
                Some(1..) => case.tell(server, "CONFIG SET client-output-buffer-limit 'replica 1gb 512mb 60'"),
                _ => case.say("Make subscribers read faster, or request less data per command."),
            })
        }),
    },
    Check {
        name: "slow-reader",
        gravity: Warning,
        title: "A client has a large output buffer",
        why: "It reads replies too slowly, so they accumulate in the server's memory.",
        look: Look::Data(|server| {
            let is_person = |client: &&Fields| !client.text("flags").contains(['S', 'M']);
            let worst = server.clients.iter().filter(is_person).max_by_key(|client| client.int("omem"))?;
            let waiting = worst.int("omem")?;
            (waiting >= 32 << 20).then(|| {
                Case::new(format!("{} pending for {}", bytes(waiting), who(worst)))
                    .tell(server, &format!("CLIENT KILL ID {}", worst.int("id").unwrap_or(0)))
            })
        }),
    },
    Check {
        name: "idle-clients",
        gravity: Advice,
        title: "Many connections are idle",
        why: "Each uses memory and counts toward maxclients. They are often leaked, or left by clients that crashed.",
        look: Look::Data(|server| {
            let idle = server.clients.iter().filter(|client| client.int("idle") > Some(HOUR)).count() as i64;
            let all = server.clients.len() as i64;
            (server.config.is("timeout", "0") && idle >= 100 && percent(idle, all) >= 50).then(|| {
                Case::new(format!("{idle} of {all} for more than {}", span(HOUR)))
                    .tell(server, "CONFIG SET timeout 7200")
            })
        }),
    },
    Check {
        name: "old-libraries",
        gravity: Advice,
        title: "Some applications use an older version of their client library",
        why: "Other clients run a newer version. The older one may lack fixes for failover and reconnection handling.",
        look: Look::Data(|server| {
            let mut versions: BTreeMap<&str, BTreeMap<(u32, u32), &Fields>> = BTreeMap::new();
            for client in &server.clients {
                if let Some(version) = version(client.text("lib-ver")) {
                    versions.entry(client.text("lib-name")).or_default().entry(version).or_insert(client);
                }
            }
            versions.into_iter().find_map(|(name, versions)| {
                let ((newest, _), (oldest, client)) = (versions.keys().next_back()?, versions.first_key_value()?);
                (newest > &oldest.0).then(|| {
                    Case::new(format!(
                        "{} {}, while others have {newest}: {}",
                        shown(name),
                        shown(client.text("lib-ver")),
                        who(client)
                    ))
                    .tell(server, "CLIENT LIST")
                })
            })
        }),
    },
];

/// How a client is told from the others.
pub fn who(client: &Fields) -> String {
    match client.text("name") {
        "" => shown(client.text("addr")),
        name => format!("{} ({})", shown(client.text("addr")), shown(name)),
    }
}

/// The first two numbers of a version.
fn version(text: &str) -> Option<(u32, u32)> {
    let mut parts = text.trim_start_matches('v').split('.');
    let first = parts.next()?.parse().ok()?;
    Some((first, parts.next().and_then(|part| part.parse().ok()).unwrap_or(0)))
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("clients-refused", "rejected_connections:3"),
    ("clients-near-limit", "connected_clients:9000"),
    ("output-limit-hit", "client_output_buffer_limit_disconnections:2; connected_slaves:1"),
    ("slow-reader", "client id=7 addr=h:1 name=x flags=N omem=99999999"),
    ("old-libraries", "client id=1 lib-name=redis-py lib-ver=5.0.1; client id=2 lib-name=redis-py lib-ver=7.1.0"),
    ("idle-clients", IDLE),
];

#[cfg(test)]
const IDLE: &str = {
    const ONE: &str = "client id=1 idle=99999;client id=1 idle=99999;client id=1 idle=99999;client id=1 idle=99999;";
    const REPEATED: [u8; ONE.len() * 25] = {
        let mut text = [0; ONE.len() * 25];
        let mut at = 0;
        while at < text.len() {
            text[at] = ONE.as_bytes()[at % ONE.len()];
            at += 1;
        }
        text
    };
    match std::str::from_utf8(&REPEATED) {
        Ok(text) => text,
        Err(_) => "",
    }
};
