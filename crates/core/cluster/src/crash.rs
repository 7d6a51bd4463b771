//! Early failover of a primary whose process has crashed.
//!
//! ```text
//!   a voter     the primary's link ends with a FIN, and its bus port refuses connections for the grace
//!               ──► reports fail? to that shard's replicas only
//!   a replica   sees the same, has lost its replication link, and has reports from a majority of the voters
//!               ├─ it has the primary's last reported offset ──► election ──► fail, sent to all
//!               └─ it is a member of the durability roster ────► fail, sent to all ──► election
//! ```
//!
//! The failover must lose no write that waiting would have kept. So each of these has to hold:
//!
//! 1. The process has ended. Its host then closes its connections with a FIN, whereas a firewall only resets them. A proxy or NAT may
//!    do either, so each pong carries a digest of the connection's addresses as its sender sees them, and that has to match.
//! 2. The replica has every write. The primary's [offset reports](authority::offset_report) travel on the link that it has opened, so
//!    the last one has arrived before the FIN. Redis and Valkey send none.
//! 3. No other replica can win. FAIL would let all of them stand, so it is sent after the election. Under a roster the voters and
//!    witnesses accept only members.
//! 4. It was no clean shutdown. The node timeout is meant for an administrator's restart.
//!
//! No node flags the primary before a replica does, so a primary that restarts within the grace changes nothing.

use std::net::IpAddr;

use structures::crc64::crc64;

use crate::action::{Outbox, PrimaryLink};
use crate::cluster::Cluster;
use crate::codec::header::STOPPING;
use crate::codec::{Flags, Header, Kind};
use crate::id::LinkId;
use crate::node::{Key, Node};
use crate::ping::Audience;
use crate::turn::{Now, Turn};

/// How often a voter repeats its report.
const REPORT_AGAIN_MS: i64 = 500;
/// The refusals of a process that has ended begin within this time of its FIN.
const EXIT_MS: i64 = 1000;

/// A node has closed the link that it had opened to this one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Exit {
    linked_at: i64,
    closed_at: i64,
    /// The last offset report on that link.
    offset: Option<u64>,
}

/// What is known of a node's process. A new connection changes it only once it is answered: the listener of a process that is
/// exiting can still accept one.
#[derive(Clone, Default, Debug)]
pub(crate) struct Process {
    /// The IP address and bus port at which it was reached without a proxy or NAT.
    direct_at: Option<(Vec<u8>, u16)>,
    is_stopping: bool,
    /// The first and the last of an unbroken series of refusals.
    pub refused: Option<(i64, i64)>,
    pub exit: Option<Exit>,
    /// When it last announced its own failure.
    pub resigned_at: i64,
    reported_at: i64,
    /// This replica has acted on the confirmation of its crash.
    is_confirmed: bool,
}

impl Node {
    /// Whether it was reached at its present address without a proxy or NAT.
    fn is_direct(&self) -> bool {
        self.process
            .direct_at
            .as_ref()
            .is_some_and(|(ip, port)| *ip == self.address.ip && *port == self.address.bus_port)
    }
}

/// Never 0, which stands for no digest.
fn route_digest(caller: IpAddr, called: IpAddr, port: u16) -> u32 {
    let octets = |ip: IpAddr| match ip {
        IpAddr::V4(ip) => ip.to_ipv6_mapped().octets(),
        IpAddr::V6(ip) => ip.octets(),
    };
    crc64(crc64(crc64(0, &octets(caller)), &octets(called)), &port.to_be_bytes()) as u32 | 1
}

impl Cluster {
    /// The digest for a pong on this link. Only a Rubellite node gets one, because the field is reserved in Redis and Valkey.
    pub(crate) fn route_of(&self, id: LinkId) -> u32 {
        let link =
            self.links.get(id).filter(|link| link.is_rubellite && id.is_inbound() && self.config.dead_grace_ms > 0);
        let ends = link.and_then(|link| link.peer.zip(link.local));
        ends.map_or(0, |(peer, local)| route_digest(peer, local, self.config.listening_bus_port()))
    }

    /// Sends this primary's [offset report](authority::offset_report) to its replicas.
    pub fn report_offset(&mut self, now: Now, offset: u64, out: &mut Outbox) {
        if self.reported_offset.replace(offset) == Some(offset) {
            return;
        }
        self.turn(now, out, |cluster, t| {
            let replicas = cluster.nodes.myself().replicas.iter().map(|key| &cluster.nodes[*key]);
            for link in Vec::from_iter(replicas.filter(|it| it.participation.is_some()).filter_map(|it| it.link)) {
                cluster.send_gossip(t, link, Kind::Pong, true);
            }
        });
    }

    /// Reads what a header says about the sender's process.
    pub(crate) fn note_process(&mut self, sender: Key, id: LinkId, header: &Header) {
        let ends = self.links.get(id).and_then(|link| link.local.zip(link.peer));
        let is_first_answer = self.links.get(id).is_some_and(|link| !link.has_answered);
        if let Some(link) = self.links.get_mut(id) {
            link.reported_offset = header.reported_offset.or(link.reported_offset);
        }
        let node = &mut self.nodes[sender];
        node.process.is_stopping &= !(is_first_answer && node.link == Some(id));
        node.process.is_stopping |= header.durability & STOPPING != 0;
        if node.link == Some(id) {
            let is_direct =
                ends.is_some_and(|(local, peer)| header.route == route_digest(local, peer, node.address.bus_port));
            if !is_direct || !node.is_direct() {
                node.process.direct_at = is_direct.then(|| (node.address.ip.clone(), node.address.bus_port));
            }
        }
    }

    /// The peer has closed a link.
    pub(crate) fn closed_by_peer(&mut self, t: &mut Turn<'_>, id: LinkId) {
        if let Some(link) = self.links.get(id)
            && let Some(key) = link.node.filter(|key| self.nodes.contains(*key) && self.nodes[*key].inbound == Some(id))
        {
            // If it ends inside a packet, the socket was full, and later reports may have died in the sender's queue.
            let offset = link.reported_offset.filter(|_| link.framer.is_empty());
            let exit = Exit { linked_at: link.created, closed_at: t.now, offset };
            self.nodes[key].process.exit = Some(exit);
        }
        self.link_down(t, id);
    }

    /// An attempt to connect was refused.
    pub(crate) fn refused(&mut self, t: &mut Turn<'_>, id: LinkId) {
        let key = self.links.get(id).and_then(|link| link.node).filter(|key| self.nodes.contains(*key));
        let first = key.and_then(|key| self.nodes[key].process.refused).map_or(t.now, |(first, _)| first);
        self.link_down(t, id);
        let Some(key) = key else { return };
        self.nodes[key].process.refused = Some((first, t.now));
        if self.may_be_counted() {
            self.report_crash(t, key);
        }
        self.check_crashed_primary(t);
    }

    /// Whether refusals by this node would lead to an early failover.
    pub(crate) fn is_watched_for_crash(&self, key: Key) -> bool {
        let node = &self.nodes[key];
        self.config.dead_grace_ms > 0
            && node.owns_slots()
            && !node.replicas.is_empty()
            && !node.is(Flags::PFAIL | Flags::FAIL)
            && !node.process.is_stopping
            && node.is_direct()
    }

    /// The time of the first refusal, if a node has exited and has refused connections for the whole grace.
    pub(crate) fn crashed_at(&self, key: Key) -> Option<i64> {
        let node = &self.nodes[key];
        let (first, last) = node.process.refused.filter(|_| self.is_watched_for_crash(key))?;
        let exit = node.process.exit.filter(|exit| first - exit.closed_at <= EXIT_MS)?;
        let since = first.max(exit.closed_at).max(node.data_received);
        (last - since >= i64::from(self.config.dead_grace_ms)).then_some(first)
    }

    fn report_crash(&mut self, t: &mut Turn<'_>, key: Key) {
        if self.crashed_at(key).is_none() || t.now - self.nodes[key].process.reported_at < REPORT_AGAIN_MS {
            return;
        }
        self.nodes[key].process.reported_at = t.now;
        self.report_to_replicas(t, key);
    }

    /// Whether this replica's primary has crashed, and a majority of the voters agrees.
    fn is_crash_confirmed(&self, primary: Key) -> bool {
        // Earlier reports are about another outage.
        let reports = |since: i64| self.nodes[primary].reports.values().filter(|at| **at >= since).count();
        let own = usize::from(self.is_voter(self.nodes.me));
        self.replication.link == PrimaryLink::Down
            && self.crashed_at(primary).is_some_and(|since| reports(since) + own >= self.quorum())
    }

    /// Whether this replica has all the writes of a primary that has crashed, and so may stand although that is not marked FAIL.
    pub(crate) fn may_replace_early(&self) -> bool {
        let Some(primary) = self.my_primary().filter(|key| self.is_crash_confirmed(*key)) else { return false };
        let (node, offset) = (&self.nodes[primary], self.replication.offset);
        // Offsets are comparable if this replica was in sync with the process that has reported.
        let is_current =
            |exit: Exit| self.was_in_sync_since(exit.linked_at) && exit.offset.is_some_and(|last| offset >= last);
        // A busy primary without an AOF reports only on each tick.
        let is_ahead = |key: &Key| *key != self.nodes.me && self.may_stand(*key) && self.nodes[*key].offset > offset;
        !self.durability.own.is_active
            && node.process.exit.is_some_and(is_current)
            && !node.replicas.iter().any(is_ahead)
    }

    /// Acts when the crash of this replica's primary is confirmed, or no longer is.
    pub(crate) fn check_crashed_primary(&mut self, t: &mut Turn<'_>) {
        let Some(primary) = self.my_primary() else { return };
        let (is_confirmed, grace) = (self.is_crash_confirmed(primary), self.config.dead_grace_ms);
        let can_replace = is_confirmed && !self.config.replica_no_failover && self.is_electable(t.now);
        if can_replace && self.durability.own.is_active {
            t.notice(|| {
                let node = self.called(primary);
                format!("Marking node {node} as failing (quorum reached: it has refused connections for {grace} ms).")
            });
            self.mark_failed(t, primary);
            return self.tell_failure(t, primary);
        }
        if std::mem::replace(&mut self.nodes[primary].process.is_confirmed, is_confirmed) == is_confirmed {
            return;
        }
        // The other replicas rank themselves by this one's offset, which is final now.
        let is_final = is_confirmed || self.nodes[primary].has_failed();
        self.nodes.myself_mut().flags.put(Flags::MY_PRIMARY_FAILED, is_final);
        self.broadcast_pong(t, Audience::MyShard);
        self.todo.failover = true;
        if can_replace {
            t.notice(|| match (self.may_replace_early(), self.called(primary)) {
                (true, node) => format!("Replacing primary {node} early: it has refused connections for {grace} ms."),
                (false, node) => {
                    format!("Not replacing primary {node} early: this replica may lack some of its writes.")
                }
            });
        }
    }

    /// This node has won an early election. The FAIL follows its claim, so that no other replica stands because of it.
    pub(crate) fn announce_crash(&mut self, t: &mut Turn<'_>, former: Key) {
        self.todo.broadcast = false;
        self.broadcast_pong(t, Audience::All);
        self.mark_failed(t, former);
        self.tell_failure(t, former);
    }
}
