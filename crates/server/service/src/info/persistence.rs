//! `# Persistence`: snapshots and the append-only file.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::atomic::Ordering;

use persistence::load::Figures;
use persistence::recovery::State;
use persistence::save::{Kind, Status};

use super::Page;

pub(super) fn write(page: &mut Page<'_>) {
    let server = page.server;
    let loading = page.control.loading;
    let now = server.engine.now().0 / 1000;
    let aof_ok = page.control.aof_fault().is_none();
    let Status { running: current, is_save_promised, history: saving, rewrites } = server.persistence.status();
    let progress = server.persistence.loading.figures();
    let (copied, done, keys) = current.map_or((0, 0, 0), |current| (current.copied, current.keys_done, current.keys));
    page.flag("loading", loading);
    page.flag("async_loading", page.control.async_loading);
    page.field("current_cow_peak", copied);
    page.field("current_cow_size", copied);
    page.absent(&["current_cow_size_age"]);
    page.field("current_fork_perc", format_args!("{:.2}", done as f64 * 100.0 / keys.max(1) as f64));
    page.field("current_save_keys_processed", done);
    page.field("current_save_keys_total", keys);
    page.field("rdb_changes_since_last_save", server.persistence.unsaved_changes(server.stats.changes()));
    let snapshot = current.filter(|current| current.kind != Kind::Rewrite);
    let is_saving = snapshot.is_some() || is_save_promised || server.persistence.transfers.is_streaming();
    page.flag("rdb_bgsave_in_progress", is_saving);
    page.field("rdb_current_bgsave_type", if is_saving { "forkless" } else { "none" });
    page.field("rdb_last_bgsave_type", if saving.last_seconds >= 0 { "forkless" } else { "none" });
    page.field("rdb_last_save_time", saving.last_save);
    page.field("rdb_last_bgsave_status", if saving.last_ok { "ok" } else { "err" });
    // Keys that the last snapshot or rewrite could not hold.
    page.field("unsaved_keys", saving.missing.count());
    if !saving.missing.is_empty() {
        page.field("unsaved_key_names", format_args!("{}", saving.missing));
    }
    page.field("rdb_last_bgsave_time_sec", saving.last_seconds);
    page.field("rdb_current_bgsave_time_sec", snapshot.map_or(-1, |current| now - current.since));
    page.flag("rdb_enabled", !page.control.config.snapshot.save.is_empty());
    page.field("rdb_saves", saving.saves);
    page.field("rdb_last_cow_size", saving.last_copied);
    page.field("rdb_last_load_keys_expired", progress.last_expired);
    page.field("rdb_last_load_keys_loaded", progress.last_keys);
    let (state, size) = server.persistence.recovery.status();
    page.field("recovery_log_state", state.name());
    if let State::Ended(cause) = state {
        page.field("recovery_log_reason", format_args!("{cause}"));
    }
    page.field("recovery_log_size", size);
    page.field("recovery_log_load_status", if server.persistence.recovery.is_load_incomplete() { "err" } else { "ok" });
    let rewrite = current.filter(|current| current.kind == Kind::Rewrite && !current.is_cancelled);
    page.flag("aof_enabled", page.control.config.aof.appendonly);
    page.flag("aof_rewrite_in_progress", rewrite.is_some() || rewrites.promised);
    page.flag("aof_rewrite_scheduled", rewrites.scheduled && !rewrites.promised);
    page.field("aof_last_rewrite_time_sec", rewrites.last_seconds.unwrap_or(-1));
    page.field("aof_current_rewrite_time_sec", rewrite.map_or(-1, |current| now - current.since));
    page.field("aof_last_bgrewrite_status", if rewrites.last_failed { "err" } else { "ok" });
    page.field("aof_rewrites", rewrites.begun);
    page.field("aof_rewrites_consecutive_failures", rewrites.failures);
    page.field("aof_last_write_status", if aof_ok { "ok" } else { "err" });
    page.field("aof_last_cow_size", rewrites.last_copied);
    page.absent(&["module_fork_in_progress", "module_fork_last_cow_size"]);
    let (monitor, nanos) = (&server.files.monitor, server.engine.clock().nanos());
    page.field("disk_slow_calls", monitor.slow_calls(nanos));
    page.field("disk_stall_seconds", monitor.stalled(nanos).map_or(0, |call| call.nanos / 1_000_000_000));
    if let Some(space) = *server.files.space.lock() {
        page.field("disk_free_bytes", space.free);
        page.field("disk_total_bytes", space.total);
    }
    match server.files.dir_error.lock().clone() {
        None => page.field("dir_status", "ok"),
        Some(error) if error.kind == ErrorKind::NotFound => page.field("dir_status", "deleted"),
        Some(error) => {
            page.field("dir_status", if error.path == Path::new(".") { "unwritable" } else { "aof-unwritable" });
            page.field("dir_error", error.text);
        }
    }
    if let Some((base, size)) = server.persistence.aof.sizes() {
        page.field("aof_current_size", size);
        page.field("aof_base_size", base);
        page.flag("aof_pending_rewrite", rewrites.scheduled);
        let journal = &server.journal;
        let (end, written, synced) = (journal.end(), journal.written.get(), journal.fsynced.get());
        page.field("aof_buffer_length", end.0.saturating_sub(written.0));
        page.flag("aof_pending_bio_fsync", written > synced);
        page.field("aof_delayed_fsync", server.aof_sync.delayed.load(Ordering::Relaxed));
    }
    if loading || page.control.async_loading {
        let Figures { since, total, loaded, used_mem, .. } = progress;
        let elapsed = now - since;
        page.field("loading_start_time", since);
        page.field("loading_total_bytes", total);
        page.field("loading_rdb_used_mem", used_mem);
        page.field("loading_loaded_bytes", loaded);
        let (perc, left) = share(loaded, total, used_mem);
        page.field("loading_loaded_perc", format_args!("{perc:.2}"));
        let eta = if elapsed == 0 { 1 } else { elapsed as u64 * left / (loaded + 1) };
        page.field("loading_eta_seconds", eta);
    }
}

/// How many percent are loaded, and how many bytes are left. A primary that streams its snapshot does not say how long it is:
/// then the memory that its data took there stands for that.
fn share(loaded: u64, total: u64, used_mem: u64) -> (f64, u64) {
    let percent = |of: u64| loaded as f64 * 100.0 / of as f64;
    match (total, used_mem) {
        (0, 0) => (0.0, 1),
        (0, guess) => (percent(guess).min(99.99), guess.saturating_sub(loaded).max(1)),
        (total, _) => (percent(total), total.saturating_sub(loaded)),
    }
}

#[cfg(test)]
mod tests {
    use super::share;

    #[test]
    fn a_load_of_unknown_length_is_never_complete() {
        assert_eq!(share(50, 200, 0), (25.0, 150));
        assert_eq!(share(255, 0, 0), (0.0, 1));
        assert_eq!(share(255, 0, 100), (99.99, 1));
        assert_eq!(share(25, 0, 100), (25.0, 75));
    }
}
