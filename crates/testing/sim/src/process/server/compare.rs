//! Comparisons at random moments. A primary starts them, each server walks in small steps between other events, and no replica
//! may ever find a difference.

use std::collections::BTreeSet;

use engine::lease::Taken;
use journal::RecordKind;
use node::replication::{compare, primary};
use node::run::{Executor, OwnTask};
use persistence::compare::{Hex, Start, Verdict, Walk};
use roster::weaken::{Rule, is_weak};
use service::drive::{assemble, snapshot};

use super::{ServerProgram, background};
use crate::world::{Micros, Universe};

/// Of a thousand ticks of a primary with a replica that answers, so many start a comparison.
const START_PER_MILLE: u64 = 100;
/// The time between two steps of a walk, at least and at most.
const STEP: (Micros, Micros) = (100, 30_000);

/// The comparison thread of one server.
#[derive(Default)]
pub(super) struct Walker {
    /// With the time of its next step.
    walk: Option<(Micros, Walk)>,
    /// With `Rule::CompareLate`: a comparison whose record ends at this offset, and that has yet to begin.
    late: Option<(Start, u64)>,
}

impl Walker {
    pub(super) fn deadline(&self) -> Micros {
        self.walk.as_ref().map_or(Micros::MAX, |(at, _)| *at)
    }
}

impl ServerProgram<'_> {
    /// `None` unless the global lock is free.
    fn with_global_lock<R>(&mut self, work: impl FnOnce(&mut Executor<'_>) -> R) -> Option<R> {
        let executor = self.threads.is_calm().then_some(&mut self.cron.executor)?;
        let mut attempt = executor.new_attempt(OwnTask::InPassing);
        assert_eq!(executor.lease.take_global_lock_for_data(&mut attempt), Taken::Yes);
        let result = work(executor);
        executor.lease.release();
        Some(result)
    }

    /// The digest of all that the copies must share.
    pub(super) fn comparison_digest(&mut self) -> Option<Hex> {
        self.with_global_lock(|executor| executor.digest_now())
    }

    pub(super) fn compare_at_random(&mut self, u: &mut Universe) {
        let (server, now) = (self.server, self.server.engine.now().0);
        let has_replica = || server.replication.with(|state| state.online().any(|replica| replica.lag(now) <= 1));
        let may_start = u.compares && self.is_primary() && has_replica();
        if !may_start || !u.random.chance(START_PER_MILLE) {
            return;
        }
        if is_weak(Rule::CompareLate) && server.persistence.comparisons.status().processed.is_none() {
            let start = Start { id: Hex(u.random.bits()), buckets: BTreeSet::new() };
            let payload = start.to_string();
            self.with_global_lock(|_| primary::append_record(server, RecordKind::Compare, payload.as_bytes()));
            self.walker.late = Some((start, server.journal.end().0));
        } else if let Some(Ok(id)) = self.with_global_lock(|executor| compare::start(executor, BTreeSet::new())) {
            // Replicas get only what the primary can write, so these cannot be expected to finish.
            u.comparisons_started.extend(self.hung_call.is_none().then_some(id.0));
        }
    }

    /// Takes the step of a walk that is due.
    pub(super) fn step_comparison(&mut self, u: &mut Universe) {
        let Some((at, walk)) = self.walker.walk.as_mut().filter(|(at, _)| *at <= u.now) else { return };
        *at = u.now + u.random.between(STEP.0, STEP.1);
        let mut shards = snapshot::background(self.server, background(self.server, assemble::COMPARE));
        if self.threads.is_calm() && !walk.step(&mut shards) {
            self.server.persistence.comparisons.walked(walk);
            self.walker.walk = None;
        }
    }

    /// Picks up a new walk, and checks the verdict.
    pub(super) fn watch_comparisons(&mut self, u: &mut Universe) {
        let (comparisons, end) = (&self.server.persistence.comparisons, self.server.journal.end().0);
        if let Some((start, _)) = self.walker.late.take_if(|(_, offset)| *offset < end) {
            self.with_global_lock(|executor| executor.begin_comparison(&start));
        }
        if self.walker.walk.is_none() {
            self.walker.walk = comparisons.take_walk().map(|walk| (u.now + u.random.between(STEP.0, STEP.1), walk));
        }
        let status = comparisons.status();
        assert!(status.verdict != Some(Verdict::Different), "a comparison finds other data on server {}", self.pid.0);
        u.comparisons_finished.extend(status.verdict.and(status.last).map(|last| last.id.0));
    }
}
