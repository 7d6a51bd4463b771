//! Finds out whether a blocked client has closed its socket before the running request arrived, with few system calls.
//!
//! | The thread is serving | Cost |
//! |---|---|
//! | The first read after a poll that has covered all loops, and has found only one request | None |
//! | Any other read of a pool | One check of the [`SET`], however many clients its requests serve |
//! | The same while a socket in that set has hung up, or anything outside a pool | One check for each client |
//!
//! A socket joins the set when it is first asked about, and leaves it when it is closed. Only Linux has the set.

use std::cell::Cell;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::LazyLock;

use crate::stream;

/// A poll that is readable while one of its sockets has hung up. All threads share it, because any may serve a client.
static SET: LazyLock<Option<OwnedFd>> = LazyLock::new(set::create);

/// What a thread knows about the hang-ups that preceded its last read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Known {
    /// Its requests do not come from the reads of a pool, so no knowledge would expire.
    Never,
    Nothing,
    /// The next read will be that of the only request.
    AllAtNextRead,
    All,
    NoneInSet,
    SomeInSet,
}

thread_local! {
    static KNOWN: Cell<Known> = const { Cell::new(Known::Never) };
}

/// Whether the peer of any thread's socket has closed it before the running request arrived, and that is not reported
/// yet. The caller keeps `is_watched` for the life of the socket, and starts it as false.
pub fn has_hung_up(socket: RawFd, is_watched: &mut bool) -> bool {
    match KNOWN.get() {
        Known::All => false,
        Known::Never => stream::has_hung_up(socket),
        _ if *is_watched => may_set_have_hang_ups() && stream::has_hung_up(socket),
        _ => {
            let is_added = SET.as_ref().is_some_and(|all| set::add(all, socket));
            let has_hung_up = stream::has_hung_up(socket);
            // Checks of the set that came before say nothing about this socket, unless it is still open now.
            *is_watched = is_added && !has_hung_up;
            has_hung_up
        }
    }
}

fn may_set_have_hang_ups() -> bool {
    if !matches!(KNOWN.get(), Known::NoneInSet | Known::SomeInSet) {
        // Not `epoll_wait`: without a timeout it can miss an event that another thread is looking at.
        let readable = |all: &OwnedFd| libc::pollfd { fd: all.as_raw_fd(), events: libc::POLLIN, revents: 0 };
        let is_empty = SET.as_ref().is_some_and(|all| stream::poll(&mut [readable(all)], 0) == 0);
        KNOWN.set(if is_empty { Known::NoneInSet } else { Known::SomeInSet });
    }
    KNOWN.get() == Known::SomeInSet
}

/// Opens the set while the process has descriptors to spare.
pub(super) fn prepare() {
    LazyLock::force(&SET);
}

#[inline]
pub(super) fn note_poll(has_only_one_request: bool) {
    KNOWN.set(if has_only_one_request { Known::AllAtNextRead } else { Known::Nothing });
}

#[inline]
pub(super) fn note_read() {
    KNOWN.set(match KNOWN.get() {
        Known::Never => Known::Never,
        Known::AllAtNextRead => Known::All,
        _ => Known::Nothing,
    });
}

/// The thread has taken over a loop, whose requests another thread has read.
pub(super) fn note_move() {
    KNOWN.set(Known::Nothing);
}

#[cfg(target_os = "linux")]
mod set {
    use std::os::fd::{AsRawFd, FromRawFd, OwnedFd, RawFd};

    pub(super) fn create() -> Option<OwnedFd> {
        // SAFETY: takes no pointers.
        let fd = unsafe { libc::epoll_create1(libc::EPOLL_CLOEXEC) };
        // SAFETY: the descriptor is new, and has no other owner.
        (fd >= 0).then(|| unsafe { OwnedFd::from_raw_fd(fd) })
    }

    pub(super) fn add(set: &OwnedFd, socket: RawFd) -> bool {
        let mut event = libc::epoll_event { events: libc::EPOLLRDHUP as u32, u64: 0 };
        // SAFETY: the pointer is to an event that outlives the call.
        unsafe { libc::epoll_ctl(set.as_raw_fd(), libc::EPOLL_CTL_ADD, socket, &raw mut event) == 0 }
    }
}

#[cfg(not(target_os = "linux"))]
mod set {
    use std::os::fd::{OwnedFd, RawFd};

    pub(super) fn create() -> Option<OwnedFd> {
        None
    }

    pub(super) fn add(_: &OwnedFd, _: RawFd) -> bool {
        false
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    use super::*;

    struct Worker {
        peer: UnixStream,
        socket: UnixStream,
        is_watched: bool,
    }

    impl Worker {
        fn new() -> Self {
            let (peer, socket) = UnixStream::pair().unwrap();
            Worker { peer, socket, is_watched: false }
        }

        fn close(&self) {
            self.peer.shutdown(std::net::Shutdown::Write).unwrap();
        }

        fn has_hung_up(&mut self) -> bool {
            has_hung_up(self.socket.as_raw_fd(), &mut self.is_watched)
        }
    }

    impl Drop for Worker {
        /// The child process of another test may have a copy of the descriptor for a moment.
        fn drop(&mut self) {
            crate::reactor::poller::remove_from(SET.as_ref().unwrap().as_raw_fd(), self.socket.as_raw_fd());
        }
    }

    /// One test, because the set belongs to the process.
    #[test]
    fn one_check_covers_a_read_and_no_later_request() {
        for next_request in [note_read, note_move, || note_poll(false)] {
            let [mut first, mut second, mut unwatched] = [(); 3].map(|()| Worker::new());
            note_poll(false);
            note_read();
            first.peer.write_all(b"input is no hang-up").unwrap();
            assert!(!first.has_hung_up() && !second.has_hung_up());

            note_read();
            assert!(!first.has_hung_up());
            second.close();
            assert!(!second.has_hung_up(), "the kernel was asked again");
            unwatched.close();
            assert!(unwatched.has_hung_up() && unwatched.has_hung_up(), "the check has not covered it");

            next_request();
            assert!(!first.has_hung_up() && second.has_hung_up());
        }

        let mut worker = Worker::new();
        assert!(!worker.has_hung_up() && worker.is_watched);
        std::thread::spawn(move || {
            note_read();
            assert!(!worker.has_hung_up());
            worker.close();
            assert!(worker.has_hung_up(), "a thread outside a pool asks each time");
        })
        .join()
        .unwrap();
    }
}
