//! Decides whether a new process at the primary's address is still the primary.
//!
//! ```text
//!   another run ID ─► Checking ─┬─ no replica replaces it ────────────────────► Verified
//!                               ├─ a silent or loading replica may ───────────► Awaiting   its writes are paused
//!                               ├─ a replica that can be promoted does ───────► Stale      paused, and SDOWN at once
//!                               └─ it is another server ──────────────────────► Stranger   SDOWN after down-after
//! ```
//!
//! [`Dataset::yields_to`] says which replica replaces it. The verdict is derived again on every tick until the primary has settled. Only a
//! `Verified` primary receives hellos and extends the group's history, so a restarted Rubellite primary holds its writes during the check.
//!
//! A write would settle the primary. So it is `Stale` only if it is still unsettled in an INFO from after its writes were stopped.
//!
//! `Stale` needs no waiting time: the former process has ended, and the failover will discard whatever the new one accepts. A
//! stranger proves nothing about the primary, which may be running at another address.
//!
//! Redis Sentinel logs `+reboot` and carries on, and the replicas copy the empty primary.

use newtypes::LogLevel;

use authority::compare::Loss;
use authority::monitored::FAILOVER_MS;
use roster::weaken::{Rule, is_weak};

use crate::address::Addr;
use crate::dataset::{DataState, Dataset, Origin};
use crate::event::Outbox;
use crate::instance::{GroupId, Guard, Instance, InstanceId, Ms, Role, place_in};
use crate::link::Asked;
use crate::machine::Sentinel;
use crate::text::text;

/// How long replicas have to answer INFO during a check.
const ANSWER_TIME: Ms = 1_000;

/// The shortest time for which a server that has loaded another history counts as a stranger.
const LEAST_WINDOW: Ms = 60_000;

/// How long a primary is paused at a time, which is about what its replacement takes.
const PAUSE: Ms = 3_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Verdict {
    #[default]
    Verified,
    Checking,
    Awaiting,
    Stale,
    Stranger,
}

impl Verdict {
    /// Whether the process is treated as the primary.
    pub fn serves(self) -> bool {
        self == Verdict::Verified
    }

    /// Whether the primary has to be replaced.
    pub fn is_lost(self) -> bool {
        matches!(self, Verdict::Stale | Verdict::Stranger)
    }
}

/// The check of the process at the primary's address.
#[derive(Debug, Default)]
pub(crate) struct Succession {
    pub verdict: Verdict,
    /// The run ID of the last verified process.
    pub verified: Option<Vec<u8>>,
    /// That process has not settled, so its verdict can still change.
    pub is_open: bool,
    /// When it last reported INFO as the primary.
    pub seen: Option<Ms>,
    /// This Sentinel has seen the process before the current one.
    saw_restart: bool,
    /// When the current process was first seen.
    pub since: Ms,
    /// The group's chain before that.
    chain: Vec<Vec<u8>>,
    /// When it answered the first pause of this check.
    paused_at: Option<Ms>,
    /// Since when enough Sentinels have been reachable to replace this process, which was found stale.
    replaceable_since: Option<Ms>,
    /// Its progress towards leading a durability roster.
    pub startup: roster::StartupWatch,
    /// The stale primary that this one has replaced, and when. That is done at once, so some of its replicas may not have started yet.
    pub replaced: Option<(Addr, Ms)>,
}

impl Succession {
    /// After a failover to the server with this run ID.
    pub fn of(runid: Option<Vec<u8>>) -> Succession {
        Succession { verified: runid, ..Succession::default() }
    }
}

impl Sentinel {
    /// INFO has arrived from the primary's address. `is_new`: from another process than the last one, or still loading then.
    pub(crate) fn note_primary(&mut self, id: GroupId, is_new: bool, out: &mut Outbox) {
        let (now, primary) = (self.now, self.primary_of(id));
        let (runid, is_replica) = (primary.runid.clone(), primary.role_reported == Role::Replica);
        let group = self.group_mut(id);
        let it = &mut group.succession;
        if runid == it.verified && (!it.is_open || it.verdict.serves()) {
            (it.verdict, it.seen, it.is_open) = (Verdict::Verified, Some(now), it.is_open && !is_replica);
        } else if is_new {
            if it.verdict.serves() {
                it.chain = group.chain.clone();
            }
            (it.verdict, it.since, it.saw_restart, it.paused_at) = (Verdict::Checking, now, it.seen.is_some(), None);
            it.replaceable_since = None;
            self.ask_candidates(id, out);
        }
        self.judge_primary(id, out);
    }

    /// Whether this server was replaced as stale so lately that a replica which follows it still takes it for the primary.
    pub(crate) fn has_late_replicas(&self, id: InstanceId) -> bool {
        let replaced = self.group_of(id).succession.replaced.as_ref();
        replaced.is_some_and(|(addr, at)| addr.same(&self.instance(id).addr) && self.now - at < FAILOVER_MS)
    }

    /// A server has answered `CLIENT PAUSE`.
    pub(crate) fn note_paused(&mut self, server: InstanceId) {
        let (now, group) = (self.now, self.instance(server).group);
        if self.wants_pause(server) {
            self.group_mut(group).succession.paused_at.get_or_insert(now);
        }
    }

    /// Derives the verdict, and acts on it.
    pub(crate) fn judge_primary(&mut self, id: GroupId, out: &mut Outbox) {
        let (now, group) = (self.now, self.group(id));
        let (primary, before) = (group.primary, group.succession.verdict);
        if before.serves() && !group.succession.is_open {
            return;
        }
        // An election under way relies on the verdict, and changes the replicas that it was derived from.
        let is_fixed = before.is_lost() && group.failover.in_progress();
        let (verdict, reason) = if is_fixed { (before, Vec::new()) } else { self.verdict(id) };
        let instance = self.instance(primary);
        if verdict.serves() {
            let is_final = self.is_of_group(instance).is_some() || instance.calls.part.leads();
            let (runid, is_open) = (instance.runid.clone(), !is_final && instance.data.is_unsettled());
            let it = &mut self.group_mut(id).succession;
            (it.verified, it.is_open, it.paused_at) = (runid, is_open, None);
        }
        if verdict != before {
            self.change_verdict(id, verdict, reason, out);
        }
        let is_replaceable = self.has_votes_to_replace(id) && self.successors_with_more(id).next().is_some();
        let since = &mut self.group_mut(id).succession.replaceable_since;
        *since = since.or((verdict == Verdict::Stale).then_some(now)).filter(|_| is_replaceable);
        let (group, paused_until) = (self.group(id), self.instance(primary).identity.paused_until);
        // Like a claim, a pause must not stop the writes for good if no failover succeeds.
        let may_renew = now - group.succession.since < FAILOVER_MS.max(group.failover_timeout);
        let is_due = verdict != before || may_renew && paused_until.is_none_or(|until| until - now < PAUSE / 2);
        if is_due && self.wants_pause(primary) && self.can_pause(self.instance(primary)) {
            self.send_pause(primary, PAUSE, out);
            self.send_info(primary, out);
        }
    }

    fn change_verdict(&mut self, id: GroupId, verdict: Verdict, reason: Vec<u8>, out: &mut Outbox) {
        let (now, instance) = (self.now, self.primary_of(id));
        let (primary, role, history) = (instance.id, instance.role_reported, instance.data.history.clone());
        let group = self.group_mut(id);
        group.succession.verdict = verdict;
        match verdict.serves() {
            true if role == Role::Primary => group.extend_chain(&history),
            true => {}
            false => group.chain = group.succession.chain.clone(),
        }
        self.note_persistence(primary);
        if !reason.is_empty() {
            self.log(LogLevel::Warning, text!(self.described(primary), " ", reason), out);
        }
        if verdict == Verdict::Stale {
            self.draw_first_candidate(id);
        }
        if verdict.serves() {
            self.group_mut(id).succession.seen = Some(now);
            // A hello would wait for the pause, and block the command that ends it.
            self.end_forgotten_pause(primary, out);
            if self.instance(primary).info_refresh < Some(now) {
                self.send_info(primary, out);
            }
        }
        self.hurry();
    }

    /// Whether this is a primary whose writes have to stay paused, because a replica may replace it.
    pub(crate) fn wants_pause(&self, id: InstanceId) -> bool {
        let (server, group) = (self.instance(id), self.group_of(id));
        matches!(group.succession.verdict, Verdict::Awaiting | Verdict::Stale)
            && server.is_primary()
            && server.role_reported == Role::Primary
            && !group.failover.is_promoted()
    }

    /// Whether a pause can reach the primary, and neither a claim nor a roster stops its writes already.
    fn can_pause(&self, primary: &Instance) -> bool {
        let is_held =
            primary.guard == Guard::Stale || primary.data.has_roster || primary.role_reported != Role::Primary;
        !is_held && self.is_identified(primary.id) && !self.is_stranger(primary.id) && self.tilt.since.is_none()
    }

    /// The verdict, and the reason for the log.
    fn verdict(&self, id: GroupId) -> (Verdict, Vec<u8>) {
        let (group, primary) = (self.group(id), self.primary_of(id));
        let it = &group.succession;
        if primary.data.loading {
            return (Verdict::Checking, Vec::new());
        }
        match self.is_of_group(primary) {
            Some(true) => return (Verdict::Verified, Vec::new()),
            Some(false) => return (Verdict::Stranger, "belongs to another deployment. It counts as down".into()),
            None => {}
        }
        let passed = self.now - it.since;
        let in_window = passed < group.failover_timeout.saturating_mul(2).max(LEAST_WINDOW);
        let is_outside = !it.chain.is_empty() && place_in(&it.chain, &primary.data.history).is_none();
        let has_other_history = primary.data.origin == Origin::Loaded && primary.data.history.len() > 1;
        let is_other =
            is_outside && !self.lists_us(primary) && (primary.identity.predates || has_other_history && in_window);
        let looks_foreign = is_other || (is_outside || it.chain.is_empty()) && self.lists_only_others(primary);
        if looks_foreign && primary.runid != it.verified && !self.leads_our_replica(id) {
            let reason = "is not the primary: another server, with another replication history, answers at its address. It \
                          counts as down. If this is intended, run SENTINEL RESET";
            return (Verdict::Stranger, reason.into());
        }
        // The primary itself, restarted as a replica, has the usual time to be given its role back.
        if self.has_moved_here(id) && primary.role_reported == Role::Replica {
            return (
                Verdict::Stranger,
                "is not the primary: a replica answers at its address. It counts as down".into(),
            );
        }
        // What a replica has beyond a member of the roster was never committed.
        if primary.calls.part.leads() {
            return (Verdict::Verified, Vec::new());
        }
        let replicas = || group.replicas.values().map(|id| self.instance(*id)).filter(|replica| !replica.foreign);
        let is_fresh = |replica: &Instance| replica.info_refresh >= Some(it.since);
        // Without having seen the restart, a replica that follows the primary and does not refuse may have begun a full sync.
        let is_certain = |replica: &Instance| match self.follows(replica, primary) {
            _ if it.saw_restart || primary.guard == Guard::Stale => true,
            true => replica.refuses_since.is_some(),
            false => !primary.data.has_roster,
        };
        // Clients avoid a primary that is marked down, so one that cannot be replaced must not stay so.
        let limit = group.failover_timeout.saturating_mul(2).saturating_add(FAILOVER_MS);
        let is_futile = passed >= FAILOVER_MS && !self.has_votes_to_replace(id)
            || it.replaceable_since.is_some_and(|since| self.now - since >= limit);
        let successor = self.successors_with_more(id).find(|(replica, _)| is_fresh(replica) && is_certain(replica));
        if let Some((replica, loss)) = successor.filter(|_| !is_futile || primary.data.has_roster) {
            let is_stopped =
                it.verdict == Verdict::Stale || it.paused_at.is_some_and(|at| primary.info_refresh >= Some(at));
            if !is_stopped && !primary.s_down && self.can_pause(primary) {
                return (Verdict::Awaiting, Vec::new());
            }
            let what = match loss {
                Loss::Behind => "has restarted with older data than replica ",
                Loss::Unrelated => "has restarted without the data of replica ",
            };
            return (
                Verdict::Stale,
                text!(what, replica.name, ". It counts as down at once, and a replica replaces it"),
            );
        }
        let may_answer =
            replicas().any(|it| !is_fresh(it) && !it.s_down) || self.successors_with_more(id).next().is_some();
        if it.verdict == Verdict::Checking && passed < ANSWER_TIME && may_answer {
            return (Verdict::Checking, Vec::new());
        }
        let Some(replica) = replicas().find(|it| self.is_awaited(id, it)) else {
            return (Verdict::Verified, Vec::new());
        };
        let why = "has restarted, and its writes wait for a replica that may have more data: ";
        let remedy = primary.data.state.map_or("", |_| ". To end the wait, run REPLICAOF NO ONE on the primary");
        (Verdict::Awaiting, text!(why, replica.name, remedy))
    }

    fn has_votes_to_replace(&self, id: GroupId) -> bool {
        1 + self.reachable_voters(id).count() >= self.needed_votes(id)
    }

    /// Whether a replica that is silent or loading may yet replace the primary, and still has time to.
    fn is_awaited(&self, id: GroupId, replica: &Instance) -> bool {
        let (group, primary) = (self.group(id), self.primary_of(id));
        let (it, last) = (&group.succession, replica.before_load.as_ref().unwrap_or(&replica.data));
        let limit = match replica.info_refresh >= Some(it.since) {
            true if primary.data.has_roster || !replica.s_down && !replica.data.loading => return false,
            true if !replica.s_down => group.failover_timeout,
            // SDOWN ends a moment after its first INFO.
            _ => group.down_after,
        };
        let is_in_time = self.now - it.since < limit && (it.saw_restart || !primary.data.is_older_than(limit));
        // It has asked this primary for a sync, or it kept its data only in a process that has ended.
        let is_out = self.is_among(replica, &primary.listed) && !self.is_claimant(replica)
            || replica.identity.is_cache && self.link(replica.id).refused.is_some();
        let has_synced = primary.data.history.first().is_some_and(|newest| last.history.contains(newest));
        let is_empty = primary.data.origin == Origin::Empty && primary.data.is_unsettled() && !primary.data.has_roster;
        is_in_time
            && (primary.data.has_roster || replica.priority != 0 && !is_out && !is_weak(Rule::AwaitReplica))
            && (is_empty && !has_synced || self.is_superseded(id) || self.loss_of(id, replica, last).is_some())
    }

    /// Whether the process at the primary's address was already running while the last verified one was there.
    fn has_moved_here(&self, id: GroupId) -> bool {
        let (it, primary) = (&self.group(id).succession, self.primary_of(id));
        let is_older = |seen: Ms| primary.data.is_older_than(primary.info_refresh.unwrap_or(seen) - seen);
        primary.runid != it.verified && it.seen.is_some_and(is_older)
    }

    /// Whether another server was promoted after this one last had the group's history. It may be any of the silent replicas.
    fn is_superseded(&self, id: GroupId) -> bool {
        let (chain, primary) = (&self.group(id).succession.chain, &self.primary_of(id).data);
        place_in(chain, &primary.history).is_some_and(|place| place + 1 < chain.len())
            && chain.last().is_some_and(|newest| !primary.descends_from(newest))
            && primary.state != Some(DataState::Edited)
            && (primary.state != Some(DataState::Settled) || self.has_moved_here(id))
    }

    /// Whether a replica of this group is in the roster and has the newest history of the server at the primary's address. It syncs
    /// only from its own leader, so that server is the primary, even if restarts have pushed the known IDs out of its INFO.
    fn leads_our_replica(&self, id: GroupId) -> bool {
        let primary = self.primary_of(id);
        let is_led = |replica: &Instance| {
            replica.calls.part.is_member
                && self.is_member(replica)
                && replica.data.history.first() == primary.data.history.first()
        };
        primary.calls.part.leads() && self.group(id).replicas.values().any(|id| is_led(self.instance(*id)))
    }

    /// Why this replica would replace the primary, if its data are the group's.
    pub(crate) fn loss(&self, id: GroupId, replica: &Instance) -> Option<Loss> {
        self.loss_of(id, replica, &replica.data)
    }

    fn loss_of(&self, id: GroupId, replica: &Instance, data: &Dataset) -> Option<Loss> {
        let (chain, primary) = (&self.group(id).succession.chain, self.primary_of(id));
        let place = place_in(chain, &data.history);
        let is_current = chain.is_empty() || place.is_some() && place >= place_in(chain, &primary.data.history);
        // Its files predate the history that it last served, and this replica has that history.
        let is_lost = |id: &Vec<u8>| !primary.data.history.contains(id) && !primary.data.descends_from(id);
        let has_lost_newest = primary.data.state == Some(DataState::Unsettled)
            && chain.last().is_some_and(|newest| data.history.contains(newest) && is_lost(newest));
        if has_lost_newest || is_current && self.is_superseded(id) {
            return primary.data.lacks(data);
        }
        // Any member is better than an empty primary. The chain may have gaps: this Sentinel may have restarted, and a server shows
        // only its last two IDs, or has lost them with its AOF.
        let has_reloaded = data.origin == Origin::Untracked && self.follows(replica, primary);
        let is_member = self.lists_us(replica) || self.is_member(replica) || self.is_claimant(replica) || has_reloaded;
        let is_better = is_member && (primary.data.origin == Origin::Empty || !primary.data.has_roster);
        primary.data.yields_to(data).filter(|_| is_current || is_better)
    }

    /// A replica has called the primary stale, but none replaces it: lets the primary continue, which settles it.
    pub(crate) fn release_primary(&mut self, primary: InstanceId, out: &mut Outbox) {
        let (instance, group) = (self.instance(primary), self.group_of(primary));
        let replicas = || group.replicas.values().map(|id| self.instance(*id));
        let has_answered = |replica: &Instance| {
            let cannot_replace =
                replica.priority == 0 && !instance.data.has_roster || self.loss(group.id, replica).is_none();
            let is_ruled_out = replica.role_reported == Role::Replica && !replica.data.loading && cannot_replace;
            replica.info_refresh > Some(instance.guard_since) && (replica.foreign || is_ruled_out)
        };
        // A replica that is down may be the claimant. A primary that lists none has another one if that answers and has no link.
        let is_explained = !instance.claimants.is_empty()
            || replicas().any(|it| has_answered(it) && self.follows(it, instance) && !it.primary_link_up);
        let is_cleared = replicas().all(|it| has_answered(it) || it.s_down && is_explained && !self.is_claimant(it))
            && replicas().filter(|it| self.is_claimant(it)).count() >= instance.claimants.len();
        let is_calm = group.succession.verdict.serves() && !group.failover.in_progress();
        if is_calm && !instance.s_down && !group.replicas.is_empty() && is_cleared {
            let args = vec![self.renamed(primary, "SLAVEOF"), b"NO".to_vec(), b"ONE".to_vec()];
            self.send(primary, args, Asked::Order, out);
        }
    }
}
