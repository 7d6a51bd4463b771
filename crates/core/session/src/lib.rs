//! One client's protocol state.
//!
//! ```text
//!   socket ──► input ──► parser ──► command ──► output ──► socket        (the socket itself is the runtime's)
//!                                      │           └─ held until its writes are durable
//!                                      ├─ MULTI queue, WATCH flag
//!                                      ├─ subscriptions, client-side caching
//!                                      └─ the suspended request (blocked, parked, paused)
//! ```
//!
//! A [`Client`] belongs to one I/O thread. What other threads need to read (for CLIENT LIST, CLIENT KILL and INFO) is in
//! its [`ClientInfo`], a small shared record of atomics. Other threads reach it through its thread's [`Mailbox`] or its
//! Pub/Sub queue (`crate::pubsub::Line`).
#![forbid(unsafe_code)]
#![allow(clippy::box_collection, reason = "state that few clients have takes one word in the others")]

mod client;
mod import_window;
mod info;
mod input;
mod mailbox;
mod multi;
pub mod pubsub;
mod registry;
mod replies;
mod request;
mod subscriptions;
mod tracks;

pub use client::{Auth, Backlog, Client, CountedMemory, Fieldsets, ReplyMode};
pub use import_window::ImportWindow;
pub use info::{ClientInfo, ClientKind, Flag, Label, Via};
pub use input::{Input, Throttled};
pub use mailbox::{Mailbox, Message, Notify};
pub use multi::{Multi, WatchSet, WatchedKey};
pub use registry::{ClientRegistry, Place};
pub use replies::{ReplyQueue, SaveFailure};
pub use request::{FileInput, FileRead, Obstacle, Progress, Request, Rerun, Wait};
pub use subscriptions::Subscriptions;
pub use tracks::{Choice, Tracks};
