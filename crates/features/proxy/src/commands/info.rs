//! `INFO`: the first primary's page with the totals of all primaries, changed to describe one standalone primary, and a
//! `Proxy` section.

use std::collections::BTreeMap;
use std::fmt::Write;

use discovery::Fields;
use resp::Args;

use super::fan_out;
use super::task::{Flow, Task, call, finish, start, words};
use crate::client::{Access, Client};
use crate::frame;
use crate::part::{Part, State, Target};
use crate::router::Router;
use crate::stats::{self, Stat};

const SUMMED: &[&str] = &[
    "blocked_clients",
    "used_memory",
    "used_memory_rss",
    "used_memory_peak",
    "used_memory_dataset",
    "maxmemory",
    "rdb_changes_since_last_save",
    "total_commands_processed",
    "instantaneous_ops_per_sec",
    "expired_keys",
    "evicted_keys",
    "keyspace_hits",
    "keyspace_misses",
];

/// Whether it asks for the `Proxy` section so explicitly that it is answered even if no server is.
pub fn is_diagnosis(args: Args<'_>) -> bool {
    args.from(1).iter().any(|word| matches!(&word.to_ascii_lowercase()[..], b"proxy" | b"all" | b"everything"))
}

pub fn without_servers(router: &Router, client: &mut Client) -> Flow {
    client.access = Access::Unchecked;
    answer(router, client, &[], true);
    Flow::Done
}

pub fn info(args: Args<'_>) -> Flow {
    let words = words(args, 0);
    let names = |name: &str| words[1..].iter().any(|word| word.eq_ignore_ascii_case(name.as_bytes()));
    let is_diagnosis = is_diagnosis(args);
    let has_own_section = is_diagnosis || words.len() == 1 || names("default");
    start(move |router, client| {
        // It is needed most during an outage, so it waits for no single shard.
        let targets: Vec<_> =
            fan_out::shards(router).into_iter().filter(|&target| fan_out::is_live(router, target)).collect();
        for target in targets {
            router.submit(client, Part::ask(&words, target).once());
        }
        Some(Task::new(move |router, client, mut parts| {
            parts.retain(|part| part.state == State::Answered);
            if parts.is_empty() && !is_diagnosis {
                // Libraries rely on fields such as `redis_version`, so this waits for a server like any other request.
                let part = Part::ask(&words, Target::Any);
                return call(router, client, part, move |router, client, part| {
                    answer(router, client, &[part], has_own_section)
                });
            }
            answer(router, client, &parts, has_own_section)
        }))
    })
}

fn answer(router: &Router, client: &mut Client, parts: &[Part], has_own_section: bool) -> Option<Task> {
    if let Some(refused) = parts.iter().find(|part| frame::error(part.reply()).is_some()) {
        return finish(client, refused.reply());
    }
    let text_of =
        |part: &Part| String::from_utf8_lossy(frame::decode(part.reply()).as_bytes().unwrap_or_default()).into_owned();
    let mut page = combine(router, &parts.iter().map(text_of).collect::<Vec<_>>());
    if has_own_section {
        own_section(router, &mut page);
    }
    client.answer(|reply| reply.verbatim(b"txt", page.as_bytes()));
    None
}

fn combine(router: &Router, pages: &[String]) -> String {
    let all: Vec<Fields> = pages.iter().map(|page| Fields::of_lines(page)).collect();
    let sum = |name: &str| {
        SUMMED.contains(&name).then(|| all.iter().fold(0, |sum: u64, page| sum.saturating_add(page.number(name))))
    };
    let uptime = router.now.saturating_sub(router.shared.started_at) / 1000;
    let is_numbered = |name: &str, prefix| name.strip_prefix(prefix).is_some_and(|n: &str| n.parse::<u32>().is_ok());
    let mut out = String::new();
    for line in pages.iter().take(1).flat_map(|page| page.lines()) {
        let name = line.split_once(':').map_or("", |(name, _)| name);
        let value = match name {
            _ if is_numbered(name, "slave") || is_numbered(name, "db") => continue,
            "redis_mode" | "server_mode" => Some("standalone".to_owned()),
            "role" => Some("master".to_owned()),
            "cluster_enabled" | "connected_slaves" => Some("0".to_owned()),
            "process_id" => Some(router.shared.process.id().to_string()),
            "run_id" => Some(router.shared.settings.run_id.clone()),
            "config_file" => Some(router.shared.settings.config_file.clone()),
            "tcp_port" => Some(router.shared.settings.port.to_string()),
            "uptime_in_seconds" => Some(uptime.to_string()),
            "uptime_in_days" => Some((uptime / 86_400).to_string()),
            "connected_clients" => Some(router.shared.totals.get(Stat::Clients).to_string()),
            "maxclients" => Some(router.shared.settings.max_clients.to_string()),
            _ if name.starts_with("tls_") => router.shared.process.tls_field(name),
            _ => sum(name)
                .map(|n| n.to_string())
                .or_else(|| name.strip_suffix("_human").and_then(sum).map(structures::number::human_bytes)),
        };
        let _ = match value {
            Some(value) => write!(out, "{name}:{value}\r\n"),
            None => write!(out, "{line}\r\n"),
        };
        if line == "# Keyspace" {
            keyspace(&all, &mut out);
        }
    }
    out
}

fn keyspace(pages: &[Fields], out: &mut String) {
    let mut databases: BTreeMap<u32, [u128; 3]> = BTreeMap::new();
    for (db, fields) in pages.iter().flat_map(|page| page.numbered("db")) {
        let [keys, expires, ttl_sum] = databases.entry(db.parse().unwrap_or(0)).or_default();
        *keys += u128::from(fields.number("keys"));
        *expires += u128::from(fields.number("expires"));
        *ttl_sum = ttl_sum.saturating_add(u128::from(fields.number("expires")) * u128::from(fields.number("avg_ttl")));
    }
    for (db, [keys, expires, ttl_sum]) in databases {
        let _ = write!(out, "db{db}:keys={keys},expires={expires},avg_ttl={}\r\n", ttl_sum / expires.max(1));
    }
}

fn own_section(router: &Router, out: &mut String) {
    let (shared, topology) = (&router.shared, &router.topology);
    out.push_str(if out.is_empty() { "# Proxy\r\n" } else { "\r\n# Proxy\r\n" });
    let mut field = |name: &str, value: &dyn std::fmt::Display| {
        let _ = write!(out, "proxy_{name}:{value}\r\n");
    };
    field("version", &env!("CARGO_PKG_VERSION"));
    field("process_id", &shared.process.id());
    field("threads", &shared.threads);
    field("upstream_kind", &topology.kind_name());
    field("status", &topology.fault().map_or("ok".to_owned(), |why| why.replace(['\r', '\n', '='], " ")));
    field("read_from", &if shared.settings.reads_from_replicas { "replica" } else { "primary" });
    field("cross_slot", &if shared.settings.splits { "split" } else { "refuse" });
    field("unknown_outcome", &if shared.settings.closes_on_unknown_outcome { "close" } else { "error" });
    field("not_compared", &topology.uncompared.join(","));
    let user = match &shared.settings.login[..] {
        [] => String::new(),
        [_] => "default".to_owned(),
        [user, ..] => String::from_utf8_lossy(user).replace(['\r', '\n'], " "),
    };
    field("login_user", &user);
    field("login_refused", &topology.refused_logins.iter().map(ToString::to_string).collect::<Vec<_>>().join(","));
    for &(stat, name, ..) in stats::ALL {
        field(name, &shared.totals.get(stat));
    }
    let mut lines: Vec<(&str, &discovery::Address, bool)> = Vec::new();
    for (index, node) in topology.nodes.iter().enumerate() {
        lines.push((if node.is_replica { "replica" } else { "primary" }, &node.address, router.is_up(index)));
    }
    lines.extend(topology.sentinels.iter().map(|(address, is_up)| ("sentinel", address, *is_up)));
    for (index, (role, address, is_up)) in lines.into_iter().enumerate() {
        let state = if is_up { "up" } else { "down" };
        if let discovery::Address::Tcp { host, port } = address {
            field(&format!("upstream{index}"), &format_args!("host={host},port={port},role={role},state={state}"));
        }
    }
}
