//! The requests of one connection that await their replies, and the markers between them.
//!
//! ```text
//!   queued ── hold ─► held for a journal offset ── release ─► sent ── next ─► answered
//! ```
//!
//! All of them count against the window, and only those that are sent can time out.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::crdt::Stamp;
use newtypes::{DbIndex, Slot};
use resp::encode;
use resp::value::{Decoder, Limits, Value};
use structures::number;

use super::Down;
use super::exchange::Exchange;
use super::outlet::Body;
use crate::dictionary::Packer;
use crate::message::Beat;
use crate::outbox::Message;
use crate::round::{self, Item, PART_BYTES};
use crate::vector::VersionVector;

/// The weight of the requests in flight. It bounds the throughput to this much for each round trip.
const WINDOW: usize = 8 << 20;

/// How long a reply may take, and how many bytes of its request add a millisecond to that.
const TIMEOUT_MS: u64 = 5_000;
const BYTES_PER_MS: u64 = 100;

/// The timeout doubles up to this whenever a round exceeds it, or a slow receiver would get that round for ever.
const MAX_TIMEOUT_MS: u64 = 32 * TIMEOUT_MS;

/// Of the time between two turns, no more than this counts against a reply. The rest was ours.
const MAX_GAP_MS: u64 = 1_000;

/// A status has at most 16384 runs, and a round a redirection for each item.
const REPLY_LIMITS: Limits = Limits { depth: 1, text: 64 << 20, elements: 1 };

const OK: &[u8] = b"+OK\r\n";

/// A `SITE MERGE` that may have to be sent to another node.
pub(super) struct Request {
    pub db: DbIndex,
    pub slot: Slot,
    pub bytes: Vec<u8>,
}

impl Request {
    pub fn of(item: &Item<'_>) -> Option<Request> {
        let (Item::Merge { db, key, delta }, mut bytes) = (item, Vec::new()) else { return None };
        crate::encode_merge(&mut bytes, *db, key, delta);
        Some(Request { db: *db, slot: Slot::of(key), bytes })
    }
}

/// The point at which the change lists had been read to their ends.
pub(super) struct Fence {
    pub stamp: Stamp,
    /// The lists lacked nothing.
    pub is_scanned: bool,
    /// Changes were listed since the fence before it.
    pub follows_changes: bool,
    /// Set if a heartbeat follows when it is reached.
    pub moment: Option<Box<Moment>>,
}

/// What a heartbeat says about the time of its fence.
pub(super) struct Moment {
    pub unix_ms: i64,
    pub vector: VersionVector,
    pub generation: u64,
    /// The newest change that was left to a third site, and how often the session had gone back for such changes.
    pub last_skipped: Stamp,
    pub rewinds: u64,
}

/// The last part of a round.
pub(super) struct Sent {
    sequence: u64,
    /// It is kept if the peer is a cluster.
    pub body: Vec<u8>,
    messages: Vec<Arc<Message>>,
}

pub(super) enum Pending {
    /// `AUTH`, `SELECT`, or a part of a round that is not the last.
    Preamble,
    Hello,
    Round(Sent),
    /// A request that fails because an earlier one has.
    Void,
    /// A merge that another node has answered with `ASK`.
    Forwarded(Slot),
    /// `is_complete`: nothing was owed, in any slot.
    Beat {
        beat: Box<Beat>,
        is_complete: bool,
    },
    /// A marker, which has no reply.
    Fence(Fence),
    /// A marker: the changes before this stamp have been sent.
    Reached(Stamp),
    /// A marker: a walk has come this far.
    Walked(Box<Exchange>),
}

impl Pending {
    fn is_marker(&self) -> bool {
        matches!(self, Pending::Fence(_) | Pending::Reached(_) | Pending::Walked(_))
    }
}

/// Requests that wait until the journal is durable up to an offset.
struct Held {
    offset: u64,
    output: Vec<u8>,
    requests: usize,
}

pub(super) struct Pipeline {
    output: Vec<u8>,
    /// The number of requests in `output`.
    queued: usize,
    held: VecDeque<Held>,
    /// The number of requests that are sent and unanswered.
    sent: usize,
    compressor: round::Compressor,
    input: Vec<u8>,
    /// How much of the input is decoded.
    used: usize,
    decoder: Decoder,
    is_within_reply: bool,
    /// With the weight of each request.
    pending: VecDeque<(Pending, usize)>,
    in_flight: usize,
    db: DbIndex,
    /// The number of the next part of a round.
    sequence: u64,
    /// For how long the next reply had been awaited at `polled_ms`.
    waited_ms: u64,
    polled_ms: u64,
    pub timeout_ms: u64,
    /// The longest wait for a reply since the last heartbeat.
    longest_ms: u64,
    packer: Packer,
    /// Whether merges may be redirected.
    pub keeps_requests: bool,
}

impl Pipeline {
    pub fn new(now_ms: u64) -> Self {
        Pipeline {
            output: Vec::new(),
            queued: 0,
            held: VecDeque::new(),
            sent: 0,
            compressor: round::Compressor::default(),
            input: Vec::new(),
            used: 0,
            decoder: Decoder::new(REPLY_LIMITS),
            is_within_reply: false,
            pending: VecDeque::new(),
            in_flight: 0,
            db: DbIndex(0),
            sequence: 0,
            waited_ms: 0,
            polled_ms: now_ms,
            timeout_ms: TIMEOUT_MS,
            longest_ms: 0,
            packer: Packer::default(),
            keeps_requests: false,
        }
    }

    /// A heartbeat was answered, so a timeout that was doubled may be longer than the receiver needs.
    pub fn shorten_timeout(&mut self) {
        self.timeout_ms = (2 * std::mem::take(&mut self.longest_ms)).min(self.timeout_ms).max(TIMEOUT_MS);
    }

    /// Fails if the next reply is overdue. The receiver can hold back the replies to all parts of a round until it has
    /// applied it.
    fn check_timeout(&mut self) -> Result<(), Down> {
        let request = self.pending.iter().find(|(pending, _)| !matches!(pending, Pending::Preamble));
        if self.waited_ms <= self.timeout_ms + request.map_or(0, |(_, size)| *size as u64) / BYTES_PER_MS {
            return Ok(());
        }
        if self.pending.iter().any(|(pending, _)| matches!(pending, Pending::Round(_))) {
            self.timeout_ms = MAX_TIMEOUT_MS.min(2 * self.timeout_ms);
        }
        Err(Down::Timeout)
    }

    pub fn has_room(&self) -> bool {
        self.in_flight < WINDOW
    }

    /// Whether [`Pipeline::next`] has something without waiting for a reply.
    pub fn is_at_marker(&self) -> bool {
        self.pending.front().is_some_and(|(pending, _)| pending.is_marker())
    }

    /// The oldest fence whose changes are not acknowledged.
    pub fn oldest_fence(&self) -> Option<Stamp> {
        self.pending.iter().find_map(|(pending, _)| match pending {
            Pending::Fence(fence) if fence.follows_changes => Some(fence.stamp),
            _ => None,
        })
    }

    /// Whether a heartbeat is unanswered.
    pub fn has_beat(&self) -> bool {
        self.pending.iter().any(|(pending, _)| matches!(pending, Pending::Beat { .. }))
    }

    fn expect(&mut self, pending: Pending, size: usize) {
        self.in_flight += size;
        self.queued += usize::from(!pending.is_marker());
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

    /// Sends a round, in which these messages are.
    pub fn round(&mut self, body: Body, messages: Vec<Arc<Message>>) {
        let packed = (!body.similar.is_empty()).then(|| self.packer.pack(&body.bytes, &body.similar));
        let bytes = packed.as_ref().unwrap_or(&body.bytes);
        let Some(last) = bytes.len().div_ceil(PART_BYTES).checked_sub(1) else { return };
        for (piece, remaining) in bytes.chunks(PART_BYTES).zip((0..=last as u64).rev()) {
            let numbers = [self.sequence, remaining].map(number::unsigned);
            encode::begin(&mut self.output, 5);
            for word in [&b"SITE"[..], b"ROUND", &numbers[0], &numbers[1]] {
                encode::arg(&mut self.output, word);
            }
            self.compressor.append(piece, &mut self.output);
            self.sequence += 1;
        }
        (0..last).for_each(|_| self.expect(Pending::Preamble, 0));
        let kept = if self.keeps_requests { body.bytes } else { Vec::new() };
        self.expect(Pending::Round(Sent { sequence: self.sequence - 1, body: kept, messages }), body.weight);
    }

    /// A round was refused as a whole, and so will all that are in flight. Drops their markers, and returns their messages.
    pub fn void(&mut self, refused: Sent) -> Vec<Arc<Message>> {
        let mut messages = refused.messages;
        (self.sequence, self.packer) = (refused.sequence, Packer::default());
        self.pending.retain_mut(|(pending, _)| {
            if let Pending::Round(sent) = pending {
                messages.append(&mut sent.messages);
            }
            if matches!(pending, Pending::Round(_) | Pending::Preamble) {
                *pending = Pending::Void;
            }
            !pending.is_marker()
        });
        messages
    }

    pub fn forward(&mut self, request: &Request) {
        self.select(request.db);
        self.output.extend_from_slice(&request.bytes);
        self.expect(Pending::Forwarded(request.slot), request.bytes.len());
    }

    /// Holds the queued requests, if there are any.
    pub fn hold(&mut self, offset: impl FnOnce() -> u64) {
        if self.queued > 0 {
            let (output, requests) = (std::mem::take(&mut self.output), std::mem::take(&mut self.queued));
            self.held.push_back(Held { offset: offset(), output, requests });
        }
    }

    /// The offset that the next requests wait for.
    pub fn first_held(&self) -> Option<u64> {
        self.held.front().map(|held| held.offset)
    }

    /// The next bytes to send, now that the journal is durable up to `offset`.
    pub fn release(&mut self, offset: u64) -> Option<Vec<u8>> {
        let held = self.held.pop_front_if(|held| held.offset <= offset)?;
        self.sent += held.requests;
        Some(held.output)
    }

    pub fn received(&mut self, bytes: &[u8]) {
        self.input.drain(..std::mem::take(&mut self.used));
        self.input.extend_from_slice(bytes);
    }

    /// The next request that is answered, or marker that is reached. `OK` and markers come with [`Value::Null`].
    pub fn next(&mut self, now_ms: u64) -> Result<Option<(Pending, Value)>, Down> {
        self.waited_ms += (now_ms - std::mem::replace(&mut self.polled_ms, now_ms)).min(MAX_GAP_MS);
        let input = &self.input[self.used..];
        let reply = match self.pending.front() {
            Some((pending, _)) if pending.is_marker() => Value::Null,
            _ if self.sent == 0 && input.is_empty() => {
                self.waited_ms = 0;
                return Ok(None);
            }
            _ if self.sent == 0 => return Err(Down::Protocol),
            _ if !self.is_within_reply && input.starts_with(OK) => {
                self.used += OK.len();
                Value::Null
            }
            _ => {
                let (used, reply) = self.decoder.decode(input).map_err(|_| Down::Protocol)?;
                self.used += used;
                self.is_within_reply = reply.is_none() && (self.is_within_reply || !input.is_empty());
                match reply {
                    Some(reply) if reply.is_ok() => Value::Null,
                    Some(reply) if reply.is_null() => return Err(Down::Protocol),
                    Some(reply) => reply,
                    None => return self.check_timeout().map(|()| None),
                }
            }
        };
        self.longest_ms = self.longest_ms.max(std::mem::take(&mut self.waited_ms));
        Ok(self.pending.pop_front().map(|(pending, size)| {
            self.in_flight -= size;
            self.sent -= usize::from(!pending.is_marker());
            (pending, reply)
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn body() -> Body {
        let mut body = Body::default();
        body.add(&Item::Merge { db: DbIndex(0), key: b"k", delta: b"delta" }, 0);
        body
    }

    /// Sends the queued requests. After how many seconds without a reply is the connection given up?
    fn seconds_until_timeout(pipeline: &mut Pipeline) -> u64 {
        pipeline.hold(|| 0);
        pipeline.release(0);
        (1..).find(|second| pipeline.next(second * 1000).is_err()).unwrap()
    }

    #[test]
    fn rounds_leave_in_order_as_their_writes_are_committed_and_without_waiting_for_replies() {
        let mut pipeline = Pipeline::new(0);
        for offset in [10, 30, 20] {
            pipeline.round(body(), Vec::new());
            pipeline.hold(|| offset);
        }
        let released = [9, 10, 29, 30].map(|offset| std::iter::from_fn(|| pipeline.release(offset)).count());
        assert_eq!(released, [0, 1, 0, 2]);
    }

    #[test]
    fn the_wait_for_a_commit_does_not_count_against_the_peer() {
        let mut pipeline = Pipeline::new(0);
        pipeline.round(body(), Vec::new());
        pipeline.hold(|| 10);
        assert!((1..=600).all(|second| matches!(pipeline.next(second * 1000), Ok(None))));
        pipeline.release(10);
        assert_eq!((601..).find(|second| pipeline.next(second * 1000).is_err()), Some(606));
    }

    #[test]
    fn all_parts_of_a_round_share_its_time() {
        let (mut pipeline, mut long) = (Pipeline::new(0), body());
        long.add(&Item::Merge { db: DbIndex(0), key: b"k", delta: &[0; 200_000] }, 0);
        pipeline.round(long, Vec::new());
        assert_eq!(seconds_until_timeout(&mut pipeline), 8);
    }

    #[test]
    fn a_round_that_has_timed_out_gets_twice_the_time_until_the_receiver_is_fast_again() {
        let mut last = Pipeline::new(0);
        for seconds in [6, 11, 21, 41, 81, 161, 161] {
            last = Pipeline { timeout_ms: last.timeout_ms, ..Pipeline::new(0) };
            last.round(body(), Vec::new());
            assert_eq!(seconds_until_timeout(&mut last), seconds);
        }
        last.received(OK);
        assert!(last.next(161_000).is_ok());
        for timeout_ms in [MAX_TIMEOUT_MS, TIMEOUT_MS] {
            last.shorten_timeout();
            assert_eq!(last.timeout_ms, timeout_ms);
        }
    }
}
