//! What was found, and of which kind it is.

use inspect::access::Access;
use inspect::picture::{Picture, Server};
use inspect::survey::survey;

use crate::error::Result;

/// How the servers of a deployment belong together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    One,
    Replicas,
    Sentinels,
    Cluster,
}

/// By name, as it stands in the record.
const KINDS: [(&str, Kind); 4] = [
    ("one-server", Kind::One),
    ("primary-replica", Kind::Replicas),
    ("sentinel", Kind::Sentinels),
    ("cluster", Kind::Cluster),
];

/// A deployment that runs.
pub struct Deployment {
    pub picture: Picture,
    pub kind: Kind,
}

impl Kind {
    pub fn named(name: &str) -> Option<Kind> {
        KINDS.iter().find(|(known, _)| *known == name).map(|(_, kind)| *kind)
    }

    pub fn name(self) -> &'static str {
        KINDS.iter().find(|(_, kind)| *kind == self).map_or("", |(name, _)| name)
    }

    /// As people say it.
    pub fn title(self) -> &'static str {
        match self {
            Kind::One => "one server",
            Kind::Replicas => "a primary with replicas",
            Kind::Sentinels => "a primary with replicas, monitored by Sentinel",
            Kind::Cluster => "a cluster",
        }
    }
}

impl Deployment {
    /// Asks the server that was named, and all that belong to it.
    pub fn look(access: &Access) -> Result<Deployment> {
        let picture = survey(access).allow_unreachable()?;
        let kind = match &picture {
            picture if picture.data().any(Server::is_in_cluster) => Kind::Cluster,
            picture if picture.sentinels().next().is_some() => Kind::Sentinels,
            picture if picture.data().count() > 1 => Kind::Replicas,
            _ => Kind::One,
        };
        Ok(Deployment { picture, kind })
    }

    /// The servers that an adoption would replace.
    pub fn replaced(&self) -> impl Iterator<Item = &Server> {
        self.picture.data().filter(|server| server.program().0 != "Rubellite")
    }
}
