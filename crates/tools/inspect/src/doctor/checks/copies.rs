//! What the comparisons of the copies have found, and whether they still run.

use super::Gravity::{Danger, Warning};
use super::{Case, Check, Look};
use crate::picture::{Picture, Server};
use crate::text::{listed, shell_word, shown, span};

/// How a replica is made to take a full sync, in every topology.
pub const REFILL: &str = "while it is a replica, stop it, move its RDB file and its AOF directory away, and start it";

pub const CHECKS: &[Check] = &[
    Check {
        name: "data-differ",
        gravity: Danger,
        title: "A replica's data differ from its primary's",
        why: "Reads from it return other data, and a failover to it changes the data for all clients.",
        look: Look::Member(differs),
    },
    Check {
        name: "not-compared",
        gravity: Warning,
        title: "A replica has not been compared with its primary",
        why: "If its data differ, that would show only after a failover.",
        look: Look::Member(not_compared),
    },
];

fn compare_command(server: &Server) -> String {
    let flags = server.tool.strip_prefix("rubellite cli").unwrap_or_default();
    format!("rubellite compare {}{flags}", shell_word(&server.address.to_string()))
}

fn differs(picture: &Picture, server: &Server) -> Option<Case> {
    server.info.is("compare_last_status", "different").then_some(())?;
    if !server.is_replica() {
        let advice = "Keep the files of the former primary, which have the data that clients saw before. The replicas \
                      may still have them too.";
        let fact = "it was promoted with data that differed from its former primary's";
        return Some(Case::new(fact).say(advice).run(compare_command(server)));
    }
    let same = |other: &Server, field: &str| other.info.is(field, server.info.text(field));
    let others = picture.data().filter(|it| it.address != server.address && same(it, "compare_last_id"));
    let (agreeing, rest): (Vec<_>, Vec<_>) = others.partition(|other| same(other, "compare_last_digest"));
    let names = |servers: &[&Server]| listed(&Vec::from_iter(servers.iter().map(|it| shown(&it.address.to_string()))));
    let equal = Vec::from_iter(rest.into_iter().filter(|other| other.info.is("compare_last_status", "equal")));
    let fact = match (&agreeing[..], &equal[..]) {
        ([], []) => "its data differed in the last comparison".to_owned(),
        ([], _) => {
            format!("its data differed in the last comparison, in which {} agreed with the primary", names(&equal))
        }
        _ => format!("in the last comparison it agreed with {}, but not with the primary", names(&agreeing)),
    };
    let advice = match agreeing.is_empty() && !equal.is_empty() {
        true => format!(
            "It stands alone. If it was the primary before a failover, clients have seen its values, so inspect the \
 keys first. Then refill it: {REFILL}."
        ),
        false => "Inspect the keys, and write them again on the primary. A script that calls \
                  redis.set_repl(redis.REPL_NONE) is a possible cause."
            .to_owned(),
    };
    Some(Case::new(fact).run(compare_command(server)).say(advice))
}

fn not_compared(picture: &Picture, server: &Server) -> Option<Case> {
    let primary = picture.primary_of(server).filter(|_| server.is_replica())?;
    let mut config = config::Config::default();
    let directive = config::directives::find(b"compare-interval")?;
    directive.set_shown(&mut config, primary.config.get(directive.name)?.as_bytes()).ok()?;
    let interval = i64::try_from(config.replication.compare_interval).ok().filter(|seconds| *seconds > 0)?;
    let age = match server.info.int("compare_last_time")? {
        0 => server.info.int("uptime_in_seconds")?,
        time => server.info.int("server_time_usec")? / 1_000_000 - time,
    };
    let cause = match server.info.text("compare_failed_reason") {
        "local-writes" => ", because it has taken writes or evicted keys",
        _ => "",
    };
    let fact = format!("no comparison has finished for {}{cause}; compare-interval is {}", span(age), span(interval));
    (age > 3 * interval).then(|| Case::new(fact).run(compare_command(server)))
}

#[cfg(test)]
pub const EXAMPLES: &[(&str, &str)] = &[
    ("data-differ", "compare_last_status:different"),
    (
        "not-compared",
        "compare-interval=1d; another; role:slave; master_host:10.0.0.1; master_port:7000; compare_last_time:0",
    ),
];
