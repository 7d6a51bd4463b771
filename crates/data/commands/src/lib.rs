//! The data commands: one directory per type, one file per command, and an executable spec beside each (`get.rs`,
//! `get.md`).
//!
//! A handler is a function of its declared keys, its arguments, the time and a source of randomness. It writes its reply to
//! [`Context::reply`](command::context::Context) and records its effects. It sees no client, socket, lock or clock.
//!
//! Invariants, checked by the property tests in crate `conformance`:
//!
//! 1. A handler that returns an error has changed nothing.
//! 2. It touches only the keys that its key specification names.
//! 3. Replaying what it propagates on the previous keyspace yields the current keyspace.
#![forbid(unsafe_code)]

mod array;
mod bitmap;
mod element_ttl;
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

use command::binding::{Binding, Class, Handlers};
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

/// The handler of a command, which may be a family's, by its full name.
pub fn find(name: &str) -> Option<&'static Binding> {
    static BY_NAME: LazyLock<BTreeMap<&str, &Binding>> =
        LazyLock::new(|| TABLE.iter().flat_map(|list| list.iter()).map(|binding| (binding.name, binding)).collect());
    BY_NAME.get(name).copied().or_else(|| command::family::handler(name))
}

/// [`find`] and [`class_of`], for the harness in crate `conformance`.
pub const HANDLERS: Handlers = Handlers { find, class_of };

/// What a command with these arguments locks: [`Class::Patterns`] is decided here.
#[inline]
pub fn class_of(class: Class, args: &Args<'_>) -> Class {
    match class {
        Class::Patterns if keys::sort::names_further_keys(args) => Class::Global,
        Class::Patterns => Class::Keys,
        class => class,
    }
}
