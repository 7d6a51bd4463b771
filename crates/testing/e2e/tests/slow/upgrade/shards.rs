//! A named cluster of four shards records its slots once its last node is upgraded. Until then it can be rolled back.

use e2e::cluster::{Cluster, slot, take_over};
use e2e::load::{Endpoint, Load, keys};
use e2e::{Program, wait};

use super::{PASSWORD, released, restart_with, start_load, switch_to, upgrade};
use crate::support::slot_migration::outcome;

/// Moves the slot of a key under load to the next shard.
fn move_slot(cluster: &Cluster, load: &Load, number: usize) -> Result<(), String> {
    cluster.settle();
    let key = &keys("key:append", 30)[number % 30];
    let (source, primaries) = (&cluster.nodes[cluster.owner(key)], cluster.primaries());
    let others = Vec::from_iter(primaries.into_iter().filter(|it| it.port() != source.port()));
    let (slot, target) = (slot(key.as_bytes()), others[number % others.len()]);
    let line = format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {}", target.cluster_id());
    let reply = source.run(&line);
    let result = if reply.is_error() { Err(reply.to_string()) } else { outcome(source) };
    load.wait_for_every_key();
    result
}

#[test]
fn four_shards_that_are_rolled_back_halfway_lose_no_write() {
    let mut cluster = released().durable().config("cluster shop").shared(PASSWORD).cluster(4, 2);
    let mut load = start_load(Endpoint::servers(&cluster.nodes), "key");
    load.wait_for_every_key();
    // Half of the nodes are upgraded, and two of them take over.
    let replicas = [0, 1, 2, 3].map(|primary| cluster.replica_of(&cluster.nodes[primary]));
    let upgraded = [replicas[0], 0, replicas[1], 1, replicas[2], replicas[3]];
    for node in upgraded {
        restart_with(&mut cluster.nodes[node], &Program::ours());
        cluster.settle();
        if replicas[..2].contains(&node) {
            take_over(&cluster.nodes[node], &cluster.nodes);
        }
    }
    let from_ours = (0..30).find(|n| replicas[..2].contains(&cluster.owner(&keys("key:append", 30)[*n]))).unwrap();
    let refusal = move_slot(&cluster, &load, from_ours).unwrap_err();
    assert!(refusal.contains("is upgraded or forgotten"), "{refusal}");
    let key = &keys("key:append", 30)[from_ours];
    let refusal = cluster.nodes[cluster.owner(key)].run(&format!("SEXPIRE {key} 1 MEMBERS 1 a")).to_string();
    assert!(refusal.contains("runs a release without set member TTLs"), "{refusal}");
    let nodes = cluster.nodes.iter_mut().enumerate().filter(|(at, _)| upgraded.contains(at));
    switch_to(&Program::released(), nodes.map(|(_, node)| node), &[&load]);
    move_slot(&cluster, &load, 12).unwrap();

    upgrade(&mut cluster.nodes, &[&load]);
    for node in &cluster.nodes {
        wait::until("the entries", || node.run("CLUSTER INFO").text().contains("cluster_my_slots_unrecorded:0"));
    }
    (13..16).for_each(|number| move_slot(&cluster, &load, number).unwrap());

    // Half of the primaries fail.
    cluster.nodes.iter().for_each(|node| node.connect().expect("CONFIG SET cluster-node-timeout 3000", "OK"));
    let primaries = cluster.primaries();
    primaries.iter().for_each(|it| it.wait_for_info("durability_copies", "3"));
    let failing = [primaries[0].port(), primaries[1].port()];
    cluster.nodes.iter_mut().filter(|node| failing.contains(&node.port())).for_each(|node| node.kill());
    load.finish();
}
