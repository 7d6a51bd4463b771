//! What makes clients wait.

use super::Gravity::{Advice, Warning};
use super::{Case, Check, Look, percent};
use crate::facts::Slow;
use crate::picture::Server;
use crate::text::{count, micros};

/// Commands that go through a whole value or keyspace, and what does the same in steps.
const WHOLE: &[(&str, &str)] = &[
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
        title: "Commands whose time grows with the data were slow",
        why: "They block clients that need the same data, and all clients of a single-threaded server.",
        look: Look::Data(|server| {
            let (worst, remedy) = server
                .slow
                .iter()
                .filter_map(|slow| Some((slow, whole(server, slow)?)))
                .max_by_key(|(slow, _)| slow.micros)
                .filter(|(slow, _)| slow.micros >= 10_000)?;
            let alike = server.slow.iter().filter(|slow| whole(server, slow).is_some()).count();
            let fact =
                format!("{} took {}, one of {alike} in the slow log", worst.shown(2), micros(worst.micros as f64));
            let case =
                Case::new(fact).say(remedy).say("If no value is large, the host was probably busy. To find out:");
            Some(case.run(format!("{} --bigkeys", server.command_line())))
        }),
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
            let worst = worst.map(|(code, _)| format!(", mostly {}", crate::text::shown(code))).unwrap_or_default();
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

/// What helps against a command that goes through everything; `None` when it does not.
fn whole(server: &Server, slow: &Slow) -> Option<&'static str> {
    let name = slow.words.first()?;
    let (name, remedy) = WHOLE.iter().find(|(whole, _)| name.eq_ignore_ascii_case(whole.as_bytes()))?;
    // Such a DEL is an UNLINK, whose time does not depend on the value.
    (*name != "DEL" || !server.config.is("lazyfree-lazy-user-del", "yes")).then_some(*remedy)
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("big-keys", "slow 15000 GET a; slow 250000 hgetall users"),
    ("big-keys", "slow 15000 DEL a; lazyfree-lazy-user-del=no"),
    ("keys-used", "cmdstat_keys:calls=50,usec=500000,usec_per_call=10000.00"),
    ("long-pauses", "event fork 900"),
    ("slow-fork", "latest_fork_usec:700000"),
    ("many-errors", "total_error_replies:50000; errorstat_NOSCRIPT:count=40000; errorstat_ERR:count=10000"),
    ("no-slow-log", "slowlog-log-slower-than=-1"),
];
