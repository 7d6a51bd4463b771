//! Chooses the objects of a restore.

mod cluster;
mod replay;
mod scope;
mod shard;

use std::collections::BTreeMap;

pub use self::scope::Scope;
use self::shard::Candidates;
pub use self::shard::{Point, ShardPlan};
use crate::catalog::{Catalog, Chain, Shard};
use crate::format::MAX_SKEW_MS;
use crate::{Error, Store};

/// How far the latest time first moves back, if moved keys have not reached the archive of their new shard.
const STEP_MS: i64 = 100;
/// A replaced primary that has gone on this long after its successor ended is the real one. An idle successor uploads once a minute.
const OUTLIVED_MS: i64 = 120_000;

/// The restore of a whole deployment.
#[derive(Debug)]
pub struct Plan<'a> {
    /// Never [`Point::Latest`].
    pub point: Point,
    /// The shards that existed then.
    pub shards: Vec<ShardPlan<'a>>,
    /// In a cluster: for each slot, the index of its shard.
    pub owners: Vec<Option<usize>>,
    /// What would have failed the plan, if its scope had required every shard.
    pub flaws: Vec<Error>,
}

/// Plans a restore. `history` restricts it to the replication IDs that start with this text, even if they have been replaced.
pub fn plan<'a>(
    store: &dyn Store,
    catalog: &'a Catalog,
    point: Point,
    history: Option<&str>,
) -> Result<Plan<'a>, Error> {
    plan_for(store, catalog, point, history, &Scope::default())
}

/// Plans the restore of a part of a deployment. The other shards are in the plan too, as far as they are known.
pub fn plan_for<'a>(
    store: &dyn Store,
    catalog: &'a Catalog,
    point: Point,
    history: Option<&str>,
    scope: &Scope,
) -> Result<Plan<'a>, Error> {
    let candidates = |(name, shard): (&'a String, &'a Shard)| {
        let mut chains = shard.chains();
        if let Some(prefix) = history {
            chains.retain(|chain| chain.id.starts_with(prefix));
            chains.iter_mut().for_each(|chain| chain.replaced = [].into());
        }
        Candidates { name, shard, chains }
    };
    let mut shards: Vec<Candidates<'a>> = catalog.shards.iter().map(candidates).collect();
    if catalog.format.cluster && (history.is_some() || matches!(point, Point::Offset(_))) {
        shards.retain(|shard| scope.includes(shard.name));
        if shards.len() > 1 {
            return Err(Error::SeveralShards);
        }
    }
    if let Some(prefix) = history {
        let ids = catalog.shards.values().flat_map(|shard| shard.histories.keys());
        if ids.filter(|id| id.starts_with(prefix)).count() != 1 {
            return Err(Error::History(prefix.to_owned()));
        }
    }
    if let Point::Offset(offset) = point
        && shards.iter().any(|shard| shard.is_ambiguous(offset))
    {
        return Err(Error::AmbiguousOffset(offset));
    }
    let exact = Scope { allows_idle: false, stopped: Vec::new(), ..scope.clone() };
    let at = |point| match plan_at(store, &shards, point, catalog.format.cluster, scope) {
        // An idle shard that lacks an arrival is not needed if the others have all slots by now.
        Err(error @ Error::Moving { .. }) if scope.allows_idle || !scope.stopped.is_empty() => {
            plan_at(store, &shards, point, catalog.format.cluster, &exact).or(Err(error))
        }
        result => result,
    };
    if point != Point::Latest {
        return at(point);
    }
    let ranges = shards.iter().filter(|it| scope.includes(it.name)).flat_map(|it| &it.chains).flat_map(Chain::ranges);
    let mut ends: BTreeMap<i64, i64> = ranges.map(|(_, last)| (last, STEP_MS)).collect();
    let mut failure = Error::Empty;
    let mut first_moving: Option<(i64, Error)> = None;
    while let Some((end, step)) = ends.pop_last() {
        // No difference of clocks explains a longer step, and older data must not pass for the latest.
        if let Some((_, error)) = first_moving.take_if(|(at, _)| at.saturating_sub(end) > MAX_SKEW_MS) {
            return Err(error);
        }
        match at(Point::Time(end)) {
            Err(Error::Time(_)) if scope.shards.is_empty() => {}
            // Report the time that lacks the least.
            Err(Error::Slots { missing, .. }) if matches!(failure, Error::Slots { missing: least, .. } if least <= missing) =>
                {}
            Err(error @ (Error::Slots { .. } | Error::Time(_))) => failure = error,
            Err(error @ Error::Moving { .. }) => {
                ends.extend((step <= MAX_SKEW_MS).then_some((end - step, step * 2)));
                first_moving.get_or_insert_with(|| (end, error.clone()));
                failure = error;
            }
            Ok(mut plan) if history.is_none() => {
                let ended =
                    plan.shards.iter().filter(|it| scope.includes(it.name)).filter_map(ShardPlan::outlived).max();
                if let Some(ended) = ended.filter(|ended| end.saturating_sub(*ended) < OUTLIVED_MS) {
                    return Err(Error::TwoPrimaries { replaced: end, promoted: ended });
                }
                for name in plan.shards.iter().map(|it| it.name).filter(|name| scope.includes(name)) {
                    let Some((restorable, newest)) = catalog.shards[name].stranded() else { continue };
                    let stranded = Error::Stranded { shard: name.to_owned(), restorable, newest };
                    if scope.requires(name) {
                        return Err(stranded);
                    }
                    plan.flaws.push(stranded);
                }
                return Ok(plan);
            }
            result => return result,
        }
    }
    Err(failure)
}

fn plan_at<'a>(
    store: &dyn Store,
    shards: &[Candidates<'a>],
    point: Point,
    is_cluster: bool,
    scope: &Scope,
) -> Result<Plan<'a>, Error> {
    let plans = shards.iter().map(|shard| scope.plan(store, shard, point)).collect::<Result<Vec<_>, _>>()?;
    let mut chosen = shards.iter().zip(&plans).filter(|(shard, _)| scope.includes(shard.name));
    // Without a choice, a shard may be missing because it did not exist then.
    let is_uncovered = match scope.shards.is_empty() {
        true => chosen.all(|(_, plan)| plan.is_none()),
        false => chosen.any(|(_, plan)| plan.is_none()),
    };
    match point {
        Point::Offset(offset) if is_uncovered => return Err(Error::Offset(offset)),
        Point::Time(time) if is_uncovered => return Err(Error::Time(time)),
        _ => {}
    }
    match is_cluster {
        true => cluster::align(store, shards, plans, point, scope),
        false => {
            Ok(Plan { point, shards: plans.into_iter().flatten().collect(), owners: Vec::new(), flaws: Vec::new() })
        }
    }
}

impl Plan<'_> {
    /// Whether `MIGRATE` was moving this slot's keys to this shard, according to either side.
    pub fn imports(&self, index: usize, slot: u16) -> bool {
        let shard = &self.shards[index];
        let mut sent = self.shards.iter().flat_map(|source| &source.layout).flat_map(|layout| &layout.migrating);
        shard.layout.as_ref().is_some_and(|layout| layout.importing.contains(&slot))
            || sent.any(|(moving, target)| *moving == slot && target == shard.name)
    }

    /// The `nodes.conf` of one shard, given a new node ID for each. No node of the archived cluster knows those IDs.
    pub fn nodes_conf(&self, me: usize, ids: &[String]) -> String {
        let mut text = String::new();
        for (index, (shard, id)) in self.shards.iter().zip(ids).enumerate() {
            let address = shard.layout.as_ref().map_or("", |layout| &layout.address);
            let address: String = address.chars().filter(|c| c.is_ascii_graphic() && *c != ',').collect();
            let flags = if index == me { "myself,master" } else { "master" };
            text += &format!("{id} {address},,shard-id={} {flags} - 0 0 {} connected", shard.name, index + 1);
            let mut first = 0;
            for run in self.owners.chunk_by(|a, b| a == b) {
                if run[0] == Some(index) {
                    text += &format!(" {first}-{}", first + run.len() - 1);
                }
                first += run.len();
            }
            text.push('\n');
        }
        text + &format!("vars currentEpoch {} lastVoteEpoch 0\n", self.shards.len())
    }
}
