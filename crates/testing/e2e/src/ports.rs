//! Ports for servers under test.
//!
//! A server's port must stay its own over a restart, so it cannot be any free one: the system would lend it to the
//! next outgoing connection. Ports here lie below the range that the system lends from, and each is given once in a
//! process. Test processes that run at the same time reserve ports in blocks, so none takes the port of a server that another
//! is restarting.

use std::collections::BTreeMap;
use std::net::{Shutdown, TcpListener, TcpStream, UdpSocket};
use std::os::fd::OwnedFd;
use std::sync::{Mutex, MutexGuard};

/// Each with the port of its cluster bus, 10000 higher, below 32768, where Linux starts to lend; and no bus among the ports.
const RANGE: std::ops::Range<u32> = 14_000..22_000;

/// How much higher the port of the cluster bus is.
const BUS: u16 = 10_000;

/// How many ports a process reserves at a time.
const BLOCK: u16 = 50;

/// How many ports were looked at. Whoever claims several in a row keeps it until it has them.
static NEXT: Mutex<u32> = Mutex::new(0);

/// A port that no one listens on, nor on the one of its cluster bus.
pub fn claim() -> u16 {
    next(&mut count())
}

/// The first of `length` ports in a row that no one listens on.
pub fn claim_row(length: u16) -> u16 {
    let mut count = count();
    let mut first = next(&mut count);
    let mut last = first;
    while last - first + 1 < length {
        let port = next(&mut count);
        if port != last + 1 {
            first = port;
        }
        last = port;
    }
    first
}

/// The first of `length` ports in a row for members of a group, whose other ports lie between and above those of `RANGE`.
pub fn claim_member_row(length: u16) -> u16 {
    static NEXT_MEMBER: Mutex<u16> = Mutex::new(12_000);
    let mut next = NEXT_MEMBER.lock().expect("the range was not used up");
    let is_usable = |port: u16| reserve(port) && [port, port + 10_000, port + 20_000].into_iter().all(is_free);
    let first = (*next..12_750 - length).find(|first| (*first..first + length).all(is_usable)).expect("free ports");
    *next = first + length;
    first
}

/// Whether no one listens on a port.
pub fn is_free(port: u16) -> bool {
    TcpListener::bind(("127.0.0.1", port)).map(release).is_ok()
}

/// Stops listening, now. Closing is not enough: a process that another test is starting has a copy of every socket until its `exec`.
pub fn release(listener: TcpListener) {
    TcpStream::from(OwnedFd::from(listener)).shutdown(Shutdown::Both).expect("a socket that listens");
}

fn count() -> MutexGuard<'static, u32> {
    NEXT.lock().expect("whoever counts does not panic before the range is empty")
}

/// Reserves the block of `port` until this process ends; false if another process has it. The lock is a UDP socket on the block's
/// first port, which does not affect TCP.
fn reserve(port: u16) -> bool {
    static RESERVED: Mutex<BTreeMap<u16, UdpSocket>> = Mutex::new(BTreeMap::new());
    let first = port - port % BLOCK;
    let mut reserved = RESERVED.lock().expect("no panic while it is held");
    reserved.contains_key(&first)
        || UdpSocket::bind(("127.0.0.1", first)).map(|lock| reserved.insert(first, lock)).is_ok()
}

fn next(count: &mut u32) -> u16 {
    let start = std::process::id().wrapping_mul(127);
    for _ in RANGE {
        let port = RANGE.start + start.wrapping_add(*count) % (RANGE.end - RANGE.start);
        *count = count.wrapping_add(1);
        let port = u16::try_from(port).expect("the range ends below 65536");
        if reserve(port) && [port, port + BUS].into_iter().all(is_free) {
            return port;
        }
    }
    panic!("no port of {RANGE:?} is free");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claimed_port_is_locked_against_other_processes() {
        let port = claim();
        assert!(UdpSocket::bind(("127.0.0.1", port - port % BLOCK)).is_err());
        assert!(is_free(port));
    }

    #[test]
    fn a_port_is_released_though_its_socket_has_a_copy() {
        let port = claim();
        let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        let _inherited = listener.try_clone().unwrap();
        assert!(!is_free(port));
        release(listener);
        assert!(TcpStream::connect(("127.0.0.1", port)).is_err());
        assert!(is_free(port));
    }
}
