//! `cluster-spread-primaries`, and replica migration across zones.

use crate::net::{Data, Net, TIMEOUT};
use cluster::{Config, FailoverMode, Fitness, SetSlot, Slot};

const QUIET: i64 = 5000;

fn configure(net: &mut Net, at: usize, change: impl FnOnce(&mut Config)) {
    let mut config = net.nodes[at].cluster.config().clone();
    change(&mut config);
    net.ask(at, |cluster, now, out| cluster.configure(now, config, out));
}

/// Node `n` is in the zone that letter `n` names, and belongs to shard `n % shards`.
fn cluster(zones: &str, shards: usize, seed: u64) -> Net {
    let mut net = Net::form(zones.len(), shards, seed);
    for (at, zone) in zones.bytes().enumerate() {
        configure(&mut net, at, |config| config.announced.availability_zone = vec![zone]);
    }
    net.run(2 * TIMEOUT);
    net
}

fn enable(net: &mut Net, nodes: impl IntoIterator<Item = usize>) {
    nodes.into_iter().for_each(|at| configure(net, at, |config| config.spread_primaries = true));
}

/// Zone a has two of three primaries, and only node 3 can change that.
fn crowded(seed: u64) -> Net {
    let mut net = cluster("aabcaa", 3, seed);
    enable(&mut net, 0..6);
    net
}

fn primaries(net: &Net) -> Vec<usize> {
    (0..net.nodes.len()).filter(|at| net.nodes[*at].up && net.is_primary(*at)).collect()
}

fn attempts(net: &Net) -> usize {
    net.nodes.iter().flat_map(|node| &node.log).filter(|line| line.starts_with("Starting a failover from")).count()
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_cluster_survives_one_zone_after_another() {
    for seed in 0..3 {
        let mut net = cluster("abcbca", 3, seed);
        enable(&mut net, 0..6);
        for zone in [[0, 5], [1, 3], [2, 4]] {
            zone.iter().for_each(|at| net.kill(*at));
            net.until(5 * TIMEOUT, "the others serve", |net| primaries(net).len() == 3 && net.is_settled());
            net.run(3 * TIMEOUT);
            zone.iter().for_each(|at| net.restart(*at, None));
            net.until(4 * QUIET, "each zone has a primary", |net| primaries(net) == [0, 1, 2] && net.is_settled());
        }
        net.run(4 * QUIET);
        assert_eq!(attempts(&net), 3);
        assert!(net.nodes[0].has_logged("without zone b, only 1 of 3 primaries could vote"));
    }
}

#[test]
fn a_zone_can_be_lost_right_after_a_failover_and_its_reversal() {
    let mut net = cluster("abcbca", 3, 1);
    for at in [3, 0] {
        net.ask(at, |cluster, now, out| cluster.failover(now, FailoverMode::Plain, None, false, out)).unwrap();
        net.until(TIMEOUT, "the replica takes over", |net| net.is_primary(at) && net.is_settled());
    }
    [1, 3].into_iter().for_each(|at| net.kill(at));
    net.until(5 * TIMEOUT, "the others serve", |net| primaries(net) == [0, 2, 4] && net.is_settled());
}

#[test]
fn nothing_moves_without_the_directive() {
    let mut net = cluster("aabcaa", 3, 1);
    net.run(4 * QUIET);
    assert_eq!(primaries(&net), [0, 1, 2]);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn failovers_come_one_at_a_time_even_if_the_views_differ() {
    for seed in 0..5 {
        let mut net = cluster("aaaaabbccd", 5, seed);
        // Each of these two takes the other for a node without the directive.
        net.blind = vec![(5, 6), (6, 5)];
        enable(&mut net, 0..10);
        for done in 1..=3 {
            let took = net.until(3 * QUIET, "the next failover", |net| attempts(net) >= done);
            assert!(took >= QUIET && attempts(&net) == done, "{took}");
        }
        net.run(3 * QUIET);
        assert_eq!(primaries(&net).iter().filter(|at| **at < 5).count(), 2);
    }
}

#[test]
fn the_plan_does_not_wait_for_a_replica_that_will_not_act() {
    type Obstacle = fn(&mut Net);
    let obstacles: [(&str, Obstacle); 6] = [
        ("no directive", |net| configure(net, 3, |config| config.spread_primaries = false)),
        ("no failover", |net| configure(net, 3, |config| config.replica_no_failover = true)),
        ("no failover back", |net| configure(net, 0, |config| config.replica_no_failover = true)),
        ("another release", |net| {
            configure(net, 3, |config| config.spread_primaries = false);
            net.nodes[3].is_foreign = true;
        }),
        ("other users", |net| net.nodes[3].users = 7),
        ("lag", |net| (net.nodes[0].offset, net.nodes[3].lag) = (100, 10)),
    ];
    for (name, obstacle) in obstacles {
        let mut net = cluster("aabcca", 3, 2);
        enable(&mut net, 0..6);
        obstacle(&mut net);
        net.until(4 * QUIET, name, |net| primaries(net) == [0, 2, 4]);
        assert_eq!(net.nodes[0].pauses, 0, "{name}");
    }
}

#[test]
fn any_node_can_postpone_a_failover() {
    fn open_slot(net: &mut Net, is_open: bool) {
        let what = if is_open { SetSlot::Migrating(net.id(1)) } else { SetSlot::Stable };
        let slot = Slot::new(16_000).unwrap();
        net.ask(2, |cluster, now, out| cluster.set_slot(now, slot, what, &Data::default(), false, out)).unwrap();
    }
    type Toggle = fn(&mut Net, bool);
    let obstacles: [(&str, Toggle); 4] = [
        ("slot migration", open_slot),
        ("shutdown", |net, on| net.nodes[2].is_shutting_down = on),
        ("failed node", |net, on| if on { net.kill(5) } else { net.restart(5, None) }),
        ("sync", |net, on| net.nodes[5].follows = (!on).then_some(net.nodes[2].ip)),
    ];
    for (name, toggle) in obstacles {
        let mut net = cluster("aabcaa", 3, 3);
        enable(&mut net, [3]);
        toggle(&mut net, true);
        net.run(5 * QUIET);
        assert_eq!(attempts(&net), 0, "{name}");
        assert_eq!(net.nodes[3].log.iter().filter(|line| line.starts_with("Postponing")).count(), 1, "{name}");
        toggle(&mut net, false);
        assert!(net.until(3 * QUIET, name, |net| net.is_primary(3)) >= QUIET - 100, "{name}");
    }
}

#[test]
fn a_replica_outside_the_roster_does_not_take_over() {
    let mut net = crowded(4);
    let join = |net: &mut Net, at, is_member| {
        let part = cluster::Participation { is_active: true, is_member, ..Default::default() };
        net.ask(at, |cluster, now, out| cluster.participate(now, part, out));
    };
    join(&mut net, 0, true);
    join(&mut net, 3, false);
    net.run(4 * QUIET);
    assert_eq!(attempts(&net), 0);
    join(&mut net, 3, true);
    net.until(2 * QUIET, "it asks for the pause", |net| net.nodes[0].pauses == 1);
}

#[test]
fn a_replica_does_not_take_over_while_its_users_differ() {
    type Change = fn(&mut Net);
    let releases: [(&str, Change); 3] = [
        ("the replica gets the users", |net| net.nodes[3].users = 7),
        ("the primary drops them", |net| net.nodes[0].users = 0),
        ("the primary sends no digest", |net| net.nodes[0].is_foreign = true),
    ];
    for (name, release) in releases {
        let mut net = crowded(9);
        net.nodes[0].users = 7;
        net.run(5 * QUIET);
        assert_eq!(attempts(&net), 0, "{name}");
        assert_eq!(net.nodes[3].log.iter().filter(|line| line.contains("ACL users differ")).count(), 1, "{name}");
        release(&mut net);
        net.until(3 * QUIET, name, |net| net.is_primary(3));
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replica_does_not_take_over_if_it_would_evict_keys_or_refuse_writes() {
    let memory = |memory_limit, memory_used| Fitness { memory_limit, memory_used, ..Fitness::default() };
    let cache = memory(1000, 1005);
    for (primary, replica, takes_over) in [
        (memory(0, 500), memory(300, 500), false),
        (memory(2000, 950), memory(1000, 950), false),
        (memory(2000, 500), memory(1000, 500), true),
        (cache, cache, true),
        (cache, Fitness { memory_policy: 1, ..cache }, false),
        (cache, memory(1000, 1500), false),
        (cache, Fitness { has_disk_error: true, ..cache }, false),
        (cache, Fitness { min_replicas: 2, ..cache }, false),
        (cache, Fitness { min_replicas: 1, ..cache }, true),
    ] {
        let mut net = crowded(11);
        (net.nodes[0].fitness, net.nodes[3].fitness) = (primary, replica);
        net.run(3 * QUIET);
        assert_eq!(net.is_primary(3), takes_over, "{primary:?} {replica:?}");
    }
}

#[test]
fn a_user_created_just_before_the_failover_prevents_it() {
    let mut net = crowded(10);
    net.run(QUIET - 200);
    net.nodes[0].users = 7;
    net.run(3 * QUIET);
    assert_eq!(attempts(&net), 0);
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_operators_failover_stands_for_a_while_and_a_handover_at_shutdown_does_not() {
    for (is_foreign, from_primary) in [(false, false), (true, false), (false, true)] {
        let mut net = cluster("abcbca", 3, 5);
        enable(&mut net, 0..3);
        net.nodes[3].is_foreign = is_foreign;
        net.run(TIMEOUT);
        net.ask(3, |cluster, now, out| cluster.failover(now, FailoverMode::Plain, None, from_primary, out)).unwrap();
        net.until(TIMEOUT, "the replica takes over", |net| !net.is_primary(0));
        let took = net.until(70_000, "the primary returns", |net| net.is_primary(0));
        assert_eq!(took < 2 * QUIET, from_primary, "{took}");
        assert_eq!(took > 59_000, !from_primary, "{took}");
    }
}

#[test]
fn turning_the_directive_on_overrides_an_earlier_failover() {
    let mut net = cluster("abcbca", 3, 6);
    net.ask(3, |cluster, now, out| cluster.failover(now, FailoverMode::Plain, None, false, out)).unwrap();
    net.until(TIMEOUT, "the replica takes over", |net| !net.is_primary(0));
    enable(&mut net, 0..6);
    net.until(2 * QUIET, "the primary returns", |net| net.is_primary(0));
}

#[test]
fn a_failover_that_fails_backs_off() {
    let mut net = crowded(7);
    const AUTH_ACK: i32 = 6;
    net.nodes[3].cluster.debug_mut().drop_packets = Some(AUTH_ACK);
    let waits = [1, 2, 3].map(|count| net.until(20 * QUIET, "an attempt", |net| attempts(net) == count));
    assert!(waits[1] > 4 * QUIET && waits[2] > 16 * QUIET, "{waits:?}");
    net.nodes[3].cluster.debug_mut().drop_packets = None;
    net.until(70 * QUIET, "it succeeds", |net| net.is_primary(3));
}

#[test]
fn a_node_that_keeps_crashing_is_not_promoted_again_and_again() {
    let mut net = crowded(8);
    for _ in 0..8 {
        net.run(3 * QUIET);
        net.kill(3);
        net.run(4 * TIMEOUT);
        net.restart(3, None);
    }
    assert_eq!(attempts(&net), 2);
    assert!(net.nodes[3].has_logged("has seen this node fail repeatedly"));
}

/// Kills the only replica of shard 1, and returns the nodes that move there.
fn migrants(net: &mut Net) -> Vec<usize> {
    net.kill(4);
    net.run(12_000);
    (0..net.nodes.len()).filter(|at| *at != 4 && net.nodes[*at].follows == Some(net.nodes[1].ip)).collect()
}

/// Shard 0 has the replicas 3 and 6, and shard 2 the replicas 5 and 7.
fn with_two_donors(zones: &str, seed: u64) -> Net {
    let mut net = cluster(zones, 3, seed);
    let primary = net.id(2);
    net.ask(7, |cluster, now, out| cluster.replicate(now, primary.as_bytes(), &Data::default(), out)).unwrap();
    net.run(2 * TIMEOUT);
    net
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_orphan_gets_a_replica_from_another_zone_that_its_donor_can_spare() {
    for seed in 0..4 {
        assert_eq!(migrants(&mut with_two_donors("abcbcbba", seed)), [7], "the only one outside zone b");
        assert_eq!(migrants(&mut cluster("abccaaa", 3, seed)), [6], "node 3 protects its primary");
    }
}

#[test]
fn a_donor_keeps_the_replica_that_can_be_promoted() {
    let mut net = cluster("abccaaa", 3, 1);
    configure(&mut net, 3, |config| config.replica_no_failover = true);
    net.run(2 * TIMEOUT);
    assert_eq!(migrants(&mut net), [3]);
}

#[test]
fn a_replica_that_may_not_migrate_leaves_it_to_the_next() {
    let mut net = cluster("abccaaa", 3, 1);
    configure(&mut net, 6, |config| config.allow_replica_migration = false);
    assert_eq!(migrants(&mut net), [3]);
}

#[test]
fn a_node_of_another_release_migrates_by_its_own_rule() {
    for seed in 0..4 {
        let mut net = with_two_donors("abcbcbba", seed);
        let first = [3, 5, 6, 7].into_iter().min_by_key(|at| net.id(*at)).unwrap();
        // It stands for a node that moves by itself, so the others must not.
        net.nodes[first].is_foreign = true;
        configure(&mut net, first, |config| config.allow_replica_migration = false);
        assert_eq!(migrants(&mut net), []);
    }
}
