//! How much is asked of a socket and given to it at once, and what a connection learns from the answer.

use std::io::{self, IoSlice};
use std::os::fd::AsRawFd;

use structures::hint::{cold_path, unlikely};

use super::zero_copy::{self, ZeroCopySender};
use super::{Conn, MAX_SLICES, READ_SIZE, Stream};
use crate::stream::{part, send_first};

/// A buffer with less room than this is grown before a read.
const LEAST_ROOM: usize = 4 * 1024;
/// The first room for a big argument. A peer that announces half a gigabyte is not believed before it has sent some of it.
const BIG_STEP: usize = 1024 * 1024;
/// It is believed for so many times what it has sent.
const BIG_TRUST: usize = 16;
/// Room behind a big argument for short ones that may follow it (`EX 10`), and for the head of the next request: if that has a big
/// argument too, little of it has to be moved.
const BEHIND_BIG: usize = 256;
/// The most that one call gives to a socket. The kernel hears no acknowledgement during a call: with longer ones the peer waits while
/// we copy, and we wait while it reads.
const SEND_STEP: usize = 192 * 1024;

/// Reads once into `input`, and notes what the read has told about the connection.
#[inline(always)]
pub(super) fn fill(conn: &mut Conn, input: &mut Vec<u8>, want: usize) -> usize {
    let free = input.capacity() - input.len();
    let room = if unlikely(want > 0) {
        // Little but the argument, so that its buffer can become the value.
        let room = want.min(BIG_STEP.max(input.len() * BIG_TRUST));
        // Growing may move all that has come: it is done once the end is believed, and before that only when it must be.
        if free < room && (room == want || free < READ_SIZE) {
            input.reserve_exact(room + BEHIND_BIG);
            crate::alloc::populate(&mut input.spare_capacity_mut()[..room.min(BIG_STEP)]);
        }
        (want + BEHIND_BIG).min(input.capacity() - input.len())
    } else {
        // A long argument that is there is not moved for the few bytes behind it.
        let least = if input.len() > READ_SIZE { 1 } else { LEAST_ROOM };
        if unlikely(free < least) {
            input.reserve(READ_SIZE);
        }
        input.capacity() - input.len()
    };
    match conn.stream.receive(input, room) {
        Ok(0) => {
            cold_path();
            conn.eof = true;
            conn.readable = false;
            0
        }
        Ok(n) => {
            // A read that has emptied the socket: its next bytes are announced again. The end of the stream is not, if it was
            // announced before.
            if conn.stream.is_emptied(n, room) && !conn.hung_up {
                conn.readable = false;
            }
            n
        }
        Err(e) => {
            cold_path();
            if e.kind() != io::ErrorKind::WouldBlock {
                conn.broken = Some(e.kind());
            }
            conn.readable = false;
            0
        }
    }
}

/// Writes until all has left or the socket is full, and answers how much that was.
#[inline]
pub(super) fn send(conn: &mut Conn, sender: &mut ZeroCopySender, slices: &[IoSlice<'_>]) -> usize {
    match slices {
        [only] if (1..zero_copy::LEAST.min(SEND_STEP)).contains(&only.len()) && conn.has_room() => {
            let result = conn.stream.send(slices);
            conn.note_sent(result, only.len())
        }
        _ => send_in_steps(conn, sender, slices),
    }
}

#[inline(never)]
fn send_in_steps(conn: &mut Conn, sender: &mut ZeroCopySender, slices: &[IoSlice<'_>]) -> usize {
    let slices = &slices[..slices.len().min(MAX_SLICES)];
    let total: usize = slices.iter().map(|slice| slice.len()).sum();
    let may_skip_copy = total >= zero_copy::LEAST && !matches!(conn.stream, Stream::Tls(_));
    let mut sent = 0;
    while sent < total && conn.has_room() {
        let len = (total - sent).min(SEND_STEP);
        let mapped = may_skip_copy.then(|| first_long(slices, sent, len)).flatten().and_then(|(before, long)| {
            sender.pages(long, long.len().min(len - before)).map(|pages| (before + pages.edge, pages))
        });
        let Some((before, pages)) = mapped else {
            let result =
                if len == total { conn.stream.send(slices) } else { conn.stream.send(&part(slices, sent, len)) };
            sent += conn.note_sent(result, len);
            continue;
        };
        let socket = conn.stream.as_raw_fd();
        if before > 0 {
            sent += conn.note_sent(send_first(socket, &part(slices, sent, before)), before);
        }
        if conn.has_room() {
            let (n, result) = sender.send(socket, &pages, total - sent);
            sent += n;
            conn.note_sent(result.map(|()| n), n);
        }
    }
    sent
}

/// The first slice that begins in the `len` bytes behind the first `skip` and may be worth a zero-copy send, and how many of them stand before it.
fn first_long<'a>(slices: &'a [IoSlice<'_>], mut skip: usize, len: usize) -> Option<(usize, &'a [u8])> {
    let mut before = 0;
    for slice in slices {
        let rest = slice.get(skip..).unwrap_or_default();
        if rest.len() >= zero_copy::LEAST {
            return (before < len).then_some((before, rest));
        }
        (before, skip) = (before + rest.len(), skip.saturating_sub(slice.len()));
    }
    None
}

impl Conn {
    fn has_room(&self) -> bool {
        !self.full && self.broken.is_none()
    }

    /// Notes what a write of `len` bytes has told about the connection, and answers how many have left.
    #[inline]
    fn note_sent(&mut self, result: io::Result<usize>, len: usize) -> usize {
        match &result {
            Ok(n) => self.full = *n < len || self.stream.has_unsent(),
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => self.full = true,
            Err(e) => self.broken = Some(e.kind()),
        }
        result.unwrap_or(0)
    }
}
