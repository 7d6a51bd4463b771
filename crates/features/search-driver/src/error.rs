//! Error replies. Those that Redis has keep its text, which has no error code, because clients match on it.

use resp::Error;

pub const EXISTS: Error = Error::fixed("Index already exists");
/// Redis OM for Node.js drops an index before it creates it, and goes on only after this exact text.
pub const NOTHING_TO_DROP: Error = Error::fixed("Unknown Index name");
pub const ALIAS_EXISTS: Error = Error::fixed("Alias already exists");
pub const ALIAS_IS_INDEX: Error = Error::fixed("Alias conflicts with an existing index name");
pub const NO_ALIAS: Error = Error::fixed("Alias does not exist");
pub const CREATE_IN_OTHER_DB: Error = Error::fixed("Cannot create index on db != 0");
pub const OTHER_DB: Error = Error::fixed("ERR no such index: indexes exist only in database 0");
pub const NO_CURSOR: Error = Error::fixed("Cursor not found");
pub const NO_CURSOR_TO_DELETE: Error = Error::fixed("Cursor does not exist");
pub const TOO_MANY_CURSORS: Error = Error::fixed("ERR too many cursors for this index (search-index-cursor-limit)");
pub const CURSOR_MEMORY: Error =
    Error::fixed("ERR the rows of all open cursors would exceed maxmemory or proto-max-bulk-len");
pub const OPTION: Error = Error::fixed("Invalid option");
pub const NO_PERMISSION: Error = Error::fixed("NOPERM User does not have the required permissions to query the index");
pub const BUILDING: Error = Error::fixed("LOADING The index is being built; FT.INFO shows its progress");
/// A command that gets this resolves its index again, and returns it only after some seconds.
pub const STALE: Error = Error::fixed("TRYAGAIN The definition of the index is changing, or a primary cannot store it");

pub fn unsupported_command(name: &str, alternative: &str) -> Error {
    Error::foreign(format!("Unsupported search feature: {}. Use {alternative}", name.to_uppercase()).as_bytes())
}

pub fn no_index(name: &[u8]) -> Error {
    Error::composed(&[name, b": no such index"])
}
