//! A primary and a replica archive random histories, with failovers, a store that fails, and retention. The data are a list of numbers:
//! each write appends one, so that a lost, repeated or misplaced write shows.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use aof::{Item, Scanner};
use archive::catalog::Catalog;
use archive::format::{BaseInfo, ONLY_SHARD};
use archive::plan::{Point, plan};
use archive::read::Target;
use archive::{Error, Maintenance, Situation};
use journal::{DbIndex, History, Kind, Operation, ReplId, ReplOffset};
use proptest::prelude::*;

use crate::parts::{Health, Memory, Node, node, policy};

struct World {
    store: Memory,
    clock: Arc<AtomicI64>,
    /// The primary, then its replica.
    nodes: [Node; 2],
    /// The time and the end offset of each write. Its index is its number.
    writes: Vec<(i64, u64)>,
    committed: u64,
    ids: u8,
    takeover: Option<i64>,
    /// The earliest time that retention must keep.
    cutoff: i64,
}

impl World {
    fn new() -> World {
        let (clock, history) = (Arc::new(AtomicI64::new(1000)), History::new(ReplId::from_entropy([0; 20])));
        let nodes = [node(&clock, history, ReplOffset(0)), node(&clock, history, ReplOffset(0))];
        let mut world = World {
            store: Memory::default(),
            clock,
            nodes,
            writes: Vec::new(),
            committed: u64::MAX,
            ids: 0,
            takeover: None,
            cutoff: 1001,
        };
        world.settle();
        world
    }

    fn now(&self) -> i64 {
        self.clock.load(Ordering::Relaxed)
    }

    fn pass(&self, ms: i64) {
        self.clock.fetch_add(ms, Ordering::Relaxed);
    }

    fn write(&mut self) {
        let (mut operation, number) = (Operation::new(), self.writes.len().to_string());
        operation.command(DbIndex(0), Kind::Command, &[&b"RPUSH"[..], b"list", number.as_bytes()], None);
        let (start, end) = self.nodes[0].journal.append(&operation);
        let bytes = self.nodes[0].journal.read(start, usize::MAX).expect("it is awake").pieces.concat();
        let ends = [(bytes.len(), Some(DbIndex(0)))];
        self.nodes[1].journal.append_verbatim(&bytes.into(), &ends);
        self.writes.push((self.now(), end.0));
    }

    fn step(&mut self, index: usize) -> Result<bool, Error> {
        self.step_every(1, index)
    }

    fn step_every(&mut self, interval: i64, index: usize) -> Result<bool, Error> {
        let situation = Situation {
            now: self.now(),
            shard: ONLY_SHARD.to_owned(),
            takeover: self.takeover,
            is_primary: index == 0,
            may_begin: true,
            committed: self.committed,
            interval,
            is_urgent: interval == 1,
            ..Situation::default()
        };
        self.nodes[index].step(&self.store, &situation)
    }

    fn expire(&self, cutoff: i64) -> Result<usize, Error> {
        let now = self.now();
        let result =
            Maintenance::default().expire(&self.nodes[0].archiver, &self.store, (now, now), policy(now - cutoff));
        result.map_or(Ok(0), |result| result.map(|expired| expired.deleted))
    }

    fn base(&mut self) {
        self.nodes[0].store_base(&self.store, self.now(), self.writes.len().to_string().as_bytes());
    }

    /// The old primary follows its successor, or has crashed and is replaced by a new replica.
    fn fail_over(&mut self, is_planned: bool) {
        self.ids += 1;
        self.nodes.swap(0, 1);
        let [primary, replica] = &mut self.nodes;
        primary.journal.change_id(ReplId::from_entropy([self.ids; 20]));
        replica.journal.set_history(primary.journal.history());
        if !is_planned {
            *replica = node(&self.clock, History::new(primary.journal.history().id), primary.journal.end());
        }
        self.nodes.iter().for_each(|node| node.archiver.track(self.now()));
    }

    /// The store works, and the primary catches up.
    fn settle(&mut self) {
        *self.store.health.lock() = Health::Up;
        while self.step(0).expect("the store is up") {}
        if self.nodes[0].archiver.status().base.is_none() {
            self.base();
        }
        self.pass(1);
        while self.step(0).expect("the store is up") {}
    }

    fn restore(&self, point: Point) -> Result<usize, Error> {
        let catalog = Catalog::read(&self.store)?;
        let plan = plan(&self.store, &catalog, point, None)?;
        let (shard, mut list) = (&plan.shards[0], List { snapshot: String::new(), len: 0, scanner: Scanner::new(0) });
        shard.restore(&self.store, &shard.base_info(&self.store)?, &mut list, &|_| ())?;
        Ok(list.len)
    }

    /// The key of the log with the write after this one.
    fn log_after(&self, write: usize) -> String {
        self.store.key_of(&format!("/log-{:020}-{:020}", self.writes[write].1, self.writes[write + 1].1), 0)
    }

    fn upload_writes(&mut self, logs: usize) {
        for _ in 0..logs {
            self.write();
            self.settle();
        }
    }
}

struct List {
    snapshot: String,
    len: usize,
    scanner: Scanner,
}

impl Target for List {
    fn snapshot(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.snapshot += &String::from_utf8_lossy(bytes);
        Ok(())
    }

    fn begin_stream(&mut self, _: &BaseInfo, _: u64) -> Result<(), String> {
        self.len = self.snapshot.parse().expect("a length");
        Ok(())
    }

    fn stream(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.scanner.feed(bytes);
        while let Some(Item::Command(args, _)) = self.scanner.next().expect("commands") {
            if let Some(number) = args.get(2) {
                assert_eq!(number, self.len.to_string().as_bytes());
                self.len += 1;
            }
        }
        Ok(())
    }
}

proptest! {
    #[test]
    fn every_time_and_offset_restores_the_data_of_that_moment(actions in prop::collection::vec(0..24u8, 0..80)) {
        let mut world = World::new();
        for action in actions {
            match action {
                0..=6 => world.write(),
                7..=10 => world.pass(i64::from(action) - 6),
                11..=16 => drop(world.step(usize::from(action % 2))),
                17 => world.base(),
                18 => *world.store.health.lock() = Health::Down,
                19 => *world.store.health.lock() = Health::LosesReplies,
                20 => *world.store.health.lock() = Health::Up,
                21 => world.fail_over(true),
                22 => {
                    // The new replica has nothing from before, so its primary must catch up before the next crash.
                    world.fail_over(false);
                    world.settle();
                }
                _ => {
                    world.cutoff = world.cutoff.max(world.now() - 8);
                    let _ = world.expire(world.cutoff);
                }
            }
        }
        world.settle();
        for time in world.cutoff..=world.now() {
            let expected = world.writes.iter().filter(|(at, _)| *at < time).count();
            prop_assert_eq!(world.restore(Point::Time(time)), Ok(expected), "at time {}", time);
        }
        for (index, &(_, end)) in world.writes.iter().enumerate().filter(|(_, (at, _))| *at >= world.cutoff) {
            prop_assert_eq!(world.restore(Point::Offset(end)), Ok(index + 1));
            prop_assert_eq!(world.restore(Point::Offset(end - 1)), Ok(index));
        }
        prop_assert_eq!(world.restore(Point::Latest), Ok(world.writes.len()));
        prop_assert_eq!(world.restore(Point::Time(world.now() + 1)), Err(Error::Time(world.now() + 1)));
    }
}

proptest! {
    #[test]
    fn a_disaster_loses_only_the_last_interval(writes in prop::collection::vec(prop::bool::weighted(0.2), 0..60)) {
        const INTERVAL: i64 = 5;
        let mut world = World::new();
        for is_writing in writes {
            world.pass(1);
            if is_writing {
                world.write();
            }
            while world.step_every(INTERVAL, 0).expect("the store is up") {}
            let due = world.writes.iter().filter(|(at, _)| *at <= world.now() - INTERVAL).count();
            prop_assert!(world.restore(Point::Latest).expect("a restore") >= due);
        }
    }
}

#[test]
fn only_committed_writes_are_archived() {
    let mut world = World::new();
    world.write();
    world.pass(1);
    world.write();
    world.committed = world.writes[0].1;
    world.base();
    world.settle();
    assert_eq!(world.restore(Point::Latest), Ok(1));
    world.committed = u64::MAX;
    world.settle();
    assert_eq!(world.restore(Point::Latest), Ok(2));
}

#[test]
fn writes_beyond_the_memory_limit_leave_a_gap_and_a_new_base() {
    let mut world = World::new();
    world.upload_writes(1);
    world.write();
    world.pass(5);
    let lost = world.now();
    assert!(world.nodes[0].archiver.limit_memory(lost, 1).is_some());
    world.upload_writes(1);
    assert_eq!(world.nodes[0].archiver.status().gaps, 1);
    assert_eq!(Catalog::read(&world.store).expect("an archive").shards[ONLY_SHARD].ranges().len(), 2);
    assert_eq!(world.restore(Point::Time(lost)), Err(Error::Time(lost)));
    assert_eq!(world.restore(Point::Latest), Ok(3));
}

#[test]
fn retention_deletes_what_a_newer_base_replaces() {
    let mut world = World::new();
    world.upload_writes(2);
    world.fail_over(false);
    world.upload_writes(1);
    world.base();
    world.upload_writes(1);
    assert!(world.expire(world.now()).expect("the store is up") > 0);
    assert!(world.store.objects.lock().keys().all(|key| !key.contains(&"0".repeat(40))), "the first history is gone");
    assert_eq!(world.restore(Point::Time(1002)), Err(Error::Time(1002)));
    assert_eq!(world.restore(Point::Latest), Ok(4));
}

#[test]
fn a_missing_log_is_reported_and_causes_a_new_base() {
    let mut world = World::new();
    world.upload_writes(3);
    let key = world.store.key_of("/log-", 4);
    world.store.objects.lock().remove(&key);
    assert_matches!(world.restore(Point::Latest), Err(Error::Stranded { .. }));
    let mut damage = Vec::new();
    let catalog = Catalog::read(&world.store).expect("an archive");
    catalog.shards[ONLY_SHARD].check(&world.store, &mut damage, &|_| ()).expect("the store is up");
    assert_eq!(damage.len(), 1);
    assert!(Maintenance::default().audit(&world.nodes[0].archiver, &world.store, (world.now(), 3_600_000)).is_err());
    world.settle();
    assert_eq!(world.restore(Point::Latest), Ok(3));
}

#[test]
fn thousands_of_logs_restore_exactly_and_a_damaged_one_is_left_out() {
    let mut world = World::new();
    world.upload_writes(1200);
    world.step(1).expect("the replica sees that it need not upload those again");
    world.base();
    world.fail_over(true);
    world.upload_writes(1100);
    for index in [0, 996, 997, 998, 999, 1000, 1199, 1200, 1201, 2197, 2198, 2199, 2200, 2299] {
        let (time, end) = world.writes[index];
        assert_eq!(
            [Point::Time(time), Point::Offset(end)].map(|point| world.restore(point)),
            [Ok(index), Ok(index + 1)]
        );
    }
    let (mut catalog, key) = (Catalog::read(&world.store).expect("an archive"), world.log_after(500));
    assert_eq!([(); 2].map(|()| catalog.exclude(&world.store, &key)), [Ok(true), Ok(false)]);
    world.store.objects.lock().remove(&key);
    let without = Catalog::read(&world.store).expect("an archive").shards[ONLY_SHARD].ranges();
    assert_eq!((without.len(), catalog.shards[ONLY_SHARD].ranges()), (2, without));
}

#[test]
fn a_log_that_disappears_after_the_plan_fails_the_restore() {
    let mut world = World::new();
    world.upload_writes(3);
    let catalog = Catalog::read(&world.store).expect("an archive");
    let shard = plan(&world.store, &catalog, Point::Latest, None).expect("a plan").shards.remove(0);
    let key = world.log_after(0);
    world.store.objects.lock().remove(&key);
    let mut list = List { snapshot: String::new(), len: 0, scanner: Scanner::new(0) };
    let result = shard.restore(&world.store, &shard.base_info(&world.store).expect("a base"), &mut list, &|_| ());
    assert_matches!(result, Err(Error::Damaged { .. }));
}

#[test]
fn damaged_objects_and_newer_formats_are_refused() {
    for (part, nth) in [(".rdb", 0), ("/log-", 2)] {
        let mut world = World::new();
        world.upload_writes(2);
        let key = world.store.key_of(part, nth);
        world.store.objects.lock().get_mut(&key).expect("it exists").pop();
        assert_matches!(world.restore(Point::Latest), Err(Error::Damaged { key: named, .. }) if named == key);
        world.store.objects.lock().insert("format.json".into(), br#"{"version":2}"#.to_vec());
        assert_eq!(world.restore(Point::Latest), Err(Error::Newer(2)));
    }
}

#[test]
fn an_unrelated_server_writes_nothing() {
    let mut world = World::new();
    let before = world.store.objects.lock().clone();
    world.nodes[0] = node(&world.clock, History::new(ReplId::from_entropy([9; 20])), ReplOffset(0));
    assert_matches!(world.step(0), Err(Error::Foreign(_)));
    assert_eq!(*world.store.objects.lock(), before);
}

#[test]
fn a_late_takeover_without_data_leaves_the_old_history() {
    let mut world = World::new();
    world.upload_writes(2);
    let (stopped, offset) = (world.now(), world.writes[0].1);
    world.pass(1000);
    world.nodes[0] = node(&world.clock, History::new(ReplId::from_entropy([9; 20])), ReplOffset(0));
    (world.writes, world.takeover) = (Vec::new(), Some(world.now()));
    world.settle();
    world.upload_writes(1);
    assert_eq!(world.expire(world.now() - 100), Ok(0));
    assert_eq!(world.restore(Point::Time(stopped)), Ok(2));
    assert_eq!(world.restore(Point::Offset(offset)), Err(Error::AmbiguousOffset(offset)));
    let catalog = Catalog::read(&world.store).expect("an archive");
    let latest = plan(&world.store, &catalog, Point::Latest, None).expect("a plan");
    assert_eq!(latest.shards[0].before_restart(&catalog.shards[ONLY_SHARD]), Some(stopped));
    assert_matches!(plan(&world.store, &catalog, Point::Latest, Some("")), Err(Error::History(_)));
}

#[test]
fn a_rolling_restart_is_not_taken_for_a_loss_of_data() {
    let mut world = World::new();
    for _ in 0..2 {
        world.upload_writes(2);
        world.nodes[1].archiver.loaded(world.now());
        world.upload_writes(2);
        world.fail_over(true);
    }
    world.upload_writes(2);
    assert_eq!(world.restore(Point::Latest), Ok(10));
    let catalog = Catalog::read(&world.store).expect("an archive");
    let latest = plan(&world.store, &catalog, Point::Latest, None).expect("a plan");
    assert_eq!(latest.shards[0].before_restart(&catalog.shards[ONLY_SHARD]), None);
}

#[test]
fn a_restart_that_has_lost_archived_writes_is_reported() {
    let mut world = World::new();
    world.upload_writes(2);
    let (id, stopped) = (world.nodes[0].journal.history().id, world.now());
    world.nodes[1] = node(&world.clock, History::new(id), ReplOffset(world.writes[0].1));
    world.pass(1000);
    world.nodes[1].archiver.loaded(world.now());
    world.writes.pop();
    world.fail_over(false);
    world.upload_writes(1);
    assert_eq!(world.restore(Point::Latest), Ok(2));
    let catalog = Catalog::read(&world.store).expect("an archive");
    let latest = plan(&world.store, &catalog, Point::Latest, None).expect("a plan");
    assert_eq!(latest.shards[0].before_restart(&catalog.shards[ONLY_SHARD]), Some(stopped));
}

#[test]
fn an_emptied_store_is_noticed_and_filled_again() {
    let mut world = World::new();
    world.upload_writes(2);
    let log = world.store.key_of("/log-", 2);
    world.store.objects.lock().retain(|key, _| *key == log);
    world.write();
    assert_matches!(world.step(0), Err(Error::Damaged { .. }));
    world.settle();
    assert_eq!(world.restore(Point::Latest), Ok(3));
}
