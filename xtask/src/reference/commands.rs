//! The command reference.

use std::collections::{BTreeMap, BTreeSet};

use command::Row;

use super::{code_list, header, row, sections};

/// The commands that only Rubellite has, or their containers. Their rows have a version of Valkey, for `COMMAND DOCS`.
const OWN: &[&str] = &[
    "acl|logins",
    "archive",
    "client|durability",
    "cluster|aside",
    "config|check",
    "config|setlocal",
    "config|unshare",
    "durability",
    "site",
    "syncconfig",
];

const INTRODUCTION: &str = "\
# Commands

Every command, grouped as in `COMMAND DOCS`. They behave as in Redis and Valkey, except for the listed
[differences](compatibility.md#commands). *Since* is the Redis or Valkey version that introduced the command, or
\"Rubellite\" for a command that neither has.
A command that is not in the ACL category `fast` is in `slow`. Most commands with subcommands also have `HELP`.
`redis-cli help COMMAND` shows the syntax in a terminal, and the specs in `crates/data/commands/src`
have examples for each data command.

";

pub fn page() -> String {
    let containers: BTreeSet<&str> = command::table::rows().filter_map(Row::parent).collect();
    let mut groups: BTreeMap<&str, BTreeMap<&str, &Row>> = BTreeMap::new();
    for command in command::table::rows() {
        let needs_subcommand = containers.contains(command.fullname) && !command.accepts(1);
        if !needs_subcommand && command.name() != "help" {
            groups.entry(command.group.name()).or_default().insert(command.fullname, command);
        }
    }
    let parts: Vec<_> = groups.into_iter().map(|(group, commands)| (group.to_owned(), table(&commands))).collect();
    INTRODUCTION.to_owned() + &sections(&parts)
}

/// The table of one group, after the ACL categories that all its commands have.
fn table(commands: &BTreeMap<&str, &Row>) -> String {
    let mut common: Vec<&str> = commands.values().take(1).flat_map(|command| categories(command)).collect();
    common.retain(|name| commands.values().all(|command| categories(command).any(|other| other == *name)));
    let mut text = String::new();
    if !common.is_empty() {
        text += &format!("ACL categories of all these commands: {}.\n\n", code_list(common.iter().copied()));
    }
    text += &header(&["Syntax", "Description", "Complexity", "ACL categories", "Since"]);
    text + &commands.values().map(|command| line(command, &common)).collect::<String>()
}

/// The ACL categories of a command, except `slow`, which the introduction explains.
fn categories(command: &Row) -> impl Iterator<Item = &'static str> {
    command.acl().names().filter(|name| *name != "slow")
}

fn line(command: &Row, common: &[&str]) -> String {
    let container = command.parent().map_or_else(String::new, |parent| parent.to_ascii_uppercase() + " ");
    let syntax = format!("`{container}{}`", service::commands::help::grammar(command));
    let mut description = format!("{}.", command.summary);
    if let Some(replacement) = command.replaced_by {
        description += &format!(" Deprecated; use {replacement}.");
    }
    let complexity = command.complexity.unwrap_or_default().replace('*', "\\*");
    let own = categories(command).filter(|name| !common.contains(name)).collect::<Vec<_>>().join(", ");
    let is_own = OWN.contains(&command.parent().unwrap_or(command.fullname)) || OWN.contains(&command.fullname);
    row(&[&syntax, &description, &complexity, &own, if is_own { "Rubellite" } else { command.since }])
}
