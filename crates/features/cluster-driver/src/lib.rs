//! The driver of the cluster bus: maps connections to the links of the state machine, exports slots, and acts as a witness.
//!
//! ```text
//!   accepted, connected, received, closed ─► Bus ─► machine ─► actions ─► carried out ─► wire ─► Bus ─► Wire (sockets)
//! ```
//!
//! Bytes go to the state machine as they arrive; it finds the packets and sets the limits. Every end of a link is reported to it,
//! unless it has closed the link itself. The owner of the sockets numbers the connections, and implements [`Wire`].

#![forbid(unsafe_code)]

mod export;
pub mod fanout;
mod migrations;
mod outgoing;
mod witness;

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering;

use bytes::Bytes;
use cluster::{Action, Event, LinkId, Report, Task};
use engine::lease::Taken;
use keyspace::UnixMillis;
use node::cluster_actions::{BusHandle, BusLocks};
use session::{ClientInfo, Message};

use self::migrations::{Migrations, Requested};

/// The sockets of the bus.
pub trait Wire {
    /// Starts to connect: the number of the connection, or `None` if it cannot be made. The link of a migration uses the TLS
    /// settings of replication, any other those of the bus.
    fn connect(&mut self, link: LinkId, ip: IpAddr, port: u16) -> Option<usize>;
    /// Begins to resolve a host name. The addresses go to [`Bus::connect`].
    fn resolve(&mut self, link: LinkId, host: Vec<u8>, port: u16);
    /// Sends on a connection.
    fn send(&mut self, token: usize, bytes: Bytes);
    /// Closes a connection, with what is yet to be sent. That it is gone then may be told, or not.
    fn close(&mut self, token: usize);
}

struct Link {
    id: LinkId,
    /// The other end.
    peer: SocketAddr,
    /// Why it could not be established.
    error: Option<String>,
    /// The machine has closed it.
    closing: bool,
    /// The other addresses of its host name, to be tried if it cannot be established.
    fallbacks: VecDeque<SocketAddr>,
}

/// The links of one cluster node.
pub struct Bus<'s> {
    server: BusHandle<'s>,
    links: BTreeMap<usize, Link>,
    tokens: BTreeMap<LinkId, usize>,
    accepted: u64,
    witness: witness::Witness,
    outgoing: outgoing::Outgoing,
    /// Links whose last address could not be reached, with the addresses that are left.
    redials: Vec<(LinkId, VecDeque<SocketAddr>)>,
    migrations: Migrations,
}

impl<'s> Bus<'s> {
    /// A bus without connections.
    pub fn new(server: BusHandle<'s>) -> Self {
        let (links, tokens, witness, outgoing, redials, migrations) = Default::default();
        Bus { server, links, tokens, accepted: 0, witness, outgoing, redials, migrations }
    }

    fn place(&mut self, token: usize, link: Link) {
        self.tokens.insert(link.id, token);
        self.links.insert(token, link);
    }

    /// The link of a connection, unless the machine has closed it.
    fn living(&self, token: usize) -> Option<&Link> {
        self.links.get(&token).filter(|link| !link.closing)
    }

    /// Whether the machine wants to hear of a connection.
    pub fn is_open(&self, token: usize) -> bool {
        self.living(token).is_some()
    }

    /// A peer has connected, to this address of ours.
    pub fn accepted(&mut self, token: usize, peer: IpAddr, local: IpAddr) {
        self.accepted += 1;
        let id = LinkId::inbound(self.accepted);
        self.place(
            token,
            Link { id, peer: SocketAddr::new(peer, 0), error: None, closing: false, fallbacks: VecDeque::new() },
        );
        self.server.node.tell(Event::Accepted { link: id, peer, local });
    }

    /// A connection that was asked for stands.
    pub fn connected(&mut self, token: usize) {
        if let Some(link) = self.links.get_mut(&token).filter(|link| !link.closing) {
            link.fallbacks.clear();
            match link.id.is_migration() {
                true => self.server.report_migration(Report::Connected { link: link.id }),
                false => self.server.node.tell(Event::LinkUp { link: link.id, peer: link.peer.ip().to_canonical() }),
            }
        }
    }

    /// A connection could not be established, for this reason. [`Bus::closed`] follows.
    pub fn refused(&mut self, token: usize, error: String) {
        if let Some(link) = self.links.get_mut(&token) {
            link.error = Some(error);
        }
    }

    /// Bytes have come.
    pub fn received(&mut self, token: usize, bytes: &[u8]) {
        match self.living(token).map(|link| link.id) {
            Some(link) if link.is_migration() => self.server.report_migration(Report::Received { link, bytes }),
            Some(link) => self.server.node.tell(Event::Received { link, bytes }),
            None => {}
        }
    }

    /// So many bytes have left.
    pub fn sent(&mut self, token: usize, bytes: u64) {
        let Some(link) = self.links.get(&token).map(|link| link.id) else { return };
        match self.migrations.exports.get_mut(&link) {
            Some(export) => export.note_sent(bytes),
            None => self.server.node.tell(Event::Sent { link, bytes }),
        }
    }

    /// A connection is gone, or could not be made.
    pub fn closed(&mut self, token: usize) {
        let Some(link) = self.links.remove(&token) else { return };
        self.tokens.remove(&link.id);
        match link {
            Link { closing: true, .. } => {}
            Link { id, fallbacks, .. } if !fallbacks.is_empty() => self.redials.push((id, fallbacks)),
            Link { id, error, .. } => self.report_closed(id, error.as_deref()),
        }
    }

    /// Connects a link to the first of these addresses that accepts it.
    pub fn connect(&mut self, id: LinkId, mut addresses: VecDeque<SocketAddr>, wire: &mut dyn Wire) {
        while let Some(address) = addresses.pop_front() {
            let peer = address.ip().to_canonical();
            if let Some(token) = wire.connect(id, peer, address.port()) {
                return self
                    .place(token, Link { id, peer: address, error: None, closing: false, fallbacks: addresses });
            }
        }
        self.report_closed(id, Some("Address is not reachable"));
    }

    /// When a turn is due for the sake of a migration.
    pub fn deadline(&self) -> Option<UnixMillis> {
        self.migrations.deadline().map(UnixMillis)
    }

    fn send(&mut self, link: LinkId, bytes: Bytes, wire: &mut dyn Wire) {
        if let Some(export) = self.migrations.exports.get_mut(&link) {
            export.note_queued(bytes.len());
        }
        if let Some(&token) = self.tokens.get(&link) {
            wire.send(token, bytes);
        }
    }

    fn close(&mut self, link: LinkId, wire: &mut dyn Wire) {
        if let Some(&token) = self.tokens.get(&link)
            && let Some(link) = self.links.get_mut(&token)
        {
            link.closing = true;
            wire.close(token);
        }
    }

    fn do_task(&mut self, locks: &mut BusLocks<'_, '_>, task: Task, wire: &mut dyn Wire) {
        let server = self.server;
        match task {
            Task::Connect { link, host, port } => match str::from_utf8(&host).ok().and_then(|ip| ip.parse().ok()) {
                Some(ip) => self.connect(link, [SocketAddr::new(ip, port)].into(), wire),
                None => wire.resolve(link, host, port),
            },
            Task::Send { link, bytes } => self.send(link, bytes, wire),
            Task::Close { link } => {
                self.migrations.end_export(&server, link);
                self.close(link, wire);
            }
            Task::Export { link, slots, to_valkey, types } => {
                let id = server.clients.next_id();
                let mut info = ClientInfo::new(id, 0, -1, server.engine.now().0);
                info.addr = self.tokens.get(&link).and_then(|token| self.links.get(token)).map(|link| link.peer);
                self.migrations.requested.push(Requested { link, slots, to_valkey, types, info });
            }
            Task::Drain { link } => {
                self.migrations.exports.get_mut(&link).into_iter().for_each(export::Outgoing::drain)
            }
            Task::AwaitReplicas { barrier, fsync } => self.migrations.waits.push(locks.await_replicas(barrier, fsync)),
            Task::Reply { client, bytes } => {
                if let Some(info) = server.clients.connected.get(client) {
                    server.clients.mailboxes[info.thread].post(Message::Output { client, bytes: bytes.into() });
                }
            }
            Task::Disconnect { client } => server.disconnect(client),
            Task::Propagate(_) => {}
        }
    }

    /// Does what the machine wants done with links. True when there was anything.
    fn drive(&mut self, locks: &mut BusLocks<'_, '_>, wire: &mut dyn Wire) -> bool {
        let server = self.server;
        server.node.take_wire(&mut self.outgoing.queue);
        let mut any = !self.redials.is_empty();
        for (link, addresses) in std::mem::take(&mut self.redials) {
            self.connect(link, addresses, wire);
        }
        let (done, now) = (server.disk_thread.done(), server.engine.clock().nanos());
        // It may be ending because its file could not be written, and nothing may leave that rests on the file.
        if server.life.exit_code() != 0 {
            return any;
        }
        while let Some(action) = self.outgoing.next(done, now) {
            any = true;
            match action {
                Action::Connect { link, ip, port } => self.connect(link, [SocketAddr::new(ip, port)].into(), wire),
                Action::ConnectName { link, host, port } => wire.resolve(link, host, port),
                Action::Send { link, bytes } => self.send(link, bytes, wire),
                Action::Close { link } => self.close(link, wire),
                Action::Migration(task) => self.do_task(locks, task, wire),
                _ => {}
            }
        }
        any
    }

    /// Carries out what the state machine asks for, and what follows from that.
    pub fn turn(&mut self, mut locks: BusLocks<'_, '_>, wire: &mut dyn Wire) {
        let (server, _event_loop) = (self.server, platform::event_loop::enter());
        loop {
            self.witness.exchange(&server, server.node);
            let has_exports = !self.migrations.requested.is_empty();
            // If the attempt is parked, its wake causes the next turn.
            let taken =
                locks.carry_out(server.node, has_exports, |locks| self.migrations.begin_exports(&server, locks));
            if taken != Taken::Again && !self.drive(&mut locks, wire) {
                break;
            }
        }
        // One batch per turn, so that packets and timers are served between two.
        let batches = self.migrations.work(&server, &mut locks);
        batches.into_iter().for_each(|(link, bytes)| self.send(link, bytes, wire));
        locks.start_flush();
    }

    fn report_closed(&self, link: LinkId, error: Option<&str>) {
        match link.is_migration() {
            true => self.server.report_migration(Report::Closed { link, error }),
            false => self.server.node.tell(Event::LinkDown { link }),
        }
    }

    /// Runs the timers of the state machine, if they are due.
    pub fn note_time(&self) {
        let (server, node) = (&self.server, self.server.node);
        if node.deadline() <= server.monotonic_ms() {
            for info in node.view().jobs().iter().filter_map(|job| server.clients.connected.get(job.client?)) {
                let at = UnixMillis(info.last_seen.load(Ordering::Relaxed));
                server.report_migration(Report::Heard { client: info.id, at });
            }
            node.tell(Event::Timer);
        }
    }
}
