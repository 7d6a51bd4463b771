//! Turns the payload of a full sync, which may be compressed, into an ordinary RDB file.
//!
//! Valkey writes a CRC of zero when it compresses, because the frame has a checksum. The frame is not stored, so the CRC is
//! computed here.

use rdb::envelope::{Decompressor, Payload};
use rdb::{Checksum, Damage};

const CRC_LEN: usize = 8;

/// Decompresses one snapshot. A plain one is passed through.
pub(super) struct Unpacker {
    decompressor: Decompressor,
    sum: Checksum,
    /// The last bytes of the output, which are held back because they may be the CRC.
    tail: Vec<u8>,
}

impl Unpacker {
    /// `adds_checksum` is `rdbchecksum`.
    pub fn new(adds_checksum: bool) -> Self {
        Self { decompressor: Decompressor::new(Payload::Snapshot), sum: Checksum::new(adds_checksum), tail: Vec::new() }
    }

    /// Appends bytes of the payload to the input.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.decompressor.feed(bytes);
    }

    /// Whether the payload is known to be compressed.
    pub fn is_compressed(&self) -> bool {
        self.decompressor.codec().is_some()
    }

    /// The next piece of the file. `None` if that needs more input.
    pub fn read(&mut self) -> Result<Option<Vec<u8>>, Damage> {
        let mut piece = self.tail.clone();
        if !self.decompressor.read(&mut piece)? {
            return Ok(None);
        }
        if self.is_compressed() {
            let len = piece.len().saturating_sub(CRC_LEN);
            self.tail = piece.split_off(len);
            self.sum.update(&piece);
        }
        Ok(Some(piece))
    }

    /// The rest of the file, after the whole payload has been read.
    pub fn finish(self) -> Result<Vec<u8>, Damage> {
        if self.decompressor.is_in_frame() || !self.decompressor.rest().is_empty() {
            return Err(Damage::Truncated);
        }
        Ok(if self.tail == [0_u8; CRC_LEN] { self.sum.finish().to_vec() } else { self.tail })
    }
}

#[cfg(test)]
mod tests {
    use rdb::envelope::Codec;

    use super::*;
    use crate::compression::{Accepted, Compressor};

    fn unpacked(payload: &[u8], chunk: usize) -> Vec<u8> {
        let (mut unpacker, mut file) = (Unpacker::new(true), Vec::new());
        for bytes in payload.chunks(chunk) {
            unpacker.feed(bytes);
            while let Some(piece) = unpacker.read().unwrap() {
                file.extend_from_slice(&piece);
            }
        }
        file.extend_from_slice(&unpacker.finish().unwrap());
        file
    }

    #[test]
    fn a_compressed_snapshot_of_valkey_gets_a_checksum() {
        let lz4: &[u8] = include_bytes!("../../../../../fuzz/seeds/rdb/valkey_lz4");
        let zstd: &[u8] = include_bytes!("../../../../../fuzz/seeds/rdb/valkey_zstd");
        for (seed, chunk) in [(lz4, 1), (lz4, 4096), (zstd, 1), (zstd, 4096)] {
            // The first byte of a seed is the fuzzer's.
            let file = unpacked(&seed[1..], chunk);
            let (body, stored) = file.split_at(file.len() - CRC_LEN);
            assert!(body.starts_with(b"VALKEY081") && body.ends_with(b"\xff"));
            let mut sum = Checksum::new(true);
            sum.update(body);
            assert_eq!(stored.to_vec(), sum.finish().to_vec());
        }
    }

    #[test]
    fn an_existing_checksum_and_a_plain_payload_are_unchanged() {
        let file: &[u8] = b"REDIS0010\xff12345678";
        let mut compressor = Compressor::new(Codec::Lz4, Payload::Snapshot, Accepted::default());
        let mut payload = compressor.compress(&[file]).unwrap();
        let no_pieces: [&[u8]; 0] = [];
        payload.extend_from_slice(&compressor.compress(&no_pieces).unwrap());
        assert_eq!(unpacked(&payload, 3), file.to_vec());
        let plain: &[u8] = b"REDIS0010\xff\0\0\0\0\0\0\0\0";
        assert_eq!(unpacked(plain, 3), plain.to_vec());
    }
}
