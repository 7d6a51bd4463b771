//! A primary that announces its own failure because its disk has stopped.

use crate::net::Net;
use cluster::Config;

fn cluster(nodes: usize, primaries: usize) -> Net {
    let mut net = Net::form_with(nodes, primaries, 1, Config::default());
    net.run(3000);
    net
}

#[test]
fn a_primary_that_resigns_is_replaced_without_a_further_timeout() {
    let mut net = cluster(6, 3);
    assert!(net.nodes[0].cluster.can_resign());
    net.ask(0, |cluster, now, out| cluster.resign(now, out));
    net.until(3000, "it follows its replica", |net| net.is_primary(3) && !net.is_primary(0));
}

#[test]
fn a_primary_cannot_resign_if_no_election_could_succeed() {
    for (nodes, primaries) in [(3, 3), (4, 2), (2, 1)] {
        assert!(!cluster(nodes, primaries).nodes[0].cluster.can_resign(), "{nodes} {primaries}");
    }
}
