//! The files that belong to one snapshot file, and the lock that gives them one owner.
//!
//! ```text
//!   dump.rdb
//!   .dump.rdb.log-7.rdb  .dump.rdb.log-8.rdb    the log
//!   .dump.rdb.aside-3.rdb                       the last log that a start could not use in full
//!   .dump.rdb.lock.rdb                          locked by the server that uses the log
//!   .dump.rdb.replays.rdb                       a byte for each replay that has not ended
//! ```
//!
//! The names are hidden and end in `.rdb`, so that what ignores snapshots also ignores them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::ops::RangeBounds;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use config::Config;
use platform::disk::{self, Disk, Lock};

const LOG: &str = "log-";
const ASIDE: &str = "aside-";
const REPLAYS: &str = "replays";

/// The snapshot file of this configuration, whatever the working directory is later.
pub(super) fn snapshot_path(config: &Config) -> PathBuf {
    let path = disk::path(&config.general.dir).join(disk::path(&config.snapshot.dbfilename));
    path.components().filter(|part| *part != Component::CurDir).collect()
}

fn beside(snapshot: &Path, middle: &str) -> PathBuf {
    let mut name = OsString::from(".");
    name.push(snapshot.file_name().unwrap_or_default());
    name.push(format!(".{middle}.rdb"));
    snapshot.with_file_name(name)
}

/// The number of a file, if it is of this kind and belongs to this snapshot.
fn number(snapshot: &Path, kind: &str, path: &Path) -> Option<u64> {
    let number: u64 = path.file_stem()?.to_string_lossy().rsplit_once('-')?.1.parse().ok()?;
    (number < 1 << 62 && beside(snapshot, &format!("{kind}{number}")) == path).then_some(number)
}

/// The numbers of the files of this kind.
fn list(disk: &dyn Disk, snapshot: &Path, kind: &str) -> BTreeSet<u64> {
    let paths = disk.list(snapshot.parent().unwrap_or(Path::new(""))).unwrap_or_default();
    paths.iter().filter_map(|path| number(snapshot, kind, path)).collect()
}

/// The numbers and paths of the log's files, oldest first.
pub(super) fn log_files(disk: &dyn Disk, snapshot: &Path) -> Vec<(u64, PathBuf)> {
    list(disk, snapshot, LOG).into_iter().map(|number| (number, beside(snapshot, &format!("{LOG}{number}")))).collect()
}

/// How many replays have begun and not ended.
pub(super) fn unfinished_replays(disk: &dyn Disk, snapshot: &Path) -> u64 {
    disk.len(&beside(snapshot, REPLAYS)).unwrap_or(0)
}

pub(super) struct Directory {
    disk: Arc<dyn Disk>,
    pub(super) snapshot: PathBuf,
    lock: Option<Lock>,
    /// The numbers and lengths of the log's files.
    pub(super) logs: BTreeMap<u64, u64>,
    aside: BTreeSet<u64>,
    /// The start could not read the log, because another process had it.
    pub(super) is_unread: bool,
    /// The numbers of the files that this process has created begin here.
    pub(super) first_own: Option<u64>,
}

impl Directory {
    pub(super) fn new(disk: Arc<dyn Disk>, snapshot: PathBuf) -> Self {
        let (logs, aside) = Default::default();
        let mut directory = Directory { disk, snapshot, lock: None, logs, aside, is_unread: false, first_own: None };
        directory.list();
        directory
    }

    fn list(&mut self) {
        let logs = log_files(&*self.disk, &self.snapshot).into_iter();
        self.logs = logs.map(|(number, path)| (number, self.disk.len(&path).unwrap_or(0))).collect();
        self.aside = list(&*self.disk, &self.snapshot, ASIDE);
    }

    pub(super) fn parent(&self) -> &Path {
        self.snapshot.parent().unwrap_or(Path::new(""))
    }

    fn path(&self, middle: &str) -> PathBuf {
        beside(&self.snapshot, middle)
    }

    fn numbered(&self, kind: &str, number: u64) -> PathBuf {
        self.path(&format!("{kind}{number}"))
    }

    pub(super) fn log(&self, number: u64) -> PathBuf {
        self.numbered(LOG, number)
    }

    /// The log's files as a shell pattern, for messages.
    pub(super) fn log_pattern(&self) -> String {
        self.path(&format!("{LOG}*")).display().to_string()
    }

    /// The same for the log that is set aside.
    pub(super) fn aside_pattern(&self) -> String {
        self.path(&format!("{ASIDE}*")).display().to_string()
    }

    /// A number above those of all files.
    pub(super) fn next_number(&self) -> u64 {
        self.logs.keys().chain(&self.aside).chain(&self.first_own).max().map_or(1, |last| last + 1)
    }

    /// Takes the lock, unless another server has it. A read-only directory, or one without locks, has no other writer to exclude.
    pub(super) fn own(&mut self) -> bool {
        if self.lock.is_none() {
            let Some(lock) = self.disk.lock(&self.path("lock")).transpose() else { return false };
            self.lock = Some(lock.unwrap_or_else(|_| Box::new(())));
            self.list();
            if std::mem::take(&mut self.is_unread) {
                self.set_aside(&[], false);
            }
        }
        true
    }

    /// Gives up the lock.
    pub(super) fn release(&mut self) {
        if let Some(_lock) = self.lock.take() {
            self.disk.remove(&self.path("lock"));
        }
    }

    pub(super) fn remove_logs(&mut self, numbers: impl RangeBounds<u64> + Clone) {
        if self.logs.range(numbers.clone()).next().is_some() && self.own() {
            // Oldest first: what a crash leaves is then no log of an older snapshot.
            for (number, _) in Vec::from_iter(self.logs.extract_if(numbers, |_, _| true)) {
                self.disk.remove(&self.log(number));
            }
        }
    }

    /// Removes the files that this process has written, and gives up the lock.
    pub(super) fn discard(&mut self) {
        if let Some(first) = self.first_own.take() {
            self.remove_logs(first..);
        }
        self.release();
    }

    pub(super) fn remove_aside(&mut self) {
        if !self.aside.is_empty() && self.own() {
            std::mem::take(&mut self.aside).into_iter().for_each(|it| self.disk.remove(&self.numbered(ASIDE, it)));
        }
    }

    /// Keeps the log in place of the last one that was set aside. The files in `used` also remain part of the log.
    /// `with_snapshot` keeps the snapshot file too, under the number 0, so that the log can be loaded after later saves.
    pub(super) fn set_aside(&mut self, used: &[u64], with_snapshot: bool) {
        if self.logs.keys().all(|number| used.contains(number) && self.aside.contains(number)) {
            // An earlier start has set these aside, with the files that followed them.
            return;
        }
        self.remove_aside();
        if with_snapshot && self.disk.keep(&self.snapshot, &self.numbered(ASIDE, 0)).is_ok() {
            self.aside.insert(0);
        }
        for number in Vec::from_iter(self.logs.keys().copied()) {
            let (log, aside) = (self.log(number), self.numbered(ASIDE, number));
            let kept =
                if used.contains(&number) { self.disk.keep(&log, &aside) } else { self.disk.rename(&log, &aside) };
            self.aside.extend(kept.is_ok().then_some(number));
        }
        self.logs.retain(|number, _| used.contains(number));
        // An error leaves files that the next start sets aside again.
        let _ = self.disk.sync_folder(self.parent());
    }

    pub(super) fn begin_replay(&self) {
        // A replay is worth more than its count.
        let _ = self.disk.append(&self.path(REPLAYS)).and_then(|mut file| file.append(b"."));
    }

    pub(super) fn end_replay(&self) {
        self.disk.remove(&self.path(REPLAYS));
    }
}
