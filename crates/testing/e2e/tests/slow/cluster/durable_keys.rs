//! Under `durability replicated`, only the log changes the keys of a node that loses slots.

use e2e::cluster::{Cluster, slot};
use e2e::{Builder, Server, wait};

use crate::support::slot_migration::outcome;

/// The keys `a` and `foo` are in two slots of one shard, and `b` is in another shard.
fn cluster() -> Cluster {
    let cluster = Builder::ours().durable().config("appendonly yes; cluster-spread-primaries no").cluster(3, 1);
    ["a", "foo"].iter().for_each(|key| ask(&cluster.nodes[cluster.owner("a")], &format!("SET {key} 1"), "OK"));
    cluster
}

fn ask(node: &Server, line: &str, reply: &str) {
    wait::until(line, || node.run(line).to_string() == reply);
}

#[test]
fn a_former_primary_brings_no_deleted_key_back() {
    let mut cluster = cluster();
    let [at, target] = ["a", "b"].map(|key| cluster.owner(key));
    let successor = cluster.replica_of(&cluster.nodes[at]);
    let [former, target, successor] = cluster.nodes.get_disjoint_mut([at, target, successor]).unwrap();
    former.kill();
    successor.wait_for_info("durability_state", "leading");
    ask(successor, "DEL foo", "(integer) 1");
    let migrate = format!("CLUSTER MIGRATESLOTS SLOTSRANGE {0} {0} NODE {1}", slot(b"a"), target.cluster_id());
    ask(successor, &migrate, "OK");
    assert_eq!(outcome(successor), Ok(()));
    // So the former primary first learns of a successor that lacks one of its slots.
    target.signal("STOP");
    former.boot();
    wait::until("the claim", || former.run("CLUSTER NODES").text().contains(&format!("10923-{}", slot(b"a") - 1)));
    target.signal("CONT");
    former.wait_for_info("role", "slave");
    successor.wait_for_info("durability_copies", "2");
    let former = &cluster.nodes[at];
    e2e::cluster::take_over(former, &cluster.nodes);
    ask(former, "SET {foo}later 1", "OK");
    assert_eq!([former.run("EXISTS foo").integer(), former.run("DBSIZE").integer()], [0, 1]);
}

/// Gives the slot of `key` to a node without moving any key.
fn claim(key: &str, by: &Server) {
    by.run("CLUSTER BUMPEPOCH");
    ask(by, &format!("CLUSTER SETSLOT {} NODE {}", slot(key.as_bytes()), by.cluster_id()), "OK");
}

fn take(key: &str, by: &Server, nodes: &[Server]) {
    claim(key, by);
    e2e::cluster::wait_for_agreement(nodes);
}

/// Adds 100 keys to the slot of `foo`, which the node's next start takes ten seconds to load.
fn prolong_load(node: &mut Server) {
    (0..100).for_each(|n| ask(node, &format!("SET {{foo}}{n} 1"), "OK"));
    node.add_arguments(&["--key-load-delay", "100000"]);
}

fn start_loading(node: &mut Server) {
    node.spawn();
    wait::until("a listener", || std::net::TcpStream::connect(node.address()).is_ok());
    let keys = || node.run("INFO keyspace").text().split(['=', ',']).nth(1).and_then(|it| it.parse::<u32>().ok());
    wait::until("the first keys", || keys() > Some(2));
}

fn set_slot(node: &Server, words: &str, peer: &Server) {
    ask(node, &format!("CLUSTER SETSLOT {} {words} {}", slot(b"a"), peer.cluster_id()), "OK");
}

#[test]
fn a_former_primary_that_receives_a_claim_while_it_loads_keeps_its_keys() {
    let mut cluster = cluster();
    let [at, target] = ["a", "b"].map(|key| cluster.owner(key));
    let next = cluster.replica_of(&cluster.nodes[at]);
    prolong_load(&mut cluster.nodes[at]);
    cluster.nodes[at].kill();
    let successor = &cluster.nodes[next];
    successor.wait_for_info("durability_state", "leading");
    let target = cluster.nodes[target].cluster_id();
    ask(successor, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {0} {0} NODE {target}", slot(b"a")), "OK");
    assert_eq!(outcome(successor), Ok(()));

    let others = || (0..6).filter(|it| *it != at);
    others().for_each(|it| cluster.nodes[it].signal("STOP"));
    start_loading(&mut cluster.nodes[at]);
    let (former, successor) = (&cluster.nodes[at], &cluster.nodes[next]);
    successor.signal("CONT");
    wait::until("the claim", || former.run("CLUSTER NODES").text().contains(&format!("10923-{}", slot(b"a") - 1)));
    others().for_each(|it| cluster.nodes[it].signal("CONT"));
    assert_eq!(former.info("loading"), "1");
    former.wait_for_info("loading", "0");
    assert_eq!(former.info("cluster_keys_set_aside"), "0");
    former.wait_for_sync();
    successor.wait_for_info("durability_copies", "2");
    e2e::cluster::take_over(former, &cluster.nodes);
    ask(former, "GET foo", "\"1\"");
    assert_eq!(former.run("DBSIZE").integer(), 101);
}

#[test]
fn a_slot_that_was_taken_by_force_returns_with_its_keys_after_a_failover() {
    let cluster = cluster();
    let [owner, other] = ["a", "b"].map(|key| &cluster.nodes[cluster.owner(key)]);
    lose_slot_and_fail_over(&cluster, owner, other);
}

#[test]
fn a_slot_that_was_taken_just_after_its_import_returns_with_its_keys_after_a_failover() {
    let cluster = cluster();
    let [source, owner, third] = ["a", "b", "c"].map(|key| &cluster.nodes[cluster.owner(key)]);
    ask(source, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {0} {0} NODE {1}", slot(b"a"), owner.cluster_id()), "OK");
    assert_eq!(outcome(source), Ok(()));
    e2e::cluster::wait_for_agreement(&cluster.nodes);
    lose_slot_and_fail_over(&cluster, owner, third);
}

#[test]
fn a_migrated_slot_that_addslots_takes_back_stays_with_the_shard_after_a_failover() {
    let mut cluster = cluster();
    let [at, other] = ["a", "b"].map(|key| cluster.owner(key));
    let next = cluster.replica_of(&cluster.nodes[at]);
    let (owner, target, slot) = (&cluster.nodes[at], &cluster.nodes[other], slot(b"a"));
    ask(owner, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {}", target.cluster_id()), "OK");
    assert_eq!(outcome(owner), Ok(()));
    e2e::cluster::wait_for_agreement(&cluster.nodes);
    [target, owner].iter().for_each(|node| ask(node, &format!("CLUSTER DELSLOTS {slot}"), "OK"));
    ask(owner, &format!("CLUSTER ADDSLOTS {slot}"), "OK");
    owner.run("CLUSTER BUMPEPOCH");
    ask(owner, "SET a 2", "OK");
    e2e::cluster::wait_for_agreement(&cluster.nodes);
    cluster.nodes[at].kill();
    ask(&cluster.nodes[next], "GET a", "\"2\"");
}

/// `other` takes the slot of `a` from `owner`, whose replica then succeeds it and takes the slot back.
fn lose_slot_and_fail_over(cluster: &Cluster, owner: &Server, other: &Server) {
    let replica = &cluster.nodes[cluster.replica_of(owner)];
    take("a", other, &cluster.nodes);
    owner.wait_for_log("stay in the dataset");
    e2e::cluster::take_over(replica, &cluster.nodes);
    replica.wait_for_info("durability_state", "leading");
    take("a", replica, &cluster.nodes);
    ask(replica, "SET {a}later 1", "OK");
    assert_eq!(replica.run("EXISTS a").integer(), 1);
}

#[test]
fn a_new_import_removes_the_old_keys_of_its_slot_and_a_load_does_not_bring_them_back() {
    let mut cluster = cluster();
    let [at, other, third] = ["a", "b", "c"].map(|key| cluster.owner(key));
    let replica = cluster.replica_of(&cluster.nodes[at]);
    let (owner, source) = (&cluster.nodes[at], &cluster.nodes[other]);
    take("a", source, &cluster.nodes);
    set_slot(owner, "IMPORTING", source);
    set_slot(source, "MIGRATING", owner);
    [owner, source].iter().for_each(|node| set_slot(node, "NODE", owner));
    e2e::cluster::wait_for_agreement(&cluster.nodes);
    ask(owner, "SET foo 2", "OK");
    assert_eq!([owner, &cluster.nodes[replica]].map(|node| node.run("DBSIZE").integer()), [1, 1]);

    prolong_load(&mut cluster.nodes[at]);
    cluster.nodes[replica].signal("STOP");
    cluster.nodes[at].kill();
    start_loading(&mut cluster.nodes[at]);
    let owner = &cluster.nodes[at];
    claim("b", &cluster.nodes[third]);
    wait::until("a new view", || owner.run("CLUSTER NODES").text().contains(&format!(" 0-{}", slot(b"b") - 1)));
    assert_eq!(owner.info("loading"), "1");
    owner.wait_for_info("loading", "0");
    cluster.nodes[replica].signal("CONT");
    ask(owner, "DBSIZE", "(integer) 101");
}

#[test]
fn an_import_that_is_opened_again_keeps_the_keys_that_have_arrived() {
    let cluster = cluster();
    let [owner, source] = ["a", "b"].map(|key| &cluster.nodes[cluster.owner(key)]);
    take("a", source, &cluster.nodes);
    ask(source, "SET a 2", "OK");
    set_slot(owner, "IMPORTING", source);
    set_slot(source, "MIGRATING", owner);
    assert_eq!(source.run(&format!("MIGRATE 127.0.0.1 {} a 0 10000", owner.port())).to_string(), "OK");
    ask(owner, &format!("CLUSTER SETSLOT {} STABLE", slot(b"a")), "OK");
    set_slot(owner, "IMPORTING", source);
    [owner, source].iter().for_each(|node| set_slot(node, "NODE", owner));
    ask(owner, "GET a", "\"2\"");
}
