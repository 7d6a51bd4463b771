//! Keeps the writes of a server that stops while it waits to become the writer, and has no other persistence.

use engine::background::Sleeper;
use engine::lease::Taken;

use super::POLL;
use crate::commands;
use crate::run::{Executor, OwnTask};
use crate::server::Server;

/// A thread that has ended may still be queued for the global lock, so the wait is bounded.
const LOCK_ATTEMPTS: usize = 40;

/// Whether a server that has stopped has writes that only a snapshot file can keep.
pub fn needs_snapshot(server: &Server) -> bool {
    let (control, now) = (server.control.load(), server.engine.clock().unix_millis());
    let is_decided = server.life.shutdown.progress().is_some_and(|it| it.wish.nosave || it.wish.save);
    let has_files = server.persistence.aof.is_on() || !control.config.snapshot.save.is_empty();
    control.config.archive.restore_on_start
        && !(is_decided || has_files || control.loading || control.is_replica())
        && server.archive.iter().any(|archive| archive.is_waiting() && archive.archiver.pending(now).1.is_some())
}

/// Saves that file as executor `me`.
pub fn save_snapshot(server: &Server, me: usize) -> Result<(), String> {
    let mut executor = Executor::with_wake(server, commands::table(), me, Sleeper::new());
    let mut attempt = executor.new_attempt(OwnTask::Save);
    for _ in 0..LOCK_ATTEMPTS {
        if executor.lease.take_global_lock(&mut attempt) == Taken::Yes {
            let result = server.persistence.save_now(&mut executor.dataset());
            executor.lease.release();
            return result.map_err(|error| error.to_string());
        }
        server.host.sleep(POLL);
    }
    Err("the data are locked".to_owned())
}
