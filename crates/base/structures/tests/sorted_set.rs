//! The sorted set against an ordered map.

use proptest::prelude::*;
use rand::{RngExt, SeedableRng, rngs::SmallRng, seq::SliceRandom};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use structures::defrag::{Cursor, Defrag, MoveAll};
use structures::footprint::Footprint;
use structures::item::Item;
use structures::sorted_set::{Change, Loader, SortedSet};

const MEMBERS: u16 = if cfg!(miri) { 150 } else { 3000 };

#[derive(Clone, Debug)]
enum Step {
    /// Members from a number on, with scores that rise, fall, stay or jump.
    Add(u16, u16, i8, i8),
    Remove(u16, u16, usize),
    RemoveRanks(u16, u16),
    RemoveScores(i16, i16),
    PopMin(u8),
    PopMax(u8),
    Snapshot(u8, u16),
    Abandon(u8),
    Scan(u16),
    Defrag(u8),
    /// By a clone or from the ordered elements, unless a snapshot runs.
    Rebuild(bool),
    Load(u8),
}

fn step() -> impl Strategy<Value = Step> {
    let many = 1..MEMBERS / 3;
    prop_oneof![
        7 => (0..MEMBERS, many.clone(), -50..50i8, -1..2i8).prop_map(|(first, len, score, slope)| Step::Add(first, len, score, slope)),
        3 => (0..MEMBERS, 1..MEMBERS, 1..4usize).prop_map(|(first, len, stride)| Step::Remove(first, len, stride)),
        1 => (0..MEMBERS, many.clone()).prop_map(|(rank, len)| Step::RemoveRanks(rank, len)),
        1 => (-200..200i16, 0..30i16).prop_map(|(min, len)| Step::RemoveScores(min, len)),
        1 => any::<u8>().prop_map(Step::PopMin),
        1 => any::<u8>().prop_map(Step::PopMax),
        5 => (0..2u8, many.clone()).prop_map(|(k, budget)| Step::Snapshot(k, budget)),
        1 => (0..2u8).prop_map(Step::Abandon),
        3 => many.prop_map(Step::Scan),
        1 => any::<u8>().prop_map(Step::Defrag),
        1 => (1..=255u8).prop_map(Step::Load),
        2 => any::<bool>().prop_map(Step::Rebuild),
    ]
}

/// Of every form, in an order unlike that of the numbers. The long ones make small leaves, and so a deeper tree.
fn name(number: u16) -> Vec<u8> {
    let id = u32::from(number) * 7919 % 65537;
    match number % 8 {
        0 => format!("{id:x}."),
        1 => format!("{id}"),
        2 => format!("{:x}:{id}:y", id % 97),
        3 => format!("{id:x>110}"),
        4 if id % 2 == 0 => format!("{id:-<260}"),
        4 => format!("{id:-<130}"),
        5 => format!("{:032x}", u128::from(id) << 100 | 0xa),
        _ => format!("player:{id}"),
    }
    .into_bytes()
}

type Scores = BTreeMap<Vec<u8>, i64>;
type Order = BTreeSet<(i64, Vec<u8>)>;

fn plain<'a>(elements: impl Iterator<Item = (Item<'a>, f64)>) -> Vec<(i64, Vec<u8>)> {
    elements.map(|(member, score)| (score as i64, member.to_vec())).collect()
}

#[derive(Default)]
struct World {
    set: SortedSet,
    scores: Scores,
    order: Order,
    /// What each snapshot has still to get.
    snapshots: [Option<Order>; 2],
    cursor: u64,
    /// The members that the running scan has still to show.
    unscanned: Scores,
    defrag: Cursor,
}

impl World {
    fn forget(&mut self, bytes: &[u8]) -> Option<i64> {
        let score = self.scores.remove(bytes)?;
        self.order.remove(&(score, bytes.to_vec()));
        Some(score)
    }

    fn apply(&mut self, step: Step) {
        match step {
            Step::Add(first, len, score, slope) => {
                for index in 0..len {
                    let (bytes, score) =
                        (name(first + index), i64::from(score) + i64::from(slope) * i64::from(index / 2));
                    let change =
                        self.set.insert(&bytes, if score == 0 && index % 2 == 0 { -0.0 } else { score as f64 });
                    let expected = match self.forget(&bytes) {
                        None => Change::Added,
                        Some(old) if old == score => Change::Same,
                        Some(old) => Change::Updated { old: old as f64 },
                    };
                    assert_eq!(change, expected);
                    self.order.insert((score, bytes.clone()));
                    self.scores.insert(bytes, score);
                }
            }
            Step::Remove(first, len, stride) => {
                for bytes in (first..first + len).step_by(stride).map(name) {
                    let before = self.set.footprint();
                    assert_eq!(self.set.remove(&bytes), self.forget(&bytes).map(|score| score as f64));
                    assert!(self.set.footprint() <= before);
                    self.unscanned.remove(&bytes);
                }
            }
            Step::RemoveRanks(rank, len) => self.remove_range(rank.into(), usize::from(rank) + usize::from(len)),
            Step::RemoveScores(min, len) => {
                let (min, max) = (f64::from(min), f64::from(min + len));
                let ranks = self.set.ranks_by_score(Bound::Excluded(min), Bound::Included(max));
                self.remove_range(ranks.start, ranks.end);
            }
            Step::PopMin(times) => (0..times).for_each(|_| self.remove_range(0, 1)),
            Step::PopMax(times) => {
                (0..times % 32).for_each(|_| self.remove_range(self.set.len().saturating_sub(1), usize::MAX));
            }
            Step::Snapshot(k, budget) => self.snapshot(k, budget.into()),
            Step::Abandon(k) => self.snapshots[usize::from(k)].take().map_or((), |_| self.set.end_snapshot(k)),
            Step::Scan(count) => self.scan(count.into()),
            Step::Defrag(budget) => {
                let mut defrag = Defrag::new(&MoveAll, self.defrag, budget.into());
                self.set.defrag(&mut defrag);
                self.defrag = defrag.cursor().unwrap_or_default();
            }
            Step::Load(piece) => {
                // Descending pieces in another order, as a file of an earlier release may have them.
                let (mut loader, all) = (Loader::default(), Vec::from_iter(self.order.iter().rev()));
                let pieces = || all.chunks(piece.into());
                for (score, member) in pieces().step_by(2).chain(pieces().skip(1).step_by(2)).flatten() {
                    assert!(loader.add(member, *score as f64));
                }
                let loaded = loader.finish();
                assert!(plain(loaded.iter()).iter().eq(&self.order));
                if self.snapshots == [None, None] {
                    self.set = loaded;
                }
            }
            Step::Rebuild(by_clone) => {
                let mut copy = if by_clone { self.set.clone() } else { SortedSet::from_ordered(self.set.iter()) };
                let mut shown = 0;
                copy.begin_snapshot(0);
                while copy.walk_snapshot(0, 100, |_, _| shown += 1) {}
                copy.end_snapshot(0);
                assert_eq!(shown, self.set.len());
                if self.snapshots == [None, None] {
                    self.set = copy;
                }
            }
        }
    }

    fn remove_range(&mut self, start: usize, end: usize) {
        let (mut removed, before) = (Vec::new(), self.set.footprint());
        self.set.remove_range(start..end, |member, score| removed.push((score as i64, member.to_vec())));
        assert!(removed.iter().eq(self.order.iter().take(end).skip(start)));
        assert!(self.set.footprint() <= before);
        for (_, bytes) in removed {
            self.forget(&bytes);
            self.unscanned.remove(&bytes);
        }
    }

    fn snapshot(&mut self, k: u8, budget: usize) {
        let state = &mut self.snapshots[usize::from(k)];
        let Some(wanted) = state else {
            self.set.begin_snapshot(k);
            return *state = Some(self.order.clone());
        };
        let show = |member: &[u8], score| assert_eq!(wanted.pop_last(), Some((score as i64, member.to_vec())));
        if !self.set.walk_snapshot(k, budget, show) {
            self.set.end_snapshot(k);
            assert_eq!(state.take(), Some(Order::new()));
        }
    }

    fn scan(&mut self, count: usize) {
        if self.cursor == 0 {
            self.unscanned = self.scores.clone();
        }
        self.cursor = self.set.scan(self.cursor, count, |member, score| {
            assert_eq!(self.scores[&*member.text()], score as i64);
            self.unscanned.remove(&*member.text());
        });
        assert!(self.cursor <= self.set.len() as u64 + 8 && (self.cursor != 0 || self.unscanned.is_empty()));
    }

    fn compare(&self) {
        self.set.check();
        let order = Vec::from_iter(self.order.iter().cloned());
        assert_eq!(plain(self.set.iter()), order);
        let middle = order.len() / 3..order.len() - order.len() / 5;
        assert!(plain(self.set.range(middle.clone()).rev()).iter().eq(order[middle].iter().rev()));
        for score in -60..60 {
            let (low, high) = (score, score + score % 7);
            let (below, up_to) =
                (|bound| order.partition_point(|it| it.0 < bound), |bound| order.partition_point(|it| it.0 <= bound));
            for (min, max, start, end) in [
                (Bound::Included(low as f64), Bound::Included(high as f64), below(low), up_to(high)),
                (Bound::Excluded(low as f64), Bound::Excluded(high as f64), up_to(low), below(high)),
                (Bound::Unbounded, Bound::Excluded(high as f64), 0, below(high)),
                (Bound::Included(low as f64), Bound::Unbounded, below(low), order.len()),
            ] {
                assert_eq!(self.set.ranks_by_score(min, max), start..end.max(start));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: if cfg!(miri) { 2 } else { 48 }, failure_persistence: None, ..Default::default() })]

    #[test]
    #[cfg_attr(not(long_tests), ignore = "long")]
    fn a_sorted_set_is_an_ordered_map(steps in prop::collection::vec(step(), 1..70)) {
        let mut world = World::default();
        for step in steps {
            world.apply(step);
        }
        world.compare();
        while world.cursor != 0 {
            world.scan(50);
        }
        world.remove_range(0, usize::MAX);
        world.compare();
        for k in 0..2 {
            while world.snapshots[usize::from(k)].is_some() {
                world.snapshot(k, 50);
            }
        }
    }

    #[test]
    fn members_in_the_order_of_their_bytes_have_ranges(
        words in prop::collection::btree_set(prop::collection::vec(0..4u8, 0..6), 0..if cfg!(miri) { 90 } else { 600 }),
        bounds in prop::collection::vec((prop::collection::vec(0..4u8, 0..6), prop::collection::vec(0..4u8, 0..6), 0..5u8), 20),
        same_score: bool,
    ) {
        let mut set = SortedSet::new();
        let mut shuffled: Vec<_> = words.iter().zip(0..).collect();
        shuffled.shuffle(&mut SmallRng::seed_from_u64(3));
        // The separators remain from a time of different scores.
        shuffled.iter().for_each(|(word, rank)| _ = set.insert(word, f64::from(rank / 3)));
        shuffled.iter().filter(|_| same_score).for_each(|(word, _)| _ = set.insert(word, 50.0));
        set.check();
        for (min, max, kind) in bounds {
            let (min, max): (Bound<&[u8]>, Bound<&[u8]>) = match kind {
                0 => (Bound::Included(&min), Bound::Included(&max)),
                1 => (Bound::Excluded(&min), Bound::Excluded(&max)),
                2 => (Bound::Unbounded, Bound::Included(&max)),
                3 => (Bound::Excluded(&min), Bound::Unbounded),
                _ => (Bound::Unbounded, Bound::Unbounded),
            };
            let expected: Vec<&[u8]> = words
                .iter()
                .map(|word| &word[..])
                .filter(|word| match min { Bound::Included(min) => *word >= min, Bound::Excluded(min) => *word > min, _ => true })
                .filter(|word| match max { Bound::Included(max) => *word <= max, Bound::Excluded(max) => *word < max, _ => true })
                .collect();
            let ranks = set.ranks_by_lex(min, max);
            prop_assert_eq!(ranks.len(), expected.len());
            prop_assert!(set.range(ranks).map(|(member, _)| member.to_vec()).eq(expected));
        }
    }
}

fn leaderboard(numbers: impl Iterator<Item = u32>) -> SortedSet {
    let mut set = SortedSet::new();
    numbers.for_each(|number| _ = set.insert(format!("player:{number}").as_bytes(), (10 * number).into()));
    set
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_member_takes_little_memory_in_any_order_and_after_a_load() {
    let count = 10_000;
    let mut random: Vec<u32> = (0..count).collect();
    random.shuffle(&mut SmallRng::seed_from_u64(5));
    let mut sets = [leaderboard(0..count), leaderboard((0..count).rev()), leaderboard(random.iter().copied())];
    for set in &mut sets {
        assert!(set.footprint() < 18 * set.len(), "{}", set.footprint());
        let mut loader = Loader::default();
        set.begin_snapshot(0);
        while set.walk_snapshot(0, 100, |member, score| assert!(loader.add(member, score))) {}
        let loaded = loader.finish();
        assert!(loaded.footprint() * 100 < set.footprint() * 105);
        set.end_snapshot(0);
        random[500..].iter().for_each(|number| _ = set.remove(format!("player:{number}").as_bytes()));
        assert!(set.footprint() < 26 * set.len(), "{}", set.footprint());
    }
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_load_is_as_compact_as_the_set_that_changed_during_its_snapshot() {
    fn url(group: u64, i: u64) -> (String, u64) {
        let folder = char::from(b'a' + (i / group % 26) as u8).to_string().repeat(20);
        (format!("https://example.com/catalog/{folder}/item/{i}"), i)
    }
    fn uuid(i: u64) -> String {
        let hex = format!("{:032x}", u128::from(i).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835));
        [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
    }
    type Shape = fn(u64) -> (String, u64);
    let shapes: [Shape; _] = [
        |i| url(16, i),
        |i| url(5, i),
        |i| url(13, i),
        |i| url(40, i),
        |i| (uuid(i), 1_700_000_000_000 + 10 * i),
        |i| (uuid(i), 0),
        |i| (format!("job:{i}"), 1_700_000_000 + i),
        |i| (format!("{i}"), 1_000_000 - i),
        |i| (format!("{:z<1$x}", i * 7919, 10 + i as usize % 150), i),
    ];
    let (count, mut rng, mut grown) = (5003, SmallRng::seed_from_u64(11), Vec::new());
    for (number, shape) in shapes.into_iter().enumerate() {
        let mut original = SortedSet::new();
        (0..count).map(shape).for_each(|(member, score)| _ = original.insert(member.as_bytes(), score as f64));
        for writes in [0, 1, 10] {
            let (mut set, mut loader) = (original.clone(), Loader::default());
            set.begin_snapshot(0);
            set.remove_range(0..writes, |_, _| ());
            while set.walk_snapshot(0, 200, |member, score| assert!(loader.add(member, score))) {
                (1..writes).for_each(|_| _ = set.remove(shape(rng.random_range(0..count)).0.as_bytes()));
            }
            let loaded = loader.finish();
            assert_eq!(plain(loaded.iter()), plain(original.iter()));
            let percent = loaded.footprint() * 100 / original.footprint();
            grown.extend((percent >= 105).then_some((number, writes, percent)));
        }
    }
    assert_eq!(grown, [], "shape, writes, percent");
}

#[test]
#[cfg_attr(miri, ignore = "slow")]
fn a_load_is_as_compact_as_leaves_that_each_have_one_score() {
    for group in 45..=64 {
        let mut set = SortedSet::new();
        (0..400).for_each(|i| _ = set.insert(format!("player:{}", 1000 + i).as_bytes(), f64::from(i / group) / 10.0));
        let mut loader = Loader::default();
        set.iter().rev().for_each(|(member, score)| assert!(loader.add(&member.text(), score)));
        assert!(loader.finish().footprint() * 100 <= set.footprint() * 110, "{group}");
    }
}

#[test]
#[cfg_attr(any(miri, not(long_tests)), ignore = "long")]
fn a_deep_tree_grows_and_shrinks() {
    // Leaves of 8 rows, three levels of nodes, and runs of equal scores that span leaves.
    let name = |number: u32| [&number.to_be_bytes()[..], &[b'x'; 4200]].concat();
    let (mut set, mut numbers) = (SortedSet::new(), Vec::from_iter(0..12_000));
    numbers.shuffle(&mut SmallRng::seed_from_u64(7));
    numbers.iter().for_each(|&number| _ = set.insert(&name(number), (number / 300).into()));
    numbers.sort_by_key(|number| number / 1000 * 7 % 12);
    for some in numbers.chunks(2500) {
        let mut defrag = Defrag::new(&MoveAll, Cursor::default(), u64::MAX);
        set.defrag(&mut defrag);
        assert!(defrag.hits as usize > set.len());
        set.check();
        for &number in some {
            let before = set.footprint();
            assert_eq!(set.remove(&name(number)), Some((number / 300).into()));
            assert!(set.footprint() < before);
        }
    }
    assert!(set.footprint() < 2 * SortedSet::new().footprint());
}

#[test]
fn a_loader_refuses_a_member_that_it_has() {
    for (again, score) in [(0, -5.0), (99, -5.0), (99, 0.5), (0, 100.0), (99, 1.0)] {
        let mut loader = Loader::default();
        (0..100u8).for_each(|name| assert!(loader.add(&[name], f64::from(100 - name))));
        assert!(!loader.add(&[again], score));
        loader.finish().check();
    }
}

#[test]
fn iterators_meet() {
    let set = leaderboard(0..200);
    let mut elements = set.range(10..190).map(|(_, score)| score as u32 / 10);
    assert_eq!((elements.len(), elements.next(), elements.next_back()), (180, Some(10), Some(189)));
    assert_eq!((elements.nth(100), elements.nth_back(70)), (Some(111), Some(118)));
    let rest: Vec<_> = std::iter::from_fn(|| elements.next().zip(elements.next_back())).collect();
    assert_eq!(rest, [(112, 117), (113, 116), (114, 115)]);
    assert_eq!((elements.next(), elements.next_back(), elements.len()), (None, None, 0));
    assert_eq!((set.range(190..500).len(), set.range(500..600).len()), (10, 0));
}

#[test]
fn zeros_are_equal_and_every_score_comes_back() {
    let tiny = f64::from_bits(1);
    let scores = [f64::NEG_INFINITY, f64::MIN, -1.5, -tiny, 0.0, -0.0, 0.0, tiny, 0.1, f64::MAX, f64::INFINITY];
    let mut set = SortedSet::new();
    scores.iter().enumerate().rev().for_each(|(name, &score)| _ = set.insert(&[name as u8], score));
    assert_eq!(set.insert(&[4], -0.0), Change::Same);
    assert!(set.iter().map(|(_, score)| score.to_bits()).eq(scores.map(f64::to_bits)));
    assert_eq!(set.ranks_by_score(Bound::Included(0.0), Bound::Included(-0.0)), 4..7);
    assert_eq!(set.ranks_by_score(Bound::Excluded(f64::NEG_INFINITY), Bound::Excluded(f64::INFINITY)), 1..10);
    assert_eq!(set.ranks_by_score(Bound::Included(f64::NEG_INFINITY), Bound::Included(f64::INFINITY)), 0..11);
    assert_eq!(set.ranks_by_score(Bound::Included(5.0), Bound::Included(1.0)).len(), 0);
    set.check();
}
