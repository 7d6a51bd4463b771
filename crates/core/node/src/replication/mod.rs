//! Drives the state machine of the `replication` crate where that needs the global lock, clients or the journal.
//!
//! | topic | location |
//! |---|---|
//! | role changes | `role.rs` |
//! | snapshots for replicas, pings, timers | `primary.rs` |
//! | `FAILOVER` | `failover.rs` |
//! | a primary under `durability replicated` | `gate.rs` |
//! | holding writes until the Sentinels confirm the role | `watched.rs` |
//! | the offset reports that an early failover needs | `offset_report.rs` |
//! | starting and concluding a comparison of the copies | `compare.rs` |
//! | `WAIT` and `WAITAOF` | `wait.rs` |
//! | the link to a primary | `server/service/src/replica/` |

pub mod compare;
pub mod failover;
pub mod gate;
pub mod offset_report;
pub mod primary;
pub mod role;
pub mod wait;
pub mod watched;
