//! Primary and replica.

use command::family::{self, Family};

use super::{GB, INT_MAX, LONG_MAX, MB, SIZE_MAX};
use crate::kind::{Endpoint, Period, YES_NO, anything, choice, int, memory, optional_text, primary, text};
use crate::reason::Reason;

choice! {
    /// What a replica does with its own data while it receives a full copy without a file.
    DisklessLoad {
        /// Receive a file first.
        Disabled = "disabled",
        /// Without a file when there is no data yet.
        OnEmptyDb = "on-empty-db",
        /// Keep the old data and serve it until the new is complete.
        Swapdb = "swapdb",
        /// Drop the old data first.
        FlushBeforeLoad = "flush-before-load",
    }
}

choice! {
    /// The best codec that a replication link may use.
    ReplCompression {
        No = "no",
        /// The same as `lz4`.
        Yes = "yes",
        Lz4 = "lz4",
        Zstd = "zstd",
    }
}

choice! {
    /// What to do about a replicated command that fails.
    PropagationErrorBehavior {
        /// The replica stops there, keeps what it has, and asks for a whole copy.
        Stop = "stop",
        /// It goes on without.
        Ignore = "ignore",
        /// The process ends.
        Panic = "panic",
        /// It ends, except while it loads its append-only file.
        PanicOnReplicas = "panic-on-replicas",
    }
}

choice! {
    /// What a reply waits for.
    Durability {
        /// Not for replicas.
        Async = "async",
        /// For every in-sync replica.
        Replicated = "replicated",
    }
}

choice! {
    /// Who chooses the primary of a durable group that has no complete copy left.
    DurabilityRecovery {
        /// An operator, with `DURABILITY FORCE`.
        Manual = "manual",
        /// The servers, once all in-sync copies are back.
        Automatic = "automatic",
    }
}

section! {
    /// Replication.
    Replication in replication;

    /// Host and port of the primary to replicate. At run time use the `REPLICAOF` command.
    replicaof: Option<Endpoint> = None => "replicaof" | "slaveof", primary(), [immutable, per_process];
    /// ACL user with which a replica authenticates to its primary.
    primaryuser: Option<Vec<u8>> = None => "primaryuser" | "masteruser", optional_text(anything),
        [sensitive, per_process];
    /// Password with which a replica authenticates to its primary.
    primaryauth: Option<Vec<u8>> = None => "primaryauth" | "masterauth", optional_text(anything),
        [sensitive, per_process];
    /// Serve possibly stale reads while the link to the primary is down.
    replica_serve_stale_data: bool = true => "replica-serve-stale-data" | "slave-serve-stale-data", YES_NO, [shared];
    /// Reject client writes on a replica.
    replica_read_only: bool = true => "replica-read-only" | "slave-read-only", YES_NO;
    /// Stream the snapshot of a full sync to replicas without writing it to disk.
    repl_diskless_sync: bool = true => "repl-diskless-sync", YES_NO, [shared];
    /// Seconds to wait for more replicas before a diskless sync starts.
    repl_diskless_sync_delay: u32 = 5 => "repl-diskless-sync-delay", int(0, INT_MAX), [shared];
    /// Start a diskless sync as soon as this many replicas are waiting; 0 always waits for the delay.
    repl_diskless_sync_max_replicas: u32 = 0 => "repl-diskless-sync-max-replicas", int(0, INT_MAX), [shared];
    /// Whether a replica loads a full sync directly from the socket, and what happens to its old data.
    repl_diskless_load: DisklessLoad = DisklessLoad::Disabled => "repl-diskless-load", choice(), [denied_while_loading];
    /// Send the snapshot of a diskless full sync over a second connection, so that the replica buffers the stream meanwhile. Both
    /// sides must enable it.
    dual_channel_replication_enabled: bool = false => "dual-channel-replication-enabled", YES_NO, [shared];
    /// Compress full syncs and the replication stream with `lz4` (also `yes`) or `zstd`. A link uses the weaker setting of its two ends,
    /// and reconnects when that changes.
    repl_compression: ReplCompression = ReplCompression::No => "repl-compression", choice(), [shared];
    /// Seconds between pings to replicas.
    repl_ping_replica_period: u32 = 10 => "repl-ping-replica-period" | "repl-ping-slave-period", int(1, INT_MAX),
        [shared];
    /// Seconds without traffic after which a replication link is closed.
    repl_timeout: u32 = 60 => "repl-timeout", int(1, INT_MAX), [shared];
    /// Disable `TCP_NODELAY` on replica connections: fewer packets, more lag.
    repl_disable_tcp_nodelay: bool = false => "repl-disable-tcp-nodelay", YES_NO, [shared];
    /// Size of the replication backlog, used for partial resynchronization.
    repl_backlog_size: u64 = 10 * MB => "repl-backlog-size", memory(1, SIZE_MAX), [shared], takes Backlog;
    /// Maximum backlog kept in temporary files in `dir` for replicas that are far behind or disconnected, and at most half of the free
    /// space; 0 keeps it all in memory.
    repl_backlog_disk_size: u64 = 4 * GB => "repl-backlog-disk-size", memory(0, SIZE_MAX), [shared];
    /// Slow writes down to a lagging replica's pace when the backlog on disk is three quarters full. Not with an explicit
    /// `client-output-buffer-limit replica`.
    repl_throttle: bool = true => "repl-throttle", YES_NO, [shared];
    /// Seconds without replicas after which the backlog is freed; 0 never frees it. It is kept under Sentinel, and in a shard with other nodes.
    repl_backlog_ttl: u64 = 3600 => "repl-backlog-ttl", int(0, LONG_MAX), [shared];
    /// Maximum snapshot data buffered for the slowest replica during a diskless sync; at least 1 MB is used.
    repl_spool_limit: u64 = 16 * MB => "repl-spool-limit", memory(0, SIZE_MAX), [shared];
    /// For a migration: refuse a full sync, as a replica or as a primary, that would replace the replica's data with an
    /// empty, older or unrelated data set.
    repl_sync_guard: bool = false => "repl-sync-guard", YES_NO, [per_process];
    /// Maximum replication stream that a replica buffers during a dual-channel sync; 0 uses the hard limit of
    /// `client-output-buffer-limit replica`.
    replica_full_sync_buffer_limit: u64 = 0 => "replica-full-sync-buffer-limit", memory(0, SIZE_MAX), [shared];
    /// The modules that every Redis replica has, as one argument with the names of `MODULE LIST`: `"ReJSON bf timeseries"`. A Redis
    /// replica is sent no data of other modules. It applies from a replica's next connection.
    redis_replica_modules: Vec<u8> = Vec::new() => "redis-replica-modules", text(module_names), [shared];
    /// Priority for promotion by Sentinel: the lowest value wins; 0 is never promoted.
    replica_priority: u32 = 100 => "replica-priority" | "slave-priority", int(0, INT_MAX), [per_process];
    /// Let Sentinel report this replica to clients.
    replica_announced: bool = true => "replica-announced", YES_NO, [per_process];
    /// IP address that this replica announces to its primary.
    replica_announce_ip: Option<Vec<u8>> = None => "replica-announce-ip" | "slave-announce-ip",
        optional_text(anything), [per_process, announces];
    /// Port that this replica announces to its primary; 0 announces the real one.
    replica_announce_port: u16 = 0 => "replica-announce-port" | "slave-announce-port", int(0, 65535),
        [per_process, announces];
    /// Do not evict on a replica; apply the primary's evictions only.
    replica_ignore_maxmemory: bool = true => "replica-ignore-maxmemory" | "slave-ignore-maxmemory", YES_NO, [shared];
    /// Free the old data in the background at a full sync.
    replica_lazy_flush: bool = true => "replica-lazy-flush" | "slave-lazy-flush", YES_NO, [shared];
    /// Keep applying the primary's writes when they cannot be persisted.
    replica_ignore_disk_write_errors: bool = false => "replica-ignore-disk-write-errors", YES_NO;
    /// Reject writes unless this many replicas are within `min-replicas-max-lag`; 0 disables the check.
    min_replicas_to_write: u32 = 0 => "min-replicas-to-write" | "min-slaves-to-write", int(0, INT_MAX), [shared];
    /// Maximum lag, in seconds, of a replica that counts for `min-replicas-to-write`.
    min_replicas_max_lag: u32 = 10 => "min-replicas-max-lag" | "min-slaves-max-lag", int(0, INT_MAX), [shared];
    /// With `replicated`, a reply is sent only when every in-sync replica has the writes that it reveals, and a failover loses none
    /// of them. Set it on every server of the deployment.
    durability: Durability = Durability::Async => "durability", choice();
    /// With `durability replicated`: how many in-sync copies, including the primary, a commit needs. 0 means two once
    /// there have been three, and otherwise one. Unless it is set, a group needs half of its members, rounded up.
    durability_min_copies: u32 = 0 => "durability-min-copies", int(0, 32), [shared];
    /// With `durability replicated`: what a shard does when no copy can prove that it is complete, as after a power failure of all
    /// its servers. With `manual` it waits for `DURABILITY FORCE`. With `automatic` the best copy resumes once all in-sync copies are back, and
    /// acknowledged writes that none of them had on disk are lost. Set it on every server.
    durability_recovery: DurabilityRecovery = DurabilityRecovery::Manual => "durability-recovery", choice(), [shared];
    /// With `durability replicated`: milliseconds after which a replica that owes an acknowledgement is no longer in sync.
    durability_timeout: u32 = 1000 => "durability-timeout", int(200, 600_000), [shared];
    /// Time between two comparisons of a primary's data with its replicas and its archive: seconds, or a number with `m`, `h` or `d`.
    /// 0 disables them. The default in a group or a named cluster is `1d`. The first runs at most an hour after a start or promotion.
    compare_interval: u64 = 0 => "compare-interval", Period::OrZero, [shared];
    /// What a replica does when a replicated command is unknown or fails: drop the link and request a full sync (`stop`),
    /// skip the command, or exit.
    propagation_error_behavior: PropagationErrorBehavior = PropagationErrorBehavior::Stop =>
        "propagation-error-behavior", choice(), [shared];
    /// Milliseconds after startup during which a primary rejects writes, unless `REPLICAOF` sets its role first; 0 disables
    /// it. Protects a primary that Sentinel may have replaced while it was down.
    sentinel_guard_ms: u64 = 0 => "sentinel-guard-ms", int(0, LONG_MAX), takes Guard;
    /// Suspend expiration and eviction while a tool imports data (see `CLIENT IMPORT-SOURCE`).
    import_mode: bool = false => "import-mode", YES_NO;
    /// The address of the source that `rubellite move` is copying. It implies `import-mode`, and closes the server: commands on data
    /// get `LOADING`, except after `CLIENT IMPORT-SOURCE ON`.
    moving_from: Option<Vec<u8>> = None => "moving-from", optional_text(one_line), [shared];
    /// Where `rubellite move` records a cut-over, so that a rerun neither repeats nor undoes it.
    move_record: Option<Vec<u8>> = None => "move-record", optional_text(one_line), [shared];
    /// Slow writes down while a replica's output buffer grows.
    repl_throttling_enabled: bool = false => "repl-throttling-enabled", YES_NO,
        accepted "Use `repl-throttle`, which is on by default.";
    /// Send the snapshot of a full sync on a second connection, in the protocol of Redis.
    repl_rdb_channel: bool = true => "repl-rdb-channel", YES_NO, [hidden],
        accepted "Use `dual-channel-replication-enabled`.";
}

impl Replication {
    /// Whether expiration and eviction are suspended for an import.
    #[inline]
    pub fn is_importing(&self) -> bool {
        self.import_mode || self.moving_from.is_some()
    }
}

/// For a text that `INFO` shows.
fn one_line(text: &[u8]) -> Result<(), Reason> {
    (!text.iter().any(u8::is_ascii_control)).ok_or(Reason::fixed("it must not contain control characters"))
}

fn module_names(names: &[u8]) -> Result<(), Reason> {
    if names.split(u8::is_ascii_whitespace).all(|name| name.is_empty() || Family::named(name).is_some()) {
        return Ok(());
    }
    let known: Vec<&str> = family::all().map(|family| family.module).collect();
    Err(Reason::new(format!("argument(s) must be among the built-in modules: {}", known.join(", "))))
}
