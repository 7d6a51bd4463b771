//! The target's side of a migration, on the primary and on its replicas.
//!
//! ```text
//!   primary   waiting-for-ack ► receiving-snapshot ► waiting-for-paused ► failover-requested ► failover-granted ► success
//!                                      any error ► cleaning-up ► failed
//!   replica   occurring-on-primary ► success or failed, as the primary's FINISH says
//! ```
//!
//! A primary can find an import without a connection after a failover or a restart. An incomplete one fails. A complete one may
//! have been granted, and the source may have deleted its keys, so it stays `failover-requested` until the source has been asked.

use newtypes::SlotSet;

use super::inquiry::{Answer, Inquiry};
use super::job::{self, Common, FLUSHED, REPLICAS_LAG, Side, TIMED_OUT, UNEXPECTED, UNKNOWN_WORD};
use super::ranges::{common, is_subset, overlap};
use super::{JobState, Record, Report, Task};
use crate::action::Action;
use crate::cluster::Cluster;
use crate::id::NodeId;
use crate::node::Key;
use crate::turn::Turn;

const CONNECTION_LOST: &str =
    "Connection lost to source. Check CLUSTER GETSLOTMIGRATIONS on the source node for more information.";
const FAILED_OVER: &str = "A failover occurred during slot import";
const NOT_SOURCES: &str = "Slots are no longer owned by source node";
pub(super) const RESTARTED: &str = "Process restarted";

pub(super) struct Import {
    pub source: Option<NodeId>,
    pub began_here: bool,
    pub client: Option<u64>,
    pub is_complete: bool,
    /// Why the job fails if this node finds it without a connection as a primary.
    pub interrupted_by: &'static str,
    last_heard: i64,
    /// The source has sent `PAUSED`.
    is_paused: bool,
    inquiry: Option<Inquiry>,
}

impl Import {
    pub fn new(source: NodeId, client: u64, now: i64) -> Import {
        Import { began_here: true, client: Some(client), last_heard: now, ..Import::tracked(Some(source), false) }
    }

    /// An import that this node knows from its primary or from a file.
    pub fn tracked(source: Option<NodeId>, is_complete: bool) -> Import {
        Import {
            source,
            began_here: false,
            client: None,
            is_complete,
            interrupted_by: FAILED_OVER,
            last_heard: 0,
            is_paused: false,
            inquiry: None,
        }
    }

    pub fn is_in_doubt(&self, state: JobState) -> bool {
        self.client.is_none() && state == JobState::FailoverRequested
    }

    fn send(&self, t: &mut Turn<'_>, word: &str) {
        if let Some(client) = self.client {
            t.task(Task::Reply { client, bytes: job::message(word) });
        }
    }

    pub fn disconnect(&mut self, t: &mut Turn<'_>) {
        if let Some(client) = self.client.take() {
            t.task(Task::Disconnect { client });
        }
        if let Some(mut inquiry) = self.inquiry.take() {
            inquiry.hang_up(t);
        }
    }

    pub fn fail(&mut self, t: &mut Turn<'_>, job: &mut Common, reason: &str) {
        self.disconnect(t);
        reason.clone_into(&mut job.message);
        job.enter(t, JobState::CleaningUp);
    }
}

impl Cluster {
    pub(super) fn import_report(
        &mut self,
        t: &mut Turn<'_>,
        job: &mut Common,
        import: &mut Import,
        report: Report<'_>,
    ) {
        if let Some(inquiry) = &mut import.inquiry
            && let Some(answer) = self.inquiry_report(t, &job.description, inquiry, report)
        {
            return self.hear_source(t, job, import, &answer);
        }
        let is_own = |client: u64| import.client == Some(client);
        match report {
            Report::Message { client, word } if is_own(client) => self.hear_word(t, job, import, word),
            Report::Heard { client, at } if is_own(client) => {
                // A time in the future is from before the wall clock was set back.
                let heard = Some(self.wall.timer(at)).filter(|heard| *heard <= t.now + 500);
                import.last_heard = import.last_heard.max(heard.unwrap_or(0));
            }
            Report::Disconnected { client } if is_own(client) => import.fail(t, job, CONNECTION_LOST),
            Report::ImportFailed { client, reason } if is_own(client) => import.fail(t, job, reason),
            Report::Replicated { barrier } => match job.pass(barrier) {
                true if import.is_complete => {
                    import.send(t, "REQUEST-FAILOVER");
                    job.enter(t, JobState::FailoverRequested);
                }
                true => import.send(t, "REQUEST-PAUSE"),
                false => {}
            },
            // An AOF that is being replayed flushes what earlier migrations have left.
            Report::Flushed { .. } if self.recovery.is_loading() => {}
            // Once the slots are requested, the source may delete its keys. So those of other databases and slots must stay.
            Report::Flushed { .. }
                if import.is_complete
                    && job.state != JobState::WaitingForPaused
                    && self.is_logged_import(job.ranges.slots()) => {}
            Report::Flushed { slots } if slots.is_none_or(|slots| overlap(slots, job.ranges.slots())) => {
                if self.nodes.myself().is_primary() && job.state != JobState::CleaningUp {
                    import.is_complete &= !self.is_logged_import(job.ranges.slots());
                    import.fail(t, job, FLUSHED);
                } else if job.state == JobState::OccurringOnPrimary {
                    import.is_complete = false;
                }
            }
            _ => {}
        }
    }

    fn hear_word(&mut self, t: &mut Turn<'_>, job: &mut Common, import: &mut Import, word: &[u8]) {
        import.last_heard = t.now;
        match (job.state, &*word.to_ascii_uppercase()) {
            (_, b"CAPA") => {}
            (state, b"ACK") => {
                job.last_ack = t.now;
                if state == JobState::WaitingForAck {
                    job.enter(t, JobState::ReceivingSnapshot);
                }
            }
            (JobState::ReceivingSnapshot, b"SNAPSHOT-EOF") => {
                job.enter(t, JobState::WaitingForPaused);
                // Replicas and the disk catch up with the bulk of the data while clients can still write.
                self.await_replicas(t, job, true);
            }
            (JobState::WaitingForPaused, b"PAUSED") if job.waited_ms(t.now).is_none() => import.is_paused = true,
            (JobState::FailoverRequested, b"FAILOVER-GRANTED") => job.enter(t, JobState::FailoverGranted),
            (_, b"SNAPSHOT-EOF" | b"PAUSED" | b"FAILOVER-GRANTED" | b"REQUEST-PAUSE" | b"REQUEST-FAILOVER") => {
                import.fail(t, job, UNEXPECTED);
            }
            _ => import.fail(t, job, UNKNOWN_WORD),
        }
    }

    pub(super) fn advance_import(&mut self, t: &mut Turn<'_>, job: &mut Common, import: &mut Import) {
        if self.nodes.myself().is_replica() {
            // Deleting keys here would make the data differ from the new primary's, which ends the job.
            if job.state != JobState::OccurringOnPrimary {
                import.disconnect(t);
                job.enter(t, JobState::OccurringOnPrimary);
            }
            import.interrupted_by = FAILED_OVER;
            return;
        }
        let awaits_entry = import.is_complete && self.is_logged_import(job.ranges.slots());
        if job.state != JobState::CleaningUp && import.client.is_some() {
            self.advance_connected(t, job, import);
        } else if job.state != JobState::CleaningUp && !awaits_entry && self.may_propagate() {
            self.advance_inherited(t, job, import);
        }
        if awaits_entry && import.client.is_none() && job.state != JobState::FailoverRequested {
            job.message.clear();
            job.enter(t, JobState::FailoverRequested);
        } else if job.state == JobState::CleaningUp && self.may_propagate() {
            if import.is_complete {
                t.task(Task::Propagate(Record::Aborted(job.name)));
            }
            let mut slots = job.ranges.slots().clone();
            slots.subtract(&self.nodes.myself().slots);
            t.out.push(Action::DropSlotKeys { slots });
            let message = std::mem::take(&mut job.message);
            self.finish_failed_import(t, job, message);
        }
    }

    pub(super) fn finish_failed_import(&mut self, t: &mut Turn<'_>, job: &mut Common, message: String) {
        self.forget_receipts(job.ranges.slots());
        job.finish(t, JobState::Failed, &message);
        t.task(Task::Propagate(Record::Finish { name: job.name, success: false, message }));
    }

    fn advance_connected(&mut self, t: &mut Turn<'_>, job: &mut Common, import: &mut Import) {
        let (slots, timeout_ms) = (job.ranges.slots(), self.config.migration.timeout_ms);
        let source = import.source.and_then(|id| self.nodes.find(&id));
        let by_gossip = !self.is_logged_import(slots);
        let failure = match () {
            () if by_gossip && overlap(slots, &self.nodes.myself().slots) => {
                Some("Slots were unexpectedly assigned to myself during import")
            }
            () if by_gossip && source.is_none_or(|source| !is_subset(slots, &self.nodes[source].slots)) => {
                Some(NOT_SOURCES)
            }
            () if t.now - import.last_heard > timeout_ms => Some(TIMED_OUT),
            () => job.waited_ms(t.now).is_some_and(|ms| ms > timeout_ms).then_some(REPLICAS_LAG),
        };
        if let Some(reason) = failure {
            return import.fail(t, job, reason);
        }
        match job.state {
            JobState::WaitingForAck => return,
            JobState::WaitingForPaused if import.is_paused && !import.is_complete && self.may_propagate() => {
                import.is_complete = true;
                t.task(Task::Propagate(Record::Complete(job.name)));
                self.await_replicas(t, job, true);
            }
            JobState::FailoverGranted if !self.debug.prevent_slot_failover && self.may_claim(t.now) => {
                debug_assert!(import.is_complete, "migration invariant 2: an incomplete import is claimed");
                return self.claim_import(t, job, import);
            }
            _ => {}
        }
        if job.ack_is_due(t.now) {
            import.send(t, "ACK");
        }
    }

    fn advance_inherited(&mut self, t: &mut Turn<'_>, job: &mut Common, import: &mut Import) {
        let (me, slots) = (self.nodes.me, job.ranges.slots());
        if is_subset(slots, &self.nodes[me].slots) {
            return self.complete_import(t, job, import);
        }
        let Some(source) = import.source.filter(|_| import.is_complete) else {
            return import.fail(t, job, import.interrupted_by);
        };
        let source = self.current_primary(source).filter(|source| !self.nodes.same_shard(*source, me));
        let elsewhere = self.slots_of_others(|owner| self.nodes.same_shard(owner, me));
        let at_third = self
            .slots_of_others(|owner| [Some(me), source].iter().flatten().any(|end| self.nodes.same_shard(owner, *end)));
        let taken = common(slots, &at_third);
        if !taken.is_empty() && self.migrations.handovers.has_receipt(job.name) {
            return self.lose_received(t, job, import, &taken);
        }
        if !taken.is_empty() {
            return import.fail(t, job, NOT_SOURCES);
        }
        let is_released = !overlap(slots, &elsewhere);
        if job.state != JobState::FailoverRequested {
            job.enter(t, JobState::FailoverRequested);
        }
        match source {
            Some(source) => {
                self.inquire(t, import.inquiry.get_or_insert_with(|| Inquiry::new(t.now, job.name)), source)
            }
            None if is_released && self.may_claim(t.now) => self.claim_import(t, job, import),
            None => {}
        }
    }

    /// A third shard has taken slots that this node's predecessor had already claimed. Clients may have written to them here,
    /// so their keys are not deleted like those of a failed import. The rest of the receipt gets a new job.
    fn lose_received(&mut self, t: &mut Turn<'_>, job: &mut Common, import: &mut Import, taken: &SlotSet) {
        self.forget_receipts(taken);
        self.set_aside_foreign(t, taken);
        import.disconnect(t);
        job.finish(t, JobState::Failed, NOT_SOURCES);
        t.task(Task::Propagate(Record::Finish { name: job.name, success: false, message: NOT_SOURCES.to_owned() }));
    }

    /// The slots of all nodes but those that `is_excepted` selects.
    fn slots_of_others(&self, is_excepted: impl Fn(Key) -> bool) -> SlotSet {
        let mut slots = SlotSet::new();
        let others = self.nodes.iter().filter(|(key, node)| node.slot_count > 0 && !is_excepted(*key));
        others.for_each(|(_, node)| slots.unite(&node.slots));
        slots
    }

    fn hear_source(&mut self, t: &mut Turn<'_>, job: &mut Common, import: &mut Import, answer: &Answer) {
        let me = self.nodes.myself();
        let is_ours = match answer.running.as_deref() {
            // Once the source knows this node as the primary, it no longer takes the word of an earlier one.
            Some("failover-granted") if answer.epoch_of(me.id) == Some(me.config_epoch) => true,
            Some(_) => return,
            None => is_subset(job.ranges.slots(), &answer.slots_of(|id| self.is_in_shard_of(id, self.nodes.me))),
        };
        if !is_ours {
            import.fail(t, job, import.interrupted_by);
        } else if self.may_claim(t.now) {
            self.claim_import(t, job, import);
        }
    }

    fn may_claim(&self, now: i64) -> bool {
        let is_delicate =
            |job: &job::Job| matches!(&job.side, Side::Export(export) if export.awaits_claim_of_valkey(job.state));
        self.may_take_epoch(now) && !self.migrations.running.iter().any(is_delicate)
    }

    fn claim_import(&mut self, t: &mut Turn<'_>, job: &mut Common, import: &mut Import) {
        let me = self.nodes.me;
        job.ranges.slots().iter().for_each(|slot| self.slots.give(&mut self.nodes, slot, me));
        self.epochs.current = self.largest_epoch();
        self.take_next_epoch();
        self.todo.state = true;
        self.complete_import(t, job, import);
    }

    pub(super) fn complete_import(&mut self, t: &mut Turn<'_>, job: &mut Common, import: &mut Import) {
        if let Some(source) = import.source {
            self.remember_receipt(job.name, source, job.ranges.clone());
        }
        t.task(Task::Propagate(Record::Finish { name: job.name, success: true, message: String::new() }));
        import.disconnect(t);
        job.finish(t, JobState::Success, "");
    }
}
