//! Paths into documents: JSONPath, which starts with `$`, and the legacy syntax.
//!
//! Both have one grammar, and a legacy path only lacks the `$`. They differ in the replies of the commands. The dialect is that of
//! Redis; what Redis leaves open follows RFC 9535.

mod select;
mod syntax;

pub use self::select::{Budget, Location, Match};
pub use self::syntax::{MAX_PATH_BYTES, Path, Selector};
