//! Simultaneous elections, and the early failover of a crashed primary.

use crate::net::Net;
use cluster::{Config, FailoverMode, PrimaryLink};

/// The packet type of a request for votes.
const AUTH_REQUEST: i32 = 5;

/// A cluster with the default timeouts. Node `shards + n` is the replica of node `n`.
fn cluster(shards: usize, seed: u64) -> Net {
    let mut net = Net::form_with(2 * shards, shards, seed, Config::default());
    net.run(3000);
    net
}

fn write(net: &mut Net, primary: usize) {
    net.nodes[primary].offset += 100;
    net.run(10);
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
        net.run(100);
        assert_eq!(net.nodes[shards - 1].text().matches("fail ").count(), crashed);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_primary_gets_the_node_timeout_if_an_early_failover_could_lose_writes() {
    type Fault = fn(&mut Net);
    let faults: [(&str, Fault); 12] = [
        ("hang", |net| net.nodes[0].frozen = true),
        ("partition", |net| net.partition(&[0])),
        ("rejected bus port", |net| net.reject_bus(0)),
        ("firewall on both ports", |net| {
            net.reject_bus(0);
            net.nodes[3].follows = None;
        }),
        ("unlinked replica", |net| {
            net.nodes[3].follows = None;
            write(net, 0);
            net.kill(0);
        }),
        ("lagging replica", |net| {
            net.nodes[3].lag = 1;
            write(net, 0);
            net.kill(0);
        }),
        ("restarted replica", |net| {
            net.kill(3);
            write(net, 0);
            net.kill(0);
            net.restart(3, None);
        }),
        ("no offset reports", |net| {
            net.nodes[0].reports = false;
            net.kill(0);
            net.restart(0, None);
            net.run(5000);
            net.kill(0);
        }),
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

#[test]
fn only_a_replica_with_all_writes_stands_in_an_early_election() {
    for current_one_hangs in [false, true] {
        let mut net = Net::form_with(7, 3, 6, Config::default());
        net.run(3000);
        net.nodes[3].lag = 1;
        write(&mut net, 0);
        net.kill(0);
        if current_one_hangs {
            net.until(1500, "it sees the crash", |net| net.nodes[6].has_logged("refused connections"));
            net.nodes[6].frozen = true;
            net.run(10_000);
        } else {
            net.until(1500, "it takes over", |net| net.is_primary(6));
            net.until(1000, "all agree", Net::is_settled);
        }
        assert!(!net.nodes[3].has_logged("Starting a failover election"), "{}", net.picture());
    }
}

#[test]
fn a_step_of_the_wall_clock_does_not_age_a_replica() {
    let mut net = cluster(3, 7);
    net.kill(0);
    net.run(200);
    net.set_clock_back(-3_600_000);
    net.until(1500, "the replica takes over", |net| net.is_primary(3));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_replica_ages_from_the_last_data_of_its_primary() {
    let mut net = Net::form(6, 3, 8);
    net.nodes[0].frozen = true;
    let config = Config { replica_no_failover: true, ..net.config.clone() };
    net.ask(3, |cluster, now, out| cluster.configure(now, config, out));
    // The link stays up until `repl-timeout`, although nothing arrives.
    let link = PrimaryLink::Up { heard: net.clocks().unix };
    net.nodes[3].stuck_link = Some(link);
    net.run(30_000);
    net.nodes[3].stuck_link = None;
    let config = net.config.clone();
    net.ask(3, |cluster, now, out| cluster.configure(now, config, out));
    net.run(3000);
    assert!(!net.is_primary(3) && net.nodes[3].has_logged("Disconnected from primary for longer"), "{}", net.picture());
}

#[test]
fn an_election_whose_request_a_voter_has_missed_is_repeated() {
    for outage_ms in [3000, 40_000] {
        let mut net = cluster(3, 9);
        net.nodes[0].frozen = true;
        net.nodes[1].cluster.debug_mut().drop_packets = Some(AUTH_REQUEST);
        net.until(30_000, "it asks", |net| net.nodes[3].has_logged("Starting a failover election"));
        net.run(outage_ms);
        net.nodes[1].cluster.debug_mut().drop_packets = None;
        net.until(2500, "the replica takes over", |net| net.is_primary(3));
    }
}

#[test]
fn with_if_empty_only_a_replica_that_has_received_data_takes_over() {
    for (no_failover_if_empty, has_data, takes_over) in [(true, false, false), (true, true, true), (false, false, true)]
    {
        let mut net = Net::form(6, 3, 8);
        let config = Config { no_failover_if_empty, ..net.config.clone() };
        net.ask(3, |cluster, now, out| cluster.configure(now, config, out));
        net.nodes[3].lag = if has_data { 0 } else { net.nodes[0].offset };
        net.run(1000);
        net.nodes[0].frozen = true;
        net.run(20_000);
        assert_eq!(net.is_primary(3), takes_over, "{}", net.picture());
    }
}

#[test]
fn debug_sets_the_delay_before_an_election() {
    let mut net = Net::form(6, 3, 8);
    net.nodes[3].cluster.debug_mut().failover_delay_ms = Some(7000);
    net.nodes[3].lag = net.nodes[0].offset;
    net.run(1000);
    net.nodes[0].frozen = true;
    // A replica without data waits 500 ms longer.
    net.until(30_000, "it waits", |net| net.nodes[3].has_logged("delayed for 7500 milliseconds"));
}

#[test]
fn a_later_election_does_not_replace_a_primary_that_the_voters_see_again() {
    let mut net = Net::form(4, 3, 9);
    write(&mut net, 0);
    net.nodes[0].frozen = true;
    (0..3).for_each(|voter| net.nodes[voter].cluster.debug_mut().drop_packets = Some(AUTH_REQUEST));
    net.until(30_000, "it asks", |net| net.nodes[3].has_logged("Starting a failover election"));
    net.cut_bus.insert((0, 3));
    net.nodes[0].frozen = false;
    net.until(30_000, "the voters see it", |net| (1..3).all(|voter| !net.nodes[voter].text().contains("fail")));
    (1..3).for_each(|voter| net.nodes[voter].cluster.debug_mut().drop_packets = None);
    net.run(30_000);
    assert!(net.nodes[1].has_logged("its primary is up") && !net.is_primary(3), "{}", net.picture());
}

#[test]
fn a_lost_ping_does_not_leave_a_node_suspected_while_its_own_pings_arrive() {
    let mut net = Net::form(2, 2, 9);
    let config = Config { node_timeout_ms: 15_000, ..net.config.clone() };
    net.ask(0, |cluster, now, out| cluster.configure(now, config, out));
    net.nodes[0].cluster.debug_mut().drop_packets = Some(-2);
    net.until(30_000, "it suspects the other", |net| net.nodes[0].text().contains("fail?"));
    net.nodes[0].cluster.debug_mut().drop_packets = None;
    net.until(30_000, "it asks again", |net| !net.nodes[0].text().contains("fail?"));
}
