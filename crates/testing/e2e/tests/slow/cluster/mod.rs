//! Clusters of the real binary: made, changed and taken over as tutorials and administrators do it, with clients at work.
//!
//! ```text
//!   tutorial ── the published pages, typed; three kinds of clients from the creation to the last removal
//!   mixed ───── real peers' nodes give way to ours
//!   failover ── a primary dies, a replica moves, slots are lost
//!   restart ─── a node returns with less data
//!   slots ───── slots move under load
//!   atomic ──── whole slots move at once, also to and from Valkey
//!      │
//!   scene ── nodes and the manager      checker, load ── who writes, and what may fail when
//! ```

mod atomic;
pub mod checker;
mod create_cluster;
mod failover;
mod load;
mod manager;
mod mixed;
mod moves;
mod restart;
pub mod scene;
mod slots;
mod tutorial;
