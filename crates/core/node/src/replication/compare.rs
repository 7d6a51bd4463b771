//! The primary's side of a comparison: it appends the two records, on request or every `compare-interval`.

use std::collections::BTreeSet;

use engine::lease::{Attempt, Taken};
use journal::RecordKind;
use persistence::compare::{Hex, Start};
use resp::error::{self, Error};

use super::primary::append_record;
use crate::control::Control;
use crate::run::{Executor, OwnTask};
use crate::server::Server;

/// Starts a comparison of all copies, and returns its ID. The executor holds the global lock.
pub fn start(executor: &mut Executor<'_>, buckets: BTreeSet<u16>) -> Result<Hex, Error> {
    let (server, control) = (executor.server, executor.control());
    if control.is_replica() {
        return Err(error::replication::COMPARE_ON_REPLICA);
    }
    if !may_append(&control) {
        return Err(error::replication::COMPARE_NOT_WRITING);
    }
    if server.persistence.comparisons.status().processed.is_some() {
        return Err(error::replication::COMPARE_RUNNING);
    }
    let start = Start { id: Hex(server.host.entropy()), buckets };
    if !executor.begin_comparison(&start) {
        return Err(error::replication::COMPARE_EXPORTING);
    }
    append_record(server, RecordKind::Compare, start.to_string().as_bytes());
    executor.flush_up_to(server.journal.end().0);
    Ok(start.id)
}

/// The stream must stand still during a pause, and while the role is in doubt.
fn may_append(control: &Control) -> bool {
    !control.is_replica() && !control.loading && !control.keeps_still()
}

/// A primary without replicas and archive has nothing to be compared with.
fn is_due(server: &Server, control: &Control) -> bool {
    server.persistence.comparisons.is_due(control.config.replication.compare_interval * 1000)
        && (server.replication.replica_count() > 0 || control.config.archive.url.is_some())
}

/// The control thread's part: its place in the queue for the global lock.
#[derive(Default)]
pub struct CompareCron(Option<Attempt>);

impl CompareCron {
    /// Appends a result, and starts the comparison that is due.
    pub fn tick(&mut self, executor: &mut Executor<'_>) {
        let (server, control) = (executor.server, executor.control());
        let comparisons = &server.persistence.comparisons;
        comparisons.check_history();
        let has_work = may_append(&control) && (comparisons.has_result() || is_due(server, &control));
        if !has_work && self.0.is_none() {
            return;
        }
        let mut attempt = self.0.take().unwrap_or_else(|| executor.new_attempt(OwnTask::Compare));
        if executor.lease.take_global_lock_for_data(&mut attempt) != Taken::Yes {
            self.0 = Some(attempt);
            return;
        }
        let control = executor.control();
        if may_append(&control) {
            if let Some(end) = comparisons.conclude() {
                append_record(server, RecordKind::Compared, end.to_string().as_bytes());
            } else if is_due(server, &control) {
                // One that cannot begin counts as abandoned, and is repeated.
                let _ = start(executor, BTreeSet::new());
            }
        }
        executor.lease.release();
    }
}
