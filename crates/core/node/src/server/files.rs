//! The work of the two threads that wait for the disk on behalf of event loops: state files, and the periodic fsync of the AOF.
//!
//! They are separate so that a long fsync of the AOF delays no vote.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ::acl::Users;
use config::Config;
use config::directives::aof::AppendFsync;
use parking_lot::Mutex;
use persistence::aof::outlasts_failures;
use platform::DiskThread;
use platform::disk::{self, DiskError, Space};
use platform::disk_monitor::DiskMonitor;
use session::Message;

use super::{LogLevel, Server};
use crate::feature::Event;

type Job = Box<dyn FnOnce(&Server) + Send>;

/// The thread that writes state and configuration files.
#[derive(Default)]
pub struct Files {
    /// Its passes.
    pub thread: Arc<DiskThread>,
    /// Times the disk calls of all threads.
    pub monitor: Arc<DiskMonitor>,
    /// How many writes of the ACL file have been requested.
    pub acl_version: AtomicU64,
    /// What was last read from the configuration and ACL files, or written to them.
    pub stored: Mutex<Stored>,
    /// [`Server::measure_space`], as of the last second.
    pub space: Mutex<Option<Space>>,
    /// Why no file could be created in `dir` or in the directory of the AOF, as of the last second.
    pub dir_error: Mutex<Option<DiskError>>,
    /// Whether [`Files::LOST_WRITES`] exists, as of the last second.
    pub has_lost_writes: AtomicBool,
    jobs: Mutex<Vec<Job>>,
}

/// What a node's own files and flags say, without the shared configuration.
#[derive(Clone, Default)]
pub struct Stored {
    /// The directives.
    pub config: Arc<Config>,
    /// The users.
    pub users: Arc<Users>,
}

impl Files {
    /// The note beside kept data files whose writes may have been acknowledged.
    pub const LOST_WRITES: &str = "diverged-files/lost-writes.txt";

    /// Has the thread run `job`, after the earlier ones. Returns the pass by which it has. A job must not lock the keyspace.
    pub fn submit(&self, job: impl FnOnce(&Server) + Send + 'static) -> u64 {
        self.jobs.lock().push(Box::new(job));
        self.thread.request()
    }
}

/// The thread that fsyncs the AOF under `appendfsync everysec`.
#[derive(Default)]
pub struct AofSync {
    /// Its passes.
    pub thread: DiskThread,
    /// `aof_delayed_fsync`.
    pub delayed: AtomicU64,
    is_forced: AtomicBool,
    failure: Mutex<Option<Arc<str>>>,
}

impl AofSync {
    /// Requests a write and an fsync of the whole journal, whatever `appendfsync` says.
    pub fn force(&self) {
        self.is_forced.store(true, Ordering::SeqCst);
        self.thread.request();
    }

    /// Why the last fsync has failed.
    pub fn failure(&self) -> Option<Arc<str>> {
        self.failure.lock().clone()
    }

    /// Records the result of an fsync. Returns whether it differs from the last one.
    pub fn set_failure(&self, failure: Option<Arc<str>>) -> bool {
        std::mem::replace(&mut *self.failure.lock(), failure.clone()) != failure
    }
}

impl Server {
    /// Returns when all state files that were requested so far are written. Any thread that may wait for the disk can call it.
    pub fn write_files(&self) {
        let has_run = self.files.thread.run_pass(|| {
            let config = self.control.load().config.clone();
            if self.cluster.as_ref().is_some_and(|node| !node.write_config(&*self.host, &config, self.engine.now())) {
                self.life.mute();
                self.stop(1);
            }
            self.durability.save();
            self.notify(Event::WriteFiles);
            let jobs = std::mem::take(&mut *self.files.jobs.lock());
            jobs.into_iter().for_each(|job| job(self));
        });
        if has_run {
            // A fence may have ended.
            if self.persistence.aof.is_on() {
                self.persistence.aof.request_flush(self.journal.end().0, 0, &self.control.load().config);
            } else if self.persistence.recovery.is_written() {
                self.persistence.aof.requests.add(0);
            }
            self.clients.mailboxes.iter().for_each(|mailbox| mailbox.post(Message::Progress));
            self.host.wake_control();
        }
    }

    /// The file system of the AOF, which may be a mount of its own. Without an AOF, that of the working directory.
    pub fn measure_space(&self, config: &Config) -> Option<Space> {
        self.disk.space(if config.aof.appendonly { disk::path(&config.aof.appenddirname) } else { Path::new(".") })
    }

    /// Updates [`Files::dir_error`], and logs a change if the server keeps its data there.
    pub fn check_dir(&self, config: &Config) {
        // A missing directory of the AOF is created again.
        let of_aof = || {
            let checked =
                config.aof.appendonly.then(|| self.disk.check_directory(disk::path(&config.aof.appenddirname)));
            checked?.err().filter(|error| error.kind != ErrorKind::NotFound)
        };
        let error = self.disk.check_directory(Path::new(".")).err().or_else(of_aof);
        let has_changed = std::mem::replace(&mut *self.files.dir_error.lock(), error.clone()) != error;
        if has_changed && (config.aof.appendonly || !config.snapshot.save.is_empty()) {
            let dir = disk::path(&config.general.dir);
            let Some(DiskError { path, text, .. }) = error else {
                return self.host.log(LogLevel::Notice, &format!("The directory {} is writable again", dir.display()));
            };
            let path = PathBuf::from_iter(dir.join(path).components());
            let text = format!("Cannot create files in {}: {text}. Saves and AOF rewrites will fail", path.display());
            self.host.log(LogLevel::Warning, &text);
        }
    }

    /// Fsyncs the AOF or the recovery log, and checks its files and the free space, if that was requested.
    pub fn sync_aof(&self) {
        self.aof_sync.thread.run_pass(|| {
            let (aof, config, clock) = (&self.persistence.aof, self.control.load().config.clone(), self.engine.clock());
            let is_forced = self.aof_sync.is_forced.swap(false, Ordering::SeqCst);
            if self.is_mute() {
                return;
            }
            self.disk.keep_reserve(config.aof.appendonly && outlasts_failures(&config));
            if let Some(space) = self.measure_space(&config) {
                *self.files.space.lock() = Some(space);
            }
            self.check_dir(&config);
            if self.durability.is_on() {
                let exists = self.disk.len(Path::new(Files::LOST_WRITES)).is_some();
                self.files.has_lost_writes.store(exists, Ordering::Relaxed);
            }
            self.persistence.recovery.sync();
            if !aof.is_on() && !is_forced {
                return;
            }
            if is_forced && self.files.thread.fence().is_some() {
                self.write_files();
            }
            let makes_way = config.aof.no_appendfsync_on_rewrite && self.persistence.running().is_some();
            let is_retry = aof.is_stuck();
            let is_wanted = is_forced || is_retry || config.aof.appendfsync != AppendFsync::No && !makes_way;
            let began = clock.nanos();
            let result = if is_wanted { aof.write_and_sync(&config) } else { Ok(()) };
            self.stats.latency.note("aof-fsync", clock.nanos() - began, self.engine.now());
            match &result {
                Ok(()) => self.relieve(&self.complaints.aof_sync, log_text::aof::SYNCS_AGAIN),
                Err(why) => self.complain(&self.complaints.aof_sync, &log_text::aof::sync_failed(&why.to_string())),
            }
            if self.aof_sync.set_failure(result.err().map(|why| why.to_string().into())) {
                self.host.wake_control();
            }
            aof.review_history(&config);
            aof.check_files();
            // Clients in WAITAOF wait for the fsync, or for the first base.
            self.clients.acknowledged();
        });
    }
}
