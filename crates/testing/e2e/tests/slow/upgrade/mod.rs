//! Rolling upgrades from the last release under writes, as in `docs/guide/upgrade.md`. `tools::upgrade` tests the tool's own options.

mod shards;
mod sites;

use std::process::Command;

use e2e::cluster::Cluster;
use e2e::load::{Endpoint, Job, Load, keys};
use e2e::{Builder, Group, Output, Program, Server, wait};

const PASSWORD: &str = "between";

/// Servers of the last release. The failure timeout is long, so that every failover is a planned one.
fn released() -> Builder {
    Builder::of(&Program::released()).config_file().config("appendonly yes").failure_timeout_ms(60_000)
}

/// Single commands, transactions and scripts.
fn start_load(endpoint: Endpoint, name: &str) -> Load {
    let keys = |kind: &str| keys(&format!("{name}:{kind}"), 30);
    let script = Some("return redis.call('RPUSH', KEYS[1], ARGV[1])");
    let scripted = Job { script, request: "EVALSHA $SHA 1 $KEY $ID", ..Job::append(keys("script")) };
    let jobs = [Job::append(keys("append")), Job::transaction(keys("transaction")), scripted];
    Load::start(endpoint, jobs.map(|job| Job { pause: std::time::Duration::from_millis(10), ..job }))
}

/// Stops a process as a service manager does, and starts another release on its files.
fn restart_with(process: &mut Server, program: &Program) {
    let old_source = process.info("rubellite_source_id");
    process.signal("TERM");
    assert!(process.wait_for_end().success());
    println!("--- log of {old_source} on port {}\n{}", process.port(), process.log());
    process.set_program(program);
    process.boot();
    assert_ne!(process.info("rubellite_source_id"), old_source);
}

/// Runs a program's `rubellite upgrade` and plays the service manager: the restart command creates a file with the port's name, and returns when the
/// test has restarted that process with that program and removed the file.
fn switch_to<'s>(program: &Program, processes: impl IntoIterator<Item = &'s mut Server>, loads: &[&Load]) {
    const RESTART: &str = r#"touch "$RUBELLITE_PORT"; while [ -e "$RUBELLITE_PORT" ]; do sleep 0.05; done"#;
    let (mut waiting, requests) = (Vec::from_iter(processes), tempfile::tempdir().unwrap());
    let seed = waiting[0].address().to_string();
    let is_shared = waiting[0].run("CONFIG GET member-password").items().iter().any(|it| it.text() == PASSWORD);
    let login = if is_shared { vec!["--user", "_member", "-a", PASSWORD] } else { Vec::new() };
    let tool = |words: &[&str]| -> Command {
        let mut command = program.by_own_name();
        command.args(["upgrade", &seed]).args(&login).args(words).current_dir(&requests);
        command
    };
    let plan = Output::of(tool(&["--restart", RESTART])).success();
    assert!(plan.contains("Nothing was changed"), "{plan}");

    let apply = tool(&["--apply", "--restart", RESTART]);
    let running = std::thread::spawn(|| Output::of(apply));
    let request = |process: &Server| requests.path().join(process.port().to_string());
    while let Some(index) = wait::until_some("the next restart", || {
        let index = waiting.iter().position(|process| request(process).exists());
        (index.is_some() || running.is_finished()).then_some(index)
    }) {
        let process = waiting.remove(index);
        restart_with(process, program);
        std::fs::remove_file(request(process)).unwrap();
        // Every mixture of the two versions takes writes.
        loads.iter().for_each(|load| load.wait_for_every_key());
    }
    println!("{}", running.join().unwrap().success());
    assert_eq!(Vec::from_iter(waiting.iter().map(|process| process.port())), [0_u16; 0], "these were not restarted");
    let plan = Output::of(tool(&[])).success();
    assert!(plan.contains("All servers already run this version"), "{plan}");
}

fn upgrade<'s>(processes: impl IntoIterator<Item = &'s mut Server>, loads: &[&Load]) {
    switch_to(&Program::ours(), processes, loads);
}

fn upgrade_group(group: &mut Group, loads: &[&Load]) {
    upgrade(group.servers.iter_mut().chain(&mut group.sentinels), loads);
    assert_ne!(group.settle(), 0, "a replica has taken over");
}

/// `.ci/verify` runs this first, so that no other test runs beside the build.
#[test]
fn the_last_release_builds() {
    assert_eq!(Server::start_program(&Program::released(), &[]).info("rubellite_version"), "0.9.0");
}

#[test]
fn a_group_of_three_that_is_rolled_back_halfway_loses_no_write() {
    roll_group_back_and_upgrade(Builder::of(&Program::released()).shared(PASSWORD), 3);
}

#[test]
fn a_group_of_five_that_is_rolled_back_halfway_loses_no_write() {
    roll_group_back_and_upgrade(Builder::of(&Program::released()), 5);
}

fn roll_group_back_and_upgrade(released: Builder, size: usize) {
    let mut group = released.members(size);
    let mut load = start_load(Endpoint::servers(&group.servers), "key");
    // A majority is upgraded, the primary last.
    let first = group.settle();
    let ours = Server::start(&[]).info("rubellite_source_id");
    for at in (0..size).filter(|at| *at != first).take(size / 2).chain([first]) {
        restart_with(&mut group.servers[at], &Program::ours());
        group.servers[group.settle()].wait_for_info("durability_copies", &size.to_string());
        load.wait_for_every_key();
    }
    let upgraded = group.servers.iter_mut().filter(|it| it.info("rubellite_source_id") == ours);
    switch_to(&Program::released(), upgraded, &[&load]);
    upgrade(&mut group.servers, &[&load]);
    group.servers.iter().for_each(|member| member.wait_for_info("group_login", "challenge"));
    // The group still survives the loss of a minority with its primary.
    let primary = group.settle();
    (primary..).take(size / 2).for_each(|at| group.servers[at % size].kill());
    load.finish();
}

#[test]
fn a_durable_sentinel_group_loses_no_write() {
    let mut group = released().durable().group(2, 3);
    let mut load = start_load(Endpoint::sentinels(&group), "key");
    upgrade_group(&mut group, &[&load]);
    // The group still survives a crash.
    group
        .sentinels
        .iter()
        .for_each(|it| it.connect().expect("SENTINEL SET myprimary down-after-milliseconds 3000", "OK"));
    group.kill_primary();
    load.finish();
}

#[test]
fn a_sentinel_group_with_a_member_password_loses_no_write_if_it_admits_the_old_login() {
    let lines = format!("primaryuser _member; primaryauth {PASSWORD}");
    let mut group = released().durable().shared(PASSWORD).config(&lines).sentinel_config(&lines).group(2, 3);
    let mut load = start_load(Endpoint::sentinels(&group), "key");
    upgrade_group(&mut group, &[&load]);
    load.finish();
}

#[test]
fn a_durable_cluster_loses_no_write() {
    let mut cluster = released().durable().cluster(3, 1);
    let mut load = start_load(Endpoint::servers(&cluster.nodes), "key");
    upgrade(&mut cluster.nodes, &[&load]);
    // The cluster still survives a crash.
    cluster.nodes.iter().for_each(|node| node.connect().expect("CONFIG SET cluster-node-timeout 3000", "OK"));
    cluster.kill_primary("key");
    load.finish();
}

#[test]
fn a_durable_cluster_that_is_rolled_back_halfway_loses_no_write() {
    roll_cluster_back_and_upgrade(released().durable().cluster(3, 1));
}

#[test]
fn a_named_cluster_that_is_rolled_back_halfway_loses_no_write() {
    roll_cluster_back_and_upgrade(released().durable().config("cluster shop").shared(PASSWORD).cluster(3, 2));
}

fn roll_cluster_back_and_upgrade(mut cluster: Cluster) {
    let mut load = start_load(Endpoint::servers(&cluster.nodes), "key");
    load.wait_for_every_key();
    // Each shard stops at another stage: the primary and a replica are upgraded, only the primary is, or only a replica.
    let replicas = [0, 1, 2].map(|primary| cluster.replica_of(&cluster.nodes[primary]));
    for (node, takes_over) in [(replicas[0], true), (0, false), (replicas[1], true), (replicas[2], false)] {
        restart_with(&mut cluster.nodes[node], &Program::ours());
        cluster.settle();
        load.wait_for_every_key();
        if takes_over {
            e2e::cluster::take_over(&cluster.nodes[node], &cluster.nodes);
            load.wait_for_every_key();
        }
    }
    // One node leaves a base file of the new release.
    let rewriter = &cluster.nodes[replicas[0]];
    assert!(!rewriter.run("BGREWRITEAOF").is_error());
    for field in ["aof_rewrite_scheduled", "aof_rewrite_in_progress"] {
        rewriter.wait_for_info(field, "0");
    }
    assert_eq!(rewriter.info("aof_last_bgrewrite_status"), "ok");

    let ours = rewriter.info("rubellite_source_id");
    let upgraded = cluster.nodes.iter_mut().filter(|node| node.info("rubellite_source_id") == ours);
    switch_to(&Program::released(), upgraded, &[&load]);
    // The second attempt finds files that both releases have written.
    upgrade(&mut cluster.nodes, &[&load]);
    let named = cluster.nodes.iter().filter(|node| node.read("INFO cluster").to_string().contains("cluster_name"));
    named.for_each(|node| node.wait_for_info("cluster_bus_login", "password"));
    cluster.nodes.iter().for_each(|node| node.connect().expect("CONFIG SET cluster-node-timeout 3000", "OK"));
    // Any of its replicas may take over.
    let primary = cluster.owner("key");
    cluster.nodes[primary].kill();
    load.finish();
}

#[test]
fn two_active_active_sites_lose_no_write() {
    const NAMES: [&str; 2] = ["eu", "us"];
    let mut sites = NAMES.map(|name| released().config(&format!("site-name {name}")).group(1, 3));
    for (site, peer) in [(0, 1), (1, 0)] {
        let addresses: Vec<String> = sites[peer].servers.iter().map(|server| server.address().to_string()).collect();
        for server in &sites[site].servers {
            server.connect().expect(&format!("CONFIG SET site-peers {}={}", NAMES[peer], addresses.join(",")), "OK");
            server.connect().expect("CONFIG REWRITE", "OK");
        }
    }
    let mut loads = [0, 1].map(|site| start_load(Endpoint::sentinels(&sites[site]), NAMES[site]));
    let exchange = |sites: &[Group; 2]| {
        sites.iter().for_each(|site| site.servers[site.primary()].connect().expect("SITE WAIT 0", "(integer) 1"));
    };
    // One site after the other. Their link works before, between and after.
    for site in 0..2 {
        exchange(&sites);
        upgrade_group(&mut sites[site], &loads.each_ref());
    }
    loads.iter_mut().for_each(|load| drop(load.finish()));
    exchange(&sites);
    for (load, peer) in loads.iter().zip(sites.iter().rev()) {
        load.verify_at(&Endpoint::sentinels(peer));
    }
}
