//! Sentinel: monitoring, leader election and failover, as a state machine without I/O.
//!
//! It monitors groups of servers (a primary, its replicas, and the other Sentinels that watch the same
//! primary), agrees with the others about what is down, elects a leader, and runs the failover. It owns no socket,
//! no clock, no thread, no file and no source of randomness:
//!
//! ```text
//!     Event ──►┌───────────────────────────────────────────────────────────────┐──► Action
//!   Connected  │  link ── ping, INFO ──► down: SDOWN ─ ask others ─► ODOWN      │  Connect
//!   Reply      │   │                        │                                  │  Send
//!   Broken     │   └─ hello ─► who else     ▼                                  │  Close
//!   Resolved   │      watches, epochs     vote: one per epoch, majority        │  Resolve
//!   ScriptEnded│                            │                                  │  RunScript
//!   Saved      │                            ▼                                  │  Save
//!   Timer      │   failover: choose ─► promote ─► reconfigure ─► switch        │  Publish, Log
//!              └───────────────────────────────────────────────────────────────┘
//!      command(args) ──► reply      deadline() ──► when the next Timer is due
//! ```
//!
//! # The contract with a driver
//!
//! 1. Call [`Sentinel::handle`] with [`Event::Started`] once, with [`Event::Timer`] whenever [`Sentinel::deadline`] has
//!    passed, and with the other events as they happen. `now.mono_ms` never goes backwards.
//! 2. Execute the actions of an [`Outbox`] in their order. The reply of a command that causes an [`Action::Save`] is sent only
//!    when that save or a later one is durable. If it fails, the reply is replaced by [`resp::error::sentinel::SAVE_FAILED`].
//!    Votes rest on this: no other Sentinel hears of a vote that a crash could make us forget. Other actions and events need not
//!    wait for [`Event::Saved`] or [`Event::WitnessSaved`].
//! 3. Every [`Action::Connect`] brings a [`ConnId`] never used before. It ends with one [`Event::Broken`], or with our
//!    [`Action::Close`], after which nothing is reported about it any more.
//! 4. Every reply and every pushed message of a connection is one [`Event::Reply`], in order. Decode with bounded
//!    limits ([`REPLY_LIMITS`]) and report a stream that cannot be decoded as [`Broken::Other`].
//!
//! # Differences from Redis Sentinel
//!
//! - A server that answers `NOAUTH` or `WRONGPASS` is alive: a wrong password is reported, never a reason to fail over.
//!   While passwords rotate, the former one is tried as well.
//! - A process that has died counts as down after `dead-grace-ms` once a majority has seen the same, if nothing can be lost by
//!   that (see `crash.rs`).
//! - A hello or a vote request is believed only as far as its source proves a Sentinel (see `source.rs`).
//! - Groups whose addresses are reused do not mix (see `foreign.rs`).
//! - A primary that returns with less data than a replica is replaced (see `succession.rs`).
//! - Before a replica is chosen, every candidate is asked for its offset again, and offsets are compared within one
//!   replication history only (see `select.rs`).
//! - A manual failover of a reachable primary is coordinated and loses no write (see `hand_over.rs`).
//! - Its clients are disconnected once the other Sentinels name the new primary (see `stale_clients.rs`).
//! - A primary that is shutting down can ask for such a failover (see `stopping.rs`).
//! - It is a witness for groups with `durability replicated`, and promotes only their members (see `witness.rs`).
//! - It can run inside a member of a group (see [`member`]).
//! - No timer reads the wall clock, so setting it moves no deadline.
//!
//! [`machine`] holds the state and the periodic tick. [`authority::monitored`] is the other side: what a data server knows of its Sentinels.

#![forbid(unsafe_code)]

pub mod driver;
pub mod event;
pub mod machine;
pub mod member;

mod address;
mod commands;
mod crash;
mod down;
mod failover;
mod foreign;
mod hand_over;
mod hello;
mod info;
mod instance;
mod invariants;
mod link;
mod logins;
mod lookup;
mod monitor;
mod notice;
mod orders;
mod readiness;
mod refresh;
mod report;
mod reset;
mod scripts;
mod select;
mod settings;
mod source;
mod stale_clients;
mod stopping;
mod succession;
mod text;
mod vote;
mod witness;

use authority::dataset;
pub use authority::hello::{GOODBYE, HELLO_CHANNEL, STOPPING, SUMMONS};
pub use authority::offset_report::OFFSET_CHANNEL;
pub use event::{Action, Broken, ConnId, ConnKind, Environment, Event, Now, Outbox, Own, ScriptEnd, ScriptId};
pub use logins::Login;
pub use machine::Sentinel;
pub use settings::caches::without_caches;
pub use settings::seal::{is_cut, seal};
pub use source::Sender;

/// What a reply of another server may cost: the longest that we ask for is an INFO text.
pub const REPLY_LIMITS: resp::value::Limits = resp::value::Limits { depth: 8, text: 4 << 20, elements: 64 * 1024 };
