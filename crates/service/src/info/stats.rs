//! `# Stats`: what the server has done since it started, or since CONFIG RESETSTAT.

use pubsub::Kind;

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let server = page.server;
    let totals = server.stats.totals();
    let rates = server.stats.rates();
    let kbps = |bytes: u64| format!("{:.2}", bytes as f64 / 1024.0);
    page.field("total_connections_received", totals.connections);
    page.field("total_commands_processed", totals.processed);
    page.field("instantaneous_ops_per_sec", rates.commands);
    page.field("total_net_input_bytes", totals.bytes_in + totals.repl_bytes_in);
    page.field("total_net_output_bytes", totals.bytes_out + totals.repl_bytes_out);
    page.field("total_net_repl_input_bytes", totals.repl_bytes_in);
    page.field("total_net_repl_output_bytes", totals.repl_bytes_out);
    page.absent(&["total_net_cluster_slot_import_bytes", "total_net_cluster_slot_export_bytes"]);
    page.field("instantaneous_input_kbps", kbps(rates.bytes_in));
    page.field("instantaneous_output_kbps", kbps(rates.bytes_out));
    page.field("instantaneous_input_repl_kbps", kbps(rates.repl_bytes_in));
    page.field("instantaneous_output_repl_kbps", kbps(rates.repl_bytes_out));
    page.field("rejected_connections", totals.rejected_connections);
    page.field("sync_full", totals.sync_full);
    page.field("sync_partial_ok", totals.sync_partial_ok);
    page.field("sync_partial_err", totals.sync_partial_err);
    page.field("expired_keys", totals.expired);
    page.field("expired_fields", totals.expired_fields);
    // What Redis calls them.
    page.field("expired_subkeys", totals.expired_fields);
    page.field("expired_stale_perc", format_args!("{:.2}", server.stats.lifetimes.stale_percentage()));
    page.field("expired_keys_with_volatile_items_stale_perc", "0.00");
    page.field("expired_time_cap_reached_count", totals.expiry_cut_short);
    page.field("expire_cycle_cpu_milliseconds", totals.expiry_nanos / 1_000_000);
    page.field("evicted_keys", totals.evicted);
    page.field("evicted_clients", totals.evicted_clients);
    page.field("evicted_scripts", server.stats.evicted_scripts(server.scripts.evicted()));
    page.field("scripts_out_of_memory", totals.scripts_out_of_memory);
    page.field("scripts_too_deep", totals.scripts_too_deep);
    page.field("scripts_out_of_time", totals.scripts_out_of_time);
    let (total, current) = server.pressure.exceeded_millis(server.engine.now().0);
    page.field("total_eviction_exceeded_time", total);
    page.field("current_eviction_exceeded_time", current);
    page.field("keyspace_hits", totals.hits);
    page.field("keyspace_misses", totals.misses);
    page.field("pubsub_channels", server.pubsub.count(Kind::Channel));
    page.field("pubsub_patterns", server.pubsub.count(Kind::Pattern));
    page.field("pubsubshard_channels", server.pubsub.count(Kind::Shard));
    // The start of a snapshot stands for a fork.
    let history = server.persistence.status().history;
    page.field("latest_fork_usec", history.last_start_nanos / 1000);
    page.field("total_forks", history.started);
    page.field("migrate_cached_sockets", server.host.migration_sockets());
    page.field("slave_expires_tracked_keys", server.replication.local_expiry_count());
    page.field("active_defrag_hits", totals.defrag_hits);
    page.field("active_defrag_misses", totals.defrag_misses);
    page.field("active_defrag_key_hits", totals.defrag_key_hits);
    page.field("active_defrag_key_misses", totals.defrag_key_misses);
    page.field("total_active_defrag_time", totals.defrag_nanos / 1_000_000);
    page.field("current_active_defrag_time", server.stats.defrag_pass_nanos.get() / 1_000_000);
    page.field("tracking_total_keys", server.engine.tracked().keys());
    page.field("tracking_total_items", server.engine.tracked().readers());
    page.field("tracking_total_prefixes", server.clients.tracking.prefixes());
    page.field("unexpected_error_replies", totals.unexpected_errors);
    page.field("total_error_replies", totals.errors);
    page.absent(&["dump_payload_sanitizations"]);
    page.field("total_reads_processed", totals.reads);
    page.field("total_writes_processed", totals.writes);
    let threads = server.clients.mailboxes.len() > 1;
    page.field("io_threaded_reads_processed", if threads { totals.reads } else { 0 });
    page.field("io_threaded_writes_processed", if threads { totals.writes } else { 0 });
    page.absent(&["io_threaded_freed_objects", "io_threaded_accept_processed", "io_threaded_poll_processed"]);
    page.absent(&["io_threaded_total_prefetch_batches", "io_threaded_total_prefetch_entries"]);
    page.field("client_query_buffer_limit_disconnections", totals.query_limit_disconnections);
    page.field("client_output_buffer_limit_disconnections", totals.output_limit_disconnections);
    page.absent(&["reply_buffer_shrinks", "reply_buffer_expands"]);
    page.field("eventloop_cycles", totals.turns);
    page.field("eventloop_duration_sum", totals.loop_nanos / 1000);
    page.field("eventloop_duration_cmd_sum", totals.command_nanos / 1000);
    page.field("instantaneous_eventloop_cycles_per_sec", rates.turns);
    page.field("instantaneous_eventloop_duration_usec", rates.loop_nanos.checked_div(rates.turns).unwrap_or(0) / 1000);
    page.field("acl_access_denied_auth", totals.acl_denied_auth);
    page.field("acl_access_denied_cmd", totals.acl_denied_cmd);
    page.field("acl_access_denied_key", totals.acl_denied_key);
    page.field("acl_access_denied_channel", totals.acl_denied_channel);
    page.field("acl_access_denied_tls_cert", totals.acl_denied_certificate);
    page.field("acl_access_denied_db", totals.acl_denied_db);
}
