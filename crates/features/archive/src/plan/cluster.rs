//! Makes the shards of a cluster fit together, whatever their clocks said.
//!
//! Every shard is cut at the same time by its own clock. If the clock of a move's target was ahead, that cut has the departure of keys
//! but not their arrival. So the source records each [`Move`], and the target's cut moves forward until it contains the arrival. With
//! equal clocks no cut moves.
//!
//! | A slot that is | Goes to |
//! |---|---|
//! | claimed by a shard that is not giving it away | that shard, which has all of its keys; of several, the one with the higher epoch |
//! | claimed only by a shard that is giving it away | that shard, with the keys that `MIGRATE` has moved; its own value of a key counts |
//! | claimed by none | the shard that imports it, unless a shard is missing |

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use super::shard::{Candidates, Point, ShardPlan};
use super::{Plan, Scope};
use crate::catalog::Shard;
use crate::format::{Layout, MAX_SKEW_MS, Move};
use crate::{Error, Store, read};

const SLOTS: usize = 16384;

/// For each slot, the index of its shard.
type Owners = Vec<Option<usize>>;

/// The cuts of all shards in the archive, by the index of their candidates.
struct Cuts<'c, 'a> {
    store: &'c dyn Store,
    shards: &'c [Candidates<'a>],
    /// `None` for a shard whose archive does not cover the time.
    plans: Vec<Option<ShardPlan<'a>>>,
    /// The moves before each shard's cut, with their times.
    moves: Vec<Vec<(i64, Move)>>,
}

/// Takes one plan for each of `shards`. The result has those that have slots.
pub(super) fn align<'a>(
    store: &dyn Store,
    shards: &[Candidates<'a>],
    plans: Vec<Option<ShardPlan<'a>>>,
    point: Point,
    scope: &Scope,
) -> Result<Plan<'a>, Error> {
    let time = if let Point::Time(time) = point { time } else { i64::MAX };
    let mut cuts = Cuts { store, shards, plans, moves: vec![Vec::new(); shards.len()] };
    let (mut unchecked, mut flaws) = (Vec::new(), Vec::new());
    for (index, shard) in shards.iter().enumerate() {
        match cuts.read_notes(index) {
            Err(Error::Damaged { .. }) if !scope.includes(shard.name) => cuts.plans[index] = None,
            moves => unchecked.extend(moves?),
        }
    }
    while let Err(error) = cuts.follow_moves(&mut unchecked, time) {
        let Error::Moving { shard: target, .. } = &error else { return Err(error) };
        if scope.requires(target) {
            return Err(error);
        }
        for moves in &mut cuts.moves {
            moves.retain(|(_, it)| it.destination() != target);
        }
        if !flaws.contains(&error) {
            flaws.push(error);
        }
    }
    let names: Vec<&str> = cuts.plans.iter().flatten().map(|plan| plan.name).collect();
    // The last claims of a missing shard outdate older ones too.
    if let Some(oldest) = cuts.plans.iter().flatten().filter_map(|plan| plan.ends_before(point)).min() {
        let any_time = Scope { allows_partial: true, ..Scope::default() };
        for (index, shard) in shards.iter().enumerate() {
            if cuts.plans[index].is_none() && scope.requires(shard.name) {
                cuts.plans[index] = any_time.plan(store, shard, point)?.filter(|plan| time_of(plan) > oldest);
                cuts.read_notes(index)?;
            }
        }
    }
    let mut plans: Vec<ShardPlan<'a>> = cuts.plans.into_iter().flatten().collect();
    drop_outdated_claims(&mut plans, point);
    plans.retain(|plan| names.contains(&plan.name));
    plans.retain(|plan| plan.layout.as_ref().is_some_and(|it| !it.slots.is_empty() || !it.importing.is_empty()));
    let layouts: Vec<&Layout> = plans.iter().filter_map(|plan| plan.layout.as_ref()).collect();
    let owners = owners(&layouts);
    let assigned = layouts.iter().map(|layout| layout.assigned.min(SLOTS)).max().unwrap_or(SLOTS);
    let half_moved = layouts.iter().flat_map(|it| &it.migrating).filter(|(_, target)| !names.contains(&&**target));
    // A slot that is only being imported may have most of its keys on a shard that is missing.
    let complete = match names.len() < shards.len() {
        true => layouts.iter().flat_map(|it| each(&it.slots)).collect::<BTreeSet<_>>().len(),
        false => owners.iter().flatten().count(),
    };
    match assigned.saturating_sub(complete) + half_moved.count() {
        0 => {}
        missing if scope.requires_all() || plans.is_empty() => return Err(Error::Slots { time, missing }),
        missing if point == Point::Time(time) => flaws.push(Error::Slots { time, missing }),
        // An offset is that of one shard, and the others are not planned.
        _ => {}
    }
    Ok(Plan { point, shards: plans, owners, flaws })
}

/// A shard that is cut early loses the slots that another one claims later, whatever their epochs: it may have been replaced.
fn drop_outdated_claims(plans: &mut [ShardPlan<'_>], point: Point) {
    let mut newest_first: Vec<_> = plans.iter_mut().collect();
    newest_first.sort_by_key(|plan| Reverse(time_of(plan)));
    // For each slot, the least epoch with which an earlier claim still counts.
    let mut needed = vec![0; SLOTS];
    for plan in newest_first {
        let is_early = plan.ends_before(point).is_some();
        let Some(layout) = &mut plan.layout else { continue };
        if is_early {
            let kept: Vec<u16> =
                each(&layout.slots).filter(|slot| layout.epoch >= needed[usize::from(*slot)]).collect();
            layout.slots = kept.chunk_by(|a, b| a + 1 == *b).map(|run| (run[0], run[run.len() - 1])).collect();
        }
        // The source of a move may still claim a slot that its target has already taken, with a higher epoch.
        let leaving: BTreeSet<u16> =
            layout.migrating.iter().map(|(slot, _)| *slot).chain(each(&layout.exporting)).collect();
        for slot in each(&layout.slots) {
            let epoch = if leaving.contains(&slot) { layout.epoch } else { u64::MAX };
            needed[usize::from(slot)] = epoch.max(needed[usize::from(slot)]);
        }
    }
}

fn time_of(plan: &ShardPlan<'_>) -> i64 {
    if let Point::Time(time) = plan.point { time } else { i64::MAX }
}

impl Cuts<'_, '_> {
    /// Moves cuts forward until they contain the arrival of every move.
    fn follow_moves(&mut self, unchecked: &mut Vec<Move>, time: i64) -> Result<(), Error> {
        loop {
            let needed = match unchecked.pop() {
                Some(Move::Keys { history, offset }) => self.arrival_of_keys(&history, offset, time)?,
                Some(Move::Slots { .. }) => None,
                None => match self.arrival_of_slots(time)? {
                    None => return Ok(()),
                    needed => needed,
                },
            };
            if let Some((index, later)) = needed {
                let shard = &self.shards[index];
                let moving = || Error::Moving { time, shard: shard.name.to_owned() };
                self.plans[index] = Some(shard.plan(self.store, Point::Time(later))?.ok_or_else(moving)?);
                unchecked.extend(self.read_notes(index)?);
            }
        }
    }

    /// Reads the layout and the moves at a shard's cut, and returns the moves.
    fn read_notes(&mut self, index: usize) -> Result<Vec<Move>, Error> {
        let Some(plan) = &mut self.plans[index] else { return Ok(Vec::new()) };
        let (notes, time) = (read::segment(self.store, plan.last)?.notes, time_of(plan));
        let layout = notes.layouts.iter().rfind(|(since, _)| *since < time).or(notes.layouts.first());
        plan.layout = layout.map(|(_, layout)| layout.clone());
        self.moves[index] = notes.latest_moves(time);
        Ok(self.moves[index].iter().map(|(_, it)| it.clone()).collect())
    }

    /// The shard and the later time at which it has this history up to `offset`, unless its cut has that already.
    fn arrival_of_keys(&self, id: &str, offset: u64, time: i64) -> Result<Option<(usize, i64)>, Error> {
        let Some(index) = self.shards.iter().position(|it| it.shard.histories.contains_key(id)) else {
            return Ok(None);
        };
        let (shard, plan) = (self.shards[index].shard, self.plans[index].as_ref());
        let cut = plan.map_or(time, time_of);
        let Some((history, log, size)) = shard.log_before(self.store, id, offset)? else {
            // In any other history of the shard, the keys were lost by a failover or a restart, or they are in a base.
            let is_ahead = plan.is_some_and(|plan| plan.chain.id == id && plan.chain.to < offset);
            return if is_ahead {
                Err(Error::Moving { time, shard: self.shards[index].name.to_owned() })
            } else {
                Ok(None)
            };
        };
        if log.until < cut {
            return Ok(None);
        }
        let marks = read::segment(self.store, (history, log, size))?.marks;
        let written = marks.iter().rfind(|mark| mark.offset < offset).map(|mark| mark.time);
        let written = written.filter(|written| (cut..=log.until).contains(written));
        Ok(written.map(|written| (index, written + 1)))
    }

    /// Among the shards whose cut is before their claim of slots that they were given: the one that claims soonest, and when.
    fn arrival_of_slots(&self, time: i64) -> Result<Option<(usize, i64)>, Error> {
        let owners = owners(&self.plans.iter().flatten().filter_map(|plan| plan.layout.as_ref()).collect::<Vec<_>>());
        let (mut soonest, mut reach, mut waiting) = (None, MAX_SKEW_MS, None);
        for (given_at, given) in self.moves.iter().flatten() {
            let Move::Slots { shard: name, epoch, slots } = given else { continue };
            let Some(index) = self.shards.iter().position(|it| it.name == name) else { continue };
            let Some(plan @ ShardPlan { layout: Some(layout), .. }) = &self.plans[index] else { continue };
            // `CLUSTER SETSLOT` takes no new epoch on the node that has the highest.
            let unowned = each(slots).find(|slot| layout.epoch >= *epoch && owners[usize::from(*slot)].is_none());
            let has_claimed =
                |it: &Layout| it.epoch >= *epoch && unowned.is_none_or(|slot| each(&it.slots).any(|own| own == slot));
            // A restore renumbers the epochs, so the target may never reach that of an earlier move. A slot without an
            // owner suggests that the move only seems earlier, because the clocks differ.
            let is_settled = each(slots).all(|slot| owners[usize::from(slot)].is_some());
            let latest = given_at.saturating_add(if is_settled { 0 } else { MAX_SKEW_MS });
            if has_claimed(layout) || latest < plan.continuous_since(self.shards[index].shard) {
                continue;
            }
            waiting = Some(name);
            let times = time_of(plan)..time_of(plan).saturating_add(reach);
            if let Some(claimed) = first_layout(self.store, self.shards[index].shard, &times, has_claimed)? {
                (soonest, reach) = (Some((index, claimed + 1)), claimed - times.start);
            }
        }
        match (soonest, waiting) {
            (None, Some(shard)) => Err(Error::Moving { time, shard: shard.clone() }),
            _ => Ok(soonest),
        }
    }
}

/// The first of these times at which the shard changes to a wanted layout.
fn first_layout(
    store: &dyn Store,
    shard: &Shard,
    times: &Range<i64>,
    is_wanted: impl Fn(&Layout) -> bool,
) -> Result<Option<i64>, Error> {
    let spans = shard.histories.values().flat_map(|history| history.spans.iter().map(move |span| (history, span)));
    let spans = spans.filter(|(_, span)| span.last.until > times.start);
    let enough = spans.clone().map(|(_, span)| span.last.until).filter(|until| *until >= times.end).min();
    let mut logs = Vec::new();
    for (history, span) in spans.filter(|(_, span)| enough.is_none_or(|enough| span.first.until <= enough)) {
        let later = history.load(store, span)?.iter().filter(|(log, _)| log.until > times.start);
        logs.extend(later.map(|log| (history, *log)));
    }
    logs.sort_by_key(|(_, (log, _))| log.until);
    for (history, (log, size)) in logs {
        let mut layouts = read::segment(store, (history, log, size))?.notes.layouts.into_iter();
        let found = layouts.find(|(since, layout)| times.contains(since) && is_wanted(layout));
        if found.is_some() || log.until >= times.end {
            return Ok(found.map(|(since, _)| since));
        }
    }
    Ok(None)
}

fn each(ranges: &[(u16, u16)]) -> impl Iterator<Item = u16> {
    ranges.iter().flat_map(|(first, last)| *first..=(*last).min(SLOTS as u16 - 1)).take(SLOTS)
}

fn owners(layouts: &[&Layout]) -> Owners {
    let mut best: Vec<Option<(u8, u64, usize)>> = vec![None; SLOTS];
    for (index, layout) in layouts.iter().enumerate() {
        let mut ranks = vec![0_u8; SLOTS];
        let mut rank = |slots: &mut dyn Iterator<Item = u16>, change: fn(u8) -> u8| {
            slots.map(usize::from).filter(|slot| *slot < SLOTS).for_each(|slot| ranks[slot] = change(ranks[slot]));
        };
        rank(&mut layout.importing.iter().copied(), |_| 1);
        rank(&mut each(&layout.slots), |_| 3);
        rank(&mut layout.migrating.iter().map(|(slot, _)| *slot).chain(each(&layout.exporting)), |rank| rank.min(2));
        for (best, rank) in best.iter_mut().zip(ranks).filter(|(_, rank)| *rank > 0) {
            *best = (*best).max(Some((rank, layout.epoch, index)));
        }
    }
    best.into_iter().map(|best| best.map(|(_, _, index)| index)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_in_transit_has_one_owner() {
        let source = Layout { epoch: 4, slots: vec![(0, 3)], exporting: vec![(1, 2)], ..Layout::default() };
        let target = Layout { epoch: 3, slots: vec![(2, 3)], importing: vec![0, 4], ..Layout::default() };
        assert_eq!(owners(&[&target, &source])[..6], [Some(1), Some(1), Some(0), Some(1), Some(0), None]);
    }
}
