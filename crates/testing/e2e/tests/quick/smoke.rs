//! Each topology starts, serves a client and changes its primary. Failovers are requested, so no test waits for a failure timeout.

use std::time::{Duration, Instant};

use e2e::cluster::{self, Client, Cluster};
use e2e::wait::{self, PATIENCE};
use e2e::{Program, Server, dataset};

/// A primary with one key, and a replica that has it.
fn primary_and_replica() -> (Server, Server) {
    let primary = Server::start(&[]);
    primary.connect().expect("SET before sync", "OK");
    let replica = Server::start(&["--replicaof", "127.0.0.1", &primary.port().to_string()]);
    replica.wait_for_info("master_link_status", "up");
    replica.connect().expect("GET before", "\"sync\"");
    (primary, replica)
}

/// Waits until the two have swapped roles, and checks that a write reaches the old primary.
fn assert_swapped(old: &Server, new: &Server) {
    new.wait_for_info("role", "master");
    old.wait_for_info("master_port", &new.port().to_string());
    old.wait_for_info("master_link_status", "up");
    // A Sentinel disconnects the clients of a server whose role it changes, so these commands are retried.
    assert_eq!(new.read("SET after failover").to_string(), "OK");
    wait::until("the write to be replicated", || old.read("GET after").to_string() == "\"failover\"");
    assert_eq!(new.read("GET before").to_string(), "\"sync\"");
}

#[test]
fn a_server_keeps_a_write_across_a_crash() {
    let mut server = Server::start(&["--appendonly", "yes", "--appendfsync", "always"]);
    let mut client = server.connect();
    client.expect("SET key value", "OK");
    server.kill_and_restart();
    assert!(client.call(&["PING"]).is_err(), "the old connection must be gone");
    assert_eq!(server.cli(&["GET", "key"]).stdout, "value\n");
    assert!(server.shut_down("NOSAVE").success());
}

#[test]
fn a_replica_syncs_reconnects_and_takes_over() {
    let (primary, replica) = primary_and_replica();
    primary.connect().expect("CLIENT KILL TYPE replica", "(integer) 1");
    dataset::fill(&primary);
    dataset::wait_until_equal(&primary, &replica);
    assert_eq!(primary.info("sync_full"), "1", "the reconnect is a partial resync");
    primary.connect().expect("FAILOVER", "OK");
    assert_swapped(&primary, &replica);
}

#[test]
fn sentinels_discover_each_other_and_fail_over_on_request() {
    let (primary, replica) = primary_and_replica();
    let text = format!(
        "bind 127.0.0.1\nport PORT\nsentinel monitor group 127.0.0.1 {} 2\nsentinel down-after-milliseconds group 600000\n",
        primary.port()
    );
    let sentinels = [(); 3].map(|()| Server::sentinel(&Program::ours(), &text));
    for sentinel in &sentinels {
        wait::until("the group to be discovered", || sentinel.info("master0").contains("slaves=1,sentinels=3"));
    }
    wait::until("the failover to start", || !sentinels[0].run("SENTINEL FAILOVER group").is_error());
    for sentinel in &sentinels {
        let port = || sentinel.run("SENTINEL GET-MASTER-ADDR-BY-NAME group").items()[1].text();
        wait::until("every Sentinel to report the new primary", || port() == replica.port().to_string());
    }
    assert_swapped(&primary, &replica);
}

#[test]
fn a_cluster_redirects_replicates_and_fails_over_on_request() {
    let nodes = (0..6).map(|_| cluster::node(&Program::ours(), None, Duration::from_secs(15))).collect();
    let cluster = Cluster::create(nodes, 1);
    let primary = &cluster.nodes[0];
    let mut client = Client::of([primary]).patient();
    let keys: Vec<String> = (0..30).map(|n| format!("key:{n}")).collect();
    keys.iter().for_each(|key| client.set(key, key, PATIENCE));
    assert!((1..30).contains(&primary.run("DBSIZE").integer()), "the keys are spread over the shards");

    let replica = &cluster.nodes[cluster.replica_of(primary)];
    let id = replica.run("CLUSTER MYID").text();
    for node in &cluster.nodes {
        let is_replica = |line: &str| line.starts_with(&id) && line.contains("slave ");
        wait::until("every node to know the replica", || node.run("CLUSTER NODES").text().lines().any(is_replica));
    }
    // A manual failover gives up after five seconds, which a loaded machine may need. Asking again starts a new one.
    let mut asked: Option<Instant> = None;
    wait::until("the replica to take over", || {
        if asked.is_none_or(|asked| asked.elapsed() > Duration::from_secs(10))
            && !replica.run("CLUSTER FAILOVER").is_error()
        {
            asked = Some(Instant::now());
        }
        replica.info("role") == "master"
    });
    primary.wait_for_info("role", "slave");
    keys.iter().for_each(|key| client.expect(key, key, PATIENCE));
}
