//! The checks that a cluster node makes at both ends of a replication link, before any data is replaced.
//!
//! The rules are in the `cluster` crate (`upstream.rs`, `recovery.rs`); this file feeds them from the handshake.

use ::cluster::{Event, Precedence, View, ViewNode};
use authority::dataset::{DataState, Dataset, Origin};
use authority::{Reason, compare};
use config::directives::cluster::NoFailover;
use node::cluster_actions::standing;
use node::control::Control;
use node::server::Server;
use replication::follower::LinkError;
use replication::{Announced, DATA_STATE, NEWER_DATA};
use resp::error::{self, Error};
use session::ClientInfo;

/// What a replica asks its primary before PSYNC. An ACL may forbid all but the first.
pub const PROBES: [&[&str]; 3] = [
    &["REPLCONF", "capa", DATA_STATE],
    &["CLUSTER", "MYID"],
    &["INFO", "server", "memory", "persistence", "replication", "keyspace"],
];

/// What the replies to [`PROBES`] leave to do before a full sync.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Verified {
    /// The primary forbids `INFO` or has a roster, so the offset of `+FULLRESYNC` has to be checked too.
    SoFar,
    Fully,
    /// The sync would replace this shard's data with unrelated or edited ones.
    Overwrites,
}

/// Checks the replies to [`PROBES`]. Of a primary that `leads` under a roster only the ID is checked.
///
/// `+FULLRESYNC` has the offset too, but may come seconds later, and meanwhile an empty primary accepts writes.
pub fn verify_primary(server: &Server, replies: &[Option<Vec<u8>>], leads: bool) -> Result<Verified, LinkError> {
    let (Some(node), [state, id, info]) = (&server.cluster, replies) else { return Ok(Verified::SoFar) };
    let verdict = node.with(|machine, out| machine.verify_primary(node.now(), id.as_deref(), out));
    server.host.wake_control();
    verdict.map_err(|why| LinkError::Untrusted { why, notice: None })?;
    if !leads && info.is_none() && state.as_deref() == Some(DataState::Settled.name().as_bytes()) {
        let verdict = check_offset(server, u64::MAX, Precedence::Settled);
        return verdict.map(|_| Verified::Fully).map_err(|why| LinkError::Untrusted { why, notice: None });
    }
    let info = info.as_deref().unwrap_or_default();
    let primary = Dataset::parse(info);
    let has_line = |start: &[u8]| info.split(|byte| *byte == b'\n').any(|line| line.starts_with(start));
    if leads || !has_line(b"role:master") || !has_line(b"master_repl_offset:") {
        return Ok(Verified::SoFar);
    }
    // A cluster is restored by commands, so a replica replaces edited files whether or not it has restarted.
    let own = Dataset { was_linked: true, ..crate::durability::sync_guard::dataset(server) };
    let yields = primary.yields_to(&own).is_some();
    // Expiries, or the first writes to an empty primary, may have taken its offset past writes that it lacks.
    let is_behind = primary.fork.is_some() && primary.lacks(&own) == Some(compare::Loss::Behind);
    let end = primary.data_end.filter(|_| is_behind).unwrap_or(primary.end);
    let offset =
        if yields && !is_behind && primary.state.is_some() { 0 } else { compare::position(end, primary.keys > 0) };
    // A low offset shows nothing if keys were loaded without one.
    let uptime_ms = primary.uptime_ms.filter(|_| primary.origin == Origin::Empty || primary.fork.is_some());
    let precedence = match primary.state {
        _ if primary.has_roster => Precedence::Recent(uptime_ms),
        Some(DataState::Settled) => Precedence::Settled,
        _ if !yields => Precedence::Primary,
        Some(_) if !primary.holds_writes && !has_line(b"serving_reason:cluster-recovering") => Precedence::Claim,
        _ => Precedence::Replica,
    };
    let may_fail_over = server.control.load().config.cluster.replica_no_failover != NoFailover::Yes;
    let claims = yields && primary.state.is_some() && may_fail_over;
    match check_offset(server, offset, precedence) {
        Err(why) => Err(LinkError::Untrusted { why, notice: claims.then_some(NEWER_DATA) }),
        Ok(true) if primary.overwrites(&own) => Ok(Verified::Overwrites),
        Ok(_) => Ok(if primary.has_roster { Verified::SoFar } else { Verified::Fully }),
    }
}

/// Checks the offset that `+FULLRESYNC` announces, where 0 does not mean that there are no keys. The error is for the log.
pub fn verify_full_sync(server: &Server, offset: u64) -> Result<(), String> {
    check_offset(server, compare::position(offset, true), Precedence::Recent(None)).map(drop)
}

/// Checks whether a primary at this offset may replace the data. True if they came from that primary.
fn check_offset(server: &Server, offset: u64, precedence: Precedence) -> Result<bool, String> {
    let Some(node) = &server.cluster else { return Ok(false) };
    let (now, standing) = (node.now(), standing(server));
    let verdict = node.with(|machine, out| {
        machine.handle(now, Event::Replication(standing), out);
        machine.verify_full_sync(now, offset, precedence, out)
    });
    server.host.wake_control();
    verdict
}

/// Checks whether this node may send its data to a replica. Redis and Valkey replicas retry after these errors and keep theirs.
pub fn may_serve_replica(server: &Server, info: &ClientInfo, announced: &Announced) -> Result<(), Error> {
    let Some(node) = &server.cluster else { return Ok(()) };
    let view = node.view();
    if server.control.load().authority.applies(Reason::ClusterRecovering) {
        return Err(error::cluster::SYNC_WHILE_RECOVERING);
    }
    if is_outsider(&server.control.load(), announced) {
        return Err(error::cluster::SYNC_OF_UNKNOWN_NODE);
    }
    // A replica that verifies whom it has reached may know of a new primary before this node does.
    if !announced.verifies_primary && belongs_elsewhere(&view, info, announced) {
        return Err(error::cluster::SYNC_OF_OTHER_SHARD);
    }
    Ok(())
}

/// Whether this is a named cluster that does not know the node ID of a replica. Such a replica gets no data.
fn is_outsider(control: &Control, announced: &Announced) -> bool {
    let view = control.cluster.as_ref().filter(|_| control.config.cluster.name.is_some());
    view.zip(announced.node_id).is_some_and(|(view, id)| view.nodes().iter().all(|node| *node.id.as_bytes() != id))
}

/// A named cluster disconnects a replica that it has forgotten. That leaves the roster first, so that no write waits for it.
pub fn disconnect_outsider(server: &Server, replica: &ClientInfo) {
    let is_copy = server.durability.with(|state, _| state.member_copy(replica.id)).flatten().is_some();
    if server.control.load().config.cluster.name.is_some() && !is_copy {
        server.kill(replica);
    }
}

/// Whether this node has been a copy of its shard, and its primary now refuses it as an outsider.
pub fn is_removed(server: &Server) -> bool {
    let refusal = error::cluster::SYNC_OF_UNKNOWN_NODE;
    let refusal = String::from_utf8_lossy(refusal.text());
    server.replication.with(|state| state.link_failure().is_some_and(|why| why.contains(&*refusal)))
        && server.durability.with(|state, _| state.member.roster().is_some()) == Some(true)
}

/// Whether a replica belongs to another cluster or shard, and has reached this node at its primary's old address.
fn belongs_elsewhere(view: &View, info: &ClientInfo, announced: &Announced) -> bool {
    let ip = info.addr.map_or_default(|addr| addr.ip().to_canonical().to_string());
    let is_caller = |node: &&ViewNode| match announced.node_id {
        Some(id) => *node.id.as_bytes() == id,
        None => announced.port != 0 && node.ip == ip.as_bytes() && [node.port, node.tls_port].contains(&announced.port),
    };
    let caller = view.nodes().iter().find(is_caller);
    announced.is_unknown_node || caller.is_some_and(|node| !node.is_primary && node.shard != view.me().shard)
}
