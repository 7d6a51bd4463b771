//! A single server: comparisons with Redis and Valkey, and tests that need special privileges.

mod commands;
mod compression;
mod descriptors;
mod migrate;
mod restart;
mod rewritten_config;
mod root;
mod slow_resolver;
mod stalled_disk;
mod stalled_readers;
mod syscall_filter;
