//! The line with which a member begins a connection to its primary's group port, before any TLS.
//!
//! ```text
//!   *RELAY <group> <the member's run ID> <sequence number> <client address, or - for a heartbeat> <signature>\r\n
//! ```
//!
//! The signature is the HMAC-SHA256 of the rest. Its key is random, and the member fetches it over its own login, so a
//! header allows no guess at `member-password` and is unaffected by a change of it.
//!
//! As a request, the line is a protocol error. A server that does not expect it therefore closes the connection before
//! it runs a command, and so does a primary that gets a second one from a chain of relays.

use std::net::SocketAddr;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

/// How a header begins.
pub const PREFIX: &str = "*RELAY ";
/// The leader's reply to a valid header.
pub const CONFIRMATION: &[u8] = b"+RELAY\r\n";
/// The pause between two heartbeats.
pub const HEARTBEAT_MS: u64 = 200;

/// See the head of this file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Header<'a> {
    pub group: &'a str,
    pub run_id: &'a str,
    pub sequence: u64,
    pub client: Option<SocketAddr>,
}

impl Header<'_> {
    /// Reads a line, without verifying it.
    pub fn parse(line: &[u8]) -> Option<Header<'_>> {
        let mut words = str::from_utf8(line).ok()?.strip_prefix(PREFIX)?.split(' ');
        let (group, run_id, sequence) = (words.next()?, words.next()?, words.next()?.parse().ok()?);
        let client = Some(words.next()?).filter(|word| *word != "-").map(str::parse).transpose().ok()?;
        Some(Header { group, run_id, sequence, client })
    }

    /// The whole line.
    pub fn sign(&self, key: &str) -> Vec<u8> {
        let client = self.client.map_or_else(|| "-".to_owned(), |address| address.to_string());
        let text = format!("{PREFIX}{} {} {} {client} ", self.group, self.run_id, self.sequence);
        let mac = Hmac::<Sha256>::new_from_slice(key.as_bytes()).expect("HMAC takes a key of any length");
        let signature = structures::number::hex::<64>(&mac.chain_update(&text).finalize().into_bytes());
        [text.as_bytes(), &signature, b"\r\n"].concat()
    }

    /// Whether `line` is this header, signed with `key`. It takes the same time wherever the signatures differ.
    pub fn verify(&self, line: &[u8], key: &str) -> bool {
        let expected = self.sign(key);
        expected.len() == line.len() && expected.iter().zip(line).fold(0, |all, (a, b)| all | (a ^ b)) == 0
    }
}
