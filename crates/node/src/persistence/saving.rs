//! Saving: who asked for a snapshot, which one is under way, and how the last one ended.
//!
//! ```text
//!   BGSAVE, SAVE, save points, SHUTDOWN ─► begin (behind the barrier: the cut) ─► Jobs ─► a thread of its own
//!          ▲                                                                                    │
//!          └── reply to SAVE, MISCONF on or off, dirty count, the next one in the queue ◄── finished
//! ```
//!
//! A key that the form of a file cannot hold stops no other key from being saved: the file says what is missing. Only where
//! what is replaced has that key, or somebody is there to decide, the save is refused ([`SaveJob::accepts`]).

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use command::row::Row;
use engine::Engine;
use engine::lease::Taken;
use keyspace::{DbIndex, SnapshotId, UnixMillis};
use persistence::missing::Missing;
use persistence::records::{Accesses, Records};
use persistence::snapshot::{Snapshot, write_alone};
use persistence::spool::Spool;
use rdb::encode::{Checksum, Form};
use resp::error::{self, Error};
use session::Letter;

use super::jobs::Job;
use crate::control::{Change, Control};
use crate::persistence::snapshot_version;
use crate::replication::Sync;
use crate::run::Executor;
use crate::server::{LogLevel, Server};
use platform::disk::{self, Disk, ReadFile};
use platform::product::COMPATIBLE_VERSION;

mod rewrites;

pub use rewrites::Rewrites;

/// Seconds after a failed save before a save point asks again.
const RETRY_SECONDS: i64 = 5;

/// What is known of saves.
#[derive(Default)]
pub struct Saving {
    /// How many snapshots were begun, whatever for.
    pub cuts: u64,
    /// How long the last of them took: nobody else could run meanwhile.
    pub last_cut_nanos: u64,
    /// The save under way.
    pub current: Option<Current>,
    /// BGSAVE SCHEDULE, or SAVE beside a rewrite: one more when this one is over.
    pub scheduled: bool,
    /// When the last good save ended, in seconds.
    pub last_save: i64,
    /// Whether the last save was good.
    pub last_ok: bool,
    /// When the last save was begun, in seconds.
    pub last_try: i64,
    /// How long the last one took, in seconds; -1 before the first.
    pub last_seconds: i64,
    /// What the last one has cost in memory.
    pub last_copied: u64,
    /// What the last snapshot or rewrite lacked.
    pub missing: Missing,
    /// Good and bad saves.
    pub saves: u64,
    /// The save under way is one of many that fail for the same reason, so the log says nothing of it unless it succeeds.
    pub(crate) quiet: bool,
    /// SAVE and SHUTDOWN wait for the end: client and thread.
    pub(crate) waiters: Vec<(u64, usize)>,
    /// Rewrites of the append-only file.
    pub rewrites: Rewrites,
    /// The server ends after this save.
    pub then_exit: Option<Exit>,
}

/// What a save before the end of the server decides.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Exit {
    /// The server ends even if the save fails.
    pub force: bool,
    /// Somebody waits for the end who can decide whether to go on without keys that cannot be saved.
    pub asks: bool,
}

/// A save under way.
#[derive(Clone)]
pub struct Current {
    /// What its file is for.
    pub(crate) target: Target,
    /// When it began, in seconds.
    pub since: i64,
    /// How many changes there had been at its cut.
    changes: u64,
    /// How many keys it holds.
    pub keys: u64,
    /// What has become of them so far.
    pub spool: Arc<Spool>,
    /// It was given up, and will end soon.
    pub cancelled: Cancelled,
}

/// Whether a save under way has been given up: whoever does not want it any more says so here, and the thread that writes it
/// looks now and then. Each save has its own, so a word that comes early or late never hits another.
#[derive(Clone, Default)]
pub struct Cancelled(Arc<AtomicBool>);

impl Cancelled {
    /// Gives the save up.
    pub fn set(&self) {
        self.0.store(true, Ordering::Release);
    }

    /// Whether it was given up.
    pub fn get(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

impl Current {
    /// Whether it is a snapshot file, in the working directory or for replicas.
    pub fn is_snapshot(&self) -> bool {
        !self.is_rewrite()
    }

    /// Whether it is `dbfilename`.
    pub fn is_dump(&self) -> bool {
        matches!(self.target, Target::Dump(_))
    }

    /// The replicas for which it is.
    pub fn sync(&self) -> Option<Arc<Sync>> {
        if let Target::Sync(_, sync) = &self.target { Some(sync.clone()) } else { None }
    }

    /// Whether it is the base of an append-only file.
    pub fn is_rewrite(&self) -> bool {
        matches!(self.target, Target::AofBase(..))
    }
}

/// What the snapshot thread is to do.
pub struct SaveJob {
    /// The snapshot, cut.
    pub snapshot: Snapshot,
    /// Auxiliary fields of the file.
    pub aux: Vec<(Vec<u8>, Vec<u8>)>,
    /// What the file is for.
    pub target: Target,
    /// Whether the file carries a checksum.
    pub checksum: bool,
    /// What a file of commands begins with.
    pub preamble: Vec<u8>,
    /// Whether it is still wanted.
    pub cancelled: Cancelled,
    /// How often keys that were set aside had been put back when it was cut.
    pub put_back: u64,
    /// It is of use though keys are missing.
    may_lack: bool,
}

impl SaveJob {
    /// Whether the file is to take its place though it lacks keys. A rewrite leaves a log in force that has them, a replica
    /// would be no copy, and who sends SHUTDOWN is asked first: FORCE or NOSAVE is the answer.
    pub fn accepts(&self, missing: &Missing) -> bool {
        missing.is_empty() || self.may_lack
    }
}

/// What a snapshot's file is for.
#[derive(Clone)]
pub enum Target {
    /// `dbfilename`, in the working directory.
    Dump(Vec<u8>),
    /// The base of an append-only file; true as a snapshot, false as commands.
    AofBase(PathBuf, bool),
    /// A temporary file for replicas, and who waits for it.
    Sync(Vec<u8>, Arc<Sync>),
}

impl Target {
    /// Whether the file takes the place of data that are on the disk: what it does not hold must be there otherwise.
    pub fn replaces(&self) -> bool {
        if let Target::Sync(_, sync) = self { sync.kept } else { true }
    }

    /// Whether the file is of use though it lacks keys that its form cannot hold. `exit`: the server ends behind it.
    /// `first_base`: there is no other append-only file that a start could read.
    fn may_lack(&self, exit: Option<Exit>, first_base: bool) -> bool {
        match self {
            Target::Dump(_) => exit.is_none_or(|exit| exit.force || !exit.asks),
            Target::AofBase(..) => first_base,
            Target::Sync(..) => false,
        }
    }
}

/// Begins a save. The lease has the world.
pub fn begin(executor: &mut Executor<'_>) -> Result<(), Error> {
    let file = executor.control().config.snapshot.dbfilename.clone();
    begin_for(executor, Target::Dump(file))
}

/// Begins a rewrite of the append-only file. The lease has the world.
pub fn begin_rewrite(executor: &mut Executor<'_>) -> Result<(), Error> {
    let server = executor.server;
    if server.persistence.saving.lock().current.is_some() {
        return Err(error::persistence::REWRITE_IN_PROGRESS);
    }
    let control = executor.control();
    let path = match server.persistence.aof.begin_rewrite(server.journal.end().0, &control.config) {
        Ok(path) => path,
        Err(reason) => {
            server.host.log(LogLevel::Warning, &reason.to_string());
            server.persistence.saving.lock().rewrites.refused();
            return Err(error::persistence::REWRITE_FAILED);
        }
    };
    if server.replication.has_local_writes() {
        server.persistence.aof.base_diverges();
    }
    begin_for(executor, Target::AofBase(path, control.config.aof.aof_use_rdb_preamble))
}

/// Begins a snapshot for replicas. The lease has the world.
pub(crate) fn begin_sync(executor: &mut Executor<'_>, sync: Arc<Sync>) -> Result<(), Error> {
    let offset = executor.server.journal.end().0;
    let file = format!("/temp-sync-{offset}-{}.rdb", executor.lease.now().0);
    // Wherever the working directory is when it is complete.
    let file = [&executor.control().config.general.dir[..], file.as_bytes()].concat();
    begin_for(executor, Target::Sync(file, sync))
}

fn begin_for(executor: &mut Executor<'_>, target: Target) -> Result<(), Error> {
    let server = executor.server;
    let control = executor.control();
    let config = &control.config;
    let now = executor.lease.now();
    let mut saving = server.persistence.saving.lock();
    if saving.current.is_some() {
        return Err(error::persistence::SAVE_IN_PROGRESS);
    }
    let version = match &target {
        Target::Sync(_, sync) => sync.written.version,
        _ => snapshot_version::of_file(server, config, executor.lease.all_shards()),
    };
    let form = match target {
        Target::AofBase(_, false) => Records::Commands,
        _ => Records::Rdb(Form { version, compress: config.snapshot.rdbcompression }),
    };
    let accesses = accesses(&server.engine, &control, now);
    let offset = server.journal.end().0;
    let databases = usize::from(control.env.databases);
    let began = server.engine.clock().nanos();
    let mut snapshot =
        Snapshot::cut(SnapshotId(0), form, accesses, offset, now.0, databases, executor.lease.all_shards());
    saving.last_cut_nanos = server.engine.clock().nanos() - began;
    server.stats.latency.note("fork", saving.last_cut_nanos, server.engine.now());
    if let Target::Sync(_, sync) = &target {
        sync.keys.store(snapshot.keys(), Ordering::Relaxed);
    }
    snapshot.functions = server.functions.codes();
    let rewrite = matches!(target, Target::AofBase(..));
    let mut preamble = Vec::new();
    if rewrite && form == Records::Commands && config.aof.aof_timestamp_enabled {
        preamble = format!("#TS:{}\r\n", now.0 / 1000).into_bytes();
    }
    if let Some(redis) = config.snapshot.rdb_compatible_with.origin.filter(|_| form == Records::Commands) {
        preamble.extend_from_slice(format!("#{}:{redis}\r\n", super::origin::FIELD).as_bytes());
    }
    match target {
        Target::Dump(_) => saving.last_try = now.0 / 1000,
        Target::AofBase(..) => saving.rewrites.begun += 1,
        Target::Sync(..) => {}
    }
    saving.cuts += 1;
    let may_lack = target.may_lack(saving.then_exit, server.persistence.aof.is_incomplete());
    let cancelled = Cancelled::default();
    saving.current = Some(Current {
        target: target.clone(),
        since: now.0 / 1000,
        changes: server.changes(),
        keys: snapshot.keys(),
        spool: snapshot.spool(),
        cancelled: cancelled.clone(),
    });
    let mut aux = aux(server, now.0 / 1000, offset, rewrite);
    // What slots are on their way concerns a replica of this moment, and no file that is loaded later.
    if matches!(target, Target::Sync(..)) {
        aux.extend(control.cluster.as_ref().and_then(|view| crate::cluster::open_slots_aux(view)));
    }
    let put_back = server.cluster.as_ref().map_or(0, |node| node.aside.times_put_back());
    let checksum = config.snapshot.rdbchecksum;
    let job = SaveJob { snapshot, aux, target, checksum, preamble, cancelled, put_back, may_lack };
    let quiet = saving.quiet;
    drop(saving);
    let text = if rewrite { log_text::aof::REWRITE_STARTED } else { log_text::snapshot::BACKGROUND_STARTED };
    if !quiet {
        server.host.log(LogLevel::Notice, text);
    }
    server.persistence.snapshots.submit(Job::Save(Box::new(job)));
    Ok(())
}

/// What a file tells of accesses.
fn accesses(engine: &Engine, control: &Control, now: UnixMillis) -> Accesses {
    let policy = control.config.memory.maxmemory_policy;
    let told = policy.is_lru() || policy.is_lrm() || policy.is_lfu();
    if told { Accesses::told(engine.access_clock(now)) } else { Accesses::default() }
}

/// Writes the snapshot file while everything stands still. The lease has the world.
pub fn save_alone(executor: &mut Executor<'_>) -> Result<(), String> {
    let server = executor.server;
    let control = executor.control();
    let config = &control.config;
    let now = executor.lease.now().0 / 1000;
    let version = snapshot_version::of_file(server, config, executor.lease.all_shards());
    let form = Form { version, compress: config.snapshot.rdbcompression };
    let mut head = Vec::new();
    form.header(&mut head);
    for (name, value) in aux(server, now, server.journal.end().0, false) {
        form.aux(&mut head, &name, &value);
    }
    server.functions.codes().iter().for_each(|code| form.function(&mut head, code));
    if let Some(node) = &server.cluster {
        node.aside.write(server, &control, Some(node.aside.times_put_back()))?;
    }
    let accesses = accesses(&server.engine, &control, executor.lease.now());
    let mut missing = Missing::default();
    let replaced = disk::write_file(&*server.disk, disk::path(&config.snapshot.dbfilename), &mut |out| {
        let mut sum = Checksum::new(config.snapshot.rdbchecksum);
        let mut put = |bytes: &[u8]| {
            sum.update(bytes);
            out(bytes)
        };
        put(&head);
        let lease = &mut executor.lease;
        let whole = write_alone(form, accesses, &mut |each| lease.all_shards().all(each), &mut missing, &mut put);
        let mut end = Vec::new();
        Form::eof(&mut end);
        put(&end);
        out(&sum.finish());
        whole
    });
    if !missing.is_empty() {
        return Err(log_text::snapshot::lacking(missing.count(), &missing.to_string()));
    }
    replaced?;
    server.count_saved(server.changes());
    let mut saving = server.persistence.saving.lock();
    saving.last_save = now;
    saving.last_ok = true;
    drop(saving);
    server.host.log(LogLevel::Notice, log_text::snapshot::SAVED);
    Ok(())
}

/// Gives up the snapshot file under way, if there is one: it would be of no use, or take the place of a newer one.
pub fn give_up_dump(server: &Server) {
    if let Some(current) = server.persistence.saving.lock().current.as_ref().filter(|current| current.is_dump()) {
        current.cancelled.set();
    }
}

/// Gives up whatever is being saved: it would be complete without data that are back. What was wanted is begun anew.
pub(crate) fn give_up(server: &Server) {
    let mut saving = server.persistence.saving.lock();
    let Some(current) = &saving.current else { return };
    current.cancelled.set();
    if current.is_rewrite() {
        saving.rewrites.scheduled = true;
    } else if matches!(current.target, Target::Dump(_)) {
        saving.scheduled = true;
    }
}

/// Gives up whatever snapshot file is under way, that for replicas too: all data are about to be replaced.
pub(crate) fn give_up_snapshot(server: &Server) {
    if let Some(current) = server.persistence.saving.lock().current.as_ref().filter(|current| current.is_snapshot()) {
        current.cancelled.set();
    }
}

/// The append-only file has got a base otherwise: a rewrite under way shows what is no more.
pub(crate) fn overtake_rewrite(server: &Server) {
    if let Some(current) = server.persistence.saving.lock().current.as_ref().filter(|current| current.is_rewrite()) {
        current.cancelled.set();
    }
}

/// The append-only file is turned off: a rewrite of it is of no use any more.
pub fn give_up_rewrite(server: &Server) {
    let mut saving = server.persistence.saving.lock();
    saving.rewrites.forget_failures();
    saving.rewrites.promised = false;
    if std::mem::take(&mut saving.rewrites.scheduled) {
        server.host.log(LogLevel::Notice, log_text::aof::UNSCHEDULED);
    }
    if let Some(current) = saving.current.as_ref().filter(|current| current.is_rewrite()) {
        current.cancelled.set();
        server.host.log(LogLevel::Notice, log_text::aof::KILLING);
    }
}

/// A command of data has run in `db`. After FLUSHALL the snapshot under way shows what is no more, and where there are save
/// points the file shall say so: at once if the command is `alone` (there is nothing to be written), otherwise by the next
/// snapshot.
pub(crate) fn after(executor: &mut Executor<'_>, control: &Control, row: &Row, db: DbIndex, alone: bool) {
    let server = executor.server;
    if let Some(node) = &server.cluster {
        node.aside.follow_flush(server, row, db);
    }
    if row.fullname != "flushall" {
        return;
    }
    give_up_dump(server);
    // Replicas that are being sent what is no more come back for what is now.
    let streams =
        server.persistence.saving.lock().current.as_ref().and_then(Current::sync).is_some_and(|sync| sync.streamed);
    if streams {
        give_up_snapshot(server);
    }
    if control.config.snapshot.save.is_empty() {
        return;
    }
    let busy = server.persistence.saving.lock().current.is_some();
    let saved = alone && !busy && executor.lease.world().is_some() && save_alone(executor).is_ok();
    if !saved {
        server.persistence.saving.lock().scheduled = true;
        server.host.wake_control();
    }
}

/// The auxiliary fields of a snapshot file.
pub fn aux(server: &Server, seconds: i64, offset: u64, aof_base: bool) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut fields: Vec<(&str, String)> = vec![
        ("redis-ver", COMPATIBLE_VERSION.to_owned()),
        ("redis-bits", "64".to_owned()),
        ("ctime", seconds.to_string()),
        ("used-mem", server.host.used_memory().to_string()),
    ];
    if let Some(db) = server.journal.stream_db() {
        fields.push(("repl-stream-db", db.0.to_string()));
    }
    // While the journal sleeps its position says nothing about the data.
    if server.journal.is_awake() {
        fields.push(("repl-id", String::from_utf8_lossy(server.journal.history().id.as_bytes()).into_owned()));
        fields.push(("repl-offset", offset.to_string()));
    }
    if let Some(redis) = server.control.load().config.snapshot.rdb_compatible_with.origin {
        fields.push((super::origin::FIELD, redis.to_string()));
    }
    fields.push(("aof-base", u8::from(aof_base).to_string()));
    fields.into_iter().map(|(name, value)| (name.as_bytes().to_vec(), value.into_bytes())).collect()
}

/// The snapshot thread is done: `failure` says why the file could not be written.
pub fn finished(server: &Server, failure: Option<&str>) {
    let now = server.engine.now().0 / 1000;
    let mut saving = server.persistence.saving.lock();
    let Some(current) = saving.current.take() else { return };
    let missing = current.spool.missing();
    let quiet = std::mem::take(&mut saving.quiet);
    if !current.cancelled.get() && !matches!(current.target, Target::Sync(..)) {
        saving.missing = missing.clone();
    }
    if current.is_rewrite() {
        saving.rewrites.ended(&current, now, failure.is_some());
        drop(saving);
        server.host.wake_control();
        return;
    }
    if let Target::Sync(file, sync) = &current.target {
        let config = server.control.load().config.clone();
        let mut outcome = failure.map_or(Ok(()), |reason| Err(reason.to_owned()));
        if outcome.is_ok() && !sync.streamed {
            let name = sync.kept.then_some(&config.snapshot.dbfilename[..]);
            outcome = take_sync_file(&*server.disk, file, name).map(|(file, len)| {
                sync.open(server, file);
                sync.grow(server, len);
            });
            if sync.kept && outcome.is_ok() {
                saving.last_save = now;
                saving.last_ok = true;
                server.count_saved(current.changes);
            }
        }
        drop(saving);
        sync.end(server, outcome);
        server.host.wake_control();
        return;
    }
    saving.last_seconds = now - current.since;
    saving.last_copied = current.spool.copied();
    saving.saves += 1;
    // Who gave it up did not find a fault, and who waits for it is told of one; only those who know of none are warned.
    let told = current.cancelled.get() || saving.then_exit.is_some() || !saving.waiters.is_empty();
    saving.last_ok = failure.is_none() || told && saving.last_ok;
    match failure {
        None => {
            saving.last_save = now;
            server.count_saved(current.changes);
            server.complaints.save.ends();
            server.host.log(LogLevel::Notice, log_text::snapshot::BACKGROUND_DONE);
        }
        Some(_) if quiet => {}
        Some(reason) => {
            server.host.log(LogLevel::Warning, reason);
            server.host.log(LogLevel::Warning, log_text::snapshot::BACKGROUND_FAILED);
        }
    }
    let waiters = std::mem::take(&mut saving.waiters);
    // The end of the server waits for a snapshot of its own, not for one that had to make way for it.
    let exit = if current.cancelled.get() { None } else { saving.then_exit.take() };
    drop(saving);
    match exit {
        Some(exit) if crate::shutdown::saved(server, failure.is_none(), exit) => {}
        _ => answer(server, &waiters, failure.map(|_| error::common::BARE)),
    }
    server.host.wake_control();
}

/// Opens a snapshot that was written for replicas, and answers its length too. Its name goes at once, and its blocks with the
/// last reader, unless it is to be kept under another name.
fn take_sync_file(disk: &dyn Disk, file: &[u8], keep_as: Option<&[u8]>) -> Result<(Arc<dyn ReadFile>, u64), String> {
    let path = disk::path(file);
    let opened = disk.open(path)?.ok_or(disk::NOT_THERE)?;
    match keep_as {
        Some(name) => disk.take_place(path, disk::path(name))?,
        None => disk.remove(path),
    }
    let len = opened.size()?;
    Ok((Arc::from(opened), len))
}

fn answer(server: &Server, waiters: &[(u64, usize)], error: Option<Error>) {
    for (client, thread) in waiters {
        server.clients.mailboxes[*thread].post(Letter::Answered { client: *client, error: error.clone(), offset: 0 });
    }
}

impl Saving {
    /// A client gets its answer when the save under way, or the one that is scheduled, is over.
    pub fn wait(&mut self, client: u64, thread: usize) {
        self.waiters.push((client, thread));
    }

    /// A rewrite of the append-only file begins as soon as nothing is in its way. True if that is only a rewrite which was
    /// given up and ends in a moment; whoever has asked may take it for begun.
    pub fn ask_rewrite(&mut self) -> bool {
        self.rewrites.ask();
        self.rewrites.promised =
            self.current.as_ref().is_some_and(|current| current.is_rewrite() && current.cancelled.get());
        self.rewrites.promised
    }

    /// The snapshot that was scheduled is not wanted any more; those who wait for it are told. False if there was none.
    pub fn unschedule(&mut self, server: &Server) -> bool {
        let waiters = std::mem::take(&mut self.waiters);
        answer(server, &waiters, Some(error::common::BARE));
        std::mem::take(&mut self.scheduled)
    }
}

/// What is due by the clock: a save point, a scheduled save, MISCONF on or off.
pub fn tick(executor: &mut Executor<'_>) {
    let server = executor.server;
    let control = executor.control();
    let now = server.engine.now().0 / 1000;
    let failed = {
        let saving = server.persistence.saving.lock();
        !saving.last_ok && saving.saves > 0
    };
    if control.snapshot_failed != failed {
        executor.later(Change::new(move |control| control.snapshot_failed = failed));
    }
    executor.make_changes();
    let due = rewrite_due(executor).or_else(|| due(executor, now));
    let mut attempt = std::mem::take(&mut executor.save_attempt);
    let Some(due) = due else {
        // Another save may have begun while this one was queued.
        attempt.reset();
        executor.save_attempt = attempt;
        return;
    };
    if executor.lease.take_world(&mut attempt) == Taken::Yes {
        // Another save may have begun since. Then a save point is looked at again when that one ends, and so is what somebody
        // has asked for.
        let busy = server.persistence.saving.lock().current.is_some();
        let _ = match due {
            _ if busy => Ok(()),
            Due::Asked => {
                server.persistence.saving.lock().scheduled = false;
                begin(executor)
            }
            Due::Point(text) => {
                let mut saving = server.persistence.saving.lock();
                saving.quiet = !saving.last_ok && !server.may_complain(&server.complaints.save);
                let quiet = saving.quiet;
                drop(saving);
                if !quiet {
                    server.host.log(LogLevel::Notice, &text);
                }
                begin(executor)
            }
            Due::Rewrite(text) => {
                let mut saving = server.persistence.saving.lock();
                // Who asks INFO meanwhile must not take it for over.
                (saving.rewrites.scheduled, saving.rewrites.promised) = (false, true);
                drop(saving);
                text.inspect(|text| server.host.log(LogLevel::Notice, text));
                let begun = begin_rewrite(executor);
                server.persistence.saving.lock().rewrites.promised = false;
                begun
            }
        };
        executor.lease.release();
        attempt.reset();
    }
    executor.save_attempt = attempt;
}

/// Whether the append-only file has grown enough, or a rewrite was asked for while a save was under way.
fn rewrite_due(executor: &mut Executor<'_>) -> Option<Due> {
    let control = executor.control();
    let server = executor.server;
    if crate::shutdown::forbids_rewrite(server) {
        return None;
    }
    let now = server.engine.now().0 / 1000;
    let mut saving = server.persistence.saving.lock();
    if saving.current.is_some() || control.loading || server.is_emptied() {
        return None;
    }
    if let Some(text) = saving.rewrites.look(now, || server.persistence.aof.trouble(&control.config)) {
        server.host.log(LogLevel::Warning, text);
    }
    let aof = &control.config.aof;
    let sizes = server.persistence.aof.sizes();
    let grown = sizes.map_or(0, |(base, size)| size.saturating_sub(base) * 100 / base.max(1));
    let automatic = aof.auto_aof_rewrite_percentage > 0
        && sizes.is_some_and(|(_, size)| size >= aof.auto_aof_rewrite_min_size)
        && grown >= u64::from(aof.auto_aof_rewrite_percentage);
    if !automatic && !saving.rewrites.scheduled {
        return None;
    }
    let (limited, told) = saving.rewrites.is_limited(now);
    if let Some(minutes) = told {
        server.host.log(LogLevel::Warning, &log_text::aof::limited(minutes));
    }
    if limited {
        return None;
    }
    Some(Due::Rewrite((!saving.rewrites.scheduled).then(|| log_text::aof::automatic(grown))))
}

/// Why a snapshot is to begin now.
enum Due {
    /// It was asked for, by BGSAVE SCHEDULE or by the end of the server.
    Asked,
    /// A save point has been reached; the text tells which.
    Point(String),
    /// The append-only file is to be rewritten; the text tells why if nobody has asked.
    Rewrite(Option<String>),
}

fn due(executor: &mut Executor<'_>, now: i64) -> Option<Due> {
    let control = executor.control();
    let saving = executor.server.persistence.saving.lock();
    if saving.current.is_some() || control.loading || executor.server.is_emptied() {
        return None;
    }
    if saving.scheduled || saving.then_exit.is_some() {
        return Some(Due::Asked);
    }
    let dirty = executor.server.unsaved_changes();
    let waited = saving.last_ok || saving.saves == 0 || now - saving.last_try > RETRY_SECONDS;
    let point = control
        .config
        .snapshot
        .save
        .iter()
        .find(|point| dirty >= point.changes && now - saving.last_save > point.seconds as i64 && waited);
    point.map(|point| Due::Point(log_text::snapshot::changes(point.changes, point.seconds)))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use persistence::records::{Accesses, Records};
    use persistence::spool::Spool;

    use super::{Cancelled, Current, Exit, Saving, Target, tick};
    use crate::run::Executor;
    use crate::testing::Node;

    fn under_way(target: Target, given_up: bool) -> Saving {
        let cancelled = Cancelled::default();
        if given_up {
            cancelled.set();
        }
        let spool = Spool::new(Records::Commands, Accesses::default());
        Saving {
            current: Some(Current { target, since: 0, changes: 0, keys: 0, spool, cancelled }),
            ..Saving::default()
        }
    }

    #[test]
    fn the_end_of_the_server_waits_for_no_rewrite_but_a_first_base() {
        for (incomplete, shutdown, saves) in
            [(false, "SHUTDOWN SAVE", true), (true, "SHUTDOWN SAVE", false), (true, "SHUTDOWN SAVE FORCE", true)]
        {
            let mut node = Node::start("");
            let a = node.connect();
            node.open_aof(incomplete);
            node.server.persistence.saving.lock().ask_rewrite();
            node.say(a, shutdown);
            node.pass(100);
            tick(&mut Executor::new(node.server, 1));
            let saving = node.server.persistence.saving.lock();
            assert_eq!(saving.current.as_ref().is_some_and(Current::is_dump), saves, "{incomplete} {shutdown}");
        }
    }

    #[test]
    fn what_cannot_be_written_keeps_only_those_saves_from_their_place_that_would_lose_it() {
        let dump = Target::Dump(b"dump.rdb".to_vec());
        let base = Target::AofBase(PathBuf::from("temp"), true);
        let exit = |force, asks| Some(Exit { force, asks });
        assert!(dump.may_lack(None, false));
        assert!(dump.may_lack(exit(false, false), false), "SIGTERM: nobody is there to be asked, and SIGKILL follows");
        assert!(!dump.may_lack(exit(false, true), false), "who has sent SHUTDOWN can say FORCE");
        assert!(dump.may_lack(exit(true, true), false));
        assert!(!base.may_lack(None, false), "the log that it would replace has the key");
        assert!(base.may_lack(None, true));
    }

    #[test]
    fn what_waits_only_for_a_rewrite_that_was_given_up_has_begun() {
        let rewrite = || Target::AofBase(PathBuf::from("temp"), true);
        for (mut saving, begun) in [
            (under_way(rewrite(), true), true),
            (under_way(rewrite(), false), false),
            (under_way(Target::Dump(b"dump.rdb".to_vec()), true), false),
            (Saving::default(), false),
        ] {
            assert_eq!(saving.ask_rewrite(), begun);
            assert!(saving.rewrites.scheduled);
            assert_eq!(saving.rewrites.promised, begun);
        }
    }
}
