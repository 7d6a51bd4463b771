//! The control commands: those that see a client, the configuration or the server. One file per container or subject.
//!
//! A control handler answers into its client's output, or gives an error; what it wants propagated it logs with
//! [`Executor::log`](node::run::Executor::log). Its class says what it locks.

use std::sync::LazyLock;

use ::command::binding::Class;
use node::handlers::{Commands, ControlId};

use crate::features::{find_data, is_valid_record};

pub use node::run::call::{Call, ControlBinding, ControlTable, Done, cursor, free, global, keys, slot};

pub mod acl;
mod archive;
pub mod client;
pub mod cluster;
pub mod command;
pub mod commandlog;
mod compare;
pub mod config;
pub mod connection;
pub mod debug;
mod durability;
pub mod help;
pub mod himport;
pub mod hotkeys;
mod latency;
mod member_login;
pub mod memory;
pub mod migrate;
mod module;
pub mod monitor;
pub mod multi;
pub mod persistence;
pub mod pubsub;
pub mod replication;
pub mod scripting;
pub mod sentinel;
pub mod server;
mod site;
mod wait;

/// All control commands.
pub const TABLE: &[&[ControlBinding]] = &[
    acl::TABLE,
    archive::TABLE,
    client::TABLE,
    cluster::TABLE,
    command::TABLE,
    commandlog::TABLE,
    compare::TABLE,
    config::TABLE,
    connection::TABLE,
    debug::TABLE,
    durability::TABLE,
    himport::TABLE,
    hotkeys::TABLE,
    scripting::eval::TABLE,
    scripting::function::TABLE,
    latency::TABLE,
    memory::TABLE,
    migrate::TABLE,
    module::TABLE,
    monitor::TABLE,
    multi::TABLE,
    persistence::TABLE,
    pubsub::TABLE,
    replication::TABLE,
    wait::TABLE,
    scripting::script::TABLE,
    sentinel::TABLE,
    server::TABLE,
    site::TABLE,
];

/// All of them, for who puts a server together.
pub const ALL: Commands = Commands { find, find_data, is_valid_record, is_harmless: debug::is_harmless };

/// All of them by name, for an executor.
pub fn table() -> ControlTable {
    static BY_NAME: LazyLock<Vec<ControlBinding>> = LazyLock::new(|| {
        let mut all = TABLE.concat();
        // The rows of these belong to families.
        all.extend(search_driver::commands::TABLE.iter().copied().chain(cluster_driver::fanout::commands::table()));
        all.sort_by_key(|binding| binding.name);
        all
    });
    &BY_NAME
}

/// A command's position in [`table`] and what it locks, by its full name.
pub fn find(name: &str) -> Option<(ControlId, Class)> {
    let at = table().binary_search_by_key(&name, |binding| binding.name).ok()?;
    Some((ControlId(at), table()[at].class))
}

#[cfg(test)]
mod tests {
    /// Releases of Redis in which commands came.
    const RELEASES: [&str; 9] = ["7.2", "7.4", "8.0", "8.2", "8.4", "8.6", "8.8", "8.10", "8.12"];

    #[test]
    fn the_version_is_the_last_of_which_no_command_is_missing() {
        let page = include_str!("../../../../../docs/reference/compatibility.md");
        let table = page.split("<!-- commands of Redis 8 -->").nth(1).expect("the list's marks");
        let missing = table.lines().filter(|line| line.contains("| not supported")).filter_map(|line| {
            let mut cells = line.split('|').map(str::trim).skip(1);
            // An option of a command that is here is not a command.
            let is_command = cells.next().is_some_and(|names| !names.contains('…'));
            cells.next().filter(|_| is_command).and_then(|since| RELEASES.iter().position(|release| *release == since))
        });
        let first = missing.min().expect("something is left out");
        assert_eq!(platform::product::COMPATIBLE_VERSION, format!("{}.0", RELEASES[first - 1]));
    }
}
