//! The work of the two threads that wait for the disk on behalf of event loops: state files, and the periodic fsync of the AOF.
//!
//! They are separate so that a long fsync of the AOF delays no vote.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use ::acl::Users;
use config::Config;
use config::directives::aof::AppendFsync;
use parking_lot::Mutex;
use persistence::aof::outlasts_failures;
use platform::DiskThread;
use platform::disk::{self, Space};
use platform::disk_monitor::DiskMonitor;
use session::Message;

use super::Server;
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
            }
            self.clients.mailboxes.iter().for_each(|mailbox| mailbox.post(Message::Progress));
            self.host.wake_control();
        }
    }

    /// The file system of the AOF, which may be a mount of its own. Without an AOF, that of the working directory.
    pub fn measure_space(&self, config: &Config) -> Option<Space> {
        self.disk.space(if config.aof.appendonly { disk::path(&config.aof.appenddirname) } else { Path::new(".") })
    }

    /// Fsyncs the AOF, and checks its files and the free space, if that was requested.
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
            if self.durability.is_on() {
                let exists = self.disk.len(Path::new(Files::LOST_WRITES)).is_some();
                self.files.has_lost_writes.store(exists, Ordering::Relaxed);
            }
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
