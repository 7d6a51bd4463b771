//! The conflict rules of active-active replication, as a delta-state CRDT.
//!
//! **A delete or overwrite cancels exactly what its site had seen. Of the writes that remain the latest is shown, and the
//! increments that remain are added to it.**
//!
//! ```text
//!   key ─┬─ Root ─┬─ Head    type and deadline
//!        │        ├─ Cell    the value of a string
//!        │        └─ Cleared one tombstone for the writes to all elements
//!        └─ Cell for each field, member or list element, by its name
//!
//!   Cell: for each writer, at most one write and one run of increments; each is live, expired or cancelled
//! ```
//!
//! Invariants
//! 1. Merging is commutative, associative and idempotent, so messages may be repeated, reordered and relayed.
//! 2. What is shown depends only on the state, never on the order in which it came about.
//! 3. Decoding accepts only states that [`Cell::shown`] can show, and allocates in proportion to its input.
//!
//! | Topic | Location |
//! |---|---|
//! | Stamps, writers | `stamp.rs` |
//! | Writes; increments | `register.rs`; `counter.rs` |
//! | Values; types and deadlines | `cell.rs`; `head.rs` |
//! | The key tombstone | `cleared.rs` |
//! | Deadlines that have passed | `expiry.rs` |
//! | Field deadlines and acknowledgements; streams | `attributes.rs`; `stream.rs` |
//! | The order of list elements | `position.rs` |
//! | JSON documents | `json.rs` |
//! | Encodings: in a shadow; between sites | `stored.rs`; `delta.rs`, `patch.rs` |
//! | Both encodings of a cell with one write | `plain.rs` |
//!
//! This module knows no keyspace, clock or connection.

mod attributes;
mod cell;
mod cleared;
pub mod codec;
mod counter;
mod delta;
mod expiry;
mod head;
pub(crate) mod json;
pub mod page;
pub mod patch;
pub(crate) mod plain;
pub mod position;
mod register;
mod stamp;
mod stored;
pub mod stream;

pub use cell::{Cell, score_bytes, score_of};
pub use cleared::Cleared;
pub use codec::Malformed;
pub(crate) use codec::codec_of as codec;
pub use counter::Amount;
pub use delta::{Delta, DeltaWriter, Header};
pub use expiry::ExpiryMark;
pub use head::{Head, Kind, Root};
pub use stamp::{Cancelled, Dot, Stamp, Writer};
pub use stored::{Base, Stored};
pub(crate) use stored::{FOLDED, encode_write};
