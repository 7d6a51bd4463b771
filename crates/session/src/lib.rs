//! One client's protocol state.
//!
//! ```text
//!   socket ──► input ──► parser ──► command ──► output ──► socket        (the socket itself is the runtime's)
//!                                      │           └─ held until its writes are durable
//!                                      ├─ MULTI queue, WATCH flag
//!                                      ├─ subscriptions, client-side caching
//!                                      └─ waiting (blocked, parked, paused)
//! ```
//!
//! A [`Client`] belongs to one I/O thread. What other threads need to read (for CLIENT LIST, CLIENT KILL and INFO) is in
//! its [`ClientCard`], a small shared record of atomics. Other threads reach it through its thread's [`Mailbox`] or its
//! Pub/Sub queue (`pubsub::Line`).
#![forbid(unsafe_code)]

mod card;
mod cards;
mod client;
mod mailbox;
mod multi;
mod replies;
mod tracks;

pub use card::{ClientCard, ClientKind, Flag};
pub use cards::Cards;
pub use client::{Client, Fieldsets, FileInput, FileRead, ReplyMode, Rerun, Throttled, Waiting};
pub use mailbox::{Letter, Mailbox, Notify};
pub use multi::{Multi, Queued, WatchSet};
pub use replies::{ReplyQueue, SaveFailure};
pub use tracks::{Choice, Tracks};
