//! A failover, from the attempt to the new primary.
//!
//! ```text
//!   None ─ODOWN, or asked for─► WaitStart ─elected─► SelectReplica ─chosen─► SendOrder ─sent─► WaitPromotion
//!    ▲                             │ not elected         │ none good            │ timeout         │ INFO: role:master
//!    ├─────────── abort ◄──────────┴─────────────────────┴──────────────────────┴── timeout ──────┤
//!    │                                                                                            ▼
//!    └── switch: the promoted one is the group's primary ◄── UpdateConfig ◄─done or timeout─ ReconfReplicas
//! ```
//!
//! An elected leader that hears of votes in a later epoch before it has given the order leaves it to the next leader, where
//! the original promotes a second replica.
//!
//! Up to the promotion a failover can be aborted; from then on it ends. The promoted replica's INFO is the point of no
//! return: there the configuration gets the failover's epoch, and the next hellos carry it.
//!
//! Three ways in: *elected* after ODOWN; *forced* by `SENTINEL FAILOVER`, without asking others; *coordinated*, elected
//! although the primary lives. The last two are *planned*: a primary that lives [hands over](crate::hand_over).
//!
//! An order whose connection broke before the replica has said what became of it is given again, as long as nobody else
//! has begun a later failover; the original waits in vain until the failover's time is over.
//!
//! After an attempt the next one waits for twice the failover timeout, on the candidate and on its voters. Redis always does; here
//! there are three exceptions:
//!
//! - An election without a known winner is repeated after a random delay, once enough Sentinels can be reached.
//! - A voter whose candidate has gone down without announcing a new primary waits only for the time of an election.
//! - A leader that found no replica to promote begins again as soon as there is one.
//!
//! There is also a random delay before the first attempt after a [crash](crate::crash), which all Sentinels see at the same moment.

use newtypes::LogLevel;

use crate::crash::Requirement;
use crate::event::{Action, ConnId, ConnKind, Outbox};
use crate::hand_over::Plan;
use crate::instance::{GroupId, Instance, InstanceId, Ms, Reconf, Role};
use crate::machine::Sentinel;
use crate::select::Candidates;
use crate::succession::Verdict;
use crate::text::text;
use crate::vote::DESYNC;

/// How long a group without a fit replica is left alone.
const FIND_AGAIN: Ms = 5_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    #[default]
    None,
    WaitStart,
    SelectReplica,
    SendOrder,
    WaitPromotion,
    ReconfReplicas,
    UpdateConfig,
}

impl State {
    /// As `failover-state` shows it.
    pub fn name(self) -> &'static str {
        match self {
            State::None => "none",
            State::WaitStart => "wait_start",
            State::SelectReplica => "select_slave",
            State::SendOrder => "send_slaveof_noone",
            State::WaitPromotion => "wait_promotion",
            State::ReconfReplicas => "reconf_slaves",
            State::UpdateConfig => "update_config",
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    #[default]
    Elected,
    Forced,
    Coordinated,
}

#[derive(Debug, Default)]
pub(crate) struct Failover {
    pub state: State,
    pub state_since: Ms,
    pub mode: Mode,
    pub epoch: u64,
    /// When the last attempt was made, or will be: the lot is added.
    pub started_at: Option<Ms>,
    /// The primary's process has died, as far as anybody could see.
    after_death: bool,
    /// What an early failover demands of the replica.
    pub requirement: Requirement,
    /// The last attempt found nobody to promote.
    lacked: bool,
    /// The last attempt found only empty replicas. If one of them then syncs, the primary is back.
    found_only_empty: bool,
    /// The last election had no known winner.
    repeats: bool,
    delay_logged: Option<Ms>,
    /// The lot: no attempt before.
    pub not_before: Option<Ms>,
    pub promoted: Option<InstanceId>,
    chosen_runid: Option<Vec<u8>>,
    /// The connection on which the replica was told to be a primary.
    ordered_on: Option<ConnId>,
    /// What a planned failover asks of the primary.
    pub plan: Plan,
}

/// How long the end of a failover waits for the former primary to answer.
const LAST_WORD: Ms = 1_000;

impl Failover {
    pub fn in_progress(&self) -> bool {
        self.state != State::None
    }

    /// The promoted replica is known to serve as primary.
    pub fn is_promoted(&self) -> bool {
        self.state >= State::ReconfReplicas
    }

    pub fn waits_for_promotion(&self) -> bool {
        self.state == State::WaitPromotion
    }

    /// Asked for by a person, and the primary is to have its part in it.
    pub fn is_planned(&self) -> bool {
        self.mode != Mode::Elected && !self.plan.cuts_off
    }

    /// The primary's clients may be paused.
    pub fn holds_writes_back(&self) -> bool {
        let begun = self.mode != Mode::Elected;
        self.in_progress() && begun && self.state <= State::WaitPromotion
    }

    /// As after a reset: the next attempt may come at once.
    pub fn clear(&mut self) {
        *self = Failover { epoch: self.epoch, ..Failover::default() };
    }
}

impl Sentinel {
    pub(crate) fn enter(&mut self, id: GroupId, state: State) {
        if cfg!(debug_assertions) {
            self.check_transition(id, state);
        }
        let now = self.now;
        let failover = &mut self.group_mut(id).failover;
        failover.state = state;
        failover.state_since = now;
        self.hurry();
    }

    /// Starts one if the primary is ODOWN and the last attempt is long enough ago. True if it did.
    pub(crate) fn start_failover_if_needed(&mut self, id: GroupId, out: &mut Outbox) -> bool {
        let group = self.group(id);
        if !self.instance(group.primary).o_down || group.failover.in_progress() {
            return false;
        }
        // A minority would only raise the epoch. When its partition ends, it needs time to see that the primary is up.
        if group.failover.repeats && 1 + self.reachable_voters(id).count() < self.needed_votes(id) {
            self.group_mut(id).failover.not_before = Some(self.now + 2 * self.periods.ping);
            return false;
        }
        if group.failover.not_before.is_some_and(|at| self.now < at) {
            return false;
        }
        let wait = group.failover_timeout.saturating_mul(2);
        let wait = if self.member.is_some() { crate::member::RETRY_MS } else { wait };
        let wait = if self.has_lost_candidate(id) { wait.min(self.periods.election) } else { wait };
        let has_found = group.failover.lacked && self.now - group.failover.state_since > FIND_AGAIN;
        // A primary that has just returned makes its replicas fit again a moment before its SDOWN ends.
        let primary = self.instance(group.primary);
        let is_fed = |replica: &Instance| replica.primary_link_up && self.follows(replica, primary);
        let has_fed = group.failover.found_only_empty && self.reachable(id).any(is_fed);
        let is_back = primary.role_reported == Role::Primary
            && !group.succession.verdict.is_lost()
            && !self.cannot_lead(primary)
            && (has_fed || primary.info_refresh.is_some_and(|at| self.now - at < self.periods.ping));
        let has_current = || self.reachable(id).any(|replica| self.requirement(id).is_met_by(replica));
        let has_successor = || self.candidate(id, false).is_some() && has_current() || self.has_leading_replica(id);
        let has_last_resort = || !self.is_durable(id) && self.has_last_resort(id) && has_current();
        if has_found && !is_back && (has_successor() || has_last_resort() || self.is_stranded(primary)) {
            self.start_failover(id, Mode::Elected, out);
            return true;
        }
        if let Some(started) = group.failover.started_at.filter(|started| self.now - started < wait) {
            if group.failover.delay_logged != Some(started) {
                self.group_mut(id).failover.delay_logged = Some(started);
                let at = self.unix_ms + (started + wait - self.now);
                let what = "Next failover delay: I will not start a failover before ";
                self.log_step(LogLevel::Notice, text!(what, calendar(at).as_str()), out);
            }
            return false;
        }
        self.start_failover(id, Mode::Elected, out);
        true
    }

    pub(crate) fn start_failover(&mut self, id: GroupId, mode: Mode, out: &mut Outbox) {
        let (begun, started_at) = (self.now, self.now + self.chance(DESYNC) as Ms);
        // A hello or an edited file can have a configuration epoch above the current one.
        self.current_epoch = self.current_epoch.max(self.group(id).config_epoch) + 1;
        let epoch = self.current_epoch;
        self.saving.dirty = true;
        let requirement = if mode == Mode::Elected { self.requirement(id) } else { Requirement::None };
        let group = self.group_mut(id);
        let (after_death, delay_logged) = (group.dead_agreed, group.failover.delay_logged);
        let plan = Plan::begun_at(begun);
        let started_at = Some(started_at);
        group.failover =
            Failover { mode, epoch, started_at, after_death, requirement, delay_logged, plan, ..Failover::default() };
        self.enter(id, State::WaitStart);
        let primary = self.group(id).primary;
        self.notify_text(LogLevel::Warning, "+new-epoch", primary, text!(epoch), out);
        self.notify(LogLevel::Warning, "+try-failover", primary, "", out);
    }

    pub(crate) fn step_failover(&mut self, id: GroupId, out: &mut Outbox) {
        let state = self.group(id).failover.state;
        if matches!(state, State::SelectReplica | State::SendOrder) && self.is_overtaken(id) {
            return self.abort_failover(id, "-failover-abort-not-elected", out);
        }
        if state <= State::WaitPromotion && self.has_lost_chosen(id) {
            self.abort_failover(id, "-failover-abort-no-good-slave", out);
            self.group_mut(id).failover.lacked = true;
            return;
        }
        match state {
            State::None | State::UpdateConfig => {}
            State::WaitStart => self.wait_start(id, out),
            State::SelectReplica => self.select_replica(id, out),
            State::SendOrder => self.send_order(id, out),
            State::WaitPromotion => self.wait_promotion(id, out),
            State::ReconfReplicas => self.reconf_replicas(id, out),
        }
    }

    /// Whether somebody has voted in a later epoch: whoever leads there may be about to promote another replica.
    pub(crate) fn is_overtaken(&self, id: GroupId) -> bool {
        let group = self.group(id);
        let epoch = group.failover.epoch;
        let mut others = group.sentinels.values().map(|id| self.instance(*id));
        group.leader_epoch > epoch || others.any(|other| other.vote.is_some() && other.vote_epoch > epoch)
    }

    fn wait_start(&mut self, id: GroupId, out: &mut Outbox) {
        let failover = &self.group(id).failover;
        if failover.mode == Mode::Elected && failover.after_death && !self.primary_of(id).s_down {
            // Started anew: nobody has been elected, so it goes on.
            self.abort_failover(id, "-failover-abort-not-elected", out);
            self.group_mut(id).failover.started_at = None;
            return;
        }
        let epoch = self.group(id).failover.epoch;
        let winner = self.leader(id, epoch, out);
        let elected = winner.as_ref().is_some_and(|leader| leader.eq_ignore_ascii_case(&self.myid));
        let group = self.group(id);
        let forced = group.failover.mode == Mode::Forced && self.vote_is_durable(id);
        if !elected && !forced {
            let timeout = self.periods.election.min(group.failover_timeout);
            if self.is_split(id, epoch) || self.now - group.failover.started_at.unwrap_or(self.now) > timeout {
                self.abort_failover(id, "-failover-abort-not-elected", out);
                let lot = self.now + self.chance(DESYNC) as Ms;
                let group = self.group_mut(id);
                // A candidate that has our vote in a later epoch is winning, and another attempt would only stop it.
                if winner.is_none() && group.leader_epoch <= epoch {
                    let failover = &mut group.failover;
                    (failover.started_at, failover.not_before, failover.repeats) = (None, Some(lot), true);
                }
            }
            return;
        }
        let primary = group.primary;
        self.notify(LogLevel::Warning, "+elected-leader", primary, "", out);
        let now = self.now;
        self.group_mut(id).failover.plan.announced_at(now);
        if self.simulate.crash_after_election {
            return self.simulated_crash(out);
        }
        self.begin_selection(id, out);
    }

    pub(crate) fn begin_selection(&mut self, id: GroupId, out: &mut Outbox) {
        self.enter(id, State::SelectReplica);
        let primary = self.group(id).primary;
        self.notify(LogLevel::Warning, "+failover-state-select-slave", primary, "", out);
        self.ask_candidates(id, out);
    }

    fn select_replica(&mut self, id: GroupId, out: &mut Outbox) {
        let chosen = match self.choose(id, self.group(id).failover.state_since) {
            Candidates::Waiting => return,
            Candidates::Chosen(chosen) => chosen,
            Candidates::OnlyEmpty => {
                let what = "No reachable replica has this deployment's data: waiting for the primary to return. To \
                            discard its data instead, run SENTINEL FAILOVER ";
                self.log(LogLevel::Warning, text!(what, self.group(id).name, " FORCE"), out);
                self.group_mut(id).failover.found_only_empty = true;
                None
            }
        };
        let elected = self.group(id).failover.mode == Mode::Elected;
        let in_place = elected && self.has_last_replica_at_primary(id, chosen);
        if in_place {
            let primary = self.group(id).primary;
            let what =
                " is the replica with the most of this deployment's data, and is promoted at the primary's address";
            self.log(LogLevel::Warning, text!(self.described(primary), what), out);
        }
        let Some(replica) = chosen.filter(|_| !in_place) else {
            if in_place || elected && self.is_stranded(self.primary_of(id)) {
                self.send_replicaof(self.group(id).primary, None, out);
            }
            self.abort_failover(id, "-failover-abort-no-good-slave", out);
            let failover = &mut self.group_mut(id).failover;
            failover.lacked = elected;
            // A manual failover that has changed nothing delays no other.
            failover.started_at.take_if(|_| !elected);
            return;
        };
        self.notify(LogLevel::Warning, "+selected-slave", replica, "", out);
        self.instance_mut(replica).promoted = true;
        self.group_mut(id).failover.promoted = Some(replica);
        self.group_mut(id).failover.chosen_runid = self.instance(replica).runid.clone();
        self.enter(id, State::SendOrder);
        self.notify(LogLevel::Notice, "+failover-state-send-slaveof-noone", replica, "", out);
    }

    fn send_order(&mut self, id: GroupId, out: &mut Outbox) {
        if self.group(id).failover.is_planned() {
            return self.order_hand_over(id, out);
        }
        let group = self.group(id);
        let passed = self.now - group.failover.state_since;
        let timeout = group.failover_timeout;
        let Some(promoted) = group.failover.promoted else { return };
        if self.order_promotion(promoted, out) {
            self.wait_for_promotion(id, out);
        } else if passed > timeout {
            self.abort_failover(id, "-failover-abort-slave-timeout", out);
        }
    }

    /// Whether another process than the one that was chosen is at the chosen replica's address, unless that is a member and a
    /// primary already. Another replica has not been compared with the candidates. With a roster, the servers do that themselves.
    pub(crate) fn has_lost_chosen(&self, id: GroupId) -> bool {
        let failover = &self.group(id).failover;
        let chosen = failover.promoted.map(|id| self.instance(id));
        let will_do = |it: &Instance| self.is_member(it) && (it.role_reported == Role::Primary || self.is_durable(id));
        chosen.is_some_and(|chosen| chosen.runid != failover.chosen_runid && !will_do(chosen))
    }

    /// Tells the chosen replica to be a primary.
    fn order_promotion(&mut self, replica: InstanceId, out: &mut Outbox) -> bool {
        let sent = self.send_replicaof(replica, None, out);
        if sent {
            let id = self.instance(replica).group;
            self.group_mut(id).failover.ordered_on = self.link(replica).commands.conn();
            self.send_info(replica, out);
        }
        sent
    }

    pub(crate) fn wait_for_promotion(&mut self, id: GroupId, out: &mut Outbox) {
        if let Some(promoted) = self.group(id).failover.promoted {
            self.notify(LogLevel::Notice, "+failover-state-wait-promotion", promoted, "", out);
        }
        self.enter(id, State::WaitPromotion);
    }

    fn wait_promotion(&mut self, id: GroupId, out: &mut Outbox) {
        let group = self.group(id);
        if group.failover.is_planned() {
            self.watch_hand_over(id, out);
        } else if self.now - group.failover.state_since > group.failover_timeout {
            self.abort_failover(id, "-failover-abort-slave-timeout", out);
            // It may have deposed the primary all the same, and a second attempt cannot make two leaders.
            self.group_mut(id).failover.lacked = self.is_durable(id);
        }
    }

    /// The chosen replica says that it is a replica still. The order is on its way, or went down with its connection.
    pub(crate) fn not_promoted_yet(&mut self, replica: InstanceId, out: &mut Outbox) {
        let id = self.instance(replica).group;
        let failover = &self.group(id).failover;
        let waits = failover.waits_for_promotion() && !failover.is_planned();
        let lost = waits && failover.ordered_on != self.link(replica).commands.conn();
        if lost && !self.is_overtaken(id) && !self.has_lost_chosen(id) && self.order_promotion(replica, out) {
            let what = text!(
                "The promotion of ",
                self.instance(replica).name,
                " was lost with its connection: sending it again"
            );
            self.log(LogLevel::Notice, what, out);
        } else if waits && !lost && self.has_declined(self.instance(replica)) {
            self.log(LogLevel::Warning, text!(self.described(replica), " has not been able to take over"), out);
            self.instance_mut(replica).promoted = false;
            let failover = &mut self.group_mut(id).failover;
            (failover.promoted, failover.ordered_on) = (None, None);
            if self.primary_of(id).s_down && !self.instance(replica).calls.part.is_member {
                return self.begin_selection(id, out);
            }
            self.abort_failover(id, "-failover-abort-no-good-slave", out);
            self.group_mut(id).failover.lacked = true;
        }
    }

    /// The chosen replica says that it is a primary.
    pub(crate) fn promoted(&mut self, replica: InstanceId, out: &mut Outbox) {
        let id = self.instance(replica).group;
        let primary = self.group(id).primary;
        let group = self.group_mut(id);
        group.config_epoch = group.failover.epoch;
        let may_live = group.failover.mode != Mode::Elected || group.succession.verdict == Verdict::Stale;
        let told = group.failover.plan.told;
        let history = self.instance(replica).data.history.clone();
        self.group_mut(id).extend_chain(&history);
        self.enter(id, State::ReconfReplicas);
        self.saving.dirty = true;
        self.notify(LogLevel::Warning, "+promoted-slave", replica, "", out);
        if self.simulate.crash_after_promotion {
            return self.simulated_crash(out);
        }
        let target = self.instance(replica).addr.clone();
        if told {
            self.confirm_demotion(primary, &target, out);
            self.confirm_promotion(replica, out);
        } else if may_live {
            // It may live, and take writes that it will lose.
            self.send_replicaof(primary, Some(&target), out);
        }
        if may_live {
            self.await_sentinels(id);
        }
        self.notify(LogLevel::Warning, "+failover-state-reconf-slaves", primary, "", out);
        let from = self.instance(primary).addr.clone();
        self.schedule_reconfig_script(id, "leader", &from, &target);
        self.force_hello(id);
    }

    fn reconf_replicas(&mut self, id: GroupId, out: &mut Outbox) {
        let now = self.now;
        let Some(promoted) = self.group(id).failover.promoted else { return };
        let target = self.instance(promoted).addr.clone();
        let replicas: Vec<InstanceId> = self.group(id).replicas.values().copied().collect();
        // If it has restarted empty or lost its address since the promotion, an order would cost the replicas their data.
        let is_intact = self.is_identified(promoted) && self.is_member(self.instance(promoted));
        let moving = |replica: &InstanceId| matches!(self.instance(*replica).reconf, Reconf::Sent | Reconf::InProgress);
        let mut in_progress = replicas.iter().filter(|replica| moving(replica)).count() as i64;
        for replica in replicas {
            let (group, instance) = (self.group(id), self.instance(replica));
            // The new primary holds writes until all members follow it, and after a hand-over none of them needs a full sync.
            let is_awaited = group.failover.plan.told && instance.calls.part.is_member;
            if in_progress >= group.parallel_syncs && !is_awaited || !is_intact {
                continue;
            }
            if instance.promoted || instance.foreign || instance.reconf == Reconf::Done {
                continue;
            }
            if instance.reconf == Reconf::Sent && now - instance.reconf_sent_at > self.periods.replica_reconf {
                // It will be found astray and put right later.
                self.notify(LogLevel::Notice, "-slave-reconf-sent-timeout", replica, "", out);
                self.instance_mut(replica).reconf = Reconf::Done;
            }
            let instance = self.instance(replica);
            if instance.reconf != Reconf::No || self.link(replica).disconnected() {
                continue;
            }
            if self.send_replicaof(replica, Some(&target), out) {
                let instance = self.instance_mut(replica);
                instance.reconf = Reconf::Sent;
                instance.reconf_sent_at = now;
                self.notify(LogLevel::Notice, "+slave-reconf-sent", replica, "", out);
                in_progress += 1;
            }
        }
        self.detect_end(id, out);
    }

    fn detect_end(&mut self, id: GroupId, out: &mut Outbox) {
        let group = self.group(id);
        let primary = group.primary;
        let Some(promoted) = group.failover.promoted else { return };
        let server = self.instance(promoted);
        if server.s_down || self.member.is_some() && server.calls.part.is_outside() && self.cannot_lead(server) {
            // The other members have switched to it, and need this vote to replace it.
            if self.member.is_some() {
                self.notify(LogLevel::Warning, "+failover-end", primary, "", out);
                self.enter(id, State::UpdateConfig);
            }
            return;
        }
        let replicas: Vec<InstanceId> = group.replicas.values().copied().collect();
        let is_left = |replica: &&InstanceId| {
            let replica = self.instance(**replica);
            !replica.promoted && !replica.s_down && !replica.foreign && replica.reconf != Reconf::Done
        };
        let left = replicas.iter().filter(is_left).count();
        let since = self.now - group.failover.state_since;
        let timeout = since > group.failover_timeout;
        // The connection to the former primary ends with the failover, and takes with it what was not heard yet: that its clients
        // may go on, after a pause.
        let link = self.link(primary);
        if link.commands.is_ready() && (link.pending() > 0 || group.awaits_sentinels()) && since < LAST_WORD && !timeout
        {
            return;
        }
        if timeout {
            self.notify(LogLevel::Warning, "+failover-end-for-timeout", primary, "", out);
        }
        if left == 0 || timeout {
            self.notify(LogLevel::Warning, "+failover-end", primary, "", out);
            self.enter(id, State::UpdateConfig);
        }
        if !timeout || !self.is_member(self.instance(promoted)) {
            return;
        }
        let target = self.instance(promoted).addr.clone();
        for replica in replicas {
            let instance = self.instance(replica);
            if instance.promoted || instance.foreign || matches!(instance.reconf, Reconf::Done | Reconf::Sent) {
                continue;
            }
            if !self.link(replica).disconnected() && self.send_replicaof(replica, Some(&target), out) {
                self.notify(LogLevel::Notice, "+slave-reconf-sent-be", replica, "", out);
                self.instance_mut(replica).reconf = Reconf::Sent;
            }
        }
    }

    /// The last step, when nobody looks at the group's instances any more.
    pub(crate) fn switch_if_done(&mut self, id: GroupId, out: &mut Outbox) {
        if self.group(id).failover.state != State::UpdateConfig {
            return;
        }
        let group = self.group(id);
        let new = self.instance(group.failover.promoted.unwrap_or(group.primary)).addr.clone();
        self.announce_switch(id, &new, out);
        self.switch_address(id, new, out);
    }

    pub(crate) fn abort_failover(&mut self, id: GroupId, event: &str, out: &mut Outbox) {
        let primary = self.group(id).primary;
        self.notify(LogLevel::Warning, event, primary, "", out);
        debug_assert!(!self.group(id).failover.is_promoted(), "invariant 2: aborted after the promotion");
        self.stop_failover(id, out);
    }

    /// None is in progress any more.
    fn stop_failover(&mut self, id: GroupId, out: &mut Outbox) {
        let now = self.now;
        let primary = self.group(id).primary;
        let overtaken = self.is_overtaken(id);
        let failover = &mut self.group_mut(id).failover;
        let promoted = failover.promoted.take();
        let ordered = failover.state == State::WaitPromotion && !failover.is_planned();
        let told = failover.plan.told && !failover.is_promoted();
        let plan = std::mem::take(&mut failover.plan);
        failover.ordered_on = None;
        failover.state = State::None;
        failover.state_since = now;
        failover.mode = Mode::Elected;
        if let Some(promoted) = promoted {
            self.instance_mut(promoted).promoted = false;
            // An order that is still on its way must not arrive when another failover has chosen another replica.
            if ordered {
                self.close(promoted, ConnKind::Commands, out);
            }
        }
        if told {
            self.end_hand_over(primary, plan.is_mine && !overtaken, out);
        }
    }

    /// A later failover than ours has ended with the primary that we were about to replace. Ours is over, whatever it has
    /// done: were it to end with a switch, there would be two configurations of one epoch, and nothing to choose by. What it
    /// has changed is put right like any server that is astray.
    pub(crate) fn overtaken(&mut self, id: GroupId, epoch: u64, out: &mut Outbox) {
        let group = self.group(id);
        if !group.failover.in_progress() || group.failover.epoch >= epoch {
            return;
        }
        self.log(
            LogLevel::Notice,
            text!("Failover of epoch ", group.failover.epoch, " overtaken by epoch ", epoch),
            out,
        );
        self.stop_failover(id, out);
        let replicas: Vec<InstanceId> = self.group(id).replicas.values().copied().collect();
        replicas.into_iter().for_each(|replica| self.instance_mut(replica).reconf = Reconf::No);
    }

    fn simulated_crash(&mut self, out: &mut Outbox) {
        self.log(LogLevel::Warning, b"Sentinel CRASH because of SENTINEL simulate-failure".to_vec(), out);
        out.push(Action::Exit { code: 99 });
    }
}

/// `Sat Nov 21 07:47:28 2026`, in UTC: the machine knows no time zone.
fn calendar(unix_ms: i64) -> String {
    chrono::DateTime::from_timestamp_millis(unix_ms).unwrap_or_default().format("%a %b %e %T %Y UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::calendar;

    #[test]
    fn days_are_counted_through_leap_years() {
        assert_eq!(calendar(0), "Thu Jan  1 00:00:00 1970 UTC");
        assert_eq!(calendar(951_782_400_000), "Tue Feb 29 00:00:00 2000 UTC");
        assert_eq!(calendar(1_795_247_248_000), "Sat Nov 21 07:47:28 2026 UTC");
    }
}
