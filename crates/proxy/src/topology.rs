//! Which node serves what. The monitor publishes a new value for every change.

use discovery::{Address, SlotMap};
use newtypes::Slot;

/// An index into [`Topology::nodes`].
pub(crate) type NodeIndex = usize;

const UNASSIGNED: u16 = u16::MAX;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Kind {
    /// No seed has answered yet.
    #[default]
    Unknown,
    Standalone,
    Sentinel,
    Cluster,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub address: Address,
    pub is_replica: bool,
    /// The cluster or the Sentinels report it as down.
    pub is_failed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    pub primary: NodeIndex,
    /// The replicas that can serve reads.
    pub replicas: Vec<NodeIndex>,
    /// Stands for the shard in requests that must follow it through a failover.
    pub first_slot: u16,
}

/// The servers behind the proxy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    pub(crate) kind: Kind,
    pub(crate) nodes: Vec<Node>,
    /// The shards that have slots, ordered by their first slot. Without a cluster there is one.
    pub(crate) shards: Vec<Shard>,
    /// For each slot, an index into `shards`. Empty without a cluster.
    owners: Vec<u16>,
    /// The host names by which redirections may name cluster nodes, each with the node's address.
    aliases: Vec<(Address, Address)>,
    /// The Sentinels, and whether each is up.
    pub(crate) sentinels: Vec<(Address, bool)>,
    /// A Sentinel failover is in progress, so nothing may be sent to the primary.
    pub(crate) is_held: bool,
    /// Why the latest attempts to read the topology failed.
    pub(crate) problem: Option<String>,
}

impl Topology {
    /// One primary, and other nodes with whether each can serve reads.
    pub(crate) fn of_group(kind: Kind, primary: Node, others: Vec<(Node, bool)>) -> Topology {
        let replicas = (1..).zip(&others).filter(|(_, (_, serves))| *serves).map(|(index, _)| index).collect();
        let nodes = std::iter::once(primary).chain(others.into_iter().map(|(node, _)| node)).collect();
        Topology { kind, nodes, shards: vec![Shard { primary: 0, replicas, first_slot: 0 }], ..Topology::default() }
    }

    /// From the lines of `CLUSTER NODES`, as `asked_host` sent them.
    pub(crate) fn of_cluster(nodes: &[discovery::Node], asked_host: &str) -> Topology {
        let map = SlotMap::from_nodes(nodes, asked_host);
        let mut topology =
            Topology { kind: Kind::Cluster, owners: vec![UNASSIGNED; Slot::COUNT], ..Topology::default() };
        // Nodes list their peers in different orders, and equal views must yield equal values.
        let mut shards: Vec<_> = map.shards().iter().map(|shard| (shard.slots.iter().next(), shard)).collect();
        shards.sort_by_key(|(first, shard)| (first.is_none(), *first, &shard.primary.address));
        for (first, shard) in shards {
            let mut add = |member: &discovery::Member, is_replica| {
                topology.nodes.push(Node { address: member.address.clone(), is_replica, is_failed: !member.online });
                member.online.then_some(topology.nodes.len() - 1).ok_or(topology.nodes.len() - 1)
            };
            let (Ok(primary) | Err(primary)) = add(&shard.primary, false);
            let mut members: Vec<_> = shard.replicas.iter().collect();
            members.sort_by_key(|member| &member.address);
            let replicas = members.into_iter().filter_map(|member| add(member, true).ok()).collect();
            if let Some(first) = first {
                let index = topology.shards.len() as u16;
                shard.slots.iter().for_each(|slot| topology.owners[slot.index()] = index);
                topology.shards.push(Shard { primary, replicas, first_slot: first.number() });
            }
        }
        let named = nodes.iter().filter(|node| !node.hostname.is_empty());
        topology.aliases =
            named.map(|node| (Address::tcp(&node.hostname, node.port), Address::tcp(&node.host, node.port))).collect();
        topology.aliases.sort();
        topology
    }

    #[inline]
    pub(crate) fn is_cluster(&self) -> bool {
        self.kind == Kind::Cluster
    }

    #[inline]
    pub(crate) fn shard_of(&self, slot: u16) -> Option<&Shard> {
        self.shards.get(self.owners.get(usize::from(slot)).map_or(0, |&index| usize::from(index)))
    }

    /// A failed node may have left its address to a new one, which is preferred.
    pub(crate) fn find(&self, address: &Address) -> Option<NodeIndex> {
        let address = self.aliases.iter().find(|(alias, _)| alias == address).map_or(address, |(_, own)| own);
        let matching = self.nodes.iter().enumerate().filter(|(_, node)| node.address == *address);
        matching.min_by_key(|(_, node)| node.is_failed).map(|(index, _)| index)
    }

    pub(crate) fn primaries(&self) -> impl Iterator<Item = &Node> {
        self.shards.iter().map(|shard| &self.nodes[shard.primary])
    }

    /// Whether every slot has the same primary in both.
    pub(crate) fn routes_like(&self, other: &Topology) -> bool {
        self.owners == other.owners
            && self.primaries().map(|node| &node.address).eq(other.primaries().map(|node| &node.address))
    }

    /// A checksum of which primary serves which slots, equal in all proxies.
    pub(crate) fn fingerprint(&self) -> u16 {
        let mut text: Vec<u8> = self.primaries().flat_map(|node| node.address.to_string().into_bytes()).collect();
        for run in self.owners.chunk_by(|one, other| one == other) {
            text.extend(run[0].to_le_bytes().into_iter().chain((run.len() as u16).to_le_bytes()));
        }
        structures::crc16::crc16(&text)
    }

    /// `cluster`, `sentinel`, `standalone` or `unknown`.
    pub(crate) fn kind_name(&self) -> &'static str {
        match self.kind {
            Kind::Unknown => "unknown",
            Kind::Standalone => "standalone",
            Kind::Sentinel => "sentinel",
            Kind::Cluster => "cluster",
        }
    }

    /// Why some requests cannot be served now.
    pub fn unready(&self) -> Option<String> {
        if let Some(problem) = &self.problem {
            Some(problem.clone())
        } else if self.kind == Kind::Unknown {
            Some("no upstream has answered yet".to_owned())
        } else if let Some(node) = self.primaries().find(|node| node.is_failed) {
            Some(format!("the primary {} is down", node.address))
        } else {
            let unassigned = self.owners.iter().filter(|&&owner| owner == UNASSIGNED).count();
            (unassigned > 0).then(|| format!("{unassigned} hash slots are not assigned"))
        }
    }
}
