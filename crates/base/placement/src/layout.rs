//! Where the members of a deployment run.

use std::collections::BTreeSet;
use std::fmt;

/// Where a process runs. An empty `zone` is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    pub host: &'a str,
    pub zone: &'a str,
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
        let is_partial = |zone: &str| !zone.is_empty() && self.places().any(|place| place.zone != zone);
        let zones: BTreeSet<_> = self.places().map(|place| place.zone).collect();
        let hosts: BTreeSet<_> = self.places().map(|place| place.host).collect();
        let zones = zones.into_iter().filter(|zone| is_partial(zone)).map(Domain::Zone);
        zones.chain(hosts.into_iter().map(Domain::Host)).collect()
    }

    fn places(&self) -> impl Iterator<Item = Place<'a>> + '_ {
        let sentinels = match &self.voters {
            Voters::Sentinels { places, .. } => places.as_slice(),
            Voters::Primaries | Voters::None => &[],
        };
        let replicas = self.shards.iter().flat_map(|shard| &shard.replicas).map(|replica| replica.place);
        self.shards.iter().map(|shard| shard.primary).chain(replicas).chain(sentinels.iter().copied())
    }
}
