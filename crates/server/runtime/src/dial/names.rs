//! One IP address for each host name, for callers whose connections to a server must all reach the same one.
//!
//! A Sentinel asks for a choice and keeps it itself. The proxy's threads share the address in use, which changes only
//! when their monitor takes the move.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::Dial;
use crate::resolve;

/// How long a choice looks for an address that accepts connections.
const PROBE: Duration = Duration::from_secs(1);
/// A name in use is resolved again after this time.
const REFRESH: Duration = Duration::from_secs(1);

#[derive(Default)]
struct Name {
    /// The address that last accepted a probe.
    working: Option<IpAddr>,
    ports: BTreeMap<u16, InUse>,
}

#[derive(Default)]
struct InUse {
    ip: Option<IpAddr>,
    /// The address that replaces `ip` in [`Names::take_moves`].
    moved_to: Option<IpAddr>,
    /// A connection has been made since the last lookup, perhaps because `ip` no longer works.
    was_dialled: bool,
    /// `None` during a lookup.
    resolved_at: Option<Instant>,
}

/// Chooses among the addresses of names, and follows them when they move.
pub struct Names {
    source: Option<Vec<u8>>,
    names: Mutex<HashMap<Vec<u8>, Name>>,
}

impl Names {
    /// `source` is the value of `bind-source-addr`.
    pub fn new(source: Option<&[u8]>) -> Self {
        Names { source: source.map(<[u8]>::to_vec), names: Mutex::default() }
    }

    /// The address at which `port` accepts connections. While none does, the choice stays. May take a second.
    pub fn choose(&self, name: &[u8], mut addresses: Vec<SocketAddr>, port: u16) -> Option<IpAddr> {
        let known = self.names.lock().get(name).and_then(|it| it.working);
        addresses.sort_by_key(|address| Some(address.ip()) != known);
        let first = addresses.first()?.ip();
        if addresses.len() == 1 {
            return Some(first);
        }
        let probed = Dial::new(self.source.as_deref(), PROBE).race(addresses, port, Instant::now() + PROBE);
        let Some(reached) = probed.ok().flatten().and_then(|stream| stream.peer_addr().ok()?) else {
            return Some(first);
        };
        self.names.lock().entry(name.to_vec()).or_default().working = Some(reached.ip());
        Some(reached.ip())
    }

    /// Resolves a name now, which takes as long as the resolver does.
    pub fn resolve(&self, host: &str, port: u16) {
        self.learn(host.as_bytes(), port, resolve::all(host.as_bytes()));
    }

    /// The address for a new connection; `None` until a lookup has succeeded. It does not block.
    pub fn for_connection(self: &Arc<Self>, host: &str, port: u16) -> Option<IpAddr> {
        self.in_use(host, port, true)
    }

    /// Resolves a name again in the background, if that is due.
    pub fn refresh(self: &Arc<Self>, host: &str, port: u16) {
        self.in_use(host, port, false);
    }

    /// The hosts and ports that have a new address, which is in use from now on.
    pub fn take_moves(&self) -> Vec<(String, u16, IpAddr)> {
        let mut moves = Vec::new();
        for (host, name) in self.names.lock().iter_mut() {
            for (port, it) in &mut name.ports {
                if let Some(ip) = it.moved_to.take() {
                    it.ip = Some(ip);
                    moves.push((String::from_utf8_lossy(host).into_owned(), *port, ip));
                }
            }
        }
        moves
    }

    fn in_use(self: &Arc<Self>, host: &str, port: u16, dials: bool) -> Option<IpAddr> {
        if let Ok(ip) = host.parse() {
            return Some(ip);
        }
        let mut names = self.names.lock();
        let ports = &mut names.entry(host.into()).or_default().ports;
        let is_new = !ports.contains_key(&port);
        let it = ports.entry(port).or_default();
        it.was_dialled |= dials;
        let (ip, is_due) = (it.ip, it.resolved_at.take_if(|at| at.elapsed() > REFRESH).is_some());
        drop(names);
        if is_new || is_due {
            let names = self.clone();
            resolve::later(host.into(), move |name, addresses| names.learn(&name, port, addresses));
        }
        ip
    }

    /// While the resolver fails, the last address stays.
    fn learn(&self, name: &[u8], port: u16, addresses: Vec<SocketAddr>) {
        // Choosing among several addresses costs a connection.
        let is_listed = |ip: &IpAddr| addresses.iter().any(|address| address.ip() == *ip);
        let undisturbed = |name: &Name| name.ports.get(&port).filter(|it| !it.was_dialled)?.ip;
        let kept = self.names.lock().get(name).and_then(undisturbed).filter(is_listed);
        let chosen = kept.or_else(|| self.choose(name, addresses, port));
        let mut names = self.names.lock();
        let it = names.entry(name.to_vec()).or_default().ports.entry(port).or_default();
        let ip = it.ip.or(chosen);
        let moved_to = chosen.filter(|_| chosen != ip);
        *it = InUse { ip, moved_to, was_dialled: false, resolved_at: Some(Instant::now()) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn loopback(last: u8) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, last], 0))
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_name_keeps_the_address_that_last_worked() {
        let listener = std::net::TcpListener::bind(loopback(3)).unwrap();
        let (names, port) = (Names::new(None), listener.local_addr().unwrap().port());
        assert_eq!(names.choose(b"db", [2, 3].map(loopback).to_vec(), port), Some(loopback(3).ip()));
        drop(listener);
        assert_eq!(names.choose(b"db", [2, 3].map(loopback).to_vec(), port), Some(loopback(3).ip()));
    }

    #[test]
    fn an_address_stays_in_use_until_its_move_is_taken() {
        let names = Names::new(None);
        let in_use = || names.names.lock()[b"db".as_slice()].ports[&7].ip;
        for addresses in [vec![loopback(2)], Vec::new(), vec![loopback(3)]] {
            names.learn(b"db", 7, addresses);
            assert_eq!(in_use(), Some(loopback(2).ip()));
        }
        assert_eq!(names.take_moves(), [("db".to_owned(), 7, loopback(3).ip())]);
        assert_eq!((in_use(), names.take_moves()), (Some(loopback(3).ip()), Vec::new()));
    }
}
