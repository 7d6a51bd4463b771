//! Retention with a clock that jumps, and with a store that is full.

use std::assert_matches;

use archive::catalog::Catalog;
use archive::plan::{Point, plan};
use archive::{Error, StoreError};

use crate::age::Length;
use crate::bench::{Bench, Server};
use crate::parts::{DAY, Files, Health};

const HOUR: i64 = DAY / 24;
const MINUTE: i64 = HOUR / 60;

/// A writer with a retention of three days that has run for two and a half, and a time in its first hour.
fn aged() -> (Bench, Server, Point) {
    let (bench, mut first) = Bench::new();
    let early = Point::Time(bench.now());
    first.retention = 3 * DAY;
    for _ in 0..5 {
        first.write();
        bench.run_in_steps(12 * HOUR, MINUTE, [&mut first]);
    }
    assert_eq!((bench.count(".rdb"), bench.follows(early)), (3, Ok(1)));
    (bench, first, early)
}

fn restart(bench: &Bench, server: &mut Server, number: u8) -> Server {
    let position = server.save();
    let mut restarted = bench.start(number, &server.node.files, position, "here");
    restarted.retention = server.retention;
    restarted
}

#[test]
fn a_jump_of_the_clock_counts_only_when_it_has_held_for_a_day() {
    let (bench, mut first, early) = aged();
    bench.jump(30 * DAY);
    bench.run_in_steps(23 * HOUR, MINUTE, [&mut first]);
    assert_eq!((bench.count(".rdb"), bench.follows(early), first.expired.jumped), (4, Ok(1), 30 * DAY));
    bench.run_in_steps(2 * HOUR, MINUTE, [&mut first]);
    assert!(bench.follows(early).is_err());
    assert_eq!(first.expired.jumped, 0);
}

#[test]
fn bases_go_on_after_a_clock_that_was_ahead_is_corrected() {
    let (bench, mut first, _) = aged();
    first.retention = 100 * DAY;
    bench.jump(30 * DAY);
    bench.run_in_steps(13 * HOUR, MINUTE, [&mut first]);
    bench.jump(-30 * DAY);
    bench.run_in_steps(2 * DAY, MINUTE, [&mut first]);
    assert_eq!(bench.count(".rdb"), 6);
}

#[test]
fn restarts_with_a_wrong_clock_delete_nothing() {
    for ahead in [2 * DAY, 30 * DAY] {
        let (bench, mut server, early) = aged();
        // The later starts find logs that agree with their clock, and then the clock jumps again.
        for (number, jump) in [(2, ahead), (3, 0), (4, ahead), (5, 0)] {
            bench.jump(jump);
            server = restart(&bench, &mut server, number);
            server.write();
            bench.run_in_steps(2 * HOUR, MINUTE, [&mut server]);
            assert!(server.is_writer() && server.expired.silent >= ahead, "{:?}", server.expired);
            assert_eq!(bench.follows(early), Ok(1));
        }
        bench.run_in_steps(DAY, MINUTE, [&mut server]);
        assert!(bench.follows(early).is_err());
    }
}

#[test]
fn a_replica_whose_clock_has_always_been_wrong_deletes_nothing() {
    let (bench, first, early) = aged();
    bench.jump(30 * DAY);
    let mut replica = bench.replica(&first, &Files::default());
    replica.retention = first.retention;
    bench.run_in_steps(4 * DAY, HOUR, [&mut replica]);
    replica.promote(2);
    replica.write();
    bench.run_in_steps(6 * HOUR, MINUTE, [&mut replica]);
    assert!(replica.is_writer());
    assert_eq!(bench.follows(early), Ok(1));
}

#[test]
fn writes_with_future_times_are_restored_after_a_restart_with_the_right_clock() {
    let (bench, mut first) = Bench::new();
    bench.jump(HOUR);
    first.node.store_base(&bench.store, bench.now(), b"data");
    for _ in 0..10 {
        first.write();
        bench.run_in_steps(MINUTE, 1000, [&mut first]);
    }
    bench.jump(-HOUR);
    let unreliable = Point::Time(bench.now() - MINUTE);
    let mut second = restart(&bench, &mut first, 2);
    // The clock passes the times of that base and those logs for a second time.
    for minute in 0..65 {
        second.write();
        bench.run_in_steps(MINUTE, 1000, [&mut second]);
        let (catalog, mut length) = (Catalog::read(&bench.store).expect("an archive"), Length(0));
        let shard = plan(&bench.store, &catalog, Point::Latest, None).expect("a plan").shards.remove(0);
        shard.restore(&bench.store, &shard.base_info(&bench.store).expect("a base"), &mut length, &|_| ()).unwrap();
        assert_eq!(length.0, second.node.journal.end().0, "after {minute} minutes");
        let earlier = plan(&bench.store, &catalog, unreliable, None).expect("a plan").shards.remove(0);
        assert!(minute > 40 || earlier.latest > bench.now(), "a restore can warn of the future times");
    }
}

#[test]
fn frequent_restarts_do_not_stop_retention() {
    let (bench, mut server, early) = aged();
    for number in 2..10 {
        bench.run(600, []);
        server = restart(&bench, &mut server, number);
        bench.run_in_steps(6 * HOUR, MINUTE, [&mut server]);
    }
    assert!(bench.follows(early).is_err());
    assert!(bench.follows(Point::Time(bench.now() - 3 * DAY)).is_ok());
}

#[test]
fn a_full_store_is_cleaned_even_by_a_server_that_cannot_store_its_claim() {
    for is_restarted in [false, true] {
        let (bench, mut server, early) = aged();
        *bench.store.health.lock() = Health::Full(bench.count(""));
        server.write();
        bench.run_in_steps(HOUR, MINUTE, [&mut server]);
        if is_restarted {
            server = restart(&bench, &mut server, 2);
        }
        bench.run(100, [&mut server]);
        assert_matches!(server.error, Some(Error::Store { cause: StoreError::Full(_), .. }));
        assert_eq!(bench.follows(early), Ok(1));
        server.retention = DAY;
        bench.run(10, [&mut server]);
        assert!(server.is_writer(), "{:?}", server.error);
        assert!(bench.follows(early).is_err() && bench.follows(Point::Time(bench.now() - DAY)).is_ok());
    }
}

#[test]
fn a_store_that_was_full_during_several_restarts_is_cleaned() {
    let (bench, mut server, early) = aged();
    let last = Point::Time(server.node.archiver.status().until);
    *bench.store.health.lock() = Health::Full(bench.count(""));
    server.retention = 30 * DAY;
    // The archive never learns of history 2, so it cannot tell that history 3 continues the first.
    for number in [2, 3] {
        server.write();
        server = restart(&bench, &mut server, number);
        bench.run_in_steps(2 * DAY, HOUR, [&mut server]);
    }
    assert_eq!(bench.follows(early), Ok(1));
    server.retention = DAY;
    bench.run(1, [&mut server]);
    assert!(bench.follows(early).is_err());
    assert_eq!(bench.follows(last), Ok(1));
    bench.run(10, [&mut server]);
    assert!(server.is_writer(), "{:?}", server.error);
}

#[test]
fn the_last_restorable_base_outlasts_a_store_that_stays_full() {
    let (bench, mut first, _) = aged();
    let last = Point::Time(first.node.archiver.status().until);
    first.write();
    first.node.store_base(&bench.store, bench.now(), b"no log reaches it");
    *bench.store.health.lock() = Health::Full(0);
    bench.run_in_steps(10 * DAY, HOUR, [&mut first]);
    assert_eq!((bench.count(".rdb"), bench.follows(last)), (2, Ok(1)));
}

#[test]
fn a_fenced_server_deletes_nothing_from_a_full_store() {
    let (bench, first, _) = aged();
    let objects = bench.count("");
    *bench.store.health.lock() = Health::Full(0);
    let mut empty = bench.start(2, &first.node.files, None, "here");
    empty.retention = 1000;
    bench.run(200, [&mut empty]);
    assert_eq!(bench.count(""), objects);
}
