//! Would a deployment survive the loss of any one host or zone, and which planned failovers would make it?
//!
//! ```text
//!             zone a        zone b        zone c
//!   shard 0   primary       replica
//!   shard 1   primary                     replica     without zone a, one of three primaries can vote;
//!   shard 2                 primary       replica     the next failover promotes the replica of shard 1
//! ```
//!
//! `doctor`, the cluster manager, the operator and `cluster-spread-primaries` each describe what they see as a [`Layout`], so they
//! give the same answers. Shards and replicas are named by their index in it. Equal layouts give equal results.

#![forbid(unsafe_code)]

mod layout;
mod memory;
mod spread;
mod survival;

pub use layout::{Distance, Domain, Layout, Place, Replica, Shard, Voters};
pub use memory::is_too_full;
pub use spread::Failover;
pub use survival::Loss;
