//! What is worth knowing now, in sentences: each with its reason, as far as the figures show one, and with what helps.
//!
//! A rule looks at one server (or at the group) and adds a finding or none. Limits are where a person on duty would look up, not where
//! something is merely unusual.

use discovery::Fields;

use crate::board::Board;
use crate::node::{Node, Role, State};
use crate::timeline::{self, Weight};
use crate::{growth, roster};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub weight: Weight,
    /// The servers that it is true of; none for the group as a whole.
    pub places: Vec<String>,
    pub text: String,
    pub help: String,
}

/// All findings, the worst first.
pub fn findings(board: &Board) -> Vec<Finding> {
    let mut found = Vec::new();
    cluster(board, &mut found);
    for node in board.nodes.values() {
        let mut add = |weight, text: String, help: &str| {
            push(&mut found, Finding { weight, places: vec![node.place.clone()], text, help: help.to_owned() });
        };
        if !node.is_up() {
            silence(node, &mut add);
            continue;
        }
        if let Some(status) = node.info.get("proxy_status").filter(|status| *status != "ok") {
            add(
                Weight::Bad,
                format!("The proxy cannot serve all requests: {status}"),
                "Requests for an unavailable shard wait, and then fail.",
            );
        }
        if matches!(node.role, Role::Sentinel | Role::Proxy) {
            continue;
        }
        durability(node, &mut add);
        roster::findings(node).into_iter().for_each(|(weight, text, help)| add(weight, text, help));
        replication(board, node, &mut add);
        sites(node, &mut add);
        memory(node, &mut add);
        time(node, &mut add);
        clients(node, &mut add);
    }
    found.extend(growth::findings(board));
    found.sort_by_key(|finding| std::cmp::Reverse(finding.weight));
    found
}

/// Adds a finding, or its servers to the same one of others.
fn push(found: &mut Vec<Finding>, new: Finding) {
    match found.iter_mut().find(|old| (old.weight, &old.text) == (new.weight, &new.text)) {
        Some(old) => old.places.extend(new.places),
        None => found.push(new),
    }
}

type Add<'a> = dyn FnMut(Weight, String, &str) + 'a;

fn cluster(board: &Board, found: &mut Vec<Finding>) {
    if !board.slots.is_cluster() {
        return;
    }
    let mut add = |weight, place: &str, text: String, help: &str| {
        let places = if place.is_empty() { Vec::new() } else { vec![place.to_owned()] };
        push(found, Finding { weight, places, text, help: help.to_owned() });
    };
    let uncovered = board.slots.uncovered();
    if uncovered > 0 {
        let help = "Assign them with redis-cli --cluster fix.";
        add(Weight::Bad, "", format!("{} unassigned: those keys are unavailable.", timeline::slots(uncovered)), help);
    }
    for node in board.nodes.values() {
        let slots = board.slots.count(&node.place);
        let followers = board.nodes.values().filter(|other| other.role == Role::Replica(node.place.clone()));
        let (up, all) = followers.fold((0, 0), |(up, all), other| (up + usize::from(other.is_up()), all + 1));
        if slots > 0 && matches!(node.state, State::Down { .. }) {
            let help = match up {
                0 => "It has no replica to fail over to. Restart it.",
                _ => "Failover is pending; it needs votes from a majority of primaries.",
            };
            add(
                Weight::Bad,
                &node.place,
                format!("{} unavailable while {} is unreachable.", timeline::slots(slots), node.place),
                help,
            );
        } else if slots > 0 && up == 0 && node.is_up() {
            let text = if all > 0 { "its replicas are unreachable" } else { "it has no replica" };
            let text = format!("No automatic failover for {} ({}): {text}.", node.place, timeline::slots(slots));
            add(
                Weight::Warning,
                &node.place,
                text,
                "Restart a failed node, or add a replica with redis-cli --cluster add-node.",
            );
        }
    }
}

fn silence(node: &Node, add: &mut Add<'_>) {
    if let State::Down { why, .. } = &node.state {
        let weight = if node.role == Role::Sentinel { Weight::Warning } else { Weight::Bad };
        add(weight, format!("{} is unreachable: {why}.", node.place), "");
    }
}

fn durability(node: &Node, add: &mut Add<'_>) {
    let info = &node.info;
    for (field, what) in [
        ("rdb_last_bgsave_status", "The last RDB save failed"),
        ("aof_last_write_status", "The last AOF write failed"),
        ("aof_last_bgrewrite_status", "The last AOF rewrite failed"),
    ] {
        if info.text(field) == "err" {
            add(
                Weight::Bad,
                format!("{what}: recent writes may not be on disk."),
                "Check free space and permissions in the data directory, and the server log.",
            );
        }
    }
    if info.number("loading") == 1 || info.number("async_loading") == 1 {
        let percent = info.real("loading_loaded_perc");
        add(Weight::Warning, format!("Loading the dataset ({percent:.0}%)."), "");
    }
}

fn sites(node: &Node, add: &mut Add<'_>) {
    let help = "Writes go on, and are merged later. Until then, tombstones and expired keys stay in memory.";
    for (peer, reason) in node.info.absent_sites() {
        add(Weight::Warning, format!("The link to site {peer} is down: {reason}."), help);
    }
    for (peer, link) in node.info.family("site_peer_") {
        if link.is("link", "up") && link.number("lag_ms") > 5000 {
            let (seconds, pending) = (link.number("lag_ms") / 1000, link.number("pending"));
            let text = format!("Site {peer} is {seconds} s behind, with {pending} changes pending.");
            add(Weight::Warning, text, "The peer or the network cannot keep up with the write rate.");
        }
    }
}

fn replication(board: &Board, node: &Node, add: &mut Add<'_>) {
    let Role::Replica(of) = &node.role else { return };
    if node.info.text("master_link_status") == "down" {
        let text = match node.info.number("master_sync_in_progress") {
            1 => {
                format!("Full sync from {of} in progress, {} left.", size(node.info.real("master_sync_left_bytes")))
            }
            _ => format!("The replication link to {of} is down; reads may be stale."),
        };
        add(Weight::Warning, text, "");
        return;
    }
    if let Some((bytes, lag)) = board.lag(node).filter(|(bytes, lag)| *lag > 5 || *bytes > 16 << 20) {
        let text = format!("Replication lag is {} behind {of}; last acknowledgement {lag} s ago.", size(bytes as f64));
        add(Weight::Warning, text, "The replica or the network cannot keep up with the write rate.");
    }
}

fn memory(node: &Node, add: &mut Add<'_>) {
    let (now, limit) = (node.latest(), node.info.real("maxmemory"));
    let policy = node.info.text("maxmemory_policy");
    if now.evicted > 0.0 {
        let text =
            format!("maxmemory ({}) is reached: evicting {:.0} keys per second ({policy}).", size(limit), now.evicted);
        add(Weight::Warning, text, "Raise maxmemory or shorten TTLs.");
    } else if limit > 0.0 && now.memory > limit * 0.9 {
        let then =
            if policy == "noeviction" { "writes are rejected at the limit" } else { "keys are evicted at the limit" };
        let text = format!("Memory is at {:.0}% of maxmemory; {then}.", now.memory / limit * 100.0);
        add(Weight::Warning, text, "Raise maxmemory or shorten TTLs.");
    }
}

/// Why it is slow, or soon will be.
fn time(node: &Node, add: &mut Add<'_>) {
    let Some(column) = node.columns.back() else { return };
    let length = column.at.saturating_sub(column.from).max(1) as f64 * 1000.0;
    if let Some(work) = column.work.iter().max_by_key(|work| work.micros) {
        let (share, mean) = (work.micros as f64 / length, work.micros as f64 / work.calls.max(1) as f64);
        let name = work.name.replace('|', " ").to_uppercase();
        let used = node.latest().cpu;
        // Its time is counted by the clock, so it may be one in which the server did not run.
        if share > 0.3 && used < share / 2.0 {
            let text = format!(
                "{name} takes {} on average, mostly waiting: CPU usage is only {:.0}%.",
                time_text(mean),
                used * 100.0
            );
            add(Weight::Note, text, "Check disk latency and CPU contention from other processes.");
        } else if share > 0.3 {
            let (text, help) = if mean > 1000.0 {
                ("slow calls", "See the slow log in the Load view.")
            } else {
                ("high call rate", "Add shards, or use multi-key commands.")
            };
            let text = format!("{name} uses {:.0}% of a CPU: {text} ({} on average).", share * 100.0, time_text(mean));
            add(if share > 0.7 { Weight::Warning } else { Weight::Note }, text, help);
        }
    }
    let slow = column.work.iter().filter(|work| work.micros as f64 / work.calls.max(1) as f64 > 5000.0);
    if slow.count() >= 3 {
        let info = &node.info;
        let why = if info.number("rdb_bgsave_in_progress") == 1 {
            "during an RDB save"
        } else if info.number("aof_rewrite_in_progress") == 1 {
            "during an AOF rewrite"
        } else if info.real("used_memory") > info.real("used_memory_rss") * 1.2 {
            "and RSS is below used_memory: the server may be swapping"
        } else {
            "so the host is overloaded or one command blocks the others"
        };
        add(Weight::Warning, format!("Several commands average more than 5 ms, {why}."), "");
    }
    let now = node.latest();
    let lookups = now.hits + now.misses;
    if lookups > 50.0 && now.hits < lookups * 0.5 {
        let text = format!("The hit rate is only {:.0}%.", now.hits / lookups * 100.0);
        add(Weight::Note, text, "For a cache, use longer TTLs or more memory.");
    }
}

fn clients(node: &Node, add: &mut Add<'_>) {
    let (now, limit) = (node.latest().clients, node.info.real("maxclients"));
    if limit > 0.0 && now > limit * 0.9 {
        let text = format!("{now:.0} of {limit:.0} client connections (maxclients) are in use.");
        add(Weight::Warning, text, "Check for connection leaks, or raise maxclients.");
    }
    let unread = |client: &&Fields| client.number("omem");
    if let Some(worst) = node.clients.0.iter().max_by_key(unread).filter(|worst| unread(worst) > 16 << 20) {
        let text = format!(
            "Client {} reads too slowly: its output buffer is {}.",
            worst.text("addr"),
            size(unread(&worst) as f64)
        );
        add(Weight::Warning, text, "client-output-buffer-limit and maxmemory-clients disconnect such clients.");
    }
}

/// Bytes for people.
pub fn size(bytes: f64) -> String {
    let units = ["B", "KB", "MB", "GB", "TB"];
    let step = if bytes >= 1.0 { ((bytes.ln() / 1024_f64.ln()) as usize).min(4) } else { 0 };
    let value = bytes / 1024_f64.powi(step as i32);
    if value < 10.0 && step > 0 { format!("{value:.1} {}", units[step]) } else { format!("{value:.0} {}", units[step]) }
}

/// Microseconds for people.
fn time_text(micros: f64) -> String {
    match micros {
        0.0..1000.0 => format!("{micros:.0} µs"),
        1000.0..1_000_000.0 => format!("{:.1} ms", micros / 1000.0),
        _ => format!("{:.1} s", micros / 1_000_000.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::Reading;
    use client::Address;
    use inspect::facts::Calls;
    use std::collections::BTreeMap;

    fn board(texts: &[&str]) -> Board {
        let mut board = Board::default();
        board.follow(0, &Address::tcp("h", 1));
        for (at, text) in texts.iter().enumerate() {
            let info = Fields::of_lines(&format!("run_id:a\nrole:master\n{text}"));
            let reading = Reading { info, ..Reading::default() };
            board.take(at as u64 * 30_000 + 1, "h:1", Ok(reading));
        }
        board
    }

    fn check(texts: &[&str], expect: &str) {
        let found = findings(&board(texts));
        assert!(found.iter().any(|finding| finding.text.contains(expect)), "{expect}: {found:?}");
    }

    #[test]
    fn what_takes_the_time_is_named() {
        let mut board = board(&[""]);
        let node = board.nodes.get_mut("h:1").unwrap();
        let stats = |calls, micros| BTreeMap::from([("keys".to_owned(), Calls { calls, micros, failed: 0 })]);
        node.take_info(0, Fields::of_lines("run_id:a\nused_cpu_user:0"));
        node.take_info(1000, Fields::of_lines("run_id:a\nused_cpu_user:0.9"));
        node.take_commands(0, stats(1, 1), None);
        node.take_commands(1000, stats(11, 800_001), None);
        let found = findings(&board);
        assert_eq!(found[0].text, "KEYS uses 80% of a CPU: slow calls (80.0 ms on average).");
        board.nodes.get_mut("h:1").unwrap().take_info(2000, Fields::of_lines("run_id:a\nused_cpu_user:1.0"));
        assert!(findings(&board)[0].text.contains("mostly waiting"));
    }

    #[test]
    fn failures_come_first() {
        check(&["rdb_last_bgsave_status:err"], "RDB save failed");
        check(&["maxmemory:100\nused_memory:95\nmaxmemory_policy:noeviction"], "95% of maxmemory; writes are rejected");
        check(&["maxclients:100\nconnected_clients:95"], "95 of 100");
        assert_eq!(
            (size(0.0), size(1536.0), size(20.0 * 1024.0 * 1024.0)),
            ("0 B".into(), "1.5 KB".into(), "20 MB".into())
        );
    }
}
