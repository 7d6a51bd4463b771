//! Where the nodes run. A host is a loopback address.

use std::fmt;

use super::{Deployment, Kind, Node, NodeId};

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Host {
    pub address: &'static str,
    pub zone: &'static str,
}

/// For the clients, the proxy, the other site, and topologies without automatic failover.
pub const LOCAL: Host = Host { address: "127.0.0.1", zone: "" };

const HOSTS: [Host; 4] = [
    Host { address: "127.0.1.1", zone: "a" },
    Host { address: "127.0.1.2", zone: "b" },
    Host { address: "127.0.1.3", zone: "c" },
    Host { address: "127.0.1.4", zone: "a" },
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Level {
    Host,
    Zone,
}

/// A host or a zone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Domain(Level, &'static str);

impl Level {
    pub fn of(self, node: &Node) -> Domain {
        Domain(self, if self == Level::Host { node.host.address } else { node.host.zone })
    }
}

impl Domain {
    pub fn contains(self, node: &Node) -> bool {
        self.0.of(node) == self
    }
}

impl fmt::Display for Domain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.0 == Level::Host { "host" } else { "zone" }, self.1)
    }
}

impl Deployment {
    /// The emptiest host in the emptiest zone, away from the `shard` that the new node is for.
    pub(super) fn host_for(&self, kind: Kind, shard: &[NodeId]) -> Host {
        let load = |host: &Host| {
            let of_shard = shard.iter().filter(|id| self[**id].host.zone == host.zone).count();
            let of_kind = self.all(kind).filter(|node| node.host.zone == host.zone).count();
            (of_shard, of_kind, self.members().filter(|node| node.host == *host).count())
        };
        let is_spread = self.setup.has_failover() && matches!(kind, Kind::Server | Kind::Sentinel);
        HOSTS.into_iter().filter(|_| is_spread).min_by_key(load).unwrap_or(LOCAL)
    }
}
