//! One node of an active-active site, without I/O. [`crdt`] has the conflict rules, and [`driver`] attaches the site to a
//! server. `docs/internals/active-active.md` explains the protocol.
//!
//! ```text
//!   client's write ─► handler ─► record ─┐                       ┌─► journal: notes for replicas and the AOF
//!                                        ├─► Editor ─► shadow ───┤
//!   SITE MERGE ─────► merge ─► key ──────┘                       └─► change list ─► Links ─► a round at each peer
//! ```
//!
//! A server uses it through three things:
//!
//! | | Used by | For |
//! |---|---|---|
//! | [`Site`] as the [`Interceptor`](command::context::Interceptor) | every data command | recording, merging, refusals |
//! | the other methods of [`Site`] | control commands, loading, role changes | what is known of the peers |
//! | [`Links`] | one background thread | sending, heartbeats, collecting tombstones |
//!
//! Invariants
//! 1. On a primary, a key's value and deadline are what its shadow shows. A key without a shadow gets one before it is changed.
//! 2. Replicas copy shadows from notes. They never merge, and have no change lists.
//! 3. A change stays in its list, and a tombstone in its shadow, until every peer has reported that it has it, or the backlog
//!    is full.
//! 4. A shard is locked before its change list or the ledger, never after. The ledger is locked before the other mutexes.

#![forbid(unsafe_code)]

mod abridged;
mod backlog;
mod by_slot;
mod changes;
mod check;
mod clock;
pub mod crdt;
mod dictionary;
mod document;
pub mod driver;
mod editor;
mod error;
mod expiry;
mod export;
mod field_expiry;
mod flush;
mod inbound;
mod inherit;
mod ledger;
mod link;
mod live;
mod merge;
mod message;
mod outbox;
mod pages;
mod patches;
mod plain;
mod reads;
mod receipts;
mod record;
mod refusal;
mod report;
mod round;
mod scratch;
mod settings;
mod shadow;
mod site;
mod splice;
mod stream;
#[cfg(test)]
mod tests;
mod upkeep;
mod vector;
mod visible;
mod walk;
mod whole;

pub use by_slot::BySlot;
pub use check::Comparison;
pub use editor::Notes;
pub use field_expiry::expire_fields;
pub use flush::check_flush;
pub use inbound::{Inbound, Round};
pub use ledger::{Serving, is_valid_state};
pub use link::{Action, LinkId, Links};
pub use merge::{MERGE, encode_merge};
pub use message::Role;
pub use refusal::Unmergeable;
pub use report::{PeerReport, Report};
pub use settings::{Address, Layout, Settings};
pub use site::Site;
pub use upkeep::Keyspace;
