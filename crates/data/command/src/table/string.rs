//! Strings.

use crate::keyspec::{KeyFlags as K, KeyRule, KeySpec};
use crate::row::arg::{
    EXPIRATION_OR_KEEPTTL, EXPIRATION_OR_PERSIST, block, double, integer, key, oneof, string, unix_time, word,
};
use crate::row::{Categories as C, Flags as F, Group, Row};
use crate::traits::Traits;

pub static ROWS: &[Row] = &[
    Row::new("append", Group::String, "2.0.0", 3)
        .summary("Append to a string, creating the key if needed")
        .complexity("O(1) amortized, as spare room doubles with each growth.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::INSERT])])
        .args(&[key("key", 0), string("value")]),
    Row::new("decr", Group::String, "1.0.0", 2)
        .summary("Decrement an integer by one")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE])])
        .args(&[key("key", 0)]),
    Row::new("decrby", Group::String, "1.0.0", 3)
        .summary("Decrement an integer by a given amount")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE])])
        .args(&[key("key", 0), integer("decrement")]),
    Row::new("delex", Group::String, "8.4.0", -2)
        .summary("Delete a key, optionally only if its value or digest matches")
        .complexity("O(1), and O(N) to digest a string of N bytes.")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1)
            .flags(&[K::RW, K::DELETE, K::VARIABLE_FLAGS])
            .notes("Without a condition the value is not read, hence RM")])
        .key_rule(KeyRule::Delex)
        .args(&[
            key("key", 0),
            oneof(
                "condition",
                &[
                    string("ifeq-value").token("IFEQ"),
                    string("ifne-value").token("IFNE"),
                    string("ifdeq-digest").token("IFDEQ"),
                    string("ifdne-digest").token("IFDNE"),
                ],
            )
            .optional(),
        ]),
    Row::new("delifeq", Group::String, "9.0.0", 3)
        .summary("Delete a key if it holds a given string")
        .complexity("O(1)")
        .flags(&[F::FAST, F::WRITE])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RM, K::DELETE])])
        .args(&[key("key", 0), string("value")]),
    Row::new("digest", Group::String, "8.4.0", 2)
        .summary("Return the XXH3 hash of a string")
        .complexity("O(N), N = length of the string.")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0)]),
    Row::new("get", Group::String, "1.0.0", 2)
        .summary("Read a string")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0)]),
    Row::new("getdel", Group::String, "6.2.0", 2)
        .summary("Read a string and delete its key")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::DELETE])])
        .args(&[key("key", 0)]),
    Row::new("getex", Group::String, "6.2.0", -2)
        .summary("Read a string and change its expiration")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1)
            .flags(&[K::RW, K::ACCESS, K::UPDATE])
            .notes("Changes the expiration, hence RW and UPDATE")])
        .args(&[key("key", 0), EXPIRATION_OR_PERSIST]),
    Row::new("getrange", Group::String, "2.4.0", 4)
        .summary("Read a part of a string")
        .complexity("O(N), N = length of the part returned.")
        .flags(&[F::READONLY])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0), integer("start"), integer("end")]),
    Row::new("getset", Group::String, "1.0.0", 3)
        .summary("Set a string and return its previous value")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE])])
        .traits(Traits::DISCARDS)
        .args(&[key("key", 0), string("value")]),
    Row::new("incr", Group::String, "1.0.0", 2)
        .summary("Increment an integer by one")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE])])
        .args(&[key("key", 0)]),
    Row::new("incrby", Group::String, "1.0.0", 3)
        .summary("Increment an integer by a given amount")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE])])
        .args(&[key("key", 0), integer("increment")]),
    Row::new("incrbyfloat", Group::String, "2.6.0", 3)
        .summary("Increment a floating point number")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE])])
        .args(&[key("key", 0), double("increment")]),
    Row::new("increx", Group::String, "8.8.0", -2)
        .summary("Increment a number within bounds and set its expiration")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE])])
        .traits(Traits::DISCARDS)
        .args(&[
            key("key", 0),
            oneof("condition", &[word("nx", "NX"), word("xx", "XX")]).optional().since("9.2.0"),
            oneof("increment", &[double("float").token("BYFLOAT"), integer("integer").token("BYINT")]).optional(),
            word("saturate", "SATURATE").optional().summary("Stop at the bound instead of leaving the value alone."),
            string("lowerbound").token("LBOUND").optional().summary("A number of the increment's kind."),
            string("upperbound").token("UBOUND").optional().summary("A number of the increment's kind."),
            EXPIRATION_OR_PERSIST,
            word("enx", "ENX").optional().summary("Leave an expiration that is there alone."),
        ]),
    Row::new("lcs", Group::String, "7.0.0", -3)
        .summary("Find the longest common subsequence of two strings")
        .complexity("O(N*M), N and M = lengths of the strings.")
        .flags(&[F::READONLY])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).range(1, 1, 0).flags(&[K::RO, K::ACCESS])])
        .args(&[
            key("key1", 0),
            key("key2", 0),
            word("len", "LEN").optional(),
            word("idx", "IDX").optional(),
            integer("min-match-len").token("MINMATCHLEN").optional(),
            word("withmatchlen", "WITHMATCHLEN").optional(),
        ]),
    Row::new("mget", Group::String, "1.0.0", -2)
        .summary("Read several strings")
        .complexity("O(N), N = keys to retrieve.")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).range(-1, 1, 0).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0).multiple()])
        .tips(&["request_policy:multi_shard"]),
    Row::new("mset", Group::String, "1.0.1", -3)
        .summary("Write several strings")
        .complexity("O(N), N = keys to set.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).range(-1, 2, 0).flags(&[K::OW, K::UPDATE])])
        .args(&[block("data", &[key("key", 0), string("value")]).multiple()])
        .tips(&["request_policy:multi_shard", "response_policy:all_succeeded"]),
    Row::new("msetex", Group::String, "9.1.0", -4)
        .summary("Write several strings together with their expiration")
        .complexity("O(N), N = keys to set.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).keynum(0, 1, 2).flags(&[K::OW, K::UPDATE])])
        .args(&[
            integer("numkeys"),
            block("data", &[key("key", 0), string("value")]).multiple(),
            oneof("condition", &[word("nx", "NX"), word("xx", "XX")]).optional(),
            EXPIRATION_OR_KEEPTTL,
        ])
        .tips(&["request_policy:multi_shard", "response_policy:all_succeeded"]),
    Row::new("msetnx", Group::String, "1.0.1", -3)
        .summary("Write several strings unless one of the keys exists")
        .complexity("O(N), N = keys to set.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).range(-1, 2, 0).flags(&[K::OW, K::INSERT])])
        .args(&[block("data", &[key("key", 0), string("value")]).multiple()]),
    Row::new("psetex", Group::String, "2.6.0", 4)
        .summary("Write a string with a TTL in milliseconds")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::OW, K::UPDATE])])
        .args(&[key("key", 0), integer("milliseconds"), string("value")]),
    Row::new("set", Group::String, "1.0.0", -3)
        .summary("Write a string")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1)
            .flags(&[K::RW, K::ACCESS, K::UPDATE, K::VARIABLE_FLAGS])
            .notes("GET makes it read the old value, hence RW and ACCESS")])
        .key_rule(KeyRule::Set)
        .traits(Traits::DISCARDS)
        .args(&[
            key("key", 0),
            string("value"),
            oneof(
                "condition",
                &[
                    word("nx", "NX").since("2.6.12"),
                    word("xx", "XX").since("2.6.12"),
                    string("comparison-value").token("IFEQ").since("8.1.0").summary(
                        "Sets the key's value only if the current value matches the specified comparison value.",
                    ),
                    string("ifne-value").token("IFNE").since("8.4.0"),
                    string("ifdeq-digest").token("IFDEQ").since("8.4.0"),
                    string("ifdne-digest").token("IFDNE").since("8.4.0"),
                ],
            )
            .optional(),
            word("get", "GET").optional().since("6.2.0"),
            oneof(
                "expiration",
                &[
                    integer("seconds").token("EX").since("2.6.12"),
                    integer("milliseconds").token("PX").since("2.6.12"),
                    unix_time("unix-time-seconds").token("EXAT").since("6.2.0"),
                    unix_time("unix-time-milliseconds").token("PXAT").since("6.2.0"),
                    word("keepttl", "KEEPTTL").since("6.0.0"),
                ],
            )
            .optional(),
        ])
        .history(&[
            ("2.6.12", "New: `EX`, `PX`, `NX` and `XX` options."),
            ("6.0.0", "New: `KEEPTTL` option."),
            ("6.2.0", "New: `GET`, `EXAT` and `PXAT` option."),
            ("7.0.0", "`NX` and `GET` may stand together."),
            ("8.1.0", "New: `IFEQ` option."),
            ("8.4.0", "New: `IFNE`, `IFDEQ` and `IFDNE` options."),
        ]),
    Row::new("setex", Group::String, "2.0.0", 4)
        .summary("Write a string with a TTL in seconds")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::OW, K::UPDATE])])
        .args(&[key("key", 0), integer("seconds"), string("value")]),
    Row::new("setnx", Group::String, "1.0.0", 3)
        .summary("Write a string unless the key exists")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::OW, K::INSERT])])
        .args(&[key("key", 0), string("value")]),
    Row::new("setrange", Group::String, "2.2.0", 4)
        .summary("Overwrite a part of a string")
        .complexity("O(1), and O(M) to copy a value of M bytes.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE])])
        .traits(Traits::DISCARDS)
        .args(&[key("key", 0), integer("offset"), string("value")]),
    Row::new("strlen", Group::String, "2.2.0", 2)
        .summary("Return the length of a string")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RO])])
        .args(&[key("key", 0)]),
    Row::new("substr", Group::String, "1.0.0", 4)
        .summary("Read a part of a string (legacy name)")
        .complexity("O(N), N = length of the part returned.")
        .flags(&[F::READONLY])
        .categories(&[C::STRING])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0), integer("start"), integer("end")]),
];
