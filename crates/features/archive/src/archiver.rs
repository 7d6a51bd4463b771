//! What the threads of one server share about its archive.

use std::io::Read;
use std::sync::Arc;

use journal::{Journal, ReplOffset};
use parking_lot::Mutex;

use crate::feed::Feed;
use crate::format::{self, Base, BaseInfo, Layout, Move};
use crate::listing::UsableBase;
use crate::retention::Keeper;
use crate::{Error, Store};

/// The history that a primary is archiving.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Timeline {
    /// The shard's name.
    pub shard: String,
    /// The replication ID.
    pub id: String,
    /// A base before this offset is followed by a gap.
    pub(crate) unbroken_from: u64,
    /// A restore follows this history once its logs have reached this offset and passed this time.
    pub(crate) first: (u64, i64),
}

impl Timeline {
    pub(crate) fn directory(&self) -> String {
        format!("{}/{}", self.shard, self.id)
    }
}

/// How far archiving has come.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Status {
    /// `None` unless the server is its shard's writer.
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
    /// The newest time that this writer knows to be restorable.
    pub restorable: Option<i64>,
    /// The epoch of its claim; 0 until its first log.
    pub epoch: u64,
    /// Whether the store has been searched for a base that the timeline continues.
    pub is_surveyed: bool,
    /// `None` unless the server may delete expired objects.
    pub(crate) keeper: Option<Keeper>,
    /// The history that has `base`.
    base_directory: String,
    /// Only later times can be restored from `base`.
    pub(crate) inherited_until: i64,
    /// Whether a base of this process had any keys.
    pub(crate) has_stored_keys: bool,
    /// A run, and the offset up to which its unarchived bytes hold no write.
    pub(crate) idle_to: (u64, u64),
}

impl Status {
    /// Whether the archive can restore the data at `time`.
    pub fn covers(&self, time: i64) -> bool {
        let has_passed = |(offset, time): (u64, i64)| offset <= self.offset && time < self.until;
        self.base.is_some_and(|base| has_passed((base.offset, self.inherited_until)))
            && self.timeline.as_ref().is_some_and(|timeline| has_passed(timeline.first))
            && time <= self.until
    }

    pub(crate) fn note_restorable(&mut self) {
        if self.covers(0) {
            self.restorable = Some(self.until);
        }
    }

    fn set_base(&mut self, UsableBase { directory, base, inherited_until }: UsableBase) {
        (self.base_directory, self.base, self.inherited_until) = (directory, Some(base), inherited_until);
        self.note_restorable();
    }

    /// Only a base from the current offset on can be continued.
    fn start_over(&mut self) {
        self.base = None;
        if let Some(timeline) = &mut self.timeline {
            timeline.unbroken_from = self.offset;
        }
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

    /// Starts keeping the journal of a server that has just loaded its files.
    pub fn loaded(&self, now: i64) {
        self.feed.loaded(now);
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

    /// The bytes that are kept for the archive, and the time of the oldest write among them.
    pub fn pending(&self, now: i64) -> (u64, Option<i64>) {
        let Some(run) = self.feed.track(now) else { return (0, None) };
        let ((serial, idle_to), journal) = (self.status.lock().idle_to, &self.feed.journal);
        let (first, end) = (ReplOffset(run.start.max(if serial == run.serial { idle_to } else { 0 })), journal.end());
        let oldest = journal.marks(first..=first).first().filter(|_| first < end).map(|mark| mark.time);
        (end.0.saturating_sub(run.start), oldest)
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
        status.has_stored_keys |= info.keys > 0;
        if status.timeline.as_ref().is_some_and(|it| it.id == timeline.id && it.unbroken_from <= base.offset) {
            status.set_base(UsableBase { directory, base, inherited_until: base.time });
        }
        Ok(())
    }

    pub(crate) fn begin_timeline(&self, timeline: Timeline, keeper: Keeper) {
        let mut status = self.status.lock();
        let since = status.keeper.take().filter(|it| it.id == keeper.id).map_or(keeper.since, |waiting| waiting.since);
        status.keeper = Some(Keeper { since, ..keeper });
        (status.offset, status.until, status.is_surveyed) = (timeline.unbroken_from, 0, false);
        status.timeline = Some(timeline);
    }

    pub(crate) fn end_timeline(&self, leaves_gap: bool) {
        let mut status = self.status.lock();
        (status.timeline, status.base, status.restorable, status.epoch) = (None, None, None, 0);
        (status.keeper, status.gaps) = (None, status.gaps + u64::from(leaves_gap));
    }

    /// The journal before `offset` was given up.
    pub(crate) fn skip_to(&self, offset: u64) {
        let mut status = self.status.lock();
        (status.offset, status.gaps) = (offset, status.gaps + 1);
        status.start_over();
    }

    /// Records the base from which the store's logs lead into this timeline, if there is one.
    pub(crate) fn surveyed(&self, timeline: &Timeline, found: Option<UsableBase>) {
        let mut status = self.status.lock();
        if status.timeline.as_ref() == Some(timeline) {
            status.is_surveyed = true;
            if let Some(found) = found {
                status.set_base(found);
            }
        }
    }

    /// Checks that the base exists. It is the oldest object of the chain, so a lifecycle rule deletes it first.
    pub(crate) fn probe_base(&self, store: &dyn Store) -> Result<(), Error> {
        let status = self.status();
        let Some(base) = status.base else { return Ok(()) };
        let exists = |extension| format::exists(store, &base.key(&status.base_directory, extension));
        if exists("rdb")? && exists("json")? { Ok(()) } else { self.lose_base(&status) }
    }

    /// The chain of an earlier status is broken. That is an error, unless another chain has replaced it.
    pub(crate) fn lose_base(&self, seen: &Status) -> Result<(), Error> {
        let mut status = self.status.lock();
        if (&status.timeline, status.base) != (&seen.timeline, seen.base) {
            return Ok(());
        }
        status.restorable = None;
        status.start_over();
        Err(Error::damaged(&seen.base_directory, "a base or a log has disappeared from it, so a new base follows"))
    }
}
