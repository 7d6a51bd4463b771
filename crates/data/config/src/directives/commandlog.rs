//! The logs of slow commands, large requests and large replies.

use super::{INT_MAX, LONG_MAX};
use crate::kind::{int, signed_memory};

section! {
    /// Command logs.
    Commandlog in commandlog, [shared];

    /// Slow log threshold in microseconds; -1 disables the slow log.
    execution_slower_than: i64 = 10000 => "commandlog-execution-slower-than" | "slowlog-log-slower-than",
        int(-1, LONG_MAX);
    /// Maximum entries in the slow log.
    slow_execution_max_len: u64 = 128 => "commandlog-slow-execution-max-len" | "slowlog-max-len", int(0, LONG_MAX);
    /// Size threshold of the large request log, in bytes; -1 disables it.
    request_larger_than: i64 = 1 << 20 => "commandlog-request-larger-than", signed_memory(-1);
    /// Maximum entries in the large request log.
    large_request_max_len: u64 = 128 => "commandlog-large-request-max-len", int(0, LONG_MAX);
    /// Size threshold of the large reply log, in bytes; -1 disables it.
    reply_larger_than: i64 = 1 << 20 => "commandlog-reply-larger-than", signed_memory(-1);
    /// Maximum entries in the large reply log.
    large_reply_max_len: u64 = 128 => "commandlog-large-reply-max-len", int(0, LONG_MAX);
    /// Maximum arguments stored in a command log entry.
    entry_max_argc: u32 = 32 => "slowlog-entry-max-argc", int(2, INT_MAX);
    /// Maximum bytes stored per argument in a command log entry.
    entry_max_string_len: u64 = 128 => "slowlog-entry-max-string-len", int(1, LONG_MAX);
}
