//! The state machine that decides whether a server serves.
//!
//! ```text
//!   role     start ─┬─► Timed ── sentinel-guard-ms has passed ──► Confirmed ◄── an operator, or the Sentinels
//!                   └─► Awaited ◄──► Stale, Isolated                  │ a stall, or a hello that names another primary
//!                          ▲──────────────────────────────────────────┘
//!   roster   Off ◄──► Pending ◄──► Leading ◄──► Stalled        any ──► Outside ── half a second ──► Deposed
//! ```
//!
//! Several reasons can apply at once, and they concern different commands. So there is a verdict for each of the points at which
//! Redis' order of errors has admission ask:
//!
//! | Question | Asked for | Reasons |
//! |---|---|---|
//! | [`Authority::applies`], [`Authority::needs_lease`] | commands with keys, when they are routed | those of the cluster |
//! | [`Authority::on_writes`] | writes, including a script's first | a restart, the Sentinels, the disk |
//! | [`Authority::on_data`] | reads and writes, last of all | the group, the roster |
//!
//! [`Authority::verdict`] is the summary for monitoring.

use roster::Standing;

use crate::disk::Disk;
use crate::reason::{Reason, Verdict};

/// For how long the clients of a deposed primary wait before they get errors. It is usually made a replica within that time.
const GRACE_MS: u64 = 500;

/// Something that bears on the right to serve.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Evidence {
    /// The data are loaded, so `sentinel-guard-ms` begins to count. `has_sentinels`: the previous process recorded some.
    Loaded { guard_ms: u64, has_sentinels: bool },
    /// An operator, a role change or a majority of the Sentinels has settled the role.
    RoleConfirmed,
    /// What the hellos show.
    Sentinels(Sentinels),
    /// A primary's standing under `durability replicated`.
    Roster(Standing),
    /// Whether a primary's writes wait for its disk.
    Disk(Disk),
    /// Whether a member of a group lacks the group's data, or its place in the list.
    GroupWaiting(bool),
    /// Time has passed.
    Tick,
}

/// What a primary concludes from the hellos of its Sentinels and the claims of its replicas.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sentinels {
    NoDoubt,
    /// It may have been replaced.
    Unconfirmed,
    /// A replica has newer data.
    Stale,
    /// It is cut off from them and from its replicas.
    Isolated,
}

/// What the cluster bus has found. Outside a cluster it is the default.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ClusterState {
    pub is_down: bool,
    /// A replica may have data that this restarted primary lacks.
    pub has_unverified_data: bool,
    /// This is a primary, and there are nodes that could replace it.
    pub is_replaceable: bool,
}

/// The evidence that is a state of the server rather than an event.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Situation {
    pub is_replica: bool,
    pub is_loading: bool,
    pub cluster: ClusterState,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Role {
    #[default]
    Confirmed,
    Timed {
        until: u64,
    },
    Awaited,
    Stale,
    Isolated,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Roster {
    /// A replica, or not in the mode.
    #[default]
    Off,
    Pending,
    Leading,
    Stalled(roster::Reason),
    Outside {
        since: u64,
    },
    Deposed(roster::Reason),
}

/// See the head of this file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Authority {
    situation: Situation,
    role: Role,
    roster: Roster,
    disk: Disk,
    waits_for_group: bool,
    /// These follow from the fields above. They are stored because every command reads them.
    writes: Verdict,
    data: Verdict,
}

impl Authority {
    /// The state at the start of a process, with or without `sentinel-guard-ms`.
    pub fn new(has_restart_guard: bool) -> Authority {
        let role = if has_restart_guard { Role::Timed { until: u64::MAX } } else { Role::Confirmed };
        let mut authority = Authority { role, ..Authority::default() };
        authority.decide();
        authority
    }

    /// Takes in an event.
    pub fn observe(&mut self, now: u64, evidence: Evidence) {
        match (evidence, self.role) {
            (Evidence::Loaded { guard_ms, .. }, Role::Timed { .. }) => {
                self.role = Role::Timed { until: now.saturating_add(guard_ms) };
            }
            (Evidence::Loaded { has_sentinels: true, .. }, _) => self.role = Role::Awaited,
            (Evidence::RoleConfirmed, _) => self.role = Role::Confirmed,
            (Evidence::Tick, Role::Timed { until }) if now >= until => self.role = Role::Confirmed,
            (Evidence::Loaded { .. } | Evidence::Tick, _) | (Evidence::Sentinels(_), Role::Timed { .. }) => {}
            (Evidence::Sentinels(Sentinels::NoDoubt), _) => self.role = Role::Confirmed,
            (Evidence::Sentinels(Sentinels::Unconfirmed), _) => self.role = Role::Awaited,
            (Evidence::Sentinels(Sentinels::Stale), _) => self.role = Role::Stale,
            (Evidence::Sentinels(Sentinels::Isolated), _) => self.role = Role::Isolated,
            (Evidence::Roster(standing), _) => self.roster = self.roster.next(now, standing),
            (Evidence::Disk(disk), _) => self.disk = disk,
            (Evidence::GroupWaiting(waits), _) => self.waits_for_group = waits,
        }
        self.decide();
    }

    /// Takes in the present situation.
    pub fn follow(&mut self, situation: Situation) {
        self.situation = situation;
        if situation.is_replica {
            (self.role, self.disk) = (Role::Confirmed, Disk::Works);
        }
        self.decide();
    }

    /// The state that an event would lead to. A driver takes the global lock only if that differs.
    #[must_use]
    pub fn after(mut self, now: u64, evidence: Evidence) -> Authority {
        self.observe(now, evidence);
        self.follow(self.situation);
        self
    }

    fn decide(&mut self) {
        self.writes = match self.role {
            _ if self.is_recovering() => Verdict::Refuse(Reason::ClusterRecovering),
            Role::Confirmed if self.disk == Disk::Yielding => Verdict::Hold(Reason::DiskStalled),
            Role::Confirmed => Verdict::Open,
            Role::Timed { .. } => Verdict::Refuse(Reason::RestartGuard),
            Role::Awaited => Verdict::Hold(Reason::AwaitingSentinels),
            Role::Stale => Verdict::Hold(Reason::StaleData),
            Role::Isolated => Verdict::Refuse(Reason::Isolated),
        };
        self.data = match self.roster {
            _ if self.waits_for_group => Verdict::Refuse(Reason::GroupWaiting),
            Roster::Off | Roster::Leading => Verdict::Open,
            Roster::Pending | Roster::Outside { .. } => Verdict::Hold(Reason::AwaitingWitnesses),
            Roster::Stalled(reason) => Verdict::Refuse(Reason::CannotCommit(reason)),
            Roster::Deposed(reason) => Verdict::Refuse(Reason::CannotLead(reason)),
        };
    }

    /// While the data are loading, clients get `LOADING` instead.
    #[inline]
    fn is_recovering(&self) -> bool {
        self.situation.cluster.has_unverified_data && !self.situation.is_loading
    }

    /// The verdict on a write of a client.
    #[inline]
    pub fn on_writes(&self) -> Verdict {
        self.writes
    }

    /// The verdict on a command that reads or changes data.
    #[inline]
    pub fn on_data(&self) -> Verdict {
        self.data
    }

    /// Whether a reason applies, even if another takes precedence. The lease is not part of this value.
    #[inline]
    pub fn applies(&self, reason: Reason) -> bool {
        match reason {
            Reason::Loading => self.situation.is_loading,
            Reason::ClusterRecovering => self.is_recovering(),
            Reason::ClusterDown => self.situation.cluster.is_down,
            _ => self.writes.reason() == Some(reason) || self.data.reason() == Some(reason),
        }
    }

    /// Whether writes to keys also need the lease of the cluster bus.
    #[inline]
    pub fn needs_lease(&self) -> bool {
        self.situation.cluster.is_replaceable
    }

    /// What a write to one of the server's keys meets first.
    pub fn verdict(&self, lease_has_expired: bool) -> Verdict {
        let refusals = [
            (Reason::Loading, self.situation.is_loading),
            (Reason::ClusterRecovering, self.is_recovering()),
            (Reason::ClusterDown, self.situation.cluster.is_down),
            (Reason::LeaseExpired, lease_has_expired && self.needs_lease()),
        ];
        match refusals.into_iter().find(|(_, applies)| *applies) {
            Some((reason, _)) => Verdict::Refuse(reason),
            None if self.writes != Verdict::Open => self.writes,
            // Such a write is admitted, and its reply waits.
            None if self.data == Verdict::Open && self.disk == Disk::Stalled => Verdict::Hold(Reason::DiskStalled),
            None => self.data,
        }
    }

    /// Whether the role is in doubt for want of a word from an operator or the Sentinels.
    #[inline]
    pub fn awaits_confirmation(&self) -> bool {
        self.role != Role::Confirmed
    }

    /// Whether the server may change data of its own accord, as expiry and eviction do. In doubt it does not, so that it can continue
    /// as a replica without a full sync.
    #[inline]
    pub fn allows_own_writes(&self) -> bool {
        !self.awaits_confirmation() && !self.is_recovering() && self.data == Verdict::Open
    }

    /// Whether this is a primary under `durability replicated`, whose replies wait for their commit.
    #[inline]
    pub fn awaits_commits(&self) -> bool {
        !matches!(self.roster, Roster::Off)
    }

    /// Whether it leads under a roster, and commits.
    pub fn leads(&self) -> bool {
        self.roster == Roster::Leading
    }

    /// Whether the roster has ruled this primary out for longer than a failover takes to reach it.
    pub fn is_deposed(&self) -> bool {
        matches!(self.roster, Roster::Deposed(_))
    }
}

impl Roster {
    fn next(self, now: u64, standing: Standing) -> Roster {
        match (standing, self) {
            (Standing::Off | Standing::Following, _) => Roster::Off,
            (Standing::TakingOver, _) => Roster::Pending,
            (Standing::Leading, _) => Roster::Leading,
            (Standing::Stalled(reason), _) => Roster::Stalled(reason),
            (Standing::Outside(_), Roster::Outside { since }) if now < since + GRACE_MS => self,
            (Standing::Outside(reason), Roster::Outside { .. } | Roster::Deposed(_)) => Roster::Deposed(reason),
            (Standing::Outside(_), _) => Roster::Outside { since: now },
        }
    }
}

#[cfg(test)]
mod tests {
    use Verdict::{Hold, Open, Refuse};

    use super::*;

    #[test]
    fn the_restart_guard_counts_from_the_end_of_loading_and_outranks_hellos() {
        let loading = Authority::new(true).after(9_000, Evidence::Tick);
        let guarded = loading.after(9_000, Evidence::Loaded { guard_ms: 1_000, has_sentinels: true });
        for evidence in [Evidence::Tick, Evidence::Sentinels(Sentinels::NoDoubt), Evidence::Sentinels(Sentinels::Stale)]
        {
            assert_eq!(guarded.after(9_999, evidence).on_writes(), Refuse(Reason::RestartGuard));
        }
        assert_eq!(guarded.after(10_000, Evidence::Tick).on_writes(), Open);
        assert_eq!(guarded.after(9_000, Evidence::RoleConfirmed).on_writes(), Open);
    }

    #[test]
    fn a_role_that_was_confirmed_during_loading_needs_no_restart_guard() {
        let confirmed = Authority::new(true).after(0, Evidence::RoleConfirmed);
        assert_eq!(confirmed.after(1, Evidence::Loaded { guard_ms: 1_000, has_sentinels: false }).on_writes(), Open);
    }

    #[test]
    fn only_a_primary_waits_for_its_sentinels() {
        let mut authority = Authority::new(false).after(0, Evidence::Loaded { guard_ms: 0, has_sentinels: true });
        assert_eq!(authority.after(u64::MAX, Evidence::Tick).verdict(false), Hold(Reason::AwaitingSentinels));
        assert_eq!((authority.on_data(), authority.allows_own_writes()), (Open, false));
        authority.follow(Situation { is_replica: true, ..Situation::default() });
        assert_eq!(authority.after(0, Evidence::Sentinels(Sentinels::Stale)).verdict(false), Open);
    }

    #[test]
    fn a_deposed_primary_holds_commands_before_it_refuses_them() {
        let outside = Evidence::Roster(Standing::Outside(roster::Reason::Replaced));
        let replaced = Authority::new(false).after(0, Evidence::Roster(Standing::Leading)).after(1_000, outside);
        assert_eq!(replaced.on_data(), Hold(Reason::AwaitingWitnesses));
        assert_eq!(replaced.after(1_499, outside), replaced);
        let deposed = replaced.after(1_500, outside);
        assert_eq!(deposed.on_data(), Refuse(Reason::CannotLead(roster::Reason::Replaced)));
        assert_eq!(deposed.after(1_600, outside), deposed);
    }

    #[test]
    fn the_summary_names_the_reason_that_a_write_meets_first() {
        let mut authority = Authority::new(false).after(0, Evidence::Roster(Standing::TakingOver));
        let cluster = ClusterState { is_down: true, has_unverified_data: true, is_replaceable: true };
        let mut situation = Situation { is_replica: false, is_loading: true, cluster };
        type Change = fn(&mut Situation);
        let steps: [(Verdict, Change); 5] = [
            (Refuse(Reason::Loading), |it| it.is_loading = false),
            (Refuse(Reason::ClusterRecovering), |it| it.cluster.has_unverified_data = false),
            (Refuse(Reason::ClusterDown), |it| it.cluster.is_down = false),
            (Refuse(Reason::LeaseExpired), |it| it.cluster.is_replaceable = false),
            (Hold(Reason::AwaitingWitnesses), |_| ()),
        ];
        for (verdict, resolve) in steps {
            authority.follow(situation);
            assert_eq!(authority.verdict(true), verdict);
            resolve(&mut situation);
        }
    }
}
