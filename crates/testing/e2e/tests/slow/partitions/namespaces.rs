//! Real partitions: machines with servers and Sentinels, or with the nodes of a cluster, and a cable that is pulled out, broken
//! in one direction, or too thin.

use e2e::load::{Client, Endpoint};
use e2e::sentinels::{NAME, primary_of};
use e2e::{Builder, Cluster, Connection, Fault, Group, Hosts, Server, wait};
use std::time::{Duration, Instant};

/// How long a server may be silent. One that has lost the processor for a second is not to be replaced.
const TIMEOUT: Duration = Duration::from_secs(2);

fn builder(hosts: &Hosts) -> Builder {
    Builder::ours().on(hosts).failure_timeout_ms(TIMEOUT.as_millis() as u32)
}

/// Server `n` and Sentinel `n` are on machine `n`. All servers have the key `before`.
fn group(hosts: &Hosts) -> Group {
    let config = "min-replicas-to-write 1; min-replicas-max-lag 2; repl-timeout 10";
    let group = builder(hosts).config_file().config(config).group(2, 3);
    wait::until("the first write", || set(&group.servers[0], "before") == "OK");
    group.servers.iter().for_each(|server| wait_for_key(server, "before"));
    group
}

fn set(server: &Server, key: &str) -> String {
    server.read_locally(&format!("SET {key} value")).to_string()
}

fn wait_for_key(server: &Server, key: &str) {
    wait::until(key, || server.read_locally(&format!("GET {key}")).to_string() == "\"value\"");
}

#[test]
fn a_primary_that_is_cut_off_gives_up_and_comes_back_as_a_replica() {
    let hosts = Hosts::new(3);
    let group = group(&hosts);
    let (Group { servers, sentinels }, first) = (&group, &group.servers[0]);

    hosts.cut(0);
    // The minority: no writes, no failover of its own.
    wait::until("writes to be refused", || set(first, "lost").starts_with("(error) NOREPLICAS"));
    // The majority: another primary, which takes writes.
    let is_named = |index: &usize| sentinels[1..].iter().all(|sentinel| primary_of(sentinel) == servers[*index].port());
    let successor = wait::until_some("another primary", || (1..3).find(is_named));
    wait::until("a write to the new primary", || set(&servers[successor], "meanwhile") == "OK");
    assert_eq!(primary_of(&sentinels[0]), first.port(), "who cannot ask a majority changes nothing");
    assert!(set(first, "lost").starts_with("(error) NOREPLICAS"));
    assert!(!sentinels[0].log().contains("+elected-leader"), "the minority won an election");

    hosts.mend(0);
    assert_eq!(group.settle(), successor);
    for server in servers {
        wait_for_key(server, "meanwhile");
        assert_eq!(server.read("EXISTS before lost").integer(), 1);
    }
}

#[test]
fn a_replica_and_a_sentinel_that_are_cut_off_are_missed_by_nobody() {
    let hosts = Hosts::new(3);
    let group = group(&hosts);
    hosts.cut(2);
    // The one that is alone believes everybody else to be down, and cannot do anything about it.
    group.sentinels[2].wait_for_log(&format!("+sdown master {NAME}"));
    group.sentinels[0].wait_for_log("+sdown slave");
    assert_eq!(set(&group.servers[0], "meanwhile"), "OK");
    hosts.mend(2);
    group.sentinels[2].wait_for_log(&format!("-sdown master {NAME}"));
    wait_for_key(&group.servers[2], "meanwhile");
    assert_eq!(group.primary(), 0);
    assert!(group.sentinels.iter().all(|sentinel| !sentinel.log().contains("+switch-master")));
}

/// A cluster of three machines, each with a primary and a replica of another's; node `n` and node `n + 3` are on machine `n`.
fn three_machines(hosts: &Hosts) -> Cluster {
    let cluster = builder(hosts).cluster(3, 1);
    for at in 0..3 {
        assert_ne!(cluster.replica_of(&cluster.nodes[at]), at + 3, "a replica beside its primary is of no use");
    }
    cluster
}

/// It does not wait long for a node that is cut off.
fn client_of(nodes: &[Server]) -> Client {
    Client::new(Endpoint { timeout: TIMEOUT, ..Endpoint::servers(nodes) })
}

fn keys(name: &str) -> Vec<String> {
    (0..200).map(|n| format!("{name}:{n}")).collect()
}

/// A key of the slots that a node serves.
fn key_of(connection: &mut Connection) -> String {
    let served = |key: &String| !connection.call(&["GET", key]).expect("a node that answers").is_error();
    (0..10_000).map(|n| format!("probe:{n}")).find(served).expect("a third of all slots")
}

/// The first machine's cable gets a fault; the rest goes on without it, and takes it back when it is whole again.
fn a_minority_gives_up(fault: Fault) {
    let hosts = Hosts::new(3);
    let cluster = three_machines(&hosts);
    let nodes = &cluster.nodes;
    let (lonely, neighbour) = (&nodes[0], &nodes[3]);
    let successor = &nodes[cluster.replica_of(lonely)];
    let mut client = client_of(&nodes[1..3]);
    for key in keys("before") {
        client.set(&key, "kept");
    }
    cluster.wait_until_replicated();
    let mut inside = hosts.host(0).connect(lonely.port()).expect("a connection within the machine");
    let key = key_of(&mut inside);

    hosts.break_cable(0, fault).unwrap_or_else(|why| e2e::require::missing(&why));
    let begin = Instant::now();
    // The minority takes no write for longer than the node timeout, and says why. What counts is when the last one
    // that it took was sent: the refusal may be asked for late, or be read late.
    let mut last = Duration::ZERO;
    let refused = wait::until_some("writes to be refused", || {
        let sent = begin.elapsed();
        let reply = inside.call(&["SET", &key, "lost"]).expect("a node that answers").to_string();
        if reply == "OK" {
            last = sent;
        }
        (reply != "OK").then_some((begin.elapsed(), reply))
    });
    assert_eq!(refused.1, "(error) CLUSTERDOWN The cluster is down");
    // The majority: its replica takes over.
    let mut heir = successor.connect();
    wait::until("the replica to take writes", || {
        heir.call(&["SET", &key, "kept"]).is_ok_and(|reply| !reply.is_error())
    });
    let taken = begin.elapsed();
    eprintln!("{fault:?}: writes are refused after {:?}, accepted elsewhere after {taken:?}", refused.0);
    assert!(last < TIMEOUT + TIMEOUT / 4, "a minority has taken writes for {last:?}");
    for key in keys("meanwhile") {
        client.set(&key, "kept");
        assert_ne!(client.answered, Some(lonely.address()));
    }
    assert!(inside.call(&["GET", &key]).expect("a node that answers").is_error());
    assert!(!neighbour.log().contains("Failover election won"), "the minority won an election");

    hosts.mend(0);
    wait::until("the old primary to follow the new one", || lonely.info("role") == "slave");
    cluster.settle();
    assert_eq!(lonely.info("master_port"), successor.port().to_string());
    let mut client = client_of(nodes);
    for key in [keys("before"), keys("meanwhile"), vec![key]].concat() {
        client.expect(&key, "kept");
    }
    cluster.wait_until_replicated();
    for primary in cluster.primaries() {
        let replicas = nodes.iter().filter(|node| node.info("master_port") == primary.port().to_string());
        for replica in replicas {
            assert_eq!(primary.run("DBSIZE"), replica.run("DBSIZE"), "{}", replica.address());
        }
    }
}

#[test]
fn a_primary_of_a_cluster_that_is_cut_off_gives_up_and_comes_back_as_a_replica() {
    a_minority_gives_up(Fault::Cut);
}

#[test]
fn a_primary_of_a_cluster_that_hears_nobody_gives_up() {
    a_minority_gives_up(Fault::Deaf);
}

#[test]
fn a_primary_of_a_cluster_that_nobody_hears_gives_up() {
    a_minority_gives_up(Fault::Mute);
}

#[test]
fn where_there_is_no_majority_nobody_takes_over() {
    let hosts = Hosts::new(3);
    let cluster = three_machines(&hosts);
    let mut client = client_of(&cluster.nodes);
    for key in keys("before") {
        client.set(&key, "kept");
    }
    cluster.wait_until_replicated();
    let mut inside = Vec::from_fn(3, |at| {
        hosts.host(at).connect(cluster.nodes[at].port()).expect("a connection within the machine")
    });
    let own: Vec<String> = inside.iter_mut().map(key_of).collect();
    hosts.cut(0);
    hosts.cut(1);
    for (connection, key) in inside.iter_mut().zip(&own) {
        wait::until("writes to be refused", || {
            let reply = connection.call(&["SET", key, "lonely"]).expect("a node that answers");
            reply.to_string().starts_with("(error) CLUSTERDOWN")
        });
    }
    for node in &cluster.nodes {
        assert!(!node.log().contains("Failover election won"), "{} was elected by a minority", node.address());
    }
    // The two that meet first are a majority, and may replace the third.
    hosts.mend(0);
    hosts.mend(1);
    cluster.settle();
    assert_eq!(cluster.primaries().len(), 3);
    for key in keys("before") {
        client.expect(&key, "kept");
    }
}

#[test]
fn a_line_that_is_full_is_not_a_node_that_is_dead() {
    let hosts = Hosts::new(3);
    let cluster = three_machines(&hosts);
    let first = &cluster.nodes[0];
    let own = key_of(&mut first.connect());
    let epoch = first.run("CLUSTER INFO").text();
    hosts.break_cable(0, Fault::Thin { kbit: 2000 }).unwrap_or_else(|why| e2e::require::missing(&why));
    // Each value crosses the line twice: on its way in, and to the replica.
    let mut client = client_of(&cluster.nodes[..1]);
    let value = "v".repeat(100_000);
    let begin = Instant::now();
    let mut written = Vec::new();
    while begin.elapsed() < TIMEOUT * 3 {
        let key = format!("{{{own}}}:{}", written.len());
        client.set(&key, &value);
        written.push(key);
    }
    let first_replica = &cluster.nodes[cluster.replica_of(first)];
    assert!(!first_replica.log().contains("Start of election"), "{}", first_replica.log());
    hosts.mend(0);
    cluster.settle();
    for key in &written {
        client.expect(key, &value);
    }
    cluster.wait_until_replicated();
    let same = |text: String| text.lines().find(|line| line.starts_with("cluster_current_epoch")).map(str::to_owned);
    assert_eq!(same(epoch), same(first.run("CLUSTER INFO").text()), "nobody has been elected");
}
