//! The sink of a save: it gathers bytes for a file or a streamed transfer, and closes when the save is cancelled.
//!
//! Killing the process that stands in for the save ([`StandIn`]) also closes it. As in Redis, SIGUSR1 cancels the save and any
//! other signal fails it.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use platform::Platform;
use platform::disk::{self, DiskError, Making, NewFile, Result as DiskResult, Space};
use platform::process::StandIn;

use super::{Cancelled, Kind, Owner, SaveError, Target};
use crate::Persistence;
use crate::export::{Closed, Room, Sink};
use crate::recovery::{Ends, Fingerprint};
use crate::transfer::Transfer;

/// Bytes that are gathered before a write to a file.
const WRITE: usize = 256 * 1024;
/// The same for replicas.
const WRITE_STREAMED: usize = 16 * 1024;
/// How often a save that waits checks whether it was cancelled.
pub(super) const POLL: Duration = Duration::from_millis(10);

pub(super) struct SaveSink<'a> {
    platform: &'a Platform,
    owner: &'a dyn Owner,
    kind: Kind,
    cancelled: &'a Cancelled,
    stand_in: Option<Box<dyn StandIn>>,
    out: Out<'a>,
    buffer: Vec<u8>,
    /// The bytes in the file so far.
    written: u64,
    ends: Ends,
    /// The directory of the file, if an AOF needs the last free space more than this file does.
    spares_aof: Option<&'a Path>,
    failure: Option<SaveError>,
}

enum Out<'a> {
    File(Box<dyn NewFile>),
    Replicas(&'a Transfer),
}

impl<'a> SaveSink<'a> {
    /// A file gets the owner and mode of the file that it will replace.
    pub(super) fn open(
        persistence: &'a Persistence,
        owner: &'a dyn Owner,
        target: &'a Target,
        cancelled: &'a Cancelled,
        stand_in: Option<Box<dyn StandIn>>,
    ) -> DiskResult<Self> {
        let (platform, config) = (&persistence.platform, owner.config());
        let create = |path, temporary, in_steps, like| {
            platform.disk.create(path, Making { temporary, in_steps, like, ..Making::default() })
        };
        let (in_steps, base) = (config.snapshot.rdb_save_incremental_fsync, persistence.aof.base());
        // The name that administrators look for after a crash.
        let temporary =
            format!("temp-{}.rdb", stand_in.as_ref().map_or(platform.host.process().pid, |child| child.pid()));
        let out = match target {
            Target::SyncStream(transfer) => Out::Replicas(transfer),
            Target::Dump(path) => Out::File(create(path, Some(&temporary), in_steps, None)?),
            Target::SyncFile { path, .. } => {
                Out::File(create(path, None, in_steps, Some(disk::path(&config.snapshot.dbfilename)))?)
            }
            Target::AofBase { path, .. } => {
                Out::File(create(path, None, config.aof.aof_rewrite_incremental_fsync, base.as_deref())?)
            }
        };
        let kind = target.kind();
        let spares_aof =
            crate::aof::outlasts_failures(&config) && persistence.aof.is_on() && !persistence.aof.is_incomplete();
        let directory = if let Target::AofBase { path, .. } = target { path.parent() } else { Some(Path::new(".")) };
        Ok(SaveSink {
            platform,
            owner,
            kind,
            cancelled,
            stand_in,
            out,
            buffer: Vec::new(),
            written: 0,
            ends: Ends::default(),
            spares_aof: directory.filter(|_| spares_aof),
            failure: None,
        })
    }

    /// Fails once the save should end.
    pub(super) fn check(&self) -> Result<(), Closed> {
        if self.failure.is_some() || self.cancelled.get() || self.owner.is_over() { Err(Closed) } else { Ok(()) }
    }

    /// Checks whether the stand-in was killed.
    pub(super) fn poll_stand_in(&mut self) {
        let Some(end) = self.stand_in.as_mut().and_then(|stand_in| stand_in.ended_by()) else { return };
        self.stand_in = None;
        if end.is_unwanted {
            self.cancelled.set();
        }
        self.failure.get_or_insert(SaveError::Signal(self.kind, end.signal));
    }

    /// Passes on what was gathered.
    pub(super) fn flush(&mut self) -> Result<(), Closed> {
        let is_last_space = |space: Space| space.is_exhausted_by(self.written, self.buffer.len());
        let written = match &mut self.out {
            _ if self.buffer.is_empty() => Ok(()),
            Out::File(_) if self.spares_aof.and_then(|it| self.platform.disk.space(it)).is_some_and(is_last_space) => {
                self.platform.warning("Abandoning the snapshot, because the AOF needs the remaining disk space");
                Err(DiskError::no_space())
            }
            Out::File(file) => {
                self.ends.update(&self.buffer);
                file.write(&self.buffer)
            }
            Out::Replicas(transfer) => {
                transfer.push(Bytes::copy_from_slice(&self.buffer));
                self.owner.wake_replicas();
                Ok(())
            }
        };
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        written.map_err(|error| {
            self.failure.get_or_insert(SaveError::Write(error));
            Closed
        })
    }

    /// The write error or signal that has closed it, if any.
    pub(super) fn take_failure(&mut self) -> Result<(), SaveError> {
        self.failure.take().map_or(Ok(()), Err)
    }

    /// Of the bytes in the file.
    pub(super) fn fingerprint(&self) -> Fingerprint {
        self.ends.fingerprint()
    }

    /// Does the slow part of [`SaveSink::commit`].
    pub(super) fn sync(&mut self) -> DiskResult<()> {
        if let Out::File(file) = &mut self.out { file.sync() } else { Ok(()) }
    }

    /// Puts the file in place, durably.
    pub(super) fn commit(self) -> DiskResult<()> {
        match self.out {
            Out::File(file) => file.commit(),
            Out::Replicas(_) => Ok(()),
        }
    }
}

impl Sink for SaveSink<'_> {
    fn room(&mut self) -> Result<Room, Closed> {
        self.check()?;
        // A buffer that was started has its room in the window.
        let (Out::Replicas(transfer), true) = (&self.out, self.buffer.is_empty()) else { return Ok(Room::Free) };
        let Err(slow) = transfer.wait_for_room(&*self.platform.clock, &self.owner.config(), POLL) else {
            return Ok(Room::Free);
        };
        for (client, line) in slow {
            self.platform.warning(line);
            self.owner.disconnect(client);
        }
        self.poll_stand_in();
        Ok(Room::Waited)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Closed> {
        self.buffer.extend_from_slice(bytes);
        let enough = if matches!(self.out, Out::File(_)) { WRITE } else { WRITE_STREAMED };
        if self.buffer.len() >= enough { self.flush() } else { Ok(()) }
    }
}
