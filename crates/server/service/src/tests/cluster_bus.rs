//! Tests of `cluster_driver`.

use ::cluster::LinkId;
use bytes::Bytes;
use cluster_driver::Bus;
use node::cluster_actions::{BusHandle, BusLocks};
use node::run::{Executor, OwnTask};
use platform::links::{LinkEvent, Network};

use crate::testing::Node;

/// Records the links that are asked for, and counts the packets.
#[derive(Default)]
struct Recorder {
    links: Vec<LinkId>,
    packets: usize,
}

impl Network<LinkId> for Recorder {
    fn connect(&mut self, link: LinkId, _: &str, _: u16) {
        self.links.push(link);
    }

    fn send(&mut self, _: LinkId, _: Bytes) {
        self.packets += 1;
    }

    fn close(&mut self, _: LinkId) {}
}

#[test]
fn a_node_that_ends_by_a_fault_sends_nothing_more() {
    for (exit_code, packets) in [(0, 1), (1, 0)] {
        let mut node = Node::start("cluster-enabled yes\nprotected-mode no");
        let client = node.connect();
        assert_eq!(node.say(client, "CLUSTER MEET 10.0.0.9 7000"), "+OK\r\n");
        let mut executor = Executor::new(node.server, crate::commands::table(), 1);
        let mut attempt = executor.new_attempt(OwnTask::Cluster);
        let (mut bus, mut wire) = (Bus::new(BusHandle::new(node.server).unwrap()), Recorder::default());
        node.pass(100);
        bus.note_time();
        bus.turn(BusLocks::new(&mut executor, &mut attempt), &mut wire);
        bus.handle(wire.links[0], LinkEvent::Connected { peer: ([10, 0, 0, 9], 17000).into(), local: None });
        node.server.stop(exit_code);
        bus.turn(BusLocks::new(&mut executor, &mut attempt), &mut wire);
        assert_eq!(wire.packets, packets, "exit code {exit_code}");
    }
}

#[test]
fn a_link_that_the_system_refuses_costs_that_link() {
    let mut node = Node::start("cluster-enabled yes");
    let client = node.connect();
    assert_eq!(node.say(client, "CLUSTER MEET 10.0.0.9 7000"), "+OK\r\n");
    let mut executor = Executor::new(node.server, crate::commands::table(), 1);
    let mut attempt = executor.new_attempt(OwnTask::Cluster);
    let (mut bus, mut wire) = (Bus::new(BusHandle::new(node.server).unwrap()), Recorder::default());
    for _ in 0..20 {
        node.pass(100);
        bus.note_time();
        bus.turn(BusLocks::new(&mut executor, &mut attempt), &mut wire);
        wire.links.last().into_iter().for_each(|link| bus.handle(*link, LinkEvent::Closed(None)));
    }
    assert!((2..20).contains(&wire.links.len()), "it is tried again, with pauses: {:?}", wire.links);
    assert_eq!(node.say(client, "PING"), "+PONG\r\n");
    assert!(!node.server.is_over());
}
