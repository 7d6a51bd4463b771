//! The changed bytes of a long string, which a message carries in place of its value.

use structures::varint;

use crate::crdt::Dot;
use crate::crdt::codec::{self, Codec, Malformed, require};

/// A patch adds at most so many bytes that it does not carry.
pub const MAX_PADDING: usize = 1 << 20;

/// Turns the value of one write into that of a later one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Patch {
    /// The earlier write. All writes after it are of one writer.
    pub base: Dot,
    /// The new length. A string grows by zero bytes, and never shrinks.
    pub len: usize,
    /// Offsets with their new bytes, all within `len`.
    pub parts: Vec<(usize, Vec<u8>)>,
}

impl Patch {
    /// Whether it gives the value of write `to` when it is applied to that of `from`, which has `len` bytes.
    pub fn leads(&self, (from, len): (Dot, usize), to: Dot) -> bool {
        let carried: usize = self.parts.iter().map(|(_, bytes)| bytes.len()).sum();
        let is_between = from.writer == to.writer && self.base < from && from <= to;
        (from == self.base || is_between) && (len..=len + carried + MAX_PADDING).contains(&self.len)
    }
}

impl Codec for Patch {
    fn encode(&self, out: &mut Vec<u8>) {
        (self.base, (self.len, self.parts.len())).encode(out);
        for (offset, bytes) in &self.parts {
            offset.encode(out);
            varint::write_bytes(out, bytes);
        }
    }

    fn decode(input: &mut &[u8]) -> Result<Self, Malformed> {
        let (base, (len, count)) = <(Dot, (usize, usize))>::decode(input)?;
        let parts = (0..count).map(|_| {
            let (offset, bytes) = (usize::decode(input)?, codec::bytes(input)?);
            require(offset.checked_add(bytes.len()).is_some_and(|end| end <= len)).map(|()| (offset, bytes.to_vec()))
        });
        Ok(Patch { base, len, parts: parts.collect::<Result<_, _>>()? })
    }
}
