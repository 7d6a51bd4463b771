//! The link layer of [`platform::links`], on the simulated network. No host has a name, and a send always fits.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;

use bytes::Bytes;
use platform::links::{LinkError, LinkEvent, Network};

use super::server::{address, pid_of};
use crate::net::{CALLED, CALLER, ConnId};
use crate::world::{Pid, Universe};

/// What the network reports about a connection.
#[derive(Clone, Copy)]
pub enum Arrival<'a> {
    /// It is established.
    Connected,
    /// Data.
    Bytes(&'a [u8]),
    /// It has ended, with a reset or in order.
    Closed(bool),
}

struct Link {
    conn: ConnId,
    end: usize,
    /// While it is connecting: the address, and what is to be sent.
    early: Option<(SocketAddr, Vec<Bytes>)>,
}

enum Request<L> {
    Connect(L, Option<SocketAddr>),
    Send(L, Bytes),
    Close(L),
}

/// The links of one protocol in one process.
pub(super) struct Links<L> {
    pid: Pid,
    links: BTreeMap<L, Link>,
    names: BTreeMap<(ConnId, usize), L>,
    requests: Vec<Request<L>>,
}

impl<L> Network<L> for Links<L> {
    fn connect(&mut self, link: L, host: &str, port: u16) {
        self.requests.push(Request::Connect(link, host.parse().ok().map(|ip| SocketAddr::new(ip, port))));
    }

    fn send(&mut self, link: L, bytes: Bytes) {
        self.requests.push(Request::Send(link, bytes));
    }

    fn close(&mut self, link: L) {
        self.requests.push(Request::Close(link));
    }
}

fn error(kind: ErrorKind) -> LinkError {
    LinkError { kind, text: kind.to_string() }
}

impl<L: Copy + Ord> Links<L> {
    pub fn new(pid: Pid) -> Self {
        Links { pid, links: BTreeMap::new(), names: BTreeMap::new(), requests: Vec::new() }
    }

    pub fn accepted(&mut self, link: L, conn: ConnId) {
        self.insert(link, Link { conn, end: CALLED, early: None });
    }

    /// Whether it has opened this connection.
    pub fn has(&self, conn: ConnId) -> bool {
        self.names.contains_key(&(conn, CALLER))
    }

    pub fn close_all(&mut self, u: &mut Universe) {
        std::mem::take(&mut self.names).into_keys().for_each(|(conn, end)| u.close(conn, end));
    }

    fn insert(&mut self, name: L, link: Link) {
        self.names.insert((link.conn, link.end), name);
        self.links.insert(name, link);
    }

    fn remove(&mut self, name: L) -> Option<Link> {
        self.links.remove(&name).inspect(|link| _ = self.names.remove(&(link.conn, link.end)))
    }

    /// Reports to the protocol what has arrived. False if the connection is not one of its links.
    pub fn arrived(
        &mut self,
        conn: ConnId,
        arrival: Arrival<'_>,
        u: &Universe,
        mut handle: impl FnMut(L, LinkEvent<'_>),
    ) -> bool {
        // A process that has connected to itself has both ends.
        let names = [CALLER, CALLED].map(|end| self.names.get(&(conn, end)).copied());
        let Some(name) = names.into_iter().flatten().next() else { return false };
        match arrival {
            Arrival::Connected => {
                let Some((peer, early)) = self.links.get_mut(&name).and_then(|link| link.early.take()) else {
                    return true;
                };
                early.into_iter().for_each(|bytes| self.send(name, bytes));
                handle(name, LinkEvent::Connected { peer, local: Some(address(u.net.source(self.pid))) });
            }
            Arrival::Bytes(bytes) => handle(name, LinkEvent::Received(bytes)),
            Arrival::Closed(is_reset) => {
                for name in names.into_iter().flatten() {
                    let kind = match self.remove(name).is_some_and(|link| link.early.is_some()) {
                        true => Some(ErrorKind::ConnectionRefused),
                        false => is_reset.then_some(ErrorKind::ConnectionReset),
                    };
                    handle(name, LinkEvent::Closed(kind.map(error).as_ref()));
                }
            }
        }
        true
    }

    /// Carries out what the protocol has asked for. Nothing leaves a machine that `is_dark`.
    pub fn flush(&mut self, u: &mut Universe, is_dark: bool, mut handle: impl FnMut(L, LinkEvent<'_>)) {
        for request in std::mem::take(&mut self.requests).into_iter().filter(|_| !is_dark) {
            match request {
                Request::Connect(name, peer) => {
                    let to = peer.and_then(|peer| pid_of(peer.ip())).filter(|to| to.index() < u.net.machines());
                    let Some((peer, to)) = peer.zip(to) else {
                        handle(name, LinkEvent::Closed(Some(&error(ErrorKind::HostUnreachable))));
                        continue;
                    };
                    let conn = u.connect(self.pid, to, peer.port());
                    self.insert(name, Link { conn, end: CALLER, early: Some((peer, Vec::new())) });
                }
                Request::Send(name, bytes) => match self.links.get_mut(&name) {
                    Some(Link { early: Some((_, early)), .. }) => early.push(bytes),
                    Some(link) => {
                        handle(name, LinkEvent::Sent(bytes.len() as u64));
                        u.send(link.conn, link.end, bytes);
                    }
                    None => {}
                },
                Request::Close(name) => self.remove(name).into_iter().for_each(|link| u.close(link.conn, link.end)),
            }
        }
    }
}
