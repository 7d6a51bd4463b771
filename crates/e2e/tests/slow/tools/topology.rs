//! A Sentinel failover in a group that `rubellite up` started.

use std::time::Instant;

use e2e::{ports, wait};

use crate::support::topology::{PROMISED, Topology};

#[test]
fn a_group_under_sentinels_comes_fails_over_goes_and_comes_back() {
    let Some(mut topology) = Topology::new() else { return };
    topology.base_port = ports::claim_row(6);
    let base_port = topology.base_port.to_string();
    let up = || topology.run(&["up", "sentinel", "--base-port", &base_port]);
    let start = Instant::now();
    let output = up();
    assert!(output.status.success(), "{output:?}");
    assert!(start.elapsed() < PROMISED, "{:?}", start.elapsed());
    for text in ["sentinel-3  sentinel  127.0.0.1:", " SENTINEL GET-PRIMARY-ADDR-BY-NAME myprimary"] {
        assert!(output.stdout.contains(text), "{text}:\n{}", output.stdout);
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
    let output = up();
    assert!(output.status.success(), "{output:?}");
    assert_eq!(primary(), Some(second));
}
