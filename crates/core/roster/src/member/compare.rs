//! Checks a copy that has come from a disk against the other members (rules 9, 10, 13 to 18, and 22).
//!
//! A proof cannot show that the whole directory was rolled back or cloned, because it is part of that directory. But the stream of one
//! copy ID only grows within a reign, so such a disk ends in an earlier reign or at a lower offset.
//!
//! ```text
//!   restart ─► unverified ─┬─ follows, and reaches the leader's offset ─────────────────► verified
//!                          ├─ follows, below its earlier acknowledgement ───────────────► a new copy ID
//!                          ├─ learns of a version that its file should have recorded ───► a new copy ID
//!                          └─ wins ─► comparing ─┬─ all members, or a verified one, ────► verified, and leads
//!                                                │  have no more
//!                                                └─ a member has more ─► behind ─ follows ─► …
//! ```
//!
//! No timer ends the comparison: a member that is silent may be the only complete copy. A group assumes that most
//! servers have kept their disks, so there a majority is enough after ten seconds.

use std::collections::{BTreeMap, BTreeSet};

use super::{Member, Moment, State};
use crate::greeting::{Claim, Detail, Greeting};
use crate::id::{CopyId, Reign};
use crate::leader::Duplicate;
use crate::roster::Roster;
use crate::weaken::{Rule, is_weak};
use crate::witness::Record;

/// How long the member of a group waits for a silent one before it relies on a majority (rule 22).
const SILENCE_MS: u64 = 10_000;
/// How long it waits for a running copy with more data to take over.
const TAKEOVER_MS: u64 = 30_000;

/// A copy that has kept its ID through a restart, and has not been compared since.
#[derive(Debug, Default)]
pub(super) struct Unverified {
    ahead: Option<Ahead>,
    /// The copies that have more data and have failed to take over. They do not end the next comparison.
    ignored: BTreeSet<CopyId>,
}

/// A member that has more data.
#[derive(Clone, Copy, Debug)]
struct Ahead {
    member: CopyId,
    /// The copy ID that its server has now.
    copy: CopyId,
    /// When that server was last known to be running.
    seen_at: u64,
    /// Since when it could have taken over.
    since: u64,
}

/// A replica has caught up with a leader, which may have been replaced before this replica's disk was rolled back (rule 18).
#[derive(Debug)]
pub(super) struct Provisional {
    reign: Reign,
    /// The witnesses that have shown the known roster since, and no later proposal.
    confirmed_by: BTreeSet<String>,
}

/// A primary whose reign is decided, and begins when its copy is verified.
#[derive(Debug)]
pub(super) struct Comparison {
    pub reign: Reign,
    pub is_forced: bool,
    /// The former primary, if that is to be dropped at once.
    pub failed: Option<CopyId>,
    /// The copies that have yet to show their offset.
    pub awaited: BTreeSet<CopyId>,
    /// The awaited members that have lost their copy IDs and shown more data, each with its new ID and that offset.
    pub surplus: BTreeMap<CopyId, (CopyId, u64)>,
    /// How many members have kept their copy IDs and shown no more data, this one included.
    pub intact: usize,
    /// The addresses of the other servers that have greeted with data of the group, except members with more.
    pub greeted: BTreeSet<String>,
}

/// What a primary has had to assume, because no witness could confirm it. A replica's roster can disprove it (rule 17).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Premise {
    /// The group is new: neither this server nor its Sentinels knew a roster. It is settled when a replica has joined.
    NewGroup,
    /// The roster of this rank, which has no witnesses, was the last that the previous process decided.
    LastRoster((u64, u64)),
}

impl Member {
    /// Whether this copy has kept its ID through a restart, and has not been compared since.
    pub fn is_unverified(&self) -> bool {
        self.unverified.is_some()
    }

    /// Whether this copy has left the lead to a member that has more. It keeps its ID, in case that member turns out to be dropped.
    pub fn is_behind(&self) -> bool {
        self.ahead().is_some_and(|ahead| self.other_copies().any(|copy| copy == ahead.member))
    }

    fn ahead(&self) -> Option<Ahead> {
        self.unverified.as_ref()?.ahead
    }

    /// The copies that may hold committed writes which this one lacks.
    pub(super) fn other_copies(&self) -> impl Iterator<Item = CopyId> {
        let members = self.roster().into_iter().flat_map(|roster| &roster.members);
        members.chain(&self.stored.marks.dropping).copied().filter(|copy| *copy != self.stored.copy)
    }

    /// The end of the stream, without what this server has appended as a primary that does not lead.
    fn comparable_end(&self, at: Moment) -> u64 {
        self.stored.marks.inherited.map_or(at.end, |inherited| inherited.min(at.end))
    }

    /// The offset by which copies of one reign are ranked. Unlike `comparable_end`, it also stands still on a primary that was
    /// replaced, or has lost its file.
    pub(super) fn data_offset(&self, at: Moment) -> u64 {
        let end = self.comparable_end(at);
        if self.can_receive_data() { end } else { end.min(self.data_end) }
    }

    /// A replica's greeting. The last `keepalive_bytes` of its stream change no data.
    pub fn introduction(&self, at: Moment, keepalive_bytes: u64) -> Greeting {
        let end = self.comparable_end(at);
        let claim = Claim {
            copy: self.stored.copy,
            former: self.stored.marks.former,
            process: self.process,
            end,
            data_end: end.min(at.end.saturating_sub(keepalive_bytes)),
            is_verified: !self.is_unverified() && self.provisional.is_none(),
            is_redirected: self.link.is_ordered,
        };
        Greeting { detail: Detail::Claim(claim), ..self.greeting() }
    }

    /// A replica claims this copy ID, and another process is connected under it.
    pub fn judge_duplicate(&self, now: u64, copy: CopyId) -> Duplicate {
        match (&self.state, self.terms()) {
            (State::Leading(leader), Some(terms)) if self.has_member_list() => leader.judge_duplicate(now, copy, terms),
            _ => Duplicate::Reject,
        }
    }

    /// The same if both connections are from one address. In a named cluster too, that is a rebooted server and no clone.
    pub fn judge_reboot(&self, now: u64, copy: CopyId) -> Duplicate {
        match (&self.state, self.terms()) {
            (State::Leading(leader), Some(terms)) if self.settings.is_group => leader.judge_duplicate(now, copy, terms),
            _ => Duplicate::Reject,
        }
    }

    /// Answers a replica's greeting. A primary that was replaced or wiped learns so here at the latest.
    /// `is_duplicate`: [`Member::judge_duplicate`] has rejected its claim.
    pub fn greeted(&mut self, at: Moment, greeting: &Greeting, is_duplicate: bool) -> Greeting {
        self.greeted_at = Some(at.now);
        if let Some(roster) = &greeting.roster {
            self.check_premise(at.now, roster, greeting.claim());
            self.learn(at, roster);
            if self.leads() && self.proposer.is_none() && self.is_rival(roster) {
                self.warn(
                    "a replica has another primary in this roster version, so an in-sync copy's directory was rolled back. \
                     This server may lack acknowledged writes, which that replica keeps in diverged-files",
                );
                self.renew_roster(at);
            }
            self.advance(at);
            if let Some(claim) = greeting.claim() {
                self.recognize_predecessor(claim);
                self.compare(at, claim);
                self.advance(at);
            }
        }
        let Some(claim) = greeting.claim() else { return self.greeting() };
        let mut is_rejected = false;
        if let State::Leading(leader) = &mut self.state {
            leader.lateness.connected(claim.copy, claim.process, claim.is_verified);
            let has_shrunk = leader.offset_of(claim.copy).is_some_and(|acknowledged| claim.end < acknowledged);
            is_rejected = (is_duplicate || has_shrunk) && !is_weak(Rule::Unique);
        }
        Greeting { detail: Detail::Answer { end: at.end, is_rejected }, ..self.greeting() }
    }

    /// This server has been promoted while a replica is connected. A primary that hands over does not repeat its handshake.
    pub fn still_connected(&mut self, at: Moment, claim: Claim) {
        self.compare(at, claim);
        self.advance(at);
    }

    /// Compares this copy with a replica's.
    fn compare(&mut self, at: Moment, claim: Claim) {
        let end = self.comparable_end(at);
        // A replaced primary may have a longer tail, which was never committed (rule 19).
        // So may this copy, if its disk was rolled back to before a cut (rule 28).
        let own = self.copy_info(at);
        let report = self.direct_reports(at.now).find(|(_, it)| it.copy == claim.copy);
        let has_more = match report {
            Some((_, theirs)) if own.is_of_later_reign(&theirs.info) => false,
            Some((_, theirs)) if theirs.info.is_of_later_reign(&own) && !is_weak(Rule::Rank) => true,
            _ => claim.data_end > end,
        };
        let group = self.roster().map(|roster| roster.group);
        let address = report
            .filter(|(_, it)| it.info.epoch.map(|epoch| epoch.group) == group || is_weak(Rule::CountEmpty))
            .filter(|(address, _)| self.servers.has(address))
            .map(|(address, _)| address.to_owned());
        let can_spare_one = self.settings.is_group && self.roster().is_some_and(|roster| roster.members.len() > 2);
        let is_ignored = self.unverified.as_ref().is_some_and(|it| it.ignored.contains(&claim.copy));
        let (State::Comparing(comparison), Some(roster)) = (&mut self.state, &self.stored.roster) else { return };
        let mut names = [Some(claim.copy), claim.former].into_iter().flatten();
        if !has_more || !names.clone().any(|copy| roster.members.contains(&copy)) || is_weak(Rule::CountSurplus) {
            comparison.greeted.extend(address);
        }
        let Some(copy) = names.find(|copy| comparison.awaited.contains(copy)) else { return };
        // A copy that has lost its ID is ranked by rule 25, which waits if it cannot.
        if has_more && is_ignored && copy == claim.copy {
            return;
        }
        let is_intact = copy == claim.copy && roster.members.contains(&copy);
        if has_more && (is_intact || !can_spare_one) {
            return self.step_down(at, copy, (claim.copy, claim.data_end));
        }
        if has_more {
            // It could not take over. It stays awaited, and a majority shows whether its surplus was committed.
            comparison.surplus.insert(copy, (claim.copy, claim.data_end));
        } else {
            let is_complete = claim.is_verified && is_intact;
            comparison.intact += usize::from(is_intact);
            comparison.awaited.retain(|it| !is_complete && *it != copy && Some(*it) != claim.former);
            comparison.failed.take_if(|failed| *failed == claim.copy);
        }
        // All members have answered, and too few are intact for that. The best copy resumes instead (rule 25).
        let open = comparison.awaited.intersection(&roster.members);
        let surplus: Option<Vec<_>> = open.map(|member| Some((*member, *comparison.surplus.get(member)?))).collect();
        if comparison.intact <= roster.members.len() / 2
            && let Some((member, theirs)) = surplus.into_iter().flatten().max_by_key(|(_, (_, end))| *end)
        {
            self.step_down(at, member, theirs);
        }
    }

    /// Ends the comparison, because the server that answers for `member` has more data.
    fn step_down(&mut self, at: Moment, member: CopyId, (copy, data_end): (CopyId, u64)) {
        self.warn(&format!(
            "this server has restarted at offset {}, and copy {copy} has data up to {data_end}. It leaves the lead \
             to that copy",
            self.comparable_end(at)
        ));
        self.unverified.get_or_insert_default().ahead = Some(Ahead { member, copy, seen_at: at.now, since: at.now });
        self.set_proof(self.stored.proof.clone());
        self.enter(at.now, State::Idle);
    }

    /// Whether a comparison in a group has lasted long enough, and has covered all members of the roster, an intact
    /// majority of them, or a majority of the servers (rule 22).
    pub(super) fn has_compared_majority(&self, now: u64, comparison: &Comparison) -> bool {
        let Comparison { awaited, surplus, intact, greeted, .. } = comparison;
        let Some(Roster { members, .. }) = self.roster().filter(|_| self.settings.is_group) else { return false };
        let is_doubtful = self.stored.marks.is_doubtful && !is_weak(Rule::Doubt);
        let (intact, bonus) = (intact - usize::from(is_doubtful), usize::from(is_weak(Rule::Majority)));
        let is_dispensable = |copy: &CopyId| !members.contains(copy) && !surplus.contains_key(copy);
        let misses_member = awaited.intersection(members).any(|copy| !surplus.contains_key(copy));
        let has_most_servers = misses_member && intact > 0 && self.servers.is_majority(1 + greeted.len() + bonus);
        (intact + bonus > members.len() / 2 || awaited.iter().all(is_dispensable) || has_most_servers)
            && (now.saturating_sub(self.state_since) >= SILENCE_MS || is_weak(Rule::Patience))
    }

    /// A copy that has left the lead to another is a candidate again when that one has gone silent, or has failed to take
    /// over (rule 22). It stays unverified.
    pub(super) fn review_behind(&mut self, now: u64) {
        let has_lasted = |since: u64, ms: u64| now.saturating_sub(since) >= ms;
        let is_seen = self.ahead().is_some_and(|ahead| self.reports(now).any(|(_, report)| report.copy == ahead.copy));
        let is_behind = self.is_behind();
        let Some(unverified) = self.unverified.as_mut().filter(|_| self.settings.is_group) else { return };
        if matches!(self.state, State::Comparing(_)) && has_lasted(self.state_since, SILENCE_MS) {
            unverified.ignored.clear();
        }
        let Some(ahead) = unverified.ahead.as_mut().filter(|_| is_behind) else { return };
        if is_seen {
            ahead.seen_at = now;
        }
        let copy = ahead.copy;
        if is_seen && (has_lasted(ahead.since, TAKEOVER_MS) || is_weak(Rule::Yield)) {
            unverified.ignored.insert(copy);
        } else if !has_lasted(ahead.seen_at, SILENCE_MS) {
            return;
        }
        unverified.ahead = None;
        self.warn(&format!("copy {copy} has not taken over, so this server is a candidate again"));
    }

    /// The witness in this server's directory has found that it was rolled back (rule 23).
    pub fn rolled_back(&mut self, now: u64) {
        self.warn("this server's directory was rolled back, so it joins under a new copy ID");
        self.discard_copy(now);
        self.stored.marks.rejected = self.stored.marks.former;
    }

    /// Whether a group has decided this roster in place of the known one. That takes a rollback of which no running
    /// member had evidence (rule 23). Neither supersedes the other, so the leader decides one more version.
    pub(super) fn is_rival(&self, theirs: &Roster) -> bool {
        let is_tie =
            |own: &Roster| own.group == theirs.group && own.rank() == theirs.rank() && own.reign != theirs.reign;
        self.settings.is_group && !theirs.is_founding() && self.roster().is_some_and(is_tie)
    }

    /// Stops this primary if a replica's roster shows that it has lost its directory, or an earlier state of it was restored.
    fn check_premise(&mut self, now: u64, theirs: &Roster, claim: Option<Claim>) {
        let Some(own) = self.roster().filter(|_| theirs.is_active && !is_weak(Rule::Premise)) else { return };
        let why = match self.premise {
            Some(Premise::NewGroup)
                if theirs.group != own.group && claim.is_some_and(|it| it.data_end > 0 && !it.is_redirected) =>
            {
                "a replica has the data of an earlier deployment at this address, so this server no longer counts as in sync"
            }
            Some(Premise::LastRoster(rank))
                if theirs.primary == self.stored.copy
                    && theirs.rank() > rank
                    && (theirs.reign != own.reign || own.rank() == rank) =>
            {
                "this server's directory was rolled back, so it no longer counts as in sync"
            }
            _ => return,
        };
        self.warn(why);
        self.discard_copy(now);
    }

    /// This replica acknowledges a leader's stream up to `offset`.
    pub(super) fn catch_up(&mut self, offset: u64) {
        self.is_unsaved |= self.stored.marks.inherited.take().is_some();
        if self.unverified.take_if(|_| offset >= self.link.leader_end).is_some() {
            self.is_unsaved |= std::mem::take(&mut self.stored.marks.is_doubtful);
            let roster = self.roster().filter(|roster| !roster.witnesses.is_empty() && !is_weak(Rule::Confirm));
            self.provisional = roster.map(|roster| Provisional { reign: roster.reign, confirmed_by: BTreeSet::new() });
        }
    }

    /// A majority of the witnesses makes a provisional verification final.
    pub(super) fn confirm_verification(&mut self, name: &str, record: &Record) {
        let Some(roster) = &self.stored.roster else { return };
        if let Some(it) = self.provisional.as_mut().filter(|_| record.confirms(name, roster)) {
            it.confirmed_by.insert(name.to_owned());
        }
        self.provisional.take_if(|it| it.confirmed_by.len() > roster.witnesses.len() / 2);
    }

    /// So does succeeding that leader directly. Any other reign withdraws it.
    pub(super) fn review_verification(&mut self, now: u64, roster: &Roster) {
        if let Some(Unverified { ahead, ignored }) = &mut self.unverified {
            // That copy can take over after all.
            ignored.remove(&roster.primary);
            ahead.iter_mut().filter(|it| it.copy == roster.primary).for_each(|it| it.since = now);
        }
        let has_succeeded = matches!(self.state, State::Candidate(it) if it.reign == roster.reign);
        if self.provisional.take_if(|it| it.reign != roster.reign || !roster.is_active).is_some() && !has_succeeded {
            self.unverified = Some(Unverified::default());
        }
        if let Some(it) = &mut self.provisional {
            it.confirmed_by.clear();
        }
    }

    /// Whether a decided roster shows that another process has led under this copy ID. A primary saves each version before it
    /// proposes the next, so its own file is at most one behind, and names the members that the next one drops (rule 14).
    pub(super) fn is_outdated_by(&self, roster: &Roster) -> bool {
        let Some(own) = self.roster() else { return false };
        let is_own_reign = matches!(&self.state, State::Leading(leader) if leader.reign == roster.reign);
        let skips = roster.position() > own.position() && !roster.follows(own);
        let drops = own.members.difference(&roster.members).any(|copy| !self.stored.marks.dropping.contains(copy));
        let names_this_copy = roster.primary == self.stored.copy && !roster.witnesses.is_empty();
        names_this_copy && (skips || drops && !is_weak(Rule::Intent)) && !is_own_reign && !is_weak(Rule::Compare)
    }

    /// Updates the marks for a roster that has just been learned.
    pub(super) fn update_marks(&mut self, at: Moment, before: Option<&Roster>, roster: &Roster) {
        let (me, leads, marks) = (self.stored.copy, self.leads(), &mut self.stored.marks);
        if self.unverified.is_none() || roster.primary != me {
            marks.dropping.clear();
        }
        marks.former = marks.proposed.take().filter(|copy| roster.members.contains(copy)).or(marks.former);
        // A clone's former ID belongs to a server that still runs.
        let is_anothers = marks.former == marks.rejected || marks.former == Some(roster.primary);
        let is_over = |former: &CopyId| is_anothers || !roster.members.contains(former);
        marks.former.take_if(|former| *former == me || roster.members.contains(&me) && is_over(former));
        marks.rejected.take_if(|copy| marks.former != Some(*copy));
        marks.had_three |= before.is_some_and(|before| before.members.len() >= 3);
        marks.had_three &= roster.members.len() == 2 && roster.members.contains(&me) && self.settings.min_copies == 0;
        if roster.members.len() > 1 || roster.primary != me {
            marks.floor = None;
            self.premise.take_if(|premise| *premise == Premise::NewGroup);
        } else if leads && before.is_some_and(|before| before.members.len() > 1) && self.stored.proof.is_aof() {
            marks.floor = Some(at.end);
        }
    }

    /// The AOF satisfies the proof up to `level`. The file that is about to be saved must demand no more of it.
    pub fn limit_floor(&mut self, level: u64) {
        self.stored.marks.floor = self.stored.marks.floor.map(|floor| floor.min(level));
    }
}
