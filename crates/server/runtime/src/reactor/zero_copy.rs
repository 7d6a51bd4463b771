//! Sending without a copy: a socket is given the pages of a long value in place of their bytes.
//!
//! ```text
//!   value   │ edge │ page │ page │ page │ edge │      the edges share their pages with others, and are copied
//!                  └─ vmsplice ─► pipe ─ splice ─► socket
//! ```
//!
//! Only what `structures::sealed` allows is lent; it says why. Where the system cannot do this or forbids it, and while no
//! descriptor is to be had for the pipe, everything is copied.
//!
//! Invariant: between two calls the pipe is empty, for the next may be another client's.

use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::{AsRawFd, RawFd};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use structures::sealed;

use crate::alloc::{page, whole_pages};

/// Fewer bytes than these are not worth two more calls.
pub(super) const LEAST: usize = 48 * 1024;
/// How much a pipe is asked to hold. It counts against an allowance that all of a user's programs share.
const PIPE_SIZE: libc::c_int = 512 * 1024;

static IS_ENABLED: AtomicBool = AtomicBool::new(cfg!(target_os = "linux"));

/// Turns zero-copy sends on or off for all threads. Only Linux has them.
pub fn set_zero_copy(on: bool) {
    IS_ENABLED.store(on && cfg!(target_os = "linux"), Ordering::Relaxed);
}

/// Emulators take the advice of [`disown`] and do nothing.
static CAN_DISOWN: LazyLock<bool> = LazyLock::new(|| {
    let mut memory = vec![1; 2 * page()];
    disown(&mut memory) && memory.contains(&0)
});

/// One thread's means to lend.
#[derive(Debug, Default)]
pub(super) struct ZeroCopySender {
    pipe: Option<(PipeReader, PipeWriter)>,
    is_refused: bool,
}

/// Whole pages of sealed memory.
pub(super) struct Pages<'a> {
    /// How many bytes of the slice stand before them.
    pub(super) edge: usize,
    bytes: &'a [u8],
}

impl ZeroCopySender {
    /// What may be lent of a slice. If nothing, the caller is going to copy `instead` bytes of it.
    pub(super) fn pages<'a>(&mut self, slice: &'a [u8], instead: usize) -> Option<Pages<'a>> {
        let whole = whole_pages(slice);
        let (edge, bytes) = (whole.start, &slice[whole]);
        let is_off = self.is_refused || !IS_ENABLED.load(Ordering::Relaxed);
        if is_off || bytes.len() < LEAST || !*CAN_DISOWN || !sealed::lend(bytes, instead, disown) {
            return None;
        }
        self.pipe = self.pipe.take().or_else(pipe);
        self.pipe.is_some().then_some(Pages { edge, bytes })
    }

    /// Gives pages to a socket that does not block, as the first of `left` bytes that are about to be sent. Answers how many it has
    /// taken, and `WouldBlock` if it is full. None without an error: from now on the caller has to copy.
    pub(super) fn send(&mut self, socket: RawFd, pages: &Pages<'_>, left: usize) -> (usize, io::Result<()>) {
        let Some((out, into)) = self.pipe.take() else { return (0, Ok(())) };
        let Ok(piped @ 1..) = system::pipe_pages(into.as_raw_fd(), pages.bytes) else {
            self.is_refused = true;
            return (0, Ok(()));
        };
        let mut sent = 0;
        // A pipe in which something stays is closed.
        while sent < piped {
            match system::pass_on(out.as_raw_fd(), socket, piped - sent, piped < left) {
                Ok(n @ 1..) => sent += n,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if !is_refusal(&error) => return (sent, Err(error)),
                _ => {
                    self.is_refused = true;
                    return (sent, Ok(()));
                }
            }
        }
        self.pipe = Some((out, into));
        (sent, Ok(()))
    }
}

/// Whether an error is about the call, and not about the connection.
fn is_refusal(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ENOSYS | libc::EPERM | libc::EACCES | libc::EINVAL | libc::EOPNOTSUPP))
}

/// A [`sealed::Disown`].
fn disown(memory: &mut [u8]) -> bool {
    let whole = whole_pages(memory);
    let pages = &mut memory[whole];
    // SAFETY: these whole pages are the caller's to write; afterwards they read as zeroes.
    unsafe { libc::madvise(pages.as_mut_ptr().cast(), pages.len(), libc::MADV_DONTNEED) == 0 }
}

fn pipe() -> Option<(PipeReader, PipeWriter)> {
    io::pipe().ok().inspect(|(_, into)| system::widen(into.as_raw_fd(), PIPE_SIZE))
}

#[cfg(target_os = "linux")]
mod system {
    use std::io;
    use std::os::fd::RawFd;
    use std::ptr::null_mut;

    /// A pipe that stays narrow takes more calls.
    pub(super) fn widen(pipe: RawFd, size: libc::c_int) {
        // SAFETY: takes no pointers.
        unsafe { libc::fcntl(pipe, libc::F_SETPIPE_SZ, size) };
    }

    pub(super) fn pipe_pages(pipe: RawFd, pages: &[u8]) -> io::Result<usize> {
        let part = libc::iovec { iov_base: pages.as_ptr().cast_mut().cast(), iov_len: pages.len() };
        // SAFETY: the memory is readable, and the end of a pipe that is written to only reads it.
        count(unsafe { libc::vmsplice(pipe, &raw const part, 1, libc::SPLICE_F_NONBLOCK) })
    }

    pub(super) fn pass_on(pipe: RawFd, socket: RawFd, len: usize, more: bool) -> io::Result<usize> {
        let flags = libc::SPLICE_F_NONBLOCK | if more { libc::SPLICE_F_MORE } else { 0 };
        // SAFETY: neither a pipe nor a socket has an offset, and there are no other pointers.
        count(unsafe { libc::splice(pipe, null_mut(), socket, null_mut(), len, flags) })
    }

    fn count(result: isize) -> io::Result<usize> {
        usize::try_from(result).map_err(|_| io::Error::last_os_error())
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::io;
    use std::os::fd::RawFd;

    pub(super) fn widen(_: RawFd, _: libc::c_int) {}

    pub(super) fn pipe_pages(_: RawFd, _: &[u8]) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn pass_on(_: RawFd, _: RawFd, _: usize, _: bool) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    use super::*;

    const LEN: usize = *sealed::LENGTHS.start();

    /// A sender that has been asked for this string until it lends.
    fn sender(string: &[u8]) -> ZeroCopySender {
        let (_out, into) = io::pipe().unwrap();
        assert!(system::pipe_pages(into.as_raw_fd(), b"a").is_ok() && *CAN_DISOWN, "this system forbids vmsplice");
        let mut sender = ZeroCopySender::default();
        assert!((0..10).any(|_| sender.pages(string, string.len()).is_some()));
        sender
    }

    /// Lends to a new socket: how that has ended, how much it has taken, and its other end.
    fn lend(sender: &mut ZeroCopySender, string: &[u8]) -> (io::Result<()>, usize, UnixStream) {
        let (ours, theirs) = UnixStream::pair().unwrap();
        ours.set_nonblocking(true).unwrap();
        socket2::SockRef::from(&ours).set_send_buffer_size(64 * 1024).unwrap();
        let pages = sender.pages(string, 0).unwrap();
        let (n, result) = sender.send(ours.as_raw_fd(), &pages, pages.bytes.len());
        (result, n, theirs)
    }

    fn heard(mut stream: UnixStream) -> Vec<u8> {
        let mut all = Vec::new();
        stream.read_to_end(&mut all).unwrap();
        all
    }

    #[test]
    #[ignore = "slow tier: needs vmsplice, which some sandboxes forbid"]
    fn what_was_lent_stays_as_it_was_when_its_addresses_are_used_again() {
        let string = sealed::share(vec![1; LEN]);
        let mut sender = sender(&string);
        let (result, n, reader) = lend(&mut sender, &string);
        assert!(n >= LEAST, "{result:?}");
        drop(string);
        let _later = std::hint::black_box(vec![vec![2u8; LEN]; 16]);
        assert!(heard(reader) == vec![1; n]);
    }

    #[test]
    #[ignore = "slow tier: needs vmsplice, which some sandboxes forbid"]
    fn what_a_full_socket_has_not_taken_reaches_no_other() {
        let (long, short) = (sealed::share(vec![1; 2 << 20]), sealed::share(vec![2; LEN]));
        let (_, mut sender) = (sender(&long), sender(&short));
        let (result, n, reader) = lend(&mut sender, &long);
        assert!(heard(reader) == vec![1; n]);
        // A pipe that could not be widened is emptied at once.
        assert!(n <= 64 * 1024 || result.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock));
        let (result, n, reader) = lend(&mut sender, &short);
        assert!(n >= LEAST && heard(reader) == vec![2; n], "{result:?}");
    }

    #[test]
    #[ignore = "slow tier: needs vmsplice, which some sandboxes forbid"]
    fn after_a_refusal_everything_is_copied() {
        let string = sealed::share(vec![1; LEN]);
        let mut sender = sender(&string);
        let pages = sender.pages(&string, 0).unwrap();
        // Nothing can be spliced to a file that is appended to.
        let file = tempfile::Builder::new().append(true).tempfile().unwrap();
        let (n, result) = sender.send(file.as_raw_fd(), &pages, string.len());
        assert!(n == 0 && result.is_ok() && sender.pages(&string, 0).is_none());
    }
}
