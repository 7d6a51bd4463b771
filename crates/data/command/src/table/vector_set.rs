//! Vector sets: elements that are found by what they are similar to.
//!
//! In Redis 8 they come from a module, which counts its arguments itself: that is why all but the latest take any number here.

use crate::keyspec::{KeyFlags as K, KeySpec};
use crate::row::arg::{block, double, integer, key, oneof, string, word};
use crate::row::{Arg, Flags as F, Group, Row};

/// The vector itself, as bytes or as numbers.
const VECTOR: Arg = oneof(
    "vector",
    &[
        string("fp32-vector").token("FP32"),
        block("values", &[integer("num").token("VALUES"), double("value").multiple()]),
    ],
);

const READ: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RO, K::ACCESS])];

pub static ROWS: &[Row] = &[
    Row::new("vadd", Group::VectorSet, "8.0.0", -1)
        .summary("Add an element to a vector set, or update its vector")
        .complexity("O(log(N)), N = elements of the set.")
        .flags(&[F::WRITE, F::DENYOOM])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE])])
        .args(&[
            key("key", 0),
            integer("dim").token("REDUCE").optional(),
            VECTOR,
            string("element"),
            word("cas", "CAS").optional(),
            oneof("quantization", &[word("noquant", "NOQUANT"), word("q8", "Q8"), word("bin", "BIN")]).optional(),
            integer("build-exploration-factor").token("EF").optional(),
            string("attributes").token("SETATTR").optional(),
            integer("numlinks").token("M").optional(),
        ]),
    Row::new("vcard", Group::VectorSet, "8.0.0", -1)
        .summary("Count the elements of a vector set")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .keys(&[KeySpec::at(1).flags(&[K::RO])])
        .args(&[key("key", 0)]),
    Row::new("vdim", Group::VectorSet, "8.0.0", -1)
        .summary("Return the dimension of a vector set")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .keys(&[KeySpec::at(1).flags(&[K::RO])])
        .args(&[key("key", 0)]),
    Row::new("vemb", Group::VectorSet, "8.0.0", -1)
        .summary("Read an element's vector")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .keys(READ)
        .args(&[key("key", 0), string("element"), word("raw", "RAW").optional()]),
    Row::new("vgetattr", Group::VectorSet, "8.0.0", -1)
        .summary("Read an element's attributes")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .keys(READ)
        .args(&[key("key", 0), string("element")]),
    Row::new("vinfo", Group::VectorSet, "8.0.0", -1)
        .summary("Describe a vector set")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .keys(&[KeySpec::at(1).flags(&[K::RO])])
        .args(&[key("key", 0)]),
    Row::new("vismember", Group::VectorSet, "8.0.0", -1)
        .summary("Check whether a vector set has an element")
        .complexity("O(1)")
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[key("key", 0), string("element")]),
    Row::new("vlinks", Group::VectorSet, "8.0.0", -1)
        .summary("List an element's neighbours in the graph of a vector set")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .keys(READ)
        .args(&[key("key", 0), string("element"), word("withscores", "WITHSCORES").optional()]),
    Row::new("vrandmember", Group::VectorSet, "8.0.0", -1)
        .summary("Read random elements of a vector set")
        .complexity("O(N), N = elements asked for.")
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[key("key", 0), integer("count").optional()])
        .tips(&["nondeterministic_output"]),
    Row::new("vrange", Group::VectorSet, "8.4.0", -4)
        .summary("List the elements of a vector set in a lexicographical range")
        .complexity("O(log(N)+M), N = elements of the set, M = elements returned.")
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[key("key", 0), string("start"), string("end"), integer("count").optional()]),
    Row::new("vrem", Group::VectorSet, "8.0.0", -1)
        .summary("Remove an element from a vector set")
        .complexity("O(log(N)), N = elements of the set.")
        .flags(&[F::WRITE])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::DELETE])])
        .args(&[key("key", 0), string("element")]),
    Row::new("vsetattr", Group::VectorSet, "8.0.0", -1)
        .summary("Set or remove an element's attributes")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE])])
        .args(&[key("key", 0), string("element"), string("json")]),
    Row::new("vsim", Group::VectorSet, "8.0.0", -1)
        .summary("Find the elements that are most similar to a vector or an element")
        .complexity("O(log(N)), N = elements of the set; O(N) with TRUTH.")
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[
            key("key", 0),
            oneof("what", &[string("element").token("ELE"), VECTOR]),
            word("withscores", "WITHSCORES").optional(),
            word("withattribs", "WITHATTRIBS").optional().since("8.2.0"),
            integer("num").token("COUNT").optional(),
            double("delta").token("EPSILON").optional().since("8.2.0"),
            integer("search-exploration-factor").token("EF").optional(),
            string("expression").token("FILTER").optional(),
            integer("max-filtering-effort").token("FILTER-EF").optional(),
            word("truth", "TRUTH").optional(),
            word("nothread", "NOTHREAD").optional(),
        ]),
];
