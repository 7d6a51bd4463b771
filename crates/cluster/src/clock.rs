//! Follows a wall clock that is set back.
//!
//! Times are Unix times, because gossip and `CLUSTER NODES` carry them. After a step back, the remembered ones would lie in the
//! future: the node would send no ping, detect no failure and keep its lease until the clock had caught up. So they are moved
//! by the same step. A step forward looks like a pause, which is safe.

use crate::cluster::Cluster;

/// Threads may report times that are this much out of order.
const JITTER_MS: i64 = 1000;

/// How far the clock was set back, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StepBack(i64);

impl StepBack {
    /// The step between two readings, if there was one.
    pub fn between(earlier: i64, later: i64) -> Option<StepBack> {
        (earlier - later > JITTER_MS).then_some(StepBack(earlier - later))
    }

    /// Moves times back. 0 stands for "never", and stays.
    pub fn apply<'t>(self, times: impl IntoIterator<Item = &'t mut i64>) {
        times.into_iter().filter(|at| **at != 0).for_each(|at| *at = (*at - self.0).max(1));
    }
}

impl Cluster {
    /// Moves the times on which failure detection, the lease and elections depend.
    pub(crate) fn follow_clock(&mut self, step: StepBack) {
        for (_, node) in self.nodes.iter_mut() {
            step.apply([&mut node.ping_sent, &mut node.pong_received, &mut node.data_received, &mut node.reached]);
            step.apply([&mut node.created, &mut node.meet_sent, &mut node.connect_tried, &mut node.inbound_lost]);
            step.apply([&mut node.failed_at, &mut node.orphaned_since].into_iter().chain(node.reports.values_mut()));
        }
        step.apply(self.links.times().chain(self.health.times()).chain(self.election.times()));
        step.apply(self.nomination.as_mut().map(|nomination| &mut nomination.expires));
        step.apply([&mut self.next_tick, &mut self.seek.last].into_iter().chain(&mut self.upstream.saved_at));
        step.apply(self.manual.times().chain(self.recovery.announced_at()));
        self.renew_lease();
    }
}
