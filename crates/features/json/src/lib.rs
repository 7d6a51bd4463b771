//! JSON documents and the `JSON.*` commands.
//!
//! ```text
//!   text ── parse ──► store ── print ──► text        the stored form: compact, and shared between clones
//!                       ▲
//!   commands ── path ───┘                            a path finds values, and a handler reads or edits them
//! ```
//!
//! Every write is deterministic, so commands are propagated as they are.
#![forbid(unsafe_code)]

mod change;
mod commands;
mod document;
mod error;
pub mod hostile;
#[cfg(test)]
mod model;
mod parse;
mod path;
mod print;
pub mod read;
mod store;
mod table;
pub mod write;

use command::family::Family;

/// What Redis ships as the module `ReJSON`.
pub static FAMILY: Family = Family {
    module: "ReJSON",
    version: 80200,
    libraries: &["rejson.so", "librejson.so"],
    categories: &[(table::JSON, "json")],
    types: &[&document::TYPE],
    aux: &[],
    rows: &[table::ROWS],
    handlers: &[commands::HANDLERS],
};

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_hold() {
        static ALL: &[&Family] = &[&FAMILY];
        command::family::install(ALL);
        conformance::local::check_pages(concat!(env!("CARGO_MANIFEST_DIR"), "/src"), ::commands::HANDLERS);
    }
}
