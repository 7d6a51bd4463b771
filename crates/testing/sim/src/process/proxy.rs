//! The proxy: its real monitor and one real worker, with its clients on the same machine.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use newtypes::LogLevel;
use proxy::{Action, Address, Monitor, Peer, Settings, Shared, Verdict, Worker};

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

#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    Monitor(proxy::ConnId),
    /// With its token.
    Worker(usize),
}

struct Socket {
    owner: Owner,
    /// The monitor's output until the connection is established; `None` from then on.
    early: Option<Vec<u8>>,
}

/// See the head of this file.
pub struct ProxyProgram {
    pid: Pid,
    monitor: Monitor,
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

impl ProxyProgram {
    /// A proxy whose seeds are these processes at this port.
    pub fn new(pid: Pid, seeds: &[Pid], port: u16, clients: Vec<ProxyClient>, u: &Universe) -> Self {
        let mut config = config::Config::default();
        config.proxy.upstream = seeds.iter().map(|seed| format!("{}:{port}", address(*seed)).into_bytes()).collect();
        config.proxy.upstream_timeout = 8;
        let now = u.now / 1000;
        let shared =
            Arc::new(Shared::new(Settings::new(&config).expect("there are seeds"), 1, Box::new(OneThread), now));
        let mut worker = Worker::new(shared.clone(), now);
        (0..clients.len()).for_each(|token| worker.accepted(token, Peer { is_local: true, ..Peer::default() }));
        ProxyProgram {
            pid,
            monitor: Monitor::new(shared),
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
        let Some(socket) = self.sockets.get_mut(&conn) else { return };
        u.send(conn, CALLER, socket.early.take().unwrap_or_default());
        if let Owner::Worker(token) = socket.owner {
            self.write(token, u);
        }
        self.turn(u);
    }

    /// A server has sent bytes.
    pub fn received(&mut self, conn: ConnId, bytes: &[u8], u: &mut Universe) {
        self.worker.set_time(u.now / 1000);
        match self.sockets.get(&conn).map(|socket| socket.owner) {
            Some(Owner::Monitor(id)) => self.monitor.received(id, bytes, u.now / 1000),
            Some(Owner::Worker(token)) => self.feed(token, bytes),
            None => {}
        }
        self.turn(u);
    }

    /// An upstream connection has ended, or could not be made.
    pub fn closed(&mut self, conn: ConnId, u: &mut Universe) {
        self.worker.set_time(u.now / 1000);
        match self.sockets.remove(&conn).map(|socket| socket.owner) {
            Some(Owner::Monitor(id)) => self.monitor.closed(id, "it closed the connection", u.now / 1000),
            Some(Owner::Worker(token)) => self.worker.closed(token),
            None => {}
        }
        self.turn(u);
    }

    fn feed(&mut self, token: usize, bytes: &[u8]) {
        self.worker.input(token).extend_from_slice(bytes);
        self.worker.received(token);
    }

    fn conn_of(&self, owner: Owner) -> Option<ConnId> {
        self.sockets.iter().find(|(_, socket)| socket.owner == owner).map(|(conn, _)| *conn)
    }

    /// Does all that is due.
    pub fn turn(&mut self, u: &mut Universe) {
        self.monitor.tick(u.now / 1000);
        for action in self.monitor.take_actions() {
            self.act(action, u);
        }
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
        self.worker.end_of_turn(&mut |to| {
            let conn = dial(self.pid, to, u).ok_or("no machine has this address")?;
            self.last_token += 1;
            self.sockets.insert(conn, Socket { owner: Owner::Worker(self.last_token), early: Some(Vec::new()) });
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

    fn act(&mut self, action: Action, u: &mut Universe) {
        match action {
            Action::Connect(id, to) => match dial(self.pid, &to, u) {
                Some(conn) => {
                    drop(self.sockets.insert(conn, Socket { owner: Owner::Monitor(id), early: Some(Vec::new()) }))
                }
                None => self.monitor.closed(id, "no machine has this address", u.now / 1000),
            },
            Action::Send(id, bytes) => {
                let Some(conn) = self.conn_of(Owner::Monitor(id)) else { return };
                match self.sockets.get_mut(&conn).and_then(|socket| socket.early.as_mut()) {
                    Some(early) => early.extend(bytes),
                    None => u.send(conn, CALLER, bytes),
                }
            }
            Action::Close(id) => self.hang_up(Owner::Monitor(id), u),
        }
    }

    fn hang_up(&mut self, owner: Owner, u: &mut Universe) {
        if let Some(conn) = self.conn_of(owner) {
            self.sockets.remove(&conn);
            u.close(conn, CALLER);
        }
    }

    fn write(&mut self, token: usize, u: &mut Universe) {
        // Writing to a connection that its client has closed resets it.
        if self.left.remove(&token) || self.worker.verdict(token) != Verdict::Keep {
            assert!(!self.tokens.contains(&token), "the proxy has disconnected client {token}");
            self.hang_up(Owner::Worker(token), u);
            return self.worker.closed(token);
        }
        let bytes = self.worker.output(token).map(|output| output.copy_from(0)).unwrap_or_default();
        if let Some(index) = self.tokens.iter().position(|&own| own == token) {
            self.worker.sent(token, bytes.len());
            self.clients[index].received(&bytes, u.now);
        } else if let Some(conn) = self.conn_of(Owner::Worker(token)).filter(|conn| self.sockets[conn].early.is_none())
        {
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
