//! Groups as their administrators treat them: a primary is restarted, or dies and comes back; a node is added and gets slots at
//! once, under load.

use e2e::load::{Endpoint, Job, Load, keys};
use e2e::sentinels::field;
use e2e::{Builder, Connection, Group, Program, Server, cluster, wait};

/// A primary with an append-only file and a replica, and three Sentinels of this program. `None` when a peer is under test: it takes
/// writes that it will lose.
fn start(sentinels: &Program, down_after_ms: u32, sentinel_config: &str) -> Option<Group> {
    e2e::rubellite_only!("a peer does not ask whether it still leads");
    let builder = Builder::ours().config("appendonly yes").failure_timeout_ms(down_after_ms);
    let group = builder.sentinel_programs(std::slice::from_ref(sentinels)).sentinel_config(sentinel_config).group(1, 3);
    group.servers[0].wait_for_info("sentinel_guard", "ready");
    Some(group)
}

#[test]
fn a_primary_that_is_restarted_stays_the_primary() {
    let Some(mut group) = start(&Program::ours(), 30_000, "") else { return };
    group.servers[0].connect().expect("SET before 1", "OK");
    group.servers[0].signal("TERM");
    group.servers[0].wait_for_end();
    // For longer than a death would have to last.
    wait::until("the Sentinels to miss it for a while", || {
        group.sentinels.iter().all(|one| field(one, "last-ok-ping-reply").parse::<u64>().is_ok_and(|ms| ms > 3000))
    });
    group.servers[0].boot();
    group.servers[0].connect().expect("SET after 2", "OK");
    assert_eq!(group.primary(), 0);
    let log: String = group.sentinels.iter().map(Server::log).collect();
    assert!(!log.contains("+sdown master") && !log.contains("+try-failover"), "{log}");
    // The next one dies, and is replaced long before the thirty seconds are over.
    group.servers[0].wait_for_info("sentinel_guard", "ready");
    group.servers[1].wait_for_sync();
    let told = |sentinel: &Server| field(sentinel, "flags") == "master" && field(sentinel, "num-slaves") == "1";
    wait::until("all links to stand again", || group.sentinels.iter().all(told));
    wait::until("all to have heard that it keeps guard", || {
        group
            .sentinels
            .iter()
            .map(|sentinel| sentinel.run("SENTINEL INFO-CACHE myprimary").to_string())
            .all(|info| info.contains("sentinel_guard:ready") && info.contains("lport="))
    });
    group.servers[0].kill();
    assert_eq!(group.wait_for_successor(0), 1);
}

#[test]
fn a_primary_that_died_and_is_back_at_once_goes_on() {
    for sentinels in [Program::ours()].into_iter().chain(Program::peers()) {
        // On a busy machine a start takes longer than the second that our Sentinels give a dead process.
        let grace = if sentinels.is_rubellite() { "sentinel dead-grace-ms 20000" } else { "" };
        let Some(mut group) = start(&sentinels, 30_000, grace) else { return };
        group.servers[0].connect().expect("SET before 1", "OK");
        group.servers[0].kill_and_restart();
        group.servers[0].connect().expect("SET after 2", "OK");
        group.servers[0].wait_for_info("sentinel_guard", "ready");
        assert_eq!(group.servers[0].run("MGET before after").to_string(), "1) \"1\"\n2) \"2\"");
        assert_eq!(group.primary(), 0);
    }
}

#[test]
fn a_primary_that_was_replaced_takes_no_write_that_it_would_lose() {
    for sentinels in [Program::ours()].into_iter().chain(Program::peers()) {
        let Some(mut group) = start(&sentinels, 2_000, "") else { return };
        let mut client = group.servers[0].connect();
        client.expect("SET before 1", "OK");
        // For writes of this very connection.
        client.expect("WAIT 1 0", "(integer) 1");
        group.servers[0].kill();
        assert_eq!(group.wait_for_successor(0), 1);
        group.servers[0].boot();
        // Reads are served while it waits for the Sentinels' word.
        assert_eq!(group.servers[0].read("GET before").to_string(), "\"1\"");
        let mut client = Connection::open(group.servers[0].port()).expect("it listens");
        let answer = client.call(&["SET", "after", "2"]).map(|reply| reply.to_string());
        assert!(answer.as_ref().is_err() || answer.as_ref().is_ok_and(|text| text.contains("READONLY")), "{answer:?}");
        group.servers[0].wait_for_info("role", "slave");
        group.servers[0].wait_for_sync();
        assert_eq!(group.servers[0].read("MGET before after").to_string(), "1) \"1\"\n2) (nil)");
    }
}

#[test]
fn a_primary_that_returns_without_its_files_follows_its_replica() {
    for sentinels in [Program::ours()].into_iter().chain(Program::peers()) {
        let Some(mut group) = start(&sentinels, 2_000, "") else { return };
        let mut client = group.servers[0].connect();
        client.expect("SET before 1", "OK");
        client.expect("WAIT 1 0", "(integer) 1");
        wait::until("a hello on the replica", || group.servers[1].run("INFO").text().contains("sentinel_watcher0"));
        group.servers[0].kill();
        std::fs::remove_dir_all(group.servers[0].file("appendonlydir")).expect("it has an AOF");
        std::fs::remove_file(group.servers[0].file(&format!("sentinels-{}.conf", group.servers[0].port())))
            .expect("a file");
        group.servers[0].boot();
        group.servers[0].wait_for_info("role", "slave");
        group.servers[0].wait_for_sync();
        assert_eq!(group.servers[0].read("GET before").to_string(), "\"1\"");
    }
}

#[test]
fn a_primary_that_fails_before_the_first_sync_keeps_its_snapshot() {
    e2e::rubellite_only!("Redis Sentinel promotes an empty replica");
    let builder = Builder::ours()
        .config("save 3600 1\nrepl-diskless-sync-delay 3600")
        .failure_timeout_ms(2_000)
        .sentinel_config("sentinel failover-timeout myprimary 3000");
    let mut primary = builder.server();
    primary.connect().expect("SET before 1", "OK");
    primary.connect().expect("SAVE", "OK");
    let replica = builder.server();
    replica.connect().expect(&format!("REPLICAOF 127.0.0.1 {}", primary.port()), "OK");
    primary.wait_for_info("connected_slaves", "1");
    let sentinel = builder.sentinel_of(&primary, 1);
    wait::until("the Sentinel to know the replica", || field(&sentinel, "num-slaves") == "1");
    primary.kill();
    // In a cache, the second attempt promotes the replica.
    wait::until("three attempts", || {
        assert_eq!(replica.info("role"), "slave");
        sentinel.log().matches("run SENTINEL FAILOVER myprimary FORCE").count() >= 3
    });
    primary.boot();
    primary.connect().expect("CONFIG SET repl-diskless-sync-delay 0", "OK");
    replica.wait_for_sync();
    replica.connect().expect("GET before", "\"1\"");
}

#[test]
fn a_primary_that_was_paused_and_replaced_acknowledges_no_write() {
    let Some(group) = start(&Program::ours(), 2_000, "") else { return };
    let mut client = group.servers[0].connect();
    client.expect("SET before 1", "OK");
    group.servers[0].signal("STOP");
    assert_eq!(group.wait_for_successor(0), 1);
    group.servers[0].signal("CONT");
    let answer = client.call(&["SET", "after", "2"]).map(|reply| reply.to_string());
    assert!(answer.as_ref().is_err() || answer.as_ref().is_ok_and(|text| text.contains("READONLY")), "{answer:?}");
}

#[test]
fn a_manual_failover_works_under_a_pause_and_without_masterauth() {
    let Some(group) = start(&Program::ours(), 60_000, "") else { return };
    let (mut old, mut new) = (group.servers[0].connect(), group.servers[1].connect());
    old.expect("SET before 1", "OK");
    // The primary has no credentials with which it could ask the replica to take over.
    new.expect("ACL SETUSER default -psync", "OK");
    old.expect("CLIENT PAUSE 600000 WRITE", "OK");
    wait::until("a blocked hello from each Sentinel", || group.servers[0].info("blocked_clients") == "3");
    wait::until("the failover to begin", || group.sentinels[0].run("SENTINEL FAILOVER myprimary").to_string() == "OK");
    assert_eq!(group.wait_for_successor(0), 1);
    group.servers[0].wait_for_info("role", "slave");
    group.servers[0].wait_for_info("paused_actions", "none");
    assert_eq!(group.servers[1].read("GET before").to_string(), "\"1\"");
}

#[test]
fn slots_are_moved_to_a_node_as_soon_as_it_was_added() {
    let nodes = Builder::ours().failure_timeout_ms(5000).nodes(4);
    let [first, second, third, new] = [0, 1, 2, 3].map(|index| nodes[index].address());
    let manage = |line: String| {
        let printed = cluster::must(&format!("{line} --cluster-yes"));
        assert!(!printed.contains("***"), "{line}: {printed}");
    };
    manage(format!("create {first} {second} {third}"));
    // No waiting: what the manager has made serves when it says so.
    let mut load = Load::start(Endpoint::servers(&nodes[..3]), [Job::append(keys("key", 2000))]);
    manage(format!("add-node {new} {first}"));
    manage(format!("rebalance {first} --cluster-use-empty-masters"));
    assert!(nodes[0].run("CLUSTER INFO").text().contains("cluster_size:4"));
    load.finish();
    // Packets from before the last move may reach a node after the manager's word.
    cluster::wait_for_agreement(&nodes);
    manage(format!("check {new}"));
}

#[test]
fn the_status_of_a_primary_names_a_replica_and_a_sentinel_that_are_down() {
    let Some(mut group) = start(&Program::ours(), 30_000, "") else { return };
    let port = group.servers[0].port().to_string();
    let status = || crate::support::doctor::run(&["status", &port]).unwrap();
    wait::until("a whole deployment", || status().0 == 0);
    group.servers[1].kill();
    group.sentinels[2].kill();
    let down = [&group.servers[1], &group.sentinels[2]].map(|it| format!("{}, which the Sentinels list", it.address()));
    wait::until("both in the verdict", || matches!(status(), (1, text) if down.iter().all(|it| text.contains(it))));
}

#[test]
fn the_idle_timeout_spares_a_silent_sentinel() {
    let Some(group) = start(&Program::ours(), 30_000, "") else { return };
    let links = || group.servers[0].run("CLIENT LIST").text().matches("-cmd ").count();
    wait::until("all hellos", || group.servers[0].run("INFO").text().contains("sentinel_watcher2"));
    group.sentinels.iter().for_each(|it| it.signal("STOP"));
    let mut idle = group.servers[0].connect();
    idle.expect("CLIENT SETNAME idler", "OK");
    idle.expect("CONFIG SET timeout 1", "OK");
    wait::until("the timeout", || !group.servers[0].run("CLIENT LIST").text().contains("name=idler"));
    assert_eq!(links(), 3);
    group.sentinels.iter().for_each(|it| it.signal("CONT"));
}
