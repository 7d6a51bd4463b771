//! A named cluster: every node of a shard votes, and a replaced primary does not displace its successor. The latter needs only a roster.
//!
//! Of `n` shards, shard `s` has the nodes `s`, `n + s` and `2n + s`. So the first `n` nodes are one zone, with all the primaries.

use cluster::{Config, JobState, Outbox, Slot};
use roster::weaken::{self, Rule};

use crate::net::{Data, Net, TIMEOUT};

/// A slot of the first shard.
pub const SLOT: u16 = 7;

fn named(shards: usize, seed: u64) -> Net {
    durable(shards, seed, true)
}

pub fn durable(shards: usize, seed: u64, is_named: bool) -> Net {
    durable_with(shards, seed, is_named, |_| {})
}

/// `prepare` runs before the nodes meet.
pub fn durable_with(shards: usize, seed: u64, is_named: bool, prepare: impl FnOnce(&mut Net)) -> Net {
    let config = Config {
        is_durable: true,
        node_timeout_ms: TIMEOUT as u64,
        is_named,
        all_vote: is_named,
        allow_replica_migration: false,
        require_full_coverage: false,
        ..Config::default()
    };
    let mut net = Net::with(3 * shards, seed, config);
    prepare(&mut net);
    let mut net = net.formed(shards);
    net.is_durable = true;
    net.run(3 * TIMEOUT);
    assert_eq!(net.write(0, SLOT), Some(1));
    net.run(20);
    net
}

fn field(net: &Net, at: usize, name: &str) -> String {
    net.nodes[at].cluster.voting_fields().into_iter().find(|(it, _)| *it == name).unwrap().1
}

fn let_replicas_vote(net: &mut Net, at: usize, all_vote: bool) {
    let config = Config { all_vote, ..net.nodes[at].cluster.config().clone() };
    net.ask(at, |cluster, now, out| cluster.configure(now, config, out));
}

/// Cuts a node off from all but these.
pub fn link_only(net: &mut Net, at: usize, peers: &[usize]) {
    for other in (0..net.nodes.len()).filter(|other| *other != at) {
        let pair = (at.min(other), at.max(other));
        _ = if peers.contains(&other) { net.cut.remove(&pair) } else { net.cut.insert(pair) };
    }
}

pub fn successor(net: &mut Net, primary: usize) -> usize {
    let shards = net.nodes.len() / 3;
    let find = |net: &Net| [primary + shards, primary + 2 * shards].into_iter().find(|at| net.is_primary(*at));
    net.until(10 * TIMEOUT, "a failover", |net| find(net).is_some());
    net.run(500);
    find(net).unwrap()
}

pub fn start_migration(net: &mut Net, from: usize, to: usize) {
    let line = format!("SLOTSRANGE {SLOT} {SLOT} NODE {}", net.id(to));
    let words = Vec::from_iter(line.split(' ').map(str::as_bytes));
    net.ask(from, |cluster, now, out| cluster.migrate_slots(now, &words, out)).unwrap();
}

pub fn migrate(net: &mut Net, from: usize, to: usize, until: JobState) {
    start_migration(net, from, to);
    net.until(5 * TIMEOUT, until.name(), |net| {
        let cluster = &net.nodes[from].cluster;
        cluster.slot_migrations(cluster.view()).first().is_some_and(|job| job.state == until)
    });
}

pub fn bump(net: &mut Net, at: usize) {
    net.ask(at, |cluster, now, out| cluster.bump_epoch(now, out));
}

/// Heals the network. Returns whether all nodes agree on the slot's owner, and that has this write, or a later one.
pub fn keeps(net: &mut Net, written: u64) -> bool {
    net.heal();
    net.run(10 * TIMEOUT);
    let owner = net.owner(net.nodes.len() - 1, SLOT).unwrap();
    let agrees = |at: usize| !net.nodes[at].up || net.owner(at, SLOT) == Some(owner);
    (0..net.nodes.len()).all(agrees) && net.nodes[owner].server.keys.get(&SLOT) >= Some(&written)
}

pub fn assert_needs(rule: Rule, is_safe: impl Fn() -> bool) {
    weaken::set(None);
    assert!(is_safe(), "it fails with all rules");
    weaken::set(Some(rule));
    assert!(!is_safe(), "it passes without {rule:?}");
}

#[test]
fn two_zones_replace_all_primaries_of_any_number_of_shards() {
    for shards in 1..=4 {
        let mut net = named(shards, 1);
        assert_eq!(field(&net, 0, "cluster_voters"), (3 * shards).to_string());
        net.partition(&Vec::from_iter(0..shards));
        let has_all = |net: &Net| (shards..3 * shards).filter(|at| net.is_primary(*at)).count() == shards;
        net.until(4 * TIMEOUT, "all failovers", has_all);
        assert!((0..shards).all(|at| !net.nodes[at].cluster.view().is_ok()), "the primaries are a minority");
        net.run(2 * TIMEOUT);
        let fields = ["cluster_voters", "cluster_voters_up"].map(|name| field(&net, shards, name));
        assert_eq!(fields, [3 * shards, 2 * shards].map(|count| count.to_string()));
        assert!(keeps(&mut net, 1));
    }
}

#[test]
fn one_node_without_the_bit_makes_all_count_primaries_and_no_change_stops_writes() {
    let mut net = named(3, 1);
    for (all_vote, voters) in [(false, "3"), (true, "9")] {
        let_replicas_vote(&mut net, 8, all_vote);
        for _ in 0..5 * TIMEOUT / 10 {
            net.run(10);
            assert!(net.write(0, SLOT).is_some());
        }
        assert!((0..9).all(|at| field(&net, at, "cluster_voters") == voters), "{}", net.picture());
    }
    let blank = net.add();
    net.meet(blank, 0);
    net.run(3 * TIMEOUT);
    assert!((0..10).all(|at| field(&net, at, "cluster_voters") == "9"), "a blank node has no vote");
}

#[test]
fn a_change_of_the_bit_reaches_all_nodes_before_the_next_ping() {
    let mut net = named(3, 1);
    for (all_vote, voters) in [(false, "3"), (true, "9")] {
        let_replicas_vote(&mut net, 8, all_vote);
        net.run(100);
        assert!((0..9).all(|at| field(&net, at, "cluster_voters") == voters), "{}", net.picture());
    }
}

#[test]
fn replicas_without_a_roster_cannot_elect_each_other() {
    let mut net = named(1, 1);
    net.nodes.iter_mut().for_each(|node| node.has_roster = false);
    net.run(TIMEOUT);
    net.kill(0);
    net.run(10 * TIMEOUT);
    assert!(
        net.nodes[1].has_logged("Starting a failover election")
            || net.nodes[2].has_logged("Starting a failover election")
    );
    assert!(!net.is_primary(1) && !net.is_primary(2));
}

#[test]
fn durability_packets_are_light_only_towards_a_node_that_accepts_them() {
    for (is_named, length) in [(true, 16 + 5), (false, 2256 + 5)] {
        let mut net =
            Net::form_with(2, 2, 1, Config { node_timeout_ms: TIMEOUT as u64, is_named, ..Config::default() });
        net.run(TIMEOUT);
        let (to, mut out, now) = (net.id(1), Outbox::new(), net.clocks());
        net.nodes[0].cluster.send_durability(now, &to, b"hello", &mut out);
        assert!(out.drain().any(|it| matches!(it, cluster::Action::Send { bytes, .. } if bytes.len() == length)));
        net.ask(0, |cluster, now, out| cluster.send_durability(now, &to, b"again", out));
        net.run(20);
        assert_eq!(net.nodes[1].cluster.take_durability_messages(), [(net.id(0), b"again".to_vec())]);
    }
}

#[test]
fn a_replaced_primary_takes_no_epoch_in_a_collision() {
    for is_named in [true, false] {
        assert_needs(Rule::EpochLease, || {
            // In a collision the node with the smaller ID takes the next epoch.
            let mut net = (1..).map(|seed| durable(3, seed, is_named)).find(|net| net.id(0) < net.id(1)).unwrap();
            bump(&mut net, 2);
            net.run(TIMEOUT);
            net.partition(&[0]);
            [0, 1].into_iter().for_each(|at| bump(&mut net, at));
            net.kill(0);
            let leader = successor(&mut net, 0);
            link_only(&mut net, 0, &[1]);
            net.restart(0, None);
            net.run(TIMEOUT);
            keeps(&mut net, 1) && !net.nodes[leader].has_logged("Reconfiguring myself as a replica")
        });
    }
}

#[test]
fn a_replica_follows_a_successor_that_lacks_a_slot_of_the_former_primary() {
    assert_needs(Rule::Successor, || {
        // The slots are not recorded, and the first candidate does not know of one.
        let mut net = durable_with(3, 1, true, |net| net.nodes[8].lacks_entries = true);
        net.nodes[3].offset += 1;
        net.kill(0);
        net.ask(3, |cluster, now, out| cluster.del_slots(now, &[Slot::new(SLOT).unwrap()], &Data::default(), out))
            .unwrap();
        assert_eq!(successor(&mut net, 0), 3);
        net.run(10 * TIMEOUT);
        !net.is_primary(6) && !net.nodes[3].is_replaced
    });
}
