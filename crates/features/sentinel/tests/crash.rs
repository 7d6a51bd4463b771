//! The early failover of a crashed primary.

use crate::universe::server::host;
use crate::universe::{Universe, sentinel_at, server_at};

const FILE: &str = "port 26379\nsentinel monitor mymaster 10.0.0.1 6379 2\n";

/// The primary accepts a write that these replicas do not receive.
fn write_without(it: &mut Universe, replicas: &[u8]) {
    replicas.iter().for_each(|number| it.server(*number).lags = true);
    it.server(1).offset += 100;
    it.run(11_000);
}

#[test]
fn a_primary_gets_the_configured_time_if_an_early_failover_could_lose_writes() {
    type Fault = fn(&mut Universe);
    let faults: [(&str, Fault); 5] = [
        ("lagging replicas", |it| {
            write_without(it, &[2, 3]);
            it.kill(1);
        }),
        ("returning replica", |it| {
            (2..=3).for_each(|number| it.kill(number));
            write_without(it, &[]);
            it.kill(1);
            it.restart(2);
        }),
        ("a higher offset of another history", |it| {
            write_without(it, &[2, 3]);
            (it.server(2).history, it.server(2).offset) = (vec!["f".repeat(40)], 1_000_000);
            it.kill(1);
        }),
        ("no offset reports", |it| {
            it.server(1).reports = false;
            it.kill(1);
        }),
        ("firewall", |it| {
            (0..3).for_each(|node| it.refuse(node, 1));
            // The replicas lose their links too.
            it.server(1).hung = true;
        }),
    ];
    for (name, fault) in faults {
        let mut it = Universe::settled(FILE, 1);
        fault(&mut it);
        let begin = it.now;
        it.run(28_000);
        assert!(!it.any_heard("+odown", begin), "{name}\n{}", it.story());
        it.run_until(15_000, |it| it.any_heard("+promoted-slave", begin));
    }
}

#[test]
fn an_explicit_grace_does_not_promote_a_replica_that_is_known_to_lag() {
    let mut it = Universe::settled(&format!("{FILE}sentinel dead-grace-ms 500\n"), 2);
    write_without(&mut it, &[2, 3]);
    it.kill(1);
    it.run(28_000);
    assert_eq!(it.primary_of(0, "mymaster"), Some(host(1)));
    assert_eq!(it.nodes[0].logs.iter().filter(|line| line.contains("is not replaced early")).count(), 1);
}

#[test]
fn no_sentinel_denies_an_early_failover_before_the_current_replica_has_answered() {
    let mut it = Universe::settled(FILE, 5);
    write_without(&mut it, &[3]);
    (1..=2).for_each(|number| it.server(number).offset += 100);
    it.server(2).hung = true;
    it.kill(1);
    it.run(2_000);
    // This Sentinel never sees that the replica is current.
    it.cut(sentinel_at(2), server_at(2));
    it.wake(2);
    it.await_switch("mymaster", 2, 5_000);
    assert!(!it.nodes.iter().flat_map(|node| &node.logs).any(|line| line.contains("is not replaced early")));
}

#[test]
fn an_early_failover_prefers_a_current_replica_to_a_better_priority() {
    let mut it = Universe::settled(FILE, 3);
    it.server(2).priority = 1;
    write_without(&mut it, &[2]);
    it.kill(1);
    it.run_until(1_500, |it| it.server(3).primary.is_none());
    assert_ne!(it.server(2).primary, None);
    it.run_until(5_000, |it| it.server(2).primary == Some(server_at(3)));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_restart_during_the_election_never_promotes_a_lagging_replica() {
    for restart_ms in (1_000..1_800).step_by(20) {
        let mut it = Universe::settled(FILE, 4);
        (it.server(2).priority, it.server(2).lags) = (1, true);
        write_without(&mut it, &[]);
        it.kill(1);
        it.run(restart_ms);
        it.restart(1);
        it.run(3_000);
        assert!(!it.server(2).orders.contains(&"no one".to_owned()), "{restart_ms}\n{}", it.story());
    }
}
