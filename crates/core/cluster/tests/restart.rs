//! Nodes that return with less data, at other addresses, or not at all.

use crate::net::{Net, TIMEOUT};
use cluster::{Config, FailoverMode, Slot, SlotSet};
use std::net::{IpAddr, Ipv4Addr};

fn config() -> Config {
    Config { node_timeout_ms: TIMEOUT as u64, ..Config::default() }
}

/// A cluster whose node 0 has written up to offset 900, and whose replicas have all of it.
fn with_data(count: usize, primaries: usize, config: Config) -> Net {
    let mut net = Net::form_with(count, primaries, 31, config);
    net.nodes[0].offset = 900;
    net.run(1000);
    net
}

fn restart_at(net: &mut Net, at: usize, offset: u64) {
    net.kill(at);
    net.nodes[at].offset = offset;
    net.restart(at, None);
}

fn serves(net: &Net, at: usize) -> bool {
    net.is_primary(at) && net.nodes[at].cluster.view().is_ok()
}

#[test]
fn a_primary_that_returns_with_less_data_follows_its_replica() {
    for (primaries, offset) in [(3, 0), (3, 500), (2, 0), (1, 0)] {
        let mut net = with_data(primaries * 2, primaries, config());
        restart_at(&mut net, 0, offset);
        net.until(4000, "the replica has taken over", |net| {
            assert!(!serves(net, 0), "{}", net.picture());
            !net.is_primary(0)
        });
        net.until(8000, "all agree", Net::is_settled);
        assert_eq!((net.owner(0, 0), net.nodes[0].offset, net.nodes[primaries].offset), (Some(primaries), 900, 900));
    }
}

/// Such a replica compares no offsets: it runs an election only for a primary that is marked FAIL.
#[test]
fn a_primary_that_is_behind_has_a_redis_replica_elected() {
    for primaries in [3, 1] {
        let mut net = with_data(primaries * 2, primaries, config());
        net.nodes[primaries].compares_offsets = false;
        restart_at(&mut net, 0, 0);
        net.until(4000, "the replica has taken over", |net| !net.is_primary(0));
        assert_eq!(net.nodes[primaries].offset, 900);
    }
}

#[test]
fn a_replica_replaces_a_redis_primary_that_returns_empty() {
    for primaries in [3, 1] {
        let mut net = with_data(primaries * 2, primaries, config());
        // A Redis primary serves whatever it has loaded.
        restart_at(&mut net, 0, u64::MAX);
        net.nodes[0].offset = 0;
        net.until(4000, "the replica has taken over", |net| !net.is_primary(0));
        assert_eq!(net.nodes[primaries].offset, 900);
    }
}

#[test]
fn the_replica_with_the_most_data_replaces_an_empty_primary() {
    let mut net = with_data(9, 3, config());
    net.cut.insert((0, 3));
    net.nodes[0].offset = 2000;
    net.run(300);
    restart_at(&mut net, 0, 0);
    net.heal();
    net.until(8000, "all have the newest data", |net| [0, 3, 6].iter().all(|at| net.nodes[*at].offset == 2000));
    assert!(net.is_primary(6));
}

#[test]
fn a_primary_that_returns_with_all_its_data_stays() {
    let mut net = with_data(6, 3, config());
    restart_at(&mut net, 0, 900);
    net.until(3500, "it serves", |net| serves(net, 0));
    net.run(5000);
    assert!(net.is_primary(0) && net.is_settled());
}

/// As after an upgrade from a release whose AOF records no offset.
#[test]
fn a_replica_with_an_unknown_history_does_not_replace_a_primary_that_has_keys() {
    let mut net = with_data(6, 3, config());
    net.kill(3);
    net.nodes[0].held = SlotSet::full();
    // With keys of another shard only, its history is unknown.
    let foreign = (0..16384).find(|slot| net.owner(0, *slot) != Some(0)).and_then(Slot::new).unwrap();
    net.nodes[3].held.insert(foreign);
    restart_at(&mut net, 0, 0);
    net.restart(3, None);
    net.until(8000, "it serves", |net| serves(net, 0));
    net.run(5000);
    assert!(net.is_primary(0) && !net.is_primary(3));
}

#[test]
fn an_empty_primary_serves_once_its_replica_is_down() {
    let mut net = with_data(6, 3, config());
    net.kill(3);
    restart_at(&mut net, 0, 0);
    net.until(5000, "it serves", |net| serves(net, 0));
}

#[test]
fn without_automatic_failover_an_operator_decides_which_data_stay() {
    for keeps_replica in [true, false] {
        let mut net = with_data(6, 3, Config { replica_no_failover: true, ..config() });
        restart_at(&mut net, 0, 200);
        net.run(60_000);
        assert!(!serves(&net, 0) && net.nodes[0].has_logged("CLUSTER BUMPEPOCH"));
        assert_eq!(net.nodes[3].offset, 900);
        if keeps_replica {
            net.ask(3, |node, now, out| node.failover(now, FailoverMode::Force, None, false, out)).unwrap();
        } else {
            assert!(net.ask(0, |node, now, out| node.bump_epoch(now, out)).1);
        }
        let offset = if keeps_replica { 900 } else { 200 };
        net.until(5000, "both have the same data", |net| {
            net.is_settled() && net.nodes[0].offset == offset && net.nodes[3].offset == offset
        });
    }
}

#[test]
fn a_replica_that_was_down_for_long_does_not_replace_a_primary_that_started_over() {
    let mut net = with_data(6, 3, config());
    net.kill(3);
    restart_at(&mut net, 0, 0);
    net.run(5000);
    net.nodes[0].offset = 100;
    net.run(60_000);
    // Both return at once, and the primary has all that it wrote.
    restart_at(&mut net, 0, 100);
    net.restart(3, None);
    net.until(40_000, "the replica follows", |net| net.nodes[3].offset == 100);
    assert!(net.is_primary(0));
}

#[test]
fn a_restarted_replica_is_elected_if_its_data_are_recent() {
    for (offset, down_for, is_elected) in [(900, 3000, true), (0, 3000, false), (900, 60_000, false)] {
        let mut net = with_data(6, 3, config());
        net.run(60_000);
        net.kill(3);
        net.kill(0);
        net.run(down_for);
        net.nodes[3].offset = offset;
        net.restart(3, None);
        net.run(8000);
        assert_eq!(net.is_primary(3), is_elected, "offset {offset}, down for {down_for} ms");
    }
}

#[test]
fn a_demoted_primary_is_not_elected_after_a_restart_before_its_first_sync() {
    let mut net = with_data(6, 3, config());
    net.kill(0);
    net.until(8000, "the replica has taken over", |net| net.is_primary(3));
    net.cut.insert((0, 3));
    net.restart(0, None);
    net.until(8000, "the old primary is a replica", |net| !net.is_primary(0));
    net.kill(3);
    restart_at(&mut net, 0, 900);
    net.run(10_000);
    assert!(!net.is_primary(0));
}

#[test]
fn a_replica_does_not_copy_another_primary_at_the_address_of_its_own() {
    let mut net = with_data(6, 3, config());
    net.nodes[1].offset = 5000;
    net.run(300);
    let (first, second) = (net.nodes[0].ip, net.nodes[1].ip);
    net.kill(0);
    net.kill(1);
    net.nodes[0].ip = second;
    net.restart(1, Some(first));
    net.until(10_000, "the replica has taken over", |net| net.is_primary(3));
    assert_eq!(net.nodes[3].offset, 900);
    assert!(net.nodes[3].has_logged("A different node"));
}

#[test]
fn a_stale_address_does_not_fail_a_healthy_primary() {
    let mut net = with_data(6, 3, config());
    let old = net.nodes[0].ip;
    net.kill(4);
    net.kill(0);
    net.restart(0, Some(IpAddr::V4(Ipv4Addr::new(192, 168, 7, 1))));
    net.until(8000, "it serves at its new address", |net| serves(net, 0));
    let stranger = net.add();
    net.nodes[stranger].ip = old;
    // Node 4 meets the stranger before any node tells it the new address.
    net.cut.extend([(0, 4), (1, 4), (2, 4), (3, 4), (4, 5)]);
    net.restart(4, None);
    net.until(1000, "node 4 has met the stranger", |net| net.nodes[4].has_logged("A different node"));
    assert!(net.nodes[4].cluster.view().nodes().iter().all(|node| !node.failed));
    net.heal();
    net.run(8000);
    assert!(net.is_primary(0) && !net.nodes[4].text().contains("noaddr"), "{}", net.picture());
    assert_eq!(net.nodes[stranger].cluster.view().nodes().len(), 1);
}

#[test]
fn nodes_find_each_other_by_name_when_strangers_have_their_addresses() {
    let mut net = Net::form(3, 3, 32);
    for at in 0..3 {
        net.kill(at);
        let stranger = net.add();
        net.nodes[stranger].ip = net.nodes[at].ip;
        net.nodes[at].ip = IpAddr::V4(Ipv4Addr::new(192, 168, 7, at as u8));
    }
    (0..3).for_each(|at| net.restart(at, None));
    net.until(15_000, "the cluster serves", |net| (0..3).all(|at| serves(net, at)));
}

#[test]
fn a_forgotten_node_that_keeps_running_stays_out() {
    for is_paused in [false, true] {
        let mut net = Net::form_with(4, 3, 33, Config { blacklist_ttl_s: 2, ..config() });
        net.run(if is_paused { 5000 } else { 0 });
        net.nodes[3].frozen = is_paused;
        let gone = net.id(3);
        (0..3).for_each(|at| net.ask(at, |node, now, out| node.forget(now, gone.as_bytes(), out)).unwrap());
        net.run(5000);
        net.nodes[3].frozen = false;
        net.run(20_000);
        assert!((0..3).all(|at| net.nodes[at].cluster.node_named(gone.as_bytes()).is_none()), "paused: {is_paused}");
    }
}

#[test]
fn the_lease_of_a_paused_primary_ends_before_it_is_replaced() {
    let mut net = with_data(6, 3, config());
    assert!(net.nodes[0].cluster.lease_until() > net.now);
    net.nodes[0].frozen = true;
    net.until(8000, "a primary suspects it", |net| net.nodes[1..3].iter().any(|node| node.text().contains("fail")));
    assert!(net.nodes[0].cluster.lease_until() < net.now);
}

#[test]
fn a_restart_keeps_the_address_at_which_a_stranger_answered() {
    let mut net = Net::nameless(3, 3, 34, config());
    let elsewhere = |n: usize| IpAddr::V4(Ipv4Addr::new(192, 168, 7, n as u8));
    for at in [1, 2] {
        net.kill(at);
        let stranger = net.add();
        net.nodes[stranger].ip = std::mem::replace(&mut net.nodes[at].ip, elsewhere(at));
    }
    net.until(3000, "node 0 has met both strangers", |net| net.nodes[0].text().matches("noaddr").count() == 2);
    net.run(1000);
    net.kill(0);
    // The two return to their addresses. Node 0 moves, so only it can restore contact.
    for at in [1, 2] {
        net.kill(at + 2);
        let home = std::mem::replace(&mut net.nodes[at + 2].ip, elsewhere(at));
        net.restart(at, Some(home));
    }
    net.restart(0, Some(elsewhere(0)));
    net.until(15_000, "the cluster serves", |net| (0..3).all(|at| serves(net, at)));
}

#[test]
fn a_node_is_found_at_an_address_that_another_member_has_left() {
    let mut net = Net::nameless(3, 3, 34, config());
    let left = net.nodes[2].ip;
    let elsewhere = |n| Some(IpAddr::V4(Ipv4Addr::new(192, 168, 7, n)));
    // While node 0 is away the others move, so it knows no current address. It returns at one that they have left.
    net.kill(0);
    for at in [1, 2] {
        net.kill(at);
        net.restart(at, elsewhere(at as u8));
        net.run(1000);
    }
    net.restart(0, Some(left));
    net.until(15_000, "the cluster serves", |net| (0..3).all(|at| serves(net, at)));
}

#[test]
fn a_replica_with_the_only_data_does_not_migrate_to_an_orphaned_primary() {
    let mut net = with_data(7, 3, Config { replica_no_failover: true, ..config() });
    net.kill(4);
    restart_at(&mut net, 0, u64::MAX);
    net.nodes[0].offset = 0;
    net.run(30_000);
    assert_eq!([3, 6].map(|at| net.nodes[at].offset), [900, 900]);
}

#[test]
fn a_new_primary_that_restarts_waits_for_replicas_that_it_knows_under_its_predecessor() {
    let mut net = with_data(7, 3, config());
    net.cut.extend([(3, 6), (6, 3)]);
    net.kill(0);
    net.until(30_000, "a replica has taken over", |net| net.is_primary(3) || net.is_primary(6));
    let winner = if net.is_primary(3) { 3 } else { 6 };
    restart_at(&mut net, winner, 0);
    net.run(1);
    assert!(net.nodes[winner].cluster.view().state().has_unverified_data);
}

#[test]
fn leases_and_failovers_keep_their_times_when_the_clock_is_set_back() {
    let mut net = with_data(6, 3, config());
    for (isolated, successor) in [(0, 3), (3, 0)] {
        net.set_clock_back(3_600_000);
        net.partition(&[isolated]);
        net.until(4 * TIMEOUT, "the replica has taken over", |net| net.is_primary(successor));
        assert!(net.nodes[isolated].cluster.lease_until() < net.now);
        net.heal();
        net.until(8000, "all agree", Net::is_settled);
        net.set_clock_back(3_600_000);
        for _ in 0..50 {
            net.run(TIMEOUT / 10);
            assert!(net.is_settled(), "{}", net.picture());
        }
    }
}
