//! The proxy: its real monitor and one real worker, with its clients on the same machine.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use config::Config;
use newtypes::LogLevel;
use platform::links::{LinkEvent, Network};
use proxy::{Action, Address, Monitor, Peer, Settings, Shared, Verdict, Worker};

use super::links::{Arrival, Links};
use super::proxy_client::ProxyClient;
use super::server::{address, pid_of};
use crate::net::{CALLER, ConnId};
use crate::world::{Micros, Pid, Universe};

/// Every event runs a whole turn of both state machines, so nothing needs waking.
struct OneThread;

impl proxy::Process for OneThread {
    fn wake_workers(&self) {}
    fn wake_monitor(&self) {}
    fn log(&self, _: LogLevel, _: &str) {}
    fn id(&self) -> u32 {
        1
    }
}

/// An upstream connection of the worker.
struct Socket {
    token: usize,
    is_established: bool,
}

/// See the head of this file.
pub struct ProxyProgram {
    pid: Pid,
    monitor: Monitor,
    links: Links<proxy::ConnId>,
    worker: Worker,
    sockets: BTreeMap<ConnId, Socket>,
    last_token: usize,
    /// The token of each client's connection.
    tokens: Vec<usize>,
    /// Connections that their clients have closed, and the proxy has not.
    left: BTreeSet<usize>,
    /// The clients.
    pub clients: Vec<ProxyClient>,
}

fn dial(from: Pid, to: &Address, u: &mut Universe) -> Option<ConnId> {
    let Address::Tcp { host, port } = to else { return None };
    Some(u.connect(from, pid_of(host.parse().ok()?)?, *port))
}

fn report(monitor: &mut Monitor, link: proxy::ConnId, event: LinkEvent<'_>, now: Micros) {
    match event {
        LinkEvent::Received(bytes) => monitor.received(link, bytes, now / 1000),
        LinkEvent::Closed(_) => monitor.closed(link, "it closed the connection", now / 1000),
        LinkEvent::Connected { .. } | LinkEvent::Sent(_) => {}
    }
}

impl ProxyProgram {
    /// A proxy whose seeds are these processes at this port.
    pub fn new(
        pid: Pid,
        mut config: Config,
        seeds: &[Pid],
        port: u16,
        clients: Vec<ProxyClient>,
        u: &Universe,
    ) -> Self {
        config.proxy.upstream = seeds.iter().map(|seed| format!("{}:{port}", address(*seed)).into_bytes()).collect();
        let now = u.now / 1000;
        let shared =
            Arc::new(Shared::new(Settings::new(&config).expect("there are seeds"), 1, Box::new(OneThread), now));
        let mut worker = Worker::new(shared.clone(), now);
        (0..clients.len()).for_each(|token| worker.accepted(token, Peer { is_local: true, ..Peer::default() }));
        ProxyProgram {
            pid,
            monitor: Monitor::new(shared),
            links: Links::new(pid),
            worker,
            sockets: BTreeMap::new(),
            last_token: clients.len(),
            tokens: (0..clients.len()).collect(),
            left: BTreeSet::new(),
            clients,
        }
    }

    /// When [`ProxyProgram::turn`] is due.
    pub fn deadline(&self) -> Micros {
        let own = self.worker.deadline().min(self.monitor.deadline()).saturating_mul(1000);
        self.clients.iter().map(ProxyClient::deadline).fold(own, Micros::min)
    }

    /// An upstream connection is established.
    pub fn connected(&mut self, conn: ConnId, u: &mut Universe) {
        self.arrived(conn, Arrival::Connected, u);
    }

    /// A server has sent bytes.
    pub fn received(&mut self, conn: ConnId, bytes: &[u8], u: &mut Universe) {
        self.arrived(conn, Arrival::Bytes(bytes), u);
    }

    /// An upstream connection has ended, or could not be made.
    pub fn closed(&mut self, conn: ConnId, is_reset: bool, u: &mut Universe) {
        self.arrived(conn, Arrival::Closed(is_reset), u);
    }

    fn arrived(&mut self, conn: ConnId, arrival: Arrival<'_>, u: &mut Universe) {
        self.worker.set_time(u.now / 1000);
        self.links.arrived(conn, arrival, u, |link, event| report(&mut self.monitor, link, event, u.now));
        if let Some(socket) = self.sockets.get_mut(&conn) {
            let token = socket.token;
            socket.is_established = true;
            match arrival {
                Arrival::Connected => self.write(token, u),
                Arrival::Bytes(bytes) => self.feed(token, bytes),
                Arrival::Closed(_) => {
                    self.sockets.remove(&conn);
                    self.worker.closed(token);
                }
            }
        }
        self.turn(u);
    }

    fn feed(&mut self, token: usize, bytes: &[u8]) {
        self.worker.input(token).extend_from_slice(bytes);
        self.worker.received(token);
    }

    fn conn_of(&self, token: usize) -> Option<ConnId> {
        self.sockets.iter().find(|(_, socket)| socket.token == token).map(|(conn, _)| *conn)
    }

    /// Does all that is due.
    pub fn turn(&mut self, u: &mut Universe) {
        self.monitor.tick(u.now / 1000);
        for action in self.monitor.take_actions() {
            match action {
                Action::Connect(link, Address::Tcp { host, port }) => self.links.connect(link, &host, port),
                Action::Connect(_, address) => panic!("{address:?} is not a TCP address"),
                Action::Send(link, bytes) => self.links.send(link, bytes.into()),
                Action::Close(link) => self.links.close(link),
            }
        }
        let now = u.now;
        self.links.flush(u, false, |link, event| report(&mut self.monitor, link, event, now));
        self.worker.set_time(u.now / 1000);
        self.worker.woken();
        for index in 0..self.clients.len() {
            if self.clients[index].give_up(u.now) {
                self.reconnect(index, u);
            }
            if let Some(pipeline) = self.clients[index].pipeline(u.now) {
                self.feed(self.tokens[index], &pipeline);
            }
        }
        self.worker.end_of_turn(&mut |to, _| {
            let conn = dial(self.pid, to, u).ok_or("no machine has this address")?;
            self.last_token += 1;
            self.sockets.insert(conn, Socket { token: self.last_token, is_established: false });
            Ok(self.last_token)
        });
        let mut touched = Vec::new();
        self.worker.take_touched(&mut touched);
        touched.into_iter().for_each(|token| self.write(token, u));
        for (client, &token) in self.clients.iter_mut().zip(&self.tokens) {
            if self.worker.output(token).is_some_and(|output| !output.is_empty()) {
                client.note_answered();
            } else if self.worker.is_waiting(token) {
                client.note_held(u.now);
            }
        }
    }

    /// The client closes or resets its connection, and opens another.
    fn reconnect(&mut self, index: usize, u: &mut Universe) {
        self.last_token += 1;
        let old = std::mem::replace(&mut self.tokens[index], self.last_token);
        if u.random.chance(500) {
            self.worker.closed(old);
        } else {
            self.left.insert(old);
            self.worker.input_ended(old);
        }
        self.worker.accepted(self.last_token, Peer { is_local: true, ..Peer::default() });
    }

    fn write(&mut self, token: usize, u: &mut Universe) {
        // Writing to a connection that its client has closed resets it.
        if self.left.remove(&token) || self.worker.verdict(token) != Verdict::Keep {
            assert!(!self.tokens.contains(&token), "the proxy has disconnected client {token}");
            if let Some(conn) = self.conn_of(token) {
                self.sockets.remove(&conn);
                u.close(conn, CALLER);
            }
            return self.worker.closed(token);
        }
        let bytes = self.worker.output(token).map_or_default(|output| output.copy_from(0));
        if let Some(index) = self.tokens.iter().position(|&own| own == token) {
            self.worker.sent(token, bytes.len());
            self.clients[index].received(&bytes, u.now);
        } else if let Some(conn) = self.conn_of(token).filter(|conn| self.sockets[conn].is_established) {
            self.worker.sent(token, bytes.len());
            let mut rest = &bytes[..];
            while let Ok((used, Some(request))) = resp::Decoder::default().decode(rest) {
                self.clients.iter_mut().for_each(|client| client.forwarded(&request));
                rest = &rest[used..];
            }
            u.send(conn, CALLER, bytes);
        }
    }
}
