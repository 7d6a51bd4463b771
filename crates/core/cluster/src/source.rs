//! `CLUSTER REPLICATE STANDALONE`: the owner of all slots replicates a server outside the cluster, its *source*.
//!
//! ```text
//!   None ── host port, while alone ──► Following ── NO ONE ──► Promoted
//!                                       ▲     │
//!                                       └─────┘ host port
//! ```
//!
//! The other nodes see a primary. It grants no vote and moves no slot, because another owner would take writes beside the source.
//! A node with peers cannot begin to follow, so no command can replace the data of a cluster that was promoted.

use newtypes::{HostPort, Slot};
use resp::error::{self, Error};

use crate::action::Outbox;
use crate::cluster::Cluster;
use crate::codec::cursor::is_address;
use crate::turn::Now;

const FOLLOWING: &str = "source";
const PROMOTED: &str = "promotedFrom";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Source {
    host: Vec<u8>,
    port: u16,
    is_promoted: bool,
    /// It is saved even while the node is alone.
    is_durable: bool,
}

impl Source {
    pub fn is_var(name: &[u8]) -> bool {
        name == FOLLOWING.as_bytes() || name == PROMOTED.as_bytes()
    }

    /// Reads such a variable of `nodes.conf`.
    pub fn parse(name: &[u8], value: &[u8]) -> Option<Source> {
        let HostPort { host, port } = HostPort::parse(str::from_utf8(value).ok()?)?;
        Some(Source { host: host.into(), port, is_promoted: name == PROMOTED.as_bytes(), is_durable: true })
    }

    /// The server to replicate, until the promotion.
    pub fn target(&self) -> Option<(&Vec<u8>, u16)> {
        (!self.is_promoted).then_some((&self.host, self.port))
    }

    fn address(&self) -> String {
        HostPort { host: &String::from_utf8_lossy(&self.host), port: self.port }.to_string()
    }
}

impl Cluster {
    /// Whether this node may follow a source on this host, or with `None` stop following.
    pub fn check_source(&self, host: Option<&[u8]>) -> Result<(), Error> {
        let me = self.nodes.myself();
        let is_whole_cluster = self.nodes.len() == 1 && me.slot_count == Slot::COUNT;
        match host {
            Some(host) if host.is_empty() || !is_address(host) => Err(error::common::SYNTAX),
            Some(_) if is_whole_cluster || self.has_source() => Ok(()),
            None if me.is_primary() => Ok(()),
            _ => Err(error::replication::REPLICAOF_IN_CLUSTER),
        }
    }

    /// The server has begun to follow this source. Unless it `is_durable` or has peers, a restart ends that.
    pub fn follow_source(&mut self, now: Now, source: HostPort<'_>, is_durable: bool, out: &mut Outbox) {
        self.turn(now, out, |cluster, _| {
            let (host, port) = (source.host.as_bytes().to_vec(), source.port);
            cluster.followed.target = Some((host.clone(), port));
            cluster.source = Some(Source { host, port, is_promoted: false, is_durable });
            cluster.todo.save_surely();
            cluster.todo.view = true;
        });
    }

    /// The server has stopped following its source, if it had one.
    pub fn leave_source(&mut self, now: Now, out: &mut Outbox) {
        if self.has_source() {
            self.turn(now, out, |cluster, _| {
                cluster.source = cluster.saved_source().map(|it| Source { is_promoted: true, ..it.clone() });
                cluster.todo.save_surely();
                cluster.todo.view = true;
            });
        }
    }

    pub(crate) fn has_source(&self) -> bool {
        self.source.as_ref().is_some_and(|it| !it.is_promoted)
    }

    fn saved_source(&self) -> Option<&Source> {
        self.source.as_ref().filter(|it| it.is_durable || self.nodes.len() > 1)
    }

    /// The variable for `nodes.conf`, after a space.
    pub(crate) fn source_var(&self) -> String {
        let var = |it: &Source| format!(" {} {}", if it.is_promoted { PROMOTED } else { FOLLOWING }, it.address());
        self.saved_source().map(var).unwrap_or_default()
    }

    /// The line for `CLUSTER INFO`.
    pub(crate) fn source_info(&self) -> Option<String> {
        let it = self.source.as_ref()?;
        Some(format!("cluster_{}:{}", if it.is_promoted { "promoted_from" } else { "source" }, it.address()))
    }
}
