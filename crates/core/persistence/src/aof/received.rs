//! A primary's snapshot becomes the base of its replica's append-only file.
//!
//! ```text
//!   bytes of the copy ─┬─► keys, beside the old ones ─────────────┬─► one step: the keyspace and the manifest
//!                      └─► a file in the log's folder ─► synced ──┘
//! ```
//!
//! A rewrite behind the full sync would do as well, but until its end a start finds the data of before. A replica that is promoted
//! meanwhile, and then loses its power, would come back with those, and give them to the whole group.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ::aof::Names;
use config::Config;

use super::writer::place;
use super::{Aof, AofError, NewBase, digest};
use platform::disk::{Disk, Making, NewFile, ReadFile};

/// The file while the copy comes. One that is dropped leaves nothing.
pub struct Receiving {
    file: Box<dyn NewFile>,
    received: Received,
}

/// The same when it is whole, and on the disk.
pub struct Received {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    digest: u64,
}

impl Receiving {
    /// Appends.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), AofError> {
        Ok(self.file.write(bytes)?)
    }

    /// It is whole. Takes as long as the disk takes.
    pub fn finish(self) -> Result<Received, AofError> {
        let Receiving { file, mut received } = self;
        file.commit()?;
        received.digest = digest::of_base(&*received.disk, &received.path, true)?;
        Ok(received)
    }
}

impl Received {
    /// Opens it, to load it.
    pub fn open(&self) -> Result<Option<Box<dyn ReadFile>>, AofError> {
        Ok(self.disk.open(&self.path)?)
    }
}

fn path_in(dir: &Path, names: &Names) -> PathBuf {
    dir.join(format!("temp-received-{}.rdb", String::from_utf8_lossy(names.stem())))
}

/// Removes the file of a process that ended while it was loading it.
pub(super) fn remove_leftover(disk: &dyn Disk, dir: &Path, names: &Names) {
    let path = path_in(dir, names);
    if disk.len(&path).is_some() {
        disk.remove(&path);
    }
}

/// A base has another name by then.
impl Drop for Received {
    fn drop(&mut self) {
        self.disk.remove(&self.path);
    }
}

impl Aof {
    /// Begins the file for a copy; `None` where it is off, or its base is to be commands.
    pub fn receive(&self, config: &Config) -> Result<Option<Receiving>, AofError> {
        if !self.is_on() || !config.aof.aof_use_rdb_preamble {
            return Ok(None);
        }
        let disk = self.platform.disk.clone();
        let (dir, names) = place(&*disk, config)?;
        let path = path_in(&dir, &names);
        let base = self.base();
        let how =
            Making { in_steps: config.aof.aof_rewrite_incremental_fsync, like: base.as_deref(), ..Making::default() };
        Ok(Some(Receiving { file: disk.create(&path, how)?, received: Received { disk, path, digest: 0 } }))
    }

    /// Puts it in force, right behind [`Aof::restart`]; answers its name. After an error only a rewrite gives the log a base.
    pub fn take_as_base(&self, received: &Received, config: &Config) -> Result<PathBuf, AofError> {
        let mut state = self.lock();
        let log = &mut state.as_mut().ok_or(AofError::TurnedOff)?.log;
        let is_sound = self.trouble_of(log, config).is_none() && received.path.parent() == Some(&log.dir);
        let increment = log.manifest.increments().last().filter(|_| is_sound && !log.is_over);
        let seq = increment.ok_or(AofError::NoIncrement)?.seq;
        let new = NewBase { path: &received.path, snapshot: true, seq };
        log.position.next_is_exact = true;
        let base = self.switch_base(log, &new, received.digest, config)?;
        self.measure(log);
        Ok(base)
    }
}
