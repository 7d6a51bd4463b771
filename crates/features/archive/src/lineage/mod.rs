//! Which server writes a shard's archive.
//!
//! ```text
//!   candidate ─ same deployment? ─ data continue the writer's? ─ writer has stopped? ─ create the next claim ─► writer
//!               deployment.rs      rules.rs                      this file             claim.rs                 tenure.rs
//! ```

mod candidacy;
pub(crate) mod claim;
mod deployment;
mod rules;
mod tenure;

use self::candidacy::Candidacy;
use self::claim::{Claim, Reason};
use self::rules::Candidate;
pub(crate) use self::tenure::Tenure;
use crate::feed::{PARENTS, Run};
use crate::format::{self, Format, GRACE_MS, HEARTBEAT_MS, ID_FILE, Log, Origin, TICKET_FILE, Ticket, WriterNote};
use crate::retention::Keeper;
use crate::segment::Segment;
use crate::{Error, Loaded, Local, Refusal, Situation, Store, StoreError, listing};

/// How long a candidate watches a writer whose log is overdue. After an outage of the store, the writer retries within this time.
const WATCH_MS: i64 = 3000;

/// The end of the writer's history.
struct Tip {
    log: Log,
    note: WriterNote,
}

/// A writer that a candidate is waiting for.
struct Watch {
    seen: Candidacy,
    /// Monotonic.
    since: i64,
    /// Whether the store has `seen`.
    is_recorded: bool,
}

/// What a server knows of its own right to an archive.
pub(crate) struct Lineage {
    loaded: Loaded,
    deployment: Option<String>,
    ticket: Ticket,
    watch: Option<Watch>,
    /// A history of this server that has lost against a running writer. It stays refused when that writer stops.
    beaten: Option<(String, Refusal)>,
    /// The last `ARCHIVE TAKEOVER` that has led to a claim.
    served: Option<i64>,
    /// As a replica: the primary for which it has looked whether it has a claim to release.
    released_to: String,
    /// Whether the files lack `deployment` or `ticket`.
    is_unsaved: bool,
    /// Set when only a full store has kept the last attempt from making this server the writer.
    pub blocked: Option<Keeper>,
}

impl Lineage {
    pub fn new(loaded: Loaded, local: &dyn Local) -> Self {
        let ticket = local.read(TICKET_FILE).and_then(|bytes| Ticket::parse(&bytes)).unwrap_or_default();
        let (deployment, watch, beaten, served, released_to, is_unsaved, blocked) = Default::default();
        Lineage { loaded, deployment, ticket, watch, beaten, served, released_to, is_unsaved, blocked }
    }

    /// Whether this directory has been a writer's.
    pub fn has_claimed(&self) -> bool {
        !self.ticket.histories.is_empty()
    }

    /// Whether an `ARCHIVE TAKEOVER` is still to be carried out.
    pub fn is_forced(&self, situation: &Situation) -> bool {
        situation.takeover > self.served
    }

    /// Writes the server's files if they are out of date.
    pub fn save(&mut self, local: &dyn Local) -> Result<(), Error> {
        if let Some(id) = self.deployment.as_ref().filter(|_| self.is_unsaved) {
            local.write(ID_FILE, &format!("{id}\n"))?;
            local.write(TICKET_FILE, &self.ticket.to_text())?;
            self.is_unsaved = false;
        }
        Ok(())
    }

    fn set_ticket(&mut self, ticket: Ticket) {
        self.is_unsaved |= ticket != self.ticket;
        self.ticket = ticket;
    }

    /// Another running server is the writer. Neither this history nor a restart from this directory may follow it.
    pub fn concede(&mut self, run: &Run, refusal: Refusal) -> Error {
        self.beaten = Some((run.id.clone(), refusal));
        self.set_ticket(Ticket::default());
        Error::Refused(refusal)
    }

    fn join(
        &mut self,
        store: &dyn Store,
        local: &dyn Local,
        situation: &Situation,
        run: &Run,
    ) -> Result<Format, Error> {
        let text = String::from_utf8_lossy(&local.read(ID_FILE).unwrap_or_default()).trim().to_owned();
        let format = deployment::join(store, situation, run, Some(&*text).filter(|id| !id.is_empty()))?;
        self.is_unsaved |= text != format.deployment;
        self.deployment = Some(format.deployment.clone());
        Ok(format)
    }

    /// Records where this history has started, in case the server restarts before it reaches the store.
    fn note_unclaimed(&mut self, local: &dyn Local, run: &Run) {
        let (ticket, position) = (&mut self.ticket, self.loaded.position.as_ref());
        let has_rights = !ticket.histories.is_empty() || ticket.restored.is_some();
        let is_noted = ticket.unclaimed.iter().any(|(id, _)| *id == run.id);
        if !has_rights || is_noted || !run.is_from_start || self.loaded.is_empty {
            return;
        }
        let Some(start) = ticket.judged_position(position) else { return };
        ticket.unclaimed.retain(|(id, _)| position.is_some_and(|it| it.id == *id));
        ticket.unclaimed.push((run.id.clone(), start));
        self.is_unsaved |= local.write(TICKET_FILE, &ticket.to_text()).is_err();
    }

    /// Tries to make this primary the writer. `None` if another claim has come in between.
    pub fn acquire(
        &mut self,
        (store, local): (&dyn Store, &dyn Local),
        situation: &Situation,
        run: &Run,
        note: WriterNote,
    ) -> Result<Option<Tenure>, Error> {
        self.note_unclaimed(local, run);
        // A failed request interrupts the watch, since the writer's requests may be failing too.
        let (watch, shard) = (self.watch.take(), &situation.shard);
        let format = self.join(store, local, situation, run)?;
        let newest = claim::epochs(store, shard, 0)?.pop();
        let unclaimed = if newest.is_none() { unclaimed_writer(store, shard)? } else { None };
        let mut claim = Claim {
            epoch: newest.or(unclaimed.as_ref().map(|(_, epoch)| *epoch)).unwrap_or(0) + 1,
            reason: Reason::First,
            history: run.id.clone(),
            since: run.origin.began,
            origin: run.origin.clone(),
            earlier_runs: Vec::new(),
            inherited: 0,
            heir: None,
            probation_ms: 0,
            note,
        };
        let mut histories = vec![run.id.clone()];
        if self.is_forced(situation) {
            (claim.reason, claim.since, claim.origin.floor) = (Reason::Takeover, situation.now, situation.now);
        } else if let Some(writer) =
            newest.map(|epoch| Claim::read(store, shard, epoch)).transpose()?.or(unclaimed.map(|(writer, _)| writer))
        {
            if writer.history == run.id && writer.epoch > 0 && writer.heir.is_none() {
                claim = writer;
            } else if writer.history != run.id {
                self.succeed(store, situation, run, (&writer, watch), &mut claim)?;
            }
            histories.extend(self.ticket.histories.iter().filter(|id| **id != run.id).take(PARENTS).cloned());
        }
        // The ticket comes first, so that a crash cannot leave a claim that no directory holds. A full disk must not stop
        // the archive, so a failure is only reported, by the next call.
        self.set_ticket(Ticket { histories, ..self.ticket.clone() });
        let _ = self.save(local);
        let (keeper, stored_epoch) = (Keeper::new(shard, &claim, situation.monotonic), newest.unwrap_or(0));
        let blocked = |error: &Error, epoch| {
            let is_full = matches!(error, Error::Store { cause: StoreError::Full(_), .. });
            is_full.then(|| Keeper { epoch, ..keeper.clone() })
        };
        if !claim.create(store, shard).inspect_err(|error| self.blocked = blocked(error, stored_epoch))? {
            return Ok(None);
        }
        (self.beaten, self.served) = (None, situation.takeover.max(self.served));
        self.released_to.clear();
        self.set_ticket(Ticket {
            histories: vec![run.id.clone()],
            place: self.loaded.place.clone(),
            ..Ticket::default()
        });
        let promised = claim.note.next_ms.into();
        let tenure = Tenure { shard: shard.clone(), claim, format, confirmed: situation.monotonic, promised };
        tenure.describe(store).inspect_err(|error| self.blocked = blocked(error, keeper.epoch))?;
        Ok(Some(tenure))
    }

    /// Completes the claim with which this server follows another writer, or refuses.
    fn succeed(
        &mut self,
        store: &dyn Store,
        situation: &Situation,
        run: &Run,
        (writer, watch): (&Claim, Option<Watch>),
        claim: &mut Claim,
    ) -> Result<(), Error> {
        let candidate = Candidate { run, loaded: run.is_from_start.then_some(&self.loaded), ticket: &self.ticket };
        claim.reason = Reason::Failover;
        if candidate.is_heir(writer) {
            claim.since = writer.since.min(situation.now).max(claim.since);
            claim.origin.floor = claim.since;
            return Ok(());
        }
        if let Some((_, refusal)) = self.beaten.as_ref().filter(|(id, _)| *id == run.id) {
            return Err(Error::Refused(*refusal));
        }
        if candidate.is_successor(writer) {
            return Ok(());
        }
        let shared = candidate.shared_with(writer);
        let tip = tip(store, &situation.shard, writer)?;
        let seen = Candidacy { epoch: writer.epoch, until: tip.log.until };
        if let Err(refusal) = candidate.continues(writer, &tip.note)
            && Candidacy::inherited(store, &situation.shard, run)? != Some(seen)
        {
            return Err(Error::Refused(refusal));
        }
        let is_own = candidate.has_directory_of(writer);
        let is_in_place = is_own && (writer.epoch == 0 || self.ticket.place == self.loaded.place);
        if watch.as_ref().is_some_and(|watch| watch.seen != seen) && tip.note.next_ms > 0 {
            return Err(self.concede(run, Refusal::WriterIsRunning));
        }
        if tip.note.next_ms > 0 && !is_in_place {
            let since = watch.as_ref().map_or(situation.monotonic, |watch| watch.since);
            let watched = situation.monotonic - since;
            let silence = watched.max(situation.now.saturating_sub(tip.log.until));
            let remaining = (i64::from(tip.note.next_ms) + GRACE_MS - silence).max(WATCH_MS - watched);
            if remaining > 0 {
                // A clone with read-only credentials must still find out that the writer is running.
                let is_recorded =
                    watch.is_some_and(|watch| watch.is_recorded) || seen.record(store, &situation.shard, run).is_ok();
                self.watch = Some(Watch { seen, since, is_recorded });
                // Its files now continue under this ID, should it restart while it waits.
                if !self.ticket.histories.contains(&run.id) {
                    self.ticket.histories.push(run.id.clone());
                    self.is_unsaved = true;
                }
                return Err(Error::Refused(Refusal::Waiting { seconds: remaining / 1000 + 1 }));
            }
        }
        claim.reason = Reason::Restart;
        claim.since = tip.log.until.min(situation.now).max(claim.since);
        // Only data that are exactly the archived ones can stand for the time in which no server ran.
        let is_exact = shared.is_some_and(|offset| (tip.note.written..=tip.log.to).contains(&offset));
        (claim.origin.began, claim.origin.floor) = (claim.since, if is_exact { 0 } else { claim.since });
        let parent = run.origin.parents.iter().find(|fork| writer.is_related(&fork.id) && shared.is_some());
        claim.inherited = parent.map_or(0, |fork| fork.offset.min(tip.log.to));
        if is_own {
            claim.earlier_runs =
                [&writer.history].into_iter().chain(&writer.earlier_runs).take(PARENTS).cloned().collect();
        }
        claim.probation_ms = if tip.note.next_ms > 0 { tip.note.next_ms.saturating_add(GRACE_MS as u32) } else { 0 };
        Ok(())
    }

    /// What a replica does when it polls: it learns the deployment, and passes a claim that it holds on to its primary.
    pub fn follow(
        &mut self,
        (store, local): (&dyn Store, &dyn Local),
        situation: &Situation,
        run: &Run,
    ) -> Result<(), Error> {
        if self.deployment.is_none() {
            match self.join(store, local, situation, run) {
                // Its primary has not begun yet, and reports any conflict itself.
                Ok(_) | Err(Error::NoArchive | Error::Foreign(_)) => {}
                Err(error) => return Err(error),
            }
        }
        if !self.may_release(situation, run) {
            return Ok(());
        }
        if let Some(epoch) = claim::epochs(store, &situation.shard, 0)?.pop() {
            let held = Claim::read(store, &situation.shard, epoch)?;
            // A primary that continues the claimed history needs no release.
            if self.ticket.histories.contains(&held.history) && run.ids().all(|id| *id != held.history) {
                let (reason, heir, since) = (Reason::Release, Some(run.id.clone()), situation.now);
                Claim { epoch: epoch + 1, reason, heir, since, ..held }.create(store, &situation.shard)?;
            }
        }
        self.released_to.clone_from(&run.id);
        Ok(())
    }

    pub fn may_release(&self, situation: &Situation, run: &Run) -> bool {
        situation.is_linked && !self.ticket.histories.is_empty() && self.released_to != run.id
    }
}

fn tip(store: &dyn Store, shard: &str, writer: &Claim) -> Result<Tip, Error> {
    let directory = format!("{shard}/{}", writer.history);
    let Some((log, size)) = listing::last_log(store, &directory, None)? else {
        return Ok(Tip {
            log: Log { from: 0, to: 0, until: writer.since, may_flush: false },
            note: writer.note.clone(),
        });
    };
    let key = log.key(&directory);
    let object = store.get(&key, 0..size.max(1)).map_err(Error::store("read", &key))?;
    let note = Segment::decode(&key, log, &object).ok().and_then(|segment| segment.notes.writer);
    let is_blank = writer.note.is_blank && log.to == 0;
    let note = note.unwrap_or(WriterNote { written: log.to, is_blank, ..writer.note.clone() });
    Ok(Tip { log: Log { until: log.until.max(writer.since), ..log }, note })
}

/// The writer of a shard without claims, which is of format 1 or has lost them; and the highest epoch that was ever used.
fn unclaimed_writer(store: &dyn Store, shard: &str) -> Result<Option<(Claim, u64)>, Error> {
    let mut found = Vec::new();
    for id in listing::histories(store, shard)? {
        let directory = format!("{shard}/{id}");
        found.push((listing::last_epoch(store, &directory)?, Origin::read(store, &directory)?, id));
    }
    found.sort_by_key(|(epoch, origin, _)| (*epoch, origin.began));
    let Some((epoch, origin, history)) = found.pop() else { return Ok(None) };
    // In format 1 a restart names no parent.
    let earlier_runs = found.into_iter().rev().filter(|_| origin.parents.is_empty()).map(|(_, _, id)| id).collect();
    let directory = format!("{shard}/{history}");
    let base = listing::bases(store, &directory)?.pop().map(|base| base.key(&directory, "json"));
    let info = base.map(|key| format::read_json::<format::BaseInfo>(store, &key)).transpose()?.flatten();
    let is_blank = info.is_some_and(|info| info.keys == 0);
    let note = WriterNote { next_ms: HEARTBEAT_MS as u32, is_blank, ..WriterNote::default() };
    let (reason, since) = (Reason::First, origin.began);
    Ok(Some((
        Claim {
            epoch: 0,
            reason,
            history,
            since,
            origin,
            earlier_runs,
            inherited: 0,
            heir: None,
            probation_ms: 0,
            note,
        },
        epoch,
    )))
}
