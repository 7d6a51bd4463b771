//! A string as the commands read it that need only a part of it. A sparse string is not expanded for them.

use std::borrow::Cow;
use std::ops::Range;

use structures::bits::{self, Op};

use crate::RawString;
use crate::sparse::{CHUNK, Sparse};

/// See [`StringRef::bitmap`](crate::StringRef::bitmap). Bit 0 is the most significant bit of byte 0.
#[derive(Debug)]
pub enum Bitmap<'a> {
    /// All of its bytes.
    Plain(Cow<'a, [u8]>),
    /// Its chunks.
    Sparse(&'a Sparse),
}

impl Default for Bitmap<'_> {
    fn default() -> Self {
        Self::Plain(Cow::default())
    }
}

impl Bitmap<'_> {
    /// The number of bytes.
    #[inline]
    pub fn len(&self) -> usize {
        match self {
            Self::Plain(bytes) => bytes.len(),
            Self::Sparse(sparse) => sparse.len(),
        }
    }

    /// Whether it has no bytes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The bytes in a range, as far as the string has them.
    #[inline]
    pub fn part(&self, range: Range<usize>) -> Cow<'_, [u8]> {
        let end = range.end.min(self.len());
        let range = range.start.min(end)..end;
        match self {
            Self::Plain(bytes) => Cow::Borrowed(&bytes[range]),
            Self::Sparse(sparse) => Cow::Owned(sparse.part(range)),
        }
    }

    /// One bit. Those after the end are 0.
    #[inline]
    pub fn get(&self, bit: u64) -> bool {
        match self {
            Self::Plain(bytes) => bits::get(bytes, bit),
            Self::Sparse(sparse) => sparse.count(bit, bit) == 1,
        }
    }

    /// The number of set bits from `first` to `last`, both included and within the string.
    pub fn count(&self, first: u64, last: u64) -> u64 {
        match self {
            Self::Plain(bytes) => bits::count_range(bytes, first, last),
            Self::Sparse(sparse) => sparse.count(first, last),
        }
    }

    /// The first bit that is `on` from `first` to `last`, both included and within the string.
    pub fn position(&self, on: bool, first: u64, last: u64) -> Option<u64> {
        match self {
            Self::Plain(bytes) => bits::position(bytes, on, first, last),
            Self::Sparse(sparse) => sparse.position(on, first, last),
        }
    }

    /// The result of `BITOP`. If a source is sparse, this goes chunk by chunk and skips those that no source has.
    pub fn combine(op: Op, sources: &[Self]) -> RawString {
        let combine = |range: Range<usize>| {
            let parts: Vec<_> = sources.iter().map(|source| source.part(range.clone())).collect();
            bits::combine(op, &parts.iter().map(|part| &**part).collect::<Vec<_>>())
        };
        let len = sources.iter().map(Self::len).max().unwrap_or(0);
        if sources.iter().all(|source| matches!(source, Self::Plain(_))) {
            return RawString::from_vec(combine(0..len));
        }
        let sparse = sources.iter().map(|source| match source {
            Self::Sparse(sparse) => Some(Some(*sparse)),
            Self::Plain(bytes) => bytes.is_empty().then_some(None),
        });
        if let Some(sparse) = sparse.collect::<Option<Vec<_>>>().filter(|_| op != Op::Not) {
            return Sparse::combine(op, &sparse, len).into();
        }
        let next_chunk = |source: &Self, at: usize| match source {
            Self::Sparse(sparse) if op != Op::Not => sparse.next_chunk(at),
            _ => (at < source.len()).then_some(at),
        };
        let (mut result, mut at) = (RawString::new(), 0);
        while let Some(start) = sources.iter().filter_map(|source| next_chunk(source, at)).min() {
            at = start + CHUNK;
            result.pad(start);
            result.add_part(&combine(start..at));
        }
        result.pad(len);
        result.finish();
        result
    }
}
