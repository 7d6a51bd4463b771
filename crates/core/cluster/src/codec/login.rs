//! The packets of a named cluster's [challenge](crate::login).
//!
//! ```text
//!   0    4      8   10   12       14   16   17
//!   RCmb length 2        0xC000        step nonce, or up to three proofs, of 32 bytes each
//! ```
//!
//! To other nodes this is a light durability packet of an unknown protocol version, which they ignore without a log line.

use bytes::Bytes;
use challenge::Token;

use super::header::{self, SIGNATURE};

/// The bytes between the length and the step.
const MARK: [u8; 8] = [0, 2, 0, 0, 0xC0, 0, 0, 0];
const NONCE: u8 = 0;
const PROOFS: u8 = 1;
/// For two passwords, and for the name alone.
const MAX_PROOFS: usize = 3;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Message<'a> {
    Nonce(Token),
    /// A listener refuses with none.
    Proofs(&'a [Token]),
}

impl Message<'_> {
    /// `None` for any other packet.
    pub fn read(packet: &[u8]) -> Option<Message<'_>> {
        let (step, body) = packet.get(8..)?.strip_prefix(&MARK)?.split_first()?;
        match (*step, body.as_chunks()) {
            (NONCE, ([nonce], [])) => Some(Message::Nonce(*nonce)),
            (PROOFS, (proofs, [])) if proofs.len() <= MAX_PROOFS => Some(Message::Proofs(proofs)),
            _ => None,
        }
    }

    pub fn write(&self) -> Bytes {
        let (step, body) = match self {
            Message::Nonce(nonce) => (NONCE, nonce.as_slice()),
            Message::Proofs(proofs) => (PROOFS, proofs.as_flattened()),
        };
        header::finish([SIGNATURE.as_slice(), &[0; 4], &MARK, &[step], body].concat())
    }
}
