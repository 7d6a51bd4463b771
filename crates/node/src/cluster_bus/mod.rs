//! Which connection is which link of the machine's.
//!
//! ```text
//!   accepted, connected, received, closed ─► Bus ─► machine ─► actions ─► carried out ─► wire ─► Bus ─► Wire (sockets)
//! ```
//!
//! Nothing is understood here: bytes go to the machine as they come, and it finds the packets and sets the limits. A link
//! that the machine closes is closed without a word to it; every other end it is told. Whoever has the sockets names his
//! connections by numbers of his own, and is asked to connect, send and close.

mod actions;
mod barrier;
mod export;
mod migrations;
mod outgoing;
pub(crate) mod sync_checks;
mod witness;

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering;

use ::cluster::{Action, Event, LinkId, Report, Task};
use bytes::Bytes;
use engine::lease::{Attempt, Taken};
use keyspace::UnixMillis;
use session::{ClientInfo, Message};

pub use self::actions::{carry_out, standing};
use self::barrier::Wait;
use self::migrations::{Migrations, Requested};
use crate::cluster::ClusterNode;
use crate::run::Executor;
use crate::server::Server;

/// Whoever has the sockets.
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

/// See the head of this file.
#[derive(Default)]
pub struct Bus {
    links: BTreeMap<usize, Link>,
    tokens: BTreeMap<LinkId, usize>,
    accepted: u64,
    witness: witness::Witness,
    outgoing: outgoing::Outgoing,
    /// Links whose last address could not be reached, with the addresses that are left.
    redials: Vec<(LinkId, VecDeque<SocketAddr>)>,
    migrations: Migrations,
}

impl Bus {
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
    pub fn accepted(&mut self, server: &Server, token: usize, peer: IpAddr, local: IpAddr) {
        self.accepted += 1;
        let id = LinkId::inbound(self.accepted);
        self.place(
            token,
            Link { id, peer: SocketAddr::new(peer, 0), error: None, closing: false, fallbacks: VecDeque::new() },
        );
        tell(server, Event::Accepted { link: id, peer, local });
    }

    /// A connection that was asked for stands.
    pub fn connected(&mut self, server: &Server, token: usize) {
        if let Some(link) = self.links.get_mut(&token).filter(|link| !link.closing) {
            link.fallbacks.clear();
            match link.id.is_migration() {
                true => server.report_migration(Report::Connected { link: link.id }),
                false => tell(server, Event::LinkUp { link: link.id, peer: link.peer.ip().to_canonical() }),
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
    pub fn received(&mut self, server: &Server, token: usize, bytes: &[u8]) {
        match self.living(token).map(|link| link.id) {
            Some(link) if link.is_migration() => server.report_migration(Report::Received { link, bytes }),
            Some(link) => tell(server, Event::Received { link, bytes }),
            None => {}
        }
    }

    /// So many bytes have left.
    pub fn sent(&mut self, server: &Server, token: usize, bytes: u64) {
        let Some(link) = self.links.get(&token).map(|link| link.id) else { return };
        match self.migrations.exports.get_mut(&link) {
            Some(export) => export.note_sent(bytes),
            None => tell(server, Event::Sent { link, bytes }),
        }
    }

    /// A connection is gone, or could not be made.
    pub fn closed(&mut self, server: &Server, token: usize) {
        let Some(link) = self.links.remove(&token) else { return };
        self.tokens.remove(&link.id);
        match link {
            Link { closing: true, .. } => {}
            Link { id, fallbacks, .. } if !fallbacks.is_empty() => self.redials.push((id, fallbacks)),
            Link { id, error, .. } => tell_closed(server, id, error.as_deref()),
        }
    }

    /// Connects a link to the first of these addresses that accepts it.
    pub fn connect(&mut self, server: &Server, id: LinkId, mut addresses: VecDeque<SocketAddr>, wire: &mut dyn Wire) {
        while let Some(address) = addresses.pop_front() {
            let peer = address.ip().to_canonical();
            if let Some(token) = wire.connect(id, peer, address.port()) {
                return self
                    .place(token, Link { id, peer: address, error: None, closing: false, fallbacks: addresses });
            }
        }
        tell_closed(server, id, Some("Address is not reachable"));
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

    fn do_task(&mut self, executor: &mut Executor<'_>, task: Task, wire: &mut dyn Wire) {
        let server = executor.server;
        match task {
            Task::Connect { link, host, port } => match str::from_utf8(&host).ok().and_then(|ip| ip.parse().ok()) {
                Some(ip) => self.connect(server, link, [SocketAddr::new(ip, port)].into(), wire),
                None => wire.resolve(link, host, port),
            },
            Task::Send { link, bytes } => self.send(link, bytes, wire),
            Task::Close { link } => {
                self.migrations.end_export(server, link);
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
            Task::AwaitReplicas { barrier, fsync } => self.migrations.waits.push(Wait::begin(executor, barrier, fsync)),
            Task::Reply { client, bytes } => {
                if let Some(info) = server.clients.connected.get(client) {
                    server.clients.mailboxes[info.thread].post(Message::Output { client, bytes: bytes.into() });
                }
            }
            Task::Disconnect { client } => {
                if let Some(info) = server.clients.connected.get(client) {
                    server.kill(&info);
                }
            }
            Task::Propagate(_) => {}
        }
    }

    /// Does what the machine wants done with links. True when there was anything.
    fn drive(&mut self, executor: &mut Executor<'_>, node: &ClusterNode, wire: &mut dyn Wire) -> bool {
        let server = executor.server;
        node.take_wire(&mut self.outgoing.queue);
        let mut any = !self.redials.is_empty();
        for (link, addresses) in std::mem::take(&mut self.redials) {
            self.connect(server, link, addresses, wire);
        }
        let (done, now) = (server.files.thread.done(), server.engine.clock().nanos());
        // It may be ending because its file could not be written, and nothing may leave that rests on the file.
        if server.life.exit_code() != 0 {
            return any;
        }
        while let Some(action) = self.outgoing.next(done, now) {
            any = true;
            match action {
                Action::Connect { link, ip, port } => {
                    self.connect(server, link, [SocketAddr::new(ip, port)].into(), wire)
                }
                Action::ConnectName { link, host, port } => wire.resolve(link, host, port),
                Action::Send { link, bytes } => self.send(link, bytes, wire),
                Action::Close { link } => self.close(link, wire),
                Action::Migration(task) => self.do_task(executor, task, wire),
                _ => {}
            }
        }
        any
    }

    /// Lets happen what the machine wants, and what follows from that. `attempt` is the place in the queue for the global lock.
    pub fn turn(&mut self, executor: &mut Executor<'_>, attempt: &mut Attempt, wire: &mut dyn Wire) {
        let server = executor.server;
        let Some(node) = &server.cluster else { return };
        let _event_loop = platform::event_loop::enter();
        self.settle(executor, node, attempt, wire);
        // One batch per turn, so that packets and timers are served between two.
        let batches = self.migrations.work(executor, node);
        batches.into_iter().for_each(|(link, bytes)| self.send(link, bytes, wire));
        executor.start_flush(0);
    }

    fn settle(&mut self, executor: &mut Executor<'_>, node: &ClusterNode, attempt: &mut Attempt, wire: &mut dyn Wire) {
        loop {
            self.witness.exchange(executor.server, node);
            // A place in the queue is to be redeemed even when others have done what it was for: nobody passes it.
            if attempt.is_queued()
                || node.data_arrived()
                || !carry_out(executor)
                || !self.migrations.requested.is_empty()
            {
                match executor.lease.take_global_lock(attempt) {
                    Taken::Yes => {
                        if let Some(offset) = node.take_arrival() {
                            actions::data_loaded(executor, offset);
                        }
                        self.migrations.begin_exports(executor);
                        carry_out(executor);
                        executor.lease.release();
                        attempt.reset();
                    }
                    Taken::Again => continue,
                    // Its wake brings us back.
                    Taken::Parked => {}
                }
            }
            if !self.drive(executor, node, wire) {
                break;
            }
        }
    }
}

fn tell(server: &Server, event: Event<'_>) {
    if let Some(node) = &server.cluster {
        node.tell(event);
    }
}

fn tell_closed(server: &Server, link: LinkId, error: Option<&str>) {
    match link.is_migration() {
        true => server.report_migration(Report::Closed { link, error }),
        false => tell(server, Event::LinkDown { link }),
    }
}

/// The machine is told how replication stands; to be done before anything else is told.
pub fn note_standing(server: &Server) {
    if server.cluster.is_some() {
        tell(server, Event::Replication(standing(server)));
    }
}

/// The machine is told the time, if it wants to be.
pub fn note_time(server: &Server) {
    if let Some(node) = &server.cluster
        && node.deadline() <= server.monotonic_ms()
    {
        let view = node.view();
        for info in view.jobs().iter().filter_map(|job| server.clients.connected.get(job.client?)) {
            let at = UnixMillis(info.last_seen.load(Ordering::Relaxed));
            server.report_migration(Report::Heard { client: info.id, at });
        }
        tell(server, Event::Timer);
    }
}

/// The periodic work for keys that were set aside.
pub(crate) fn tick_aside(executor: &mut Executor<'_>) {
    let server = executor.server;
    let Some(node) = &server.cluster else { return };
    let durable = || server.persistence.aof.durable_offset();
    if node.aside.tick(&executor.control(), server.engine.now(), &*server.host, durable) {
        server.persistence.jobs.submit(persistence::save::Job::SetAside);
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use ::cluster::LinkId;
    use bytes::Bytes;

    use super::{Bus, Wire, note_time};
    use crate::run::{Executor, OwnTask};
    use crate::testing::Node;

    /// A system that forbids every connection; how often it was asked.
    struct Forbids(usize);

    impl Wire for Forbids {
        fn connect(&mut self, _: LinkId, _: IpAddr, _: u16) -> Option<usize> {
            self.0 += 1;
            None
        }

        fn resolve(&mut self, _: LinkId, _: Vec<u8>, _: u16) {}

        fn send(&mut self, _: usize, _: Bytes) {}

        fn close(&mut self, _: usize) {}
    }

    /// A system with one connection; how many packets have left on it.
    struct Counts(usize);

    impl Wire for Counts {
        fn connect(&mut self, _: LinkId, _: IpAddr, _: u16) -> Option<usize> {
            Some(0)
        }

        fn resolve(&mut self, _: LinkId, _: Vec<u8>, _: u16) {}

        fn send(&mut self, _: usize, _: Bytes) {
            self.0 += 1;
        }

        fn close(&mut self, _: usize) {}
    }

    #[test]
    fn a_node_that_ends_by_a_fault_sends_nothing_more() {
        for (exit_code, packets) in [(0, 1), (1, 0)] {
            let mut node = Node::start("cluster-enabled yes");
            let client = node.connect();
            assert_eq!(node.say(client, "CLUSTER MEET 10.0.0.9 7000"), "+OK\r\n");
            let mut executor = Executor::new(node.server, crate::commands::table(), 1);
            let mut attempt = executor.new_attempt(OwnTask::Cluster);
            let (mut bus, mut wire) = (Bus::default(), Counts(0));
            node.pass(100);
            note_time(node.server);
            bus.turn(&mut executor, &mut attempt, &mut wire);
            bus.connected(node.server, 0);
            node.server.stop(exit_code);
            bus.turn(&mut executor, &mut attempt, &mut wire);
            assert_eq!(wire.0, packets, "exit code {exit_code}");
        }
    }

    /// Records the addresses that it is asked to connect to.
    #[derive(Default)]
    struct Dials(Vec<IpAddr>);

    impl Wire for Dials {
        fn connect(&mut self, _: LinkId, ip: IpAddr, _: u16) -> Option<usize> {
            self.0.push(ip);
            ip.is_ipv4().then_some(self.0.len())
        }

        fn resolve(&mut self, _: LinkId, _: Vec<u8>, _: u16) {}

        fn send(&mut self, _: usize, _: Bytes) {}

        fn close(&mut self, _: usize) {}
    }

    #[test]
    fn the_addresses_of_a_name_are_tried_until_one_connects() {
        let node = Node::start("cluster-enabled yes");
        let mut executor = Executor::new(node.server, crate::commands::table(), 1);
        let mut attempt = executor.new_attempt(OwnTask::Cluster);
        let (mut bus, mut wire) = (Bus::default(), Dials::default());
        let ips: [IpAddr; 4] = ["::1", "10.0.0.1", "10.0.0.2", "10.0.0.3"].map(|ip| ip.parse().unwrap());
        bus.connect(node.server, LinkId::inbound(1), ips.map(|ip| (ip, 17000).into()).into(), &mut wire);
        bus.closed(node.server, 2);
        bus.turn(&mut executor, &mut attempt, &mut wire);
        bus.connected(node.server, 3);
        bus.closed(node.server, 3);
        bus.turn(&mut executor, &mut attempt, &mut wire);
        assert_eq!(wire.0, ips[..3]);
    }

    #[test]
    fn a_link_that_the_system_refuses_costs_that_link() {
        let mut node = Node::start("cluster-enabled yes");
        let client = node.connect();
        assert_eq!(node.say(client, "CLUSTER MEET 10.0.0.9 7000"), "+OK\r\n");
        let mut executor = Executor::new(node.server, crate::commands::table(), 1);
        let mut attempt = executor.new_attempt(OwnTask::Cluster);
        let (mut bus, mut wire) = (Bus::default(), Forbids(0));
        for _ in 0..20 {
            node.pass(100);
            note_time(node.server);
            bus.turn(&mut executor, &mut attempt, &mut wire);
        }
        assert!((2..20).contains(&wire.0), "it is tried again, with pauses: {}", wire.0);
        assert_eq!(node.say(client, "PING"), "+PONG\r\n");
        assert!(!node.server.is_over());
    }
}
