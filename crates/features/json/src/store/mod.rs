//! How a document is stored.
//!
//! A value of up to a kilobyte is one byte string, with everything inside it ([`packed`]). A larger array or object is a tree of
//! pages, and a page holds its small values inline and links to the large ones. A larger string is a tree of chunks.
//!
//! ```text
//!   {"id":7,"log":[…a million entries…],"tags":["a","b"]}
//!
//!   object ─► page [ id 7 │ log ● │ tags ["a","b"] ]
//!                             └─► array ─► tree ─┬─► page [ entry │ entry │ … ]
//!                                                └─► …
//! ```
//!
//! Invariants:
//! 1. A clone copies at most a kilobyte. An edit after it copies the pages and tree nodes on the way to the edited value.
//! 2. Members keep the order in which they were added, and their names are unique.
//! 3. Strings and names are valid UTF-8, and floats are finite.
//!
//! Costs: finding, replacing, adding or removing a child is O(log n) in the size of its container, at each level of nesting.
//! A container that shrinks keeps its pages; only empty ones are freed.

mod collection;
mod node;
mod number;
pub mod packed;
mod page;
mod text;
mod tree;
mod view;

pub use self::collection::Collection;
pub use self::node::{Large, Link, Node, Ref};
pub use self::number::Number;
pub use self::page::{Cursor, Page};
pub use self::tree::Footprint;
pub use self::view::{Container, Entries, Kind, Numbers, View};

/// The most arrays and objects that may enclose each other. It bounds every recursion over a document.
pub const MAX_DEPTH: usize = 128;
