//! A durable shard's log owns its slots, whatever gossip says. The nodes are numbered as in `named.rs`.

use cluster::{Config, JobState, Report, SetSlot, Slot, SlotOutcome, WaitKind};
use resp::error::Error;
use roster::weaken::Rule;

use crate::named::{
    SLOT, assert_needs, bump, durable, durable_with, keeps, link_only, migrate, start_migration, successor,
};
use crate::net::{Data, Net, TIMEOUT};

const DONE: Result<SlotOutcome, Error> = Ok(SlotOutcome::Done);
const STILL_OPEN: Result<SlotOutcome, Error> = Ok(SlotOutcome::StillOpen);

fn slot() -> Slot {
    Slot::new(SLOT).unwrap()
}

/// `CLUSTER SETSLOT` at one node, naming another.
fn set(net: &mut Net, at: usize, what: fn(cluster::NodeId) -> SetSlot, other: usize) -> Result<SlotOutcome, Error> {
    let (what, keys) = (what(net.id(other)), net.nodes[at].server.keys());
    assert!(net.nodes[at].cluster.uses_entries(slot(), what));
    let ticket = net.ask(at, |cluster, now, out| cluster.request_slot(now, (slot(), what), Some(2000), &keys, out))?;
    loop {
        match net.nodes[at].cluster.take_outcome(ticket) {
            Some(outcome) => return outcome,
            None => net.run(10),
        }
    }
}

fn stable(net: &mut Net, at: usize) -> Result<SlotOutcome, Error> {
    set(net, at, |_| SetSlot::Stable, at)
}

fn open(net: &mut Net, from: usize, to: usize) {
    assert_eq!([set(net, to, SetSlot::Importing, from), set(net, from, SetSlot::Migrating, to)], [DONE; 2]);
}

fn delete(net: &mut Net, at: usize) {
    net.ask(at, |cluster, now, out| cluster.del_slots(now, &[slot()], &Data::default(), out)).unwrap();
}

fn add(net: &mut Net, at: usize) -> Result<(), Error> {
    net.ask(at, |cluster, now, out| cluster.add_slots(now, &[slot()], out))
}

fn forget(net: &mut Net, at: usize, shard: usize) {
    for id in [shard, shard + 3, shard + 6].map(|node| net.id(node)) {
        net.ask(at, |cluster, now, out| cluster.forget(now, id.as_bytes(), out)).unwrap();
    }
}

fn shows_open_slot(net: &Net, at: usize) -> bool {
    net.nodes[at].text().contains('[')
}

fn info(net: &Net, at: usize) -> String {
    String::from_utf8(net.nodes[at].cluster.info_text(net.nodes[at].cluster.view())).unwrap()
}

fn mentions<T>(result: Result<T, Error>, text: &str) -> bool {
    result.is_err_and(|error| String::from_utf8_lossy(error.text()).contains(text))
}

/// The running primaries that accept a write.
fn writers(net: &mut Net) -> Vec<usize> {
    Vec::from_iter((0..net.nodes.len()).filter(|at| net.write(*at, SLOT).is_some()))
}

#[test]
#[cfg_attr(not(long_tests), ignore = "long")]
fn either_primary_may_fail_at_each_step_of_an_atomic_move() {
    let mut owners = std::collections::BTreeSet::new();
    for (steps, victims) in (0..24).zip([&[0, 1][..], &[0], &[1]].into_iter().cycle()) {
        let mut net = durable(3, 1, true);
        start_migration(&mut net, 0, 1);
        net.run(steps * 10);
        victims.iter().for_each(|at| net.kill(*at));
        net.run(3 * TIMEOUT);
        let [owner] = writers(&mut net)[..] else { panic!("{victims:?} after {steps}: {}", net.picture()) };
        assert_eq!(net.nodes[owner].server.keys[&SLOT], 2);
        let mut others = net.nodes.iter().enumerate().filter(|(at, node)| at % 3 != owner % 3 && node.up);
        assert!(others.all(|(_, node)| node.server.keys.is_empty()), "{victims:?} after {steps}");
        owners.insert(owner % 3);
    }
    assert_eq!(owners, [0, 1].into(), "the steps span the whole move");
}

#[test]
fn an_entry_is_announced_only_after_its_commit() {
    assert_needs(Rule::Announce, || {
        let mut net = durable(3, 1, true);
        migrate(&mut net, 0, 1, JobState::FailoverPaused);
        [3, 6].into_iter().for_each(|at| net.nodes[at].server.lags = true);
        net.run(200);
        let written = net.write(1, SLOT);
        net.kill(0);
        let leader = successor(&mut net, 0);
        written.is_none() && net.write(leader, SLOT) == Some(2)
    });
}

#[test]
fn a_new_leader_cancels_the_move_of_its_predecessor() {
    assert_needs(Rule::Cancel, || {
        let mut net = durable(3, 1, true);
        migrate(&mut net, 0, 1, JobState::FailoverPaused);
        [3, 6].into_iter().for_each(|at| net.nodes[at].server.lags = true);
        net.run(200);
        net.kill(0);
        successor(&mut net, 0);
        net.nodes[1].server.keys.is_empty() && net.nodes[1].cluster.view().jobs().is_empty()
    });
}

#[test]
fn other_nodes_relay_the_entries_of_shards_that_cannot_reach_each_other() {
    assert_needs(Rule::Relay, || {
        let mut net = durable(3, 1, true);
        net.cut_bus.insert((0, 1));
        start_migration(&mut net, 0, 1);
        net.run(3 * TIMEOUT);
        net.write(1, SLOT) == Some(2)
    });
}

#[test]
fn a_greater_epoch_wins_no_slot_of_another_shard() {
    for is_named in [true, false] {
        assert_needs(Rule::Claims, || {
            let mut net = durable(3, 1, is_named);
            net.kill(0);
            let leader = successor(&mut net, 0);
            migrate(&mut net, leader, 1, JobState::Success);
            let written = net.write(1, SLOT).unwrap();
            net.nodes[0].file = net.nodes[0].file_with_epoch(1000);
            net.restart(0, None);
            net.run(50);
            net.write(1, SLOT).is_some() && keeps(&mut net, written)
        });
    }
}

#[test]
fn a_returning_zone_votes_for_the_shard_that_has_received_a_slot_meanwhile() {
    let mut net = durable(3, 1, true);
    (0..3).for_each(|at| net.kill(at));
    let [source, target] = [0, 1].map(|at| successor(&mut net, at));
    net.run(3 * TIMEOUT);
    migrate(&mut net, source, target, JobState::Success);
    bump(&mut net, source);
    net.run(100);
    let zone = target - 1;
    (zone..zone + 3).for_each(|at| net.kill(at));
    (0..3).for_each(|at| net.restart(at, None));
    net.run(10 * TIMEOUT);
    let [owner] = writers(&mut net)[..] else { panic!("{}", net.picture()) };
    assert_eq!((owner % 3, net.nodes[owner].server.keys[&SLOT]), (1, 2));
}

#[test]
fn a_leftover_mark_takes_no_slot_and_ends_with_the_next_move() {
    let mut net = durable(3, 1, true);
    assert_eq!(set(&mut net, 2, SetSlot::Importing, 0), DONE);
    assert!(shows_open_slot(&net, 2) && net.nodes[2].cluster.view().importing_from(slot()).is_none());
    net.cut_bus.insert((1, 2));
    migrate(&mut net, 0, 1, JobState::Success);
    assert!(keeps(&mut net, 1) && net.owner(2, SLOT) == Some(1));
    assert!((0..9).all(|at| !shows_open_slot(&net, at)));
}

#[test]
fn a_key_by_key_move_survives_the_failover_of_both_shards() {
    let mut net = durable(3, 1, true);
    open(&mut net, 0, 1);
    assert!(mentions(set(&mut net, 0, SetSlot::Migrating, 2), "in another move"));
    assert!(mentions(set(&mut net, 1, SetSlot::Node, 1), "still has keys"));
    assert!(mentions(set(&mut net, 0, SetSlot::Node, 1), "still hold keys"));
    net.put_key(1, Some(1));
    net.put_key(0, None);
    net.run(20);
    [0, 1].into_iter().for_each(|at| net.kill(at));
    let [source, target] = [0, 1].map(|at| successor(&mut net, at));
    let view = net.nodes[source].cluster.view();
    assert_eq!(view.node(view.migrating_to(slot()).unwrap()).id, net.id(target));
    assert_eq!([target, source, 2].map(|at| set(&mut net, at, SetSlot::Node, target)), [DONE; 3]);
    assert_eq!(net.write(target, SLOT), Some(2));
    assert!((2..9).all(|at| !shows_open_slot(&net, at)));
}

#[test]
fn a_target_that_cannot_reach_the_source_leaves_the_end_of_the_move_to_it() {
    let mut net = durable(3, 1, true);
    open(&mut net, 0, 1);
    net.put_key(0, None);
    net.cut_bus.insert((0, 1));
    assert_eq!([1, 0].map(|at| set(&mut net, at, SetSlot::Node, 1)), [Ok(SlotOutcome::Pending), DONE]);
    assert_eq!(writers(&mut net), [1]);
}

#[test]
fn stable_closes_a_move_in_favour_of_the_shard_that_has_the_keys() {
    for (at, keys, owner) in [0, 1].into_iter().flat_map(|at| [(at, [Some(1), None], 0), (at, [None, Some(1)], 1)]) {
        let mut net = durable(3, 1, true);
        open(&mut net, 0, 1);
        [0, 1].into_iter().for_each(|node| net.put_key(node, keys[node]));
        assert_eq!(stable(&mut net, at), DONE);
        net.run(20);
        assert_eq!(net.write(owner, SLOT), Some(2), "at {at}");
        assert!((0..9).all(|at| !shows_open_slot(&net, at)));
    }
}

#[test]
fn the_fix_of_valkey_cli_moves_the_keys_to_either_shard() {
    for rounds in [&[0][..], &[1], &[0, 1], &[1, 0]] {
        let mut net = durable(3, 1, true);
        open(&mut net, 0, 1);
        net.put_key(1, Some(5));
        for &winner in rounds {
            let other = 1 - winner;
            assert_eq!(stable(&mut net, winner), STILL_OPEN);
            delete(&mut net, winner);
            add(&mut net, winner).unwrap();
            delete(&mut net, other);
            assert_eq!(set(&mut net, other, SetSlot::Node, winner), STILL_OPEN);
            assert_eq!(set(&mut net, other, SetSlot::Importing, winner), DONE);
            assert_eq!([0, 1].map(|at| net.nodes[at].cluster.view().is_returning(slot())), [winner == 0; 2]);
            assert_eq!([0, 1].map(|at| net.nodes[at].server.keys[&SLOT]), [1, 5]);
        }
        let winner = rounds[rounds.len() - 1];
        net.put_key(1 - winner, None);
        assert_eq!([stable(&mut net, 1 - winner), set(&mut net, 2, SetSlot::Node, winner)], [DONE; 2]);
        net.run(20);
        assert_eq!(writers(&mut net), [winner]);
        assert!((0..9).all(|at| !shows_open_slot(&net, at)));
    }
}

#[test]
fn the_fix_of_valkey_cli_ends_a_move_whose_keys_have_all_arrived() {
    let mut net = durable(3, 1, true);
    open(&mut net, 0, 1);
    net.put_key(1, Some(1));
    net.put_key(0, None);
    let (keys, what) = (net.nodes[1].server.keys(), (slot(), SetSlot::Stable));
    net.ask(1, |cluster, now, out| cluster.request_slot(now, what, None, &keys, out)).unwrap();
    net.until(TIMEOUT, "the target's entry", |net| net.owner(1, SLOT) == Some(1));
    delete(&mut net, 1);
    add(&mut net, 1).unwrap();
    // The source has not received that entry yet.
    delete(&mut net, 0);
    assert_eq!(set(&mut net, 0, SetSlot::Node, 1), DONE);
    assert_eq!(writers(&mut net), [1]);
}

#[test]
fn a_given_slot_waits_for_its_target_until_that_is_forgotten() {
    let mut net = durable(3, 1, true);
    net.put_key(0, None);
    [1, 4, 7].into_iter().for_each(|at| net.kill(at));
    assert!(mentions(set(&mut net, 0, SetSlot::Node, 1), "NOREPLICAS"));
    let [wait] = &net.nodes[0].cluster.slot_waits()[..] else { panic!("one wait") };
    assert_eq!((wait.kind, wait.node, wait.slots.to_string()), (WaitKind::Move, net.id(1), "7-7".to_owned()));
    assert!(mentions(net.ask(0, |cluster, now, out| cluster.reset(now, false, &Data::default(), out)), "is moving"));
    assert!(mentions(add(&mut net, 0), "CLUSTER FORGET"));
    forget(&mut net, 0, 1);
    add(&mut net, 0).unwrap();
    assert_eq!(net.write(0, SLOT), None, "the other shards have not confirmed it");
    net.run(2 * TIMEOUT);
    assert_eq!(writers(&mut net), [0]);
    assert!(net.nodes[0].cluster.slot_waits().is_empty());
}

#[test]
fn the_source_serves_its_keys_while_the_target_is_down_and_closes_the_move_once_that_is_forgotten() {
    let mut net = durable(3, 1, true);
    [1, 4, 7].into_iter().for_each(|at| net.kill(at));
    assert!(mentions(set(&mut net, 0, SetSlot::Migrating, 1), "NOREPLICAS"));
    assert!(shows_open_slot(&net, 0) && net.write(0, SLOT) == Some(2));
    forget(&mut net, 0, 1);
    net.run(2 * TIMEOUT);
    assert!(!shows_open_slot(&net, 0) && net.write(0, SLOT) == Some(3));
    open(&mut net, 0, 2);
}

#[test]
fn a_flush_of_a_complete_import_fails_the_move_before_the_slots_are_requested() {
    let mut net = durable(3, 1, true);
    migrate(&mut net, 0, 1, JobState::FailoverPaused);
    [4, 7].into_iter().for_each(|at| net.nodes[at].server.lags = true);
    net.run(100);
    net.put_key(1, None);
    net.report(1, Report::Flushed { slots: None });
    [4, 7].into_iter().for_each(|at| net.nodes[at].server.lags = false);
    net.run(200);
    assert_eq!(net.write(0, SLOT), Some(2));
}

#[test]
fn the_only_shard_with_slots_records_them_for_its_first_move() {
    let mut net = durable(1, 1, true);
    let blank = net.add();
    net.meet(blank, 0);
    net.run(2 * TIMEOUT);
    assert!(net.nodes[0].cluster.slot_log().is_none());
    migrate(&mut net, 0, blank, JobState::Success);
    assert!(net.nodes[0].cluster.slot_log().is_some() && net.write(blank, SLOT) == Some(2));
}

#[test]
fn durable_shards_use_entries_beside_an_asynchronous_one() {
    let mut net = durable_with(3, 1, false, |net| {
        for at in [2, 5, 8] {
            let config = Config { is_durable: false, ..net.nodes[at].cluster.config().clone() };
            net.ask(at, |cluster, now, out| cluster.configure(now, config, out));
            net.nodes[at].has_roster = false;
        }
    });
    open(&mut net, 0, 1);
    let (foreign, source) = (Slot::new(16000).unwrap(), SetSlot::Importing(net.id(2)));
    assert!(!net.nodes[0].cluster.uses_entries(foreign, source));
}

#[test]
fn a_forgotten_shard_stops_and_sets_its_keys_aside() {
    assert_needs(Rule::Overrule, || {
        let mut net = durable(3, 1, true);
        forget(&mut net, 1, 0);
        net.run(2 * TIMEOUT);
        add(&mut net, 1).unwrap();
        net.run(2 * TIMEOUT);
        writers(&mut net) == [1] && net.nodes[0].set_aside.contains(slot())
    });
}

#[test]
fn of_two_shards_that_add_a_slot_only_the_one_with_the_greater_epoch_records_it() {
    assert_needs(Rule::Confirmations, || {
        let shard = |net: &Net, at: usize| net.nodes[at].cluster.view().me().shard;
        let mut net = (1..).map(|seed| durable(3, seed, true)).find(|net| shard(net, 0) < shard(net, 1)).unwrap();
        delete(&mut net, 0);
        net.run(100);
        bump(&mut net, 0);
        net.run(100);
        [0, 1].into_iter().for_each(|at| link_only(&mut net, at, &[at + 3, at + 6]));
        [0, 1].into_iter().for_each(|at| add(&mut net, at).unwrap());
        net.run(300);
        keeps(&mut net, 1) && info(&net, 0).contains("cluster_my_slots_unrecorded:0")
    });
}

#[test]
fn a_shard_that_has_lost_its_entries_takes_them_from_the_other_nodes() {
    assert_needs(Rule::Forced, || {
        let mut net = durable(3, 1, true);
        migrate(&mut net, 0, 1, JobState::Success);
        for at in [1, 4, 7] {
            net.kill(at);
            net.nodes[at].server = Default::default();
        }
        [1, 4, 7].into_iter().for_each(|at| net.restart(at, None));
        net.run(5 * TIMEOUT);
        writers(&mut net) == [1]
    });
}

#[test]
fn a_node_without_entries_stops_first_entries_and_moves() {
    let mut net = durable_with(3, 1, true, |net| net.nodes[8].lacks_entries = true);
    assert!(info(&net, 0).contains(&format!("cluster_recording_waits_for:{}", net.id(8))));
    assert!(net.nodes.iter().all(|node| node.cluster.slot_log().is_none()));
    assert!(mentions(set(&mut net, 0, SetSlot::Migrating, 1), &format!("until node {} is upgraded", net.id(8))));
    net.nodes[8].lacks_entries = false;
    net.run(TIMEOUT);
    open(&mut net, 0, 1);
    assert!((0..9).all(|at| info(&net, at).contains("cluster_my_slots_unrecorded:0")));
}

#[test]
fn a_node_counts_as_older_until_it_returns_upgraded() {
    let mut net = durable_with(3, 1, true, |net| net.nodes[8].lacks_entries = true);
    net.kill(8);
    net.run(TIMEOUT);
    assert!((0..8).all(|at| net.nodes[at].cluster.older_node() == Some(net.id(8))));
    net.nodes[8].lacks_entries = false;
    net.restart(8, None);
    net.run(TIMEOUT);
    net.kill(8);
    net.run(TIMEOUT);
    assert!((0..8).all(|at| net.nodes[at].cluster.older_node().is_none()));
}

#[test]
fn a_shard_that_turns_durability_off_returns_its_slots_to_gossip() {
    let mut net = durable(3, 1, false);
    for at in 0..9 {
        let config = Config { is_durable: false, ..net.nodes[at].cluster.config().clone() };
        net.ask(at, |cluster, now, out| cluster.configure(now, config, out));
        net.nodes[at].has_roster = false;
    }
    net.run(TIMEOUT);
    assert!(!net.nodes[2].cluster.uses_entries(slot(), SetSlot::Stable));
    migrate(&mut net, 0, 1, JobState::Success);
    assert!(keeps(&mut net, 1) && net.owner(2, SLOT) == Some(1));
}

#[test]
fn an_import_mark_outlasts_the_first_entry_of_its_slot() {
    let mut net = durable(3, 1, true);
    delete(&mut net, 0);
    net.run(TIMEOUT);
    add(&mut net, 0).unwrap();
    assert_eq!(set(&mut net, 1, SetSlot::Importing, 0), DONE);
    net.run(TIMEOUT);
    assert!(info(&net, 0).contains("cluster_my_slots_unrecorded:0") && shows_open_slot(&net, 1));
    assert_eq!(stable(&mut net, 1), DONE);
    assert!(!shows_open_slot(&net, 1));
}
