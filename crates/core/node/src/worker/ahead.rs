//! Parses several requests of a pipeline before the first one runs, so that they can be planned together
//! (`run/locking/plan.rs`).
//!
//! Invariants
//! 1. Looking ahead changes nothing that a client could see. An error in a later request is answered after all before it
//!    have run; a request whose predecessor has made the client wait is forgotten and understood again when it is due.
//! 2. An inline request is unquoted in place and could not be understood twice: it is looked at only when it is next.
//! 3. Before authentication there is no looking ahead, because what a request may hold depends on the one before.

use std::ops::Range;

use bytes::Bytes;
use resp::args::{ArgRange, Args, is_nearly_all};
use resp::error::Error;
use resp::request::{Parsed, Parser, RequestKind, RequestLimits};

/// An argument of this length is worth a buffer of its own.
pub const LONG: usize = 32 * 1024;

/// The requests of one look, in order.
#[derive(Default)]
pub struct Ahead {
    requests: Vec<Request>,
}

/// One of them.
pub struct Request {
    /// Its bytes in the input.
    bytes: Range<usize>,
    /// Its arguments among the ranges.
    args: Range<usize>,
    kind: RequestKind,
}

impl Request {
    /// Its arguments; none for an empty line, which is not answered.
    #[inline]
    pub fn args<'i>(&self, input: &'i [u8], ranges: &'i [ArgRange]) -> Args<'i> {
        let is_request = self.kind == RequestKind::Multibulk;
        Args::new(&input[self.bytes.clone()], &ranges[self.args.clone()], is_request)
    }

    /// Where the next one begins.
    pub fn end(&self) -> usize {
        self.bytes.end
    }
}

/// Why a look ended.
pub enum Stop {
    /// There is nothing more, or enough for this time.
    Full,
    /// A request has begun and not ended.
    Incomplete {
        /// Bytes from its first that must be there before another look can get further.
        need_len: usize,
    },
    /// What comes next is malformed.
    Error(Error),
}

impl Ahead {
    /// Understands at most `most` requests of `input`, from `at` on. `ranges` holds what an earlier look has found of the
    /// first.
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

    /// The request at the start of `input`, with the memory of that, if nearly all of it is one argument: then a value, the
    /// journal and replies can go on using it. What has come behind the request is all that stays.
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

    /// The requests found.
    pub fn requests(&self) -> &[Request] {
        &self.requests
    }

    /// How many of the ranges belong to requests that are complete.
    pub fn ranges(&self) -> usize {
        self.requests.last().map_or(0, |request| request.args.end)
    }
}
