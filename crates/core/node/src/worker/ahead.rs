//! Parses several pipelined requests before the first one runs, so that their keys can be hashed and locked together
//! (`run/locking/plan.rs`).
//!
//! # Invariants
//!
//! 1. Parsing ahead is invisible to the client. A protocol error is reported only after all earlier requests have run.
//!    If a request suspends the client, the requests after it are discarded, and parsed again later.
//! 2. An inline request is unquoted in place, and so cannot be parsed twice. It is parsed only when it is next to run.
//! 3. Before authentication the caller asks for one request at a time, because `AUTH` changes the size limits of the
//!    next request.

use std::ops::Range;

use bytes::Bytes;
use resp::args::{ArgRange, Args, is_nearly_all};
use resp::error::Error;
use resp::request::{Parsed, Parser, RequestKind, RequestLimits};

/// From this length in bytes, an argument is large enough to get its own buffer.
pub const LONG: usize = 32 * 1024;

/// The requests parsed by one call of [`Ahead::look`], in order.
#[derive(Default)]
pub struct Ahead {
    requests: Vec<Request>,
}

/// The location of one parsed request.
pub struct Request {
    /// Its byte range in the query buffer.
    bytes: Range<usize>,
    /// The indexes of its arguments in `ranges`.
    args: Range<usize>,
    kind: RequestKind,
}

impl Request {
    /// The request's arguments. An empty line has none, and gets no reply.
    #[inline]
    pub fn args<'i>(&self, input: &'i [u8], ranges: &'i [ArgRange]) -> Args<'i> {
        let is_request = self.kind == RequestKind::Multibulk;
        Args::new(&input[self.bytes.clone()], &ranges[self.args.clone()], is_request)
    }

    /// The position in the query buffer at which the next request starts.
    pub fn end(&self) -> usize {
        self.bytes.end
    }
}

/// Why parsing stopped.
pub enum Stop {
    /// The input is used up, or enough is parsed for now: `most` requests, or up to an inline or large one.
    Full,
    /// The last request is incomplete.
    Incomplete {
        /// How many bytes of that request, counted from its start, are needed before parsing can continue.
        need_len: usize,
    },
    /// The next request has a protocol error.
    Error(Error),
}

impl Ahead {
    /// Parses up to `most` requests from `input`, starting at `at`. If an earlier call has parsed part of the first
    /// request, `ranges` has the arguments found so far.
    #[inline(never)]
    pub fn look(
        &mut self,
        parser: &mut Parser,
        input: &mut [u8],
        mut at: usize,
        limits: &RequestLimits,
        ranges: &mut Vec<ArgRange>,
        most: usize,
    ) -> Stop {
        self.requests.clear();
        let mut first = 0;
        while at < input.len() && self.requests.len() < most {
            if !self.requests.is_empty() && input[at] != b'*' {
                break;
            }
            match parser.next(&mut input[at..], limits, ranges) {
                Parsed::Incomplete { need_len } => return Stop::Incomplete { need_len },
                Parsed::Error(e) => return Stop::Error(e),
                Parsed::Complete { consumed, kind, .. } => {
                    self.requests.push(Request { bytes: at..at + consumed, args: first..ranges.len(), kind });
                    at += consumed;
                    first = ranges.len();
                    if kind == RequestKind::Inline || consumed >= LONG {
                        break;
                    }
                }
            }
        }
        Stop::Full
    }

    /// Takes over the query buffer if only one request was parsed, and one large argument nearly fills the buffer. The
    /// stored value, replies and the *journal* (the write log that feeds the AOF and the replicas) can then share that
    /// allocation without copying. Only the bytes after the request stay in `input`.
    #[inline]
    pub fn take_long(&self, input: &mut Vec<u8>, ranges: &[ArgRange]) -> Option<Bytes> {
        let [request] = &self.requests[..] else { return None };
        if request.bytes.len() < LONG || request.bytes.start > 0 || request.kind == RequestKind::Inline {
            return None;
        }
        Self::take_input(request, input, ranges)
    }

    #[inline(never)]
    fn take_input(request: &Request, input: &mut Vec<u8>, ranges: &[ArgRange]) -> Option<Bytes> {
        let longest = ranges[request.args.clone()].iter().map(|range| range.len as usize).max()?;
        is_nearly_all(longest, input.capacity()).then(|| {
            let rest = input.split_off(request.bytes.end);
            structures::sealed::share(std::mem::replace(input, rest))
        })
    }

    /// The complete requests that were parsed.
    pub fn requests(&self) -> &[Request] {
        &self.requests
    }

    /// How many entries of `ranges` belong to complete requests.
    pub fn ranges(&self) -> usize {
        self.requests.last().map_or(0, |request| request.args.end)
    }
}
