//! A primary whose disk has stopped, or that cannot commit, asks to be replaced.
//!
//! Its bus keeps answering, so no other node would suspect it. It announces its own FAIL, as a restarted primary with less data does
//! ([`crate::recovery`]), and Redis and Valkey nodes react to that too.

use crate::action::Outbox;
use crate::cluster::Cluster;
use crate::codec::Flags;
use crate::node::Key;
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
    pub fn has_better_connected_replica(&self, copies: usize, lacks_witnesses: bool) -> bool {
        let running = || self.nodes.myself().replicas.iter().filter(|key| !self.nodes[**key].is(Flags::FAIL));
        let is_successor = |key: &Key| {
            let is_unreached = self.nodes[*key].is(Flags::PFAIL);
            let is_better = if is_unreached { running().count() >= copies } else { lacks_witnesses };
            is_better && !self.nodes[*key].is(Flags::NOFAILOVER) && !self.is_outside_roster(*key)
        };
        // An announcement that reaches no node now would arrive when the network has healed.
        let is_heard = self.nodes.iter().any(|(_, node)| !node.is(Flags::MYSELF | Flags::FAIL | Flags::PFAIL));
        is_heard && self.nodes.iter().any(|(_, node)| node.is(Flags::PFAIL)) && running().any(is_successor)
    }

    /// Announces this primary's failure. Without a roster, the caller must hold writes for three node timeouts from then on: two until
    /// the FAIL expires, and one for the other nodes to notice.
    pub fn resign(&mut self, now: Now, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| cluster.tell_failure(t, cluster.nodes.me));
    }
}
