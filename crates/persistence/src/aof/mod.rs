//! The append-only file: the journal's bytes on disk.
//!
//! ```text
//!   journal ──read──► increment n ── at a rewrite's cut ──► increment n+1 …
//!                     manifest: base, increments            base: the snapshot of that cut
//! ```
//!
//! An I/O thread whose replies depend on unwritten changes calls [`Aof::flush_or_request`]. The first one writes for all, unless
//! that could block: then, and for every fsync under `appendfsync always`, the flush thread calls [`Aof::flush`]. A flush raises
//! the journal's watermarks, which release the replies.
//!
//! | to see | look in |
//! |---|---|
//! | who writes, and when; rewrites | here |
//! | what is written, where to, and what a failed sync means | `writer.rs` |
//! | a primary's snapshot as the base | `received.rs` |
//! | the replication id and offset of the files | `position.rs` writes them, `resume.rs` recovers them |
//! | what a disk promises | [`platform::disk`] |

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use ::aof::manifest::Manifest;
use ::aof::{File, Names};
use config::Config;
use config::directives::aof::AppendFsync;
use journal::{Journal, ReplOffset};
use parking_lot::{Mutex, MutexGuard};

use platform::disk::{self, Disk, DiskError};
use platform::{Platform, replication_id};

mod digest;
mod error;
mod position;
pub mod received;
mod requests;
pub mod resume;
mod writer;

use digest::Digest;
pub use error::AofError;
pub use requests::FlushRequests;
use writer::{Writer, place};

/// How long an I/O thread waits for another thread's write before it leaves its own to the flush thread.
const WRITE_PATIENCE: Duration = Duration::from_millis(1);
/// How long the periodic check of the files waits for a write.
const CHECK_PATIENCE: Duration = Duration::from_millis(50);

/// The files, and how far they are.
pub struct Aof {
    platform: Platform,
    journal: Arc<Journal>,
    state: Mutex<Option<State>>,
    /// Held during an fsync of the log, which runs without `state`, so that two never overlap. Taken before `state`.
    syncing: Mutex<()>,
    /// Work for the flush thread.
    pub requests: FlushRequests,
    /// Whether there is one: every turn of every thread asks.
    on: AtomicBool,
    /// The last write has failed, and nothing could be written since.
    has_failed: AtomicBool,
    /// Mirrors `first_base` of the log, for callers that must not wait for `state`, which is held during disk I/O.
    incomplete: AtomicBool,
    /// This server has a primary or replicas, or had them: the position file is kept up to date.
    replicates: AtomicBool,
    /// The first base of the log was empty.
    began_empty: AtomicBool,
    /// A rewrite while it is off: the manifest that gets the new base.
    offline: Mutex<Option<Offline>>,
    /// Held while a running server reads the files that the manifest names, and while a rewrite replaces them. Taken before `state`.
    files: Mutex<()>,
    /// Nothing is written for so many microseconds after something was written (DEBUG AOF-FLUSH-SLEEP).
    flush_sleep: AtomicU64,
    /// Bytes of all files after the last rewrite, and now.
    base_size: AtomicU64,
    current_size: AtomicU64,
}

/// The auxiliary field of a base that is written while [`Aof::is_unshared`]. It tells such a log from one of Redis or of an
/// earlier release, which have no position file even if they were replicated.
pub(crate) const BEGAN_EMPTY: &str = "aof-began-empty";

struct Offline {
    dir: PathBuf,
    names: Names,
    manifest: Manifest,
}

/// While it is on.
struct State {
    /// The log that a start finds.
    log: Writer,
    /// The one that takes its place when its first base is there. Until then both are written, so that nothing is missing
    /// wherever a start looks.
    next: Option<Writer>,
    /// Why the last write has failed.
    fault: Option<AofError>,
}

/// Why a rewrite is needed though nobody has asked for one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trouble {
    /// A start would look for it in another folder: `dir` was changed.
    Elsewhere,
    /// Its folder was deleted or moved away.
    Gone,
    /// A part of it may not be on the disk, and cannot be written again.
    Lost,
}

impl Aof {
    /// Off.
    pub fn new(journal: Arc<Journal>, platform: Platform) -> Self {
        Aof {
            platform,
            journal,
            state: Mutex::new(None),
            syncing: Mutex::new(()),
            requests: FlushRequests::default(),
            on: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
            incomplete: AtomicBool::new(false),
            replicates: AtomicBool::new(false),
            began_empty: AtomicBool::new(false),
            offline: Mutex::new(None),
            files: Mutex::new(()),
            flush_sleep: AtomicU64::new(0),
            base_size: AtomicU64::new(0),
            current_size: AtomicU64::new(0),
        }
    }

    /// Begins to write behind what `manifest` names: to its last increment, or to a new one. `first_base`: nothing is promised
    /// before the base of the rewrite that follows is there, so what was there before stays as it is.
    pub fn open(&self, config: &Config, manifest: Manifest, first_base: bool) -> Result<(), AofError> {
        let log = self.writer(config, manifest, first_base)?;
        if !first_base {
            write_manifest(&*self.platform.disk, &log.dir, &log.names, &log.manifest)?;
            self.measure(&log);
        }
        self.has_failed.store(false, Ordering::Release);
        self.incomplete.store(first_base, Ordering::Release);
        *self.state.lock() = Some(State { log, next: None, fault: None });
        self.on.store(true, Ordering::Release);
        Ok(())
    }

    fn writer(&self, config: &Config, manifest: Manifest, first_base: bool) -> Result<Writer, AofError> {
        let mut log = Writer::open(&self.platform, &self.journal, config, manifest, first_base)?;
        log.position.is_wanted = self.replicates.load(Ordering::Relaxed);
        log.position.is_archived = config.archive.url.is_some();
        Ok(log)
    }

    /// Continues the files that were loaded at startup, which have this digest. `replicates`: they have a position file.
    pub fn resume(
        &self,
        config: &Config,
        manifest: Manifest,
        digest: Digest,
        replicates: bool,
    ) -> Result<(), AofError> {
        self.replicates.fetch_or(replicates, Ordering::Relaxed);
        self.open(config, manifest, false)?;
        self.each_log(|log| log.position.resume(digest.clone()));
        Ok(())
    }

    fn each_log(&self, change: impl FnMut(&mut Writer)) {
        if let Some(State { log, next, .. }) = &mut *self.state.lock() {
            std::iter::once(log).chain(next).for_each(change);
        }
    }

    /// Another server knows the current replication id: it is recorded now, and with every write from now on.
    pub fn record_position(&self) {
        self.replicates.store(true, Ordering::Relaxed);
        self.each_log(|log| log.recorder(&self.journal).share(&self.journal));
    }

    /// The log has just been created without data, or its base has the field [`BEGAN_EMPTY`].
    pub(crate) fn note_began_empty(&self) {
        self.began_empty.store(true, Ordering::Relaxed);
    }

    /// Whether the log began empty and was never replicated, so that it cannot hold the data of any replica.
    pub fn is_unshared(&self) -> bool {
        self.began_empty.load(Ordering::Relaxed) && !self.replicates.load(Ordering::Relaxed)
    }

    /// The data have changed in a way that the journal does not show. No position is recorded until a later rewrite ends.
    pub fn diverge(&self) {
        self.each_log(|log| log.position.diverge());
    }

    /// The base of the rewrite in progress is not what the replication stream gives: no position is recorded once it is in force.
    pub fn base_diverges(&self) {
        self.each_log(|log| log.position.next_is_exact = false);
    }

    /// Writes the journal up to `to` before a replica is sent those bytes, so that no replica is ahead of the files after `kill -9`.
    /// Returns false if the write was left to the flush thread. A disk that fails holds up no replica; [`Aof::flush`] reports it.
    pub fn write_ahead(&self, to: ReplOffset, config: impl FnOnce() -> Arc<Config>) -> bool {
        let is_done = || !self.is_on() || self.journal.written.get() >= to || self.has_failed();
        if is_done() {
            return true;
        }
        let Some(mut state) = self.lock_for_quick_write() else {
            self.requests.add(0);
            return false;
        };
        if let Some(state) = state.as_mut().filter(|_| !is_done()) {
            let _ = self.write(state, &config());
        }
        true
    }

    /// Begins while the server runs, behind whatever an earlier append-only file has left: its files are in force until the
    /// base of the rewrite that must follow replaces them. The world is held.
    pub fn begin(&self, config: &Config) -> Result<(), AofError> {
        let (dir, names) = place(&*self.platform.disk, config)?;
        let manifest = read_manifest(&self.platform, &dir, &names)?.unwrap_or_default();
        self.journal.wake(replication_id(&*self.platform.host));
        self.open(config, manifest, true)
    }

    /// The journal has begun anew at another position. Until a new base is there, the manifest
    /// names what was before. If the next increment cannot be opened, the next flush tries it again.
    pub fn restart(&self) -> Result<(), AofError> {
        let mut state = self.state.lock();
        let Some(state) = &mut *state else { return Ok(()) };
        self.abandon_next(state);
        state.fault = None;
        self.has_failed.store(false, Ordering::Release);
        self.incomplete.store(true, Ordering::Release);
        // A flush that ended after the journal's restart has raised them to an offset of the old history.
        let end = self.journal.end();
        [&self.journal.written, &self.journal.fsynced].iter().filter(|it| it.get() > end).for_each(|it| it.reset(end));
        state.log.restart(&self.journal, &*self.platform.disk)
    }

    /// The same. A failure is only logged.
    pub fn follow_restart(&self) {
        if let Err(why) = self.restart() {
            self.platform.warning(why.to_string());
        }
    }

    /// Writes and fsyncs all of the journal, then stops. If that fails, connections with held replies are closed.
    pub fn finish(&self, config: &Config) {
        if let Err(why) = self.flush(self.journal.end().0, config).and_then(|()| self.sync()) {
            self.platform.warning(why.to_string());
            self.journal.abandon_waits();
        }
        self.close();
    }

    /// Stops writing. What is there stays.
    pub fn close(&self) {
        self.on.store(false, Ordering::Release);
        if let Some(mut state) = self.state.lock().take() {
            self.abandon_next(&mut state);
        }
        self.has_failed.store(false, Ordering::Release);
    }

    /// Delays each write by this many microseconds (`DEBUG AOF-FLUSH-SLEEP`).
    pub fn set_flush_sleep(&self, micros: u64) {
        self.flush_sleep.store(micros, Ordering::Relaxed);
    }

    /// Runs `read` while no rewrite can replace the files that the manifest names.
    pub(crate) fn with_files_pinned<T>(&self, read: impl FnOnce() -> T) -> T {
        let _files = self.files.lock();
        read()
    }

    /// Whether it is on.
    pub fn is_on(&self) -> bool {
        self.on.load(Ordering::Acquire)
    }

    /// Whether the last flush has failed.
    pub fn has_failed(&self) -> bool {
        self.has_failed.load(Ordering::Acquire)
    }

    /// Bytes of all its files after the last rewrite, and now; `None` while it is off.
    pub fn sizes(&self) -> Option<(u64, u64)> {
        let sizes = || (self.base_size.load(Ordering::Relaxed), self.current_size.load(Ordering::Relaxed));
        self.is_on().then(sizes)
    }

    /// The folder in which a log is, if it is on.
    pub fn folder(&self) -> Option<PathBuf> {
        self.state.lock().as_ref().map(|state| state.log.dir.clone())
    }

    /// Whether nothing can be loaded from it yet: its first base is being written.
    pub fn is_incomplete(&self) -> bool {
        self.is_on() && self.incomplete.load(Ordering::Acquire)
    }

    /// Whether only a rewrite brings all data to where a start finds them. Reports nothing while a write is stuck on the disk.
    pub fn trouble(&self, config: &Config) -> Option<Trouble> {
        let state = self.state.try_lock_for(CHECK_PATIENCE)?;
        self.trouble_of(&state.as_ref()?.log, config)
    }

    fn trouble_of(&self, log: &Writer, config: &Config) -> Option<Trouble> {
        match () {
            () if log.home != config.general.dir => Some(Trouble::Elsewhere),
            () if log.is_gone(&*self.platform.disk) => Some(Trouble::Gone),
            () if log.needs_base() => Some(Trouble::Lost),
            () => None,
        }
    }

    /// The offset up to which a crash of the machine would lose nothing; `None` when it is off or incomplete.
    pub fn durable_offset(&self) -> Option<u64> {
        (self.is_on() && !self.is_incomplete()).then(|| self.journal.fsynced.get().0)
    }

    /// Writes what the journal has up to now, at least to `to`; and syncs, if the configuration says always.
    ///
    /// After a failure this fails until something could be written: that there was nothing to do says nothing of the disk.
    pub fn flush(&self, to: u64, config: &Config) -> Result<(), AofError> {
        if self.is_flushed(to, config) {
            return Ok(());
        }
        if config.aof.appendfsync != AppendFsync::Always {
            return self.write_up_to(&mut self.state.lock(), to, config);
        }
        let _syncing = self.syncing.lock();
        if self.is_flushed(to, config) {
            return Ok(());
        }
        self.write_up_to(&mut self.state.lock(), to, config)?;
        let result = self.sync_one(|state| Some(&mut state.log));
        if let Some(state) = &mut *self.state.lock() {
            if result.is_err() {
                state.log.take_back();
            }
            self.tell_durable(&state.log);
            self.note_result(state, &result);
        }
        result
    }

    /// [`Aof::flush`] for a thread that must not wait for an fsync. If the flush needs one, or might block behind one, it is
    /// requested from the flush thread for so many `clients`, and the result is `None`.
    pub fn flush_or_request(&self, to: u64, clients: usize, config: &Config) -> Option<Result<(), AofError>> {
        if self.is_flushed(to, config) {
            return Some(Ok(()));
        }
        if config.aof.appendfsync != AppendFsync::Always
            && let Some(mut state) = self.lock_for_quick_write()
        {
            return Some(self.write_up_to(&mut state, to, config));
        }
        self.requests.add(clients);
        None
    }

    /// Has the flush thread write and fsync the whole journal. [`Aof::durable_offset`] shows when that is done.
    pub fn request_sync(&self) {
        self.requests.add_sync();
    }

    /// Locks the state, unless a write might wait for the disk: the kernel can block it while the file is being fsynced, and
    /// passing a rewrite's cut needs an fsync. After a failure the caller has to see the error, so only the lock counts.
    fn lock_for_quick_write(&self) -> Option<MutexGuard<'_, Option<State>>> {
        let has_failed = self.has_failed();
        if self.syncing.is_locked() && !has_failed {
            return None;
        }
        let state = self.state.try_lock_for(WRITE_PATIENCE)?;
        (has_failed || state.as_ref().is_none_or(|state| state.log.cut.is_none())).then_some(state)
    }

    /// The watermark that a flush raises.
    fn flushed(&self, config: &Config) -> u64 {
        let always = config.aof.appendfsync == AppendFsync::Always;
        (if always { &self.journal.fsynced } else { &self.journal.written }).get().0
    }

    fn is_flushed(&self, to: u64, config: &Config) -> bool {
        self.flushed(config) >= to && !self.has_failed()
    }

    fn write_up_to(&self, state: &mut Option<State>, to: u64, config: &Config) -> Result<(), AofError> {
        let Some(state) = state else { return Ok(()) };
        if self.flushed(config) >= to && (state.fault.is_none() || to < self.journal.end().0) {
            return state.fault.clone().map_or(Ok(()), Err);
        }
        let result = self.write(state, config);
        self.note_result(state, &result);
        result
    }

    fn note_result(&self, state: &mut State, result: &Result<(), AofError>) {
        state.fault = result.as_ref().err().cloned();
        self.has_failed.store(result.is_err(), Ordering::Release);
    }

    fn write(&self, state: &mut State, config: &Config) -> Result<(), AofError> {
        let (log, end) = (&mut state.log, self.journal.end());
        let micros = self.flush_sleep.load(Ordering::Relaxed);
        if micros > 0 && end > log.at {
            self.platform.disk.pause(Duration::from_micros(micros));
        }
        let from = log.at;
        let result = log.write(&self.platform, &self.journal, config);
        self.current_size.fetch_add(log.at.0 - from.0, Ordering::Relaxed);
        self.tell_durable(log);
        if result.is_ok() {
            self.journal.written.advance(log.at);
        }
        if let Some(next) = &mut state.next {
            // What fails here is made up for when it is to take over, or it does not.
            let _ = next.write(&self.platform, &self.journal, config);
        }
        result
    }

    fn tell_durable(&self, log: &Writer) {
        if let Some(at) = log.durable() {
            self.journal.fsynced.advance(at);
        }
    }

    /// Syncs what has been written, once a second. After an error nothing counts as synced until it has been written again.
    pub fn sync(&self) -> Result<(), AofError> {
        let _syncing = self.syncing.lock();
        self.sync_one(|state| Some(&mut state.log))?;
        if let Some(state) = &mut *self.state.lock() {
            self.tell_durable(&state.log);
            state.log.position.sync();
        }
        Ok(())
    }

    /// Syncs one of the logs, while others append to it.
    fn sync_one(&self, which: impl Fn(&mut State) -> Option<&mut Writer>) -> Result<(), AofError> {
        let sync = match self.state.lock().as_mut().and_then(&which) {
            Some(log) if log.owes_sync() => log.begin_sync(&self.journal)?,
            _ => return Ok(()),
        };
        let result = sync.run();
        if let Some(log) = self.state.lock().as_mut().and_then(&which) {
            log.end_sync(&sync, result.is_ok(), &self.journal);
        }
        result
    }

    /// The base that is in force, if there is one.
    pub fn base(&self) -> Option<PathBuf> {
        let path = |dir: &Path, manifest: &Manifest| Some(dir.join(disk::path(&manifest.base()?.name)));
        match &*self.state.lock() {
            Some(state) => path(&state.log.dir, &state.log.manifest),
            None => self.offline.lock().as_ref().and_then(|offline| path(&offline.dir, &offline.manifest)),
        }
    }

    /// A rewrite has been cut at `offset`: a new increment begins there, if anything is appended at all. Answers where the
    /// new base is to be written.
    pub fn begin_rewrite(&self, offset: u64, config: &Config) -> Result<PathBuf, AofError> {
        let mut state = self.state.lock();
        let disk = &*self.platform.disk;
        let (dir, names) = place(disk, config)?;
        let path = dir.join(format!("temp-rewriteaof-bg-{}.aof", self.platform.host.process().pid));
        let Some(state) = state.as_mut() else {
            let manifest = read_manifest(&self.platform, &dir, &names)?.unwrap_or_default();
            *self.offline.lock() = Some(Offline { dir, names, manifest });
            return Ok(path);
        };
        self.abandon_next(state);
        let is_sound = self.trouble_of(&state.log, config).is_none();
        let log = &mut state.log;
        if !is_sound {
            // Numbers that are taken in that folder are not given again.
            let manifest = match log.dir == dir {
                true => log.manifest.clone(),
                false => read_manifest(&self.platform, &dir, &names)?.unwrap_or_default(),
            };
            let mut next = self.writer(config, manifest, true)?;
            next.rewriting = next.manifest.increments().last().map(|file| file.seq);
            state.next = Some(next);
        } else if log.first_base && !log.is_over && log.start.0 == offset {
            // The first increment of all begins where its base is cut.
            log.rewriting = log.manifest.increments().last().map(|file| file.seq);
        } else {
            log.cut = Some(ReplOffset(offset));
        }
        state.next.as_mut().unwrap_or(&mut state.log).position.next_is_exact = true;
        // The next increment is read without what stands before it, so its first record selects its database.
        self.journal.reset_db();
        Ok(path)
    }

    /// The increment that follows the cut is opened, though there may be nothing to write. Not while the world is held: it
    /// takes as long as the disk takes. If it fails, the next flush tries it again.
    pub fn pass_cut(&self, config: &Config) {
        // Most of it while others write.
        let _ = self.sync();
        if let Some(state) = &mut *self.state.lock() {
            let _ = self.write(state, config);
        }
    }

    /// The base of the rewrite is complete at `path`, as a `snapshot` or as commands: the manifest is switched, and what it
    /// replaces goes.
    pub fn finish_rewrite(&self, path: &Path, snapshot: bool, config: &Config) -> Result<(), AofError> {
        // Most of it while others write; what they write meanwhile is synced below.
        self.sync_one(|state| state.next.as_mut())?;
        let digest = digest::of_base(&*self.platform.disk, path, snapshot)?;
        let _files = self.files.lock();
        let mut state = self.state.lock();
        let offline = self.offline.lock().take();
        let Some(state) = &mut *state else {
            // If it was turned off, who did that has given the rewrite up.
            let Some(Offline { dir, names, mut manifest }) = offline else {
                return Err(AofError::TurnedOff);
            };
            let new = NewBase { path, snapshot, seq: u64::MAX };
            return finish(&self.platform, &dir, &names, &mut manifest, &new, config).map(drop);
        };
        let log = match &mut state.next {
            Some(next) if next.home != config.general.dir => return Err(AofError::Moved),
            Some(next) => {
                next.write(&self.platform, &self.journal, config)?;
                // What the former log has on the disk must be there in this one, too.
                next.settle(&self.journal)?;
                next
            }
            None => {
                self.write(state, config)?;
                &mut state.log
            }
        };
        let Some(seq) = log.rewriting else { return Err(AofError::NoIncrement) };
        let new = NewBase { path, snapshot, seq };
        self.switch_base(log, &new, digest, config)?;
        log.rewriting = None;
        if let Some(next) = state.next.take() {
            let former = std::mem::replace(&mut state.log, next);
            if former.dir != state.log.dir {
                let (from, to) = (former.dir.display().to_string(), state.log.dir.display().to_string());
                self.platform.notice(log_text::aof::moved(&from, &to));
            }
            state.fault = None;
            self.has_failed.store(false, Ordering::Release);
            self.journal.written.advance(state.log.at);
            self.tell_durable(&state.log);
        }
        self.measure(&state.log);
        Ok(())
    }

    /// Puts a new base with this digest in force before the log's last increment, and returns its name.
    fn switch_base(
        &self,
        log: &mut Writer,
        new: &NewBase<'_>,
        digest: u64,
        config: &Config,
    ) -> Result<PathBuf, AofError> {
        log.recorder(&self.journal).prepare_base(&self.journal, digest);
        let name = finish(&self.platform, &log.dir, &log.names, &mut log.manifest, new, config)?;
        log.position.take_base(digest);
        log.first_base = false;
        self.incomplete.store(false, Ordering::Release);
        Ok(name)
    }

    /// The rewrite under way has failed; its increment stays in use. True if there is no base without another rewrite.
    pub fn fail_rewrite(&self) -> bool {
        *self.offline.lock() = None;
        self.platform.warning(log_text::aof::REWRITE_FAILED);
        match &mut *self.state.lock() {
            Some(state) => {
                self.abandon_next(state);
                let log = &mut state.log;
                log.cut = None;
                log.rewriting = None;
                if let (true, Some(file)) = (log.first_base, log.manifest.increments().last()) {
                    // The next rewrite begins it anew.
                    self.platform.notice(log_text::aof::removing_temporary(&String::from_utf8_lossy(&file.name)));
                }
                log.first_base
            }
            None => false,
        }
    }

    /// Removes what is not needed any more (`aof-disable-auto-gc` was turned off).
    pub fn collect(&self) -> Result<(), AofError> {
        match &mut *self.state.lock() {
            Some(State { log, .. }) => collect(&self.platform, &log.dir, &log.names, &mut log.manifest),
            None => Ok(()),
        }
    }

    fn abandon_next(&self, state: &mut State) {
        if let Some(next) = state.next.take() {
            next.abandon(&*self.platform.disk);
        }
    }

    fn measure(&self, log: &Writer) {
        let total = size_of(&*self.platform.disk, &log.dir, &log.manifest);
        self.base_size.store(total, Ordering::Relaxed);
        self.current_size.store(total, Ordering::Relaxed);
    }
}

/// A base that is not in force yet.
struct NewBase<'p> {
    /// Where it is.
    path: &'p Path,
    /// Whether it is a snapshot; else it is commands.
    snapshot: bool,
    /// The increment that goes on from it.
    seq: u64,
}

/// Reads the manifest; `None` if there is none. Its errors are logged line by line.
pub fn read_manifest(platform: &Platform, dir: &Path, names: &Names) -> Result<Option<Manifest>, AofError> {
    let path = dir.join(disk::path(&names.manifest()));
    let fail = |e: DiskError| AofError::OpenManifest(path.clone(), e);
    let Some(mut file) = platform.disk.open(&path).map_err(fail)? else { return Ok(None) };
    let text = disk::read_whole(&mut *file).map_err(fail)?;
    Manifest::parse(&text).map(Some).map_err(|e| {
        platform.warning(log_text::aof::MANIFEST_FAULT);
        let text = e.to_string();
        let mut lines: Vec<&str> = text.lines().collect();
        let last = lines.pop().unwrap_or_default().to_owned();
        lines.into_iter().for_each(|line| platform.warning(line));
        AofError::InvalidManifest(path.clone(), last)
    })
}

/// Replaces the manifest.
pub fn write_manifest(disk: &dyn Disk, dir: &Path, names: &Names, manifest: &Manifest) -> Result<(), DiskError> {
    disk.replace(&dir.join(disk::path(&names.manifest())), &manifest.to_bytes())
}

/// Bytes of all files that are in force.
fn size_of(disk: &dyn Disk, dir: &Path, manifest: &Manifest) -> u64 {
    let size = |file: &File| disk.len(&dir.join(disk::path(&file.name))).unwrap_or(0);
    manifest.base().into_iter().chain(manifest.increments()).map(size).sum()
}

/// Puts a new base in force, removes what it replaces, and answers its name. After an error everything is in force that was before.
fn finish(
    platform: &Platform,
    dir: &Path,
    names: &Names,
    manifest: &mut Manifest,
    new: &NewBase<'_>,
    config: &Config,
) -> Result<PathBuf, AofError> {
    let mut next = manifest.clone();
    let base = next.add_base(names, new.snapshot).name.clone();
    next.retire_increments_before(new.seq);
    platform.disk.rename(new.path, &dir.join(disk::path(&base)))?;
    write_manifest(&*platform.disk, dir, names, &next)?;
    *manifest = next;
    if !config.aof.aof_disable_auto_gc
        && let Err(why) = collect(platform, dir, names, manifest)
    {
        // The manifest on the disk still names what is gone, as something that nobody needs.
        platform.warning(why.to_string());
    }
    Ok(disk::path(&base).to_owned())
}

fn collect(platform: &Platform, dir: &Path, names: &Names, manifest: &mut Manifest) -> Result<(), AofError> {
    let history = manifest.take_history();
    if history.is_empty() {
        return Ok(());
    }
    for file in history {
        platform.notice(log_text::aof::removing_history(&String::from_utf8_lossy(&file.name)));
        platform.disk.remove(&dir.join(disk::path(&file.name)));
    }
    Ok(write_manifest(&*platform.disk, dir, names, manifest)?)
}
