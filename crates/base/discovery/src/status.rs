//! A server's role, replication links and readiness, from its `INFO`.

use std::fmt;

use crate::{Address, Fields};

/// What a process does in a deployment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Primary,
    Replica,
    Sentinel,
    Proxy,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Kind::Primary => "primary",
            Kind::Replica => "replica",
            Kind::Sentinel => "sentinel",
            Kind::Proxy => "proxy",
        }
    }
}

/// A connected replica, as its primary reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaLink {
    pub address: Address,
    /// Its sync has finished.
    pub is_online: bool,
    pub offset: Option<u64>,
    /// The age of its last acknowledgement.
    pub lag_seconds: u64,
}

/// Why clients should not be sent to a server, and a rollout should wait for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unready {
    Loading {
        percent: u8,
    },
    /// The reason may be empty.
    LinkDown {
        reason: String,
    },
    /// It has just started empty, and a group that it may belong to has had no time to contact it.
    Starting,
    /// In the server's words.
    Reported(String),
}

/// A clause to follow the server's name.
impl fmt::Display for Unready {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unready::Loading { percent } => write!(f, "is loading its data, {percent} %"),
            Unready::LinkDown { reason } if reason.is_empty() => f.write_str("is not connected to its primary"),
            Unready::LinkDown { reason } => write!(f, "is not connected to its primary: {reason}"),
            Unready::Starting => f.write_str("has just started"),
            Unready::Reported(reason) => write!(f, "is not ready: {reason}"),
        }
    }
}

impl std::error::Error for Unready {}

impl Fields {
    /// `None` if these are not the fields of `INFO`.
    pub fn kind(&self) -> Option<Kind> {
        match self.text("role") {
            _ if self.is_proxy() => Some(Kind::Proxy),
            _ if self.is_sentinel() => Some(Kind::Sentinel),
            "master" | "primary" => Some(Kind::Primary),
            "slave" | "replica" => Some(Kind::Replica),
            _ => None,
        }
    }

    /// The server that a replica replicates from.
    pub fn primary(&self) -> Option<Address> {
        self.address("master_host", "master_port")
    }

    /// Whether a replica is connected to its primary.
    pub fn is_linked(&self) -> bool {
        self.is("master_link_status", "up")
    }

    pub fn replicas(&self) -> impl Iterator<Item = ReplicaLink> {
        self.numbered("slave").filter_map(|(_, line)| {
            Some(ReplicaLink {
                address: line.address("ip", "port")?,
                is_online: line.is("state", "online"),
                offset: line.get("offset").map(|_| line.number("offset")),
                lag_seconds: line.number("lag"),
            })
        })
    }

    /// The end of the replication stream that the server has written or applied.
    pub fn offset(&self) -> u64 {
        self.number(if self.kind() == Some(Kind::Replica) { "slave_repl_offset" } else { "master_repl_offset" })
    }

    /// The server's `availability-zone`; empty if it has none.
    pub fn zone(&self) -> &str {
        self.text("availability_zone")
    }

    /// Why a primary takes no writes: its `serving_reason`, or else the code of the error that they get.
    pub fn write_obstacle(&self) -> Option<&str> {
        let mut values = ["serving_reason", "serving_write_error"].into_iter().filter_map(|field| self.get(field));
        values.find(|value| *value != "none").filter(|_| self.kind() == Some(Kind::Primary))
    }

    /// The server's own verdict, as in `/readyz`. For a server that reports none, it is derived from the other fields.
    pub fn readiness(&self) -> Result<(), Unready> {
        let expect = |field: &str, good: &str, reason: String| match self.get(field) {
            Some(value) if value != good => Err(Unready::Reported(reason)),
            _ => Ok(()),
        };
        match self.kind() {
            None => Err(Unready::Reported("it reports no role".to_owned())),
            Some(Kind::Sentinel) => Ok(()),
            Some(Kind::Proxy) => expect("proxy_status", "ok", self.text("proxy_status").to_owned()),
            _ if self.is("loading", "1") => Err(Unready::Loading { percent: self.real("loading_loaded_perc") as u8 }),
            Some(Kind::Replica) if !self.is_linked() => {
                Err(Unready::LinkDown { reason: self.text("master_link_down_reason").to_owned() })
            }
            _ if self.is("ready", "undecided") => Err(Unready::Starting),
            _ if self.get("ready").is_some() => expect("ready", "yes", self.text("ready_reason").to_owned()),
            _ => {
                expect("serving_state", "open", self.text("serving_reason").to_owned())?;
                expect("cluster_state", "ok", "the cluster is down".to_owned())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(fields: &str) -> Fields {
        Fields::of_lines(&fields.replace(' ', "\n"))
    }

    #[test]
    fn the_servers_own_readiness_comes_before_a_derived_one() {
        let reported = |reason: &str| Err(Unready::Reported(reason.to_owned()));
        for (fields, expected) in [
            ("role:master", Ok(())),
            ("role:master loading:1 loading_loaded_perc:37.2 ready:no", Err(Unready::Loading { percent: 37 })),
            ("role:slave master_link_status:down", Err(Unready::LinkDown { reason: String::new() })),
            ("role:slave master_link_status:up ready:no ready_reason:indexes", reported("indexes")),
            ("role:master ready:undecided", Err(Unready::Starting)),
            ("role:master ready:yes serving_state:refuse", Ok(())),
            ("role:master serving_state:hold serving_reason:stale-data", reported("stale-data")),
            ("role:master proxy_version:1 proxy_status:down", reported("down")),
            ("redis_mode:sentinel", Ok(())),
            ("", reported("it reports no role")),
        ] {
            assert_eq!(info(fields).readiness(), expected, "{fields}");
        }
    }

    #[test]
    fn both_ends_of_a_link_are_read() {
        let primary =
            info("role:master master_repl_offset:9 slave0:ip=b,port=2,state=online,offset=7,lag=1 slave1:ip=c");
        let link = ReplicaLink { address: Address::tcp("b", 2), is_online: true, offset: Some(7), lag_seconds: 1 };
        assert_eq!((primary.replicas().collect::<Vec<_>>(), primary.offset()), (vec![link], 9));
        let replica = info("role:slave master_host:a master_port:1 slave_repl_offset:7 master_repl_offset:9");
        assert_eq!((replica.primary(), replica.offset()), (Some(Address::tcp("a", 1)), 7));
    }
}
