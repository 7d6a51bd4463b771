//! The bus of a node of a cluster: `cluster_driver` over the simulated network.

use std::net::IpAddr;

use bytes::Bytes;
use cluster::LinkId;
use node::cluster_actions::{BusHandle, BusLocks};
use node::server::Server;
use service::drive::control::ServerCron;

use super::server::{address, pid_of};
use crate::disk::SimDisk;
use crate::net::{CALLED, CALLER, ConnId};
use crate::world::{Pid, Universe};

/// The port of every bus.
pub const BUS_PORT: u16 = super::server::PORT + cluster::BUS_PORT_STEP;

/// See the head of this file.
pub(super) struct BusSide<'s> {
    pid: Pid,
    server: &'s Server,
    disk: SimDisk,
    links: cluster_driver::Bus<'s>,
}

/// The sockets, while the universe is at hand. A send always fits, so what is sent has left.
struct Wire<'u> {
    u: &'u mut Universe,
    pid: Pid,
    /// The power has failed: nothing leaves any more.
    is_dark: bool,
    sent: Vec<(usize, u64)>,
    closed: Vec<usize>,
}

/// One end of a connection as the bus names it.
fn token(conn: ConnId, end: usize) -> usize {
    conn.0 as usize * 2 + end
}

fn end_of(token: usize) -> (ConnId, usize) {
    (ConnId((token / 2) as u32), token % 2)
}

impl cluster_driver::Wire for Wire<'_> {
    fn connect(&mut self, _: LinkId, ip: IpAddr, port: u16) -> Option<usize> {
        let to = pid_of(ip).filter(|to| to.index() < self.u.net.machines())?;
        Some(token(self.u.connect(self.pid, to, port), CALLER))
    }

    fn resolve(&mut self, _: LinkId, _: Vec<u8>, _: u16) {
        panic!("nobody here has a name");
    }

    fn send(&mut self, token: usize, bytes: Bytes) {
        let (conn, end) = end_of(token);
        self.sent.push((token, bytes.len() as u64));
        if !self.is_dark {
            self.u.send(conn, end, bytes);
        }
    }

    fn close(&mut self, token: usize) {
        self.closed.push(token);
    }
}

impl<'s> BusSide<'s> {
    /// A bus without connections, of a server that is a node.
    pub fn new(pid: Pid, server: &'s Server, disk: SimDisk) -> Self {
        BusSide {
            pid,
            server,
            disk,
            links: cluster_driver::Bus::new(BusHandle::new(server).expect("it is a cluster node")),
        }
    }

    /// Somebody has connected.
    pub fn accepted(&mut self, conn: ConnId, from: Pid, u: &Universe) {
        node::cluster_actions::note_standing(self.server);
        self.links.accepted(token(conn, CALLED), address(u.net.source(from)), address(u.net.source(self.pid)));
    }

    /// A connection that this process wanted stands.
    pub fn connected(&mut self, conn: ConnId) {
        self.links.connected(token(conn, CALLER));
    }

    /// Bytes have come. False when the connection is none of the bus.
    pub fn received(&mut self, conn: ConnId, bytes: &[u8]) -> bool {
        let ends = [token(conn, CALLER), token(conn, CALLED)];
        let Some(token) = ends.into_iter().find(|token| self.links.is_open(*token)) else { return false };
        node::cluster_actions::note_standing(self.server);
        self.links.received(token, bytes);
        true
    }

    /// A connection is gone, or could not be made.
    pub fn closed(&mut self, conn: ConnId) {
        for end in [CALLER, CALLED] {
            self.links.closed(token(conn, end));
        }
    }

    /// It is told the time and how replication stands.
    pub fn look(&self) {
        node::cluster_actions::note_standing(self.server);
        self.links.note_time();
    }

    /// When a turn is due for the sake of a migration, on the server's wall clock in ms.
    pub fn deadline(&self) -> Option<i64> {
        self.links.deadline().map(|at| at.0)
    }

    /// Lets happen what the machine wants.
    pub fn turn(&mut self, cron: &mut ServerCron<'_>, u: &mut Universe) {
        let is_dark = self.disk.is_dark();
        let mut wire = Wire { u, pid: self.pid, is_dark, sent: Vec::new(), closed: Vec::new() };
        self.links.turn(BusLocks::new(&mut cron.executor, &mut cron.cluster_attempt), &mut wire);
        let (sent, closed) = (wire.sent, wire.closed);
        for (token, bytes) in sent {
            self.links.sent(token, bytes);
        }
        for token in closed {
            let (conn, end) = end_of(token);
            u.close(conn, end);
            self.links.closed(token);
        }
    }
}
