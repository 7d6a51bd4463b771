//! What the page draws, from the board: the state of all servers, and the last minutes of one or of all.

use std::collections::BTreeMap;

use discovery::Fields;
use inspect::doctor::Verdict;
use inspect::durability;
use inspect::facts::{BUCKETS, Histogram, Slow, percentile};
use serde_json::{Value as Json, json};

use crate::board::Board;
use crate::dataset::{self, Dataset};
use crate::error::explain_failure;
use crate::explain;
use crate::finding::Finding;
use crate::health;
use crate::json;
use crate::node::{Node, Role, Sample, State, memory, rank};
use crate::timeline::{Event, Step, Witness};

/// Slots on their way that are told one by one.
const MOVING: usize = 64;

/// Commands in the heat map, and its columns: ten minutes.
const ROWS: usize = 20;
const COLUMNS: u64 = 120;

/// Seconds in the curves.
const SECONDS: u64 = 600;

/// Clients and slow commands in their lists.
const LIST: usize = 50;

/// Letters of a slow command.
const WORDS: usize = 300;

/// All servers now, and what has changed.
pub fn state(board: &Board, now: u64, plan: Json) -> Json {
    let (slots, verdict) = (&board.slots, board.verdict.as_ref());
    let stretch =
        |(first, last, owner): (usize, usize, Option<&str>)| Json::Array(vec![first.into(), last.into(), owner.into()]);
    let moving = slots.moving.iter().take(MOVING);
    let moving = moving.map(|(slot, from, to)| json!({ "slot": *slot, "from": from, "to": to }));
    let finding = |finding: Finding| json!({ "weight": finding.weight.name(), "nodes": Json::from_iter(finding.places), "text": finding.text, "help": finding.help });
    let dataset = |it: Dataset| {
        let missing = it.expected.len() - it.primaries.len();
        json!({ "id": it.id, "name": it.name, "default": it.is_default, "cluster": it.is_cluster, "members": it.has_members,
            "primaries": it.primaries, "missing": missing, "nodes": Json::from_iter(it.nodes) })
    };
    let mut events: Vec<&Event> = board.timeline.events.iter().collect();
    events.sort_by_key(|event| std::cmp::Reverse((event.until, event.id)));
    json!({
        "now": now,
        "cluster": slots.is_cluster(),
        "databases": verdict.and_then(|it| it.servers().find_map(|server| server.config.int("databases"))),
        "full": board.is_partial,
        "nodes": Json::from_iter(board.nodes.values().map(|node| server(board, node, now / 1000))),
        "datasets": Json::from_iter(dataset::all(board).into_iter().map(dataset)),
        "slots": Json::from_iter(slots.stretches().into_iter().map(stretch)),
        "moving": Json::from_iter(moving),
        "migrations": Json::from_iter(board.timeline.migrations(now).map(|it| json!({ "from": &it.from, "to": &it.to }))),
        "plan": plan,
        "events": Json::from_iter(events.into_iter().map(event)),
        "verdict": verdict.map(health::summary),
        "findings": Json::from_iter(verdict.into_iter().flat_map(health::findings)),
        "sites": Json::from_iter(verdict.into_iter().flat_map(Verdict::sites).map(health::site)),
        "trends": Json::from_iter(explain::findings(board).into_iter().map(finding)),
    })
}

fn server(board: &Board, node: &Node, second: u64) -> Json {
    let (role, of) = (node.role.name(), if let Role::Replica(of) = &node.role { Some(of) } else { None });
    let (state, since, why) = match &node.state {
        State::New => ("new", None, None),
        State::Up => ("up", None, None),
        State::Down { since, why } => ("down", Some(*since), Some(explain_failure(why))),
    };
    let (info, now, lag) = (&node.server.info, node.latest(), board.lag(node));
    let (program, version) = node.server.program();
    let lookups = now.hits + now.misses;
    let groups = node.server.watched.iter();
    json!({
        "place": &node.place,
        "role": role,
        "site": info.get("site_name"),
        "group": board.group_of(node),
        "groupPort": inspect::group::front(info).map(|address| address.to_string()),
        "colour": board.colours.of(&node.place),
        "of": of,
        "state": state,
        "since": since,
        "why": why,
        "version": (!version.is_empty()).then(|| format!("{program} {version}")),
        "uptime": info.number("uptime_in_seconds"),
        "slots": board.slots.count(&node.place),
        "link": (role == "replica").then(|| info.is_linked()),
        "unready": node.is_up().then(|| info.readiness().err()).flatten().map(|why| why.to_string()),
        "behind": lag.map(|(bytes, _)| bytes),
        "lag": lag.map(|(_, seconds)| seconds),
        "durability": roster(board, node),
        "indexes": Vec::from_iter(info.family("search_index_").map(|(name, index)| json!({
            "name": json::legible(&percent_decoded(name)).0,
            "documents": index.number("docs"),
            "memory": index.number("memory"),
            "failures": index.number("failures"),
            "progress": index.real("progress"),
        }))),
        "ops": now.ops,
        "memory": now.memory,
        "maxmemory": info.number("maxmemory"),
        "saved": info.number("compression_saved_bytes"),
        "clients": now.clients,
        "blocked": info.number("blocked_clients"),
        "keys": now.keys,
        "databases": Json::from_iter(info.numbered("db").map(|(db, fields)| (db.to_string(), fields.number("keys")))),
        "successor": board.successor(&node.place).filter(|_| node.is_primary() && !node.is_up()),
        "hits": (lookups > 0.0).then(|| now.hits / lookups),
        "cpu": now.cpu,
        "busy": busy(info.number("loading"), info.number("rdb_bgsave_in_progress"), info.number("aof_rewrite_in_progress")),
        "groups": Json::from_iter(groups.map(|it| format!("{}: {}:{}", it.text("name"), it.text("ip"), it.text("port")))),
        "refused": &node.denied,
        "spark": Json::from_iter(node.seconds(second.saturating_sub(59), second).map(|now| now.map(|now| now.ops.round()))),
    })
}

fn percent_decoded(name: &str) -> Vec<u8> {
    let mut parts = name.split('%');
    let first = parts.next().unwrap_or_default().bytes();
    let decoded = |part: &str| Some([json::unhex(part.get(..2)?)?, part[2..].into()].concat());
    first.chain(parts.flat_map(|part| decoded(part).unwrap_or_else(|| format!("%{part}").into()))).collect()
}

/// With `durability replicated`: the in-sync set of a primary, or whether a replica is in it. Otherwise null.
fn roster(board: &Board, node: &Node) -> Json {
    let info = &node.server.info;
    match &node.role {
        Role::Primary if durability::is_on(info) => json!({
            "stalled": durability::stall(info).map(|stall| stall.cause),
            "copies": info.number("durability_copies"),
            "witnesses": info.number("durability_witnesses"),
            "witnessesUp": info.number("durability_witnesses_up"),
        }),
        Role::Replica(of) => match board.nodes.get(of).filter(|primary| durability::is_on(&primary.server.info)) {
            Some(primary) if primary.server.is_member() && !node.server.is_member() => Json::Null,
            Some(primary) => json!({ "member": durability::has_member(&primary.server.info, info) }),
            None => Json::Null,
        },
        _ => Json::Null,
    }
}

/// What a server does beside answering.
fn busy(loading: u64, saving: u64, rewriting: u64) -> Option<&'static str> {
    match (loading, saving, rewriting) {
        (1.., _, _) => Some("loading"),
        (_, 1.., _) => Some("saving RDB"),
        (_, _, 1..) => Some("rewriting AOF"),
        _ => None,
    }
}

fn event(event: &Event) -> Json {
    let step = |step: &Step| json!({ "at": step.at, "text": &step.text });
    let witness =
        |witness: &Witness| json!({ "node": &witness.place, "suspected": witness.suspected, "failed": witness.failed });
    json!({
        "id": event.id,
        "at": event.at,
        "until": event.until,
        "weight": event.weight.name(),
        "node": &event.place,
        "failover": event.is_failover,
        "title": &event.title,
        "before": &event.before,
        "after": &event.after,
        "steps": Json::from_iter(event.steps.iter().map(step)),
        "witnesses": Json::from_iter(event.witnesses.iter().map(witness)),
    })
}

/// The last minutes of one server, or of all that have data where `place` is empty.
pub fn now(board: &Board, place: &str) -> Json {
    let is_meant = |node: &&Node| {
        if place.is_empty() { !matches!(node.role, Role::Sentinel | Role::Proxy) } else { node.place == place }
    };
    let nodes: Vec<&Node> = board.nodes.values().filter(is_meant).collect();
    // A sum would count each write again on every replica.
    let with_replication = nodes.len() == 1 && matches!(nodes[0].role, Role::Replica(_));
    json!({
        "series": series(&nodes, with_replication),
        "commands": commands(&nodes, with_replication),
        "errors": errors(&nodes),
        "slow": slow(&nodes),
        "clients": clients(&nodes),
    })
}

/// One value per second: the sum over the servers, or the maximum for replication lag. Null where none was reachable.
fn series(nodes: &[&Node], with_replication: bool) -> Json {
    let ends = nodes.iter().filter_map(|node| Some((node.samples.front()?.at / 1000, node.samples.back()?.at / 1000)));
    let (first, last) = ends.fold((u64::MAX, 0), |(first, last), (from, to)| (first.min(from), last.max(to)));
    let first = first.max(last.saturating_sub(SECONDS - 1));
    let mut seconds = vec![None::<Sample>; (last + 1).saturating_sub(first) as usize];
    for node in nodes {
        for (sum, sample) in seconds.iter_mut().zip(node.seconds(first, last)) {
            let Some(sample) = sample else { continue };
            let sum = sum.get_or_insert_default();
            if with_replication || !sample.is_replica {
                sum.ops += sample.ops;
            }
            sum.evicted += sample.evicted;
            sum.expired += sample.expired;
            sum.errors += sample.errors;
            sum.redirections += sample.redirections;
            sum.lag = sum.lag.max(sample.lag);
            sum.memory += sample.memory;
            sum.clients += sample.clients;
            sum.hits += sample.hits;
            sum.misses += sample.misses;
            sum.input += sample.input;
            sum.output += sample.output;
            sum.cpu += sample.cpu;
        }
    }
    let line = |value: fn(&Sample) -> f64| Json::from_iter(seconds.iter().map(|sum| sum.as_ref().map(value)));
    json!({
        "at": Json::from_iter((first..=last).take(seconds.len())),
        "ops": line(|sample| sample.ops.round()),
        "memory": line(|sample| sample.memory),
        "clients": line(|sample| sample.clients),
        "hits": line(|sample| sample.hits / (sample.hits + sample.misses)),
        "input": line(|sample| sample.input.round()),
        "output": line(|sample| sample.output.round()),
        "cpu": line(|sample| sample.cpu),
        "evicted": line(|sample| sample.evicted),
        "expired": line(|sample| sample.expired),
        "errors": line(|sample| sample.errors),
        "redirections": line(|sample| sample.redirections),
        "lag": Json::from_iter(seconds.iter().map(|sum| sum.and_then(|sum| sum.lag))),
    })
}

/// The current rate of each error code.
fn errors(nodes: &[&Node]) -> Json {
    let mut rates: BTreeMap<&str, f64> = BTreeMap::new();
    for (code, rate) in nodes.iter().filter(|node| node.is_up()).flat_map(|node| &node.errors) {
        *rates.entry(code).or_default() += rate;
    }
    Json::from_iter(rates.into_iter().map(|(code, rate)| json!({ "code": code, "rate": rate })))
}

/// What one command did, in one column or in all.
#[derive(Clone, Copy, Default)]
struct Sum {
    calls: u64,
    micros: u64,
    histogram: Histogram,
}

impl Sum {
    fn add(&mut self, calls: u64, micros: u64, histogram: Option<&Histogram>) {
        self.calls = self.calls.saturating_add(calls);
        self.micros = self.micros.saturating_add(micros);
        for (place, count) in histogram.into_iter().flatten().enumerate().take(BUCKETS) {
            self.histogram[place] = self.histogram[place].saturating_add(*count);
        }
    }

    /// Within how many microseconds 99 of 100 calls ended; the mean, where a server does not count that.
    fn slowest(&self) -> u64 {
        percentile(&self.histogram, 0.99).unwrap_or(self.micros / self.calls.max(1))
    }
}

/// The heat map: a row for each command, those that took most of the time first, and a column for five seconds.
fn commands(nodes: &[&Node], with_replication: bool) -> Json {
    const WIDTH: u64 = 5000;
    let mut all: BTreeMap<&str, (Sum, BTreeMap<u64, Sum>)> = BTreeMap::new();
    let columns = || nodes.iter().flat_map(|node| &node.columns);
    let last = columns().map(|column| column.at / WIDTH).max().unwrap_or(0);
    let first = columns().map(|column| column.from / WIDTH + 1).min().unwrap_or(0).min(last);
    let first = first.max(last.saturating_sub(COLUMNS - 1));
    for column in columns().filter(|column| column.at / WIDTH >= first) {
        let at = column.at / WIDTH;
        for work in column.work.iter().filter(|work| with_replication || !work.is_replication) {
            let (sum, cells) = all.entry(&work.name).or_default();
            sum.add(work.calls, work.micros, work.histogram.as_ref());
            // What was asked for late belongs to all of the time since.
            let from = (column.from / WIDTH + 1).clamp(at.saturating_sub(24), at);
            for place in from..=at {
                let parts = at + 1 - from;
                let cell = cells.entry(place).or_default();
                cell.add(work.calls.div_ceil(parts), work.micros / parts, work.histogram.as_ref());
            }
        }
    }
    let seconds = ((last + 1).saturating_sub(first) * WIDTH) as f64 / 1000.0;
    let mut rows: Vec<_> = all.into_iter().collect();
    rows.sort_by_key(|(_, (sum, _))| std::cmp::Reverse(sum.micros));
    let row = |(name, (sum, cells)): &(&str, (Sum, BTreeMap<u64, Sum>))| {
        let cell = |at: u64| cells.get(&at).map(|sum| Json::Array(vec![sum.slowest().into(), sum.calls.into()]));
        json!({
            "name": name.replace('|', " ").to_uppercase(),
            "rate": sum.calls as f64 / seconds,
            "mean": sum.micros as f64 / sum.calls.max(1) as f64,
            "slowest": percentile(&sum.histogram, 0.99),
            "share": sum.micros as f64 / 1e6 / seconds,
            "cells": Json::from_iter((first..=last).map(cell)),
        })
    };
    let more = rows.len().saturating_sub(ROWS);
    json!({ "from": first * (WIDTH / 1000), "step": WIDTH / 1000, "rows": Json::from_iter(rows.iter().take(ROWS).map(row)), "more": more })
}

fn slow(nodes: &[&Node]) -> Json {
    let mut all: Vec<_> = nodes.iter().flat_map(|node| node.slow.iter().map(|entry| (*node, entry))).collect();
    all.sort_by_key(|(_, entry)| std::cmp::Reverse((entry.at, entry.id)));
    let words = |words: &[Vec<u8>]| {
        let mut line = String::new();
        for word in words {
            line.push_str(&json::one_line(&word[..json::boundary(word, WORDS)]));
            line.push(' ');
            if line.len() > WORDS {
                line.push('…');
                break;
            }
        }
        line
    };
    let tell = |(node, entry): &(&Node, &Slow)| {
        json!({
            "at": entry.at,
            "node": &node.place,
            "micros": entry.micros,
            "words": words(&entry.words),
            "client": json::legible(&entry.client).0,
            "name": json::legible(&entry.name).0,
        })
    };
    Json::from_iter(all.iter().take(LIST).map(tell))
}

/// Those that take the most memory; consoles stand at the end.
fn clients(nodes: &[&Node]) -> Json {
    let mut all: Vec<_> = nodes.iter().flat_map(|node| node.clients.0.iter().map(|client| (*node, client))).collect();
    all.sort_by_cached_key(|(_, client)| rank(client));
    let tell = |(node, client): &(&Node, &Fields)| {
        json!({
            "node": &node.place,
            "address": client.text("addr"),
            "name": client.text("name"),
            "user": client.text("user"),
            "library": client.text("lib-name"),
            "command": client.text("cmd").replace('|', " ").to_uppercase(),
            "kind": kind(client.text("flags")),
            "age": client.number("age"),
            "idle": client.number("idle"),
            "memory": memory(client),
            "unread": client.number("omem"),
        })
    };
    let count: usize = nodes.iter().map(|node| node.clients.1).sum();
    json!({ "count": count, "list": Json::from_iter(all.iter().take(LIST).map(tell)) })
}

/// What a client is, from its flags.
fn kind(flags: &str) -> &'static str {
    let has = |flag: char| flags.contains(flag);
    if has('S') {
        "replica"
    } else if has('M') {
        "primary"
    } else if has('O') {
        "MONITOR"
    } else if has('P') {
        "subscriber"
    } else if has('b') {
        "blocked"
    } else if has('x') {
        "in MULTI"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::reading;
    use inspect::traffic::Traffic;

    /// A primary and its replica, polled twice, five seconds apart. In between a client sent 100 GET and 100 HINCRBY, and the console
    /// sent 5 of each server's 15 INFO.
    fn polled() -> Board {
        let (mut board, traffic) = (Board::default(), Traffic::default());
        let primary = "role:master\nmaster_repl_offset:900\nslave0:ip=h,port=2,state=online,offset=600";
        let replica = "role:slave\nmaster_host:h\nmaster_port:1\nmaster_link_status:up";
        for round in [0, 1] {
            for (port, role, gets) in [(1, primary, 100), (2, replica, 0)] {
                let calls = [("get", gets), ("hincrby", 100), ("info", 15), ("replconf", 5), ("client|list", 1)];
                let line = |(name, calls): (&str, u64)| format!("cmdstat_{name}:calls={},usec={0}\n", calls * round);
                let stats = calls.map(line).concat();
                let (total, own) = ((gets + 121) * round, gets / 10 * round);
                let counters = format!(
                    "total_commands_processed:{total}\nevicted_keys:{own}\ntotal_error_replies:{own}\nerrorstat_MOVED:count={own}"
                );
                let mut server = reading(port, &format!("run_id:{port} {role} {counters} {stats}"));
                server.own_calls = traffic.around_info(&server.address, || ()).1;
                for words in [&["INFO"][..]; 4].into_iter().chain([&["CLIENT", "LIST"][..]]) {
                    traffic.count(&server.address, words, || ());
                }
                board.add(5000 + 5000 * round, server);
            }
        }
        board
    }

    #[test]
    fn load_is_what_clients_send() {
        let board = polled();
        let [all, replica] = ["", "h:2"].map(|place| json::to_string(now(&board, place)));
        for expect in [
            r#""GET","rate":20,"#,
            r#""HINCRBY","rate":20,"#,
            r#""INFO","rate":2,"#,
            r#""ops":[0,0,0,0,0,42]"#,
            r#""evicted":[0,0,0,0,0,2]"#,
            r#""errors":[0,0,0,0,0,2]"#,
            r#""redirections":[0,0,0,0,0,2]"#,
            r#"{"code":"MOVED","rate":2}"#,
            r#""lag":[300,"#,
        ] {
            assert!(all.contains(expect), "{expect}: {all}");
        }
        assert!(!all.contains("CLIENT LIST") && !all.contains("REPLCONF"), "{all}");
        assert!(replica.contains(r#""HINCRBY","rate":20,"#) && replica.contains(r#""lag":[300,"#), "{replica}");
    }

    #[test]
    fn a_stalled_group_shows_its_reason_and_its_members() {
        let primary = "role:master durability_state:stalled durability_reason:too-few-copies durability_copies:2 \
            durability_min_copies:3 durability_witnesses:3 durability_witnesses_up:3 \
            durability_replica0:ip=h,port=2,copy=aad2,member=1,offset=4213 \
            durability_replica1:ip=h,port=3,copy=800b,member=0,offset=2406";
        let replica = |copy: &str| format!("role:slave master_host:h master_port:1 durability_copy:{copy}");
        let mut board = Board::default();
        for (port, info) in (1..).zip([primary, &replica("aad2"), &replica("800b"), "role:master durability_state:off"])
        {
            board.add(1000, reading(port, info));
        }
        let state = state(&board, 2000, Json::Null);
        let shown = |at: usize| state["nodes"][at]["durability"].clone();
        let cause = "fewer than 3 copies are in sync";
        assert_eq!(shown(0), json!({ "stalled": cause, "copies": 2, "witnesses": 3, "witnessesUp": 3 }));
        assert_eq!([1, 2, 3].map(shown), [json!({ "member": true }), json!({ "member": false }), Json::Null]);
    }

    #[test]
    fn names_of_users_reach_the_page_as_text() {
        let mut board = Board::default();
        let mut server = reading(1, "run_id:a role:master used_memory:5 search_index_idx%3Aa:docs=1");
        server.clients = inspect::facts::clients("addr=h:9 name=<script>alert(1)</script> cmd=get");
        board.add(1000, server);
        let text = json::to_string(json!([now(&board, ""), state(&board, 2000, Json::Null)]));
        assert!(text.contains("\\u003cscript>alert(1)") && !text.contains('<'), "{text}");
        assert!(text.contains(r#""name":"idx:a""#), "{text}");
        assert!(text.contains(r#""memory":[5]"#) && text.contains(r#""role":"primary""#), "{text}");
    }
}
