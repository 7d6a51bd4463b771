//! The slow tier's tests of the real binary, run by `.ci/verify [AREA...]`. Each directory is an area.
//!
//! These tests may wait for failure timeouts and may need Valkey, Redis, client libraries or root. A missing prerequisite fails the
//! test.

#[path = "../support/mod.rs"]
mod support;

mod active_active;
mod clients;
mod cluster;
mod console;
mod group;
mod kubernetes;
mod manual;
mod operations;
mod partitions;
mod persistence;
mod power;
mod proxy;
mod replication;
mod scripts;
mod sentinel;
mod server;
mod stress;
mod tls;
mod tools;
mod upgrade;
