//! What is done ten times a second.

use crate::cluster::Cluster;
use crate::codec::{Flags, Kind};
use crate::id::LinkId;
use crate::node::Key;
use crate::turn::Turn;

/// How often.
pub(crate) const PERIOD_MS: i64 = 100;
/// Every so many times a node is pinged by chance.
const CHANCE: u64 = 10;
/// So many nodes are looked at, and the one that was heard least recently is pinged.
const LOOKED_AT: usize = 5;
/// A node that does not take connections is tried so many times per half node timeout.
const TRIES: i64 = 10;
/// So many times per node timeout a primary with slots asks the voters, so that it does not go on alone ([`crate::health`]).
const VOTERS_ASK: i64 = 4;

impl Cluster {
    pub(crate) fn tick(&mut self, t: &mut Turn<'_>) {
        self.ticks += 1;
        self.close_overfull(t);
        self.update_required(t);
        for key in self.nodes.keys() {
            self.keep_connected(t, key);
        }
        if self.ticks.is_multiple_of(CHANCE) && !self.debug.no_random_ping {
            self.ping_by_chance(t);
        }
        for key in self.nodes.keys() {
            match &self.nodes[key] {
                node if node.is(Flags::MYSELF | Flags::HANDSHAKE) => {}
                node if node.is(Flags::NOADDR) => self.watch_without_address(t, key),
                _ => self.watch(t, key),
            }
        }
        self.seek(t);
        self.tick_ownership(t);
        self.check_manual_timeout(t);
        self.update_offers(t);
        self.spread_if_needed(t);
        if self.nodes.myself().is_replica() {
            self.check_crashed_primary(t);
            self.try_manual(t);
            self.try_failover(t);
            self.migrate_if_needed(t);
        }
        if !self.health.ok || self.is_in_minority(t.now) {
            self.todo.state = true;
        }
    }

    /// Gives up a handshake that takes too long, and sees that there are connections in both directions.
    fn keep_connected(&mut self, t: &mut Turn<'_>, key: Key) {
        let node = &self.nodes[key];
        if node.is(Flags::MYSELF | Flags::NOADDR) || self.debug.no_reconnect {
            return;
        }
        let patience = self.config.handshake_timeout_ms();
        if node.is_handshake() && t.now - node.created > patience {
            t.warning(|| {
                let ip = String::from_utf8_lossy(&node.address.ip).into_owned();
                format!("Clusterbus handshake timeout {ip}:{}", node.address.bus_port)
            });
            return self.remove_node(t, key);
        }
        let is_unaware = node.is_new
            && node.is_normal()
            && node.inbound.is_none()
            && t.now - node.inbound_lost > patience
            && t.now - node.meet_sent > patience
            && node.is(Flags::MULTI_MEET);
        // Only on a link that it has answered on: MEET would make a stranger at its address a member.
        let has_answered = |link: &LinkId| self.links.get(*link).is_some_and(|link| link.has_answered);
        if let Some(link) = node.link.filter(|link| is_unaware && has_answered(link)) {
            // It answers and never calls: it does not know this node.
            t.notice(|| {
                format!("Sending MEET packet to node {} because there is no inbound link for it", self.called(key))
            });
            self.nodes[key].flags.set(Flags::MEET);
            self.send_ping(t, link, Kind::Meet);
        }
        let node = &self.nodes[key];
        let pause = self.config.timeout_ms() / 2 / TRIES;
        let is_due = || node.inbound.is_some() || t.now - node.connect_tried >= pause || self.is_watched_for_crash(key);
        if node.link.is_none() && is_due() {
            self.connect(t, key);
        }
    }

    fn ping_by_chance(&mut self, t: &mut Turn<'_>) {
        let keys = self.nodes.keys();
        let mut oldest: Option<Key> = None;
        for _ in 0..LOOKED_AT {
            let key = keys[self.random.modulo(keys.len() as u64) as usize];
            let node = &self.nodes[key];
            let idle = self.is_linked(key) && node.ping_sent == 0 && !node.is(Flags::MYSELF | Flags::HANDSHAKE);
            if idle && oldest.is_none_or(|oldest| node.pong_received < self.nodes[oldest].pong_received) {
                oldest = Some(key);
            }
        }
        if let Some(link) = oldest.and_then(|key| self.nodes[key].link) {
            self.send_ping(t, link, Kind::Ping);
        }
    }

    /// Looks whether a node answers, asks it if that was long ago, and suspects it if it does not.
    fn watch(&mut self, t: &mut Turn<'_>, key: Key) {
        let timeout = self.config.timeout_ms();
        let node = &self.nodes[key];
        let link = node.link.and_then(|link| self.links.get(link));
        if let Some(link) = link.filter(|link| t.now - link.created > timeout) {
            let unanswered = if node.ping_sent == 0 { 0 } else { t.now - node.ping_sent };
            let silent = unanswered > timeout / 2 && t.now - node.data_received > timeout / 2;
            // Only an answer clears these flags, even while the node's own pings arrive.
            let given_up = node.is(Flags::FAIL | Flags::PFAIL) && unanswered > timeout;
            // Maybe only this connection is dead, or will never stand.
            if !link.up || silent || given_up {
                self.close_outbound(t, key);
            }
        }
        let interval = match self.config.ping_interval_ms {
            0 => timeout / 2,
            interval => i64::try_from(interval).unwrap_or(i64::MAX),
        };
        let node = &self.nodes[key];
        // The only voter needs a recent answer from a second one as soon as that has a slot.
        let may_vote_next = node.is_primary() && self.nodes.myself().slot_count == newtypes::Slot::COUNT;
        let renews_lease = self.nodes.myself().owns_slots() && (node.owns_slots() || self.config.is_named);
        // The answers have the reports that this replica has missed.
        let needs_reports =
            self.voters.counts_all && self.my_primary().is_some_and(|primary| self.nodes[primary].is(Flags::PFAIL));
        let votes = renews_lease || needs_reports || may_vote_next;
        let is_stale = t.now - node.pong_received > interval;
        let due = is_stale || votes && t.now - node.reached > timeout / VOTERS_ASK;
        if node.ping_sent == 0 && due {
            match node.link.filter(|_| self.is_linked(key)) {
                Some(link) => return self.send_gossip(t, link, Kind::Ping, !is_stale),
                // There is no way to ask: that counts as asking in vain.
                None => self.nodes[key].ping_sent = t.now,
            }
        }
        if self.manual.replica() == Some(key)
            && let Some(link) = self.nodes[key].link
        {
            return self.send_ping(t, link, Kind::Ping);
        }
        if self.suspect(t, key) {
            self.todo.state = true;
        }
    }
}
