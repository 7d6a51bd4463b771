//! Puts a new snapshot file in place, so that a start finds a log for whichever file a crash leaves.
//!
//! ```text
//!   cut ─► the snapshot is written ─► the log names it, and is synced ─► rename ─► older files of the log are removed
//! ```

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use config::Config;
use journal::ReplOffset;
use roster::weaken::{Rule, is_weak};

use super::directory::snapshot_path;
use super::fingerprint::Fingerprint;
use super::format::{Base, Record};
use super::plan::{Order, Segment};
use super::writer::Writer;
use super::{Cause, RecoveryLog};

/// The place in the log at which a snapshot has begun.
#[derive(Clone)]
pub(crate) struct Cut {
    number: u64,
    /// The snapshot file, unless the logs beside it are to be left alone.
    path: Option<PathBuf>,
    segment: Option<Arc<Segment>>,
    /// The last chain that had begun by then.
    chain: u64,
    /// The AOF was off, so the snapshot has all its writes.
    pub(crate) supersedes_aof: bool,
    /// Only the log has asked for this snapshot.
    pub(crate) is_early: bool,
}

impl Cut {
    /// The index of its segment among the writer's.
    fn part(&self, writer: &Writer) -> Option<usize> {
        writer.parts.iter().position(|part| self.segment.as_ref().is_some_and(|it| Arc::ptr_eq(it, &part.segment)))
    }
}

impl RecoveryLog {
    /// Whether a snapshot should start before its save point: the log is too large, or has failed.
    pub(crate) fn wants_snapshot(&self) -> bool {
        let plan = self.plan.lock();
        let is_needed = if plan.ended.is_some() { plan.wants_snapshot } else { plan.size > plan.limit };
        plan.is_wanted && is_needed && self.platform.clock.nanos() >= plan.backoff.until
    }

    /// A snapshot begins that will replace the snapshot file. Needs the global lock.
    pub(crate) fn cut(&self, config: &Config, is_early: bool) -> Cut {
        let plan = &mut *self.plan.lock();
        plan.cuts += 1;
        let path = (plan.is_enabled && config.snapshot.recovery_log).then(|| snapshot_path(config));
        let (segment, supersedes_aof) =
            ((plan.is_wanted || plan.is_bridging).then(|| self.begin_segment(plan, config)), !config.aof.appendonly);
        Cut {
            number: plan.cuts,
            path,
            segment,
            chain: plan.chains,
            supersedes_aof: supersedes_aof && plan.is_enabled,
            is_early,
        }
    }

    /// Calls `commit`, which gives the snapshot its name. `fingerprint` is `None` if it lacks keys. Returns `None`, without that
    /// call, if the present file must stay: it is a later snapshot, or an early one would replace what an operator has put there.
    pub(crate) fn place<E>(
        &self,
        cut: &Cut,
        fingerprint: Option<Fingerprint>,
        commit: impl FnOnce() -> Result<(), E>,
    ) -> Option<Result<(), E>> {
        let Some(path) = &cut.path else { return Some(commit()) };
        let mut last = self.placing.lock();
        if *last > cut.number {
            return None;
        }
        let (mut writer, disk) = (self.writer.lock(), &*self.platform.disk);
        self.catch_up(&mut writer, cut.segment.as_ref().map_or(ReplOffset(0), |segment| segment.start.offset));
        if cut.is_early && disk.stamp(path) != writer.snapshot.map(|(stamp, _)| stamp) {
            self.give_up(&mut writer, Cause::SnapshotChanged);
            return None;
        }
        let base = fingerprint.map(|fingerprint| Base { fingerprint, loaded_at: None, is_pending: false });
        if !is_weak(Rule::LogNaming) {
            self.note(&mut writer, cut, base.map(Record::Snapshot));
        }
        // A file that is created from now on has only the writes of the last moment.
        let has_writes = cut.part(&writer).is_some_and(|index| writer.parts[index].has_file());
        drop(writer);
        if has_writes {
            self.fsync();
        }
        let result = commit();
        // A commit can fail after its rename.
        let placed = Fingerprint::of_file(disk, path).filter(|(found, _)| fingerprint == Some(*found));
        let mut writer = self.writer.lock();
        if is_weak(Rule::LogNaming) {
            self.note(&mut writer, cut, base.map(Record::Snapshot));
        }
        self.note(&mut writer, cut, placed.map(|(fingerprint, stamp)| Record::Placed(fingerprint, stamp)));
        let has_moved = writer.open().is_some_and(|part| part.segment.snapshot != *path);
        if !has_moved && (result.is_ok() || placed.is_some()) {
            *last = cut.number;
            writer.directory(path);
            writer.snapshot = disk.stamp(path).zip(disk.len(path));
            self.lacks_snapshot.store(false, Ordering::Relaxed);
        }
        if !has_moved && result.is_ok() {
            let lacks = if fingerprint.is_none() { Cause::LacksKeys } else { Cause::SnapshotChanged };
            self.follow_snapshot(&mut writer, cut, placed.is_none().then_some(lacks));
        }
        drop(writer);
        if has_writes {
            // A start needs the `Placed` record to tell this file from a restored copy of it.
            self.fsync();
        }
        Some(result)
    }

    fn note(&self, writer: &mut Writer, cut: &Cut, record: Option<Record<'static>>) {
        if let Some(Err(cause)) = cut.part(writer).zip(record).map(|(index, record)| writer.note(index, record)) {
            self.give_up(writer, cause);
        }
    }

    /// The snapshot is in place for good. `fault` says why the log cannot continue it.
    fn follow_snapshot(&self, writer: &mut Writer, cut: &Cut, fault: Option<Cause>) {
        if let Some(cause) = fault.filter(|_| cut.segment.is_some()) {
            self.give_up(writer, cause);
            self.plan.lock().wants_snapshot = false;
        }
        let chain = cut.chain;
        match cut.part(writer) {
            Some(index) => writer.remove_before(index),
            // Without its own segment, only a log that has begun since is of use.
            None => writer.remove_ended(writer.parts.iter().take_while(|part| part.segment.chain <= chain).count()),
        }
        let plan = &mut *self.plan.lock();
        (plan.size, plan.limit) = (writer.size(), writer.limits.0);
        if plan.open.as_ref().is_some_and(|open| open.chain == chain) {
            plan.wants_snapshot = false;
            if plan.ended.take().is_some_and(|cause| cause != Cause::Replaced) {
                self.platform.notice("The recovery log continues from this snapshot");
            }
        } else if !plan.is_wanted && !plan.is_bridging {
            writer.release();
        }
    }

    /// The snapshot of this cut has failed, or was cancelled. A log that has begun only for it is of no use.
    pub(crate) fn snapshot_failed(&self, cut: &Cut) {
        let plan = &mut *self.plan.lock();
        if cut.is_early {
            plan.backoff.failed(self.platform.clock.nanos());
        }
        if plan.ended.is_some() && plan.cuts == cut.number && plan.open.is_some() {
            self.abort(plan);
            plan.orders.push_back(Order::Abandon(plan.chains));
        }
    }

    /// A save has found the disk full. Removes the log if that may help, and returns whether it has.
    pub(crate) fn make_room(&self) -> bool {
        // The files of a log that has begun only for the failed save go first, and do not count.
        self.flush();
        let is_wanted = self.plan.lock().is_wanted;
        let is_in_the_way = is_wanted && self.writer.lock().is_in_the_way();
        if is_in_the_way {
            self.remove(Cause::Failed("a save has needed its disk space".to_owned()));
            self.plan.lock().wants_snapshot = true;
        }
        is_in_the_way
    }

    /// The data are about to be those of the snapshot file again. Removes every log, and waits for the disk.
    pub fn revert(&self) {
        self.flushed();
        self.remove(Cause::Unjournaled);
    }

    fn remove(&self, cause: Cause) {
        let mut writer = self.writer.lock();
        {
            let plan = &mut *self.plan.lock();
            self.abort(plan);
            self.set_ended(plan, cause);
        }
        writer.close();
        writer.remove_ended(0);
        self.catch_up(&mut writer, ReplOffset(0));
    }

    /// A full sync has replaced the data, and the snapshot file if that has `len` bytes. Needs the global lock, and waits for the disk.
    pub fn continue_file(&self, config: &Config, len: Option<u64>) {
        if !self.plan.lock().is_wanted {
            return;
        }
        match Fingerprint::of_file(&*self.platform.disk, &snapshot_path(config)).filter(|it| Some(it.0.len) == len) {
            Some((fingerprint, _)) => _ = self.place(&self.cut(config, false), Some(fingerprint), || Ok::<(), ()>(())),
            None => self.platform.notice(super::BEGINS_LATER),
        }
    }

    /// This server has removed its snapshot file, and should write another. It waits for the disk.
    pub fn snapshot_removed(&self) {
        self.writer.lock().snapshot = None;
        let plan = &mut *self.plan.lock();
        self.abort(plan);
        (plan.ended, plan.wants_snapshot) = (Some(Cause::NoSnapshot), true);
    }
}
