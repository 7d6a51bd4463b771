//! The routing core of `rubellite proxy`: one address in front of a cluster, a Sentinel group or a standalone server.
//!
//! ```text
//!   clients ◄──► Worker (one per thread) ◄──► links: upstream connections, shared by the thread's clients or private
//!                   ▲
//!                   │ Topology, an immutable value in Shared
//!                Monitor (one per process) ◄──► cluster nodes or Sentinels
//! ```
//!
//! A request becomes one or more *parts* in its client's queue. A part is what is sent to one node, retried and answered.
//! Requests that need several steps, or that change the connection, run as a *task* while the queue is otherwise empty.
//!
//! Invariants
//! 1. Replies leave in request order.
//! 2. A client's requests for one key run in order, across redirections and failovers too.
//! 3. A write that was sent and not answered is never sent again.
//! 4. A shared link is read whatever its clients do, and carries nothing that blocks or changes its state.
//! 5. Requests run with their client's credentials only.
//! 6. Nothing more is sent for a client that has left while its requests were held for a failover.
//! 7. A write does not overtake another client's earlier subscription, or the end of an earlier blocked client.
//!
//! The crate does no I/O and reads no clock. Times are milliseconds of a monotonic clock. Each module uses only those
//! listed before it below.

#![forbid(unsafe_code)]

pub mod frame;
mod settings;
mod slab;
mod topology;

mod callees;
mod class;
mod cursors;
pub mod script_text;
mod scripts;
mod shared;
mod stats;
mod subscribing;

mod part;
mod pool;
mod subscription;

mod link;

mod client;

mod router;

mod commands;

pub mod dry_run;
mod monitor;
mod worker;

#[cfg(test)]
mod tests;

pub use discovery::Address;
pub use monitor::{Action, ConnId, Monitor};
pub use settings::Settings;
pub use shared::{Peer, Process, Shared};
pub use topology::Topology;
pub use worker::{Verdict, Worker};
