//! Three shards with different clocks pass slots around, key by key and atomically. A key is `<slot>:<number>` and is never deleted.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use aof::{Item, Scanner};
use archive::catalog::Catalog;
use archive::format::{BaseInfo, Layout, Move};
use archive::plan::{Point, Scope, plan_for};
use archive::read::Target;
use archive::{Error, Loaded, Situation};
use journal::{DbIndex, History, Kind, Operation, ReplId, ReplOffset};
use proptest::prelude::*;

use crate::parts::{Memory, Node, node, started};

const SLOTS: u16 = 3;
const START: i64 = 1000;
const SKEW: i64 = 12;

type Keys = BTreeSet<String>;

fn slot_of(key: &str) -> u16 {
    key[..1].parse().expect("a slot")
}

fn name(index: usize) -> String {
    index.to_string().repeat(40)
}

struct Shard {
    node: Node,
    clock: Arc<AtomicI64>,
    layout: Layout,
    /// When `ARCHIVE TAKEOVER` was run.
    takeover: Option<i64>,
    keys: Keys,
}

impl Shard {
    fn now(&self) -> i64 {
        self.clock.load(Ordering::Relaxed)
    }

    fn run(&mut self, command: &str, key: &str) {
        let mut operation = Operation::new();
        operation.command(DbIndex(0), Kind::Command, &[command.as_bytes(), key.as_bytes()], None);
        self.node.journal.append(&operation);
        apply(&mut self.keys, command.as_bytes(), key);
    }

    fn change(&mut self, change: impl FnOnce(&mut Layout)) {
        change(&mut self.layout);
        self.node.archiver.note_layout(self.now(), self.layout.clone());
    }

    fn keys_of(&self, slot: u16) -> Vec<String> {
        self.keys.iter().filter(|key| slot_of(key) == slot).cloned().collect()
    }
}

fn apply(keys: &mut Keys, command: &[u8], key: &str) {
    match command {
        b"ADD" => assert!(keys.insert(key.to_owned())),
        b"DEL" => assert!(keys.remove(key)),
        _ => {}
    }
}

#[derive(Clone, Copy)]
struct Job {
    slot: u16,
    source: usize,
    target: usize,
    is_atomic: bool,
    stage: u8,
}

struct World {
    store: Memory,
    shards: Vec<Shard>,
    /// The true time. A shard's clock is ahead of it by up to [`SKEW`].
    now: i64,
    /// By slot, the shard that takes new keys.
    serving: Vec<usize>,
    job: Option<Job>,
    written: Vec<(i64, String)>,
}

impl World {
    fn new(skews: [i64; 3]) -> World {
        let shard = |(index, skew): (usize, i64)| {
            let clock = Arc::new(AtomicI64::new(START + skew));
            let node = node(&clock, History::new(ReplId::from_entropy([index as u8 + 1; 20])), ReplOffset(0));
            let mut shard = Shard { node, clock, layout: Layout::default(), takeover: None, keys: Keys::new() };
            let (epoch, slots) = (index as u64, vec![(index as u16, index as u16)]);
            shard.change(|it| *it = Layout { epoch, slots, assigned: SLOTS.into(), ..Layout::default() });
            shard
        };
        let shards = skews.into_iter().enumerate().map(shard).collect();
        let mut world = World {
            store: Memory::default(),
            shards,
            now: START,
            serving: vec![0, 1, 2],
            job: None,
            written: Vec::new(),
        };
        for index in 0..3 {
            world.upload(index);
            world.base(index);
        }
        world.pass(SKEW + 1);
        (0..3).for_each(|index| world.upload(index));
        world
    }

    fn pass(&mut self, ms: i64) {
        self.now += ms;
        for shard in &self.shards {
            shard.clock.fetch_add(ms, Ordering::Relaxed);
        }
    }

    fn upload(&mut self, index: usize) {
        let situation = Situation {
            now: self.shards[index].now(),
            shard: name(index),
            cluster_shards: (0..3).map(name).collect(),
            takeover: self.shards[index].takeover,
            is_primary: true,
            may_begin: true,
            committed: u64::MAX,
            is_urgent: true,
            ..Situation::default()
        };
        while self.shards[index].node.step(&self.store, &situation).expect("the store is up") {}
    }

    fn base(&self, index: usize) {
        let shard = &self.shards[index];
        shard.node.store_base(&self.store, shard.now(), Vec::from_iter(shard.keys.clone()).join(" ").as_bytes());
    }

    fn write(&mut self, slot: u16) {
        // An atomic migration pauses writes until the target has claimed the slot.
        if !self.job.is_some_and(|job| job.slot == slot && job.is_atomic && job.stage == 2) {
            let key = format!("{slot}:{}", self.written.len());
            self.shards[self.serving[usize::from(slot)]].run("ADD", &key);
            self.written.push((self.now, key));
        }
    }

    /// Takes one step of the current move, or begins this one.
    fn advance(&mut self, slot: u16, distance: usize, is_atomic: bool) {
        let source = self.serving[usize::from(slot)];
        let mut job = self.job.unwrap_or(Job { slot, source, target: (source + distance) % 3, is_atomic, stage: 0 });
        let highest = self.shards.iter().map(|shard| shard.layout.epoch).max().expect("shards");
        let [source, target] = self.shards.get_disjoint_mut([job.source, job.target]).expect("two shards");
        let (slot, keys) = (job.slot, source.keys_of(job.slot));
        match (job.stage, job.is_atomic) {
            (0, true) => source.change(|it| it.exporting = vec![(slot, slot)]),
            (0, false) => target.change(|it| it.importing = vec![slot]),
            (1, true) => keys.iter().for_each(|key| target.run("ADD", key)),
            (1, false) => {
                source.change(|it| it.migrating = vec![(slot, name(job.target))]);
                self.serving[usize::from(slot)] = job.target;
            }
            (2, false) if !keys.is_empty() => {
                target.run("ADD", &keys[0]);
                let (history, offset) = (target.node.journal.history().id.to_string(), target.node.journal.end().0);
                source.node.archiver.note_move(source.now(), Move::Keys { history, offset });
                source.run("DEL", &keys[0]);
                job.stage -= 1;
            }
            (2, _) => {
                let epoch = highest + u64::from(job.is_atomic || target.layout.epoch < highest);
                target.change(|it| {
                    (it.epoch, it.importing) = (epoch, Vec::new());
                    it.slots.push((slot, slot));
                });
                self.serving[usize::from(slot)] = job.target;
            }
            _ => {
                let (epoch, slots) = (target.layout.epoch, vec![(slot, slot)]);
                source.node.archiver.note_move(source.now(), Move::Slots { shard: name(job.target), epoch, slots });
                source.change(|it| {
                    (it.migrating, it.exporting) = (Vec::new(), Vec::new());
                    it.slots.retain(|range| range.0 != slot);
                });
                keys.iter().for_each(|key| source.run("DEL", key));
                self.job = None;
                return self.pass(1);
            }
        }
        self.job = Some(Job { stage: job.stage + 1, ..job });
    }

    /// The time that was chosen, and the keys that the restored cluster serves.
    fn restore(&self, point: Point) -> Result<(i64, Keys), Error> {
        self.restore_for(point, &Scope::default())
    }

    fn restore_for(&self, point: Point, scope: &Scope) -> Result<(i64, Keys), Error> {
        let catalog = Catalog::read(&self.store)?;
        let (plan, mut served) = (plan_for(&self.store, &catalog, point, None, scope)?, Keys::new());
        for (index, shard) in plan.shards.iter().enumerate() {
            let mut data = Data { keys: Keys::new(), scanner: Scanner::new(0) };
            shard.restore(&self.store, &shard.base_info(&self.store)?, &mut data, &|_| ())?;
            let is_kept = |slot: u16| plan.owners[usize::from(slot)] == Some(index) || plan.imports(index, slot);
            served.extend(data.keys.into_iter().filter(|key| is_kept(slot_of(key))));
        }
        let Point::Time(time) = plan.point else { panic!("a time") };
        Ok((time, served))
    }

    fn written_before(&self, time: i64) -> Keys {
        self.written.iter().filter(|(at, _)| *at < time).map(|(_, key)| key.clone()).collect()
    }

    fn act(&mut self, actions: Vec<(u8, u16, usize, bool)>) {
        for (action, slot, distance, is_atomic) in actions {
            match action {
                0..=2 => self.write(slot),
                3..=4 => self.pass(1),
                5 => self.upload(slot.into()),
                6 if is_atomic => self.base(slot.into()),
                _ => self.advance(slot, distance, is_atomic),
            }
        }
    }
}

struct Data {
    keys: Keys,
    scanner: Scanner,
}

impl Target for Data {
    fn snapshot(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.keys.extend(String::from_utf8_lossy(bytes).split_whitespace().map(str::to_owned));
        Ok(())
    }

    fn begin_stream(&mut self, _: &BaseInfo, _: u64) -> Result<(), String> {
        Ok(())
    }

    fn stream(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.scanner.feed(bytes);
        while let Some(Item::Command(args, _)) = self.scanner.next().expect("commands") {
            apply(&mut self.keys, args.at(0), &String::from_utf8_lossy(args.at(1)));
        }
        Ok(())
    }
}

fn actions() -> impl Strategy<Value = Vec<(u8, u16, usize, bool)>> {
    prop::collection::vec((0..12u8, 0..SLOTS, 1..3usize, any::<bool>()), 0..70)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 8, ..ProptestConfig::default() })]

    #[test]
    fn with_equal_clocks_every_time_has_exactly_its_keys(actions in actions()) {
        let mut world = World::new([0; 3]);
        world.act(actions);
        world.pass(1);
        (0..3).for_each(|index| world.upload(index));
        for time in START + SKEW..=world.now {
            prop_assert_eq!(world.restore(Point::Time(time)), Ok((time, world.written_before(time))));
        }
    }

    #[test]
    fn with_different_clocks_no_moving_key_is_lost(skews in prop::array::uniform3(0..=SKEW), actions in actions()) {
        let mut world = World::new(skews);
        // The latest time may have to move back.
        world.pass(200);
        (0..3).for_each(|index| world.upload(index));
        let start = world.now;
        world.act(actions);
        let (time, keys) = world.restore(Point::Latest).expect("a restore after a disaster");
        prop_assert!(keys.is_superset(&world.written_before(time - SKEW)));
        let with_idle = Scope { allows_idle: true, ..Scope::default() };
        let (_, newer) = world.restore_for(Point::Latest, &with_idle).expect("a restore with idle shards");
        prop_assert!(newer.is_superset(&world.written_before(time - SKEW)));
        world.restore_for(Point::Latest, &Scope { allows_partial: true, ..with_idle }).expect("a partial restore");
        world.pass(SKEW + 1);
        (0..3).for_each(|index| world.upload(index));
        for time in start..=world.now {
            let (_, keys) = world.restore(Point::Time(time)).expect("a restore");
            prop_assert!(keys.is_superset(&world.written_before(time - SKEW)), "at {}: {:?}", time, keys);
        }
    }
}

/// Shard 0 uploads nothing after its write.
#[test]
fn a_shard_that_stopped_uploading_costs_no_keys_of_a_moving_slot() {
    const WRITE: (u8, u16, usize, bool) = (0, 0, 1, false);
    const PASS: (u8, u16, usize, bool) = (3, 0, 1, false);
    let (upload, steps) =
        (|shard| (5, shard, 1, false), |count, distance, is_atomic| vec![(7, 0, distance, is_atomic); count]);
    let only_imported = steps(2, 1, false);
    let moving_on = [steps(4, 1, true), steps(2, 1, false)].concat();
    for (moves, allows_idle) in [(only_imported, false), (moving_on, true)] {
        let mut world = World::new([0; 3]);
        world.act([vec![PASS, WRITE], moves, vec![PASS, upload(1), upload(2)]].concat());
        let (time, keys) =
            world.restore_for(Point::Latest, &Scope { allows_idle, ..Scope::default() }).expect("a restore");
        assert_eq!(keys, world.written_before(time));
    }
}

/// Shard 0 gives its slot to shard 1 and is removed. Later the epoch of shard 1 falls below that of the move.
fn renumbered(is_restored: bool, pause_ms: i64) -> (World, Scope) {
    let mut world = World::new([0; 3]);
    (0..4).for_each(|_| world.advance(0, 1, true));
    (0..3).for_each(|index| world.upload(index));
    world.pass(1000);
    let shard = &mut world.shards[1];
    if is_restored {
        let (mut history, end) = (shard.node.journal.history(), shard.node.journal.end());
        history.shift(ReplId::from_entropy([9; 20]), end);
        shard.node = started(&shard.clock, history, end, std::mem::take(&mut shard.node.files), Loaded::default());
        shard.takeover = Some(shard.now());
    }
    shard.change(|it| it.epoch = 1);
    world.pass(1);
    world.upload(1);
    world.base(1);
    world.pass(pause_ms);
    world.write(0);
    world.pass(1);
    (1..3).for_each(|index| world.upload(index));
    (world, Scope { shards: vec![name(1)], ..Scope::default() })
}

#[test]
fn a_move_from_before_a_restore_does_not_hold_its_target_back() {
    let (world, scope) = renumbered(true, 1000);
    assert_eq!(world.restore_for(Point::Latest, &scope), Ok((world.now, world.written_before(world.now))));
}

#[test]
fn the_latest_time_moves_back_no_further_than_clocks_can_differ() {
    let (world, scope) = renumbered(false, 818_600);
    assert_eq!(world.restore_for(Point::Latest, &scope), Err(Error::Moving { time: world.now, shard: name(1) }));
}
