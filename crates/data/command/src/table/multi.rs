//! Transactions.

use crate::keyspec::{KeyFlags as K, KeyRule, KeySpec};
use crate::row::arg::{block, key, oneof, string};
use crate::row::{Categories as C, Flags as F, Group, Row};
use crate::traits::Traits;

pub static ROWS: &[Row] = &[
    Row::new("discard", Group::Transactions, "2.0.0", 1)
        .summary("Discard a transaction")
        .complexity("O(N), N = queued commands.")
        .flags(&[F::NOSCRIPT, F::LOADING, F::STALE, F::FAST, F::ALLOW_BUSY])
        .categories(&[C::TRANSACTION]),
    Row::new("exec", Group::Transactions, "1.2.0", -1)
        .summary("Run a transaction, if all conditions hold")
        .complexity("O(N), N = conditions, plus the queued commands.")
        .flags(&[F::NOSCRIPT, F::LOADING, F::STALE, F::SKIP_COMMANDLOG, F::NO_MANDATORY_KEYS])
        .traits(Traits::RUNS_QUEUE)
        .categories(&[C::TRANSACTION])
        .keys(&[KeySpec::unknown().flags(&[K::RO, K::ACCESS]).notes("Each condition names one key.")])
        .key_rule(KeyRule::Exec)
        .args(&[oneof(
            "condition",
            &[
                block("ifeq", &[key("key", 0), string("value")]).token("IFEQ"),
                block("ifne", &[key("key", 0), string("value")]).token("IFNE"),
                key("nonexisting-key", 0).token("NX"),
                key("existing-key", 0).token("XX"),
            ],
        )
        .optional()
        .multiple()
        .since("9.2.0")])
        .history(&[("9.2.0", "New: `IFEQ`, `IFNE`, `NX` and `XX` conditions.")]),
    Row::new("multi", Group::Transactions, "1.2.0", 1)
        .summary("Begin a transaction")
        .complexity("O(1)")
        .flags(&[F::NOSCRIPT, F::LOADING, F::STALE, F::FAST, F::NO_MULTI, F::ALLOW_BUSY])
        .categories(&[C::TRANSACTION]),
    Row::new("unwatch", Group::Transactions, "2.2.0", 1)
        .summary("Forget all watched keys")
        .complexity("O(1)")
        .flags(&[F::NOSCRIPT, F::LOADING, F::STALE, F::FAST, F::ALLOW_BUSY])
        .categories(&[C::TRANSACTION]),
    Row::new("watch", Group::Transactions, "2.2.0", -2)
        .summary("Watch keys: abort the next transaction if one of them changes")
        .complexity("O(N), N = keys given.")
        .flags(&[F::NOSCRIPT, F::LOADING, F::STALE, F::FAST, F::NO_MULTI, F::ALLOW_BUSY])
        .categories(&[C::TRANSACTION])
        .keys(&[KeySpec::at(1).range(-1, 1, 0).flags(&[K::RO])])
        .args(&[key("key", 0).multiple()]),
];
