//! Follows a server's changes of role.
//!
//! | The server is | Each step |
//! |---|---|
//! | a primary without a claim | tries to become the writer (`lineage/`) |
//! | the writer | uploads a log if one is due (`writer.rs`) |
//! | a former writer that follows its successor | uploads the rest of its own history, whose time marks only it has |
//! | a replica | looks how far its primary has come (`standby.rs`) |
//!
//! A step that fails is repeated. If the store did take a log, the next one overlaps it, which readers allow.

use crate::feed::Run;
use crate::format::{LOG_BYTES, WriterNote};
use crate::idle::IdleScan;
use crate::lineage::Lineage;
use crate::standby::Standby;
use crate::writer::{self, Writer};
use crate::{Archiver, Error, Loaded, Local, Refusal, Situation, Store};

/// The shortest and the longest pause before a refused primary tries again.
const REFUSED_MS: (i64, i64) = (1000, 300_000);

/// The state of the thread that uploads logs.
pub struct Uploader {
    lineage: Lineage,
    writer: Option<Writer>,
    standby: Option<Standby>,
    scan: IdleScan,
    /// Whether the server has started empty, and has had no write since.
    is_blank: bool,
    refused: Option<Refused>,
    /// The last failure to write the server's files.
    unsaved: Option<Error>,
}

/// A history that may not write. Times are monotonic.
struct Refused {
    id: String,
    since: i64,
    retry_at: i64,
}

impl Uploader {
    /// For a server that has loaded its data.
    pub fn new(loaded: Loaded, local: &dyn Local) -> Self {
        let (is_blank, lineage) = (loaded.is_empty, Lineage::new(loaded, local));
        Uploader {
            lineage,
            writer: None,
            standby: None,
            scan: IdleScan::default(),
            is_blank,
            refused: None,
            unsaved: None,
        }
    }

    /// What is wrong although the last step has succeeded.
    pub fn warning(&self) -> Option<Error> {
        let is_overdue = self.standby.as_ref().is_some_and(|standby| standby.is_overdue);
        is_overdue.then_some(Error::NoWriter).or_else(|| self.unsaved.clone())
    }

    /// Does what is due, and returns whether that was anything.
    pub fn step(
        &mut self,
        archiver: &Archiver,
        store: &dyn Store,
        local: &dyn Local,
        situation: &Situation,
    ) -> Result<bool, Error> {
        let Some(run) = archiver.feed.track(situation.now) else { return Ok(false) };
        let (end, now) = archiver.feed.journal.seal_time(situation.now);
        let has_write = self.scan.has_write(&archiver.feed.journal, &run, end.0, situation.is_primary);
        {
            let mut status = archiver.status.lock();
            status.idle_to = (run.serial, self.scan.idle_to);
            self.is_blank &= !has_write && run.is_from_start && !status.has_stored_keys;
        }
        let pending = writer::Pending { run: &run, end: end.0, now, has_write, is_blank: self.is_blank };
        let result = match &mut self.writer {
            Some(writer) if writer.has_ended(situation, &run) => {
                // The same history in a new run has lost its backlog on disk.
                archiver.end_timeline(writer.history() == run.id && situation.is_primary);
                self.writer = None;
                Ok(true)
            }
            Some(writer) => match writer.step(archiver, (store, local), situation, &pending) {
                Err(Error::Refused(refusal)) => {
                    archiver.end_timeline(false);
                    self.writer = None;
                    let error = self.lineage.concede(&run, refusal);
                    if self.lineage.is_forced(situation) { Ok(true) } else { Err(error) }
                }
                result => result,
            },
            None if situation.is_primary => self.begin(archiver, (store, local), situation, &pending),
            None => self.follow(
                archiver,
                (store, local),
                situation,
                &run,
                has_write.then(|| end.0.saturating_sub(run.start)),
            ),
        };
        if self.writer.is_none() {
            // Only retention can make room for the claim that a full store has refused.
            let (keeper, blocked) = (&mut archiver.status.lock().keeper, self.lineage.blocked.take());
            let is_outdated = |epoch| blocked.as_ref().is_some_and(|it| it.epoch != epoch);
            keeper.take_if(|it| {
                it.id != run.id || is_outdated(it.epoch) || !situation.is_primary || self.refused.is_some()
            });
            *keeper = keeper.take().or(blocked);
        }
        if result != Ok(false) {
            self.unsaved = self.lineage.save(local).err();
        }
        result
    }

    fn begin(
        &mut self,
        archiver: &Archiver,
        io: (&dyn Store, &dyn Local),
        situation: &Situation,
        pending: &writer::Pending<'_>,
    ) -> Result<bool, Error> {
        let (run, now) = (pending.run, situation.monotonic);
        self.standby = None;
        self.refused.take_if(|refused| refused.id != run.id);
        if let Some(refused) = &self.refused {
            if pending.end.saturating_sub(run.start) > LOG_BYTES {
                archiver.feed.release(run.serial, pending.end, pending.now);
                return Ok(false);
            }
            if now < refused.retry_at && !situation.is_urgent {
                return Ok(false);
            }
        }
        if !situation.may_begin || situation.is_spare && !situation.is_urgent && !self.lineage.has_claimed() {
            return Ok(false);
        }
        let written = run.origin.parents.first().map_or(pending.end, |fork| fork.offset);
        let note = WriterNote { written, ..pending.note(situation, false) };
        match self.lineage.acquire(io, situation, run, note) {
            Ok(tenure) => {
                (self.writer, self.refused) =
                    (tenure.map(|tenure| Writer::begin(archiver, tenure, situation, run)), None);
                Ok(true)
            }
            Err(error) => {
                let is_final = error.is_refusal() && !matches!(error, Error::Refused(Refusal::Waiting { .. }));
                let since = self.refused.as_ref().map_or(now, |refused| refused.since);
                let retry_at = now + ((now - since) / 2).clamp(REFUSED_MS.0, REFUSED_MS.1);
                self.refused = is_final.then(|| Refused { id: run.id.clone(), since, retry_at });
                Err(error)
            }
        }
    }

    fn follow(
        &mut self,
        archiver: &Archiver,
        io: (&dyn Store, &dyn Local),
        situation: &Situation,
        run: &Run,
        waiting: Option<u64>,
    ) -> Result<bool, Error> {
        let standby = Standby::resume(&mut self.standby, situation, run);
        if !standby.is_due(situation, waiting) && !self.lineage.may_release(situation, run) {
            return Ok(false);
        }
        self.lineage.follow(io, situation, run)?;
        standby.poll(archiver, io.0, situation, run).map(|()| true)
    }
}
