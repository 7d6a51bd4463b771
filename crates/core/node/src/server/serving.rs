//! The authority's verdict together with its leases, and the readiness that follows from it.

use authority::clocks::Finding;
use authority::monitored::Contact;
use authority::{Lease, Reason, Verdict};
use structures::hint::unlikely_some;

use super::Server;
use crate::control::{Control, Role};

/// Whether a server has joined its group and has its data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Readiness {
    /// Clients can be sent to it, and a rollout can go on to the next server.
    Ready,
    /// It has started empty a moment ago. If it has a group, that has had no time to say so.
    Undecided,
    /// With the reason.
    Unready(&'static str),
}

impl Server {
    /// The time on which the authority and all leases run.
    #[inline]
    pub fn monotonic_ms(&self) -> u64 {
        self.engine.clock().nanos() / 1_000_000
    }

    /// The same time, as [`authority::monitored`] counts it.
    pub fn sentinel_time(&self) -> i64 {
        self.monotonic_ms() as i64
    }

    /// Whether the host's wall clock is far from those of most witnesses.
    pub fn has_wrong_clock(&self) -> bool {
        self.clock.finding() == Finding::Wrong
    }

    /// Compares that clock with those of the witnesses. Returns whether expiry is to be held.
    pub(crate) fn compare_clocks(&self) -> bool {
        let seats = self.durability.with(|state, _| {
            Vec::from_iter(state.member.roster().into_iter().flat_map(|it| &it.witnesses).map(|it| it.name.clone()))
        });
        self.clock.compare(&seats.unwrap_or_default(), &*self.host).holds_expiry()
    }

    /// The lease that writes to keys need, if any.
    #[inline]
    fn write_lease(&self, control: &Control) -> Option<&Lease> {
        unlikely_some(self.cluster.as_ref()).filter(|_| control.authority.needs_lease()).map(|node| node.lease())
    }

    /// Whether this cluster primary may have been replaced without knowing it.
    #[inline]
    pub(crate) fn lease_has_expired(&self, control: &Control) -> bool {
        self.write_lease(control).is_some_and(|lease| lease.has_expired(self.monotonic_ms()))
    }

    /// What is left of the shortest lease; `None` if the server needs none.
    pub fn lease_left_ms(&self, control: &Control) -> Option<u64> {
        let reads = control.authority.awaits_commits().then(|| self.durability.read_lease());
        let deadline = self.write_lease(control).into_iter().chain(reads).map(Lease::deadline).min()?;
        // Leases that do not end have deadlines near the largest number.
        (deadline < Lease::UNLIMITED / 4).then(|| deadline.saturating_sub(self.monotonic_ms()))
    }

    /// What the authority does with a write now.
    pub fn verdict(&self, control: &Control) -> Verdict {
        match (control.authority.verdict(self.lease_has_expired(control)), &self.features.shadows) {
            (Verdict::Open, Some(owner)) => owner.verdict(None),
            (verdict, _) => verdict,
        }
    }

    /// The answer to `/readyz`.
    pub fn readiness(&self) -> Readiness {
        use Readiness::{Ready, Undecided, Unready};
        let control = self.control.load();
        let serves_reads = |reason: &Reason| {
            reason.allows_committed_reads() && !self.durability.read_lease().has_expired(self.monotonic_ms())
        };
        if let Some(reason) = self.verdict(&control).reason().filter(|reason| !serves_reads(reason)) {
            return Unready(reason.text());
        }
        match control.role {
            _ if self.is_over() => Unready("shutting down"),
            _ if let Some(reason) = self.features.iter().find_map(|feature| feature.unready()) => Unready(reason),
            Role::Replica { online: false, .. } => {
                Unready("the link to the primary is down, or a full sync is in progress")
            }
            Role::Replica { .. } if self.durability.with(|state, _| state.is_joining()) == Some(true) => {
                Unready("this replica is not in the in-sync set yet")
            }
            Role::Replica { .. } => Ready,
            Role::Primary if control.refuses_unsaved() || control.aof_fault().is_some() => {
                Unready("writes are refused with MISCONF, because a snapshot or the AOF cannot be written")
            }
            Role::Primary if control.authority.awaits_commits() => Ready,
            Role::Primary => {
                match self.watched.with(|it| it.contact(self.sentinel_time(), || self.has_sentinel_client())) {
                    Contact::Settled => Ready,
                    Contact::Possible => Undecided,
                    Contact::Unconfirmed => Unready(Reason::AwaitingSentinels.text()),
                }
            }
        }
    }
}
