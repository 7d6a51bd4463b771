//! Keeps a JSON document and its cells in step. [`crate::crdt::json`] says what the cells mean.
//!
//! | File | Job |
//! |---|---|
//! | `record.rs` | Turns the changes of a client's command into cells |
//! | `merge.rs`, `apply.rs`, `target.rs` | Store a peer's cells; change the document to what they show; journal that |
//! | `cells.rs`, `orphans.rs` | Read and store cells; remove those below a value that is gone |
//! | `folding.rs`, `contents.rs` | Store no value that the document has or hides; take contents back from the document |
//! | `index.rs` | Turns array indexes into names and back |

mod apply;
mod cells;
mod contents;
mod folding;
mod index;
mod merge;
mod orphans;
mod record;
mod target;
#[cfg(test)]
mod tests;

pub(crate) use cells::copy;
pub(crate) use contents::outgoing;
pub(crate) use folding::{convert, keep_expired_edits, settle};
pub(crate) use merge::{Merge, align};
pub(crate) use orphans::drop_below_expired;
pub(crate) use record::record;
