//! `rubellite up` and `down`: a primary with replicas from one command, stopped and resumed with its data.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use e2e::{Connection, ports, wait};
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

    // A second `up` finds everything running.
    let before = NODES.map(|node| topology.process_id(node));
    let output = topology.up();
    assert!(output.status.success() && output.stdout.contains("server-1 is running"), "{output:?}");
    assert_eq!(NODES.map(|node| topology.process_id(node)), before);

    let output = topology.run(&["down"]);
    let status = topology.run(&["status"]);
    assert_eq!(status.status.code(), Some(1), "{status:?}");
    assert!(
        status.stdout.contains("server-1  down  ") && status.stderr.contains("server-3 is not running"),
        "{status:?}"
    );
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
    let file = topology.path().join("server-3/server.pid");
    let real = std::fs::read_to_string(&file).expect("a pid file");
    std::fs::write(&file, std::process::id().to_string()).expect("a file of ours");
    let output = topology.run(&["down"]);
    assert!(output.stdout.contains("server-1 stopped") && !output.stdout.contains("server-3 stopped"), "{output:?}");
    std::fs::write(&file, real).expect("a file of ours");
    let output = topology.run(&["down"]);
    assert!(output.status.success() && output.stdout.contains("server-3 stopped"), "{output:?}");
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
        "rubellite: interrupted; the nodes started so far were stopped\n"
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
        (&["up", "primary-replica", "--replicas", "-1"], "--replicas needs a number up to 65535, not \"-1\""),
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
