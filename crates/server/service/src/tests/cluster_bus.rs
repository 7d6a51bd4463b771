//! Tests of `cluster_driver`.

use std::net::IpAddr;

use ::cluster::LinkId;
use bytes::Bytes;
use cluster_driver::{Bus, Wire};
use node::cluster_actions::{BusHandle, BusLocks};
use node::run::{Executor, OwnTask};

use crate::testing::Node;

/// A system that forbids every connection; how often it was asked.
struct Forbids(usize);

impl Wire for Forbids {
    fn connect(&mut self, _: LinkId, _: IpAddr, _: u16) -> Option<usize> {
        self.0 += 1;
        None
    }

    fn resolve(&mut self, _: LinkId, _: Vec<u8>, _: u16) {}

    fn send(&mut self, _: usize, _: Bytes) {}

    fn close(&mut self, _: usize) {}
}

/// A system with one connection; how many packets have left on it.
struct Counts(usize);

impl Wire for Counts {
    fn connect(&mut self, _: LinkId, _: IpAddr, _: u16) -> Option<usize> {
        Some(0)
    }

    fn resolve(&mut self, _: LinkId, _: Vec<u8>, _: u16) {}

    fn send(&mut self, _: usize, _: Bytes) {
        self.0 += 1;
    }

    fn close(&mut self, _: usize) {}
}

#[test]
fn a_node_that_ends_by_a_fault_sends_nothing_more() {
    for (exit_code, packets) in [(0, 1), (1, 0)] {
        let mut node = Node::start("cluster-enabled yes");
        let client = node.connect();
        assert_eq!(node.say(client, "CLUSTER MEET 10.0.0.9 7000"), "+OK\r\n");
        let mut executor = Executor::new(node.server, crate::commands::table(), 1);
        let mut attempt = executor.new_attempt(OwnTask::Cluster);
        let (mut bus, mut wire) = (Bus::new(BusHandle::new(node.server).unwrap()), Counts(0));
        node.pass(100);
        bus.note_time();
        bus.turn(BusLocks::new(&mut executor, &mut attempt), &mut wire);
        bus.connected(0);
        node.server.stop(exit_code);
        bus.turn(BusLocks::new(&mut executor, &mut attempt), &mut wire);
        assert_eq!(wire.0, packets, "exit code {exit_code}");
    }
}

/// Records the addresses that it is asked to connect to.
#[derive(Default)]
struct Dials(Vec<IpAddr>);

impl Wire for Dials {
    fn connect(&mut self, _: LinkId, ip: IpAddr, _: u16) -> Option<usize> {
        self.0.push(ip);
        ip.is_ipv4().then_some(self.0.len())
    }

    fn resolve(&mut self, _: LinkId, _: Vec<u8>, _: u16) {}

    fn send(&mut self, _: usize, _: Bytes) {}

    fn close(&mut self, _: usize) {}
}

#[test]
fn the_addresses_of_a_name_are_tried_until_one_connects() {
    let node = Node::start("cluster-enabled yes");
    let mut executor = Executor::new(node.server, crate::commands::table(), 1);
    let mut attempt = executor.new_attempt(OwnTask::Cluster);
    let (mut bus, mut wire) = (Bus::new(BusHandle::new(node.server).unwrap()), Dials::default());
    let ips: [IpAddr; 4] = ["::1", "10.0.0.1", "10.0.0.2", "10.0.0.3"].map(|ip| ip.parse().unwrap());
    bus.connect(LinkId::inbound(1), ips.map(|ip| (ip, 17000).into()).into(), &mut wire);
    bus.closed(2);
    bus.turn(BusLocks::new(&mut executor, &mut attempt), &mut wire);
    bus.connected(3);
    bus.closed(3);
    bus.turn(BusLocks::new(&mut executor, &mut attempt), &mut wire);
    assert_eq!(wire.0, ips[..3]);
}

#[test]
fn a_link_that_the_system_refuses_costs_that_link() {
    let mut node = Node::start("cluster-enabled yes");
    let client = node.connect();
    assert_eq!(node.say(client, "CLUSTER MEET 10.0.0.9 7000"), "+OK\r\n");
    let mut executor = Executor::new(node.server, crate::commands::table(), 1);
    let mut attempt = executor.new_attempt(OwnTask::Cluster);
    let (mut bus, mut wire) = (Bus::new(BusHandle::new(node.server).unwrap()), Forbids(0));
    for _ in 0..20 {
        node.pass(100);
        bus.note_time();
        bus.turn(BusLocks::new(&mut executor, &mut attempt), &mut wire);
    }
    assert!((2..20).contains(&wire.0), "it is tried again, with pauses: {}", wire.0);
    assert_eq!(node.say(client, "PING"), "+PONG\r\n");
    assert!(!node.server.is_over());
}
