//! A minimal blocking client: one connection, RESP2 and RESP3, over TCP, TLS or a Unix socket.
//!
//! The command-line tools and the tests use it. It has no pool or retries; `discovery` parses topology replies.
//!
//! ```text
//!   queue ──► output ──flush──► socket ──► input ──Decoder──► Value
//! ```
//!
//! Invariants
//! 1. [`Client::reply`] returns replies only. It discards RESP3 pushes; [`Client::next_value`] returns both.
//! 2. In RESP2 a Pub/Sub message is an ordinary array, which the caller must distinguish from a reply.
//! 3. The connection is unusable after any error except [`Error::TimedOut`], after which the call may be repeated.
//! 4. A connection is in plain text only with [`Security::Plain`].
//!
//! Costs: one system call per [`Client::flush`] and one per 64 KiB received. A value owns its bytes.

#![forbid(unsafe_code)]

mod connection;
mod error;
mod options;
mod relay;
mod security;
mod stream;

pub use connection::Client;
pub use discovery::Address;
pub use error::{Error, is_unknown_host, os_text};
pub use options::{Family, Options};
pub use resp::Value;
pub use resp::value::Limits;
pub use runtime::Stream;
pub use security::Security;
pub use tls::Caller;
