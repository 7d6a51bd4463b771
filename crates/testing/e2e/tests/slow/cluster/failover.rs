//! What a cluster does without a node: its replica takes over, another primary's replica moves in, slots are not served.

use e2e::cluster::{must, take_over, wait_for_agreement};
use e2e::load::{Client, Endpoint};
use e2e::{Program, Server, wait};

use super::builder;

#[test]
fn a_primary_dies_and_comes_back() {
    let cluster = builder(&Program::ours()).cluster(3, 1);
    // A primary is killed: its replica takes over with every key that it had acknowledged.
    let mut client = Client::new(Endpoint::servers(&cluster.nodes[1..2]));
    let keys = Vec::from_fn(300, |n| format!("kept:{n}"));
    keys.iter().for_each(|key| client.set(key, "here"));
    cluster.wait_until_replicated();
    let (name, mut nodes) = (cluster.nodes[0].cluster_id(), cluster.nodes);
    nodes[0].kill();
    for key in &keys {
        client.expect(key, "here");
        client.set(key, "still");
    }

    // It comes back and follows who has taken over.
    nodes[0].boot();
    wait::until("it is a replica", || nodes[0].info("role") == "slave");
    assert_eq!(nodes[0].cluster_id(), name, "it knows who it is");
    // The other replicas had no part in the failover, and may hear of it later.
    wait_for_agreement(&nodes);
    wait::until("every key is there", || {
        nodes[1..].iter().filter(|node| node.info("role") == "master").count() == 3
            && nodes[0].run("DBSIZE").integer() > 0
    });

    // And is made a primary again by hand, without a lost write.
    take_over(&nodes[0], &nodes);
    keys.iter().for_each(|key| client.expect(key, "still"));
}

/// `cluster-require-full-coverage no`.
#[test]
fn without_full_coverage_the_rest_is_served() {
    let mut nodes = builder(&Program::ours()).config("cluster-require-full-coverage no").cluster(3, 0).nodes;
    let (foo, hello) = ("SET foo bar", "SET hello world");
    assert_eq!(nodes[2].run(foo).to_string(), "OK", "slot 12182");
    assert_eq!(nodes[0].run(hello).to_string(), "OK", "slot 866");

    // A slot of nobody: its keys are not served, all others are.
    for node in nodes.iter().rev() {
        assert_eq!(node.run("CLUSTER DELSLOTS 12182").to_string(), "OK");
    }
    let unserved = "(error) CLUSTERDOWN Hash slot not served";
    // Its owner was the first to let go. A packet that it sent before binds the slot to it again, for good.
    let has_forgotten = |node: &Server| {
        node.run("CLUSTER DELSLOTS 12182");
        node.run("GET foo").to_string() == unserved
    };
    wait::until("the slot to be nobody's", || nodes.iter().all(has_forgotten));
    assert_eq!(nodes[0].run("GET hello").to_string(), "\"world\"");
    assert_eq!(nodes[2].run("CLUSTER ADDSLOTS 12182").to_string(), "OK");

    // A primary dies without a replica: its slots are lost, and whoever asks for others is served.
    let dead = nodes[0].port();
    nodes[0].kill();
    wait::until("the failure to be known", || nodes[2].run("CLUSTER INFO").text().contains("cluster_slots_fail:5461"));
    assert!(nodes[2].run("CLUSTER INFO").text().contains("cluster_state:ok"));
    assert_eq!(nodes[2].run(foo).to_string(), "OK");
    assert_eq!(nodes[2].run(hello).to_string(), format!("(error) MOVED 866 127.0.0.1:{dead}"));

    // With full coverage required nobody is.
    assert_eq!(nodes[2].run("CONFIG SET cluster-require-full-coverage yes").to_string(), "OK");
    wait::until("the cluster to be down", || {
        nodes[2].run(foo).to_string() == "(error) CLUSTERDOWN The cluster is down"
    });
}

/// The tutorial's replica migration: the only replica of a primary goes, and a primary with two gives one of them.
#[test]
fn a_replica_moves_to_a_primary_that_has_lost_its_last() {
    let builder = builder(&Program::ours());
    let (mut nodes, spare) = (builder.cluster(3, 1).nodes, builder.node());
    let primary_of = |node: &Server| {
        let table = node.run("CLUSTER NODES").text();
        let own = table.lines().find(|line| line.contains("myself")).expect("a node knows itself");
        own.split(' ').nth(3).expect("a column for the primary").to_owned()
    };
    // Without a primary's id, the manager chooses among those with the fewest replicas.
    let added = must(&format!("add-node {} {} --cluster-slave", spare.address(), nodes[0].address()));
    assert!(added.contains("Automatically selected master 127.0.0.1:"), "{added}");
    nodes.push(spare);
    wait_for_agreement(&nodes);
    let rich = primary_of(&nodes[6]);
    let (lonely, poor) = (3..6)
        .map(|at| (at, primary_of(&nodes[at])))
        .find(|(_, primary)| *primary != rich)
        .expect("two primaries have one replica each");
    nodes[lonely].kill();
    wait::until("a replica to move in", || {
        [3, 4, 5, 6].iter().filter(|&&at| at != lonely).any(|&at| primary_of(&nodes[at]) == poor)
    });
    let newcomer = (3..7).find(|&at| at != lonely && primary_of(&nodes[at]) == poor).expect("it was just there");
    nodes[newcomer].wait_for_sync();
    // Its former primary is content with the one that is left.
    assert_eq!((3..7).filter(|&at| at != lonely && primary_of(&nodes[at]) == rich).count(), 1);
}

#[test]
fn two_processes_cannot_be_one_node() {
    let first = builder(&Program::ours()).node();
    let mut second = Server::prepare(&Program::ours(), &["--cluster-enabled", "yes"]);
    let folder = first.folder().to_string_lossy().into_owned();
    second.add_arguments(&["--dir", &folder]);
    second.spawn();
    assert!(!second.wait_for_end().success());
    assert!(second.log().contains("is already used by a different Cluster node"), "{}", second.log());
}
