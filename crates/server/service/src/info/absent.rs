//! Fields of the peers' INFO that never change here, with the reason; `docs/reference/info.md` repeats the list.
//!
//! Tools look for fields by name, so they are there; but whoever draws one of these draws nothing.

use super::Page;

const SLOTS: &str = "Not counted separately. `CLIENT LIST` shows the traffic of a running slot migration.";
const MODULES: &str = "Modules cannot be loaded.";
const THREADS: &str = "Every thread reads, executes and writes for its own clients.";
const REPLIES: &str = "Reply buffers are not resized periodically.";

/// Each field with its value and the reason, by name.
pub const ABSENT: &[(&str, &str, &str)] = &[
    ("allocator_muzzy", "0", "The allocator keeps no muzzy pages."),
    ("current_cow_size_age", "0", "`current_cow_size` is always current."),
    ("dump_payload_sanitizations", "0", "Payloads are always fully validated."),
    ("eventloop_duration_aof_sum", "0", "AOF writes are shared between threads and not timed per event loop."),
    ("io_threaded_accept_processed", "0", THREADS),
    ("io_threaded_freed_objects", "0", THREADS),
    ("io_threaded_poll_processed", "0", THREADS),
    ("io_threaded_reads_pending", "0", THREADS),
    ("io_threaded_total_prefetch_batches", "0", THREADS),
    ("io_threaded_total_prefetch_entries", "0", THREADS),
    ("io_threaded_writes_pending", "0", THREADS),
    ("mem_cluster_slot_export", "0", SLOTS),
    ("mem_cluster_slot_import", "0", SLOTS),
    ("mem_compression_cache", "0", "A value that is read often is stored plain instead of cached."),
    ("mem_overhead_db_hashtable_rehashing", "0", "Hash tables grow in place, without a second table."),
    ("module_fork_in_progress", "0", MODULES),
    ("module_fork_last_cow_size", "0", MODULES),
    ("redis_git_dirty", "0", "`redis_build_id` identifies the build."),
    ("redis_git_sha1", "00000000", "`redis_build_id` identifies the build."),
    ("reply_buffer_expands", "0", REPLIES),
    ("reply_buffer_shrinks", "0", REPLIES),
    ("total_net_cluster_slot_export_bytes", "0", SLOTS),
    ("total_net_cluster_slot_import_bytes", "0", SLOTS),
];

impl Page<'_> {
    /// Adds fields that never change, in the order of the page.
    pub fn absent(&mut self, names: &[&str]) {
        for name in names {
            let known = ABSENT.binary_search_by_key(name, |(absent, ..)| absent);
            debug_assert!(known.is_ok(), "{name} has no reason");
            self.field(name, known.map_or("0", |at| ABSENT[at].1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ABSENT;

    #[test]
    fn the_table_is_sorted() {
        assert!(ABSENT.is_sorted_by_key(|(name, ..)| *name));
    }

    /// Whoever adds a field with a constant is sent here.
    #[test]
    fn no_other_field_is_a_constant() {
        let sections = [
            include_str!("clients.rs"),
            include_str!("debug.rs"),
            include_str!("keyspace.rs"),
            include_str!("memory.rs"),
            include_str!("persistence.rs"),
            include_str!("server.rs"),
            include_str!("stats.rs"),
        ];
        for line in sections.iter().flat_map(|text| text.lines()) {
            let Some((_, value)) = line.split_once("page.field(\"").and_then(|(_, rest)| rest.split_once(", ")) else {
                continue;
            };
            let constant = value.starts_with(|c: char| c.is_ascii_digit()) || value.starts_with("\"0");
            assert!(!constant || KNOWN.iter().any(|name| line.contains(name)), "{}", line.trim());
        }
    }

    /// Fields that live with hash fields that expire, and with what a replica could not apply.
    const KNOWN: &[&str] =
        &["expired_fields", "expired_keys_with_volatile_items_stale_perc", "unexpected_error_replies"];
}
