//! A closed block of a [`Chain`](super::Chain): bytes, or a bulk string that is still compressed.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, Bytes};

use crate::encode;

/// An immutable string that is stored in a smaller form.
pub trait Packed: Send + Sync + std::fmt::Debug {
    /// The length of the string, which is far below 4 GB.
    fn unpacked_len(&self) -> usize;

    /// The memory that it takes.
    fn packed_len(&self) -> usize;

    /// Appends the string. `out` has room for it.
    fn unpack(&self, out: &mut Vec<u8>);
}

#[derive(Clone, Debug)]
pub(super) enum Block {
    Plain(Bytes),
    /// A part of the string's RESP encoding, which includes its header.
    Bulk(Arc<dyn Packed>, Range<u32>),
}

impl Block {
    pub fn bulk(string: Arc<dyn Packed>) -> Self {
        let len = string.unpacked_len() as u32;
        let digits = len.checked_ilog10().unwrap_or(0) + 1;
        Block::Bulk(string, 0.."$\r\n\r\n".len() as u32 + digits + len)
    }

    pub fn len(&self) -> usize {
        match self {
            Block::Plain(bytes) => bytes.len(),
            Block::Bulk(_, range) => range.len(),
        }
    }

    /// How much smaller its whole string is while it is packed.
    pub fn saving(&self) -> usize {
        match self {
            Block::Plain(_) => 0,
            Block::Bulk(string, _) => string.unpacked_len().saturating_sub(string.packed_len()),
        }
    }

    /// A part of its bytes. Those of a bulk string are not kept, because a slow reader would hold them for long.
    pub fn read(&self, part: Range<usize>) -> Cow<'_, [u8]> {
        match self {
            Block::Plain(bytes) => Cow::Borrowed(&bytes[part]),
            Block::Bulk(string, range) => {
                let mut bytes = Vec::with_capacity(string.unpacked_len() + 32);
                encode::header(&mut bytes, b'$', string.unpacked_len());
                string.unpack(&mut bytes);
                bytes.extend_from_slice(b"\r\n");
                bytes.truncate(range.start as usize + part.end);
                bytes.drain(..range.start as usize + part.start);
                Cow::Owned(bytes)
            }
        }
    }

    /// Takes all of its bytes out, to change them.
    pub fn take(&mut self) -> Vec<u8> {
        match self {
            Block::Plain(bytes) => std::mem::take(bytes).into(),
            Block::Bulk(..) => self.read(0..self.len()).into_owned(),
        }
    }

    /// Drops its first `n` bytes.
    pub fn advance(&mut self, n: usize) {
        match self {
            Block::Plain(bytes) => bytes.advance(n),
            Block::Bulk(_, range) => range.start += n as u32,
        }
    }

    /// Keeps only its first `len` bytes.
    pub fn truncate(&mut self, len: usize) {
        match self {
            Block::Plain(bytes) => bytes.truncate(len),
            Block::Bulk(_, range) => range.end = range.start + len as u32,
        }
    }
}
