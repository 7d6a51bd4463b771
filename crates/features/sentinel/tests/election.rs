//! Elections that end without a known winner.

use crate::universe::{Universe, sentinel_at};

const FILE: &str = "port 26379\nsentinel monitor mymaster 10.0.0.1 6379 2\n";

fn count(it: &Universe, node: usize, event: &str) -> usize {
    it.nodes[node].events.iter().filter(|(_, name, _)| name == event).count()
}

#[test]
fn a_split_vote_is_repeated_although_a_lost_sentinel_is_not_down_yet() {
    for is_silent in [false, true] {
        let mut splits = 0;
        for seed in 0..5 {
            let mut it = Universe::settled(FILE, seed);
            it.latency = 300;
            if is_silent {
                it.isolate(sentinel_at(2))
            } else {
                it.crash(2)
            }
            it.kill(1);
            it.run_until(100_000, |it| it.any_heard("+promoted-slave", 0));
            splits += count(&it, 0, "-failover-abort-not-elected");
        }
        assert!(splits > 0);
    }
}

#[test]
fn a_voter_stands_when_its_candidate_has_died() {
    let mut it = Universe::settled(FILE, 1);
    it.kill(1);
    while !it.any_heard("+elected-leader", 0) {
        assert!(it.now < 60_000, "{}", it.story());
        it.run(1);
    }
    let leader = (0..3).find(|node| it.heard(*node, "+elected-leader", 0).is_some()).expect("a leader");
    it.crash(leader);
    it.run_until(20_000, |it| it.any_heard("+promoted-slave", 0));
}

#[test]
fn a_minority_repeats_its_election_only_when_it_reaches_a_majority() {
    for primary_is_up in [false, true] {
        let mut it = Universe::settled(&FILE.replace("6379 2", "6379 1"), 2);
        if primary_is_up {
            it.isolate(sentinel_at(0));
        } else {
            (1..3).for_each(|node| it.crash(node));
            it.kill(1);
        }
        it.run(120_000);
        assert_eq!(count(&it, 0, "+try-failover"), 1, "{}", it.story());
        if primary_is_up {
            it.heal()
        } else {
            it.start(1)
        }
        it.run(15_000);
        assert_eq!(it.any_heard("+promoted-slave", 0), !primary_is_up, "{}", it.story());
    }
}

#[test]
fn a_failover_has_a_later_epoch_than_the_configuration() {
    let mut it = Universe::settled(FILE, 3);
    it.hello(0, &format!("10.0.1.9,26379,{},0,mymaster,10.0.0.1,6379,50", "e".repeat(40)));
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run_until(10_000, |it| it.any_heard("+promoted-slave", 0));
    assert_eq!(it.field(0, "mymaster", "config-epoch").as_deref(), Some("51"));
}
