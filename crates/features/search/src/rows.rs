//! The command table of the family.

use command::keyspec::{KeyFlags as K, KeySpec};
use command::row::arg::{block, double, integer, key, oneof, string, word};
use command::row::{Arg, Categories, Flags as F, Group, Row};

pub const SEARCH: Categories = Categories::of_family(7);

const fn row(name: &'static str, since: &'static str, arity: i16) -> Row {
    Row::new(name, Group::Family("search"), since, arity).categories(&[SEARCH])
}

/// A command on a suggestion key. The group is that of the data type.
const fn suggestion(name: &'static str, arity: i16) -> Row {
    Row::new(name, Group::Family("suggestion"), "1.0.0", arity).categories(&[SEARCH])
}

/// A command of Redis that only returns an error with its name. As an unknown command, it would make search seem absent.
const fn refused(name: &'static str, since: &'static str, flags: &'static [F]) -> Row {
    row(name, since, -1).summary(REFUSED).complexity("O(1)").flags(flags).args(&[OPTIONS])
}

const REFUSED: &str = "Not supported: return an error";

/// Whether a command exists only to say that it is not supported.
pub fn is_refused(row: &Row) -> bool {
    row.summary == REFUSED
}

const READS: &[F] = &[F::READONLY];
const DEFINES: &[F] = &[F::WRITE, F::DENYOOM];
const DROPS: &[F] = &[F::WRITE];
const PEER_READS: &[F] = &[F::READONLY, F::ADMIN, F::NOSCRIPT];
const PEER_WRITES: &[F] = &[F::WRITE, F::ADMIN, F::NOSCRIPT];

const CATALOG_COST: &str = "O(I), I = indexes.";
const SCAN_COST: &str = "O(I), I = indexes; the keys are then scanned in the background.";
const DROP_COST: &str = "O(I), I = indexes; O(N) to delete N documents.";
const QUERY_COST: &str = "O(N), N = documents that the terms of the query match.";
const TERMS_COST: &str = "O(T*log(N)), T = terms, N = terms of the dictionary; O(N) in a cluster.";

const KEY: Arg = key("key", 0);
const TERMS: Arg = string("term").multiple();
const INDEX: Arg = string("index");
const OPTIONS: Arg = string("option").optional().multiple();
const TIMEOUT: Arg = integer("milliseconds").token("TIMEOUT").optional();
const DIALECT: Arg = integer("dialect").token("DIALECT").optional();
const PARAMS: Arg = block("params", &[integer("count"), block("param", &[string("name"), string("value")]).multiple()])
    .token("PARAMS")
    .optional();
const TYPES: &[Arg] = &[
    word("text", "TEXT"),
    word("tag", "TAG"),
    word("numeric", "NUMERIC"),
    word("geo", "GEO"),
    word("vector", "VECTOR"),
];
const FIELDS: Arg =
    block("field", &[string("name"), string("alias").token("AS").optional(), oneof("type", TYPES), OPTIONS]).multiple();
const CREATE: &[Arg] = &[
    INDEX,
    oneof("on", &[word("hash", "HASH"), word("json", "JSON")]).token("ON").optional(),
    block("prefixes", &[integer("count"), string("prefix").multiple()]).token("PREFIX").optional(),
    string("filter").token("FILTER").optional(),
    string("language").token("LANGUAGE").optional(),
    word("schema", "SCHEMA"),
    FIELDS,
];
const ALTER: &[Arg] = &[INDEX, word("schema", "SCHEMA"), word("add", "ADD"), FIELDS];
const ALIAS: &[Arg] = &[string("alias"), INDEX];
const DD: &[Arg] = &[INDEX, word("dd", "DD").optional()];
const KEEPDOCS: &[Arg] = &[INDEX, word("keepdocs", "KEEPDOCS").optional()];
const EXPLAIN: &[Arg] = &[INDEX, string("query"), PARAMS, DIALECT];
const SEARCH_ARGS: &[Arg] = &[
    INDEX,
    string("query"),
    word("nocontent", "NOCONTENT").optional(),
    word("verbatim", "VERBATIM").optional(),
    word("withscores", "WITHSCORES").optional(),
    block("return", &[integer("count"), string("field").multiple()]).token("RETURN").optional(),
    block("sortby", &[string("field"), oneof("order", &[word("asc", "ASC"), word("desc", "DESC")]).optional()])
        .token("SORTBY")
        .optional(),
    block("limit", &[integer("offset"), integer("count")]).token("LIMIT").optional(),
    TIMEOUT,
    PARAMS,
    DIALECT,
];

pub static ROWS: &[Row] = &[
    row("ft._aliasaddifnx", "2.0.0", 3)
        .summary("Internal: FT.ALIASADD as it is replicated")
        .complexity(CATALOG_COST)
        .flags(DEFINES)
        .syscmd()
        .args(ALIAS),
    row("ft._aliasdelifx", "2.0.0", 2)
        .summary("Internal: FT.ALIASDEL as it is replicated")
        .complexity(CATALOG_COST)
        .flags(DROPS)
        .syscmd()
        .args(&[string("alias")]),
    row("ft._alterifnx", "2.0.0", -5)
        .summary("Internal: FT.ALTER as it is replicated")
        .complexity(SCAN_COST)
        .flags(DEFINES)
        .syscmd()
        .args(ALTER),
    row("ft._catalog", "2.0.0", -1)
        .summary("Internal: return the index definitions of a cluster node")
        .complexity(CATALOG_COST)
        .flags(PEER_READS)
        .syscmd()
        .args(&[string("stamp").optional()]),
    row("ft._createifnx", "2.0.0", -2)
        .summary("Internal: FT.CREATE as it is replicated")
        .complexity(SCAN_COST)
        .flags(DEFINES)
        .syscmd()
        .args(CREATE),
    row("ft._cursor", "2.0.0", -5)
        .summary("Internal: FT.CURSOR on behalf of another cluster node")
        .complexity("O(N), N = rows returned.")
        .flags(PEER_READS)
        .syscmd()
        .args(&[integer("protocol"), string("argument").multiple()]),
    row("ft._definitions", "2.0.0", 1)
        .summary("Internal: return the commands that create all indexes, aliases, synonyms and dictionaries")
        .complexity(CATALOG_COST)
        .flags(PEER_READS)
        .syscmd(),
    row("ft._delpart", "2.0.0", 5)
        .summary("Internal: delete the documents of an index in some slots of a cluster")
        .complexity(DROP_COST)
        .flags(PEER_WRITES)
        .syscmd()
        .args(&[string("scope"), string("catalog"), string("operation"), INDEX]),
    row("ft._dropifx", "2.0.0", -2)
        .summary("Internal: FT.DROP as it is replicated")
        .complexity(DROP_COST)
        .flags(DROPS)
        .syscmd()
        .args(KEEPDOCS),
    row("ft._dropindexifx", "2.0.0", -2)
        .summary("Internal: FT.DROPINDEX as it is replicated")
        .complexity(DROP_COST)
        .flags(DROPS)
        .syscmd()
        .args(DD),
    row("ft._list", "2.0.0", 1).summary("List the indexes").complexity(CATALOG_COST).flags(READS),
    row("ft._part", "2.0.0", -5)
        .summary("Internal: answer a query for some slots of a cluster")
        .complexity(QUERY_COST)
        .flags(PEER_READS)
        .syscmd()
        .args(&[string("scope"), string("catalog"), string("operation"), INDEX, OPTIONS]),
    row("ft._sync", "2.0.0", -2)
        .summary("Internal: replace the index definitions of a cluster node")
        .complexity(SCAN_COST)
        .flags(PEER_WRITES)
        .syscmd()
        .args(&[string("catalog"), string("base").optional()]),
    refused("ft.add", "1.0.0", DROPS),
    row("ft.aggregate", "1.1.0", -3)
        .summary("Group, transform and sort the documents that match a query")
        .complexity(QUERY_COST)
        .flags(READS)
        .args(&[
            INDEX,
            string("query"),
            string("step").optional().multiple(),
            word("withcursor", "WITHCURSOR").optional(),
            TIMEOUT,
            PARAMS,
            DIALECT,
        ]),
    row("ft.aliasadd", "1.0.0", 3)
        .summary("Add an alias for an index")
        .complexity(CATALOG_COST)
        .flags(DEFINES)
        .args(ALIAS),
    row("ft.aliasdel", "1.0.0", 2)
        .summary("Delete an alias")
        .complexity(CATALOG_COST)
        .flags(DROPS)
        .args(&[string("alias")]),
    row("ft.aliasupdate", "1.0.0", 3)
        .summary("Add an alias, or point it to another index")
        .complexity(CATALOG_COST)
        .flags(DEFINES)
        .args(ALIAS),
    row("ft.alter", "1.0.0", -5).summary("Add fields to an index").complexity(SCAN_COST).flags(DEFINES).args(ALTER),
    row("ft.config", "1.0.0", -3)
        .summary("Get or set a search directive by its older name")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT])
        .args(&[
            oneof("action", &[word("get", "GET"), word("set", "SET")]),
            string("option"),
            string("value").optional(),
        ]),
    row("ft.create", "1.0.0", -2)
        .summary("Create an index on hashes or JSON documents")
        .complexity(SCAN_COST)
        .flags(DEFINES)
        .args(CREATE),
    row("ft.cursor", "1.1.0", -4)
        .summary("Read or delete a cursor of FT.AGGREGATE")
        .complexity("O(N), N = rows returned.")
        .flags(READS)
        .args(&[
            oneof("action", &[word("read", "READ"), word("del", "DEL")]),
            INDEX,
            integer("cursor-id"),
            integer("count").token("COUNT").optional(),
        ]),
    refused("ft.del", "1.0.0", DROPS),
    row("ft.dictadd", "1.4.0", -3)
        .summary("Add terms to a spelling dictionary")
        .complexity(TERMS_COST)
        .flags(DEFINES)
        .args(&[string("dictionary"), TERMS]),
    row("ft.dictdel", "1.4.0", -3)
        .summary("Delete terms from a spelling dictionary")
        .complexity(TERMS_COST)
        .flags(DROPS)
        .args(&[string("dictionary"), TERMS]),
    row("ft.dictdump", "1.4.0", 2)
        .summary("List the terms of a spelling dictionary")
        .complexity("O(N), N = terms.")
        .flags(READS)
        .args(&[string("dictionary")]),
    row("ft.drop", "1.0.0", -2)
        .summary("Delete an index and, by default, its documents")
        .complexity(DROP_COST)
        .flags(DROPS)
        .args(KEEPDOCS),
    row("ft.dropindex", "2.0.0", -2)
        .summary("Delete an index and, optionally, its documents")
        .complexity(DROP_COST)
        .flags(DROPS)
        .args(DD),
    row("ft.explain", "1.0.0", -3)
        .summary("Show how a query is parsed")
        .complexity("O(N), N = length of the query.")
        .flags(READS)
        .args(EXPLAIN),
    row("ft.explaincli", "1.0.0", -3)
        .summary("Show how a query is parsed, as a list of lines")
        .complexity("O(N), N = length of the query.")
        .flags(READS)
        .args(EXPLAIN),
    refused("ft.get", "1.0.0", READS),
    refused("ft.hybrid", "8.4.0", READS),
    row("ft.info", "1.0.0", 2)
        .summary("Return the definition, size and progress of an index")
        .complexity("O(N), N = fields.")
        .flags(READS)
        .args(&[INDEX]),
    refused("ft.mget", "1.0.0", READS),
    refused("ft.profile", "2.2.0", READS),
    row("ft.search", "1.0.0", -3)
        .summary("Return the documents that match a query")
        .complexity(QUERY_COST)
        .flags(READS)
        .args(SEARCH_ARGS),
    row("ft.spellcheck", "1.4.0", -3)
        .summary("Suggest corrections for the misspelled words of a query")
        .complexity("O(N) for each word, N = terms that begin within the distance of it.")
        .flags(READS)
        .args(&[
            INDEX,
            string("query"),
            integer("distance").token("DISTANCE").optional(),
            block(
                "terms",
                &[
                    oneof("use", &[word("include", "INCLUDE"), word("exclude", "EXCLUDE")]),
                    string("dictionary"),
                    TERMS.optional(),
                ],
            )
            .token("TERMS")
            .optional()
            .multiple(),
            DIALECT,
        ]),
    suggestion("ft.sugadd", -4)
        .summary("Add a string to a suggestion dictionary, or change its weight")
        .complexity("O(log(N)), N = strings.")
        .flags(DEFINES)
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE])])
        .args(&[
            KEY,
            string("string"),
            double("score"),
            word("incr", "INCR").optional(),
            string("payload").token("PAYLOAD").optional(),
        ]),
    suggestion("ft.sugdel", 3)
        .summary("Delete a string from a suggestion dictionary")
        .complexity("O(log(N)), N = strings.")
        .flags(DROPS)
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::DELETE])])
        .args(&[KEY, string("string")]),
    suggestion("ft.sugget", -3)
        .summary("Return the best completions of a prefix")
        .complexity("O(log(N)+M), N = strings, M = strings with the prefix, of which most are skipped in blocks.")
        .flags(READS)
        .keys(&[KeySpec::at(1).flags(&[K::RO, K::ACCESS])])
        .args(&[
            KEY,
            string("prefix"),
            word("fuzzy", "FUZZY").optional(),
            word("withscores", "WITHSCORES").optional(),
            word("withpayloads", "WITHPAYLOADS").optional(),
            integer("max").token("MAX").optional(),
        ]),
    suggestion("ft.suglen", 2)
        .summary("Return the number of strings in a suggestion dictionary")
        .complexity("O(1)")
        .flags(READS)
        .keys(&[KeySpec::at(1).flags(&[K::RO])])
        .args(&[KEY]),
    refused("ft.synadd", "1.2.0", DROPS),
    row("ft.syndump", "1.2.0", 2)
        .summary("List the synonyms of an index with their groups")
        .complexity("O(N), N = synonyms.")
        .flags(READS)
        .args(&[INDEX]),
    row("ft.synupdate", "1.2.0", -4)
        .summary("Add terms to a synonym group of an index")
        .complexity("O(N), N = synonyms.")
        .flags(DEFINES)
        .args(&[INDEX, string("group"), word("skipinitialscan", "SKIPINITIALSCAN").optional(), TERMS]),
    row("ft.tagvals", "1.0.0", 3)
        .summary("List the values of a tag field")
        .complexity("O(N), N = distinct tags.")
        .flags(READS)
        .args(&[INDEX, string("field")]),
];
