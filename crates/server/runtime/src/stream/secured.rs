//! A TCP connection with a session of TLS around it.
//!
//! Records are read into a buffer of the thread, from which the session decrypts them into the caller's: an idle connection has
//! no buffer here.

use std::cell::RefCell;
use std::io::{self, ErrorKind, IoSlice, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};

use mio::net::TcpStream;
use tls::Session;

use super::{SEND_FLAGS, receive_from, send_to, send_with};

/// The least and the most that is read at once.
const LEAST_READ: usize = 4 * 1024;
const MOST_READ: usize = 128 * 1024;

thread_local! {
    static RECORDS: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// See the head of this file.
#[derive(Debug)]
pub struct Secured {
    socket: TcpStream,
    session: Session,
    /// What the session has said and nobody has asked for yet.
    plain: Vec<u8>,
    /// How much of it was given away.
    given: usize,
    /// The latest read has emptied the socket.
    is_emptied: bool,
    /// Nothing is to be said at its end.
    is_forgotten: bool,
}

/// The socket as the session writes to it.
struct Out<'s>(&'s TcpStream);

impl Write for Out<'_> {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        send_to(self.0.as_raw_fd(), &[IoSlice::new(buf)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        send_to(self.0.as_raw_fd(), slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Secured {
    pub(super) fn new(socket: TcpStream, session: Session) -> Self {
        Secured { socket, session, plain: Vec::new(), given: 0, is_emptied: true, is_forgotten: false }
    }

    pub(super) fn session(&self) -> &Session {
        &self.session
    }

    pub(super) fn socket(&mut self) -> &mut TcpStream {
        &mut self.socket
    }

    pub(super) fn forget(&mut self) {
        self.is_forgotten = true;
    }

    pub(super) fn is_emptied(&self) -> bool {
        self.is_emptied && !self.holds_input()
    }

    pub(super) fn holds_input(&self) -> bool {
        !self.plain.is_empty() || self.session.is_over()
    }

    /// Reads from the socket once, and appends what that says to `plain`. False: nothing more comes.
    fn pull(&mut self, plain: &mut Vec<u8>, room: usize) -> io::Result<bool> {
        if self.session.is_over() {
            return Ok(false);
        }
        let room = room.clamp(LEAST_READ, MOST_READ);
        RECORDS.with_borrow_mut(|records| {
            records.clear();
            records.reserve(room);
            let n = match receive_from(self.socket.as_raw_fd(), records, room) {
                Ok(0) => return Ok(false),
                Ok(n) => n,
                Err(error) => {
                    self.is_emptied |= error.kind() == ErrorKind::WouldBlock;
                    return Err(error);
                }
            };
            self.is_emptied = n < room;
            let taken = self.session.take(records, plain);
            // Answers of the protocol, or why there is an end.
            if self.session.has_unsent() {
                match self.send_rest() {
                    Err(error) if taken.is_ok() && error.kind() != ErrorKind::WouldBlock => return Err(error),
                    _ => {}
                }
            }
            match taken {
                Ok(()) => Ok(true),
                Err(error) if error.is_end() => Ok(false),
                Err(error) => Err(io::Error::new(ErrorKind::InvalidData, error)),
            }
        })
    }

    /// Goes on with the handshake; true when it is done.
    pub(super) fn shake_hands(&mut self) -> io::Result<bool> {
        let mut plain = std::mem::take(&mut self.plain);
        let result = self.hands(&mut plain);
        self.plain = plain;
        match result {
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(false),
            other => other,
        }
    }

    fn hands(&mut self, plain: &mut Vec<u8>) -> io::Result<bool> {
        self.send_rest()?;
        while !self.session.is_open() {
            if !self.pull(plain, LEAST_READ)? {
                return Err(io::Error::new(
                    ErrorKind::UnexpectedEof,
                    "connection closed by peer during the TLS handshake",
                ));
            }
            self.send_rest()?;
        }
        Ok(true)
    }

    pub(super) fn receive(&mut self, buf: &mut Vec<u8>, room: usize) -> io::Result<usize> {
        let before = buf.len();
        if !self.plain.is_empty() {
            buf.extend_from_slice(&self.plain[self.given..]);
            (self.plain, self.given) = (Vec::new(), 0);
        }
        while buf.len() == before {
            if !self.pull(buf, room)? {
                return Ok(0);
            }
        }
        Ok(buf.len() - before)
    }

    pub(super) fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        if self.plain.is_empty() {
            let mut plain = std::mem::take(&mut self.plain);
            let pulled = self.receive(&mut plain, buf.len());
            self.plain = plain;
            if pulled? == 0 {
                return Ok(0);
            }
        }
        let rest = &self.plain[self.given..];
        let n = rest.len().min(buf.len());
        buf[..n].copy_from_slice(&rest[..n]);
        self.given += n;
        if self.given == self.plain.len() {
            self.plain.clear();
            self.given = 0;
        }
        Ok(n)
    }

    pub(super) fn send(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        // While the socket is full nothing more is taken, so what waits here has a bound.
        self.send_rest()?;
        let mut sent = self.session.put(slices)?;
        let total: usize = slices.iter().map(|slice| slice.len()).sum();
        loop {
            match self.send_rest() {
                Ok(()) if sent == total => return Ok(sent),
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(sent),
                Err(error) => return Err(error),
            }
            match self.session.put(&super::part(slices, sent, total - sent))? {
                0 => return Ok(sent),
                more => sent += more,
            }
        }
    }

    /// Whoever has refused us and gone may have said why, which is more than that he has gone.
    pub(super) fn last_word(&mut self, error: io::Error) -> io::Error {
        if !matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) {
            return error;
        }
        match self.pull(&mut Vec::new(), LEAST_READ) {
            Err(told) if told.kind() == ErrorKind::InvalidData => told,
            _ => error,
        }
    }

    /// Sends `close_notify`, once. Without it, OpenSSL answers the end of its input with a fatal alert, which voids its last reply.
    pub(super) fn end_output(&mut self) -> io::Result<()> {
        self.session.end();
        self.send_rest()
    }

    pub(super) fn send_rest(&mut self) -> io::Result<()> {
        while self.session.has_unsent() {
            self.session.send(&mut Out(&self.socket))?;
        }
        Ok(())
    }
}

/// The other side hears that the end is meant, if that can be said without waiting.
impl Drop for Secured {
    fn drop(&mut self) {
        if self.is_forgotten || self.session.has_unsent() {
            return;
        }
        self.session.end();
        let mut last = Vec::new();
        if self.session.send(&mut last).is_ok() {
            let _ = send_with(self.socket.as_raw_fd(), &[IoSlice::new(&last)], SEND_FLAGS | libc::MSG_DONTWAIT);
        }
    }
}

impl AsRawFd for Secured {
    fn as_raw_fd(&self) -> RawFd {
        self.socket.as_raw_fd()
    }
}

impl AsFd for Secured {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}
