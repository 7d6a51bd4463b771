//! Which rooms of `node` may use which.
//!
//! A crate cannot look up, because Cargo forbids circles; the modules of one crate could. `node` is the largest of them, so
//! its top modules have an order, too: a room uses its own floor and those below it. What a lower one needs of a higher one
//! it is given as a value (`node::run::call::Commands` when a server is put together) or as a trait.

use super::{Finding, Member};

/// From the ground up. Rooms of one floor know each other.
const FLOORS: &[&[&str]] = &[
    // What may forbid a command.
    &["control"],
    // One server: its state, and what works on it.
    &[
        "server",
        "busy",
        "frozen",
        "maxmemory",
        "missed_expiry",
        "users",
        "expiry",
        "functions",
        "cluster_bus",
        "shutdown",
        "watchdog",
        "worker",
        "persistence",
        "run",
        "clients",
        "replication",
        "cluster",
        "migrate",
        "life",
        "sentinel",
    ],
    // What it tells of itself.
    &["info"],
    // What it is told.
    &["commands"],
    // What makes it run.
    &["drive"],
    // What stands for a machine in tests.
    &["testing"],
];

pub fn check(members: &[Member], findings: &mut Vec<Finding>) {
    for member in members.iter().filter(|member| member.name == "node") {
        for source in &member.sources {
            let Ok(path) = source.path.strip_prefix(member.folder.join("src")) else { continue };
            let room = path.iter().next().map(|name| name.to_string_lossy().trim_end_matches(".rs").to_owned());
            let Some(room) = room.filter(|room| room != "lib") else { continue };
            let Some(own) = floor(&room) else {
                findings.push(Finding::new(
                    &source.path,
                    0,
                    format!("`{room}` has no place among the rooms of `node`"),
                ));
                continue;
            };
            for (line, path) in source.paths() {
                let other = path.strip_prefix("crate::").and_then(|path| path.split("::").next());
                if let Some(other) = other.filter(|other| floor(other) > Some(own)) {
                    let text = format!("`{room}` must not use `{other}`, which stands above it");
                    findings.push(Finding::new(&source.path, line, text));
                }
            }
        }
    }
}

fn floor(room: &str) -> Option<usize> {
    FLOORS.iter().position(|rooms| rooms.contains(&room))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_looks_up() {
        assert!(floor("control") < floor("server") && floor("run") < floor("commands"));
        assert_eq!(floor("run"), floor("clients"));
        assert_eq!(floor("nowhere"), None);
    }
}
