//! Search without a server: the `FT.*` command table, the [`index`] structures and the query [`engine`]. The handlers are in
//! `search-driver`, so that tools can use this crate without linking a server.
#![forbid(unsafe_code)]

pub mod engine;
pub mod index;
mod rows;

use command::family::Family;
use value::extension::AuxType;

/// The record with the definitions of all indexes.
pub const DEFINITIONS: AuxType = AuxType { name: "ft_index0", version: 23 };

/// What Redis ships as the module `search`.
pub static FAMILY: Family = Family {
    module: "search",
    version: 80200,
    libraries: &["redisearch.so"],
    categories: &[(rows::SEARCH, "search")],
    types: &[],
    aux: Some(DEFINITIONS),
    rows: &[rows::ROWS],
    handlers: &[],
};
