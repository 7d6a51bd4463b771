//! INFO as metrics, for Prometheus and whatever reads its format.
//!
//! ```text
//!   INFO everything ─► lines "name:value" ─► TABLE ─► # HELP, # TYPE, redis_<name> <value>
//!   CLUSTER INFO ───────┘                └─► commands, errors, databases, replicas, certificates, what a Sentinel watches:
//!                                            one metric, a label for each
//! ```
//!
//! Names are those under which dashboards for Redis know these figures (redis_exporter's), so they draw what this page tells. What
//! people have chosen, such as the code of a script's error, stays text: it is escaped in labels.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// How a figure behaves.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// It only grows. Its name ends in `_total`.
    Counter,
    Gauge,
    /// Its samples end in `_bucket`, `_sum` and `_count`.
    Histogram,
}

use Kind::{Counter, Gauge, Histogram};
use node::server::Server;

/// In which operation INFO has it, beside the metric's.
#[derive(Clone, Copy)]
enum Is {
    /// The same number.
    Same,
    /// Milliseconds, which become seconds.
    Millis,
    /// `ok` is 1, anything else 0.
    Ok,
    /// `up` is 1, anything else 0.
    Up,
    /// This word is 1, anything else 0.
    Word(&'static str),
    /// Like `Word`, but `none` has no sample.
    WordIfKnown(&'static str),
    /// The number of items between commas.
    Count,
}

use Is::{Count, Millis, Ok, Same, Up, Word, WordIfKnown};

/// The field of INFO, the name of the metric, and what it tells.
const TABLE: &[(&str, &str, Kind, Is, &str)] = &[
    ("uptime_in_seconds", "uptime_in_seconds", Gauge, Same, "Seconds since startup."),
    ("threads", "threads", Gauge, Same, "The most threads that execute commands."),
    ("threads_in_use", "threads_in_use", Gauge, Same, "Threads that the load needs now."),
    ("connected_clients", "connected_clients", Gauge, Same, "Connected clients, excluding replicas."),
    ("maxclients", "max_clients", Gauge, Same, "The maxclients limit."),
    ("blocked_clients", "blocked_clients", Gauge, Same, "Clients in a blocking command."),
    ("tracking_clients", "tracking_clients", Gauge, Same, "Clients with client-side caching enabled."),
    (
        "client_recent_max_input_buffer",
        "client_recent_max_input_buffer_bytes",
        Gauge,
        Same,
        "Largest recent query buffer.",
    ),
    (
        "client_recent_max_output_buffer",
        "client_recent_max_output_buffer_bytes",
        Gauge,
        Same,
        "Largest recent output buffer.",
    ),
    ("used_memory", "memory_used_bytes", Gauge, Same, "Memory in use."),
    ("used_memory_rss", "memory_used_rss_bytes", Gauge, Same, "Resident set size."),
    ("used_memory_peak", "memory_used_peak_bytes", Gauge, Same, "Peak memory in use."),
    ("used_memory_overhead", "memory_used_overhead_bytes", Gauge, Same, "Memory not used by the dataset."),
    ("used_memory_startup", "memory_used_startup_bytes", Gauge, Same, "Memory in use at startup."),
    ("used_memory_dataset", "memory_used_dataset_bytes", Gauge, Same, "Memory used by the dataset."),
    ("used_memory_vm_total", "memory_used_vm_total", Gauge, Same, "Memory used by the Lua interpreter."),
    ("used_memory_scripts", "memory_used_scripts_bytes", Gauge, Same, "Memory of cached scripts and functions."),
    ("number_of_cached_scripts", "number_of_cached_scripts", Gauge, Same, "Cached scripts."),
    ("number_of_functions", "number_of_functions", Gauge, Same, "Loaded functions."),
    ("maxmemory", "memory_max_bytes", Gauge, Same, "The maxmemory limit; 0 means none."),
    ("mem_fragmentation_ratio", "mem_fragmentation_ratio", Gauge, Same, "Resident set size divided by memory in use."),
    ("mem_clients_normal", "mem_clients_normal", Gauge, Same, "Bytes in client buffers."),
    ("mem_clients_slaves", "mem_clients_slaves", Gauge, Same, "Bytes in replica buffers."),
    (
        "mem_not_counted_for_evict",
        "mem_not_counted_for_eviction_bytes",
        Gauge,
        Same,
        "Memory not counted against maxmemory.",
    ),
    ("mem_working", "mem_working_bytes", Gauge, Same, "Working memory of commands, scripts and background jobs."),
    ("compressed_values", "compressed_values", Gauge, Same, "Values that are compressed."),
    ("compression_plain_bytes", "compression_plain_bytes", Gauge, Same, "Plain length of the compressed values."),
    ("compression_saved_bytes", "compression_saved_bytes", Gauge, Same, "Memory that compression saves."),
    ("mem_compression_cache", "mem_compression_cache_bytes", Gauge, Same, "Always 0."),
    ("total_compressions", "compressions_total", Counter, Same, "Values compressed."),
    ("total_decompressions", "decompressions_total", Counter, Same, "Values decompressed."),
    ("cgroup_memory_limit", "cgroup_memory_limit_bytes", Gauge, Same, "The container's memory limit; 0 means none."),
    ("lazyfree_pending_objects", "lazyfree_pending_objects", Gauge, Same, "Values waiting to be freed."),
    ("allocator_allocated", "allocator_allocated_bytes", Gauge, Same, "Bytes allocated by the allocator."),
    ("allocator_resident", "allocator_resident_bytes", Gauge, Same, "Bytes resident in the allocator."),
    ("tls_last_reload_status", "tls_last_reload_status", Gauge, Ok, "0 while changed TLS files cannot be used."),
    ("loading", "loading_dump_file", Gauge, Same, "Whether the dataset is loading."),
    ("rdb_changes_since_last_save", "rdb_changes_since_last_save", Gauge, Same, "Changes since the last snapshot."),
    ("rdb_bgsave_in_progress", "rdb_bgsave_in_progress", Gauge, Same, "Whether a snapshot is being written."),
    ("rdb_last_save_time", "rdb_last_save_timestamp_seconds", Gauge, Same, "Time of the last successful snapshot."),
    ("rdb_last_bgsave_status", "rdb_last_bgsave_status", Gauge, Ok, "Whether the last snapshot succeeded."),
    ("rdb_last_bgsave_time_sec", "rdb_last_bgsave_duration_sec", Gauge, Same, "Duration of the last snapshot."),
    ("rdb_last_cow_size", "rdb_last_cow_size_bytes", Gauge, Same, "Bytes copied on write in the last snapshot."),
    ("unsaved_keys", "unsaved_keys", Gauge, Same, "Keys that the last snapshot could not store."),
    ("aof_enabled", "aof_enabled", Gauge, Same, "Whether the AOF is enabled."),
    ("aof_rewrite_in_progress", "aof_rewrite_in_progress", Gauge, Same, "Whether an AOF rewrite is running."),
    ("aof_last_bgrewrite_status", "aof_last_bgrewrite_status", Gauge, Ok, "Whether the last AOF rewrite succeeded."),
    ("aof_last_write_status", "aof_last_write_status", Gauge, Ok, "Whether the last AOF write succeeded."),
    (
        "recovery_log_state",
        "recovery_log_behind",
        Gauge,
        Word("behind"),
        "Whether the disk is too slow for the recovery log.",
    ),
    (
        "recovery_log_state",
        "recovery_log_ended",
        Gauge,
        Word("ended"),
        "Whether the recovery log waits for the next snapshot.",
    ),
    (
        "recovery_log_load_status",
        "recovery_log_load_status",
        Gauge,
        Ok,
        "Whether the start has loaded the whole recovery log.",
    ),
    ("recovery_log_size", "recovery_log_size_bytes", Gauge, Same, "Size of the recovery log."),
    ("aof_current_size", "aof_current_size_bytes", Gauge, Same, "Size of the AOF."),
    ("aof_base_size", "aof_base_size_bytes", Gauge, Same, "Size of the AOF after the last rewrite."),
    ("disk_slow_calls", "disk_slow_calls_total", Counter, Same, "Disk calls that took two seconds or more."),
    ("disk_stall_seconds", "disk_stall_seconds", Gauge, Same, "Age of the oldest slow disk call that is running."),
    ("disk_free_bytes", "disk_free_bytes", Gauge, Same, "Free space where the AOF is, or else in the data directory."),
    ("disk_total_bytes", "disk_total_bytes", Gauge, Same, "Size of the data directory's file system."),
    ("durability_mode", "durability_replicated", Gauge, Word("replicated"), "Whether durability is set to replicated."),
    (
        "serving_state",
        "serving",
        Gauge,
        Word("open"),
        "Whether the role and the data of this server are beyond doubt, and its disk responds.",
    ),
    ("durability_state", "durability_leading", Gauge, Word("leading"), "Whether this primary commits writes."),
    ("durability_state", "durability_stalled", Gauge, Word("stalled"), "Whether this primary cannot commit."),
    ("durability_state", "durability_outside", Gauge, Word("outside"), "Whether this server is outside its roster."),
    ("durability_member", "durability_member", Gauge, Same, "Whether this copy holds every committed write."),
    ("durability_version", "durability_roster_version", Gauge, Same, "Version of the newest roster known."),
    ("durability_copies", "durability_copies", Gauge, Same, "In-sync copies, including the primary."),
    ("durability_min_copies", "durability_min_copies", Gauge, Same, "Copies that a commit needs."),
    ("durability_witnesses", "durability_witnesses", Gauge, Same, "Witnesses of the roster."),
    ("durability_witnesses_up", "durability_witnesses_up", Gauge, Same, "Witnesses that have answered lately."),
    ("group_members", "group_members", Gauge, Count, "Members in the list of the group."),
    ("group_state", "group_member", Gauge, Word("member"), "Whether this member has its copy and its vote."),
    ("group_state", "group_waiting", Gauge, Word("waiting"), "Whether this member knows no primary."),
    ("group_reason", "group_reason_none", Gauge, Word("none"), "Whether this member sees no fault in its group."),
    ("group_stale_standbys", "group_stale_standbys", Gauge, Count, "Standbys that do not replicate from this leader."),
    ("group_weakened", "group_weakened_settings", Gauge, Count, "Settings that are weaker than a group's defaults."),
    ("durability_committed_offset", "durability_committed_offset", Gauge, Same, "Offset that all in-sync copies have."),
    ("durability_held_clients", "durability_held_clients", Gauge, Same, "Clients whose replies are being held."),
    (
        "durability_fsync_ms",
        "durability_fsync_seconds",
        Gauge,
        Millis,
        "Duration of the last fsync that commits wait for.",
    ),
    ("durability_drops", "durability_drops_total", Counter, Same, "Members removed from the roster."),
    ("durability_diverged_files", "durability_diverged_files", Gauge, Same, "Whether files with lost writes are kept."),
    ("durability_closed_clients", "durability_closed_clients_total", Counter, Same, "Connections closed uncommitted."),
    ("archive_last_status", "archive_last_status", Gauge, Ok, "Whether archiving works."),
    ("archive_lag_seconds", "archive_lag_seconds", Gauge, Same, "Age of the oldest write that is not archived."),
    ("archive_lag_bytes", "archive_lag_bytes", Gauge, Same, "Bytes kept for the archive."),
    ("archive_last_base_time", "archive_last_base_timestamp_seconds", Gauge, Same, "Time of the newest base."),
    ("archive_last_base_status", "archive_last_base_status", Gauge, Ok, "Whether the last base was stored."),
    ("archive_restorable_time", "archive_restorable_timestamp_seconds", Gauge, Same, "Newest restorable time."),
    ("archive_restorable_age_seconds", "archive_restorable_age_seconds", Gauge, Same, "Its age; -1 on a replica."),
    ("archive_retention_status", "archive_retention_status", Gauge, Ok, "Whether expired objects were deleted."),
    ("archive_writer_epoch", "archive_writer_epoch", Gauge, Same, "The writer's epoch; 0 on other servers."),
    ("archive_uploaded_bytes", "archive_uploaded_bytes_total", Counter, Same, "Bytes uploaded to the archive."),
    ("archive_errors", "archive_errors_total", Counter, Same, "Failed accesses to the archive."),
    ("archive_gaps", "archive_gaps_total", Counter, Same, "Gaps left in the archive."),
    ("total_connections_received", "connections_received_total", Counter, Same, "Connections accepted."),
    ("rejected_connections", "rejected_connections_total", Counter, Same, "Connections rejected."),
    ("total_commands_processed", "commands_processed_total", Counter, Same, "Commands executed."),
    ("total_net_input_bytes", "net_input_bytes_total", Counter, Same, "Bytes read from the network."),
    ("total_net_output_bytes", "net_output_bytes_total", Counter, Same, "Bytes written to the network."),
    ("expired_keys", "expired_keys_total", Counter, Same, "Keys expired."),
    ("expired_fields", "expired_fields_total", Counter, Same, "Hash fields and set members expired."),
    (
        "expired_stale_perc",
        "expired_stale_percentage",
        Gauge,
        Same,
        "Estimated percentage of keys with a TTL that have expired but are not yet deleted.",
    ),
    ("evicted_keys", "evicted_keys_total", Counter, Same, "Keys evicted by maxmemory."),
    ("evicted_clients", "evicted_clients_total", Counter, Same, "Clients evicted by maxmemory-clients."),
    ("keyspace_hits", "keyspace_hits_total", Counter, Same, "Key lookups that found the key."),
    ("keyspace_misses", "keyspace_misses_total", Counter, Same, "Key lookups that missed."),
    ("total_error_replies", "total_error_replies_total", Counter, Same, "Error replies."),
    ("acl_access_denied_auth", "acl_access_denied_auth_total", Counter, Same, "Failed authentications."),
    ("pubsub_channels", "pubsub_channels", Gauge, Same, "Channels with subscribers."),
    ("pubsub_patterns", "pubsub_patterns", Gauge, Same, "Patterns with subscribers."),
    ("connected_slaves", "connected_slaves", Gauge, Same, "Connected replicas."),
    ("master_repl_offset", "master_repl_offset", Gauge, Same, "Replication offset."),
    ("repl_backlog_histlen", "repl_backlog_history_bytes", Gauge, Same, "Bytes in the replication backlog."),
    ("repl_backlog_size", "replication_backlog_bytes", Gauge, Same, "Capacity of the replication backlog."),
    ("repl_backlog_disk_bytes", "repl_backlog_disk_bytes", Gauge, Same, "Bytes of the replication backlog on disk."),
    ("repl_backlog_disk_status", "repl_backlog_disk_status", Gauge, Ok, "Whether the backlog can use the disk."),
    ("repl_throttled_ms", "repl_throttled_seconds_total", Counter, Millis, "Time that clients' writes were delayed."),
    ("repl_throttling", "repl_throttling", Gauge, Same, "Whether writes are being delayed for a lagging replica."),
    ("sync_full", "replica_resyncs_full", Gauge, Same, "Full syncs served to replicas."),
    ("sync_partial_ok", "replica_partial_resync_accepted", Gauge, Same, "Partial resyncs accepted."),
    ("sync_partial_err", "replica_partial_resync_denied", Gauge, Same, "Partial resyncs denied."),
    ("master_link_status", "master_link_up", Gauge, Up, "Whether the link to the primary is up."),
    ("master_last_io_seconds_ago", "master_last_io_seconds_ago", Gauge, Same, "Seconds since data from the primary."),
    ("master_sync_in_progress", "master_sync_in_progress", Gauge, Same, "Whether a full sync is being received."),
    ("slave_repl_offset", "slave_repl_offset", Gauge, Same, "Replication offset applied by this replica."),
    (
        "compare_last_status",
        "compare_last_status",
        Gauge,
        WordIfKnown("equal"),
        "Whether this replica's data equalled its primary's in the last comparison. Absent before the first.",
    ),
    ("used_cpu_sys", "cpu_sys_seconds_total", Counter, Same, "System CPU time."),
    ("used_cpu_user", "cpu_user_seconds_total", Counter, Same, "User CPU time."),
    ("used_cpu_busy_poll", "cpu_busy_poll_seconds_total", Counter, Same, "The part of the CPU time spent polling."),
    ("cluster_enabled", "cluster_enabled", Gauge, Same, "Whether cluster mode is enabled."),
    ("cluster_state", "cluster_state", Gauge, Ok, "Whether the cluster is up, as this node sees it."),
    ("cluster_slots_assigned", "cluster_slots_assigned", Gauge, Same, "Slots that have a primary."),
    ("cluster_slots_ok", "cluster_slots_ok", Gauge, Same, "Slots whose primary is reachable."),
    ("cluster_slots_pfail", "cluster_slots_pfail", Gauge, Same, "Slots whose primary is marked PFAIL."),
    ("cluster_slots_fail", "cluster_slots_fail", Gauge, Same, "Slots whose primary is marked FAIL."),
    ("cluster_slots_owned", "cluster_slots_owned", Gauge, Same, "Slots that this node owns."),
    ("cluster_known_nodes", "cluster_known_nodes", Gauge, Same, "Known cluster nodes."),
    ("cluster_nodes_pfail", "cluster_nodes_pfail", Gauge, Same, "Nodes marked PFAIL."),
    ("cluster_nodes_fail", "cluster_nodes_fail", Gauge, Same, "Nodes marked FAIL."),
    ("cluster_size", "cluster_size", Gauge, Same, "Primaries that have slots."),
    ("cluster_voters", "cluster_voters", Gauge, Same, "Nodes of a named cluster that vote."),
    ("cluster_voters_up", "cluster_voters_up", Gauge, Same, "Those of them that answer."),
    ("cluster_current_epoch", "cluster_current_epoch", Gauge, Same, "Current cluster epoch."),
    (
        "cluster_keys_set_aside",
        "cluster_keys_set_aside",
        Gauge,
        Same,
        "Keys kept from slots that were lost without a migration.",
    ),
    ("search_number_of_indexes", "search_number_of_indexes", Gauge, Same, "Search indexes."),
    ("search_indexing", "search_indexing", Gauge, Same, "Search indexes that are being built."),
    ("search_used_memory_indexes", "search_used_memory_indexes_bytes", Gauge, Same, "Memory of all search indexes."),
    ("search_open_cursors", "search_open_cursors", Gauge, Same, "Open cursors of aggregations."),
    ("sentinel_masters", "sentinel_masters", Gauge, Same, "Primaries that this Sentinel monitors."),
    ("sentinel_tilt", "sentinel_tilt", Gauge, Same, "Whether this Sentinel is in TILT mode."),
    ("site_unsettled", "site_unsettled", Gauge, Same, "Changes that an active-active site keeps for sending again."),
    ("site_tombstones", "site_tombstones", Gauge, Same, "Deleted keys and elements that are not collected yet."),
    ("site_memory", "site_memory_bytes", Gauge, Same, "Memory of a site's metadata."),
    ("site_backlog_bytes", "site_backlog_bytes", Gauge, Same, "Memory of unsettled changes and their tombstones."),
    (
        "site_backlog_limit",
        "site_backlog_limit_bytes",
        Gauge,
        Same,
        "Backlog beyond which a peer needs a full exchange.",
    ),
    ("site_sent_bytes", "site_sent_bytes_total", Counter, Same, "Bytes sent to other sites."),
    (
        "site_dropped_messages",
        "site_dropped_messages_total",
        Counter,
        Same,
        "Pub/Sub messages not sent to another site.",
    ),
    ("site_full_exchanges", "site_full_exchanges_total", Counter, Same, "Full exchanges sent to other sites."),
];

type Figure = (&'static str, &'static str, Kind, f64, &'static str);

/// Figures of many of one kind: the beginning of the field's name, the label that the rest becomes; then for each part of the
/// value the metric, its kind, what its number is divided by, and what it tells.
const FAMILIES: &[(&str, &str, &[Figure])] = &[
    (
        "db",
        "db",
        &[
            ("keys", "db_keys", Gauge, 1.0, "Keys in a database."),
            ("expires", "db_keys_expiring", Gauge, 1.0, "Keys with a TTL in a database."),
            ("avg_ttl", "db_avg_ttl_seconds", Gauge, 1e3, "Average TTL in a database."),
        ],
    ),
    (
        "cmdstat_",
        "cmd",
        &[
            ("calls", "commands_total", Counter, 1.0, "Calls of a command."),
            ("usec", "commands_duration_seconds_total", Counter, 1e6, "Total execution time of a command."),
            ("rejected_calls", "commands_rejected_calls_total", Counter, 1.0, "Calls rejected before execution."),
            ("failed_calls", "commands_failed_calls_total", Counter, 1.0, "Calls that returned an error."),
        ],
    ),
    (
        "search_index_",
        "index_name",
        &[
            ("docs", "search_index_num_docs", Gauge, 1.0, "Documents of an index on this server."),
            ("memory", "search_index_memory_bytes", Gauge, 1.0, "Memory of an index."),
            ("failures", "search_index_failures_total", Counter, 1.0, "Writes that could not be indexed."),
            ("pending_vectors", "search_index_pending_vectors", Gauge, 1.0, "Vectors that wait for the HNSW graph."),
            ("progress", "search_index_percent_indexed", Gauge, 1.0, "Progress of an index build, from 0 to 1."),
        ],
    ),
    ("errorstat_", "err", &[("count", "errors_total", Counter, 1.0, "Error replies by error code.")]),
    (
        "latency_percentiles_usec_",
        "cmd",
        &[
            ("p50", "latency_median_usec", Gauge, 1.0, "Median latency of a command in microseconds."),
            ("p99", "latency_p99_usec", Gauge, 1.0, "p99 latency of a command in microseconds."),
        ],
    ),
    (
        "slave",
        "slave",
        &[
            ("offset", "connected_slave_offset_bytes", Gauge, 1.0, "Replication offset acknowledged by a replica."),
            ("lag", "connected_slave_lag_seconds", Gauge, 1.0, "Seconds since a replica last acknowledged."),
        ],
    ),
    (
        "master",
        "master_name",
        &[
            ("status", "sentinel_master_status", Gauge, 1.0, "Whether a monitored primary is up."),
            ("slaves", "sentinel_master_slaves", Gauge, 1.0, "Replicas of a monitored primary."),
            ("sentinels", "sentinel_master_sentinels", Gauge, 1.0, "Sentinels that monitor a primary."),
        ],
    ),
    (
        "site_peer_",
        "peer",
        &[
            ("link", "site_peer_link_up", Gauge, 1.0, "Whether the link to another site is up."),
            (
                "lag_ms",
                "site_peer_lag_seconds",
                Gauge,
                1e3,
                "Age of the oldest change that a site has not acknowledged.",
            ),
            ("pending", "site_peer_pending", Gauge, 1.0, "Changes that a site has not acknowledged."),
        ],
    ),
];

/// What a server says of itself, as labels of a metric that is always 1.
const SELF: [&str; 6] = ["role", "redis_version", "rubellite_version", "redis_mode", "maxmemory_policy", "run_id"];

const UP_HELP: &str = "Always 1 while the server responds.";
const INSTANCE_HELP: &str = "Always 1; the labels describe the server.";
const SITE_HELP: &str = "Always 1 on an active-active site; the label is its name.";
/// The end of a certificate's `INFO` field, its metric, and its help.
const CERTIFICATE: [(&str, &str, &str); 2] = [
    ("expires_in_seconds", "tls_certificate_expires_in_seconds", "Seconds until a TLS certificate expires."),
    (
        "lifetime_seconds",
        "tls_certificate_lifetime_seconds",
        "Seconds from a TLS certificate's beginning to its expiry.",
    ),
];

const IMPAIRED: &str = "durability_impaired";
const IMPAIRED_HELP: &str = "1 for each impaired server: this one (no replica label), or a replica of this primary.";

const ACK: &str = "durability_replica_ack_seconds";
const ACK_HELP: &str = "A replica's time to acknowledge: the longest in a typical recent second.";
const REPLY_WAIT: &str = "reply_wait_seconds";
const REPLY_WAIT_HELP: &str = "How long held replies waited for the disk and the commit.";

/// One metric, as the reference manual lists it.
pub struct Metric {
    /// Without the prefix `redis_`.
    pub name: &'static str,
    pub kind: Kind,
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

/// Every metric that [`page`] can export, in its order.
pub fn all() -> Vec<Metric> {
    let metric = |name, kind, labels, help| Metric { name, kind, labels, help };
    let mut all = vec![metric("up", Gauge, &[][..], UP_HELP), metric("instance_info", Gauge, &SELF, INSTANCE_HELP)];
    all.push(metric("site_info", Gauge, &["site_name"], SITE_HELP));
    all.extend(TABLE.iter().map(|(_, name, kind, _, help)| metric(name, *kind, &[], help)));
    all.push(metric(IMPAIRED, Gauge, &["replica", "reason"], IMPAIRED_HELP));
    all.extend([metric(ACK, Gauge, &["replica"], ACK_HELP), metric(REPLY_WAIT, Histogram, &[], REPLY_WAIT_HELP)]);
    for (_, label, parts) in FAMILIES {
        all.extend(parts.iter().map(|(_, name, kind, _, help)| metric(name, *kind, std::slice::from_ref(label), help)));
    }
    all.extend(CERTIFICATE.map(|(_, name, help)| metric(name, Gauge, &["certificate"], help)));
    all
}

/// The page that is scraped. `open`: in the words of OpenMetrics.
pub fn page(server: &Server, open: bool) -> String {
    let mut info = super::everything(server);
    if let Some(node) = &server.cluster {
        let view = node.view();
        info.push_str(&String::from_utf8_lossy(&super::cluster::state(node, &view, &server.control.load().authority)));
        let _ = write!(info, "cluster_slots_owned:{}\r\n", view.slots_of(view.my_index()).len());
    }
    render(&info, open)
}

/// The labels of the impaired server that an `INFO` field names.
fn impaired_labels(field: &str, value: &str) -> Option<String> {
    if field == "durability_impairment" {
        return (value != "none").then(|| label("reason", value));
    }
    let (address, reason) = field.strip_prefix(IMPAIRED).and(value.strip_prefix("ip="))?.rsplit_once(",reason=")?;
    Some([label("replica", &address.replace(",port=", ":")), label("reason", reason)].join(","))
}

fn render(info: &str, open: bool) -> String {
    let fields: Vec<(&str, &str)> = info.lines().filter_map(|line| line.trim_end().split_once(':')).collect();
    let known: BTreeMap<&str, &str> = fields.iter().copied().collect();
    let mut page = Page { text: String::with_capacity(2 * info.len()), open };
    page.head("up", Gauge, UP_HELP);
    page.line("up", "", "1");
    page.head("instance_info", Gauge, INSTANCE_HELP);
    let labels = SELF.map(|name| label(name, known.get(name).unwrap_or(&"")));
    page.line("instance_info", &labels.join(","), "1");
    if let Some(name) = known.get("site_name") {
        page.head("site_info", Gauge, SITE_HELP);
        page.line("site_info", &label("site_name", name), "1");
    }
    for (field, name, kind, is, help) in TABLE {
        let Some(value) = known.get(field) else { continue };
        if matches!(is, WordIfKnown(_)) && *value == "none" {
            continue;
        }
        page.head(name, *kind, help);
        match is {
            Same => page.line(name, "", value.trim_end_matches('%')),
            Millis => page.line(name, "", &(value.parse().unwrap_or(0.0) / 1000.0_f64).to_string()),
            Ok => page.line(name, "", if *value == "ok" { "1" } else { "0" }),
            Up => page.line(name, "", if *value == "up" { "1" } else { "0" }),
            Count => page.line(name, "", &value.split_terminator(',').count().to_string()),
            Word(word) | WordIfKnown(word) => page.line(name, "", if value == word { "1" } else { "0" }),
        }
    }
    let impaired = BTreeSet::from_iter(fields.iter().filter_map(|(field, value)| impaired_labels(field, value)));
    if let Some(own) = known.get("durability_impairment") {
        page.head(IMPAIRED, Gauge, IMPAIRED_HELP);
        if *own == "none" {
            page.line(IMPAIRED, &label("reason", own), "0");
        }
        impaired.iter().for_each(|labels| page.line(IMPAIRED, labels, "1"));
        page.head(ACK, Gauge, ACK_HELP);
        // A replica that has reconnected can have two lines for a moment. The later one counts.
        let replicas = fields.iter().filter(|(field, _)| field.starts_with("durability_replica"));
        let times = BTreeMap::from_iter(replicas.filter_map(|(_, value)| {
            Some((format!("{}:{}", part_of(value, "ip")?, part_of(value, "port")?), part_of(value, "ack_usec")?))
        }));
        times.iter().for_each(|(address, micros)| page.line(ACK, &label("replica", address), &seconds(micros)));
    }
    reply_waits(&mut page, &known);
    for (prefix, name, parts) in FAMILIES {
        let members = fields.iter().filter_map(|(field, value)| Some((field.strip_prefix(prefix)?, *value)));
        let members: Vec<(String, &str)> = members
            .filter(|(_, value)| value.contains('='))
            .filter_map(|(rest, value)| match *prefix {
                // Databases are told as they are called elsewhere.
                "db" => Some((label(name, &format!("db{rest}")), value)),
                // The name of a primary may have commas in it, so its end is looked for from behind.
                "master" => {
                    let (primary, figures) = value.split_at(value.rfind(",status=")?);
                    Some((label(name, primary.strip_prefix("name=")?), figures))
                }
                _ => Some((label(name, rest), value)),
            })
            .collect();
        for (part, metric, kind, divisor, help) in *parts {
            let mut told = false;
            for (label, value) in &members {
                let Some(number) = part_of(value, part).and_then(number) else { continue };
                if !std::mem::replace(&mut told, true) {
                    page.head(metric, *kind, help);
                }
                page.line(metric, label, &(number / divisor).to_string());
            }
        }
    }
    CERTIFICATE.into_iter().for_each(|metric| certificates(&mut page, &known, metric));
    if open {
        page.text.push_str("# EOF\n");
    }
    page.text
}

/// The part `name` of a value such as `a=1,b=2`.
fn part_of<'v>(value: &'v str, name: &str) -> Option<&'v str> {
    value.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

fn seconds(micros: &str) -> String {
    format!("{:?}", micros.parse().unwrap_or(0.0) / 1e6_f64)
}

fn reply_waits(page: &mut Page, known: &BTreeMap<&str, &str>) {
    let (Some(totals), Some(buckets)) = (known.get("reply_waits"), known.get("reply_waits_up_to")) else { return };
    let [count, micros] = ["count", "usec"].map(|name| part_of(totals, name).unwrap_or("0"));
    page.head(REPLY_WAIT, Histogram, REPLY_WAIT_HELP);
    let buckets = buckets.split(',').filter_map(|it| it.split_once('=')).map(|(limit, count)| (seconds(limit), count));
    for (limit, count) in buckets.chain([("+Inf".to_owned(), count)]) {
        page.line(&format!("{REPLY_WAIT}_bucket"), &label("le", &limit), count);
    }
    page.line(&format!("{REPLY_WAIT}_sum"), "", &seconds(micros));
    page.line(&format!("{REPLY_WAIT}_count"), "", count);
}

/// A part of a field's value: digits, or what a Sentinel thinks of a primary.
fn number(text: &str) -> Option<f64> {
    match text {
        "ok" => Some(1.0),
        "sdown" | "odown" => Some(0.0),
        "up" => Some(1.0),
        "down" => Some(0.0),
        digits => digits.parse().ok(),
    }
}

/// Only those in use: INFO says 0 seconds for the others, which an alarm would take for expired.
fn certificates(page: &mut Page, known: &BTreeMap<&str, &str>, (suffix, metric, help): (&str, &str, &str)) {
    let in_use = ["server", "client", "ca"].into_iter().filter_map(|which| {
        let field = |name: &str| known.get(format!("tls_{which}_cert_{name}").as_str()).copied();
        field("serial").filter(|serial| *serial != "none")?;
        Some((which, field(suffix)?))
    });
    for (at, (which, seconds)) in in_use.enumerate() {
        if at == 0 {
            page.head(metric, Gauge, help);
        }
        page.line(metric, &label("certificate", which), seconds);
    }
}

struct Page {
    text: String,
    open: bool,
}

impl Page {
    fn head(&mut self, name: &str, kind: Kind, help: &str) {
        // OpenMetrics calls a counter without the end that its samples have.
        let name = if self.open && kind == Counter { name.trim_end_matches("_total") } else { name };
        let kind = match kind {
            Counter => "counter",
            Gauge => "gauge",
            Histogram => "histogram",
        };
        let _ = write!(self.text, "# HELP redis_{name} {help}\n# TYPE redis_{name} {kind}\n");
    }

    fn line(&mut self, name: &str, labels: &str, value: &str) {
        let (open, close) = if labels.is_empty() { ("", "") } else { ("{", "}") };
        let _ = writeln!(self.text, "redis_{name}{open}{labels}{close} {value}");
    }
}

fn label(name: &str, value: &str) -> String {
    format!("{name}=\"{}\"", value.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_impaired_replica_is_named_in_a_label() {
        let page = render("durability_impairment:none\ndurability_impaired0:ip=db3,port=6379,reason=disk-slow", false);
        assert!(page.contains("redis_durability_impaired{reason=\"none\"} 0\n"), "{page}");
        assert!(page.contains("redis_durability_impaired{replica=\"db3:6379\",reason=\"disk-slow\"} 1\n"), "{page}");
    }

    #[test]
    fn waits_are_a_histogram_and_each_replica_has_its_time() {
        let info = "reply_waits:count=3,usec=170000,mean_usec=56666\nreply_waits_up_to:100=1,1000000=2\n\
                    durability_impairment:none\ndurability_replica0:ip=b,port=1,ack_usec=180000\ndurability_replica1:ip=c,port=1";
        let page = render(info, false);
        let expected = "redis_reply_wait_seconds histogram\nredis_reply_wait_seconds_bucket{le=\"0.0001\"} 1\n\
                        redis_reply_wait_seconds_bucket{le=\"1.0\"} 2\nredis_reply_wait_seconds_bucket{le=\"+Inf\"} 3\n\
                        redis_reply_wait_seconds_sum 0.17\nredis_reply_wait_seconds_count 3\n";
        assert!(page.contains(expected), "{page}");
        assert!(page.contains("_ack_seconds{replica=\"b:1\"} 0.18\n") && !page.contains("c:1"), "{page}");
    }

    const INFO: &str = "# Server\r\nredis_version:7.2.4\r\nrun_id:ab\r\n# Stats\r\nkeyspace_hits:7\r\nexpired_stale_perc:1.50\r\n\
        rdb_last_bgsave_status:err\r\ndbsize:3\r\ncmdstat_get:calls=2,usec=30,rejected_calls=0,failed_calls=1\r\n\
        errorstat_MY\"\\CODE:count=4\r\ndb3:keys=5,expires=1,avg_ttl=1500\r\n\
        slave0:ip=127.0.0.1,port=7001,state=online,offset=99,lag=1,type=replica\r\ncluster_state:fail\r\n\
        master0:name=a,status=ok,status=odown,address=127.0.0.1:1,slaves=2,sentinels=3\r\nmaster_commands_missed:slaves=1\r\n\
        tls_server_cert_serial:0A\r\ntls_server_cert_expires_in_seconds:60\r\n\
        tls_server_cert_lifetime_seconds:600\r\ntls_last_reload_status:err\r\n\
        tls_client_cert_serial:none\r\ntls_client_cert_expires_in_seconds:0\r\n";

    #[test]
    fn figures_have_the_names_that_dashboards_know() {
        let page = render(INFO, false);
        for line in [
            "redis_up 1",
            "redis_keyspace_hits_total 7",
            "redis_expired_stale_percentage 1.50",
            "redis_rdb_last_bgsave_status 0",
            "redis_commands_total{cmd=\"get\"} 2",
            "redis_commands_duration_seconds_total{cmd=\"get\"} 0.00003",
            "redis_errors_total{err=\"MY\\\"\\\\CODE\"} 4",
            "redis_db_keys{db=\"db3\"} 5",
            "redis_db_avg_ttl_seconds{db=\"db3\"} 1.5",
            "redis_connected_slave_offset_bytes{slave=\"0\"} 99",
            "redis_cluster_state 0",
            "redis_sentinel_master_status{master_name=\"a,status=ok\"} 0",
            "redis_tls_certificate_expires_in_seconds{certificate=\"server\"} 60",
            "redis_tls_certificate_lifetime_seconds{certificate=\"server\"} 600",
            "redis_tls_last_reload_status 0",
        ] {
            assert!(page.lines().any(|found| found == line), "{line} is missing in\n{page}");
        }
        assert!(!page.contains("\"client\"") && !page.contains("missed"), "{page}");
        assert!(page.contains("# TYPE redis_keyspace_hits_total counter\n") && !page.contains("# EOF"));
    }

    #[test]
    fn the_lists_of_a_group_are_counted() {
        let page = render("group_members:a:1,[::1]:2,c:3\r\ngroup_weakened:\r\ngroup_state:waiting\r\n", false);
        for line in ["members 3", "weakened_settings 0", "waiting 1", "member 0"] {
            assert!(page.contains(&format!("\nredis_group_{line}\n")), "{line} is missing in\n{page}");
        }
    }

    #[test]
    fn each_metric_is_told_once_and_in_one_piece() {
        for open in [false, true] {
            let page = render(INFO, open);
            let types: Vec<&str> = page.lines().filter(|line| line.starts_with("# TYPE")).collect();
            let mut once = types.clone();
            once.sort_unstable();
            once.dedup();
            assert_eq!(types.len(), once.len());
            assert_eq!(page.ends_with("# EOF\n"), open);
        }
        assert!(render(INFO, true).contains("# TYPE redis_keyspace_hits counter\nredis_keyspace_hits_total 7\n"));
    }

    #[test]
    fn every_field_is_one_of_info() {
        let node = crate::testing::Node::start("site-name eu");
        *node.server.files.space.lock() = Some(platform::disk::Space { free: 1, total: 2 });
        let info = super::super::everything(node.server);
        // Those that only some servers have.
        let rare = [
            "aof_current",
            "aof_base",
            "archive_",
            "master_l",
            "master_s",
            "slave_repl_offset",
            "cluster_",
            "sentinel_",
            "durability_",
            "group_",
        ];
        for (field, ..) in TABLE.iter().filter(|(field, ..)| !rare.iter().any(|rare| field.starts_with(rare))) {
            assert!(info.lines().any(|line| line.split(':').next() == Some(field)), "{field}");
        }
    }
}
