//! The execution engine: atomic, strictly serializable operations over keyspace shards, on many threads.
//!
//! ```text
//!   executor (a worker or background thread)
//!     enter the gate ──► read Control ──► take shards ──► run, append to the journal ──► release ──► leave the gate
//!        │ closed            │ forbids        │ taken
//!        ▼                   ▼                ▼
//!     park at the gate    error reply      leave, park in the shard's FIFO; the thread serves other clients
//! ```
//!
//! An *operation* is atomic: a command, an `EXEC` or a script. The *gate* is the barrier that implements the global
//! lock. `docs/internals/engine.md` describes the design.
#![forbid(unsafe_code)]

mod attempt;
pub mod background;
pub mod control;
mod engine;
pub mod gate;
pub mod hot;
pub mod id;
pub mod lag;
pub mod lease;
pub mod operation;
pub mod shard;
pub mod sync;
pub mod ticket;
pub mod wait_queue;

pub use engine::{Clock, Engine};
