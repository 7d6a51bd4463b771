//! Where the members of a deployment run.

use std::collections::BTreeSet;
use std::fmt;

/// Where a process runs. An empty `zone` is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    pub host: &'a str,
    pub zone: &'a str,
}

/// How far apart two places are known to be, nearest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Distance {
    SameHost,
    OtherHost,
    OtherZone,
}

/// A failure domain: what can be lost at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Domain<'a> {
    Zone(&'a str),
    Host(&'a str),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replica<'a> {
    pub place: Place<'a>,
    /// It is healthy, may be promoted, and would serve the primary's clients.
    pub can_take_over: bool,
}

/// A primary with its replicas. In a cluster, only a primary with slots makes a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard<'a> {
    pub primary: Place<'a>,
    pub replicas: Vec<Replica<'a>>,
}

/// The processes that authorize a failover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Voters<'a> {
    /// A majority of the primaries, as in a cluster.
    Primaries,
    /// A majority of `all` nodes, as in a named cluster, of which those at `places` run. Primaries need it to serve, too.
    Nodes { places: Vec<Place<'a>>, all: usize },
    /// A majority of the Sentinels, and at least `quorum` of them.
    Sentinels { places: Vec<Place<'a>>, quorum: usize },
    /// An operator promotes a replica by hand.
    None,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Layout<'a> {
    pub shards: Vec<Shard<'a>>,
    pub voters: Voters<'a>,
}

impl<'a> Place<'a> {
    /// Its zone, if that is known, and its host.
    pub fn domains(self) -> impl Iterator<Item = Domain<'a>> {
        (!self.zone.is_empty()).then_some(Domain::Zone(self.zone)).into_iter().chain([Domain::Host(self.host)])
    }

    pub fn distance(self, other: Place<'_>) -> Distance {
        if !self.zone.is_empty() && !other.zone.is_empty() && self.zone != other.zone {
            Distance::OtherZone
        } else if self.host != other.host {
            Distance::OtherHost
        } else {
            Distance::SameHost
        }
    }
}

impl Domain<'_> {
    pub fn contains(self, place: Place<'_>) -> bool {
        match self {
            Domain::Zone(zone) => place.zone == zone,
            Domain::Host(host) => place.host == host,
        }
    }
}

impl fmt::Display for Domain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Domain::Zone(zone) => write!(f, "zone {zone}"),
            Domain::Host(host) => write!(f, "host {host}"),
        }
    }
}

impl<'a> Layout<'a> {
    /// The zones, then the hosts. A zone that contains the whole deployment is left out, because no layout survives its loss.
    pub fn domains(&self) -> Vec<Domain<'a>> {
        let all: BTreeSet<_> = self.places().flat_map(Place::domains).collect();
        let is_whole =
            |domain: Domain| matches!(domain, Domain::Zone(_)) && self.places().all(|it| domain.contains(it));
        all.into_iter().filter(|domain| !is_whole(*domain)).collect()
    }

    fn places(&self) -> impl Iterator<Item = Place<'a>> + '_ {
        let sentinels = match &self.voters {
            Voters::Sentinels { places, .. } | Voters::Nodes { places, .. } => places.as_slice(),
            Voters::Primaries | Voters::None => &[],
        };
        let replicas = self.shards.iter().flat_map(|shard| &shard.replicas).map(|replica| replica.place);
        self.shards.iter().map(|shard| shard.primary).chain(replicas).chain(sentinels.iter().copied())
    }
}
