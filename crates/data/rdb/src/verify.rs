//! Verifies the checksum of a file without decoding it.
//!
//! A changed byte can look like an unknown type, and a new type like a changed byte. The decoder stops at either, before it
//! reaches the checksum that tells them apart.

use crate::envelope::{Decompressor, Payload};
use crate::{Checksum, Damage};

const CRC_LEN: usize = 8;

/// Reads a file that holds a snapshot and nothing else. A compressed one is judged by its frame, and a plain one by its CRC.
#[derive(Debug)]
pub struct Verifier {
    decompressor: Decompressor,
    failure: Option<Damage>,
    sum: Checksum,
    /// The last bytes of a plain file, which may be the CRC.
    tail: Vec<u8>,
}

impl Default for Verifier {
    fn default() -> Self {
        let decompressor = Decompressor::new(Payload::Snapshot);
        Self { decompressor, failure: None, sum: Checksum::new(true), tail: Vec::new() }
    }
}

impl Verifier {
    /// Takes the next bytes of the file.
    pub fn feed(&mut self, chunk: &[u8]) {
        if self.failure.is_none() {
            self.failure = self.read(chunk).err();
        }
    }

    fn read(&mut self, chunk: &[u8]) -> Result<(), Damage> {
        self.decompressor.feed(chunk);
        while self.decompressor.read(&mut self.tail)? {
            let len = self.tail.len().saturating_sub(CRC_LEN);
            if self.decompressor.is_plain() {
                self.sum.update(&self.tail[..len]);
            }
            self.tail.drain(..len);
        }
        Ok(())
    }

    /// Whether the file is damaged; `None` if it has no checksum that this release knows. `found` is the decoder's error.
    pub fn is_damaged(self, found: Option<&Damage>) -> Option<bool> {
        if let Some(failure) = self.failure {
            return matches!(failure, Damage::Frame(_)).then_some(true);
        }
        if self.decompressor.is_plain() {
            let has_crc = self.tail != [0; CRC_LEN] && !matches!(found, Some(Damage::Version(_)));
            return has_crc.then(|| self.tail != self.sum.finish());
        }
        let is_unfinished = self.decompressor.is_in_frame() || !self.decompressor.rest().is_empty();
        (is_unfinished || self.decompressor.has_checksum()).then_some(is_unfinished)
    }
}
