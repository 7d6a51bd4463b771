//! Keys of any type: expiration.

use crate::keyspec::{KeyFlags as K, KeySpec};
use crate::row::arg::{EXPIRE_CONDITION, integer, key, unix_time};
use crate::row::{Categories as C, Flags as F, Group, Row};

pub static ROWS: &[Row] = &[
    Row::new("expire", Group::Generic, "1.0.0", -3)
        .summary("Set a key's TTL in seconds")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE])])
        .args(&[key("key", 0), integer("seconds"), EXPIRE_CONDITION.since("7.0.0")])
        .history(&[("7.0.0", "New: `NX`, `XX`, `GT` and `LT`.")]),
    Row::new("expireat", Group::Generic, "1.2.0", -3)
        .summary("Set a key's expiration as a Unix time in seconds")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE])])
        .args(&[key("key", 0), unix_time("unix-time-seconds"), EXPIRE_CONDITION.since("7.0.0")])
        .history(&[("7.0.0", "New: `NX`, `XX`, `GT` and `LT`.")]),
    Row::new("expiretime", Group::Generic, "7.0.0", 2)
        .summary("Return a key's expiration as a Unix time in seconds")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0)]),
    Row::new("persist", Group::Generic, "2.2.0", 2)
        .summary("Remove a key's TTL")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE])])
        .args(&[key("key", 0)]),
    Row::new("pexpire", Group::Generic, "2.6.0", -3)
        .summary("Set a key's TTL in milliseconds")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE])])
        .args(&[key("key", 0), integer("milliseconds"), EXPIRE_CONDITION.since("7.0.0")])
        .history(&[("7.0.0", "New: `NX`, `XX`, `GT` and `LT`.")]),
    Row::new("pexpireat", Group::Generic, "2.6.0", -3)
        .summary("Set a key's expiration as a Unix time in milliseconds")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE])])
        .args(&[key("key", 0), unix_time("unix-time-milliseconds"), EXPIRE_CONDITION.since("7.0.0")])
        .history(&[("7.0.0", "New: `NX`, `XX`, `GT` and `LT`.")]),
    Row::new("pexpiretime", Group::Generic, "7.0.0", 2)
        .summary("Return a key's expiration as a Unix time in milliseconds")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0)]),
    Row::new("pttl", Group::Generic, "2.6.0", 2)
        .summary("Return a key's remaining TTL in milliseconds")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0)])
        .tips(&["nondeterministic_output"])
        .history(&[("2.8.0", "New: -2 reply.")]),
    Row::new("ttl", Group::Generic, "1.0.0", 2)
        .summary("Return a key's remaining TTL in seconds")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::KEYSPACE])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0)])
        .tips(&["nondeterministic_output"])
        .history(&[("2.8.0", "New: -2 reply.")]),
];
