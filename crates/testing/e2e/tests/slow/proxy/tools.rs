//! `up --proxy`, and `doctor`, `top` and the console with a proxy's address.

use e2e::{Connection, ports, wait};

use crate::support::console::Console;
use crate::support::doctor::run;
use crate::support::topology::Topology;

#[test]
fn the_proxy_is_a_target_of_prometheus() {
    let (topology, port, metrics) = (Topology::new().unwrap(), ports::claim_row(4), ports::claim_row(4));
    let [base, first] = [port + 1, metrics + 1].map(|port| port.to_string());
    let flags = ["--proxy", "--replicas", "0", "--base-port", &base, "--metrics-port", &first];
    // The second `up` finds the ports in the configuration files.
    for flags in [&flags[..], &[]] {
        let up = topology.run(&[&["up", "cluster"], flags].concat());
        assert!(up.status.success(), "{up:?}");
        let targets = std::fs::read_to_string(topology.path().join("monitoring/targets.yml")).unwrap();
        assert!(targets.contains(&format!("[\"127.0.0.1:{metrics}\"]")), "{targets}");
    }
    assert!(crate::support::http::get(metrics, "/metrics").contains("\nrubellite_proxy_ok 1\n"));
}

#[test]
fn up_starts_a_proxy_that_the_tools_know() {
    for (shape, replicas) in [("cluster", "0"), ("sentinel", "2")] {
        let (topology, port) = (Topology::new().unwrap(), ports::claim_row(7));
        let place = format!("127.0.0.1:{port}");
        let up =
            topology.run(&["up", shape, "--proxy", "--replicas", replicas, "--base-port", &(port + 1).to_string()]);
        assert!(up.status.success() && up.stdout.contains(&format!("-p {port} MSET")), "{up:?}");
        Connection::open(port).unwrap().expect("MSET a 1 b 2 c 3", "OK");
        let status = topology.run(&["status"]);
        assert!(status.status.success() && status.stdout.contains(&place), "{status:?}");

        let last = format!("127.0.0.1:{}", port + 3);
        let shows_both = |text: &str| {
            text.lines().any(|line| line.contains(&place) && line.contains("proxy")) && text.contains(&last)
        };
        let (_, text) = run(&["doctor", &place]).unwrap();
        assert!(shows_both(&text) && !text.contains("[proxy-"), "{text}");
        let (_, text) = run(&["top", "--once", &place]).unwrap();
        assert!(shows_both(&text), "{text}");
        assert_eq!(text.lines().any(|line| line.ends_with(" 5462")), shape == "cluster", "the slots: {text}");
        let console = Console::start(&[&place, "--write"]);
        wait::until("the console to find the servers", || {
            let state = console.get("api/state");
            state.contains(r#""role":"proxy""#) && state.contains(&last)
        });
        wait::until("a confirmation that counts the keys of all shards", || {
            let question = console.send("POST", &format!("api/run?confirm=ask&node={place}"), "FLUSHALL");
            question.contains("every server behind it") && question.contains("with 3 keys")
        });

        assert!(topology.run(&["down"]).stdout.starts_with("proxy stopped"));
        // The proxy stays part of the topology without the flag.
        assert!(topology.run(&["up", shape]).status.success());
        Connection::open(port).unwrap().expect("EXISTS a b c", "(integer) 3");
    }
}
