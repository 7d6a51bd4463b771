//! Which replica becomes the primary?
//!
//! ```text
//!   can be chosen   up, connected, authenticated, pinged within 5 ping periods, INFO fresh, priority not 0,
//!                   not foreign, not empty, its link to the primary not down for longer than the primary plus
//!                   10 × down-after
//!                   with `durability replicated`: a member of the roster, whatever its link and history
//!                   in an early failover: it has the primary's last reported offset
//!   best is         who has taken over already (the primary's last word was that it follows it),
//!                   a replica that follows before one that serves as a primary (which a planned failover never takes),
//!                   a history of this group before any other, then one that is not impaired, the lowest priority, the newest history,
//!                   the highest offset, a listed member, the smallest run ID
//! ```
//!
//! An *empty* server has a history that no primary of the group has had, or none of that history's stream: it is new, or a full
//! sync has flushed it and has not ended. Redis Sentinel promotes it if there is no other replica, and a primary that then returns
//! loses its data in a full sync. Here the group waits for its primary, or for `SENTINEL FAILOVER <name> FORCE`. If the primary is
//! known to have nothing to lose, as in a cache, it waits only while a silent server may still have the data in memory, and for
//! at most twice the failover timeout.
//!
//! Offsets count bytes of one history, so they are compared within one only: a replica that has never synced with this
//! primary may show a large offset of another life.
//!
//! *Fresh* means: asked for after the failover was decided. In the original an INFO may be five seconds old here, and the
//! replica that has acknowledged the last write may look older than one that has not. So the leader asks every candidate
//! again and waits for the answers, at most a second, in which a replica that does not answer shows what it is worth. It also waits
//! for one that has just closed the connection: every Sentinel that gives a server an order makes it do that.

use crate::dataset::Origin;
use crate::event::Outbox;
use crate::instance::{GroupId, Instance, InstanceId, Ms, NOTHING, Role, place_in};
use crate::machine::Sentinel;
use crate::succession::Verdict;
use crate::witness::is_impaired;
use authority::compare::Loss;
use roster::weaken::{Rule, is_weak};
use std::cmp::Reverse;

/// How long candidates have to answer the INFO before the choice.
const ANSWER_TIME: Ms = 1_000;

/// The same in a planned failover while no fit one has answered: the primary serves meanwhile, and nobody would try again.
const PLANNED_ANSWER_TIME: Ms = 5_000;

/// A connection that was reset stands again within this time, if its server lives.
const RETURN_TIME: Ms = 300;

/// What is known of the candidates' INFOs.
pub(crate) enum Candidates {
    /// Some have not answered yet, and have time to.
    Waiting,
    /// The best one, if there is one.
    Chosen(Option<InstanceId>),
    /// Those that there are have none of the group's data, and the primary may come back yet.
    OnlyEmpty,
}

impl Sentinel {
    /// Asks all replicas for an INFO of now.
    pub(crate) fn ask_candidates(&mut self, id: GroupId, out: &mut Outbox) {
        let replicas: Vec<InstanceId> = self.group(id).replicas.values().copied().collect();
        for replica in replicas {
            self.send_info(replica, out);
        }
    }

    /// The replica to promote, once the candidates have been heard since `asked_at`.
    pub(crate) fn choose(&self, id: GroupId, asked_at: Ms) -> Candidates {
        let fresh = |replica: &&Instance| replica.info_refresh.is_some_and(|at| at >= asked_at);
        let is_awaited = |replica: &Instance| match self.link(replica.id) {
            link if link.disconnected() => link.refused.is_none_or(|(first, _)| self.now - first < RETURN_TIME),
            _ => !fresh(&replica),
        };
        let failover = &self.group(id).failover;
        let is_wanted = |replica: &&Instance| {
            failover.plan.target.is_none_or(|target| target == replica.id) && failover.requirement.is_met_by(replica)
        };
        let heard = || self.reachable(id).filter(is_wanted).filter(fresh).filter(|replica| self.is_linked(id, replica));
        let planned = failover.is_planned() && !failover.plan.insists;
        let full = self.best(id, planned, heard().filter(|replica| !self.is_empty(id, replica)));
        let patience = if planned && full.is_none() { PLANNED_ANSWER_TIME } else { ANSWER_TIME };
        if self.now - asked_at < patience && self.alive(id).any(is_awaited) {
            return Candidates::Waiting;
        }
        if full.is_some() || planned {
            return Candidates::Chosen(full);
        }
        match self.best(id, planned, heard()) {
            Some(empty) if !self.may_promote_empty(id, self.instance(empty)) => Candidates::OnlyEmpty,
            any => Candidates::Chosen(any),
        }
    }

    /// The replica that would be promoted by what is known now; with `empty`, one that is empty too.
    pub(crate) fn candidate(&self, id: GroupId, empty: bool) -> Option<InstanceId> {
        self.candidate_among(id, empty, None)
    }

    /// The same, where only `target` may be promoted.
    pub(crate) fn candidate_among(&self, id: GroupId, empty: bool, target: Option<InstanceId>) -> Option<InstanceId> {
        // While the primary is down, INFO is asked for every second, otherwise once per period.
        let down = self.primary_of(id).s_down;
        let valid_for = if down { self.periods.ping * 5 } else { self.periods.info * 3 };
        let fresh = |replica: &&Instance| replica.info_refresh.is_some_and(|at| self.now - at <= valid_for);
        let heard = self.reachable(id).filter(fresh).filter(|replica| self.is_linked(id, replica));
        let heard = heard.filter(|replica| target.is_none_or(|target| target == replica.id));
        self.best(id, !empty, heard.filter(|replica| empty || !self.is_empty(id, replica)))
    }

    /// The replicas that have data which the primary lacks, and that a failover would accept in its place.
    pub(crate) fn successors_with_more(&self, id: GroupId) -> impl Iterator<Item = (&Instance, Loss)> {
        self.eligible(id).filter(|it| it.priority != 0).filter_map(move |it| Some((it, self.loss(id, it)?)))
    }

    /// Whether a failover would now succeed although all replicas are empty.
    pub(crate) fn has_last_resort(&self, id: GroupId) -> bool {
        let is_allowed = |replica| self.may_promote_empty(id, self.instance(replica));
        self.candidate(id, true).is_some_and(is_allowed) || self.has_last_replica_at_primary(id, None)
    }

    /// Whether a server that is listed as a replica leads the roster, as after `DURABILITY FORCE`. An elected failover adopts it.
    pub(crate) fn has_leading_replica(&self, id: GroupId) -> bool {
        self.reachable(id).any(|server| is_stray(server) && server.calls.part.leads())
    }

    /// Whether a replica with the group's data has moved to the primary's address, and `chosen` has none. Of two servers that
    /// follow each other, the one with more data is promoted.
    pub(crate) fn has_last_replica_at_primary(&self, id: GroupId, chosen: Option<InstanceId>) -> bool {
        let (group, server) = (self.group(id), self.primary_of(id));
        let is_orphan = server.role_reported == Role::Replica && !server.primary_link_up && server.priority != 0;
        // Then no successor has newer data, even if this Sentinel does not know the history.
        let follows_empty = || self.reachable(id).any(|other| self.follows(server, other) && self.is_empty(id, other));
        let is_ahead = |other: &Instance| self.is_in_circle(other) && has_more_data(server, other);
        // If it has restarted there, it cannot be told from the primary.
        let verdict = group.succession.verdict;
        let is_best =
            || self.reachable(id).any(is_ahead) && chosen.is_none_or(|it| has_more_data(server, self.instance(it)));
        if verdict.serves() && !self.is_durable(id) && is_orphan && self.takes_orders(server.id) && is_best() {
            return true;
        }
        (verdict == Verdict::Stranger || verdict.serves() && !self.is_durable(id))
            && is_orphan
            && server.data.keys > 0
            && (place_in(&group.chain, &server.data.history).is_some() || verdict.serves() && follows_empty())
            && self.takes_orders(server.id)
            && (self.is_primary_overdue(id) || verdict.serves() && self.are_all_replicas_empty(id))
            && chosen.is_none_or(|chosen| self.is_empty(id, self.instance(chosen)))
    }

    /// Whether a replica and the server at the primary's address follow each other.
    fn is_in_circle(&self, replica: &Instance) -> bool {
        let primary = self.primary_of(replica.group);
        self.follows(replica, primary) && self.follows(primary, replica) && !replica.data.loading
    }

    /// Whether a server has none of the group's data, for all that it shows. A history that two of the group share is no
    /// server's own: the primary's last may be younger than its last INFO.
    fn is_empty(&self, id: GroupId, server: &Instance) -> bool {
        if server.calls.part.is_member {
            return false;
        }
        let group = self.group(id);
        if group.succession.verdict == Verdict::Stale && !server.data.loading && self.loss(id, server).is_some() {
            return false;
        }
        let end = if is_stray(server) { server.data.end } else { server.offset };
        let newest = server.data.history.first();
        let sharing = group.replicas.values().filter(|id| self.instance(**id).data.history.first() == newest).count();
        // With a working link it has whatever the primary wrote after this INFO.
        let is_fed = !is_stray(server) && server.primary_link_up;
        // A replica that restarted from an AOF without a replication ID has its data under a new one.
        let is_copy = is_fed || newest == self.primary_of(id).data.history.first();
        let has_reloaded = (!is_stray(server) || self.lists_us(server))
            && !is_copy
            && server.data.origin == Origin::Untracked
            && server.data.keys > 0;
        let is_outside = sharing < 2 && !has_reloaded && group.is_outside(&server.data.history);
        // A Sentinel that has just started knows no history, but hellos alone advance the offset of a replica that has synced.
        let has_never_synced = group.chain.is_empty() && server.data.keys == 0 && end <= NOTHING;
        // They also advance that of a server that has restarted as an empty primary, and of its replicas.
        let has_started_over = (server.data.keys == 0 || is_stray(server) && server.data.origin == Origin::Empty)
            && server.data.fork.is_none_or(|fork| fork <= NOTHING)
            && group.place_in_chain(&server.data.history).is_none()
            && !self.follows(server, self.primary_of(id));
        (group.has_emptied(newest, end) || has_never_synced) && !is_fed || is_outside || has_started_over
    }

    /// Whether an empty replica may replace the primary, whose stored data a full sync would then erase.
    fn may_promote_empty(&self, id: GroupId, replica: &Instance) -> bool {
        let (group, primary) = (self.group(id), self.primary_of(id));
        // The replica's settings count too, because the last INFO from the primary's address may be another server's.
        let is_cache = primary.identity.is_cache && replica.data.is_cache;
        let is_current = primary.info_refresh.is_some_and(|at| self.now - at <= self.periods.info * 2)
            && !self.link(primary.id).disconnected()
            && group.succession.verdict.serves();
        let has_nothing_to_lose = is_current
            && primary.role_reported == Role::Replica
            && (primary.data.keys == 0 || primary.primary_link_up && self.follows(primary, replica));
        // Its link has been up, so it only looks empty: this Sentinel has missed the primary's last replication ID.
        let has_synced = replica.data.keys > 0 && self.follows(replica, primary) && replica.primary_link_down_ms > 0;
        group.failover.plan.insists
            || is_weak(Rule::PromoteEmpty)
            || (has_nothing_to_lose || is_lost_cache(primary)) && self.are_all_replicas_empty(id)
            || self.is_primary_overdue(id) && (is_cache || has_nothing_to_lose || has_synced)
    }

    /// Whether each known replica answers without the group's data, or has lost them for good.
    fn are_all_replicas_empty(&self, id: GroupId) -> bool {
        let answers = |it: &Instance| self.is_identified(it.id) && !it.s_down && !it.foreign && !it.data.loading;
        let mut replicas = self.group(id).replicas.values().map(|id| self.instance(*id));
        replicas.all(|it| is_lost_cache(it) || answers(it) && (it.data.keys == 0 || self.is_empty(id, it)))
    }

    /// Whether the primary has been down for twice the failover timeout.
    fn is_primary_overdue(&self, id: GroupId) -> bool {
        let primary = self.primary_of(id);
        let since = primary.s_down_since.filter(|_| primary.s_down);
        since.is_some_and(|since| self.now - since >= self.group(id).failover_timeout.saturating_mul(2))
    }

    /// Replicas that could serve, whatever their last INFO said of their data.
    pub(crate) fn reachable(&self, id: GroupId) -> impl Iterator<Item = &Instance> {
        self.alive(id).filter(|replica| !self.link(replica.id).disconnected())
    }

    /// The same, with those that are not connected at this moment.
    pub(crate) fn alive(&self, id: GroupId) -> impl Iterator<Item = &Instance> {
        let is_durable = self.is_durable(id);
        self.eligible(id).filter(move |replica| {
            self.now - self.link(replica.id).last_avail <= self.periods.ping * 5
                && match is_durable {
                    // A primary reports no priority, and the last one may be from before it became a member.
                    true => replica.calls.part.is_member && (replica.priority != 0 || is_stray(replica)),
                    false => replica.priority != 0,
                }
        })
    }

    /// The replicas that are up, belong to this group, and accept this Sentinel's login.
    pub(crate) fn eligible(&self, id: GroupId) -> impl Iterator<Item = &Instance> {
        self.group(id).replicas.values().map(|id| self.instance(*id)).filter(|replica| {
            !replica.s_down
                && !replica.foreign
                && (self.is_member(replica) || !self.follows_outsider(replica))
                && self.link(replica.id).auth_error.is_none()
        })
    }

    /// Whether a replica has not been without the primary for much longer than the primary is down.
    fn is_linked(&self, id: GroupId, replica: &Instance) -> bool {
        let primary = self.primary_of(id);
        let succession = &self.group(id).succession;
        // Old data are better than none, and those of a member are not old.
        if succession.verdict == Verdict::Stale || replica.calls.part.is_member || self.is_in_circle(replica) {
            return true;
        }
        // SDOWN may have been declared long after the last sign of life: in TILT, or while a stranger answered.
        let is_other = succession.verdict.is_lost() || self.link(primary.id).auth_error.is_some();
        let last_seen = succession.seen.filter(|_| is_other).unwrap_or(self.link(primary.id).last_avail);
        // One that says it is a replica has been of no use since then, long before it counts as down.
        let follows_since = (primary.role_reported == Role::Replica).then_some(primary.role_reported_since);
        let since = primary.s_down_since.into_iter().chain(follows_since).chain([last_seen]).min();
        let down_for = since.filter(|_| primary.s_down).map_or(0, |since| self.now - since);
        replica.primary_link_down_ms <= down_for + self.group(id).down_after * 10
    }

    fn best<'a>(&self, id: GroupId, planned: bool, replicas: impl Iterator<Item = &'a Instance>) -> Option<InstanceId> {
        let group = self.group(id);
        let primary = self.instance(group.primary);
        // What serves as a primary has data of its own. That is the last resort, and none where nothing has to be lost;
        // unless the primary has handed over to it, and nobody has seen that.
        let has_taken_over = |server: &Instance| {
            let is_heir = is_stray(server) && group.failover.plan.heir == Some(server.id);
            // The primary itself may have moved to the address of a replica.
            let has_moved = is_stray(server) && server.runid.is_some() && server.runid == group.succession.verified;
            // The roster may have chosen it just before all Sentinels stopped. Any other candidate would have to yield to it.
            let leads = !planned && is_stray(server) && server.calls.part.leads();
            is_heir || has_moved || leads || self.has_handed_over(primary, server)
        };
        replicas
            .filter(|replica| !(planned && is_stray(replica) && !has_taken_over(replica)))
            .min_by_key(|replica| {
                // Before any history is known, all are alike.
                let place = group.place_in_chain(&replica.data.history);
                (
                    (!has_taken_over(replica), group.failover.plan.dropped == Some(replica.id)),
                    // A copy of a stale primary must not win, whatever its role.
                    group.succession.verdict.is_lost() && place.is_none(),
                    group.succession.verdict == Verdict::Stale && primary.data.lacks(&replica.data).is_none(),
                    is_stray(replica),
                    planned && (!replica.primary_link_up || self.is_unlisted(replica)),
                    place.is_none(),
                    (is_impaired(replica), replica.priority),
                    Reverse(place),
                    Reverse(replica.offset),
                    self.is_unlisted(replica),
                    replica.runid.is_none(),
                    replica.runid.as_ref().map(|id| id.to_ascii_lowercase()),
                )
            })
            .map(|replica| replica.id)
    }
}

/// Whether `other` lacks data of `one`. If each lacks some, the number of keys decides.
fn has_more_data(one: &Instance, other: &Instance) -> bool {
    other.data.lacks(&one.data).is_some() && (one.data.lacks(&other.data).is_none() || one.data.keys >= other.data.keys)
}

/// Whether a server without persistence has been down since before this Sentinel started.
fn is_lost_cache(server: &Instance) -> bool {
    server.identity.is_cache && server.identity.judged.is_none() && server.s_down
}

/// Whether a server that should follow says that it is a primary.
fn is_stray(server: &Instance) -> bool {
    server.role_reported != Role::Replica
}
