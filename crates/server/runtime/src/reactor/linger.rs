//! Lingering close: sockets whose output has ended, kept open until the peer has read it.
//!
//! Input for a closed socket makes the kernel reset the connection and drop the output that it has not delivered yet. So only the
//! sending side is shut down, which the peer sees right after the last byte, and input is discarded until the peer closes.

use std::io::{ErrorKind, Read};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use socket2::Socket;

/// How often the sockets are read.
pub(super) const PERIOD: Duration = Duration::from_millis(100);
/// How long a peer has to read the output and close.
const LONGEST: Duration = Duration::from_secs(30);

/// The lingering sockets of one reactor, each with its deadline. They do not block.
#[derive(Debug, Default)]
pub(super) struct Lingering {
    sockets: Vec<(Socket, Instant)>,
    swept: Option<Instant>,
}

impl Lingering {
    pub(super) fn is_empty(&self) -> bool {
        self.sockets.is_empty()
    }

    pub(super) fn add(&mut self, socket: OwnedFd, now: Instant) {
        let socket = Socket::from(socket);
        if socket.shutdown(Shutdown::Write).is_ok() {
            self.sockets.push((socket, now + LONGEST));
        }
    }

    /// Discards input, and closes the sockets whose peer has closed or whose deadline has passed.
    pub(super) fn sweep(&mut self, now: Instant) {
        if self.swept.is_some_and(|swept| now < swept + PERIOD) {
            return;
        }
        self.swept = Some(now);
        let mut discarded = vec![0; 256 * 1024];
        self.sockets.retain_mut(|(socket, deadline)| {
            now < *deadline && socket.read(&mut discarded).map_or_else(|e| e.kind() == ErrorKind::WouldBlock, |n| n > 0)
        });
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    use super::*;

    #[test]
    fn a_socket_stays_until_its_peer_closes_or_its_deadline() {
        let (mut lingering, start) = (Lingering::default(), Instant::now());
        let [mut closing, _silent] = [(); 2].map(|()| {
            let (ours, peer) = UnixStream::pair().unwrap();
            ours.set_nonblocking(true).unwrap();
            lingering.add(ours.into(), start);
            peer
        });
        let mut left_after = |elapsed| {
            lingering.sweep(start + elapsed);
            lingering.sockets.len()
        };
        assert_eq!(closing.read(&mut [0]).unwrap(), 0, "the peer sees the end at once");
        closing.write_all(b"ACK").unwrap();
        assert_eq!(left_after(PERIOD), 2);
        closing.shutdown(Shutdown::Write).unwrap();
        assert_eq!([left_after(2 * PERIOD), left_after(LONGEST)], [1, 0]);
    }
}
