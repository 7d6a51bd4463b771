//! The requests of one connection that await their replies, and the markers between them.

use std::collections::VecDeque;

use crdt::Stamp;
use newtypes::{DbIndex, Slot};
use resp::encode;
use resp::value::{Decoder, Limits, Value};
use structures::number;

use super::Down;
use crate::message::Beat;

/// Bytes of requests in flight. It bounds the throughput to this much for each round trip.
const WINDOW: usize = 4 << 20;

/// How long a reply may take, and how many bytes of its request add a millisecond to that.
const TIMEOUT_MS: u64 = 5_000;
const BYTES_PER_MS: u64 = 100;

/// A status has at most 16384 runs.
const REPLY_LIMITS: Limits = Limits { depth: 1, text: 4 << 20, elements: 1 };

const OK: &[u8] = b"+OK\r\n";

/// A `SITE MERGE` that may have to be sent to another node.
pub(super) struct Request {
    pub db: DbIndex,
    pub slot: Slot,
    pub bytes: Vec<u8>,
}

/// The point at which the change lists had been read to their ends.
#[derive(Clone, Copy)]
pub(super) struct Fence {
    pub stamp: Stamp,
    /// The lists lacked nothing.
    pub is_scanned: bool,
    /// A heartbeat follows when it is reached.
    pub beats: bool,
}

pub(super) enum Pending {
    /// `AUTH` or `SELECT`.
    Preamble,
    Hello,
    /// The request is kept if the peer is a cluster.
    Merge(Option<Request>),
    /// A merge that another node has answered with `ASK`.
    Forwarded(Slot),
    /// `is_complete`: nothing was owed, in any slot.
    Beat {
        beat: Box<Beat>,
        is_complete: bool,
    },
    /// A marker, which has no reply.
    Fence(Fence),
    /// A marker after the last cell of a walk.
    WalkEnd,
}

pub(super) struct Pipeline {
    output: Vec<u8>,
    input: Vec<u8>,
    /// How much of the input is decoded.
    used: usize,
    decoder: Decoder,
    is_within_reply: bool,
    /// With the size of each request.
    pending: VecDeque<(Pending, usize)>,
    in_flight: usize,
    db: DbIndex,
    /// When a reply last came, or none was awaited.
    progress_ms: u64,
    /// Whether merges may be redirected.
    pub keeps_requests: bool,
}

impl Pipeline {
    pub fn new(now_ms: u64) -> Self {
        Pipeline {
            output: Vec::new(),
            input: Vec::new(),
            used: 0,
            decoder: Decoder::new(REPLY_LIMITS),
            is_within_reply: false,
            pending: VecDeque::new(),
            in_flight: 0,
            db: DbIndex(0),
            progress_ms: now_ms,
            keeps_requests: false,
        }
    }

    pub fn has_room(&self) -> bool {
        self.in_flight < WINDOW
    }

    /// Whether [`Pipeline::next`] has something without waiting for a reply.
    pub fn is_at_marker(&self) -> bool {
        matches!(self.pending.front(), Some((Pending::Fence(_) | Pending::WalkEnd, _)))
    }

    fn expect(&mut self, pending: Pending, size: usize) {
        self.in_flight += size;
        self.pending.push_back((pending, size));
    }

    pub fn mark(&mut self, marker: Pending) {
        self.expect(marker, 0);
    }

    pub fn send(&mut self, words: &[&[u8]], pending: Pending) {
        let start = self.output.len();
        encode::command(&mut self.output, words);
        self.expect(pending, self.output.len() - start);
    }

    fn select(&mut self, db: DbIndex) {
        if std::mem::replace(&mut self.db, db) != db {
            self.send(&[b"SELECT", &number::int(db.0.into())], Pending::Preamble);
        }
    }

    pub fn merge(&mut self, db: DbIndex, key: &[u8], delta: &[u8]) {
        self.select(db);
        let start = self.output.len();
        crate::encode_merge(&mut self.output, db, key, delta);
        let request =
            self.keeps_requests.then(|| Request { db, slot: Slot::of(key), bytes: self.output[start..].to_vec() });
        self.expect(Pending::Merge(request), self.output.len() - start);
    }

    pub fn forward(&mut self, request: &Request) {
        self.select(request.db);
        self.output.extend_from_slice(&request.bytes);
        self.expect(Pending::Forwarded(request.slot), request.bytes.len());
    }

    pub fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output)
    }

    pub fn received(&mut self, bytes: &[u8]) {
        self.input.drain(..std::mem::take(&mut self.used));
        self.input.extend_from_slice(bytes);
    }

    /// The next request that is answered, or marker that is reached. `OK` and markers come with [`Value::Null`].
    pub fn next(&mut self, now_ms: u64) -> Result<Option<(Pending, Value)>, Down> {
        let input = &self.input[self.used..];
        let reply = match self.pending.front() {
            None if input.is_empty() => {
                self.progress_ms = now_ms;
                return Ok(None);
            }
            None => return Err(Down::Protocol),
            Some((Pending::Fence(_) | Pending::WalkEnd, _)) => Value::Null,
            Some(_) if !self.is_within_reply && input.starts_with(OK) => {
                self.used += OK.len();
                Value::Null
            }
            Some((_, size)) => {
                let (used, reply) = self.decoder.decode(input).map_err(|_| Down::Protocol)?;
                self.used += used;
                self.is_within_reply = reply.is_none() && (self.is_within_reply || !input.is_empty());
                match reply {
                    Some(reply) if reply.is_ok() => Value::Null,
                    Some(reply) if reply.is_null() => return Err(Down::Protocol),
                    Some(reply) => reply,
                    None if now_ms - self.progress_ms > TIMEOUT_MS + *size as u64 / BYTES_PER_MS => {
                        return Err(Down::Timeout);
                    }
                    None => return Ok(None),
                }
            }
        };
        self.progress_ms = now_ms;
        Ok(self.pending.pop_front().map(|(pending, size)| {
            self.in_flight -= size;
            (pending, reply)
        }))
    }
}
