//! Arrays: strings at indexes, with any number of empty ones between them.

use crate::keyspec::{KeyFlags as K, KeySpec};
use crate::row::arg::{block, integer, key, oneof, string, word};
use crate::row::{Arg, Categories, Flags as F, Group, Row};
use crate::traits::Traits;

const INDEX: Arg = integer("index");
const START: Arg = integer("start");
const END: Arg = integer("end");
const LIMIT: Arg = integer("limit").token("LIMIT");
const VALUES: Arg = string("value").multiple();

const READ: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RO, K::ACCESS])];
const UPDATE: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RW, K::UPDATE])];
const DELETE: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RW, K::DELETE])];

const BY_INDEX: &str = "O(log(N)) for each index, N = elements of the array.";
const BY_RANGE: &str = "O(log(N)+M), N = elements of the array, M = those in the range.";

const fn row(name: &'static str, arity: i16) -> Row {
    Row::new(name, Group::Array, "8.8.0", arity).categories(&[Categories::ARRAY])
}

pub static ROWS: &[Row] = &[
    row("arcount", 2)
        .summary("Count the elements of an array")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .keys(READ)
        .args(&[key("key", 0)]),
    row("ardel", -3)
        .summary("Delete the elements at the given indexes of an array")
        .complexity(BY_INDEX)
        .flags(&[F::WRITE, F::FAST])
        .keys(DELETE)
        .args(&[key("key", 0), INDEX.multiple()]),
    row("ardelrange", -4)
        .summary("Delete the elements in ranges of an array")
        .complexity(BY_RANGE)
        .flags(&[F::WRITE])
        .keys(DELETE)
        .args(&[key("key", 0), block("range", &[START, END]).multiple()]),
    row("arget", 3)
        .summary("Read the element at an index of an array")
        .complexity("O(log(N)), N = elements of the array.")
        .flags(&[F::READONLY, F::FAST])
        .keys(READ)
        .args(&[key("key", 0), INDEX]),
    row("argetrange", 4)
        .summary("Read a range of an array, including empty indexes")
        .complexity("O(N), N = indexes of the range.")
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[key("key", 0), START, END]),
    row("argrep", -6)
        .summary("Find the array elements that match strings or patterns")
        .complexity("O(N*P), N = bytes in the range, P = size of the patterns.")
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[
            key("key", 0),
            string("start"),
            string("end"),
            oneof(
                "predicate",
                &[
                    block("exact", &[word("exact", "EXACT"), string("string")]),
                    block("match", &[word("match", "MATCH"), string("string")]),
                    block("glob", &[word("glob", "GLOB"), string("pattern")]),
                    block("re", &[word("re", "RE"), string("pattern")]),
                ],
            )
            .multiple(),
            oneof(
                "options",
                &[
                    word("and", "AND"),
                    word("or", "OR"),
                    LIMIT,
                    word("withvalues", "WITHVALUES"),
                    word("nocase", "NOCASE"),
                ],
            )
            .optional()
            .multiple(),
        ]),
    row("arinfo", -2)
        .summary("Describe an array")
        .complexity("O(1); with FULL O(N), N = slices of the array.")
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[key("key", 0), word("full", "FULL").optional()]),
    row("arinsert", -3)
        .summary("Insert elements at the cursor of an array")
        .complexity(BY_INDEX)
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .keys(UPDATE)
        .args(&[key("key", 0), VALUES]),
    row("arlastitems", -3)
        .summary("Read the elements before the cursor of an array")
        .complexity(BY_INDEX)
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[key("key", 0), integer("count"), word("rev", "REV").optional()]),
    row("arlen", 2)
        .summary("Return the length of an array: its highest index plus one")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .keys(READ)
        .args(&[key("key", 0)]),
    row("armget", -3)
        .summary("Read the elements at the given indexes of an array")
        .complexity(BY_INDEX)
        .flags(&[F::READONLY, F::FAST])
        .keys(READ)
        .args(&[key("key", 0), INDEX.multiple()]),
    row("armset", -4)
        .summary("Set several array elements, each at its own index")
        .complexity(BY_INDEX)
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .keys(UPDATE)
        .args(&[key("key", 0), block("data", &[INDEX, string("value")]).multiple()]),
    row("arnext", 2)
        .summary("Return the cursor position of an array")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .keys(READ)
        .args(&[key("key", 0)]),
    row("arop", -5)
        .summary("Compute an aggregate over a range of an array")
        .complexity(BY_RANGE)
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[
            key("key", 0),
            START,
            END,
            oneof(
                "operation",
                &[
                    word("sum", "SUM"),
                    word("min", "MIN"),
                    word("max", "MAX"),
                    word("and", "AND"),
                    word("or", "OR"),
                    word("xor", "XOR"),
                    block("match", &[word("match", "MATCH"), string("value")]),
                    word("used", "USED"),
                ],
            ),
        ]),
    row("arring", -4)
        .summary("Insert elements into an array used as a ring buffer")
        .complexity("O(log(N)) for each element that is added or, when the size changes, kept.")
        .flags(&[F::WRITE, F::DENYOOM])
        .keys(UPDATE)
        .traits(Traits::DISCARDS)
        .args(&[key("key", 0), integer("size"), VALUES]),
    row("arscan", -4)
        .summary("List the elements of a range of an array with their indexes")
        .complexity(BY_RANGE)
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[key("key", 0), START, END, LIMIT.optional()]),
    row("arseek", 3)
        .summary("Move the cursor of an array")
        .complexity("O(1)")
        .flags(&[F::WRITE, F::FAST])
        .keys(UPDATE)
        .args(&[key("key", 0), INDEX]),
    row("arset", -4)
        .summary("Set consecutive array elements, starting at an index")
        .complexity(BY_INDEX)
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .keys(UPDATE)
        .args(&[key("key", 0), INDEX, VALUES]),
];
