//! `rubellite up` and `down`: a primary with replicas from one command, stopped and resumed with its data.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use e2e::{Connection, Program, ports, wait};
use rustix::process::{Pid, Signal};

use crate::support::topology::Topology;

const NODES: [&str; 3] = ["server-1", "server-2", "server-3"];

#[test]
fn a_primary_with_two_replicas_comes_goes_and_comes_back() {
    let Some(topology) = Topology::new() else { return };
    let output = topology.up();
    assert!(output.status.success(), "{output:?}");
    for text in ["NODE ", "server-3  replica  127.0.0.1:", "Try next:", " SET greeting hello", "rubellite down --dir '"]
    {
        assert!(output.stdout.contains(text), "{text}:\n{}", output.stdout);
    }

    // It is healthy now, not soon: no waiting here.
    let mut primary = topology.connect(0);
    primary.expect("SET greeting hello", "OK");
    primary.expect("WAIT 2 0", "(integer) 2");
    topology.connect(1).expect("GET greeting", "\"hello\"");
    topology.connect(2).expect("GET greeting", "\"hello\"");

    // `status` takes the directory by its name alone, and knows the same defects as for an address.
    let by_name = || {
        let mut command = Program::ours().by_own_name();
        command.args(["status", "topology"]).current_dir(topology.folder.path());
        e2e::Output::of(command)
    };
    assert!(by_name().success().contains(&topology.process_id("server-2")));
    primary.expect("CONFIG SET min-replicas-to-write 3", "OK");
    let status = by_name();
    assert!(!status.status.success() && status.stdout.contains("min-replicas-to-write is 3"), "{status:?}");
    primary.expect("CONFIG SET min-replicas-to-write 0", "OK");

    // A second `up` finds everything running.
    let before = NODES.map(|node| topology.process_id(node));
    let output = topology.up();
    assert!(output.status.success() && output.stdout.contains("server-1 is running"), "{output:?}");
    assert_eq!(NODES.map(|node| topology.process_id(node)), before);

    let output = topology.run(&["down"]);
    let status = topology.run(&["status"]);
    assert_eq!(status.status.code(), Some(1), "{status:?}");
    assert_eq!(status.stdout.matches("is unreachable").count(), 3, "{status:?}");
    assert!(output.status.success(), "{output:?}");
    for (node, process_id) in NODES.iter().zip(&before) {
        assert!(output.stdout.contains(&format!("{node} stopped (process {process_id})")), "{output:?}");
    }
    for node in 0..3 {
        assert!(Connection::open(topology.base_port + node).is_err());
    }

    let output = topology.up();
    assert!(output.status.success(), "{output:?}");
    topology.connect(0).expect("GET greeting", "\"hello\"");
    topology.connect(2).expect("GET greeting", "\"hello\"");
}

#[test]
fn only_what_is_missing_is_started_and_only_ours_is_stopped() {
    let Some(topology) = Topology::new() else { return };
    assert!(topology.up().status.success());
    let [primary, replica, _] = NODES.map(|node| topology.process_id(node));
    rustix::process::kill_process(Pid::from_raw(replica.parse().unwrap()).unwrap(), Signal::KILL).expect("it runs");
    // Its port closes before its process has ended, and `up` does not replace one that is still there.
    let stat = || std::fs::read_to_string(format!("/proc/{replica}/stat")).ok();
    wait::until("the end of a replica", || {
        stat().is_none_or(|stat| stat.contains(") Z ")) && Connection::open(topology.base_port + 1).is_err()
    });
    let output = topology.up();
    assert!(output.status.success() && output.stdout.contains("server-2 started"), "{output:?}");
    assert_eq!(topology.process_id("server-1"), primary);

    // A pid file that names a process that is not the node's: this test.
    let real = topology.process_id("server-3");
    std::fs::write(topology.path().join("server-3/server.pid"), std::process::id().to_string())
        .expect("a file of ours");
    let output = topology.run(&["down"]).success();
    assert!(output.contains(&format!("server-3 stopped (process {real})")), "{output}");
}

#[test]
fn a_copy_or_a_moved_directory_has_its_own_data() {
    let (Some(mut original), Some(mut copy)) = (Topology::new(), Topology::new()) else { return };
    original.start(&Program::ours(), 3, "primary-replica");
    copy.base_port = original.base_port;
    original.connect(0).expect("SET owner original", "OK");
    // One file gets an absolute `dir`, one has the paths of 0.7.0, and one stays as it is.
    original.connect(0).expect("CONFIG REWRITE", "OK");
    let node = original.path().canonicalize().unwrap().join("server-2");
    let [pid, log, config] = ["server.pid", "server.log", "redis.conf"].map(|name| node.join(name));
    let text = std::fs::read_to_string(&config).unwrap();
    std::fs::write(config, format!("{text}dir {node:?}\npidfile {pid:?}\nlogfile {log:?}\n")).unwrap();
    let run = |program: &str, flag: &str, from: &Topology, to: &Topology| {
        assert!(Command::new(program).arg(flag).args([from.path(), to.path()]).status().unwrap().success());
    };

    // The original's nodes are not taken for those of the copy.
    run("cp", "-R", &original, &copy);
    assert!(copy.run(&["status"]).stderr.contains("3 of 3 servers not ok"));
    let said = copy.run(&["down"]).success();
    assert!(said.contains(&format!("process {} listens on port", original.process_id("server-1"))), "{said}");
    assert!(copy.run(&["upgrade"]).stderr.contains("server-1 has no process in this directory"));
    original.connect(0).expect("PING", "PONG");
    original.run(&["down"]).success();

    copy.up().success();
    for (at, node) in (0..).zip(NODES) {
        let dir = copy.connect(at).run("CONFIG GET dir").items()[1].text();
        assert_eq!(std::path::Path::new(&dir), copy.path().canonicalize().unwrap().join(node));
    }
    copy.connect(0).expect("SET owner copy", "OK");

    // A directory that is moved while its nodes run.
    let mut moved = Topology::new().unwrap();
    moved.base_port = copy.base_port;
    run("mv", "-f", &copy, &moved);
    // Its nodes still report their former paths.
    run("cp", "-R", &moved, &copy);
    assert!(!copy.run(&["down"]).success().contains(" stopped (process "));
    assert_eq!(moved.run(&["down"]).success().matches(" stopped (process ").count(), 3);
    for (topology, owner) in [(moved, "copy"), (original, "original")] {
        topology.up().success();
        assert_eq!(topology.connect(0).run("GET owner").text(), owner);
    }
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn ctrl_c_leaves_nothing_running() {
    let Some(mut topology) = Topology::new() else { return };
    topology.base_port = ports::claim_row(6);
    let base_port = topology.base_port.to_string();
    let mut command = topology.command(&["up", "sentinel", "--base-port", &base_port]);
    let mut up = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts");
    let mut lines = BufReader::new(up.stdout.take().expect("a pipe")).lines();
    assert!(lines.next().is_some_and(|line| line.is_ok_and(|line| line.contains("started"))));
    rustix::process::kill_process(Pid::from_child(&up), Signal::INT).expect("it runs");
    // What it says until its end, so that it can say it.
    lines.for_each(drop);
    let output = up.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        "rubellite up: interrupted; the nodes started so far were stopped\n"
    );
    for node in 0..6 {
        assert!(Connection::open(topology.base_port + node).is_err(), "node {node}");
    }
    // The next one goes on from there, with the sizes that the folder remembers.
    let output = topology.run(&["up", "sentinel"]);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn what_cannot_be_done_is_one_line_and_leaves_nothing() {
    let Some(topology) = Topology::new() else { return };
    let _taken = std::net::TcpListener::bind(("127.0.0.1", topology.base_port + 2)).expect("a port of ours");
    let used = format!("port {} of server-3 cannot be used: Address already in use", topology.base_port + 2);
    let base_port = topology.base_port.to_string();
    for (words, expect) in [
        (&["up", "sentinel", "--primaries", "2"][..], "this topology has one primary"),
        (&["up", "cluster", "--primaries", "2"], "a cluster needs at least 3 primaries"),
        (&["up", "ring"], "unknown topology \"ring\""),
        (&["up", "primary-replica", "--base-port", "65535"], "need ports outside"),
        (&["up", "primary-replica", "--base-port", &base_port], &used),
        (&["up", "primary-replica", "--replicas", "-1"], "--replicas needs a number from 0 to 65535, not \"-1\""),
        (&["up", "cluster", "--primaries", "65535", "--replicas", "65535"], "need ports outside"),
        (&["down"], "there is no topology in"),
    ] {
        let output = topology.run(words);
        assert_eq!(output.status.code(), Some(1), "{words:?}");
        let lines: Vec<&str> = output.stderr.lines().collect();
        assert!(lines.len() == 1 && lines[0].contains(expect), "{words:?}: {output:?}");
        assert!(output.stdout.is_empty() && !topology.path().exists(), "{words:?}");
    }
}

#[test]
fn prometheus_is_told_where_each_node_serves_metrics() {
    let Some(topology) = Topology::new() else { return };
    let first = ports::claim_row(3);
    let [base, metrics] = [topology.base_port, first].map(|port| port.to_string());
    let up = || topology.run(&["up", "primary-replica", "--base-port", &base, "--metrics-port", &metrics]);
    let taken = std::net::TcpListener::bind(("127.0.0.1", first + 1)).expect("a free port");
    let refused = up();
    assert!(refused.stderr.contains("choose others with --metrics-port") && !topology.path().exists(), "{refused:?}");
    ports::release(taken);
    let output = up();
    assert!(output.stdout.contains("prometheus --config.file '"), "{output:?}");
    let targets = std::fs::read_to_string(topology.path().join("monitoring/targets.yml")).expect("the targets");
    for port in first..first + 3 {
        assert!(targets.contains(&format!("[\"127.0.0.1:{port}\"]")), "{targets}");
        assert!(crate::support::http::get(port, "/metrics").contains("\nredis_up 1\n"));
    }
}
