//! Sends a primary's [offset reports](authority::offset_report) to its Sentinels, or over the cluster bus.
//!
//! ```text
//!   append ─► the control thread is woken ─► report ─► its next turn: the report has left ─► the write's reply is released
//! ```
//!
//! Replies wait only on a primary with an AOF, and only while it reports each write.

use std::sync::Arc;

use authority::offset_report::{OFFSET_CHANNEL, OffsetReport, Pacer, UNKNOWN};
use journal::watermark::WaitId;
use journal::{Reached, ReplOffset};
use platform::Host;
use session::Message;
use session::pubsub::What;

use crate::run::Executor;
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
    /// Up to this offset, replies are released on the next turn.
    to_release: Option<u64>,
    wake: Arc<dyn Reached>,
    /// The wait for the next append to the journal.
    wait: Option<WaitId>,
}

impl OffsetReporter {
    /// A reporter that has sent nothing yet.
    pub fn new(server: &Server) -> Self {
        let wake = Arc::new(WakeControl(server.host.clone()));
        OffsetReporter {
            pacer: Pacer::default(),
            reported: Some(UNKNOWN),
            ticks: 0,
            to_release: None,
            wake,
            wait: None,
        }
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
            journal.appended.cancel(wait);
        }
        if let Some(offset) = self.to_release.take() {
            server.watched.set_reported(offset);
            server.clients.mailboxes.iter().for_each(|mailbox| mailbox.post(Message::Progress));
        }
        let (mut offset, has_aof) = (UNKNOWN, server.persistence.aof.is_on());
        if is_needed(executor) {
            let end = journal.end().0;
            offset = self.pacer.offset(end, has_aof);
            if has_aof && offset != UNKNOWN && server.watched.reported() == UNKNOWN {
                // Replies wait from now on. The report has to cover those that did not.
                server.watched.set_reported(offset);
                offset = journal.end().0;
            }
            if self.pacer.follows_each_write() {
                self.wait = journal.appended.wait(ReplOffset(end + 1), self.wake.clone(), 0);
                if self.wait.is_none() {
                    server.host.wake_control();
                }
            }
        }
        self.to_release = Some(if has_aof { offset } else { UNKNOWN }).filter(|to| *to != server.watched.reported());
        if self.to_release.is_some() {
            server.host.wake_control();
        }
        if self.reported.replace(offset) == Some(offset) {
            return;
        }
        if let Some(node) = &server.cluster {
            node.with(|machine, out| machine.report_offset(node.now(), offset, out));
        } else {
            publish(server, OffsetReport { id: journal.history().id, offset });
        }
    }
}

/// Writes to the subscribers' sockets directly where that is possible, so that the report leaves before the replies that it releases.
fn publish(server: &Server, report: OffsetReport) {
    let mut subscribers = Vec::new();
    server.pubsub.publish(OFFSET_CHANNEL, &report.encode(), &mut |who, message| {
        who.line.put(What::Message(message.clone()), 0);
        subscribers.push(who.clone());
    });
    for who in subscribers {
        let is_sent = who.line.deliver(0, |socket, pieces| server.host.send_now(socket, pieces));
        if !is_sent || who.line.first_after(0).is_some() {
            server.clients.mailboxes[who.thread].post(Message::Post { client: who.client });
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
