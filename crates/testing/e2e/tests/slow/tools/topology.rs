//! `rubellite up` and `down` with failovers, resharding and shutdown timeouts.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Stdio};

use e2e::{Connection, Output, Program, ports, wait};

use crate::support::topology::Topology;

#[test]
fn a_group_under_sentinels_comes_fails_over_goes_and_comes_back() {
    let Some(mut topology) = Topology::new() else { return };
    let printed = topology.start(&Program::ours(), 6, "sentinel");
    let base_port = topology.base_port.to_string();
    for text in ["sentinel-3  sentinel  127.0.0.1:", " SENTINEL GET-PRIMARY-ADDR-BY-NAME myprimary"] {
        assert!(printed.contains(text), "{text}:\n{printed}");
    }
    // It is healthy now, not soon.
    topology.connect(3).expect(
        "SENTINEL CKQUORUM myprimary",
        "OK 3 usable Sentinels. Quorum and failover authorization can be reached",
    );
    let primary = || {
        let named = (3..6).map(|node| topology.connect(node).run("SENTINEL GET-MASTER-ADDR-BY-NAME myprimary"));
        let mut named: Vec<String> = named.map(|reply| reply.items()[1].text()).collect();
        named.dedup();
        (named.len() == 1).then(|| named[0].clone())
    };
    assert_eq!(primary(), Some(base_port.clone()));
    // What a Sentinel knows of a replica that was being sent its first copy may be ten seconds old.
    wait::until("a replica that is fit", || topology.connect(3).run("SENTINEL FAILOVER myprimary").to_string() == "OK");
    let second = wait::until_some("an agreement on another primary", || primary().filter(|port| *port != base_port));

    // What has changed while it ran is kept.
    let output = topology.run(&["down"]);
    assert!(output.status.success() && output.stdout.contains("sentinel-1 stopped"), "{output:?}");
    topology.run(&["up", "sentinel", "--base-port", &base_port]).success();
    assert_eq!(primary(), Some(second));
}

#[test]
fn a_cluster_comes_takes_keys_goes_and_comes_back() {
    let Some(mut topology) = Topology::new() else { return };
    let printed = topology.start(&Program::ours(), 8, "cluster");
    for text in ["node-3  primary  127.0.0.1:", "node-6  replica  127.0.0.1:", " -c -p ", "--cluster check 127.0.0.1:"]
    {
        assert!(printed.contains(text), "{text}:\n{printed}");
    }
    // It is healthy now, not soon: every node says so, and every slot has somebody who takes keys.
    for node in 0..6 {
        let info = topology.connect(node).run("CLUSTER INFO").text();
        assert!(info.contains("cluster_state:ok\r\ncluster_slots_assigned:16384\r\n"), "{info}");
    }
    let takes = |node: u16, key: &str| !topology.connect(node).run(&format!("SET {key} v")).is_error();
    let taken = |key: &str| (0..3).filter(|node| takes(*node, key)).count();
    assert_eq!(["a", "b", "c", "d"].map(taken), [1; 4]);

    // Two more, of which one leads, with slots that came with their keys.
    let output = topology.run(&["up", "cluster", "--primaries", "4"]);
    assert!(output.status.success(), "{output:?}");
    assert!(output.stdout.contains("node-7  primary  127.0.0.1:"), "{}", output.stdout);
    let slots = topology.connect(6).run("CLUSTER NODES").text();
    assert!(slots.lines().any(|line| line.contains("myself,master") && line.contains('-')), "{slots}");
    let output = topology.run(&["status"]);
    assert!(output.status.success() && output.stdout.contains("node-8  replica  127.0.0.1:"), "{output:?}");

    // Its nodes know each other and have their keys when they come back.
    let output = topology.run(&["down"]);
    assert!(output.status.success() && output.stdout.contains("node-1 stopped"), "{output:?}");
    topology.run(&["up", "cluster", "--base-port", &topology.base_port.to_string()]).success();
    let keys = (0..8).map(|node| topology.connect(node).run("DBSIZE").integer());
    assert_eq!(keys.sum::<i64>(), 8, "each key on a primary and its replica");
}

#[test]
fn a_durable_topology_has_a_complete_roster_when_up_returns() {
    for (shape, servers, copies) in [("sentinel", 3, 3), ("cluster", 6, 2)] {
        let Some(mut topology) = Topology::new() else { return };
        topology.base_port = ports::claim_row(6);
        let base_port = topology.base_port.to_string();
        // The second start has no flag: the directory records the mode.
        for words in [&["up", shape, "--durable", "--base-port", &base_port][..], &["up", shape]] {
            topology.run(words).success();
            for node in 0..servers {
                let info = topology.connect(node).run("INFO replication durability").text();
                assert!(info.contains("durability_member:1\r"), "{info}");
                let is_complete = info.contains("durability_state:leading\r")
                    && info.contains(&format!("durability_copies:{copies}\r"));
                assert!(is_complete || info.contains("role:slave\r"), "{info}");
            }
            topology.run(&["down"]).success();
        }
    }
}

#[test]
fn a_durable_cluster_stays_durable_as_it_grows() {
    let Some(mut topology) = Topology::new() else { return };
    topology.start(&Program::ours(), 8, "cluster --durable");
    topology.run(&["up", "cluster", "--primaries", "4"]).success();
    let info = topology.connect(6).run("INFO durability").text();
    assert!(info.contains("durability_state:leading\r") && info.contains("durability_copies:2\r"), "{info}");
}

#[test]
fn a_named_cluster_keeps_its_name_as_it_grows_and_moves() {
    let (Some(mut first), Some(mut moved)) = (Topology::new(), Topology::new()) else { return };
    first.start(&Program::ours(), 12, "cluster --name shop");
    // The slot of `b` belongs to the first node.
    first.connect(0).expect("SET b v", "OK");
    first.run(&["down"]).success();
    std::fs::rename(first.path(), moved.path()).unwrap();
    moved.base_port = first.base_port;
    assert!(moved.run(&["up", "cluster", "--name", "other"]).stderr.contains("lacks \"cluster other\""));
    moved.run(&["up", "cluster", "--primaries", "4"]).success();
    let mut keys = 0;
    for node in 0..12 {
        let info = moved.connect(node).run("INFO cluster durability").text();
        assert!(info.contains("cluster_name:shop\r") && info.contains("durability_member:1\r"), "{info}");
        keys += moved.connect(node).run("DBSIZE").integer();
    }
    assert_eq!(keys, 3, "the key on a primary and two replicas");
}

#[test]
fn the_hints_work_in_their_order() {
    for words in [
        "group",
        "group --tls",
        "primary-replica",
        "sentinel",
        "cluster --proxy",
        "cluster --name shop --tls",
        "active-active",
    ] {
        let Some(mut topology) = Topology::new() else { return };
        // A proxy takes the port below the first node.
        let claim = if words.starts_with("group") { ports::claim_member_row } else { ports::claim_row };
        let base_port = (claim(10) + 1).to_string();
        topology.base_port = base_port.parse().unwrap();
        let up = Vec::from_iter(["up", "--base-port", &base_port].into_iter().chain(words.split(' ')));
        let printed = topology.run(&up).success();
        let hints = printed.split_once("Try next:\n").expect("hints").1;
        assert!(hints.contains("rubellite console") && hints.contains("rubellite down"), "{hints}");
        for hint in hints.lines().map(str::trim) {
            let mut shell = Command::new("/bin/sh");
            // With `-e`, an error reply fails the command.
            let line = format!("exec {}", hint.replace("rubellite cli", "rubellite cli -e"));
            shell.args(["-c", &line]).env("PATH", Program::ours().folder()).stdin(Stdio::null());
            if !hint.starts_with("rubellite console") {
                let output = Output::of(shell);
                assert!(output.status.success(), "{words}: {hint}: {output:?}");
                continue;
            }
            let mut console = shell.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            let mut lines = BufReader::new(console.stdout.take().unwrap()).lines();
            let has_url = lines.any(|line| line.unwrap().contains("http://"));
            console.kill().unwrap();
            let mut errors = String::new();
            console.stderr.take().unwrap().read_to_string(&mut errors).unwrap();
            console.wait().unwrap();
            assert!(has_url && errors.is_empty(), "{words}: {hint}: {errors}");
        }
    }
}

#[test]
fn status_says_that_a_group_serves_after_a_failover() {
    let Some(mut topology) = Topology::new() else { return };
    topology.start(&Program::ours(), 3, "group");
    assert!(Command::new("kill").args(["-9", &topology.process_id("server-1")]).status().unwrap().success());
    let output = wait::until_some("a serving group", || {
        Some(topology.run(&["status"])).filter(|it| it.stdout.contains(" primary ") && !it.stderr.contains("not ok"))
    });
    assert!(
        output.stderr.contains("is not whole: server-1 cannot be reached, but the other nodes serve"),
        "{output:?}"
    );
    assert_eq!(output.status.code(), Some(1));
}

#[test]
fn active_active_sites_are_linked_when_up_returns() {
    for sizes in ["--primaries 3", "--replicas 2"] {
        let Some(mut topology) = Topology::new() else { return };
        topology.start(&Program::ours(), 6, &format!("active-active --sites 2 {sizes}"));
        // The slot of `b` belongs to the first node of a cluster.
        let (mut here, mut there) = (topology.connect(0), topology.connect(3));
        here.expect("SET b v", "OK");
        assert_eq!(here.run("SITE WAIT 0").integer(), 1);
        assert_eq!(there.run("GET b").text(), "v");
    }
}

#[test]
fn a_folder_that_is_broken_is_told_of() {
    let Some(mut topology) = Topology::new() else { return };
    topology.base_port = ports::claim_row(4);
    assert!(topology.up().status.success());
    assert!(topology.run(&["down"]).status.success());
    let refused = |expect: &str| {
        let output = topology.up();
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(output.stderr.contains(expect), "{expect}: {}", output.stderr);
        for node in 0..3 {
            assert!(Connection::open(topology.base_port + node).is_err(), "node {node}");
        }
    };
    let file = |name: &str| topology.path().join(name);
    let write = |name: &str, text: &str| std::fs::write(file(name), text).expect("a file of ours");
    let read = |name: &str| std::fs::read_to_string(file(name)).expect("a file of ours");

    let config = read("server-3/redis.conf");
    write("server-3/redis.conf", &format!("{config}nonsense 1\n"));
    refused("server-3 failed to start:\n");
    write("server-3/redis.conf", &format!("{config}port 1\n"));
    refused("server-3/redis.conf sets port 1, but server-3 should use port ");
    write("server-3/redis.conf", &config);

    let description = read("topology");
    write("topology", "garbage");
    refused("topology: invalid line \"garbage\"");
    write("topology", "");
    refused("topology: the topology type or node counts are missing");
    // Without it a folder is a new one, whose files are kept as long as they fit.
    std::fs::remove_file(file("topology")).expect("a file of ours");
    let elsewhere = (topology.base_port + 1).to_string();
    let output = topology.run(&["up", "primary-replica", "--base-port", &elsewhere]);
    assert!(output.stderr.contains("server-1/redis.conf sets port "), "{output:?}");
    assert!(!file("topology").exists());

    // A node whose files are gone begins anew.
    std::fs::remove_dir_all(file("server-2")).expect("a folder of ours");
    let output = topology.up();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(read("topology"), description);
    assert!(topology.run(&["down"]).status.success());

    let base = std::fs::read_dir(file("server-1/appendonlydir")).expect("a folder of ours");
    let base = base.map(|entry| entry.expect("a file").path()).find(|path| path.to_string_lossy().contains(".base."));
    std::fs::write(base.expect("a base file"), "REDIS0011 and nothing else").expect("a file of ours");
    refused("server-1 has exited. Last lines of ");
}
