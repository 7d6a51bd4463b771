//! Active-active replication: `SITE`.

use crate::keyspec::{KeyFlags as K, KeySpec};
use crate::row::arg::{integer, key, string};
use crate::row::{Categories as C, Flags as F, Group, Row};
use crate::traits::Traits;

pub static ROWS: &[Row] = &[
    Row::new("site", Group::Server, "9.1.0", -2)
        .summary("Control active-active replication")
        .complexity("Depends on the subcommand."),
    Row::new("site|beat", Group::Server, "9.1.0", 4)
        .summary("Report to a peer which changes it has received (internal)")
        .complexity("O(N), N = slot ranges.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::STALE, F::NO_MULTI])
        .args(&[string("from"), string("message")]),
    Row::new("site|check", Group::Server, "9.1.0", -2)
        .summary("Compare the keys of this node with those of its peers")
        .complexity("O(N), N = keys and their elements; the comparison runs in the background.")
        .flags(&[F::ADMIN, F::BLOCKING, F::NOSCRIPT, F::NO_MULTI])
        .tips(&["request_policy:all_shards"])
        .args(&[string("peer").optional()]),
    Row::new("site|flush", Group::Server, "9.1.0", 2)
        .summary("Delete the keys of this node at all sites")
        .complexity("O(N), N = keys and their elements.")
        .flags(&[F::WRITE, F::NOSCRIPT, F::NO_MULTI, F::ALL_DBS])
        .categories(&[C::KEYSPACE, C::DANGEROUS])
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"]),
    Row::new("site|hello", Group::Server, "9.1.0", -4)
        .summary("Open a link between two sites (internal)")
        .complexity("O(N), N = slot ranges.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::STALE, F::NO_MULTI])
        .args(&[string("from"), string("to"), integer("protocol").optional(), string("origins").optional()]),
    Row::new("site|help", Group::Server, "9.1.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("site|merge", Group::Server, "9.1.0", -5)
        .summary("Merge another site's changes into a key (internal)")
        .complexity("O(N), N = changed elements.")
        .flags(&[F::WRITE, F::ADMIN, F::NOSCRIPT, F::ASKING])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(2).flags(&[K::RW, K::UPDATE])])
        .args(&[key("key", 0), integer("db"), string("delta").multiple()]),
    Row::new("site|resync", Group::Server, "9.1.0", 3)
        .summary("Exchange all data with a peer")
        .complexity("O(1); the exchange runs in the background.")
        .flags(&[F::ADMIN, F::NOSCRIPT])
        .args(&[string("peer")]),
    Row::new("site|round", Group::Server, "9.1.0", 5)
        .summary("Apply another site's merges and messages as one atomic operation (internal)")
        .complexity("O(N), N = changed elements.")
        .flags(&[F::WRITE, F::ADMIN, F::NOSCRIPT, F::NO_MULTI])
        .traits(Traits::WRAPS_COMMANDS)
        .categories(&[C::KEYSPACE])
        .args(&[integer("sequence"), integer("remaining"), string("part")]),
    Row::new("site|wait", Group::Server, "9.1.0", 3)
        .summary("Wait until all peers have what this node has now, and count those that do")
        .complexity("O(1)")
        .flags(&[F::BLOCKING, F::NOSCRIPT])
        .categories(&[C::CONNECTION])
        .tips(&["request_policy:all_shards", "response_policy:agg_min"])
        .args(&[integer("timeout")]),
];
