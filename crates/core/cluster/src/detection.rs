//! Who has failed.
//!
//! ```text
//!   no answer for the node timeout ──► fail?            one node's opinion, told in its gossip
//!   fail? here, and reported by a majority of the voters within two node timeouts ──► fail, told to all
//!   an answer ──► fail? ends at once; fail ends for replicas and empty primaries at once, for a primary with slots
//!                 only after two node timeouts in which nobody has replaced it
//! ```
//!
//! A primary whose process has died is replaced sooner ([`crate::crash`]).
//!
//! A node at whose address another node answers is unreachable like any other: it may be serving elsewhere, and only this
//! node's address for it may be stale. Valkey marks it FAIL at once, which can replace a healthy primary and lose its writes.
//!
//! Any data from a node count as a sign of life, so that a link full of published messages is not taken for a dead one.

use crate::cluster::Cluster;
use crate::codec::{Flags, Kind, packet};
use crate::node::{Key, Node};
use crate::turn::Turn;

/// How many node timeouts a report counts.
const REPORT_TIMEOUTS: i64 = 2;
/// How many node timeouts a failed primary is given to be replaced, once it answers again.
pub(crate) const UNDO_TIMEOUTS: i64 = 2;
/// After how many node timeouts a node without an address has failed even without a quorum of reports.
const NO_ADDRESS_TIMEOUTS: i64 = 2;

impl Cluster {
    /// Watches a node whose address belongs to another node now.
    ///
    /// Redis never reports such a node, so the quorum may stay out of reach. But if it were alive, the majority that this node
    /// reaches would have gossiped its new address by now.
    pub(crate) fn watch_without_address(&mut self, t: &mut Turn<'_>, key: Key) {
        self.todo.state |= self.suspect(t, key);
        let node = &self.nodes[key];
        let since = node.former.as_ref().map_or(node.created, |(_, lost_at)| *lost_at).max(node.data_received);
        let is_overdue = node.is(Flags::PFAIL) && t.now - since > self.config.timeout_ms() * NO_ADDRESS_TIMEOUTS;
        if is_overdue && self.hears_majority(t.now) {
            t.notice(|| format!("Marking node {} as failing (no node knows its address).", self.called(key)));
            self.mark_failed(t, key);
            self.tell_failure(t, key);
        }
    }

    /// Whether a majority of the voters has been heard within the node timeout.
    fn hears_majority(&self, now: i64) -> bool {
        let heard = |node: &Node| node.is(Flags::MYSELF) || now - node.data_received <= self.config.timeout_ms();
        self.voters().filter(|(_, node)| heard(node)).count() >= self.quorum()
    }

    /// Another node says that it can or cannot reach this one.
    pub(crate) fn hear_report(&mut self, t: &mut Turn<'_>, by: Key, about: Key, down: bool) {
        if !down {
            if self.nodes[about].reports.remove(&by).is_some() {
                t.verbose(|| log_text::cluster::reported(&self.called(by), &self.called(about), false));
            }
            return;
        }
        if self.is_voter(by) && !self.nodes[about].has_failed() && self.nodes[about].reports.insert(by, t.now).is_none()
        {
            t.verbose(|| log_text::cluster::reported(&self.called(by), &self.called(about), true));
        }
        self.agree_on_failure(t, about);
        self.check_crashed_primary(t);
    }

    /// How many others say now that a node cannot be reached.
    pub(crate) fn count_reports(&self, key: Key, now: i64) -> usize {
        let since = now - self.config.timeout_ms() * REPORT_TIMEOUTS;
        self.nodes[key].reports.values().filter(|at| **at > since).count()
    }

    /// Makes a suspicion a failure, if enough others share it.
    pub(crate) fn agree_on_failure(&mut self, t: &mut Turn<'_>, key: Key) {
        let node = &self.nodes[key];
        if !node.is(Flags::PFAIL) || node.has_failed() {
            return;
        }
        let voices = self.count_reports(key, t.now) + usize::from(self.is_voter(self.nodes.me));
        if voices < self.quorum() {
            return;
        }
        t.notice(|| format!("Marking node {} as failing (quorum reached).", self.called(key)));
        self.mark_failed(t, key);
        self.tell_failure(t, key);
    }

    pub(crate) fn tell_failure(&mut self, t: &mut Turn<'_>, key: Key) {
        let bytes = packet::fail(&self.header(), self.nodes[key].id);
        self.broadcast(t, Kind::Fail, &bytes);
    }

    pub(crate) fn mark_failed(&mut self, t: &mut Turn<'_>, key: Key) {
        let node = &mut self.nodes[key];
        node.flags.set(Flags::FAIL);
        node.flags.clear(Flags::PFAIL);
        node.failed_at = t.now;
        let me = self.nodes.myself_mut();
        if me.replica_of == Some(key) {
            // Told in the header, so that the other replicas know that this one's offset is final.
            me.flags.set(Flags::MY_PRIMARY_FAILED);
            self.todo.failover = true;
        }
        self.todo.save_and_judge();
    }

    /// A node has answered.
    pub(crate) fn hear_answer(&mut self, t: &mut Turn<'_>, key: Key) {
        let node = &mut self.nodes[key];
        node.pong_received = t.now;
        if node.ping_sent != 0 {
            node.reached = node.ping_sent;
        }
        node.ping_sent = 0;
        if node.is(Flags::PFAIL) {
            node.flags.clear(Flags::PFAIL);
            self.todo.save_and_judge();
        } else if node.has_failed() {
            self.undo_failure(t, key);
        }
        if self.is_voter(key) {
            self.renew_lease();
        }
    }

    fn undo_failure(&mut self, t: &mut Turn<'_>, key: Key) {
        let node = &self.nodes[key];
        let why = if !node.owns_slots() {
            if node.is_replica() { "replica is reachable again" } else { "primary without slots is reachable again" }
        } else if t.now - node.failed_at > self.config.timeout_ms() * UNDO_TIMEOUTS {
            "is reachable again and nobody is serving its slots after some time"
        } else {
            return;
        };
        t.notice(|| format!("Clear FAIL state for node {}: {why}.", self.called(key)));
        let quiet_ms = self.quiet_ms();
        self.nodes[key].outages.add(t.now, quiet_ms);
        self.nodes[key].flags.clear(Flags::FAIL);
        let me = self.nodes.myself_mut();
        if me.replica_of == Some(key) {
            me.flags.clear(Flags::MY_PRIMARY_FAILED);
            self.upstream.primary_recovered();
        }
        self.todo.save_and_judge();
    }

    /// Another node says that the majority has agreed.
    pub(crate) fn hear_failure(&mut self, t: &mut Turn<'_>, by: Key, about: Key) {
        if by == about {
            self.nodes[about].process.resigned_at = t.now;
        }
        if self.nodes[about].is(Flags::FAIL | Flags::MYSELF) {
            return;
        }
        t.notice(|| format!("FAIL message received from {} about {}", self.called(by), self.called(about)));
        self.mark_failed(t, about);
    }

    /// Suspects a node that has not been heard for too long; tells whether that is new.
    pub(crate) fn suspect(&mut self, t: &mut Turn<'_>, key: Key) -> bool {
        let node = &mut self.nodes[key];
        let silent = (t.now - node.ping_sent).min(t.now - node.data_received);
        if node.ping_sent == 0 || silent <= self.config.timeout_ms() || node.is(Flags::PFAIL | Flags::FAIL) {
            return false;
        }
        node.flags.set(Flags::PFAIL);
        self.todo.view = true;
        if self.is_voter(self.nodes.me) {
            self.agree_on_failure(t, key);
        } else {
            t.notice(|| format!("NODE {} possibly failing.", self.called(key)));
        }
        // Replicas ping each other too seldom for gossip to bring them a majority of the reports soon.
        if self.config.all_vote && self.nodes[key].is(Flags::PFAIL) {
            self.report_to_replicas(t, key);
        }
        true
    }

    /// Sends the replicas of a primary a pong, whose gossip has this node's report about it.
    pub(crate) fn report_to_replicas(&mut self, t: &mut Turn<'_>, key: Key) {
        for link in Vec::from_iter(self.nodes[key].replicas.iter().filter_map(|replica| self.nodes[*replica].link)) {
            self.send_gossip(t, link, Kind::Pong, true);
        }
    }
}
