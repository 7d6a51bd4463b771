//! `durability replicated` with witnesses: automatic failovers under Sentinel and in a cluster.

use std::io::Write;
use std::net::TcpStream;

use e2e::load::{Client, Endpoint};
use e2e::sentinels::{field, primary_of};
use e2e::{Builder, Group, Program, Server, cluster, wait};

pub fn builder() -> Builder {
    Builder::ours().config_file().password("secret").failure_timeout_ms(2000)
}

/// A primary, its replica and three Sentinels. The mode is turned on while they run.
pub fn group() -> (Server, Server, Vec<Server>) {
    let Group { mut servers, sentinels } = builder().group(1, 3);
    for server in servers.iter().rev() {
        server.connect().expect("CONFIG SET durability replicated", "OK");
        server.connect().expect("CONFIG REWRITE", "OK");
    }
    servers[1].wait_for_info("durability_member", "1");
    (servers.remove(0), servers.remove(0), sentinels)
}

#[test]
fn a_primary_that_was_replaced_while_stopped_neither_writes_nor_reads() {
    let (primary, replica, sentinels) = group();
    let (mut writer, mut reader) = (primary.connect(), primary.connect());
    writer.expect("SET key old", "OK");
    reader.expect("GET key", "\"old\"");
    primary.signal("STOP");
    replica.wait_for_info("durability_state", "leading");
    wait::until("the Sentinels to name the replica", || primary_of(&sentinels[0]) == replica.port());
    replica.connect().expect("SET key new GET", "\"old\"");

    writer.send(&["SET", "lost", "1"]).unwrap();
    reader.send(&["GET", "key"]).unwrap();
    primary.signal("CONT");
    assert!(writer.receive().map_or(true, |reply| reply.is_error()));
    assert!(reader.receive().map_or(true, |reply| reply.is_error() || reply.text() == "new"));
    replica.wait_for_info("durability_copies", "2");
    assert_eq!(primary.run("GET key").text(), "new");
}

#[test]
fn a_dropped_replica_is_not_promoted() {
    let (mut primary, replica, _sentinels) = group();
    replica.signal("STOP");
    primary.connect().expect("SET key value", "OK");
    primary.kill();
    replica.signal("CONT");
    replica.run("REPLICAOF NO ONE");
    replica.wait_for_info("durability_member", "0");
    assert!(replica.run("REPLICAOF NO ONE").is_error());
    assert_eq!(replica.info("role"), "slave");
    replica.connect().expect("DURABILITY FORCE", "OK");
    replica.wait_for_info("durability_witnesses", "3");
    replica.connect().expect("SET key value", "OK");
}

#[test]
fn witnesses_with_a_damaged_or_missing_file_are_replaced() {
    let (primary, replica, mut sentinels) = group();
    for (sentinel, content) in sentinels.iter_mut().zip([Some("nonsense"), None]) {
        let version = primary.info("durability_version");
        sentinel.kill();
        let file = sentinel.file("sentinel.conf.witness");
        content.map_or_else(|| std::fs::remove_file(&file), |text| std::fs::write(&file, text)).unwrap();
        sentinel.boot();
        assert_eq!(sentinel.log().contains("damaged"), content.is_some(), "{}", sentinel.log());
        wait::until("a new roster", || primary.info("durability_version") != version);
        primary.wait_for_info("durability_witnesses_up", "3");
    }
    sentinels[2].kill();
    replica.signal("STOP");
    primary.connect().expect("SET key value", "OK");
}

#[test]
fn lost_witnesses_are_reported_until_the_members_have_replaced_them() {
    let (primary, replica, sentinels) = group();
    primary.connect().expect("CONFIG SET durability-min-copies 2", "OK");
    drop(sentinels);
    replica.signal("STOP");
    let sentinels = [(); 3].map(|()| builder().sentinel_of(&primary, 2));
    wait::until("the Sentinels to meet", || sentinels.iter().all(|one| field(one, "num-other-sentinels") == "2"));
    primary.wait_for_info("durability_witnesses_up", "0");
    let check = || sentinels[0].run(&format!("SENTINEL CKQUORUM {}", field(&sentinels[0], "name")));
    assert!(check().to_string().contains("NOQUORUM"));
    assert!(primary.run("CONFIG SET durability async").to_string().contains("no majority"));

    replica.signal("CONT");
    primary.wait_for_info("durability_witnesses_up", "3");
    primary.wait_for_info("durability_copies", "2");
    wait::until("a quorum", || !check().is_error());
}

#[test]
fn reads_without_enough_copies_last_as_long_as_the_witness_majority() {
    let (primary, replica, sentinels) = group();
    primary.connect().expect("CONFIG SET durability-min-copies 2", "OK");
    primary.connect().expect("SET key value", "OK");
    replica.signal("STOP");
    primary.wait_for_info("serving_reason", "too-few-copies");
    wait::until("a read", || !primary.run("GET key").is_error());
    // These two could make the replica the primary.
    sentinels[..2].iter().for_each(|sentinel| sentinel.signal("STOP"));
    wait::until("the lease to end", || primary.run("GET key").to_string().contains("NOREPLICAS"));
    sentinels[0].signal("CONT");
    wait::until("a read", || primary.run("GET key").to_string().contains("value"));
}

#[test]
fn a_replica_is_not_dropped_while_a_script_blocks_its_primary() {
    let mode = ["--durability", "replicated", "--durability-timeout", "3000", "--threads", "1"];
    let primary = Server::start(&mode);
    primary.connect().expect("DURABILITY FORCE", "OK");
    let replica = Server::start(&[&mode[..], &["--replicaof", "127.0.0.1", &primary.port().to_string()]].concat());
    replica.wait_for_info("durability_member", "1");
    // One pipeline, so that the script begins before the write is acknowledged.
    let mut client = TcpStream::connect(primary.address()).unwrap();
    client.write_all(b"SET key value\r\nEVAL \"redis.call('DBSIZE') while true do end\" 0\r\n").unwrap();
    wait::until("the busy threshold", || !primary.run("SCRIPT KILL").is_error());
    wait::until("the script to end", || !primary.run("PING").is_error());
    assert_eq!(primary.info("durability_drops"), "0");
}

#[test]
fn a_valkey_or_redis_replica_is_reported_and_never_counts_as_a_copy() {
    let (primary, replica, _sentinels) = group();
    primary.connect().expect("CONFIG SET durability-min-copies 2", "OK");
    let peers = Program::peers().into_iter().map(|peer| Builder::of(&peer).password("secret").replica_of(&primary));
    let peers: Vec<Server> = peers.collect();
    primary.connect().expect("SET key value", "OK");
    for peer in &peers {
        primary.wait_for_log(&format!("replica 127.0.0.1:{} follows asynchronously and must not be", peer.port()));
        assert!(peer.run("CONFIG SET durability replicated").is_error());
        wait::until("the write to arrive", || peer.run("EXISTS key").integer() == 1);
    }
    assert_eq!(primary.info("durability_copies"), "2");

    replica.signal("STOP");
    let reply = primary.connect().call(&["SET", "unsafe", "1"]);
    assert!(reply.as_ref().map_or(true, |reply| reply.is_error()), "{reply:?}");
    primary.wait_for_info("durability_reason", "too-few-copies");
    assert!(primary.run("SET refused 1").to_string().contains("NOREPLICAS"));
}

#[test]
fn a_valkey_sentinel_never_counts_as_a_witness() {
    let group = builder().sentinel_programs(&[Program::ours(), Program::ours(), Program::valkey()]).group(0, 3);
    let primary = &group.servers[0];
    primary.connect().expect("CONFIG SET durability replicated", "OK");
    primary.wait_for_log("commands on data are refused");
    assert_eq!(primary.info("durability_reason"), "too-few-witnesses");
    let reply = primary.run("SET key value");
    assert!(reply.is_error() && reply.to_string().contains("at least three Rubellite Sentinels"), "{reply}");

    let _third = builder().sentinel_of(primary, 2);
    primary.wait_for_info("durability_state", "leading");
    assert_eq!(primary.info("durability_witnesses"), "3");
    primary.connect().expect("SET key value", "OK");
}

#[test]
fn a_cluster_keeps_its_writes_through_resharding_and_failovers() {
    let mut cluster = Builder::ours().failure_timeout_ms(2000).cluster(3, 1);
    cluster.nodes.iter().rev().for_each(|node| node.connect().expect("CONFIG SET durability replicated", "OK"));
    cluster.nodes.iter().for_each(|node| node.wait_for_info("durability_copies", "2"));
    let mut client = Client::new(Endpoint::servers(&cluster.nodes));
    let keys = Vec::from_fn(200, |n| format!("key:{n}"));
    keys.iter().for_each(|key| client.set(key, "value"));

    cluster::reshard(&cluster.nodes[0], &cluster.nodes[1], "200");

    let [planned, unplanned] = [0, 1].map(|at| cluster.replica_of(&cluster.nodes[at]));
    cluster.nodes[planned].connect().expect("CLUSTER FAILOVER", "OK");
    cluster.nodes[planned].wait_for_info("durability_state", "leading");
    cluster.nodes[1].kill();
    cluster.nodes[unplanned].wait_for_info("durability_state", "leading");
    keys.iter().for_each(|key| client.expect(key, "value"));
}

#[test]
fn switching_the_mode_off_succeeds_only_when_the_witnesses_have_recorded_it() {
    let (primary, _replica, sentinels) = group();
    sentinels.iter().for_each(|sentinel| sentinel.signal("STOP"));
    assert!(primary.run("CONFIG SET durability async").to_string().contains("NOREPLICAS"));
    sentinels.iter().for_each(|sentinel| sentinel.signal("CONT"));
    wait::until("the switch", || !primary.run("CONFIG SET durability async").is_error());
    assert_eq!(primary.info("durability_state"), "off");
}

#[test]
fn sentinels_fail_over_after_the_mode_is_switched_off() {
    for on_replica_too in [false, true] {
        let (mut primary, replica, sentinels) = group();
        primary.connect().expect("SET key value", "OK");
        primary.connect().expect("CONFIG SET durability async", "OK");
        replica.wait_for_info("durability_member", "0");
        primary.kill();
        if on_replica_too {
            replica.connect().expect("CONFIG SET durability async", "OK");
        }
        wait::until("the failover", || primary_of(&sentinels[0]) == replica.port());
        wait::until("a read", || replica.read("GET key").to_string().contains("value"));
    }
}

#[test]
fn a_cluster_continues_without_all_its_replicas() {
    let mut cluster = Builder::ours().config("durability-min-copies 1").failure_timeout_ms(5000).cluster(3, 2);
    cluster.nodes.iter().rev().for_each(|node| node.connect().expect("CONFIG SET durability replicated", "OK"));
    cluster.nodes.iter().for_each(|node| node.wait_for_info("durability_copies", "3"));
    let (primaries, replicas) = cluster.nodes.split_at_mut(3);
    let ids: Vec<String> = primaries.iter().map(|node| node.run("CLUSTER MYID").text()).collect();
    let seats_all = |node: &Server| ids.iter().all(|id| node.run("DURABILITY STATUS").to_string().contains(id));
    wait::until("seats for the primaries", || primaries.iter().all(seats_all));
    replicas.iter_mut().for_each(Server::kill);
    primaries.iter().for_each(|node| node.wait_for_info("durability_copies", "1"));
}
