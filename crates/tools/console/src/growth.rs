//! Why memory grows: what the server counts in parts tells which of them it is.
//!
//! Servers of a group mostly grow for the same reason, so what they have in common is said once. A replica grows as its primary does.

use std::collections::BTreeMap;

use crate::board::Board;
use crate::finding::{Finding, size};
use crate::node::{Node, Role, Sample, memory};
use crate::timeline::{Weight, seconds};

/// How far back is looked.
const BACK: u64 = 60_000;

/// What takes the memory, with what else is to be said of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Keys,
    Values,
    Clients,
    Replicas,
    Backlog,
}

/// Of one server, or of several with the same cause.
#[derive(Clone, Debug, Default)]
struct Growth {
    places: Vec<String>,
    bytes: f64,
    millis: u64,
    keys: f64,
    /// Who it is, where that can be told.
    who: Option<String>,
    /// Seconds until the first of them is full.
    rest: Option<f64>,
}

pub fn findings(board: &Board) -> Vec<Finding> {
    let mut all: BTreeMap<Cause, Growth> = BTreeMap::new();
    for node in board.nodes.values().filter(|node| node.is_up() && !matches!(node.role, Role::Replica(_) | Role::Proxy))
    {
        let Some((cause, own)) = growth(board, node) else { continue };
        let sum = all.entry(cause).or_default();
        sum.places.extend(own.places);
        sum.bytes += own.bytes;
        sum.millis = sum.millis.max(own.millis);
        sum.keys += own.keys;
        sum.who = sum.who.take().or(own.who);
        sum.rest = sum.rest.into_iter().chain(own.rest).reduce(f64::min);
    }
    all.into_iter().map(|(cause, growth)| tell(cause, growth)).collect()
}

/// The sample of a minute ago, or the first one if that is old enough to compare with.
fn earlier(node: &Node) -> Option<Sample> {
    let now = node.latest().at;
    let old = node.samples.iter().find(|sample| now.saturating_sub(sample.at) <= BACK)?;
    (now.saturating_sub(old.at) >= BACK / 3).then_some(*old)
}

fn growth(board: &Board, node: &Node) -> Option<(Cause, Growth)> {
    let (now, old) = (node.latest(), earlier(node)?);
    let bytes = now.memory - old.memory;
    if bytes < 4e6 || bytes < old.memory * 0.05 {
        return None;
    }
    let keys = now.keys - old.keys;
    let parts = [
        (now.data - old.data, if keys > 0.0 { Cause::Keys } else { Cause::Values }),
        (now.buffers - old.buffers, Cause::Clients),
        (now.feeds - old.feeds, Cause::Replicas),
        (now.backlog - old.backlog, Cause::Backlog),
    ];
    let (_, cause) = parts.into_iter().reduce(|most, other| if other.0 > most.0 { other } else { most })?;
    let who = match cause {
        Cause::Clients => node.clients.0.first().map(|most| {
            let (place, size) = (most.text("addr"), size(memory(most) as f64));
            format!("the largest is {place} with {size}")
        }),
        Cause::Replicas => {
            let followers = board.nodes.values().filter(|other| other.role == Role::Replica(node.place.clone()));
            let last = followers.filter_map(|other| Some((board.lag(other)?.0, &other.place))).max();
            last.map(|(bytes, place)| format!("{place} is {} behind", size(bytes as f64)))
        }
        _ => None,
    };
    let millis = now.at - old.at;
    let rest = (node.server.info.real("maxmemory") - now.memory) / bytes * millis as f64 / 1000.0;
    let rest = Some(rest).filter(|rest| *rest > 0.0);
    Some((cause, Growth { places: vec![node.place.clone()], bytes, millis, keys, who, rest }))
}

fn tell(cause: Cause, growth: Growth) -> Finding {
    let why = match cause {
        Cause::Keys => format!("data: {:.0} new keys", growth.keys),
        Cause::Values => "data: existing values are growing".to_owned(),
        Cause::Clients => "client buffers".to_owned(),
        Cause::Replicas => "replica output buffers".to_owned(),
        Cause::Backlog => "the replication backlog, which is limited by repl-backlog-size".to_owned(),
    };
    let who = growth.who.map_or_default(|who| format!("; {who}"));
    let until =
        growth.rest.map(|rest| format!(" At this rate maxmemory is reached in {}.", seconds((rest * 1000.0) as u64)));
    let text = format!(
        "Memory grew by {} in {}, mostly {why}{who}.{}",
        size(growth.bytes),
        seconds(growth.millis),
        until.unwrap_or_default()
    );
    Finding { weight: Weight::Note, places: growth.places, text, help: String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::reading;

    fn check(now: &str, expect: &str) {
        let mut board = Board::default();
        for port in [1, 2] {
            for (at, text) in ["used_memory:100000000\nused_memory_dataset:90000000", now].into_iter().enumerate() {
                board.add(at as u64 * 30_000 + 1, reading(port, &format!("run_id:{port} role:master {text}")));
            }
        }
        let found = findings(&board);
        let texts: Vec<&str> = found.iter().map(|finding| finding.text.as_str()).collect();
        assert!(expect.is_empty() && texts.is_empty() || texts.len() == 1 && texts[0].contains(expect), "{texts:?}");
    }

    #[test]
    fn it_has_a_reason_which_is_told_once() {
        check("used_memory:150000000\nused_memory_dataset:140000000\ndb0:keys=70", "mostly data: 140 new keys");
        check(
            "used_memory:150000000\nused_memory_dataset:140000000",
            "by 95 MB in 30.0 s, mostly data: existing values",
        );
        check("used_memory:150000000\nused_memory_dataset:90000000\nmem_clients_normal:50000000", "client buffers");
        check("used_memory:150000000\nmem_replication_backlog:50000000", "the replication backlog");
        check(
            "used_memory:150000000\nmem_clients_slaves:50000000\nmaxmemory:250000000",
            "replica output buffers. At this rate maxmemory is reached in 60.0 s",
        );
        check("used_memory:100000000\nused_memory_dataset:90000000", "");
    }
}
