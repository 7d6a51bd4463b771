//! `ACL` and its subcommands.

use crate::row::arg::{integer, oneof, string, word};
use crate::row::{Flags as F, Group, Row};

pub static ROWS: &[Row] = &[
    Row::new("acl", Group::Server, "6.0.0", -2)
        .summary("Manage ACL users and permissions")
        .complexity("Depends on the subcommand.")
        .flags(&[F::SENTINEL]),
    Row::new("acl|cat", Group::Server, "6.0.0", -2)
        .summary("List ACL categories, or the commands in one")
        .complexity("O(1), as categories and commands are fixed.")
        .flags(&[F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[string("category").optional()]),
    Row::new("acl|delrole", Group::Server, "9.2.0", -3)
        .summary("Delete roles that no user holds")
        .complexity("O(N), N = configured users, for each role.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[string("rolename").multiple()])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"]),
    Row::new("acl|deluser", Group::Server, "6.0.0", -3)
        .summary("Delete users and close their connections")
        .complexity("O(1) for a user of usual size.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[string("username").multiple()])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"]),
    Row::new("acl|digest", Group::Server, "9.2.0", 2)
        .summary("Return a fingerprint of all users and roles")
        .complexity("O(N), N = configured users and roles.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL]),
    Row::new("acl|dryrun", Group::Server, "7.0.0", -4)
        .summary("Check whether a user could run a command")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[string("username"), string("command"), string("arg").optional().multiple()]),
    Row::new("acl|genpass", Group::Server, "6.0.0", -2)
        .summary("Generate a random password")
        .complexity("O(1)")
        .flags(&[F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[integer("bits").optional()]),
    Row::new("acl|getrole", Group::Server, "9.2.0", 3)
        .summary("Describe a role, and list the users that hold it")
        .complexity("O(N), N = configured users.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[string("rolename")]),
    Row::new("acl|getuser", Group::Server, "6.0.0", 3)
        .summary("Describe a user")
        .complexity("O(N), N = password, command and pattern rules that the user has.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[string("username")])
        .history(&[
            ("6.2.0", "New: Pub/Sub channel patterns."),
            ("7.0.0", "Shows selectors; key and channel patterns are shown as rules."),
            ("9.1.0", "New: database permission rules."),
            ("9.2.0", "Shows roles."),
        ]),
    Row::new("acl|help", Group::Server, "6.0.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE, F::SENTINEL]),
    Row::new("acl|list", Group::Server, "6.0.0", 2)
        .summary("Show all roles and users as lines of an ACL file")
        .complexity("O(N), N = configured users.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL]),
    Row::new("acl|load", Group::Server, "6.0.0", -2)
        .summary("Reload the ACL file")
        .complexity("O(N), N = configured users.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[word("local", "LOCAL").optional()]),
    Row::new("acl|log", Group::Server, "6.0.0", -2)
        .summary("Show recent ACL denials and failed logins")
        .complexity("O(N), N = entries shown.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[oneof("operation", &[integer("count"), word("reset", "RESET")]).optional()])
        .history(&[("7.2.0", "New: entry ID, timestamp created, and timestamp last updated.")]),
    Row::new("acl|logins", Group::Server, "9.1.0", -2)
        .summary("List the logins that this server uses at others")
        .complexity("O(N), N = monitored primaries.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[word("secrets", "SECRETS").optional()]),
    Row::new("acl|roles", Group::Server, "9.2.0", 2)
        .summary("List role names")
        .complexity("O(N), N = configured roles.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL]),
    Row::new("acl|save", Group::Server, "6.0.0", 2)
        .summary("Write the ACL file")
        .complexity("O(N), N = configured users.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"]),
    Row::new("acl|setrole", Group::Server, "9.2.0", -3)
        .summary("Create a role or change its ACL rules")
        .complexity("O(N+M), N = rules provided, M = configured users.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[string("rolename"), string("rule").optional().multiple()])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"]),
    Row::new("acl|setuser", Group::Server, "6.0.0", -3)
        .summary("Create a user or change its ACL rules")
        .complexity("O(N), N = rules provided.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL])
        .args(&[string("username"), string("rule").optional().multiple()])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .history(&[
            ("6.2.0", "New: Pub/Sub channel patterns."),
            ("7.0.0", "New: selectors and key based permissions."),
            ("9.1.0", "New: database permission rules."),
            ("9.2.0", "New: `role=` and `resetroles` rules."),
        ]),
    Row::new("acl|users", Group::Server, "6.0.0", 2)
        .summary("List user names")
        .complexity("O(N), N = configured users.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL]),
    Row::new("acl|whoami", Group::Server, "6.0.0", 2)
        .summary("Return this connection's user name")
        .complexity("O(1)")
        .flags(&[F::NOSCRIPT, F::LOADING, F::STALE, F::SENTINEL]),
];
