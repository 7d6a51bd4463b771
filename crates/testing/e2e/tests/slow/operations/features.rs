//! The topologies and features that runs combine.

use std::collections::BTreeSet;
use std::time::Duration;

use Feature::*;
use Topology::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topology {
    Standalone,
    /// A primary and its replicas, without automatic failover.
    Replication,
    Sentinel,
    /// Three shards with one replica each.
    Cluster,
    /// Three members, with shared users. It runs with the default settings only.
    Group,
}

/// The topologies whose runs cover every pair of features.
pub const ANY: &[Topology] = &[Standalone, Replication, Sentinel, Cluster];
pub const WITH_REPLICAS: &[Topology] = &[Replication, Sentinel, Cluster];
pub const WITH_FAILOVER: &[Topology] = &[Sentinel, Cluster];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    Durability,
    Aof,
    Archive,
    Proxy,
    Maxmemory,
    /// The deployment is one active-active site, and a standalone server is the other.
    Sites,
    Tls,
    Acl,
    Defrag,
}

/// The nodes that get a directive.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    All,
    /// The servers of both sites.
    Servers,
    /// The servers of the site under test.
    LocalServers,
    /// The servers of both sites, unless they are the members of a group.
    NonMembers,
    Members,
    Sentinels,
    Proxies,
}

pub struct Definition {
    pub feature: Feature,
    pub topologies: &'static [Topology],
    /// Directives separated by `; `, with the `$VARIABLES` of `deployment/config.rs`. Later features override earlier ones.
    pub directives: &'static [(Scope, &'static str)],
}

const fn define(
    feature: Feature,
    topologies: &'static [Topology],
    directives: &'static [(Scope, &'static str)],
) -> Definition {
    Definition { feature, topologies, directives }
}

pub const FEATURES: &[Definition] = &[
    define(Durability, WITH_FAILOVER, &[(Scope::LocalServers, "durability replicated")]),
    define(Aof, ANY, &[(Scope::Servers, "appendonly yes")]),
    define(Archive, ANY, &[(Scope::LocalServers, "archive-url $ARCHIVE")]),
    define(Proxy, &[Standalone, Sentinel, Cluster], &[(Scope::Proxies, "upstream $SEEDS")]),
    define(Maxmemory, ANY, &[(Scope::Servers, "maxmemory 16mb; maxmemory-policy volatile-lru")]),
    define(
        Sites,
        ANY,
        &[(Scope::Servers, "site-name $SITE; site-peers $PEERS; databases 1; maxmemory-policy noeviction")],
    ),
    define(
        Tls,
        ANY,
        &[
            (
                Scope::All,
                "port 0; tls-port $PORT; tls-cert-file $CERT.crt; tls-key-file $CERT.key; tls-ca-cert-file $CA",
            ),
            (Scope::Servers, "tls-replication yes; tls-cluster yes"),
            (Scope::Sentinels, "tls-replication yes"),
            (Scope::Proxies, "upstream-tls yes"),
        ],
    ),
    define(
        Acl,
        ANY,
        &[
            (Scope::Members, "requirepass $PASSWORD; member-password $PASSWORD"),
            (Scope::NonMembers, "requirepass $PASSWORD; primaryauth $PASSWORD; site-auth $PASSWORD"),
            (Scope::NonMembers, "user app on >$APP_PASSWORD $APP_RULES"),
            (Scope::Sentinels, "sentinel auth-pass myprimary $PASSWORD"),
            (Scope::Proxies, "upstream-password $PASSWORD"),
        ],
    ),
    define(
        Defrag,
        ANY,
        &[(Scope::Servers, "activedefrag yes; active-defrag-ignore-bytes 256kb; active-defrag-cycle-max 2")],
    ),
];

/// A topology and the features that are on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    pub topology: Topology,
    pub features: BTreeSet<Feature>,
    /// Its nodes get no directive but their addresses and those that turn the features on.
    pub has_defaults: bool,
}

impl Setup {
    /// The topology with every feature that it supports.
    pub fn full(topology: Topology) -> Setup {
        let supported = FEATURES.iter().filter(|definition| definition.topologies.contains(&topology));
        Setup { topology, features: supported.map(|definition| definition.feature).collect(), has_defaults: false }
    }

    pub fn with_defaults(topology: Topology, features: &[Feature]) -> Setup {
        Setup { topology, features: features.iter().copied().collect(), has_defaults: true }
    }

    /// How long a node may be silent before it is replaced. Where it is set, it is short, but longer than the stalls of a loaded machine.
    pub fn failure_timeout(&self) -> Duration {
        Duration::from_secs(match self.topology {
            _ if !self.has_defaults => 4,
            Group => 5,
            Cluster => 15,
            _ => 30,
        })
    }

    /// A group needs no directive for durability and the AOF.
    pub fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature) || self.topology == Group && [Durability, Aof].contains(&feature)
    }

    /// Whether it has one of these topologies and all of these features.
    pub fn matches(&self, topologies: &[Topology], features: &[Feature]) -> bool {
        topologies.contains(&self.topology) && features.iter().all(|feature| self.has(*feature))
    }

    pub fn has_failover(&self) -> bool {
        WITH_FAILOVER.contains(&self.topology) || self.topology == Group
    }
}
