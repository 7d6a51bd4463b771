//! The source's side of a migration.
//!
//! ```text
//!   connecting ► reading-auth-response ► reading-establish-response ► snapshotting ► replicating
//!        ► waiting-to-pause ► failover-paused ► failover-granted ► success
//! ```
//!
//! Until the grant is sent, any error ends the job and the slots stay here. After it, an error only closes the connection: the
//! job stays `failover-granted` until the target's claim arrives or an inquiry shows that there will be none.

use newtypes::SlotSet;
use resp::value::Value;

use super::inquiry::{Answer, Inquiry};
use super::job::{self, Common, FLUSHED, REPLICAS_LAG, TIMED_OUT, UNEXPECTED, UNKNOWN_WORD};
use super::link::Link;
use super::logged::Logged;
use super::ranges::{common, is_subset, overlap};
use super::throttle::Throttle;
use super::{Handover, Hold, JobName, JobState, OpenImport, Record, Report, Task};
use crate::cluster::Cluster;
use crate::id::NodeId;
use crate::node::Key;
use crate::turn::Turn;

/// A grant leaves the target at least this long to claim the slots.
const CLAIM_MS: i64 = 2000;
/// The argument of `CLUSTER SYNCSLOTS CAPA` that a Rubellite target answers and Valkey ignores.
pub const CAPABILITY: &str = "rubellite";
/// A further argument, which asks the target to append the capabilities of its data types to that answer.
pub const TYPES_CAPABILITY: &str = "data-types";

const CONNECTION_LOST: &str =
    "Connection lost to target. Check CLUSTER GETSLOTMIGRATIONS on the target node for more information.";
const NOT_MINE: &str = "Slots are no longer owned by myself";
pub(super) const NOT_CLAIMED: &str = "Unpaused before migration completed (the target did not take the slots)";

pub(super) struct Export {
    pub target: NodeId,
    link: Option<Link>,
    to_valkey: bool,
    /// The capabilities of the data types that the target has declared.
    types: Vec<String>,
    throttle: Throttle,
    pause: Pause,
    /// When the pause times out.
    deadline: i64,
    is_overdue: bool,
    /// Set when the connection is gone after the grant.
    doubt: Option<Doubt>,
    /// Set if the slots move by entries.
    pub logged: Option<Logged>,
}

/// The steps of `failover-paused`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pause {
    Draining,
    Announced,
    Requested,
    Granting,
}

struct Doubt {
    inquiry: Inquiry,
    /// How the job ends if the slots stay here.
    outcome: (JobState, String),
}

impl Export {
    pub fn new(target: NodeId, link: Option<Link>) -> Export {
        let (throttle, pause) = (Throttle::new(), Pause::Draining);
        Export {
            target,
            link,
            to_valkey: true,
            types: Vec::new(),
            throttle,
            pause,
            deadline: 0,
            is_overdue: false,
            doubt: None,
            logged: None,
        }
    }

    /// An export that an earlier primary of this shard, or this node before a restart, has granted.
    pub fn inherited(name: JobName, target: NodeId, now: i64, pause_ms: i64) -> Export {
        let doubt = Doubt { inquiry: Inquiry::new(now, name), outcome: (JobState::Failed, NOT_CLAIMED.to_owned()) };
        Export { deadline: now + pause_ms, doubt: Some(doubt), ..Export::new(target, None) }
    }

    pub fn hold(&self, state: JobState) -> Option<Hold> {
        match state {
            JobState::FailoverGranted if self.is_overdue => Some(Hold::Refused),
            JobState::FailoverGranted if self.is_in_doubt() => Some(Hold::All),
            JobState::FailoverGranted => Some(Hold::Granted),
            JobState::FailoverPaused => Some(Hold::Writes),
            _ => (self.link.is_some() && self.throttle.is_on()).then_some(Hold::Throttled),
        }
    }

    pub fn backlog(&self) -> u64 {
        self.link.as_ref().map_or(0, |_| self.throttle.backlog())
    }

    /// Whether the target has every key, and has asked for the slots.
    pub fn is_requested(&self, state: JobState) -> bool {
        state == JobState::FailoverPaused && self.pause == Pause::Requested
    }

    pub fn is_in_doubt(&self) -> bool {
        self.doubt.is_some()
    }

    /// Whether a Valkey target may be claiming the slots right now. It would lose them to a new epoch of this node.
    pub fn awaits_claim_of_valkey(&self, state: JobState) -> bool {
        state == JobState::FailoverGranted && self.to_valkey && self.link.is_some()
    }

    fn send(&self, t: &mut Turn<'_>, word: &str) {
        if let Some(link) = &self.link {
            link.send(t, job::message(word));
        }
    }

    pub fn close(&mut self, t: &mut Turn<'_>) {
        if let Some(link) = self.link.take() {
            link.close(t);
        }
        if let Some(mut doubt) = self.doubt.take() {
            doubt.inquiry.hang_up(t);
        }
    }
}

impl Cluster {
    pub(super) fn pause_ms(&self) -> i64 {
        i64::try_from(self.config.manual_failover_timeout_ms).unwrap_or(i64::MAX).min(i64::MAX / 8) * 2
    }

    pub(super) fn export_report(
        &mut self,
        t: &mut Turn<'_>,
        job: &mut Common,
        export: &mut Export,
        report: Report<'_>,
    ) {
        if let Some(doubt) = &mut export.doubt {
            if let Some(answer) = self.inquiry_report(t, &job.description, &mut doubt.inquiry, report) {
                self.hear_target(t, job, export, &answer);
            }
            return;
        }
        let Some(own) = &mut export.link else { return };
        match report {
            Report::Connected { link } if link == own.id => match self.authenticate(t, own) {
                true => job.enter(t, JobState::ReadingAuthResponse),
                false => self.establish(t, job, export),
            },
            Report::Closed { link, error } if link == own.id => {
                let reason = match (job.state, error) {
                    (JobState::Connecting, _) => {
                        format!("Unable to connect to target node: {}", error.unwrap_or("Connection refused"))
                    }
                    (_, Some(error)) => format!("Connection lost to target: {error}"),
                    (_, None) => CONNECTION_LOST.to_owned(),
                };
                self.fail_export(t, job, export, &reason);
            }
            Report::Received { link, bytes } if link == own.id => {
                let heard = own.receive(t, bytes).map_err(|_| "Protocol error in the target's reply".to_owned());
                let heard =
                    heard.and_then(|all| all.iter().try_for_each(|reply| self.hear_reply(t, job, export, reply)));
                if let Err(reason) = heard {
                    self.fail_export(t, job, export, &reason);
                }
            }
            Report::Progress { link, backlog, sent } if link == own.id => export.throttle.record(t.now, backlog, sent),
            Report::SnapshotQueued { link } if link == own.id => {
                export.send(t, "SNAPSHOT-EOF");
                job.enter(t, JobState::Replicating);
            }
            Report::Drained { link } if link == own.id => {
                export.send(t, "PAUSED");
                export.pause = Pause::Announced;
            }
            Report::ExportFailed { link, reason } if link == own.id => self.fail_export(t, job, export, reason),
            Report::Replicated { barrier } if job.pass(barrier) && job.state == JobState::FailoverPaused => {
                export.deadline = export.deadline.max(t.now + CLAIM_MS);
                debug_assert!(
                    export.pause == Pause::Granting,
                    "migration invariant 1: a grant that was not replicated"
                );
                export.send(t, "FAILOVER-GRANTED");
                job.enter(t, JobState::FailoverGranted);
            }
            Report::Flushed { slots } if slots.is_none_or(|slots| overlap(slots, job.ranges.slots())) => {
                self.fail_export(t, job, export, FLUSHED);
            }
            _ => {}
        }
    }

    pub(super) fn establish(&mut self, t: &mut Turn<'_>, job: &mut Common, export: &mut Export) {
        if self.awaits_entries(job, export) {
            return;
        }
        let Some(link) = &export.link else { return };
        let import =
            OpenImport { name: job.name, source: Some(self.my_id()), ranges: job.ranges.clone(), is_complete: false };
        link.send(t, job::encode(&["CLUSTER", "SYNCSLOTS", "CAPA", CAPABILITY, TYPES_CAPABILITY]));
        link.send(t, job::encode(&Record::Establish(import).command()));
        job.enter(t, JobState::ReadingEstablishResponse);
    }

    /// Takes in a reply of the handshake, or a message. The error is why the job fails.
    fn hear_reply(
        &mut self,
        t: &mut Turn<'_>,
        job: &mut Common,
        export: &mut Export,
        reply: &Value,
    ) -> Result<(), String> {
        let error = reply.as_error().map(String::from_utf8_lossy);
        let word = reply.as_array().and_then(|words| words.get(2)?.as_str()).map(str::to_ascii_uppercase);
        let mut status = reply.as_str().unwrap_or_default().split(' ');
        match (job.state, error, word.as_deref()) {
            (JobState::ReadingAuthResponse, Some(error), _) => {
                let Some(link) = export.link.as_mut().filter(|link| self.has_next_login(link)) else {
                    return Err(format!("Failed to AUTH to target node: -{error}"));
                };
                if !self.authenticate(t, link) {
                    self.establish(t, job, export);
                }
            }
            (JobState::ReadingAuthResponse, None, _) => self.establish(t, job, export),
            (JobState::ReadingEstablishResponse, Some(error), _) => {
                return Err(format!("Received error during handshake to target: -{error}"));
            }
            (JobState::ReadingEstablishResponse, None, _) if status.next() == Some(CAPABILITY) => {
                (export.to_valkey, export.types) = (false, status.map(str::to_owned).collect());
            }
            (JobState::ReadingEstablishResponse, None, _) if reply.is_ok() => {
                job.last_ack = t.now;
                job.ack_is_due(t.now);
                export.send(t, "ACK");
                if let Some(link) = &export.link {
                    t.task(Task::Export {
                        link: link.id,
                        slots: job.ranges.slots().clone(),
                        to_valkey: export.to_valkey,
                        types: export.types.clone(),
                    });
                }
                job.enter(t, JobState::Snapshotting);
            }
            (_, Some(error), _) => return Err(format!("Received error from target: -{error}")),
            (_, _, Some("ACK")) => job.last_ack = t.now,
            (_, _, Some("CAPA")) => {}
            (JobState::Replicating, _, Some("REQUEST-PAUSE")) => {
                job.enter(t, JobState::WaitingToPause);
                // A replica that lags or has just died must delay the pause, not lengthen it.
                self.await_replicas(t, job, false);
            }
            (JobState::FailoverPaused, _, Some("REQUEST-FAILOVER")) if export.pause == Pause::Announced => {
                export.pause = Pause::Requested;
            }
            (_, _, Some("REQUEST-PAUSE" | "REQUEST-FAILOVER")) => return Err(UNEXPECTED.to_owned()),
            _ => return Err(UNKNOWN_WORD.to_owned()),
        }
        Ok(())
    }

    pub(super) fn advance_export(&mut self, t: &mut Turn<'_>, job: &mut Common, export: &mut Export) {
        if self.advance_logged_export(t, job, export) {
            return;
        }
        if job.state == JobState::FailoverGranted {
            return self.await_claim(t, job, export);
        }
        let (me, timeout_ms) = (self.nodes.myself(), self.config.migration.timeout_ms);
        let failure = match job.state {
            _ if !me.is_primary() || !is_subset(job.ranges.slots(), &me.slots) => Some(NOT_MINE),
            JobState::FailoverPaused if t.now > export.deadline => Some("Timed out before streaming completed"),
            _ if t.now - job.last_ack > timeout_ms => {
                Some(export.logged.and_then(Logged::timeout).unwrap_or(TIMED_OUT))
            }
            _ => job.waited_ms(t.now).is_some_and(|ms| ms > timeout_ms).then_some(REPLICAS_LAG),
        };
        if let Some(reason) = failure {
            return self.fail_export(t, job, export, reason);
        }
        let wants_pause =
            job.state == JobState::WaitingToPause && job.waited_ms(t.now).is_none() && !self.debug.prevent_slot_pause;
        export.throttle.update(t.now, wants_pause);
        match job.state {
            JobState::Connecting | JobState::ReadingAuthResponse | JobState::ReadingEstablishResponse => return,
            _ if wants_pause && export.backlog() <= self.config.migration.max_backlog_at_pause => {
                self.pause_slots(t, job, export);
            }
            _ if export.is_requested(job.state) && export.logged.is_some() => self.ownership.is_due = true,
            _ if export.is_requested(job.state) && self.may_take_epoch(t.now) => self.prepare_grant(t, job, export),
            _ => {}
        }
        if job.ack_is_due(t.now) {
            export.send(t, "ACK");
        }
    }

    fn pause_slots(&self, t: &mut Turn<'_>, job: &mut Common, export: &mut Export) {
        t.notice(|| {
            format!(
                "Pausing writes (remaining_repl_size is {}) to allow slot migration {} to finalize failover.",
                export.backlog(),
                job.description
            )
        });
        export.deadline = t.now + self.pause_ms();
        job.enter(t, JobState::FailoverPaused);
        if let Some(link) = &export.link {
            t.task(Task::Drain { link: link.id });
        }
    }

    fn prepare_grant(&mut self, t: &mut Turn<'_>, job: &mut Common, export: &mut Export) {
        let (peer, peer_epoch) = (export.target, self.epoch_of_peer(export.target));
        let grant = Handover { name: job.name, peer, peer_epoch, ranges: job.ranges.clone() };
        t.task(Task::Propagate(Record::Granted(grant.clone())));
        self.remember_grant(grant);
        export.pause = Pause::Granting;
        self.await_replicas(t, job, false);
    }

    fn await_claim(&mut self, t: &mut Turn<'_>, job: &mut Common, export: &mut Export) {
        let target =
            self.current_primary(export.target).filter(|target| !self.nodes.same_shard(*target, self.nodes.me));
        if !overlap(job.ranges.slots(), &self.nodes.myself().slots) {
            // A source that has handed over its last slot is in the target's shard by now.
            let owner = job.ranges.slots().iter().next().and_then(|slot| self.slots.owner(slot));
            export.close(t);
            return match owner.is_some_and(|owner| self.is_in_shard_of(&export.target, owner)) {
                true => job.finish(t, JobState::Success, ""),
                false => job.finish(t, JobState::Failed, NOT_MINE),
            };
        }
        if t.now > export.deadline && !std::mem::replace(&mut export.is_overdue, true) {
            t.warning(|| {
                format!(
                    "The target of slot migration {} has not claimed the slots. They are unavailable until the target's \
                     shard says whether it has them, or CLUSTER SETSLOT <slot> NODE decides.",
                    job.description
                )
            });
            self.fail_export(t, job, export, NOT_CLAIMED);
        }
        let Some(doubt) = &mut export.doubt else { return };
        match target {
            Some(target) => self.inquire(t, &mut doubt.inquiry, target),
            None if self.may_take_epoch(t.now) => return self.keep_slots(t, job, export),
            None => {}
        }
        // For replicas that have had a full sync since the grant.
        if let Some(grant) = self.migrations.handovers.grant(job.name).filter(|_| self.may_propagate())
            && job.ack_is_due(t.now)
        {
            t.task(Task::Propagate(Record::Granted(grant.clone())));
        }
    }

    fn hear_target(&mut self, t: &mut Turn<'_>, job: &mut Common, export: &mut Export, answer: &Answer) {
        let granted = common(job.ranges.slots(), &self.nodes.myself().slots);
        let claimed = common(&granted, &answer.slots_of(|id| self.is_in_shard_of(id, answer.from)));
        let elsewhere = answer.slots_of(|id| !self.is_in_shard_of(id, self.nodes.me));
        if !claimed.is_empty() {
            self.release_slots(t, &claimed, answer.from);
        } else if answer.running.is_none() && !overlap(&granted, &elsewhere) && self.may_take_epoch(t.now) {
            self.keep_slots(t, job, export);
        }
    }

    /// The grant has come to nothing. The new epoch beats any claim that a replaced target may still make.
    pub(super) fn keep_slots(&mut self, t: &mut Turn<'_>, job: &mut Common, export: &mut Export) {
        let Some(Doubt { outcome: (state, reason), .. }) = &export.doubt else { return };
        job.finish(t, *state, reason);
        export.close(t);
        self.revoke(t, job);
        self.take_next_epoch();
    }

    pub(super) fn release_slots(&mut self, t: &mut Turn<'_>, slots: &SlotSet, to: Key) {
        self.hand_over(t, to, &common(slots, &self.nodes.myself().slots));
    }

    fn revoke(&mut self, t: &mut Turn<'_>, job: &Common) {
        if self.migrations.handovers.grant(job.name).is_some() {
            self.forget_grants(|grant| grant.name == job.name);
            // A grant that a restart brought back would hold up the slots again.
            self.todo.save_surely();
            if self.may_propagate() {
                t.task(Task::Propagate(Record::Revoked(job.name)));
            }
        }
    }

    fn fail_export(&mut self, t: &mut Turn<'_>, job: &mut Common, export: &mut Export, reason: &str) {
        if !export.is_in_doubt() {
            self.end_export(t, job, export, JobState::Failed, reason);
        }
    }

    pub(super) fn end_export(
        &mut self,
        t: &mut Turn<'_>,
        job: &mut Common,
        export: &mut Export,
        state: JobState,
        reason: &str,
    ) {
        export.close(t);
        if matches!(export.logged, Some(Logged::Given(_))) {
            return;
        }
        // Its open entry is cancelled next.
        self.ownership.is_due |= export.logged.is_some();
        if job.state == JobState::FailoverGranted {
            export.doubt = Some(Doubt { inquiry: Inquiry::new(t.now, job.name), outcome: (state, reason.to_owned()) });
        } else {
            self.revoke(t, job);
            job.finish(t, state, reason);
        }
    }
}
