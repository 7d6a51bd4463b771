//! The command table of the family.

use command::keyspec::{KeyFlags as K, KeySpec};
use command::row::arg::{block, double, integer, key, oneof, string, word};
use command::row::{Arg, Categories, Flags as F, Group, Row};
use command::traits::Traits;

pub const TIMESERIES: Categories = Categories::of_family(6);

const fn row(name: &'static str, since: &'static str, arity: i16) -> Row {
    Row::new(name, Group::Family("timeseries"), since, arity).categories(&[TIMESERIES])
}

const BY_LABEL: Traits = Traits::READS_BY_PATTERN.union(Traits::GATHERS);

const READ: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RO, K::ACCESS])];
const UPDATE: &[KeySpec] = &[KeySpec::at(1).flags(&[K::RW, K::UPDATE])];
const BOTH: &[KeySpec] =
    &[KeySpec::at(1).flags(&[K::RW, K::ACCESS, K::UPDATE]), KeySpec::at(2).flags(&[K::RW, K::UPDATE])];

const KEY: Arg = key("key", 0);
const POLICIES: &[Arg] = &[
    word("block", "BLOCK"),
    word("first", "FIRST"),
    word("last", "LAST"),
    word("min", "MIN"),
    word("max", "MAX"),
    word("sum", "SUM"),
];
const RETENTION: Arg = integer("retention").token("RETENTION").optional();
const ENCODING: Arg = oneof("encoding", &[word("compressed", "COMPRESSED"), word("uncompressed", "UNCOMPRESSED")])
    .token("ENCODING")
    .optional();
const CHUNK_SIZE: Arg = integer("size").token("CHUNK_SIZE").optional();
const POLICY: Arg = oneof("policy", POLICIES).token("DUPLICATE_POLICY").optional();
const IGNORE: Arg = block("ignore", &[integer("max-time-diff"), double("max-value-diff")]).token("IGNORE").optional();
const LABELS: Arg = block("labels", &[string("label"), string("value")]).token("LABELS").multiple().optional();
const INCREMENT: &[Arg] = &[
    KEY,
    double("value"),
    string("timestamp").token("TIMESTAMP").optional(),
    RETENTION,
    ENCODING,
    CHUNK_SIZE,
    POLICY,
    IGNORE,
    LABELS,
];

const FROM: Arg = string("from-timestamp");
const TO: Arg = string("to-timestamp");
const LATEST: Arg = word("latest", "LATEST").optional();
const BY_TIME: Arg = integer("timestamp").token("FILTER_BY_TS").multiple().optional();
const BY_VALUE: Arg = block("values", &[double("min"), double("max")]).token("FILTER_BY_VALUE").optional();
const COUNT: Arg = integer("count").token("COUNT").optional();
const AGGREGATION: Arg = block(
    "aggregation",
    &[
        string("align").token("ALIGN").optional(),
        string("aggregators").token("AGGREGATION"),
        integer("bucket-duration"),
        string("bucket-timestamp").token("BUCKETTIMESTAMP").optional(),
        word("empty", "EMPTY").optional(),
    ],
)
.optional();
const SHOWN_LABELS: Arg =
    oneof("labels", &[word("withlabels", "WITHLABELS"), string("label").token("SELECTED_LABELS").multiple()])
        .optional();
const FILTER: Arg = string("filter").token("FILTER").multiple();
const GROUP: Arg = block("group", &[string("label").token("GROUPBY"), string("reducer").token("REDUCE")]).optional();
const RANGE: &[Arg] = &[KEY, FROM, TO, LATEST, BY_TIME, BY_VALUE, COUNT, AGGREGATION];
const EXCLUDEEMPTY: Arg = word("excludeempty", "EXCLUDEEMPTY").optional();
const MRANGE: &[Arg] =
    &[FROM, TO, LATEST, BY_TIME, BY_VALUE, SHOWN_LABELS, COUNT, AGGREGATION, EXCLUDEEMPTY, FILTER, GROUP];

const ADDS: Traits = Traits::FOLLOWS_LINKS.union(Traits::COMPARES_TIME);
const ADD_COST: &str =
    "O(R), R = compaction rules. A sample out of order also costs one chunk, and one bucket per rule.";
const RANGE_COST: &str = "O(log(N)+M), N = chunks of the series, M = samples in the chunks that are read.";
const MRANGE_COST: &str = "That of TS.QUERYINDEX, and of TS.RANGE for each series that matches.";
const INDEX_COST: &str = "O(N), N = series that match the most selective filter with values.";

pub static ROWS: &[Row] = &[
    row("ts._part", "1.0.0", -4)
        .summary("Internal: answer a label query for some slots of a cluster")
        .complexity("That of the query.")
        .flags(&[F::READONLY, F::ADMIN, F::NOSCRIPT])
        .traits(BY_LABEL)
        .syscmd()
        .args(&[string("scope"), integer("db"), string("command").multiple()]),
    row("ts.add", "1.0.0", -4)
        .summary("Add a sample to a time series")
        .complexity(ADD_COST)
        .flags(&[F::WRITE, F::DENYOOM])
        .traits(ADDS)
        .keys(UPDATE)
        .args(&[
            KEY,
            string("timestamp"),
            double("value"),
            RETENTION,
            ENCODING,
            CHUNK_SIZE,
            POLICY,
            oneof("on-duplicate", POLICIES).token("ON_DUPLICATE").optional(),
            IGNORE,
            LABELS,
        ]),
    row("ts.alter", "1.0.0", -2)
        .summary("Change the settings or labels of a time series")
        .complexity("O(N), N = labels and expired chunks.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .keys(UPDATE)
        .traits(Traits::DISCARDS)
        .args(&[KEY, RETENTION, CHUNK_SIZE, POLICY, IGNORE, LABELS]),
    row("ts.create", "1.0.0", -2)
        .summary("Create a time series")
        .complexity("O(N), N = labels.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::INSERT])])
        .args(&[KEY, RETENTION, ENCODING, CHUNK_SIZE, POLICY, IGNORE, LABELS]),
    row("ts.createrule", "1.0.0", -6)
        .summary("Create a compaction rule")
        .complexity("O(R), R = compaction rules.")
        .flags(&[F::WRITE, F::DENYOOM, F::FAST])
        .traits(Traits::FOLLOWS_LINKS)
        .keys(BOTH)
        .args(&[
            key("source", 0),
            key("destination", 1),
            string("aggregator").token("AGGREGATION"),
            integer("bucket-duration"),
            integer("align-timestamp").optional(),
        ]),
    row("ts.decrby", "1.0.0", -3)
        .summary("Add a sample that is lower than the last by an amount")
        .complexity(ADD_COST)
        .flags(&[F::WRITE, F::DENYOOM])
        .traits(ADDS)
        .keys(UPDATE)
        .args(INCREMENT),
    row("ts.del", "1.6.0", 4)
        .summary("Delete the samples of a time range")
        .complexity("O(N), N = chunks in the range; and up to five buckets per compaction rule.")
        .flags(&[F::WRITE])
        .traits(Traits::FOLLOWS_LINKS)
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::DELETE])])
        .args(&[KEY, FROM, TO]),
    row("ts.deleterule", "1.0.0", 3)
        .summary("Delete a compaction rule")
        .complexity("O(R), R = compaction rules.")
        .flags(&[F::WRITE, F::FAST])
        .keys(&[KeySpec::at(1).flags(&[K::RW, K::UPDATE]), KeySpec::at(2).flags(&[K::RW, K::UPDATE])])
        .args(&[key("source", 0), key("destination", 1)]),
    row("ts.get", "1.0.0", -2)
        .summary("Return the last sample of a time series")
        .complexity("O(1)")
        .flags(&[F::READONLY, F::FAST])
        .traits(Traits::FOLLOWS_LINKS)
        .keys(READ)
        .args(&[KEY, LATEST]),
    row("ts.incrby", "1.0.0", -3)
        .summary("Add a sample that is higher than the last by an amount")
        .complexity(ADD_COST)
        .flags(&[F::WRITE, F::DENYOOM])
        .traits(ADDS)
        .keys(UPDATE)
        .args(INCREMENT),
    row("ts.info", "1.0.0", -2)
        .summary("Describe a time series")
        .complexity("O(N), N = labels and compaction rules; with DEBUG also chunks.")
        .flags(&[F::READONLY, F::FAST])
        .traits(Traits::FOLLOWS_LINKS)
        .keys(READ)
        .args(&[KEY, word("debug", "DEBUG").optional()]),
    row("ts.madd", "1.0.0", -4)
        .summary("Add samples to existing time series")
        .complexity("That of TS.ADD for each sample.")
        .flags(&[F::WRITE, F::DENYOOM])
        .traits(ADDS.union(Traits::SPLITS_BY_SLOT))
        .keys(&[KeySpec::at(1).range(-1, 3, 0).flags(&[K::RW, K::UPDATE])])
        .args(&[block("sample", &[KEY, string("timestamp"), double("value")]).multiple()]),
    row("ts.mget", "1.0.0", -3)
        .summary("Return the last sample of each time series that matches label filters")
        .complexity(INDEX_COST)
        .flags(&[F::READONLY])
        .traits(BY_LABEL)
        .args(&[LATEST, SHOWN_LABELS, FILTER]),
    row("ts.mrange", "1.0.0", -4)
        .summary("Query a time range of each time series that matches label filters")
        .complexity(MRANGE_COST)
        .flags(&[F::READONLY])
        .traits(BY_LABEL)
        .args(MRANGE),
    row("ts.mrevrange", "1.4.0", -4)
        .summary("Query a time range of each time series that matches label filters, newest first")
        .complexity(MRANGE_COST)
        .flags(&[F::READONLY])
        .traits(BY_LABEL)
        .args(MRANGE),
    row("ts.queryindex", "1.0.0", -2)
        .summary("List the time series that match label filters")
        .complexity(INDEX_COST)
        .flags(&[F::READONLY])
        .traits(BY_LABEL)
        .args(&[string("filter").multiple()]),
    row("ts.range", "1.0.0", -4)
        .summary("Query a time range of a time series")
        .complexity(RANGE_COST)
        .flags(&[F::READONLY])
        .traits(Traits::FOLLOWS_LINKS)
        .keys(READ)
        .args(RANGE),
    row("ts.revrange", "1.4.0", -4)
        .summary("Query a time range of a time series, newest first")
        .complexity(RANGE_COST)
        .flags(&[F::READONLY])
        .traits(Traits::FOLLOWS_LINKS)
        .keys(READ)
        .args(RANGE),
];
