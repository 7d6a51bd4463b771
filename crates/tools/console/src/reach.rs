//! Which servers a destructive command can affect, for its confirmation.
//!
//! The result is an upper bound. A command counts as local only if it is a core command without keys, sent to a server that
//! has been polled and is no proxy. Modules and families coordinate between shards, so their commands count as cluster-wide.

use cluster_admin::Slot;
use command::{Flags, Group, Row};
use inspect::text::several;

use crate::board::Board;
use crate::node::{Node, Role};

/// The only database that a command affects.
#[derive(Clone, Copy)]
pub struct Database {
    pub number: i64,
    pub keys: i64,
}

/// The sentences of a confirmation for a command with these keys, which is sent to `place`. `row` is `None` for an unknown command.
pub fn describe(
    board: &Board,
    place: &str,
    row: Option<&Row>,
    keys: &[&[u8]],
    database: Option<Database>,
) -> Vec<String> {
    let Some(node) = board.nodes.get(place).filter(|node| node.role != Role::Unknown) else {
        return vec![format!("{place} has not answered yet, so the command may affect the whole deployment.")];
    };
    if node.role == Role::Sentinel {
        return vec!["The command can affect the servers that this Sentinel monitors.".to_owned()];
    }
    let writes = row.is_none_or(|row| row.has(Flags::WRITE) || row.has(Flags::MAY_REPLICATE));
    let is_local = row.is_some_and(|row| match row.group {
        Group::Family(_) => false,
        Group::Cluster => writes,
        _ => true,
    });
    let (is_proxy, is_cluster) = (node.role == Role::Proxy, node.server.info.is_cluster());
    let mut lines = vec![if !keys.is_empty() {
        let owners = keys.iter().filter_map(|key| board.slots.owner(Slot::of(key)));
        let owners = Vec::from_iter(owners.collect::<std::collections::BTreeSet<_>>());
        let owners = if owners.is_empty() { String::new() } else { format!(", on {}", owners.join(", ")) };
        format!("The command names {}{owners}.", several(keys.len() as i64, "key"))
    } else if is_proxy {
        format!("Through the proxy, the command can affect every server behind it{}.", totals(board, database))
    } else if is_cluster && !is_local {
        format!("The command can affect every shard of the cluster{}.", totals(board, database))
    } else {
        let others = if is_cluster { "It is not sent to the other shards. " } else { "" };
        format!("{others}This {} has {}.", node.role.name(), count(node.server.info.keys(), database))
    }];
    let is_replica = |other: &Node| matches!(&other.role, Role::Replica(_));
    if row.is_some_and(|row| {
        matches!(
            row.fullname,
            "acl|setuser" | "acl|deluser" | "acl|setrole" | "acl|delrole" | "acl|load" | "config|set"
        )
    }) {
        let is_alone = is_proxy || board.nodes.len() == 1;
        lines.extend((!is_alone).then(|| match node.server.shares_config() {
            true => "Users and shared settings change on every server of the deployment.".to_owned(),
            false => "Users and settings change on this server only, and do not reach its replicas.".to_owned(),
        }));
    } else if (writes || row.is_some_and(|row| row.has(Flags::ADMIN))) && board.nodes.values().any(is_replica) {
        lines.push("Changes to the data reach the replicas too.".to_owned());
    }
    if writes && board.nodes.values().any(|node| node.server.info.get("site_name").is_some()) {
        lines.push("Changes are replicated to all active-active sites, which may have more keys.".to_owned());
    }
    lines
}

/// The number of primaries and keys, unless a part of the deployment is unknown.
fn totals(board: &Board, database: Option<Database>) -> String {
    let primaries: Vec<&Node> = board.nodes.values().filter(|node| node.is_primary()).collect();
    let is_hidden = |node: &Node| !node.is_up() || node.server.info.is_cluster() && node.server.myself().is_none();
    if primaries.is_empty() || board.is_partial || board.nodes.values().any(is_hidden) {
        return ", including servers whose keys the console cannot count".to_owned();
    }
    let keys = primaries.iter().fold(0, |sum: u64, node| sum.saturating_add(node.server.info.keys()));
    let noun = if primaries.len() == 1 { "primary" } else { "primaries" };
    format!(": {} {noun} with {}", primaries.len(), count(keys, database))
}

fn count(in_all_databases: u64, database: Option<Database>) -> String {
    match database {
        Some(Database { number, keys }) => format!("{} in database {number}", several(keys, "key")),
        None => several(in_all_databases as i64, "key"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::tests::reading;

    fn check(servers: &[&str], command: &str, expect: &str) {
        let mut board = Board::default();
        (1..).zip(servers).for_each(|(port, info)| drop(board.add(0, reading(port, info))));
        let row = command::table::rows().chain(search::FAMILY.rows()).find(|row| row.fullname == command);
        let text = describe(&board, "h:1", row, &[], None).join(" ");
        assert!(text.contains(expect), "{command}: {text}");
    }

    #[test]
    fn sites_replicas_and_unknown_servers_are_not_left_out() {
        check(&["role:master site_name:eu db0:keys=2"], "flushdb", "has 2 keys. Changes are replicated to all active");
        check(&["role:master", "role:slave master_host:h master_port:1"], "flushall", "the replicas too");
        check(
            &["role:master cluster_enabled:1"],
            "ft.dropindex",
            "every shard of the cluster, including servers whose",
        );
        let replica = "role:slave master_host:h master_port:1";
        check(&["role:master", replica], "acl|setuser", "on this server only");
        check(&["role:master shared_config_version:1", replica], "acl|setuser", "on every server");
        check(&[""], "flushall", "the whole deployment");
    }
}
