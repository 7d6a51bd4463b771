//! A primary whose disk has stopped asks to be replaced.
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
        let other_voters =
            self.nodes.iter().filter(|(_, node)| node.votes() && !node.is(Flags::MYSELF | Flags::FAIL | Flags::PFAIL));
        let me = self.nodes.myself();
        me.votes() && me.replicas.iter().any(is_electable) && other_voters.count() >= self.quorum()
    }

    /// Announces this primary's failure. The caller must hold writes for three node timeouts from then on: two until the FAIL expires,
    /// and one for the other nodes to notice.
    pub fn resign(&mut self, now: Now, out: &mut Outbox) {
        self.turn(now, out, |cluster, t| cluster.tell_failure(t, cluster.nodes.me));
    }
}
