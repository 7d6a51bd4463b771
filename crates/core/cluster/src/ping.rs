//! Pings: the packet that carries everything.
//!
//! ```text
//!   header (me: slots, epochs, offset, flags) │ gossip about some others │ extensions (me: names, shard, forgotten)
//! ```
//!
//! Ping, pong and meet are one packet with three meanings: *answer me*, *here is my answer* (or my news), *take me in*.
//! Gossip tells of a tenth of the known nodes, at least three, and of all that this node cannot reach, so that a failure
//! is agreed upon in about the node timeout. The frequent pings by which primaries renew their lease, and the pongs to them, tell
//! of three only: a tenth would make each primary's traffic grow with the square of the cluster's size.

use crate::cluster::Cluster;
use crate::codec::header::{ACCEPTS_LIGHT, ALL_VOTE, DISTRUSTS, GUARDED, HAS_EXTENSIONS, Header, PAUSED, STOPPING};
use crate::codec::{Extensions, Flags, Gossip, Kind, packet};
use crate::id::LinkId;
use crate::node::{Key, Node};
use crate::turn::Turn;

/// The fewest nodes that gossip tells of, apart from suspects.
pub(crate) const LEAST_GOSSIP: usize = 3;

/// Who is to hear of a change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Audience {
    All,
    /// The other replicas of my primary, or my own.
    MyShard,
}

impl Cluster {
    /// The header of any packet that this node sends now.
    pub(crate) fn header(&self) -> Header {
        let me = self.nodes.myself();
        let primary = &self.nodes[self.nodes.primary_of(self.nodes.me)];
        let (plain, tls) = (self.config.announced_port(), self.config.announced_tls_port());
        let (port, second_port) = if self.config.tls_cluster { (tls, plain) } else { (plain, tls) };
        let mut message_flags = 0;
        if me.is_primary() && self.manual.is_paused() {
            message_flags |= PAUSED;
        }
        Header {
            port,
            second_port,
            bus_port: self.config.announced_bus_port(),
            current_epoch: self.epochs.current,
            config_epoch: primary.config_epoch,
            offset: self.recovery.offset().unwrap_or(self.replication.offset),
            sender: me.id,
            slots: primary.slots.clone(),
            replica_of: me.replica_of.map(|primary| self.nodes[primary].id),
            ip: self.config.announce_ip.clone(),
            flags: me.flags,
            state: u8::from(!self.health.ok),
            message_flags,
            placement: self.placement_bits(),
            durability: self.durability.own.to_byte() | if self.is_stopping { STOPPING } else { 0 },
            features: if self.has_roster() { GUARDED } else { 0 }
                | if self.config.all_vote { ALL_VOTE } else { 0 }
                | self.entry_features(),
            digest: self.ownership.routes.digest,
            memory: 0,
            reported_offset: None,
            users: 0,
            route: 0,
        }
    }

    /// Sends a ping, pong or meet.
    pub(crate) fn send_ping(&mut self, t: &mut Turn<'_>, id: LinkId, kind: Kind) {
        self.send_gossip(t, id, kind, false);
    }

    /// [`Cluster::send_ping`] with the least gossip if it `is_brief`.
    pub(crate) fn send_gossip(&mut self, t: &mut Turn<'_>, id: LinkId, kind: Kind, is_brief: bool) {
        let Some(link) = self.links.get(id) else { return };
        let to = link.node;
        debug_assert!(
            kind != Kind::Meet || link.has_answered || to.is_some_and(|key| self.nodes[key].is_handshake()),
            "invariant 10: MEET to a node that has not answered"
        );
        let understands = link.extensions || to.is_some_and(|key| self.nodes[key].is(Flags::EXTENSIONS));
        if let Some(key) = to
            && !id.is_inbound()
        {
            match kind {
                Kind::Ping => self.nodes[key].ping_sent = t.now,
                Kind::Meet => self.nodes[key].meet_sent = t.now,
                _ => {}
            }
        }
        t.debug(|| {
            let name = to.map_or_else(|| "<unknown> (<unknown>)".to_owned(), |key| self.called(key));
            log_text::cluster::sending(kind.name(), &name, id.is_inbound())
        });
        let entries = self.gossip_for(to, is_brief);
        let mut header = self.header();
        if to.is_some() && to == self.nodes.myself().replica_of {
            header.offset = self.offset_for_primary();
        }
        header.message_flags |= HAS_EXTENSIONS;
        if self.config.is_named && to.is_some_and(|key| !self.nodes[key].is_handshake()) {
            header.features |= ACCEPTS_LIGHT;
        }
        if to.is_some_and(|key| self.distrusts(key, t.now)) {
            header.placement |= DISTRUSTS;
        }
        if to.is_some_and(|key| self.nodes[key].replica_of == Some(self.nodes.me)) {
            header.users = self.users_digest();
            header.memory = self.memory_digest();
            header.reported_offset = self.reported_offset;
        }
        header.route = self.route_of(id);
        let extensions = understands.then(|| self.extensions(t.now));
        self.send(t, id, kind, packet::ping(kind, &header, &entries, extensions.as_ref()));
    }

    fn gossip_for(&mut self, receiver: Option<Key>, is_brief: bool) -> Vec<Gossip> {
        let known = self.nodes.len();
        let share = if is_brief { 0 } else { known as u64 * self.config.gossip_percent / 100 };
        let wanted = usize::try_from(share).unwrap_or(known).max(LEAST_GOSSIP).min(known.saturating_sub(2));
        let keys = self.nodes.keys();
        let start = self.random.modulo(keys.len() as u64) as usize;
        let mut entries = Vec::with_capacity(wanted);
        // A replica needs the reports of most voters about its primary, also of those that have marked it FAIL already.
        let is_down =
            |key: &Key| self.crashed_at(*key).is_some() || self.config.all_vote && self.nodes[*key].has_failed();
        let crashed = receiver.and_then(|key| self.nodes[key].replica_of).filter(is_down);
        for key in keys[start..].iter().chain(&keys[..start]).copied() {
            if entries.len() >= wanted {
                break;
            }
            let node = &self.nodes[key];
            let idle = !self.is_linked(key) && node.slot_count == 0;
            if key != self.nodes.me
                && Some(key) != receiver
                && Some(key) != crashed
                && !node.is(Flags::PFAIL | Flags::HANDSHAKE | Flags::NOADDR)
                && !idle
            {
                entries.push(self.gossip_about(node));
            }
        }
        let suspects =
            self.nodes.iter().filter(|(_, node)| node.is(Flags::PFAIL) && !node.is(Flags::HANDSHAKE | Flags::MYSELF));
        entries.extend(suspects.map(|(_, node)| self.gossip_about(node)));
        if let Some(mut entry) = crashed.map(|key| self.gossip_about(&self.nodes[key])) {
            entry.flags.put(Flags::PFAIL, !entry.flags.any(Flags::FAIL));
            entries.push(entry);
        }
        entries
    }

    fn gossip_about(&self, node: &Node) -> Gossip {
        let seconds = |at: i64| u32::try_from(self.wall.unix(at).0 / 1000).unwrap_or(0);
        let address = &node.address;
        let (port, second_port) =
            if self.config.tls_cluster { (address.tls_port, address.port) } else { (address.port, address.tls_port) };
        Gossip {
            name: node.id,
            ping_sent: seconds(node.ping_sent),
            pong_received: seconds(node.pong_received),
            ip: address.ip.clone(),
            port,
            second_port,
            bus_port: address.bus_port,
            flags: node.flags,
        }
    }

    fn extensions(&self, now: i64) -> Extensions {
        let me = self.nodes.myself();
        Extensions {
            announced: me.announced.clone(),
            forgotten: self.blacklist.remaining(now),
            shard: Some(me.shard),
            refused: Vec::new(),
        }
    }

    /// Tells news at once instead of at the next ping.
    pub(crate) fn broadcast_pong(&mut self, t: &mut Turn<'_>, audience: Audience) {
        let mine = self.nodes.primary_of(self.nodes.me);
        for key in self.nodes.keys() {
            let node = &self.nodes[key];
            let Some(link) = node.link else { continue };
            let wanted = audience == Audience::All || (node.is_replica() && node.replica_of == Some(mine));
            if wanted && key != self.nodes.me && !node.is_handshake() {
                self.send_ping(t, link, Kind::Pong);
            }
        }
    }
}
