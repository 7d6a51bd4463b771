//! Trends: what only a series of measurements shows, such as a command that takes most of a CPU.
//!
//! A problem that one inspection can find belongs in the checks of `rubellite doctor`, so that all tools report it.

use crate::board::Board;
use crate::finding::{Finding, size};
use crate::growth;
use crate::node::{Node, Role};
use crate::timeline::Weight;

/// All trends, the worst first.
pub fn findings(board: &Board) -> Vec<Finding> {
    let mut found = Vec::new();
    for node in board.nodes.values().filter(|node| node.is_up() && !matches!(node.role, Role::Sentinel | Role::Proxy)) {
        let mut add = |weight, text: String, help: &str| {
            push(&mut found, Finding { weight, places: vec![node.place.clone()], text, help: help.to_owned() });
        };
        memory(node, &mut add);
        time(node, &mut add);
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

fn memory(node: &Node, add: &mut Add<'_>) {
    let (now, limit) = (node.latest(), node.server.info.real("maxmemory"));
    let policy = node.server.info.text("maxmemory_policy");
    if now.evicted > 0.0 {
        let text =
            format!("maxmemory ({}) is reached: evicting {:.0} keys per second ({policy}).", size(limit), now.evicted);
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
        let info = &node.server.info;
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
    use crate::board::tests::reading;

    fn board(texts: &[&str]) -> Board {
        let mut board = Board::default();
        for (at, text) in texts.iter().enumerate() {
            board.add(at as u64 * 30_000 + 1, reading(1, &format!("run_id:a role:master {text}")));
        }
        board
    }

    fn check(texts: &[&str], expect: &str) {
        let found = findings(&board(texts));
        assert!(found.iter().any(|finding| finding.text.contains(expect)), "{expect}: {found:?}");
    }

    #[test]
    fn what_takes_the_time_is_named() {
        let mut board = Board::default();
        board.add(0, reading(1, "run_id:a role:master used_cpu_user:0 cmdstat_keys:calls=1,usec=1"));
        board.add(1000, reading(1, "run_id:a role:master used_cpu_user:0.9 cmdstat_keys:calls=11,usec=800001"));
        let found = findings(&board);
        assert_eq!(found[0].text, "KEYS uses 80% of a CPU: slow calls (80.0 ms on average).");
        board.take(2000, reading(1, "run_id:a role:master used_cpu_user:1.0"), false);
        assert!(findings(&board)[0].text.contains("mostly waiting"));
    }

    #[test]
    fn eviction_is_reported_with_its_rate() {
        check(&["evicted_keys:0", "evicted_keys:300"], "evicting 10 keys per second");
    }
}
