//! The limits and defaults of queries.

use super::INT_MAX;
use crate::kind::{choice, int};

choice! {
    /// The reply to a query that exceeds its time.
    OnTimeout {
        /// An error.
        Fail = "fail",
        /// An empty result.
        Return = "return",
    }
}

section! {
    /// Search.
    Search in search;

    /// Milliseconds that a query may run on each shard, unless it has a `TIMEOUT`. 0 means no limit.
    timeout: u32 = 500 => "search-timeout", int(0, INT_MAX);
    /// Whether a query that exceeds its time gets an error (`fail`), or an empty result with a warning in RESP3 (`return`).
    on_timeout: OnTimeout = OnTimeout::Fail => "search-on-timeout", choice();
    /// Milliseconds that a query waits for its index to be built, before it gets `LOADING`.
    build_wait: u32 = 5000 => "search-build-wait", int(0, INT_MAX);
    /// The dialect of a query without `DIALECT`.
    default_dialect: u32 = 1 => "search-default-dialect", int(1, 2);
    /// The most terms that a prefix, wildcard or fuzzy term expands to.
    max_prefix_expansions: u32 = 200 => "search-max-prefix-expansions", int(1, INT_MAX);
    /// The fewest characters of a prefix in a query.
    min_prefix: u32 = 2 => "search-min-prefix", int(1, INT_MAX);
    /// The largest sum of the offset and the count in `LIMIT`.
    max_search_results: u32 = 1_000_000 => "search-max-search-results", int(0, INT_MAX);
    /// Milliseconds after which an unused cursor is deleted. `MAXIDLE` can only lower it.
    cursor_max_idle: u32 = 300_000 => "search-cursor-max-idle", int(1, INT_MAX);
    /// The most open cursors of one index on one server.
    index_cursor_limit: u32 = 128 => "search-index-cursor-limit", int(0, INT_MAX);
}
