//! The checks that a cluster node makes at both ends of a replication link, before any data is replaced.
//!
//! The rules are in the `cluster` crate (`upstream.rs`, `recovery.rs`); this file feeds them from the handshake.

use ::cluster::{Event, View, ViewNode};
use replication::Announced;
use resp::error::{self, Error};
use sentinel::dataset::{Dataset, Origin};
use session::ClientInfo;

use crate::cluster_bus::standing;
use crate::server::Server;

/// What a replica asks its primary before PSYNC. An ACL may forbid either.
pub const PROBES: [&[&str]; 2] = [&["CLUSTER", "MYID"], &["INFO", "server", "persistence", "replication", "keyspace"]];

/// Checks the replies to [`PROBES`]. The error is for the log. Of a primary that `leads` under a roster only the ID is checked.
///
/// `+FULLRESYNC` has the offset too, but may come seconds later, and meanwhile an empty primary accepts writes.
pub fn verify_primary(server: &Server, replies: &[Option<Vec<u8>>], leads: bool) -> Result<(), String> {
    let (Some(node), [id, info]) = (&server.cluster, replies) else { return Ok(()) };
    let verdict = node.with(|machine, out| machine.verify_primary(server.engine.now(), id.as_deref(), out));
    server.host.wake_control();
    verdict?;
    let info = info.as_deref().unwrap_or_default();
    let primary = Dataset::parse(info);
    let has_line = |start: &[u8]| info.split(|byte| *byte == b'\n').any(|line| line.starts_with(start));
    if leads || !has_line(b"role:master") || !has_line(b"master_repl_offset:") {
        return Ok(());
    }
    // Keys without an offset count as 1, as they do on the replica.
    check_offset(server, primary.end.max(u64::from(primary.keys > 0)), comparable_uptime(info))
}

/// The primary's uptime, with which an outdated replica may replace a primary that has just started. `None` if the primary has loaded
/// keys without an offset, as Redis and Valkey do from an AOF: its low offset then shows no loss.
fn comparable_uptime(info: &[u8]) -> Option<i64> {
    let primary = Dataset::parse(info);
    primary.uptime_ms.filter(|_| primary.origin == Origin::Empty || primary.fork.is_some())
}

/// Checks the offset that `+FULLRESYNC` announces, where 0 does not mean that there are no keys. The error is for the log.
pub fn verify_full_sync(server: &Server, offset: u64) -> Result<(), String> {
    check_offset(server, offset.max(1), None)
}

/// Checks whether a primary at this offset may replace the data.
fn check_offset(server: &Server, offset: u64, uptime_ms: Option<i64>) -> Result<(), String> {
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
pub fn may_serve_replica(server: &Server, info: &ClientInfo, announced: &Announced) -> Result<(), Error> {
    let Some(node) = &server.cluster else { return Ok(()) };
    let view = node.view();
    if view.is_recovering() {
        return Err(error::cluster::SYNC_WHILE_RECOVERING);
    }
    // A replica that verifies whom it has reached may know of a new primary before this node does.
    if !announced.verifies_primary && belongs_elsewhere(&view, info, announced) {
        return Err(error::cluster::SYNC_OF_OTHER_SHARD);
    }
    Ok(())
}

/// Whether a replica belongs to another cluster or shard, and has reached this node at its primary's old address.
fn belongs_elsewhere(view: &View, info: &ClientInfo, announced: &Announced) -> bool {
    let ip = info.addr.map(|addr| addr.ip().to_canonical().to_string()).unwrap_or_default();
    let is_caller = |node: &&ViewNode| match announced.node_id {
        Some(id) => *node.id.as_bytes() == id,
        None => announced.port != 0 && node.ip == ip.as_bytes() && [node.port, node.tls_port].contains(&announced.port),
    };
    let caller = view.nodes().iter().find(is_caller);
    announced.is_unknown_node || caller.is_some_and(|node| !node.is_primary && node.shard != view.me().shard)
}

#[cfg(test)]
mod tests {
    use super::comparable_uptime;

    #[test]
    fn an_outdated_replica_defers_to_a_primary_that_loaded_keys_without_an_offset() {
        let uptime = |more: &str| comparable_uptime(format!("uptime_in_seconds:2\r\n{more}\r\n").as_bytes());
        assert_eq!(uptime("aof_enabled:1\r\nsecond_repl_offset:-1\r\ndb0:keys=6,expires=0"), None);
        assert_eq!(uptime("rdb_last_load_keys_loaded:6\r\nsecond_repl_offset:-1"), None);
        assert_eq!(uptime("rdb_last_load_keys_loaded:6\r\nsecond_repl_offset:401"), Some(2000));
        assert_eq!(uptime("aof_enabled:1\r\nsecond_repl_offset:-1"), Some(2000));
    }
}
