//! The source's end of an atomic slot migration: moves the bytes of an export to its connection.
//!
//! It runs on the control thread, a bounded amount at a time, and only when the socket has taken what was queued before.

use std::sync::Arc;

use cluster::{LinkId, Report, SlotSet};
use command::row::{Group, Row};
use config::Config;
use engine::background::Background;
use keyspace::{RdbFeatures, Shard};
use node::cluster_actions::{BusHandle, BusLocks};
use node::server::older::writes_member_ttls;
use persistence::export::{Closed, Export, ExportError, Request, Room, Scope, Sink, SlotFilter, Step};
use persistence::records::Records;
use resp::args::Args;
use session::{ClientInfo, Flag};

/// Bytes that are queued for the socket at a time.
const BATCH: usize = 256 * 1024;
/// How soon a locked shard is tried again, in ms.
const RETRY_MS: i64 = 1;
/// How often the journal is read when there is nothing else to do, in ms.
const IDLE_MS: i64 = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Snapshot,
    /// `rdb-key-save-delay` postpones the end of the snapshot.
    SnapshotEnd,
    Changes,
    /// Writes are paused.
    Draining,
    Drained,
}

pub(super) struct Outgoing {
    link: LinkId,
    slots: SlotSet,
    export: Export,
    phase: Phase,
    /// Shows the connection in `CLIENT LIST`, where `CLIENT KILL` finds it.
    info: Arc<ClientInfo>,
    /// Bytes that the socket has not taken yet.
    queued: u64,
    sent: u64,
    /// The export's backlog after the last batch.
    behind: u64,
    reported: (u64, u64),
    above_soft_limit_since: Option<i64>,
    delayed_until: i64,
    /// When there may be something to do, in ms.
    pub due: i64,
}

struct Batch {
    bytes: Vec<u8>,
    limit: usize,
}

impl Sink for Batch {
    fn room(&mut self) -> Result<Room, Closed> {
        Ok(if self.bytes.len() < self.limit { Room::Free } else { Room::Full })
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Closed> {
        self.bytes.extend_from_slice(bytes);
        Ok(())
    }
}

impl Outgoing {
    /// Starts the export. The caller holds the global lock.
    pub fn begin(
        server: &BusHandle<'_>,
        locks: &mut BusLocks<'_, '_>,
        link: LinkId,
        slots: SlotSet,
        to_valkey: bool,
        types: &[String],
        info: ClientInfo,
    ) -> Result<Outgoing, String> {
        let mut filter = SlotFilter::new(slots.clone());
        for of in command::family::all().flat_map(|family| family.types) {
            filter.refused_types |= RdbFeatures::of_type(of).when(!types.iter().any(|known| known == of.capability));
        }
        if !types.iter().any(|known| known == RdbFeatures::MEMBER_TIMES_CAPABILITY) {
            filter.refused_types |= RdbFeatures::MEMBER_TIMES;
            filter.accepts = Arc::new(|row, args| !writes_member_ttls(row, args));
        }
        if to_valkey {
            filter.refused_types |= RdbFeatures::EXTENSIONS;
            filter.accepts = Arc::new(valkey_accepts);
        }
        let (scope, form) = (Scope::Slots(filter), Records::Commands);
        let request = Request { scope, form, metadata: Vec::new(), tail: true, may_sleep: false };
        let export = locks.begin_export(request).map_err(reason)?;
        let info = Arc::new(info);
        info.set(Flag::SlotExport, true);
        info.texts.lock().user = b"(superuser)".to_vec();
        server.clients.connected.add(info.clone());
        Ok(Outgoing {
            link,
            slots,
            export,
            phase: Phase::Snapshot,
            info,
            queued: 0,
            sent: 0,
            behind: 0,
            reported: (0, 0),
            above_soft_limit_since: None,
            delayed_until: 0,
            due: 0,
        })
    }

    /// Returns the export, which still has to be cancelled.
    pub fn end(self, server: &BusHandle<'_>) -> Export {
        server.clients.connected.remove(self.info.id);
        self.export
    }

    pub fn drain(&mut self) {
        (self.phase, self.due) = (Phase::Draining, 0);
    }

    pub fn note_queued(&mut self, bytes: usize) {
        self.queued += bytes as u64;
    }

    pub fn note_sent(&mut self, bytes: u64) {
        self.queued = self.queued.saturating_sub(bytes);
        self.sent += bytes;
        node::clients::count(&self.info.bytes_out, bytes);
        if self.queued == 0 && (self.phase != Phase::Changes || self.reported.0 + self.behind > 0) {
            self.due = 0;
        }
    }

    /// Returns the next bytes for the socket, which end between two commands.
    pub fn pump(&mut self, server: &BusHandle<'_>, config: &Config, shards: &mut Background<'_, Shard>) -> Vec<u8> {
        let (link, now) = (self.link, server.engine.now().0);
        // What the last batch has left, not the changes since: a busy source always has some.
        let progress = (self.behind + if self.phase == Phase::Snapshot { 0 } else { self.queued }, self.sent);
        if std::mem::replace(&mut self.reported, progress) != progress {
            server.report_migration(Report::Progress { link, backlog: progress.0, sent: progress.1 });
        }
        self.due = now + IDLE_MS;
        let limit = if now < self.delayed_until { 0 } else { BATCH.saturating_sub(self.queued as usize) };
        let mut batch = Batch { bytes: Vec::new(), limit };
        match self.fill(server, config, shards, &mut batch) {
            Err(error) => server.report_migration(Report::ExportFailed { link, reason: &reason(error) }),
            Ok(()) if self.info.is(Flag::CloseAsap) => server.report_migration(Report::Closed { link, error: None }),
            Ok(()) if self.exceeds_limit(config, now) => {
                let error = Some("the unsent changes exceed the client-output-buffer-limit of replicas");
                server.report_migration(Report::Closed { link, error });
            }
            Ok(()) => {}
        }
        batch.bytes
    }

    fn fill(
        &mut self,
        server: &BusHandle<'_>,
        config: &Config,
        shards: &mut Background<'_, Shard>,
        batch: &mut Batch,
    ) -> Result<(), ExportError> {
        let (link, now) = (self.link, server.engine.now().0);
        if self.phase == Phase::SnapshotEnd && now >= self.delayed_until {
            self.phase = Phase::Changes;
            server.report_migration(Report::SnapshotQueued { link });
        }
        if self.phase == Phase::Drained {
            // The journal is not read any more, and must not be kept.
            self.export.cancel(shards);
            return Ok(());
        }
        // A `MIGRATE` that began before the pause has yet to delete its keys. It journals that before it thaws them.
        let may_end = self.phase == Phase::Draining && !server.has_frozen_keys(&self.slots);
        let mut keys = 0;
        let last = loop {
            match self.export.step(shards, batch)? {
                Step::Working(scanned) => keys += scanned,
                last => break last,
            }
        };
        let delay_micros = persistence::load::delay_micros(config.snapshot.rdb_key_save_delay, keys);
        self.delayed_until = self.delayed_until.max(now + (delay_micros / 1000) as i64);
        self.behind = if matches!(last, Step::CaughtUp(_)) { 0 } else { self.export.backlog() };
        match last {
            Step::SnapshotDone => (self.phase, self.due) = (Phase::SnapshotEnd, now),
            Step::CaughtUp(_) if may_end => {
                self.phase = Phase::Drained;
                server.report_migration(Report::Drained { link });
            }
            Step::Blocked if batch.bytes.len() < batch.limit => self.due = now + RETRY_MS,
            _ => {}
        }
        Ok(())
    }

    /// As for a replica, a limit below `repl-backlog-size` is raised to that.
    fn exceeds_limit(&mut self, config: &Config, now: i64) -> bool {
        let limit = &config.clients.client_output_buffer_limit.replica;
        let exceeds = |bytes: u64| bytes > 0 && self.behind > bytes.max(config.replication.repl_backlog_size);
        let since = self.above_soft_limit_since.unwrap_or(now);
        self.above_soft_limit_since = exceeds(limit.soft_bytes).then_some(since);
        exceeds(limit.hard_bytes) || exceeds(limit.soft_bytes) && (now - since) / 1000 > limit.soft_seconds as i64
    }
}

/// Whether Valkey can apply a command of the journal.
fn valkey_accepts(row: &Row, args: &Args<'_>) -> bool {
    // Valkey went from 8.1 to 9.0, so any other 8 is a release of Redis.
    let is_of_redis = row.since.starts_with("8.") && !["8.0.", "8.1."].iter().any(|own| row.since.starts_with(own));
    let restores_foreign_type = row.fullname.starts_with("restore") && rdb::dump::is_of_redis_type(args.at(3));
    !is_of_redis && !matches!(row.group, Group::VectorSet | Group::Family(_)) && !restores_foreign_type
}

fn reason(error: ExportError) -> String {
    match error {
        ExportError::Flushed => "Data was flushed".to_owned(),
        error => format!("Failed to export the slots: {error}"),
    }
}
