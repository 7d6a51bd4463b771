//! Which shards a restore is for, and what it does with a shard whose archive does not cover its time.
//!
//! | That shard | Is restored to |
//! |---|---|
//! | was idle shortly before, if that is allowed | the end of its archive: an idle shard rarely uploads, but uploads a new write at once |
//! | was shut down shortly before | the end of its archive |
//! | is not required | its last earlier time, if it has one |
//! | is required | nothing, and the plan fails if the shard had slots |

use super::shard::{Candidates, Point, ShardPlan};
use crate::catalog::{self, Chain, Shard};
use crate::format::Log;
use crate::{Error, Store};

/// An idle shard uploads an empty log at least this often.
const IDLE_MS: i64 = 70_000;

/// What the user has asked for. The default is every shard, at one time.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// The names of the chosen shards. None means all.
    pub shards: Vec<String>,
    /// Whether chosen shards may be older than the time, or missing.
    pub allows_partial: bool,
    /// Whether a shard that was idle counts as unchanged. It may have failed to upload a later write, so the result is partial.
    pub allows_idle: bool,
    /// The shards whose last log records a shutdown.
    pub stopped: Vec<String>,
    /// The keys that were excluded from the catalog. A shard does not become idle by losing its newest logs.
    pub damaged: Vec<String>,
}

impl Scope {
    /// Whether this shard's data are wanted.
    pub fn includes(&self, shard: &str) -> bool {
        self.shards.is_empty() || self.shards.iter().any(|name| name == shard)
    }

    /// Whether the shard's archive ends shortly before `time` with a shutdown or, if that is allowed, with an empty log.
    pub fn was_idle(&self, plan: &ShardPlan<'_>, shard: &Shard, time: i64) -> bool {
        let last = plan.last.1;
        let damaged = self.damaged.iter().filter_map(|key| catalog::split(key)).filter(|(it, _, _)| *it == plan.name);
        let listed = shard.histories.values().flat_map(|history| &history.runs).copied();
        (self.allows_idle && last.from == last.to || self.stopped.iter().any(|name| name == plan.name))
            && time.saturating_sub(last.until) <= IDLE_MS
            && listed.chain(damaged.filter_map(|(_, _, name)| Log::parse(name))).all(|log| log.until <= last.until)
    }

    /// Whether this shard must have the data of the plan's time.
    pub(super) fn requires(&self, shard: &str) -> bool {
        !self.allows_partial && self.includes(shard)
    }

    pub(super) fn requires_all(&self) -> bool {
        !self.allows_partial && self.shards.is_empty()
    }

    pub(super) fn plan<'a>(
        &self,
        store: &dyn Store,
        shard: &Candidates<'a>,
        point: Point,
    ) -> Result<Option<ShardPlan<'a>>, Error> {
        let plan = shard.plan(store, point)?;
        let (None, Point::Time(time)) = (&plan, point) else { return Ok(plan) };
        let ends = shard.chains.iter().flat_map(Chain::ranges).map(|(_, last)| last);
        let Some(end) = ends.filter(|last| *last < time).max() else { return Ok(None) };
        let earlier = shard.plan(store, Point::Time(end))?;
        Ok(earlier.filter(|earlier| !self.requires(shard.name) || self.was_idle(earlier, shard.shard, time)))
    }
}

impl ShardPlan<'_> {
    /// Its own time, if that is before the plan's.
    pub fn ends_before(&self, point: Point) -> Option<i64> {
        let (Point::Time(own), Point::Time(time)) = (self.point, point) else { return None };
        (own < time).then_some(own)
    }
}
