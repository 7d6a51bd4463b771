//! When a primary that cannot do its part is replaced: only if the others can commit without it (rule 27).

use std::collections::BTreeSet;

use super::status::Standing;
use super::{Member, Moment, State};
use crate::health::{Health, Impairment};
use crate::id::CopyId;
use crate::leader::{BULK_BYTES, Leader};
use crate::weaken::{Rule, is_weak};

/// How long a copy that has restarted too waits for its primary to load. Taking over without it needs the wait of rule 22.
const RESTARTED_MS: u64 = 5_000;
/// How long a primary that was handed its role does not blame itself for late replicas or flushes. An overloaded group would keep rotating.
const HANDED_OVER_MS: u64 = 600_000;
/// How long a primary that has handed over because of late replicas stays out. As a replica it would delay commits again.
const SUSPECT_MS: u64 = 60_000;

impl Member {
    /// This server's own measurements, before each tick.
    pub fn set_health(&mut self, now: u64, health: Health, is_stopping: bool) {
        (self.fault, self.fsync_ms) = (health.fault, health.fsync_ms.unwrap_or(0));
        self.health_reported(now, self.stored.copy, health);
        if let State::Leading(leader) = &mut self.state {
            leader.is_stopping = is_stopping;
            self.suspected_at = self.are_replicas_late(now).then_some(now);
        }
    }

    /// Before each tick, the offset from which replies wait for this server's AOF. Only a leader can compare its disk with the others.
    pub fn set_backlog(&mut self, Moment { now, end }: Moment, backlog: Option<u64>) {
        let backlog = backlog.filter(|offset| end.saturating_sub(*offset) < BULK_BYTES);
        let usual_ms = match &self.state {
            State::Leading(leader) if self.may_blame_itself(now) => leader.health.usual_flush_ms(self.stored.copy),
            _ => u64::MAX,
        };
        self.stalls.observe_flush(now, backlog, usual_ms);
    }

    fn may_blame_itself(&self, now: u64) -> bool {
        self.handed_over_at.is_none_or(|at| now >= at + HANDED_OVER_MS) || is_weak(Rule::Rotate)
    }

    /// What this server reports as a replica, given its measurements.
    pub fn health(&self, now: u64, measured: Health) -> Health {
        Health {
            fault: measured.fault.max(self.suspicion(now)),
            has_witnesses: self.has_witness_majority(now),
            ..measured
        }
    }

    fn suspicion(&self, now: u64) -> Option<Impairment> {
        let late = self.suspected_at.filter(|at| !self.is_primary && now < at + SUSPECT_MS).map(|_| Impairment::Late);
        late.max(self.stalls.are_frequent(now).then_some(Impairment::Stalling))
    }

    /// A replica has sent its measurements.
    pub fn health_reported(&mut self, now: u64, copy: CopyId, health: Health) {
        if let State::Leading(leader) = &mut self.state {
            leader.health.report(now, copy, health);
            // The former primary has asked to be replaced, even if the handover failed and this reign began with an election.
            if health.fault == Some(Impairment::Late) {
                self.handed_over_at.get_or_insert(now);
            }
        }
    }

    /// This server's own impairment.
    pub fn impairment(&self, now: u64) -> Option<Impairment> {
        self.fault.max(self.suspicion(now)).max(self.impairment_of(now, self.stored.copy))
    }

    /// On the leader, that of any copy.
    pub fn impairment_of(&self, now: u64, copy: CopyId) -> Option<Impairment> {
        let State::Leading(leader) = &self.state else { return None };
        let late = match copy == self.stored.copy {
            true => self.are_replicas_late(now).then_some(Impairment::ReplicasLate),
            false => {
                let is_out = self.roster().is_some_and(|it| !it.members.contains(&copy));
                let is_barred =
                    leader.lateness.has_relapsed(copy) && leader.lateness.is_barred(now, copy, self.timeout());
                (is_out && is_barred).then_some(Impairment::Late)
            }
        };
        leader.health.impairment(now, copy).max(late)
    }

    /// Whether so many replicas are often late that the rest cannot commit, although they could all do so without this leader.
    fn are_replicas_late(&self, now: u64) -> bool {
        let State::Leading(leader) = &self.state else { return false };
        let is_fit = |copy: &&CopyId| {
            **copy != self.stored.copy && !fault_of(leader, now, **copy).is_some_and(Impairment::delays_commits)
        };
        let replicas = || leader.health.copies().filter(is_fit);
        let punctual = replicas().filter(|copy| !leader.lateness.is_often_late(now, **copy)).count();
        1 + punctual < self.min_copies() && replicas().count() >= self.min_copies() && self.may_blame_itself(now)
    }

    /// On the leader, the duration of a copy's last fsync.
    pub fn fsync_ms_of(&self, copy: CopyId) -> Option<u32> {
        let State::Leading(leader) = &self.state else { return None };
        leader.health.fsync_ms(copy)
    }

    /// Whether this leader is impaired, and enough copies in better health could go on in its place.
    pub fn should_hand_over(&self, now: u64) -> bool {
        let (State::Leading(leader), Some(roster), Some(own)) = (&self.state, self.roster(), self.impairment(now))
        else {
            return false;
        };
        let is_healthy = |copy: &&CopyId| match own {
            _ if **copy == self.stored.copy => false,
            Impairment::ReplicasLate => fault_of(leader, now, **copy) < Some(own),
            _ => {
                !leader.is_late(now, **copy, self.timeout())
                    && leader.health.impairment(now, **copy) < Some(own.min(Impairment::DiskFailing))
            }
        };
        let needed = if own.delays_commits() { self.min_copies() } else { 1 };
        // This leader may be unable to add a healthy replica. Its successor can.
        let healthy = BTreeSet::from_iter(roster.members.iter().chain(leader.health.copies()).filter(is_healthy));
        !roster.witnesses.is_empty() && healthy.len() >= needed && healthy.iter().any(|it| roster.members.contains(it))
    }

    /// Whether this leader of a group or named cluster has committed nothing for so long, although it had something to commit.
    pub fn is_stuck(&self, now: u64, ms: u64) -> bool {
        let is_stalled = matches!(self.standing(now), Standing::Stalled(_)) && self.settings.is_group;
        is_stalled && matches!(&self.state, State::Leading(leader) if now >= leader.progress_at.saturating_add(ms))
    }

    /// Whether this member could lead and commit without the roster's primary.
    pub fn can_replace_primary(&self, now: u64) -> bool {
        let Some(roster) = self.roster().filter(|_| self.is_member()) else { return false };
        // A server sends reports once it has loaded its data.
        let loaded = self.reports(now).map(|(_, it)| it.copy).filter(|copy| *copy != roster.primary);
        let loaded = BTreeSet::from_iter(loaded.chain([self.stored.copy]));
        let has_waited =
            !matches!(self.state, State::Idle) || self.loaded_at.is_some_and(|at| now >= at + RESTARTED_MS);
        // A primary that has loaded is already comparing, and this copy would have to begin that again.
        let is_primary_loaded = self.reports(now).any(|(_, it)| it.copy == roster.primary);
        loaded.len() >= self.min_copies()
            && !self.fault.is_some_and(Impairment::delays_commits)
            && (!self.is_unverified() || self.settings.is_group && has_waited && !is_primary_loaded)
    }
}

/// A replica's impairment, unless the leader's own link may be the cause: a lossy one first delays a replica, and then silences it.
fn fault_of(leader: &Leader, now: u64, copy: CopyId) -> Option<Impairment> {
    let impairment = leader.health.impairment(now, copy);
    impairment.filter(|it| *it != Impairment::Silent || !leader.lateness.is_often_late(now, copy))
}
