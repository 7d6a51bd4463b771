//! Whose failure reports, votes and answers to pings count towards a majority.
//!
//! ```text
//!             zone a     zone b     zone c       without zone a
//!   shard 0   primary    replica    replica
//!   shard 1   primary    replica    replica      2 of 4 primaries are left: no majority
//!   shard 2   replica    primary    replica      8 of 12 nodes are left: a majority
//!   shard 3   replica    replica    primary
//! ```
//!
//! As in Redis, the voters are the primaries with slots. In a named cluster they are all nodes of the shards with slots, so any two
//! of three zones have a majority wherever the primaries are, and a failover moves no vote.
//!
//! 1. A node *counts all nodes* if it has [`crate::Config::all_vote`], and no node's last header lacked that bit. Nothing is stored, so
//!    after a restart a node that has not been heard is assumed to have it.
//! 2. A node with the bit reports failures and answers requests for votes whatever it counts itself. The receiver decides.
//! 3. A primary of a named cluster pings every node for its lease, so a change of the voters does not find it without answers.
//! 4. Two nodes may count different voters, so their majorities need not meet. The roster still allows one leader per shard. A
//!    candidate without a roster therefore also needs a majority of the primaries.

use std::collections::BTreeSet;

use roster::weaken::{Rule, is_weak};

use crate::cluster::Cluster;
use crate::codec::Flags;
use crate::codec::header::ALL_VOTE;
use crate::node::{Key, Node};

/// The voters at the last [`Cluster::judge`].
#[derive(Default, Debug)]
pub(crate) struct Voters {
    pub counts_all: bool,
    /// The number of primaries with slots.
    pub owners: usize,
    /// The voters that own no slots.
    others: BTreeSet<Key>,
}

impl Cluster {
    pub(crate) fn count_voters(&mut self) {
        let nodes = &self.nodes;
        let owners = || nodes.iter().map(|(_, node)| node).filter(|node| node.owns_slots());
        let counts_all = self.config.all_vote
            && nodes.iter().all(|(_, node)| node.features.is_none_or(|bits| bits & ALL_VOTE != 0))
            && !is_weak(Rule::AllVote);
        let shards = BTreeSet::from_iter(owners().filter(|_| counts_all).map(|node| node.shard));
        // The shard ID of a replica can lag behind that of its primary.
        let is_in_shard = |key: Key, node: &Node| {
            shards.contains(&node.shard) || shards.contains(&nodes[nodes.primary_of(key)].shard)
        };
        let others = nodes.iter().filter(|(key, node)| counts_all && !node.owns_slots() && is_in_shard(*key, node));
        self.todo.view |= counts_all != self.voters.counts_all;
        self.voters = Voters { counts_all, owners: owners().count(), others: others.map(|(key, _)| key).collect() };
    }

    pub(crate) fn is_voter(&self, key: Key) -> bool {
        self.nodes[key].owns_slots() || self.voters.others.contains(&key)
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = (Key, &Node)> {
        self.nodes.iter().filter(|(key, node)| node.owns_slots() || self.voters.others.contains(key))
    }

    /// Whether other nodes may count this one as a voter.
    pub(crate) fn may_be_counted(&self) -> bool {
        self.config.all_vote || self.nodes.myself().owns_slots()
    }

    /// A majority of the voters.
    pub(crate) fn quorum(&self) -> usize {
        (self.voters.owners + self.voters.others.len()) / 2 + 1
    }

    /// The fields of `INFO` and `CLUSTER INFO` about the voters of a named cluster.
    pub fn voting_fields(&self) -> Vec<(&'static str, String)> {
        if !self.config.is_named {
            return Vec::new();
        }
        let answers = |(key, node): &(Key, &Node)| {
            node.is(Flags::MYSELF) || self.is_linked(*key) && !node.is(Flags::PFAIL | Flags::FAIL)
        };
        let who = |all: bool| if all { "nodes" } else { "primaries" }.to_owned();
        vec![
            ("cluster_voting", who(self.voters.counts_all)),
            ("cluster_voting_wanted", who(self.config.all_vote)),
            ("cluster_voters", self.voters().count().to_string()),
            ("cluster_voters_up", self.voters().filter(answers).count().to_string()),
        ]
    }
}
