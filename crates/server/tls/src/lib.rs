//! TLS configuration and sessions, without sockets.
//!
//! ```text
//!   tls-* directives ──► Credentials ─┬─► Session (called) ──┐
//!   flags of the tools ──► Caller ────┴─► Session (calls) ───┴──► runtime::Stream: the socket around it
//! ```
//!
//! `rustls` speaks the protocol, over `ring` and RustCrypto. Certificates are verified by OpenSSL's rules (`chain.rs`). Not supported:
//! versions before TLS 1.2, CBC ciphers, RSA and finite-field key exchange, and Ed448, RSA-PSS and DSA keys.
//!
//! Invariants
//! 1. Credentials are immutable. A new set replaces the old one ([`Current`]) and sessions keep the set that they started
//!    with, so certificate rotation closes no connection.
//! 2. Every rejected certificate, key or connection has a readable reason ([`Error`]).

#![forbid(unsafe_code)]

mod accept;
mod asn1;
mod caller;
mod certificate;
mod chain;
mod choice;
mod constraints;
mod current;
mod files;
pub mod hostile;
mod identity;
mod name;
mod provider;
mod reason;
mod resumption;
#[cfg(test)]
mod samples;
mod server;
mod session;
mod signature;
#[cfg(test)]
mod testing;
mod trust;
mod unlock;

pub use accept::ServerConfig;
pub use caller::{Caller, Flags};
pub use certificate::{Names, Validity};
pub use chain::verify_issued;
pub use current::Current;
pub use reason::Error;
pub use server::{Credentials, Lifetimes, Settings};
pub use session::Session;
pub use trust::Proof;

#[cfg(test)]
mod tests;
