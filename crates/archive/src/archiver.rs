//! What the threads of one server share about its archive, and the work of the thread that stores bases.

use std::io::Read;
use std::sync::Arc;

use journal::{Journal, ReplOffset};
use parking_lot::Mutex;

use crate::catalog::Shard;
use crate::feed::Feed;
use crate::format::{self, Base, BaseInfo, Layout, Move};
use crate::{Error, Store, retention};

/// The history that a primary is archiving.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Timeline {
    /// The shard's name.
    pub shard: String,
    /// The replication ID.
    pub id: String,
    /// A base before this offset is followed by a gap.
    pub(crate) unbroken_from: u64,
}

impl Timeline {
    pub(crate) fn directory(&self) -> String {
        format!("{}/{}", self.shard, self.id)
    }
}

/// How far archiving has come.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Status {
    /// `None` on a replica, and until a primary has reached the store.
    pub timeline: Option<Timeline>,
    /// The newest base from which the logs lead to `offset`.
    pub base: Option<Base>,
    /// The end of the archived logs.
    pub offset: u64,
    /// Every write before this time is in them.
    pub until: i64,
    /// Bytes that this process has uploaded.
    pub uploaded: u64,
    /// How often it has given up journal bytes that were not archived.
    pub gaps: u64,
}

impl Status {
    /// Whether the archive can restore the data at `time`.
    pub fn covers(&self, time: i64) -> bool {
        self.base.is_some_and(|base| base.offset <= self.offset && base.time < self.until) && time <= self.until
    }
}

/// The archive state of one server.
pub struct Archiver {
    pub(crate) feed: Feed,
    pub(crate) status: Mutex<Status>,
}

impl Archiver {
    /// For a journal that keeps time marks.
    pub fn new(journal: Arc<Journal>) -> Self {
        Archiver { feed: Feed::new(journal), status: Mutex::default() }
    }

    /// The current status.
    pub fn status(&self) -> Status {
        self.status.lock().clone()
    }

    /// Notes a promotion or a full sync at the time when it happens, and starts keeping the journal.
    pub fn track(&self, now: i64) {
        self.feed.track(now);
    }

    /// Notes the shard's slots, if they have changed.
    pub fn note_layout(&self, now: i64, layout: Layout) {
        self.feed.note_layout(now, layout);
    }

    /// Notes a move, before the deletion of its keys is journaled.
    pub fn note_move(&self, now: i64, moved: Move) {
        self.feed.note_move(now, moved);
    }

    /// Gives up the unarchived journal if more than `limit` bytes of it are in memory. Returns its length then.
    pub fn limit_memory(&self, now: i64, limit: u64) -> Option<u64> {
        self.feed.limit(now, limit)
    }

    /// The bytes that are kept for the archive, and the time of the oldest.
    pub fn pending(&self, now: i64) -> (u64, Option<i64>) {
        let Some(run) = self.feed.track(now) else { return (0, None) };
        let (start, journal) = (ReplOffset(run.start), &self.feed.journal);
        let bytes = journal.end().0.saturating_sub(start.0);
        (bytes, journal.marks(start..=start).first().filter(|_| bytes > 0).map(|mark| mark.time))
    }

    /// Uploads a snapshot of this timeline.
    pub fn store_base(
        &self,
        store: &dyn Store,
        timeline: &Timeline,
        (base, info): (Base, &BaseInfo),
        bytes: &mut dyn Read,
    ) -> Result<(), Error> {
        let directory = timeline.directory();
        format::put(store, &base.key(&directory, "rdb"), info.size, bytes)?;
        format::put_json(store, &base.key(&directory, "json"), info)?;
        let mut status = self.status.lock();
        status.uploaded += info.size;
        if status.timeline.as_ref().is_some_and(|it| it.id == timeline.id && it.unbroken_from <= base.offset) {
            status.base = Some(base);
        }
        Ok(())
    }

    /// Deletes what no time from `cutoff` on needs, and returns the number of objects. If objects that the current data need have
    /// disappeared from the store, it deletes nothing and starts over with a new base.
    pub fn maintain(&self, store: &dyn Store, cutoff: i64) -> Result<usize, Error> {
        let status = self.status();
        let Some(timeline) = status.timeline.as_ref().filter(|_| status.covers(0)) else { return Ok(0) };
        let (shard, objects) = Shard::read(store, &timeline.shard)?;
        if !shard.chains().iter().any(|chain| chain.id == timeline.id && chain.to >= status.offset) {
            let mut status = self.status.lock();
            (status.timeline, status.base) = (None, None);
            return Err(Error::damaged(&timeline.directory(), "a base or a log has disappeared from it"));
        }
        let expired = retention::expired(&shard, &objects, &timeline.id, cutoff);
        expired.iter().try_for_each(|key| store.delete(key).map_err(Error::store("delete", key)))?;
        Ok(expired.len())
    }
}
