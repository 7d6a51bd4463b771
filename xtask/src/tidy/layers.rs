//! Which crate may use which.
//!
//! A crate's layer is its directory under `crates/`. It may use crates of its own layer and of earlier ones; Cargo forbids cycles
//! within a layer. Tests may use any crate.

use super::{Finding, Member};
use crate::manifest::{self, Kind};
use std::path::Path;

/// The directories under `crates/`, in order.
const LAYERS: &[&str] = &["base", "data", "core", "features", "server", "tools", "programs", "testing"];

/// Pairs that the layers allow and the design does not: (crate, crate, reason).
const INDEPENDENT: &[(&str, &str, &str)] = &[
    ("commands", "engine", "a data command never sees a lock"),
    ("replication", "cluster", "`node` connects the two state machines"),
    ("sentinel", "cluster", "a Sentinel monitors no cluster"),
    ("service", "tls", "the simulator runs a server without I/O"),
    ("service", "runtime", "the simulator runs a server without I/O"),
    ("service", "archive-store", "the simulator runs a server without I/O"),
    ("service", "families", "each program installs the families"),
];

pub fn check(root: &Path, members: &[Member], findings: &mut Vec<Finding>) {
    for member in members.iter().filter(|member| member.name != "xtask") {
        let path = member.folder.join("Cargo.toml");
        if rank(member).is_none() {
            findings.push(Finding::new(path, 0, format!("`{}` is not in the directory of a layer", member.name)));
            continue;
        }
        let Ok(dependencies) = manifest::dependencies(&root.join(&path)) else {
            findings.push(Finding::new(path, 0, "cannot be read"));
            continue;
        };
        for dependency in dependencies.iter().filter(|d| d.kind != Kind::Dev) {
            let used = members.iter().find(|other| other.name == dependency.name);
            if let Some(reason) = used.and_then(|used| objection(member, used)) {
                let text = format!("`{}` must not use `{}`: {reason}", member.name, dependency.name);
                findings.push(Finding::new(&path, dependency.line, text));
            }
        }
    }
}

/// Why `user` must not depend on `used`.
fn objection(user: &Member, used: &Member) -> Option<&'static str> {
    if rank(used) > rank(user) {
        return Some("it is in a later layer");
    }
    let pair = [&*user.name, &*used.name];
    INDEPENDENT.iter().find(|(one, other, _)| pair.contains(one) && pair.contains(other)).map(|row| row.2)
}

fn rank(member: &Member) -> Option<usize> {
    LAYERS.iter().position(|layer| member.is_in(layer))
}

/// Whether a crate must work without knowing the families.
pub fn is_core(member: &Member) -> bool {
    member.name == "service" || ["base", "data", "core"].iter().any(|layer| member.is_in(layer))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn a_crate_uses_only_its_own_layer_and_earlier_ones() {
        let members = crate::tidy::members(&crate::root());
        let named = |name| members.iter().find(|member| member.name == name).unwrap();
        let allows = |(user, used)| objection(named(user), named(used)).is_none();
        assert_eq!([("node", "replication"), ("node", "engine"), ("site", "node")].map(allows), [true; 3]);
        let forbidden = [("commands", "session"), ("node", "site"), ("node", "runtime"), ("cluster", "replication")];
        assert_eq!(forbidden.map(allows), [false; 4]);
    }
}
