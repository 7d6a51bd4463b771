//! Who votes in a cluster.

use super::group::Group;
use crate::picture::Server;
use crate::text::{listed, shown};

/// The voters of a cluster in which all nodes vote.
#[derive(Clone, Copy, Debug)]
pub struct VotingNodes {
    pub all: usize,
    /// The most that any node reaches.
    pub up: usize,
}

impl VotingNodes {
    /// `None` if any of these nodes counts only the primaries.
    pub fn of<'p>(servers: impl Iterator<Item = &'p Server>) -> Option<VotingNodes> {
        let nodes = Vec::from_iter(servers.filter(|it| it.nodes.len() > 1).map(|it| &it.info));
        let most = |field| nodes.iter().map(|info| info.number(field) as usize).max();
        let voters = VotingNodes { all: most("cluster_voters")?, up: most("cluster_voters_up")? };
        nodes.iter().all(|info| info.is("cluster_voting", "nodes")).then_some(voters)
    }

    pub fn lacks_majority(self) -> bool {
        self.all > 0 && 2 * self.up <= self.all
    }
}

impl Group<'_> {
    pub fn voting_nodes(&self) -> Option<VotingNodes> {
        VotingNodes::of(self.members().filter_map(|member| member.server))
    }
}

/// Why only the primaries of a named cluster vote.
pub fn why_primaries_vote<'p>(servers: impl Iterator<Item = &'p Server>) -> Option<String> {
    let nodes = Vec::from_iter(servers.filter(|it| it.is_in_cluster()));
    nodes.iter().find(|it| it.info.is("cluster_voting", "primaries"))?;
    let causes = nodes.iter().filter(|it| !it.info.is("cluster_voting_wanted", "nodes"));
    let causes = Vec::from_iter(causes.map(|it| shown(&it.address.to_string())));
    let nodes = if causes.is_empty() { "a node that does not answer".to_owned() } else { listed(&causes) };
    Some(format!("Only the primaries vote, because of durability-min-copies 1 or an earlier release on {nodes}."))
}
