//! What the tools report and do while a shard does not serve.

use e2e::cluster::{manage, must, wait_until_up};
use e2e::{Output, Program, wait};

use super::builder;
use crate::support::doctor;

#[test]
fn a_shard_with_too_few_copies_is_not_ok_and_gets_no_slots() {
    let builder = builder(&Program::ours()).durable().config("durability-min-copies 2");
    let mut cluster = builder.cluster(3, 1);
    let (seed, proxy, new) = (cluster.nodes[0].address(), cluster.proxy(&[]), builder.node());
    must(&format!("add-node {} {seed}", new.address()));
    let refused = manage(&format!("rebalance {seed} --cluster-use-empty-masters"));
    let expected = format!("The shard of {} has 1 of the 2 copies", new.address());
    assert!(!refused.status.success() && refused.stdout.contains(&expected), "{}", refused.stdout);

    let replica = cluster.replica_of(&cluster.nodes[2]);
    cluster.nodes[replica].kill();
    let primary = &cluster.nodes[2];
    primary.wait_for_info("serving_reason", "too-few-copies");
    assert!(primary.run("CLUSTER INFO").text().contains("cluster_state:fail"));
    let expected = format!("{} takes no writes (too-few-copies)", primary.address());
    let checked = manage(&format!("check {seed}"));
    assert!(!checked.status.success() && checked.stdout.contains(&expected), "{}", checked.stdout);
    proxy.wait_for_info("proxy_status", &format!("the primary {expected}"));

    assert!(!new.run(&format!("CLUSTER REPLICATE {}", primary.cluster_id())).is_error());
    wait_until_up(primary);
    proxy.wait_for_info("proxy_status", "ok");
}

#[test]
fn check_only_warns_of_a_plain_cluster_that_refuses_writes() {
    let cluster = builder(&Program::ours()).cluster(3, 0);
    let node = &cluster.nodes[0];
    node.run("CONFIG SET min-replicas-to-write 1");
    node.wait_for_info("serving_write_error", "NOREPLICAS");
    let checked = manage(&format!("check {}", node.address()));
    assert!(checked.status.success() && checked.stdout.contains("takes no writes"), "{}", checked.stdout);
}

#[test]
fn doctor_reports_a_cluster_that_is_down() {
    for program in std::iter::once(Program::ours()).chain(Program::peers()) {
        let node = builder(&program).node();
        let report = || doctor::run(&["doctor", &node.address().to_string()]).expect("our binary").1;
        assert!(report().contains("[cluster-down]"), "{}", report());
        node.run("CLUSTER ADDSLOTSRANGE 0 16383");
        wait::until(report, || !report().contains("[cluster-down]"));
    }
}

#[test]
fn fix_covers_a_lost_shard_with_one_range_for_each_primary() {
    let mut cluster = builder(&Program::ours()).cluster(3, 0);
    cluster.nodes.remove(1).kill();
    cluster.nodes.iter().for_each(|node| drop(node.run("CONFIG RESETSTAT")));
    let mut fix = std::process::Command::new("sh");
    fix.args(["-c", "echo yes | \"$0\" --cluster fix \"$1\" --cluster-fix-with-unreachable-masters"]);
    fix.arg(Program::ours().cli().get_program()).arg(cluster.nodes[0].address().to_string());
    Output::of(fix).success();
    for node in &cluster.nodes {
        assert!(node.run("INFO commandstats").text().contains("cluster|addslots:calls=1,"));
        let table = || node.run("CLUSTER NODES").text();
        wait::until(table, || table().contains(" 0-8191\n") && table().contains(" 8192-16383\n"));
        wait_until_up(node);
    }
}

#[test]
fn doctor_names_the_takeovers_that_restore_a_lost_majority() {
    let mut cluster = builder(&Program::ours()).cluster(3, 1);
    let replicas = [1, 2].map(|primary| cluster.replica_of(&cluster.nodes[primary]));
    cluster.nodes[1..3].iter_mut().for_each(|node| node.kill());
    let report = || doctor::run(&["doctor", &cluster.nodes[0].address().to_string()]).expect("our binary").1;
    let advice = replicas.map(|at| format!("-p {} CLUSTER FAILOVER TAKEOVER", cluster.nodes[at].port()));
    wait::until(report, || advice.iter().all(|line| report().contains(line)));
    for at in replicas {
        assert!(!cluster.nodes[at].run("CLUSTER FAILOVER TAKEOVER").is_error());
    }
    wait_until_up(&cluster.nodes[0]);
}
