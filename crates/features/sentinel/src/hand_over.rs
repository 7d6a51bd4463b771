//! A planned failover: the primary hands over, and nothing is lost while it lives.
//!
//! ```text
//!   SendOrder ── MULTI · CLIENT PAUSE … WRITE · FAILOVER TO … TIMEOUT … · EXEC ──► WaitPromotion
//!     ▲                                                                                │
//!     │  refused for now (CLIENT UNPAUSE, again in a second) · the order was lost      ├─ the replica says that it is a
//!     └────────────────────────────────────────────────────────────────────────────────┤  primary: promoted
//!                                                                                      │
//!        the primary gave up · time is over · the replica is gone                      │
//!          ──► FAILOVER ABORT · CLIENT UNPAUSE: the failover is aborted, writes go on ◄┤
//!        the primary is gone                                                           │
//!          ──► SelectReplica: the failover goes on without it ◄────────────────────────┘
//! ```
//!
//! By FAILOVER inside a pause of its clients writes stop, the replica catches up, roles change, and clients are sent away to
//! ask again. The original does so for `COORDINATED` only, and a failover by hand cuts off: what was under way is lost. Here
//! the rule is:
//!
//! | the primary | `SENTINEL FAILOVER` | `… COORDINATED` | `… FORCE` |
//! |---|---|---|---|
//! | lives | hands over; aborted if the replica does not catch up | the same | hands over, or is cut off |
//! | rejects the target, or cannot log in to it | is paused and drained, then cut off | aborted | as without `FORCE` |
//! | accepts connections and answers nothing | is cut off | aborted | is cut off |
//! | does not know FAILOVER, or does not let us | is cut off, as by the original | refused, or aborted | is cut off |
//! | is gone | is replaced | is replaced | is replaced |
//!
//! Under `durability replicated`, another replica is chosen if the primary drops the first from the in-sync set. A primary that has asked for
//! the failover because of its link is cut off if it does not hand over in time (`stopping.rs`).
//!
//! *Draining* is a hand-over without FAILOVER: writes are paused until the replica has the primary's offset, and then both receive
//! `REPLICAOF`. A primary that an administrator has paused blocks our hello and everything after it, so the order is sent on a new
//! connection.
//!
//! *Gone* means for a failover that was elected that a quorum sees the primary down (ODOWN). For one by hand it means that this
//! Sentinel does, and no other that answers sees it up: who asks for a failover when only one Sentinel is left shall have it,
//! and who asks the one Sentinel that is cut off from the primary shall lose no writes. A primary that follows the chosen
//! replica is not gone; it has handed over, unless the replica says that it has not.
//!
//! The primary has half of the failover timeout to hand over, after `COORDINATED` all of it. An attempt that was aborted does
//! not delay the next one: should the primary die, nobody waits for twice the failover timeout because somebody has tried
//! to hand over before.

use crate::event::{ConnId, ConnKind, Outbox};
use crate::failover::{Mode, State};
use crate::instance::{GroupId, HandOver, Instance, InstanceId, Ms, Role};
use crate::link::Asked;
use crate::machine::Sentinel;
use crate::member::field;
use crate::text::text;
use newtypes::LogLevel;
use resp::Value;

/// What is asked of the primary, and how far that is.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// When the failover was begun.
    pub begun: Ms,
    /// Who asked for it prefers a loss to waiting (`FORCE`).
    pub insists: bool,
    /// The primary's link is the reason for the failover, which therefore goes on if the handover fails.
    pub has_bad_link: bool,
    /// The only replica that may be promoted (`TO`).
    pub target: Option<InstanceId>,
    /// The primary has no part in it any more.
    pub cuts_off: bool,
    /// The primary was told to hand over, and has not refused.
    pub told: bool,
    /// The hand-over that is under way is ours.
    pub is_mine: bool,
    /// On which connection it was told.
    told_on: Option<ConnId>,
    /// It has said yes.
    accepted: bool,
    /// By then it must be done.
    pub by: Option<Ms>,
    /// Not before then the primary is told again.
    again_at: Option<Ms>,
    /// To whom it was to hand over before it was gone.
    pub heir: Option<InstanceId>,
    /// The replica that left the in-sync set after it was chosen. It may not know that yet.
    pub dropped: Option<InstanceId>,
    /// How often the primary has rejected FAILOVER.
    refusals: u32,
    /// When the blocked connection to the primary was replaced.
    reopened: Option<Ms>,
    drain: Option<Drain>,
}

/// The progress of a hand-over without FAILOVER.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Drain {
    Pausing,
    Paused,
    /// The replica has to reach this offset.
    Until(u64),
}

impl Plan {
    /// Nothing was asked of the primary yet.
    pub fn begun_at(now: Ms) -> Plan {
        Plan { begun: now, ..Plan::default() }
    }

    /// `+elected-leader` has been published. Proxies that listen for it get time to finish their writes, which the primary
    /// would otherwise pause and then disconnect without a reply.
    pub fn announced_at(&mut self, now: Ms) {
        self.again_at = Some(now + NOTICE);
    }
}

/// How long after its announcement a hand-over begins.
const NOTICE: Ms = 200;

/// The least time that a primary gets to hand over.
const LEAST: Ms = 1_000;

/// How soon after a refusal it is told again.
const AGAIN: Ms = 1_000;

/// After this many rejections of FAILOVER the primary is drained.
const MOST_REFUSALS: u32 = 4;

/// A primary that has been asking the replica to take over for this long cannot reach it or log in.
const STUCK: Ms = 2_000;

/// The least time that draining gets, and the time that the pause lasts beyond it for the change of roles.
const DRAIN: Ms = 3_000;
const ROLE_CHANGE: Ms = 10_000;

/// How long a hello, or any other command, may be unanswered before the connection is replaced.
const HELLO_BLOCKED: Ms = 250;
const BLOCKED: Ms = 2_000;

/// How long the primary has to answer on the new connection.
const MUTE: Ms = 3_000;

impl Sentinel {
    /// In `SendOrder`: tells the primary to hand over, once it can be told.
    pub(crate) fn order_hand_over(&mut self, id: GroupId, out: &mut Outbox) {
        let now = self.now;
        let group = self.group(id);
        let (primary, mode, timeout) = (group.primary, group.failover.mode, group.failover_timeout);
        let Some(promoted) = group.failover.promoted else { return };
        let limit = if mode == Mode::Coordinated { timeout } else { (timeout / 2).max(LEAST) };
        let plan = &mut self.group_mut(id).failover.plan;
        plan.by.get_or_insert(now + limit);
        let waits = plan.again_at.is_some_and(|at| now < at);
        if self.is_gone(id) {
            return self.go_on_without(id, "The primary is down", out);
        }
        if self.has_handed_over(self.instance(primary), self.instance(promoted)) {
            return self.cut_off(id, "The primary already follows the replica", out);
        }
        if mode == Mode::Forced && self.cannot_hand_over(primary) {
            return self.cut_off(id, "The primary does not support FAILOVER", out);
        }
        if self.is_mute(id, out) {
            return self.go_on_without(id, "The primary does not answer", out);
        }
        let by = self.group(id).failover.plan.by.unwrap_or(now);
        if by - now < LEAST {
            return self.hand_over_failed(id, "-failover-abort-master-timeout", out);
        }
        if self.instance(promoted).s_down {
            return self.abort_planned(id, "-failover-abort-slave-timeout", out);
        }
        if waits || !self.can_be_told(primary) {
            return;
        }
        let target = self.instance(promoted).addr.clone();
        if self.send_failover(primary, &target, by - now, out) {
            let told_on = self.link(primary).commands.conn();
            let plan = &mut self.group_mut(id).failover.plan;
            (plan.told, plan.is_mine, plan.accepted, plan.told_on) = (true, true, false, told_on);
            self.wait_for_promotion(id, out);
        }
    }

    /// In `WaitPromotion`: whether it still makes sense to wait.
    pub(crate) fn watch_hand_over(&mut self, id: GroupId, out: &mut Outbox) {
        if !self.group(id).failover.plan.accepted && self.is_mute(id, out) {
            return self.go_on_without(id, "The primary does not answer", out);
        }
        let failover = &self.group(id).failover;
        let late = failover.plan.by.is_none_or(|by| self.now > by + LEAST);
        let Some(promoted) = failover.promoted else { return };
        if self.is_gone(id) {
            self.go_on_without(id, "The primary is down", out);
        } else if self.instance(promoted).s_down {
            self.abort_planned(id, "-failover-abort-slave-timeout", out);
        } else if self.is_drained(id, promoted) {
            self.cut_off(id, "The replica has caught up with the paused primary", out);
        } else if late {
            self.hand_over_failed(id, "-failover-abort-slave-timeout", out);
        }
    }

    /// Replaces a blocked connection to the primary, once. True if the new one is accepted and not answered either, and the
    /// failover may go on without the primary.
    fn is_mute(&mut self, id: GroupId, out: &mut Outbox) -> bool {
        let (now, group) = (self.now, self.group(id));
        let (primary, failover) = (group.primary, &group.failover);
        let Some((what, sent)) = self.link(primary).oldest_pending() else { return false };
        if failover.plan.reopened.is_some() {
            let is_silent = Some(self.link(primary).last_pong) < failover.plan.reopened;
            return failover.mode == Mode::Forced && is_silent && now - sent > MUTE;
        }
        if now - sent > if what == Asked::Hello { HELLO_BLOCKED } else { BLOCKED } {
            self.reopen(primary, out);
            let plan = &mut self.group_mut(id).failover.plan;
            (plan.reopened, plan.by) = (Some(now), plan.by.max(Some(now + MUTE + 2 * LEAST)));
        }
        false
    }

    /// FAILOVER does not work: pauses the primary until the replica has caught up.
    fn drain(&mut self, id: GroupId, out: &mut Outbox) {
        let (now, primary) = (self.now, self.group(id).primary);
        self.log(
            LogLevel::Notice,
            "FAILOVER cannot be used: pausing the primary until the replica has caught up".into(),
            out,
        );
        let plan = &mut self.group_mut(id).failover.plan;
        let by = plan.by.unwrap_or(now).max(now + DRAIN);
        (plan.drain, plan.by, plan.accepted) = (Some(Drain::Pausing), Some(by), true);
        self.send_pause(primary, by - now + ROLE_CHANGE, out);
        if self.instance(primary).hand_over == HandOver::Running {
            self.send_abort(primary, false, out);
        }
        self.send_info(primary, out);
    }

    /// The answer to CLIENT PAUSE.
    pub(crate) fn pause_answered(&mut self, primary: InstanceId, value: &Value, out: &mut Outbox) {
        let id = self.instance(primary).group;
        if !self.waits_for_hand_over(id) || self.group(id).failover.plan.drain != Some(Drain::Pausing) {
            return;
        }
        match value.as_error() {
            Some(_) => self.cut_off(id, "The primary cannot be paused", out),
            None => self.group_mut(id).failover.plan.drain = Some(Drain::Paused),
        }
    }

    fn is_drained(&self, id: GroupId, replica: InstanceId) -> bool {
        let (primary, replica) = (self.primary_of(id), self.instance(replica));
        let is_same = replica.data.history.first().is_some_and(|id| primary.data.history.contains(id));
        matches!(self.group(id).failover.plan.drain, Some(Drain::Until(end)) if is_same && replica.offset >= end)
    }

    /// The answer to one of the commands of a hand-over.
    pub(crate) fn hand_over_answered(&mut self, primary: InstanceId, value: &Value, out: &mut Outbox) {
        let id = self.instance(primary).group;
        if !self.waits_for_hand_over(id) || self.group(id).failover.plan.drain.is_some() {
            return;
        }
        let nested = value.as_array().unwrap_or_default().iter().find_map(|item| item.as_error());
        let Some(error) = value.as_error().or(nested).map(<[u8]>::to_vec) else {
            if value.as_array().is_some() {
                self.group_mut(id).failover.plan.accepted = true;
                self.send_info(primary, out);
            }
            return;
        };
        if error == resp::error::replication::FAILOVER_RUNNING.text() {
            // Another Sentinel was asked before, or a person has asked the server. To cut in would make two primaries.
            let plan = &mut self.group_mut(id).failover.plan;
            (plan.accepted, plan.is_mine) = (true, false);
            self.instance_mut(primary).identity.paused_until = None;
            return;
        }
        self.log(LogLevel::Notice, text!("The primary rejected FAILOVER: ", error), out);
        if is_final(&error) {
            match self.group(id).failover.mode {
                Mode::Forced => self.cut_off(id, "This Sentinel may not run FAILOVER on the primary", out),
                _ => self.abort_planned(id, "-failover-abort-slave-timeout", out),
            }
            return;
        }
        let (now, failover) = (self.now, &self.group(id).failover);
        let has_choice = failover.plan.target.is_none() && self.alive(id).any(|it| Some(it.id) != failover.promoted);
        if has_choice && error == resp::error::replication::FAILOVER_NOT_MEMBER.text() {
            self.group_mut(id).failover.plan.again_at = Some(now + AGAIN);
            return self.choose_again(id, out);
        }
        let failover = &mut self.group_mut(id).failover;
        failover.plan.refusals += 1;
        let is_last = failover.plan.refusals >= MOST_REFUSALS || failover.plan.by <= Some(now + AGAIN + 2 * LEAST);
        if is_last && failover.mode == Mode::Forced {
            self.drain(id, out);
        } else {
            self.send_unpause(primary, out);
            self.tell_again(id);
        }
    }

    /// The primary's INFO has come: has it given up to hand over, or never heard that it should?
    pub(crate) fn note_hand_over(&mut self, primary: InstanceId, out: &mut Outbox) {
        let instance = self.instance(primary);
        let id = instance.group;
        let is_as_before = instance.role_reported == Role::Primary && instance.hand_over == HandOver::Idle;
        if !self.waits_for_hand_over(id) {
            return;
        }
        let failover = &self.group(id).failover;
        let plan = &failover.plan;
        if let Some(drain) = plan.drain {
            if drain == Drain::Paused && is_as_before {
                let end = instance.data.end;
                self.group_mut(id).failover.plan.drain = Some(Drain::Until(end));
            }
            return;
        }
        let is_running = plan.accepted && plan.is_mine;
        // At its timeout FAILOVER gives up because the replica lags, which draining would not change.
        let may_drain = is_running && failover.mode == Mode::Forced && plan.by > Some(self.now);
        // The pause blocks the other Sentinels' hellos, and so their votes for dropping a stalled replica.
        let is_blocked = is_running
            && self.member.is_some()
            && (instance.role_reported, instance.hand_over) == (Role::Primary, HandOver::Running)
            && self.now - failover.state_since > STUCK;
        if is_blocked && plan.target.is_none() && plan.dropped.is_none() {
            self.send_abort(primary, false, out);
            self.group_mut(id).failover.plan.again_at = Some(self.now + AGAIN);
            self.choose_again(id, out);
        } else if !is_as_before {
            let asks = instance.role_reported == Role::Replica && instance.hand_over == HandOver::Running;
            if may_drain && asks && self.now - instance.role_reported_since.max(failover.state_since) > STUCK {
                self.drain(id, out);
            }
        } else if is_running && plan.target.is_none() && self.has_dropped_chosen(id) {
            self.choose_again(id, out);
        } else if may_drain {
            self.drain(id, out);
        } else if is_running {
            self.log(LogLevel::Notice, text!("The primary has aborted FAILOVER"), out);
            self.hand_over_failed(id, "-failover-abort-slave-timeout", out);
        } else if plan.accepted || plan.told_on != self.link(primary).commands.conn() {
            self.tell_again(id);
        }
    }

    /// Whether the primary's INFO no longer has the chosen replica in the in-sync set, which ends its FAILOVER.
    fn has_dropped_chosen(&self, id: GroupId) -> bool {
        let chosen = self.group(id).failover.promoted.filter(|_| self.is_durable(id));
        let Some(copy) = chosen.and_then(|it| field(self.instance(it), b"durability_copy")) else { return false };
        let entry = text!("copy=", copy, ",member=1");
        self.primary_of(id).info.as_ref().is_some_and(|info| !info.windows(entry.len()).any(|it| it == entry))
    }

    /// Writes go on while another replica is chosen. The deadline stays.
    fn choose_again(&mut self, id: GroupId, out: &mut Outbox) {
        self.log(LogLevel::Notice, text!("The selected replica is not in sync: selecting again"), out);
        self.send_unpause(self.group(id).primary, out);
        let failover = &mut self.group_mut(id).failover;
        failover.plan.told = false;
        if let Some(chosen) = failover.promoted.take() {
            failover.plan.dropped = Some(chosen);
            self.instance_mut(chosen).promoted = false;
        }
        self.begin_selection(id, out);
    }

    fn waits_for_hand_over(&self, id: GroupId) -> bool {
        let failover = &self.group(id).failover;
        failover.waits_for_promotion() && failover.is_planned() && failover.plan.told
    }

    fn tell_again(&mut self, id: GroupId) {
        let again_at = self.now + AGAIN;
        let plan = &mut self.group_mut(id).failover.plan;
        (plan.told, plan.again_at) = (false, Some(again_at));
        self.enter(id, State::SendOrder);
    }

    /// What was asked for did not come about, and the primary lives.
    fn hand_over_failed(&mut self, id: GroupId, event: &str, out: &mut Outbox) {
        let (primary, plan) = (self.group(id).primary, &self.group(id).failover.plan);
        if !(plan.insists || plan.has_bad_link && self.could_commit_without_primary(id)) {
            return self.abort_planned(id, event, out);
        }
        if plan.told && plan.is_mine {
            self.send_abort(primary, false, out);
        }
        self.go_on_without(id, "The primary did not complete FAILOVER", out);
    }

    /// The failover is over before it has changed anything, and delays no other.
    fn abort_planned(&mut self, id: GroupId, event: &str, out: &mut Outbox) {
        self.abort_failover(id, event, out);
        self.group_mut(id).failover.started_at = None;
    }

    /// A hand-over of ours is not wanted any more: writes go on. One of another Sentinel's is left alone.
    pub(crate) fn end_hand_over(&mut self, primary: InstanceId, is_mine: bool, out: &mut Outbox) {
        // On the same connection, so that it arrives behind an order that is still on its way.
        if !is_mine || !self.send_abort(primary, true, out) {
            self.close(primary, ConnKind::Commands, out);
        }
    }

    /// The replica is promoted whatever the primary does, at once: it was chosen a moment ago.
    fn cut_off(&mut self, id: GroupId, why: &str, out: &mut Outbox) {
        self.log(LogLevel::Warning, text!(why, ": promoting the replica with REPLICAOF NO ONE"), out);
        let plan = &mut self.group_mut(id).failover.plan;
        (plan.cuts_off, plan.told) = (true, plan.drain.is_some());
        self.enter(id, State::SendOrder);
    }

    /// The same after a while, in which other replicas may have come to know more.
    fn go_on_without(&mut self, id: GroupId, why: &str, out: &mut Outbox) {
        self.log(LogLevel::Warning, text!(why, ": the failover continues without it"), out);
        let failover = &mut self.group_mut(id).failover;
        let chosen = failover.promoted.take();
        failover.plan.cuts_off = true;
        // Without a handover, another replica may have writes that the named one lacks.
        failover.plan.target.take_if(|_| !failover.plan.insists);
        failover.plan.heir = chosen.filter(|_| failover.plan.told);
        if let Some(chosen) = chosen {
            self.instance_mut(chosen).promoted = false;
        }
        self.begin_selection(id, out);
    }

    /// Whether the primary is down, and who could know better does not.
    fn is_gone(&self, id: GroupId) -> bool {
        let group = self.group(id);
        let primary = self.instance(group.primary);
        let down = match group.failover.mode {
            Mode::Coordinated => primary.o_down,
            _ => primary.s_down && !self.others_see_it_up(id),
        };
        down && !group.failover.promoted.is_some_and(|chosen| self.may_have_handed_over(primary, self.instance(chosen)))
    }

    /// Whether the primary followed the replica when it was last heard, and the replica has not denied since that it has
    /// taken over.
    fn may_have_handed_over(&self, primary: &Instance, to: &Instance) -> bool {
        let denies = to.role_reported == Role::Replica && !to.s_down && to.info_refresh > primary.info_refresh;
        self.follows(primary, to) && !denies
    }

    /// Whether another Sentinel has said since the failover began that the primary is up, or may be about to.
    fn others_see_it_up(&self, id: GroupId) -> bool {
        let group = self.group(id);
        let begun = group.failover.plan.begun;
        let since = self.instance(group.primary).s_down_since.map_or(begun, |since| since.max(begun));
        let asking = self.now - since < self.periods.ask;
        let others = group.sentinels.values().map(|id| self.instance(*id));
        let mut there = others.filter(|other| !other.s_down && self.link(other.id).commands.is_ready());
        there.any(|other| match other.last_answer > begun && self.is_recent(other) {
            true => !other.says_down,
            false => asking,
        })
    }

    /// Whether a server said last that it is a replica of the other.
    pub(crate) fn follows(&self, server: &Instance, other: &Instance) -> bool {
        self.replicates(server, &other.addr)
    }

    /// The same for an address.
    pub(crate) fn replicates(&self, server: &Instance, addr: &crate::address::Addr) -> bool {
        let host = server.primary_host.as_deref();
        server.role_reported == Role::Replica
            && server.primary_port == i64::from(addr.port)
            && host.is_some_and(|host| self.names.is_at(addr, host))
    }

    /// Whether a hand-over has come to its end: a primary that asks a replica to take over follows it already, and may be
    /// refused.
    pub(crate) fn has_handed_over(&self, primary: &Instance, to: &Instance) -> bool {
        to.role_reported == Role::Primary && self.follows(primary, to)
    }

    fn cannot_hand_over(&self, primary: InstanceId) -> bool {
        let instance = self.instance(primary);
        instance.info_refresh.is_some() && instance.hand_over == HandOver::Unsupported
    }

    /// Whether a primary can be told something now, and no hand-over of somebody else is under way.
    fn can_be_told(&self, primary: InstanceId) -> bool {
        let (instance, link) = (self.instance(primary), self.link(primary));
        // A primary with a failing disk answers PING with an error, and can still hand over.
        let answered_at = if crate::witness::is_impaired(instance) { link.last_pong } else { link.last_avail };
        instance.hand_over == HandOver::Idle
            && !link.disconnected()
            && link.oldest_pending().is_none_or(|(what, _)| what != Asked::Hello)
            && link.auth_error.is_none()
            && self.now - answered_at <= self.periods.ping * 2
    }
}

/// Whether a refusal will be the same in a second.
fn is_final(error: &[u8]) -> bool {
    error.starts_with(b"NOPERM") || resp::error::common::is_unknown_command(error)
}
