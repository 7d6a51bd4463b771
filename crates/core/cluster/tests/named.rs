//! A named cluster: every node of a shard votes, and a replaced primary cannot take slots back. The latter needs only a roster.
//!
//! Of `n` shards, shard `s` has the nodes `s`, `n + s` and `2n + s`. So the first `n` nodes are one zone, with all the primaries.

use cluster::{Config, JobState, Outbox, SetSlot, Slot};
use roster::weaken::{self, Rule};

use crate::net::{Data, Net, TIMEOUT};

/// A slot of the first shard.
pub const SLOT: u16 = 7;

fn named(shards: usize, seed: u64) -> Net {
    durable(shards, seed, true)
}

pub fn durable(shards: usize, seed: u64, is_named: bool) -> Net {
    let config = Config {
        node_timeout_ms: TIMEOUT as u64,
        is_named,
        all_vote: is_named,
        allow_replica_migration: false,
        require_full_coverage: false,
        ..Config::default()
    };
    let mut net = Net::form_with(3 * shards, shards, seed, config);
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
fn link_only(net: &mut Net, at: usize, peers: &[usize]) {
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

pub fn migrate(net: &mut Net, from: usize, to: usize, until: JobState) {
    let line = format!("SLOTSRANGE {SLOT} {SLOT} NODE {}", net.id(to));
    let words = Vec::from_iter(line.split(' ').map(str::as_bytes));
    net.ask(from, |cluster, now, out| cluster.migrate_slots(now, &words, out)).unwrap();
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

fn assert_needs(rule: Rule, is_safe: impl Fn() -> bool) {
    assert!(is_safe(), "it fails with all rules");
    weaken::set(Some(rule));
    assert!(!is_safe(), "it passes without {rule:?}");
}

/// The same for a durable cluster with a name, and for one without.
fn assert_both_need(rule: Rule, is_safe: impl Fn(bool) -> bool) {
    for is_named in [true, false] {
        weaken::set(None);
        assert_needs(rule, || is_safe(is_named));
    }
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
fn replicas_refuse_a_candidate_that_claims_a_slot_which_has_left() {
    assert_needs(Rule::VoterSlots, || {
        let mut net = named(3, 1);
        // Node 3 misses the move, and then reaches only replicas. The other candidate is gone.
        net.kill(6);
        net.partition(&[3]);
        net.run(3 * TIMEOUT);
        migrate(&mut net, 0, 1, JobState::Success);
        let written = net.write(1, SLOT).unwrap();
        net.run(5 * TIMEOUT);
        net.kill(0);
        link_only(&mut net, 3, &[4, 5, 7, 8]);
        net.until(20 * TIMEOUT, "a failover", |net| net.is_primary(3));
        keeps(&mut net, written)
    });
}

#[test]
fn a_replaced_primary_takes_no_epoch_in_a_collision() {
    assert_both_need(Rule::EpochLease, |is_named| {
        // In a collision the node with the smaller ID takes the next epoch.
        let mut net = (1..).map(|seed| durable(3, seed, is_named)).find(|net| net.id(0) < net.id(1)).unwrap();
        bump(&mut net, 2);
        net.run(TIMEOUT);
        net.partition(&[0]);
        [0, 1].into_iter().for_each(|at| bump(&mut net, at));
        net.kill(0);
        let leader = successor(&mut net, 0);
        migrate(&mut net, leader, 2, JobState::Success);
        let written = net.write(2, SLOT).unwrap();
        net.run(5 * TIMEOUT);
        link_only(&mut net, 0, &[1]);
        net.restart(0, None);
        net.run(TIMEOUT);
        keeps(&mut net, written)
    });
}

#[test]
fn a_replaced_primary_does_not_settle_a_migration() {
    assert_both_need(Rule::Inquiry, |is_named| {
        let mut net = durable(5, 1, is_named);
        migrate(&mut net, 0, 1, JobState::FailoverGranted);
        // The target misses the grant. Both primaries are replaced, and neither shard hears of the other's failover.
        net.break_connections();
        [0, 1].into_iter().for_each(|at| link_only(&mut net, at, &[]));
        net.cut.extend([(5, 6), (5, 11), (6, 10), (10, 11)]);
        let [source, target] = [0, 1].map(|at| successor(&mut net, at));
        link_only(&mut net, 1, &[source]);
        net.run(5 * TIMEOUT);
        let written = net.write(source, SLOT).unwrap_or(1);
        link_only(&mut net, 0, &[target]);
        net.run(5 * TIMEOUT);
        keeps(&mut net, written)
    });
}

#[test]
fn a_leader_does_not_inherit_a_slot_that_has_left() {
    assert_both_need(Rule::StaleClaim, |is_named| {
        let mut net = durable(3, 1, is_named);
        net.kill(0);
        let leader = successor(&mut net, 0);
        // Key by key, so that the leader remembers no export.
        let (slot, from, to) = (Slot::new(SLOT).unwrap(), SetSlot::Importing(net.id(leader)), SetSlot::Node(net.id(1)));
        for (at, what) in [(1, from), (1, to), (leader, to)] {
            net.ask(at, |cluster, now, out| cluster.set_slot(now, slot, what, &Data::default(), false, out)).unwrap();
        }
        net.run(5 * TIMEOUT);
        // The leader hears that node 1 has released the slot, but not that node 2 has it.
        net.cut.insert((2, leader));
        migrate(&mut net, 1, 2, JobState::Success);
        let written = net.write(2, SLOT).unwrap();
        net.run(5 * TIMEOUT);
        bump(&mut net, leader);
        link_only(&mut net, 0, &[leader]);
        net.restart(0, None);
        net.run(TIMEOUT);
        let stays_away = net.owner(leader, SLOT) == Some(1);
        link_only(&mut net, 0, &[leader, 2]);
        net.run(3 * TIMEOUT);
        stays_away && keeps(&mut net, written)
    });
}

#[test]
fn a_taker_that_awaits_its_read_lease_keeps_the_slot_against_a_late_claim() {
    let (mut net, slot) = (named(3, 1), Slot::new(SLOT).unwrap());
    for what in [SetSlot::Importing(net.id(0)), SetSlot::Node(net.id(1))] {
        link_only(&mut net, 1, &[]);
        net.ask(1, |cluster, now, out| cluster.set_slot(now, slot, what, &Data::default(), false, out)).unwrap();
    }
    // Two epochs, so that the giver's is greater than the one that the taker has just taken.
    for at in [2, 0] {
        bump(&mut net, at);
        net.run(50);
    }
    net.nodes[1].is_replaced = true;
    net.run(10);
    net.heal();
    let epoch = net.nodes[1].cluster.view().me().config_epoch;
    net.run(TIMEOUT);
    assert_eq!((net.owner(1, SLOT), net.nodes[1].cluster.view().me().config_epoch), (Some(1), epoch));
    net.nodes[1].is_replaced = false;
    net.until(3 * TIMEOUT, "the bid", |net| net.owner(2, SLOT) == Some(1));
}

#[test]
fn a_replica_follows_a_successor_that_lacks_a_slot_of_the_former_primary() {
    assert_needs(Rule::Successor, || {
        let mut net = named(3, 1);
        // The first candidate does not know of this slot.
        net.nodes[3].offset += 1;
        net.kill(0);
        net.ask(3, |cluster, now, out| cluster.del_slots(now, &[Slot::new(SLOT).unwrap()], out)).unwrap();
        assert_eq!(successor(&mut net, 0), 3);
        net.run(10 * TIMEOUT);
        !net.is_primary(6) && !net.nodes[3].is_replaced
    });
}

#[test]
fn a_slot_that_its_owner_claims_again_is_not_free_for_its_former_owner() {
    assert_needs(Rule::Reclaim, || {
        let (mut net, slot) = (named(3, 1), Slot::new(SLOT).unwrap());
        let set = |net: &mut Net, at: usize, what: SetSlot| {
            net.ask(at, |cluster, now, out| cluster.set_slot(now, slot, what, &Data::default(), at == 4, out)).unwrap();
        };
        let (from, to) = (SetSlot::Importing(net.id(0)), SetSlot::Node(net.id(1)));
        net.kill(0);
        // The replica hears its primary once more without the slot.
        [(4, from), (1, from), (4, to)].into_iter().for_each(|(at, what)| set(&mut net, at, what));
        net.run(TIMEOUT / 2);
        set(&mut net, 1, to);
        net.run(10 * TIMEOUT);
        link_only(&mut net, 0, &[4]);
        net.restart(0, None);
        (0..TIMEOUT / 10).all(|_| {
            net.run(10);
            net.owner(4, SLOT) == Some(1)
        })
    });
}

/// Node 4 is elected with an import that the giver's late claim has reopened. Its primary, node 1, is cut off and has the slot.
fn elect_importing(is_repaired: bool) -> Net {
    let (mut net, slot) = (named(3, 1), Slot::new(SLOT).unwrap());
    let set = |net: &mut Net, at: usize, what: SetSlot| {
        net.ask(at, |cluster, now, out| cluster.set_slot(now, slot, what, &Data::default(), at == 4, out)).unwrap();
    };
    let (from, to) = (SetSlot::Importing(net.id(0)), SetSlot::Node(net.id(1)));
    net.kill(7);
    bump(&mut net, 0);
    net.run(TIMEOUT);
    link_only(&mut net, 1, &[]);
    [(4, from), (1, from), (4, to), (1, to)].into_iter().for_each(|(at, what)| set(&mut net, at, what));
    net.until(TIMEOUT, "the giver's claim", |net| net.nodes[4].has_logged("its import continues"));
    net.nodes[0].server.keys.remove(&SLOT);
    set(&mut net, 0, to);
    if is_repaired {
        set(&mut net, 4, SetSlot::Stable);
    } else {
        // So the giver's release cannot end the import.
        net.run(TIMEOUT);
        net.until(10 * TIMEOUT, "a failover", |net| net.is_primary(4));
        net.cut.insert((0, 4));
    }
    assert_eq!(successor(&mut net, 1), 4);
    net
}

#[test]
fn a_repair_does_not_close_the_import_of_a_replica_that_has_not_heard_its_primary() {
    assert_needs(Rule::ReopenedImport, || {
        let mut net = elect_importing(true);
        net.run(5 * TIMEOUT);
        [0, 2, 4].into_iter().all(|at| net.owner(at, SLOT) == Some(4))
    });
}

#[test]
fn the_claim_of_the_former_primary_ends_a_reopened_import() {
    assert_needs(Rule::ReopenedImport, || {
        let mut net = elect_importing(false);
        link_only(&mut net, 1, &[4]);
        net.run(3 * TIMEOUT);
        net.heal();
        net.run(5 * TIMEOUT);
        !net.is_primary(1) && [0, 1, 2, 4].into_iter().all(|at| net.owner(at, SLOT) == Some(4))
    });
}

#[test]
fn an_import_that_only_a_replaced_primary_had_ended_continues_at_the_givers_claim() {
    for (is_promoted, is_cut_off) in [(false, false), (true, false), (true, true)] {
        let (mut net, slot) = (named(3, 1), Slot::new(SLOT).unwrap());
        let (from, to) = (SetSlot::Importing(net.id(0)), SetSlot::Node(net.id(1)));
        bump(&mut net, 1);
        net.run(TIMEOUT);
        // Node 4 misses the end of the import, and is elected without the slot.
        net.nodes[4].offset += 1;
        for (at, what) in [(4, from), (7, from), (7, to)] {
            net.ask(at, |cluster, now, out| cluster.set_slot(now, slot, what, &Data::default(), true, out)).unwrap();
        }
        net.kill(1);
        if is_cut_off {
            // On its side, the giver releases the slot. The giver's successor never hears of that.
            net.partition(&[0, 7]);
            net.ask(0, |cluster, now, out| cluster.set_slot(now, slot, to, &Data::default(), false, out)).unwrap();
            successor(&mut net, 0);
            net.run(5 * TIMEOUT);
            net.kill(0);
            net.heal();
        }
        assert_eq!(successor(&mut net, 1), 4);
        net.run(TIMEOUT);
        let giver = if is_cut_off { successor(&mut net, 0) } else { 0 };
        if is_promoted {
            net.kill(4);
            net.until(10 * TIMEOUT, "the second failover", |net| net.is_primary(7));
        }
        assert!(is_cut_off || net.owner(7, SLOT) == Some(1));
        bump(&mut net, giver);
        net.run(TIMEOUT);
        let open =
            Vec::from_iter(net.nodes[7].cluster.view().open_slots().map(|(slot, leaves, id)| (slot, leaves, *id)));
        assert_eq!((net.owner(7, SLOT), open), (Some(giver), vec![(slot, false, net.id(giver))]));
    }
}

/// Whether a replica of node 1 serves an imported slot after this command and a failover. The command may assign it to `owner`.
fn serves_received_slot(what: impl Fn(&Net) -> SetSlot, owner: usize) -> bool {
    let (mut net, slot) = (named(3, 1), Slot::new(SLOT).unwrap());
    migrate(&mut net, 0, 1, JobState::FailoverGranted);
    // The replicas get the end of the import in the stream, but never their primary's claim.
    net.reject_bus(1);
    net.until(TIMEOUT, "the release", |net| net.owner(0, SLOT) == Some(1));
    let what = what(&net);
    for at in [4, 7] {
        assert_eq!(net.owner(at, SLOT), Some(0));
        net.ask(at, |cluster, now, out| cluster.set_slot(now, slot, what, &Data::default(), true, out)).unwrap();
        assert!([Some(0), Some(owner)].contains(&net.owner(at, SLOT)), "the command does not show the owner");
    }
    let leader = successor(&mut net, 1);
    net.run(5 * TIMEOUT);
    [0, 2, 4, 7].into_iter().all(|at| net.owner(at, SLOT) == Some(leader)) && net.write(leader, SLOT) == Some(2)
}

#[test]
fn a_replica_keeps_a_received_slot_when_its_next_move_begins() {
    assert_needs(Rule::ReopenedImport, || serves_received_slot(|net| SetSlot::Migrating(net.id(2)), 1));
}

#[test]
fn a_repair_neither_ends_a_replicas_receipt_nor_assigns_the_slot() {
    assert_needs(Rule::ReopenedImport, || serves_received_slot(|_| SetSlot::Stable, 0));
}

#[test]
fn a_candidate_whose_receipt_has_expired_learns_the_slot_from_the_voters() {
    let mut net = named(3, 1);
    net.kill(7);
    net.run(3 * TIMEOUT);
    migrate(&mut net, 0, 1, JobState::FailoverGranted);
    net.cut_bus.insert((1, 4));
    net.run(10 * TIMEOUT);
    assert_eq!([net.owner(0, SLOT), net.owner(4, SLOT)], [Some(1), Some(0)]);
    net.kill(1);
    assert_eq!(successor(&mut net, 1), 4);
    net.run(5 * TIMEOUT);
    assert_eq!([0, 2, 4].map(|at| net.owner(at, SLOT)), [Some(4); 3]);
    assert_eq!(net.write(4, SLOT), Some(2));
}

#[test]
fn a_replica_that_missed_the_return_of_a_slot_drops_its_receipt() {
    let mut net = named(3, 1);
    let has_receipt = |net: &Net| String::from_utf8_lossy(&net.nodes[4].file).contains("slotsReceived");
    migrate(&mut net, 0, 1, JobState::FailoverGranted);
    net.until(TIMEOUT, "the receipt", has_receipt);
    net.kill(4);
    net.run(5 * TIMEOUT);
    migrate(&mut net, 1, 0, JobState::Success);
    net.run(5 * TIMEOUT);
    net.restart(4, None);
    net.diverge(4);
    net.until(10 * TIMEOUT, "the end of the receipt", |net| !has_receipt(net));
    assert!(keeps(&mut net, 1) && net.owner(4, SLOT) == Some(0));
}

#[test]
fn a_replica_that_never_saw_a_granted_slot_leave_drops_the_grant() {
    let mut net = named(3, 1);
    let has_grant = |net: &Net| String::from_utf8_lossy(&net.nodes[3].file).contains("slotsGranted");
    migrate(&mut net, 0, 1, JobState::FailoverGranted);
    net.until(TIMEOUT, "the grant", has_grant);
    net.kill(3);
    net.run(5 * TIMEOUT);
    migrate(&mut net, 1, 0, JobState::Success);
    net.run(5 * TIMEOUT);
    net.restart(3, None);
    net.diverge(3);
    net.until(10 * TIMEOUT, "the end of the grant", |net| !has_grant(net));
    assert!(keeps(&mut net, 1) && net.owner(3, SLOT) == Some(0));
}

#[test]
fn an_epoch_that_nobody_heard_wins_no_slot_back_for_a_replaced_primary() {
    assert_both_need(Rule::StaleClaim, |is_named| {
        let (mut net, slot) = (durable(3, 1, is_named), Slot::new(SLOT).unwrap());
        bump(&mut net, 1);
        net.run(TIMEOUT);
        link_only(&mut net, 0, &[]);
        bump(&mut net, 0);
        // Node 1 has the greatest epoch that it knows, so it takes no new one. Node 0 misses the end of the move.
        // After `STABLE`, node 1 no longer outbids it as the slot's source.
        for what in [SetSlot::Importing(net.id(0)), SetSlot::Node(net.id(1)), SetSlot::Stable] {
            net.ask(1, |cluster, now, out| cluster.set_slot(now, slot, what, &Data::default(), false, out)).unwrap();
        }
        let written = net.write(1, SLOT).unwrap();
        successor(&mut net, 0);
        net.run(5 * TIMEOUT);
        keeps(&mut net, written) && net.owner(0, SLOT) == Some(1) && !net.is_primary(0)
    });
}
