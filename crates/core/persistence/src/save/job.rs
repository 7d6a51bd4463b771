//! The snapshot thread: it runs the export of each save to its end, and puts the result in place.
//!
//! ```text
//!   Jobs ─► step, rest, step, … ─► keys set aside ─► the file replaces the old one ─► finish.rs
//!            └─ cancelled, server exiting, write error ─► no file
//! ```

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use config::Config;
use engine::background::{Background, Sleeper};
use engine::ticket::Wake;
use keyspace::Shard;
use parking_lot::Mutex;
use platform::Platform;
use platform::disk::{self, Operation, Result as DiskResult};
use platform::process::StandIn;

use super::sink::{POLL, SaveSink};
use super::{Cancelled, Kind, SaveError, Saved, Target};
use crate::Persistence;
use crate::export::{Closed, Export, ExportError, Step};
use crate::load::delay_micros;
use crate::missing::{self, Missing};
use crate::recovery::Cut;

/// How long the thread works before it rests, while clients are served.
const WORK: Duration = Duration::from_micros(500);

/// How long a new base waits for its offset to be committed. It must outlast a failover, which decides that. It is
/// bounded because no `BGSAVE` can start meanwhile.
const COMMIT_WAIT: Duration = Duration::from_secs(30);

/// What the snapshot thread needs from its server.
pub trait Owner {
    /// The current configuration.
    fn config(&self) -> Arc<Config>;
    /// Whether the server is exiting.
    fn is_over(&self) -> bool;
    /// Whether a new leader may still have the log cut below this offset.
    fn is_uncommitted(&self, offset: u64) -> bool;
    /// A number that grows while the I/O threads serve clients.
    fn activity(&self) -> u64;
    /// Writes the file of cluster keys that were set aside. Before a snapshot replaces data on disk, `times_put_back` is that of
    /// its [`Dataset`](crate::Dataset).
    fn write_set_aside(&self, times_put_back: Option<u64>) -> Result<(), SaveError>;
    /// A transfer has more for its replicas, or has ended.
    fn wake_replicas(&self);
    /// Disconnects a replica that reads too slowly.
    fn disconnect(&self, client: u64);
    /// The snapshot file was written, or has failed.
    fn saved(&self, result: Saved);
}

/// Work for the snapshot thread.
pub enum Job {
    /// A save that has started.
    Save(Box<SaveJob>),
    /// Updating the file of cluster keys that were set aside.
    SetAside,
}

/// A save that has started.
pub struct SaveJob {
    pub(super) export: Export,
    pub(super) target: Target,
    pub(super) cut: Option<Cut>,
    pub(super) cancelled: Cancelled,
    pub(super) times_put_back: u64,
    pub(super) may_lack_keys: bool,
}

/// The queue of the snapshot thread.
#[derive(Default)]
pub struct Jobs {
    waiting: Mutex<VecDeque<Job>>,
    sleeper: Sleeper,
}

impl Jobs {
    /// Adds a job.
    pub fn submit(&self, job: Job) {
        self.waiting.lock().push_back(job);
        self.wake();
    }

    /// Removes the next job.
    pub fn take(&self) -> Option<Job> {
        self.waiting.lock().pop_front()
    }

    /// Wakes the thread, for a job or because the server is exiting.
    pub fn wake(&self) {
        self.sleeper.wake(0);
    }
}

impl Persistence {
    /// The snapshot thread's loop. It returns when the server exits.
    pub fn run_jobs(&self, owner: &dyn Owner, shards: &mut Background<'_, Shard>) {
        while !owner.is_over() {
            match self.jobs.take() {
                Some(job) => self.run_job(owner, shards, job),
                None => self.jobs.sleeper.sleep(),
            }
        }
    }

    /// Runs one job to its end.
    pub fn run_job(&self, owner: &dyn Owner, shards: &mut Background<'_, Shard>, job: Job) {
        // The owner logs the failure, and submits the job again.
        let Job::Save(mut job) = job else { return drop(owner.write_set_aside(None)) };
        let stand_in = self.stand_in(&owner.config(), job.target.kind());
        if job.target.kind() == Kind::Rewrite {
            self.aof.pass_cut(&owner.config());
        }
        let mut result = self.write(owner, shards, &mut job, stand_in);
        match &job.target {
            Target::Dump(_) if result.is_ok() => self.platform.notice(log_text::snapshot::SAVED),
            Target::AofBase { path, is_rdb } => {
                let mut waited = Duration::ZERO;
                while result.is_ok() && self.awaits_commit(owner, &job, waited) {
                    self.platform.host.sleep(POLL);
                    waited += POLL;
                }
                if result.is_ok() && (job.cancelled.get() || !waited.is_zero() && owner.is_over()) {
                    self.platform.disk.remove(path);
                    result = Err(SaveError::Cancelled);
                }
                result = result.and_then(|()| self.switch_base(owner, path, *is_rdb, &job.export.missing()));
                if let Err(error) = &result {
                    self.platform.warning(error.to_string());
                    if self.aof.fail_rewrite() {
                        self.saves.lock().rewrites.scheduled = true;
                    }
                }
            }
            _ => {}
        }
        self.finish(owner, result);
    }

    /// The process that administrators see in place of a forked child. The save before a shutdown has none: it cannot be killed.
    fn stand_in(&self, config: &Config, kind: Kind) -> Option<Box<dyn StandIn>> {
        let name = match kind {
            _ if self.saves.lock().then_exit.is_some() => return None,
            Kind::Rewrite => "redis-aof-rewrite",
            Kind::Sync => "redis-rdb-to-slaves",
            Kind::Dump | Kind::Other => "redis-rdb-bgsave",
        };
        self.platform.host.stand_in(name, config)
    }

    fn write(
        &self,
        owner: &dyn Owner,
        shards: &mut Background<'_, Shard>,
        job: &mut SaveJob,
        stand_in: Option<Box<dyn StandIn>>,
    ) -> Result<(), SaveError> {
        let SaveJob { export, target, cut, cancelled, .. } = job;
        let sink = SaveSink::open(self, owner, target, cancelled, stand_in);
        let sink = sink.map(|mut sink| (self.pump(owner, shards, export, &mut sink), sink));
        export.cancel(shards);
        let (pumped, mut sink) = sink.map_err(SaveError::Create)?;
        sink.take_failure()?;
        if let Err(ExportError::Spill(error)) = pumped {
            return Err(SaveError::Write(error));
        }
        let missing = export.missing();
        if !missing.is_empty() && !job.may_lack_keys {
            return Err(SaveError::Lacking(missing));
        }
        if pumped.is_err() || cancelled.get() {
            return Err(SaveError::Cancelled);
        }
        if target.replaces_data() {
            owner.write_set_aside(Some(job.times_put_back))?;
        }
        if let (Target::Dump(path), false) = (&*target, missing.is_empty()) {
            self.keep_complete(path, &missing).map_err(SaveError::Write)?;
        }
        let committed = match cut.as_ref().filter(|_| target.kind() == Kind::Dump) {
            Some(cut) => {
                sink.sync().map_err(SaveError::Write)?;
                let fingerprint = missing.is_empty().then(|| sink.fingerprint());
                self.recovery.place(cut, fingerprint, || sink.commit()).ok_or(SaveError::Cancelled)?
            }
            None => sink.commit(),
        };
        committed.map_err(|error| match &*target {
            Target::Dump(path) | Target::AofBase { path, .. } | Target::SyncFile { path, .. }
                if error.operation == Operation::Rename =>
            {
                SaveError::Rename { path: path.clone(), dir: disk::path(&owner.config().general.dir).into(), error }
            }
            _ => SaveError::Write(error),
        })
    }

    /// Whether this is a new base that still has to wait: a log cannot be cut below its base. An AOF that needs the
    /// base does not wait.
    pub fn awaits_commit(&self, owner: &dyn Owner, job: &SaveJob, waited: Duration) -> bool {
        job.target.kind() == Kind::Rewrite
            && waited < COMMIT_WAIT
            && !job.cancelled.get()
            && !owner.is_over()
            && self.aof.can_be_cut(&owner.config())
            && !self.aof.is_failing()
            && owner.is_uncommitted(job.export.start().offset.0)
    }

    /// Steps through the snapshot.
    fn pump(
        &self,
        owner: &dyn Owner,
        shards: &mut Background<'_, Shard>,
        export: &mut Export,
        sink: &mut SaveSink<'_>,
    ) -> Result<(), ExportError> {
        // Like a forked child, a save does not see later changes of `rdb-key-save-delay`.
        let config = owner.config();
        let delay = config.snapshot.rdb_key_save_delay;
        let mut pace = Pace { began: self.platform.clock.nanos(), activity: owner.activity() };
        // Replicas see at once that a snapshot is coming.
        export.step(shards, sink)?;
        sink.flush()?;
        loop {
            let keys = match export.step(shards, sink)? {
                Step::Working(keys) => keys,
                Step::Blocked => continue,
                Step::SnapshotDone | Step::CaughtUp(_) | Step::Done => return Ok(sink.flush()?),
            };
            if pace.rest(&self.platform, owner) {
                sink.poll_stand_in();
            }
            self.delay(delay_micros(delay, keys), export, sink)?;
        }
    }

    /// Sleeps for `rdb-key-save-delay`, but ends early if the save does.
    fn delay(&self, micros: u128, export: &mut Export, sink: &mut SaveSink<'_>) -> Result<(), Closed> {
        let began = self.platform.micros();
        while let left @ 1.. = micros.saturating_sub(u128::from(self.platform.micros().saturating_sub(began))) {
            export.limit_memory();
            sink.check()?;
            self.platform.host.sleep(Duration::from_micros(left.min(POLL.as_micros()) as u64));
            sink.poll_stand_in();
        }
        Ok(())
    }

    fn switch_base(&self, owner: &dyn Owner, path: &Path, is_rdb: bool, missing: &Missing) -> Result<(), SaveError> {
        self.platform.notice(log_text::aof::REWRITE_TERMINATED);
        if !missing.is_empty() {
            self.aof.base_diverges();
        }
        self.aof.finish_rewrite(path, is_rdb, &owner.config()).map_err(SaveError::Aof)?;
        self.recovery.end_bridge();
        self.platform.notice(log_text::aof::REWRITE_DONE);
        Ok(())
    }

    /// A file that lacks keys is about to replace one that may have older values of them. That one is kept, if it is complete.
    fn keep_complete(&self, dump: &Path, missing: &Missing) -> DiskResult<()> {
        let kept = dump.with_added_extension("complete");
        if !self.lacks_keys(dump)? {
            self.platform.disk.keep(dump, &kept)?;
        }
        let (name, kept) = (dump.to_string_lossy(), kept.to_string_lossy());
        self.platform.warning(log_text::snapshot::saved_lacking(missing.count(), &missing.to_string(), &name, &kept));
        Ok(())
    }

    /// Whether a snapshot file ends with the fields that record missing keys.
    fn lacks_keys(&self, path: &Path) -> DiskResult<bool> {
        let Some(file) = self.platform.disk.open(path)? else { return Ok(true) };
        let mut end = vec![0; missing::MOST];
        let len = file.read_at(file.size()?.saturating_sub(missing::MOST as u64), &mut end)?;
        Ok(end[..len].windows(missing::COUNT.len()).any(|bytes| bytes == missing::COUNT))
    }
}

/// While clients are served, the thread works half of the time. With fewer CPUs than busy threads, a thread that never sleeps gets
/// time slices of milliseconds, and clients wait for each of them.
struct Pace {
    /// When the thread last rested, in ns.
    began: u64,
    activity: u64,
}

impl Pace {
    /// True if it was time to rest.
    fn rest(&mut self, platform: &Platform, owner: &dyn Owner) -> bool {
        let worked = Duration::from_nanos(platform.clock.nanos().saturating_sub(self.began));
        if worked < WORK {
            return false;
        }
        let activity = owner.activity();
        if std::mem::replace(&mut self.activity, activity) != activity {
            platform.host.sleep(worked.min(POLL));
        }
        self.began = platform.clock.nanos();
        true
    }
}
