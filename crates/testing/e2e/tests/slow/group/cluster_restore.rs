//! `rubellite restore` on a named cluster is killed at each of its steps and run again, under writes.

use std::collections::BTreeSet;
use std::fs;

use e2e::load::keys;
use e2e::{Output, Server, wait};

use super::operator::Operator;
use super::tasks::{assert_fails, run_ids, work_directory};
use crate::support::archive::instant;

/// The exchange of a node's files is its fifth call in that step.
const TO_THE_EXCHANGE: usize = 4;
const NO_SERVICE: &str = "--apply --shell sh --service false";

fn flush(cluster: &Operator) {
    for primary in cluster.running().filter(|it| it.info("role") == "master") {
        wait::until("the archive", || !primary.run("ARCHIVE FLUSH").is_error());
    }
}

/// Stops the nodes of a line so that the archive has all their writes, and deletes their data and state files.
fn wipe(cluster: &mut Operator, first: usize) {
    let mut line = [first, first + 1, first + 2];
    line.sort_by_key(|at| cluster.servers[*at].info("role") == "master");
    for at in line {
        cluster.set_running(at, false);
        for path in fs::read_dir(cluster.servers[at].folder()).unwrap().map(|entry| entry.unwrap().path()) {
            if !path.ends_with("main.conf") && !path.ends_with("secret.conf") {
                fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap();
            }
        }
    }
}

fn refill(cluster: &mut Operator, lines: &[usize]) {
    lines.iter().for_each(|first| wipe(cluster, *first));
    lines.iter().flat_map(|first| *first..first + 3).for_each(|at| cluster.set_running(at, true));
}

/// A node may redirect or refuse, but not deny a key.
fn assert_none_is_missing(cluster: &Operator, name: &str) {
    for node in cluster.running().filter(|it| it.info("durability_state") == "leading") {
        // Without its replicas or witnesses, its reads wait for a commit.
        if cluster.running().count() < cluster.servers.len() || node.info("durability_copies") != "3" {
            let nodes = node.run("CLUSTER NODES").text();
            let has_slots = nodes.lines().any(|line| line.contains("myself") && !line.ends_with("connected"));
            assert!(!has_slots || node.run("INFO keyspace").text().contains("db0:"), "{nodes}");
            continue;
        }
        for key in keys(name, 12) {
            assert_ne!(node.run(&format!("EXISTS {key}")).to_string(), "(integer) 0", "{key}");
        }
    }
}

#[track_caller]
fn assert_has_steps(steps: &BTreeSet<String>, beginnings: &[&str]) {
    assert!(beginnings.iter().all(|it| steps.iter().any(|step| step.starts_with(it))), "{steps:?}");
}

fn is_exchanged(node: &Server) -> bool {
    work_directory(node).is_some_and(|it| it.join("done").exists())
}

#[test]
fn a_restore_resumes_and_is_never_repeated_over_new_writes() {
    let mut cluster = Operator::start_cluster();
    cluster.stride = TO_THE_EXCHANGE;
    flush(&cluster);
    let mut kept = cluster.load("kept");
    kept.finish();
    let options = format!("--to-time {}", instant());
    let (mut discarded, mut later, mut reboots) = (cluster.load("discarded"), None, Vec::new());
    cluster.servers[0].connect().expect("ACL SETUSER late on >password", "OK");
    let steps = cluster.kill_at_each_step(("restore", 0, &options), |cluster, step, _| {
        let exchanged = cluster.servers.iter().filter(|it| is_exchanged(it)).count();
        if step.starts_with("move") {
            discarded.stop();
            // The hosts reboot while only some have the restored files.
            if [2, 8].contains(&exchanged) && !reboots.contains(&exchanged) {
                reboots.push(exchanged);
                (0..9).for_each(|at| cluster.set_running(at, true));
            }
        } else if step.starts_with("make") {
            later.get_or_insert_with(|| cluster.load("later"));
        } else if step.starts_with("start") {
            let mut files = cluster.servers.iter().filter_map(|it| std::fs::read_to_string(it.file("nodes.conf")).ok());
            assert!(files.all(|text| text.contains("busLogin password")));
        }
        assert_none_is_missing(cluster, "kept");
    });
    assert_has_steps(&steps, &["restore", "stop", "move", "start", "joining", "attaching", "make"]);
    assert_eq!(reboots, [2, 8]);

    let again = format!("{options} {NO_SERVICE}");
    assert!(cluster.run("restore", 4, &again).success().contains("already finished"));
    assert_fails(cluster.run("restore", 0, &format!("{again} --dir elsewhere")), 1, "shows an earlier restore");
    later.unwrap().finish();
    kept.verify_at(&cluster.endpoint());
    for node in &cluster.servers {
        assert_eq!(node.run("KEYS {discarded*").items(), []);
        node.connect().expect("AUTH late password", "OK");
    }
    flush(&cluster);
}

#[test]
fn the_restore_of_a_lost_shard_resumes_while_the_others_serve() {
    let mut cluster = Operator::start_cluster();
    cluster.stride = TO_THE_EXCHANGE;
    cluster.servers[0].connect().expect("ACL SETUSER app on >password", "OK");
    flush(&cluster);
    let (mut load, options) = (cluster.load("key"), format!("--lost-shards {NO_SERVICE}"));
    let new = cluster.add_line();
    cluster.write_layout(&[new, 3, 6]);
    assert_fails(cluster.run("restore", 3, &options), 1, "nodes that the layout lacks");

    let before = run_ids(&cluster);
    wipe(&mut cluster, 0);
    assert_fails(Output::of(cluster.tool("cluster shop.shards --apply")), 1, "restore --lost-shards");
    let steps = cluster.kill_at_each_step(("restore", new, "--lost-shards"), |cluster, _, _| {
        let primary = cluster.servers[3..6].iter().find(|it| it.info("role") == "master").unwrap();
        let is_served = |key: &String| !primary.run(&format!("SET {key} 1")).is_error();
        assert!(keys("other", 12).iter().any(is_served));
    });
    assert_has_steps(
        &steps,
        &["restore", "stop", "move", "start", "forgetting", "joining", "making", "attaching", "make"],
    );
    assert!((3..9).all(|at| cluster.servers[at].info("run_id") == before[at]));
    assert!(cluster.run("restore", 3, &options).success().contains("No shard is lost"));
    cluster.servers[new + 1].connect().expect("AUTH app password", "OK");
    load.wait_for_every_key();

    // The restored shard has continued its archive. This time a majority of the primaries is lost.
    refill(&mut cluster, &[new, 6]);
    assert!(cluster.complete("restore", 3, "--lost-shards").contains("The lost shards are back"));
    load.finish();
    cluster.servers[3].connect().expect("ACL DELUSER app", "(integer) 1");
    flush(&cluster);
}

#[test]
fn blank_nodes_get_the_latest_data_and_a_rehearsal_leaves_the_archive_alone() {
    let mut production = Operator::start_cluster();
    flush(&production);
    let mut kept = production.load("kept");
    kept.finish();
    flush(&production);
    let (mut load, mut rehearsal) = (production.load("load"), production.start_twin());
    let text = rehearsal.complete("restore", 0, "--to-time latest");
    assert!(text.contains("Warning: another server still writes"), "{text}");
    kept.verify_at(&rehearsal.endpoint());
    drop(rehearsal);
    load.finish();
    flush(&production);

    // The layout has a line more than the archive has shards.
    refill(&mut production, &[0, 3, 6]);
    let spare = production.add_line();
    assert_fails(production.run("restore", spare, "--to-time latest --shell sh"), 1, "is not in the layout");
    production.write_layout(&[0, 3, 6, spare]);
    assert_fails(production.run("restore", 0, "--lost-shards --shell sh"), 1, "give --to-time");
    let text = production.complete("restore", 0, "--to-time latest");
    assert!(text.contains("It had 3 shards then") && !text.contains("keeps it"), "{text}");
    Output::of(production.tool("cluster shop.shards --apply")).success();
    [kept, load].iter().for_each(|load| load.verify_at(&production.endpoint()));
    flush(&production);
}

#[test]
fn no_task_overlooks_a_blank_node_or_takes_a_shard_of_another_cluster() {
    let mut first = Operator::start_cluster();
    flush(&first);
    (0..9).for_each(|at| first.set_running(at, false));
    let mut second = first.start_twin();
    let primary = second.servers[..3].iter().position(|it| it.info("role") == "master").unwrap();
    second.servers[primary].wait_for_info("archive_state", "failing");
    refill(&mut second, &[6]);
    wait::until("the peers to notice", || second.servers[0].run("CLUSTER NODES").text().matches("noaddr").count() == 3);
    assert_fails(second.run("restart", 0, "--apply"), 1, "a node is blank");
    assert_fails(second.run("rotate-password", 0, "--new-password-file password --apply"), 1, "a node is blank");
    let restore = second.run("restore", 0, &format!("--lost-shards {NO_SERVICE}"));
    assert_fails(restore, 1, "may not be this cluster's backup");
}
