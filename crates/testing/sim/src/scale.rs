//! Measures how the cluster bus scales: the real state machine on every node, without the rest of the server.
//!
//! Half of the nodes are primaries, with one replica each and the default directives. A packet takes 0.25 to 0.75 ms, and a sync of
//! `nodes.conf` holds up the node's output for 2 ms. Computation takes no virtual time. Primaries fail silently, as at a power
//! cut. The cluster has recovered when every surviving node serves and knows a working owner for every slot.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, HashMap};
use std::fmt;

use bytes::Bytes;
use cluster::{Action, Cluster, Config, Event, LinkId, Loaded, Outbox, PrimaryLink, Replication, Saved, Slot, SlotSet};
use newtypes::LogLevel;

use crate::process::server::{address, pid_of};
use crate::random::Random;
use crate::world::{Micros, Pid};

const START_MS: i64 = 1_700_000_000_000;
const SECOND: Micros = 1_000_000;
const LATENCY: (Micros, Micros) = (250, 750);
const FSYNC: Micros = 2000;
/// The replication offset of every node.
const OFFSET: u64 = 1000;

/// What was measured at one size.
#[derive(Debug)]
pub struct Measurement {
    pub nodes: usize,
    /// Bytes that a primary and a replica send per second while nothing fails.
    pub idle_rates: [u64; 2],
    pub recoveries: Vec<Recovery>,
}

/// What happened after some primaries failed at once.
#[derive(Debug)]
pub struct Recovery {
    pub percent: usize,
    pub failed: usize,
    /// `None` if the cluster did not recover within 20 node timeouts.
    pub time: Option<Micros>,
    /// Bytes that a surviving node sent per second until then.
    pub rate: u64,
}

/// Runs a cluster of `nodes` nodes once for each percentage of failed primaries.
pub fn measure(nodes: usize, node_timeout_ms: u64, percents: &[usize], seed: u64) -> Measurement {
    let timeout = node_timeout_ms * 1000;
    let mut measurement = Measurement { nodes, idle_rates: [0; 2], recoveries: Vec::new() };
    for &percent in percents {
        let mut bus = Bus::new(nodes, node_timeout_ms, seed);
        bus.run(3 * SECOND + timeout);
        assert!(bus.has_recovered(), "the cluster has started");
        if measurement.recoveries.is_empty() {
            bus.nodes.iter_mut().for_each(|node| node.sent = 0);
            bus.run(timeout);
            let (primaries, replicas) = bus.nodes.split_at(nodes / 2);
            measurement.idle_rates = [rate(primaries, timeout), rate(replicas, timeout)];
        }
        let failed = (nodes / 2 * percent / 100).max(1);
        bus.nodes.iter_mut().for_each(|node| node.sent = 0);
        (0..failed).for_each(|n| bus.nodes[n * (nodes / 2) / failed].is_up = false);
        let began = bus.now;
        while !bus.has_recovered() && bus.now - began < 20 * timeout {
            bus.run(SECOND / 10);
        }
        let time = bus.now - began;
        let (rate, time) = (rate(&bus.nodes, time), bus.has_recovered().then_some(time));
        measurement.recoveries.push(Recovery { percent, failed, time, rate });
    }
    measurement
}

fn rate(nodes: &[Node], time: Micros) -> u64 {
    let working = nodes.iter().filter(|node| node.is_up);
    working.clone().map(|node| node.sent).sum::<u64>() * SECOND / time / working.count() as u64
}

impl fmt::Display for Measurement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [primary, replica] = self.idle_rates.map(|rate| rate / 1000);
        write!(f, "{} nodes: when idle, a primary sends {primary} kB/s and a replica {replica} kB/s", self.nodes)?;
        for Recovery { percent, failed, time, rate } in &self.recoveries {
            let time = time.map_or("no recovery".to_owned(), |time| format!("recovered in {:.1} s", time as f64 / 1e6));
            write!(f, "\n  {percent} % of the primaries fail ({failed}): {time}, {} kB/s per node", rate / 1000)?;
        }
        Ok(())
    }
}

struct Node {
    machine: Cluster,
    is_up: bool,
    sent: u64,
    /// Nothing leaves before this: the node syncs its file.
    busy_until: Micros,
    /// The time of the timer that counts.
    timer: Micros,
    /// The other end of each connection.
    peers: HashMap<LinkId, (usize, LinkId)>,
}

enum Arrival {
    Timer,
    Accepted(LinkId, usize),
    Connected(LinkId, usize),
    Closed(LinkId),
    Packet(LinkId, Bytes),
}

struct Bus {
    now: Micros,
    nodes: Vec<Node>,
    agenda: BinaryHeap<Reverse<(Micros, u64)>>,
    arrivals: BTreeMap<u64, (usize, Arrival)>,
    serial: u64,
    seed: u64,
}

fn nodes_conf(ids: &[String], myself: usize) -> String {
    let shards = ids.len() / 2;
    let line = |(n, id): (usize, &String)| {
        let (shard, myself) = (n % shards, if n == myself { "myself," } else { "" });
        let slots = format!("{}-{}", Slot::COUNT * shard / shards, Slot::COUNT * (shard + 1) / shards - 1);
        let (role, primary, slots) = if n < shards { ("master", "-", &*slots) } else { ("slave", &*ids[shard], "") };
        let (ip, shard_id, epoch) = (address(Pid(n as u16)), &ids[shard], shard + 1);
        format!("{id} {ip}:6379@16379,,shard-id={shard_id} {myself}{role} {primary} 0 0 {epoch} connected {slots}\n")
    };
    ids.iter().enumerate().map(line).collect::<String>() + &format!("vars currentEpoch {shards} lastVoteEpoch 0\n")
}

impl Bus {
    fn new(count: usize, node_timeout_ms: u64, seed: u64) -> Bus {
        let mut random = Random::new(seed);
        let ids: Vec<String> = (0..count).map(|n| format!("{:016x}{n:024x}", random.bits())).collect();
        let mut bus =
            Bus { now: 0, nodes: Vec::new(), agenda: BinaryHeap::new(), arrivals: BTreeMap::new(), serial: 0, seed };
        for n in 0..count {
            let config = Config { node_timeout_ms, verbosity: LogLevel::Nothing, ..Config::default() };
            let (file, mut out) = (nodes_conf(&ids, n), Outbox::new());
            // Nodes that tick in step would ping in bursts.
            let started = cluster::Now::at(START_MS - random.below(100) as i64);
            let saved = Saved { newest: Some(file.as_bytes()), previous: None };
            let mut machine = Cluster::new(config, saved, random.bits(), started, &mut out).expect("the file is valid");
            machine.loaded(started, Loaded { offset: OFFSET, slots: &SlotSet::new(), saved_at: None }, &mut out);
            if n >= count / 2 {
                machine
                    .verify_primary(started, Some(ids[n - count / 2].as_bytes()), &mut out)
                    .expect("it is its primary");
            }
            bus.nodes.push(Node { machine, is_up: true, sent: 0, busy_until: 0, timer: 0, peers: HashMap::new() });
            bus.schedule(0, n, Arrival::Timer);
        }
        bus
    }

    fn has_recovered(&self) -> bool {
        let failed: Vec<_> = self.nodes.iter().filter(|node| !node.is_up).map(|node| node.machine.my_id()).collect();
        self.nodes
            .iter()
            .filter(|node| node.is_up)
            .map(|node| node.machine.view())
            .all(|view| view.is_ok() && view.ranges().iter().all(|(.., owner)| !failed.contains(&view.node(*owner).id)))
    }

    fn schedule(&mut self, at: Micros, node: usize, arrival: Arrival) {
        self.serial += 1;
        self.agenda.push(Reverse((at, self.serial)));
        self.arrivals.insert(self.serial, (node, arrival));
    }

    /// Each pair of nodes has one latency, so packets stay in order.
    fn send(&mut self, from: usize, to: usize, arrival: Arrival) {
        let latency = Random::new(self.seed ^ (from << 16 | to) as u64).between(LATENCY.0, LATENCY.1);
        self.schedule(self.now.max(self.nodes[from].busy_until) + latency, to, arrival);
    }

    fn run(&mut self, duration: Micros) {
        let end = self.now + duration;
        while let Some(&Reverse((at, serial))) = self.agenda.peek().filter(|next| next.0.0 <= end) {
            self.agenda.pop();
            self.now = at;
            let (node, arrival) = self.arrivals.remove(&serial).expect("it was scheduled");
            if self.nodes[node].is_up {
                self.deliver(node, &arrival);
            }
        }
        self.now = end;
    }

    fn deliver(&mut self, n: usize, arrival: &Arrival) {
        let (now, mut out) = (cluster::Now::at(START_MS + (self.now / 1000) as i64), Outbox::new());
        let ip = |node: usize| address(Pid(node as u16));
        let event = match *arrival {
            Arrival::Timer if self.nodes[n].timer != self.now => return,
            Arrival::Timer => {
                let link = match self.nodes[n % (self.nodes.len() / 2)].is_up {
                    true => PrimaryLink::Up { heard: now.unix },
                    false => PrimaryLink::Down,
                };
                let replication = Replication {
                    offset: OFFSET,
                    data_offset: OFFSET,
                    link,
                    hollow: false,
                    is_shutting_down: false,
                    users: 0,
                    fitness: cluster::Fitness::default(),
                };
                self.nodes[n].machine.handle(now, Event::Replication(replication), &mut out);
                Event::Timer
            }
            Arrival::Accepted(link, peer) => Event::Accepted { link, peer: ip(peer), local: ip(n) },
            Arrival::Connected(link, peer) => Event::LinkUp { link, peer: ip(peer), local: Some(ip(n)) },
            Arrival::Closed(link) => {
                self.nodes[n].peers.remove(&link);
                Event::LinkDown { link }
            }
            Arrival::Packet(link, ref bytes) => Event::Received { link, bytes },
        };
        self.nodes[n].machine.handle(now, event, &mut out);
        for action in out.drain() {
            self.carry_out(n, action);
        }
        let deadline = (self.nodes[n].machine.deadline() - START_MS).max(0) as u64 * 1000;
        if deadline != self.nodes[n].timer {
            self.nodes[n].timer = deadline.max(self.now + 1);
            self.schedule(self.nodes[n].timer, n, Arrival::Timer);
        }
    }

    fn carry_out(&mut self, n: usize, action: Action) {
        match action {
            Action::SaveConfig { .. } => self.nodes[n].busy_until = self.nodes[n].busy_until.max(self.now) + FSYNC,
            Action::Connect { link, host, .. } => {
                let Some(to) = host.parse().ok().and_then(pid_of).map(Pid::index).filter(|to| self.nodes[*to].is_up)
                else {
                    return;
                };
                let other = LinkId::inbound(self.serial);
                self.nodes[n].peers.insert(link, (to, other));
                self.nodes[to].peers.insert(other, (n, link));
                self.send(n, to, Arrival::Accepted(other, n));
                self.send(to, n, Arrival::Connected(link, to));
            }
            Action::Send { link, bytes } => {
                self.nodes[n].sent += bytes.len() as u64;
                if let Some(&(to, other)) = self.nodes[n].peers.get(&link) {
                    self.send(n, to, Arrival::Packet(other, bytes));
                }
            }
            Action::Close { link } => {
                if let Some((to, other)) = self.nodes[n].peers.remove(&link) {
                    self.send(n, to, Arrival::Closed(other));
                }
            }
            _ => {}
        }
    }
}
