//! Sets.

use crate::keyspec::{KeyFlags as K, KeySpec};
use crate::row::arg::{
    EXPIRATION_OR_KEEPTTL, EXPIRE_CONDITION, block, integer, key, oneof, pattern, string, unix_time, word,
};
use crate::row::{Arg, Categories as C, Flags as F, Group, Row};
use crate::traits::Traits;

const MEMBERS: Arg = block("members", &[integer("nummembers"), string("member").multiple()]).token("MEMBERS");

/// A command that reads the TTLs of members.
const fn reads_ttl(name: &'static str, summary: &'static str) -> Row {
    Row::new(name, Group::Set, "8.12.0", -5)
        .summary(summary)
        .complexity("O(N), N = specified members.")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::SET])
        .keys(const { &[KeySpec::at(1).flags(&[K::RO, K::ACCESS])] })
        .args(const { &[key("key", 0), MEMBERS] })
}

/// A command that changes them.
const fn sets_ttl(name: &'static str, arity: i16, flags: &[F], summary: &'static str) -> Row {
    Row::new(name, Group::Set, "8.12.0", arity)
        .summary(summary)
        .complexity("O(N), N = specified members.")
        .flags(flags)
        .categories(&[C::SET])
        .keys(const { &[KeySpec::at(1).flags(&[K::RW, K::UPDATE])] })
        .traits(Traits::SETS_MEMBER_TTLS)
}

pub static ROWS: &[Row] = &[
    Row::new("sadd", Group::Set, "1.0.0", -3)
        .summary("Add members to a set")
        .complexity("O(N), N = elements added.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::INSERT])])
        .args(&[key("key", 0), string("member").multiple()])
        .history(&[("2.4.0", "Takes several members.")]),
    sets_ttl("saddex", -5, &[F::WRITE, F::DENYOOM, F::FAST], "Add members to a set together with their expiration")
        .args(&[
            key("key", 0),
            oneof("condition", &[word("mnx", "MNX"), word("mxx", "MXX")]).optional(),
            EXPIRATION_OR_KEEPTTL,
            MEMBERS,
        ]),
    Row::new("scard", Group::Set, "1.0.0", 2)
        .summary("Count the members of a set")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RO])])
        .args(&[key("key", 0)]),
    Row::new("sdiff", Group::Set, "1.0.0", -2)
        .summary("Return the difference between the first set and the others")
        .complexity("O(N), N = members of all sets.")
        .flags(&[F::READONLY])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).range(-1, 1, 0).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0).multiple()])
        .tips(&["nondeterministic_output_order"]),
    Row::new("sdiffcard", Group::Set, "8.10.0", -3)
        .summary("Count the members of the first set that are in no other")
        .complexity("O(N), N = members of all sets.")
        .flags(&[F::READONLY])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).keynum(0, 1, 1).flags(&[K::RO, K::ACCESS])])
        .args(&[integer("numkeys"), key("key", 0).multiple(), integer("limit").token("LIMIT").optional()]),
    Row::new("sdiffstore", Group::Set, "1.0.0", -3)
        .summary("Store the difference between the first set and the others")
        .complexity("O(N), N = members of all sets.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::OW, K::UPDATE]), KeySpec::at(2).range(-1, 1, 0).flags(&[K::RO, K::ACCESS])])
        .args(&[key("destination", 0), key("key", 1).multiple()]),
    sets_ttl("sexpire", -6, &[F::WRITE, F::FAST], "Set the TTL of set members in seconds").args(&[
        key("key", 0),
        integer("seconds"),
        EXPIRE_CONDITION,
        MEMBERS,
    ]),
    sets_ttl("sexpireat", -6, &[F::WRITE, F::FAST], "Set the expiration of set members as a Unix time in seconds")
        .args(&[key("key", 0), unix_time("unix-time-seconds"), EXPIRE_CONDITION, MEMBERS]),
    reads_ttl("sexpiretime", "Return the expiration of set members as a Unix time in seconds"),
    Row::new("sinter", Group::Set, "1.0.0", -2)
        .summary("Intersect sets")
        .complexity("At worst O(N*M), N = members of the smallest set, M = number of sets.")
        .flags(&[F::READONLY])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).range(-1, 1, 0).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0).multiple()])
        .tips(&["nondeterministic_output_order"]),
    Row::new("sintercard", Group::Set, "7.0.0", -3)
        .summary("Count the members that sets have in common")
        .complexity("At worst O(N*M), N = members of the smallest set, M = number of sets.")
        .flags(&[F::READONLY])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).keynum(0, 1, 1).flags(&[K::RO, K::ACCESS])])
        .args(&[integer("numkeys"), key("key", 0).multiple(), integer("limit").token("LIMIT").optional()]),
    Row::new("sinterstore", Group::Set, "1.0.0", -3)
        .summary("Intersect sets and store the result")
        .complexity("At worst O(N*M), N = members of the smallest set, M = number of sets.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::OW, K::UPDATE]), KeySpec::at(2).range(-1, 1, 0).flags(&[K::RO, K::ACCESS])])
        .args(&[key("destination", 0), key("key", 1).multiple()]),
    Row::new("sismember", Group::Set, "1.0.0", -3)
        .summary("Check whether a member is in a set")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RO])])
        .args(&[key("key", 0), string("member"), word("xx", "XX").optional().since("9.2.0")])
        .history(&[("9.2.0", "New: `XX` option.")]),
    Row::new("smembers", Group::Set, "1.0.0", 2)
        .summary("List the members of a set")
        .complexity("O(N), N = set cardinality.")
        .flags(&[F::READONLY])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0)])
        .tips(&["nondeterministic_output_order"]),
    Row::new("smismember", Group::Set, "6.2.0", -3)
        .summary("Check which of the given members are in a set")
        .complexity("O(N), N = elements being checked for membership.")
        .flags(&[F::READONLY, F::FAST])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0), string("member").multiple()]),
    Row::new("smove", Group::Set, "1.0.0", 4)
        .summary("Move a member to another set")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::DELETE]), KeySpec::at(2).flags(&[K::RW, K::INSERT])])
        .args(&[key("source", 0), key("destination", 1), string("member")]),
    sets_ttl("spersist", -5, &[F::WRITE, F::FAST], "Remove the TTL of set members").args(&[key("key", 0), MEMBERS]),
    sets_ttl("spexpire", -6, &[F::WRITE, F::FAST], "Set the TTL of set members in milliseconds").args(&[
        key("key", 0),
        integer("milliseconds"),
        EXPIRE_CONDITION,
        MEMBERS,
    ]),
    sets_ttl(
        "spexpireat",
        -6,
        &[F::WRITE, F::FAST],
        "Set the expiration of set members as a Unix time in milliseconds",
    )
    .args(&[key("key", 0), unix_time("unix-time-milliseconds"), EXPIRE_CONDITION, MEMBERS]),
    reads_ttl("spexpiretime", "Return the expiration of set members as a Unix time in milliseconds"),
    Row::new("spop", Group::Set, "1.0.0", -2)
        .summary("Pop random members from a set")
        .complexity("O(1), or O(N) with a count of N.")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::DELETE])])
        .args(&[key("key", 0), integer("count").optional().since("3.2.0")])
        .tips(&["nondeterministic_output"])
        .history(&[("3.2.0", "New: `count` argument.")]),
    reads_ttl("spttl", "Return the remaining TTL of set members in milliseconds").tips(&["nondeterministic_output"]),
    Row::new("srandmember", Group::Set, "1.0.0", -2)
        .summary("Return members of a set at random")
        .complexity("O(1), or O(N) with a count of N or -N.")
        .flags(&[F::READONLY])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0), integer("count").optional().since("2.6.0")])
        .tips(&["nondeterministic_output"])
        .history(&[("2.6.0", "New: optional `count` argument.")]),
    Row::new("srem", Group::Set, "1.0.0", -3)
        .summary("Remove members from a set")
        .complexity("O(N), N = members to be removed.")
        .flags(&[F::WRITE, F::FAST])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::DELETE])])
        .args(&[key("key", 0), string("member").multiple()])
        .history(&[("2.4.0", "Takes several members.")]),
    Row::new("sscan", Group::Set, "2.8.0", -3)
        .summary("Iterate over the members of a set")
        .complexity("O(1) per call, O(N) for a full iteration, N = elements of the collection.")
        .flags(&[F::READONLY])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[
            key("key", 0),
            integer("cursor"),
            pattern("pattern").token("MATCH").optional(),
            integer("count").token("COUNT").optional(),
        ])
        .tips(&["nondeterministic_output"]),
    reads_ttl("sttl", "Return the remaining TTL of set members in seconds").tips(&["nondeterministic_output"]),
    Row::new("sunion", Group::Set, "1.0.0", -2)
        .summary("Return the union of sets")
        .complexity("O(N), N = members of all sets.")
        .flags(&[F::READONLY])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).range(-1, 1, 0).flags(&[K::RO, K::ACCESS])])
        .args(&[key("key", 0).multiple()])
        .tips(&["nondeterministic_output_order"]),
    Row::new("sunioncard", Group::Set, "8.10.0", -3)
        .summary("Count the members that are in any of several sets")
        .complexity("O(N), N = members of all sets.")
        .flags(&[F::READONLY])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).keynum(0, 1, 1).flags(&[K::RO, K::ACCESS])])
        .args(&[
            integer("numkeys"),
            key("key", 0).multiple(),
            word("approx", "APPROX").optional(),
            integer("limit").token("LIMIT").optional(),
        ]),
    Row::new("sunionstore", Group::Set, "1.0.0", -3)
        .summary("Store the union of sets")
        .complexity("O(N), N = members of all sets.")
        .flags(&[F::WRITE, F::DENYOOM])
        .categories(&[C::SET])
        .keys(&[KeySpec::at(1).flags(&[K::OW, K::UPDATE]), KeySpec::at(2).range(-1, 1, 0).flags(&[K::RO, K::ACCESS])])
        .args(&[key("destination", 0), key("key", 1).multiple()]),
];
