//! Keeps the writes of a server that stops while it waits to become the writer, and has no other persistence.

use std::time::Duration;

use node::persistence::backups::BackupHandle;

use crate::driver::Archive;

/// A thread that has ended may still be queued for the global lock, so the wait is bounded.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether a server that has stopped has writes that only a snapshot file can keep.
pub fn needs_snapshot(server: &BackupHandle<'_>, archive: &Archive) -> bool {
    let (control, now) = (server.control.load(), server.engine.clock().unix_millis());
    let is_decided = server.life.shutdown.progress().is_some_and(|it| it.wish.nosave || it.wish.save);
    let has_files = server.persistence.aof.is_on() || !control.config.snapshot.save.is_empty();
    control.config.archive.restore_on_start
        && !(is_decided || has_files || control.loading || control.is_replica())
        && archive.is_waiting()
        && archive.archiver.pending(now).1.is_some()
}

/// Saves that file.
pub fn save_snapshot(server: &BackupHandle<'_>) -> Result<(), String> {
    let result = server.with_dataset(Some(LOCK_TIMEOUT), |dataset| server.persistence.save_now(dataset));
    result.ok_or("the data are locked")?.map_err(|error| error.to_string())
}
