//! What replies wait for, and how the AOF gets there.
//!
//! A command reports the journal offset that its reply reveals ([`Executor::hold`]). If a required level has not reached it, the
//! reply is held in the client's reply queue, and the worker releases it later. At the end of its event loop iteration an I/O
//! thread writes the AOF itself if that cannot block behind an fsync. Otherwise it leaves the work to the flush thread.

use std::sync::Arc;

use config::Config;
use config::directives::aof::AppendFsync;
use journal::{Level, Levels, Progress};
use persistence::aof::AofError;
use session::Client;

use super::Executor;
use crate::cluster::Payer;
use crate::control::{Change, Gate};
use crate::server::{LogLevel, Server};

impl Executor<'_> {
    /// The levels that replies wait for.
    #[inline]
    pub(crate) fn reply_levels(&mut self) -> Levels {
        let aof = self.server.persistence.aof.is_on();
        let control = self.present();
        let always = aof && control.config.aof.appendfsync == AppendFsync::Always;
        let is_replicated = control.gate != Gate::Off;
        Levels::NONE.with(Level::Written, aof).with(Level::Fsynced, always).with(Level::Committed, is_replicated)
    }

    /// How far held replies may be released.
    pub(crate) fn progress(&mut self) -> Progress {
        // As in Redis, a failed write holds nothing up unless `appendfsync` is `always`. Later writes get MISCONF.
        let is_waived = self.server.persistence.aof.has_failed() && !self.server.durability.relies_on_aof();
        let levels = self.reply_levels().without(Levels::NONE.with(Level::Written, is_waived));
        let journal = &self.server.journal;
        // A sole copy commits everything, but not what other threads append after it has begun to wait for a replica.
        let limit = journal.end().0 + 1;
        Progress::new(|level| match levels.contains(level) {
            true if level == Level::Committed => journal.committed.get().0.min(limit),
            true => journal.watermark(level).get().0,
            false => u64::MAX,
        })
    }

    /// The reply to the request in progress reveals the journal up to `offset`.
    #[inline]
    pub fn hold(&mut self, offset: u64) {
        self.op.reply_offset = self.op.reply_offset.max(offset);
        self.flush_up_to(offset);
    }

    /// The AOF is flushed up to `offset` at the end of this event loop iteration.
    #[inline]
    pub fn flush_up_to(&mut self, offset: u64) {
        self.pending.turn_hold = self.pending.turn_hold.max(offset);
    }

    /// Applies [`Executor::hold`] to the finished request, whose reply begins at `start`.
    #[inline(always)]
    pub(super) fn queue_reply(&mut self, client: &mut Client, start: usize) {
        if self.op.reply_offset != 0 {
            let offset = std::mem::take(&mut self.op.reply_offset);
            let skipped = Levels::NONE.with(Level::Committed, self.op.skips_commit);
            self.hold_without(client, start, offset, skipped);
        }
    }

    /// Holds the client's output from `start` on until the journal is durable up to `offset`.
    pub(crate) fn hold_output(&mut self, client: &mut Client, start: usize, offset: u64) {
        self.hold_without(client, start, offset, Levels::NONE);
    }

    fn hold_without(&mut self, client: &mut Client, start: usize, offset: u64, skipped: Levels) {
        let (journal, durability) = (&*self.server.journal, &self.server.durability);
        // The role may have changed since the output was made. A hold from before then closes the connection.
        let levels = self.reply_levels().with(Level::Committed, durability.has_abandoned(client.replies.epoch));
        let levels = levels.without(client.replies.exempt.union(skipped));
        self.flush_up_to(offset);
        if levels.contains(Level::Committed) && offset != 0 && self.present().gate != Gate::Off {
            let offset = durability.needed_for(offset);
            if levels.iter().any(|level| journal.watermark(level).get().0 < offset) {
                client.replies.hold(start, offset, levels);
            }
        } else if levels.iter().any(|level| journal.watermark(level).get().0 < offset) {
            // After a full sync a shard can have an offset from the old history, beyond the end.
            client.replies.hold(start, offset.min(journal.end().0), levels);
        }
    }

    /// Flushes the AOF and waits for the disk. For background threads only.
    pub fn flush_turn(&mut self) {
        self.flush_with(|server, offset, config| Some(server.persistence.aof.flush(offset, config)));
    }

    /// Starts the flush that the replies of this event loop iteration need. `clients` is how many clients wait for it.
    pub(crate) fn start_flush(&mut self, clients: usize) {
        if self.server.is_over() {
            // The flush thread may have ended, and this is the last chance for held replies.
            return self.flush_turn();
        }
        self.flush_with(|server, offset, config| server.persistence.aof.flush_or_request(offset, clients, config));
    }

    fn flush_with(&mut self, flush: impl FnOnce(&Server, u64, &Config) -> Option<Result<(), AofError>>) {
        let server = self.server;
        if server.cluster.is_some() {
            let rests = std::mem::take(&mut self.pending.rests_on_nodes);
            self.server.pay_nodes(Payer::Turn { rests });
        }
        let offset = std::mem::take(&mut self.pending.turn_hold);
        if offset == 0 || !server.persistence.aof.is_on() || server.is_mute() {
            return;
        }
        let control = self.control();
        match report_flush(server, &control.config, || flush(server, offset, &control.config)) {
            Some(Ok(())) if control.aof_failed.is_some() => {
                server.relieve(&server.complaints.aof_write, log_text::aof::WRITES_AGAIN);
                self.later(Change::new(|control| control.aof_failed = None));
            }
            Some(Err(error)) => {
                let reason: Option<Arc<str>> = Some(error.to_string().into());
                if control.aof_failed != reason {
                    self.later(Change::new(move |control| control.aof_failed = reason));
                }
            }
            Some(Ok(())) | None => {}
        }
    }
}

/// Runs `flush`, records its latency and logs its failure. Under `appendfsync always` a failure stops the server.
pub(crate) fn report_flush(
    server: &Server,
    config: &Config,
    flush: impl FnOnce() -> Option<Result<(), AofError>>,
) -> Option<Result<(), AofError>> {
    let (latency, always) = (&server.stats.latency, config.aof.appendfsync == AppendFsync::Always);
    let began = latency.is_on().then(|| server.engine.clock().nanos());
    let result = flush()?;
    if let Some(began) = began {
        let event = if always { "aof-fsync-always" } else { "aof-write" };
        latency.note(event, server.engine.clock().nanos() - began, server.engine.now());
    }
    if let Err(error) = &result {
        server.complain(&server.complaints.aof_write, &log_text::aof::write_failed(&error.to_string()));
        if always {
            server.host.log(LogLevel::Warning, log_text::aof::CANNOT_RECOVER);
            server.life.mute();
            server.stop(1);
        }
    }
    Some(result)
}
