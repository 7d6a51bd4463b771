//! What makes clients wait.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use command::Flags;

use super::Gravity::{Advice, Warning};
use super::{Case, Check, Look, percent};
use crate::durability;
use crate::facts::Slow;
use crate::picture::Server;
use crate::text::{count, micros, several, shown_bytes};

/// Specific advice for some slow commands.
const REMEDIES: &[(&str, &str)] = &[
    ("KEYS", "Use SCAN to iterate over the keys incrementally."),
    ("HGETALL", "Use HSCAN to iterate incrementally, or HMGET to read only the fields you need."),
    ("HKEYS", "Use HSCAN to iterate incrementally."),
    ("HVALS", "Use HSCAN to iterate incrementally."),
    ("SMEMBERS", "Use SSCAN to iterate incrementally."),
    ("SINTER", "Use SINTERCARD with LIMIT, or smaller sets."),
    ("SUNION", "Store the union in a separate set."),
    ("SDIFF", "Store the difference in a separate set."),
    ("LRANGE", "Request fewer elements per call."),
    ("ZRANGE", "Request fewer elements per call."),
    ("ZREVRANGE", "Request fewer elements per call."),
    ("ZRANGEBYSCORE", "Request fewer elements per call, with LIMIT."),
    ("XRANGE", "Request fewer entries per call, with COUNT."),
    ("SORT", "Sort in the application, or keep a sorted set."),
    ("DEL", "UNLINK frees large values in the background."),
    ("FLUSHALL", "FLUSHALL ASYNC frees the data in the background."),
    ("FLUSHDB", "FLUSHDB ASYNC frees the data in the background."),
    ("EVAL", "Do less work per script call."),
    ("EVALSHA", "Do less work per script call."),
    ("FCALL", "Do less work per function call."),
];

pub const CHECKS: &[Check] = &[
    Check {
        name: "big-keys",
        gravity: Warning,
        title: "Commands were slow",
        why: "They block clients that need the same data, and all clients of a single-threaded server.",
        look: Look::Data(slow_commands),
    },
    Check {
        name: "slow-replica",
        gravity: Warning,
        title: "A slow replica delays writes",
        why: "Each write waits until every in-sync replica has acknowledged it.",
        look: Look::Data(slow_replicas),
    },
    Check {
        name: "keys-used",
        gravity: Warning,
        title: "An application uses KEYS",
        why: "Each call scans the entire keyspace.",
        look: Look::Data(|server| {
            let (_, keys) = server.info.family("cmdstat_keys").find(|(rest, _)| rest.is_empty())?;
            let (calls, each) = (keys.int("calls")?, keys.float("usec_per_call")?);
            (calls >= 10 && each >= 1000.0).then(|| {
                Case::new(format!("{calls} times, {} each", micros(each))).say("Use SCAN to iterate incrementally.")
            })
        }),
    },
    Check {
        name: "long-pauses",
        gravity: Warning,
        title: "Latency spikes were recorded",
        why: "All clients were blocked during each spike.",
        look: Look::Data(|server| {
            // Slow commands have checks of their own.
            let pauses = server.events.iter().filter(|(name, _)| !matches!(name.as_str(), "command" | "fast-command"));
            let (name, worst) = pauses.max_by_key(|(_, worst)| *worst).filter(|(_, worst)| *worst >= 100)?;
            Some(Case::new(format!("{name} took up to {worst} ms")).tell(server, "LATENCY DOCTOR"))
        }),
    },
    Check {
        name: "slow-fork",
        gravity: Warning,
        title: "Forking is slow",
        why: "Every BGSAVE, AOF rewrite and full sync starts with a fork, which blocks all clients.",
        look: Look::Data(|server| {
            let took = server.info.int("latest_fork_usec").filter(|took| *took >= 200_000 && server.forks())?;
            Some(Case::new(format!("the last fork took {}", micros(took as f64))).say(
                "Shard the data over smaller servers, or migrate to a server that does not fork: docs/guide/moving.md",
            ))
        }),
    },
    Check {
        name: "many-errors",
        gravity: Advice,
        title: "The command error rate is high",
        why: "An application may be failing without noticing.",
        look: Look::Data(|server| {
            let (errors, all) = (server.info.int("total_error_replies")?, server.info.int("total_commands_processed")?);
            let worst = server.info.family("errorstat_").max_by_key(|(_, error)| error.int("count"));
            let worst = worst.map_or_default(|(code, _)| format!(", mostly {}", crate::text::shown(code)));
            (errors >= 1000 && percent(errors, all) >= 5).then(|| {
                Case::new(format!("{} of {}{worst}", count(errors as f64), count(all as f64)))
                    .tell(server, "INFO errorstats")
            })
        }),
    },
    Check {
        name: "no-slow-log",
        gravity: Advice,
        title: "The slow log is disabled",
        why: "Slow commands cannot be identified afterwards.",
        look: Look::Data(|server| {
            let is_off = server.config.int("slowlog-log-slower-than")? < 0;
            is_off.then(|| {
                Case::new("slowlog-log-slower-than is negative")
                    .tell(server, "CONFIG SET slowlog-log-slower-than 10000")
            })
        }),
    },
];

/// Ranks the commands of the slow log by their total time.
fn slow_commands(server: &Server) -> Option<Case> {
    let mut by_name = BTreeMap::<String, Vec<&Slow>>::new();
    server.slow.iter().for_each(|slow| by_name.entry(slow.shown(1).to_uppercase()).or_default().push(slow));
    let total = |calls: &[&Slow]| calls.iter().fold(0, |sum: i64, slow| sum.saturating_add(slow.micros));
    let mut ranked = Vec::from_iter(by_name.iter().map(|(name, calls)| (total(calls), name.as_str(), calls)));
    ranked.sort_by_key(|(total, ..)| Reverse(*total));
    // With a low slowlog-log-slower-than, the log also has calls that were not slow.
    let (&(time, name, calls), worst) = ranked.iter().find_map(|entry @ (time, name, calls)| {
        let worst = calls.iter().max_by_key(|slow| slow.micros).filter(|slow| slow.micros >= 10_000)?;
        (*time >= if grows_with_data(name) { 50_000 } else { 1_000_000 }).then_some((entry, worst))
    })?;
    let all = ranked.iter().fold(0, |sum: i64, (time, ..)| sum.saturating_add(*time));
    let client = shown_bytes([&worst.client[..], &worst.name].join(&b' ').trim_ascii());
    let mut fact = format!(
        "{name} took {} in {}, {} % of the slow log; the slowest was {} with {}, from the client {client}",
        micros(time as f64),
        several(calls.len() as i64, "call"),
        percent(time, all),
        worst.shown(2),
        micros(worst.micros as f64),
    );
    for (time, other, _) in ranked.iter().filter(|(_, other, _)| *other != name).take(2) {
        fact += &format!("; {other} took {}", micros(*time as f64));
    }
    // Such a DEL is an UNLINK already.
    let is_lazy = name == "DEL" && server.config.is("lazyfree-lazy-user-del", "yes");
    let remedy = REMEDIES.iter().find(|(known, _)| *known == name && !is_lazy);
    let case = Case::new(fact).say(remedy.map_or("Do less work per call, or use smaller values.", |(_, it)| *it));
    let case = case.say("If no value is large, the host was probably busy. To find out:");
    Some(case.run(format!("{} --bigkeys", server.command_line())))
}

/// A busy host puts any command into the slow log now and then, which is the usual cause for the others.
fn grows_with_data(name: &str) -> bool {
    command::table::rows().find(|row| row.fullname.eq_ignore_ascii_case(name)).is_none_or(|row| {
        let is_constant = row.has(Flags::FAST) || row.complexity == Some("O(1)");
        let uses_data = row.has(Flags::READONLY) || row.has(Flags::WRITE) || !row.key_specs.is_empty();
        uses_data && !is_constant
    })
}

/// The in-sync replicas that take 50 ms longer than the fastest one. Distance explains up to 100 ms of all.
fn slow_replicas(primary: &Server) -> Option<Case> {
    let replicas = durability::replicas(&primary.info);
    let times = || replicas.iter().filter_map(|it| Some((&it.address, it.ack_micros?)));
    let limit = times().map(|(_, time)| time).min()?.min(100_000) + 50_000;
    let slow = times().filter(|(_, time)| *time >= limit);
    let facts = Vec::from_iter(slow.map(|(it, time)| format!("{it} takes {} to acknowledge", micros(time as f64))));
    (!facts.is_empty()).then(|| {
        Case::new(facts.join(", "))
            .say("Check its host for swapping, a CPU quota or a slow disk, and its network for delay and lost packets.")
    })
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("big-keys", "slow 15000 GET a; slow 250000 hgetall users"),
    ("big-keys", "slow 55000 DEL a; lazyfree-lazy-user-del=no"),
    ("big-keys", "slow 600000 SET a; slow 600000 SET b"),
    ("big-keys", "slow 55000 EVALSHA 4e6d"),
    ("slow-replica", "slave0:ip=h,port=1; durability_replica0:ip=h,port=1,member=1,ack_usec=150000"),
    ("keys-used", "cmdstat_keys:calls=50,usec=500000,usec_per_call=10000.00"),
    ("long-pauses", "event fork 900"),
    ("slow-fork", "latest_fork_usec:700000"),
    ("many-errors", "total_error_replies:50000; errorstat_NOSCRIPT:count=40000; errorstat_ERR:count=10000"),
    ("no-slow-log", "slowlog-log-slower-than=-1"),
];
