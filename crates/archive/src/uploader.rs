//! Turns the journal into logs, and follows changes of role.
//!
//! | The server is | Each step |
//! |---|---|
//! | a primary under a new replication ID | writes `parent.json`, and continues where the logs of its ancestors end |
//! | a primary | uploads the committed bytes, when the interval has passed or a log is full |
//! | a former primary that follows its successor | uploads the rest of its own history, whose time marks only it has |
//! | a replica | looks how far its primary has come, and releases that much of the journal |
//!
//! A step that fails changes nothing and is repeated. If the store did take the object, the next one overlaps it, which readers allow.

use journal::ReplOffset;

use crate::catalog::{self, Shard};
use crate::feed::Run;
use crate::format::{self, Log};
use crate::segment::Segment;
use crate::{Archiver, Error, Store, Timeline, identity};

/// The most bytes of the stream in one log.
const LOG: u64 = 8 << 20;
/// An idle primary uploads an empty log this often, so that "nothing was written" differs from "not archived".
const IDLE_MS: i64 = 60_000;

/// What an uploader needs to know of its server.
#[derive(Clone, Debug, Default)]
pub struct Situation {
    /// The current time.
    pub now: i64,
    /// The name of the server's shard.
    pub shard: String,
    /// All shards of its cluster; none outside a cluster.
    pub cluster_shards: Vec<String>,
    /// The content of its `archive.id` file.
    pub deployment: Option<String>,
    /// Whether it is a primary.
    pub is_primary: bool,
    /// False while it may have been replaced without knowing it, as just after a restart.
    pub may_begin: bool,
    /// No later offset is uploaded.
    pub committed: u64,
    /// The milliseconds between two logs.
    pub interval: i64,
    /// Upload now, whatever the interval.
    pub is_urgent: bool,
}

/// The state of the thread that uploads logs.
#[derive(Default)]
pub struct Uploader {
    deployment: Option<String>,
    /// The run of the timeline in the status.
    serial: u64,
    /// When the last log was cut, or the store was last polled.
    last: i64,
    /// When its history was last seen to be in the store.
    checked: i64,
    /// On a replica: the last log of its primary that it has seen.
    seen: String,
}

impl Uploader {
    /// The ID of the archive's deployment, once this server is known to belong to it.
    pub fn deployment(&self) -> Option<&str> {
        self.deployment.as_deref()
    }

    /// Does what is due, and returns whether that was anything. `pause` sleeps briefly.
    pub fn step(
        &mut self,
        archiver: &Archiver,
        store: &dyn Store,
        situation: &Situation,
        pause: &dyn Fn(),
    ) -> Result<bool, Error> {
        let Some(run) = archiver.feed.track(situation.now) else { return Ok(false) };
        let status = archiver.status();
        let Some(timeline) = status.timeline else {
            return match situation.is_primary {
                true if situation.may_begin => self.begin(archiver, store, situation, &run).map(|()| true),
                true => Ok(false),
                false => self.follow(archiver, store, situation, &run),
            };
        };
        let is_current = run.serial == self.serial && run.id == timeline.id;
        let fork = run.origin.parents.iter().find(|fork| fork.id == timeline.id && run.serial == self.serial);
        let (end, now) = archiver.feed.journal.seal_time(situation.now);
        let limit = match fork {
            _ if is_current && !situation.is_primary => return Ok(false),
            _ if is_current => situation.committed.min(end.0),
            Some(fork) if run.start < fork.offset => fork.offset,
            _ => {
                let mut status = archiver.status.lock();
                (status.timeline, status.base) = (None, None);
                // The same history in a new run has lost its backlog on disk.
                status.gaps += u64::from(run.id == timeline.id && situation.is_primary);
                return Ok(true);
            }
        };
        if run.start > status.offset {
            let mut status = archiver.status.lock();
            status.timeline = Some(Timeline { unbroken_from: run.start, ..timeline });
            (status.base, status.offset, status.gaps) = (None, run.start, status.gaps + 1);
            return Ok(true);
        }
        let Some(waiting) = limit.checked_sub(run.start) else { return Ok(false) };
        // A write in the millisecond of the last log is in it, but only a later log covers its time.
        let is_covered = || archiver.feed.journal.marks(end..=end).iter().all(|mark| mark.time < status.until);
        // A cluster is restored to a time that all shards cover, so an idle shard must not lag.
        let is_idle = waiting == 0 && situation.cluster_shards.is_empty() && is_covered();
        let has_new_base = status.base.is_some_and(|base| base.time >= status.until);
        let is_due =
            situation.now.abs_diff(self.last) as i64 >= situation.interval.max(if is_idle { IDLE_MS } else { 0 });
        if !(is_due || situation.is_urgent || has_new_base || waiting >= LOG || !is_current) {
            return Ok(false);
        }
        let mut to = limit.min(run.start + LOG);
        let mut marks = archiver.feed.journal.marks(ReplOffset(run.start)..=ReplOffset(to));
        if let Some(mark) = marks.last().filter(|mark| to < limit && mark.offset > run.start) {
            to = mark.offset;
        }
        let until = match marks.last() {
            _ if is_current && to == end.0 => now,
            // The bytes from a fork on are the successor's, and so are their times.
            _ if !is_current && to == limit => marks.iter().rfind(|mark| mark.offset < to).map_or(0, |it| it.time),
            mark => mark.map_or(status.until, |mark| mark.time),
        };
        if to == run.start && until <= status.until {
            return Ok(false);
        }
        if situation.is_urgent || situation.now.abs_diff(self.checked) >= IDLE_MS as u64 {
            if format::read_json::<serde_json::Value>(store, &format::origin_key(&timeline.directory()))?.is_none() {
                let mut status = archiver.status.lock();
                (status.timeline, status.base) = (None, None);
                return Err(Error::damaged(&timeline.directory(), "it has disappeared, so a new base follows"));
            }
            self.checked = situation.now;
        }
        marks.retain(|mark| mark.offset < to);
        let stream = archiver.feed.read(run.serial, run.start, to, pause);
        // After the read, because a journal that has restarted may have other bytes at the same offsets.
        if archiver.feed.track(situation.now).as_ref() != Some(&run) {
            return Ok(true);
        }
        let Some(stream) = stream else {
            archiver.feed.release(run.serial, end.0, now);
            return Err(Error::Local("cannot read the replication backlog from disk".to_owned()));
        };
        let segment = Segment { marks, notes: archiver.feed.notes_before(until), stream };
        let key = Log { from: run.start, to, until, may_flush: segment.may_flush() }.key(&timeline.directory());
        let object = segment.encode(&key);
        format::put(store, &key, object.len() as u64, &mut &object[..])?;
        archiver.feed.release(run.serial, to, until);
        if to == limit {
            self.last = situation.now;
        }
        let mut status = archiver.status.lock();
        (status.offset, status.until, status.uploaded) = (to, until, status.uploaded + object.len() as u64);
        Ok(true)
    }

    fn begin(&mut self, archiver: &Archiver, store: &dyn Store, situation: &Situation, run: &Run) -> Result<(), Error> {
        let deployment = identity::join(store, situation, run)?;
        let mut timeline = Timeline { shard: situation.shard.clone(), id: run.id.clone(), unbroken_from: run.start };
        if !situation.cluster_shards.is_empty() {
            format::put_json(
                store,
                &format::shard_key(&timeline.shard),
                &serde_json::json!({ "deployment": deployment }),
            )?;
        }
        self.deployment = Some(deployment);
        format::put_json(store, &format::origin_key(&timeline.directory()), &run.origin)?;
        let (shard, _) = Shard::read(store, &timeline.shard)?;
        let reach = |base: format::Base| shard.links(&run.id, base.offset).last().map_or(base.offset, |link| link.to);
        let base = shard.bases(&run.id).last().map(|(_, base)| *base).filter(|base| reach(*base) >= run.start);
        timeline.unbroken_from = base.map_or(run.start, |base| base.offset);
        (self.serial, self.last) = (run.serial, 0);
        let mut status = archiver.status.lock();
        (status.timeline, status.base, status.offset, status.until) = (Some(timeline), base, run.start, 0);
        Ok(())
    }

    fn follow(
        &mut self,
        archiver: &Archiver,
        store: &dyn Store,
        situation: &Situation,
        run: &Run,
    ) -> Result<bool, Error> {
        if (situation.now.abs_diff(self.last) as i64) < situation.interval {
            return Ok(false);
        }
        if self.deployment.is_none() {
            match identity::join(store, situation, run) {
                // Its primary has not begun yet, and reports any conflict itself.
                Err(Error::NoArchive | Error::Foreign(_)) => {}
                joined => self.deployment = Some(joined?),
            }
        }
        let directory = format!("{}/{}", situation.shard, run.id);
        if !self.seen.starts_with(&directory) {
            self.seen.clear();
        }
        let objects = store.list(&directory, &self.seen).map_err(Error::store("list", &directory))?;
        if let Some(log) = objects.iter().filter_map(|object| Log::parse(catalog::split(&object.key)?.2)).max() {
            self.seen = log.key(&directory);
            let mut status = archiver.status.lock();
            (status.offset, status.until) = (log.to, log.until);
        }
        if !self.seen.is_empty() {
            let status = archiver.status();
            archiver.feed.release(run.serial, status.offset, status.until);
        }
        self.last = situation.now;
        Ok(true)
    }
}
