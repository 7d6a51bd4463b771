//! Attaches search indexes to a server. `docs/internals/search.md` has the design.
//!
//! | Module | Responsibility |
//! |---|---|
//! | `catalog`, `aliases`, `names` | The definitions, aliases and dictionaries, as one immutable value; its maps |
//! | `live` | The contents of one index, and the keys that it has yet to read |
//! | `routes`, `scan` | The indexes of a key; a pass over the keys |
//! | `cursors` | The open cursors of `FT.AGGREGATE` |
//! | `state` | A server's indexes, which follow the change feed |
//! | `linker`, `announcer`, `builder` | Background work: HNSW graphs, the catalog of a cluster, scans |
//! | [`commands`] | The handlers |
#![forbid(unsafe_code)]

mod aliases;
mod builder;
mod catalog;
pub mod commands;
mod cursors;
mod error;
mod linker;
mod live;
mod names;
mod routes;
mod scan;
mod state;

pub use self::builder::Builder;
pub use self::live::Status;
pub use self::state::Search;
