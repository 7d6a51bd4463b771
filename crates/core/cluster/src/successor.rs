//! A primary that has voted for its own replica, and may have been replaced without hearing of it.
//!
//! ```text
//!   voters before:  A  B  P        side 1:  A, P (counts itself)      side 2:  B, R (has won)
//!   voters after:   A  B  R        Each side has two voters of three, and would fail over the other's primaries.
//! ```
//!
//! So while the replica is silent, and enough voters to form a majority with it are too, the primary counts as being in a
//! minority: it takes no writes and gives no vote to another shard. An answer sent after the election has expired settles the
//! question for that node, because a node that knows a successor says so in reply to a ping.
//!
//! Where [all nodes vote](crate::voters), a failover moves no vote, and none of this applies.

use crate::cluster::Cluster;
use crate::id::NodeId;
use crate::node::Node;

/// This primary's last vote for one of its own replicas.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Nomination {
    pub replica: NodeId,
    /// After this time the election can no longer be won.
    pub expires: i64,
}

impl Cluster {
    /// Whether a replica may have won with this primary's vote, and may have a majority of its own.
    pub(crate) fn may_have_successor(&self, now: i64) -> bool {
        let applies = self.nodes.myself().owns_slots() && !self.voters.counts_all;
        let Some(Nomination { replica, expires }) = self.nomination.filter(|_| applies) else { return false };
        // Shorter than any failure detection, and longer than the time between two pings.
        let silence = self.config.timeout_ms() * 3 / 4;
        let is_unheard = |node: &Node| node.reached <= expires && now - node.data_received > silence;
        let others = self.nodes.iter().filter(|(key, node)| *key != self.nodes.me && node.owns_slots());
        self.nodes.find(&replica).is_some_and(|key| is_unheard(&self.nodes[key]))
            && others.filter(|(_, node)| is_unheard(node)).count() + 1 >= self.quorum().max(2)
    }
}
