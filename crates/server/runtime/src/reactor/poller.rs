//! One thread's poll, which watches the sockets of all event loops on that thread.

use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};

use super::waker::Alarm;

const ALARM: Token = Token(usize::MAX);

/// A poll token has the number of its loop in this many low bits.
const LOOP_BITS: u32 = 11;

/// Names a connection among those of all loops.
#[derive(Clone, Copy, Debug)]
pub(super) struct SocketId {
    pub(super) event_loop: usize,
    pub(super) token: usize,
}

impl From<SocketId> for Token {
    fn from(id: SocketId) -> Token {
        debug_assert!(id.event_loop < 1 << LOOP_BITS);
        Token(id.token << LOOP_BITS | id.event_loop)
    }
}

/// What the kernel has reported about a socket.
#[derive(Clone, Copy, Debug)]
pub(super) struct Readiness {
    pub(super) socket: SocketId,
    pub(super) may_read: bool,
    pub(super) may_write: bool,
    pub(super) hung_up: bool,
}

#[derive(Debug)]
pub(super) struct Poller {
    poll: Poll,
    events: Events,
    pub(super) alarm: Arc<Alarm>,
    /// Events that their loops have not taken yet.
    pub(super) ready: Vec<Readiness>,
}

impl Poller {
    pub(super) fn new() -> io::Result<Box<Self>> {
        let poll = Poll::new()?;
        let alarm = Arc::new(Alarm::new(poll.registry(), ALARM)?);
        Ok(Box::new(Poller { poll, events: Events::with_capacity(512), alarm, ready: Vec::new() }))
    }

    /// Waits for an event, the alarm or the timeout.
    pub(super) fn wait(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        self.wait_with(timeout, Self::poll)
    }

    /// The same with another way to poll.
    #[inline]
    pub(super) fn wait_with(
        &mut self,
        timeout: Option<Duration>,
        poll: impl Fn(&mut Self, Option<Duration>) -> io::Result<()>,
    ) -> io::Result<()> {
        let polled = if timeout == Some(Duration::ZERO) {
            poll(self, timeout)
        } else {
            let polled = poll(self, if self.alarm.fall_asleep() { timeout } else { Some(Duration::ZERO) });
            self.alarm.rise();
            polled
        };
        self.alarm.reset();
        polled
    }

    /// Polls without sleeping. Returns whether it has found an event, or the alarm has rung.
    pub(super) fn has_news(&mut self) -> io::Result<bool> {
        let known = self.ready.len();
        self.poll(Some(Duration::ZERO))?;
        Ok(self.ready.len() > known || self.alarm.has_rung())
    }

    /// Adds the kernel's events to `ready`.
    pub(super) fn poll(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        match self.poll.poll(&mut self.events, timeout) {
            Err(e) if e.kind() == io::ErrorKind::Interrupted => return Ok(()),
            polled => polled?,
        }
        self.ready.extend(self.events.iter().filter(|event| event.token() != ALARM).map(|event| {
            let (Token(token), hung_up) = (event.token(), event.is_read_closed() || event.is_error());
            Readiness {
                socket: SocketId { event_loop: token & ((1 << LOOP_BITS) - 1), token: token >> LOOP_BITS },
                may_read: event.is_readable() || hung_up,
                may_write: event.is_writable() || event.is_error() || event.is_write_closed(),
                hung_up,
            }
        }));
        Ok(())
    }

    /// The loop of the first event, if there are events of another loop too.
    #[inline]
    pub(super) fn first_of_several_loops(&self) -> Option<usize> {
        let first = self.ready.first()?.socket.event_loop;
        self.ready.iter().any(|event| event.socket.event_loop != first).then_some(first)
    }

    /// Starts to watch a socket for input, and perhaps for room. What it is ready for already is reported too.
    pub(super) fn add(&self, socket: RawFd, id: SocketId, wants_room: bool) -> io::Result<()> {
        self.poll.registry().register(&mut SourceFd(&socket), id.into(), interest(wants_room))
    }

    pub(super) fn change(&self, socket: RawFd, id: SocketId, wants_room: bool) -> io::Result<()> {
        self.poll.registry().reregister(&mut SourceFd(&socket), id.into(), interest(wants_room))
    }

    pub(super) fn remove(&self, socket: RawFd) {
        remove_from(self.poll.as_raw_fd(), socket);
    }
}

fn interest(wants_room: bool) -> Interest {
    if wants_room { Interest::READABLE | Interest::WRITABLE } else { Interest::READABLE }
}

/// Removes a socket from the poll of any thread. With mio, that would take a duplicate of each poll's descriptor. It fails only if
/// the socket is not in that poll.
#[cfg(target_os = "linux")]
pub(super) fn remove_from(selector: RawFd, socket: RawFd) {
    // SAFETY: this operation ignores the event pointer.
    unsafe { libc::epoll_ctl(selector, libc::EPOLL_CTL_DEL, socket, std::ptr::null_mut()) };
}

#[cfg(not(target_os = "linux"))]
pub(super) fn remove_from(selector: RawFd, socket: RawFd) {
    for filter in [libc::EVFILT_READ, libc::EVFILT_WRITE] {
        let (ident, udata) = (socket as usize, std::ptr::null_mut());
        let change = libc::kevent { ident, filter, flags: libc::EV_DELETE, fflags: 0, data: 0, udata };
        // SAFETY: the list of changes has the one element that is announced, and no events are requested.
        unsafe { libc::kevent(selector, &raw const change, 1, std::ptr::null_mut(), 0, std::ptr::null()) };
    }
}
