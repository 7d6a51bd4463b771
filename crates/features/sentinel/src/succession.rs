//! Decides whether a new process at the primary's address is still the primary.
//!
//! ```text
//!   another run ID ─► Checking ─┬─ no replica has more ───────────────────────► Verified
//!                               ├─ a replica that cannot be promoted now may ─► Provisional ─ the window ends ─► Verified
//!                               ├─ a replica that can be promoted has more ───► Stale      SDOWN at once
//!                               └─ it is another server ──────────────────────► Stranger   SDOWN after down-after
//! ```
//!
//! The verdict is derived again on every tick until it is `Verified`. Only a `Verified` or `Provisional` primary receives hellos,
//! extends the group's history and introduces replicas, so a restarted Rubellite primary holds its writes during the check.
//!
//! `Stale` needs no waiting time: the former process has ended, and the failover will discard whatever the new one accepts. A
//! stranger proves nothing about the primary, which may be running at another address.
//!
//! Redis Sentinel logs `+reboot` and carries on, and the replicas copy the empty primary.

use newtypes::LogLevel;

use authority::compare::Loss;

use crate::dataset::{Dataset, Origin};
use crate::event::Outbox;
use crate::instance::{GroupId, Guard, Instance, InstanceId, Ms, Role, place_in};
use crate::link::Asked;
use crate::machine::Sentinel;
use crate::text::text;

/// How long replicas have to answer INFO during a check.
const ANSWER_TIME: Ms = 1_000;

/// The shortest time for which a returning replica can still replace a provisional primary.
const LEAST_WINDOW: Ms = 60_000;

/// How long a stale primary is paused, which is about what its replacement takes.
const PAUSE: Ms = 3_000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Verdict {
    #[default]
    Verified,
    Checking,
    Provisional,
    Stale,
    Stranger,
}

impl Verdict {
    /// Whether the process is treated as the primary.
    pub fn serves(self) -> bool {
        matches!(self, Verdict::Verified | Verdict::Provisional)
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
    /// When that process last reported INFO as the primary.
    pub seen: Option<Ms>,
    /// Its replication offset then.
    offset: Option<u64>,
    /// The Sentinels that the last process to serve has listed.
    pub watchers: Vec<Vec<u8>>,
    /// When the current process was first seen.
    pub since: Ms,
    /// The group's chain before that.
    chain: Vec<Vec<u8>>,
    /// A process has started empty here since the last verified one, so an AOF holds only what was written after that.
    was_wiped: bool,
    /// Its progress towards leading a durability roster.
    pub startup: roster::StartupWatch,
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
        let (now, runid, end) = (self.now, self.primary_of(id).runid.clone(), self.primary_of(id).data.end);
        let group = self.group_mut(id);
        let it = &mut group.succession;
        if runid == it.verified {
            (it.verdict, it.seen, it.offset, it.was_wiped) = (Verdict::Verified, Some(now), Some(end), false);
        } else if is_new {
            match it.verdict {
                Verdict::Verified => it.chain = group.chain.clone(),
                // Copies of a provisional primary are the group's data too, but rank below those from before it.
                _ => {
                    group.chain.sort_by_key(|id| it.chain.contains(id));
                    it.chain = group.chain.clone();
                }
            }
            (it.verdict, it.since) = (Verdict::Checking, now);
            self.ask_candidates(id, out);
        }
        self.judge_primary(id, out);
    }

    /// Derives the verdict, and acts if it has changed.
    pub(crate) fn judge_primary(&mut self, id: GroupId, out: &mut Outbox) {
        let (primary, before) = (self.group(id).primary, self.group(id).succession.verdict);
        // An election under way relies on the verdict, and changes the replicas that it was derived from.
        let is_fixed = before.is_lost() && self.group(id).failover.in_progress();
        if before == Verdict::Verified || is_fixed {
            return;
        }
        let (verdict, reason) = self.verdict(id);
        if verdict == before {
            return;
        }
        let (now, instance) = (self.now, self.instance(primary));
        let (runid, role, data) = (instance.runid.clone(), instance.role_reported, instance.data.clone());
        let group = self.group_mut(id);
        group.succession.verdict = verdict;
        match verdict {
            Verdict::Stale | Verdict::Provisional => group.succession.was_wiped |= data.origin == Origin::Empty,
            Verdict::Verified => group.succession.was_wiped = false,
            Verdict::Checking | Verdict::Stranger => {}
        }
        match verdict.serves() {
            true if role == Role::Primary => group.extend_chain(&data.history),
            true => {}
            false => group.chain = group.succession.chain.clone(),
        }
        if verdict == Verdict::Verified {
            let it = &mut group.succession;
            (it.verified, it.seen, it.offset) = (runid, Some(now), Some(data.end));
        }
        self.note_persistence(primary);
        if !reason.is_empty() {
            self.log(LogLevel::Warning, text!(self.described(primary), " ", reason), out);
        }
        if verdict == Verdict::Stale {
            self.draw_first_candidate(id);
            if !data.holds_writes && !self.is_stranger(primary) && self.tilt.since.is_none() {
                self.send_pause(primary, PAUSE, out);
            }
        }
        if verdict.serves() && before != Verdict::Provisional && self.instance(primary).info_refresh < Some(now) {
            self.send_info(primary, out);
        }
        self.hurry();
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
        if looks_foreign && !self.leads_our_replica(id) {
            let reason = "is not the primary: another server, with another replication history, answers at its address. It \
                          counts as down. If this is intended, run SENTINEL RESET";
            return (Verdict::Stranger, reason.into());
        }
        // The primary itself, restarted as a replica, has the usual time to be given its role back.
        let has_moved_here =
            it.seen.is_some_and(|seen| primary.data.is_older_than(primary.info_refresh.unwrap_or(seen) - seen));
        if has_moved_here && primary.role_reported == Role::Replica {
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
        let ahead = || replicas().filter_map(|replica| Some((replica, self.loss(id, replica)?)));
        // Without having seen the restart, a replica that is ahead may be one that the last failover left out.
        // A Sentinel that has just started knows no history, but its epoch says that the primary was promoted. That leaves a
        // second ID, which only an old process may have dropped.
        let is_young = primary.data.uptime_ms.is_some_and(|uptime| uptime < passed + LEAST_WINDOW);
        let contradicts_epoch =
            it.chain.is_empty() && group.config_epoch > 0 && is_young && primary.data.origin == Origin::Empty;
        let was_never_promoted = (is_outside || contradicts_epoch) && primary.data.history.len() == 1;
        // Another server was promoted after this one last had the group's history, and may be any of the silent replicas.
        let is_superseded = place_in(&it.chain, &primary.data.history).is_some_and(|place| place + 1 < it.chain.len())
            && it.chain.last().is_some_and(|newest| !primary.data.descends_from(newest));
        let is_certain = |replica: &Instance| {
            it.seen.is_some()
                || was_never_promoted
                || is_superseded
                || replica.refuses_since.is_some() && self.follows(replica, primary)
                || primary.guard == Guard::Stale
        };
        let mut successors = self.successors_with_more(id);
        if let Some((replica, loss)) = successors.find(|(replica, _)| is_fresh(replica) && is_certain(replica)) {
            let what = match loss {
                Loss::Behind => "has restarted with older data than replica ",
                Loss::Unrelated => "has restarted without the data of replica ",
            };
            return (
                Verdict::Stale,
                text!(what, replica.name, ". It counts as down at once, and a replica replaces it"),
            );
        }
        let is_awaited = |replica: &Instance| !is_fresh(replica) && !replica.s_down;
        let may_return = it.seen.is_some() && ahead().any(|(replica, _)| !is_fresh(replica))
            || is_superseded && !replicas().all(is_fresh);
        if passed < ANSWER_TIME && replicas().any(is_awaited) || passed < group.down_after && may_return {
            return (Verdict::Checking, Vec::new());
        }
        // A replica's last INFO can be ten seconds old, so a silent one may have more even if that INFO shows less.
        let is_history_in_doubt = is_outside || is_superseded || it.chain.is_empty();
        let is_missing = |replica: &Instance| match replica.foreign {
            true => is_history_in_doubt,
            false => replica.data.loading || !is_fresh(replica),
        };
        let is_unknown = group.replicas.values().any(|id| is_missing(self.instance(*id)));
        match in_window && (is_unknown || ahead().next().is_some()) {
            true => (Verdict::Provisional, Vec::new()),
            false => (Verdict::Verified, Vec::new()),
        }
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

    /// What a full sync from the primary would cost this replica, if its data are the group's.
    pub(crate) fn loss(&self, id: GroupId, replica: &Instance) -> Option<Loss> {
        let (chain, primary) = (&self.group(id).succession.chain, self.primary_of(id));
        let origin = match primary.data.origin {
            Origin::Untracked if self.group(id).succession.was_wiped => Origin::Empty,
            origin => origin,
        };
        if self.has_outgrown(id, replica) || self.has_left(id, replica) {
            return None;
        }
        // Without a chain, the epoch and a second ID show that the primary was promoted. A primary with one ID never was.
        let was_promoted = chain.is_empty() && self.group(id).config_epoch > 0 && primary.data.history.len() > 1;
        if was_promoted && replica.role_reported == Role::Primary && replica.data.history.len() == 1 {
            return primary.data.lacks(&replica.data).filter(|_| origin != Origin::Empty || primary.data.keys == 0);
        }
        let place = place_in(chain, &replica.data.history);
        // A member that restarted from an AOF without a replication ID is still better than an empty primary.
        let has_reloaded =
            replica.data.origin == Origin::Untracked && (self.follows(replica, primary) || self.lists_us(replica));
        // So is any member, if the primary has begun a history from nothing. The chain may have gaps: this Sentinel may have
        // restarted, and a server shows only its last two IDs.
        let has_started_over = primary.data.history.len() == 1 && place_in(chain, &primary.data.history).is_none();
        let is_member = self.lists_us(replica) || self.is_member(replica);
        let is_better = origin == Origin::Empty && (has_reloaded || has_started_over && is_member);
        if !chain.is_empty() && !is_better && (place.is_none() || place < place_in(chain, &primary.data.history)) {
            return None;
        }
        Dataset { origin, ..primary.data.clone() }.lacks(&replica.data)
    }

    /// Whether a replica became a primary without a failover, while the group went on. Its writes since are not the group's.
    pub(crate) fn has_left(&self, id: GroupId, replica: &Instance) -> bool {
        let chain = &self.group(id).succession.chain;
        matches!(&replica.data.history[..], [newest, former] if !chain.contains(newest) && chain.contains(former))
            && !replica.calls.part.is_member
            && self.primary_of(id).data.continues_past_fork_of(&replica.data)
    }

    /// Whether the primary has loaded the group's data under IDs that this Sentinel has missed. Only the offset then
    /// relates it to a replica whose ID was abandoned, or is older than those that the primary reports.
    fn has_outgrown(&self, id: GroupId, replica: &Instance) -> bool {
        let (it, primary) = (&self.group(id).succession, self.primary_of(id));
        // What a replica has received after a failover left it out does not count.
        let is_left_out = place_in(&it.chain, &replica.data.history).is_some_and(|place| place + 1 < it.chain.len());
        let needed = it.offset.filter(|_| is_left_out).unwrap_or(replica.data.end);
        primary.data.origin == Origin::Loaded
            && !it.was_wiped
            && self.lists_us(primary)
            && place_in(&it.chain, &primary.data.history).is_none()
            && primary.data.fork >= Some(needed)
            && primary.data.data_end.is_none_or(|end| end >= needed)
    }

    /// A replica has called the primary stale, but has no data of the group that the primary lacks: lets the primary continue.
    pub(crate) fn release_primary(&mut self, primary: InstanceId, out: &mut Outbox) {
        let (instance, group) = (self.instance(primary), self.group_of(primary));
        let replicas = || group.replicas.values().map(|id| self.instance(*id));
        let has_answered = |replica: &Instance| {
            replica.info_refresh > Some(instance.guard_since) && self.loss_is_ruled_out(group.id, replica)
        };
        // A replica that is down may be the accuser, unless one that answers has no link to the primary.
        let is_explained = replicas().any(|it| has_answered(it) && self.follows(it, instance) && !it.primary_link_up);
        let is_cleared = replicas().all(|it| has_answered(it) || it.s_down && is_explained);
        let is_settled = group.succession.verdict.serves() && !group.failover.in_progress();
        if is_settled && !instance.s_down && !group.replicas.is_empty() && is_cleared {
            let args = vec![self.renamed(primary, "SLAVEOF"), b"NO".to_vec(), b"ONE".to_vec()];
            self.send(primary, args, Asked::Order, out);
        }
    }

    fn loss_is_ruled_out(&self, id: GroupId, replica: &Instance) -> bool {
        replica.foreign || replica.role_reported == Role::Replica && self.loss(id, replica).is_none()
    }
}
