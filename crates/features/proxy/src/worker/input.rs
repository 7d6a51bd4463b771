//! A client's bytes that have been received and not yet dispatched.
//!
//! Many libraries write a whole pipeline before they read, so a client may be far ahead. Its excess is kept in chunks,
//! because one growing buffer would be copied and would need twice the memory.

use std::collections::VecDeque;

use resp::{ArgRange, Args, Error, Parsed, Parser, RequestKind, RequestLimits};

const CHUNK: usize = 256 * 1024;
/// An empty buffer of up to this size is kept.
const KEPT: usize = 16 * 1024;

#[derive(Default)]
pub struct Input {
    bytes: Vec<u8>,
    /// Where the current request begins.
    start: usize,
    later: VecDeque<Vec<u8>>,
    parser: Parser,
    ranges: Vec<ArgRange>,
    /// The length and kind of the current request, once it is complete.
    request: Option<(usize, RequestKind)>,
    /// The parser has seen all bytes and needs more.
    is_starved: bool,
}

impl Input {
    /// Where new bytes are appended.
    #[inline]
    pub fn buffer(&mut self) -> &mut Vec<u8> {
        if self.later.is_empty() && (self.is_starved || self.bytes.len() < CHUNK) {
            return &mut self.bytes;
        }
        if self.later.back().is_none_or(|chunk| chunk.len() >= CHUNK) {
            self.later.push_back(Vec::with_capacity(CHUNK));
        }
        self.later.back_mut().expect("just pushed")
    }

    #[inline]
    pub fn len(&self) -> usize {
        let later = self.later.back().map_or(0, |last| (self.later.len() - 1) * CHUNK + last.len());
        self.bytes.len() - self.start + later
    }

    /// Whether a complete request may be waiting.
    #[inline]
    pub fn has_more(&self) -> bool {
        !self.is_starved && self.len() > 0
    }

    pub fn is_starved(&self) -> bool {
        self.is_starved
    }

    /// Called before looking at bytes that may have been appended.
    #[inline]
    pub fn resume(&mut self) {
        self.is_starved = false;
    }

    #[inline]
    pub fn has_request(&self) -> bool {
        self.request.is_some()
    }

    /// Looks for the next request, and returns whether it is complete.
    #[inline]
    pub fn parse(&mut self, limits: &RequestLimits) -> Result<bool, Error> {
        loop {
            match self.parser.next(&mut self.bytes[self.start..], limits, &mut self.ranges) {
                Parsed::Complete { consumed, argc: 0, .. } => self.start += consumed,
                Parsed::Complete { consumed, kind, .. } => {
                    self.request = Some((consumed, kind));
                    return Ok(true);
                }
                Parsed::Incomplete { .. } => {
                    self.compact();
                    let Some(chunk) = self.later.pop_front() else {
                        self.is_starved = true;
                        return Ok(false);
                    };
                    self.bytes.extend_from_slice(&chunk);
                }
                Parsed::Error(error) => return Err(error),
            }
        }
    }

    /// The current request.
    #[inline]
    pub fn args(&self) -> Option<Args<'_>> {
        let (len, kind) = self.request?;
        Some(Args::new(&self.bytes[self.start..self.start + len], &self.ranges, kind == RequestKind::Multibulk))
    }

    #[inline]
    pub fn consume(&mut self) {
        self.start += self.request.take().map_or(0, |(len, _)| len);
        self.ranges.clear();
        if self.start == self.bytes.len() {
            self.compact();
        }
    }

    #[inline]
    fn compact(&mut self) {
        self.bytes.drain(..self.start);
        self.start = 0;
        if self.bytes.is_empty() && self.bytes.capacity() > KEPT {
            self.bytes = Vec::new();
            self.ranges = Vec::new();
        }
    }
}
