//! Writing snapshots: a thread walks one after the other, and writes their files.
//!
//! ```text
//!   Jobs ─► head ─► walk, rests now and then ─► checksum ─► what was set aside ─► the file takes its place ─► finished
//!                     └─ given up: cancelled, the server is over, its stand-in was ended ─► no file, the reason is told
//! ```
//!
//! Each has a process that stands for it ([`StandIn`]): whoever ends that, ends the snapshot. As in the peers, SIGUSR1 means
//! that it is not wanted, and every other signal counts as a failure.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use engine::background::Background;
use engine::id::ExecutorId;
use persistence::missing::{self, Missing};
use persistence::records::Records;
use persistence::snapshot::Consumer;
use rdb::encode::{Checksum, Form};

use super::spill::Spill;
use crate::persistence::aof::load::delay_micros;
use crate::persistence::jobs::Job;
use crate::persistence::saving::{self, Cancelled, SaveJob, Target};
use crate::replication::Sync;
use crate::server::{LogLevel, Server};
use platform::disk::{self, DiskError, Making, NewFile, Operation, Result as DiskResult};
use platform::process::StandIn;

/// Bytes gathered before they are written.
const WRITE: usize = 256 * 1024;
/// The same when replicas are sent them at once.
const WRITE_STREAMED: usize = 16 * 1024;
/// How often a delay looks whether it is still wanted.
const STEP: Duration = Duration::from_millis(10);
/// How long the thread works before it rests, while clients are served.
const WORK: Duration = Duration::from_micros(500);

/// Does what there is to be done until the server is over. The thread is executor `me`, and does nothing else.
pub fn run(server: &Server, me: usize) {
    while !server.is_over() {
        match server.persistence.snapshots.take() {
            Some(job) => work(server, me, job),
            None => server.persistence.snapshots.sleep(),
        }
    }
}

/// Does one thing to its end.
pub fn work(server: &Server, me: usize, job: Job) {
    let job = match job {
        Job::Save(job) => job,
        Job::Aside => {
            if let Err(e) = write_aside(server, None) {
                server.complain(&server.complaints.aside, &e);
            }
            return;
        }
    };
    let stand_in = stand_in(server, &job.target);
    if let Target::AofBase(..) = &job.target {
        server.persistence.aof.pass_cut(&server.control.load().config);
    }
    let ticket = (1 << 61) + me as u64;
    let mut background = Background::new(&server.engine.gate, &server.engine.shards, ExecutorId(me as u16), ticket);
    let result = write(server, &mut background, &job, stand_in);
    let result = match (&job.target, result) {
        (Target::Dump(_), Ok(())) => {
            server.host.log(LogLevel::Notice, log_text::snapshot::SAVED);
            Ok(())
        }
        (Target::Sync(..), Ok(())) => Ok(()),
        (Target::AofBase(path, snapshot), Ok(())) => {
            server.host.log(LogLevel::Notice, log_text::aof::REWRITE_TERMINATED);
            if !job.snapshot.spool().missing().is_empty() {
                server.persistence.aof.base_diverges();
            }
            let finished = server.persistence.aof.finish_rewrite(path, *snapshot, &server.control.load().config);
            finished
                .map_err(|e| e.to_string())
                .inspect(|()| server.host.log(LogLevel::Notice, log_text::aof::REWRITE_DONE))
        }
        (_, Err(e)) => Err(e),
    };
    if let (Target::AofBase(..), Err(e)) = (&job.target, &result) {
        server.host.log(LogLevel::Warning, e);
        if server.persistence.aof.fail_rewrite() {
            server.persistence.saving.lock().rewrites.scheduled = true;
        }
    }
    saving::finished(server, result.err().as_deref());
}

/// The process that stands for a snapshot. There is none for the one with which the server ends, which nobody may stop.
fn stand_in(server: &Server, target: &Target) -> Option<Box<dyn StandIn>> {
    if server.persistence.saving.lock().then_exit.is_some() {
        return None;
    }
    let name = match target {
        Target::Dump(_) => "redis-rdb-bgsave",
        Target::AofBase(..) => "redis-aof-rewrite",
        Target::Sync(..) => "redis-rdb-to-slaves",
    };
    server.host.stand_in(name, &server.control.load().config)
}

/// What was set aside must be on the disk before a file takes its place that does not hold it.
fn write_aside(server: &Server, with_snapshot: Option<u64>) -> Result<(), String> {
    let Some(node) = &server.cluster else { return Ok(()) };
    node.aside.write(server, &server.control.load(), with_snapshot)
}

/// The file of one snapshot on its way to the disk.
struct Output<'a> {
    server: &'a Server,
    cancelled: &'a Cancelled,
    file: Out<'a>,
    step: usize,
    checksum: Checksum,
    buffer: Vec<u8>,
    pace: Pace,
    /// `None` once the walk is over.
    spill: Option<Spill<'a>>,
    stand_in: Option<Box<dyn StandIn>>,
    /// `rdb-key-save-delay` as it was at the beginning.
    delay: i32,
    failure: Option<String>,
}

/// How fast a snapshot is made while clients are served: half the time. Where cores are fewer than busy threads, a thread
/// that never sleeps is given whole slices of milliseconds, and a client waits for each; one that rests soon is not.
struct Pace {
    began: Duration,
    turns: u64,
}

fn now(server: &Server) -> Duration {
    Duration::from_nanos(server.engine.clock().nanos())
}

/// How many turns the I/O threads have made.
fn turns(server: &Server) -> u64 {
    server.stats.counters.iter().map(|counters| counters.turns.load(Ordering::Relaxed)).sum()
}

impl Pace {
    /// To be called often, while no shard is held. True if it was time to rest.
    fn rest(&mut self, server: &Server) -> bool {
        let worked = now(server).saturating_sub(self.began);
        if worked < WORK {
            return false;
        }
        let turns = turns(server);
        if turns != self.turns {
            self.turns = turns;
            server.host.sleep(worked.min(STEP));
        }
        self.began = now(server);
        true
    }
}

impl Output<'_> {
    fn goes_on(&self) -> bool {
        self.failure.is_none() && !self.cancelled.get() && !self.server.is_over()
    }

    /// Looks whether somebody has ended the process that stands for this snapshot.
    fn ask_stand_in(&mut self) {
        let Some(end) = self.stand_in.as_mut().and_then(|stand_in| stand_in.ended_by()) else { return };
        self.stand_in = None;
        let saving = self.server.persistence.saving.lock();
        let Some(current) = &saving.current else { return };
        if end.is_unwanted {
            current.cancelled.set();
        }
        let text = if current.is_rewrite() { log_text::aof::by_signal } else { log_text::snapshot::by_signal };
        self.failure.get_or_insert_with(|| text(end.signal));
    }

    fn put(&mut self, bytes: &[u8]) {
        self.checksum.update(bytes);
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= self.step {
            self.flush();
        }
    }

    fn limit_memory(&mut self) {
        if let Some(spill) = &mut self.spill {
            spill.relieve(self.server);
        }
    }

    /// Appends the records that were moved to disk. Returns whether all of them were taken.
    fn replay_spilled(&mut self) -> bool {
        let replayed = self.spill.take().map_or(Ok(true), |spill| spill.replay(|bytes| self.take(bytes)));
        replayed.unwrap_or_else(|e| {
            self.failure.get_or_insert_with(|| log_text::snapshot::write_failed(&e.text));
            false
        })
    }

    fn flush(&mut self) {
        self.limit_memory();
        while !self.file.has_room() {
            self.limit_memory();
            self.ask_stand_in();
            if !self.goes_on() {
                return self.buffer.clear();
            }
        }
        if let Err(e) = self.file.write(&self.buffer) {
            self.failure.get_or_insert_with(|| log_text::snapshot::write_failed(&e.text));
        }
        self.buffer.clear();
    }
}

impl Consumer for Output<'_> {
    fn take(&mut self, bytes: &[u8]) -> bool {
        self.put(bytes);
        self.goes_on()
    }

    /// Tests slow saving down. Like a forked child, a save does not hear of a delay that is taken back.
    fn passed(&mut self, keys: u64) -> bool {
        if self.pace.rest(self.server) {
            self.ask_stand_in();
        }
        let micros = delay_micros(self.delay, keys);
        let began = now(self.server);
        loop {
            self.limit_memory();
            if !self.goes_on() {
                return false;
            }
            let passed = now(self.server).saturating_sub(began).as_micros();
            if passed >= micros {
                return true;
            }
            self.server.host.sleep(STEP.min(Duration::from_micros((micros - passed).min(1 << 30) as u64)));
            self.ask_stand_in();
        }
    }
}

fn write(
    server: &Server,
    background: &mut Background<'_, keyspace::Shard>,
    job: &SaveJob,
    stand_in: Option<Box<dyn StandIn>>,
) -> Result<(), String> {
    /// Takes nothing: the snapshot is given up.
    struct Nobody;
    impl Consumer for Nobody {
        fn take(&mut self, _: &[u8]) -> bool {
            false
        }
        fn passed(&mut self, _: u64) -> bool {
            false
        }
    }
    let shards = server.engine.map.shards();
    let target = match &job.target {
        Target::Dump(name) | Target::Sync(name, _) => disk::path(name),
        Target::AofBase(path, _) => path,
    };
    let aux: Vec<(&[u8], &[u8])> = job.aux.iter().map(|(name, value)| (&name[..], &value[..])).collect();
    let pid = stand_in.as_ref().map_or(server.host.process().pid, |stand_in| stand_in.pid());
    let file = match Out::create(server, target, &job.target, pid) {
        Ok(file) => file,
        Err(e) => {
            // The shards still owe entries to this snapshot: that must end too.
            job.snapshot.walk(background, shards, &mut Nobody);
            return Err(log_text::snapshot::cannot_create(&e.text));
        }
    };
    let config = server.control.load().config.clone();
    let spool = job.snapshot.spool();
    let mut output = Output {
        server,
        cancelled: &job.cancelled,
        step: file.step(),
        file,
        checksum: Checksum::new(job.checksum),
        buffer: Vec::new(),
        pace: Pace { began: now(server), turns: turns(server) },
        spill: Some(Spill::new(&spool, config.snapshot.snapshot_memory_limit)),
        stand_in,
        delay: config.snapshot.rdb_key_save_delay,
        failure: None,
    };
    output.put(&job.preamble);
    output.put(&job.snapshot.head(&aux));
    // Replicas that read along see at once that something comes.
    output.flush();
    let complete = job.snapshot.walk(background, shards, &mut output) && output.replay_spilled();
    let missing = spool.missing();
    if complete && let Records::Rdb(form) = job.snapshot.form {
        let mut end = Vec::new();
        missing.write(form, &mut end);
        Form::eof(&mut end);
        output.put(&end);
        let sum = output.checksum.finish();
        output.buffer.extend_from_slice(&sum);
    }
    output.flush();
    if let Some(reason) = output.failure {
        return Err(reason);
    }
    if !job.accepts(&missing) {
        return Err(log_text::snapshot::lacking(missing.count(), &missing.to_string()));
    }
    if !complete || job.cancelled.get() {
        return Err(log_text::snapshot::CANCELLED_NOW.to_owned());
    }
    if job.target.replaces() {
        write_aside(server, Some(job.put_back))?;
    }
    if let (Target::Dump(_), false) = (&job.target, missing.is_empty()) {
        keep_complete(server, target, &missing).map_err(|e| log_text::snapshot::write_failed(&e.text))?;
    }
    output.file.commit().map_err(|e| match e.operation {
        Operation::Rename => {
            let dir = disk::path(&server.control.load().config.general.dir).display().to_string();
            log_text::snapshot::cannot_rename(&target.display().to_string(), &dir, &e.text)
        }
        _ => log_text::snapshot::write_failed(&e.text),
    })
}

/// A file that lacks keys is about to take the place of one that may have an older value of them. That stays beside it, unless
/// it lacks some as well.
fn keep_complete(server: &Server, dump: &Path, missing: &Missing) -> DiskResult<()> {
    let mut kept = dump.as_os_str().to_owned();
    kept.push(".complete");
    let kept = Path::new(&kept);
    if !lacks_keys(server, dump)? {
        server.disk.keep(dump, kept)?;
    }
    let (name, kept) = (dump.display().to_string(), kept.display().to_string());
    let text = log_text::snapshot::saved_lacking(missing.count(), &missing.to_string(), &name, &kept);
    server.host.log(LogLevel::Warning, &text);
    Ok(())
}

/// Whether a snapshot file says that keys are missing, which it does at its end.
fn lacks_keys(server: &Server, path: &Path) -> DiskResult<bool> {
    let Some(file) = server.disk.open(path)? else { return Ok(true) };
    let mut end = vec![0; missing::MOST];
    let len = file.read_at(file.size()?.saturating_sub(missing::MOST as u64), &mut end)?;
    Ok(end[..len].windows(missing::COUNT.len()).any(|bytes| bytes == missing::COUNT))
}

/// Where a snapshot goes.
enum Out<'s> {
    /// A file that is there when it is complete.
    File(Box<dyn NewFile>),
    /// None: replicas are sent it while it is made.
    Replicas { server: &'s Server, sync: Arc<Sync> },
}

impl<'s> Out<'s> {
    /// A file is for those whom the one is for whose place it takes in the end.
    fn create(server: &'s Server, path: &Path, target: &Target, pid: u32) -> DiskResult<Self> {
        let config = server.control.load().config.clone();
        let in_steps = match target {
            Target::AofBase(..) => config.aof.aof_rewrite_incremental_fsync,
            Target::Dump(_) | Target::Sync(..) => config.snapshot.rdb_save_incremental_fsync,
        };
        // The name that administrators know, and look for after a crash.
        let temporary = format!("temp-{pid}.rdb");
        let base = server.persistence.aof.base();
        let how = match target {
            Target::Sync(_, sync) if sync.streamed => return Ok(Out::Replicas { server, sync: sync.clone() }),
            Target::Dump(_) => Making { temporary: Some(&temporary), in_steps, like: None },
            Target::Sync(..) => {
                Making { temporary: None, in_steps, like: Some(disk::path(&config.snapshot.dbfilename)) }
            }
            Target::AofBase(..) => Making { temporary: None, in_steps, like: base.as_deref() },
        };
        Ok(Out::File(server.disk.create(path, how)?))
    }

    /// How many bytes are gathered before they are written.
    fn step(&self) -> usize {
        match self {
            Out::File(_) => WRITE,
            Out::Replicas { .. } => WRITE_STREAMED,
        }
    }

    /// Whether more may be written; replicas that have much to take yet are waited for a moment.
    fn has_room(&self) -> bool {
        match self {
            Out::File(_) => true,
            Out::Replicas { server, sync } => sync.has_room(server, STEP),
        }
    }

    fn write(&mut self, bytes: &[u8]) -> DiskResult<()> {
        match self {
            Out::File(file) => file.write(bytes),
            Out::Replicas { server, sync } => {
                sync.push(server, Bytes::copy_from_slice(bytes));
                Ok(())
            }
        }
    }

    fn commit(self) -> Result<(), DiskError> {
        match self {
            Out::File(file) => file.commit(),
            Out::Replicas { .. } => Ok(()),
        }
    }
}
