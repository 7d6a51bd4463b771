//! Holds new connections until their first bytes show whether they begin with a preamble: a line with a given prefix.
//!
//! Only that line is taken from a socket, so a TLS handshake or a request can follow it.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read};
use std::time::{Duration, Instant};

use mio::{Events, Interest, Poll, Token};

use crate::reactor::{Incoming, Stream};
use crate::relay::{RelayWaker, WAKER};

const MAX_LINE: usize = 512;
/// A connection that is silent for so long has no preamble. It allows for several retransmissions.
const TIMEOUT: Duration = Duration::from_secs(3);

enum Start {
    Undecided,
    Other,
    /// With its length.
    Line(usize),
}

fn peek(stream: &Stream, prefix: &str) -> Start {
    let (Stream::Tcp(socket), mut buffer) = (stream, [0; MAX_LINE]) else { return Start::Other };
    match socket.peek(&mut buffer) {
        Ok(len @ 1..) if buffer[..len].iter().zip(prefix.as_bytes()).all(|(a, b)| a == b) => {
            buffer[..len].iter().position(|byte| *byte == b'\n').map_or(Start::Undecided, |at| Start::Line(at + 1))
        }
        Err(error) if error.kind() == ErrorKind::WouldBlock => Start::Undecided,
        _ => Start::Other,
    }
}

/// Whether a connection has already sent something else.
pub fn is_absent(stream: &Stream, prefix: &str) -> bool {
    matches!(peek(stream, prefix), Start::Other)
}

/// Whether a connection has already sent a whole preamble.
pub fn is_present(stream: &Stream, prefix: &str) -> bool {
    matches!(peek(stream, prefix), Start::Line(_))
}

struct Held {
    incoming: Incoming,
    until: Instant,
    is_new: bool,
}

/// A connection, with its line if it has sent one.
pub type Arrival = (Incoming, Option<Vec<u8>>);

/// See the head of this file.
pub struct Preambles {
    prefix: &'static str,
    poll: Poll,
    events: Events,
    /// By token, and so by deadline.
    held: BTreeMap<usize, Held>,
    last_token: usize,
    new: usize,
}

impl Preambles {
    pub fn new(prefix: &'static str) -> io::Result<(Preambles, RelayWaker)> {
        let (poll, events) = (Poll::new()?, Events::with_capacity(1024));
        let waker = RelayWaker(mio::Waker::new(poll.registry(), WAKER)?);
        Ok((Preambles { prefix, poll, events, held: BTreeMap::new(), last_token: 0, new: 0 }, waker))
    }

    /// How many new connections it holds.
    pub fn undecided(&self) -> usize {
        self.new
    }

    pub fn add(&mut self, incoming: Incoming) {
        self.hold(incoming, true);
    }

    /// Takes a connection back for a further line. If it sends anything else, or nothing, it is closed.
    pub fn expect_another(&mut self, incoming: Incoming) {
        self.hold(incoming, false);
    }

    fn hold(&mut self, mut incoming: Incoming, is_new: bool) {
        self.last_token += 1;
        if self.poll.registry().register(&mut incoming.stream, Token(self.last_token), Interest::READABLE).is_ok() {
            self.held.insert(self.last_token, Held { incoming, until: Instant::now() + TIMEOUT, is_new });
            self.new += usize::from(is_new);
        }
    }

    /// Returns the new connections unread, and closes the others.
    pub fn clear(&mut self) -> Vec<Incoming> {
        let tokens = Vec::from_iter(self.held.keys().copied());
        tokens.into_iter().filter_map(|token| Some(self.release(token, Start::Other)?.0)).collect()
    }

    /// Waits for a socket, the waker or the timeout, and returns the connections that are decided.
    pub fn turn(&mut self, timeout: Duration) -> io::Result<Vec<Arrival>> {
        match self.poll.poll(&mut self.events, Some(timeout)) {
            Err(error) if error.kind() != ErrorKind::Interrupted => return Err(error),
            _ => {}
        }
        let now = Instant::now();
        let overdue = self.held.iter().take_while(|(_, held)| held.until <= now).map(|(token, _)| *token);
        let tokens = Vec::from_iter(self.events.iter().map(|event| event.token().0).chain(overdue));
        let decide = |token| {
            let held = self.held.get(&token)?;
            match peek(&held.incoming.stream, self.prefix) {
                Start::Undecided if now < held.until => None,
                start => self.release(token, start),
            }
        };
        Ok(tokens.into_iter().filter_map(decide).collect())
    }

    fn release(&mut self, token: usize, start: Start) -> Option<Arrival> {
        let Held { mut incoming, is_new, .. } = self.held.remove(&token)?;
        self.new -= usize::from(is_new);
        self.poll.registry().deregister(&mut incoming.stream).ok()?;
        let Start::Line(len) = start else { return is_new.then_some((incoming, None)) };
        let mut line = vec![0; len];
        incoming.stream.read_exact(&mut line).ok()?;
        Some((incoming, Some(line)))
    }
}
