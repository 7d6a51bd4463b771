//! What a start does with the log that it finds, and how it continues that log.

use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::Duration;

use config::Config;
use journal::{ReplId, ReplOffset};
use keyspace::UnixMillis;
use platform::disk::{Disk, Stamp};

use super::chain::{self, Chain, Mismatch};
use super::directory::{Directory, log_files, snapshot_path, unfinished_replays};
use super::fingerprint::{Fingerprint, empty_snapshot};
use super::format::{Base, Link, Record};
use super::{Cause, DataOffsetSource, RecoveryLog, is_wanted};

/// After so many replays that were killed, the next would probably be killed too, as by a memory limit.
const MOST_REPLAYS: u64 = 2;

/// How long a server that will write the log waits for its lock. A predecessor may be exiting, or a server without save points
/// loading the same files.
const LOCK_WAIT_MICROS: u64 = 60_000_000;

/// The files from which a server has started.
pub(crate) struct Found {
    path: PathBuf,
    snapshot: Option<(Fingerprint, Stamp)>,
    /// Why the log that lies beside it is of no use.
    unused: Option<Mismatch>,
    /// The keys that had expired by this time were left out of the snapshot.
    pub(crate) loaded_at: Option<UnixMillis>,
    /// Where the replay of a log has ended.
    pub(crate) end: Option<Link>,
    /// The replication ID and offset there.
    pub(crate) position: Option<(ReplId, ReplOffset)>,
}

/// Where the log of the snapshot file ends: `None` without such a log, and `Some(None)` if it has no replication ID. It reads
/// the whole log.
pub fn position(disk: &dyn Disk, config: &Config) -> Option<Option<(ReplId, ReplOffset)>> {
    find_chain(disk, config).map(|chain| chain.position)
}

/// Whether the snapshot file has a log that was written later than this file.
pub(crate) fn is_written_after(disk: &dyn Disk, config: &Config, other: &Path) -> bool {
    let mut later = log_files(disk, &snapshot_path(config));
    later.retain(|(_, path)| !disk.written_after(path, other).is_zero());
    let is_used = |chain: Chain| later.iter().any(|(number, _)| chain.files.iter().any(|file| file.0 == *number));
    !later.is_empty() && find_chain(disk, config).is_some_and(is_used)
}

fn find_chain(disk: &dyn Disk, config: &Config) -> Option<Chain> {
    let path = config.snapshot.recovery_log.then(|| snapshot_path(config))?;
    let Ok(chain) = chain::find::<Infallible>(disk, &path, Fingerprint::of_file(disk, &path), &mut || Ok(()));
    chain.ok().filter(|_| unfinished_replays(disk, &path) < MOST_REPLAYS)
}

impl RecoveryLog {
    /// Looks at the snapshot file, and for the log that continues it. [`RecoveryLog::loaded`] sets any other log aside.
    pub(crate) fn find<E>(
        &self,
        config: &Config,
        pause: &mut dyn FnMut() -> Result<(), E>,
    ) -> Result<(Found, Option<Chain>), E> {
        let (disk, path) = (&*self.platform.disk, snapshot_path(config));
        let snapshot = Fingerprint::of_file(disk, &path);
        let found = Found { path: path.clone(), snapshot, unused: None, loaded_at: None, end: None, position: None };
        // An unreadable snapshot stops the start, and its log must be there when that has been repaired.
        if !config.snapshot.recovery_log || snapshot.is_none() && disk.len(&path).is_some() {
            return Ok((found, None));
        }
        let (mut directory, began) = (Directory::new(self.platform.disk.clone(), path.clone()), self.platform.micros());
        let mut has_waited = false;
        while !directory.logs.is_empty() && !directory.own() {
            if !is_wanted(config) || self.platform.micros() - began > LOCK_WAIT_MICROS {
                self.platform.warning("Another process is using the recovery log, so only the snapshot is loaded");
                directory.is_unread = true;
                self.writer.lock().adopt(directory);
                return Ok((found, None));
            }
            if !std::mem::replace(&mut has_waited, true) {
                self.platform.notice("Waiting for another process that is using the recovery log");
            }
            disk.pause(Duration::from_millis(10));
            pause()?;
        }
        let (has_files, replays) = (!directory.logs.is_empty(), unfinished_replays(disk, &path));
        if !has_files && replays > 0 {
            directory.end_replay();
        }
        self.writer.lock().adopt(directory);
        // The log's last writer may have saved while this start was waiting.
        let snapshot = Fingerprint::of_file(disk, &path);
        if !has_files {
            return Ok((Found { snapshot, ..found }, None));
        }
        let reason = match chain::find(disk, &path, snapshot, pause)? {
            Ok(_) if replays >= MOST_REPLAYS => Mismatch::KilledReplays,
            Ok(chain) => return Ok((Found { snapshot, ..found }, Some(chain))),
            Err(Mismatch::Empty) => {
                self.writer.lock().remove_before(0);
                return Ok((Found { snapshot, ..found }, None));
            }
            Err(mismatch) => mismatch,
        };
        Ok((Found { snapshot, unused: Some(reason), ..found }, None))
    }

    /// The path of a file of the chain.
    pub(crate) fn path_of(&self, number: u64) -> PathBuf {
        self.writer.lock().present_directory().map_or_default(|directory| directory.log(number))
    }

    /// Runs a replay. The next start knows if the process is killed meanwhile.
    pub(crate) fn count_replay<T>(&self, replay: impl FnOnce() -> T) -> T {
        self.writer.lock().present_directory().inspect(|directory| directory.begin_replay());
        let result = replay();
        self.writer.lock().present_directory().inspect(|directory| directory.end_replay());
        result
    }

    /// The start has loaded the snapshot, and so many `commands` from these files of the chain. What it has left is set aside.
    pub(crate) fn loaded(&self, found: Found, replayed: Option<(&Chain, usize, u64)>) {
        let (mut writer, mut is_incomplete) = (self.writer.lock(), false);
        if let (Some(directory), Some(reason)) = (writer.present_directory(), found.unused) {
            is_incomplete = reason.is_loss();
            directory.set_aside(&[], is_incomplete);
            directory.end_replay();
            let reason = reason.text();
            self.platform.warning(format!(
                "The recovery log was not loaded, because {reason}. It is kept as {}",
                directory.aside_pattern()
            ));
        }
        if let (Some(directory), Some((chain, files, commands))) = (writer.present_directory(), replayed) {
            let used = Vec::from_iter(chain.files[..files].iter().map(|(number, _)| *number));
            directory.remove_logs(..used[0]);
            self.platform.notice(format!(
                "Recovered {commands} commands from the recovery log, because the server had stopped without saving. To \
                 start from the snapshot alone, use SHUTDOWN NOSAVE and delete {}",
                directory.log_pattern()
            ));
            if chain.has_rest || found.end != chain.files.last().map(|(_, end)| *end) {
                is_incomplete = true;
                directory.set_aside(&used, true);
                self.platform.warning(format!(
                    "The rest of the recovery log could not be loaded, so later writes are missing. The log is kept as {}",
                    directory.aside_pattern()
                ));
            }
            writer.inherited = used;
        }
        let plan = &mut *self.plan.lock();
        (plan.is_enabled, plan.is_load_incomplete) = (true, is_incomplete);
        if replayed.is_some_and(|(chain, ..)| chain.has_failed_sync) {
            let cause = Cause::Failed("an fsync of it has failed before the restart".to_owned());
            (plan.ended, plan.wants_snapshot) = (Some(cause), true);
        }
        let _ = self.found.set(found);
    }

    /// Whether this start has left out writes of the log that the operator had not discarded.
    pub fn is_load_incomplete(&self) -> bool {
        self.plan.lock().is_load_incomplete
    }

    /// Where the log ends that this start has replayed, in the form of [`position`].
    pub fn recovered(&self) -> Option<Option<(ReplId, ReplOffset)>> {
        self.found.get().filter(|found| found.end.is_some()).map(|found| found.position)
    }

    /// The data are loaded, and no client has written yet. `is_as_loaded`: they were not flushed meanwhile. Needs the global lock,
    /// and waits for the disk.
    pub fn start(&self, config: &Config, is_as_loaded: bool, data_offset: DataOffsetSource) {
        let _ = self.data_offset.set(data_offset);
        let mut writer = self.writer.lock();
        let found = self.found.get().filter(|found| is_as_loaded && found.path == snapshot_path(config));
        let (disk, path) = (&self.platform.disk, snapshot_path(config));
        if config.snapshot.recovery_log {
            writer.directory(&path);
            writer.snapshot = match found {
                Some(found) => found.snapshot.map(|(fingerprint, stamp)| (stamp, fingerprint.len)),
                None => disk.stamp(&path).zip(disk.len(&path)),
            };
        }
        let mut plan = self.plan.lock();
        (plan.is_enabled, plan.is_wanted, plan.size) = (true, is_wanted(config), writer.size());
        let Some(found) = found.filter(|_| plan.is_wanted && !plan.wants_snapshot) else {
            plan.ended.get_or_insert(Cause::NoSnapshot);
            drop(plan);
            return writer.release();
        };
        let segment = self.begin_segment(&mut plan, config);
        (writer.aborts, plan.ended) = (plan.aborts, None);
        plan.orders.retain(|order| order.offset().is_none());
        drop(plan);
        writer.begin(segment, found.end);
        self.lacks_snapshot.store(found.snapshot.is_none(), Ordering::Relaxed);
        let fingerprint = found.snapshot.map_or_else(|| Fingerprint::of_bytes(&empty_snapshot()), |it| it.0);
        let base = Base { fingerprint, loaded_at: found.loaded_at, is_pending: found.snapshot.is_none() };
        let placed = found.snapshot.map(|(fingerprint, stamp)| Record::Placed(fingerprint, stamp));
        for record in found.end.is_none().then_some(Record::Snapshot(base)).into_iter().chain(placed) {
            // A segment without a file only keeps them.
            let _ = writer.note(0, record);
        }
    }
}
