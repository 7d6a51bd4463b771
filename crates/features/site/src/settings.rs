//! What the server tells a site: its configuration, and its place in a cluster.

use std::fmt;

use crate::{BySlot, Role};

/// Where a node of a peer listens.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Address {
    /// A name or an IP address.
    pub host: String,
    /// The port for clients.
    pub port: u16,
}

crate::crdt::codec!(Address { host, port });

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// The directives that can change.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Settings {
    /// The name and the addresses of every other site.
    pub peers: Vec<(String, Vec<Address>)>,
    /// The arguments of `AUTH`; none if the peers need no login.
    pub login: Vec<Vec<u8>>,
    /// `site-settle-time`.
    pub settle_ms: u64,
    /// The limit of the backlog.
    pub backlog_bytes: usize,
    /// Whether `maxmemory` and its policy evict keys.
    pub may_evict: bool,
    /// Whether the policy is LRU or LFU.
    pub evicts_by_reads: bool,
    /// `site-serve-stale-data`.
    pub serves_stale_data: bool,
}

/// What a primary serves.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Layout {
    /// Its role in each slot.
    pub roles: BySlot<Role>,
    /// The slots that no node of its cluster owns.
    pub unassigned: BySlot<bool>,
    /// The primaries of its cluster; none outside of a cluster.
    pub primaries: Vec<Address>,
}

impl Layout {
    /// That of a primary that is not in a cluster.
    pub fn standalone() -> Self {
        Layout { roles: BySlot::all(Role::Stable), unassigned: BySlot::all(false), primaries: Vec::new() }
    }
}
