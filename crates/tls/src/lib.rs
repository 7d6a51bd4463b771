//! TLS configuration and sessions, without sockets.
//!
//! ```text
//!   tls-* directives ──► Credentials ─┬─► Session (called) ──┐
//!   flags of the tools ──► Caller ────┴─► Session (calls) ───┴──► runtime::Stream: the socket around it
//! ```
//!
//! The cryptography is `rustls` over `ring`. Unlike OpenSSL it has no versions before TLS 1.2, no ciphers without forward
//! secrecy, no finite-field Diffie-Hellman and no X.509 version 1 certificates.
//!
//! Invariants
//! 1. Credentials are immutable. A new set replaces the old one ([`Current`]) and sessions keep the set that they started
//!    with, so certificate rotation closes no connection.
//! 2. Every rejected certificate, key or connection has a readable reason ([`Error`]).

#![forbid(unsafe_code)]

mod accept;
mod caller;
mod certificate;
mod choice;
mod current;
mod der;
mod files;
pub mod hostile;
mod identity;
mod reason;
mod resumption;
mod server;
mod session;
#[cfg(test)]
mod testing;
mod trust;
mod unlock;

pub use accept::ServerConfig;
pub use caller::{Caller, Flags};
pub use certificate::{Names, Validity};
pub use current::Current;
pub use reason::Error;
pub use server::{Credentials, Lifetimes, Settings};
pub use session::Session;
pub use trust::Proof;

#[cfg(test)]
mod tests;
