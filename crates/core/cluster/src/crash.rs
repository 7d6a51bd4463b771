//! Early failover of a primary whose process has died.
//!
//! ```text
//!   a voter     its bus port has refused every connection for the grace ──► reports fail? to that shard's replicas only
//!   a replica   sees the same, has lost its replication link, and has reports from a majority of the voters ──► fail, sent to all
//! ```
//!
//! A refusal shows that the host is up and the process is not, unless a proxy or NAT answers for it. So each pong carries a digest
//! of the connection's addresses as its sender sees them, and a refusal counts only at an address where that digest matched. It does
//! not count after a clean shutdown either: the node timeout is meant for an administrator's restart.
//!
//! No node flags the primary before the replica does, so a primary that restarts within the grace changes nothing.

use std::net::IpAddr;

use structures::crc64::crc64;

use crate::action::PrimaryLink;
use crate::cluster::Cluster;
use crate::codec::header::STOPPING;
use crate::codec::{Flags, Header, Kind};
use crate::id::LinkId;
use crate::node::{Key, Node};
use crate::turn::Turn;

/// How often a voter repeats its report.
const REPORT_AGAIN_MS: i64 = 500;

/// What is known of a node's process. A new connection changes it only once it is answered: the listener of a process that is
/// exiting can still accept one.
#[derive(Clone, Default, Debug)]
pub(crate) struct Process {
    /// The IP address and bus port at which it was reached without a proxy or NAT.
    direct_at: Option<(Vec<u8>, u16)>,
    is_stopping: bool,
    /// The first and the last of an unbroken series of refusals.
    pub refused: Option<(i64, i64)>,
    reported_at: i64,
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

    /// Reads what a header says about the sender's process.
    pub(crate) fn note_process(&mut self, sender: Key, id: LinkId, header: &Header) {
        let ends = self.links.get(id).and_then(|link| link.local.zip(link.peer));
        let is_first_answer = self.links.get(id).is_some_and(|link| !link.has_answered);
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

    /// An attempt to connect was refused.
    pub(crate) fn refused(&mut self, t: &mut Turn<'_>, id: LinkId) {
        let key = self.links.get(id).and_then(|link| link.node).filter(|key| self.nodes.contains(*key));
        let first = key.and_then(|key| self.nodes[key].process.refused).map_or(t.now, |(first, _)| first);
        self.link_down(t, id);
        let Some(key) = key else { return };
        self.nodes[key].process.refused = Some((first, t.now));
        if self.nodes.myself().votes() {
            self.report_crash(t, key);
        }
        self.fail_crashed_primary(t, key);
    }

    /// Whether refusals by this node would lead to an early failover.
    pub(crate) fn is_watched_for_crash(&self, key: Key) -> bool {
        let node = &self.nodes[key];
        self.config.dead_grace_ms > 0
            && node.votes()
            && !node.replicas.is_empty()
            && !node.is(Flags::PFAIL | Flags::FAIL)
            && !node.process.is_stopping
            && node.is_direct()
    }

    /// The time of the first refusal, if a node has refused connections for the whole grace.
    pub(crate) fn crashed_at(&self, key: Key) -> Option<i64> {
        let node = &self.nodes[key];
        let (first, last) =
            node.process.refused.filter(|_| node.inbound.is_none() && self.is_watched_for_crash(key))?;
        (last - first.max(node.data_received) >= i64::from(self.config.dead_grace_ms)).then_some(first)
    }

    /// The report is in the gossip of the pong.
    fn report_crash(&mut self, t: &mut Turn<'_>, key: Key) {
        if self.crashed_at(key).is_none() || t.now - self.nodes[key].process.reported_at < REPORT_AGAIN_MS {
            return;
        }
        self.nodes[key].process.reported_at = t.now;
        for link in Vec::from_iter(self.nodes[key].replicas.iter().filter_map(|replica| self.nodes[*replica].link)) {
            self.send_gossip(t, link, Kind::Pong, true);
        }
    }

    /// Marks this replica's primary as failed if it has crashed, and this replica can replace it.
    pub(crate) fn fail_crashed_primary(&mut self, t: &mut Turn<'_>, key: Key) {
        let Some(since) = self.crashed_at(key).filter(|_| self.nodes.myself().replica_of == Some(key)) else { return };
        // Earlier reports are about another outage.
        let reports = self.nodes[key].reports.values().filter(|at| **at >= since).count();
        let can_replace = !self.config.replica_no_failover && self.is_electable(t.now);
        if reports >= self.quorum() && can_replace && matches!(self.replication.link, PrimaryLink::Down { .. }) {
            t.notice(|| {
                let (node, grace) = (self.called(key), self.config.dead_grace_ms);
                format!("Marking node {node} as failing (quorum reached: it has refused connections for {grace} ms).")
            });
            self.mark_failed(t, key);
            self.tell_failure(t, key);
        }
    }
}
