//! Configuration: loading, `CONFIG GET`, `CONFIG SET` and `CONFIG REWRITE`.
//!
//! ```text
//!   redis.conf ─┐                      ┌─ CONFIG GET     query
//!   stdin ──────┼─► load ─► Config ────┼─ CONFIG SET     change ─► next Config + names that changed
//!   --port 7000 ┘            │ Arc     └─ CONFIG REWRITE rewrite ─► new file text
//!   command_line             ▼
//!                     config.network.port        plain typed fields, read without locks or lookups
//! ```
//!
//! Each directive is declared once, under [`directives`], with its field, type, default, names, accepted values, flags and
//! effect. The struct that the server reads, the man page and `docs/reference/directives.md` all derive from that
//! declaration.
//!
//! Invariants
//! 1. The crate does no I/O. It reaches files, the working directory and `include` globs through [`Surroundings`].
//! 2. A [`Config`] is immutable. A change yields a new one or fails as a whole, so a multi-directive `CONFIG SET` is
//!    atomic.
//! 3. [`change`] accepts what [`query`] shows and yields the same value; [`load()`] reads back what [`rewrite()`] writes.
//! 4. No input panics or allocates more than a constant times its length.
//!
//! Costs: a lookup by name is a linear scan, done only at startup and by `CONFIG`.
//!
//! Included files are tracked so that a rewrite does not copy their contents ([`Sources`]).
//! `docs/reference/compatibility.md` lists the differences from Redis and Valkey.

#![forbid(unsafe_code)]

#[macro_use]
mod directive;
#[macro_use]
mod kind;

pub mod change;
pub mod command_line;
pub mod directives;
pub mod effect;
mod line;
pub mod load;
pub mod member_password;
pub mod modules;
mod named_cluster;
pub mod notify;
mod other_defaults;
pub mod query;
pub mod reason;
pub mod redact;
pub mod rewrite;
mod secrets;
mod sources;
mod stock;
mod suggest;
mod words;

pub use change::{Origin, Refusal, SetError, Update, set};
pub use command_line::CommandLine;
pub use directive::{Directive, Flags};
pub use directives::{Config, in_vain, pending_restart};
pub use effect::Effect;
pub use kind::{
    Domain, Endpoint, GROUP_PORT_OFFSET, GroupList, OutputBufferLimit, OutputBufferLimits, Peer, SENTINEL_PORT_OFFSET,
    SavePoint, Seed, Share, ShutdownFlags, parse_bytes,
};
pub use line::{Line, LineError, Place};
pub use load::{Included, Loaded, Mode, Surroundings, load, load_all};
pub use notify::Notify;
pub use query::get;
pub use reason::Reason;
pub use rewrite::{Generated, rewrite};
pub use secrets::{gains_secret, without_superseded};
pub use sources::{Dialect, Sources};
pub use stock::STOCK_LINES;
