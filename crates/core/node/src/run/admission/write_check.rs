//! Whether the server accepts a write from a client now.
//!
//! `check_write` combines the role, the disk, `min-replicas-to-write` and the authority's verdict on writes. Plain and pipelined
//! commands and `EXEC` ask it at admission, a script with a shebang before it starts, and any script before its first write. The callers
//! differ only in how they report a `Refusal`. Writes from the primary's stream and from the AOF are never refused.
//!
//! What is not about writes as such is in `admission.rs`: `maxmemory`, `CLIENT PAUSE`, and the authority's verdicts on keys and on all
//! commands on data. `service/src/tests/authority.rs` crosses all of them with every way to write.

use std::sync::Arc;

use authority::hello::HELLO_CHANNEL;
use authority::{Reason, Verdict};
use config::Config;
use resp::error::{self, Error};
use session::Client;

use crate::control::{Control, PRODUCT};
use crate::server::Server;
use crate::watched;

/// Why a write is not accepted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Refusal {
    /// `replica-read-only`. A member of a group has a port that accepts the write.
    ReadOnlyReplica { group_port: Option<u16> },
    /// The last snapshot failed, under `stop-writes-on-bgsave-error`.
    SnapshotFailed,
    /// The AOF cannot be written or synced, with the system's reason.
    AofFailed(Arc<str>),
    /// `min-replicas-to-write`.
    TooFewReplicas,
    /// The authority refuses it.
    Refused(Reason),
    /// The authority holds it. A command that has not started waits, but a script cannot.
    Held(Reason),
}

/// Decides whether a client may write. The answer holds until the executor leaves the gate, except for the lag of replicas.
#[inline]
pub(crate) fn check_write(server: &Server, control: &Control) -> Result<(), Refusal> {
    if control.is_replica() {
        let read_only = control.config.replication.replica_read_only;
        return if read_only { Err(Refusal::read_only_replica(&control.config)) } else { check_disk(control) };
    }
    check_disk(control)?;
    if server.too_few_replicas(control) {
        return Err(Refusal::TooFewReplicas);
    }
    match control.authority.on_writes() {
        Verdict::Open => Ok(()),
        Verdict::Hold(reason) => Err(Refusal::Held(reason)),
        Verdict::Refuse(reason) => Err(Refusal::Refused(reason)),
    }
}

/// The error that a client's write would get now. A write that is held gets none.
pub fn write_error(server: &Server, control: &Control) -> Option<Error> {
    match (check_write(server, control), server.verdict(control)) {
        // Admission asks the cluster and the site before `check_write`.
        (
            _,
            Verdict::Refuse(
                reason @ (Reason::ClusterRecovering
                | Reason::ClusterDown
                | Reason::LeaseExpired
                | Reason::SiteRefilling),
            ),
        )
        | (Ok(()) | Err(Refusal::Held(_)), Verdict::Refuse(reason)) => Some(error_for(reason)),
        (Ok(()) | Err(Refusal::Held(_)), _) => None,
        (Err(refusal), _) => Some(refusal.for_command()),
    }
}

/// The error for a command that the authority stops.
#[cold]
pub(crate) fn error_for(reason: Reason) -> Error {
    match reason {
        Reason::Loading => error::common::loading(PRODUCT),
        Reason::SiteRefilling => error::site::REFILLING,
        Reason::GroupWaiting => error::group::WAITING,
        Reason::RestartGuard | Reason::AwaitingSentinels | Reason::StaleData => error::replication::GUARDED,
        Reason::Isolated => error::replication::ISOLATED,
        Reason::DiskStalled => error::common::DISK_STALLED,
        Reason::ClusterRecovering | Reason::ClusterDown | Reason::LeaseExpired => error::cluster::DOWN,
        Reason::CannotCommit(_) => error::replication::cannot_commit(reason.text()),
        Reason::AwaitingWitnesses | Reason::CannotLead(_) => error::replication::cannot_lead(reason.text()),
    }
}

/// The part of the decision that `PING` reports too, so that health checks see a failing disk.
#[inline]
pub(crate) fn check_disk(control: &Control) -> Result<(), Refusal> {
    if control.refuses_unsaved() {
        return Err(Refusal::SnapshotFailed);
    }
    control.aof_fault().map_or(Ok(()), |reason| Err(Refusal::AofFailed(reason.clone())))
}

/// The answer to a primary's `PING`. Under `durability replicated` only Sentinels get an error, and only if a replica
/// could take over. It would end the handshake of replicas, which this primary needs even to answer reads.
#[inline]
pub(crate) fn check_health(server: &Server, control: &Control, client: &Client) -> Result<(), Refusal> {
    let state_file = || match server.durability.is_on() && server.durability.is_file_failing() {
        true => Err(Refusal::AofFailed("its durability state file cannot be written".into())),
        false => Ok(()),
    };
    check_disk(control).and_then(|()| state_file()).or_else(|refusal| {
        let asks_for_failover = watched::is_sentinel(&client.info)
            && server.replication.replicas().iter().any(|it| it.is_online() && !it.declines_promotion())
            && server.durability.with(|it, at| it.member.should_hand_over(at.now)) == Some(true);
        if asks_for_failover || !server.durability.is_on() { Err(refusal) } else { Ok(()) }
    })
}

/// Under `durability replicated` a Pub/Sub message needs the AOF like a write. Those of Sentinels always pass.
#[inline]
pub(crate) fn check_message(control: &Control, channel: &[u8]) -> Result<(), Refusal> {
    let fault = control.aof_fault().filter(|_| control.authority.awaits_commits() && channel != HELLO_CHANNEL);
    fault.map_or(Ok(()), |reason| Err(Refusal::AofFailed(reason.clone())))
}

impl Refusal {
    #[cold]
    fn read_only_replica(config: &Config) -> Refusal {
        Refusal::ReadOnlyReplica { group_port: config.membership.as_ref().and(config.group_port()) }
    }

    /// The error for a command, sent by a client or called by a script.
    #[cold]
    pub(crate) fn for_command(&self) -> Error {
        match self {
            Refusal::ReadOnlyReplica { group_port: None } => error::common::READONLY,
            Refusal::ReadOnlyReplica { group_port: Some(port) } => {
                error::group::read_only(&error::common::READONLY, *port)
            }
            Refusal::SnapshotFailed => error::common::misconf_rdb(PRODUCT),
            Refusal::AofFailed(reason) => error::common::misconf_aof(reason),
            Refusal::TooFewReplicas => error::common::NOREPLICAS,
            Refusal::Refused(reason) | Refusal::Held(reason) => error_for(*reason),
        }
    }

    /// The error for a script or function that declares that it may write.
    #[cold]
    pub(crate) fn for_script(&self) -> Error {
        match self {
            Refusal::ReadOnlyReplica { group_port: None } => error::script::READONLY,
            Refusal::ReadOnlyReplica { group_port: Some(port) } => {
                error::group::read_only(&error::script::READONLY, *port)
            }
            Refusal::SnapshotFailed => error::script::misconf_rdb(PRODUCT),
            Refusal::AofFailed(reason) => error::script::misconf_aof(PRODUCT, reason),
            _ => self.for_command(),
        }
    }
}
