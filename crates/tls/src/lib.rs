//! TLS as a machine: what certificates, keys and lists of ciphers mean, and sessions that have no sockets.
//!
//! ```text
//!   tls-* directives ──► Credentials ─┬─► Session (called) ──┐
//!   flags of the tools ──► Caller ────┴─► Session (calls) ───┴──► runtime::Stream: the socket around it
//! ```
//!
//! The cryptography is `rustls` over `ring`. What it has less than OpenSSL: versions before TLS 1.2, ciphers without forward
//! secrecy, Diffie-Hellman over plain numbers, and certificates of version 1.
//!
//! Invariants
//! 1. Credentials do not change. A new set takes the place of the old ([`Current`]), and sessions keep the one that they began
//!    with: so an exchange ends no connection.
//! 2. Whatever refuses a certificate, a key or a connection says why in a sentence ([`Error`]).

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
