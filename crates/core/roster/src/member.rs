//! One server's part in the protocol: its copy, the newest roster that it knows, and whether it leads.
//!
//! ```text
//!   Idle ── promoted, or restarted as the roster's primary ──► Candidate ── its version is decided ──► Won
//!    ▲                                                            │                                     │ the role is primary
//!    ├──────────── not a member, or another server has won ◄──────┘                                     ▼
//!    ├──────────── a member has more ◄────────────────────────────────────────────────────────────── Comparing
//!    │                                                                                                  ▼ its copy is verified
//!    └──────────── learns another reign's version, or becomes a replica ◄──────────────────────────── Leading
//! ```
//!
//! # The contract with a driver
//!
//! 1. Calls are serialised, and the [`Moment`] of each is read inside that lock, its time before its offset.
//! 2. After each call, [`Member::unsaved`] is made durable (or the file removed) before anything else that the call has produced
//!    takes effect. Then [`Member::committed`] and [`Member::lease_until`] are published, before the lock is released.
//!    [`Member::limit_floor`] and [`Member::record_id`] precede the save.
//! 3. While [`Member::is_on`] and the server is a primary, a reply leaves only when the offset that it reveals is committed. If the
//!    lease has expired, it reveals the next byte of the stream too.
//! 4. Replies that are still held when the role changes, or when the mode is left without a last version, never leave.
//! 5. [`Member::discard_copy`] is called before data are replaced other than by the stream, or by a cut at [`Member::fork`].
//!
//! Debug builds assert this contract, here and in `replication::durability`. A message that begins with "precondition" blames the caller.

mod advance;
mod compare;
pub(crate) mod follow;
mod hear;
mod learn;
mod recover;
mod replace;
mod reseat;
pub(crate) mod status;
pub(crate) mod tail;

use newtypes::LogLevel;
use structures::random::Random;

use crate::health::Impairment;
use crate::history::History;
use crate::id::{CopyId, GroupId, ProcessId, Reign};
use crate::leader::{Ack, Leader, Leases, Terms};
use crate::peers::Peers;
use crate::placement::Place;
use crate::proposer::Proposer;
use crate::roster::{Announcement, Roster};
use crate::servers::{Listed, Servers, sentinel_of};
use crate::stalls::Stalls;
use crate::stored::{Found, Marks, Proof, Stored};
use crate::weaken::{Rule, is_weak};
use crate::witness::Request;
use compare::{Comparison, Premise, Provisional, Unverified};
use status::Reason;

/// After so many timeouts a replica gives up a takeover. Whoever asked for it has moved on by then.
const CANDIDACY_TIMEOUTS: u64 = 10;

/// The time and the end of the stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Moment {
    pub now: u64,
    pub end: u64,
}

/// The directives, and what else the server permits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Settings {
    /// A first roster needs the votes of at least so many witnesses. In a group, that is all of them.
    pub founding_witnesses: usize,
    pub is_replicated: bool,
    /// 0 if the directive is not set.
    pub min_copies: usize,
    pub timeout_ms: u32,
    /// False while a restarted primary has yet to show that no replica has newer data. A first roster would declare it complete.
    pub may_found: bool,
    /// `durability-recovery automatic`.
    pub recovers: bool,
    /// As a replica it may be promoted without a command.
    pub is_electable: bool,
    /// The server is a member of a `group`, where rules 22 to 25 apply, or of a shard with `cluster`, where 22 and 25 do.
    pub is_group: bool,
    /// The server is a cluster node.
    pub is_shard: bool,
}

/// `durability replicated`, with the defaults of the other directives.
impl Default for Settings {
    fn default() -> Settings {
        Settings {
            founding_witnesses: 1,
            is_replicated: true,
            min_copies: 1,
            timeout_ms: 1000,
            may_found: true,
            recovers: false,
            is_electable: true,
            is_group: false,
            is_shard: false,
        }
    }
}

/// The answer to a request to become the primary.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Promotion {
    /// No roster stands in the way.
    Now,
    /// The witnesses are asked. The role changes when [`Member::has_won`].
    Pending,
    Refused(Reason),
}

#[derive(Clone, Copy, Debug)]
struct Candidacy {
    reign: Reign,
    /// The primary to be replaced, if a roster is known.
    replaces: Option<CopyId>,
    /// That primary is alive, and is given a timeout to follow.
    is_planned: bool,
    /// No member is left, and this copy is to be the only one (rule 20).
    is_recovery: bool,
}

#[derive(Debug)]
enum State {
    Idle,
    Candidate(Candidacy),
    /// With the former primary, if that is to be dropped at once.
    Won {
        reign: Reign,
        is_forced: bool,
        failed: Option<CopyId>,
    },
    Comparing(Comparison),
    Leading(Box<Leader>),
}

/// See the head of this file.
#[derive(Debug)]
pub struct Member {
    settings: Settings,
    random: Random,
    process: ProcessId,
    stored: Stored,
    unverified: Option<Unverified>,
    provisional: Option<Provisional>,
    premise: Option<Premise>,
    /// When a replica last made the handshake with this server.
    greeted_at: Option<u64>,
    recovery: recover::Recovery,
    is_unsaved: bool,
    /// A stronger proof, and the offset up to which the disk has to satisfy it first.
    next_proof: Option<(Proof, u64)>,
    /// In a cluster the group is given by the shard.
    shard: Option<GroupId>,
    /// The last roster of another group that a witness or replica has shown.
    foreign: Option<Roster>,
    is_primary: bool,
    /// This primary has been replaced. It stays so even if its successor switches the mode off.
    is_deposed: bool,
    state: State,
    state_since: u64,
    /// What was committed when the last reign ended.
    last_committed: u64,
    /// See [`Member::known_committed`].
    known_committed: u64,
    /// See [`Member::set_cutting`].
    is_cutting: bool,
    /// The end of the stream at the start, or at the last tick at which this server could receive data.
    data_end: u64,
    proposer: Option<Proposer>,
    /// Since when a witness has shown an accepted proposal that would make this copy a member.
    unfinished_since: Option<u64>,
    peers: Peers,
    servers: Servers,
    link: follow::Link,
    leases: Leases,
    wants_announcement: bool,
    /// The mode was switched off during this reign. A directive that was off at the start does not count.
    wants_off: bool,
    drops: u64,
    /// The impairment that this server has detected itself.
    fault: Option<Impairment>,
    /// The duration of its last fsync, if acknowledgements wait for that.
    fsync_ms: u32,
    stalls: Stalls,
    /// The time of the first tick.
    loaded_at: Option<u64>,
    /// When this server last took over from a primary that handed over to it or asked to be replaced.
    handed_over_at: Option<u64>,
    /// When it last led replicas that were often late.
    suspected_at: Option<u64>,
    /// See [`Member::set_wall_clock`].
    unix_ms: u64,
    log: Vec<(LogLevel, String)>,
}

impl Member {
    /// A server that has loaded its data. `seed` must be fresh entropy, and `started` no earlier than the end of the previous
    /// process.
    pub fn new(
        stored: Option<Stored>,
        found: &Found<'_>,
        settings: Settings,
        is_primary: bool,
        seed: u64,
        started: u64,
    ) -> Member {
        let mut random = Random::new(seed);
        let (copy, history) = (CopyId(random.draw()), History::default());
        let fresh = Stored { copy, roster: None, proof: Proof::None, marks: Marks::default(), history };
        let mut member = Member {
            settings,
            process: ProcessId(random.draw()),
            random,
            unverified: None,
            provisional: None,
            premise: None,
            greeted_at: None,
            recovery: recover::Recovery::default(),
            is_unsaved: false,
            stored: stored.unwrap_or(fresh),
            next_proof: None,
            shard: None,
            foreign: None,
            is_primary,
            is_deposed: false,
            state: State::Idle,
            state_since: started,
            last_committed: 0,
            known_committed: 0,
            is_cutting: false,
            data_end: found.end,
            proposer: None,
            unfinished_since: None,
            peers: Peers::default(),
            servers: Servers::default(),
            link: follow::Link::default(),
            leases: Leases { last: None, earlier: started },
            wants_announcement: false,
            wants_off: false,
            drops: 0,
            fault: None,
            fsync_ms: 0,
            stalls: Stalls::default(),
            loaded_at: None,
            handed_over_at: None,
            suspected_at: None,
            unix_ms: 0,
            log: Vec::new(),
        };
        member.load_history(found);
        if let Some(roster) = member.roster() {
            member.premise = (is_primary && roster.witnesses.is_empty()).then_some(Premise::LastRoster(roster.rank()));
            member.unverified = Some(Unverified::default());
            if is_primary {
                member.inherit(found.end);
            }
        }
        if member.stored.roster.is_some() && !member.stored.survives(found) {
            if member.is_member() {
                member.warn(
                    "this server may have lost acknowledged writes in its restart, and no longer counts as in sync",
                );
            }
            member.discard_copy(started);
        }
        debug_assert!(!member.is_member() || member.stored.survives(found), "rule 7: a member restarts with a proof");
        if member.roster().is_some() && !settings.is_replicated {
            member.warn(
                "the configuration says async, but this server's shard is in the mode, and stays in it. To switch it off, run \
                 CONFIG SET durability async, on the primary first",
            );
        }
        if matches!(member.stored.proof, Proof::Saved { .. }) {
            member.set_proof(Proof::None);
        }
        member
    }

    /// The newest roster known, unless it has switched the mode off.
    pub fn roster(&self) -> Option<&Roster> {
        self.stored.roster.as_ref().filter(|roster| roster.is_active)
    }

    /// Whether the server takes part. A roster binds it whatever its directive says.
    pub fn is_on(&self) -> bool {
        self.settings.is_replicated || self.roster().is_some() || self.is_deposed
    }

    /// Whether this copy holds every committed write, by the newest roster known.
    pub fn is_member(&self) -> bool {
        self.roster().is_some_and(|roster| roster.members.contains(&self.stored.copy)) && !self.is_behind()
    }

    /// Whether this server is the primary of the newest roster known, in a reign of this process.
    pub fn leads(&self) -> bool {
        matches!(self.state, State::Leading(_))
    }

    /// Whether this server leads, and its commits wait for that copy.
    pub fn awaits(&self, copy: CopyId) -> bool {
        let State::Leading(leader) = &self.state else { return false };
        self.terms().is_some_and(|terms| leader.awaited(terms).any(|it| it == copy))
    }

    /// Whether this copy has decided the version that switches the mode off.
    fn has_closed(&self) -> bool {
        self.stored.roster.as_ref().is_some_and(|it| !it.is_active && it.primary == self.stored.copy)
    }

    /// False for a primary that does not lead. Its stream still grows, by the hellos of Sentinels.
    fn can_receive_data(&self) -> bool {
        !self.is_primary || !self.is_on() || self.leads()
    }

    /// Whether the directive may be turned off. Otherwise that would give up a complete copy, or open a primary that cannot lead.
    pub fn may_turn_off(&self) -> bool {
        self.leads() || self.roster().is_none() || !self.is_primary && !self.is_member()
    }

    /// Whether the mode is off, and all witnesses that answer have recorded that.
    pub fn is_switched_off(&self, now: u64) -> bool {
        !self.is_on() && self.stored.roster.as_ref().is_none_or(|last| self.peers.have_learned(now, last))
    }

    /// Whether a replica is to change its role now.
    pub fn has_won(&self) -> bool {
        matches!(self.state, State::Won { .. })
    }

    /// The offset up to which replies may leave. It can go down.
    pub fn committed(&self) -> u64 {
        match &self.state {
            State::Leading(leader) => leader.committed,
            _ if self.is_on() => self.last_committed,
            _ => u64::MAX,
        }
    }

    /// Until when no other server can have committed a write.
    pub fn lease_until(&self) -> u64 {
        match (&self.state, self.terms()) {
            (State::Leading(leader), Some(terms)) => leader.lease_until(terms),
            _ if self.is_on() => 0,
            _ => u64::MAX,
        }
    }

    fn terms(&self) -> Option<Terms<'_>> {
        terms(&self.stored, &self.proposer, self.settings, &self.servers)
    }

    /// How many copies a commit needs (rule 2).
    pub fn min_copies(&self) -> usize {
        self.copies_needed(self.roster().map_or(usize::MAX, |roster| roster.witnesses.len()))
    }

    fn copies_needed(&self, seats: usize) -> usize {
        self.servers.copies_needed(seats, self.servers.least_copies(&self.stored, self.settings.min_copies))
    }

    fn timeout(&self) -> u64 {
        self.roster().map_or(self.settings.timeout_ms, |roster| roster.timeout_ms).into()
    }

    // --- what the driver takes

    /// What has to be on disk, if it has changed since [`Member::saved`].
    pub fn unsaved(&self) -> Option<&Stored> {
        self.is_unsaved.then_some(&self.stored)
    }

    pub fn stored(&self) -> &Stored {
        &self.stored
    }

    /// Whether this replica waits for the witnesses to make it the primary.
    pub fn is_taking_over(&self) -> bool {
        !self.is_primary && !matches!(self.state, State::Idle)
    }

    pub fn saved(&mut self) {
        let marks = &self.stored.marks;
        debug_assert!(!self.leads() || !self.is_unverified(), "rule 9: a leader is verified");
        debug_assert!(!self.leads() || marks.inherited.is_none(), "rule 15: a leader is compared by its whole stream");
        debug_assert!(!self.leads() || !marks.is_doubtful, "rule 22: a leader is not doubtful");
        debug_assert!(marks.former != Some(self.stored.copy), "rule 13: a former copy ID is not in use");
        debug_assert!(!self.leads() || self.is_member(), "rule 5: a leader is a member");
        self.is_unsaved = false;
    }

    pub fn take_log(&mut self) -> Vec<(LogLevel, String)> {
        std::mem::take(&mut self.log)
    }

    /// The requests for all cluster nodes, by node ID.
    pub fn take_requests(&mut self) -> Vec<(String, Request)> {
        self.peers.take_requests()
    }

    /// The request for one Sentinel.
    pub fn take_request(&mut self, name: &str) -> Option<Request> {
        self.peers.take_request(name)
    }

    /// Whether a request has been queued since [`Member::take_summons`].
    pub fn has_new_requests(&self) -> bool {
        self.peers.has_news
    }

    /// Whether the Sentinels are to be asked to call.
    pub fn take_summons(&mut self, now: u64) -> bool {
        std::mem::take(&mut self.peers.has_news) && self.peers.has_requests(now)
    }

    /// Whether the stream needs a heartbeat.
    pub fn wants_heartbeat(&self) -> bool {
        self.wants_announcement || matches!(&self.state, State::Leading(leader) if leader.wants_heartbeat)
    }

    /// The driver appends a heartbeat now. It is to carry what is returned.
    pub fn heartbeat(&mut self, at: Moment) -> Option<Announcement> {
        let mut resign = [].into();
        if let State::Leading(leader) = &mut self.state {
            debug_assert!(self.is_primary, "precondition: a change of the role is reported before the next heartbeat");
            resign = leader.asked_to_resign.clone();
            leader.observe(at);
            leader.wants_heartbeat = false;
        }
        let roster = self.stored.roster.as_ref().filter(|_| std::mem::take(&mut self.wants_announcement))?;
        Some(Announcement { roster: roster.clone(), resign })
    }

    /// The committed offset, if the heartbeat that the driver appends now is to carry it in place of an announcement.
    pub fn commit_report(&mut self, at: Moment) -> Option<u64> {
        let timeout = self.timeout();
        let State::Leading(leader) = &mut self.state else { return None };
        leader.owes_commit_report(at.now, timeout).then(|| {
            leader.reported_at = at.now;
            leader.committed.min(at.end)
        })
    }

    // --- events

    /// The wall clock only orders resumptions that do not know of each other (rule 22).
    pub fn set_wall_clock(&mut self, unix_ms: u64) {
        self.unix_ms = unix_ms;
    }

    /// The periodic work, about ten times a second.
    pub fn tick(&mut self, at: Moment) {
        debug_assert!(at.now >= self.state_since, "precondition: the time is read inside the lock");
        self.loaded_at.get_or_insert(at.now);
        self.stalls.tick(at.now);
        if self.can_receive_data() {
            self.data_end = at.end;
        }
        if let (State::Leading(leader), Some(terms)) =
            (&mut self.state, terms(&self.stored, &self.proposer, self.settings, &self.servers))
        {
            leader.tick(at, terms);
        }
        let waited = at.now.saturating_sub(self.state_since);
        if matches!(self.state, State::Candidate(_)) && !self.is_primary && waited > CANDIDACY_TIMEOUTS * self.timeout()
        {
            self.warn("takeover given up: no majority of the witnesses has answered");
            self.enter(at.now, State::Idle);
        }
        self.review_behind(at.now);
        self.reseat(at);
        self.recover(at);
        self.advance(at);
        self.review(at);
    }

    /// This primary has not sent to a replica, or not read from it, since the last tick. That time does not make it late (rule 3).
    pub fn excuse(&mut self, copy: CopyId) {
        if let State::Leading(leader) = &mut self.state {
            leader.excuse(copy);
        }
    }

    /// The directive is about to be set to `async`. If a roster binds this server, that counts as a change even if it is none.
    pub fn expect_switch_off(&mut self) {
        self.settings.is_replicated |= self.roster().is_some();
    }

    /// Switches the mode off, unless a roster is in force. The driver then changes the directive. Witnesses may have
    /// accepted a first roster, which lists only this copy. It keeps its ID, so a later attempt can complete that.
    pub fn withdraw(&mut self, now: u64) -> bool {
        if self.roster().is_some() {
            return false;
        }
        self.settings.is_replicated = false;
        self.enter(now, State::Idle);
        self.peers.restart_requests();
        true
    }

    /// Applies changed directives. Returns true if the server has left the mode without a last version.
    pub fn configure(&mut self, at: Moment, settings: Settings) -> bool {
        // A primary that enters the mode keeps the writes since its last tick.
        if self.can_receive_data() {
            self.data_end = at.end;
        }
        let before = std::mem::replace(&mut self.settings, settings);
        let turns_off = before.is_replicated && !settings.is_replicated;
        self.wants_off = !settings.is_replicated && (self.wants_off || turns_off);
        let leaves = turns_off && !self.leads();
        if leaves {
            if self.roster().is_some() {
                self.warn("this server has left its shard; writes to it are no longer protected");
            }
            self.leave(at.now);
        }
        self.advance(at);
        self.review(at);
        leaves
    }

    /// The cluster shard and ID of this node, and the ID and place of every node. A node that has changed its shard starts anew.
    pub fn set_cluster(&mut self, now: u64, shard: GroupId, own_name: String, nodes: Vec<(String, Place)>) {
        self.peers.set_nodes(own_name, nodes);
        let known = self.shard.replace(shard).or(self.stored.roster.as_ref().map(|roster| roster.group));
        if known.is_some_and(|known| known != shard) {
            self.leave(now);
        }
    }

    /// Whether all nodes of this server's cluster vote, and not only its primaries.
    pub fn set_all_vote(&mut self, now: u64, all_vote: bool) {
        self.peers.set_all_vote(now, all_vote);
    }

    /// The number of nodes in this server's shard.
    pub fn set_shard_size(&mut self, nodes: usize) {
        self.servers.shard_size = nodes;
    }

    /// The list of this server's group. `scales_copies`: `durability-min-copies` is not set.
    pub fn set_list(&mut self, listed: Vec<Listed>, scales_copies: bool) {
        let seats = || self.stored.roster.iter().flat_map(|roster| &roster.witnesses);
        let is_in_use = |id: &str| self.peers.has_sentinel(id) || seats().any(|seat| sentinel_of(&seat.name) == id);
        self.servers.set_list(listed, is_in_use);
        self.servers.scales_copies = scales_copies;
    }

    /// The group that [`Member::set_cluster`] has named.
    pub fn shard(&self) -> Option<GroupId> {
        self.shard
    }

    /// A replica has acknowledged.
    pub fn acknowledged(&mut self, at: Moment, ack: Ack) {
        if let (State::Leading(leader), Some(terms)) =
            (&mut self.state, terms(&self.stored, &self.proposer, self.settings, &self.servers))
        {
            if leader.wants_observation() {
                leader.observe(at);
            }
            leader.acknowledged(at, ack, terms);
            self.advance(at);
        }
    }

    /// A replica has received the stream up to this offset, which is inside an operation.
    pub fn arrived(&mut self, at: Moment, copy: CopyId, offset: u64) {
        if let (State::Leading(leader), Some(terms)) =
            (&mut self.state, terms(&self.stored, &self.proposer, self.settings, &self.servers))
        {
            leader.arrived(at, copy, offset, terms);
        }
    }

    /// The server has become a primary, or has been pointed at a primary.
    pub fn role_changed(&mut self, at: Moment, is_primary: bool) {
        if let State::Leading(leader) = &mut self.state {
            leader.end = at.end;
        }
        if !(is_primary && self.has_won()) {
            self.enter(at.now, State::Idle);
        }
        (self.is_primary, self.is_deposed) = (is_primary, false);
        self.premise = None;
        self.recovery.role_changed(is_primary);
        if is_primary {
            self.last_committed = 0;
            if self.is_unverified() {
                self.inherit(at.end);
            }
        }
        self.link.redirect();
        self.advance(at);
    }

    /// Somebody wants this server to be the primary (rule 5).
    pub fn take_over(&mut self, at: Moment, is_planned: bool) -> Promotion {
        let Some(roster) = self.roster() else {
            self.is_deposed = false;
            return Promotion::Now;
        };
        match self.state {
            State::Leading(_) => return Promotion::Now,
            State::Candidate(_) | State::Won { .. } | State::Comparing(_) => return Promotion::Pending,
            State::Idle if !self.is_member() || self.is_cutting => return Promotion::Refused(Reason::NotMember),
            State::Idle if roster.witnesses.is_empty() && roster.primary != self.stored.copy => {
                return Promotion::Refused(Reason::NoWitnesses);
            }
            State::Idle => self.stand(at.now, is_planned),
        }
        self.advance(at);
        Promotion::Pending
    }

    /// This primary is about to hand over to a member. A roster without witnesses has to name the successor itself.
    pub fn hand_over(&mut self, at: Moment, to: CopyId) {
        let Some(roster) = self.roster().filter(|roster| roster.witnesses.is_empty() && roster.members.contains(&to))
        else {
            return;
        };
        if matches!(self.state, State::Leading(_)) {
            let next = Roster { primary: to, ..roster.next() };
            let reign = Reign(self.random.draw());
            self.enter(at.now, State::Idle);
            self.is_primary = false;
            self.learn(at, &Roster { reign, ..next });
        }
    }

    /// `DURABILITY FORCE`: this copy becomes the only member, in a generation that outranks all known ones. The wall clock orders
    /// it after those that this server has never heard of. Witnesses are added as they answer.
    pub fn force(&mut self, at: Moment, unix_ms: u64) {
        let own = self.stored.roster.as_ref();
        let is_confirmed = own.is_some_and(|own| self.peers.confirm(at.now, own));
        let known = self.foreign.as_ref().filter(|_| !is_confirmed).or(own);
        let group = self.shard.or(known.map(|known| known.group)).unwrap_or(GroupId(self.random.draw()));
        let generation = known.map_or(0, |known| known.generation + 1).max(unix_ms);
        let reign = Reign(self.random.draw());
        let roster = Roster { generation, ..self.first_roster(group, reign) };
        self.warn(&format!("this copy is declared complete by DURABILITY FORCE, in generation {generation}"));
        self.enter(at.now, State::Won { reign, is_forced: true, failed: None });
        (self.stored.roster, self.foreign, self.is_unsaved) = (Some(roster), None, true);
        (self.unverified, self.provisional, self.premise, self.stored.marks) = (None, None, None, Marks::default());
        self.peers.restart_requests();
        self.advance(at);
    }

    /// The data are about to be replaced, or may differ from the stream: the server goes on as a newcomer.
    pub fn discard_copy(&mut self, now: u64) {
        let Marks { former, rejected, inherited, proposed, had_three, .. } = self.stored.marks;
        // An ID that has acknowledged may have been added without knowing it.
        let is_likelier =
            |roster: &Roster, former: &CopyId| roster.members.contains(former) || self.link.acked.is_none();
        let me = self.stored.copy;
        let former = self
            .roster()
            .map(|it| former.filter(|copy| !it.members.contains(&me) && is_likelier(it, copy)).unwrap_or(me));
        self.stored.marks = Marks { former, rejected, inherited, proposed, had_three, ..Marks::default() };
        (self.stored.copy, self.stored.proof, self.next_proof) = (CopyId(self.random.draw()), Proof::None, None);
        self.is_unsaved |= self.stored.roster.is_some();
        (self.link.acked, self.unverified, self.provisional, self.premise) = (None, None, None, None);
        self.enter(now, State::Idle);
    }

    /// A full sync is about to replace the data. False if that would destroy a member's copy for a leader that is no longer one.
    pub fn replace_data(&mut self, now: u64) -> bool {
        let is_current = self.roster().is_some_and(|roster| self.link.reign == Some(roster.reign));
        let may = !self.is_member() || is_current && matches!(self.state, State::Idle) || is_weak(Rule::Follow);
        if may {
            self.discard_copy(now);
            self.forget_history();
        }
        may
    }

    /// From now on writes may be stored no better than this.
    pub fn limit_proof(&mut self, limit: &Proof) {
        self.next_proof.take_if(|(proof, _)| proof != limit);
        if self.stored.proof != *limit {
            self.set_proof(self.stored.proof.weaker(limit));
        }
    }

    /// Says how writes are stored from now on, and up to which offset the disk already satisfies that.
    pub fn stores(&mut self, at: Moment, wanted: &Proof, level: u64) {
        debug_assert!(
            !matches!(wanted, Proof::Saved { .. }),
            "precondition: a snapshot is a proof only at the shutdown"
        );
        if self.stored.proof == *wanted || self.roster().is_none() {
            self.next_proof = None;
            return;
        }
        self.next_proof.take_if(|(proof, _)| proof != wanted);
        let (_, needed) = self.next_proof.get_or_insert_with(|| (wanted.clone(), at.end));
        let proof = if level >= *needed { wanted.clone() } else { self.stored.proof.weaker(wanted) };
        self.set_proof(proof);
    }

    /// The process is ending, and will acknowledge nothing more.
    pub fn shut_down(&mut self, at: Moment, proof: Option<Proof>) {
        if let State::Leading(leader) = &mut self.state {
            leader.end = at.end;
        }
        self.enter(at.now, State::Idle);
        if let Some(proof) = proof.filter(|_| self.roster().is_some()) {
            self.set_proof(proof);
        }
    }

    /// Whether the copies are listed by address and are their own witnesses, as rules 23 and 24 need. A shard's are not.
    fn has_member_list(&self) -> bool {
        self.settings.is_group && !self.settings.is_shard
    }

    // --- transitions

    fn set_proof(&mut self, proof: Proof) {
        // The next process would not remember the comparison. A group repeats it, and needs the copy ID (rule 25).
        let proof = if self.is_behind() && !self.settings.is_group { Proof::None } else { proof };
        self.is_unsaved |= self.stored.proof != proof;
        self.stored.marks.floor.take_if(|_| !proof.is_aof());
        self.stored.proof = proof;
    }

    /// This primary does not lead yet, and its stream ends at `end`.
    fn inherit(&mut self, end: u64) {
        let earlier = self.stored.marks.inherited.filter(|_| !is_weak(Rule::Inherited));
        (self.stored.marks.inherited, self.is_unsaved) = (Some(earlier.map_or(end, |it| it.min(end))), true);
    }

    fn warn(&mut self, text: &str) {
        self.log.push((LogLevel::Warning, format!("Durability: {text}")));
    }

    fn enter(&mut self, now: u64, state: State) {
        if let State::Leading(leader) = &self.state {
            self.last_committed = leader.committed.min(leader.end);
            self.known_committed = self.known_committed.max(self.last_committed);
        }
        if let State::Leading(leader) = &state {
            let is_decided = self.roster().is_some_and(|roster| roster.reign == leader.reign);
            debug_assert!(self.is_primary && is_decided, "rule 5: a reign begins on a primary, after its decision");
            debug_assert!(matches!(self.state, State::Comparing(_)), "rule 13: a comparison precedes each reign");
        }
        (self.state, self.state_since, self.proposer, self.wants_announcement) = (state, now, None, false);
        self.wants_off = false;
    }

    /// Forgets the group.
    fn leave(&mut self, now: u64) {
        self.discard_copy(now);
        (self.stored.roster, self.foreign, self.is_deposed, self.last_committed) = (None, None, false, 0);
        (self.link.reign, self.stored.marks) = (None, Marks::default());
        self.forget_history();
        self.peers.forget_answers();
    }

    fn stand(&mut self, now: u64, is_planned: bool) {
        let (reign, replaces) = (Reign(self.random.draw()), self.roster().map(|roster| roster.primary));
        self.enter(now, State::Candidate(Candidacy { reign, replaces, is_planned, is_recovery: false }));
    }

    fn first_roster(&self, group: GroupId, reign: Reign) -> Roster {
        Roster {
            group,
            generation: 1,
            version: 1,
            reign,
            primary: self.stored.copy,
            timeout_ms: self.settings.timeout_ms,
            members: [self.stored.copy].into(),
            witnesses: [].into(),
            is_active: true,
        }
    }
}

/// A free function, so that the leader can be borrowed beside it.
fn terms<'a>(
    stored: &'a Stored,
    proposer: &'a Option<Proposer>,
    settings: Settings,
    servers: &Servers,
) -> Option<Terms<'a>> {
    let proposal = proposer.as_ref().and_then(Proposer::own);
    stored.roster.as_ref().map(|roster| Terms {
        roster,
        proposal,
        min_copies: servers.copies_needed(roster.witnesses.len(), servers.least_copies(stored, settings.min_copies)),
        had_three: stored.marks.had_three,
        is_group: settings.is_group,
        is_large: servers.voters(roster.witnesses.len()) >= 5 && !is_weak(Rule::Keep),
    })
}
