//! The cluster's guide runs as it is printed, while applications write to every shard.
//!
//! `shards.sh` has the checks that run on the workstation, and `clients.rs` the protocol of the applications.

use std::fs;
use std::path::{Path, PathBuf};

use e2e::{Program, Shell, require};

use super::deployment::{Deployment, Loss, file_in};
use super::guide::write_earlier_release;
use super::machine::HERE;
use crate::support::archive::instant;

const PAGE: &str = "cluster.md";
const HOSTS: [&str; 13] =
    ["db1", "db2", "db3", "db4", "db5", "db6", "db7", "db8", "db9", "db10", "db11", "db12", "db13"];
const THREE_HOSTS: &str = "Three shards on three hosts";
const FROM_GROUP: [&str; 2] = ["Copy the data", "Cut over"];

fn binary() -> PathBuf {
    Program::ours().by_own_name().get_program().into()
}

fn prepare(hosts: &[&'static str], binary: &Path) -> Deployment {
    let mut deployment = Deployment::prepare(PAGE, hosts, binary);
    deployment.run(&format!(". {HERE}/shards.sh"));
    deployment
}

/// The group's HAProxy configuration, with this page's `server` lines in place of its own.
fn balancer_of_proxies() -> String {
    let of_group = file_in("production.md", "Through a load balancer");
    let (common, _) = of_group.split_once("    server ").expect("a server line");
    format!("{common}{}", file_in(PAGE, "With any other client"))
}

/// Client libraries, and the load balancer that the plain ones use.
struct Applications {
    processes: Vec<(String, Shell)>,
    _haproxy: Shell,
}

impl Applications {
    /// Each library in each of these modes: `cluster` or `plain`.
    fn start(deployment: &Deployment, modes: &[&str], balancer: &str, timeout: Option<&str>) -> Applications {
        require::ioredis();
        let (machine, configuration) = (deployment.machine("balanced"), deployment.on_workstation("haproxy.cfg"));
        fs::write(&configuration, balancer).unwrap();
        let haproxy = require::tool("haproxy");
        let line = format!("exec {} -db -n 200 -f {}", haproxy.get_program().display(), configuration.display());
        let mut it = Applications { processes: Vec::new(), _haproxy: Shell::open(machine.command(&line)) };
        let libraries = [
            ("redis_py_shards.py", require::virtual_environment("celery")),
            ("ioredis_shards.cjs", require::tool("node")),
        ];
        for (file, interpreter) in libraries {
            for mode in modes {
                let line = format!("cd {HERE}/applications && exec {} {file}", interpreter.get_program().display());
                let (mut command, name) = (machine.command(&line), format!("{file}-{mode}"));
                command.env("NAME", &name).env("MODE", mode).env("PASSWORD", "APP-PASSWORD");
                command.env("CA", deployment.on_workstation("tls/ca.crt"));
                command.envs(timeout.filter(|_| *mode == "cluster").map(|seconds| ("SOCKET_TIMEOUT", seconds)));
                it.processes.push((name, Shell::open(command)));
            }
        }
        it.work_after("the start");
        it
    }

    /// Waits until each has written to all shards again, and has read all its acknowledged writes. Returns the errors
    /// that they have seen so far.
    fn work_after(&mut self, event: &str) -> Vec<String> {
        self.processes.iter_mut().for_each(|(name, process)| process.type_line(&format!("0 {event}, as {name}")));
        let mut errors = Vec::new();
        for (name, process) in &self.processes {
            process.wait_for(&format!("works after 0 {event}, as {name}"));
            errors.extend(
                process.output().lines().filter(|line| line.contains("Error")).map(|line| format!("{name}: {line}")),
            );
        }
        println!("errors until {event}: {errors:#?}");
        errors
    }
}

#[test]
fn the_cluster_guide_runs_as_it_is_printed() {
    let directory = tempfile::tempdir().unwrap();
    let source_id = write_earlier_release(&directory.path().join("rubellite"));
    let mut deployment = prepare(&HOSTS, &directory.path().join("rubellite"));
    for heading in ["Form the cluster", "Create a user", "With a cluster client", "With any other client"] {
        deployment.follow_and_compare(heading);
    }
    deployment.run("check_formed");
    deployment.monitor(9);
    let balancer = balancer_of_proxies();
    let mut applications = Applications::start(&deployment, &["cluster", "plain"], &balancer, None);
    let errors_before = applications.work_after("forming");

    deployment.follow_and_compare("Add a shard");
    deployment.run("check_shards 4");
    applications.work_after("growing");
    deployment.follow_and_compare("Remove a shard");
    deployment.run("check_shards 3");
    let errors_after = applications.work_after("shrinking");

    deployment.lose("db7", Loss::Crash);
    applications.work_after("the loss of a primary");
    deployment.follow_and_compare("Replace a host");
    deployment.run("check_shards 3");

    deployment.lose("db1", Loss::Crash);
    applications.work_after("the loss of a primary and a proxy");
    deployment.power_on("db1");
    deployment.follow_and_compare("Refill a host");
    deployment.run("check_shards 3");
    deployment.upgrade_packages(&["db1", "db2", "db3", "db4", "db5", "db6", "db8", "db9", "db13"]);
    deployment.follow_and_compare("Upgrade");
    deployment.run(&format!("check_upgraded {source_id}"));
    applications.work_after("the upgrade");
    for (heading, check) in [("Change a setting", "check_setting"), ("Rotate a password", "check_rotated")] {
        deployment.follow_and_compare(heading);
        deployment.run(check);
        applications.work_after(heading);
    }
    drop(applications);

    deployment.run(&format!("when={}; make_mistake", instant()));
    deployment.follow_and_compare("Restore");
    deployment.run("check_restored");
    deployment.run("for host in db4 db5 db6; do ssh $host 'systemctl stop rubellite; rm -r /var/lib/rubellite'; done");
    deployment.follow_and_compare("Bring back a lost shard");
    deployment.run("keys=$((keys + 1)); check_shards 3; test $(app db2 -p 26379 DBSIZE) = $keys");

    assert_eq!(deployment.unprinted, [""; 0]);
    assert_eq!(errors_after, errors_before, "growing or shrinking has failed requests");
    let unread = deployment.unread();
    assert!(unread.iter().all(|heading| *heading == THREE_HOSTS || FROM_GROUP.contains(heading)), "{unread:?}");
}

/// The host closes no connection, so ioredis's cluster client has the timeout that the page recommends.
#[test]
fn three_shards_on_three_hosts_survive_each_host_vanishing() {
    let mut deployment = prepare(&HOSTS[..3], &binary());
    for heading in [THREE_HOSTS, "Create a user", "With a cluster client", "With any other client"] {
        deployment.follow_and_compare(heading);
    }
    fs::write(deployment.on_workstation("example.py"), file_in(PAGE, "redis-py")).unwrap();
    fs::write(deployment.on_workstation("example.js"), file_in(PAGE, "ioredis")).unwrap();
    deployment.run(&format!("check_examples {}", require::virtual_environment("celery").get_program().display()));
    deployment.monitor(9);
    deployment.run("rubellite restart --apply");
    let balancer = balancer_of_proxies();
    let mut applications = Applications::start(&deployment, &["cluster", "plain"], &balancer, Some("15"));
    for host in &HOSTS[..3] {
        deployment.lose(host, Loss::Silent);
        applications.work_after(&format!("the loss of {host}"));
        deployment.power_on(host);
        deployment.run(&format!("rejoin {host}"));
    }
    assert_eq!(deployment.unprinted, [""; 0]);
}

#[test]
fn a_group_grows_into_shards_behind_its_load_balancer() {
    let mut deployment = prepare(&[&HOSTS[..9], &["old1", "old2", "old3"][..]].concat(), &binary());
    fs::write(deployment.on_workstation("group.conf"), file_in("production.md", "Write the configuration")).unwrap();
    deployment.run("start_group");
    let balancer =
        file_in("production.md", "Through a load balancer").replace(" db", " old") + file_in(PAGE, "Cut over").as_str();
    let mut applications = Applications::start(&deployment, &["plain"], &balancer, None);
    for heading in FROM_GROUP {
        deployment.follow_and_compare(heading);
        applications.work_after(heading);
    }
    deployment.run("check_moved");
    assert_eq!(deployment.unprinted, [""; 0]);
}
