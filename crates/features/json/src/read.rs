//! Read access to documents, for search indexes.

use resp::Error;
use smallvec::SmallVec;
use value::{Typed, Value};

use crate::document::Document;
use crate::path::Budget;
pub use crate::path::Path;
pub use crate::print::compact;
pub use crate::store::{Ref, View};

/// The root of a value that is a JSON document.
pub fn root(value: &Value) -> Option<Ref<'_>> {
    Document::of(value).map(|document| document.0.get())
}

/// The matches of a path, within the work limits of `JSON.GET`.
pub fn select<'a>(path: &'a Path<'a>, root: Ref<'a>) -> Result<SmallVec<Ref<'a>, 1>, Error> {
    path.values(root, &mut Budget::new(root, path.text.len()))
}

/// Whether a path can have several matches.
pub fn is_multi_valued(path: &Path<'_>) -> bool {
    !path.is_root() && path.last_static_step().is_none()
}

/// The value that `JSON.SET` stores for a text.
pub fn document(text: &[u8]) -> Option<Value> {
    crate::parse::parse(text).ok().map(|parsed| Document(parsed.value).wrap())
}
