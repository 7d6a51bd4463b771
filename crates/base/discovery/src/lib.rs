//! Parsers for the replies that describe a deployment, shared by the tools and the proxy. The caller does the I/O.
//!
//! | Reply | Parser |
//! |---|---|
//! | `INFO`, `CLUSTER INFO`, `CLIENT LIST`, `CONFIG GET` | [`Fields`] |
//! | A server's role, links and readiness in `INFO` | [`Kind`], [`ReplicaLink`], [`Unready`] |
//! | Rubellite's states in `INFO`, and their reasons | [`DurabilityState`], [`GroupState`], [`ServingState`] |
//! | `CLUSTER NODES` | [`Node`] |
//! | `CLUSTER SLOTS` | [`SlotMap`] |
//! | `MOVED`, `ASK` and other errors of commands that were not executed | [`Refusal`] |
//! | `rubellite_version`, and whether that release can run beside this one | [`release`] |
//! | `ROLE` | [`Role`] |
//! | `SENTINEL` replies and events | [`sentinel`] |
//!
//! Invariants
//! 1. The parsers accept RESP2 and RESP3, from Redis, Valkey and Rubellite.
//! 2. Replies are untrusted: a malformed one yields an [`Error`] or `None`, never a panic.

#![forbid(unsafe_code)]

mod address;
mod defaults;
mod error;
mod fields;
mod node;
mod refusal;
pub mod release;
mod role;
pub mod sentinel;
mod slot_map;
mod state;
mod status;
#[cfg(test)]
mod testing;

pub use address::Address;
pub use error::Error;
pub use fields::Fields;
pub use newtypes::{BUS_PORT_OFFSET, HostPort};
pub use node::{Node, NodeId};
pub use refusal::{Redirect, Refusal};
pub use role::Role;
pub use slot_map::{Member, Shard, SlotMap};
pub use state::{DurabilityReason, DurabilityState, GroupReason, GroupState, ServingReason, ServingState};
pub use status::{Kind, ReplicaLink, Unready};
