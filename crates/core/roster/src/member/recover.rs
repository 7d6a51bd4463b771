//! A group without a complete copy: what its servers report to each other (rule 19), and how the best one resumes (rule 20).
//!
//! ```text
//!   handshake, Sentinels, cluster bus ─► reports ─┬─► DURABILITY FORCE is refused if one shows a better copy
//!                                                 └─► every member has lost its copy ID ─► the best copy proposes itself alone
//! ```
//!
//! A recovery is an ordinary version of the roster, so at most one server wins it. Reports only choose who tries, and show that no
//! member is left that could lead or hold a lease. Without witnesses, the roster's primary decides that version as it does all others.
//!
//! It needs `durability-recovery automatic`, except where a group loses nothing by it: before the first commit
//! (rule 24), and if the best copy has all the data of an intact member (rule 25).

use std::collections::{BTreeMap, BTreeSet};

use super::{Candidacy, Member, Moment, Settings, State};
use crate::greeting::Claim;
use crate::id::{CopyId, ProcessId, Reign};
use crate::peers::UP_MS;
use crate::rank::{Contents, CopyInfo, LeaderEpoch, Report, best_copy};
use crate::roster::{MOST_MEMBERS, Roster};
use crate::stored::Found;
use crate::weaken::{Rule, is_weak};

/// How many senders of reports are remembered, and how many reports of each.
const MOST_REPORTS: usize = 2 * MOST_MEMBERS;
/// How long a primary waits for the reports of dropped replicas. A replica waits twice as long, so a tie needs no failover.
const SETTLE_MS: u64 = 2_000;

#[derive(Default, Debug)]
pub(super) struct Recovery {
    contents: Option<Contents>,
    /// See [`Member::set_damaged`].
    is_damaged: bool,
    /// The reign and offset at which the data of a cut AOF end, until they are replaced or a reign begins with them.
    cut: Option<(LeaderEpoch, u64)>,
    /// By sender: when it last sent reports, and those with the addresses of their servers.
    reports: BTreeMap<String, (u64, Vec<(String, Report)>)>,
    /// Since when all members are back.
    due_since: Option<u64>,
    /// The log says why this server has not resumed.
    is_explained: bool,
    /// Without witnesses: the address of the replica that this primary has chosen.
    successor: Option<String>,
    /// Without witnesses: the primary that has chosen this replica.
    predecessor: Option<Predecessor>,
}

#[derive(Clone, Copy, Debug)]
enum Predecessor {
    Copy(CopyId),
    /// It has connected, and is about to take a new copy ID.
    Process(ProcessId),
}

/// Why a recovery needs no operator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Grounds {
    /// Nothing has been committed (rule 24).
    Founding,
    /// `durability-recovery automatic` accepts a loss (rule 20).
    Directive,
    /// A member has kept its copy ID, and has only stepped down for a copy with more data (rule 25).
    IntactMember,
}

/// Whether a server has or had this copy ID. One that knows an older roster may be a member without knowing it.
fn answers_for(report: &Report, copy: CopyId, roster: &Roster) -> bool {
    report.former == Some(copy) || report.copy == copy && report.info.roster == roster.rank()
}

/// Whether a server answers for a member, with data whose reign is known. Only that ranks copies exactly (rule 19).
fn stands_for_member(report: &Report, roster: &Roster) -> bool {
    report.info.epoch.is_some_and(|epoch| epoch.group == roster.group)
        && roster.members.iter().any(|copy| answers_for(report, *copy, roster))
}

impl Recovery {
    pub fn role_changed(&mut self, is_primary: bool) {
        self.successor = None;
        self.predecessor.take_if(|_| !is_primary);
    }
}

impl Member {
    /// Describes the data. Until the first call this server reports nothing.
    pub fn set_contents(&mut self, contents: Contents) {
        if let Some(history) = &contents.history {
            self.record_id(&history.id.to_string());
        }
        self.recovery.contents = Some(contents);
    }

    /// A server that is empty because its files are damaged answers for its former copy ID, but never resumes.
    pub fn set_damaged(&mut self, is_damaged: bool) {
        self.recovery.is_damaged = is_damaged;
    }

    /// The stream has this replication ID. A restart discards the history of data whose ID is not in the file.
    pub fn record_id(&mut self, id: &str) {
        self.is_unsaved |= self.stored.history.add_id(id);
    }

    /// What this copy is ranked by.
    pub fn copy_info(&self, at: Moment) -> CopyInfo {
        let (epoch, offset) = self.recovery.cut.unzip();
        CopyInfo {
            epoch: epoch.or(self.stored.history.epoch()),
            offset: offset.unwrap_or(self.data_offset(at)),
            contents: self.recovery.contents.clone().unwrap_or_default(),
            roster: self.roster().map(Roster::rank).unwrap_or_default(),
            is_member: self.is_member(),
        }
    }

    /// For the other servers of the group.
    pub fn report(&self, at: Moment) -> Option<Report> {
        (self.is_on() && self.recovery.contents.is_some()).then(|| self.own_report(at))
    }

    fn own_report(&self, at: Moment) -> Report {
        let may_resume = (self.settings.recovers || self.settings.is_group)
            && (self.is_primary || self.settings.is_electable)
            && !self.recovery.is_damaged;
        let former = self.stored.marks.former.filter(|copy| self.stored.marks.rejected != Some(*copy));
        Report { copy: self.stored.copy, former, may_resume, info: self.copy_info(at) }
    }

    /// The data may differ from the stream, so in a group they no longer stand for the former copy ID (rule 25).
    pub fn note_divergence(&mut self) {
        let marks = &mut self.stored.marks;
        if self.settings.is_group && marks.rejected != marks.former {
            (marks.rejected, self.is_unsaved) = (marks.former, true);
        }
    }

    /// Replaces the reports that a Sentinel or server has sent. Each comes with the address of its server.
    pub fn reported(&mut self, now: u64, sender: &str, reports: impl IntoIterator<Item = (String, Report)>) {
        let known = &mut self.recovery.reports;
        known.retain(|name, (at, _)| name != sender && now.saturating_sub(*at) <= UP_MS);
        if known.len() < MOST_REPORTS {
            known.insert(sender.to_owned(), (now, reports.into_iter().take(MOST_REPORTS).collect()));
        }
    }

    /// The recent reports of other servers, with their addresses.
    pub(super) fn reports(&self, now: u64) -> impl Iterator<Item = (&str, &Report)> {
        let fresh = self.recovery.reports.values().filter(move |(at, _)| now.saturating_sub(*at) <= UP_MS);
        let all = fresh.flat_map(|(_, reports)| reports).map(|(address, report)| (address.as_str(), report));
        all.filter(|(_, report)| report.copy != self.stored.copy)
    }

    /// Those that came from the servers themselves, in a handshake.
    pub fn direct_reports(&self, now: u64) -> impl Iterator<Item = (&str, &Report)> {
        let fresh = self.recovery.reports.iter().filter(move |(_, (at, _))| now.saturating_sub(*at) <= UP_MS);
        let own = fresh.filter_map(|(sender, (_, reports))| reports.iter().find(|(address, _)| address == sender));
        own.map(|(address, report)| (address.as_str(), report))
    }

    /// The addresses of the members that try to follow this primary, and refuse to sync because it does not lead.
    pub fn refusing_members(&self, now: u64) -> impl Iterator<Item = &str> {
        let roster = self.roster().filter(|_| self.is_primary && !self.leads());
        let is_member = move |report: &Report| roster.is_some_and(|it| it.members.contains(&report.copy));
        self.direct_reports(now).filter(move |(_, report)| is_member(report)).map(|(address, _)| address)
    }

    /// The address of a running server whose copy is better than this one.
    pub fn better_copy(&self, at: Moment) -> Option<&str> {
        let own = self.copy_info(at);
        // What a verified member lacks is not committed, unless its roster is outdated.
        let is_complete = own.is_member && !self.is_unverified();
        let is_better = |other: &CopyInfo| other.outranks(&own) && !(is_complete && other.roster <= own.roster);
        let better = || self.reports(at.now).filter(|(_, report)| is_better(&report.info));
        let best = best_copy(better().map(|(address, report)| (address, report.info.clone())));
        best.or_else(|| Some(better().next()?.0))
    }

    /// Cuts the history to the data that were loaded. Up to 0.9.0, a member that shut down in sync stored none.
    pub(super) fn load_history(&mut self, found: &Found<'_>) {
        let inherited = self.stored.marks.inherited;
        let was_in_sync = self.stored.history.epoch().is_none() && inherited.is_none() && self.is_member();
        if let Some(roster) = self.roster().filter(|_| was_in_sync && self.stored.survives(found)).cloned() {
            self.enter_epoch(&roster, found.end);
            self.stored.history.add_id(found.id);
        }
        let limit = inherited.unwrap_or(u64::MAX);
        self.recovery.cut = found.cut.and_then(|(id, end)| {
            let (mut history, end) = (self.stored.history.clone(), end.min(limit));
            history.truncate(id, end);
            Some((history.epoch()?, end))
        });
        self.is_unsaved |= self.stored.history.truncate(found.id, found.end.min(limit));
    }

    /// The stream belongs to the reign of this roster from `offset` on.
    pub(super) fn enter_epoch(&mut self, roster: &Roster, offset: u64) {
        self.recovery.cut = None;
        self.is_unsaved |= self.stored.history.enter(LeaderEpoch::of(roster), offset);
    }

    /// The data are no longer those of the recorded reigns.
    pub(super) fn forget_history(&mut self) {
        self.known_committed = 0;
        self.recovery.cut = None;
        self.is_unsaved |= std::mem::take(&mut self.stored.history).epoch().is_some() && self.stored.roster.is_some();
    }

    /// A snapshot has replaced the data. A leader's is part of its reign.
    pub fn snapshot_installed(&mut self, at: Moment) {
        debug_assert!(!self.is_member() || is_weak(Rule::Follow), "precondition: a copy ID ends before its data");
        self.forget_history();
        if let Some(roster) = self.roster().filter(|roster| self.link.reign == Some(roster.reign)).cloned() {
            self.enter_epoch(&roster, at.end);
        }
    }

    /// Why the best copy may resume without an operator.
    fn grounds(&self, at: Moment) -> Option<Grounds> {
        let roster = self.roster()?;
        // The primary alone may have committed more than the replica that it was dropping has (rule 14).
        let has_intact_member = || {
            let own = self.own_report(at);
            let mut all = self.reports(at.now).map(|(_, report)| report).chain([&own]);
            roster.members.len() > 1 && all.any(|it| roster.members.contains(&it.copy) && stands_for_member(it, roster))
        };
        match self.settings {
            _ if roster.is_founding() => Some(Grounds::Founding),
            Settings { recovers: true, .. } => Some(Grounds::Directive),
            Settings { is_group, .. } => (is_group && has_intact_member()).then_some(Grounds::IntactMember),
        }
    }

    /// Whether every member of the roster is running, and none can take over.
    fn may_recover(&self, at: Moment) -> bool {
        let is_idle = matches!(self.state, State::Idle) && self.proposer.is_none() && !self.is_member();
        let Some(roster) = self.roster().filter(|_| is_idle && !self.is_cutting) else { return false };
        let Some(own) = self.report(at) else { return false };
        let all = || self.reports(at.now).map(|(_, report)| report).chain([&own]);
        let are_back = if roster.is_founding() {
            // A founder that was wiped, or had yet to save its copy ID, cannot answer for it.
            let others: BTreeSet<&str> = self.reports(at.now).map(|(address, _)| address).collect();
            others.len() + 1 >= self.settings.founding_witnesses && all().all(|it| it.copy != roster.primary)
        } else {
            roster.members.iter().all(|copy| all().any(|report| answers_for(report, *copy, roster)))
        };
        let may_decide = match roster.witnesses.is_empty() {
            true => {
                // After an interrupted recovery, the roster's primary may have restarted as a replica of this server.
                let is_replica = self.direct_reports(at.now).any(|(_, it)| it.former == Some(roster.primary));
                self.is_primary && (answers_for(&own, roster.primary, roster) || is_replica)
            }
            false => {
                let is_member = |report: &Report| report.info.is_member && roster.members.contains(&report.copy);
                self.has_witness_majority(at.now) && !all().any(is_member)
            }
        };
        (are_back || is_weak(Rule::Recover)) && may_decide && all().all(|it| it.info.roster <= roster.rank())
    }

    /// The periodic part of rule 20.
    pub(super) fn recover(&mut self, at: Moment) {
        let Some(grounds) = self.grounds(at).filter(|_| self.may_recover(at)) else {
            (self.recovery.due_since, self.recovery.is_explained) = (None, false);
            return;
        };
        let waited = at.now.saturating_sub(*self.recovery.due_since.get_or_insert(at.now));
        if waited < if self.is_primary { SETTLE_MS } else { 2 * SETTLE_MS } {
            return;
        }
        let Some(roster) = self.roster().cloned() else { return };
        let own = self.own_report(at);
        let all = self.reports(at.now).chain([("this server", &own)]);
        // The founder's own data are complete: its replicas can only have more of what was never acknowledged.
        let is_founder = grounds == Grounds::Founding && self.is_primary && own.info.contents.has_keys;
        let is_eligible = |(_, it): &(&str, &Report)| match grounds {
            Grounds::Founding => !is_founder || it.copy == own.copy,
            Grounds::Directive => true,
            Grounds::IntactMember => stands_for_member(it, &roster),
        };
        let best = best_copy(all.filter(is_eligible).map(|(address, it)| ((address, it), it.info.clone())));
        let Some((address, best)) = best.map(|(address, it)| (address.to_owned(), it.clone())) else {
            return self.explain("the copies cannot be ranked, so the shard waits for DURABILITY FORCE");
        };
        let may_have_more = |it: &Report| {
            let is_unranked = !stands_for_member(it, &roster) && it.info.offset > best.info.offset;
            is_unranked && roster.members.iter().any(|copy| answers_for(it, *copy, &roster))
        };
        if grounds == Grounds::IntactMember && self.reports(at.now).any(|(_, it)| may_have_more(it)) {
            return self.explain("a copy with more data cannot be ranked, so the shard waits for DURABILITY FORCE");
        }
        // The files of a damaged member may have all the data.
        let is_damaged = |it: &Report| !it.may_resume && !it.info.contents.has_keys;
        let may_be_damaged = is_damaged(&own) || self.reports(at.now).any(|(_, it)| is_damaged(it));
        let is_member = roster.members.iter().any(|copy| answers_for(&best, *copy, &roster));
        let is_recent = is_member && (best.info.contents.has_keys || best.info.epoch.is_some());
        if self.settings.is_group && grounds == Grounds::Directive && !is_recent && may_be_damaged {
            return self.explain("no in-sync member has loaded its data, so the group waits; see INFO group");
        }
        let found = format!("all in-sync copies are back, and {address} has the best copy");
        if !best.may_resume {
            self.explain(&format!("{found}. Its settings keep it from resuming, so run DURABILITY FORCE there"));
        } else if best.copy == own.copy {
            self.resume(at, &roster, grounds);
        } else if roster.witnesses.is_empty() {
            self.warn(&format!("{found}. This server syncs from it"));
            let reign = Reign(self.random.draw());
            self.learn(at, &Roster { reign, primary: best.copy, members: [best.copy].into(), ..roster.next() });
            self.recovery.successor = Some(address);
        } else {
            self.explain(&found);
        }
    }

    fn explain(&mut self, text: &str) {
        if !std::mem::replace(&mut self.recovery.is_explained, true) {
            self.warn(text);
        }
    }

    /// Proposes this copy as the only member. After rule 25 the others are complete too, so it replaces only its former ID.
    fn resume(&mut self, at: Moment, roster: &Roster, grounds: Grounds) {
        debug_assert!(!self.is_member(), "rule 20: a member takes over without a recovery");
        match grounds {
            Grounds::Founding => {
                self.warn("the founder has lost its copy before the first commit. This copy is the best, so it goes on")
            }
            Grounds::Directive => self.warn_of_loss(at),
            Grounds::IntactMember => {
                self.warn("all in-sync copies are back, and this copy has all the data of an intact one, so it resumes")
            }
        }
        if self.is_unverified() {
            // The ranking replaces the comparison.
            self.discard_copy(at.now);
        }
        let is_replaced = |copy: &CopyId| grounds != Grounds::IntactMember || Some(*copy) == self.stored.marks.former;
        self.stored.marks.dropping = roster.members.iter().copied().filter(is_replaced).collect();
        self.is_unsaved = true;
        let (reign, me) = (Reign(self.random.draw()), self.stored.copy);
        self.stored.marks.proposed = Some(me);
        let candidacy = Candidacy { reign, replaces: None, is_planned: false, is_recovery: true };
        self.enter(at.now, State::Candidate(candidacy));
        if roster.witnesses.is_empty() {
            self.learn(at, &Roster { reign, primary: me, members: [me].into(), ..roster.next() });
        }
    }

    fn warn_of_loss(&mut self, at: Moment) {
        self.warn(&format!(
            "all in-sync copies are back, and this copy is the best, so it resumes at offset {} (durability-recovery). Acknowledged \
             writes that no copy had on disk are lost: with appendfsync everysec about the last two seconds, and without an \
             AOF all since the last snapshot",
            self.copy_info(at).offset
        ));
    }

    /// This replica has learned a roster. If its primary has chosen it in a recovery without witnesses, it takes over.
    pub(super) fn succeed_if_chosen(&mut self, at: Moment, before: Option<&Roster>, roster: &Roster) {
        let is_alone = roster.is_active && roster.witnesses.is_empty() && roster.members.iter().eq([&self.stored.copy]);
        // `DURABILITY FORCE` also makes such a roster, but in another generation. A clone of that server must not lead beside it.
        let was_handed_over = |before: &Roster| {
            before.witnesses.is_empty() && before.generation == roster.generation && before.primary != self.stored.copy
        };
        if is_alone && before.is_some_and(was_handed_over) {
            self.warn_of_loss(at);
            let primary = self.direct_reports(at.now).next().map(|(_, report)| report.copy);
            self.recovery.predecessor = primary.map(Predecessor::Copy);
            self.stand(at.now, false);
        }
    }

    /// The address that this primary is to replicate from, once its file is saved.
    pub fn successor(&self) -> Option<&str> {
        self.recovery.successor.as_deref()
    }

    pub(super) fn recognize_predecessor(&mut self, claim: Claim) {
        if matches!(self.recovery.predecessor, Some(Predecessor::Copy(copy)) if copy == claim.copy) {
            self.recovery.predecessor = Some(Predecessor::Process(claim.process));
        }
    }

    /// The process that is to be the primary again once it is a member. Without witnesses, no client knows another address.
    pub fn predecessor(&self) -> Option<ProcessId> {
        let is_due = self.leads() && self.roster().is_some_and(|roster| roster.witnesses.is_empty());
        match self.recovery.predecessor {
            Some(Predecessor::Process(process)) if is_due => Some(process),
            _ => None,
        }
    }

    /// The failover to that process begins.
    pub fn forget_predecessor(&mut self) {
        self.recovery.predecessor = None;
    }
}
