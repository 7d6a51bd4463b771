//! The keyspace: keys, their shards and databases, and the API through which they change.
//!
//! ```text
//!   Shard 0            Shard 1            …        (a group of keys behind one lock of the engine)
//!   ├─ db 0: Table<Entry<Value>>  (in a cluster one for each hash slot)
//!   ├─ db 1: …
//!   ├─ waiting: key → clients blocked on it
//!   └─ watched: key → flags of clients that WATCH it, and clients that cache it
//! ```
//!
//! An operation locks some shards and sees them as a [`Space`]. All reads go through `space.rs` and all writes through the
//! mutation API in `mutation.rs`, so lazy expiration, snapshot copy-on-write, access tracking and statistics are each
//! implemented once.
//!
//! Invariants:
//!
//! 1. A key is in the shard that [`ShardMap::of`] returns, whatever its database.
//! 2. An entry changes only through the mutation API, which first passes its old state to any running snapshot.
//! 3. An empty collection is never stored: removing the last element removes the key.
//! 4. A table slot's flag is set exactly when its entry has a TTL.
//! 5. Each database has an index of the hashes and sets that have elements with a TTL (`timed.rs`).
//! 6. Subscribers of the [change feed](feed) learn of every change, whatever its source.
//! 7. Databases beyond the configured number are hidden ([`shadow`]). They are not counted.
//!
//! The crate does no I/O, reads no clock and knows no client: the caller passes `now` and the policy.
#![forbid(unsafe_code)]

mod access;
mod bulk;
mod by_key;
pub mod compression;
mod counts;
mod databases;
mod db;
mod defrag;
pub mod feed;
mod field_ttls;
mod kept;
mod key;
mod ledger;
mod links;
mod mutation;
mod names;
mod offsets;
mod packing;
mod prefetch;
mod rdb_features;
mod sample;
pub mod shadow;
mod shard;
mod slots;
mod snapshot;
mod space;
mod tables;
mod terms;
mod timed;
mod tracked;
mod undo;
mod waiting;
mod watched;

pub use bulk::{Groups, NewEntry, NewValue};
pub use counts::{Counts, Tally};
pub use db::Db;
pub use defrag::{DefragCounts, DefragCursor};
pub use field_ttls::{FieldTtl, FieldTtls};
pub use kept::Kept;
pub use key::{Key, ShardId, ShardMap};
pub use ledger::{Account, Ledger, Mark};
pub use mutation::{Deletion, Removed};
pub use newtypes::{DbIndex, UnixMillis};
pub use prefetch::prefetch;
pub use rdb_features::RdbFeatures;
pub use sample::Among;
pub use shard::{Shard, WalkCursor};
pub use snapshot::{BigHead, BigSink, HandOver, LargeEntry, SnapshotId};
pub use space::{AccessClock, Expiry, Lookup, Note, OnExpired, Space, SpaceStats, View, Wanted};
pub use structures::defrag::Heap;
pub use structures::templates::{Packer, Templates};
pub use timed::ExpiredFields;
pub use tracked::{Changed, Changes, Readers, Tracked, TrackedTotals};
pub use undo::Undo;
pub use value::Typed;
pub use waiting::{Lane, WaitEntry, WaitKeys, WaitOwner, WaitState, Waiting};
pub use watched::{WatchFlag, Watched};
