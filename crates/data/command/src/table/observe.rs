//! Logs, latency and memory: `COMMANDLOG`, `SLOWLOG`, `LATENCY`, `MEMORY`.

use crate::keyspec::{KeyFlags as K, KeySpec};
use crate::row::arg::{block, integer, key, oneof, string, word};
use crate::row::{Flags as F, Group, Row};

pub static ROWS: &[Row] = &[
    Row::new("commandlog", Group::Server, "8.1.0", -2)
        .summary("Logs of slow commands, large requests and large replies")
        .complexity("Depends on the subcommand."),
    Row::new("commandlog|get", Group::Server, "8.1.0", 4)
        .summary("Show entries of a command log")
        .complexity("O(N), N = entries returned.")
        .flags(&[F::ADMIN, F::LOADING, F::STALE])
        .args(&[
            integer("count"),
            oneof(
                "type",
                &[word("slow", "SLOW"), word("large-request", "LARGE-REQUEST"), word("large-reply", "LARGE-REPLY")],
            ),
        ])
        .tips(&["request_policy:all_nodes", "nondeterministic_output"]),
    Row::new("commandlog|help", Group::Server, "8.1.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("commandlog|len", Group::Server, "8.1.0", 3)
        .summary("Count the entries of a command log")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::LOADING, F::STALE])
        .args(&[oneof(
            "type",
            &[word("slow", "SLOW"), word("large-request", "LARGE-REQUEST"), word("large-reply", "LARGE-REPLY")],
        )])
        .tips(&["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"]),
    Row::new("commandlog|reset", Group::Server, "8.1.0", 3)
        .summary("Empty a command log")
        .complexity("O(N), N = entries in the commandlog.")
        .flags(&[F::ADMIN, F::LOADING, F::STALE])
        .args(&[oneof(
            "type",
            &[word("slow", "SLOW"), word("large-request", "LARGE-REQUEST"), word("large-reply", "LARGE-REPLY")],
        )])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"]),
    Row::new("hotkeys", Group::Server, "8.6.0", -2)
        .summary("Track hot keys by CPU time and network traffic")
        .complexity("Depends on the subcommand."),
    Row::new("hotkeys|get", Group::Server, "8.6.0", 2)
        .summary("Return the hot keys found")
        .complexity("O(K), K = keys returned.")
        .flags(&[F::ADMIN, F::NOSCRIPT])
        .tips(&["nondeterministic_output", "request_policy:special", "response_policy:special"]),
    Row::new("hotkeys|help", Group::Server, "8.6.1", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("hotkeys|reset", Group::Server, "8.6.0", 2)
        .summary("Discard the hot key statistics")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT])
        .tips(&["request_policy:special"]),
    Row::new("hotkeys|start", Group::Server, "8.6.0", -2)
        .summary("Start tracking hot keys")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT])
        .args(&[
            block("metrics", &[integer("count"), word("cpu", "CPU").optional(), word("net", "NET").optional()])
                .token("METRICS"),
            integer("k").token("COUNT").optional(),
            integer("seconds").token("DURATION").optional(),
            integer("ratio").token("SAMPLE").optional(),
            block("slots", &[integer("count"), integer("slot").multiple()]).token("SLOTS").optional(),
        ])
        .tips(&["request_policy:special"]),
    Row::new("hotkeys|stop", Group::Server, "8.6.0", 2)
        .summary("Stop tracking hot keys")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT])
        .tips(&["request_policy:special"]),
    Row::new("latency", Group::Server, "2.8.13", -2)
        .summary("Latency monitoring")
        .complexity("Depends on the subcommand."),
    Row::new("latency|doctor", Group::Server, "2.8.13", 2)
        .summary("Return a readable latency analysis")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .tips(&["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"]),
    Row::new("latency|graph", Group::Server, "2.8.13", 3)
        .summary("Return an ASCII graph of an event's latency")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .args(&[string("event")])
        .tips(&["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"]),
    Row::new("latency|help", Group::Server, "2.8.13", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("latency|histogram", Group::Server, "7.0.0", -2)
        .summary("Return latency histograms of commands")
        .complexity("O(N), N = commands with latency information being retrieved.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .args(&[string("command").optional().multiple()])
        .tips(&["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"]),
    Row::new("latency|history", Group::Server, "2.8.13", 3)
        .summary("List the samples of an event")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .args(&[string("event")])
        .tips(&["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"]),
    Row::new("latency|latest", Group::Server, "2.8.13", 2)
        .summary("List the last and worst sample of every event")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .tips(&["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"]),
    Row::new("latency|reset", Group::Server, "2.8.13", -2)
        .summary("Reset the latency samples of events")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .args(&[string("event").optional().multiple()])
        .tips(&["request_policy:all_nodes", "response_policy:agg_sum"]),
    Row::new("memory", Group::Server, "4.0.0", -2)
        .summary("Memory diagnostics")
        .complexity("Depends on the subcommand."),
    Row::new("memory|doctor", Group::Server, "4.0.0", 2)
        .summary("Return a readable memory analysis")
        .complexity("O(1)")
        .tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"]),
    Row::new("memory|help", Group::Server, "4.0.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("memory|malloc-stats", Group::Server, "4.0.0", 2)
        .summary("Show the allocator's own report")
        .complexity("O(N), N = memory allocated; may be slow.")
        .flags(&[F::LOADING])
        .tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"]),
    Row::new("memory|purge", Group::Server, "4.0.0", 2)
        .summary("Ask the allocator to release free memory")
        .complexity("O(N), N = memory allocated; may be slow.")
        .flags(&[F::LOADING])
        .tips(&["request_policy:all_shards", "response_policy:all_succeeded"]),
    Row::new("memory|stats", Group::Server, "4.0.0", 2)
        .summary("Report what the memory is used for")
        .complexity("O(1)")
        .tips(&["nondeterministic_output", "request_policy:all_shards", "response_policy:special"]),
    Row::new("memory|usage", Group::Server, "4.0.0", -3)
        .summary("Estimate a key's memory usage in bytes")
        .complexity("O(1)")
        .flags(&[F::READONLY])
        .keys(&[KeySpec::at(2).flags(&[K::RO])])
        .args(&[key("key", 0), integer("count").token("SAMPLES").optional()]),
    Row::new("slowlog", Group::Server, "2.2.12", -2)
        .summary("Read and reset the slow log")
        .complexity("Depends on the subcommand."),
    Row::new("slowlog|get", Group::Server, "2.2.12", -2)
        .summary("Show entries of the slow log")
        .complexity("O(N), N = entries returned.")
        .flags(&[F::ADMIN, F::LOADING, F::STALE])
        .args(&[integer("count").optional()])
        .tips(&["request_policy:all_nodes", "nondeterministic_output"])
        .history(&[("4.0.0", "New: client IP address, port and name to the reply.")]),
    Row::new("slowlog|help", Group::Server, "6.2.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("slowlog|len", Group::Server, "2.2.12", 2)
        .summary("Count the entries of the slow log")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::LOADING, F::STALE])
        .tips(&["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"]),
    Row::new("slowlog|reset", Group::Server, "2.2.12", 2)
        .summary("Empty the slow log")
        .complexity("O(N), N = entries in the slowlog.")
        .flags(&[F::ADMIN, F::LOADING, F::STALE])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"]),
];
