//! What every program knows of search: the `FT.*` commands and the ID of its RDB record. The handlers are in `search-driver`.
#![forbid(unsafe_code)]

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
