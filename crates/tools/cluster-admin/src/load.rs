//! Balances shards by a load that is measured for each slot: memory or CPU time.
//!
//! A shard's *share* is its weight's part of the whole load. While two shards differ, the heavier gives the lighter a range of
//! slots, or else the one large slot that brings them closest.
//!
//! A slot cannot be split. One that exceeds every share is *hot*: moving it would only move the problem. Its shard keeps it, and
//! the other shards divide the rest.
//!
//! Slots without load, or with next to none, are *idle*. They are spread by count, because new keys fall into all slots
//! alike.
//!
//! Invariants
//! 1. A slot moves at most once.
//! 2. A shard of weight 0 ends without slots, and no other shard loses its last slot.
//! 3. Planning again with the same loads moves nothing. A plan aims at a tenth of the threshold, which leaves room for noise.

use std::collections::BTreeMap;

use crate::{NodeId, Picture, Slot, SlotSet, Transfer, Weights};

/// The default threshold, in percent of a share. Loads are estimates, so it is wider than that for slot counts.
pub const THRESHOLD: f32 = 10.0;

/// Shorter runs of idle slots are not moved for the sake of the counts, so that the slot map stays compact.
const SHORTEST_RUN: usize = 8;

/// A load for each slot, in any unit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loads(Vec<u64>);

impl Loads {
    pub fn of(&self, slot: Slot) -> u64 {
        self.0.get(slot.index()).copied().unwrap_or(0)
    }

    pub fn sum(&self, slots: impl IntoIterator<Item = Slot>) -> u64 {
        slots.into_iter().fold(0, |sum, slot| sum.saturating_add(self.of(slot)))
    }

    pub fn total(&self) -> u64 {
        self.sum(Slot::all())
    }

    /// The same with 0 for the lightest slots, which together have at most `budget`. Equal slots are treated alike.
    fn without_lightest(&self, budget: f64) -> Loads {
        let (mut sorted, mut sum) = (self.0.clone(), 0.0);
        sorted.sort_unstable();
        let least = sorted.into_iter().find(|load| {
            sum += *load as f64;
            sum > budget
        });
        Loads(self.0.iter().map(|load| if *load < least.unwrap_or(0) { 0 } else { *load }).collect())
    }
}

/// Adds to the loads of the slots.
impl Extend<(Slot, u64)> for Loads {
    fn extend<I: IntoIterator<Item = (Slot, u64)>>(&mut self, loads: I) {
        self.0.resize(Slot::COUNT, 0);
        for (slot, load) in loads {
            self.0[slot.index()] = self.0[slot.index()].saturating_add(load);
        }
    }
}

/// Whether shards with so many bytes of data differ enough to report: one is a quarter off the mean, and by more than a few
/// megabytes. It does not say that moving slots would help; [`Leveling::of`] does.
pub fn is_uneven(bytes: &[u64]) -> bool {
    let mean = bytes.iter().map(|bytes| *bytes as f64).sum::<f64>() / bytes.len() as f64;
    bytes.iter().any(|bytes| (*bytes as f64 - mean).abs() > (mean / 4.0).max(8e6))
}

/// The transfers that even out a load.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leveling {
    pub transfers: Vec<Transfer>,
    /// The hot slots, heaviest first.
    pub hot: Vec<Slot>,
    /// Whether every shard ends within the threshold of its share.
    pub is_even: bool,
}

impl Leveling {
    /// O(primaries × slots) for loads that are spread over many slots.
    pub fn of(picture: &Picture, weights: &Weights, loads: &Loads) -> Leveling {
        let involved = weights.of(picture);
        let total_weight: f64 = involved.iter().map(|(_, weight)| f64::from(*weight)).sum();
        if total_weight <= 0.0 {
            return Leveling::default();
        }
        let threshold = f64::from(weights.threshold) / 100.0;
        let parts = involved.iter().map(|(_, weight)| f64::from(*weight) / total_weight);
        let least_share = parts.filter(|part| *part > 0.0).fold(1.0, f64::min) * loads.total() as f64;
        let loads = &loads.without_lightest(least_share * threshold.min(f64::from(THRESHOLD) / 100.0) / 5.0);
        let shard = |(node, weight): &(&crate::Node, f32)| {
            let part = f64::from(*weight) / total_weight;
            let mut shard = Shard { part, initial: node.slots.clone(), ..Shard::default() };
            shard.set(node.slots.iter().collect(), loads);
            shard
        };
        let shards: Vec<Shard> = involved.iter().map(shard).collect();
        let total = shards.iter().map(|shard| shard.load).sum();
        let mut model = Model { shards, loads, total, threshold };
        model.aim();

        let (before, excess) = (model.shards.clone(), model.excess());
        let is_forced = before.iter().any(|shard| shard.slots.is_empty() == (shard.part > 0.0));
        if is_forced || excess > 0.0 {
            model.level();
            let is_worthwhile = model.excess() == 0.0 || excess - model.excess() > 2.0 * model.mean_grain();
            if !is_forced && !is_worthwhile {
                model.shards = before;
            }
        }

        let mut transfers = Vec::new();
        for (shard, (target, _)) in model.shards.iter().zip(&involved) {
            let owned: SlotSet = shard.slots.iter().copied().collect();
            let mut gained: BTreeMap<&NodeId, SlotSet> = BTreeMap::new();
            for (source, _) in involved.iter().filter(|(source, _)| source.id != target.id) {
                gained.entry(&source.id).or_insert_with(|| source.slots.clone()).intersect(&owned);
            }
            transfers.extend(gained.into_iter().filter(|(_, slots)| !slots.is_empty()).map(|(from, slots)| Transfer {
                from: from.clone(),
                to: target.id.clone(),
                slots: slots.iter().collect(),
            }));
        }
        let limit = model.hot_limit();
        let mut hot: Vec<Slot> = Slot::all().filter(|slot| loads.of(*slot) as f64 > limit).collect();
        hot.sort_by_key(|slot| std::cmp::Reverse(loads.of(*slot)));
        let is_even = model.shards.iter().all(|it| (it.load - it.part * total).abs() <= model.tolerance(it));
        Leveling { transfers, hot, is_even }
    }
}

#[derive(Clone, Default)]
struct Shard {
    /// Its part of all weights.
    part: f64,
    /// Its slots before the plan.
    initial: SlotSet,
    /// Ascending.
    slots: Vec<Slot>,
    load: f64,
    /// The load of its heaviest slot.
    peak: f64,
    /// The load that it should end with: its share, unless there are hot slots.
    goal: f64,
}

impl Shard {
    fn set(&mut self, mut slots: Vec<Slot>, loads: &Loads) {
        slots.sort_unstable();
        let each = || slots.iter().map(|slot| loads.of(*slot) as f64);
        (self.load, self.peak) = (each().sum(), each().fold(0.0, f64::max));
        self.slots = slots;
    }

    fn surplus(&self) -> f64 {
        self.load - self.goal
    }
}

struct Model<'l> {
    shards: Vec<Shard>,
    loads: &'l Loads,
    total: f64,
    /// As a fraction.
    threshold: f64,
}

impl Model<'_> {
    fn tolerance(&self, shard: &Shard) -> f64 {
        self.threshold * shard.part * self.total
    }

    /// How far a shard is beyond the threshold.
    fn excess_of(&self, shard: &Shard) -> f64 {
        (shard.surplus().abs() - self.tolerance(shard)).max(0.0)
    }

    fn excess(&self) -> f64 {
        self.shards.iter().map(|shard| self.excess_of(shard)).sum()
    }

    /// A difference that is not worth a transfer, for a shard with this part.
    fn grain(&self, part: f64) -> f64 {
        self.threshold.max(0.001) / 10.0 * part * self.total
    }

    fn mean_grain(&self) -> f64 {
        self.grain(1.0 / self.shards.len() as f64)
    }

    fn hot_limit(&self) -> f64 {
        self.shards.iter().map(|shard| shard.part).fold(0.0, f64::max) * self.total * (1.0 + self.threshold)
    }

    /// Sets the goals.
    fn aim(&mut self) {
        let limit = self.hot_limit();
        let is_hot = |shard: &Shard| shard.part > 0.0 && shard.peak > limit;
        let rest = self.total - self.shards.iter().filter(|it| is_hot(it)).map(|it| it.peak).sum::<f64>();
        let parts: f64 = self.shards.iter().filter(|it| !is_hot(it)).map(|it| it.part).sum();
        for shard in &mut self.shards {
            shard.goal = if is_hot(shard) { shard.peak } else { rest * shard.part / parts };
        }
    }

    fn level(&mut self) {
        // Each move reduces the sum of the squared surpluses. The bound guards against rounding.
        for _ in 0..Slot::COUNT {
            let Some((from, to, slots)) = self.next_move() else { break };
            self.shift(from, to, &slots);
        }
        self.place_idle_slots();
    }

    fn shift(&mut self, from: usize, to: usize, slots: &[Slot]) {
        let moved: SlotSet = slots.iter().copied().collect();
        let kept = self.shards[from].slots.iter().copied().filter(|slot| !moved.contains(*slot)).collect();
        self.shards[from].set(kept, self.loads);
        let all = [&self.shards[to].slots, slots].concat();
        self.shards[to].set(all, self.loads);
        self.aim();
    }

    /// Prefers ranges to single slots, the heaviest source, and the lightest target.
    fn next_move(&self) -> Option<(usize, usize, Vec<Slot>)> {
        let mut order: Vec<usize> = (0..self.shards.len()).collect();
        order.sort_by(|a, b| self.shards[*a].surplus().total_cmp(&self.shards[*b].surplus()));
        [Self::toward_goals, Self::single, Self::halfway].iter().find_map(|pick| {
            order.iter().rev().find_map(|from| {
                let mut targets = order.iter().filter(|to| *to != from && self.shards[**to].part > 0.0);
                targets.find_map(|to| Some((*from, *to, pick(self, &self.shards[*from], &self.shards[*to])?)))
            })
        })
    }

    /// Takes neither shard past its goal.
    fn toward_goals(&self, from: &Shard, to: &Shard) -> Option<Vec<Slot>> {
        self.range(from, to, from.surplus().min(-to.surplus()))
    }

    /// Shares the deficit that is left when another shard has only slots that are too large to give away.
    fn halfway(&self, from: &Shard, to: &Shard) -> Option<Vec<Slot>> {
        let room = (from.surplus() - to.surplus()).min(from.load) / 2.0;
        (self.excess_of(to) > 0.0).then(|| self.range(from, to, room))?
    }

    /// The source's first slots with at most this load, leaving out those that are too large.
    fn range(&self, from: &Shard, to: &Shard, mut room: f64) -> Option<Vec<Slot>> {
        if room <= 0.0 || from.surplus() - to.surplus() <= 2.0 * self.grain(from.part.min(to.part)) {
            return None;
        }
        let (mut slots, mut length) = (Vec::new(), 0);
        for slot in &from.slots {
            let load = self.loads.of(*slot) as f64;
            if load <= room {
                room -= load;
                slots.push(*slot);
                length = if load > 0.0 { slots.len() } else { length };
            } else if room < self.grain(to.part) {
                // Looking for smaller slots would fragment the ranges for no gain.
                break;
            }
        }
        slots.truncate(length);
        (length > 0).then_some(slots)
    }

    /// The slot that brings two shards closest, if one of them is beyond the threshold.
    fn single(&self, from: &Shard, to: &Shard) -> Option<Vec<Slot>> {
        let load = |slot: &Slot| self.loads.of(*slot) as f64;
        let loaded = from.slots.iter().copied().filter(|slot| load(slot) > 0.0);
        if from.part == 0.0 {
            return loaded.max_by_key(|slot| self.loads.of(*slot)).map(|slot| vec![slot]);
        }
        let gap = from.surplus() - to.surplus();
        let grain = self.grain(from.part.min(to.part));
        let most = gap - 2.0 * grain;
        if most <= 0.0 || from.slots.len() == 1 || self.excess_of(from) + self.excess_of(to) == 0.0 {
            return None;
        }
        // A hot slot leaves only a shard that has a hotter one.
        let limit = self.hot_limit();
        let is_alone = from.slots.iter().filter(|slot| load(slot) > limit).count() == 1;
        let movable = loaded.filter(|slot| (grain..=most).contains(&load(slot)) && !(is_alone && load(slot) > limit));
        let miss = |slot: &Slot| (load(slot) - gap / 2.0).abs();
        movable.min_by(|a, b| miss(a).total_cmp(&miss(b))).map(|slot| vec![slot])
    }

    /// Idle slots leave shards of weight 0, and go to shards that have a tenth less than their part of the slots.
    fn place_idle_slots(&mut self) {
        let fair = |shard: &Shard| (shard.part * Slot::COUNT as f64).ceil() as usize;
        let shards = 0..self.shards.len();
        let empty: Vec<bool> = self.shards.iter().map(|shard| shard.slots.is_empty()).collect();
        let short: Vec<bool> = self.shards.iter().map(|shard| shard.slots.len() * 10 < fair(shard) * 9).collect();
        let mut pairs: Vec<_> = shards.clone().flat_map(|from| shards.clone().map(move |to| (from, to))).collect();
        pairs.retain(|(from, to)| from != to && (self.shards[*from].part == 0.0 || short[*to]));
        pairs.sort_by_key(|(from, to)| (self.shards[*from].part > 0.0, !empty[*to]));
        for (from, to) in pairs {
            let (source, target) = (&self.shards[from], &self.shards[to]);
            let spare = source.slots.len().saturating_sub(fair(source));
            let count = spare.min(fair(target).saturating_sub(target.slots.len()));
            if count == 0 {
                continue;
            }
            let is_idle = |slot: &Slot| self.loads.of(*slot) == 0;
            let is_forced = source.part == 0.0 || empty[to];
            let runs = source.slots.chunk_by(|a, b| a.index() + 1 == b.index() && is_idle(a) == is_idle(b));
            let mut runs: Vec<_> =
                runs.filter(|run| is_idle(&run[0]) && (is_forced || run.len() >= SHORTEST_RUN)).collect();
            // A slot that returns to its owner need not move at all.
            runs.sort_by_key(|run| (!target.initial.contains(run[0]), std::cmp::Reverse(run.len())));
            let slots: Vec<Slot> = runs.into_iter().flatten().copied().take(count).collect();
            self.shift(from, to, &slots);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cluster, id, nodes, slot};
    use proptest::prelude::*;

    const EQUAL: Weights = Weights { named: Vec::new(), use_empty: true, threshold: THRESHOLD };

    fn loads(load: impl Fn(usize) -> u64) -> Loads {
        let mut loads = Loads::default();
        loads.extend(Slot::all().map(|slot| (slot, load(slot.index()))));
        loads
    }

    /// Plans, applies the plan and checks the invariants.
    fn level(picture: &mut Picture, weights: &Weights, loads: &Loads) -> Leveling {
        let (before, leveling) = (picture.clone(), Leveling::of(picture, weights, loads));
        for Transfer { from, to, slots } in &leveling.transfers {
            for slot in slots {
                assert!(before.node(from).unwrap().slots.contains(*slot));
                assert!(picture.node_mut(from).unwrap().slots.remove(*slot));
                picture.node_mut(to).unwrap().slots.insert(*slot);
            }
        }
        for (node, weight) in weights.of(picture) {
            assert_eq!(node.slots.is_empty(), weight == 0.0, "{}", node.id);
        }
        assert_eq!(Leveling::of(picture, weights, loads).transfers, []);
        leveling
    }

    /// Each shard's load in percent of the whole.
    fn percents(picture: &Picture, loads: &Loads) -> Vec<u64> {
        let percent = |load: u64| (load as f64 * 100.0 / loads.total() as f64).round() as u64;
        picture.nodes.iter().map(|node| percent(loads.sum(node.slots.iter()))).collect()
    }

    #[test]
    fn a_sevenfold_skew_is_leveled_with_one_range_for_each_target() {
        let (mut picture, loads) = (cluster(4), loads(|n| if n < 4096 { 7000 } else { 1000 }));
        let leveling = level(&mut picture, &EQUAL, &loads);
        assert_eq!(percents(&picture, &loads), [25; 4]);
        assert!(leveling.is_even && leveling.hot.is_empty());
        assert!(picture.nodes.iter().all(|node| node.slots.ranges().len() <= 2));
    }

    #[test]
    fn weights_and_the_threshold_count() {
        let (mut picture, loads) = (cluster(4), loads(|n| if n < 4096 { 110 } else { 100 }));
        assert_eq!(level(&mut picture, &EQUAL, &loads).transfers, []);
        assert_ne!(level(&mut picture, &Weights { threshold: 5.0, ..EQUAL }, &loads).transfers, []);
        level(&mut picture, &Weights { named: vec![(id(0), 0.0), (id(1), 3.0)], ..EQUAL }, &loads);
        assert_eq!(percents(&picture, &loads), [0, 60, 20, 20]);
    }

    #[test]
    fn a_hot_slot_stays_and_the_others_divide_the_rest() {
        let (mut picture, loads) = (cluster(4), loads(|n| if n == 9 { 163_830 * 2 / 3 } else { 10 }));
        let leveling = level(&mut picture, &EQUAL, &loads);
        assert_eq!((leveling.hot, leveling.is_even), (vec![slot(9)], false));
        assert!(picture.nodes[0].slots.contains(slot(9)));
        assert_eq!(percents(&picture, &loads), [40, 20, 20, 20]);
    }

    #[test]
    fn nothing_moves_where_a_hot_slot_dwarfs_the_rest() {
        let loads = loads(|n| if n == 9 { 10_000_000 } else { 10 + u64::from(n > 9000) * 20 });
        assert_eq!(level(&mut cluster(4), &EQUAL, &loads).transfers, []);
    }

    #[test]
    fn two_hot_slots_do_not_share_a_shard() {
        let (mut picture, loads) = (cluster(4), loads(|n| if n < 2 { 1_000_000 } else { 0 }));
        level(&mut picture, &EQUAL, &loads);
        assert_eq!(percents(&picture, &loads).into_iter().max(), Some(50));
    }

    #[test]
    fn new_shards_get_slots_whatever_the_load() {
        for loads in [loads(|_| 0), loads(|n| u64::from(n == 5)), loads(|n| n as u64 % 7)] {
            let mut picture = cluster(1);
            picture.nodes.extend(nodes(3).into_iter().skip(1));
            level(&mut picture, &EQUAL, &loads);
            assert!(picture.nodes.iter().all(|node| (5400..5500).contains(&node.slots.len())));
        }
    }

    #[test]
    fn a_few_large_keys_do_not_decide_where_the_other_slots_go() {
        for (every, small) in [(16, 0), (16, 60), (16, 1000), (1, 5)] {
            let loads = loads(|n| if n % 2300 == 2299 { 3_000_000 } else { u64::from(n % every == 0) * small });
            let mut picture = cluster(1);
            picture.nodes.extend(nodes(3).into_iter().skip(1));
            level(&mut picture, &EQUAL, &loads);
            let counts: Vec<usize> = picture.nodes.iter().map(|node| node.slots.len()).collect();
            assert!(counts.iter().all(|count| (4800..6700).contains(count)), "{every}, {small}: {counts:?}");
        }
    }

    #[test]
    fn idle_slots_do_not_travel_with_busy_ones() {
        let loads = loads(|n| if n < 5400 && n % 90 == 89 { 1000 } else { 0 });
        let leveling = level(&mut cluster(3), &EQUAL, &loads);
        assert!(leveling.is_even && leveling.transfers.iter().map(|it| it.slots.len()).sum::<usize>() < 200);
    }

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn a_new_shard_among_many_gets_its_share() {
        for shards in [120, 330] {
            let mut picture = cluster(shards - 1);
            picture.nodes.extend(nodes(shards).pop());
            assert!(level(&mut picture, &EQUAL, &loads(|n| 100 + n as u64 % 13)).is_even);
        }
    }

    #[test]
    fn small_differences_are_not_uneven() {
        assert!(is_uneven(&[28 << 20, 4 << 20, 4 << 20, 4 << 20]));
        assert!(is_uneven(&[9 << 30, 9 << 30, 9 << 30, 9 << 30, 1 << 30]));
        for even in [&[][..], &[1 << 40], &[700_000, 100_000], &[11 << 30, 9 << 30, 10 << 30]] {
            assert!(!is_uneven(even), "{even:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn any_load_ends_no_worse_and_stays(
            base in prop::collection::vec(0u64..50, 8),
            peaks in prop::collection::vec((0usize..Slot::COUNT, 0u64..300_000), 0..12),
            shares in prop::collection::vec(0u8..4, 4),
        ) {
            let mut loads = loads(|n| base[n / 2048]);
            loads.extend(peaks.iter().map(|(at, load)| (slot(*at), *load)));
            let mut picture = cluster(4);
            // Idle slots may hold half a percent of the whole, and go to any shard.
            let heaviest = |picture: &Picture| picture.nodes.iter().map(|node| loads.sum(node.slots.iter())).max();
            let most = heaviest(&picture).map(|load| load + loads.total() / 200);
            let leveling = level(&mut picture, &EQUAL, &loads);
            prop_assert!(heaviest(&picture) <= most);
            prop_assert!(leveling.is_even || !peaks.is_empty());
            picture.nodes.extend(nodes(5).pop());
            let named = shares.iter().enumerate().map(|(n, share)| (id(n), f32::from(*share))).collect();
            level(&mut picture, &Weights { named, ..EQUAL }, &loads);
        }
    }
}
