//! `CLUSTER`: slots.

use crate::row::arg::{block, integer, oneof, string, word};
use crate::row::{Categories as C, Flags as F, Group, Row};

pub static ROWS: &[Row] = &[
    Row::new("cluster|addslots", Group::Cluster, "3.0.0", -3)
        .summary("Assign unassigned slots to this node")
        .complexity("O(N), N = hash slot arguments.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE])
        .args(&[integer("slot").multiple()]),
    Row::new("cluster|addslotsrange", Group::Cluster, "7.0.0", -4)
        .summary("Assign ranges of unassigned slots to this node")
        .complexity("O(N), N = slots between the start slot and end slot arguments.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE])
        .args(&[block("range", &[integer("start-slot"), integer("end-slot")]).multiple()]),
    Row::new("cluster|aside", Group::Cluster, "9.1.0", -2)
        .summary("List or drop keys kept from slots that were lost without a migration")
        .complexity("O(N), N = keys that are set aside.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE])
        .args(&[oneof("what", &[word("all", "ALL"), integer("slot").multiple()]).token("DROP").optional()])
        .tips(&["nondeterministic_output"]),
    Row::new("cluster|cancelslotmigrations", Group::Cluster, "9.0.0", 2)
        .summary("Cancel atomic slot migrations")
        .complexity("O(N), N = slot migration operations being cancelled.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE, F::ALL_DBS]),
    Row::new("cluster|countkeysinslot", Group::Cluster, "3.0.0", 3)
        .summary("Count the keys in a slot")
        .complexity("O(1)")
        .flags(&[F::STALE])
        .args(&[integer("slot")]),
    Row::new("cluster|delslots", Group::Cluster, "3.0.0", -3)
        .summary("Mark slots as unassigned on this node")
        .complexity("O(N), N = hash slot arguments.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE])
        .args(&[integer("slot").multiple()]),
    Row::new("cluster|delslotsrange", Group::Cluster, "7.0.0", -4)
        .summary("Mark ranges of slots as unassigned on this node")
        .complexity("O(N), N = slots between the start slot and end slot arguments.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE])
        .args(&[block("range", &[integer("start-slot"), integer("end-slot")]).multiple()]),
    Row::new("cluster|flushslot", Group::Cluster, "9.0.0", -3)
        .summary("Delete every key of a slot")
        .complexity("O(N), N = keys in the target slot.")
        .flags(&[F::WRITE, F::NO_ASYNC_LOADING, F::ADMIN, F::ALL_DBS])
        .categories(&[C::KEYSPACE])
        .args(&[integer("slot"), oneof("flush-type", &[word("async", "ASYNC"), word("sync", "SYNC")]).optional()]),
    Row::new("cluster|flushslots", Group::Cluster, "3.0.0", 2)
        .summary("Unassign all of this node's slots")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE]),
    Row::new("cluster|getkeysinslot", Group::Cluster, "3.0.0", 4)
        .summary("List some keys of a slot")
        .complexity("O(N), N = requested keys.")
        .flags(&[F::STALE])
        .args(&[integer("slot"), integer("count")])
        .tips(&["nondeterministic_output"]),
    Row::new("cluster|getslotmigrations", Group::Cluster, "9.0.0", 2)
        .summary("List running and recent atomic slot migrations")
        .complexity("O(N), N = active slot import and export jobs.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE]),
    Row::new("cluster|keyslot", Group::Cluster, "3.0.0", 3)
        .summary("Compute the slot of a key")
        .complexity("O(N), N = bytes in the key.")
        .flags(&[F::STALE])
        .args(&[string("key")]),
    Row::new("cluster|migrateslots", Group::Cluster, "9.0.0", -4)
        .summary("Migrate ranges of slots atomically")
        .complexity("O(N), N = slots between all start slot and end slot arguments.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE, F::ALL_DBS])
        .args(&[block(
            "migration-group",
            &[
                word("slotsrange-token", "SLOTSRANGE"),
                block("range", &[integer("start-slot"), integer("end-slot")]).multiple(),
                word("node-token", "NODE"),
                string("node-id"),
            ],
        )
        .multiple()]),
    Row::new("cluster|setslot", Group::Cluster, "3.0.0", -4)
        .summary("Mark a slot as migrating, importing, stable, or owned by a node")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE, F::MAY_REPLICATE])
        .args(&[
            integer("slot"),
            oneof(
                "subcommand",
                &[
                    string("importing").token("IMPORTING").display("node-id"),
                    string("migrating").token("MIGRATING").display("node-id"),
                    string("node").token("NODE").display("node-id"),
                    word("stable", "STABLE"),
                ],
            ),
            integer("timeout").token("TIMEOUT").optional().since("8.0.0").display("timeout"),
        ])
        .history(&[("8.0.0", "New: `TIMEOUT` option.")]),
    Row::new("cluster|slot-stats", Group::Cluster, "8.0.0", -4)
        .summary("Return usage statistics for this node's slots")
        .complexity("O(N), N = slots asked for; O(N*log(N)) with ORDERBY.")
        .flags(&[F::STALE, F::LOADING])
        .args(&[oneof(
            "filter",
            &[
                block("slotsrange", &[integer("start-slot"), integer("end-slot")]).token("SLOTSRANGE"),
                block(
                    "orderby",
                    &[
                        string("metric"),
                        integer("limit").token("LIMIT").optional(),
                        oneof("order", &[word("asc", "ASC"), word("desc", "DESC")]).optional(),
                    ],
                )
                .token("ORDERBY"),
            ],
        )])
        .tips(&["nondeterministic_output", "request_policy:all_shards"]),
    Row::new("cluster|syncslots", Group::Cluster, "9.0.0", -3)
        .summary("Internal command of atomic slot migration")
        .complexity("Depends on the subcommand.")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::STALE, F::MAY_REPLICATE])
        .syscmd(),
    Row::new("trimslots", Group::Server, "8.4.0", -5)
        .summary("Delete the keys of slots that this node does not serve")
        .complexity("O(N), N = slots in the ranges.")
        .flags(&[F::WRITE])
        .categories(&[C::KEYSPACE, C::DANGEROUS])
        .args(&[block(
            "ranges",
            &[integer("numranges"), block("slots", &[integer("startslot"), integer("endslot")]).multiple()],
        )
        .token("RANGES")]),
];
