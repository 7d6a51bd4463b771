//! A primary that replicates a server outside the cluster.

use cluster::FailoverMode;
use newtypes::HostPort;

use crate::net::{Data, Net};

const SOURCE: HostPort<'_> = HostPort { host: "192.0.2.1", port: 6379 };

fn following(count: usize, is_durable: bool) -> Net {
    let mut net = Net::new(count, 1);
    net.give(0, 0..16384);
    net.ask(0, |cluster, now, out| cluster.follow_source(now, SOURCE, is_durable, out));
    (1..count).for_each(|at| net.meet(at, 0));
    net.run(3000);
    net
}

fn follows_after_restart(net: &mut Net) -> bool {
    net.kill(0);
    net.restart(0, None);
    net.nodes[0].follows == SOURCE.host.parse().ok()
}

#[test]
fn a_restart_keeps_the_source_of_a_node_that_is_durable_or_has_peers() {
    let kept = [(1, false), (1, true), (2, false)].map(|(count, it)| follows_after_restart(&mut following(count, it)));
    assert_eq!(kept, [false, true, true]);
}

#[test]
fn a_promotion_is_final() {
    let mut net = following(2, true);
    let may_follow = |net: &Net, host: &str| net.nodes[0].cluster.check_source(Some(host.as_bytes())).is_ok();
    assert!(may_follow(&net, "other") && !may_follow(&net, "two words"));
    net.ask(0, |cluster, now, out| cluster.leave_source(now, out));
    assert!(!follows_after_restart(&mut net) && !may_follow(&net, "other"));
}

#[test]
fn no_replica_is_elected_before_the_promotion() {
    let mut net = following(2, true);
    let id = net.id(0);
    net.ask(1, |cluster, now, out| cluster.replicate(now, id.as_bytes(), &Data::default(), out)).unwrap();
    for is_promoted in [false, true] {
        net.run(3000);
        net.ask(1, |cluster, now, out| cluster.failover(now, FailoverMode::Force, None, false, out)).unwrap();
        net.run(6000);
        assert_eq!(net.is_primary(1), is_promoted);
        net.ask(0, |cluster, now, out| cluster.leave_source(now, out));
    }
}
