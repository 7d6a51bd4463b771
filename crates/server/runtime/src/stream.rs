//! One connection's bytes, whatever carries them: the transport of the server and of all tools.
//!
//! ```text
//!   Tcp, Unix ── recv ──► the caller's buffer        the caller's slices ── sendmsg ──► socket
//!   Tls ──────── recv ──► session ──► buffer         slices ──► session ── send ──────► socket
//! ```
//!
//! A stream has a socket that does not block, and answers `WouldBlock` when there is nothing to do; so does one whose socket
//! blocks with a time limit, when that has passed. The tools use it so, through [`Read`] and [`Write`].
//!
//! What is particular to TLS shows in three questions, which plain streams answer at once: whether the socket has been
//! emptied ([`Stream::is_emptied`]), whether something was taken that has not left ([`Stream::has_unsent`]), and whether input
//! is there that the socket will not announce ([`Stream::holds_input`]).

mod secured;

use std::io::{self, IoSlice, Read, Write};
use std::net::SocketAddr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::time::Duration;

use mio::event::Source;
use mio::net::{TcpStream, UnixStream};
use mio::{Interest, Registry, Token};
use socket2::SockRef;
use structures::hint::cold_path;
use tls::Session;

pub use secured::Secured;

#[cfg(target_os = "linux")]
const SEND_FLAGS: libc::c_int = libc::MSG_NOSIGNAL;
#[cfg(not(target_os = "linux"))]
const SEND_FLAGS: libc::c_int = 0;

#[cfg(target_os = "linux")]
const MORE_FOLLOWS: libc::c_int = libc::MSG_MORE;
#[cfg(not(target_os = "linux"))]
const MORE_FOLLOWS: libc::c_int = 0;

/// The most slices that one call takes (`IOV_MAX` on every platform we know).
pub const MAX_SLICES: usize = 1024;

/// See the head of this file.
#[derive(Debug)]
pub enum Stream {
    /// TCP over IPv4 or IPv6.
    Tcp(TcpStream),
    /// A Unix domain socket.
    Unix(UnixStream),
    /// TLS over TCP.
    Tls(Box<Secured>),
}

impl Stream {
    /// The same connection with TLS from now on.
    pub fn secure(self, session: Session) -> io::Result<Stream> {
        match self {
            Stream::Tcp(socket) => Ok(Stream::Tls(Box::new(Secured::new(socket, session)))),
            _ => Err(io::Error::new(io::ErrorKind::Unsupported, "TLS is supported only over TCP")),
        }
    }

    /// Goes on with the handshake, if there is one; true when it is done.
    pub fn shake_hands(&mut self) -> io::Result<bool> {
        match self {
            Stream::Tls(stream) => stream.shake_hands(),
            _ => Ok(true),
        }
    }

    /// Whom the certificate of the other side names, if it has shown one.
    pub fn peer(&self) -> Option<tls::Names> {
        match self {
            Stream::Tls(stream) => stream.session().peer(),
            _ => None,
        }
    }

    /// How long the certificate of the other side is valid, if it has shown one.
    pub fn peer_validity(&self) -> Option<tls::Validity> {
        match self {
            Stream::Tls(stream) => stream.session().peer_validity(),
            _ => None,
        }
    }

    /// When it is closed, what the system has taken and not sent yet is thrown away, and the peer sees a reset.
    pub(crate) fn forget_unsent(&mut self) {
        if let Stream::Tls(stream) = self {
            stream.forget();
        }
        if !matches!(self, Stream::Unix(_)) {
            // A socket that cannot be told so is one that has nothing to send any more.
            let _ = SockRef::from(&*self).set_linger(Some(Duration::ZERO));
        }
    }

    /// Reads once, about `room` bytes at most, appending them to `buf`. `Ok(0)`: the peer has closed its side.
    #[inline]
    pub fn receive(&mut self, buf: &mut Vec<u8>, room: usize) -> io::Result<usize> {
        match self {
            Stream::Tls(stream) => stream.receive(buf, room),
            plain => receive_from(plain.as_raw_fd(), buf, room),
        }
    }

    /// Whether a [`Stream::receive`] into `room` that answered `n` has left nothing, so that the next bytes are announced.
    #[inline]
    pub fn is_emptied(&self, n: usize, room: usize) -> bool {
        match self {
            Stream::Tls(stream) => stream.is_emptied(),
            _ => n < room,
        }
    }

    /// Whether there is input that was taken from the socket already.
    pub fn holds_input(&self) -> bool {
        matches!(self, Stream::Tls(stream) if stream.holds_input())
    }

    /// Writes once. Fewer bytes than given, or `WouldBlock`: the socket is full.
    #[inline]
    pub fn send(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Stream::Tls(stream) => stream.send(slices),
            plain => send_to(plain.as_raw_fd(), slices),
        }
    }

    /// Whether bytes that `send` took still wait for room in the socket.
    #[inline]
    pub fn has_unsent(&self) -> bool {
        let Stream::Tls(stream) = self else { return false };
        cold_path();
        stream.session().has_unsent()
    }

    /// Sends what `send` took and the socket did not.
    pub fn send_rest(&mut self) -> io::Result<()> {
        match self {
            Stream::Tls(stream) => stream.send_rest(),
            _ => Ok(()),
        }
    }

    /// Whether a connection that was begun stands, with the handshake of TLS; the error is why it never will. While it does
    /// not, this is to be asked again whenever the socket can be read or written.
    pub fn is_connected(&mut self) -> io::Result<bool> {
        if let Some(error) = SockRef::from(&*self).take_error()? {
            return Err(error);
        }
        match SockRef::from(&*self).peer_addr() {
            Ok(_) => self.shake_hands(),
            Err(error) if error.kind() == io::ErrorKind::NotConnected => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Closes the sending side. Returns false if that must wait for room in the socket. A broken connection shows at its next read.
    pub(crate) fn end_output(&mut self) -> bool {
        if let Stream::Tls(stream) = self
            && stream.end_output().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
        {
            return false;
        }
        let _ = SockRef::from(&*self).shutdown(std::net::Shutdown::Write);
        true
    }

    /// Ends both directions: a thread that is blocked in a read returns.
    pub fn hang_up(&self) {
        hang_up(self.as_raw_fd());
    }

    /// The address of the other side; `None` on a Unix socket.
    pub fn peer_addr(&self) -> io::Result<Option<SocketAddr>> {
        SockRef::from(self).peer_addr().map(|address| address.as_socket())
    }

    /// Our own address; `None` on a Unix socket.
    pub fn local_addr(&self) -> io::Result<Option<SocketAddr>> {
        SockRef::from(self).local_addr().map(|address| address.as_socket())
    }

    /// Where the socket blocks: how long reads and writes may wait; `None` is for ever.
    pub fn set_timeouts(&self, read: Option<Duration>, write: Option<Duration>) -> io::Result<()> {
        let socket = SockRef::from(self);
        socket.set_read_timeout(read).and(socket.set_write_timeout(write))
    }

    /// How long a read may wait.
    pub fn read_timeout(&self) -> io::Result<Option<Duration>> {
        SockRef::from(self).read_timeout()
    }

    /// Whether the kernel reports writability only after a write was short. A Unix socket reports it whenever the peer
    /// has read something, so there the interest must not stand all the time.
    pub(crate) fn is_quiet_when_writable(&self) -> bool {
        !matches!(self, Stream::Unix(_))
    }

    fn source(&mut self) -> &mut dyn Source {
        match self {
            Stream::Tcp(s) => s,
            Stream::Unix(s) => s,
            Stream::Tls(s) => s.socket(),
        }
    }
}

/// The `len` bytes behind the first `skip`.
pub(crate) fn part<'a>(slices: &'a [IoSlice<'_>], mut skip: usize, mut len: usize) -> Vec<IoSlice<'a>> {
    let cut = |slice: &'a IoSlice<'_>| {
        let from = skip.min(slice.len());
        let bytes = &slice[from..slice.len().min(from + len)];
        (skip, len) = (skip - from, len - bytes.len());
        (!bytes.is_empty()).then(|| IoSlice::new(bytes))
    };
    slices.iter().filter_map(cut).collect()
}

impl Source for Stream {
    fn register(&mut self, registry: &Registry, token: Token, interest: Interest) -> io::Result<()> {
        self.source().register(registry, token, interest)
    }

    fn reregister(&mut self, registry: &Registry, token: Token, interest: Interest) -> io::Result<()> {
        self.source().reregister(registry, token, interest)
    }

    fn deregister(&mut self, registry: &Registry) -> io::Result<()> {
        self.source().deregister(registry)
    }
}

/// For who has a buffer of a fixed size.
impl Read for Stream {
    #[inline]
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        match self {
            Stream::Tcp(stream) => stream.read(buf),
            Stream::Unix(stream) => stream.read(buf),
            Stream::Tls(stream) => stream.read(buf),
        }
    }
}

/// For who waits: what was written has been given to the system.
impl Write for Stream {
    #[inline]
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        match self {
            Stream::Tcp(stream) => stream.write(buf),
            Stream::Unix(stream) => stream.write(buf),
            Stream::Tls(stream) => {
                let sent = stream.send(&[IoSlice::new(buf)]).and_then(|n| stream.send_rest().map(|()| n));
                sent.map_err(|error| stream.last_word(error))
            }
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.send_rest()
    }
}

fn receive_from(fd: RawFd, buf: &mut Vec<u8>, room: usize) -> io::Result<usize> {
    let spare = buf.spare_capacity_mut();
    let room = room.min(spare.len());
    debug_assert!(room > 0, "a read into nothing would look like a closed connection");
    loop {
        // SAFETY: `spare` is writable memory of at least `room` bytes, and the kernel reads nothing from it.
        let n = unsafe { libc::recv(fd, spare.as_mut_ptr().cast(), room, 0) };
        if n >= 0 {
            let len = buf.len() + n as usize;
            // SAFETY: the kernel has initialized the `n` bytes behind the old length, and `n <= room`.
            unsafe { buf.set_len(len) };
            return Ok(n as usize);
        }
        cold_path();
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
}

/// Writes once to the socket with this number, as the reactor that has it would. Whoever calls this sees to it that the socket
/// is open, that nobody else writes to it meanwhile, and that it does not speak TLS.
pub fn send_to(fd: RawFd, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    send_with(fd, slices, SEND_FLAGS)
}

/// The same of bytes that are to wait for those that are sent next.
pub(crate) fn send_first(fd: RawFd, slices: &[IoSlice<'_>]) -> io::Result<usize> {
    send_with(fd, slices, SEND_FLAGS | MORE_FOLLOWS)
}

fn send_with(fd: RawFd, slices: &[IoSlice<'_>], flags: libc::c_int) -> io::Result<usize> {
    loop {
        let n = match slices {
            // SAFETY: the slice is readable for its length.
            [one] => unsafe { libc::send(fd, one.as_ptr().cast(), one.len(), flags) },
            many => {
                // SAFETY: a message header of zeroes is a valid, empty one.
                let mut message: libc::msghdr = unsafe { std::mem::zeroed() };
                message.msg_iov = many.as_ptr().cast_mut().cast();
                message.msg_iovlen = many.len().min(MAX_SLICES) as _;
                // SAFETY: `IoSlice` has the layout of `iovec`, and each describes readable memory; sending does not
                // write to them.
                unsafe { libc::sendmsg(fd, &message, flags) }
            }
        };
        if n >= 0 {
            return Ok(n as usize);
        }
        cold_path();
        let error = io::Error::last_os_error();
        if error.kind() != io::ErrorKind::Interrupted {
            return Err(error);
        }
    }
}

/// Ends the connection with this number in both directions; the reactor that has it finds out. Whoever calls this sees to it
/// that the socket is open.
pub fn hang_up(fd: RawFd) {
    // SAFETY: takes no pointers. A socket whose peer has gone already needs no end.
    unsafe { libc::shutdown(fd, libc::SHUT_RDWR) };
}

/// Whether the peer of an open socket has closed its sending side or reset the connection, even after unread bytes.
pub(crate) fn has_hung_up(fd: RawFd) -> bool {
    #[cfg(target_os = "linux")]
    let events = libc::POLLRDHUP;
    #[cfg(not(target_os = "linux"))]
    let events = libc::POLLHUP;
    poll(&mut [libc::pollfd { fd, events, revents: 0 }], 0) > 0
}

/// Returns how many of the descriptors are ready, or 0 after an error. A negative timeout has no end.
pub(crate) fn poll(fds: &mut [libc::pollfd], timeout_ms: i32) -> usize {
    // SAFETY: the pointer and the length describe `fds`.
    usize::try_from(unsafe { libc::poll(fds.as_mut_ptr(), fds.len() as libc::nfds_t, timeout_ms) }).unwrap_or(0)
}

/// How many bytes have arrived at the open socket with this number and have not been read; 0 if the system cannot tell.
pub fn unread(fd: RawFd) -> usize {
    let mut bytes: libc::c_int = 0;
    // SAFETY: `FIONREAD` writes one `int`, and `bytes` is one.
    unsafe { libc::ioctl(fd, libc::FIONREAD, &raw mut bytes) };
    usize::try_from(bytes).unwrap_or(0)
}

impl AsRawFd for Stream {
    #[inline]
    fn as_raw_fd(&self) -> RawFd {
        match self {
            Stream::Tcp(s) => s.as_raw_fd(),
            Stream::Unix(s) => s.as_raw_fd(),
            Stream::Tls(s) => s.as_raw_fd(),
        }
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Stream::Tcp(s) => s.as_fd(),
            Stream::Unix(s) => s.as_fd(),
            Stream::Tls(s) => s.as_fd(),
        }
    }
}
