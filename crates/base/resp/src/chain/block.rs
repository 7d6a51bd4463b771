//! A closed block of a [`Chain`](super::Chain): bytes, or a bulk string that is still packed.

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

    /// Appends a range of the string's bytes.
    fn unpack(&self, range: Range<usize>, out: &mut Vec<u8>);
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
                let (from, to) = (range.start as usize + part.start, range.start as usize + part.end);
                // The requested bytes of a section of the encoding.
                let within = |at: usize, len: usize| from.saturating_sub(at).min(len)..to.saturating_sub(at).min(len);
                let (mut bytes, len) = (Vec::with_capacity(part.len() + 32), string.unpacked_len());
                encode::header(&mut bytes, b'$', len);
                let header_len = bytes.len();
                bytes.truncate(to);
                bytes.drain(..from.min(header_len));
                string.unpack(within(header_len, len), &mut bytes);
                bytes.extend_from_slice(&b"\r\n"[within(header_len + len, 2)]);
                Cow::Owned(bytes)
            }
        }
    }

    /// The same in pieces, of which none unpacks more than `most` bytes.
    pub fn pieces(&self, part: Range<usize>, most: usize) -> impl Iterator<Item = Cow<'_, [u8]>> {
        let step = if let Block::Bulk(..) = self { most } else { part.len().max(1) };
        part.clone().step_by(step).map(move |start| self.read(start..part.end.min(start + step)))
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
