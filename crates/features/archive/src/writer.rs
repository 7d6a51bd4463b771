//! Turns the journal of a shard's writer into logs.
//!
//! A log counts, and the status advances, only when the claim is still the newest after the upload. An idle writer uploads empty
//! logs, so that "nothing was written" differs from "not archived", and a running writer from one that has stopped.

use journal::{Mark, ReplOffset};

use crate::feed::Run;
use crate::format::{self, Fork, HEARTBEAT_MS, LOG_BYTES, Log, Notes, WriterNote};
use crate::lineage::Tenure;
use crate::retention::Keeper;
use crate::segment::Segment;
use crate::{Archiver, Error, Local, Situation, Status, Store, Timeline};

/// The time from a write to the next heartbeat. It bounds how long the replacement of a busy server waits.
const FIRST_HEARTBEAT_MS: i64 = 20_000;
/// How often a busy and an idle writer look whether the base and the descriptions still exist.
const PROBE_MS: (i64, i64) = (60_000, 600_000);

/// The unarchived journal at one moment.
pub(crate) struct Pending<'a> {
    pub run: &'a Run,
    pub end: u64,
    /// Every write before this time is before `end`.
    pub now: i64,
    pub has_write: bool,
    pub is_blank: bool,
}

impl Pending<'_> {
    pub fn note(&self, situation: &Situation, is_idle: bool) -> WriterNote {
        let next = situation.interval.max(if is_idle { HEARTBEAT_MS } else { FIRST_HEARTBEAT_MS });
        let aof = situation.fsynced.map(|offset| Fork { id: self.run.id.clone(), offset });
        WriterNote {
            next_ms: next.try_into().unwrap_or(u32::MAX),
            saved: aof.or_else(|| situation.snapshot.clone()),
            is_blank: self.is_blank,
            ..WriterNote::default()
        }
    }
}

/// Times are monotonic.
pub(crate) struct Writer {
    tenure: Tenure,
    serial: u64,
    /// The note of the last log.
    note: WriterNote,
    /// When the last log was cut.
    last: i64,
    /// The next log is due at once, and must not be a heartbeat: it is the first, or follows a full or a failed one.
    is_behind: bool,
    /// Whether the last log was an empty one.
    was_empty: bool,
    probed: i64,
}

impl Writer {
    pub fn begin(archiver: &Archiver, tenure: Tenure, situation: &Situation, run: &Run) -> Writer {
        let (claim, now) = (&tenure.claim, situation.monotonic);
        let start = run.start.max(claim.inherited);
        archiver.feed.release(run.serial, start, 0);
        let timeline = Timeline {
            shard: tenure.shard.clone(),
            id: run.id.clone(),
            unbroken_from: start,
            first: (run.origin.parents.first().map_or(0, |fork| fork.offset), claim.since),
        };
        archiver.begin_timeline(timeline, Keeper::new(&tenure.shard, claim, now));
        let note = WriterNote { written: start, ..claim.note.clone() };
        Writer { tenure, serial: run.serial, note, last: now, is_behind: true, was_empty: false, probed: now }
    }

    pub fn history(&self) -> &str {
        &self.tenure.claim.history
    }

    /// Where a successor's history leaves this one.
    fn fork(&self, run: &Run) -> Option<u64> {
        run.origin.parents.iter().find(|fork| fork.id == self.history()).map(|fork| fork.offset)
    }

    /// Whether the journal has nothing more for this history.
    pub fn has_ended(&self, situation: &Situation, run: &Run) -> bool {
        run.serial != self.serial
            || situation.shard != self.tenure.shard
            || run.id != self.history() && self.fork(run).is_none_or(|fork| fork <= run.start)
    }

    pub fn step(
        &mut self,
        archiver: &Archiver,
        (store, local): (&dyn Store, &dyn Local),
        situation: &Situation,
        pending: &Pending<'_>,
    ) -> Result<bool, Error> {
        let (run, feed, status) = (pending.run, &archiver.feed, archiver.status());
        let fork = self.fork(run);
        if fork.is_none() && !situation.is_primary || self.note.next_ms == 0 {
            return Ok(false);
        }
        if run.start > status.offset {
            archiver.skip_to(run.start);
            self.is_behind = true;
            return Ok(true);
        }
        let limit = fork.unwrap_or(situation.committed.min(pending.end));
        let Some(waiting) = limit.checked_sub(run.start) else { return Ok(false) };
        let has_base = status.base.is_some() && pending.now > status.inherited_until;
        let awaits_log = has_base && !status.covers(0);
        let is_urgent = situation.is_closing || situation.is_urgent && has_base;
        let is_immediate = is_urgent || awaits_log || self.is_behind || waiting >= LOG_BYTES || fork.is_some();
        let has_news = pending.has_write || self.has_news(archiver, situation, &status);
        let period = if has_news { situation.interval } else { self.note.next_ms.into() };
        if !is_immediate && situation.monotonic - self.last < period.min(self.note.next_ms.into()) {
            return Ok(false);
        }
        let is_heartbeat = !is_immediate && !pending.has_write;
        let (to, until, marks) = match is_heartbeat {
            true => (run.start, pending.now, Vec::new()),
            false => cut(archiver, pending, limit, fork.is_some(), status.until),
        };
        if to == run.start && until <= status.until {
            return Ok(false);
        }
        let stream = feed.read(run.serial, run.start, to, &|| local.pause());
        // After the read, because a journal that has restarted may have other bytes at the same offsets.
        if feed.track(situation.now).as_ref() != Some(run) {
            return Ok(true);
        }
        let Some(stream) = stream else {
            feed.release(run.serial, pending.end, pending.now);
            return Err(Error::Local("cannot read the replication backlog from disk".to_owned()));
        };
        let (is_idle, is_complete) = (is_heartbeat && !has_news, is_heartbeat || to == limit);
        let mut note = pending.note(situation, is_idle);
        note.written = if pending.has_write { to } else { self.note.written };
        if situation.is_closing && is_complete {
            note.next_ms = 0;
        }
        let segment =
            Segment { marks, notes: Notes { writer: Some(note.clone()), ..feed.notes_before(until) }, stream };
        let directory = format!("{}/{}", self.tenure.shard, self.history());
        let key = Log { from: run.start, to, until, may_flush: segment.may_flush() }.key(&directory);
        let object = segment.encode(&key);
        self.is_behind = true;
        format::put(store, &key, object.len() as u64, &mut &object[..])?;
        if fork.is_none() {
            self.confirm(archiver, store, situation, is_idle, is_urgent)?;
        }
        feed.release(run.serial, to, until);
        (self.last, self.is_behind, self.was_empty) = (situation.monotonic, !is_complete, to == run.start);
        (self.tenure.promised, self.note) = (note.next_ms.into(), note);
        let mut status = archiver.status.lock();
        (status.offset, status.until, status.uploaded) = (to, until, status.uploaded + object.len() as u64);
        status.epoch = self.tenure.claim.epoch;
        status.note_restorable();
        Ok(true)
    }

    /// Whether a log is needed although it would have no write.
    fn has_news(&self, archiver: &Archiver, situation: &Situation, status: &Status) -> bool {
        // An empty log covers the millisecond of the last write, and shows a restore that the shard is idle.
        !self.was_empty
            || situation.fsynced.is_none() && situation.snapshot != self.note.saved
            || archiver.feed.has_notes_from(status.until)
    }

    /// Checks the fence, and from time to time that the oldest objects that a restore needs still exist.
    fn confirm(
        &mut self,
        archiver: &Archiver,
        store: &dyn Store,
        situation: &Situation,
        is_idle: bool,
        is_urgent: bool,
    ) -> Result<(), Error> {
        let is_due = situation.monotonic - self.probed >= if is_idle { PROBE_MS.1 } else { PROBE_MS.0 };
        if !self.tenure.confirm(store, situation, is_idle || is_due || is_urgent)? || is_due || is_urgent {
            // Until the probe succeeds, every log repeats it.
            self.probed = situation.monotonic - PROBE_MS.1;
            self.tenure.repair(store)?;
            archiver.probe_base(store)?;
            self.probed = situation.monotonic;
        }
        Ok(())
    }
}

/// The end, the time and the marks of the next log, which ends at `limit` or earlier. `covered` is the time of the last.
fn cut(archiver: &Archiver, pending: &Pending<'_>, limit: u64, is_fork: bool, covered: i64) -> (u64, i64, Vec<Mark>) {
    let start = pending.run.start;
    let mut to = limit.min(start + LOG_BYTES);
    let mut marks = archiver.feed.journal.marks(ReplOffset(start)..=ReplOffset(to));
    if let Some(mark) = marks.last().filter(|mark| to < limit && mark.offset > start) {
        to = mark.offset;
    }
    let until = match marks.last() {
        _ if !is_fork && to == pending.end => pending.now,
        // The bytes from a fork on are the successor's, and so are their times.
        _ if is_fork && to == limit => marks.iter().rfind(|mark| mark.offset < to).map_or(0, |it| it.time),
        mark => mark.map_or(covered, |mark| mark.time),
    };
    marks.retain(|mark| mark.offset < to);
    (to, until.max(covered), marks)
}
