//! The append-only file: the journal's bytes on disk.
//!
//! ```text
//!   journal ──read──► increment n ── at a rewrite's cut ──► increment n+1 …
//!                     manifest: base, increments            base: the snapshot of that cut
//! ```
//!
//! An event loop whose replies depend on unwritten changes calls [`Aof::defer_flush`]. Its thread calls [`Aof::flush`] after the
//! iteration, or the flush thread does. A flush raises the journal's watermarks, which release the replies. Event loops never lock the files: they post orders and read copies.
//!
//! | to see | look in |
//! |---|---|
//! | who writes, and when; rewrites | here |
//! | turning it on and off, starting a rewrite | `orders.rs` |
//! | a full or failing disk | `faults.rs` |
//! | Pub/Sub messages | `messages.rs` |
//! | what is written, where to, and what a failed sync means | `writer.rs` |
//! | moving a file off blocks whose write-back has failed | `relocation.rs` |
//! | a primary's snapshot as the base | `received.rs` |
//! | the replication id and offset of the files | `position.rs` writes them, `resume.rs` recovers them |
//! | whether a snapshot is later | `lineage.rs` |
//! | a torn tail or damage | `verify.rs` |
//! | an offset in the files | `index.rs`, `cursor.rs`; before they are loaded, `stored.rs` |
//! | removing an uncommitted tail | `cut.rs` |
//! | a partial sync from the files | `replay.rs`; `retention.rs` keeps files for it |
//! | what a disk promises | [`platform::disk`] |

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use ::aof::manifest::Manifest;
use ::aof::{File, Names};
use config::Config;
use config::directives::aof::AppendFsync;
use journal::{Journal, ReplOffset};
use parking_lot::{FairMutex, Mutex};

use platform::disk::{self, Disk, DiskError};
use platform::{DiskThread, Platform};

mod bystanders;
mod cursor;
pub mod cut;
mod digest;
mod error;
mod faults;
mod index;
mod inserts;
mod lineage;
pub(crate) mod messages;
mod orders;
mod position;
pub mod received;
mod relocation;
mod replay;
mod requests;
pub mod resume;
mod retention;
pub mod stored;
mod tear;
pub(crate) mod verify;
mod writer;

pub use bystanders::Bystanders;
pub use error::AofError;
pub use faults::outlasts_failures;
use index::Index;
use orders::Order;
pub use position::DataOffsetSource;
pub use replay::Replay;
pub use requests::FlushRequests;
use writer::Writer;

/// The most that an I/O thread writes itself.
pub(crate) const QUICK_BYTES: u64 = 128 * 1024;

/// The files, and how far they are.
pub struct Aof {
    platform: Platform,
    journal: Arc<Journal>,
    /// Held during disk I/O, and waited for only by [`Aof::lock`]. Fair, so that continuous flushes do not starve the fsync of `everysec`.
    state: FairMutex<Option<State>>,
    orders: Mutex<VecDeque<Order>>,
    health: Mutex<Health>,
    lineage: Mutex<lineage::Current>,
    /// Never held during disk I/O.
    index: Arc<Mutex<Index>>,
    /// The thread of the state files, whose fences hold the journal back.
    state_files: Arc<DiskThread>,
    /// Calls of [`Aof::finish`] that have not been carried out.
    finishing: AtomicU64,
    /// Held during an fsync of the log, which runs without `state`, so that two never overlap. Taken before `state`, and fair like it.
    syncing: FairMutex<()>,
    /// Work for the flush thread.
    pub requests: FlushRequests,
    /// Whether there is one: every turn of every thread asks.
    on: AtomicBool,
    /// The last write has failed, and nothing could be written since.
    has_failed: AtomicBool,
    /// The same for the last fsync.
    has_sync_failed: AtomicBool,
    /// Mirrors [`Disk::is_on_reserve`], and is also true while the increment cannot allocate ahead.
    is_on_reserve: AtomicBool,
    /// Mirrors `first_base` of the log, for callers that must not wait for `state`, which is held during disk I/O.
    incomplete: AtomicBool,
    /// This server has a primary or replicas, or had them: the position file has its replication IDs.
    replicates: AtomicBool,
    /// See [`Aof::set_group_in_sync`].
    is_group_in_sync: AtomicBool,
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
/// The auxiliary field of a snapshot that a named cluster's node writes while its AOF has the same data: that node's ID.
pub(crate) const OF_NODE: &str = "aof-of-node";
/// The auxiliary field of a full sync's snapshot. Replicas store that file, and its lineage is not theirs.
pub const FULL_SYNC: &str = "full-sync";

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
    /// How far the holder of the lock may write.
    limit: ReplOffset,
}

/// What event loops know of the files.
#[derive(Default)]
struct Health {
    /// Why the last write has failed.
    fault: Option<AofError>,
    /// Where the journal ended when that fault began.
    failed_at: u64,
    /// The working directory under which the log was opened.
    home: Vec<u8>,
    /// Where its files are.
    dir: PathBuf,
    /// The result of the last [`Aof::check_files`].
    damage: Option<Trouble>,
}

/// Why a rewrite is needed though nobody has asked for one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trouble {
    /// A start would look for it in another folder: `dir` was changed.
    Elsewhere,
    /// One of its files was deleted, replaced or moved away.
    Gone,
    /// A part of it may not be on the disk, and cannot be written again.
    Lost,
    /// Several fsyncs in a row have failed. What they were to keep can still be written again.
    Unsynced,
}

impl Aof {
    /// Off.
    pub fn new(journal: Arc<Journal>, platform: Platform, state_files: Arc<DiskThread>) -> Self {
        Aof {
            platform,
            journal,
            state: FairMutex::new(None),
            orders: Mutex::default(),
            health: Mutex::default(),
            lineage: Mutex::default(),
            index: Arc::default(),
            state_files,
            finishing: AtomicU64::new(0),
            syncing: FairMutex::new(()),
            requests: FlushRequests::default(),
            on: AtomicBool::new(false),
            has_failed: AtomicBool::new(false),
            has_sync_failed: AtomicBool::new(false),
            is_on_reserve: AtomicBool::new(false),
            incomplete: AtomicBool::new(false),
            replicates: AtomicBool::new(false),
            is_group_in_sync: AtomicBool::new(false),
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
        let log = self.writer(config, manifest, first_base, self.journal.end())?;
        if !first_base {
            let (disk, path) = (&*self.platform.disk, log.dir.join(disk::path(&log.names.manifest())));
            // A full disk does not prevent a start with the manifest that it has.
            write_manifest(disk, &log.dir, &log.names, &log.manifest).or_else(|error| {
                let is_full = matches!(error.kind, ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
                let is_there = is_full && disk.read(&path) == Ok(Some(log.manifest.to_bytes()));
                if is_there { disk.sync_folder(&log.dir) } else { Err(error) }
            })?;
            self.measure(&log);
            // Counting the increments too would postpone the next rewrite at every start.
            let base = log.manifest.base().and_then(|base| disk.len(&log.dir.join(disk::path(&base.name))));
            self.base_size.store(base.unwrap_or(0), Ordering::Relaxed);
            received::remove_leftover(disk, &log.dir, &log.names);
        }
        self.incomplete.store(first_base, Ordering::Release);
        *self.lock() = Some(self.state_of(log));
        self.on.store(true, Ordering::Release);
        Ok(())
    }

    fn state_of(&self, mut log: Writer) -> State {
        self.has_sync_failed.store(false, Ordering::Release);
        self.set_fault(None);
        self.publish_health(&mut log);
        State { limit: log.at, log, next: None }
    }

    fn writer(
        &self,
        config: &Config,
        manifest: Manifest,
        first_base: bool,
        at: ReplOffset,
    ) -> Result<Writer, AofError> {
        let mut log =
            Writer::open(&self.platform, &self.journal, config, manifest, first_base, at, self.index.clone())?;
        log.position.is_wanted = self.replicates.load(Ordering::Relaxed);
        log.position.is_archived = config.archive.url.is_some();
        Ok(log)
    }

    /// Continues the files that were loaded at startup. `replicates`: they have a position file.
    pub fn resume(
        &self,
        config: &Config,
        manifest: Manifest,
        files: resume::Files,
        replicates: bool,
    ) -> Result<(), AofError> {
        self.replicates.fetch_or(replicates, Ordering::Relaxed);
        self.open(config, manifest, false)?;
        if let Some(State { log, .. }) = &mut *self.lock() {
            let is_past_checkpoint = files.is_past_checkpoint;
            self.record_lineage(&log.dir, &log.names, &log.manifest, false);
            log.position.is_archived |= files.is_kept;
            let has_inherited = log.inherit(&self.journal, &files);
            log.position.resume(files);
            if (has_inherited || replicates) && log.settle(&self.journal).is_err() {
                // Nothing that was loaded counts as synced until a retry succeeds. That also reports the failure.
                self.journal.fsynced.reset(ReplOffset(0));
                self.has_sync_failed.store(true, Ordering::Release);
            }
            if is_past_checkpoint {
                // The next sync records this end, even if nothing is written.
                log.recorder(&self.journal);
            }
        }
        Ok(())
    }

    /// Has the headers of a restarted primary state its data offset, for the next start. It waits for the disk.
    pub fn record_data_offset(&self, source: DataOffsetSource) {
        if let Some(state) = &mut *self.lock() {
            state.log.position.data_offset = Some(source);
        }
    }

    /// The log has just been created without data, or its base has the field [`BEGAN_EMPTY`].
    pub(crate) fn note_began_empty(&self) {
        self.began_empty.store(true, Ordering::Relaxed);
    }

    /// Whether this server has had a replica, or has followed a primary with its AOF on.
    pub fn replicates(&self) -> bool {
        self.replicates.load(Ordering::Relaxed)
    }

    /// Whether the log began empty and was never replicated, so that it cannot hold the data of any replica.
    pub fn is_unshared(&self) -> bool {
        self.began_empty.load(Ordering::Relaxed) && !self.replicates()
    }

    /// How much of the journal up to `to` a replica may be sent, so that none is ahead of the files after `kill -9`. The rest is
    /// requested from the flush thread. A disk that fails holds up no replica; [`Aof::flush`] reports it.
    pub(crate) fn sendable(&self, to: ReplOffset) -> ReplOffset {
        let (to, written) = (unfenced(&self.journal, &self.state_files, to), self.journal.written.get());
        if !self.is_on() || written >= to || self.has_failed() {
            return to;
        }
        self.requests.add(0);
        written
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

    /// Bytes of all its files after the last rewrite, and now; `None` while it is off.
    pub fn sizes(&self) -> Option<(u64, u64)> {
        let sizes = || (self.base_size.load(Ordering::Relaxed), self.current_size.load(Ordering::Relaxed));
        self.is_on().then(sizes)
    }

    /// The folder in which a log is, if it is on.
    pub fn folder(&self) -> Option<PathBuf> {
        self.lock().as_ref().map(|state| state.log.dir.clone())
    }

    /// Whether nothing can be loaded from it yet: its first base is being written.
    pub fn is_incomplete(&self) -> bool {
        self.is_on() && self.incomplete.load(Ordering::Acquire)
    }

    /// Whether only a rewrite brings all data to where a start finds them, as of the last [`Aof::check_files`].
    pub fn trouble(&self, config: &Config) -> Option<Trouble> {
        let health = self.is_on().then(|| self.health.lock())?;
        if health.home == config.general.dir { health.damage } else { Some(Trouble::Elsewhere) }
    }

    /// Updates [`Aof::trouble`]. It waits for the disk.
    pub fn check_files(&self) {
        if let Some(state) = &mut *self.lock() {
            self.publish_health(&mut state.log);
        }
    }

    fn publish_health(&self, log: &mut Writer) {
        self.follow_reserve(log);
        let damage = self.damage_of(log);
        let mut health = self.health.lock();
        health.home.clone_from(&log.home);
        health.dir.clone_from(&log.dir);
        health.damage = damage;
    }

    fn trouble_of(&self, log: &Writer, config: &Config) -> Option<Trouble> {
        if log.home == config.general.dir { self.damage_of(log) } else { Some(Trouble::Elsewhere) }
    }

    fn damage_of(&self, log: &Writer) -> Option<Trouble> {
        match () {
            () if log.is_gone(&*self.platform.disk) => Some(Trouble::Gone),
            () if log.is_lost() => Some(Trouble::Lost),
            () if log.needs_base() => Some(Trouble::Unsynced),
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
            return self.write_up_to(&mut self.lock(), to, config);
        }
        let _syncing = self.syncing.lock();
        if self.is_flushed(to, config) {
            return Ok(());
        }
        self.write_up_to(&mut self.lock(), to, config)?;
        let result = self.sync_log();
        if let Some(state) = &mut *self.lock() {
            if result.is_err() && !outlasts_failures(config) {
                state.log.roll_back();
            }
            self.tell_durable(&state.log);
            self.set_fault(result.clone().err());
        }
        result
    }

    /// Has the flush thread flush up to `to`, for so many `clients`.
    pub fn request_flush(&self, to: u64, clients: usize, config: &Config) {
        if !self.is_flushed(to, config) {
            self.requests.add(clients);
        }
    }

    /// The same for an I/O thread, which serves the request itself after its iteration if that is quick.
    pub fn defer_flush(&self, to: u64, clients: usize, config: &Config) {
        if !self.is_flushed(to, config) {
            self.requests.defer(clients, config.aof.appendfsync == AppendFsync::Always);
        }
    }

    /// Whether a flush now would only append a little, and sync that. An fsync in progress can block it.
    pub fn is_quick_to_flush(&self, config: &Config) -> bool {
        let is_short = self.journal.end().0.saturating_sub(self.flushed(config)) <= QUICK_BYTES;
        let only_appends = |state: &State| state.next.is_none() && state.log.only_appends();
        is_short
            && !self.syncing.is_locked()
            && self.state.try_lock().is_some_and(|state| state.as_ref().is_some_and(only_appends))
            && self.orders.lock().is_empty()
    }

    /// How far the journal is flushed, if replies wait for more of it. After a failure writes are refused instead.
    pub fn backlog_start(&self, config: &Config) -> Option<u64> {
        Some(self.flushed(config)).filter(|at| self.is_on() && !self.has_failed() && *at < self.journal.end().0)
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
        let is_done = self.flushed(config) >= to && (!self.has_failed() || to < self.journal.end().0);
        // A write that a fence has emptied would not show that the disk works again.
        let is_fenced = self.has_failed() && self.state_files.fence().is_some();
        let Some(state) = state.as_mut().filter(|_| !is_done && !is_fenced) else {
            return self.fault().map_or(Ok(()), Err);
        };
        let result = self.write(state, config);
        // Under `always` only the fsync ends a fault.
        if result.is_err() || config.aof.appendfsync != AppendFsync::Always {
            self.set_fault(result.clone().err());
        }
        result
    }

    fn write(&self, state: &mut State, config: &Config) -> Result<(), AofError> {
        let (log, end) = (&mut state.log, state.limit);
        let micros = self.flush_sleep.load(Ordering::Relaxed);
        if micros > 0 && end > log.at {
            self.platform.disk.pause(Duration::from_micros(micros));
        }
        let before = log.appended;
        let result = log.write(&self.platform, &self.journal, config, end);
        self.follow_reserve(log);
        self.current_size.fetch_add(log.appended - before, Ordering::Relaxed);
        self.tell_durable(log);
        if result.is_ok() {
            self.journal.written.advance(log.at);
        }
        if let Some(next) = &mut state.next {
            // What fails here is made up for when it is to take over, or it does not.
            let _ = next.write(&self.platform, &self.journal, config, state.limit);
        }
        result
    }

    fn tell_durable(&self, log: &Writer) {
        if let Some(at) = log.durable() {
            self.journal.fsynced.advance(at);
        }
    }

    /// Syncs what has been written, once a second. After an error nothing more counts as synced until the file has been moved.
    pub fn sync(&self) -> Result<(), AofError> {
        let _syncing = self.syncing.lock();
        self.sync_log()?;
        if let Some(state) = &mut *self.lock() {
            self.tell_durable(&state.log);
            state.log.position.sync(&self.journal);
        }
        Ok(())
    }

    /// The same after [`Aof::write_ahead`].
    pub fn write_and_sync(&self, config: &Config) -> Result<(), AofError> {
        self.write_ahead(config);
        self.sync()
    }

    /// Writes the journal so far, without an fsync. A failure is left to [`Aof::flush`] to report.
    pub fn write_ahead(&self, config: &Config) {
        if let Some(state) = &mut *self.lock() {
            let _ = self.write(state, config);
        }
    }

    fn sync_log(&self) -> Result<(), AofError> {
        let result = self.sync_one(|state| Some(&mut state.log));
        self.has_sync_failed.store(result.is_err(), Ordering::Release);
        result
    }

    /// Syncs one of the logs, while others append to it.
    fn sync_one(&self, which: impl Fn(&mut State) -> Option<&mut Writer>) -> Result<(), AofError> {
        let relocation = self.lock().as_mut().and_then(&which).and_then(|log| log.begin_relocation());
        if let Some((relocation, file)) = relocation {
            let copy = relocation.copy();
            self.lock()
                .as_mut()
                .and_then(&which)
                .map_or(Ok(()), |log| log.end_relocation(copy, file, &self.journal))?;
        }
        let sync = match self.lock().as_mut().and_then(&which) {
            Some(log) if log.owes_sync() => log.begin_sync(&self.journal)?,
            _ => return Ok(()),
        };
        let began = self.platform.clock.nanos();
        let result = sync.run();
        self.requests.note_fsync(began, self.platform.clock.nanos());
        if let Some(log) = self.lock().as_mut().and_then(&which) {
            log.end_sync(sync, result.is_ok(), &self.journal);
        }
        result
    }

    /// The base that is in force, if there is one.
    pub fn base(&self) -> Option<PathBuf> {
        let path = |dir: &Path, manifest: &Manifest| Some(dir.join(disk::path(&manifest.base()?.name)));
        match &*self.lock() {
            Some(state) => path(&state.log.dir, &state.log.manifest),
            None => self.offline.lock().as_ref().and_then(|offline| path(&offline.dir, &offline.manifest)),
        }
    }

    /// The increment that follows the cut is opened, though there may be nothing to write. Not while the global lock is held: it
    /// takes as long as the disk takes. If it fails, the next flush tries it again.
    pub fn pass_cut(&self, config: &Config) {
        // Most of it while others write.
        let _ = self.sync();
        self.write_ahead(config);
    }

    /// The base of the rewrite is complete at `path`, as a `snapshot` or as commands: the manifest is switched, and what it
    /// replaces goes.
    pub fn finish_rewrite(&self, path: &Path, snapshot: bool, config: &Config) -> Result<(), AofError> {
        // Most of it while others write; what they write meanwhile is synced below.
        self.sync_one(|state| state.next.as_mut())?;
        let digest = digest::of_base(&*self.platform.disk, path, snapshot)?;
        let _files = self.files.lock();
        let mut state = self.lock();
        let offline = self.offline.lock().take();
        let Some(state) = &mut *state else {
            // If it was turned off, who did that has given the rewrite up.
            let Some(Offline { dir, names, mut manifest }) = offline else {
                return Err(AofError::TurnedOff);
            };
            let new = NewBase { path, snapshot, seq: u64::MAX };
            return finish(self, &dir, &names, &mut manifest, &new, config).map(drop);
        };
        let log = match &mut state.next {
            Some(next) if next.home != config.general.dir => return Err(AofError::Moved),
            Some(next) => {
                next.write(&self.platform, &self.journal, config, state.limit)?;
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
            self.set_fault(None);
            self.journal.written.advance(state.log.at);
            self.tell_durable(&state.log);
        }
        self.measure(&state.log);
        self.publish_health(&mut state.log);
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
        let name = finish(self, &log.dir, &log.names, &mut log.manifest, new, config)?;
        log.position.take_base(digest);
        log.store_history(&self.journal, log.position.history(&self.journal));
        log.first_base = false;
        let orders = self.orders.lock();
        self.incomplete.store(orders.iter().any(Order::needs_base), Ordering::Release);
        Ok(name)
    }

    /// The rewrite under way has failed; its increment stays in use. True if there is no base without another rewrite.
    pub fn fail_rewrite(&self) -> bool {
        let mut state = self.lock();
        *self.offline.lock() = None;
        self.platform.warning(log_text::aof::REWRITE_FAILED);
        match &mut *state {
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
            None => self.is_on(),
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

/// How much of the journal up to `to` does not wait for a state file.
pub(crate) fn unfenced(journal: &Journal, state_files: &DiskThread, to: ReplOffset) -> ReplOffset {
    let Some(fence) = state_files.fence().filter(|fence| *fence < to.0) else { return to };
    // A fence from before a full sync can lie anywhere.
    journal.boundary_at_or_before(ReplOffset(fence)).map_or(ReplOffset(0), |boundary| boundary.at)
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
    aof: &Aof,
    dir: &Path,
    names: &Names,
    manifest: &mut Manifest,
    new: &NewBase<'_>,
    config: &Config,
) -> Result<PathBuf, AofError> {
    let mut next = manifest.clone();
    let base = next.add_base(names, new.snapshot).name.clone();
    next.retire_increments_before(new.seq);
    aof.platform.disk.rename(new.path, &dir.join(disk::path(&base)))?;
    write_manifest(&*aof.platform.disk, dir, names, &next)?;
    *manifest = next;
    aof.record_lineage(dir, names, manifest, false);
    aof.collect_unless_disabled(dir, names, manifest, config);
    Ok(disk::path(&base).to_owned())
}
