//! Replication, persistence and the end: `REPLICAOF`, `PSYNC`, `FAILOVER`, `SAVE`, `SHUTDOWN`.

use crate::row::arg::{block, integer, oneof, string, word};
use crate::row::{Categories as C, Flags as F, Group, Row};
use crate::traits::Traits;

pub static ROWS: &[Row] = &[
    Row::new("bgrewriteaof", Group::Server, "1.0.0", 1)
        .summary("Rewrite the append-only file in the background")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT]),
    Row::new("bgsave", Group::Server, "1.0.0", -1)
        .summary("Write a snapshot in the background")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT])
        .args(&[oneof(
            "operation",
            &[word("schedule", "SCHEDULE").since("3.2.2"), word("cancel", "CANCEL").since("8.1.0")],
        )
        .optional()])
        .history(&[("3.2.2", "New: `SCHEDULE` option."), ("8.1.0", "New: `CANCEL` option.")]),
    Row::new("archive", Group::Server, "9.1.0", -2)
        .summary("Inspect and control continuous backups")
        .complexity("Depends on the subcommand."),
    Row::new("archive|base", Group::Server, "9.1.0", 2)
        .summary("Store a new base snapshot in the archive, and wait for it")
        .complexity("O(N), N = keys. Other clients are served meanwhile.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT, F::NO_MULTI]),
    Row::new("archive|flush", Group::Server, "9.1.0", 2)
        .summary("Wait until the archive can restore every write made so far")
        .complexity("O(N), N = bytes that are not archived yet.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT, F::NO_MULTI]),
    Row::new("archive|help", Group::Server, "9.1.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("archive|status", Group::Server, "9.1.0", 2)
        .summary("Show the state, lag and last error of the archive")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .tips(&["nondeterministic_output"]),
    Row::new("archive|takeover", Group::Server, "9.1.0", 2)
        .summary("Make this primary the archive's writer, and its data the newest backup")
        .complexity("O(N), N = keys, if a new base is needed. Other clients are served meanwhile.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT, F::NO_MULTI]),
    Row::new("durability", Group::Server, "9.1.0", -2)
        .summary("Compare the copies of the data, and inspect and repair their roster")
        .complexity("Depends on the subcommand."),
    Row::new("durability|compare", Group::Server, "9.1.0", -2)
        .summary("Start a comparison of this primary's data with its replicas, and return its ID")
        .complexity("O(1). The data are hashed in the background.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT, F::NO_MULTI])
        .tips(&["nondeterministic_output"])
        .args(&[integer("bucket").optional().multiple()]),
    Row::new("durability|digests", Group::Server, "9.1.0", 2)
        .summary("Show the last comparison's digests: of each bucket, and of each key in the buckets it named")
        .complexity("O(N), N = keys in those buckets, at most 100,000.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .tips(&["nondeterministic_output"]),
    Row::new("durability|force", Group::Server, "9.1.0", -2)
        .summary("Declare this copy complete and make it the primary, which can lose writes")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT, F::STALE, F::NO_MULTI])
        .traits(Traits::NEEDS_OWN_PORT)
        .args(&[word("anyway", "ANYWAY").optional()]),
    Row::new("durability|help", Group::Server, "9.1.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("durability|status", Group::Server, "9.1.0", 2)
        .summary("Show the roster: the in-sync copies and the witnesses")
        .complexity("O(N), N = in-sync copies and witnesses.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .tips(&["nondeterministic_output"]),
    Row::new("durability|witness", Group::Server, "9.1.0", -5)
        .summary("Exchange a message between a Sentinel and this server (internal)")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::NO_MULTI, F::ALLOW_BUSY])
        .traits(Traits::NEEDS_OWN_PORT)
        .args(&[string("name"), integer("sentinels"), string("record"), string("reports").optional()]),
    Row::new("failover", Group::Server, "6.2.0", -1)
        .summary("Fail over to a replica without losing writes")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::STALE])
        .traits(Traits::NEEDS_OWN_PORT)
        .args(&[
            block("target", &[string("host"), integer("port"), word("force", "FORCE").optional()])
                .token("TO")
                .optional(),
            word("abort", "ABORT").optional(),
            integer("milliseconds").token("TIMEOUT").optional(),
        ]),
    Row::new("lastsave", Group::Server, "1.0.0", 1)
        .summary("Return the Unix time of the last successful snapshot")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE, F::FAST])
        .categories(&[C::ADMIN, C::DANGEROUS])
        .tips(&["nondeterministic_output"]),
    Row::new("psync", Group::Server, "2.8.0", -3)
        .summary("Start or resume a replication stream (internal)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NO_MULTI, F::NOSCRIPT])
        .traits(Traits::NEEDS_OWN_PORT)
        .args(&[string("replicationid"), integer("offset")]),
    Row::new("replconf", Group::Server, "3.0.0", -1)
        .summary("Configure a replication link (internal)")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::ALLOW_BUSY])
        .traits(Traits::NEEDS_OWN_PORT)
        .syscmd(),
    Row::new("replicaof", Group::Server, "5.0.0", 3)
        .summary("Make this server a replica of another, or promote it")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT, F::STALE])
        .traits(Traits::NEEDS_OWN_PORT)
        .args(&[oneof(
            "args",
            &[
                block("host-port", &[string("host"), integer("port")]),
                block("no-one", &[word("no", "NO"), word("one", "ONE")]),
            ],
        )]),
    Row::new("role", Group::Server, "2.8.12", 1)
        .summary("Return this server's replication role")
        .complexity("O(1)")
        .flags(&[F::NOSCRIPT, F::LOADING, F::STALE, F::FAST, F::SENTINEL])
        .categories(&[C::ADMIN, C::DANGEROUS]),
    Row::new("save", Group::Server, "1.0.0", 1)
        .summary("Write a snapshot and reply when it is complete")
        .complexity("O(N), N = keys in all databases.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT, F::NO_MULTI]),
    Row::new("shutdown", Group::Server, "1.0.0", -1)
        .summary("Stop the server, saving first when so configured")
        .complexity("O(N) when it saves, N = keys of all databases, else O(1).")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::NO_MULTI, F::SENTINEL, F::ALLOW_BUSY])
        .traits(Traits::NEEDS_OWN_PORT)
        .args(&[oneof(
            "abort-selector",
            &[
                block(
                    "save-selector-block",
                    &[
                        oneof("save-selector", &[word("nosave", "NOSAVE"), word("save", "SAVE")]).optional(),
                        word("now", "NOW").optional().since("7.0.0"),
                        word("force", "FORCE").optional().since("7.0.0"),
                        word("safe", "SAFE").optional().since("9.0.0"),
                        word("failover", "FAILOVER").optional().since("9.0.0"),
                        word("restart", "RESTART").optional(),
                    ],
                ),
                word("abort", "ABORT").since("7.0.0"),
            ],
        )
        .optional()])
        .history(&[
            ("7.0.0", "New: `NOW`, `FORCE` and `ABORT` modifiers."),
            ("9.0.0", "New: `SAFE` and `FAILOVER` modifiers."),
        ]),
    Row::new("slaveof", Group::Server, "1.0.0", 3)
        .summary("Make this server a replica of another (legacy name)")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT, F::STALE])
        .traits(Traits::NEEDS_OWN_PORT)
        .args(&[oneof(
            "args",
            &[
                block("host-port", &[string("host"), integer("port")]),
                block("no-one", &[word("no", "NO"), word("one", "ONE")]),
            ],
        )])
        .deprecated("5.0.0", "`REPLICAOF`"),
    Row::new("sync", Group::Server, "1.0.0", 1)
        .summary("Begin a replication stream the old way")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NO_MULTI, F::NOSCRIPT])
        .traits(Traits::NEEDS_OWN_PORT),
];
