//! The rows of the `JSON.*` commands.

use command::keyspec::{KeyFlags as K, KeySpec};
use command::row::arg::{block, double, integer, key, oneof, string, word};
use command::row::{Arg, Categories, Flags as F, Group, Row};
use command::traits::Traits;

pub const JSON: Categories = Categories::of_family(0);

const KEY: Arg = key("key", 0);
const PATH: Arg = string("path");
const VALUE: Arg = string("value");

const READ: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RO, K::ACCESS])];
const UPDATE: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE])];

const PER_MATCH: &str = "O(log(N)) for each match, N = size of the document.";
const BY_MATCHES: &str = "O(M), M = size of the matched values.";
const BY_ARGUMENTS: &str = "O(V+log(N)) for each match, V = size of the given values, N = size of the document.";
const BY_REMOVED: &str = "O(M+log(N)) for each match, M = size of the removed values, N = size of the document.";

const fn row(name: &'static str, since: &'static str, arity: i16, summary: &'static str) -> Row {
    Row::new(name, Group::Family("json"), since, arity).categories(&[JSON]).summary(summary)
}

/// A command with a key and an optional path.
const fn read(name: &'static str, summary: &'static str, complexity: &'static str) -> Row {
    const ARGS: &[Arg] = &[KEY, PATH.optional()];
    row(name, "1.0.0", -2, summary).complexity(complexity).flags(&[F::READONLY]).keys(READ).args(ARGS)
}

const fn write(name: &'static str, since: &'static str, arity: i16, summary: &'static str) -> Row {
    row(name, since, arity, summary).flags(&[F::WRITE]).keys(UPDATE)
}

/// A write that adds its arguments to the document.
const fn add(name: &'static str, since: &'static str, arity: i16, summary: &'static str) -> Row {
    write(name, since, arity, summary).complexity(BY_ARGUMENTS).flags(&[F::DENYOOM])
}

pub static ROWS: &[Row] = &[
    add("json.arrappend", "1.0.0", -4, "Append values to JSON arrays").args(&[KEY, PATH, VALUE.multiple()]),
    row("json.arrindex", "1.0.0", -4, "Find the first index of a value in JSON arrays")
        .complexity(BY_MATCHES)
        .flags(&[F::READONLY])
        .keys(READ)
        .args(&[KEY, PATH, VALUE, block("range", &[integer("start"), integer("stop").optional()]).optional()]),
    add("json.arrinsert", "1.0.0", -5, "Insert values into JSON arrays").args(&[
        KEY,
        PATH,
        integer("index"),
        VALUE.multiple(),
    ]),
    read("json.arrlen", "Count the elements of JSON arrays", PER_MATCH),
    write("json.arrpop", "1.0.0", -2, "Remove and return an element of JSON arrays")
        .complexity(BY_REMOVED)
        .args(&[KEY, block("path", &[PATH, integer("index").optional()]).optional()]),
    write("json.arrtrim", "1.0.0", 5, "Keep only a range of the elements of JSON arrays")
        .complexity(BY_REMOVED)
        .args(&[KEY, PATH, integer("start"), integer("stop")]),
    write("json.clear", "2.0.0", -2, "Empty JSON arrays and objects, and set numbers to 0")
        .complexity(BY_REMOVED)
        .args(&[KEY, PATH.optional()]),
    Row::new("json.debug", Group::Family("json"), "1.0.0", -2)
        .summary("Inspect the internals of a JSON document")
        .complexity("Depends on the subcommand."),
    row("json.debug|help", "1.0.0", 2, "List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    row("json.debug|memory", "1.0.0", -3, "Return the bytes that JSON values take")
        .complexity(PER_MATCH)
        .flags(&[F::READONLY])
        .keys(&[KeySpec::at(2).flags(&[K::RO])])
        .args(&[KEY, PATH.optional()])
        .tips(&["nondeterministic_output"]),
    write("json.del", "1.0.0", -2, "Delete JSON values").complexity(BY_REMOVED).args(&[KEY, PATH.optional()]),
    write("json.forget", "1.0.0", -2, "Delete JSON values, as JSON.DEL does")
        .complexity(BY_REMOVED)
        .args(&[KEY, PATH.optional()]),
    read("json.get", "Read JSON values as text", BY_MATCHES).args(&[
        KEY,
        string("indent").token("INDENT").optional(),
        string("newline").token("NEWLINE").optional(),
        string("space").token("SPACE").optional(),
        PATH.optional().multiple(),
    ]),
    add("json.merge", "2.6.0", 4, "Apply a JSON merge patch").traits(Traits::DISCARDS).args(&[KEY, PATH, VALUE]),
    row("json.mget", "1.0.0", -3, "Read one path of several JSON documents")
        .complexity(BY_MATCHES)
        .flags(&[F::READONLY])
        .traits(Traits::SPLITS_BY_SLOT)
        .keys(&[KeySpec::at(1).range(-2, 1, 0).flags(&[K::RO, K::ACCESS])])
        .args(&[KEY.multiple(), PATH]),
    add("json.mset", "2.6.0", -4, "Write values in several JSON documents, all or none")
        .keys(&[KeySpec::at(1).range(-1, 3, 0).flags(&[K::RW, K::ACCESS, K::UPDATE])])
        .traits(Traits::DISCARDS)
        .args(&[block("triplet", &[KEY, PATH, VALUE]).multiple()]),
    write("json.numincrby", "1.0.0", 4, "Add to JSON numbers").complexity(PER_MATCH).args(&[
        KEY,
        PATH,
        double("value"),
    ]),
    write("json.nummultby", "1.0.0", 4, "Multiply JSON numbers").complexity(PER_MATCH).args(&[
        KEY,
        PATH,
        double("value"),
    ]),
    read("json.objkeys", "List the member names of JSON objects", BY_MATCHES),
    read("json.objlen", "Count the members of JSON objects", PER_MATCH),
    read("json.resp", "Read JSON values as nested replies", BY_MATCHES),
    add("json.set", "1.0.0", -4, "Write a JSON document, or values in one").traits(Traits::DISCARDS).args(&[
        KEY,
        PATH,
        VALUE,
        oneof("condition", &[word("nx", "NX"), word("xx", "XX")]).optional(),
    ]),
    add("json.strappend", "1.0.0", -3, "Append to JSON strings").args(&[KEY, PATH.optional(), VALUE]),
    read("json.strlen", "Count the bytes of JSON strings", PER_MATCH),
    write("json.toggle", "2.0.0", 3, "Invert JSON booleans").complexity(PER_MATCH).args(&[KEY, PATH]),
    read("json.type", "Return the types of JSON values", PER_MATCH),
];
