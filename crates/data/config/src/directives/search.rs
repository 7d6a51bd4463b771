//! The limits and defaults of queries.

use super::{INT_MAX, LONG_MAX};
use crate::kind::{anything, choice, int, text};

const TUNING: &str = "It tunes the internals of Redis' search module.";

choice! {
    /// The reply to a query that exceeds its time.
    OnTimeout {
        /// An error.
        Fail = "fail",
        /// An empty result.
        Return = "return",
    }
}

choice! {
    /// The ranking of a query without `SCORER`.
    DefaultScorer {
        /// BM25.
        Bm25Std = "BM25STD",
        /// BM25, divided by the best score.
        Bm25StdNorm = "BM25STD.NORM",
        /// BM25, bounded by the hyperbolic tangent.
        Bm25StdTanh = "BM25STD.TANH",
        /// BM25 without the length of the document.
        Bm25 = "BM25",
        /// TF-IDF, divided by the document's highest term frequency.
        TfIdf = "TFIDF",
        /// TF-IDF, divided by the length of the document.
        TfIdfDocNorm = "TFIDF.DOCNORM",
        /// The sum of the terms' frequencies, and the best branch of a union.
        DisMax = "DISMAX",
        /// The document's own score.
        DocScore = "DOCSCORE",
    }
}

section! {
    /// Search.
    Search in search, [shared];

    /// Milliseconds that a query may run on each shard, unless it has a `TIMEOUT`. 0 means no limit.
    timeout: u32 = 500 => "search-timeout", int(0, INT_MAX);
    /// Whether a query that exceeds its time gets an error (`fail`), or an empty result with a warning in RESP3 (`return`).
    on_timeout: OnTimeout = OnTimeout::Fail => "search-on-timeout", choice();
    /// Milliseconds that a query waits for its index to be built, before it gets `LOADING`.
    build_wait: u32 = 5000 => "search-build-wait", int(0, INT_MAX);
    /// The dialect of a query without `DIALECT`.
    default_dialect: u32 = 1 => "search-default-dialect", int(1, 4);
    /// The most terms that a prefix, wildcard or fuzzy term expands to; the rest are ignored, with a warning only in RESP3. 0 means no limit.
    max_prefix_expansions: u32 = 0 => "search-max-prefix-expansions" | "search-max-expansions", int(0, INT_MAX);
    /// The fewest characters of a prefix, suffix or infix in a query. A shorter one matches nothing.
    min_prefix: u32 = 1 => "search-min-prefix", int(1, INT_MAX);
    /// The most results that `FT.SEARCH` can page through. -1 means no limit.
    max_search_results: i64 = 1_000_000 => "search-max-search-results", int(-1, LONG_MAX);
    /// The largest count in a `LIMIT` of `FT.AGGREGATE`. -1 means no limit.
    max_aggregate_results: i64 = -1 => "search-max-aggregate-results", int(-1, LONG_MAX);
    /// The rows of each read of a cursor without `COUNT`.
    cursor_read_size: u32 = 1000 => "search-cursor-read-size", int(1, INT_MAX);
    /// Milliseconds after which an unused cursor is deleted. `MAXIDLE` can only lower it.
    cursor_max_idle: u32 = 300_000 => "search-cursor-max-idle", int(1, INT_MAX);
    /// The most open cursors of one index on one server.
    index_cursor_limit: u32 = 128 => "search-index-cursor-limit", int(0, INT_MAX);
    /// The fewest bytes of a word that is found through its stem.
    min_stem_len: u32 = 4 => "search-min-stem-len", int(2, INT_MAX);
    /// The scorer of a query without `SCORER`.
    default_scorer: DefaultScorer = DefaultScorer::Bm25Std => "search-default-scorer", choice();
    /// The factor of `BM25STD.TANH` in a query that gives none.
    bm25std_tanh_factor: u16 = 4 => "search-bm25std-tanh-factor", int(1, 10_000);

    /// A dictionary for Chinese.
    friso_ini: Vec<u8> = Vec::new() => "search-friso-ini", text(anything), accepted "Chinese is split with a built-in dictionary.";
    /// Threads for queries.
    workers: Vec<u8> = b"0".into() => "search-workers", text(anything), accepted TUNING;
    /// Threads of a cluster's coordinator.
    coordinator_threads: Vec<u8> = b"20".into() => "search-threads", text(anything), accepted TUNING;
    /// I/O threads of a cluster's coordinator.
    coordinator_io_threads: Vec<u8> = b"1".into() => "search-io-threads", text(anything), accepted TUNING;
    /// Threads for indexing.
    index_threads: Vec<u8> = b"8".into() => "search-index-threads", text(anything), accepted TUNING;
    /// Threads while data are loaded.
    min_operation_workers: Vec<u8> = b"4".into() => "search-min-operation-workers", text(anything), accepted TUNING;
    /// Threads that prefer queries.
    workers_priority_bias_threshold: Vec<u8> = b"1".into() => "search-workers-priority-bias-threshold", text(anything), accepted TUNING;
    /// Tokenizing on other threads.
    concurrent_write_mode: Vec<u8> = b"no".into() => "search-concurrent-write-mode", text(anything), accepted TUNING;
    /// Connections to each shard.
    conn_per_shard: Vec<u8> = b"0".into() => "search-conn-per-shard", text(anything), accepted TUNING;
    /// Replies of shards that a cursor buffers.
    cursor_reply_threshold: Vec<u8> = b"1".into() => "search-cursor-reply-threshold", text(anything), accepted TUNING;
    /// The wait for a cluster's shards.
    topology_validation_timeout: Vec<u8> = b"30000".into() => "search-topology-validation-timeout", text(anything), accepted TUNING;
    /// Pauses of a build.
    bg_index_sleep_gap: Vec<u8> = b"100".into() => "search-bg-index-sleep-gap", text(anything), accepted TUNING;
    /// Pauses of indexing during a load.
    indexer_yield_every_ops: Vec<u8> = b"1000".into() => "search-indexer-yield-every-ops", text(anything), accepted TUNING;
    /// Turns garbage collection off.
    no_gc: Vec<u8> = b"no".into() => "search-no-gc", text(anything), accepted TUNING;
    /// The batch of garbage collection.
    gc_scan_size: Vec<u8> = b"100".into() => "search-gc-scan-size", text(anything), accepted TUNING;
    /// The interval of garbage collection.
    fork_gc_run_interval: Vec<u8> = b"30".into() => "search-fork-gc-run-interval", text(anything), accepted TUNING;
    /// The interval of garbage collection after a failure.
    fork_gc_retry_interval: Vec<u8> = b"5".into() => "search-fork-gc-retry-interval", text(anything), accepted TUNING;
    /// The deletions that start a garbage collection.
    fork_gc_clean_threshold: Vec<u8> = b"100".into() => "search-fork-gc-clean-threshold", text(anything), accepted TUNING;
    /// Garbage collection of numeric trees.
    fork_gc_clean_numeric_empty_nodes: Vec<u8> = b"yes".into() => "search-fork-gc-clean-numeric-empty-nodes", text(anything), accepted TUNING;
    /// A delay of garbage collection, for tests.
    fork_gc_sleep_before_exit: Vec<u8> = b"0".into() => "search-fork-gc-sleep-before-exit", text(anything), accepted TUNING;
    /// Turns memory pools off.
    no_mem_pools: Vec<u8> = b"no".into() => "search-no-mem-pools", text(anything), accepted TUNING;
    /// The size of the document table.
    max_doctablesize: Vec<u8> = b"1000000".into() => "search-max-doctablesize", text(anything), accepted TUNING;
    /// Skips unchanged fields in updates.
    partial_indexed_docs: Vec<u8> = b"no".into() => "search-partial-indexed-docs", text(anything), accepted TUNING;
    /// Uncompressed posting lists.
    raw_docid_encoding: Vec<u8> = b"no".into() => "search-raw-docid-encoding", text(anything), accepted TUNING;
    /// The size from which a union uses a heap.
    union_iterator_heap: Vec<u8> = b"20".into() => "search-union-iterator-heap", text(anything), accepted TUNING;
    /// Vectors that may wait for a graph.
    tiered_hnsw_buffer_limit: Vec<u8> = b"1024".into() => "search-tiered-hnsw-buffer-limit", text(anything), accepted TUNING;
    /// The growth of vector indexes.
    vss_max_resize: Vec<u8> = b"0".into() => "search-vss-max-resize", text(anything), accepted TUNING;
    /// The distance between the values of a text field.
    multi_text_slop: Vec<u8> = b"100".into() => "search-multi-text-slop", text(anything), accepted TUNING;
    /// The shortest word with a phonetic form.
    min_phonetic_term_len: Vec<u8> = b"3".into() => "search-min-phonetic-term-len", text(anything), accepted TUNING;
    /// What a query does when memory is short.
    on_oom: Vec<u8> = b"return".into() => "search-on-oom", text(anything), accepted TUNING;
    /// Features under development.
    enable_unstable_features: Vec<u8> = b"no".into() => "search-enable-unstable-features", text(anything), accepted TUNING;
    /// Compression of numbers.
    numeric_compress: Vec<u8> = b"no".into() => "search-_numeric-compress", text(anything), accepted TUNING;
    /// The depth of cached numeric ranges.
    numeric_ranges_parents: Vec<u8> = b"0".into() => "search-_numeric-ranges-parents", text(anything), accepted TUNING;
    /// Freeing indexes in the background.
    free_resource_on_thread: Vec<u8> = b"yes".into() => "search-_free-resource-on-thread", text(anything), accepted TUNING;
    /// Times in profiles.
    print_profile_clock: Vec<u8> = b"yes".into() => "search-_print-profile-clock", text(anything), accepted TUNING;
    /// The order of intersections.
    prioritize_intersect_union_children: Vec<u8> = b"no".into() => "search-_prioritize-intersect-union-children", text(anything), accepted TUNING;
}
