//! Feeds [`replication::SyncGuard`] from both ends of a replication link.

use authority::dataset::Dataset;
use authority::monitored::Own;
use journal::{ReplId, ReplOffset};
use node::control::Role;
use node::server::{LogLevel, Server};
use replication::Announced;
use resp::error::{self, Error};

/// What this server knows of its data as a replica.
pub fn own(server: &Server) -> Own {
    let replication::LinkStatus { fresh_until, down_since, .. } = server.replication.with(|state| state.link());
    let has_only_leftover = server.watched.with(|monitored| monitored.has_only_leftover());
    let has_sentinel_client = server.has_sentinel_client();
    Own {
        history: server.journal.history(),
        end: server.journal.end().0,
        // Sentinels compare whole offsets, and must not promote a replica that has begun a full sync.
        ignored_bytes: if has_sentinel_client { 0 } else { server.replication.keepalive_bytes() },
        keys: if has_only_leftover { 0 } else { server.engine.counts().values().map(|tally| tally.keys as u64).sum() },
        age_ms: (fresh_until != 0).then(|| server.engine.now().0 - fresh_until),
        was_linked: down_since != 0,
        has_sentinel_client,
        is_electable: server.control.load().config.replication.replica_priority != 0,
    }
}

/// The same, to compare with another server.
pub fn dataset(server: &Server) -> Dataset {
    let (own, loading) = (own(server), server.control.load().loading);
    Dataset { loading, ..server.watched.with(|monitored| monitored.dataset(own)) }
}

pub fn is_on(server: &Server) -> bool {
    server.control.load().config.replication.repl_sync_guard
}

/// Whether lookups of the primary's name fail. Its last address may then have a new owner.
fn is_unconfirmed(server: &Server) -> bool {
    matches!(&server.control.load().role, Role::Replica { host, .. } if server.host.is_name_unconfirmed(host))
}

/// Whether the rules of `repl-sync-guard` apply to this replica.
fn is_strict(server: &Server) -> bool {
    is_on(server) || is_unconfirmed(server)
}

/// Whether this replica has data that the default rule protects. Sentinels and groups have their own rules.
fn is_covered(server: &Server) -> bool {
    let config = server.control.load().config.clone();
    let is_managed = config.group.list.is_some()
        || server.watched.with(|monitored| monitored.has_sentinels())
        || server.has_sentinel_client();
    (config.aof.appendonly || !config.snapshot.save.is_empty()) && !is_managed && own(server).keys > 0
}

/// A replica has connected to its primary. Returns whether it must verify that server.
pub fn guards_replica(server: &Server) -> bool {
    let (id, is_covered) = (server.journal.history().id, is_covered(server));
    server.replication.with(|state| state.guard.connected(id, is_covered)) || is_strict(server)
}

/// At an unconfirmed address, only a replication ID identifies the primary. The guard alone would also accept a server
/// with enough keys, and any server if this replica has none.
fn identify(server: &Server, own: &Dataset, has_id: impl Fn(&[u8]) -> bool) -> Result<(), String> {
    match is_unconfirmed(server) && !own.history.iter().any(|id| has_id(id)) {
        true => Err(log_text::replica::sync_unconfirmed(log_text::replica::PRIMARY_UNRELATED)),
        false => Ok(()),
    }
}

fn refusal(server: &Server, why: &str) -> String {
    if !is_on(server) {
        return log_text::replica::sync_unconfirmed(why);
    }
    if why != log_text::replica::PRIMARY_LOADING {
        // Turning the directive off is then enough to discard the data, as this line says.
        server.replication.with(|state| state.guard.order_sync());
    }
    log_text::replica::sync_guarded(why)
}

/// Applies the default rule. The error is for the log.
fn verify_start(server: &Server, own: &Dataset, primary: &Dataset) -> Result<(), String> {
    let Role::Replica { host, port, .. } = server.control.load().role.clone() else { return Ok(()) };
    if is_on(server) || !is_covered(server) {
        return Ok(());
    }
    if primary.loading {
        return Err(format!("Postponing the sync: {}", log_text::replica::PRIMARY_LOADING));
    }
    let has_position = own.end > 0 || own.was_linked || server.persistence.loading.figures().data_offset.is_some();
    let end = has_position.then(|| own.end.saturating_sub(server.replication.keepalive_bytes()));
    let is_accepted = server.replication.with(|state| state.guard.accepts_by_default(own, end, primary));
    is_accepted.ok_or_else(|| log_text::replica::primary_started_empty(&host, port))
}

/// The value of `repl_sync_guard` in INFO.
pub fn status(server: &Server) -> Option<&'static str> {
    let (own, is_primary) = (is_on(server).then(|| dataset(server))?, !server.control.load().is_replica());
    Some(server.replication.with(|state| state.guard.status(&own, is_primary)))
}

/// Judges a primary by its INFO. The error is for the log.
pub fn verify_primary(server: &Server, primary: &Dataset) -> Result<(), String> {
    let (own, keepalive_bytes) = (dataset(server), server.replication.keepalive_bytes());
    if is_strict(server) {
        let verdict = server.replication.with(|state| state.guard.judge_primary(&own, keepalive_bytes, primary));
        verdict.map_err(|why| refusal(server, why))?;
    }
    identify(server, &own, |id| primary.has_id(id))?;
    verify_start(server, &own, primary)
}

/// Judges a primary that forbids INFO by the ID that `+FULLRESYNC` announces. The error is for the log.
pub fn verify_snapshot(server: &Server, id: ReplId) -> Result<(), String> {
    let own = dataset(server);
    if !is_strict(server) {
        return verify_start(server, &own, &server.replication.with(|state| state.guard.offering()));
    }
    server.replication.with(|state| state.guard.judge_snapshot(&own, id)).map_err(|why| refusal(server, why))?;
    identify(server, &own, |known| known == id.as_bytes())
}

/// Checks whether this server may serve the `PSYNC` of a replica at this position.
pub fn may_serve_replica(
    server: &Server,
    announced: &Announced,
    position: Option<(ReplId, ReplOffset)>,
) -> Result<(), Error> {
    // A backup replaces no data, and cluster nodes have their own checks.
    if announced.old_sync || announced.rdb_only || announced.node_id.is_some() {
        return Ok(());
    }
    // A node that has lost its files may have lost the directive with them.
    let view = server.cluster.as_ref().map(|node| node.view());
    if view.is_some_and(|view| view.nodes().len() == 1 && view.ranges().is_empty()) {
        return Err(error::cluster::SYNC_OF_BLANK_NODE);
    }
    if !is_on(server) {
        return Ok(());
    }
    let (own, has_aof) = (dataset(server), server.persistence.aof.is_on());
    let (had_refused, is_admitted) =
        server.replication.with(|state| (state.guard.has_refused(), state.guard.admits(&own, has_aof, position)));
    if !is_admitted && !had_refused {
        server.host.log(LogLevel::Warning, log_text::primary::SYNC_GUARDED);
    }
    is_admitted.ok_or(error::replication::SYNC_GUARDED)
}
