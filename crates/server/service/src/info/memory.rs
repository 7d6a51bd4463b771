//! `# Memory`: what the process uses, in the peers' accounting.
//!
//! [`Figures`] says what `used_memory` consists of.

use node::server::memory::{Figures, percent};

use super::Page;

/// About what the sections behind this one take.
const REST: usize = 8 * 1024;

pub(super) fn write(page: &mut Page<'_>) {
    let server = page.server;
    let config = page.control.config.clone();
    let figures = Figures::of(server);
    let memory = figures.facts;
    let facts = server.host.process();
    page.bytes("used_memory", memory.used);
    page.bytes("used_memory_rss", memory.rss);
    page.bytes("used_memory_peak", memory.peak);
    page.field("used_memory_peak_perc", format_args!("{:.2}%", percent(memory.used, memory.peak)));
    page.field("used_memory_overhead", figures.overhead());
    page.field("used_memory_startup", figures.startup);
    page.field("used_memory_dataset", figures.dataset());
    let dataset = percent(figures.dataset(), figures.beyond_startup());
    page.field("used_memory_dataset_perc", format_args!("{:.2}%", dataset));
    page.field("allocator_allocated", memory.allocated);
    page.field("allocator_active", memory.active);
    page.field("allocator_resident", memory.resident);
    page.absent(&["allocator_muzzy"]);
    page.bytes("total_system_memory", facts.system_memory);
    page.bytes("cgroup_memory_limit", server.host.memory_limit().unwrap_or(0));
    let (scripts, functions) = (&page.server.scripts, &page.server.functions);
    let cached = scripts.source_bytes();
    let (libraries, code) = functions.code_size();
    // What scripts have used last stays with their thread, for the next one. As in Redis, compiled scripts belong to the VM.
    let eval = server.stats.sum(|counters| &counters.script_memory) + (scripts.bytes() as u64).saturating_sub(cached);
    let vm = eval + functions.libraries.memory() as u64;
    page.field("used_memory_vm_eval", eval);
    page.bytes("used_memory_lua", eval);
    page.field("used_memory_scripts_eval", cached);
    page.field("number_of_cached_scripts", scripts.len());
    page.field("number_of_functions", functions.libraries.counts().1);
    page.field("number_of_libraries", libraries);
    page.field("used_memory_vm_functions", vm - eval);
    page.bytes("used_memory_vm_total", vm);
    page.field("used_memory_functions", code);
    page.bytes("used_memory_scripts", cached + code as u64);
    page.bytes("maxmemory", config.memory_limit());
    page.field("maxmemory_policy", config.memory.maxmemory_policy.name());
    if config.memory_limit() != config.memory.maxmemory {
        page.field("maxmemory_source", "container");
    }
    page.field("allocator_frag_ratio", format_args!("{:.2}", figures.fragmentation()));
    page.field("allocator_frag_bytes", memory.active.saturating_sub(memory.allocated));
    page.field("allocator_rss_ratio", format_args!("{:.2}", figures.allocator_rss()));
    page.field("allocator_rss_bytes", memory.resident as i64 - memory.active as i64);
    page.field("rss_overhead_ratio", format_args!("{:.2}", figures.rss_overhead()));
    page.field("rss_overhead_bytes", memory.rss as i64 - memory.resident as i64);
    page.field("mem_fragmentation_ratio", format_args!("{:.2}", figures.whole()));
    page.field("mem_fragmentation_bytes", memory.rss as i64 - memory.used as i64);
    page.field("mem_not_counted_for_evict", figures.not_counted());
    page.field("mem_counted_for_evict", figures.counted);
    page.field("mem_keyspace", figures.keyspace);
    page.field("mem_working", figures.working());
    let of_snapshots = server.persistence.exports.memory() + server.persistence.transfers.memory();
    page.field("mem_working_snapshots", of_snapshots + server.persistence.comparisons.memory());
    page.field("mem_replication_backlog", figures.backlog);
    page.field("mem_total_replication_buffers", figures.backlog + figures.stream + figures.buffered);
    page.field("mem_replicas_repl_buffer", figures.buffered);
    page.field("mem_clients_slaves", figures.replicas + figures.stream);
    page.field("mem_clients_normal", figures.clients);
    let links = server.cluster.as_ref().map_or(0, |node| node.ask(::cluster::Cluster::link_memory));
    page.field("mem_cluster_links", links);
    page.absent(&["mem_cluster_slot_import", "mem_cluster_slot_export"]);
    page.field("mem_aof_buffer", figures.aof);
    page.field("mem_allocator", &facts.allocator);
    page.absent(&["mem_overhead_db_hashtable_rehashing"]);
    page.field("active_defrag_running", server.stats.defrag_effort.get());
    page.field("lazyfree_pending_objects", server.host.pending_garbage());
    page.field("lazyfreed_objects", server.stats.totals().lazy_freed);
    let compression = &server.engine.compression.compressor.totals;
    page.field("value_compression", if config.memory.value_compression { "yes" } else { "no" });
    page.field("compressed_values", compression.values.get());
    page.field("compression_plain_bytes", compression.plain_bytes.get());
    page.field("compression_saved_bytes", compression.saved_bytes.get());
    page.field("compression_dictionaries", compression.dictionaries.get());
    page.field("mem_compression_dictionaries", compression.dictionary_bytes.get());
    page.absent(&["mem_compression_cache"]);
    page.field("total_compressions", compression.compressions.get());
    page.field("total_compressions_rejected", compression.rejections.get());
    page.field("total_decompressions", compression.decompressions.get());
    // The figures stand: the rest of the page may have its memory at once.
    page.text.reserve(REST);
}
