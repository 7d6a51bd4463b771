//! Which node serves what. The monitor publishes a new value for every change.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use discovery::{Address, NodeId, SlotMap};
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

/// What the monitor finds at a node's address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Health {
    #[default]
    Answering,
    Silent,
    /// Another server has taken the address.
    Replaced,
}

/// Why a cluster's primary takes no writes, although it answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stall {
    pub reason: String,
    /// It refuses reads too, and perhaps logins, for a reason that the other shards do not share.
    pub is_total: bool,
}

/// Where a node is reached. It differs for another node at the same address, and after a host name has moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Endpoint(pub u64);

/// One run of a server. It differs whenever the server may have restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Instance(pub u64);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub address: Address,
    /// A cluster node that announces a host name has two addresses, and redirections may name either.
    pub alias: Option<Address>,
    pub id: Option<NodeId>,
    pub endpoint: Endpoint,
    pub instance: Instance,
    pub is_replica: bool,
    /// The cluster or a Sentinel reports it as down.
    pub is_failed: bool,
    pub health: Health,
    pub stall: Option<Stall>,
}

impl Node {
    pub fn new(address: Address, id: Option<NodeId>, is_replica: bool, is_failed: bool) -> Node {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((&address, &id));
        let (endpoint, instance) = (Endpoint(hash), Instance(hash));
        Node {
            address,
            alias: None,
            id,
            endpoint,
            instance,
            is_replica,
            is_failed,
            health: Health::Answering,
            stall: None,
        }
    }

    /// Whether nothing speaks against it, so that it is preferred where there is a choice.
    pub fn is_healthy(&self) -> bool {
        self.is_reachable() && !self.stall.as_ref().is_some_and(|stall| stall.is_total)
    }

    fn is_reachable(&self) -> bool {
        !self.is_failed && self.health == Health::Answering
    }

    /// Whether it gets no requests. A report alone is not enough, because its source may be the one that is cut off.
    #[inline]
    pub fn is_down(&self) -> bool {
        self.health != Health::Answering && (self.is_failed || self.health == Health::Replaced)
    }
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
    /// The Sentinels, and whether each is up.
    pub(crate) sentinels: Vec<(Address, bool)>,
    /// A Sentinel failover is in progress, so nothing may be sent to the primary.
    pub(crate) is_held: bool,
    /// Why the latest attempts to read the topology failed.
    pub(crate) problem: Option<String>,
    /// What should be equal on all nodes and is not.
    pub(crate) difference: Option<String>,
    /// What the proxy has no permission to compare.
    pub(crate) uncompared: Vec<&'static str>,
    /// The servers that no longer accept the login of `upstream-user`.
    pub(crate) refused_logins: Vec<Address>,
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
                let named = nodes.iter().find(|node| node.id == member.id && !node.hostname.is_empty());
                topology.nodes.push(Node {
                    alias: named.map(|node| Address::tcp(&node.hostname, node.port)),
                    ..Node::new(member.address.clone(), Some(member.id.clone()), is_replica, !member.online)
                });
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
        let has_address = |node: &Node| node.address == *address || node.alias.as_ref() == Some(address);
        let matching = self.nodes.iter().enumerate().filter(|(_, node)| has_address(node));
        matching.min_by_key(|(_, node)| node.is_failed).map(|(index, _)| index)
    }

    pub(crate) fn node_at(&self, endpoint: Endpoint) -> Option<NodeIndex> {
        self.nodes.iter().position(|node| node.endpoint == endpoint)
    }

    /// The shard for keyless writes and Pub/Sub channels.
    pub(crate) fn home(&self) -> Option<&Shard> {
        self.shards.iter().find(|shard| self.nodes[shard.primary].is_healthy()).or(self.shards.first())
    }

    pub(crate) fn primaries(&self) -> impl Iterator<Item = &Node> {
        self.shards.iter().map(|shard| &self.nodes[shard.primary])
    }

    /// Whether every slot has the same primary in both.
    pub(crate) fn routes_like(&self, other: &Topology) -> bool {
        self.owners == other.owners
            && self.primaries().map(|node| node.endpoint).eq(other.primaries().map(|node| node.endpoint))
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

    /// Why no request can be served now. A fault that leaves some shard working affects all proxies alike, so a load
    /// balancer must not remove them for it.
    pub fn unready(&self) -> Option<String> {
        let serves = |node: &Node| match self.kind {
            Kind::Sentinel => node.health == Health::Answering,
            Kind::Standalone => self.problem.is_none(),
            _ => node.is_healthy(),
        };
        self.fault().filter(|_| !self.primaries().any(serves))
    }

    /// The most serious thing that is wrong.
    pub fn fault(&self) -> Option<String> {
        self.problem.clone().or_else(|| self.gap()).or_else(|| self.difference.clone())
    }

    /// Why some slot has no working primary.
    pub(crate) fn gap(&self) -> Option<String> {
        if self.kind == Kind::Unknown {
            Some("no upstream has answered yet".to_owned())
        } else if let Some(node) = self.primaries().find(|node| !node.is_reachable()) {
            Some(match node.health {
                Health::Replaced => format!("the primary {} is down, and another server has its address", node.address),
                _ if node.is_failed => format!("the primary {} is down", node.address),
                _ => format!("the primary {} does not answer", node.address),
            })
        } else {
            let unassigned = self.owners.iter().filter(|&&owner| owner == UNASSIGNED).count();
            (unassigned > 0).then(|| format!("{unassigned} hash slots are not assigned")).or_else(|| {
                let (node, stall) = self.primaries().find_map(|node| Some((node, node.stall.as_ref()?)))?;
                Some(format!("the primary {} takes no writes ({})", node.address, stall.reason))
            })
        }
    }
}
