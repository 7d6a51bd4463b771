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

#[test]
fn the_keys_of_a_slot_that_was_taken_by_force_stay_until_a_new_leader_removes_them() {
    let cluster = cluster();
    let [owner, other] = ["a", "b"].map(|key| &cluster.nodes[cluster.owner(key)]);
    let replica = &cluster.nodes[cluster.replica_of(owner)];
    let take = |by: &Server| {
        by.run("CLUSTER BUMPEPOCH");
        ask(by, &format!("CLUSTER SETSLOT {} NODE {}", slot(b"a"), by.cluster_id()), "OK");
        e2e::cluster::wait_for_agreement(&cluster.nodes);
    };
    take(other);
    owner.wait_for_log("stay in the dataset");
    take(owner);
    ask(owner, "GET a", "\"1\"");

    take(other);
    e2e::cluster::take_over(replica, &cluster.nodes);
    [replica, owner].iter().for_each(|node| ask(node, "DBSIZE", "(integer) 1"));
    take(replica);
    ask(replica, "SET {a}later 1", "OK");
    assert_eq!(replica.run("EXISTS a").integer(), 0);
    assert_eq!(replica.info("cluster_keys_set_aside"), "1");
}
