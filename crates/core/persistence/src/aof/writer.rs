//! One log on its way to the disk: its folder, its manifest, and the increment that grows.
//!
//! ```text
//!   journal      ……────────┬────────────────┬───────► end
//!                          │ synced         │ at
//!   increment    ──────────┴────────────────┴──┐ half a chunk, for which there was no room: cut off
//!                          └─ after a failed sync the journal supplies this again
//! ```
//!
//! Invariants
//! 1. What is written ends between two operations of the journal, and at most half a chunk stands behind it for a moment.
//! 2. A sync speaks of what was written since the last one that succeeded only if none has failed since: the system may have
//!    dropped what it could not write, and call it written. So the increment moves to new blocks before the next sync (`relocation.rs`).
//! 3. What the journal does not hold any more cannot be written again: then only a new base makes it good ([`Writer::needs_base`]).
//! 4. The same may have happened to an earlier process, so what it has not shown to be synced is checked or moved ([`Writer::inherit`]).
//! 5. Paths are absolute: `CONFIG SET dir` sends nothing elsewhere by itself.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ::aof::Names;
use ::aof::annotation::Annotation;
use ::aof::manifest::Manifest;
use bytes::Bytes;
use config::Config;
use journal::{Chunk, History, Hold, Journal, ReplOffset};
use parking_lot::Mutex;

use super::index::Index;
use super::inserts::Inserts;
use super::position::{Flush, Point, Recorder};
use super::relocation::{Relocation, is_on_disk};
use super::resume::Files;
use super::{AofError, messages, write_manifest};
use platform::Platform;
use platform::disk::{self, AppendFile, Disk, DiskError, NewFile, Syncer};

/// A flush up to this size is copied into its frame, so that it takes one system call.
const COPIED: u64 = 64 * 1024;

/// After so many failures to sync or move the increment, a new base is wanted as well.
const ATTEMPTS: u32 = 3;

/// A start moves an increment up to this size without checking it. That takes milliseconds, and is also right where direct reads
/// are served from a cache, as in a virtual machine's shared folder.
const MOVED_UNCHECKED: u64 = 4 << 20;

/// Identifies an increment among those of all logs: a log can be replaced while a sync of it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct FileId(u64);

impl FileId {
    fn unique() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        FileId(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

/// A place in the journal, and the same in the increment that grows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Mark {
    at: ReplOffset,
    len: u64,
}

/// What is known of the part behind the last good sync.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Unsynced {
    /// The next sync will tell.
    Written,
    /// A sync has failed, and so often since. With 0, one of an earlier process may have.
    Doubtful(u32),
    /// The same, and it cannot be written again.
    Lost,
}

/// Where a log starts in the journal. It keeps the journal from there on.
pub(super) struct Start {
    pub(super) at: ReplOffset,
    _hold: Option<Hold>,
}

impl Start {
    pub(super) fn at_end(journal: &Arc<Journal>) -> Self {
        let at = journal.end();
        Start { at, _hold: journal.hold(at) }
    }
}

/// A sync under way, while others append.
pub(super) struct Sync {
    syncer: Box<dyn Syncer>,
    /// What it will have reached.
    to: Mark,
    from: Option<Mark>,
    file: FileId,
    point: Option<Point>,
}

impl Sync {
    /// Takes as long as the disk takes.
    pub(super) fn run(&self) -> Result<(), AofError> {
        Ok(self.syncer.sync()?)
    }
}

/// See the head of this file.
pub(super) struct Writer {
    platform: Platform,
    /// Where it is.
    pub(super) dir: PathBuf,
    pub(super) names: Names,
    pub(super) manifest: Manifest,
    /// The working directory under which it was opened.
    pub(super) home: Vec<u8>,
    /// `None` from the rename of a move until [`Writer::reopen`].
    file: Option<Box<dyn AppendFile>>,
    /// The inode of `file`, which shows whether another process has replaced it.
    inode: Option<u64>,
    /// No process had the increment open for writing before this one, so a move detaches no other server from it.
    is_sole_writer: bool,
    /// That of `file`, kept between two syncs.
    syncer: Option<Box<dyn Syncer>>,
    /// Changes whenever `file` is replaced or emptied.
    file_id: FileId,
    /// `file` is of a history that is over, and the increment of the new one could not be opened yet.
    pub(super) is_over: bool,
    /// What has been written ends here.
    pub(super) at: ReplOffset,
    /// The increment is whole up to here.
    whole: u64,
    inserts: Inserts,
    /// Reused by each flush.
    buffer: Vec<u8>,
    /// Pub/Sub messages from this offset on leave an annotation.
    gaps_from: u64,
    /// Bytes appended to all its increments.
    pub(super) appended: u64,
    /// Up to here everything is on the disk, since the last good sync of this increment.
    synced: Option<Mark>,
    unsynced: Unsynced,
    /// The digest of the bytes that a start has loaded. They are the exception to `synced`, until the first good sync.
    inherited: Option<u64>,
    /// All inserts since the start of the last sync are remembered.
    has_inserts: bool,
    /// The present increment begins here.
    pub(super) start: ReplOffset,
    /// Keeps the journal from forgetting what has not been written.
    hold: Option<Hold>,
    /// A rewrite's cut: what comes behind it goes into the next increment.
    pub(super) cut: Option<ReplOffset>,
    /// The increment that follows the cut of the rewrite under way.
    pub(super) rewriting: Option<u64>,
    /// Nothing was written to the increment since it was opened.
    begins: bool,
    /// The last second that was noted in it.
    stamped: i64,
    /// Bytes written and not synced.
    pub(super) dirty: bool,
    /// The manifest names nothing yet that can be loaded without the base that is being written.
    pub(super) first_base: bool,
    /// Where its files stand in the replication stream.
    pub(super) position: Recorder,
}

impl Writer {
    /// Goes on behind what `manifest` names: in its last increment, or with `first_base` in a new one.
    pub(super) fn open(
        platform: &Platform,
        journal: &Arc<Journal>,
        config: &Config,
        mut manifest: Manifest,
        first_base: bool,
        at: ReplOffset,
        index: Arc<Mutex<Index>>,
    ) -> Result<Self, AofError> {
        let disk = &*platform.disk;
        let (dir, names) = place(disk, config)?;
        let mut is_sole_writer = true;
        let file = match manifest.increments().last() {
            Some(last) if !first_base => {
                let name = String::from_utf8_lossy(&last.name).into_owned();
                platform.log_step(log_text::aof::opening_increment(&name));
                let path = dir.join(disk::path(&last.name));
                is_sole_writer = disk.has_no_writer(&path);
                disk.append(&path).map_err(|e| AofError::OpenIncrement(name.into(), e))?
            }
            _ => increment(disk, &dir, &names, &mut manifest)?,
        };
        let whole = file.len();
        let mut log = Writer {
            position: Recorder::new(platform, &dir, &names, index),
            platform: platform.clone(),
            gaps_from: u64::MAX,
            appended: 0,
            dir,
            names,
            manifest,
            home: config.general.dir.clone(),
            file: Some(file),
            inode: None,
            is_sole_writer,
            syncer: None,
            file_id: FileId::unique(),
            is_over: false,
            at,
            whole,
            inserts: Inserts::default(),
            buffer: Vec::new(),
            // What an earlier life has left is not in the journal.
            synced: (whole == 0).then_some(Mark { at, len: 0 }),
            unsynced: Unsynced::Written,
            inherited: None,
            has_inserts: false,
            start: at,
            hold: journal.hold(at),
            cut: None,
            rewriting: None,
            begins: true,
            stamped: 0,
            dirty: true,
            first_base,
        };
        log.inode = log.named_inode();
        Ok(log)
    }

    /// Doubts the loaded bytes until they are moved, or have been read from the disk itself. Returns whether there are any.
    pub(super) fn inherit(&mut self, journal: &Journal, files: &Files) -> bool {
        if self.whole == 0 {
            return false;
        }
        let (path, digest) = (self.path(), files.digest.of_increment());
        (self.synced, self.unsynced) = (Some(Mark { at: self.at, len: self.whole }), Unsynced::Doubtful(0));
        self.inherited = Some(digest);
        // On a disk that is nearly full, the new file would not get the headroom of the old one.
        let has_room = self.platform.disk.space(&path).is_none_or(|space| space.has_room_for(self.whole));
        let may_move = has_room && self.is_sole_writer;
        let relocate =
            |log: &mut Self| if may_move { log.relocate(journal) } else { Err(DiskError::no_space().into()) };
        if self.whole <= MOVED_UNCHECKED && relocate(self).is_ok() {
            return true;
        }
        let is_trusted = match is_on_disk(&*self.platform.disk, &path, files.synced.clone(), self.whole, digest) {
            Some(is_on_disk) => is_on_disk,
            // Nothing suggests a failure, so a file that can be neither checked nor copied must not stop the service.
            None => matches!(relocate(self), Err(AofError::Disk(error)) if !error.is_device_error()),
        };
        // A move that has failed may have renamed the file, and not synced that.
        let has_durable_name = self.file.is_some() || self.platform.disk.sync_folder(&self.dir).is_ok();
        if is_trusted && has_durable_name && !self.is_lost() && self.reopen().is_ok() {
            self.unsynced = Unsynced::Written;
        } else if self.unsynced != Unsynced::Written {
            self.platform.warning(format!(
                "The disk may lack the end of {}, as after a failed fsync. It will be copied to a new file",
                path.display()
            ));
        }
        true
    }

    /// The path of the increment that grows.
    fn path(&self) -> PathBuf {
        self.dir.join(disk::path(self.manifest.increments().last().map_or(&[], |file| &file.name)))
    }

    /// The inode that has the increment's name now.
    fn named_inode(&self) -> Option<u64> {
        self.platform.disk.stamp(&self.path()).map(|stamp| stamp.inode)
    }

    /// Whether a flush would do no more than append and sync.
    pub(super) fn only_appends(&self) -> bool {
        self.cut.is_none() && !self.is_over && self.unsynced == Unsynced::Written
    }

    /// The journal has begun anew: what follows is of another history.
    pub(super) fn restart(&mut self, journal: &Arc<Journal>, disk: &dyn Disk, at: ReplOffset) -> Result<(), AofError> {
        self.gaps_from = u64::MAX;
        self.is_over = true;
        self.position.diverge();
        self.at = at;
        self.start = at;
        self.hold = journal.hold(at);
        self.cut = None;
        self.rewriting = None;
        self.dirty = true;
        self.first_base = true;
        self.begin_increment(disk)
    }

    /// Writes the journal up to `limit`, which lies between two operations. After an error the next call goes on where this one has stopped.
    pub(super) fn write(
        &mut self,
        platform: &Platform,
        journal: &Arc<Journal>,
        config: &Config,
        limit: ReplOffset,
    ) -> Result<(), AofError> {
        if self.is_over {
            self.begin_increment(&*platform.disk)?;
        }
        loop {
            let to = self.cut.map_or(limit, |cut| cut.min(limit));
            if to > self.at {
                let chunk = journal.read(self.at, (to.0 - self.at.0) as usize).map_err(|_| {
                    self.unsynced = Unsynced::Lost;
                    AofError::Trimmed
                })?;
                self.append(platform, journal, config, &chunk)?;
            }
            if self.cut != Some(self.at) {
                return Ok(());
            }
            // After a failure the next call cuts here again, unless the rewrite has been given up.
            match self.first_base {
                // No manifest names it, and the base that is being written holds what it has.
                true => self.begin_again()?,
                false => {
                    self.settle(journal)?;
                    self.begin_increment(&*platform.disk)?;
                }
            }
            self.cut = None;
            self.rewriting = self.manifest.increments().last().map(|file| file.seq);
        }
    }

    /// Appends a chunk of whole operations, entirely or not at all.
    fn append(
        &mut self,
        platform: &Platform,
        journal: &Journal,
        config: &Config,
        chunk: &Chunk,
    ) -> Result<(), AofError> {
        if self.position.is_kept() {
            self.gaps_from = self.gaps_from.min(self.at.0);
        }
        let stored = messages::omit(chunk, journal.may_have_messages(chunk.start), self.gaps_from);
        if !self.position.is_framing() {
            self.position.end_frames();
        }
        if !stored.pieces.is_empty() {
            let timestamp = self.timestamp(platform, config);
            // Read after the chunk: a newer ID also names everything before it.
            let history = self.position.is_framing().then(|| journal.history().up_to(chunk.end));
            self.append_pieces(journal, timestamp, &stored.pieces, chunk.end, history.as_ref())?;
        }
        self.at = chunk.end;
        match &mut self.synced {
            // Messages alone need no fsync.
            Some(mark) if mark.len == self.whole && self.unsynced == Unsynced::Written => mark.at = self.at,
            _ => self.dirty = true,
        }
        if stored.loses_offsets {
            self.position.begin_stream(journal, self.whole, 0, self.at);
        }
        self.let_go();
        Ok(())
    }

    /// Appends one flush: `added`, then the journal's pieces up to `to`. It gets a frame if it has a `history`.
    fn append_pieces(
        &mut self,
        journal: &Journal,
        mut added: Vec<u8>,
        pieces: &[Bytes],
        to: ReplOffset,
        history: Option<&History>,
    ) -> Result<(), AofError> {
        let (whole, file) = (self.whole, self.reopen()?);
        if file.len() > whole {
            file.truncate(whole)?;
        }
        if self.begins {
            self.select(journal, &mut added);
        }
        let flush = Flush {
            name: disk::path(self.manifest.increments().last().map_or(&[], |file| &file.name)),
            start: self.whole,
            from: self.at,
            to,
            len: (added.len() + pieces.iter().map(Bytes::len).sum::<usize>()) as u64,
            added: added.len(),
            begins: self.begins,
            history,
        };
        let out = &mut self.buffer;
        out.clear();
        let header = self.position.open_frame(journal, &flush, out);
        out.extend_from_slice(&added);
        let head_len = out.len();
        if self.begins {
            self.position.begin_stream(journal, self.whole, head_len, self.at);
        }
        let (copied, linked) = pieces.split_at(if history.is_some() && flush.len <= COPIED { pieces.len() } else { 0 });
        copied.iter().for_each(|piece| out.extend_from_slice(piece));
        let mut digest = self.position.digest_with(parts(out, linked, &[]));
        let trailer_start = out.len();
        self.position.close_frame(&flush, &mut digest, out);
        let (before, after) = out.split_at(if linked.is_empty() { out.len() } else { head_len });
        let file = self.file.as_mut().expect("it was opened above");
        if let Err(short) = parts(before, linked, after).try_for_each(|part| file.append(part)) {
            self.stamped = 0;
            // Behind half a chunk the next one could not be read. If this fails, it is done before that is written.
            let _ = file.truncate(self.whole);
            return Err(short.into());
        }
        (self.whole, self.begins) = (file.len(), false);
        self.appended += self.whole - flush.start;
        if self.inserts.is_full() {
            (self.inserts, self.synced, self.has_inserts) = (Inserts::default(), None, false);
        }
        if !out.is_empty() && (self.synced.is_some() || self.has_inserts) {
            self.inserts.push(flush.from, flush.start, &out[..head_len]);
            self.inserts.push(to, self.whole - (out.len() - trailer_start) as u64, &out[trailer_start..]);
        }
        self.position.appended(journal, &flush, header, digest, self.whole);
        Ok(())
    }

    /// Stores these IDs in a flush without commands, unless the increment has them. If that fails, the next flush stores them.
    pub(super) fn store_history(&mut self, journal: &Journal, history: History) {
        let history = history.up_to(self.at);
        if self.position.is_framing() && self.position.lacks_header(&history) {
            self.dirty |= self.append_pieces(journal, Vec::new(), &[], self.at, Some(&history)).is_ok();
            self.stamped = 0;
        }
    }

    /// Another server knows the journal's current ID.
    pub(super) fn share(&mut self, journal: &Journal) {
        let was_local = !std::mem::replace(&mut self.position.is_wanted, true) && self.position.is_archived;
        self.store_history(journal, journal.history());
        self.recorder(journal).share(journal, was_local);
    }

    /// The recorder, aware of an increment to which nothing was written yet.
    pub(super) fn recorder(&mut self, journal: &Journal) -> &mut Recorder {
        if self.begins {
            self.position.begin_stream(journal, self.whole, 0, self.at);
        }
        &mut self.position
    }

    /// The journal may forget what nobody will ask for again.
    fn let_go(&self) {
        if let (Some(hold), Unsynced::Written) = (&self.hold, self.unsynced) {
            hold.advance(self.at);
        }
    }

    /// The annotation of the time, if it is wanted and has changed.
    fn timestamp(&mut self, platform: &Platform, config: &Config) -> Vec<u8> {
        let mut out = Vec::new();
        let now = config.aof.aof_timestamp_enabled.then(|| platform.clock.unix_millis() / 1000);
        if let Some(now) = now.filter(|now| self.begins || *now != self.stamped) {
            self.stamped = now;
            Annotation::Timestamp(now).write(&mut out);
        }
        out
    }

    /// Selects the database that the stream is in, where the file may be in another.
    fn select(&self, journal: &Journal, out: &mut Vec<u8>) {
        let boundary = journal.boundary_at_or_before(self.at).filter(|boundary| boundary.at == self.at);
        // A file is read with database 0 selected.
        let assumed = if self.whole == 0 { 0 } else { u16::MAX };
        if let Some(db) = boundary.and_then(|boundary| boundary.db).filter(|db| db.0 != assumed) {
            resp::encode::command(out, &[&b"SELECT"[..], db.0.to_string().as_bytes()]);
        }
    }

    /// What follows goes into a new increment, as soon as a start would find it there. After an error everything is as it
    /// was, and this can be tried again.
    fn begin_increment(&mut self, disk: &dyn Disk) -> Result<(), AofError> {
        let mut manifest = self.manifest.clone();
        let file = increment(disk, &self.dir, &self.names, &mut manifest)?;
        if !self.first_base {
            write_manifest(disk, &self.dir, &self.names, &manifest)?;
        }
        self.manifest = manifest;
        if let Some(mut former) = self.file.replace(file) {
            former.free_headroom();
        }
        self.inode = self.named_inode();
        self.is_over = false;
        self.start_empty();
        Ok(())
    }

    /// What follows goes into the same increment, and takes the place of what it has.
    fn begin_again(&mut self) -> Result<(), AofError> {
        self.reopen()?.truncate(0)?;
        self.start_empty();
        Ok(())
    }

    /// The increment has nothing yet.
    fn start_empty(&mut self) {
        self.file_id = FileId::unique();
        self.syncer = None;
        self.begins = true;
        self.position.next_increment();
        self.start = self.at;
        self.whole = 0;
        self.inherited = None;
        self.inserts = Inserts::default();
        self.synced = Some(Mark { at: self.at, len: 0 });
        if self.unsynced != Unsynced::Lost {
            self.unsynced = Unsynced::Written;
        }
    }

    /// Keeps space allocated beyond the increment's end. Returns false if the disk is too full for that.
    pub(super) fn keep_headroom(&mut self) -> bool {
        let Some(file) = &mut self.file else { return true };
        if file.lacks_headroom() {
            file.allocate_headroom();
        }
        !file.lacks_headroom()
    }

    // --- syncing

    /// Up to here a crash of the machine would lose nothing.
    pub(super) fn durable(&self) -> Option<ReplOffset> {
        self.synced.filter(|_| self.unsynced == Unsynced::Written).map(|mark| mark.at)
    }

    /// Whether a sync has something to do.
    pub(super) fn owes_sync(&self) -> bool {
        self.dirty || self.unsynced != Unsynced::Written
    }

    /// Whether only a new base makes good what a sync has lost.
    pub(super) fn needs_base(&self) -> bool {
        matches!(self.unsynced, Unsynced::Lost | Unsynced::Doubtful(ATTEMPTS..))
    }

    /// Whether a part of the journal may be neither on the disk nor in memory.
    pub(super) fn is_lost(&self) -> bool {
        self.unsynced == Unsynced::Lost
    }

    /// Lets the journal drop what has not been written. Only a new base makes up for that.
    pub(super) fn give_up_journal(&mut self) {
        (self.hold, self.unsynced) = (None, Unsynced::Lost);
    }

    /// Returns when everything that was written is on the disk.
    pub(super) fn settle(&mut self, journal: &Arc<Journal>) -> Result<(), AofError> {
        let sync = self.begin_sync(journal)?;
        let result = sync.run();
        self.end_sync(sync, result.is_ok(), journal);
        result
    }

    /// Begins to sync what was written so far. After a failed sync, the increment is moved first.
    pub(super) fn begin_sync(&mut self, journal: &Arc<Journal>) -> Result<Sync, AofError> {
        self.relocate(journal)?;
        (self.dirty, self.has_inserts) = (false, true);
        let to = Mark { at: self.at, len: self.whole };
        let syncer = self.syncer.take().map_or_else(|| self.reopen()?.syncer().map_err(AofError::from), Ok);
        let syncer = syncer.inspect_err(|_| self.dirty = true)?;
        Ok(Sync { syncer, to, from: self.synced, file: self.file_id, point: self.position.written() })
    }

    /// A sync has succeeded or failed.
    pub(super) fn end_sync(&mut self, sync: Sync, good: bool, journal: &Arc<Journal>) {
        let same = sync.file == self.file_id && sync.from == self.synced && self.has_inserts;
        match (good, same) {
            (true, true) if self.unsynced != Unsynced::Lost => {
                self.unsynced = Unsynced::Written;
                self.synced = Some(sync.to);
                self.inherited = None;
                self.position.synced(sync.point, sync.to.len);
                self.inserts.forget_before(sync.to.len);
                self.let_go();
            }
            // Another sync came between them, and has seen more.
            (true, _) => {}
            (false, true) => {
                self.dirty = true;
                let failed = if let Unsynced::Doubtful(failed) = self.unsynced { failed } else { 0 };
                let hold = self.synced.and_then(|mark| journal.hold(mark.at));
                self.unsynced =
                    if hold.is_some() { Unsynced::Doubtful(failed.saturating_add(1)) } else { Unsynced::Lost };
                self.hold = hold.or(self.hold.take());
            }
            // It was the increment of a history that is over.
            (false, false) if sync.file != self.file_id && self.first_base => {}
            // The other one believed what the system had told this one: nobody knows what is on the disk.
            (false, false) => {
                self.dirty = true;
                self.unsynced = Unsynced::Lost;
            }
        }
        if sync.file == self.file_id {
            self.syncer = Some(sync.syncer);
        }
    }

    /// A sync has failed before anything of what it was about was acknowledged (`appendfsync always`). What
    /// the disk may not have goes, because the next life would write behind it and never know.
    pub(super) fn roll_back(&mut self) {
        let (Some(mark), Unsynced::Doubtful(_)) = (self.synced, self.unsynced) else { return };
        let is_only_inherited = self.inherited.is_some() && mark.len == self.whole;
        if !is_only_inherited && self.reopen().is_ok_and(|file| file.truncate(mark.len).is_ok()) {
            (self.at, self.whole) = (mark.at, mark.len);
            self.inserts = Inserts::default();
            self.begins = true;
            self.position.diverge();
            if self.inherited.is_none() {
                self.unsynced = Unsynced::Written;
            }
        }
    }

    // --- after a failed sync

    /// Moves the increment to new blocks, if a sync has failed.
    fn relocate(&mut self, journal: &Journal) -> Result<(), AofError> {
        match self.begin_relocation() {
            Some((relocation, file)) => self.end_relocation(relocation.copy(), file, journal),
            None if self.unsynced == Unsynced::Written => Ok(()),
            None => Err(AofError::Lost),
        }
    }

    /// The first half of that, which can run while others append.
    pub(super) fn begin_relocation(&self) -> Option<(Relocation, FileId)> {
        let len = self.synced.filter(|_| matches!(self.unsynced, Unsynced::Doubtful(_)))?.len;
        let relocation =
            Relocation { disk: self.platform.disk.clone(), path: self.path(), len, digest: self.inherited };
        Some((relocation, self.file_id))
    }

    /// The second half. It discards the copy if `file` has been moved or replaced meanwhile.
    pub(super) fn end_relocation(
        &mut self,
        copy: Result<Box<dyn NewFile>, AofError>,
        file: FileId,
        journal: &Journal,
    ) -> Result<(), AofError> {
        let (Unsynced::Doubtful(failed), true) = (self.unsynced, file == self.file_id) else { return Ok(()) };
        if let Err(error) = copy.and_then(|copy| self.switch_to(copy, journal)) {
            let is_lost = matches!(error, AofError::Lost | AofError::Trimmed);
            self.unsynced = if is_lost { Unsynced::Lost } else { Unsynced::Doubtful(failed.saturating_add(1)) };
            return Err(error);
        }
        if failed > 0 {
            self.platform.notice(format!("After a failed fsync, {} was copied to a new file", self.path().display()));
        }
        (self.synced, self.unsynced) = (Some(Mark { at: self.at, len: self.whole }), Unsynced::Written);
        (self.file_id, self.inherited, self.inserts) = (FileId::unique(), None, Inserts::default());
        // The sync that follows updates the position.
        self.dirty = true;
        Ok(())
    }

    /// Completes a copy of the synced part from the journal, and puts it in the place of the increment.
    fn switch_to(&mut self, mut copy: Box<dyn NewFile>, journal: &Journal) -> Result<(), AofError> {
        let Some(Mark { mut at, mut len }) = self.synced else { return Err(AofError::Lost) };
        for (until, head) in self.inserts.iter().chain([(self.at, &[][..])]) {
            let chunk = journal.read(at, (until.0 - at.0) as usize).map_err(|_| AofError::Trimmed)?;
            let stored = messages::omit(&chunk, true, self.gaps_from);
            for piece in parts(&[], &stored.pieces, head) {
                copy.write(piece)?;
                len += piece.len() as u64;
            }
            at = until;
        }
        if len != self.whole {
            return Err(AofError::Lost);
        }
        // An SMB share does not replace an open file. And a commit can fail after its rename.
        (self.file, self.syncer) = (None, None);
        copy.commit()?;
        self.reopen().map(drop)
    }

    /// The open increment. After a move, that is the file that has its name now.
    fn reopen(&mut self) -> Result<&mut Box<dyn AppendFile>, AofError> {
        if self.file.is_none() {
            let file = self.platform.disk.append(&self.path())?;
            if file.len() < self.whole {
                self.unsynced = Unsynced::Lost;
                return Err(AofError::Lost);
            }
            (self.file, self.inode) = (Some(file), self.named_inode());
        }
        self.file.as_mut().ok_or(AofError::Lost)
    }

    // --- what a start would find

    /// Whether a file that a start needs has been deleted, or the growing increment has been replaced. Before the first base,
    /// only that increment counts.
    pub(super) fn is_gone(&self, disk: &dyn Disk) -> bool {
        let is_gone = |name: &[u8]| disk.len(&self.dir.join(disk::path(name))).is_none();
        let mut files = self.manifest.base().into_iter().chain(self.manifest.increments());
        self.named_inode().is_none_or(|inode| self.file.is_some() && self.inode.is_some_and(|own| own != inode))
            || !self.first_base && (is_gone(&self.names.manifest()) || files.any(|file| is_gone(&file.name)))
    }

    /// It is not wanted: its increment goes, which no manifest names.
    pub(super) fn abandon(self, disk: &dyn Disk) {
        if let Some(file) = self.manifest.increments().last() {
            disk.remove(&self.dir.join(disk::path(&file.name)));
        }
    }
}

/// The parts of a flush that have bytes.
fn parts<'b>(before: &'b [u8], pieces: &'b [Bytes], after: &'b [u8]) -> impl Iterator<Item = &'b [u8]> {
    let pieces = pieces.iter().map(|piece| &piece[..]);
    std::iter::once(before).chain(pieces).chain(std::iter::once(after)).filter(|part| !part.is_empty())
}

/// Where the files are, and what they are called. The directory is created. Fails if another process uses them.
pub(super) fn place(disk: &dyn Disk, config: &Config) -> Result<(PathBuf, Names), AofError> {
    let home = disk::path(&config.general.dir);
    let dir = disk::path(&config.aof.appenddirname);
    disk.check_aof(home, &dir.join(disk::path(&config.aof.appendfilename)))?;
    let dir = home.join(dir);
    let dir = disk.make_folder(&dir).map_err(|e| AofError::CreateDirectory(dir.clone(), e))?;
    Ok((dir, Names::new(&config.aof.appendfilename)))
}

/// Opens the next increment. It is empty until something is to be written.
fn increment(
    disk: &dyn Disk,
    dir: &Path,
    names: &Names,
    manifest: &mut Manifest,
) -> Result<Box<dyn AppendFile>, AofError> {
    let former = manifest.files().last().map(|file| dir.join(disk::path(&file.name)));
    let path = dir.join(disk::path(&manifest.add_increment(names, None).name));
    let fail = |e: DiskError| AofError::OpenIncrement(path.clone(), e);
    let mut file = disk.append(&path).map_err(fail)?;
    if let Some(former) = former {
        disk.share_like(&path, &former);
    }
    if !file.is_empty() {
        // A former life has begun an increment of this number and ended before the manifest named it. What it has left is
        // no part of this one, and must not come back when the power fails.
        file.truncate(0).map_err(fail)?;
        file.sync().map_err(fail)?;
    }
    disk.sync_folder(dir).map_err(fail)?;
    Ok(file)
}
