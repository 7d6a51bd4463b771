//! Under `durability replicated`, only a shard's log changes its slots and their keys.

use e2e::cluster::{Cluster, manager, slot};
use e2e::{Builder, Output, Program, Server, wait};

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
fn a_migrated_slot_that_addslots_takes_back_stays_with_the_shard_after_a_failover() {
    let mut cluster = cluster();
    let [at, other] = ["a", "b"].map(|key| cluster.owner(key));
    let next = cluster.replica_of(&cluster.nodes[at]);
    let (owner, target, slot) = (&cluster.nodes[at], &cluster.nodes[other], slot(b"a"));
    ask(owner, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {}", target.cluster_id()), "OK");
    assert_eq!(outcome(owner), Ok(()));
    e2e::cluster::wait_for_agreement(&cluster.nodes);
    ask(target, &format!("CLUSTER DELSLOTS {slot}"), "OK");
    ask(owner, &format!("CLUSTER ADDSLOTS {slot}"), "OK");
    owner.run("CLUSTER BUMPEPOCH");
    ask(owner, "SET a 2", "OK");
    e2e::cluster::wait_for_agreement(&cluster.nodes);
    cluster.nodes[at].kill();
    ask(&cluster.nodes[next], "GET a", "\"2\"");
}

#[test]
fn no_command_takes_a_slot_from_the_shard_that_has_its_keys() {
    let cluster = cluster();
    let [owner, other] = ["a", "b"].map(|key| &cluster.nodes[cluster.owner(key)]);
    let slot = slot(b"a");
    other.run("CLUSTER BUMPEPOCH");
    let refusal = other.run(&format!("CLUSTER SETSLOT {slot} NODE {}", other.cluster_id())).to_string();
    assert!(refusal.contains("still has keys"), "{refusal}");
    other.connect().expect(&format!("CLUSTER DELSLOTS {slot}"), "OK");
    assert!(other.run(&format!("CLUSTER ADDSLOTS {slot}")).to_string().contains("already busy"));
    owner.connect().expect("GET a", "\"1\"");
}

#[test]
fn a_new_import_sets_the_old_keys_of_its_slot_aside_and_a_restart_does_not_bring_them_back() {
    let mut cluster = cluster();
    let [at, other] = ["a", "b"].map(|key| cluster.owner(key));
    let (owner, source) = (&cluster.nodes[at], &cluster.nodes[other]);
    ask(owner, &format!("CLUSTER DELSLOTS {}", slot(b"a")), "OK");
    ask(source, &format!("CLUSTER ADDSLOTS {}", slot(b"a")), "OK");
    cluster.settle();
    set_slot(owner, "IMPORTING", source);
    set_slot(source, "MIGRATING", owner);
    [owner, source].iter().for_each(|node| set_slot(node, "NODE", owner));
    assert_eq!((owner.run("DBSIZE").integer(), owner.info("cluster_keys_set_aside").as_str()), (1, "1"));
    cluster.nodes[at].kill_and_restart();
    cluster.settle();
    ask(&cluster.nodes[cluster.owner("a")], "EXISTS a", "(integer) 0");
}

#[test]
fn an_import_that_is_opened_again_keeps_the_keys_that_have_arrived() {
    let cluster = cluster();
    let [source, target] = ["a", "b"].map(|key| &cluster.nodes[cluster.owner(key)]);
    ask(source, "SET {a}2 2", "OK");
    set_slot(target, "IMPORTING", source);
    set_slot(source, "MIGRATING", target);
    let migrate =
        |key: &str| source.connect().expect(&format!("MIGRATE 127.0.0.1 {} {key} 0 10000", target.port()), "OK");
    migrate("a");
    let reply = target.run(&format!("CLUSTER SETSLOT {} STABLE", slot(b"a"))).to_string();
    assert!(reply.starts_with("OPEN "), "{reply}");
    set_slot(target, "IMPORTING", source);
    migrate("{a}2");
    [target, source].iter().for_each(|node| set_slot(node, "NODE", target));
    target.connect().expect("EXISTS a {a}2", "(integer) 2");
}

#[test]
fn a_key_that_is_moved_back_does_not_replace_the_copy_of_the_source() {
    let cluster = cluster();
    let [source, target] = ["a", "b"].map(|key| &cluster.nodes[cluster.owner(key)]);
    set_slot(target, "IMPORTING", source);
    set_slot(source, "MIGRATING", target);
    source.connect().expect(&format!("MIGRATE 127.0.0.1 {} a 0 10000 COPY", target.port()), "OK");
    source.connect().expect("SET a 2", "OK");
    let reply = source.run(&format!("CLUSTER SETSLOT {} STABLE", slot(b"a"))).to_string();
    assert!(reply.starts_with("OPEN "), "{reply}");
    target.connect().expect(&format!("MIGRATE 127.0.0.1 {} a 0 10000 REPLACE", source.port()), "OK");
    source.connect().expect(&format!("CLUSTER SETSLOT {} STABLE", slot(b"a")), "OK");
    source.connect().expect("GET a", "\"2\"");
}

/// Each prefix of the commands of a reshard, with most keys on either side.
#[test]
fn the_fix_of_valkey_cli_finishes_a_move_that_has_stopped_after_any_command() {
    let cluster = Builder::ours().durable().config("cluster shop; cluster-spread-primaries no").cluster(3, 2);
    let (keys, slot) = (["a", "{a}2", "{a}3"], slot(b"a"));
    keys.iter().for_each(|key| ask(&cluster.nodes[cluster.owner("a")], &format!("SET {key} 1"), "OK"));
    for count in 1..=7 {
        let source = &cluster.nodes[cluster.owner("a")];
        let target = cluster.primaries().into_iter().find(|it| it.port() != source.port()).unwrap();
        let set = |words: &str, peer: &Server| format!("CLUSTER SETSLOT {slot} {words} {}", peer.cluster_id());
        let migrations = keys.map(|key| (source, format!("MIGRATE 127.0.0.1 {} {key} 0 10000", target.port())));
        let steps = [(target, set("IMPORTING", source)), (source, set("MIGRATING", target))];
        let steps = steps.into_iter().chain(migrations).chain([target, source].map(|at| (at, set("NODE", target))));
        steps.take(count).for_each(|(node, line)| node.connect().expect(&line, "OK"));
        let fix = format!("fix {} --cluster-yes", source.address());
        Output::of(manager(&Program::valkey(), &fix)).success();
        cluster.settle();
        cluster.nodes[cluster.owner("a")].connect().expect(&format!("EXISTS {}", keys.join(" ")), "(integer) 3");
        assert_eq!(cluster.primaries().iter().map(|it| it.run("DBSIZE").integer()).sum::<i64>(), 3, "after {count}");
    }
}
