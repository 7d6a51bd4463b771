//! Groups and named clusters as the target.

use e2e::load::{Client, Endpoint, Job, Load, Trace};
use e2e::{Builder, Server, cluster, wait};

use super::{COMPLETE, group, primary, start_load, valkey};
use crate::support::doctor::run;
use crate::support::moving::{MEMBER, Move, apply, assert_closed};

/// Three shards of three nodes.
fn named_cluster() -> Vec<Server> {
    let nodes = Builder::ours().config("cluster shop").shared("between").nodes(9);
    let line = |it: &[Server]| format!("{} {} {}\n", it[0].address(), it[1].address(), it[2].address());
    let layout = nodes[0].file("layout");
    std::fs::write(&layout, String::from_iter(nodes.chunks(3).map(line))).unwrap();
    let (code, output) = run(&[["cluster", layout.to_str().unwrap(), "--apply"].as_slice(), &MEMBER].concat()).unwrap();
    assert_eq!(code, 0, "{output}");
    nodes.iter().for_each(|node| node.wait_for_info("durability_copies", "3"));
    nodes
}

#[test]
fn a_closed_group_stays_closed_through_a_failover_and_a_restart() {
    e2e::rubellite_only!("rubellite move");
    let (source, mut target) = (valkey().server(), group());
    apply(&source, "MSET key 1 gone 1");
    let tool = Move::between(&source, &target.servers[0]).with(&MEMBER);
    tool.with(&["--apply"]).expect(0, "stays closed");

    let former = target.settle();
    target.servers[former].kill();
    assert_closed(&target.servers[target.wait_for_successor(former)]);
    target.servers[former].boot();
    target.settle();
    target.servers.iter_mut().for_each(Server::kill);
    target.servers.iter_mut().for_each(Server::boot);
    target.settle();
    target.servers.iter().for_each(assert_closed);

    apply(&source, "DEL gone");
    tool.cut_over().expect(0, COMPLETE);
    primary(&target).connect().expect("KEYS *", "1) \"key\"");
}

#[test]
fn a_cluster_that_is_resharded_moves_into_a_named_cluster() {
    e2e::rubellite_only!("rubellite move");
    let (source, target) = (valkey().cluster(3, 0), named_cluster());
    let mut load = start_load(Endpoint::servers(&source.nodes), "key");
    let run = Move::between(&source.nodes[1], &target[4]).with(&MEMBER).stop_in_hook();
    let size = || source.nodes[0].run("DBSIZE").integer();
    let before = size();
    cluster::reshard(&source.nodes[0], &source.nodes[2], "1500");
    assert!(size() < before, "no key has changed its shard");
    load.wait_for_every_key();
    assert!(run.expect(0, COMPLETE).contains("starting again"));
    load.stop();
    load.verify_at(&Endpoint::servers(&target));
}

#[test]
fn a_server_moves_into_a_cluster_once_its_traffic_stays_within_slots() {
    e2e::rubellite_only!("rubellite move");
    let (source, target) = (valkey().server(), named_cluster());
    apply(&source, "CONFIG SET maxmemory-policy volatile-lru; ACL SETUSER app on >secret ~* +@all");
    apply(&source, r##"FUNCTION LOAD "#!lua name=app\nredis.register_function('f', function() return 7 end)""##);
    let tool = Move::between(&source, &target[4]).with(&MEMBER);
    let request = "MULTI; SADD queues mail; LPUSH queue:mail $ID; EXEC";
    let mut crossing = Load::start(Endpoint::fixed(&source), [Job::new(vec!["queues".into()], Trace::None, request)]);
    let output = tool.with(&["--apply", "--sample-seconds", "2"]).expect(1, "would fail: MULTI/EXEC");
    assert!(output.contains("queue:mail"), "{output}");
    assert_eq!(target[4].info("moving_from"), "");
    crossing.stop();

    let mut load = start_load(Endpoint::fixed(&source), "key");
    tool.with(&["--sample-seconds", "1"]).cut_over().expect(0, COMPLETE);
    load.stop();
    load.verify_at(&Endpoint::servers(&target));
    let mut client = Client::new(Endpoint::servers(&target));
    for key in e2e::load::keys("key", 50) {
        assert_eq!(client.retry(&key, &format!("FCALL f 1 {key}")).unwrap().integer(), 7);
    }
    for node in &target {
        node.wait_for_info("maxmemory_policy", "volatile-lru");
        wait::until("the user to arrive", || crate::support::admits(node, "app", "secret"));
    }
}
