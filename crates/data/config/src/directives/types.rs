//! The defaults of time series, Bloom filters and cuckoo filters.

use command::context::DefaultRule;

use super::LONG_MAX;
use crate::kind::{choice, int, real, text};
use crate::reason::{self, Reason};

choice! {
    /// What a new sample does to one with the same timestamp.
    DuplicatePolicy {
        /// It is refused.
        Block = "block",
        /// The new value is kept.
        Last = "last",
        /// The old value is kept.
        First = "first",
        /// The lower value is kept.
        Min = "min",
        /// The higher value is kept.
        Max = "max",
        /// The values are added.
        Sum = "sum",
    }
}

choice! {
    /// How the chunks of a series store their samples.
    Encoding {
        /// As differences.
        Compressed = "compressed",
        /// In 16 bytes each.
        Uncompressed = "uncompressed",
    }
}

fn rules(text: &[u8]) -> Result<(), Reason> {
    DefaultRule::parse_all(text).map(drop).ok_or(reason::COMPACTION_POLICY)
}

section! {
    /// Time series and filters.
    Types in types, [shared];

    /// The `RETENTION` of new series, in milliseconds. 0 keeps all samples.
    ts_retention_policy: u64 = 0 => "ts-retention-policy", int(0, LONG_MAX);
    /// The `DUPLICATE_POLICY` of series that have none. Unless it is `block`, it becomes a series' own at the next write.
    ts_duplicate_policy: DuplicatePolicy = DuplicatePolicy::Block => "ts-duplicate-policy", choice();
    /// The `CHUNK_SIZE` of new series. It is rounded up to a multiple of 8.
    ts_chunk_size_bytes: u32 = 4096 => "ts-chunk-size-bytes", int(48, 1 << 20);
    /// The first limit of `IGNORE` for new series, in milliseconds.
    ts_ignore_max_time_diff: u64 = 0 => "ts-ignore-max-time-diff", int(0, LONG_MAX);
    /// The second limit of `IGNORE` for new series.
    ts_ignore_max_val_diff: f64 = 0.0 => "ts-ignore-max-val-diff", real(0.0, f64::MAX);
    /// The compaction rules of series that `TS.ADD`, `TS.INCRBY` or `TS.DECRBY` creates, such as `max:1M:1h;avg:1h:30d`.
    ts_compaction_policy: Vec<u8> = Vec::new() => "ts-compaction-policy", text(rules);
    /// The `ENCODING` of the series that `ts-compaction-policy` creates.
    ts_encoding: Encoding = Encoding::Compressed => "ts-encoding", choice();
    /// The threads for label queries in a cluster.
    ts_num_threads: u32 = 3 => "ts-num-threads", int(1, 1024), accepted "Label queries use the server's own threads.";
    /// The error rate of Bloom filters that are created without one.
    bf_error_rate: f64 = 0.01 => "bf-error-rate", real(f64::MIN_POSITIVE, 1.0f64.next_down());
    /// The capacity of Bloom filters that are created without one.
    bf_initial_size: u64 = 100 => "bf-initial-size", int(1, LONG_MAX);
    /// The `EXPANSION` of new Bloom filters. With 0 they do not scale.
    bf_expansion_factor: u32 = 2 => "bf-expansion-factor", int(0, 32768);
    /// The capacity of cuckoo filters that are created without one.
    cf_initial_size: u64 = 1024 => "cf-initial-size", int(2, LONG_MAX);
    /// The `BUCKETSIZE` of new cuckoo filters.
    cf_bucket_size: u8 = 2 => "cf-bucket-size", int(1, 255);
    /// The `MAXITERATIONS` of new cuckoo filters.
    cf_max_iterations: u16 = 20 => "cf-max-iterations", int(1, 65535);
    /// The `EXPANSION` of new cuckoo filters. With 0 they do not scale.
    cf_expansion_factor: u16 = 1 => "cf-expansion-factor", int(0, 32768);
    /// The most sub-filters that a cuckoo filter grows to.
    cf_max_expansions: u32 = 32 => "cf-max-expansions", int(1, 65536);
}
