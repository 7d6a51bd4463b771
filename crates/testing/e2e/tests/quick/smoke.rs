//! Each topology starts, serves a client and changes its primary. Failovers are requested, so no test waits for a failure timeout.

use e2e::load::{Client, Endpoint};
use e2e::{Builder, Program, Server, cluster, dataset, wait};

/// Waits until the two have swapped roles, and checks that a write reaches the old primary.
fn assert_swapped(old: &Server, new: &Server) {
    new.wait_for_info("role", "master");
    old.wait_for_info("master_port", &new.port().to_string());
    old.wait_for_sync();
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
    let primary = Server::start(&[]);
    primary.connect().expect("SET before sync", "OK");
    let replica = Builder::ours().replica_of(&primary);
    replica.connect().expect("GET before", "\"sync\"");
    primary.connect().expect("CLIENT KILL TYPE replica", "(integer) 1");
    dataset::fill(&primary);
    dataset::wait_until_equal(&primary, &replica);
    assert_eq!(primary.info("sync_full"), "1", "the reconnect is a partial resync");
    primary.connect().expect("FAILOVER", "OK");
    assert_swapped(&primary, &replica);
}

/// The two differ when `RUBELLITE_BIN` names another build, such as one for another architecture.
#[test]
fn the_server_under_test_replicates_to_and_from_the_built_one() {
    for [from, to] in [[Program::ours(), Program::built()], [Program::built(), Program::ours()]] {
        let primary = Builder::of(&from).server();
        dataset::fill(&primary);
        let replica = Builder::of(&to).replica_of(&primary);
        dataset::wait_until_equal(&primary, &replica);
        primary.connect().expect("FLUSHALL", "OK");
        dataset::fill(&primary);
        dataset::wait_until_equal(&primary, &replica);
        assert_eq!(primary.info("sync_full"), "1", "the second data set arrives as commands");
    }
}

#[test]
fn sentinels_discover_each_other_and_fail_over_on_request() {
    let group = Builder::ours().failure_timeout_ms(600_000).group(1, 3);
    group.servers[0].connect().expect("SET before sync", "OK");
    assert_eq!(group.fail_over(), 1);
    assert_swapped(&group.servers[0], &group.servers[1]);
}

#[test]
fn a_cluster_redirects_replicates_and_fails_over_on_request() {
    let cluster = Builder::ours().failure_timeout_ms(600_000).cluster(3, 1);
    let primary = &cluster.nodes[0];
    let mut client = Client::new(Endpoint::servers([primary]));
    let keys = Vec::from_fn(30, |n| format!("key:{n}"));
    keys.iter().for_each(|key| client.set(key, key));
    assert!((1..30).contains(&primary.run("DBSIZE").integer()), "the keys are spread over the shards");

    cluster::take_over(&cluster.nodes[cluster.replica_of(primary)], &cluster.nodes);
    primary.wait_for_info("role", "slave");
    keys.iter().for_each(|key| client.expect(key, key));
}
