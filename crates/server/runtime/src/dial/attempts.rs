//! Which address of a host is tried when, without I/O.
//!
//! ```text
//!   resolve ─► first address ── fails, or is slow ──► the next one as well; the first that accepts is used
//!      ▲             │ all that were tried still hang
//!      └─────────────┘ every second: the name may have moved, as when a pod is replaced
//! ```
//!
//! If the first lookup is slow, the addresses that an earlier one has found are tried meanwhile. They may be outdated,
//! so their failure alone does not fail the connection.

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// How long one address is tried alone before the next is tried as well (RFC 8305).
pub(super) const HEAD_START: Duration = Duration::from_millis(250);
const RESOLVE_AGAIN: Duration = Duration::from_secs(1);

/// What the caller is to do.
#[derive(Debug)]
pub enum Next {
    /// Resolve the name, and call [`Attempts::resolved`].
    Resolve,
    /// Begin to connect, and call [`Attempts::failed`] if that fails.
    Connect(SocketAddr),
    /// Ask again at this time, or when something has happened.
    Wait(Option<Instant>),
    /// Every address has failed, the last with this error.
    Fail(io::Error),
}

#[derive(Debug)]
enum Lookup {
    Never,
    Due(Instant),
    /// Since this time.
    Running(Instant),
}

/// The attempts to establish one connection.
#[derive(Debug)]
pub struct Attempts {
    port: u16,
    lookup: Lookup,
    /// The result of an earlier lookup, until it is tried or a new one arrives.
    kept: Vec<SocketAddr>,
    /// The addresses that are untried or pending.
    known: Vec<SocketAddr>,
    is_resolved: bool,
    untried: VecDeque<SocketAddr>,
    pending: usize,
    next_at: Instant,
    failure: Option<io::Error>,
}

impl Attempts {
    /// To an IP address or a host name. `kept` is what an earlier lookup of the name has found.
    pub(super) fn new(host: &str, port: u16, kept: Vec<SocketAddr>, now: Instant) -> Self {
        match host.parse() {
            Ok(ip) => Attempts::to(vec![SocketAddr::new(ip, port)], port, now),
            Err(_) => {
                Attempts { lookup: Lookup::Due(now), kept, is_resolved: false, ..Attempts::to(Vec::new(), port, now) }
            }
        }
    }

    /// To these addresses only.
    pub(super) fn to(addresses: Vec<SocketAddr>, port: u16, now: Instant) -> Self {
        let (kept, known, untried, lookup) = (Vec::new(), Vec::new(), VecDeque::new(), Lookup::Never);
        let mut attempts =
            Attempts { port, lookup, kept, known, is_resolved: true, untried, pending: 0, next_at: now, failure: None };
        attempts.add(addresses);
        attempts
    }

    /// A lookup has ended.
    pub fn resolved(&mut self, addresses: Vec<SocketAddr>, now: Instant) {
        (self.lookup, self.is_resolved) = (Lookup::Due(now + RESOLVE_AGAIN), true);
        self.kept.clear();
        self.add(addresses);
    }

    fn add(&mut self, addresses: Vec<SocketAddr>) {
        for mut address in addresses {
            address.set_port(self.port);
            if !self.known.contains(&address) {
                self.known.push(address);
                self.untried.push_back(address);
            }
        }
    }

    /// One attempt has failed. While others hang, the next lookup may bring its address again.
    pub fn failed(&mut self, address: SocketAddr, error: io::Error, now: Instant) {
        self.known.retain(|known| *known != address);
        (self.pending, self.failure, self.next_at) = (self.pending.saturating_sub(1), Some(error), now);
    }

    /// Call it until it says to wait or to fail.
    pub fn step(&mut self, now: Instant) -> Next {
        if !self.untried.is_empty() {
            let Some(address) = self.untried.pop_front_if(|_| now >= self.next_at) else {
                return Next::Wait(Some(self.next_at));
            };
            (self.pending, self.next_at) = (self.pending + 1, now + HEAD_START);
            return Next::Connect(address);
        }
        if self.pending == 0 && self.is_resolved {
            return Next::Fail(self.failure.take().unwrap_or(io::Error::new(ErrorKind::NotFound, "no such host")));
        }
        match self.lookup {
            Lookup::Due(at) if now >= at => {
                self.lookup = Lookup::Running(now);
                Next::Resolve
            }
            Lookup::Due(at) => Next::Wait(Some(at)),
            Lookup::Running(since) if !self.kept.is_empty() => {
                if now < since + HEAD_START {
                    return Next::Wait(Some(since + HEAD_START));
                }
                let kept = std::mem::take(&mut self.kept);
                self.add(kept);
                self.step(now)
            }
            Lookup::Never | Lookup::Running(_) => Next::Wait(None),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn the_next_address_is_tried_when_one_fails_or_is_slow() {
        let (now, addresses) = (Instant::now(), [1, 2, 3].map(|last| SocketAddr::from(([10, 0, 0, last], 7))));
        let mut attempts = Attempts::to(addresses.to_vec(), 7, now);
        assert_matches!(attempts.step(now), Next::Connect(to) if to == addresses[0]);
        attempts.failed(addresses[0], ErrorKind::ConnectionRefused.into(), now);
        assert_matches!(attempts.step(now), Next::Connect(to) if to == addresses[1]);
        assert_matches!(attempts.step(now), Next::Wait(Some(at)) if at == now + HEAD_START);
        assert_matches!(attempts.step(now + HEAD_START), Next::Connect(to) if to == addresses[2]);
    }

    #[test]
    fn an_earlier_answer_is_used_only_while_the_lookup_is_slow() {
        let (start, [old, new]) = (Instant::now(), [1, 2].map(|last| SocketAddr::from(([10, 0, 0, last], 7))));
        let (mut fast, mut slow) = (Attempts::new("db", 7, vec![old], start), Attempts::new("db", 7, vec![old], start));
        let later = start + HEAD_START;
        for attempts in [&mut fast, &mut slow] {
            assert_matches!(attempts.step(start), Next::Resolve);
            assert_matches!(attempts.step(start), Next::Wait(Some(at)) if at == later);
        }
        assert_matches!(slow.step(later), Next::Connect(to) if to == old);
        slow.failed(old, ErrorKind::ConnectionRefused.into(), later);
        assert_matches!(slow.step(later), Next::Wait(None), "the name may have moved");
        for attempts in [&mut fast, &mut slow] {
            attempts.resolved(vec![new], later);
            assert_matches!(attempts.step(later), Next::Connect(to) if to == new);
            assert_matches!(attempts.step(later + RESOLVE_AGAIN), Next::Resolve);
            assert_matches!(attempts.step(later + RESOLVE_AGAIN * 2), Next::Wait(None));
        }
    }

    #[test]
    fn a_name_is_resolved_again_while_its_address_hangs() {
        let (start, address) = (Instant::now(), |last: u8, port: u16| SocketAddr::from(([10, 0, 0, last], port)));
        let mut attempts = Attempts::new("db", 7, Vec::new(), start);
        for (second, resolves_to, is_new) in [(0, 1, true), (1, 1, false), (2, 2, true)] {
            let now = start + RESOLVE_AGAIN * second;
            assert_matches!(attempts.step(now), Next::Resolve);
            assert_matches!(attempts.step(now), Next::Wait(None));
            attempts.resolved(vec![address(resolves_to, 0)], now);
            assert_eq!(matches!(attempts.step(now), Next::Connect(to) if to == address(resolves_to, 7)), is_new);
            assert_matches!(attempts.step(now), Next::Wait(Some(at)) if at == now + RESOLVE_AGAIN);
        }
        // The new server does not listen yet.
        let now = start + RESOLVE_AGAIN * 3;
        attempts.failed(address(2, 7), ErrorKind::ConnectionRefused.into(), now);
        assert_matches!(attempts.step(now), Next::Resolve);
        attempts.resolved(vec![address(2, 0)], now);
        assert_matches!(attempts.step(now), Next::Connect(to) if to == address(2, 7));
        attempts.failed(address(1, 7), ErrorKind::TimedOut.into(), now);
        attempts.failed(address(2, 7), ErrorKind::ConnectionRefused.into(), now);
        assert_matches!(attempts.step(now), Next::Fail(error) if error.kind() == ErrorKind::ConnectionRefused);
    }
}
