//! A primary that is shutting down or impaired asks to be replaced.
//!
//! ```text
//!   primary                                        Sentinel
//!   publishes "stopping" to its subscribers ─────►
//!                                           ◄───── INFO
//!   shutdown_wants_failover:1 ───────────────────► when it is its turn: a coordinated failover
//! ```
//!
//! An impaired primary shows `durability_wants_failover:1` instead. If its link is the cause, the handover may fail for the same reason, so
//! the failover then goes on without the primary. The roster keeps that from losing a write.
//!
//! All Sentinels hear the request at once. They take turns in the order of their IDs, so that the vote is not split, and one that has
//! voted lately leaves the failover to its candidate. A coordinated failover needs a majority and loses no write.

use newtypes::LogLevel;
use roster::Impairment;

use crate::event::Outbox;
use crate::failover::Mode;
use crate::instance::{GroupId, HandOver, Instance, InstanceId, Ms, Role};
use crate::machine::Sentinel;
use crate::member::field;
use crate::text::text;
use crate::witness::{is_impaired, reported};

/// How long each Sentinel leaves to the one before it.
const TURN: Ms = 500;

/// For how long a vote or an attempt rules out another attempt.
const ATTEMPT: Ms = 5_000;

/// For how long the primary's INFO counts as its request, and how often the published word makes us ask for it.
const VALID: Ms = 1_000;
const ASK_AGAIN: Ms = 200;

/// How long the handover of an impaired primary may pause writes. No operator has asked for it, and no exit will end it.
const IMPAIRED_LIMIT: Ms = 15_000;

/// The same if its replicas are late. A handover that takes longer is waiting for retransmissions.
const LOSSY_LIMIT: Ms = 3_000;

impl Sentinel {
    /// A server has published [`crate::STOPPING`]. Any client could have, so only its INFO is believed.
    pub(crate) fn hear_stopping(&mut self, id: InstanceId, out: &mut Outbox) {
        let server = self.instance(id);
        let is_fresh = server.stopping_since.is_some() && server.info_refresh > Some(self.now - ASK_AGAIN);
        if server.is_primary() && server.info_asked.is_none() && !is_fresh {
            // The replicas' last INFO may be from before they became members.
            if server.stopping_since.is_none() {
                self.ask_candidates(server.group, out);
            }
            self.send_info(id, out);
        }
    }

    /// Starts the failover that the primary asks for, if it is this Sentinel's turn. True if it did.
    pub(crate) fn replace_stopping_primary(&mut self, id: GroupId, out: &mut Outbox) -> bool {
        let (group, primary) = (self.group(id), self.primary_of(id));
        let Some(since) = primary.stopping_since else { return false };
        // The Sentinel that ends with the primary has the last turn.
        let own = (self.is_beside_primary(id, None), &self.myid);
        let is_before = |other: &&InstanceId| {
            let it = self.instance(**other);
            (self.is_beside_primary(id, Some(it)), &it.name) < own && self.link(it.id).commands.is_ready()
        };
        let turn = group.sentinels.values().filter(is_before).count() as Ms;
        let is_lossy = field(primary, b"durability_impairment") == Some(Impairment::ReplicasLate.name().as_bytes());
        // The primary's own Sentinel shares its link.
        let delay = turn * TURN + if is_lossy && own.0 { LOSSY_LIMIT } else { 0 };
        let is_due = self.now - since >= delay
            && primary.info_refresh > Some(self.now - VALID)
            && primary.role_reported == Role::Primary
            && primary.hand_over == HandOver::Idle
            && !group.failover.in_progress()
            && group.failover.started_at.is_none_or(|at| self.now - at > ATTEMPT)
            && group.failover.not_before.is_none_or(|at| self.now >= at);
        if !is_due || self.candidate(id, false).is_none() {
            return false;
        }
        if is_lossy && !self.could_commit_without_primary(id) {
            return false;
        }
        let is_impaired = is_impaired(primary);
        let why = if is_impaired { " is impaired" } else { " is shutting down" };
        self.log(LogLevel::Notice, text!(self.described(primary.id), why, " and asks for a failover"), out);
        self.start_failover(id, Mode::Coordinated, out);
        let by = is_impaired.then_some(self.now + if is_lossy { LOSSY_LIMIT } else { IMPAIRED_LIMIT });
        let plan = &mut self.group_mut(id).failover.plan;
        (plan.by, plan.has_bad_link) = (by, is_lossy);
        true
    }

    /// Whether enough replicas answer this Sentinel now. The primary cannot distinguish those that are down from those that it does not reach.
    pub(crate) fn could_commit_without_primary(&self, id: GroupId) -> bool {
        let answers = |it: &&Instance| self.now - self.link(it.id).last_avail <= 2 * self.periods.ping;
        Some(self.eligible(id).filter(answers).count()) >= reported(self.primary_of(id), b"durability_min_copies")
    }
}
