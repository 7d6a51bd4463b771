//! Another process answers at a known address: a primary that restarted empty, a stranger, a proxy.

use crate::universe::server::{Server, host};
use crate::universe::{Universe, sentinel_at, server_at};

const FILE: &str = "port 26379\nsentinel monitor mymaster 10.0.0.1 6379 2\n\
                    sentinel down-after-milliseconds mymaster 3000\nsentinel failover-timeout mymaster 10000\n";

/// A primary with keys, one replica that keeps them, and three Sentinels.
fn with_data(file: &str, seed: u64) -> Universe {
    let mut it = Universe::new(3, file, seed).with_servers(1);
    it.server(1).keys = 100;
    it.start_all();
    it.settle("mymaster");
    it.server(2).keeps_data = true;
    it
}

fn with_two_replicas(file: &str) -> Universe {
    let mut it = Universe::new(3, file, 2).with_servers(2);
    it.server(1).keys = 100;
    it.start_all();
    it.settle("mymaster");
    it
}

fn patient() -> String {
    FILE.replace("mymaster 3000", "mymaster 30000")
}

fn logged(it: &Universe, text: &str) -> bool {
    it.nodes.iter().any(|node| node.logs.iter().any(|line| line.contains(text)))
}

#[test]
fn a_primary_that_returns_empty_is_replaced_at_once_and_follows() {
    let mut it = with_data(&patient(), 1);
    it.stop(1);
    it.server(1).restart_empty();
    it.await_switch("mymaster", 2, 3_000);
    it.run(1_000);
    assert_eq!((it.server(1).primary, it.server(1).keys, it.server(2).keys), (Some(server_at(2)), 100, 100));
    assert!(logged(&it, "has restarted without the data of replica 10.0.0.2:6379"));
}

#[test]
fn a_replica_that_was_away_still_replaces_the_empty_primary() {
    let mut it = with_data(FILE, 2);
    it.server(2).hung = true;
    it.stop(1);
    it.server(1).restart_empty();
    it.run(20_000);
    it.wake(2);
    it.await_switch("mymaster", 2, 5_000);
    assert_eq!(it.server(2).keys, 100);
}

#[test]
fn a_replica_that_was_away_replaces_a_primary_that_lost_writes_after_the_last_info() {
    for (replica_offset, is_replaced) in [(100, false), (150, true)] {
        let mut it = with_data(&patient(), 2);
        (it.server(2).offset, it.server(2).hung) = (replica_offset, true);
        it.stop(1);
        it.server(1).extra_info = loaded_at(100);
        it.restart(1);
        it.run(5_000);
        it.server(2).lags = is_replaced;
        it.wake(2);
        it.run(5_000);
        assert_eq!(it.any_heard("+switch-master", 0), is_replaced, "{}", it.story());
    }
}

fn loaded_at(offset: u64) -> String {
    format!("master_repl_origin:loaded\r\nsecond_repl_offset:{}\r\n", offset + 1)
}

#[test]
fn a_replica_that_returns_as_a_primary_wins_only_with_writes_from_before_that() {
    for (replica_fork, is_replaced) in [(100, false), (6_000, true)] {
        let mut it = with_two_replicas(&patient());
        // This replica does not return.
        it.stop(3);
        it.stop(2);
        it.stop(1);
        (it.server(1).offset, it.server(1).extra_info) = (5_000, loaded_at(5_000));
        it.restart(1);
        it.run(5_000);
        let replica = it.server(2);
        (replica.primary, replica.offset, replica.extra_info) = (None, 9_000, loaded_at(replica_fork));
        it.restart(2);
        it.run(20_000);
        assert_eq!(it.any_heard("+switch-master", 0), is_replaced, "{}", it.story());
        assert_eq!(it.server(2).primary.is_none(), is_replaced, "{}", it.story());
    }
}

#[test]
fn an_unsettled_primary_that_restarts_again_does_not_wait_for_a_dead_replica() {
    let mut it = with_data(&patient(), 2);
    it.stop(2);
    let mut former = String::new();
    for _ in 0..3 {
        former = format!(",{}:100{former}", it.server(1).history[0]);
        it.stop(1);
        it.restart(1);
        let primary = it.server(1);
        primary.extra_info = format!("{}master_repl_history:{}{former}\r\n", loaded_at(100), primary.history[0]);
        primary.watchers.clear();
        it.run(5_000);
        assert_eq!(it.server(1).watchers.len(), 3, "each Sentinel confirms its role with a hello\n{}", it.story());
    }
}

#[test]
fn a_dead_replica_holds_a_primary_only_if_it_is_a_listed_claimant() {
    for (claimant, is_released) in [(2, true), (3, false)] {
        let mut it = with_two_replicas(FILE);
        it.kill(3);
        it.run(5_000);
        it.stop(1);
        it.server(1).extra_info = loaded_at(100);
        it.restart(1);
        it.run(5_000);
        it.server(1).extra_info +=
            &format!("sentinel_guard:stale\r\nslave9:ip={},port=6379,state=claims\r\n", host(claimant));
        it.run(12_500);
        assert_eq!(it.server(1).orders.contains(&"no one".to_owned()), is_released, "{}", it.story());
    }
}

#[test]
fn an_empty_primary_is_paused_while_a_replica_is_silent_or_loading() {
    for (is_loading, limit) in [(false, 3_000), (true, 10_000)] {
        let mut it = with_data(FILE, 2);
        (it.server(2).hung, it.server(2).loading) = (!is_loading, is_loading);
        if is_loading {
            (it.server(2).keys, it.server(2).extra_info) = (0, "loading:1\r\n".to_owned());
        }
        it.stop(1);
        it.server(1).restart_empty();
        it.run(limit - 500);
        assert!(it.server(1).paused && it.server(1).watchers.is_empty(), "{}", it.story());
        it.run(4_000);
        assert!(!it.server(1).paused && it.server(1).watchers.len() == 3, "{}", it.story());
    }
}

#[test]
fn sentinels_whose_promotions_keep_failing_give_the_primary_back() {
    let mut it = with_data(FILE, 2);
    it.server(2).stays_replica = true;
    it.stop(1);
    it.server(1).restart_empty();
    for (span, is_down) in [(130_000, true), (40_000, false)] {
        it.run(span);
        let flags = [0, 1, 2].map(|node| it.field(node, "mymaster", "flags").is_some_and(|it| it.contains("down")));
        assert_eq!(flags, [is_down; 3], "{}", it.story());
    }
}

#[test]
fn a_sentinel_that_cannot_fail_over_gives_the_primary_back_after_two_minutes() {
    let mut it = with_data(FILE, 2);
    (1..3).for_each(|node| it.crash(node));
    it.stop(1);
    it.server(1).restart_empty();
    for (span, flags) in [(110_000, "s_down,master"), (15_000, "master")] {
        it.run(span);
        assert_eq!(it.field(0, "mymaster", "flags").as_deref(), Some(flags), "{}", it.story());
        assert_eq!(it.server(1).paused, flags != "master");
    }
}

/// As from a snapshot that is older than its first replica, or than a diskless sync.
#[test]
fn a_primary_that_loads_files_without_the_history_that_it_served_is_replaced_until_it_settles() {
    for (state, is_replaced) in [("unsettled", true), ("settled", false)] {
        let mut it = with_data(&patient(), 3);
        it.stop(1);
        it.server(1).restart_empty();
        it.server(1).keys = 7;
        it.server(1).extra_info = format!("master_repl_origin:loaded\r\nmaster_data_state:{state}\r\n");
        it.run(5_000);
        assert_eq!(it.any_heard("+switch-master", 0), is_replaced, "{}", it.story());
    }
}

#[test]
fn a_redis_primary_that_returns_with_its_aof_stays() {
    let mut it = with_data(FILE, 3);
    it.stop(1);
    it.server(1).restart_empty();
    (it.server(1).keys, it.server(1).extra_info) = (100, "aof_enabled:1\r\n".to_owned());
    it.run(30_000);
    assert!(!it.any_heard("+sdown", 0), "{}", it.story());
}

#[test]
fn a_running_server_at_the_primarys_address_is_down_and_left_alone() {
    let mut it = with_data(FILE, 4);
    let begin = it.now;
    it.stop(1);
    let mut stranger = Server::primary(50);
    (stranger.keys, stranger.extra_info) = (7, "uptime_in_seconds:3600\r\n".to_owned());
    it.servers.insert(server_at(1), stranger);
    it.await_switch("mymaster", 2, 10_000);
    assert!(it.heard(0, "+sdown", begin).is_none_or(|at| at > begin + 3_000), "{}", it.story());
    it.run(60_000);
    assert!(it.server(1).orders.is_empty() && it.server(1).watchers.is_empty() && !it.server(1).paused);
    assert!(logged(&it, "another server, with another replication history"));
}

/// Its INFO has none of the known replication IDs, and a new Sentinel has not yet sent the hello by which it would be listed.
#[test]
fn a_primary_that_has_restarted_twice_is_recognised_by_a_member_of_its_roster() {
    for is_member in [true, false] {
        let mut it = with_data(&patient(), 6);
        let durability = |state: &str, is_member: bool| {
            format!("durability_state:{state}\r\ndurability_version:1\r\ndurability_member:{}\r\n", u8::from(is_member))
        };
        it.stop(1);
        (0..2).for_each(|_| it.server(1).restart());
        it.server(1).watchers.clear();
        it.server(1).extra_info = format!("master_repl_origin:loaded\r\n{}", durability("leading", true));
        (it.server(2).keeps_data, it.server(2).extra_info) = (false, durability("following", is_member));
        it.run(5_000);
        assert_eq!(it.server(1).witness_calls > 0, is_member, "{}", it.story());
    }
}

/// The primary restarts before the first hellos. Under a roster, a sender without a seat might belong to a new deployment.
#[test]
fn sentinels_discover_each_other_while_the_primary_is_stale() {
    for (is_durable, are_seated) in [(true, true), (true, false), (false, false)] {
        let mut it = Universe::new(3, &patient(), 6).with_servers(1);
        it.server(1).keys = 100;
        if is_durable {
            it.server(2).extra_info =
                "durability_state:following\r\ndurability_version:1\r\ndurability_member:1\r\n".into();
        }
        it.start_all();
        for node in (0..3).filter(|_| are_seated) {
            let runid = it.sentinel(node, "myid").as_str().expect("a run ID").to_owned();
            it.server(2).witnesses.push(runid);
        }
        let known = |it: &mut Universe| [0, 1, 2].map(|node| it.field(node, "mymaster", "num-other-sentinels"));
        let all = |count: &str| [count; 3].map(|count| Some(count.to_owned()));
        it.run(500);
        assert_eq!(known(&mut it), all("0"));
        it.server(2).keeps_data = true;
        it.stop(1);
        it.server(1).restart_empty();
        it.run(10_000);
        assert!(logged(&it, "has restarted without the data of replica"), "{}", it.story());
        assert_eq!(known(&mut it), all(if are_seated || !is_durable { "2" } else { "0" }), "{}", it.story());
    }
}

/// `INFO` does not list a replica that refuses to sync, and that replica can take over only through its witnesses.
#[test]
fn a_witness_that_was_reset_finds_the_replica_of_a_primary_that_has_lost_its_data() {
    let mut it = Universe::new(1, &patient(), 6).with_servers(1);
    it.server(1).keys = 100;
    it.start_all();
    it.run(500);
    it.server(2).keeps_data = true;
    it.stop(1);
    it.server(1).restart_empty();
    it.sentinel(0, "reset mymaster");
    it.run(3_000);
    assert_eq!(it.field(0, "mymaster", "num-slaves").as_deref(), Some("0"), "{}", it.story());
    it.server(1).extra_info = "durability_state:outside\r\ndurability_version:1\r\n".into();
    it.run(15_000);
    assert_eq!(it.field(0, "mymaster", "num-slaves").as_deref(), Some("1"), "{}", it.story());
}

/// It knows no other Sentinel yet, and believes none that names a stranger. It could fail over alone.
#[test]
fn a_new_sentinel_recognises_an_asynchronous_primary_that_has_restarted_twice() {
    let mut it = with_data(FILE, 6);
    it.server(2).keeps_data = false;
    let (node, begin) = (it.add_sentinel(&FILE.replace("6379 2", "6379 1")), it.now);
    it.start(node);
    it.run_until(1_000, |it| it.heard(node, "+slave", begin).is_some());
    it.run(150);
    it.stop(1);
    (0..2).for_each(|_| it.server(1).restart());
    it.server(1).extra_info = "master_repl_origin:loaded\r\n".to_owned();
    it.run(10_000);
    assert!(it.server(1).watchers.values().any(|watcher| *watcher == node), "{}", it.story());
    assert!(!it.any_heard("+try-failover", begin), "{}", it.story());
}

#[test]
fn a_replayed_hello_of_its_predecessor_adds_no_sentinel() {
    let mut it = with_data(FILE, 6);
    it.publish(1, format!("{},26379,{},0,mymaster,10.0.0.1,6379,0", sentinel_at(0).0, "f".repeat(40)).as_bytes());
    it.run(5_000);
    assert_eq!(
        [0, 1].map(|node| it.field(node, "mymaster", "num-other-sentinels")),
        ["2"; 2].map(|it| Some(it.to_owned()))
    );
}

#[test]
fn a_server_that_rejects_sentinels_and_replicas_is_down() {
    let mut it = with_data(FILE, 5);
    it.stop(1);
    let mut stranger = Server::primary(50);
    stranger.password = Some(b"theirs".to_vec());
    it.servers.insert(server_at(1), stranger);
    it.await_switch("mymaster", 2, 10_000);
    assert!(logged(&it, "rejects our password"));
}

#[test]
fn another_sentinel_at_a_known_address_is_down() {
    let mut it = with_data(FILE, 6);
    it.crash(2);
    it.nodes[2].file = b"port 26379\n".to_vec();
    it.start(2);
    it.run(6_000);
    let at = sentinel_at(2).0.to_string();
    assert!(it.nodes[0].events.iter().any(|(_, name, text)| name == "+sdown" && text.contains(&at)), "{}", it.story());
    assert!(logged(&it, "a Sentinel with another ID answers"));
}

#[test]
fn refused_connections_are_a_death_only_without_a_proxy_and_a_linked_replica() {
    for (proxied, dies, grace, is_early) in [
        (false, true, "", true),
        (true, true, "", false),
        (false, false, "", false),
        (true, true, "sentinel dead-grace-ms 500\n", true),
    ] {
        let mut it = with_data(&(patient() + grace), 7);
        it.server(1).proxied = proxied;
        it.run(11_000);
        match dies {
            true => it.kill(1),
            false => (0..3).for_each(|node| it.refuse(node, 1)),
        }
        it.run(10_000);
        assert_eq!(it.primary_of(0, "mymaster"), Some(host(if is_early { 2 } else { 1 })), "{proxied} {dies}");
        assert_eq!(logged(&it, "counts as down before down-after-milliseconds"), is_early);
    }
}

#[test]
fn a_replica_that_restarts_from_its_aof_is_elected() {
    let mut it = with_data(FILE, 8);
    it.kill(2);
    it.kill(1);
    it.restart(2);
    (it.server(2).history, it.server(2).extra_info) = (vec!["e".repeat(40)], "aof_enabled:1\r\n".to_owned());
    it.await_switch("mymaster", 2, 10_000);
}

#[test]
fn a_primary_that_died_during_tilt_is_replaced_afterwards() {
    let mut it = with_data(&FILE.replace("mymaster 3000", "mymaster 1000"), 9);
    it.clock_skew += 10_000;
    it.run(1_000);
    it.kill(1);
    it.run(25_000);
    it.server(2).extra_info = "master_link_down_since_seconds:29\r\n".to_owned();
    it.await_switch("mymaster", 2, 30_000);
}

#[test]
fn a_member_with_a_forgotten_history_replaces_the_empty_primary() {
    let mut it = with_data(FILE, 10);
    // A former primary that has restarted from its own files, under IDs that no Sentinel has seen.
    it.stop(2);
    it.restart(2);
    let former = it.server(2);
    (former.primary, former.history) = (None, vec!["e".repeat(40), "d".repeat(40)]);
    former.extra_info = "master_repl_origin:loaded\r\n".to_owned();
    it.stop(1);
    it.server(1).restart_empty();
    it.await_switch("mymaster", 2, 5_000);
    it.run(15_000);
    assert_eq!((it.server(1).keys, it.server(2).keys), (100, 100));
}

#[test]
fn writes_to_a_primary_that_returned_empty_win_after_15_seconds() {
    for (uptime, is_replaced) in [(14, true), (15, false)] {
        let mut it = with_data(FILE, 11);
        it.server(2).hung = true;
        it.stop(1);
        it.server(1).restart_empty();
        it.run(10_000);
        (it.server(1).keys, it.server(1).extra_info) = (80, format!("uptime_in_seconds:{uptime}\r\n"));
        it.run(11_000);
        it.wake(2);
        it.run(5_000);
        assert_eq!(it.any_heard("+switch-master", 0), is_replaced, "{}", it.story());
    }
}

#[test]
fn restarted_sentinels_notice_that_a_promoted_primary_has_returned_empty() {
    let mut it = with_data(FILE, 12);
    it.kill(1);
    it.await_switch("mymaster", 2, 10_000);
    it.run(25_000);
    (0..3).for_each(|node| it.crash(node));
    it.stop(2);
    it.server(2).restart_empty();
    it.server(2).extra_info = "uptime_in_seconds:1\r\n".to_owned();
    it.restart(1);
    it.start_all();
    it.await_switch("mymaster", 1, 30_000);
    assert_eq!(it.server(1).keys, 100);
}

#[test]
fn a_reset_sentinel_that_missed_the_failover_follows_its_former_primary() {
    let mut it = with_data(FILE, 30);
    it.sentinel(0, "RESET mymaster");
    it.run_until(1_000, |it| it.field(0, "mymaster", "num-slaves").as_deref() == Some("1"));
    assert_eq!(it.field(0, "mymaster", "num-other-sentinels").as_deref(), Some("0"));
    it.isolate(sentinel_at(0));
    it.kill(1);
    it.run_until(20_000, |it| it.server(2).primary.is_none());
    it.run(5_000);
    // After a restart the successor shows neither the old history nor that Sentinel.
    it.stop(2);
    it.restart(2);
    it.server(2).extra_info = "master_repl_origin:loaded\r\n".to_owned();
    it.server(2).watchers.clear();
    it.run(5_000);
    it.heal();
    (1..3).for_each(|other| it.cut(sentinel_at(0), sentinel_at(other)));
    it.run_until(30_000, |it| {
        // Like Valkey, it lists no Sentinels. The one that was reset would recognise those that it has dropped.
        it.server(2).watchers.clear();
        it.heard(0, "+foreign", 0).is_some()
    });
    it.heal();
    it.restart(1);
    it.await_switch("mymaster", 2, 60_000);
}

/// The primary of another deployment, whose Sentinel it lists.
fn neighbor(number: u8) -> Server {
    let mut server = Server::primary(number);
    server.keys = 7;
    server.watchers.insert("f".repeat(40), 0);
    server
}

#[test]
fn restarted_sentinels_recognize_another_deployments_primary() {
    let mut it = with_data(FILE, 13);
    (0..3).for_each(|node| it.crash(node));
    it.stop(1);
    it.servers.insert(server_at(1), neighbor(50));
    it.start_all();
    it.await_switch("mymaster", 2, 20_000);
    it.run(30_000);
    assert!(it.server(1).orders.is_empty() && it.server(1).watchers.len() == 1, "{}", it.story());
    assert_eq!((it.server(1).keys, it.server(2).keys), (7, 100));
}

#[test]
fn a_former_primary_at_the_primarys_address_waits_for_its_silent_successor() {
    let mut it = with_data(FILE, 14);
    it.kill(1);
    it.await_switch("mymaster", 2, 10_000);
    it.server(2).offset += 500;
    it.run(11_000);
    // The successor moves to the address of the former primary, which restarts at the successor's.
    swap(&mut it);
    it.server(1).hung = true;
    it.restart(2);
    it.run(2_000);
    it.wake(1);
    it.await_switch("mymaster", 1, 10_000);
}

/// Servers 1 and 2 exchange their addresses.
fn swap(it: &mut Universe) {
    let (one, other) = (it.server(1).clone(), it.server(2).clone());
    for (number, server) in [(1, other), (2, one)] {
        it.stop(number);
        it.servers.insert(server_at(number), server);
    }
}

#[test]
fn the_last_replica_is_promoted_at_the_primarys_address() {
    let mut it = with_data(FILE, 15);
    it.server(2).extra_info = "uptime_in_seconds:3600\r\n".to_owned();
    it.stop(1);
    it.server(1).restart_empty();
    swap(&mut it);
    it.run_until(120_000, |it| it.server(1).primary.is_none() && it.server(2).primary == Some(server_at(1)));
    assert_eq!(it.server(1).keys, 100);
}

#[test]
fn a_member_that_restarted_empty_is_no_stranger_after_the_primary_has_had_its_address() {
    let mut it = with_data(FILE, 16);
    it.kill(1);
    it.await_switch("mymaster", 2, 10_000);
    it.server(1).restart_empty();
    it.run(2_000);
    it.server(1).extra_info = "uptime_in_seconds:60\r\n".to_owned();
    swap(&mut it);
    it.run(150);
    swap(&mut it);
    it.run_until(60_000, |it| it.server(1).primary.is_some() || it.server(2).primary.is_some());
    assert!(!it.any_heard("+foreign", 0), "{}", it.story());
}

#[test]
fn the_primarys_own_address_is_not_added_as_a_replica() {
    let mut it = with_data(FILE, 17);
    it.server(1).extra_info = "slave1:ip=10.0.0.1,port=6379,state=online,offset=1,lag=0\r\n".to_owned();
    it.run(15_000);
    assert_eq!(it.field(0, "mymaster", "num-slaves").as_deref(), Some("1"));
}

#[test]
fn a_former_primary_is_converted_when_replies_arrive_in_the_same_millisecond() {
    let mut it = with_data(FILE, 18);
    it.kill(1);
    it.await_switch("mymaster", 2, 10_000);
    it.run(5_000);
    it.latency = 0;
    it.restart(1);
    it.run_until(21_000, |it| it.server(1).primary == Some(server_at(2)));
}

#[test]
fn a_primary_that_restarted_twice_is_replaced_only_if_its_chain_shows_a_loss() {
    for (offset, has_chain, is_replaced) in [(100, true, false), (99, true, true), (99, false, false)] {
        let mut it = with_data(&patient(), 19);
        it.stop(1);
        it.server(1).restart();
        it.server(1).offset = offset;
        it.server(1).extra_info = format!("master_repl_origin:loaded\r\nsecond_repl_offset:{}\r\n", offset + 1);
        let [second, first] = [0, 1].map(|at| it.server(1).history[at].clone());
        it.restart(1);
        let chain = format!("master_repl_history:{},{second}:{offset},{first}:{offset}\r\n", it.server(1).history[0]);
        it.server(1).extra_info += if has_chain { &chain } else { "" };
        it.run(5_000);
        assert_eq!(it.any_heard("+switch-master", 0), is_replaced, "{}", it.story());
    }
}

#[test]
fn a_durable_replica_at_the_primarys_address_keeps_its_witnesses() {
    let mut it = with_data(&patient(), 20);
    for (number, state) in [(1, "leading"), (2, "following")] {
        let durability = format!("durability_state:{state}\r\ndurability_version:1\r\ndurability_member:1\r\n");
        it.server(number).extra_info = format!("uptime_in_seconds:3600\r\n{durability}");
    }
    it.run(12_000);
    it.stop(1);
    swap(&mut it);
    it.kill(2);
    // A durable replica keeps its role until its witnesses have agreed.
    it.server(1).stays_replica = true;
    it.run(5_000);
    assert!(logged(&it, "a replica answers at its address"), "{}", it.story());
    let calls = it.server(1).witness_calls;
    it.run_until(2_000, |it| it.server(1).witness_calls > calls);
    assert!(it.server(1).primary.is_some() && !it.any_heard("+switch-master", 0), "{}", it.story());
}

#[test]
fn a_failover_adopts_the_server_that_the_roster_has_chosen() {
    let mut it = Universe::new(3, FILE, 23).with_servers(2);
    let part = |state: &str| format!("durability_state:{state}\r\ndurability_version:1\r\ndurability_member:1\r\n");
    for (number, state) in [(1, "leading"), (2, "following"), (3, "following")] {
        (it.server(number).keys, it.server(number).extra_info) = (100, part(state));
    }
    it.start_all();
    it.settle("mymaster");
    it.kill(1);
    (it.server(3).primary, it.server(3).extra_info) = (None, part("taking-over"));
    it.run_until(60_000, |it| it.any_heard("+switch-master", 0));
    assert!(it.server(2).primary.is_some() && it.server(3).primary.is_none(), "{}", it.story());
}

#[test]
fn reset_keeps_a_running_replica_that_has_taken_over_under_the_roster() {
    for (state, is_stopped, is_kept) in [("leading", false, true), ("leading", true, false), ("off", false, false)] {
        let mut it = with_data(&patient(), 22);
        it.server(2).primary = None;
        it.server(2).extra_info =
            format!("durability_state:{state}\r\ndurability_version:1\r\ndurability_member:1\r\n");
        let role = |it: &mut Universe| it.replica_field(0, "mymaster", "10.0.0.2:6379", "role-reported");
        it.run_until(12_000, |it| role(it).as_deref() == Some("master"));
        if is_stopped {
            it.kill(2);
            it.run(100);
        }
        it.sentinel(0, "RESET mymaster");
        it.run(1_000);
        assert_eq!(role(&mut it).is_some(), is_kept, "{state}, stopped: {is_stopped}\n{}", it.story());
    }
}

#[test]
fn a_replica_that_refuses_another_server_proves_nothing_about_the_primary() {
    let mut it = Universe::new(3, FILE, 21).with_servers(2);
    it.server(1).keys = 100;
    it.start_all();
    it.settle("mymaster");
    (0..3).for_each(|node| it.crash(node));
    // A failover has left it out, and it still points at the former primary.
    let left_out = it.server(3);
    (left_out.primary, left_out.history) = (Some(server_at(2)), vec!["e".repeat(40)]);
    left_out.extra_info = "master_sync_refused:1\r\n".to_owned();
    it.start_all();
    it.run(20_000);
    assert!(!it.any_heard("+switch-master", 0), "{}", it.story());
}

#[test]
fn the_last_replica_is_promoted_after_it_has_restarted_at_the_primarys_address() {
    let mut it = with_data(FILE, 22);
    it.stop(1);
    it.server(1).restart_empty();
    swap(&mut it);
    it.restart(1);
    it.server(2).hung = true;
    it.run_until(120_000, |it| it.server(1).primary.is_none());
    assert_eq!(it.server(1).keys, 100);
}

#[test]
fn a_promotion_is_not_repeated_to_another_replica_at_the_chosen_address() {
    let mut it = Universe::new(3, FILE, 23).with_servers(2);
    it.start_all();
    it.settle("mymaster");
    it.kill(1);
    it.server(2).offset += 500;
    it.server(2).loses_orders = 100;
    it.run_until(10_000, |it| it.any_heard("+failover-state-wait-promotion", 0));
    let (chosen, other) = (it.server(2).clone(), it.server(3).clone());
    for (number, server) in [(2, other), (3, chosen)] {
        it.stop(number);
        it.servers.insert(server_at(number), server);
    }
    it.server(3).loses_orders = 0;
    it.await_switch("mymaster", 3, 30_000);
    assert!(!it.server(2).orders.contains(&"no one".to_owned()), "{}", it.story());
}

#[test]
fn restarted_sentinels_do_not_promote_a_replica_that_has_never_synced() {
    let mut it = with_data(FILE, 24);
    (0..3).for_each(|node| it.crash(node));
    it.kill(1);
    it.stop(2);
    it.server(2).restart_empty();
    it.server(2).primary = Some(server_at(1));
    it.start_all();
    it.run(15_000);
    assert!(it.any_heard("+elected-leader", 0) && !it.any_heard("+selected-slave", 0), "{}", it.story());
}

#[test]
fn a_new_server_at_a_replicas_address_is_converted_only_if_it_has_no_keys() {
    for keys in [0, 7] {
        let mut it = with_data(FILE, 30);
        it.stop(2);
        it.servers.insert(server_at(2), Server::primary(50));
        it.server(2).keys = keys;
        it.run(60_000);
        assert_eq!(it.server(2).orders.is_empty(), keys > 0, "{}", it.story());
    }
}

/// A group whose replica is known as `db`.
fn with_named_replica(seed: u64) -> Universe {
    let file = format!(
        "sentinel resolve-hostnames yes\nsentinel announce-hostnames yes\n{FILE}sentinel known-replica mymaster db 6379\n"
    );
    let mut it = Universe::new(3, &file, seed).with_servers(1);
    it.hosts.insert(b"db".to_vec(), server_at(2).0);
    it.server(1).hung = true;
    it.start_all();
    it.run(500);
    it.wake(1);
    it.settle("mymaster");
    it
}

#[test]
fn a_name_is_followed_while_another_server_answers_at_its_old_address() {
    let mut it = with_named_replica(31);
    it.stop(2);
    it.hosts.clear();
    it.servers.insert(server_at(2), Server::primary(50));
    it.run(60_000);
    assert!(it.server(2).orders.is_empty(), "its name does not lead there");
    it.servers.insert(server_at(4), Server::primary(4));
    it.hosts.insert(b"db".to_vec(), server_at(4).0);
    it.run_until(30_000, |it| it.server(4).primary == Some(server_at(1)));
    assert!(it.server(2).orders.is_empty());
}

#[test]
fn a_dns_outage_does_not_prevent_a_failover() {
    let mut it = with_named_replica(32);
    it.hosts.clear();
    it.run(20_000);
    assert!(!it.any_heard("+sdown", 0), "{}", it.story());
    it.kill(1);
    it.run_until(20_000, |it| it.server(2).primary.is_none());
}

#[test]
fn a_durable_replica_that_dials_a_dead_server_is_redirected_unless_it_knows_a_later_roster() {
    for (version, is_redirected) in [(3, true), (5, false)] {
        let mut it = Universe::new(3, &FILE.replace("10000", "180000"), 23).with_servers(2);
        it.start_all();
        it.settle("mymaster");
        for (number, state, version) in [(1, "leading", 4), (2, "following", version)] {
            it.server(number).extra_info =
                format!("durability_state:{state}\r\ndurability_version:{version}\r\ndurability_member:1\r\n");
        }
        it.kill(3);
        it.server(2).primary = Some(server_at(3));
        it.run(25_000);
        assert_eq!(it.server(2).primary == Some(server_at(1)), is_redirected, "{}", it.story());
    }
}

#[test]
fn of_two_servers_that_follow_each_other_the_one_with_more_data_is_promoted() {
    for (keys, best, other) in [([100, 0], 1, 2), ([0, 100], 2, 1), ([100, 10], 1, 2), ([10, 100], 2, 1)] {
        let mut it = Universe::new(3, FILE, 31).with_servers(1);
        it.server(1).primary = Some(server_at(2));
        it.server(1).extra_info = "slave0:ip=10.0.0.2,port=6379,state=refuses,offset=0,lag=0\r\n".to_owned();
        for (number, keys) in [1, 2].into_iter().zip(keys) {
            let server = it.server(number);
            (server.keys, server.offset) = (keys, keys);
            server.extra_info += "master_link_down_since_seconds:3600\r\n";
        }
        it.start_all();
        it.run_until(60_000, |it| it.server(1).primary.is_none() || it.server(2).primary.is_none());
        it.run(30_000);
        let primaries = (it.server(best).primary, it.server(other).primary);
        assert_eq!(primaries, (None, Some(server_at(best))), "{keys:?}: {}", it.story());
    }
}

#[test]
fn a_replica_that_starts_after_its_stale_primary_was_replaced_is_found_behind_that() {
    for (delay_ms, primary) in [(0, 2), (150_000, 1)] {
        let mut it = with_data(FILE, 32);
        it.stop(1);
        it.server(1).restart_empty();
        it.await_switch("mymaster", 2, 3_000);
        it.run(delay_ms);
        it.servers.insert(server_at(3), Server::replica(3, server_at(1)));
        it.server(1).extra_info = "slave0:ip=10.0.0.3,port=6379,state=online,offset=0,lag=0\r\n".to_owned();
        it.run(60_000);
        let followed = it.server(3).primary;
        assert_eq!(followed, Some(server_at(primary)), "{}", it.story());
    }
}
