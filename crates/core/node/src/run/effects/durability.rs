//! What replies wait for, and how the AOF or the recovery log gets there.
//!
//! A command reports the journal offset that its reply reveals ([`Executor::hold`]). If a required level has not reached it, the
//! reply is held in the client's reply queue, and the worker releases it later. A reply
//! can also wait for a state file ([`Executor::await_files`]).

use std::sync::Arc;

use config::Config;
use config::directives::aof::AppendFsync;
use journal::{Level, Levels, Progress};
use persistence::aof::{AofError, outlasts_failures};
use platform::event_loop::{self, Exemption};
use session::Client;

use crate::control::{Change, Control};
use crate::run::Executor;
use crate::server::{LogLevel, Server};

impl Executor<'_> {
    /// The levels that replies wait for.
    #[inline]
    pub(crate) fn reply_levels(&mut self) -> Levels {
        let server = self.server;
        levels(server, self.present(), server.persistence.aof.is_on())
    }

    /// How far held replies may be released.
    pub fn progress(&mut self) -> Progress {
        let server = self.server;
        let reported = if server.is_over() { u64::MAX } else { server.watched.reported() };
        progress(server, self.present(), reported)
    }

    /// The reply to the request in progress reveals the journal up to `offset`.
    #[inline]
    pub fn hold(&mut self, offset: u64) {
        self.op.reply_offset = self.op.reply_offset.max(offset);
        self.flush_up_to(offset);
    }

    /// The reply to the request in progress reveals no write, but waits until this server is certain to lead.
    pub fn hold_for_lease(&mut self) {
        self.op.skips_commit = false;
        self.hold(1);
    }

    /// The offset of the last write to the locked shards. Unlike the end of the journal, heartbeats do not move it.
    pub fn last_write(&mut self) -> u64 {
        self.lease.all_shards().map(|shard| shard.last_offset).max().unwrap_or(0)
    }

    /// The AOF is flushed up to `offset` at the end of this event loop iteration.
    #[inline]
    pub fn flush_up_to(&mut self, offset: u64) {
        self.pending.turn_hold = self.pending.turn_hold.max(offset);
    }

    /// Applies [`Executor::hold`] to the finished request, whose reply begins at `start`.
    #[inline(always)]
    pub(crate) fn queue_reply(&mut self, client: &mut Client, start: usize) {
        if self.op.reply_offset != 0 {
            let offset = std::mem::take(&mut self.op.reply_offset);
            let skipped = Levels::NONE.with(Level::Committed, self.op.skips_commit);
            if self.op.needs_committed_data.is_none() || !self.refuse_uncommitted(client, start, offset) {
                self.hold_without(client, start, offset, skipped);
            }
        }
        if self.pending.rests_on_nodes || self.pending.file_pass != 0 {
            self.hold_for_files(client, start);
        }
    }

    /// Replaces the reply to a read by an error if it would wait for a commit that is not in sight. Returns whether it has.
    #[cold]
    fn refuse_uncommitted(&mut self, client: &mut Client, start: usize, offset: u64) -> bool {
        let (server, Some((admitted_at, reason))) = (self.server, self.op.needs_committed_data) else { return false };
        let start = start.max(admitted_at);
        let is_committed = server.durability.needed_for(offset) <= server.journal.committed.get().0;
        if is_committed || client.out.len() <= start || client.replies.exempt.contains(Level::Committed) {
            return false;
        }
        let error = crate::run::admission::write_check::error_for(reason);
        self.note_error(error.code());
        client.out.bytes.cut(start);
        client.out.error(&error);
        true
    }

    /// The reply to the request in progress waits for this pass of the disk thread.
    pub fn await_files(&mut self, pass: u64) {
        self.pending.file_pass = self.pending.file_pass.max(pass);
    }

    #[cold]
    fn hold_for_files(&mut self, client: &mut Client, start: usize) {
        if let Some(pass) = self.take_file_pass() {
            client.replies.hold_for_file(start..start, pass, None);
        }
    }

    /// The unfinished pass of the disk thread that the last request waits for.
    pub(crate) fn take_file_pass(&mut self) -> Option<u64> {
        let (server, disk) = (self.server, &self.server.files.thread);
        if let (true, Some(node)) = (std::mem::take(&mut self.pending.rests_on_nodes), &server.cluster) {
            let pass = node.sync_config(disk);
            disk.add_fence(pass, server.journal.end().0);
            self.await_files(pass);
        }
        Some(std::mem::take(&mut self.pending.file_pass)).filter(|pass| *pass > disk.done())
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
        if levels.contains(Level::Committed) && offset != 0 && self.present().authority.awaits_commits() {
            let offset = durability.needed_for(offset);
            if levels.iter().any(|level| journal.watermark(level).get().0 < offset) {
                client.replies.hold(start, offset, levels);
            }
        } else if levels.iter().any(|level| journal.watermark(level).get().0 < offset)
            || levels.contains(Level::Written) && self.server.watched.reported() < offset
        {
            // After a full sync a shard can have an offset from the old history, beyond the end.
            client.replies.hold(start, offset.min(journal.end().0), levels);
        }
    }

    /// Writes the state files and the AOF as far as the last requests need, and waits for the disk. For background threads only.
    pub fn flush_turn(&mut self) {
        let server = self.server;
        if self.take_file_pass().is_some() || server.files.thread.fence().is_some() {
            server.write_files();
        }
        if self.take_recovery_flush() {
            // A stalled disk must not stop a replica's stream.
            if server.is_over() {
                _ = server.persistence.recovery.flush()
            } else {
                server.persistence.aof.requests.add(0)
            }
        } else if let Some(offset) = self.take_flush() {
            // The failure is logged and recorded.
            let _ = flush_aof(server, offset, &self.control().config);
            self.follow_aof_fault();
        }
    }

    /// Requests the flush that the replies of this event loop iteration need. `clients` is how many clients wait for it.
    pub(crate) fn start_flush(&mut self, clients: usize) {
        let aof = &self.server.persistence.aof;
        if self.server.is_over() {
            // The disk threads may have ended, and this is the last chance for held replies.
            let _blocking = event_loop::exempt(Exemption::Exit);
            self.server.write_files();
            return self.flush_turn();
        }
        let is_io_thread = self.me < self.server.clients.mailboxes.len();
        if self.take_recovery_flush() {
            return if is_io_thread { aof.requests.defer(clients, false) } else { aof.requests.add(clients) };
        }
        // After a failure the control thread sets the pace of retries.
        if let Some(offset) = self.take_flush().filter(|_| !aof.has_failed()) {
            if is_io_thread {
                aof.defer_flush(offset, clients, &self.present().config);
            } else {
                aof.request_flush(offset, clients, &self.present().config);
            }
        }
    }

    /// Whether the recovery log lacks what the last requests have revealed.
    fn take_recovery_flush(&mut self) -> bool {
        let server = self.server;
        self.pending.turn_hold != 0
            && server.persistence.recovery.is_written()
            && !server.persistence.aof.is_on()
            && std::mem::take(&mut self.pending.turn_hold) > server.journal.written.get().0
    }

    fn take_flush(&mut self) -> Option<u64> {
        let offset = std::mem::take(&mut self.pending.turn_hold);
        (offset != 0 && self.server.persistence.aof.is_on() && !self.server.is_mute()).then_some(offset)
    }

    /// Turns `MISCONF` on or off after a write of the AOF.
    pub fn follow_aof_fault(&mut self) {
        let server = self.server;
        if !server.persistence.aof.is_on() {
            return;
        }
        let reason: Option<Arc<str>> = server.persistence.aof.refusal().map(|error| error.to_string().into());
        if self.present().aof_failed != reason {
            if reason.is_none() {
                server.relieve(&server.complaints.aof_write, log_text::aof::WRITES_AGAIN);
            }
            self.later(Change::new(move |control| control.aof_failed = reason));
        }
    }
}

#[inline]
fn levels(server: &Server, control: &Control, aof: bool) -> Levels {
    let is_written = aof || server.persistence.recovery.is_awaited();
    let always = aof && control.config.aof.appendfsync == AppendFsync::Always;
    let is_replicated = control.authority.awaits_commits();
    Levels::NONE.with(Level::Written, is_written).with(Level::Fsynced, always).with(Level::Committed, is_replicated)
}

/// How far held output may be released. Nothing beyond `reported` counts as written.
#[inline]
pub(super) fn progress(server: &Server, control: &Control, reported: u64) -> Progress {
    // As in Redis, a failed write holds nothing up unless `appendfsync` is `always`. Later writes get MISCONF.
    let (aof, durability, journal) = (&server.persistence.aof, &server.durability, &server.journal);
    let mut levels = levels(server, control, aof.is_on() || aof.is_finishing());
    if aof.has_failed() && !server.persistence.recovery.is_awaited() {
        // A replica of a roster shows uncommitted data anyway, so its reads need not wait for the disk.
        let only_reads = durability.is_on() && control.is_replica() && control.config.replication.replica_read_only;
        let is_waived = only_reads || !durability.is_on() && !durability.relies_on_aof();
        levels = levels.without(Levels::NONE.with(Level::Written, is_waived).with(Level::Fsynced, only_reads));
    }
    // A sole copy commits everything, but not what other threads append after it has begun to wait for a replica.
    let limit = journal.end().0 + 1;
    Progress::new(|level| match levels.contains(level) {
        true if level == Level::Committed => journal.committed.get().0.min(limit),
        true if level == Level::Written => journal.written.get().0.min(reported),
        true => journal.watermark(level).get().0,
        false => u64::MAX,
    })
}

/// Flushes the AOF, records the latency and logs a failure. Under `appendfsync always` a failure stops a server
/// without `durability replicated`.
pub fn flush_aof(server: &Server, offset: u64, config: &Config) -> Result<(), AofError> {
    let (latency, always) = (&server.stats.latency, config.aof.appendfsync == AppendFsync::Always);
    let began = latency.is_on().then(|| server.engine.clock().nanos());
    let result = server.persistence.aof.flush(offset, config);
    if let Some(began) = began {
        let event = if always { "aof-fsync-always" } else { "aof-write" };
        latency.note(event, server.engine.clock().nanos() - began, server.engine.now());
    }
    if let Err(error) = &result {
        server.complain(&server.complaints.aof_write, &log_text::aof::write_failed(&error.to_string()));
        if outlasts_failures(config) {
            server.persistence.aof.limit_backlog();
        } else if always {
            server.host.log(LogLevel::Warning, log_text::aof::CANNOT_RECOVER);
            server.life.mute();
            server.stop(1);
        }
    }
    result
}
