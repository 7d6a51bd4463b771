//! Queries that any node of a cluster answers for all shards.
//!
//! ```text
//!   coordinator ── Scope: answer for these slots ──────────────────────► each primary, on its client port
//!               ◄─ Coverage: the slots that I serve, and my part ───────
//!               ── again for the others, until none is left or time is up
//! ```
//!
//! Invariants
//! 1. Every slot is covered, or the query fails.
//! 2. No key is in two parts. The source of a slot that moves key by key names the keys that it still has. The target is asked
//!    afterwards, and leaves those out. Keys move in one direction only, so none is missed.

pub mod commands;
pub mod error;
mod gather;
pub mod hostile;
pub mod peers;
mod scope;

pub use self::gather::{Query, gather};
pub use self::scope::{Coverage, Scope};
