//! One reign of a primary: what is committed, until when it may answer reads, and which members it wants.
//!
//! ```text
//!   newcomer ── nearly level ──► awaited ── has a byte appended since ──► proposed ── decided ──► member
//!   member ── is late, leaves, or has a slow disk ──► removal proposed ── decided ──► no longer awaited
//! ```
//!
//! Invariant: the awaited copies include the members of the decided roster and of the open proposal (rules 3 and 4).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::str::FromStr;

use crate::health::{HealthTable, Impairment};
use crate::id::{CopyId, Reign};
use crate::lateness::{Delay, Lateness};
use crate::member::Moment;
use crate::roster::{MOST_MEMBERS, Roster};
use crate::text::{Fields, Malformed};
use crate::weaken::{Rule, is_weak};

/// How many copies' acknowledgements are remembered.
const MOST_COPIES: usize = 4 * MOST_MEMBERS;
/// How many marks wait for their commit. Later ones are not needed for safety.
const MOST_MARKS: usize = 64;
/// How long a group keeps a member that shuts down. If all are being stopped, the leader's signal arrives within this time.
const LEAVE_GRACE_MS: u64 = 300;
/// An acknowledgement can wait for a running fsync, for its own, and for the two of a state file.
pub(crate) const FSYNCS_PER_ACK: u64 = 4;
/// So much more of an incomplete operation restarts a replica's timeout.
pub const PROGRESS_BYTES: u64 = 1 << 20;
/// The time that it takes to store so many bytes at once says nothing about this leader's link or disk.
pub(crate) const BULK_BYTES: u64 = 4 * PROGRESS_BYTES;
/// A burst is so many times the usual growth of the stream, and [`BULK_BYTES`] more.
const BURST_FACTOR: u64 = 4;
/// The usual growth is an average over about this time.
const GROWTH_WINDOW_MS: u64 = 2_000;
/// A leader without clients lets its read lease run down to this, or to a quarter of the timeout, before it renews it.
const LEASE_MARGIN_MS: u64 = 250;
/// It does that only if commits have been quick for so long.
const QUICK_FOR_MS: u64 = 3_000;

/// A replica's statement that its copy holds the stream of a reign up to an offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Ack {
    pub copy: CopyId,
    pub reign: Reign,
    pub offset: u64,
    pub(crate) notice: Option<Notice>,
}

/// What a replica adds to an acknowledgement.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Notice {
    /// It is shutting down. It keeps its copy ID.
    Leaving,
    /// It has given up this copy ID for good, without having known a later reign (rule 11).
    Resigned(CopyId),
}

/// What becomes of a replica's claim while another process is connected under its copy ID (rule 10).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Duplicate {
    /// The replica has to take a new ID.
    Reject,
    /// Its connection is closed without an answer. It may be a member that has rebooted, which must keep its ID.
    Defer,
    /// The other connection no longer counts, and the claim is judged like any other.
    Replace,
}

/// Until when earlier primaries may answer reads, by what this server has acknowledged to them (rule 8).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leases {
    /// The last primary, and when it was last sent a new offset.
    pub last: Option<(CopyId, u64)>,
    /// The same time for all before it.
    pub earlier: u64,
}

#[derive(Default, Debug)]
struct Progress {
    offset: u64,
    heard: Option<u64>,
    /// The oldest moment whose bytes it has not acknowledged.
    owes: Option<Moment>,
    /// The shortest such time.
    best_delay: Option<u64>,
    /// How much of the stream had arrived there when its timeout was last restarted.
    arrived: u64,
    /// How long it took to acknowledge what it last owed.
    delay: Option<u64>,
    /// This primary has kept it from acknowledging since the last tick.
    is_excused: bool,
    /// How much longer than the timeout it may take, because no faster disk could replace it.
    allowance_ms: u64,
    /// It has announced its shutdown, and is late from this time on.
    leaves_at: Option<u64>,
    has_resigned: bool,
    /// It is the new ID of a copy that has resigned.
    is_successor: bool,
}

impl Progress {
    fn is_overdue(&self, now: u64, timeout: u64) -> bool {
        self.owes.is_some_and(|owed| now.saturating_sub(owed.now) >= timeout + self.allowance_ms)
    }
}

#[derive(Clone, Copy, Debug)]
struct Newcomer {
    copy: CopyId,
    /// It is proposed once it has acknowledged more than this. Unknown until the driver has published that it is awaited.
    target: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Leader {
    pub reign: Reign,
    pub since: u64,
    /// `u64::MAX` while no other copy is awaited.
    pub committed: u64,
    /// The end of the stream at the last call.
    pub end: u64,
    /// When the committed offset last moved, or had nothing to wait for.
    pub progress_at: u64,
    /// The stream needs a byte, for the lease or to show that a replica is alive.
    pub wants_heartbeat: bool,
    /// When a heartbeat last carried the committed offset.
    pub reported_at: u64,
    /// When lost witnesses are replaced, unless they return.
    pub reseat_at: Option<u64>,
    /// The copies whose resignation that still needs.
    pub asked_to_resign: BTreeSet<CopyId>,
    pub health: HealthTable,
    pub lateness: Lateness,
    /// This leader is shutting down.
    pub is_stopping: bool,
    /// No client has read or written data lately.
    pub is_idle: bool,
    /// The copies without whose answer this reign has begun (rule 22), until they acknowledge.
    pub uncompared: BTreeSet<CopyId>,
    /// `None` once they have all ended. Until then nothing is committed.
    leases: Option<Leases>,
    /// The last primary. It may have handed over in order to stop.
    predecessor: Option<CopyId>,
    copies: BTreeMap<CopyId, Progress>,
    newcomer: Option<Newcomer>,
    /// Every byte after a mark's offset was appended after its time.
    marks: VecDeque<Moment>,
    /// The time of the newest mark that the committed offset has passed.
    lease_from: Option<u64>,
    last_tick: Moment,
    /// When the end of the stream last moved.
    grew_at: u64,
    /// The end of the stream after its last burst, as of a large value. A steady load is none, however heavy.
    bulk_end: Option<u64>,
    /// The usual growth of the stream.
    bytes_per_ms: u64,
    /// When a commit last took longer than a tick.
    slow_at: u64,
}

/// What a leader decides by.
#[derive(Clone, Copy)]
pub(crate) struct Terms<'a> {
    pub roster: &'a Roster,
    pub proposal: Option<&'a Roster>,
    pub min_copies: usize,
    /// See [`crate::Marks::had_three`].
    pub had_three: bool,
    pub is_group: bool,
    /// The roster must keep a real copy in every majority of five or more servers.
    pub is_large: bool,
}

impl Terms<'_> {
    fn timeout(&self) -> u64 {
        self.roster.timeout_ms.into()
    }
}

impl Leader {
    /// The member that has `failed` counts as late from the start.
    pub fn new(reign: Reign, at: Moment, leases: Option<Leases>, failed: Option<CopyId>) -> Self {
        let late = |copy| (copy, Progress { owes: Some(Moment { now: 0, ..at }), ..Progress::default() });
        Leader {
            reign,
            since: at.now,
            committed: 0,
            progress_at: at.now,
            wants_heartbeat: true,
            reported_at: at.now,
            reseat_at: None,
            asked_to_resign: BTreeSet::new(),
            health: HealthTable::default(),
            lateness: Lateness::default(),
            is_stopping: false,
            is_idle: false,
            uncompared: BTreeSet::new(),
            leases,
            predecessor: failed.or(leases.and_then(|it| it.last).map(|(primary, _)| primary)),
            copies: failed.map(late).into_iter().collect(),
            end: at.end,
            newcomer: None,
            marks: [at].into(),
            lease_from: None,
            last_tick: at,
            grew_at: at.now,
            bulk_end: None,
            bytes_per_ms: 0,
            slow_at: at.now,
        }
    }

    pub fn has_resigned(&self, copy: CopyId) -> bool {
        self.copies.get(&copy).is_some_and(|progress| progress.has_resigned)
    }

    /// The new IDs of resigned copies that have more than is committed, and so may be members from now on.
    pub fn complete_successors(&self) -> impl Iterator<Item = CopyId> {
        let is_complete = |it: &Progress| it.is_successor && !it.has_resigned && it.offset > self.committed;
        self.copies
            .iter()
            .filter(move |(_, progress)| is_complete(progress))
            .map(|(copy, _)| *copy)
            .take(MOST_MEMBERS - 1)
    }

    /// Whether a copy can be expected to answer a request to resign.
    pub fn can_resign(&self, now: u64, copy: CopyId, terms: Terms<'_>) -> bool {
        self.copies.get(&copy).is_some_and(|progress| progress.heard.is_some())
            && !self.is_late(now, copy, terms.timeout())
    }

    /// The time until the next tick does not count against this copy.
    pub fn excuse(&mut self, copy: CopyId) {
        self.copies.entry(copy).and_modify(|progress| progress.is_excused = true);
    }

    /// Whether no earlier primary can answer reads any more.
    pub fn is_established(&self) -> bool {
        self.leases.is_none()
    }

    pub fn awaited<'a>(&self, terms: Terms<'a>) -> impl Iterator<Item = CopyId> + use<'a> {
        let is_dropped = move |copy: &CopyId| terms.proposal.is_some_and(|next| !next.members.contains(copy));
        let members =
            terms.roster.members.iter().copied().filter(move |copy| !(is_dropped(copy) && is_weak(Rule::Drop)));
        let newcomer = self.newcomer.map(|newcomer| newcomer.copy).filter(|_| !is_weak(Rule::Add));
        members.chain(newcomer).filter(move |copy| *copy != terms.roster.primary)
    }

    /// The offset that a copy has acknowledged in this reign.
    pub fn offset_of(&self, copy: CopyId) -> Option<u64> {
        self.copies.get(&copy).filter(|progress| progress.heard.is_some()).map(|progress| progress.offset)
    }

    /// Until when reads need no confirmation. A tenth of the timeout is left for clocks that run at different rates.
    pub fn lease_until(&self, terms: Terms<'_>) -> u64 {
        // A successor may know the timeout of the proposal only.
        let timeout = terms.proposal.map_or(u64::MAX, |next| next.timeout_ms.into()).min(terms.timeout());
        match self.lease_from {
            _ if self.committed == u64::MAX => u64::MAX,
            Some(_) if is_weak(Rule::Lease) => u64::MAX,
            Some(from) => from + timeout - timeout / 10,
            None => 0,
        }
    }

    pub fn acknowledged(&mut self, at: Moment, ack: Ack, terms: Terms<'_>) {
        let is_member = terms.roster.members.contains(&ack.copy);
        let has_room = is_member || self.copies.len() < MOST_COPIES || self.copies.contains_key(&ack.copy);
        if ack.reign != self.reign || ack.offset > at.end || !has_room {
            return;
        }
        match ack.notice {
            Some(Notice::Leaving) => {
                let leaves_at = at.now + if terms.is_group { LEAVE_GRACE_MS } else { 0 };
                self.copies.entry(ack.copy).and_modify(|progress| _ = progress.leaves_at.get_or_insert(leaves_at));
                return;
            }
            Some(Notice::Resigned(former)) => _ = self.copies.entry(former).and_modify(|it| it.has_resigned = true),
            None => {}
        }
        self.end_lease(ack);
        self.uncompared.remove(&ack.copy);
        let progress = self.copies.entry(ack.copy).or_default();
        (progress.offset, progress.heard) = (progress.offset.max(ack.offset), Some(at.now));
        progress.leaves_at = None;
        progress.is_successor |= ack.notice.is_some();
        // A distant replica is never level. It is as near as it gets when its delay has stopped falling.
        let is_steady = progress.owes.take_if(|owed| owed.end <= progress.offset).is_some_and(|owed| {
            let delay = at.now.saturating_sub(owed.now);
            progress.best_delay = Some(progress.best_delay.map_or(delay, |best| best.min(delay)));
            progress.delay.replace(delay).is_some_and(|before| before <= delay)
                && delay <= terms.timeout() / 4 * 3 + progress.allowance_ms
        });
        if is_member {
            return;
        }
        let is_level = progress.offset >= self.last_tick.end || is_steady;
        let is_barred = self.lateness.is_barred(at.now, ack.copy, terms.timeout())
            || self.health.impairment(at.now, ack.copy).is_some_and(Impairment::delays_commits);
        let may_join = is_level && (!is_barred || self.lacks_copies(at.now, terms)) || is_weak(Rule::Add);
        let is_free = self.newcomer.is_none() && terms.proposal.is_none() && terms.roster.members.len() < MOST_MEMBERS;
        if may_join && is_free && self.is_established() && self.asked_to_resign.is_empty() {
            self.newcomer = Some(Newcomer { copy: ack.copy, target: None });
            self.wants_heartbeat = true;
        }
    }

    /// A server that acknowledges this reign does not lead, so its lease is over. Returns whether commits waited for it.
    pub fn end_lease(&mut self, ack: Ack) -> bool {
        let leases = self.leases.as_mut().filter(|_| ack.reign == self.reign);
        leases.and_then(|it| it.last.take_if(|(primary, _)| *primary == ack.copy)).is_some()
    }

    /// The stream has arrived at a replica up to this offset, which is inside an operation. That restarts its timeout, unless enough
    /// others have that operation: one slow link must not stall all commits.
    pub fn arrived(&mut self, at: Moment, copy: CopyId, offset: u64, terms: Terms<'_>) {
        let has_it = |it: &&CopyId| **it == terms.roster.primary || self.offset_of(**it) >= Some(offset);
        let is_needed =
            terms.roster.members.iter().filter(has_it).count() < terms.min_copies || is_weak(Rule::SlowLink);
        if let Some(it) = self.copies.get_mut(&copy).filter(|_| is_needed && offset <= at.end)
            && offset >= it.arrived.max(it.offset) + PROGRESS_BYTES
        {
            (it.arrived, self.progress_at) = (offset, at.now);
            it.owes.iter_mut().for_each(|owed| owed.now = at.now);
        }
    }

    /// Fixes what a newcomer has to reach. `at` must have been read after the driver published the last committed offset: replies up
    /// to `at.end` may have left without the newcomer.
    pub fn observe(&mut self, at: Moment) {
        if let Some(Newcomer { target: target @ None, .. }) = &mut self.newcomer {
            *target = Some(at.end);
            self.wants_heartbeat = true;
        }
    }

    /// Whether a newcomer waits for [`Leader::observe`].
    pub fn wants_observation(&self) -> bool {
        self.newcomer.is_some_and(|newcomer| newcomer.target.is_none())
    }

    /// Recomputes the committed offset (rule 2) and the lease.
    pub fn commit(&mut self, at: Moment, terms: Terms<'_>) {
        self.leases.take_if(|it| at.now > it.last.map_or(0, |(_, acked)| acked).max(it.earlier) + terms.timeout());
        debug_assert!(at.end >= self.end, "precondition: a leader's stream only grows");
        self.end = at.end;
        let had_expired = self.lease_until(terms) <= at.now;
        let may_commit =
            self.is_established() && terms.roster.members.len() >= terms.min_copies && !terms.roster.is_founding();
        let offsets = self.awaited(terms).map(|copy| self.offset_of(copy).unwrap_or(0));
        let least = offsets.skip(usize::from(is_weak(Rule::Commit))).min().unwrap_or(u64::MAX);
        if self.committed == u64::MAX && (least != u64::MAX || !may_commit) {
            // No other copy can take over before it has acknowledged a later byte.
            (self.committed, self.lease_from, self.marks) = (at.end, Some(at.now), [at].into());
        }
        if !may_commit {
            return;
        }
        if least > self.committed || self.committed >= at.end {
            self.progress_at = at.now;
        }
        if least > self.committed {
            self.assert_commit(least, terms);
        }
        self.committed = self.committed.max(least);
        while let Some(mark) = self.marks.pop_front_if(|mark| mark.end < self.committed) {
            self.lease_from = Some(mark.now);
        }
        // Reads that found the lease expired wait for the next byte.
        self.wants_heartbeat |= had_expired && self.lease_until(terms) > at.now;
    }

    fn assert_commit(&self, offset: u64, terms: Terms<'_>) {
        let hold_it = |roster: &Roster| {
            let mut others = roster.members.iter().filter(|copy| **copy != terms.roster.primary);
            is_weak(Rule::Commit) || others.all(|copy| self.offset_of(*copy) >= Some(offset))
        };
        debug_assert!(hold_it(terms.roster) || is_weak(Rule::Drop), "rules 2 and 3: a commit waits for every member");
        debug_assert!(
            terms.proposal.is_none_or(hold_it) || is_weak(Rule::Add),
            "rule 4: a commit waits for every proposed member"
        );
    }

    /// The periodic work.
    pub fn tick(&mut self, at: Moment, terms: Terms<'_>) {
        let timeout = terms.timeout();
        let last = std::mem::replace(&mut self.last_tick, at);
        if at.end != last.end {
            self.grew_at = at.now;
        }
        let (growth, elapsed) = (at.end.saturating_sub(last.end), at.now.saturating_sub(last.now));
        if growth >= BULK_BYTES + BURST_FACTOR * self.bytes_per_ms * elapsed {
            self.bulk_end = Some(at.end);
        }
        self.bytes_per_ms = (self.bytes_per_ms * GROWTH_WINDOW_MS + growth) / (GROWTH_WINDOW_MS + elapsed);
        if self.committed < last.end {
            self.slow_at = at.now;
        }
        self.marks.pop_back_if(|mark| mark.end == at.end);
        if self.marks.len() < MOST_MARKS {
            self.marks.push_back(at);
        }
        // This process has not been running, so acknowledgements may be waiting in its sockets.
        let was_paused = at.now.saturating_sub(last.now) > (timeout / 2).max(300);
        let awaited: BTreeSet<CopyId> = self.awaited(terms).collect();
        for copy in &awaited {
            self.copies.entry(*copy).or_default();
        }
        self.health.tick(at.now, if was_paused { 0 } else { at.now.saturating_sub(last.now) });
        let (own_fsync_ms, lacks_copies) =
            (self.health.fsync_ms(terms.roster.primary), self.lacks_copies(at.now, terms));
        for (copy, progress) in &mut self.copies {
            let is_needed = lacks_copies && !terms.roster.members.contains(copy);
            let fsync_ms = own_fsync_ms.max(self.health.fsync_ms(*copy).filter(|_| is_needed));
            progress.allowance_ms = FSYNCS_PER_ACK * u64::from(fsync_ms.unwrap_or(0));
            progress.owes.take_if(|_| was_paused);
            if std::mem::take(&mut progress.is_excused)
                && let Some(owed) = &mut progress.owes
            {
                owed.now += at.now.saturating_sub(last.now);
            }
            if progress.offset < at.end {
                progress.owes.get_or_insert(at);
            } else if at.end != last.end {
                progress.best_delay = Some(0);
            }
            let delay = match progress.best_delay {
                // It has yet to catch up.
                None => Delay::None,
                Some(_) if progress.is_overdue(at.now, timeout) => Delay::Overdue,
                Some(best) if progress.is_overdue(at.now, best + timeout / 2) => Delay::Long,
                Some(_) => Delay::None,
            };
            // The byte after a large operation waits until that is applied.
            let is_in_bulk = self.bulk_end >= Some(progress.offset);
            self.lateness.observe(at.now, *copy, progress.offset, delay, is_in_bulk);
        }
        self.lateness.prune(at.now, |copy| self.copies.contains_key(copy));
        self.copies.retain(|copy, progress| {
            awaited.contains(copy) || progress.heard.is_some_and(|heard| at.now.saturating_sub(heard) < 10 * timeout)
        });
        let is_due = at.now.saturating_sub(self.grew_at) >= timeout / 8 || self.owes_commit_report(at.now, timeout);
        self.wants_heartbeat |= !awaited.is_empty() && is_due && !self.may_rest(at.now, terms);
        if let Some(newcomer) =
            self.newcomer.filter(|it| terms.proposal.is_none() && self.is_late(at.now, it.copy, timeout))
        {
            self.newcomer = None;
            self.bar(at.now, newcomer.copy);
        }
    }

    /// Whether the next heartbeat can wait. Each costs every copy an fsync, and without clients only the read lease needs one.
    fn may_rest(&self, now: u64, terms: Terms<'_>) -> bool {
        let margin = LEASE_MARGIN_MS.max(terms.timeout() / 4);
        // A leader that can drop no member would ask its witnesses to renew the lease instead.
        let has_spare = terms.roster.members.len() > terms.min_copies;
        self.is_idle && has_spare && now >= self.slow_at + QUICK_FOR_MS && self.lease_until(terms) > now + margin
    }

    pub fn owes_commit_report(&self, now: u64, timeout: u64) -> bool {
        now.saturating_sub(self.reported_at) >= timeout / 2
    }

    pub fn is_late(&self, now: u64, copy: CopyId, timeout: u64) -> bool {
        self.copies.get(&copy).is_some_and(|it| {
            it.leaves_at.is_some_and(|at| now >= at) || it.has_resigned || it.is_overdue(now, timeout)
        })
    }

    /// Whether too few members are in time to commit. Any copy is then better than none.
    pub fn lacks_copies(&self, now: u64, terms: Terms<'_>) -> bool {
        let in_time = terms.roster.members.iter().filter(|copy| !self.is_late(now, **copy, terms.timeout()));
        in_time.count() < terms.min_copies
    }

    /// How many of these copies have acknowledged in this reign, and are in time. The primary counts too.
    pub fn count_present(&self, now: u64, copies: impl IntoIterator<Item = CopyId>, terms: Terms<'_>) -> usize {
        let is_present = |copy: CopyId| self.offset_of(copy).is_some() && !self.is_late(now, copy, terms.timeout());
        copies.into_iter().filter(|copy| *copy == terms.roster.primary || is_present(*copy)).count()
    }

    /// What becomes of a claim to a copy ID under which another process of a group is connected (rule 10).
    pub fn judge_duplicate(&self, now: u64, copy: CopyId, terms: Terms<'_>) -> Duplicate {
        let is_needed = self.is_late(now, copy, terms.timeout()) && self.lacks_copies(now, terms);
        match self.awaited(terms).any(|awaited| awaited == copy) {
            false => Duplicate::Reject,
            true if is_needed || is_weak(Rule::Defer) => Duplicate::Replace,
            true => Duplicate::Defer,
        }
    }

    /// Keeps a slow replica from stalling the writers again at once.
    fn bar(&mut self, now: u64, copy: CopyId) {
        if let Some(progress) = self.copies.get_mut(&copy).filter(|progress| progress.leaves_at.is_none()) {
            progress.owes = None;
            self.lateness.dropped(now, copy);
        }
    }

    /// The members for the next version, if they differ.
    pub fn wanted_members(&self, now: u64, terms: Terms<'_>) -> Option<BTreeSet<CopyId>> {
        let is_late = |copy: &&CopyId| self.is_late(now, **copy, terms.timeout());
        let is_ready = |newcomer: &Newcomer| {
            let has_passed = |copy: CopyId| newcomer.target.is_some_and(|target| self.offset_of(copy) > Some(target));
            // A silent member may be the newcomer's former copy ID, which a comparison would wait for (rule 26).
            let is_settled = |copy: &CopyId| *copy == terms.roster.primary || has_passed(*copy) || is_late(&copy);
            is_weak(Rule::Add) || has_passed(newcomer.copy) && terms.roster.members.iter().all(is_settled)
        };
        let newcomer = self.newcomer.filter(is_ready).map(|newcomer| newcomer.copy);
        let spare = (terms.roster.members.len() + usize::from(newcomer.is_some())).saturating_sub(terms.min_copies);
        let others = || terms.roster.members.iter().filter(|copy| **copy != terms.roster.primary);
        let is_due = |copy: &&CopyId| is_late(copy) || self.health.is_slow(**copy);
        let is_leaving =
            |copy: &CopyId| self.copies.get(copy).is_some_and(|it| it.leaves_at.is_some() || it.has_resigned);
        // If not all can go, those that are likeliest to answer again stay. One that leaves counts even in its grace period.
        let mut dropped = Vec::from_iter(others().filter(|copy| is_due(copy) || is_leaving(copy)));
        dropped.sort_by_key(|copy| {
            let heard = self.copies.get(*copy).and_then(|it| it.heard);
            (!is_leaving(copy), !is_late(copy), heard, self.predecessor != Some(**copy))
        });
        dropped.truncate(spare);
        dropped.retain(is_due);
        // A leader that cannot store writes gains nothing by dropping a copy that could replace it.
        let is_failing = |copy: CopyId| self.health.impairment(now, copy) >= Some(Impairment::DiskFailing);
        dropped.retain(|copy| !is_failing(terms.roster.primary) || !self.health.has(**copy) || is_failing(**copy));
        // If the others cannot go on alone, a drop gains nothing, and leaves fewer copies that can resume.
        let stays = |copy: &&CopyId| !is_late(copy) && self.copies.get(copy).is_some_and(|it| it.leaves_at.is_none());
        if self.is_stopping && terms.is_group && newcomer.is_none() && others().filter(stays).count() < terms.min_copies
        {
            dropped.clear();
        }
        let kept = terms.roster.members.iter().filter(|copy| !dropped.contains(copy)).copied();
        // A silent member that stays may be the former ID of a wiped server, and one that goes a real copy.
        let is_guess = || self.count_present(now, kept.clone().chain(newcomer), terms) < terms.min_copies;
        // A newcomer learns that two copies are needed from a version with three.
        let only_adds = terms.is_large && is_guess() || terms.had_three && newcomer.is_some();
        if only_adds && !dropped.is_empty() && terms.roster.members.len() < MOST_MEMBERS {
            return newcomer.map(|newcomer| terms.roster.members.iter().copied().chain([newcomer]).collect());
        }
        (newcomer.is_some() || !dropped.is_empty()).then(|| kept.chain(newcomer).collect())
    }

    /// A version of this reign is decided.
    pub fn decided(&mut self, now: u64, before: &Roster, roster: &Roster) {
        self.newcomer
            .take_if(|newcomer| roster.members.contains(&newcomer.copy) || roster.generation != before.generation);
        (self.reseat_at, self.asked_to_resign) = (None, BTreeSet::new());
        for copy in before.members.difference(&roster.members) {
            self.bar(now, *copy);
        }
    }
}

impl fmt::Display for Ack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.copy, self.reign, self.offset)?;
        match self.notice {
            None => Ok(()),
            Some(Notice::Leaving) => f.write_str("/leaving"),
            Some(Notice::Resigned(former)) => write!(f, "/resigned/{former}"),
        }
    }
}

impl FromStr for Ack {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Ack, Malformed> {
        let mut fields = Fields::of(text, '/');
        let (copy, reign, offset) = (fields.value()?, fields.value()?, fields.value()?);
        let notice = match fields.word().ok() {
            None => None,
            Some("leaving") => Some(Notice::Leaving),
            Some("resigned") => Some(Notice::Resigned(fields.value()?)),
            Some(_) => return Err(Malformed),
        };
        fields.end(Ack { copy, reign, offset, notice })
    }
}
