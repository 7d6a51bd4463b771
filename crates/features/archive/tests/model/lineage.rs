//! Which server may write an archive, what it reports, and how many requests that takes.

use std::assert_matches;
use std::sync::atomic::Ordering;

use archive::catalog::Catalog;
use archive::plan::Point;
use archive::{Error, Refusal};

use crate::bench::{Bench, Server, id};
use crate::parts::Files;

#[test]
fn an_empty_restart_changes_nothing_until_a_takeover() {
    let (bench, first) = Bench::new();
    let (before, stopped) = (bench.store.objects.lock().clone(), first.node.archiver.status().until);
    let mut empty = bench.start(2, &first.node.files, None, "here");
    empty.retention = 60_000;
    empty.write();
    bench.run(200, [&mut empty]);
    assert_eq!(empty.refusal(), Some(Refusal::Empty));
    let position = empty.save();
    let mut again = bench.start(3, &empty.node.files, position, "here");
    bench.run(5, [&mut again]);
    assert_eq!(again.refusal(), Some(Refusal::Diverged));
    assert_eq!(*bench.store.objects.lock(), before);

    (empty.situation.takeover, empty.situation.is_urgent) = (Some(bench.now()), true);
    bench.run(30, [&mut empty]);
    assert_eq!([Point::Time(stopped), Point::Latest].map(|point| bench.follows(point)), [Ok(1), Ok(2)]);
}

#[test]
fn only_the_last_snapshot_continues_the_archive() {
    let (bench, mut first) = Bench::new();
    let older = first.save();
    first.write();
    let last = first.save();
    first.write();
    bench.run(3, [&mut first]);
    let (mut files, stopped) = (first.node.files, first.node.archiver.status().until);
    let mut stale = bench.start(2, &files, older, "here");
    bench.run(2, [&mut stale]);
    assert_eq!(stale.refusal(), Some(Refusal::Older));
    for number in [3, 4] {
        let mut restarted = bench.start(number, &files, last.clone(), "here");
        restarted.write();
        bench.run(2, [&mut restarted]);
        assert!(restarted.is_writer());
        assert_eq!([Point::Time(stopped), Point::Latest].map(|point| bench.follows(point)), [Ok(1), Ok(number)]);
        files = restarted.node.files;
    }
    assert_ne!(bench.follows(Point::Time(stopped + 1)), Ok(3), "the snapshot is not what the server had then");
    assert_eq!(bench.count(".rdb"), 1);
}

#[test]
fn a_clean_restart_leaves_no_gap_and_does_not_wait() {
    let (bench, mut first) = Bench::new();
    let position = first.save();
    first.situation.is_closing = true;
    let logs = bench.count("/log-");
    bench.run(500, [&mut first]);
    assert_eq!(bench.count("/log-"), logs + 1);
    let mut moved = bench.start(2, &first.node.files, position, "elsewhere");
    bench.run(1, [&mut moved]);
    assert!(moved.is_writer());
    assert_eq!(bench.follows(Point::Time(bench.now() - 200_000)), Ok(2));
}

#[test]
fn a_restart_after_the_clock_was_set_back_stores_its_own_base() {
    let (bench, mut first) = Bench::new();
    let position = first.save();
    bench.clock.fetch_sub(3_600_000, Ordering::Relaxed);
    let mut restarted = bench.start(2, &first.node.files, position, "here");
    bench.run(3, [&mut restarted]);
    assert!(restarted.is_writer());
    assert_eq!((bench.follows(Point::Latest), bench.count(".rdb")), (Ok(2), 2));
}

#[test]
fn a_restore_replaces_a_lost_server_but_not_an_idle_one() {
    let (bench, mut first) = Bench::new();
    bench.run(100, [&mut first]);
    let end = first.node.journal.end().0;
    let mut clone = bench.restored(2, true, end);
    bench.run(100, [&mut clone, &mut first]);
    bench.run(1000, [&mut clone]);
    assert_eq!((clone.refusal(), bench.count("/claims/")), (Some(Refusal::WriterIsRunning), 1));
    let (mut earlier, mut replacement) = (bench.restored(3, false, 0), bench.restored(4, true, end));
    bench.run(5, [&mut earlier, &mut replacement]);
    assert_eq!((earlier.refusal(), bench.follows(Point::Latest)), (Some(Refusal::Older), Ok(4)));
}

/// A replica that has had a full sync from a restored primary, and is promoted while that waits for the writer.
fn successor_of_a_restore(bench: &Bench, writer: &Server) -> Server {
    let mut restored = bench.restored(2, true, writer.node.journal.end().0);
    bench.run(2, [&mut restored]);
    assert_matches!(restored.refusal(), Some(Refusal::Waiting { .. }));
    let mut replica = bench.replica(&restored, &Files::default());
    replica.promote(3);
    replica.write();
    replica
}

#[test]
fn a_failover_just_after_a_restore_continues_the_archive() {
    let (bench, first) = Bench::new();
    let stopped = first.node.archiver.status().until;
    let mut promoted = successor_of_a_restore(&bench, &first);
    bench.run(2, [&mut promoted]);
    assert_matches!(promoted.refusal(), Some(Refusal::Waiting { .. }), "{:?}", promoted.error);
    bench.run(40, [&mut promoted]);
    assert!(promoted.is_writer());
    assert_eq!([Point::Time(stopped), Point::Latest].map(|point| bench.follows(point)), [Ok(1), Ok(3)]);
}

#[test]
fn the_successor_of_a_restore_may_restart_while_it_waits() {
    let (bench, first) = Bench::new();
    let mut promoted = successor_of_a_restore(&bench, &first);
    bench.run(2, [&mut promoted]);
    let position = promoted.save();
    let mut restarted = bench.start(4, &promoted.node.files, position, "elsewhere");
    bench.run(40, [&mut restarted]);
    assert_eq!((restarted.error, bench.follows(Point::Latest)), (None, Ok(4)));
}

#[test]
fn a_failover_in_a_clone_does_not_replace_a_writer_that_has_run_since() {
    let (bench, mut first) = Bench::new();
    let mut promoted = successor_of_a_restore(&bench, &first);
    bench.run(30, [&mut first]);
    bench.run(1000, [&mut promoted]);
    assert!(promoted.error.is_some());
    assert_eq!((bench.follows(Point::Latest), bench.count("/claims/")), (Ok(1), 1));
}

#[test]
fn a_running_writer_overrules_a_clone_that_looks_like_its_restart() {
    let (bench, mut first) = Bench::new();
    let position = first.save();
    bench.run(30, [&mut first]);
    let (before, mut clone) = (bench.store.objects.lock().clone(), bench.start(2, &first.node.files, position, "here"));
    clone.retention = 1000;
    clone.write();
    bench.run(3, [&mut clone, &mut first]);
    clone.node.store_base(&bench.store, bench.now(), b"staging");
    let during = bench.now();
    bench.run(130, [&mut clone, &mut first]);
    assert!(first.is_writer() && clone.refusal() == Some(Refusal::Replaced));
    assert_eq!([Point::Time(during), Point::Latest].map(|point| bench.follows(point)), [Ok(1), Ok(1)]);
    assert!(before.keys().all(|key| bench.store.objects.lock().contains_key(key)));
}

#[test]
fn a_writer_that_was_replaced_while_it_hung_stays_replaced() {
    let (bench, mut first) = Bench::new();
    let mut replacement = bench.restored(2, true, first.node.journal.end().0);
    bench.run(40, [&mut replacement]);
    first.write();
    bench.run(5, [&mut first, &mut replacement]);
    assert_eq!((first.refusal(), bench.follows(Point::Latest)), (Some(Refusal::Replaced), Ok(2)));
}

#[test]
fn a_deposed_primary_is_fenced_until_its_successor_follows_it_again() {
    let (bench, mut first) = Bench::new();
    let mut replica = bench.replica(&first, &Files::default());
    replica.promote(2);
    replica.write();
    bench.run(2, [&mut replica]);
    first.write();
    bench.run(5, [&mut first, &mut replica]);
    assert_eq!((first.refusal(), bench.follows(Point::Latest)), (Some(Refusal::Replaced), Ok(2)));
    let mut replica = bench.replica(&first, &replica.node.files);
    bench.run(10, [&mut first, &mut replica]);
    assert!(first.is_writer());
    assert_eq!(bench.follows(Point::Latest), Ok(1));
}

#[test]
fn a_failover_replaces_a_primary_that_has_restarted_meanwhile() {
    let (bench, mut first) = Bench::new();
    let (position, mut replica) = (first.save(), bench.replica(&first, &Files::default()));
    let mut restarted = bench.start(2, &first.node.files, position, "here");
    bench.run(2, [&mut restarted]);
    replica.promote(3);
    bench.run(30, [&mut restarted, &mut replica]);
    assert_eq!((restarted.refusal(), bench.follows(Point::Latest)), (Some(Refusal::Replaced), Ok(3)));
}

#[test]
fn a_successor_that_stops_before_it_stores_its_term_hides_no_reported_time() {
    let (bench, mut first) = Bench::new();
    let mut replica = bench.replica(&first, &Files::default());
    replica.promote(2);
    replica.node.archiver.track(bench.now());
    first.write();
    bench.run(3, [&mut first]);
    let reported = Point::Time(first.node.archiver.status().restorable.expect("it is still the writer"));
    bench.run(2, [&mut replica]);
    let directory = format!("main/{}/", id(2));
    bench.store.objects.lock().retain(|key, _| key.strip_prefix(&directory).is_none_or(|name| name == "parent.json"));
    assert_eq!([reported, Point::Latest].map(|point| bench.follows(point)), [Ok(1), Ok(1)]);

    let position = replica.save();
    let mut restarted = bench.start(3, &replica.node.files, position, "here");
    bench.run(40, [&mut restarted]);
    assert!(restarted.is_writer());
    assert_eq!([reported, Point::Latest].map(|point| bench.follows(point)), [Ok(1), Ok(3)]);
}

#[test]
fn a_replica_reports_that_no_server_archives_its_writes() {
    let (bench, mut first) = Bench::new();
    let mut replica = bench.replica(&first, &Files::default());
    bench.run(1500, [&mut first, &mut replica]);
    assert_eq!(replica.error, None);
    [&first, &replica].into_iter().for_each(Server::write);
    bench.run(45, [&mut replica]);
    assert_eq!(replica.error, Some(Error::NoWriter));
    bench.run(35, [&mut first, &mut replica]);
    assert_eq!(replica.error, None);
}

#[test]
fn an_idle_shard_with_two_replicas_and_sentinels_makes_at_most_200_requests_an_hour() {
    let (bench, mut first) = Bench::new();
    let [mut second, mut third] = [(); 2].map(|()| bench.replica(&first, &Files::default()));
    bench.take_requests();
    for _ in 0..1800 {
        for server in [&first, &second, &third] {
            server.append(&[b"PING"]);
            (0..3).for_each(|_| server.append(&[b"PUBLISH", b"__sentinel__:hello", &[b'x'; 100]]));
        }
        bench.run(2, [&mut first, &mut second, &mut third]);
    }
    let requests = bench.take_requests();
    println!("{requests} requests");
    assert!(requests <= 200, "{requests}");
    assert!(first.node.archiver.status().restorable >= Some(bench.now() - 60_000));
}

#[test]
fn what_a_lifecycle_rule_deletes_is_replaced() {
    let (bench, mut first) = Bench::new();
    bench.store.objects.lock().retain(|key, _| key.contains("/log-"));
    bench.run(65, [&mut first]);
    assert_eq!(Catalog::read(&bench.store).expect("an archive").damage, []);
    assert_eq!((bench.follows(Point::Latest), bench.count("/claims/")), (Ok(1), 1));
}

#[test]
fn refused_deletes_are_not_repeated_soon() {
    let (bench, mut first) = Bench::new();
    *bench.store.health.lock() = crate::parts::Health::AppendOnly;
    first.node.store_base(&bench.store, bench.now(), b"newer");
    first.retention = 1000;
    bench.run(30, [&mut first]);
    bench.take_requests();
    bench.run(120, [&mut first]);
    assert!(first.is_writer() && bench.count(".rdb") == 2);
    assert_eq!(bench.take_requests(), 4, "two heartbeats, each with a look at the fence");
}

#[test]
fn the_end_of_a_long_history_is_found_without_listing_it() {
    let (bench, first) = Bench::new();
    let log = |n: u64| (format!("main/{}/log-{:020}-{:020}-{n}", id(1), n * 99, n * 99 + 99), Vec::new());
    bench.store.objects.lock().extend((1..60_000).map(log));
    let mut replica = bench.replica(&first, &Files::default());
    bench.take_requests();
    bench.run(1, [&mut replica]);
    assert_eq!(replica.node.archiver.status().offset, 60_000 * 99);
    assert!(bench.take_requests() < 20);
}
