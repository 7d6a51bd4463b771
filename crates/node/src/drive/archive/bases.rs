//! The thread that stores bases and applies retention.
//!
//! A snapshot goes to an unnamed file first. Only one snapshot runs at a time, so a slow store would otherwise hold up saves and full
//! syncs.

use std::io::{self, Read};
use std::time::Duration;

use ::archive::format::{Base, BaseInfo};
use ::archive::{Checksum, Error, Store, Timeline};
use engine::background::Sleeper;
use engine::lease::Taken;
use persistence::export::{Closed, Export, Sink, Step};
use platform::disk::{DiskError, ScratchFile};
use platform::replication_id;

use super::{POLL, answer, failure};
use crate::archive::{Archive, Work};
use crate::commands;
use crate::drive::snapshot;
use crate::run::{Executor, OwnTask};
use crate::server::{LogLevel, Server};

/// Bytes that are gathered before a write to the file.
const WRITE: usize = 256 * 1024;
/// The longest time between two runs of retention, in ms.
const MAINTENANCE_MS: i64 = 3_600_000;
/// The pause after a failure, in ms.
const RETRY_MS: i64 = 5000;
/// A snapshot yields the CPU for half of this time after working this long.
const SLICE: Duration = Duration::from_millis(2);

/// Runs until the server exits. The thread is executor `me`.
pub fn run(server: &Server, me: usize, store: &dyn Store) {
    let Some(archive) = &server.archive else { return };
    let (mut unsent, mut failed_at, mut maintained) = (None::<Snapshot>, 0, (0, None));
    while !server.is_over() {
        server.host.sleep(POLL);
        let (control, status) = (server.control.load(), archive.archiver.status());
        let (config, now) = (&control.config, server.engine.clock().unix_millis());
        unsent.take_if(|snapshot| status.timeline.as_ref() != Some(&snapshot.timeline));
        if control.is_replica() {
            archive.report(Work::Bases, None);
            continue;
        }
        if !control.loading && !server.journal.is_awake() {
            with_global_lock(server, me, |executor| {
                if !executor.control().is_replica() {
                    server.journal.wake(replication_id(&*server.host));
                    archive.observe(&executor.control(), &executor.control());
                }
            });
        }
        let is_requested =
            archive.requested(Work::Bases).is_some_and(|time| status.base.is_none_or(|base| base.time <= time));
        let may_try = is_requested || !(failed_at..failed_at + RETRY_MS).contains(&now);
        let Some(timeline) = status.timeline.as_ref().filter(|_| may_try) else { continue };
        let retention = config.archive.retention as i64 * 1000;
        let is_due = status.base.is_none_or(|base| now - base.time >= config.archive.base_interval as i64 * 1000);
        let result = if is_due || unsent.is_some() || is_requested {
            store_base(server, me, store, archive, timeline, &mut unsent)
        } else if status.covers(0)
            && (maintained.1 != status.base || now - maintained.0 >= retention.min(MAINTENANCE_MS))
        {
            archive.archiver.maintain(store, now - retention).map(|deleted| {
                maintained = (now, status.base);
                if deleted > 0 {
                    server
                        .host
                        .log(LogLevel::Notice, &format!("Archive: deleted {deleted} objects beyond archive-retention"));
                }
            })
        } else {
            continue;
        };
        archive.report(Work::Bases, result.as_ref().err());
        if let Err(error) = result {
            failed_at = server.engine.clock().unix_millis();
            answer(server, archive, failure(&error), |request| request.work == Work::Bases || status.base.is_none());
        }
    }
}

fn with_global_lock<R>(server: &Server, me: usize, work: impl FnOnce(&mut Executor<'_>) -> R) -> R {
    let sleeper = Sleeper::new();
    let mut executor = Executor::with_wake(server, commands::table(), me, sleeper.clone());
    let mut attempt = executor.new_attempt(OwnTask::Save);
    loop {
        match executor.lease.take_world(&mut attempt) {
            Taken::Yes => break,
            Taken::Again => {}
            Taken::Parked => sleeper.sleep(),
        }
    }
    let result = work(&mut executor);
    executor.lease.release();
    result
}

/// A snapshot stays in `unsent` until the store has it.
fn store_base(
    server: &Server,
    me: usize,
    store: &dyn Store,
    archive: &Archive,
    timeline: &Timeline,
    unsent: &mut Option<Snapshot>,
) -> Result<(), Error> {
    if unsent.is_none() {
        *unsent = take_snapshot(server, me, timeline)?;
    }
    let Some(Snapshot { base, info, file, .. }) = unsent else { return Ok(()) };
    archive.archiver.store_base(
        store,
        timeline,
        (*base, &*info),
        &mut FileReader { file: &**file, at: 0, len: info.size },
    )?;
    let text =
        format!("Archive: stored a base of {} keys and {} bytes at offset {}", info.keys, info.size, base.offset);
    server.host.log(LogLevel::Notice, &text);
    *unsent = None;
    Ok(())
}

struct Snapshot {
    timeline: Timeline,
    base: Base,
    info: BaseInfo,
    file: Box<dyn ScratchFile>,
}

/// `None` if another snapshot is running, or the timeline has ended.
fn take_snapshot(server: &Server, me: usize, timeline: &Timeline) -> Result<Option<Snapshot>, Error> {
    let failed = |cause: &dyn std::fmt::Display| Error::Local(format!("cannot take a base snapshot: {cause}"));
    let is_current = || !server.is_over() && server.journal.history().id.as_bytes() == timeline.id.as_bytes();
    if server.persistence.running().is_some() {
        return Ok(None);
    }
    let file = server.disk.scratch().map_err(|error| failed(&error))?;
    let begun = with_global_lock(server, me, |executor| {
        let control = executor.control();
        if control.is_replica() || control.loading || !is_current() {
            return None;
        }
        let export = server.persistence.begin_backup(&mut executor.dataset()).ok()?;
        Some((export, server.journal.seal_time(server.engine.clock().unix_millis()).1, control.env.databases))
    });
    let Some((mut export, time, databases)) = begun else { return Ok(None) };
    let mut sink = FileSink { file, buffer: Vec::new(), len: 0, checksum: Checksum::default(), error: None };
    let result = pump(server, me, &mut export, &mut sink, &is_current);
    export.cancel(&mut snapshot::background(server, me));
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
        is_site: server.site.is_some(),
    };
    Ok(Some(Snapshot {
        timeline: timeline.clone(),
        base: Base { offset: start.offset.0, time },
        info,
        file: sink.file,
    }))
}

fn pump(
    server: &Server,
    me: usize,
    export: &mut Export,
    sink: &mut FileSink,
    is_current: &dyn Fn() -> bool,
) -> Result<(), persistence::export::ExportError> {
    let (mut shards, clock) = (snapshot::background(server, me), server.engine.clock());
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
