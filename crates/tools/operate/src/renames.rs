//! Commands that an old server has renamed or disabled.
//!
//! The new names are only in its configuration files. The server itself shows which commands have lost their names, so one that was
//! renamed on the command line, or in a file that cannot be read, is noticed.

use std::collections::BTreeSet;

use command::registry::{Mode, Registry};
use inspect::compare::Difference;
use inspect::renames::Hidden;
use inspect::text::shown_bytes;

use crate::config_file::{ConfigFile, quoted};
use crate::error::Result;
use crate::finding::Finding;
use crate::link::Link;

/// Commands that `adopt` and the replication link send by their original names.
const NEEDED: [&str; 8] = ["replicaof", "psync", "replconf", "scan", "type", "config", "client", "info"];

/// Those of these commands that a server does not know by that name. None if it refuses COMMAND INFO.
pub fn missing(link: &mut Link, names: &[&str]) -> Result<Vec<String>> {
    let reply = link.try_ask(&[&["COMMAND", "INFO"], names].concat())?;
    let answers = names.iter().zip(reply.as_array().unwrap_or_default());
    Ok(answers.filter(|(_, info)| info.as_array().is_none()).map(|(name, _)| (*name).to_owned()).collect())
}

/// The commands that have their own name on only one of two servers. Only a restart can change that.
pub fn renamed_differently(found: &[Difference]) -> Vec<String> {
    let registry = Registry::new(Mode::Server);
    let name = |difference: &Difference| match difference {
        Difference::Command { name, .. } => registry.command(name.as_bytes()).map(|_| name.to_uppercase()),
        _ => None,
    };
    found.iter().filter_map(name).collect()
}

/// The `rename-command` lines for Rubellite, and what the user must know about them.
pub fn translate(file: &ConfigFile, hidden: Option<&Hidden>) -> (String, Vec<Finding>) {
    let mut renames: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
    for words in file.arguments("rename-command") {
        if let [from, to] = words {
            renames.push((from.clone(), to.clone()));
        }
    }
    let written: BTreeSet<String> = renames.iter().map(|(from, _)| shown_bytes(from).to_lowercase()).collect();
    let mut findings = Vec::new();
    match hidden {
        Some(hidden) => {
            renames.extend(hidden.disabled.difference(&written).map(|name| (name.clone().into_bytes(), Vec::new())));
            findings.extend(hidden.renamed.difference(&written).map(|name| {
                Finding::blocker(
                    format!("{} is renamed, but not in a configuration file that can be read here", name.to_uppercase()),
                    "its new name cannot be carried over, so Rubellite would offer it under the original name",
                    "put the rename-command line in the server's configuration file, and run adopt as a user who can read that",
                )
            }));
        }
        None => findings.push(Finding::warning(
            "the server refuses COMMAND or ACL CAT",
            "only rename-command lines in its configuration files are carried over, not those on its command line",
            "",
        )),
    }
    let (mut registry, mut text, mut carried) = (Registry::new(Mode::Server), String::new(), Vec::new());
    // A command that Rubellite does not have needs no line, and would keep it from starting.
    for (from, to) in renames.iter().filter(|(from, to)| registry.rename(from, to).is_ok()) {
        text.push_str(&format!("rename-command {} {}\n", quoted(from), quoted(to)));
        carried.push(shown_bytes(from).to_uppercase());
    }
    findings.extend(NEEDED.iter().filter(|name| registry.command(name.as_bytes()).is_none()).map(|name| {
        Finding::blocker(
            format!("{} is renamed or disabled", name.to_uppercase()),
            "adopt needs this command to copy the data and to switch over",
            "restart the server without that rename-command line, or migrate by hand: docs/guide/moving.md",
        )
    }));
    if !carried.is_empty() {
        findings.push(Finding::ok(format!("renamed or disabled commands are carried over: {}", carried.join(", "))));
    }
    (text, findings)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config_file::split;
    use crate::finding::blocking;

    #[test]
    fn a_command_is_carried_over_or_blocks() {
        let file = |text: &str| ConfigFile { lines: split(text.as_bytes()), ..ConfigFile::default() };
        let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let hidden = Hidden { renamed: names(&["keys"]), disabled: names(&["flushall", "not-in-rubellite"]) };
        let (text, findings) = translate(&file("rename-command KEYS listall"), Some(&hidden));
        assert_eq!(
            (text.as_str(), blocking(&findings)),
            ("rename-command KEYS listall\nrename-command flushall \"\"\n", 0)
        );
        assert_eq!(blocking(&translate(&file(""), Some(&hidden)).1), 1, "the new name of KEYS is unknown");
        assert_eq!(blocking(&translate(&file("rename-command REPLICAOF \"\""), None).1), 1);
    }
}
