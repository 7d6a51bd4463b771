//! The checks that a cluster node makes at both ends of a replication link, before any data is replaced.
//!
//! The rules are in the `cluster` crate (`upstream.rs`, `recovery.rs`); this file feeds them from the handshake.

use ::cluster::{Event, View, ViewNode};
use resp::error::{self, Error};
use session::ClientCard;

use super::standing;
use crate::replication::Announced;
use crate::server::Server;

/// What a replica asks its primary before PSYNC. An ACL may forbid either.
pub const PROBES: [&[&str]; 2] = [&["CLUSTER", "MYID"], &["INFO", "server", "replication"]];

/// Checks the replies to [`PROBES`]. The error is for the log.
///
/// `+FULLRESYNC` has the offset too, but may come seconds later, and meanwhile an empty primary accepts writes.
pub fn verify_primary(server: &Server, replies: &[Option<Vec<u8>>]) -> Result<(), String> {
    let (Some(node), [id, info]) = (&server.cluster, replies) else { return Ok(()) };
    let verdict = node.with(|machine, out| machine.verify_primary(server.engine.now(), id.as_deref(), out));
    server.host.wake_control();
    verdict?;
    let info = String::from_utf8_lossy(info.as_deref().unwrap_or_default());
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    let uptime_ms = field("uptime_in_seconds").and_then(|text| text.parse::<i64>().ok()?.checked_mul(1000));
    match field("master_repl_offset").and_then(|text| text.parse().ok()) {
        Some(offset) if field("role") == Some("master") => verify_full_sync(server, offset, uptime_ms),
        _ => Ok(()),
    }
}

/// Checks whether a primary at this offset may replace the data. The error is for the log.
pub fn verify_full_sync(server: &Server, offset: u64, uptime_ms: Option<i64>) -> Result<(), String> {
    let Some(node) = &server.cluster else { return Ok(()) };
    let (now, standing) = (server.engine.now(), standing(server));
    let verdict = node.with(|machine, out| {
        machine.handle(now, Event::Replication(standing), out);
        machine.verify_full_sync(now, offset, uptime_ms, out)
    });
    server.host.wake_control();
    verdict
}

/// Checks whether this node may send its data to a replica. Redis and Valkey replicas retry after these errors and keep theirs.
pub fn may_serve_replica(server: &Server, card: &ClientCard) -> Result<(), Error> {
    let Some(node) = &server.cluster else { return Ok(()) };
    let view = node.view();
    if view.is_recovering() {
        return Err(error::cluster::SYNC_WHILE_RECOVERING);
    }
    let announced = server.replication.announced.lock().get(&card.id).cloned().unwrap_or_default();
    // Our own replicas verify whom they have reached, and may know of a new primary before it does.
    let verifies_itself = announced.knows != keyspace::Rare::default();
    if !verifies_itself && belongs_elsewhere(&view, card, &announced) {
        return Err(error::cluster::SYNC_OF_OTHER_SHARD);
    }
    Ok(())
}

/// Whether a replica belongs to another cluster or shard, and has reached this node at its primary's old address.
fn belongs_elsewhere(view: &View, card: &ClientCard, announced: &Announced) -> bool {
    let ip = card.addr.map(|addr| addr.ip().to_canonical().to_string()).unwrap_or_default();
    let is_caller = |node: &&ViewNode| match announced.node_id {
        Some(id) => node.id == id,
        None => announced.port != 0 && node.ip == ip.as_bytes() && [node.port, node.tls_port].contains(&announced.port),
    };
    let caller = view.nodes().iter().find(is_caller);
    announced.is_unknown_node || caller.is_some_and(|node| !node.is_primary && node.shard != view.me().shard)
}
