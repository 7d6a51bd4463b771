//! The replication state machine: this server's role, its link to a primary, its replicas, and `FAILOVER`.
//!
//! ```text
//!              set_role(Replica)           connect ─► connecting ─► handshake ─┬─► sync ─► connected
//!   Primary ◄───────────────────► Replica     ▲                                └──────────────▲ │
//!              set_role(Primary)              └────────────────────── link_closed ──────────────┘
//!
//!   in both roles:  REPLCONF ─► add_replica ─► Waits ─► Sends ─► Online ─► remove_client
//! ```
//!
//! Invariants
//!
//! 1. The journal of a replica holds only its primary's bytes, so its offset is the primary's. Local writes of a writable replica
//!    are not journaled.
//! 2. The role changes only under the global lock, and each change starts a new generation. The link checks its generation while it
//!    holds its locks, so a former primary changes nothing after the reply to `REPLICAOF`.

mod ack_time;
mod failover;
mod info;
pub(crate) mod lag;
mod missed;
mod replicas;
mod upstream;
mod withheld;

use std::collections::HashMap;

use self::failover::Failover;
pub use self::failover::{FailoverRequest, FailoverStep};
pub use self::info::backlog_info;
use self::lag::Pacing;
pub use self::replicas::{Action, Replica, Stage, Tick};
use self::upstream::Upstream;
pub use self::upstream::{LinkStage, LinkStatus};
use self::withheld::{Refused, Withheld};
use crate::{Announced, SyncGuard};

/// The role as commands see it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Role {
    /// The server accepts writes.
    #[default]
    Primary,
    /// Writes come from a primary.
    Replica {
        /// The primary's host, as it was named.
        host: String,
        /// The primary's port.
        port: u16,
        /// The link is up and the initial sync is done.
        online: bool,
    },
}

/// The primary to connect to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Target {
    /// Its host.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The role change that named it.
    pub generation: u64,
}

/// All replication state of a server, apart from the journal.
#[derive(Default)]
pub struct State {
    primary: Option<(String, u16)>,
    generation: u64,
    upstream: Upstream,
    /// Which full syncs are refused.
    pub guard: SyncGuard,
    failover: Option<Failover>,
    /// `REPLCONF` options by client ID, until the client sends `PSYNC`.
    announced: HashMap<u64, Announced>,
    replicas: Vec<Replica>,
    /// The replicas that have disconnected and were not replaced, oldest first: each address, and the time in Unix ms.
    lost: Vec<(String, i64)>,
    pacing: Pacing,
    /// At most one for each data type.
    withheld: Vec<Withheld>,
    refused: Vec<Refused>,
    /// When the last replica left, in Unix ms.
    alone_since: Option<i64>,
    /// The Unix second of the last tick.
    ticked: i64,
    /// When the last `PING` was due, in monotonic ms.
    pinged_ms: u64,
}

impl State {
    /// The state of a server that starts in this role.
    pub fn new(role: &Role) -> Self {
        State { primary: primary_of(role), ..State::default() }
    }

    /// Changes the role, or the primary. The caller holds the global lock.
    pub fn set_role(&mut self, role: &Role, now: i64) {
        self.primary = primary_of(role);
        self.generation += 1;
        self.lost.clear();
        self.refused.clear();
        self.guard.role_changed();
        self.upstream.reset(now, self.primary.is_none());
        if self.primary.is_none() {
            self.alone_since = Some(now);
        }
    }

    /// Counts role changes. A link of an earlier generation must not change the data.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// The primary of this replica.
    pub fn target(&self) -> Option<Target> {
        self.primary.clone().map(|(host, port)| Target { host, port, generation: self.generation })
    }
}

fn primary_of(role: &Role) -> Option<(String, u16)> {
    match role {
        Role::Primary => None,
        Role::Replica { host, port, .. } => Some((host.clone(), *port)),
    }
}
