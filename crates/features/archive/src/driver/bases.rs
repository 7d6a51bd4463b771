//! The thread that stores bases and applies retention.
//!
//! A snapshot goes to an unnamed file first. Only one snapshot runs at a time, so a slow store would otherwise hold up saves and full
//! syncs.

use std::io::{self, Read};
use std::time::Duration;

use crate::clock::HOLD_MS;
use crate::format::{Base, BaseInfo};
use crate::{Checksum, Error, Expired, Maintenance, Policy, Store, Timeline};
use node::persistence::backups::BackupHandle;
use persistence::export::{Closed, Export, Sink, Step};
use platform::LogLevel;
use platform::disk::{DiskError, ScratchFile};
use platform::replication_id;

use super::{POLL, answer, failure, monotonic_ms};
use crate::driver::state::{Archive, Goal, Work};

/// Bytes that are gathered before a write to the file.
const WRITE: usize = 256 * 1024;
/// The pause after a failure, in ms.
const RETRY_MS: i64 = 5000;
/// A snapshot yields the CPU for half of this time after working this long.
const SLICE: Duration = Duration::from_millis(2);

/// Runs until the server exits.
pub fn run(server: &BackupHandle<'_>, archive: &Archive, store: &dyn Store) {
    let mut bases = Bases::default();
    while !server.life.is_over() {
        server.host.sleep(POLL);
        bases.step(server, archive, store);
    }
}

/// The state of the thread.
#[derive(Default)]
pub struct Bases {
    unsent: Option<Snapshot>,
    /// A base was begun and is not stored yet.
    is_unfinished: bool,
    /// Monotonic.
    retry_at: i64,
    maintenance: Maintenance,
}

impl Bases {
    /// Does the most urgent work that is due.
    pub fn step(&mut self, server: &BackupHandle<'_>, archive: &Archive, store: &dyn Store) {
        let (control, status) = (server.control.load(), archive.archiver.status());
        let config = &control.config.archive;
        let policy = Policy {
            retention: config.retention as i64 * 1000,
            interval: i64::from(config.interval) * 1000,
            base_interval: config.base_interval as i64 * 1000,
        };
        // On a replica too, so that it has seen a jump of the clock when it is promoted.
        let is_due = self.maintenance.is_base_due(&archive.archiver, time(server), policy);
        self.unsent.take_if(|snapshot| status.timeline.as_ref() != Some(&snapshot.timeline));
        // A replica that is promoted before its first sync has no journal.
        if !control.is_replica() && !control.loading && !server.journal.has_backlog() {
            server.with_dataset(None, |_| {
                let control = server.control.load();
                if !control.is_replica() {
                    server.journal.wake(replication_id(server.host));
                    archive.observe(&control, &control);
                }
            });
        }
        if control.is_replica() || status.keeper.is_none() {
            return [Work::Bases, Work::Retention].into_iter().for_each(|work| archive.forget(work));
        }
        let is_requested =
            archive.requested(Goal::Base).is_some_and(|time| status.base.is_none_or(|base| base.time <= time));
        let timeline = status.timeline.as_ref().filter(|_| is_requested || monotonic_ms(server) >= self.retry_at);
        // Retention makes room for the next base. Only the first attempt at an urgent one does not wait for it.
        if timeline.is_none() || self.is_unfinished || status.base.is_some() && !is_requested {
            self.expire(server, archive, store, policy);
        }
        let Some(timeline) = timeline else { return };
        let result = if status.is_surveyed && (is_due || self.is_unfinished || is_requested) {
            let stored = store_base(server, store, archive, timeline, &mut self.unsent);
            self.is_unfinished = stored != Ok(true);
            stored
        } else {
            self.maintenance.audit(&archive.archiver, store, time(server))
        };
        if result != Ok(false) {
            archive.report(Work::Bases, result.as_ref().err());
        }
        if let Err(error) = result {
            self.retry_at = monotonic_ms(server) + RETRY_MS;
            answer(server, archive, failure(&error), |request| request.goal == Goal::Base || status.base.is_none());
        }
    }

    fn expire(&mut self, server: &BackupHandle<'_>, archive: &Archive, store: &dyn Store, policy: Policy) {
        let Expired { deleted, jumped, silent } =
            match self.maintenance.expire(&archive.archiver, store, time(server), policy) {
                None => return,
                Some(Err(error)) => return archive.report(Work::Retention, Some(&error)),
                Some(Ok(expired)) => expired,
            };
        // A short silence is ordinary downtime, and no reason for an alert.
        let (clock, is_suspect) = (Error::Clock(jumped + silent), jumped > 0 || silent > HOLD_MS);
        archive.report(Work::Retention, is_suspect.then_some(&clock));
        if silent > 0 && !is_suspect {
            server.host.log(LogLevel::Notice, &format!("Archive: {clock}"));
        }
        if deleted > 0 {
            server.host.log(LogLevel::Notice, &format!("Archive: deleted {deleted} objects beyond archive-retention"));
        }
    }
}

/// The wall clock and the monotonic one. A delay between the readings looks like a brief jump ahead, which has no lasting effect.
fn time(server: &BackupHandle<'_>) -> (i64, i64) {
    let monotonic = monotonic_ms(server);
    (server.engine.clock().unix_millis(), monotonic)
}

/// A snapshot stays in `unsent` until the store has it. Returns false if none can be taken now.
fn store_base(
    server: &BackupHandle<'_>,

    store: &dyn Store,
    archive: &Archive,
    timeline: &Timeline,
    unsent: &mut Option<Snapshot>,
) -> Result<bool, Error> {
    if unsent.is_none() {
        *unsent = take_snapshot(server, timeline)?;
    }
    let Some(Snapshot { base, info, file, .. }) = unsent else { return Ok(false) };
    archive.archiver.store_base(
        store,
        timeline,
        (*base, &*info),
        &mut FileReader { file: &**file, at: 0, len: info.size },
    )?;
    let text =
        format!("Archive: stored a base of {} keys and {} bytes at offset {}", info.keys, info.size, base.offset);
    server.host.log(LogLevel::Notice, &text);
    // A restore starts at the newest base, so only a later comparison lets `archive verify` check it.
    server.persistence.comparisons.request();
    *unsent = None;
    Ok(true)
}

struct Snapshot {
    timeline: Timeline,
    base: Base,
    info: BaseInfo,
    file: Box<dyn ScratchFile>,
}

/// `None` if another snapshot is running, or the timeline has ended.
fn take_snapshot(server: &BackupHandle<'_>, timeline: &Timeline) -> Result<Option<Snapshot>, Error> {
    let failed = |cause: &dyn std::fmt::Display| Error::Local(format!("cannot take a base snapshot: {cause}"));
    let is_current = || !server.life.is_over() && server.journal.history().id.as_bytes() == timeline.id.as_bytes();
    if server.persistence.running().is_some() {
        return Ok(None);
    }
    let file = server.disk.scratch().map_err(|error| failed(&error))?;
    let begun = server.with_dataset(None, |dataset| {
        let control = server.control.load();
        if control.is_replica() || control.loading || !is_current() {
            return None;
        }
        let export = server.persistence.begin_backup(dataset).ok()?;
        Some((export, server.journal.seal_time(server.engine.clock().unix_millis()).1, control.env.databases))
    });
    let Some((mut export, time, databases)) = begun.flatten() else { return Ok(None) };
    let mut sink = FileSink { file, buffer: Vec::new(), len: 0, checksum: Checksum::default(), error: None };
    let result = pump(server, &mut export, &mut sink, &is_current);
    export.cancel(&mut server.background(server.me));
    if !is_current() {
        return Ok(None);
    }
    if let Some(error) = sink.error.take().or_else(|| sink.flush().err()) {
        return Err(failed(&error));
    }
    result.map_err(|error| failed(&error))?;
    if !export.missing().is_empty() {
        return Err(failed(&format_args!("its RDB version cannot store {}", export.missing())));
    }
    let (start, checksum) = (export.start(), sink.checksum.finish());
    let info = BaseInfo {
        size: sink.len,
        checksum,
        keys: export.keys(),
        stream_db: start.db.map_or(0, |db| db.0),
        databases,
        is_site: server.control.load().config.site.name.is_some(),
        compresses_values: server.control.load().config.memory.value_compression,
    };
    Ok(Some(Snapshot {
        timeline: timeline.clone(),
        base: Base { offset: start.offset.0, time },
        info,
        file: sink.file,
    }))
}

fn pump(
    server: &BackupHandle<'_>,

    export: &mut Export,
    sink: &mut FileSink,
    is_current: &dyn Fn() -> bool,
) -> Result<(), persistence::export::ExportError> {
    let (mut shards, clock) = (server.background(server.me), server.engine.clock());
    while is_current() {
        let until = clock.nanos() + SLICE.as_nanos() as u64;
        while clock.nanos() < until {
            match export.step(&mut shards, sink)? {
                Step::SnapshotDone | Step::Done => return Ok(()),
                Step::Blocked => break,
                Step::Working(_) | Step::CaughtUp(_) => {}
            }
        }
        server.host.sleep(SLICE / 2);
    }
    Ok(())
}

struct FileSink {
    file: Box<dyn ScratchFile>,
    buffer: Vec<u8>,
    len: u64,
    checksum: Checksum,
    error: Option<DiskError>,
}

impl FileSink {
    fn flush(&mut self) -> Result<(), DiskError> {
        self.file.write_at(self.len, &self.buffer)?;
        self.checksum.update(&self.buffer);
        self.len += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }
}

impl Sink for FileSink {
    fn write(&mut self, bytes: &[u8]) -> Result<(), Closed> {
        for piece in bytes.chunks(WRITE) {
            self.buffer.extend_from_slice(piece);
            if self.buffer.len() >= WRITE
                && let Err(error) = self.flush()
            {
                self.error = Some(error);
                return Err(Closed);
            }
        }
        Ok(())
    }
}

struct FileReader<'a> {
    file: &'a dyn ScratchFile,
    at: u64,
    len: u64,
}

impl Read for FileReader<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let len = (self.len - self.at).min(into.len() as u64) as usize;
        self.file.read_exact_at(self.at, &mut into[..len]).map_err(|error| io::Error::other(error.to_string()))?;
        self.at += len as u64;
        Ok(len)
    }
}
