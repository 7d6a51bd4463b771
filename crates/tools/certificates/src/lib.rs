//! `rubellite certificates`: a private CA, and TLS certificates for the hosts of a deployment.
//!
//! ```text
//!   DIR/ca.crt, ca.key                     the CA
//!   DIR/names                              the names in every certificate, one per line
//!   DIR/validity.days                      the last value of --days
//!   DIR/HOST/ca.crt, node.crt, node.key    what one host needs, under the same file names on each
//! ```
//!
//! A group member relays TLS unopened, so a client that dials one host can get the certificate of any other. Every
//! certificate therefore has all names, and a new name means new certificates for all hosts.
//!
//! Invariants
//! 1. A key is never overwritten, and is never readable by other users.
//! 2. All existing files are checked, and all new certificates verified, before the first file is written.
//! 3. Each file appears whole, and repeating an interrupted run completes it.

#![forbid(unsafe_code)]

mod authority;
mod command;
mod directory;
mod error;
mod files;
mod name;
#[cfg(test)]
mod tests;

pub use command::{GRAMMAR, main};
pub use directory::create_for_localhost;
pub use error::Error;

/// The CA's certificate, in the top directory and in that of each host.
pub const CA_CERTIFICATE: &str = "ca.crt";
/// A host's certificate, for use as a server and as a client.
pub const CERTIFICATE: &str = "node.crt";
/// A host's private key.
pub const KEY: &str = "node.key";

const CA_KEY: &str = "ca.key";
const DAYS: &str = "validity.days";
const NAMES: &str = "names";
