//! The driver of the cluster bus: connects the state machine to its links, exports slots, and acts as a witness.
//!
//! ```text
//!   LinkEvent ─► Bus ─► state machine ─► actions ─► carried out, after nodes.conf where needed ─► Bus ─► Network
//! ```
//!
//! Bytes go to the state machine as they arrive; it finds the packets and sets the limits.

#![forbid(unsafe_code)]

pub mod agreement;
mod export;
pub mod fanout;
mod migrations;
mod outgoing;
mod witness;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering;

use bytes::Bytes;
use cluster::{Action, Event, LinkId, Report, Task};
use engine::lease::Taken;
use keyspace::UnixMillis;
use node::cluster_actions::{BusHandle, BusLocks, Safety};
use platform::links::{LinkEvent, Network};
use session::{ClientInfo, Message};

use self::migrations::{Migrations, Requested};

/// The links of one cluster node.
pub struct Bus<'s> {
    server: BusHandle<'s>,
    /// The targets of the migrations that are connected.
    targets: BTreeMap<LinkId, SocketAddr>,
    accepted: u64,
    witness: witness::Witness,
    outgoing: outgoing::Outgoing,
    migrations: Migrations,
}

impl<'s> Bus<'s> {
    /// A bus without connections.
    pub fn new(server: BusHandle<'s>) -> Self {
        let (targets, witness, outgoing, migrations) = Default::default();
        Bus { server, targets, accepted: 0, witness, outgoing, migrations }
    }

    /// Names a connection from `peer` to this node's address `local`.
    pub fn accepted(&mut self, peer: IpAddr, local: IpAddr) -> LinkId {
        self.accepted += 1;
        let link = LinkId::inbound(self.accepted);
        self.server.update_protected_mode();
        self.server.node.tell(Event::Accepted { link, peer, local });
        link
    }

    /// Reports an event of a link to the state machine.
    pub fn handle(&mut self, link: LinkId, event: LinkEvent<'_>) {
        if link.is_migration() {
            return self.handle_migration(link, event);
        }
        self.server.node.tell(match event {
            LinkEvent::Connected { peer, local } => {
                self.server.update_protected_mode();
                Event::LinkUp { link, peer: peer.ip().to_canonical(), local: local.map(|ip| ip.to_canonical()) }
            }
            LinkEvent::Received(bytes) => Event::Received { link, bytes },
            LinkEvent::Sent(bytes) => Event::Sent { link, bytes },
            LinkEvent::Closed(Some(error)) if error.kind == ErrorKind::ConnectionRefused => Event::Refused { link },
            LinkEvent::Closed(None) => Event::Closed { link },
            LinkEvent::Closed(Some(_)) => Event::LinkDown { link },
        });
    }

    fn handle_migration(&mut self, link: LinkId, event: LinkEvent<'_>) {
        match event {
            LinkEvent::Connected { peer, .. } => {
                self.targets.insert(link, peer);
                self.server.report_migration(Report::Connected { link });
            }
            LinkEvent::Received(bytes) => self.server.report_migration(Report::Received { link, bytes }),
            LinkEvent::Sent(bytes) => {
                self.migrations.exports.get_mut(&link).into_iter().for_each(|it| it.note_sent(bytes))
            }
            LinkEvent::Closed(error) => {
                let has_connected = self.targets.remove(&link).is_some();
                let error = error.filter(|_| !has_connected).map(|error| &*error.text);
                self.server.report_migration(Report::Closed { link, error });
            }
        }
    }

    /// When a turn is due for the sake of a migration.
    pub fn deadline(&self) -> Option<UnixMillis> {
        self.migrations.deadline().map(UnixMillis)
    }

    fn send(&mut self, link: LinkId, bytes: Bytes, network: &mut dyn Network<LinkId>) {
        if let Some(export) = self.migrations.exports.get_mut(&link) {
            export.note_queued(bytes.len());
        }
        network.send(link, bytes);
    }

    fn do_task(&mut self, locks: &mut BusLocks<'_, '_>, task: Task, network: &mut dyn Network<LinkId>) {
        let server = self.server;
        match task {
            Task::Connect { link, host, port } => network.connect(link, &String::from_utf8_lossy(&host), port),
            Task::Send { link, bytes } => self.send(link, bytes, network),
            Task::Close { link } => {
                self.migrations.end_export(&server, link);
                self.targets.remove(&link);
                network.close(link);
            }
            Task::Export { link, slots, to_valkey, types } => {
                let id = server.clients.next_id();
                let mut info = ClientInfo::new(id, 0, -1, server.engine.now().0);
                info.addr = self.targets.get(&link).copied();
                self.migrations.requested.push(Requested { link, slots, to_valkey, types, info });
            }
            Task::Drain { link } => {
                self.migrations.exports.get_mut(&link).into_iter().for_each(export::Outgoing::drain)
            }
            Task::AwaitReplicas { barrier, fsync } => {
                let safety = if fsync { Safety::ReplicasAndFsync } else { Safety::Replicas };
                self.migrations.waits.push(locks.await_journal(barrier, safety));
            }
            Task::AwaitCommit { barrier } => self.migrations.waits.push(locks.await_journal(barrier, Safety::Commit)),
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
    fn drive(&mut self, locks: &mut BusLocks<'_, '_>, network: &mut dyn Network<LinkId>) -> bool {
        let server = self.server;
        server.node.take_wire(&mut self.outgoing.queue);
        let mut any = false;
        let (done, now) = (server.disk_thread.done(), server.engine.clock().nanos());
        // It may be ending because its file could not be written, and nothing may leave that rests on the file.
        if server.life.exit_code() != 0 {
            return any;
        }
        while let Some(action) = self.outgoing.next(done, now) {
            any = true;
            match action {
                Action::Connect { link, host, port } => network.connect(link, &host, port),
                Action::Send { link, bytes } => self.send(link, bytes, network),
                Action::Close { link } => network.close(link),
                Action::Migration(task) => self.do_task(locks, task, network),
                _ => {}
            }
        }
        any
    }

    /// Carries out what the state machine asks for, and what follows from that.
    pub fn turn(&mut self, mut locks: BusLocks<'_, '_>, network: &mut dyn Network<LinkId>) {
        let (server, _event_loop) = (self.server, platform::event_loop::enter());
        loop {
            self.witness.exchange(&server, server.node);
            let has_exports = !self.migrations.requested.is_empty();
            // If the attempt is parked, its wake causes the next turn.
            let taken =
                locks.carry_out(server.node, has_exports, |locks| self.migrations.begin_exports(&server, locks));
            if taken != Taken::Again && !self.drive(&mut locks, network) {
                break;
            }
        }
        // One batch per turn, so that packets and timers are served between two.
        let batches = self.migrations.work(&server, &mut locks);
        batches.into_iter().for_each(|(link, bytes)| self.send(link, bytes, network));
        locks.start_flush();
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
