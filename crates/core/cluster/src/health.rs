//! Whether the cluster serves, from this node's point of view.
//!
//! It is down when a slot has no working owner (if full coverage is required), and when this node sees only a minority of
//! the [voters](crate::voters): on the other side a replica may be elected. A primary is slow to come back: after a start, and
//! after a partition, it waits to hear whether it was replaced meanwhile, before it takes writes or votes.
//!
//! ```text
//!   ping sent ──► heard there ──► answered ──► heard here           the other side cannot suspect this primary
//!   │◄────────────── node timeout ──────────────►│ no more writes   before it has been silent for the node timeout
//!                  │◄────────────── node timeout ──────────────►│ may be suspected
//! ```
//!
//! So a primary with slots does not wait until it suspects the others, which takes up to one and a half node timeouts: it counts
//! only those whose last answer was to a ping sent within the node timeout, and has stopped before anybody is elected in its
//! place, in whichever direction the network is cut. Redis waits for the suspicion. The price is that the others are pinged every
//! quarter of the node timeout, and that three quarters of it without an answer from a majority stop the writes.
//!
//! One that has stood still for longer than the node timeout (SIGSTOP, a machine that slept) is in a minority of its own by the
//! same count: whatever lay in its sockets answers pings that are too old. The count is exported as a lease, which the data plane
//! checks at each write, so the node stops before its control thread has run again.

use crate::cluster::Cluster;
use crate::codec::Flags;
use crate::node::Node;
use crate::turn::Turn;
use log_text::cluster as text;
use newtypes::{LogLevel, Slot};

/// How long a primary waits after its start.
const WRITABLE_DELAY_MS: i64 = 2000;
/// Pings leave once per tick, so a shorter lease would lapse between two of them, and the cluster would never be up.
const LEAST_LEASE_MS: i64 = 250;
/// How long a primary waits after it was in a minority: the node timeout, within these bounds.
const REJOIN_DELAY_MS: std::ops::RangeInclusive<i64> = 500..=5000;

/// The state of the cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Health {
    pub ok: bool,
    /// Enough time has passed since the start.
    pub may_vote: bool,
    /// Until when a majority cannot suspect this primary.
    pub lease_until: i64,
    why: Option<Down>,
    first_look: Option<i64>,
    in_minority: i64,
    /// Since when this node owns slots, and so needs a lease.
    votes_since: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Down {
    NotCovered,
    Minority,
    /// A restarted primary has not yet shown that it has the newest data.
    Recovering,
}

impl Health {
    pub fn new() -> Health {
        Health {
            ok: false,
            may_vote: false,
            lease_until: i64::MAX,
            why: None,
            first_look: None,
            in_minority: 0,
            votes_since: None,
        }
    }
}

impl Cluster {
    /// Judges anew.
    pub(crate) fn judge(&mut self, t: &mut Turn<'_>) {
        self.todo.state = false;
        // Before anything else: what a majority is must be known from the first moment on.
        self.count_voters();
        let first_look = *self.health.first_look.get_or_insert(t.now);
        let primary = self.nodes.myself().is_primary();
        self.health.may_vote = !primary || self.health.ok || t.now - first_look >= WRITABLE_DELAY_MS;
        self.compare_with_replicas(t);
        if !self.health.may_vote {
            return;
        }
        let mut why = self.recovery.offset().map(|_| Down::Recovering);
        if self.config.require_full_coverage && !self.is_covered() {
            why = Some(Down::NotCovered);
        }
        let voted_since = self.health.votes_since.unwrap_or(t.now);
        self.health.votes_since = self.nodes.myself().owns_slots().then_some(voted_since);
        self.renew_lease();
        if self.is_in_minority(t.now) {
            why = Some(Down::Minority);
            // Who has no slots cannot have been replaced, and is up as soon as it knows the others.
            if !primary || self.nodes.myself().slot_count > 0 {
                self.health.in_minority = t.now;
            }
        }
        let ok = why.is_none();
        if ok != self.health.ok {
            if ok && primary && self.was_lately_alone(t.now) {
                return;
            }
            let level = if ok { LogLevel::Notice } else { LogLevel::Warning };
            t.log(level, || text::state_changed(ok));
            self.health.ok = ok;
            self.todo.view = true;
        }
        if why != self.health.why {
            self.health.why = why;
            if let Some(why) = why {
                let line = match why {
                    Down::NotCovered => text::NOT_COVERED,
                    Down::Minority => text::MINORITY,
                    Down::Recovering => text::RECOVERING,
                };
                t.warning(|| line.to_owned());
            }
        }
        if self.health.ok {
            debug_assert!(self.health.lease_until >= t.now, "invariants 7 and 9: serving without a lease");
            debug_assert!(self.recovery.offset().is_none(), "invariant 11: serving before the replicas are compared");
            debug_assert!(!self.may_have_successor(t.now), "invariant 12: serving beside a possible successor");
        }
    }

    /// Computes when [`Cluster::is_in_minority`] becomes true unless more answers arrive.
    pub(crate) fn renew_lease(&mut self) {
        let Some(since) = self.health.votes_since else {
            self.health.lease_until = i64::MAX;
            return;
        };
        let until = |node: &Node| match node.is(Flags::MYSELF) {
            true => i64::MAX,
            false => since.max(node.reached) + self.config.timeout_ms().max(LEAST_LEASE_MS),
        };
        let voters = self.voters().filter(|(_, node)| !node.is(Flags::FAIL | Flags::PFAIL));
        let mut ends: Vec<i64> = voters.map(|(_, node)| until(node)).collect();
        ends.sort_unstable_by(|one, other| other.cmp(one));
        self.health.lease_until = ends.get(self.quorum() - 1).copied().unwrap_or(0);
    }

    /// Whether this node has had time since its start to learn of the claims that `nodes.conf` lacks.
    pub(crate) fn is_ready_to_vote(&self, now: i64) -> bool {
        match self.nodes.myself().owns_slots() {
            true => self.health.may_vote,
            false => self.health.first_look.is_some_and(|at| now - at >= WRITABLE_DELAY_MS),
        }
    }

    fn was_lately_alone(&self, now: i64) -> bool {
        let rejoin = self.config.timeout_ms().clamp(*REJOIN_DELAY_MS.start(), *REJOIN_DELAY_MS.end());
        now - self.health.in_minority < rejoin
    }

    /// Whether somebody may have been elected in the place of this primary, and it has not heard of it.
    pub(crate) fn may_be_replaced(&self, now: i64) -> bool {
        !self.health.may_vote || self.is_in_minority(now) || self.was_lately_alone(now)
    }

    /// Whether this node reaches fewer voters than a majority, or cannot count itself as one.
    pub(crate) fn is_in_minority(&self, now: i64) -> bool {
        self.voters().filter(|(_, node)| self.reaches(node, now)).count() < self.quorum()
            || self.may_have_successor(now)
    }

    /// Who has only begun to vote has had no reason yet to ask everybody.
    fn reaches(&self, node: &Node, now: i64) -> bool {
        let lately = |since: i64| now - since.max(node.reached) <= self.config.timeout_ms().max(LEAST_LEASE_MS);
        !node.is(Flags::FAIL | Flags::PFAIL) && (node.is(Flags::MYSELF) || self.health.votes_since.is_none_or(lately))
    }

    /// Whether every slot has an owner that has not failed.
    fn is_covered(&self) -> bool {
        let working = self.nodes.iter().filter(|(_, node)| !node.has_failed());
        working.map(|(_, node)| node.slot_count).sum::<usize>() == Slot::COUNT
    }
}
