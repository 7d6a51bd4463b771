//! `CONFIG`, `MODULE` and `DEBUG`.

use crate::row::arg::{block, string, word};
use crate::row::{Flags as F, Group, Row};
use crate::traits::{Permit, Traits};

pub static ROWS: &[Row] = &[
    Row::new("config", Group::Server, "2.0.0", -2)
        .summary("Read and change the configuration")
        .complexity("Depends on the subcommand."),
    Row::new("config|check", Group::Server, "9.1.0", -2)
        .summary("Check that the server could restart with the binary and the files that are on its disk")
        .complexity("O(N), N = size of the configuration and state files.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::NO_MULTI])
        .traits(Traits::NEEDS_OWN_PORT)
        .args(&[word("details", "DETAILS").optional()]),
    Row::new("config|get", Group::Server, "2.0.0", -3)
        .summary("Read configuration directives")
        .complexity("O(N), N = configuration parameters provided.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .args(&[string("parameter").multiple()])
        .history(&[("7.0.0", "Takes several patterns.")]),
    Row::new("config|help", Group::Server, "5.0.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("config|info", Group::Server, "9.2.0", -3)
        .summary("Describe configuration directives: their types, flags and valid values")
        .complexity("O(N), N = configuration parameters.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .args(&[string("pattern").multiple()]),
    Row::new("config|resetstat", Group::Server, "2.0.0", 2)
        .summary("Reset the INFO statistics")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"]),
    Row::new("config|rewrite", Group::Server, "2.8.0", 2)
        .summary("Write the running configuration to the configuration file")
        .complexity("O(1)")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"]),
    Row::new("config|set", Group::Server, "2.0.0", -4)
        .summary("Change configuration directives at run time")
        .complexity("O(N), N = configuration parameters provided.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .args(&[block("data", &[string("parameter"), string("value")]).multiple()])
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .history(&[("7.0.0", "Takes several settings.")]),
    Row::new("config|setlocal", Group::Server, "9.1.0", -4)
        .summary("Override shared directives on this node, without saving them")
        .complexity("O(N), N = configuration parameters provided.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::NO_MULTI])
        .traits(Traits::NEEDS_OWN_PORT)
        .args(&[block("data", &[string("parameter"), string("value")]).multiple()]),
    Row::new("config|unshare", Group::Server, "9.1.0", 3)
        .summary("Return the users or a directive from the shared configuration to each node's files")
        .complexity("O(N), N = size of the shared configuration.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::NO_MULTI])
        .args(&[string("item")]),
    Row::new("syncconfig", Group::Server, "9.1.0", -2)
        .summary("Offer the shared configuration to this node (internal)")
        .complexity("O(N), N = size of the shared configuration.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE, F::NO_MULTI])
        .traits(Traits::NEEDS_OWN_PORT)
        .syscmd()
        .args(&[string("value"), string("base").optional()]),
    Row::new("debug", Group::Server, "1.0.0", -2)
        .summary("Debugging commands for developers and test suites")
        .complexity("Depends on the subcommand.")
        .flags(&[F::ADMIN, F::NOSCRIPT, F::LOADING, F::STALE])
        .permit(Permit::Debug)
        .syscmd(),
    Row::new("module", Group::Server, "4.0.0", -2)
        .summary("Module commands (modules cannot be loaded)")
        .complexity("Depends on the subcommand."),
    Row::new("module|help", Group::Server, "5.0.0", 2)
        .summary("List the subcommands and their syntax")
        .complexity("O(1)")
        .flags(&[F::LOADING, F::STALE]),
    Row::new("module|list", Group::Server, "4.0.0", 2)
        .summary("List the built-in modules")
        .complexity("O(N), N = loaded modules.")
        .flags(&[F::ADMIN, F::NOSCRIPT])
        .tips(&["nondeterministic_output_order"]),
    Row::new("module|load", Group::Server, "4.0.0", -3)
        .summary("Load a module (not supported)")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT])
        .permit(Permit::Modules)
        .args(&[string("path"), string("arg").optional().multiple()]),
    Row::new("module|loadex", Group::Server, "7.0.0", -3)
        .summary("Load a module with settings and arguments (not supported)")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT])
        .permit(Permit::Modules)
        .args(&[
            string("path"),
            block("configs", &[string("name"), string("value")]).token("CONFIG").optional().multiple_token(),
            string("args").token("ARGS").optional().multiple(),
        ]),
    Row::new("module|unload", Group::Server, "4.0.0", 3)
        .summary("Unload a module (not supported)")
        .complexity("O(1)")
        .flags(&[F::NO_ASYNC_LOADING, F::ADMIN, F::NOSCRIPT])
        .permit(Permit::Modules)
        .args(&[string("name")]),
];
