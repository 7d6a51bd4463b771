//! Commands that the prompt runs only after a confirmation.

use command::row::Categories;
use command::{Flags, Row};

/// What a command does, to follow its name in a sentence.
const EFFECTS: &[(&[&str], &str)] = &[
    (&["flushall"], "deletes every key in all databases, and can drop the search indexes"),
    (&["flushdb"], "deletes every key in the selected database, and can drop its search indexes"),
    (&["cluster|flushslot"], "deletes every key in the slot"),
    (&["site|flush"], "deletes the keys of this node at every site"),
    (&["del", "unlink", "delex", "delifeq"], "deletes keys"),
    (&["rename"], "overwrites the destination key if it exists"),
    (&["ltrim", "xtrim", "zremrangebylex", "zremrangebyrank", "zremrangebyscore"], "deletes a range of elements"),
    (&["xgroup|destroy", "xgroup|delconsumer"], "discards pending entries"),
    (
        &["ft.drop", "ft.dropindex", "ft._dropifx", "ft._dropindexifx"],
        "deletes an index; FT.DROP and the option DD delete its documents too",
    ),
    (&["migrate"], "moves keys to another server, and with REPLACE overwrites them there"),
    (&["swapdb"], "swaps two databases for all clients"),
    (&["shutdown"], "stops the server; data that are neither saved nor replicated are lost"),
    (&["replicaof", "slaveof", "cluster|replicate"], "changes the replication role; a full sync replaces all data"),
    (
        &["failover", "cluster|failover", "sentinel|failover"],
        "starts a failover; if the replica is promoted without catching up, writes are lost",
    ),
    (&["durability|force"], "makes this server the primary; acknowledged writes that it lacks are lost"),
    (&["cluster|reset"], "makes the node forget its slots and all other nodes, and empties a replica"),
    (&["config|set", "config|setlocal"], "changes the configuration"),
    (&["client|kill"], "disconnects clients"),
    (&["client|pause"], "suspends clients"),
    (&["script|flush"], "empties the script cache"),
    (&["function|flush", "function|delete", "function|restore"], "deletes or replaces function libraries"),
];

/// Administrative or slow commands that destroy nothing.
const HARMLESS: &[&str] = &[
    "acl|dryrun",
    "acl|getuser",
    "acl|list",
    "acl|log",
    "acl|logins",
    "acl|users",
    "bgrewriteaof",
    "bgsave",
    "client|unpause",
    "config|get",
    "durability|status",
    "keys",
    "module|list",
    "sort_ro",
];

/// Why a command that does more than read needs a confirmation, if it does. `row` is `None` for an unknown command, which may be
/// a module's or a renamed `FLUSHALL`.
pub fn effect(row: Option<&Row>) -> Option<&'static str> {
    let Some(row) = row else { return Some("is unknown to the console and may change or delete data") };
    let listed = EFFECTS.iter().find(|(names, _)| names.contains(&row.fullname)).map(|(_, effect)| *effect);
    let is_dangerous = row.has(Flags::ADMIN) || row.acl().contains(Categories::DANGEROUS);
    let needs_care = is_dangerous && !HARMLESS.contains(&row.fullname);
    listed.or(needs_care.then_some("is in the ACL category @dangerous: it can lose data or disrupt clients"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listed_commands_exist() {
        let known: Vec<&str> = command::table::rows().chain(search::FAMILY.rows()).map(|row| row.fullname).collect();
        let listed = EFFECTS.iter().flat_map(|(names, _)| *names).chain(HARMLESS);
        let unknown: Vec<_> = listed.filter(|name| !known.contains(name)).collect();
        assert!(unknown.is_empty(), "{unknown:?}");
    }
}
