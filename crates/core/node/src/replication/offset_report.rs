//! Sends a primary's [offset reports](authority::offset_report) to its Sentinels, or over the cluster bus.

use std::sync::Arc;

use authority::offset_report::{OFFSET_CHANNEL, OffsetReport, Pacer, UNKNOWN};
use journal::watermark::WaitId;
use journal::{Reached, ReplOffset};
use platform::Host;

use crate::run::{Executor, hooks};
use crate::server::Server;

/// After so many ticks a report is repeated, for Sentinels that have subscribed since.
const REPEAT_TICKS: u64 = 10;

struct WakeControl(Arc<dyn Host>);

impl Reached for WakeControl {
    fn reached(&self, _: u64) {
        self.0.wake_control();
    }
}

/// Runs on the control thread.
pub struct OffsetReporter {
    pacer: Pacer,
    /// The last report; `None` if it is to be repeated.
    reported: Option<u64>,
    ticks: u64,
    wake: Arc<dyn Reached>,
    /// The wait for the next append to the journal.
    wait: Option<WaitId>,
}

impl OffsetReporter {
    /// A reporter that has sent nothing yet.
    pub fn new(server: &Server) -> Self {
        let wake = Arc::new(WakeControl(server.host.clone()));
        OffsetReporter { pacer: Pacer::default(), reported: Some(UNKNOWN), ticks: 0, wake, wait: None }
    }

    /// Ten times a second.
    pub fn tick(&mut self, executor: &mut Executor<'_>) {
        let server = executor.server;
        self.pacer.tick(server.journal.end().0);
        self.ticks += 1;
        if self.ticks.is_multiple_of(REPEAT_TICKS) && server.watched.with(|monitored| monitored.has_sentinels()) {
            self.reported = None;
        }
        self.report(executor);
    }

    /// Sends a report if the offset has changed, and asks to be woken for the next one.
    pub fn report(&mut self, executor: &mut Executor<'_>) {
        let (server, journal) = (executor.server, &executor.server.journal);
        if let Some(wait) = self.wait.take() {
            journal.applied.cancel(wait);
        }
        let mut offset = UNKNOWN;
        if is_needed(executor) {
            let end = journal.end().0;
            offset = self.pacer.offset(end, server.persistence.aof.is_on());
            if self.pacer.follows_each_write() {
                self.wait = journal.applied.wait(ReplOffset(end + 1), self.wake.clone(), 0);
                if self.wait.is_none() {
                    server.host.wake_control();
                }
            }
        }
        if self.reported.replace(offset) == Some(offset) {
            return;
        }
        if let Some(node) = &server.cluster {
            node.with(|machine, out| machine.report_offset(node.now(), offset, out));
        } else {
            let report = OffsetReport { id: journal.history().id, offset };
            hooks::publish(server, executor.counters, OFFSET_CHANNEL, &report.encode(), 0);
        }
    }
}

/// Whether a replica could replace this server early. Under a roster, membership shows which replicas are complete.
fn is_needed(executor: &mut Executor<'_>) -> bool {
    let (server, control) = (executor.server, executor.control());
    server.replication.replica_count() > 0
        && !control.is_replica()
        && !control.authority.awaits_commits()
        && (server.cluster.is_some() || server.watched.with(|monitored| monitored.has_sentinels()))
}
