//! Splits a primary's command stream into atomic operations, and hands them out in batches.
//!
//! ```text
//!   SELECT 0 │ SET a 1 │ MULTI · SET b 2 · SET c 3 · EXEC │ PING │ SET d …
//!   operation       operation      one operation                            operation   waits for the rest
//!   └──────────────────────── one batch ──────────────────────┘
//! ```
//!
//! Offsets count bytes, so an operation is first of all a range of bytes. A connection that ends inside an operation leaves nothing of it behind.
//! Memory is allocated per batch, not per command.

use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use resp::args::{ArgRange, Args};
use resp::error::Error;
use resp::request::{Parsed, Parser, RequestLimits};

/// The most operations in a batch. Readers wait for all of them if it is divided among threads.
pub const LARGEST_BATCH: usize = 4096;

/// One command: its bytes in the batch, and its arguments among the batch's ranges.
#[derive(Debug)]
struct Request {
    bytes: Range<usize>,
    args: Range<usize>,
}

/// The end of an operation, in bytes and in commands.
#[derive(Clone, Copy, Debug, Default)]
struct End {
    bytes: usize,
    requests: usize,
}

/// Consecutive operations of the stream, which are taken from the front. A clone shares them, and has its own front.
#[derive(Clone, Debug)]
pub struct Batch {
    all: Arc<Operations>,
    taken: usize,
}

#[derive(Debug)]
struct Operations {
    bytes: Bytes,
    ranges: Vec<ArgRange>,
    requests: Vec<Request>,
    /// The start, then the end of each operation.
    bounds: Vec<End>,
}

/// What is applied completely or not at all: one command, a transaction, or an empty line.
#[derive(Clone, Copy)]
pub struct Operation<'b> {
    batch: &'b Operations,
    start: End,
    end: End,
}

impl<'b> Operation<'b> {
    /// Its length in bytes.
    pub fn size(&self) -> usize {
        self.end.bytes - self.start.bytes
    }

    /// Its commands in order, including `MULTI` and `EXEC`.
    #[inline]
    pub fn commands(&self) -> impl ExactSizeIterator<Item = Args<'b>> + use<'b> {
        let batch = self.batch;
        batch.requests[self.start.requests..self.end.requests].iter().map(|request| {
            let bytes = &batch.bytes[request.bytes.clone()];
            Args::new(bytes, &batch.ranges[request.args.clone()], bytes.first() == Some(&b'*'))
        })
    }
}

impl Batch {
    /// The operations that have not been taken.
    #[inline]
    pub fn operations(&self) -> impl ExactSizeIterator<Item = Operation<'_>> + DoubleEndedIterator {
        self.all.bounds[self.taken..].windows(2).map(|pair| Operation {
            batch: &self.all,
            start: pair[0],
            end: pair[1],
        })
    }

    /// The bytes of the first `count` of them, as they came.
    pub fn bytes(&self, count: usize) -> Bytes {
        self.all.bytes.slice(self.all.bounds[self.taken].bytes..self.all.bounds[self.taken + count].bytes)
    }

    /// Whether the first `count` of them may include a Pub/Sub message. A `PING` can announce one that has been renamed.
    pub fn may_have_messages(&self, count: usize) -> bool {
        let is_candidate =
            |name: &[u8]| [&b"publish"[..], b"spublish", b"ping"].iter().any(|it| name.eq_ignore_ascii_case(it));
        self.operations()
            .take(count)
            .flat_map(|operation| operation.commands())
            .any(|args| args.get(0).is_some_and(is_candidate))
    }

    /// Removes the first `count` of them.
    pub fn take(&mut self, count: usize) {
        self.taken += count;
    }

    /// Frees unused capacity, unless there is a clone.
    pub(crate) fn shrink_to_fit(&mut self) {
        if let Some(all) = Arc::get_mut(&mut self.all) {
            all.ranges.shrink_to_fit();
            all.requests.shrink_to_fit();
            all.bounds.shrink_to_fit();
        }
    }

    /// The length of all of them in bytes.
    pub fn size(&self) -> usize {
        self.all.bytes.len() - self.all.bounds[self.taken].bytes
    }
}

/// Buffers the stream until operations are complete.
#[derive(Debug, Default)]
pub struct Cutter {
    buffer: BytesMut,
    /// Where the first request starts that is not completely parsed.
    at: usize,
    parser: Parser,
    ranges: Vec<ArgRange>,
    requests: Vec<Request>,
    in_transaction: bool,
    error: Option<Error>,
}

impl Cutter {
    /// Takes the next bytes of the stream.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// How many bytes wait.
    pub fn len(&self) -> usize {
        self.buffer.len()
    }

    /// Whether none do.
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Up to `max` complete operations. A malformed request is an error once the operations before it have been returned.
    pub fn next_batch(&mut self, max: usize) -> Result<Option<Batch>, Error> {
        let limits = RequestLimits { replicated: true, ..RequestLimits::default() };
        let mut bounds = Vec::with_capacity(max + 1);
        bounds.push(End::default());
        while bounds.len() <= max && self.at < self.buffer.len() && self.error.is_none() {
            match self.parser.next(&mut self.buffer[self.at..], &limits, &mut self.ranges) {
                Parsed::Incomplete { .. } => break,
                Parsed::Error(error) => self.error = Some(error),
                Parsed::Complete { consumed, argc, .. } => {
                    let (bytes, args) = (self.at..self.at + consumed, self.ranges.len() - argc..self.ranges.len());
                    self.at = bytes.end;
                    if argc > 0 {
                        let name = self.ranges[args.start].of(&self.buffer[bytes.clone()]);
                        self.in_transaction |= name.eq_ignore_ascii_case(b"multi");
                        self.in_transaction &= !name.eq_ignore_ascii_case(b"exec");
                        self.requests.push(Request { bytes, args });
                    }
                    if !self.in_transaction {
                        bounds.push(End { bytes: self.at, requests: self.requests.len() });
                    }
                }
            }
        }
        match bounds[..] {
            [_, .., end] => Ok(Some(self.cut(end, bounds, max))),
            _ => self.error.clone().map_or(Ok(None), Err),
        }
    }

    fn cut(&mut self, end: End, bounds: Vec<End>, max: usize) -> Batch {
        let args = self.requests[..end.requests].last().map_or(0, |request| request.args.end);
        let mut requests = std::mem::replace(&mut self.requests, Vec::with_capacity(max));
        let mut ranges = std::mem::replace(&mut self.ranges, Vec::with_capacity(4 * max));
        let shift = |range: Range<usize>, by: usize| range.start - by..range.end - by;
        let rest = requests.drain(end.requests..);
        self.requests.extend(rest.map(|it| Request { bytes: shift(it.bytes, end.bytes), args: shift(it.args, args) }));
        self.ranges.extend(ranges.drain(args..));
        self.at -= end.bytes;
        let bytes = self.buffer.split_to(end.bytes).freeze();
        Batch { all: Arc::new(Operations { bytes, ranges, requests, bounds }), taken: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STREAM: &[u8] =
        b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n\n*1\r\n$5\r\nmulti\r\n*3\r\n$3\r\nSET\r\n$1\r\na\r\n$1\r\n1\r\n\
        *1\r\n$4\r\nEXEC\r\n*1\r\n$4\r\nPING\r\n";

    fn shown(operation: Operation<'_>) -> String {
        let words = |args: Args<'_>| args.iter().map(|a| String::from_utf8_lossy(a).into_owned()).collect::<Vec<_>>();
        operation.commands().map(|args| words(args).join(" ")).collect::<Vec<_>>().join(" | ")
    }

    #[test]
    fn operations_are_the_same_however_the_bytes_come() {
        for (step, max) in (1..=STREAM.len()).flat_map(|step| [(step, 1), (step, 3), (step, 32)]) {
            let (mut cutter, mut operations, mut bytes) = (Cutter::default(), Vec::new(), Vec::new());
            for chunk in STREAM.chunks(step) {
                cutter.feed(chunk);
                while let Some(mut batch) = cutter.next_batch(max).expect("a good stream") {
                    assert!(batch.operations().len() <= max);
                    operations.extend(batch.operations().map(shown));
                    while batch.size() > 0 {
                        bytes.extend(batch.bytes(1));
                        batch.take(1);
                    }
                }
            }
            assert_eq!(operations, ["SELECT 0", "", "multi | SET a 1 | EXEC", "PING"], "{step} {max}");
            assert_eq!(bytes, STREAM);
        }
    }

    #[test]
    fn a_malformed_request_is_an_error_after_the_operations_before_it() {
        let mut cutter = Cutter::default();
        cutter.feed(b"*1\r\n$4\r\nPING\r\n*1\r\n#4\r\n");
        assert!(cutter.next_batch(32).is_ok_and(|batch| batch.is_some_and(|batch| batch.operations().len() == 1)));
        assert!(cutter.next_batch(32).is_err());
    }
}
