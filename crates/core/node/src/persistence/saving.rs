//! Starts saves under the global lock: on request, or when the control thread finds one due.

use engine::lease::{Attempt, Taken};
use persistence::save::Waiter;
use resp::error::{self, Error};
use session::Message;

use crate::control::Change;
use crate::run::Executor;
use crate::server::Server;

/// Starts writing the snapshot file. The executor holds the global lock.
pub fn begin(executor: &mut Executor<'_>) -> Result<(), Error> {
    let server = executor.server;
    server.persistence.begin_save(&mut executor.dataset()).map_err(|_| error::persistence::SAVE_IN_PROGRESS)?;
    note_started(server);
    Ok(())
}

/// Starts an AOF rewrite. The executor holds the global lock.
pub fn begin_rewrite(executor: &mut Executor<'_>) -> Result<(), Error> {
    let server = executor.server;
    server.persistence.begin_rewrite(&mut executor.dataset()).map_err(|_| error::persistence::REWRITE_IN_PROGRESS)?;
    note_started(server);
    Ok(())
}

/// The latency monitor shows the start of a snapshot where Redis shows its fork.
pub(crate) fn note_started(server: &Server) {
    server.stats.latency.note("fork", server.persistence.status().history.last_start_nanos, server.engine.now());
}

/// Replies to clients that wait for `SAVE`.
pub fn answer(server: &Server, waiters: Vec<Waiter>, succeeded: bool) {
    for Waiter { client, thread } in waiters {
        let error = (!succeeded).then_some(error::common::BARE);
        server.clients.mailboxes[thread].post(Message::Answered { client, error, offset: 0 });
    }
}

/// Turns `MISCONF` on or off, and starts the save that is due. `attempt` is its place in the queue for the global lock.
pub fn tick(executor: &mut Executor<'_>, attempt: &mut Attempt, may_rewrite: bool) {
    let (server, failed) = (executor.server, executor.server.persistence.has_save_failed());
    if executor.control().snapshot_failed != failed {
        executor.later(Change::new(move |control| control.snapshot_failed = failed));
    }
    executor.make_changes();
    let control = executor.control();
    let has_data = !control.loading && !server.is_emptied();
    let due = has_data.then(|| server.persistence.due(&control.config, server.stats.changes(), may_rewrite));
    if let Some(due) = due.flatten() {
        if executor.lease.take_global_lock(attempt) != Taken::Yes {
            return;
        }
        // A replica may have begun to load meanwhile, and releases the lock between two pieces.
        let has_data = !server.control.load().loading && !server.is_emptied();
        if has_data && server.persistence.begin_due(due, &mut executor.dataset()) {
            note_started(server);
        }
        executor.lease.release();
    }
    // Also if nothing is due: another save may have started while this one was queued.
    attempt.reset();
}
