//! The data commands: one folder per type, one file per verb, and beside each file its literate spec (`get.rs`, `get.md`).
//!
//! A handler is a function of the keys that its row declares, its arguments, the time and some randomness; it answers into
//! [`Context::reply`](command::context::Context) and records its effects. It knows no client, no socket, no lock, no clock.
//!
//! Invariants, held by the laws in crate `conformance`:
//!
//! 1. A handler that answers an error has changed nothing.
//! 2. It touches no key that its key specification does not name.
//! 3. What it propagates, executed on a copy of the keyspace as it was, gives the keyspace as it is.
#![forbid(unsafe_code)]

mod array;
mod bitmap;
mod geo;
mod hash;
mod hyperloglog;
mod keys;
mod list;
mod options;
mod set;
mod stream;
mod string;
#[cfg(test)]
mod testing;
mod vector_set;
mod zset;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use command::binding::{Binding, Class};
use resp::args::Args;

pub use keys::clusterscan::ClusterScan;
pub use keys::randomkey::Draw;
pub use keys::scan::{Scan, Walk};

/// The handlers of all data commands, type by type.
pub const TABLE: &[&[Binding]] = &[
    bitmap::TABLE,
    geo::TABLE,
    hash::TABLE,
    hyperloglog::TABLE,
    keys::TABLE,
    list::TABLE,
    set::TABLE,
    stream::TABLE,
    string::TABLE,
    vector_set::TABLE,
    array::TABLE,
    zset::TABLE,
];

/// The handler of a command, by its full name.
pub fn find(name: &str) -> Option<&'static Binding> {
    static BY_NAME: LazyLock<BTreeMap<&str, &Binding>> =
        LazyLock::new(|| TABLE.iter().flat_map(|list| list.iter()).map(|binding| (binding.name, binding)).collect());
    BY_NAME.get(name).copied()
}

/// What a command with these arguments locks: [`Class::Patterns`] is decided here.
pub fn class_of(class: Class, args: &Args<'_>) -> Class {
    match class {
        Class::Patterns if keys::sort::names_further_keys(args) => Class::World,
        Class::Patterns => Class::Keys,
        class => class,
    }
}
