//! Who votes in a cluster, and whether it would survive the loss of any one zone or host.

use placement::Domain;

use super::group::{Failover, Group};
use super::single_points_of_failure;
use crate::picture::{Picture, Server};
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

/// One line for `status` and `doctor`; `None` outside a cluster with slots.
pub fn cluster_outlook(picture: &Picture) -> Option<String> {
    let mut groups = Group::all(picture);
    groups.retain(|group| matches!(group.failover, Failover::Cluster) && !group.shards.is_empty());
    let cluster = groups.first()?;
    // A host that is a whole zone is named once.
    let is_listed = |domain: &Domain<'_>| matches!(domain, Domain::Zone(_)) || cluster.twin(*domain).is_none();
    let fatal = single_points_of_failure(&groups).into_iter().filter(is_listed);
    let mut fatal = Vec::from_iter(fatal.map(|domain| shown(&domain.to_string())));
    // The findings leave out a zone that has all nodes.
    let mut zones = Vec::from_iter(cluster.members().filter_map(|member| member.server).map(|it| it.info.zone()));
    zones.dedup();
    if let [zone] = zones[..]
        && !zone.is_empty()
        && cluster.members().all(|member| member.zone.is_empty())
    {
        fatal.insert(0, format!("zone {}", shown(zone)));
    }
    let has_zones = cluster.members().any(|member| !member.zone.is_empty());
    let outlook = match () {
        () if cluster.shards.iter().any(|shard| shard.primary.is_down) => return None,
        () if !fatal.is_empty() => format!("Warning: the cluster would not survive the loss of {}.", listed(&fatal)),
        () if !cluster.unknowns.is_empty() => {
            "Whether the cluster survives the loss of a zone or host is unknown.".to_owned()
        }
        () if has_zones => "The cluster survives the loss of any one zone or host.".to_owned(),
        () => "The cluster survives the loss of any one host. To check zones, set availability-zone on each node."
            .to_owned(),
    };
    Some(why_primaries_vote(picture.data()).into_iter().fold(outlook, |outlook, why| format!("{outlook} {why}")))
}
