//! Simultaneous elections, and the early failover of a crashed primary.

use crate::net::Net;
use cluster::{Config, FailoverMode};

/// A cluster with the default timeouts. Node `shards + n` is the replica of node `n`.
fn cluster(shards: usize, seed: u64) -> Net {
    let mut net = Net::form_with(2 * shards, shards, seed, Config::default());
    net.run(3000);
    net
}

fn hand_over(net: &mut Net, replica: usize) {
    net.ask(replica, |cluster, now, out| cluster.failover(now, FailoverMode::Plain, None, false, out)).unwrap();
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn simultaneous_handovers_in_distant_zones_all_succeed() {
    for seed in 0..5 {
        let mut net = cluster(9, seed);
        // Each zone has three voters, so the first round is split three ways.
        net.nodes.iter_mut().enumerate().for_each(|(at, node)| node.distance = at as i64 % 3 * 70);
        (9..12).for_each(|replica| hand_over(&mut net, replica));
        net.until(3000, "all have taken over", |net| (9..12).all(|replica| net.is_primary(replica)));
        assert!(net.nodes.iter().any(|node| node.has_logged("was split")));
        net.until(5000, "all agree", Net::is_settled);
    }
}

#[test]
fn an_automatic_election_does_not_wait_for_a_manual_one_that_has_failed() {
    let mut net = cluster(3, 1);
    (1..3).for_each(|voter| net.nodes[voter].frozen = true);
    hand_over(&mut net, 3);
    net.until(6000, "the handover is given up", |net| net.nodes[3].has_logged("Manual failover timed out"));
    (1..3).for_each(|voter| net.nodes[voter].frozen = false);
    net.run(500);
    net.kill(0);
    net.until(2000, "the replica takes over", |net| net.is_primary(3));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn crashed_primaries_are_replaced_long_before_the_node_timeout() {
    for (shards, crashed, within) in [(3, 1, 1500), (9, 3, 2500)] {
        let mut net = cluster(shards, 2);
        (0..crashed).for_each(|primary| net.kill(primary));
        let took = net.until(within, "replicas take over", |net| (0..crashed).all(|n| net.is_primary(shards + n)));
        assert!(took > 1000, "{took}");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_primary_that_may_be_running_gets_the_node_timeout() {
    type Fault = fn(&mut Net);
    let faults: [(&str, Fault); 7] = [
        ("hang", |net| net.nodes[0].frozen = true),
        ("partition", |net| net.partition(&[0])),
        ("rejected bus port", |net| net.reject_bus(0)),
        ("clean shutdown", |net| {
            net.ask(0, |cluster, now, out| cluster.announce_shutdown(now, out));
            net.kill(0);
        }),
        ("NAT", |net| {
            net.nodes[0].behind_nat = "192.0.2.1".parse().ok();
            net.kill(0);
            net.restart(0, None);
            net.run(5000);
            net.kill(0);
        }),
        ("no majority", |net| {
            net.cut.insert((0, 1));
            net.kill(0);
        }),
        ("directive", |net| {
            let config = Config { dead_grace_ms: 0, ..net.nodes[3].cluster.config().clone() };
            net.ask(3, |cluster, now, out| cluster.configure(now, config, out));
            net.kill(0);
        }),
    ];
    for (name, fault) in faults {
        let mut net = cluster(3, 3);
        fault(&mut net);
        net.run(10_000);
        assert!(!net.is_primary(3) && !net.nodes[1].text().contains("fail"), "{name}");
        net.until(20_000, name, |net| net.is_primary(3));
    }
}

#[test]
fn a_primary_that_restarts_within_the_grace_stays_the_primary() {
    let mut net = cluster(3, 4);
    for _ in 0..3 {
        net.kill(0);
        net.run(800);
        net.restart(0, None);
        net.run(4000);
    }
    assert!(net.is_primary(0) && net.is_settled());
}

#[test]
fn a_new_primary_does_not_vote_in_the_epoch_that_it_has_won() {
    let mut net = cluster(3, 1);
    hand_over(&mut net, 3);
    net.until(1000, "the replica takes over", |net| net.is_primary(3));
    let epoch = net.nodes[3].cluster.view().me().config_epoch;
    assert!(String::from_utf8_lossy(&net.nodes[3].file).contains(&format!("lastVoteEpoch {epoch}")));
}

#[test]
fn a_connection_that_a_dying_primary_has_accepted_does_not_delay_its_failover() {
    let mut net = cluster(3, 5);
    net.nodes[0].frozen = true;
    net.break_links(0);
    net.run(200);
    net.kill(0);
    net.until(1500, "the replica takes over", |net| net.is_primary(3));
}
