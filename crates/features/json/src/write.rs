//! Write access to documents, for active-active sites.

use keyspace::{Key, Space};
use value::{Typed, Value};

pub use crate::change::{Action, Change, Changes, Child, Log};
pub use crate::commands::logging_handler;
use crate::document::Document;
pub use crate::parse::{Parsed, parse};
pub use crate::path::MAX_PATH_BYTES;
pub use crate::store::{Kind, MAX_DEPTH, Node, Number};

/// The value of a key that holds this document. It must not nest deeper than [`MAX_DEPTH`].
pub fn value(root: Node) -> Value {
    Document(root).wrap()
}

/// The document under a key, for a change that the caller journals.
pub fn root<'s>(space: &'s mut Space<'_>, key: &Key<'_>) -> Option<&'s mut Node> {
    space.edit::<Document>(key).ok().flatten().map(|document| &mut document.0)
}
