//! A named cluster of four shards changes from the votes of its primaries to those of all nodes, and back, while slots move.

use e2e::Program;
use e2e::cluster::{Cluster, slot, take_over};
use e2e::load::{Endpoint, Load, keys};

use super::{PASSWORD, released, restart_with, start_load, switch_to, upgrade};
use crate::support::slot_migration::outcome;

/// Moves the slot of a key under load to the next shard.
fn move_slot(cluster: &Cluster, load: &Load, number: usize) {
    cluster.settle();
    let key = &keys("key:append", 30)[number % 30];
    let (source, primaries) = (&cluster.nodes[cluster.owner(key)], cluster.primaries());
    let others = Vec::from_iter(primaries.into_iter().filter(|it| it.port() != source.port()));
    let (slot, target) = (slot(key.as_bytes()), others[number % others.len()]);
    let line = format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {}", target.cluster_id());
    source.connect().expect(&line, "OK");
    assert_eq!(outcome(source), Ok(()));
    load.wait_for_every_key();
}

fn await_voting(cluster: &Cluster, expected: &str) {
    let ours = cluster.nodes.iter().filter(|node| node.read("INFO cluster").to_string().contains("cluster_voting"));
    assert!(ours.inspect(|node| node.wait_for_info("cluster_voting", expected)).count() > 0);
}

#[test]
fn four_shards_that_are_rolled_back_halfway_while_slots_move_lose_no_write() {
    let mut cluster = released().durable().config("cluster shop").shared(PASSWORD).cluster(4, 2);
    let mut load = start_load(Endpoint::servers(&cluster.nodes), "key");
    load.wait_for_every_key();
    // Half of the nodes are upgraded, and two of them take over. Slots move between all pairs of releases.
    let replicas = [0, 1, 2, 3].map(|primary| cluster.replica_of(&cluster.nodes[primary]));
    let upgraded = [replicas[0], 0, replicas[1], 1, replicas[2], replicas[3]];
    for (step, node) in upgraded.into_iter().enumerate() {
        restart_with(&mut cluster.nodes[node], &Program::ours());
        cluster.settle();
        if replicas[..2].contains(&node) {
            take_over(&cluster.nodes[node], &cluster.nodes);
        }
        (0..2).for_each(|n| move_slot(&cluster, &load, 2 * step + n));
    }
    await_voting(&cluster, "primaries");
    let nodes = cluster.nodes.iter_mut().enumerate().filter(|(at, _)| upgraded.contains(at));
    switch_to(&Program::released(), nodes.map(|(_, node)| node), &[&load]);
    move_slot(&cluster, &load, 12);

    upgrade(&mut cluster.nodes, &[&load]);
    await_voting(&cluster, "nodes");
    move_slot(&cluster, &load, 13);
    // One node of the last release, which the others must be told to admit, takes the replicas' votes away again.
    for node in &cluster.nodes {
        node.wait_for_info("cluster_bus_login", "password");
        node.connect().expect(&format!("CONFIG SET primaryuser _member primaryauth {PASSWORD}"), "OK");
    }
    let replica = cluster.replica_of(cluster.primaries()[0]);
    for (program, voting) in [(Program::released(), "primaries"), (Program::ours(), "nodes")] {
        restart_with(&mut cluster.nodes[replica], &program);
        await_voting(&cluster, voting);
        move_slot(&cluster, &load, 14);
    }

    // Half of the primaries fail, which stopped the last release.
    cluster.nodes.iter().for_each(|node| node.connect().expect("CONFIG SET cluster-node-timeout 3000", "OK"));
    let primaries = cluster.primaries();
    primaries.iter().for_each(|it| it.wait_for_info("durability_copies", "3"));
    let failing = [primaries[0].port(), primaries[1].port()];
    cluster.nodes.iter_mut().filter(|node| failing.contains(&node.port())).for_each(|node| node.kill());
    load.finish();
}
