//! Errors of replication: PSYNC, REPLCONF, REPLICAOF, WAIT, FAILOVER.

use super::{Error, formatted, naming};

// --- SYNC and PSYNC
pub const PSYNC_FAILOVER_PRIMARY: Error = Error::fixed("ERR PSYNC FAILOVER can't be sent to a master.");
pub const PSYNC_FAILOVER_REPLID: Error = Error::fixed("ERR PSYNC FAILOVER replid must match my replid.");
pub const PSYNC_FAILOVER_ELSEWHERE: Error =
    Error::fixed("ERR PSYNC FAILOVER is not for a replica that was told to follow another primary.");
pub const PSYNC_FAILOVER_ALONE: Error =
    Error::fixed("ERR PSYNC FAILOVER is not for a replica that has lost its primary.");
pub const SYNC_WHILE_FAILING_OVER: Error = Error::fixed("NOMASTERLINK Can't SYNC while failing over");
pub const SYNC_WITHOUT_LINK: Error = Error::fixed("NOMASTERLINK Can't SYNC while not connected with my master");
pub const SYNC_PENDING_OUTPUT: Error = Error::fixed("ERR SYNC and PSYNC are invalid with pending output");
pub const FILTER_NEEDS_EOF: Error = Error::fixed("ERR Filtered replica requires EOF capability");

pub const REPLICA_KEYSPACE: Error = Error::fixed("ERR Replica can't interact with the keyspace");

// --- REPLCONF
pub const FILTER_VALUES: Error = Error::fixed("ERR Missing rdb-filter-only values");

pub fn address_too_long(bytes: usize) -> Error {
    formatted(format_args!("ERR REPLCONF ip-address provided by replica instance is too long: {bytes} bytes"))
}

pub fn unknown_filter(name: &[u8]) -> Error {
    naming("ERR Unsupported rdb-filter-only option: ", name, "")
}

pub fn version_format(version: &[u8]) -> Error {
    naming("ERR Unrecognized version format: ", version, "")
}

pub fn old_replica(advice: &str) -> Error {
    Error::composed(&[b"ERR The release of the replica is too old for its primary. ", advice.as_bytes()])
}

pub fn unknown_replconf(option: &[u8]) -> Error {
    naming("ERR Unrecognized REPLCONF option: ", option, "")
}

// --- REPLICAOF
pub const REPLICAOF_IN_CLUSTER: Error = Error::fixed("ERR REPLICAOF not allowed in cluster mode.");
pub const REPLICAOF_FAILING_OVER: Error = Error::fixed("ERR REPLICAOF not allowed while failing over.");
pub const REPLICAOF_FROM_REPLICA: Error = Error::fixed("ERR Command is not valid when client is a replica.");
pub const PRIMARY_PORT: Error = Error::fixed("ERR Invalid master port");

// --- the guard of a server that has just started. Clients that follow a Sentinel know its code: they ask again who the
// primary is.
pub const GUARDED: Error = Error::fixed(
    "READONLY This server has just started and rejects writes until REPLICAOF assigns its role or sentinel-guard-ms expires.",
);
/// It has that code for the same reason.
pub const ISOLATED: Error = Error::fixed(
    "READONLY This primary is cut off from its Sentinels and replicas, and may have been replaced. To accept writes at the \
     risk of losing them, run REPLICAOF NO ONE",
);

// --- reads of data that are not the deployment's
pub const NEVER_SYNCED: Error = Error::fixed("LOADING This replica has not received the data of its primary yet");
pub const MOVING: Error = Error::fixed("LOADING This server is closed until `rubellite move` has cut over to it");
pub const SUPERSEDED: Error =
    Error::fixed("MASTERDOWN This server's data are outdated, because a switch or a cut-over has replaced its group");

// --- a rolling upgrade
pub fn older_node(node: &str, lacks: &str) -> Error {
    formatted(format_args!(
        "ERR Node {node} runs a release without {lacks}, or has not been seen upgraded. Upgrade every node first"
    ))
}

// --- WAIT and WAITAOF
pub const WAIT_ON_REPLICA: Error = Error::fixed(
    "ERR WAIT cannot be used with replica instances. Please also note that if a replica is configured to be writable \
     (which is not the default) writes to replicas are just local and are not propagated.",
);
pub const WAITAOF_ON_REPLICA: Error = Error::fixed(
    "ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are just local and \
     are not propagated.",
);
pub const WAITAOF_WITHOUT_AOF: Error =
    Error::fixed("ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled.");

// --- FAILOVER
pub const FAILOVER_NONE: Error = Error::fixed("ERR No failover in progress.");
pub const FAILOVER_TIMEOUT: Error = Error::fixed("ERR FAILOVER timeout must be greater than 0");
pub const FAILOVER_RUNNING: Error = Error::fixed("ERR FAILOVER already in progress.");
pub const FAILOVER_ON_REPLICA: Error = Error::fixed("ERR FAILOVER is not valid when server is a replica.");
pub const FAILOVER_NO_REPLICAS: Error = Error::fixed("ERR FAILOVER requires connected replicas.");
pub const FAILOVER_FORCE: Error =
    Error::fixed("ERR FAILOVER with force option requires both a timeout and target HOST and IP.");
pub const FAILOVER_TARGET: Error = Error::fixed("ERR FAILOVER target HOST and PORT is not a replica.");
pub const FAILOVER_OFFLINE: Error = Error::fixed("ERR FAILOVER target replica is not online.");
pub fn failover_without_type(replica: &str, values: &str) -> Error {
    formatted(format_args!("ERR FAILOVER target replica {replica} does not announce support for {values}."))
}
pub const FAILOVER_IN_CLUSTER: Error =
    Error::fixed("ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.");

// --- a restarted primary whose replicas have newer data
/// The reply to a Sentinel's PING: Sentinels of every make count it as no answer.
pub const STALE_PRIMARY: Error =
    Error::fixed("STALE This primary has restarted with less data than a replica and is waiting to be replaced");
/// Replicas of every make retry after this code.
pub const SYNC_WHILE_STALE: Error =
    Error::fixed("NOMASTERLINK Can't SYNC while this restarted primary may have less data than its replicas");
/// `repl-sync-guard`. Replicas of every make retry after this code.
pub const SYNC_GUARDED: Error =
    Error::fixed("NOMASTERLINK Can't SYNC because this primary may lack the replica's data (repl-sync-guard)");

// --- comparisons
pub const COMPARE_ON_REPLICA: Error = Error::fixed("ERR DURABILITY COMPARE is not valid when server is a replica");
pub const COMPARE_NOT_WRITING: Error = Error::fixed("ERR A comparison cannot start while writes are paused or refused");
pub const COMPARE_RUNNING: Error = Error::fixed("ERR A comparison is already in progress");
pub const COMPARE_EXPORTING: Error = Error::fixed("ERR A comparison cannot start while slots are being exported");
pub const COMPARE_BUCKET: Error = Error::fixed("ERR A bucket must be a number from 0 to 4095");

// --- durability replicated
pub const DURABILITY_OFF: Error = Error::fixed("ERR durability is not set to replicated");
pub const DURABILITY_MESSAGE: Error = Error::fixed("ERR Malformed durability message");
pub const WITNESS_IN_CLUSTER: Error = Error::fixed("ERR DURABILITY WITNESS not allowed in cluster mode.");
pub const FAILOVER_NOT_MEMBER: Error =
    Error::fixed("ERR FAILOVER requires a target that is a member of the durability roster.");
pub const MIGRATE_UNCOMMITTED: Error =
    Error::fixed("ERR MIGRATE is not allowed in a transaction or script with durability replicated");

pub fn cannot_commit(reason: &str) -> Error {
    formatted(format_args!("NOREPLICAS Writes cannot be committed: {reason}"))
}

pub fn cannot_lead(reason: &str) -> Error {
    formatted(format_args!("MASTERDOWN This primary cannot lead its group: {reason}"))
}

pub fn better_copy(address: &str) -> Error {
    formatted(format_args!(
        "ERR The server at {address} has a better copy of the data. Run DURABILITY FORCE there, or discard its writes with \
         DURABILITY FORCE ANYWAY"
    ))
}

pub fn cannot_take_over(reason: &str) -> Error {
    formatted(format_args!("ERR This server cannot become the primary: {reason}"))
}

pub const DURABILITY_STAYS: Error = Error::fixed(
    "ERR durability can be switched off only on the primary that leads, and then on its replicas. If none can lead, use DURABILITY FORCE first",
);
pub const NOT_WHILE_DURABLE: Error = Error::fixed(
    "ERR This would change data outside the replication stream, which durability replicated does not allow",
);

/// `REPLCONF set-rdb-client-id` names no RDB channel.
pub fn unknown_rdb_client(id: i64) -> Error {
    formatted(format_args!("ERR Unrecognized RDB client id {id}"))
}
