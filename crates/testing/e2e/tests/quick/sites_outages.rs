//! Active-active sites while a peer is away, and when it returns.

use std::time::{Duration, Instant};

use e2e::{Server, ports, wait};

use crate::support::http;
use crate::support::sites::{Sites, pass_deadlines, words};

fn for_each(server: &Server, count: usize, line: impl Fn(usize) -> String) {
    let commands: Vec<Vec<String>> = Vec::from_fn(count, |n| line(n).split(' ').map(str::to_owned).collect());
    server.connect().pipeline(&commands).unwrap().iter().for_each(|reply| assert!(!reply.is_error(), "{reply}"));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn both_sides_of_a_partition_bound_their_backlogs_and_revive_nothing() {
    let Some(sites) = Sites::start(2, &["--site-backlog-size", "4kb"]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    for_each(eu, 400, |n| format!("SET k{n} v"));
    us.run("INCRBY counter 10");
    sites.sync();
    sites.cut();
    eu.run("DEL counter");
    us.run("INCRBY counter 5");
    for (at, server) in sites.servers.iter().enumerate() {
        for_each(server, 100, |n| format!("SET new{at}:{n} v"));
        for_each(server, 200, |n| format!("DEL k{}", 2 * n + at));
    }
    wait::until("collected tombstones", || {
        [eu, us].iter().all(|it| it.info("site_tombstones").parse::<u32>().unwrap() < 50)
    });
    sites.heal();
    assert_eq!(["KEYS k*", "GET counter", "DBSIZE"].map(|line| words(eu, line)), ["", "5", "201"]);
}

#[test]
fn keys_that_an_absent_peer_never_had_expire_and_others_do_not_join_a_new_key() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    eu.run("SADD tokens shared");
    sites.sync();
    sites.cut();
    ["SADD tokens old", "PEXPIRE tokens 1"].iter().for_each(|line| drop(eu.run(line)));
    eu.run("SET session v PX 2");
    wait::until("a freed key", || words(eu, "DBSIZE") == "1");
    ["DEL tokens", "SADD tokens new", "EXPIRE tokens 900"].iter().for_each(|line| drop(us.run(line)));
    sites.heal();
    assert_eq!(words(eu, "SMEMBERS tokens"), "new");
}

#[test]
fn a_write_after_a_missed_deadline_survives_as_it_would_a_delete() {
    const TYPES: &[[&str; 3]] = &[
        ["INCRBY K 100", "INCRBY K 5", "GET K"],
        ["SET K old", "APPEND K new", "GET K"],
        ["HSET K old 1", "HSET K new 2", "HKEYS K"],
        ["HSET K f 100", "HINCRBY K f 5", "HVALS K"],
        ["SADD K old", "SADD K new", "SMEMBERS K"],
        ["ZADD K 1 old", "ZADD K 2 new", "ZRANGE K 0 -1"],
        ["RPUSH K old", "RPUSH K new", "LRANGE K 0 -1"],
    ];
    let Some(sites) = Sites::start(3, &[]) else { return };
    let [eu, us, _] = &sites.servers[..] else { unreachable!() };
    let run = |server: &Server, step: &dyn Fn(&[&str; 3]) -> String, group: &str| -> Vec<String> {
        let lines = TYPES.iter().enumerate().map(|(at, row)| step(row).replace(" K", &format!(" {group}{at}")));
        lines.map(|line| words(server, &line)).collect()
    };
    for group in ["expired", "deleted", "early"] {
        run(eu, &|row| row[0].into(), group);
    }
    sites.sync();
    sites.cut();
    run(us, &|row| row[1].into(), "early");
    run(eu, &|_| "DEL K".into(), "deleted");
    run(eu, &|_| "PEXPIRE K 50".into(), "early");
    pass_deadlines(eu, || drop(run(eu, &|_| "PEXPIRE K 50".into(), "expired")));
    assert_eq!(run(eu, &|_| "EXISTS K".into(), "expired"), ["0"; TYPES.len()]);
    for group in ["expired", "deleted"] {
        run(us, &|row| row[1].into(), group);
    }
    (0..3).for_each(|from| sites.route(from, |_| false));
    for server in &sites.servers {
        wait::until("the later writes, and only those", || {
            run(server, &|_| "EXISTS K".into(), "expired").iter().all(|it| it == "1")
                && run(server, &|_| "EXISTS K".into(), "early").iter().all(|it| it == "0")
                && run(server, &|row| row[2].into(), "expired") == run(server, &|row| row[2].into(), "deleted")
        });
    }
    wait::until("deleted keys", || sites.servers.iter().all(|it| words(it, "DBSIZE") == (2 * TYPES.len()).to_string()));
    sites.sync();
}

#[test]
fn increments_count_by_their_time_in_keys_and_in_fields() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    let [eu, us] = &sites.servers[..] else { unreachable!() };
    ["INCR early", "HSET h early 5 late 5"].iter().for_each(|line| drop(eu.run(line)));
    sites.sync();
    sites.cut();
    for_each(us, 4, |n| ["INCR early", "HINCRBY h early 1"][n % 2].into());
    eu.run("PEXPIRE early 50");
    pass_deadlines(eu, || drop(eu.run("HPEXPIRE h 50 FIELDS 2 early late")));
    assert_eq!(words(eu, "HKEYS h"), "");
    us.run("HINCRBY h late 30");
    sites.route(1, |_| false);
    us.run("SITE WAIT 0");
    sites.route(0, |_| false);
    for server in [eu, us] {
        wait::until("only the late increment", || words(server, "HLEN h") == "1" && words(server, "DBSIZE") == "1");
        assert_eq!(words(server, "HGETALL h"), "late 30");
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_peer_that_was_removed_brings_nothing_back() {
    let Some(sites) = Sites::start(2, &["--site-settle-time", "0"]) else { return };
    let eu = &sites.servers[0];
    sites.servers.iter().enumerate().for_each(|(at, server)| drop(server.run(&format!("SET k{at} v"))));
    sites.sync();
    ["CONFIG SET site-peers \"\"", "DEL k0 k1"].iter().for_each(|line| drop(eu.run(line)));
    eu.wait_for_info("site_unsettled", "0");
    sites.heal();
    assert_eq!(words(eu, "DBSIZE"), "0");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn an_emptied_site_is_not_ready_until_it_has_its_data() {
    let Some(mut sites) = Sites::start(2, &[]) else { return };
    let port = ports::claim();
    sites.servers[0].run("SET owner first");
    sites.servers[0].run("CONFIG SET site-peers \"\"");
    sites.servers[1].add_arguments(&["--metrics-port", &port.to_string()]);
    sites.servers[1].kill_and_restart();
    let (us, is_ready) = (&sites.servers[1], || !http::get(port, "/readyz").contains("has not received its data"));
    us.wait_for_info("site_state", "unconfirmed");
    assert!(!is_ready());
    sites.route(0, |_| true);
    us.wait_for_info("site_state", "refilling");
    assert!(us.run("SETNX owner second").to_string().contains("LOADING") && !is_ready());
    us.run("CONFIG SET site-serve-stale-data yes");
    assert_eq!(words(us, "DBSIZE"), "0");
    us.run("CONFIG SET site-serve-stale-data no");
    sites.heal();
    assert_eq!((words(us, "GET owner"), is_ready()), ("first".into(), true));
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn a_restarted_site_serves_only_when_it_has_caught_up_with_a_reachable_peer() {
    let Some(mut sites) = Sites::start(2, &["--appendonly", "yes"]) else { return };
    sites.servers[0].run("SET token valid");
    sites.sync();
    sites.servers[1].shut_down("SAVE");
    sites.route(0, |_| true);
    sites.servers[0].run("DEL token");
    let started = Instant::now();
    sites.servers[1].boot();
    let us = &sites.servers[1];
    let reply = us.run("GET token").to_string();
    // On a slow machine the site may have given up on its peer, which it does after two seconds at the earliest.
    assert!(reply.contains("LOADING") || started.elapsed() >= Duration::from_secs(2), "{reply}");
    sites.route(0, |_| false);
    us.wait_for_info("site_state", "serving");
    sites.sync();
    assert_eq!(words(us, "EXISTS token"), "0");

    sites.servers[0].kill();
    sites.servers[1].kill_and_restart();
    sites.servers[1].connect().expect("SET alone v", "OK");
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn the_lag_of_a_hot_key_grows() {
    let Some(sites) = Sites::start(2, &[]) else { return };
    sites.cut();
    wait::until("a lag of half a second", || {
        for_each(&sites.servers[0], 100, |_| "INCR hot".into());
        let link = sites.servers[0].info("site_peer_s1");
        link.split(',').find_map(|part| part.strip_prefix("lag_ms=")).unwrap().parse::<u32>().unwrap() > 500
    });
}

#[test]
fn the_links_stay_down_after_writes_of_a_primary_without_the_site_name() {
    let Some(sites) = Sites::start(2, &["--repl-diskless-sync-delay", "0"]) else { return };
    let eu = &sites.servers[0];
    let plain = Server::start(&["--replicaof", "127.0.0.1", &eu.port().to_string()]);
    wait::until("an online replica", || words(eu, "INFO replication").contains("state=online"));
    eu.connect().expect("FAILOVER", "OK");
    plain.wait_for_info("role", "master");
    plain.run("SET k v");
    wait::until("the write", || words(eu, "EXISTS k") == "1" && eu.info("master_failover_state") == "no-failover");
    eu.connect().expect("REPLICAOF NO ONE", "OK");
    wait::until("the reason", || eu.info("site_peer_s1").contains("primary without site-name"));
}
