//! The directive `cluster`: its start, host names, the proxy from the same file, and damaged or removed nodes.

use std::time::{Duration, SystemTime};

use e2e::cluster::{Cluster, wait_for_agreement};
use e2e::{Builder, Connection, Program, Server, wait};

use crate::support::slot_migration::outcome;

fn named() -> Builder {
    Builder::ours().durable().config("cluster shop")
}

fn write(node: &Server, line: &str) {
    wait::until(line, || node.read(line).to_string() == "OK");
}

#[test]
fn shared_users_with_a_password_need_a_member_password() {
    let mut node = Server::prepare(&Program::ours(), &["--cluster", "shop", "--requirepass", "secret"]);
    node.spawn();
    node.wait_for_log("cluster needs member-password");
    assert!(!node.wait_for_end().success());
    node.add_arguments(&["--member-password", "other", "--appendfsync", "no"]);
    node.set_member_password("other");
    node.boot();
    assert_eq!([node.info("cluster_name"), node.info("cluster_weakened")], ["shop", "appendfsync"]);
    assert!(node.run("CONFIG SET member-password ''").to_string().contains("needs member-password"));
}

#[test]
fn a_new_node_starts_beside_its_own_snapshot_but_not_beside_a_later_one_of_other_data() {
    let [mut node, mut other] = [(); 2].map(|()| Builder::ours().config("cluster shop").node());
    let refuses = |node: &mut Server| {
        node.spawn();
        node.wait_for_log("a snapshot of other data");
        assert!(!node.wait_for_end().success());
    };
    let stop = |node: &mut Server| {
        node.shut_down("SAVE");
        let snapshot = std::fs::File::open(node.file("dump.rdb")).unwrap();
        snapshot.set_modified(SystemTime::now() + Duration::from_secs(60)).unwrap();
    };
    stop(&mut node);
    node.boot();
    write(&node, "CONFIG SET appendonly no");
    stop(&mut node);
    node.boot();
    node.wait_for_log("because it is later than the AOF");
    stop(&mut node);

    stop(&mut other);
    std::fs::rename(other.file("dump.rdb"), node.file("dump.rdb")).unwrap();
    refuses(&mut node);
}

#[test]
fn clients_get_the_host_name_if_there_is_one_also_after_a_restart() {
    let mut node = named().config("cluster-announce-ip 127.0.0.1").node();
    write(&node, "CLUSTER ADDSLOTSRANGE 0 16383");
    for (name, endpoint) in [("localhost", "localhost"), ("", "127.0.0.1")] {
        write(&node, &format!("CONFIG SET cluster-announce-hostname '{name}'"));
        node.shut_down("NOW");
        node.boot();
        write(&node, "CONFIG SET cluster-announce-human-nodename db");
        assert_eq!(node.run("CLUSTER SLOTS").items()[0].items()[2].items()[0].text(), endpoint);
    }
}

#[test]
fn a_proxy_starts_from_a_nodes_file_and_listens_once_the_cluster_has_formed() {
    let nodes = named().shared("secret").config("user default off; durability-min-copies 1").config_file().nodes(3);
    let file = nodes[0].file("server.conf");
    let mut proxy = Server::prepare_proxy_file(&format!("include {}\nproxy-port PORT\npidfile pid", file.display()));
    proxy.spawn();
    proxy.wait_for_log("opens when the cluster has formed");
    assert!(Connection::open(proxy.port()).is_err() && !proxy.file("pid").exists());
    let cluster = Cluster::create(nodes, 0);
    write(&cluster.nodes[1], "ACL SETUSER app on >pw ~* +@all");
    let mut client = proxy.connect();
    assert!(client.run("GET a").to_string().contains("NOAUTH"));
    assert_eq!(["AUTH app pw", "MSET a 1 b 2 c 3"].map(|line| client.run(line).to_string()), ["OK", "OK"]);
}

#[test]
fn a_durable_cluster_takes_the_line_by_a_rolling_restart_and_then_refills_a_damaged_primary() {
    let mut cluster = Builder::ours().durable().config("shutdown-on-sigterm failover").cluster(3, 1);
    write(&cluster.nodes[cluster.owner("a")], "SET a 1");
    for at in 0..cluster.nodes.len() {
        let node = &mut cluster.nodes[at];
        node.signal("TERM");
        node.wait_for_end();
        node.add_arguments(&["--cluster", "shop"]);
        node.boot();
        cluster.settle();
        cluster.nodes[at].wait_for_info("durability_member", "1");
    }
    let at = cluster.owner("a");
    write(&cluster.nodes[at], "SET {a}b 2");
    let node = &mut cluster.nodes[at];
    node.kill();
    let files = std::fs::read_dir(node.file("appendonlydir")).unwrap().map(|entry| entry.unwrap().path());
    for base in files.filter(|path| path.to_string_lossy().ends_with(".base.rdb")) {
        std::fs::write(base, "REDIS0011 damaged").unwrap();
    }
    node.boot();
    node.wait_for_log("so this one refills");
    node.wait_for_info("durability_member", "1");
    assert!(node.file("damaged-files").exists());
    assert_eq!(node.run("DBSIZE").integer(), 2);
}

#[test]
fn a_node_with_a_damaged_shared_state_refills_unless_it_is_alone_in_its_shard() {
    let damage = |node: &mut Server| {
        node.wait_for_info("maxmemory", "1073741824");
        wait::until("the file", || node.file("shared.receipt").exists());
        node.kill();
        std::fs::write(node.file("shared.state"), [0; 100]).unwrap();
    };
    let mut cluster = named().cluster(3, 1);
    let primary = cluster.owner("a");
    ["CONFIG SET maxmemory 1gb", "SET a 1"].iter().for_each(|line| write(&cluster.nodes[primary], line));
    for at in [cluster.replica_of(&cluster.nodes[primary]), primary] {
        let node = &mut cluster.nodes[at];
        damage(node);
        node.boot();
        node.wait_for_log("so this one refills");
        node.wait_for_info("durability_member", "1");
        node.wait_for_info("maxmemory", "1073741824");
        assert!(node.file("damaged-files/shared.state").exists());
        assert_eq!(node.run("DBSIZE").integer(), 1);
    }

    let mut alone = named().config("durability-min-copies 1").cluster(3, 0).nodes;
    write(&alone[0], "CONFIG SET maxmemory 1gb");
    damage(&mut alone[0]);
    alone[0].spawn();
    alone[0].wait_for_log("cannot use shared.state");
    assert!(!alone[0].wait_for_end().success());
}

#[test]
fn a_forgotten_replica_is_no_copy() {
    let cluster = Builder::ours().durable().cluster(3, 1);
    let primary = &cluster.nodes[0];
    let replica = &cluster.nodes[cluster.replica_of(primary)];
    write(primary, &format!("CLUSTER FORGET {}", replica.cluster_id()));
    wait_for_agreement(cluster.nodes.iter().filter(|node| node.port() != replica.port()));
    primary.wait_for_info("durability_copies", "1");
}

#[test]
fn a_forgotten_replica_of_a_named_cluster_gets_no_more_data_also_after_a_restart() {
    let mut cluster = named().config("durability-min-copies 1").cluster(3, 1);
    let at = cluster.owner("a");
    let mut replica = cluster.nodes.remove(cluster.replica_of(&cluster.nodes[at]));
    let primary = &cluster.nodes[at];
    assert_eq!(replica.info("cluster_node_state"), "");
    write(primary, &format!("CLUSTER FORGET {}", replica.cluster_id()));
    replica.wait_for_info("cluster_node_state", "removed");
    write(primary, "SET a 1");
    replica.kill();
    replica.boot();
    replica.wait_for_info("cluster_node_state", "removed");
    assert_eq!([primary.info("connected_slaves"), primary.info("durability_copies")], ["0", "1"]);
    assert_eq!(replica.run("DBSIZE").integer(), 0);
}

#[test]
fn the_aof_shrinks_after_slots_have_left_also_if_a_restart_comes_first() {
    let mut cluster = named().config("durability-min-copies 1").cluster(3, 1);
    let [source, target] = ["a", "b"].map(|key| cluster.owner(key));
    let replica = cluster.replica_of(&cluster.nodes[source]);
    let size = |node: &Server| node.info("aof_current_size").parse::<u64>().unwrap();
    (0..16).for_each(|n| write(&cluster.nodes[source], &format!("SET {{a}}{n} {}", "v".repeat(64 << 10))));
    assert!(size(&cluster.nodes[source]) > 1 << 20);
    let line = format!("CLUSTER MIGRATESLOTS SLOTSRANGE 15495 15495 NODE {}", cluster.nodes[target].cluster_id());
    write(&cluster.nodes[source], &line);
    assert_eq!(outcome(&cluster.nodes[source]), Ok(()));
    wait::until("the deletion", || cluster.nodes[replica].run("DBSIZE").integer() == 0);
    cluster.nodes[replica].shut_down("NOSAVE");
    cluster.nodes[replica].boot();
    for at in [source, replica] {
        wait::until("a small AOF", || size(&cluster.nodes[at]) < 64 << 10);
    }
    assert_eq!(cluster.nodes[target].info("aof_rewrites"), "0");
}

#[test]
fn a_node_without_slots_or_replicas_is_no_shard_of_the_archive() {
    let archive = tempfile::tempdir().unwrap();
    let builder = Builder::ours().config(&format!("archive-url file://{}", archive.path().display()));
    let (cluster, spare) = (builder.cluster(3, 0), builder.node());
    write(&spare, &format!("CLUSTER MEET 127.0.0.1 {}", cluster.nodes[0].port()));
    wait_for_agreement(cluster.nodes.iter().chain([&spare]));
    cluster.nodes.iter().for_each(|node| write(node, "ARCHIVE FLUSH"));
    assert_eq!([spare.info("archive_state"), spare.info("archive_writer_epoch")], ["standby", "0"]);
    e2e::cluster::reshard(&cluster.nodes[0], &spare, "1");
    spare.wait_for_info("archive_state", "archiving");
}

/// Every reply of the target would wait until its replica had caught up.
#[test]
fn an_import_does_not_run_ahead_of_the_targets_replica() {
    const KEYS: i64 = 256;
    let cluster = named().cluster(3, 1);
    let [source, target] = ["a", "b"].map(|key| &cluster.nodes[cluster.owner(key)]);
    let replica = &cluster.nodes[cluster.replica_of(target)];
    (0..KEYS).for_each(|n| write(source, &format!("SET {{a}}{n} {}", "v".repeat(64 << 10))));
    let migrate = || {
        write(source, &format!("CLUSTER MIGRATESLOTS SLOTSRANGE 15495 15495 NODE {}", target.cluster_id()));
        outcome(source)
    };
    write(target, "CONFIG SET repl-timeout 3");
    replica.signal("STOP");
    assert!(migrate().is_err());
    let imported: u64 = target.info("master_repl_offset").parse().unwrap();
    assert!(imported < 8 << 20, "{imported} bytes");

    replica.signal("CONT");
    write(target, "CONFIG SET repl-timeout 60");
    write(target, "SET b 1");
    assert_eq!(migrate(), Ok(()));
    assert_eq!(target.read("CLUSTER COUNTKEYSINSLOT 15495").integer(), KEYS);
}
