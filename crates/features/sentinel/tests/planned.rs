//! Failovers that a person asks for: the primary hands over, and what happens when it does not.

use crate::universe::server::{FailsOver, Server, host};
use crate::universe::{Universe, sentinel_at, server_at};

const FILE: &str = "port 26379\nsentinel monitor mymaster 10.0.0.1 6379 2\n\
                    sentinel down-after-milliseconds mymaster 5000\nsentinel failover-timeout mymaster 60000\n";

/// Three Sentinels that watch a primary with two replicas, and know each other.
fn settled(seed: u64) -> Universe {
    Universe::settled(FILE, seed)
}

/// The same, with servers that know FAILOVER; the primary's ends like this.
fn willing(seed: u64, ends: FailsOver) -> Universe {
    let mut it = settled(seed);
    (1..=3).for_each(|number| it.server(number).knows_failover = true);
    it.server(1).fails_over = ends;
    it.run(11_000);
    it
}

/// The primary takes writes, has no FAILOVER under way, and was told nothing else.
fn goes_on(it: &mut Universe) -> bool {
    let server = it.server(1);
    !server.paused && !server.failing_over && server.primary.is_none() && server.orders.is_empty()
}

#[test]
fn a_forced_failover_hands_over_when_the_primary_can() {
    let mut it = settled(46);
    (1..=3).for_each(|number| it.server(number).knows_failover = true);
    it.run(11_000);
    it.server(1).offset = 5_000;
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    assert!(it.sentinel(0, "failover mymaster").as_error().is_some_and(|error| error.starts_with(b"INPROG")));
    it.run_until(20_000, |it| it.any_heard("+switch-master", 0));
    assert_eq!(it.server(1).orders, ["failover"]);
    let new = it.server(1).primary.expect("it is a replica now");
    assert_eq!(it.servers[&new].offset, 5_000);
    it.run(15_000);
    assert_eq!(it.server(1).orders, ["failover"]);
}

#[test]
fn replicas_that_are_slow_to_answer_delay_a_forced_failover_and_do_not_end_it() {
    let mut it = settled(46);
    (1..=3).for_each(|number| it.server(number).knows_failover = true);
    it.run(11_000);
    (2..=3).for_each(|number| it.server(number).hung = true);
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run(2_000);
    (2..=3).for_each(|number| it.wake(number));
    it.run_until(20_000, |it| it.any_heard("+switch-master", 0));
    assert_eq!(it.server(1).orders, ["failover"]);
}

#[test]
fn a_former_primary_hears_that_the_pause_is_over_though_nobody_else_is_told_anything() {
    let mut it = Universe::new(3, FILE, 49).with_servers(1);
    it.start_all();
    it.settle("mymaster");
    (1..=2).for_each(|number| it.server(number).knows_failover = true);
    it.run(11_000);
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run_until(20_000, |it| it.any_heard("+switch-master", 0));
    assert!(it.server(1).primary.is_some() && !it.server(1).paused, "{}", it.story());
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_forced_failover_does_not_stumble_over_infos_of_ten_seconds_ago() {
    for wait in 0..10 {
        let mut it = settled(300 + wait);
        it.run(10_000 + wait * 1_000);
        assert!(it.sentinel(0, "failover mymaster").is_ok());
        it.run_until(20_000, |it| it.any_heard("+switch-master", 0));
        assert!(!it.any_heard("-failover-abort-no-good-slave", 0), "{}", it.story());
    }
}

#[test]
fn who_has_no_right_to_make_it_hand_over_cuts_off() {
    let mut it = settled(47);
    (1..=3).for_each(|number| it.server(number).knows_failover = true);
    it.server(1).fails_over = FailsOver::NotPermitted;
    it.run(11_000);
    let begin = it.now;
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run_until(20_000, |it| it.any_heard("+switch-master", begin));
    assert!(it.now - begin < 3_000, "{}", it.story());
    it.run_until(30_000, |it| it.server(1).primary.is_some());
}

#[test]
fn a_coordinated_failover_is_elected_and_needs_the_command() {
    let mut it = settled(48);
    let error = it.sentinel(1, "failover mymaster coordinated");
    assert!(error.as_error().is_some_and(|error| error.starts_with(b"NOGOODPRIMARY")));
    (1..=3).for_each(|number| it.server(number).knows_failover = true);
    it.run(11_000);
    assert!(it.sentinel(1, "failover mymaster coordinated").is_ok());
    it.run_until(20_000, |it| (0..3).all(|node| it.heard(node, "+switch-master", 0).is_some()));
    assert_eq!(it.server(1).orders, ["failover"]);
    assert!(it.heard(0, "+vote-for-leader", 0).is_some());
}

#[test]
fn a_primary_that_refuses_for_now_is_told_again() {
    let mut it = willing(60, FailsOver::NotNow);
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run(2_500);
    assert!(goes_on(&mut it), "between two attempts writes go on\n{}", it.story());
    it.server(1).fails_over = FailsOver::AtOnce;
    it.run_until(5_000, |it| it.any_heard("+switch-master", 0));
    assert_eq!(it.server(1).orders, ["failover"]);
}

#[test]
fn a_hand_over_that_does_not_end_is_aborted_and_writes_go_on() {
    for (words, within) in [("failover mymaster", 35_000), ("failover mymaster coordinated", 65_000)] {
        let mut it = willing(61, FailsOver::Never);
        let begin = it.now;
        assert!(it.sentinel(0, words).is_ok());
        it.run(5_000);
        assert!(it.server(1).paused && it.server(1).failing_over, "{words}\n{}", it.story());
        it.run_until(within, |it| it.any_heard("-failover-abort-slave-timeout", begin));
        it.run(1_000);
        assert!(goes_on(&mut it), "{words}\n{}", it.story());
        it.run(30_000);
        assert!(!it.any_heard("+switch-master", begin) && it.primary_of(0, "mymaster") == Some(host(1)));
        // And when it dies, nobody waits because of that.
        it.kill(1);
        it.run_until(10_000, |it| it.heard(0, "+switch-master", begin).is_some());
    }
}

#[test]
fn a_primary_that_gives_up_is_not_waited_for() {
    let mut it = willing(62, FailsOver::GivesUp);
    let begin = it.now;
    assert!(it.sentinel(0, "failover mymaster coordinated").is_ok());
    it.run_until(3_000, |it| it.any_heard("-failover-abort-slave-timeout", begin));
    it.run(1_000);
    assert!(goes_on(&mut it), "{}", it.story());
}

#[test]
fn a_primary_that_cannot_run_failover_is_drained_and_replaced() {
    for ends in [FailsOver::GivesUp, FailsOver::NotNow] {
        let mut it = willing(80, ends);
        it.server(1).offset = 5_000;
        assert!(it.sentinel(0, "failover mymaster").is_ok());
        it.run_until(8_000, |it| it.any_heard("+switch-master", 0));
        let new = it.server(1).primary.expect("it is a replica now");
        assert_eq!((it.servers[&new].offset, it.server(1).paused), (5_000, false), "{ends:?}");
    }
}

#[test]
fn a_primary_that_accepts_connections_and_answers_nothing_is_replaced() {
    let file = FILE.replace("mymaster 5000", "mymaster 60000");
    let mut it = Universe::settled(&file, 81);
    (1..=3).for_each(|number| it.server(number).knows_failover = true);
    it.run(11_000);
    it.server(1).hung = true;
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run_until(10_000, |it| it.any_heard("+switch-master", 0));
}

#[test]
fn servers_without_config_are_reconfigured_and_unpaused() {
    let mut it = willing(82, FailsOver::AtOnce);
    (1..=3).for_each(|number| it.server(number).has_config = false);
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run_until(10_000, |it| it.any_heard("+switch-master", 0));
    // The orders are repeated one by one, which takes a round trip more.
    it.run(100);
    assert!(!it.server(1).paused);
    assert_eq!(it.servers.values().filter(|server| server.primary == it.servers[&server_at(1)].primary).count(), 2);
}

#[test]
fn who_insists_gets_another_primary() {
    for ends in [FailsOver::Never, FailsOver::GivesUp, FailsOver::NotNow] {
        let mut it = willing(63, ends);
        assert!(it.sentinel(0, "failover mymaster FORCE").is_ok());
        it.run_until(40_000, |it| it.any_heard("+switch-master", 0));
        let new = it.primary_of(0, "mymaster").expect("a primary");
        assert_eq!(it.server(1).orders, [new], "it is told at once whom it follows");
        assert!(!it.server(1).failing_over);
    }
}

#[test]
fn a_hand_over_to_somebody_who_dies_is_over_soon() {
    let mut it = willing(64, FailsOver::Never);
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run(1_000);
    let chosen: Vec<u8> = [2, 3]
        .into_iter()
        .filter(|number| {
            let name = format!("10.0.0.{number}:6379");
            it.replica_field(0, "mymaster", &name, "flags").is_some_and(|flags| flags.contains("promoted"))
        })
        .collect();
    it.kill(chosen[0]);
    it.run_until(10_000, |it| it.any_heard("-failover-abort-slave-timeout", 0));
    it.run(1_000);
    assert!(goes_on(&mut it), "{}", it.story());
}

#[test]
fn a_primary_that_dies_in_the_middle_is_replaced() {
    for words in ["failover mymaster", "failover mymaster coordinated", "failover mymaster force"] {
        let mut it = willing(65, FailsOver::Never);
        assert!(it.sentinel(0, words).is_ok());
        it.run(5_000);
        // Meanwhile one replica has got what the other has not.
        it.server(3).offset = 9_000;
        let begin = it.now;
        it.kill(1);
        it.await_switch("mymaster", 3, 10_000);
        assert!(!it.any_heard("-failover-abort-slave-timeout", begin), "{words}\n{}", it.story());
    }
}

#[test]
fn a_primary_that_has_handed_over_before_it_died_has_an_heir() {
    let mut it = willing(66, FailsOver::Never);
    assert!(it.sentinel(0, "failover mymaster coordinated").is_ok());
    it.run(1_000);
    let flags = it.replica_field(0, "mymaster", "10.0.0.2:6379", "flags").expect("a replica");
    let (heir, other) = if flags.contains("promoted") { (2, 3) } else { (3, 2) };
    // The Sentinel does not hear of it, because the heir hangs for a moment; and the other one looks better.
    it.server(heir).hung = true;
    let history = vec!["d".repeat(40), it.server(1).history[0].clone()];
    it.server(heir).primary = None;
    it.server(heir).history = history;
    it.server(other).offset = 9_000;
    it.kill(1);
    it.run(1_500);
    it.wake(heir);
    it.await_switch("mymaster", heir, 20_000);
    assert!(!it.server(other).orders.contains(&"no one".to_owned()), "{}", it.story());
}

#[test]
fn a_hand_over_that_nobody_has_seen_counts() {
    let mut it = willing(67, FailsOver::AtOnce);
    // As by an administrator, or by a Sentinel that has crashed: the primary follows, the replica serves.
    let history = vec!["d".repeat(40), it.server(1).history[0].clone()];
    it.server(2).primary = None;
    it.server(2).history = history;
    it.server(1).primary = Some(server_at(2));
    it.server(3).offset = 9_000;
    it.await_switch("mymaster", 2, 60_000);
    assert!(it.server(3).orders.iter().all(|order| *order == host(2)), "{:?}", it.server(3).orders);
}

/// Found by a simulated universe: the last INFO was of the moment in which the primary followed the replica that it asked to
/// take over, and was refused.
#[test]
fn what_the_primary_said_while_it_asked_is_not_its_last_word() {
    let mut it = willing(78, FailsOver::Never);
    it.server(1).primary = Some(server_at(2));
    it.run(10_500);
    it.server(1).primary = None;
    let begin = it.now;
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run(3_000);
    assert!(!it.any_heard("+promoted-slave", begin), "{}", it.story());
    assert!(it.server(2).orders.is_empty() && it.server(3).orders.is_empty());
}

#[test]
fn a_primary_that_dies_while_it_asks_has_not_handed_over() {
    let mut it = willing(79, FailsOver::Never);
    let begin = it.now;
    assert!(it.sentinel(0, "failover mymaster coordinated").is_ok());
    it.run(2_000);
    let flags = it.replica_field(0, "mymaster", "10.0.0.2:6379", "flags").expect("a replica");
    let chosen = if flags.contains("promoted") { 2 } else { 3 };
    it.server(1).primary = Some(server_at(chosen));
    it.run(2_000);
    it.kill(1);
    it.run_until(10_000, |it| it.heard(0, "+switch-master", begin).is_some());
}

#[test]
fn who_alone_does_not_reach_the_primary_loses_no_writes() {
    let mut it = willing(68, FailsOver::AtOnce);
    it.cut(sentinel_at(0), server_at(1));
    it.run(8_000);
    assert!(it.heard(0, "+sdown", 0).is_some());
    let begin = it.now;
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run_until(35_000, |it| it.heard(0, "-failover-abort-master-timeout", begin).is_some());
    assert!(goes_on(&mut it) && !it.any_heard("+switch-master", begin), "{}", it.story());
    assert!(it.sentinel(0, "failover mymaster force").is_ok());
    it.run_until(40_000, |it| it.any_heard("+switch-master", begin));
}

#[test]
fn the_last_sentinel_can_replace_a_dead_primary_by_hand() {
    let mut it = willing(69, FailsOver::AtOnce);
    it.crash(1);
    it.crash(2);
    it.kill(1);
    it.run(8_000);
    assert!(!it.any_heard("+odown", 0));
    let begin = it.now;
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run_until(4_000, |it| it.heard(0, "+switch-master", begin).is_some());
}

#[test]
fn an_order_that_went_down_with_its_connection_is_given_again() {
    let mut it = Universe::new(1, &FILE.replace("6379 2", "6379 1"), 70).with_servers(1);
    it.start_all();
    it.settle("mymaster");
    it.server(2).loses_orders = 2;
    it.kill(1);
    it.run_until(15_000, |it| it.any_heard("+switch-master", 0));
    assert_eq!(it.server(2).orders, ["no one"]);
    // A hand-over, too.
    let mut it = willing(71, FailsOver::AtOnce);
    it.server(1).loses_orders = 2;
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run_until(10_000, |it| it.any_heard("+switch-master", 0));
    assert_eq!(it.server(1).orders, ["failover"]);
}

const AOF: &str = "aof_enabled:1\r\nrdb_enabled:0\r\n";
const CACHE: &str = "aof_enabled:0\r\nrdb_enabled:0\r\n";

/// A primary and one replica, which dies first and comes back with nothing; then the primary dies.
/// The texts are further lines of their INFO.
fn only_an_empty_replica(seed: u64, [primary, replica]: [&str; 2]) -> Universe {
    let mut it = Universe::new(3, FILE, seed).with_servers(1);
    it.server(1).extra_info = primary.to_owned();
    it.start_all();
    it.settle("mymaster");
    it.kill(2);
    it.run(3_000);
    it.kill(1);
    let mut fresh = Server::replica(2, server_at(1));
    fresh.history = vec!["e".repeat(40)];
    fresh.offset = 1;
    fresh.extra_info = replica.to_owned();
    it.servers.insert(server_at(2), fresh);
    it
}

#[test]
fn a_server_that_came_back_with_nothing_is_not_promoted_while_the_primary_may_return() {
    let mut it = only_an_empty_replica(72, [CACHE; 2]);
    // Before the next attempt is due: one that is under way when the primary returns goes on, with a replica that has its data again.
    it.run(40_000);
    assert!(it.any_heard("-failover-abort-no-good-slave", 0), "{}", it.story());
    assert!(
        it.nodes
            .iter()
            .any(|node| node.logs.iter().any(|line| line.contains("No reachable replica has this deployment's data")))
    );
    it.restart(1);
    it.run(200_000);
    assert!(!it.any_heard("+switch-master", 0), "{}", it.story());
    assert_eq!(it.primary_of(0, "mymaster"), Some(host(1)));
}

#[test]
fn an_empty_replica_never_replaces_a_primary_that_may_have_stored_data() {
    let valkey = "aof_enabled:0\r\n";
    let [archived, saved, loaded] =
        ["archive_state:standby", "rdb_saves:1", "master_repl_origin:loaded"].map(|line| format!("{CACHE}{line}\r\n"));
    for stored in [AOF, "rdb_enabled:1\r\n", &archived, &saved, &loaded, valkey] {
        for info in [[stored, CACHE], [CACHE, stored]] {
            let mut it = only_an_empty_replica(76, info);
            it.run(400_000);
            assert!(it.server(2).orders.is_empty(), "{info:?}: {}", it.story());
        }
    }
}

#[test]
fn a_primary_that_syncs_its_empty_replica_before_the_sentinels_reach_it_stays_the_primary() {
    let mut it = only_an_empty_replica(82, [AOF; 2]);
    it.run(40_000);
    (0..3).for_each(|node| it.cut(crate::universe::sentinel_at(node), server_at(1)));
    it.restart(1);
    it.run(4_000);
    it.heal();
    it.run(200_000);
    assert!(!it.any_heard("+switch-master", 0), "{}", it.story());
}

#[test]
fn restarted_sentinels_promote_no_empty_server() {
    for (primary, offset, keys) in [(Some(server_at(1)), 1, 0), (None, 500, 0), (None, 500, 1)] {
        let mut it = only_an_empty_replica(78, [AOF, CACHE]);
        (0..3).for_each(|node| it.crash(node));
        (it.server(2).primary, it.server(2).offset, it.server(2).keys) = (primary, offset, keys);
        it.start_all();
        it.run(400_000);
        assert!(
            it.any_heard("-failover-abort-no-good-slave", 0) && !it.any_heard("+switch-master", 0),
            "{}",
            it.story()
        );
    }
}

#[test]
fn a_primary_that_returns_with_its_data_as_a_replica_of_an_empty_server_is_promoted() {
    let mut it = only_an_empty_replica(81, [AOF; 2]);
    (0..3).for_each(|node| it.crash(node));
    (it.server(1).primary, it.server(1).keys) = (Some(server_at(2)), 300);
    it.restart(1);
    it.start_all();
    it.run_until(400_000, |it| it.server(2).keys == 300);
    assert!(it.server(1).primary.is_none(), "{}", it.story());
}

#[test]
fn a_replica_of_an_empty_server_is_empty() {
    let mut it = settled(79);
    (1..=3).for_each(|number| it.kill(number));
    (2..=3).for_each(|number| it.server(number).restart_empty());
    (it.server(2).offset, it.server(3).primary) = (500, Some(server_at(2)));
    it.run(400_000);
    assert!(it.any_heard("-failover-abort-no-good-slave", 0) && !it.any_heard("+switch-master", 0), "{}", it.story());
}

#[test]
fn a_replica_that_has_synced_under_an_unseen_id_is_promoted() {
    let mut it = only_an_empty_replica(80, [AOF, "master_link_down_since_seconds:1\r\n"]);
    (it.server(2).keys, it.server(2).offset) = (10, 500);
    it.await_switch("mymaster", 2, 400_000);
}

#[test]
fn an_empty_replica_replaces_a_primary_that_has_returned_as_an_empty_replica() {
    let mut it = only_an_empty_replica(77, [AOF; 2]);
    it.run(20_000);
    it.server(1).restart_empty();
    it.server(1).primary = Some(server_at(2));
    it.await_switch("mymaster", 2, 60_000);
}

#[test]
fn servers_that_are_recreated_after_a_failed_attempt_do_not_wait_for_the_next() {
    let mut it = only_an_empty_replica(85, [CACHE; 2]);
    it.kill(2);
    it.run_until(20_000, |it| it.any_heard("-failover-abort-no-good-slave", 0));
    (1..=2).for_each(|number| it.server(number).restart_empty());
    it.server(1).primary = Some(server_at(2));
    it.await_switch("mymaster", 2, 60_000);
}

#[test]
fn restarted_sentinels_do_not_wait_for_a_primary_without_persistence() {
    let mut it = only_an_empty_replica(83, [CACHE; 2]);
    (0..3).for_each(|node| it.crash(node));
    it.start_all();
    it.await_switch("mymaster", 2, 30_000);
}

#[test]
fn a_replica_that_makes_the_primary_stale_is_promoted_even_at_offset_zero() {
    let mut it = settled(84);
    it.server(1).offset = 5_000;
    it.run(12_000);
    (1..=3).for_each(|number| it.kill(number));
    it.server(1).restart_empty();
    (it.server(2).offset, it.server(2).keys, it.server(2).keeps_data) = (0, 50, true);
    it.server(2).alive = true;
    it.await_switch("mymaster", 2, 30_000);
}

#[test]
fn a_group_that_has_lost_everything_is_served_again() {
    let mut it = only_an_empty_replica(73, [CACHE; 2]);
    it.run(100_000);
    assert!(!it.any_heard("+switch-master", 0), "{}", it.story());
    it.await_switch("mymaster", 2, 200_000);
    // Or as soon as somebody wants it.
    let mut it = only_an_empty_replica(74, [AOF; 2]);
    it.run(20_000);
    assert!(it.sentinel(0, "failover mymaster").as_error().is_some_and(|error| error.starts_with(b"NOGOODSLAVE")));
    assert!(it.sentinel(0, "failover mymaster force").is_ok());
    it.run_until(5_000, |it| it.any_heard("+switch-master", 0));
}

#[test]
fn a_replica_in_the_middle_of_a_sync_is_none_to_promote() {
    let mut it = settled(75);
    it.server(2).offset = 5_000;
    it.server(3).offset = 400;
    it.run(12_000);
    // It has lost its stream, and says so by the offset of nobody.
    it.server(2).offset = 0;
    it.server(2).primary = Some(server_at(77));
    it.run(12_000);
    it.kill(1);
    it.await_switch("mymaster", 3, 20_000);
}

#[test]
fn what_began_after_the_primarys_last_info_is_known_by_its_replicas() {
    // Two of them share it.
    let mut it = settled(76);
    (1..=3).for_each(|number| it.server(number).history = vec!["b".repeat(40)]);
    it.kill(1);
    it.run_until(10_000, |it| it.any_heard("+switch-master", 0));
    // One alone was seen with its link up.
    let mut it = Universe::new(1, &FILE.replace("6379 2", "6379 1"), 77).with_servers(1);
    it.start_all();
    it.settle("mymaster");
    let fresh = |it: &mut Universe| {
        let age =
            it.replica_field(0, "mymaster", "10.0.0.2:6379", "info-refresh").and_then(|age| age.parse::<u64>().ok());
        age.is_some_and(|age| age < 50)
    };
    it.run_until(20_000, fresh);
    it.run(5_000);
    (1..=2).for_each(|number| it.server(number).history = vec!["b".repeat(40)]);
    it.run_until(20_000, fresh);
    it.kill(1);
    it.run_until(10_000, |it| it.any_heard("+switch-master", 0));
}

#[test]
fn a_primary_that_is_shutting_down_is_replaced_in_one_election() {
    for (seed, crashed) in (60..68).zip([None, Some(0), Some(1), Some(2)].into_iter().cycle()) {
        let mut it = willing(seed, FailsOver::AtOnce);
        crashed.into_iter().for_each(|node| it.crash(node));
        it.publish(1, sentinel::STOPPING);
        it.run(3_000);
        assert!(!it.any_heard("+try-failover", 0), "any client can publish the word");
        it.server(1).extra_info = "shutdown_wants_failover:1\r\n".to_owned();
        it.publish(1, sentinel::STOPPING);
        it.run_until(1_000, |it| it.any_heard("+promoted-slave", 0));
        it.run(10_000);
        assert_eq!(it.server(1).orders, ["failover"]);
        assert_eq!(it.story().matches("+try-failover").count(), 1, "{}", it.story());
    }
}

#[test]
fn an_impaired_primary_hands_over_although_it_fails_its_pings() {
    let mut it = willing(68, FailsOver::AtOnce);
    (0..3).for_each(|node| assert!(it.sentinel(node, "set mymaster down-after-milliseconds 30000").is_ok()));
    it.server(1).extra_info = "durability_impairment:disk-failing\r\n".to_owned();
    it.run(4_000);
    it.server(1).extra_info += "durability_wants_failover:1\r\n";
    it.publish(1, sentinel::STOPPING);
    it.run_until(1_000, |it| it.any_heard("+promoted-slave", 0));
    assert_eq!(it.server(1).orders, ["failover"]);
}

#[test]
fn a_primary_with_a_lossy_link_is_replaced_without_its_help_if_the_others_can_commit() {
    // The time at which one of the two replicas is lost counts from the request.
    for (impairment, lost_at, is_replaced) in [
        ("replicas-late", None, true),
        ("replicas-late", Some(-40_000), false),
        ("replicas-late", Some(0), false),
        ("disk-slow", None, false),
    ] {
        let mut it = willing(69, FailsOver::Never);
        (0..3).for_each(|node| assert!(it.sentinel(node, "set mymaster down-after-milliseconds 30000").is_ok()));
        it.server(3).hung = lost_at.is_some();
        it.run(lost_at.map_or(0, i64::unsigned_abs));
        it.server(1).extra_info =
            format!("durability_impairment:{impairment}\r\ndurability_min_copies:2\r\ndurability_wants_failover:1\r\n");
        it.publish(1, sentinel::STOPPING);
        it.run(8_000);
        assert_eq!(it.any_heard("+promoted-slave", 0), is_replaced, "{impairment} {lost_at:?}: {}", it.story());
    }
}

#[test]
fn after_a_durable_hand_over_all_members_follow_at_once_and_the_new_primary_keeps_its_clients() {
    for is_durable in [false, true] {
        let mut it = Universe::new(3, FILE, 70).with_servers(3);
        it.start_all();
        it.settle("mymaster");
        for (number, state) in (1..=4).zip(["leading", "following", "following", "following"]) {
            let info = format!("durability_state:{state}\r\ndurability_version:1\r\ndurability_member:1\r\n");
            it.server(number).knows_failover = true;
            it.server(number).extra_info = if is_durable { info } else { String::new() };
        }
        it.server(2).priority = 1;
        it.run(11_000);
        assert!(it.sentinel(0, "failover mymaster").is_ok());
        it.run_until(20_000, |it| it.any_heard("+slave-reconf-sent", 0));
        assert_eq!(it.story().matches("+slave-reconf-sent").count(), 1 + usize::from(is_durable), "{}", it.story());
        it.run(10_000);
        assert_eq!((it.server(1).kills > 0, it.server(2).kills > 0), (true, !is_durable));
    }
}

#[test]
fn a_reset_after_the_promotion_keeps_the_new_primary() {
    let mut it = Universe::new(3, FILE, 70).with_servers(3);
    it.start_all();
    it.settle("mymaster");
    let old = it.primary_of(0, "mymaster");
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run_until(20_000, |it| it.any_heard("+promoted-slave", 0));
    let promoted = it.primary_of(0, "mymaster");
    assert!(promoted != old && it.heard(0, "+switch-master", 0).is_none(), "{}", it.story());
    let _ = it.sentinel(0, "reset mymaster");
    assert_eq!(it.primary_of(0, "mymaster"), promoted);
}

#[test]
fn a_failover_promotes_the_named_replica() {
    for target in [2, 3] {
        let mut it = settled(46);
        (1..=3).for_each(|number| it.server(number).knows_failover = true);
        it.run(11_000);
        assert!(it.sentinel(0, &format!("failover mymaster to 10.0.0.{target} 6379")).is_ok());
        it.await_switch("mymaster", target, 20_000);
    }
}

#[test]
fn clients_of_the_former_primary_are_disconnected_after_the_last_sentinel_has_switched() {
    for is_late in [false, true] {
        let mut it = settled(46);
        (1..=3).for_each(|number| it.server(number).knows_failover = true);
        it.run(11_000);
        it.latency = 20;
        if is_late {
            it.isolate(sentinel_at(2));
        }
        assert!(it.sentinel(0, "failover mymaster").is_ok());
        it.run_until(20_000, |it| it.server(1).kills > 0);
        assert!(it.server(1).primary.is_some() && !it.server(1).paused, "{}", it.story());
        if is_late {
            it.run(2_000);
            assert!(!it.server(1).paused);
            it.heal();
            it.run_until(20_000, |it| it.heard(2, "+switch-master", 0).is_some());
            let kills = it.server(1).kills;
            it.run_until(20_000, |it| it.server(1).kills > kills);
            it.run(5_000);
        }
        assert!((1..3).all(|node| it.heard(node, "+switch-master", 0).is_some()));
        let kills = it.server(1).kills;
        it.run(20_000);
        assert!(it.server(1).kills <= kills + 1, "only the pubsub clients of the same order follow");
    }
}

#[test]
fn the_named_replica_gives_way_to_a_better_one_if_the_primary_dies() {
    let mut it = willing(46, FailsOver::Never);
    assert!(it.sentinel(0, "failover mymaster to 10.0.0.3 6379").is_ok());
    it.run_until(5_000, |it| it.server(1).failing_over);
    it.kill(1);
    (it.server(2).offset, it.server(3).offset) = (9_000, 8_000);
    it.await_switch("mymaster", 2, 30_000);
}

#[test]
fn a_sentinel_that_has_missed_a_failover_disconnects_the_clients_that_it_has_misdirected() {
    let mut it = willing(46, FailsOver::AtOnce);
    it.crash(2);
    assert!(it.sentinel(0, "failover mymaster").is_ok());
    it.run(100_000);
    let kills = it.server(1).kills;
    it.start(2);
    it.run_until(20_000, |it| it.server(1).kills > kills);
    assert!(it.heard(2, "+switch-master", 0).is_some());
}
