//! The state machine of a member. Each decision is derived anew from the last answers of the listed addresses.
//!
//! ```text
//!   Waiting ── all members answer, and none knows a roster ──► Founding ── the first roster ──┐
//!      │ ▲                                                                                    ▼
//!      │ └───────────────────────────── no leader ───────────────────────── Member ◄──── Joining
//!      └── a member leads the newest roster ──────────────────────────────────────────────────▲
//!
//!   any state ── the list omits it ──► Leaving ── the roster has neither its copy nor its seat ──► Removed
//!   any state ── the list is empty ──► Dissolving ──► no member
//! ```
//!
//! Invariants
//! 1. A founder needs the reports of all listed members, with equal lists and without a roster.
//! 2. A server with data follows the leader of a roster only if they are that group's, or a copy of a member's.
//! 3. A member serves only once it has led, has followed the leader, or had served before it became a member.
//! 4. A Sentinel runs only after its server has found itself at the address that its directory remembers.
//! 5. A member that the list omits asks to be dropped from the roster only while all listed members have joined.
//!
//! Times are monotonic milliseconds.

use config::{Endpoint, GroupList};
use roster::GroupId;
use roster::weaken::{Rule, is_weak};
use sentinel::member::View;

use crate::founder::{self, Peer};
use crate::housekeeping::Housekeeping;
use crate::joining::Joining;
use crate::newer::NewerList;
use crate::polls::{Answer, Polls};
use crate::report::{Holds, Report};
use crate::status::{Reason, State, Status};
use crate::stored::Stored;

/// How often the addresses are asked: shortly after a change of state, during a long wait, and in a working group.
const POLL_EAGER_MS: u64 = 100;
const POLL_WAITING_MS: u64 = 500;
const POLL_SETTLED_MS: u64 = 1_000;
const EAGER_FOR_MS: u64 = 10_000;
/// How long the Sentinel of a member that has returned may take to be reached.
const RECONNECT_MS: u64 = 5_000;

/// What a server knows about itself.
#[derive(Clone, Debug)]
pub struct Own {
    pub report: Report,
    /// It is loading its own files, taking over, handing over or shutting down, so its role must not change.
    pub is_busy: bool,
    /// The group of the roster that the server itself has.
    pub roster_group: Option<GroupId>,
    /// Its copy is in that roster.
    pub is_in_sync: bool,
    /// The names of the witnesses of that roster, and of a newer one that its Sentinel knows.
    pub seats: Vec<String>,
    /// Its group port is closed, because it cannot connect to the leader's.
    pub cannot_relay: bool,
    /// The members that it knows to have a bad disk, link or clock.
    pub impaired: Vec<Endpoint>,
    /// `durability replicated` is set.
    pub is_replicated: bool,
    /// That mode is off, also for the witnesses.
    pub is_switched_off: bool,
}

/// A change to the server. It needs the global lock.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// Become a member.
    Enter,
    Follow(Endpoint),
    /// Stop replicating, to found the group.
    Promote,
    /// Stop replicating, and give up the copy ID.
    Detach,
    /// Set `durability`.
    SetReplicated(bool),
    /// Serve alone again, unless the first roster has been decided meanwhile.
    Withdraw,
    /// Stop being a member.
    Leave,
}

/// What a member is to do and to report.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Decision {
    pub status: Status,
    pub step: Option<Step>,
    /// The list in effect, which may be that of a member with a newer one.
    pub list: Option<GroupList>,
    /// Its confirmed address. Its Sentinel runs while there is one.
    pub address: Option<Endpoint>,
    /// Commands on data are refused.
    pub waits: bool,
    /// It takes no part in the roster: it was removed, or may have another member's directory.
    pub is_excluded: bool,
    /// Its copy and its Sentinel ask to be dropped from the roster.
    pub is_retiring: bool,
    pub may_found: bool,
    /// It announces itself to the members: it replicates one of them, and is certain that it is not listed.
    pub is_standby: bool,
    pub housekeeping: Housekeeping,
    /// The founder's run ID. A full sync from that process is accepted whatever its replication IDs are.
    pub founder: Option<String>,
    /// For its Sentinel: the primary to begin with, and the members that count.
    pub view: Option<View>,
    pub members: Vec<(Endpoint, Option<String>)>,
}

/// See the head of this file.
#[derive(Debug, Default)]
pub struct Member {
    /// `None` on a server that has never been a member. The driver saves it when it changes.
    pub stored: Option<Stored>,
    polls: Polls,
    /// The address at which this process has found itself.
    address: Option<Endpoint>,
    newer: NewerList,
    /// The members whose running Sentinel this one's cannot reach, and since when.
    unreached: Vec<(Endpoint, u64)>,
    /// Invariant 3.
    has_served: bool,
    /// It has switched `durability` on to found the group, and so may switch it off again. An operator's setting stays.
    is_attempting: bool,
    /// The server that it replicates, and since when.
    role: (Option<Endpoint>, u64),
    /// The run ID that was last seen there; empty if that server has only been unreachable.
    upstream_run: Option<String>,
    has_dead_link: bool,
    joining: Option<Joining>,
    state: (State, u64),
}

impl Member {
    /// A server that has started with this state.
    pub fn new(stored: Option<Stored>) -> Member {
        let has_served = stored.as_ref().is_some_and(|stored| stored.is_standalone);
        Member { stored, has_served, ..Member::default() }
    }

    /// A running server becomes a member.
    pub fn enter(&mut self, stored: Stored) {
        (self.stored, self.has_served) = (Some(stored), true);
    }

    /// The group is dissolved.
    pub fn leave(&mut self) {
        let dissolved = |it: Stored| Stored { is_dissolved: true, address: None, sentinel: Vec::new(), ..it };
        *self = Member::new(self.stored.take().map(dissolved));
    }

    /// The state of a member.
    pub fn membership(&self) -> Option<&Stored> {
        self.stored.as_ref().filter(|stored| !stored.is_dissolved)
    }

    /// The addresses to ask for their report now. Each request needs one call of [`Member::answered`].
    pub fn due(&mut self, now: u64, list: &GroupList) -> Vec<Endpoint> {
        let period_ms = match self.state {
            (State::Member, _) => POLL_SETTLED_MS,
            (_, since) if now < since + EAGER_FOR_MS => POLL_EAGER_MS,
            _ => POLL_WAITING_MS,
        };
        let upstream = self.role.0.iter().filter(|_| self.membership().is_none());
        let own = self.membership().and_then(|stored| stored.address.as_ref());
        let wanted = list.members.iter().chain(self.newer.sources()).chain(upstream).chain(own);
        let wanted = Vec::from_iter(wanted.cloned());
        self.polls.due(now, &wanted, period_ms, self.role.1)
    }

    pub fn answered(&mut self, address: &Endpoint, answer: Answer) {
        self.polls.answered(address, answer);
    }

    /// A server has claimed the lead. That only brings its poll forward. Returns whether it does.
    pub fn leader_called(&mut self, run_id: &[u8]) -> bool {
        self.polls.leader_called(run_id)
    }

    /// Its Sentinel cannot reach those of these members, although they run. A failover needs their votes.
    pub fn set_unreached(&mut self, now: u64, addresses: &[Endpoint]) {
        let since = |address: &Endpoint| self.unreached.iter().find(|it| it.0.is(address)).map_or(now, |it| it.1);
        self.unreached = addresses.iter().map(|address| (address.clone(), since(address))).collect();
    }

    /// Decides. Calling it again with the same input gives the same result.
    pub fn decide(&mut self, now: u64, own: &Own) -> Decision {
        if self.role.0 != own.report.upstream {
            (self.role, self.upstream_run) = ((own.report.upstream.clone(), now), None);
        }
        self.watch_upstream(now, &own.report);
        let list = self.newer.update(now, &self.polls, self.address.as_ref(), &own.report);
        let (mut it, had_served) = (Decision::default(), self.has_served);
        self.locate(now, &list, own, &mut it);
        self.assert_address(&list, &it);
        match it.address.clone() {
            _ if self.membership().is_none() => {
                it.status.state = State::Unlisted;
                it.is_standby = it.status.reason == Some(Reason::NotListed)
                    && own.report.upstream.as_ref().is_some_and(|upstream| list.has(upstream));
                let leader = || self.standby_leader(now, &list, &own.report).map(Step::Follow);
                it.step = it.address.take().map(|_| Step::Enter).or_else(leader);
            }
            Some(address) => self.take_part(now, &list, (&address, own), &mut it),
            None => {}
        }
        self.finish_joining(now, &list, &own.report, &mut it);
        if self.membership().is_some() {
            self.remember(own, &it);
            self.settle_durability(own, &mut it);
            it.waits = !self.has_served || it.is_excluded;
            it.is_retiring |= it.is_excluded;
        }
        it.step.take_if(|_| own.is_busy);
        if self.state.0 != it.status.state {
            self.state = (it.status.state, now);
        }
        self.assert_invariants(now, &list, own, &it, had_served);
        Decision { list: Some(list), ..it }
    }

    /// Invariant 4, before the directory remembers the address that was found.
    fn assert_address(&self, list: &GroupList, it: &Decision) {
        let remembered = self.membership().and_then(|stored| stored.address.as_ref()).filter(|it| list.has(it));
        debug_assert!(
            it.address.as_ref().zip(remembered).is_none_or(|(found, remembered)| found.is(remembered)),
            "invariant 4: a Sentinel runs only at the address that its directory remembers"
        );
    }

    /// Checks a decision against the answers themselves.
    fn assert_invariants(&self, now: u64, list: &GroupList, own: &Own, it: &Decision, had_served: bool) {
        let others = || list.members.iter().filter(|member| it.address.as_ref().is_none_or(|own| !own.is(member)));
        let all_report = |is_fit: fn(&Report) -> bool| {
            others().all(|other| self.polls.report(now, other).is_some_and(|it| it.list.is(list) && is_fit(it)))
        };
        let is_founding = it.may_found || it.status.state == State::Founding;
        debug_assert!(
            !is_founding || own.report.roster.is_none() && all_report(|it| it.roster.is_none()) || is_weak(Rule::Found),
            "invariant 1: a founder has the reports of all members, with its list and without a roster"
        );
        if let (Some(Step::Follow(leader)), Holds::Data, None) = (&it.step, own.report.holds, &own.report.upstream) {
            let group = self.polls.report(now, leader).and_then(|it| it.roster).map(|roster| roster.group);
            debug_assert!(
                group.is_none() || own.report.lineage == group || own.is_in_sync || own.report.is_current,
                "invariant 2: a primary gives up its data only to the leader of their group"
            );
        }
        let may_serve = had_served || own.is_in_sync || own.report.is_current;
        debug_assert!(
            self.membership().is_none_or(|stored| it.waits || may_serve || stored.lineage.is_some()),
            "invariant 3: a member begins to serve only with the data of its group"
        );
        debug_assert!(
            !it.is_retiring || it.is_excluded || all_report(|it| it.has_joined),
            "invariant 5: a member retires only while all listed members have joined"
        );
    }

    fn finish_joining(&mut self, now: u64, list: &GroupList, own: &Report, it: &mut Decision) {
        let (before, has_joined) = (self.joining.take(), it.status.state == State::Joining && own.has_joined);
        let (true, Some(address), Some(primary)) = (has_joined, &it.address, &it.status.primary) else { return };
        let mut joining = Joining::under(primary, before, now);
        if !joining.is_finished {
            let peers = self.peers(now, list, (address, own), &mut Status::default());
            joining.check(&peers, &self.polls, |other| self.is_unreached(now, other));
        }
        if self.joining.insert(joining).is_finished {
            it.status.state = State::Member;
        }
    }

    fn is_unreached(&self, now: u64, address: &Endpoint) -> bool {
        self.unreached.iter().any(|(it, since)| it.is(address) && now >= since + RECONNECT_MS)
    }

    /// Whether the server that it syncs from has restarted since the last call. A replica sends nothing while it awaits
    /// a snapshot, so after a power failure there it would wait for all of `repl-timeout`.
    pub fn take_dead_link(&mut self) -> bool {
        std::mem::take(&mut self.has_dead_link)
    }

    fn watch_upstream(&mut self, now: u64, own: &Report) {
        match own.upstream.as_ref().and_then(|upstream| self.polls.answer(now, upstream)) {
            Some(Answer::Report(theirs)) => {
                let before = self.upstream_run.replace(theirs.run_id.clone());
                self.has_dead_link |= !own.is_linked && before.is_some_and(|before| before != theirs.run_id);
            }
            Some(Answer::Unreachable | Answer::OldRelease) => _ = self.upstream_run.get_or_insert_default(),
            _ => {}
        }
    }

    fn reports<'a>(&'a self, now: u64, list: &'a GroupList) -> impl Iterator<Item = Peer<'a>> {
        list.members.iter().filter_map(move |address| Some((address, self.polls.report(now, address)?)))
    }

    /// Finds this server among the listed addresses.
    fn locate(&mut self, now: u64, list: &GroupList, own: &Own, it: &mut Decision) {
        let is_own = |(_, report): &Peer<'_>| report.run_id == own.report.run_id;
        let found = Vec::from_iter(self.reports(now, list).filter(is_own).map(|(address, _)| address.clone()));
        let stored = self.membership().and_then(|stored| stored.address.clone());
        let is_taken = |address: &Endpoint| self.reports(now, list).any(|peer| peer.0.is(address) && !is_own(&peer));
        let confirmed = self.address.clone().filter(|address| list.has(address));
        let has_heard_all = list.members.iter().chain(&stored).all(|address| self.polls.answer(now, address).is_some());
        let listed = stored.clone().filter(|address| list.has(address));
        it.address = match (&found[..], listed) {
            _ if confirmed.is_some() => confirmed,
            (_, Some(address)) if found.iter().any(|found| found.is(&address)) => Some(address),
            (_, Some(address)) if !found.is_empty() || is_taken(&address) => {
                it.step = own.report.upstream.as_ref().map(|_| Step::Detach);
                it.status.note(Reason::CopiedDirectory, [address]);
                it.is_excluded = true;
                None
            }
            ([address], None) => Some(address.clone()),
            // The new list may spell its address in another way, and a server that is loading knows no roster yet.
            ([], None) if !has_heard_all || own.report.is_loading => self.address.clone(),
            ([], None) if stored.as_ref().is_some_and(|address| self.is_needed(now, list, address, own)) => stored,
            ([], None) if stored.is_some() => {
                it.step = own.report.upstream.as_ref().filter(|_| !own.is_in_sync).map(|_| Step::Detach);
                (it.status.state, it.is_excluded) = (State::Removed, true);
                it.status.note(Reason::NotListed, stored);
                None
            }
            _ => None,
        };
        if found.len() > 1 {
            it.status.note(Reason::ListedTwice, found);
        } else if it.address.is_none() && !it.is_excluded {
            list.members.iter().for_each(|address| self.note_silence(now, address, &mut it.status));
            if has_heard_all && it.status.reason.is_none() {
                it.status.note(Reason::NotListed, []);
            }
        }
        self.address.clone_from(&it.address);
    }

    /// Whether the group may depend on this server, which was the member at an address that the list omits.
    fn is_needed(&self, now: u64, list: &GroupList, address: &Endpoint, own: &Own) -> bool {
        let Some(roster) = own.report.roster else { return false };
        let is_there = self.address.as_ref().is_some_and(|confirmed| confirmed.is(address))
            || self.polls.report(now, address).is_some_and(|it| it.run_id == own.report.run_id);
        let id = self.membership().and_then(Stored::sentinel_id);
        let has_seat = id.is_some_and(|id| own.seats.iter().any(|seat| seat.starts_with(id)));
        // A failover can undo a change that was not committed.
        let is_listed_by_leader = self.reports(now, list).any(|(_, it)| {
            let is_newest = it.roster.is_some_and(|theirs| theirs.group == roster.group && theirs.rank >= roster.rank);
            it.leads && is_newest && it.list.has(address)
        });
        is_there && (own.is_in_sync || has_seat || is_listed_by_leader)
    }

    fn note_silence(&self, now: u64, address: &Endpoint, status: &mut Status) {
        match self.polls.answer(now, address) {
            Some(Answer::Unreachable) => status.note(Reason::Unreachable, [address.clone()]),
            Some(Answer::OldRelease) => status.note(Reason::OldRelease, [address.clone()]),
            Some(Answer::LoginRefused) => status.note(Reason::LoginRefused, [address.clone()]),
            _ => {}
        }
    }

    /// The members that count, this one first. The others are noted in the status.
    fn peers<'a>(&'a self, now: u64, list: &'a GroupList, me: Peer<'a>, status: &mut Status) -> Vec<Peer<'a>> {
        let mut peers = vec![me];
        for address in list.members.iter().filter(|address| !address.is(me.0)) {
            self.note_silence(now, address, status);
            let report = match self.polls.answer(now, address) {
                Some(Answer::Report(report)) if report.list.name == list.name => &**report,
                Some(Answer::Report(_) | Answer::NoGroup) => {
                    status.note(Reason::ListsDiffer, [address.clone()]);
                    continue;
                }
                _ => continue,
            };
            let is_foreign = me.1.roster.zip(report.roster).is_some_and(|(own, theirs)| own.group != theirs.group);
            let twin = peers.iter().find(|(_, other)| other.run_id == report.run_id);
            match twin.map(|(twin, _)| Endpoint::clone(twin)) {
                // `locate` has noted this server's own.
                Some(twin) if twin.is(me.0) => {}
                Some(twin) => status.note(Reason::ListedTwice, [twin, address.clone()]),
                None if !report.list.has(me.0) && !report.list.is(list) => {
                    status.note(Reason::NotListed, [address.clone()])
                }
                None if is_foreign => status.note(Reason::OtherData, [address.clone()]),
                None => peers.push((address, report)),
            }
        }
        for (address, report) in &peers {
            let troubles = [
                // A change of the list reaches the members one after another.
                (Reason::ListsDiffer, !report.list.is(list) && report.version >= me.1.version && !address.is(me.0)),
                (Reason::Damaged, report.is_damaged),
                (Reason::Loading, report.is_loading),
                (Reason::NoSentinel, report.sentinel.is_none() || self.is_unreached(now, address)),
            ];
            for (reason, _) in troubles.into_iter().filter(|(_, applies)| *applies) {
                status.note(reason, [Endpoint::clone(address)]);
            }
        }
        peers
    }

    fn take_part(&self, now: u64, list: &GroupList, (address, own): (&Endpoint, &Own), it: &mut Decision) {
        let peers = self.peers(now, list, (address, &own.report), &mut it.status);
        let sentinel_id = |report: &Report| report.sentinel.as_ref().map(|sentinel| sentinel.id.clone());
        it.members = peers.iter().map(|(address, report)| (Endpoint::clone(address), sentinel_id(report))).collect();
        let is_leaving = !list.has(address);
        let listed = &peers[usize::from(is_leaving)..];
        let is_complete = listed.len() >= if is_weak(Rule::Found) { list.majority() } else { list.members.len() };
        let with_roster = Vec::from_iter(peers.iter().filter_map(|(address, it)| Some((*address, it.roster?))));
        let agrees = |(_, it): &Peer<'_>| it.list.is(list) && !it.is_loading;
        match with_roster.first() {
            Some((_, first)) if with_roster.iter().any(|(_, roster)| roster.group != first.group) => {
                it.status.note(Reason::OtherData, with_roster.iter().map(|(address, _)| Endpoint::clone(address)));
            }
            Some((_, first)) => self.follow(first.group, list, &peers, own, it),
            None if own.report.is_dissolving || is_leaving => {}
            None if is_complete && !own.report.is_loading && peers[1..].iter().all(agrees) => {
                Member::found(list, &peers, it)
            }
            None => {
                let differing = peers.iter().filter(|(_, it)| !it.list.is(list) && it.version < own.report.version);
                differing.for_each(|(address, _)| it.status.note(Reason::ListsDiffer, [Endpoint::clone(address)]));
            }
        }
        it.housekeeping = Housekeeping::of(list, &peers, it.status.state == State::Founding);
        if is_leaving {
            it.status.state = State::Leaving;
            it.is_retiring = is_complete
                && listed.iter().all(|(_, it)| it.has_joined && it.list.is(list))
                && listed.iter().any(|(_, it)| it.leads);
            // A full sync would be of no use.
            it.step.take_if(|_| it.is_retiring);
        }
        let is_agreed = is_complete && peers.iter().all(|(_, it)| it.is_dissolving);
        if is_agreed && own.report.leads && own.report.is_current && own.is_replicated {
            it.step = Some(Step::SetReplicated(false));
        }
    }

    /// The leader that a standby is to follow. The Sentinels forget one that is down, and never see that of a replica.
    fn standby_leader(&self, now: u64, list: &GroupList, own: &Report) -> Option<Endpoint> {
        let is_replica = |member: &Endpoint| self.polls.report(now, member).is_some_and(|it| it.is_linked);
        let is_silent = |server: &Endpoint| self.polls.answer(now, server) == Some(&Answer::Unreachable);
        // The link to a host that has lost power looks sound until `repl-timeout`.
        let upstream =
            own.upstream.as_ref().filter(|it| !own.is_linked || is_replica(it) || list.has(it) && is_silent(it))?;
        // An operator may have given it another primary.
        let is_stranded = list.has(upstream) || is_silent(upstream);
        let leaders = self.reports(now, list).filter(|(_, it)| it.leads && it.is_current);
        let (leader, theirs) = leaders.max_by_key(|(_, it)| it.roster.map(|roster| roster.rank))?;
        // A group that was founded again must not replace what may be the last copy of the data.
        let continues = theirs.continues(own);
        let is_fresh = [leader, upstream].iter().all(|address| self.polls.is_answered_since(address, self.role.1));
        (is_stranded && continues && is_fresh && !leader.is(upstream)).then(|| leader.clone())
    }

    /// Some member knows a roster of this group.
    fn follow(&self, group: GroupId, list: &GroupList, peers: &[Peer<'_>], own: &Own, it: &mut Decision) {
        let (address, report) = peers[0];
        let rank = |report: &Report| report.roster.map(|roster| roster.rank);
        let newest = peers.iter().filter_map(|(_, it)| rank(it)).max();
        let leader = peers.iter().filter(|(_, it)| it.leads).max_by_key(|(_, it)| rank(it)).copied();
        // The first member of a former Sentinel deployment has only its own role to go by.
        let known = report.upstream.as_ref().filter(|_| report.is_current);
        it.status.primary = known.or(leader.map(|(leader, _)| leader)).cloned();
        let view = peers.iter().filter_map(|(_, it)| it.view()).max_by_key(|view| view.epoch).cloned();
        let own_role = report.upstream.as_ref().or(own.is_in_sync.then_some(address)).cloned();
        it.view = view.or(it.status.primary.clone().or(own_role).map(|primary| View { primary, epoch: 0 }));

        // The roster vouches for this server, which is the first, while it is in sync.
        let unproven = &peers[usize::from(own.is_in_sync)..];
        let foreign = Vec::from_iter(unproven.iter().copied().filter(|peer| has_other_data(*peer, group, list, peers)));
        for &(other, theirs) in &foreign {
            it.status.note(Reason::OtherData, [other.clone()]);
            // The Sentinel would repoint such a replica.
            it.members.retain(|(member, _)| !member.is(other) || theirs.upstream.is_none());
        }
        if foreign.iter().any(|(other, _)| other.is(address)) {
            return;
        }
        it.status.state = State::Joining;
        if it.status.primary.is_none() || report.leads && !report.is_current {
            it.status.state = State::Waiting;
            it.status.note(Reason::NoPrimary, []);
        } else if own.cannot_relay {
            it.status.note(Reason::NoGroupPort, it.status.primary.clone());
        }
        // The leader keeps the link of a replaced, dead member until `repl-timeout`.
        let impaired = own.impaired.iter().filter(|member| list.has(member));
        impaired.for_each(|member| it.status.note(Reason::Impaired, [member.clone()]));
        // An answer from before the last change of role may name the primary that has just been replaced.
        let is_fresh = |address: &Endpoint| self.polls.is_answered_since(address, self.role.1);
        if let Some((leader, theirs)) = leader.filter(|(leader, _)| !leader.is(address) && !report.follows(leader))
            && rank(theirs) == newest
            && !(report.leads && rank(report) == newest)
            && is_fresh(leader)
            && report.upstream.as_ref().is_none_or(is_fresh)
        {
            it.step = Some(Step::Follow(leader.clone()));
        }
    }

    /// All members have answered, and none knows a roster.
    fn found(list: &GroupList, peers: &[Peer<'_>], it: &mut Decision) {
        let (address, own) = peers[0];
        let (founder, theirs) = match founder::choose(list, peers) {
            Ok(founder) => founder,
            Err((reason, concerned)) => return it.status.note(reason, concerned),
        };
        it.status.state = State::Founding;
        it.view = Some(View { primary: founder.clone(), epoch: 0 });
        // Restarts can cost the founder its replication ID, and no Sentinel overrules a refusal before a roster.
        it.founder = (theirs.holds == Holds::Data || own.holds != Holds::Data).then(|| theirs.run_id.clone());
        let is_ready = |(member, report): &Peer<'_>| {
            let is_watched = report.sentinel.as_ref().is_some_and(|sentinel| sentinel.is_watching)
                && report.view().is_some_and(|view| view.primary.is(founder));
            is_watched && (member.is(founder) || report.follows(founder) && report.is_linked)
        };
        match (founder.is(address), &own.upstream) {
            (true, Some(_)) => it.step = Some(Step::Promote),
            (true, None) => it.may_found = peers.iter().all(is_ready),
            (false, _) => it.step = (!own.follows(founder)).then(|| Step::Follow(founder.clone())),
        }
    }

    /// Has `durability` on only while that delays no write for long. Leaves once the last roster is closed.
    fn settle_durability(&mut self, own: &Own, it: &mut Decision) {
        let is_standalone = self.membership().is_some_and(|stored| stored.is_standalone);
        self.is_attempting = is_standalone && if own.is_replicated { self.is_attempting } else { it.may_found };
        if own.report.is_dissolving {
            it.status.state = State::Dissolving;
            let is_recorded = own.is_replicated || own.is_switched_off;
            if own.roster_group.is_none() && is_recorded {
                it.step = Some(Step::Leave);
            } else if own.roster_group.is_some() && !own.is_replicated && !own.report.leads {
                // It was replaced before it could close the roster, and may have to try again.
                it.step = Some(Step::SetReplicated(true));
            }
        } else if !own.is_replicated && (!is_standalone || it.may_found || own.report.roster.is_some()) {
            it.step = Some(Step::SetReplicated(true));
        } else if self.is_attempting && !it.may_found && own.report.roster.is_none() {
            it.step.get_or_insert(Step::Withdraw);
        }
    }

    fn remember(&mut self, own: &Own, it: &Decision) {
        let Some(stored) = &mut self.stored else { return };
        stored.list.clone_from(self.newer.lasting(&own.report));
        stored.omits_save_points = it.housekeeping.omits_save_points.unwrap_or(stored.omits_save_points);
        stored.address = it.address.clone().or(stored.address.take());
        if own.is_in_sync || own.report.is_current {
            (stored.lineage, self.has_served) = (own.roster_group, true);
        }
        // After a restart without proof, the roster says why it does not serve, and how to recover.
        let has_copy = own.report.holds == Holds::Data && !own.report.is_loading;
        self.has_served |= has_copy && stored.lineage.is_some() && stored.lineage == own.roster_group;
        stored.is_restored &= stored.lineage.is_none();
        stored.list.members.iter().for_each(|member| stored.standbys.remove(member));
        stored.is_standalone &= own.roster_group.is_none() && own.report.upstream.is_none();
    }
}

/// Invariant 2: whether a full sync from the leader of `group` would destroy data that came from elsewhere.
fn has_other_data((address, report): Peer<'_>, group: GroupId, list: &GroupList, peers: &[Peer<'_>]) -> bool {
    // A replica may know a member under another address than the listed one.
    let is_related = |(other, theirs): &Peer<'_>| !other.is(address) && theirs.shares_history(report);
    let is_copy = report.upstream.as_ref().is_some_and(|upstream| list.has(upstream) || peers.iter().any(is_related));
    let is_ours = report.lineage == Some(group) || report.leads || report.is_current;
    report.holds == Holds::Data && !is_ours && !is_copy
}
