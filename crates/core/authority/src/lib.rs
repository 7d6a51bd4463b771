//! Whether a server may serve: one state machine for all topologies, without I/O.
//!
//! ```text
//!   Sentinel hellos ─┐                            ┌─► admission
//!   cluster bus ─────┼─ evidence ─► Authority ────┼─► INFO, and through it doctor
//!   roster ──────────┤              Open, Hold(reason) or Refuse(reason), and a lease
//!   disk, operators ─┘                            └─► /readyz
//! ```
//!
//! The protocols gather the evidence, and only [`Authority`] turns it into a [`Verdict`]. `docs/internals/authority.md` has the design.
//!
//! | Topic | File |
//! |---|---|
//! | The reasons not to serve | `reason.rs` |
//! | The state machine | `state.rs` |
//! | A disk that has stopped | `disk.rs` |
//! | A wall clock that differs from those of the witnesses | `clocks.rs` |
//! | A deadline that all threads check | `lease.rs` |
//! | Reads while `durability-min-copies` stops commits | `witness_lease.rs` |
//! | Which of two data sets is newer | `dataset.rs`, `compare.rs` |
//! | What a server knows of its Sentinels | `monitored.rs`, `hello.rs` |
//! | Whether a primary is cut off from them | `monitored/isolation.rs` |
//! | What a primary reports for an early failover | `offset_report.rs` |
//! | What must be guessed about Redis and Valkey | [`roster::guesses`] |
//!
//! Times are milliseconds of a monotonic clock.

#![forbid(unsafe_code)]

pub mod clocks;
pub mod compare;
pub mod dataset;
pub mod disk;
pub mod hello;
mod lease;
pub mod monitored;
pub mod offset_report;
mod reason;
mod state;
mod witness_lease;

pub use lease::Lease;
pub use reason::{Reason, Verdict};
pub use state::{Authority, ClusterState, Evidence, Sentinels, Situation};
pub use witness_lease::WitnessLease;
