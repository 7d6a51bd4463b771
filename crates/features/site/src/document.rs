//! Keeps a JSON document and its cells in step. [`crate::crdt::json`] says what the cells mean.
//!
//! | File | Job |
//! |---|---|
//! | `record.rs` | Turns the changes of a client's command into cells |
//! | `merge.rs`, `apply.rs`, `target.rs` | Store a peer's cells; change the document to what they show; journal that |
//! | `cells.rs`, `orphans.rs` | Read and store cells; remove those below a value that is gone |
//! | `index.rs` | Turns array indexes into names and back |
//!
//! A document without edits is its own base, so the shadow leaves the payload out. The first edit copies it there.

mod apply;
mod cells;
mod index;
mod merge;
mod orphans;
mod record;
mod target;
#[cfg(test)]
mod tests;

pub(crate) use merge::Merge;
pub(crate) use orphans::drop_below_expired;
pub(crate) use record::record;
