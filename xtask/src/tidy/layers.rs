//! Who may use whom.
//!
//! The workspace is a list, and a crate may use only crates above it. That alone keeps cycles out and states most
//! of the edges that matter: `commands` cannot know a client because `session` stands below it, `node` cannot do
//! I/O because `runtime` does. Three machines stand beside each other and must not meet: `service` wires them.
//!
//! Tests may use what they like: their edges are in no program.

use super::{Finding, Member};
use crate::manifest::{self, Kind};
use std::path::Path;

/// From the foundations up to the proof.
const LAYERS: &[(&str, &[&str])] = &[
    ("foundations", &["plaintext", "structures", "statefile", "newtypes", "log-text", "resp", "value", "rdb", "aof"]),
    (
        "data plane",
        &["journal", "keyspace", "archive", "command", "acl", "config", "commands", "lua", "script", "engine"],
    ),
    (
        "control",
        &[
            "pubsub",
            "session",
            "platform",
            "stats",
            "persistence",
            "roster",
            "authority",
            "replication",
            "cluster",
            "sentinel",
            "discovery",
            "crdt",
            "site",
            "cluster-admin",
            "proxy",
            "node",
        ],
    ),
    ("families", FAMILIES),
    (
        "features",
        &["cluster-driver", "archive-driver", "site-driver", "sentinel-driver", "fanout", "search-driver", "service"],
    ),
    ("list of families", &["families"]),
    ("effects", &["tls", "runtime", "archive-store", "client", "arguments"]),
    ("programs", &["cli", "benchmark", "check", "topology", "inspect", "adopt", "console", "rubellite"]),
    ("Kubernetes", &["operator"]),
    ("proof", &["sim", "e2e", "conformance", "hostile"]),
    ("chores", &["xtask"]),
];

/// The crates that each add data types and their commands.
pub const FAMILIES: &[&str] = &["json", "search-index", "search-engine", "search", "sketches", "timeseries"];

/// Edges that the order allows and the design does not.
const STRANGERS: &[&[&str]] = &[
    &["replication", "cluster", "sentinel"],
    &["node", "runtime"],
    &["node", "proxy"],
    &["node", "archive"],
    &["node", "site"],
    &["node", "crdt"],
    &["node", "sentinel"],
];

pub fn check(root: &Path, members: &[Member], findings: &mut Vec<Finding>) {
    for member in members {
        let path = member.folder.join("Cargo.toml");
        let Some(own) = rank(&member.name) else {
            findings.push(Finding::new(path, 0, format!("`{}` has no place in the layers", member.name)));
            continue;
        };
        let Ok(dependencies) = manifest::dependencies(&root.join(&path)) else {
            findings.push(Finding::new(path, 0, "cannot be read"));
            continue;
        };
        for dependency in dependencies.iter().filter(|d| d.kind != Kind::Dev) {
            let Some(other) = rank(&dependency.name) else { continue };
            if other >= own {
                let text = format!("`{}` must not use `{}`, which stands above it", member.name, dependency.name);
                findings.push(Finding::new(&path, dependency.line, text));
            } else if are_strangers(&member.name, &dependency.name) {
                let text = format!("`{}` and `{}` must not know each other", member.name, dependency.name);
                findings.push(Finding::new(&path, dependency.line, text));
            }
        }
    }
}

/// Where a crate of ours stands; `None` for crates of the world.
fn rank(name: &str) -> Option<usize> {
    LAYERS.iter().flat_map(|(_, crates)| crates.iter()).position(|&c| c == name)
}

/// Whether a crate must work without knowing the families.
pub fn is_core(name: &str) -> bool {
    name == "service" || rank(name).is_some_and(|own| Some(own) < rank(FAMILIES[0]))
}

fn are_strangers(one: &str, other: &str) -> bool {
    STRANGERS.iter().any(|group| group.contains(&one) && group.contains(&other))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_edges_that_the_design_defends() {
        assert!(rank("commands") < rank("session"));
        assert!(rank("node") < rank("runtime"));
        assert!(rank("engine") > rank("commands"));
        assert!(are_strangers("sentinel", "replication"));
        assert!(["archive", "site", "sentinel"].iter().all(|feature| are_strangers("node", feature)));
        assert!(!are_strangers("node", "replication"));
        assert_eq!(rank("mio"), None);
    }
}
