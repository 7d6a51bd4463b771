//! A primary whose disk has stopped, or that cannot commit, asks to be replaced.
//!
//! Its bus keeps answering, so no other node would suspect it. It announces its own FAIL, as a restarted primary with less data does
//! ([`crate::recovery`]), and Redis and Valkey nodes react to that too.

use crate::action::Outbox;
use crate::cluster::Cluster;
use crate::codec::Flags;
use crate::node::{Key, Node};
use crate::turn::Now;

impl Cluster {
    /// Whether a replica could be elected in this primary's place without its vote, which would have to be written to disk first.
    pub fn can_resign(&self) -> bool {
        let is_electable = |key: &Key| {
            !self.nodes[*key].is(Flags::FAIL | Flags::PFAIL | Flags::NOFAILOVER) && !self.is_outside_roster(*key)
        };
        let other_voters = self.voters().filter(|(_, node)| !node.is(Flags::MYSELF | Flags::FAIL | Flags::PFAIL));
        let me = self.nodes.myself();
        me.owns_slots() && me.replicas.iter().any(is_electable) && other_voters.count() >= self.quorum()
    }

    /// Whether a replica could commit with `copies` copies where this primary cannot. That needs nodes which the others still reach and
    /// this one does not: its replicas, or its witnesses.
    pub fn has_better_connected_replica(&self, now: Now, copies: usize, lacks_witnesses: bool) -> bool {
        let is_hidden =
            |node: &Node| node.is(Flags::PFAIL) && node.sightings.last_for(now.timer(), self.config.timeout_ms());
        let is_reached = |node: &Node| !node.is(Flags::FAIL | Flags::PFAIL);
        let replicas = || self.nodes.myself().replicas.iter().map(|key| (*key, &self.nodes[*key]));
        let reached = replicas().filter(|(_, node)| is_reached(node)).count();
        let hidden = replicas().filter(|(_, node)| is_hidden(node)).count();
        // With its witnesses and enough replicas, it waits only for a full sync, which a failover would restart.
        let hidden_can_commit = reached + hidden >= copies && (lacks_witnesses || 1 + reached < copies);
        let reached_can_commit = lacks_witnesses && self.nodes.iter().any(|(_, node)| is_hidden(node));
        replicas().any(|(key, node)| {
            let is_better = is_hidden(node) && hidden_can_commit || is_reached(node) && reached_can_commit;
            is_better && !node.is(Flags::NOFAILOVER) && !self.is_outside_roster(key)
        })
    }

    /// Announces this primary's failure. Without a roster, the caller must hold writes for three node timeouts from then on: two until
    /// the FAIL expires, and one for the other nodes to notice.
    pub fn resign(&mut self, now: Now, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| cluster.tell_failure(t, cluster.nodes.me));
    }
}
