//! A long argument that pours in: the loop asks to be told when much of it is there, and not of every packet.
//!
//! Invariants
//! 1. One socket of a loop at most has a raised mark, and never above what its peer has yet to send.
//! 2. The mark is lowered before the socket is read, and after `LONGEST` at the latest: who stops in the middle of an argument
//!    is heard of like anybody else.

use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use structures::hint::unlikely;

use super::{Core, Stream};

/// What has to be missing, and what has to have come in one turn.
const LEAST_MISSING: usize = 128 * 1024;
const LEAST_READ: usize = 16 * 1024;
/// The highest mark: the sender must find room behind it.
const HIGHEST: usize = 512 * 1024;
/// How long a mark stays.
pub(super) const LONGEST: Duration = Duration::from_millis(1);

/// Whose mark is raised, and since when.
#[derive(Debug)]
pub(super) struct Mark {
    token: usize,
    since: Instant,
}

impl Core {
    /// At the end of a turn in which a connection has sent `read` bytes of an argument that lacks `missing` more.
    pub(super) fn raise_mark(&mut self, token: usize, read: usize, missing: usize) {
        if unlikely(missing >= LEAST_MISSING)
            && read >= LEAST_READ
            && self.low_water.is_none()
            && let Some(Some(conn)) = self.conns.get(token)
            && !conn.readable
            && set(&conn.stream, missing.min(HIGHEST))
        {
            self.low_water = Some(Mark { token, since: Instant::now() });
        }
    }

    /// Before a connection is read, or removed.
    #[inline]
    pub(super) fn lower_mark(&mut self, token: usize) {
        if unlikely(self.low_water.take_if(|mark| mark.token == token).is_some())
            && let Some(Some(conn)) = self.conns.get_mut(token)
        {
            set(&conn.stream, 1);
            conn.readable = true;
        }
    }

    /// Gives a turn to the connection whose mark has stayed for long enough.
    pub(super) fn mind_mark(&mut self) {
        if let Some(Mark { token, since }) = self.low_water
            && since.elapsed() >= LONGEST
            && let Some(Some(conn)) = self.conns.get_mut(token)
            && !std::mem::replace(&mut conn.queued, true)
        {
            self.ready.push_back(token);
        }
    }
}

/// Whether it was done.
fn set(stream: &Stream, bytes: usize) -> bool {
    let Stream::Tcp(socket) = stream else { return false };
    let (mark, len) = (bytes as libc::c_int, size_of::<libc::c_int>() as libc::socklen_t);
    // SAFETY: the value is of the type and the length that this option takes.
    unsafe {
        libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_RCVLOWAT, (&raw const mark).cast(), len) == 0
    }
}
