//! A primary that announces its own failure because its disk has stopped.

use crate::net::Net;
use cluster::Config;

fn cluster(nodes: usize, primaries: usize) -> Net {
    let mut net = Net::form_with(nodes, primaries, 1, Config::default());
    net.run(3000);
    net
}

#[test]
fn a_primary_that_resigns_is_replaced_without_a_further_timeout() {
    let mut net = cluster(6, 3);
    assert!(net.nodes[0].cluster.can_resign());
    net.ask(0, |cluster, now, out| cluster.resign(now, out));
    net.until(3000, "it follows its replica", |net| net.is_primary(3) && !net.is_primary(0));
}

#[test]
fn a_primary_cannot_resign_if_no_election_could_succeed() {
    for (nodes, primaries) in [(3, 3), (4, 2), (2, 1)] {
        assert!(!cluster(nodes, primaries).nodes[0].cluster.can_resign(), "{nodes} {primaries}");
    }
}

/// Each has one primary, so one zone alone marks no node as failed. Primary 0 has the replicas 3 and 6.
const ZONES: [[usize; 3]; 3] = [[0, 4, 8], [1, 5, 6], [2, 3, 7]];

fn three_zones(seed: u64) -> Net {
    let mut net = Net::form_with(9, 3, seed, Config { node_timeout_ms: 5000, ..Config::default() });
    net.run(3000);
    net
}

/// Whether primary 0, if it could not commit on two copies, would resign at any moment of the next `millis`.
fn would_resign(net: &mut Net, millis: i64, lacks_witnesses: bool) -> bool {
    (0..millis / 50).any(|_| {
        net.run(50);
        net.ask(0, |cluster, now, _| cluster.has_better_connected_replica(now, 2, lacks_witnesses))
    })
}

fn cut_off(net: &mut Net, others: &[usize]) {
    net.cut.extend(others.iter().map(|other| (0, *other)));
    net.run(10_000);
}

#[test]
fn a_primary_stays_while_two_zones_are_off_and_while_they_return() {
    for (seed, lacks_witnesses, returning) in [(1, false, 3), (2, true, 3), (3, false, 6), (4, true, 6)] {
        let mut net = three_zones(seed);
        let dead = ZONES[1..].concat();
        dead.iter().for_each(|at| net.kill(*at));
        net.run(10_000);
        assert!(!would_resign(&mut net, 20_000, lacks_witnesses), "while they are off, seed {seed}");
        for at in &dead[..returning] {
            net.restart(*at, None);
            assert!(!would_resign(&mut net, 1_500, lacks_witnesses), "after the start of {at}, seed {seed}");
        }
        assert!(!would_resign(&mut net, 20_000, lacks_witnesses), "afterwards, seed {seed}");
        assert!(net.is_primary(0));
    }
}

#[test]
fn a_primary_resigns_if_only_the_others_reach_its_replicas_or_witnesses() {
    for (unreached, lacks_witnesses) in [([3, 6], false), ([4, 7], true)] {
        let mut net = three_zones(1);
        cut_off(&mut net, &unreached);
        assert!(would_resign(&mut net, 1_000, lacks_witnesses), "{unreached:?}");
    }
}

#[test]
fn a_primary_with_its_witnesses_waits_for_the_full_sync_of_a_replica_that_it_reaches() {
    let mut net = three_zones(1);
    cut_off(&mut net, &[3]);
    assert!(!would_resign(&mut net, 20_000, false));
}
