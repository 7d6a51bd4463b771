//! Three shards: resharding by both methods, clocks that differ, and the loss of every node.

use std::time::Duration;

use e2e::cluster::{manage, slot};
use e2e::{Cluster, Program, Server, wait};

use super::load::{Load, Moment, keys, under_load, writer};
use super::s3;
use crate::support::archive::{Archive, flush, instant, start_restored};
use crate::support::clock;
use crate::support::slot_migration::{id, migrate, outcome};

const NODE: &[&str] = &["--cluster-enabled", "yes", "--io-threads", "2"];

fn create(nodes: Vec<Server>) -> Cluster {
    let cluster = Cluster::create(nodes, 0);
    cluster.nodes.iter().for_each(flush);
    cluster
}

/// Reshards with the cluster manager, and returns some of the moments in between.
fn reshard(load: &Load, [source, target]: [&Server; 2], options: &str) -> Vec<Moment> {
    let (address, from, to) = (source.address(), id(source), id(target));
    let line = format!("reshard {address} --cluster-from {from} --cluster-to {to} --cluster-yes {options}");
    let mut moments = Vec::new();
    std::thread::scope(|scope| {
        let manager = scope.spawn(|| manage(&line.split(' ').collect::<Vec<_>>()));
        while !manager.is_finished() {
            moments.push(load.moment());
        }
        let output = manager.join().unwrap();
        assert!(output.status.success(), "{}{}", output.stdout, output.stderr);
    });
    let step = moments.len().div_ceil(3).max(1);
    moments.into_iter().rev().step_by(step).collect()
}

fn undo_a_flush_across_resharding(archive: &Archive) {
    let mut cluster = create((0..3).map(|_| archive.start(NODE)).collect());
    let [a, b, c] = &cluster.nodes[..] else { unreachable!() };
    let mut moments = under_load(writer(&cluster.nodes), |load| {
        let mut moments = reshard(load, [a, b], "--cluster-slots 50 --cluster-no-atomic-slot-migration");
        moments.extend(reshard(load, [b, c], "--cluster-slots 2000"));

        // A base in the middle of an atomic import has the target's hidden keys.
        a.connect().expect("DEBUG SLOTMIGRATION PREVENT-FAILOVER 1", "OK");
        c.connect().expect(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE 14000 16000 NODE {}", id(a)), "OK");
        wait::until("the grant", || a.run("CLUSTER GETSLOTMIGRATIONS").to_string().contains("failover-granted"));
        a.connect().expect("ARCHIVE BASE", "OK");
        moments.push(load.moment());
        a.connect().expect("DEBUG SLOTMIGRATION PREVENT-FAILOVER 0", "OK");
        outcome(c).unwrap();
        moments.push(load.moment());

        // Key 0 is in slot 13907.
        migrate(c, b, slot(b"0"), || moments.push(load.moment()));
        cluster.nodes.iter().for_each(|node| node.connect().expect("FLUSHALL", "OK"));
        moments
    });
    cluster.nodes.iter().for_each(flush);
    moments.iter().for_each(|moment| moment.check(archive));

    // After the last MIGRATE, and before the slot changes its owner.
    let moment = moments.swap_remove(moments.len() - 3);
    cluster.nodes.iter_mut().for_each(Server::kill);
    start_restored(archive, &["--to-time", &moment.time], &mut cluster.nodes);
    cluster.wait_until_whole();
    cluster.wait_until_agreed();
    moment.check_on(&cluster.nodes);
    let mut client = e2e::cluster::Client::of(&cluster.nodes).patient();
    (0..moment.acknowledged).step_by(7).for_each(|key| client.expect(&key.to_string(), "value", wait::PATIENCE));
    cluster.nodes.iter().for_each(|node| node.connect().expect("ARCHIVE TAKEOVER", "OK"));
    // The first round waits for the bases. Only then can every shard cover the same time.
    cluster.nodes.iter().chain(&cluster.nodes).for_each(flush);
    moment.check_on(&archive.restore(&[]));
}

#[test]
fn a_flush_is_undone_from_a_directory() {
    undo_a_flush_across_resharding(&Archive::in_directory());
}

#[test]
fn a_flush_is_undone_from_s3() {
    let (archive, _s3) = s3::bucket();
    undo_a_flush_across_resharding(&archive);
}

#[test]
fn no_key_is_lost_on_its_way_to_a_shard_whose_clock_is_fast() {
    let (archive, mut fast) = (Archive::in_directory(), Server::prepare(&Program::ours(), NODE));
    let _library = clock::shift(&mut fast, 2);
    let cluster = create(vec![archive.start(NODE), archive.boot(fast), archive.start(NODE)]);
    let [_, target, source] = &cluster.nodes[..] else { unreachable!() };
    let seconds = |node: &Server| node.run("TIME").items()[0].text().parse::<i64>().unwrap();
    let wait_for_clocks = || {
        let ahead = seconds(target);
        wait::until("the other clocks", || seconds(source) > ahead);
    };
    assert!(seconds(source) + 2 <= seconds(target));
    let mut write = writer(&cluster.nodes);
    (0..300).for_each(|key| write(&key.to_string()));
    wait_for_clocks();

    let mut times = Vec::new();
    migrate(source, target, slot(b"0"), || times.push(instant()));
    source.connect().expect(&format!("CLUSTER MIGRATESLOTS SLOTSRANGE 14000 16000 NODE {}", id(target)), "OK");
    outcome(source).unwrap();
    times.push(instant());
    cluster.nodes.iter().for_each(flush);
    for time in times {
        assert_eq!(keys(&archive.restore(&["--to-time", &time])), Vec::from_iter(0..300), "at {time}");
    }
}

#[test]
fn a_node_without_data_files_restores_its_shard() {
    let (archive, arguments) = (Archive::in_directory(), [NODE, &["--archive-restore-on-start", "yes"]].concat());
    let mut cluster = create((0..3).map(|_| archive.start(&arguments)).collect());
    (0..100).map(|key| key.to_string()).collect::<Vec<_>>().iter().map(String::as_str).for_each(writer(&cluster.nodes));
    flush(&cluster.nodes[1]);
    cluster.nodes[1].kill_and_restart();
    cluster.wait_until_whole();
    flush(&cluster.nodes[1]);
    assert_eq!(keys(&cluster.nodes), Vec::from_iter(0..100));
}

#[test]
fn the_loss_of_every_node_costs_only_the_last_interval() {
    /// `archive-interval`, and an upload on a busy machine.
    const LOSS: Duration = Duration::from_secs(1 + 4);
    let (archive, _s3) = s3::bucket();
    let mut cluster = create((0..3).map(|_| archive.start(NODE)).collect());
    let safe = under_load(writer(&cluster.nodes), |load| {
        let (safe, since) = (load.moment(), std::time::Instant::now());
        wait::until("the interval to pass", || since.elapsed() > LOSS);
        safe
    });
    cluster.nodes.iter_mut().for_each(Server::kill);
    start_restored(&archive, &[], &mut cluster.nodes);
    cluster.wait_until_whole();
    let keys = keys(&cluster.nodes);
    assert!(keys.iter().copied().eq(0..keys.len()) && keys.len() >= safe.acknowledged, "{} keys", keys.len());
}
