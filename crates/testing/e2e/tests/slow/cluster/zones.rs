//! A named cluster with one node of each shard in each of three zones serves whenever two zones run.

use e2e::cluster::Cluster;
use e2e::load::{Endpoint, Job, Load, keys};
use e2e::{Builder, Server};

const SHARDS: usize = 4;

fn zone(cluster: &mut Cluster, zone: usize) -> impl Iterator<Item = &mut Server> {
    cluster.nodes.iter_mut().skip(zone * SHARDS).take(SHARDS)
}

#[test]
fn any_two_zones_of_four_shards_serve() {
    let builder = |zone| Builder::ours().durable().config(&format!("cluster shop\navailability-zone zone-{zone}"));
    let mut cluster = Cluster::create((0..3).flat_map(|zone| builder(zone).nodes(SHARDS)).collect(), 2);
    let mut load = Load::start(Endpoint::servers(&cluster.nodes), [Job::append(keys("key", 30))]);
    for first in 0..3 {
        cluster.settle();
        cluster.primaries().iter().for_each(|primary| primary.wait_for_info("durability_copies", "3"));
        zone(&mut cluster, first).for_each(Server::kill);
        load.wait_for_every_key();
        // The zone that has missed writes returns in place of one that has them.
        let second = (first + 1) % 3;
        zone(&mut cluster, second).for_each(Server::kill);
        zone(&mut cluster, first).for_each(Server::boot);
        load.wait_for_every_key();
        zone(&mut cluster, second).for_each(Server::boot);
    }
    load.finish();
}
