//! A slot that has moved between durable shards stays with its keys, whatever gossip says. The nodes are numbered as in `named.rs`.

use cluster::{Config, JobState, SetSlot, Slot};

use crate::named::{SLOT, bump, durable, keeps, migrate, successor};
use crate::net::{Data, Net, TIMEOUT};

fn slot() -> Slot {
    Slot::new(SLOT).unwrap()
}

/// `CLUSTER SETSLOT`, which a replica gets from its primary.
fn set(net: &mut Net, at: usize, what: SetSlot) {
    let from_primary = !net.is_primary(at);
    net.ask(at, |cluster, now, out| cluster.set_slot(now, slot(), what, &Data::default(), from_primary, out)).unwrap();
}

#[test]
fn an_older_packet_of_the_source_does_not_return_an_exported_slot_to_its_replicas() {
    for is_named in [true, false] {
        let mut net = durable(5, 1, is_named);
        let heirs = [5, 10];
        // The target claims the slot under an epoch that the source has passed. Only the source's replicas receive that claim.
        net.cut_bus.extend((0..15).filter(|at| !heirs.contains(at)).map(|at| (at.min(1), at.max(1))));
        for at in heirs {
            [(0, at), (1, at), (at, 1)].into_iter().for_each(|(from, to)| net.delay(from, to));
        }
        for at in [2, 0, 2, 0] {
            bump(&mut net, at);
            net.run(20);
        }
        migrate(&mut net, 0, 1, JobState::FailoverGranted);
        net.cut_bus.extend(heirs.map(|at| (0, at)));
        net.until(TIMEOUT, "the deletion", |net| heirs.iter().all(|at| net.nodes[*at].server.keys.is_empty()));
        for at in heirs {
            net.deliver_delayed(1, at);
            assert_eq!(net.owner(at, SLOT), Some(1));
            net.deliver_delayed(0, at);
        }
        [0, 1].into_iter().for_each(|at| net.kill(at));
        let [_, target] = [0, 1].map(|at| successor(&mut net, at));
        assert!(keeps(&mut net, 1), "named: {is_named}");
        assert_eq!(net.write(target, SLOT), Some(2));
    }
}

#[test]
fn a_replica_that_never_hears_the_target_is_not_elected_with_an_exported_slot() {
    for is_named in [true, false] {
        let mut net = durable(5, 1, is_named);
        net.cut_bus.extend([(1, 5), (1, 10)]);
        migrate(&mut net, 0, 1, JobState::Success);
        net.run(100);
        bump(&mut net, 0);
        net.run(3 * TIMEOUT);
        net.kill(0);
        successor(&mut net, 0);
        net.cut_bus.clear();
        assert!(keeps(&mut net, 1), "named: {is_named}");
    }
}

#[test]
fn replicas_accept_an_exported_slot_that_their_primary_has_added_again() {
    let mut net = durable(3, 1, true);
    migrate(&mut net, 0, 1, JobState::Success);
    net.run(5 * TIMEOUT);
    for at in [0, 1] {
        net.ask(at, |cluster, now, out| cluster.del_slots(now, &[slot()], out)).unwrap();
    }
    net.give(0, SLOT..SLOT + 1);
    bump(&mut net, 0);
    net.until(20 * TIMEOUT, "the slot's return", |net| (0..9).all(|at| net.owner(at, SLOT) == Some(0)));
}

#[test]
fn replicas_accept_a_slot_whose_grant_is_revoked_after_the_targets_claim() {
    let mut net = durable(3, 1, true);
    migrate(&mut net, 0, 1, JobState::FailoverGranted);
    net.cut_bus.extend([0, 2, 4, 5, 7, 8].map(|at| (at.min(1), at.max(1))));
    [3, 6].into_iter().for_each(|at| net.delay(at, 0));
    net.until(TIMEOUT, "the claim", |net| net.owner(3, SLOT) == Some(1));
    net.kill(1);
    net.run(100);
    let source = net.id(0);
    set(&mut net, 0, SetSlot::Node(source));
    for at in [2, 0] {
        net.run(50);
        bump(&mut net, at);
    }
    net.until(TIMEOUT, "the slot's return", |net| net.owner(3, SLOT) == Some(0));
}

#[test]
fn an_inherited_complete_import_is_set_aside_if_the_source_keeps_the_slot() {
    let mut net = durable(3, 1, true);
    net.nodes[1].cluster.debug_mut().prevent_slot_failover = true;
    migrate(&mut net, 0, 1, JobState::FailoverGranted);
    net.kill(1);
    net.run(100);
    let source = net.id(0);
    set(&mut net, 0, SetSlot::Node(source));
    let target = successor(&mut net, 1);
    assert!(keeps(&mut net, 1));
    assert!(net.nodes[target].set_aside.contains(slot()));
}

#[test]
fn a_migration_in_doubt_names_the_node_that_it_waits_for_until_a_command_ends_it() {
    let waits = |net: &Net, at: usize| {
        let waits = net.nodes[at].cluster.slot_waits().into_iter();
        Vec::from_iter(waits.map(|it| (it.slots.to_string(), it.is_import, it.node)))
    };
    for (lost, is_import) in [(1, false), (0, true)] {
        let mut net = durable(5, 1, true);
        net.nodes[1].cluster.debug_mut().prevent_slot_failover = true;
        migrate(&mut net, 0, 1, JobState::FailoverGranted);
        assert_eq!([0, 1].map(|at| waits(&net, at)), [[], []]);
        let (source, gone) = (net.id(0), net.id(lost));
        // Only a target that has failed over or restarted waits.
        [1, lost + 5, lost + 10].into_iter().chain(is_import.then_some(0)).for_each(|at| net.kill(at));
        let at = if is_import { successor(&mut net, 1) } else { 0 };
        net.run(5 * TIMEOUT);
        assert_eq!(waits(&net, at), [(format!("{SLOT}-{SLOT}"), is_import, gone)]);
        match is_import {
            true => net.ask(at, |cluster, now, out| cluster.forget(now, gone.as_bytes(), out)).unwrap(),
            false => set(&mut net, at, SetSlot::Node(source)),
        }
        net.run(TIMEOUT);
        assert_eq!((waits(&net, at), net.owner(at, SLOT)), (Vec::new(), Some(at)));
        assert_eq!(net.nodes[at].server.keys.get(&SLOT), Some(&1));
    }
}

#[test]
fn a_returning_zone_votes_for_the_shard_that_has_received_a_slot_meanwhile() {
    let let_second_zone_stand = |net: &mut Net, stands: bool| {
        for at in 4..8 {
            let config = Config { replica_no_failover: !stands, ..net.nodes[at].cluster.config().clone() };
            net.ask(at, |cluster, now, out| cluster.configure(now, config, out));
        }
    };
    let mut net = durable(4, 1, true);
    // The first zone fails, and the third takes over.
    (0..4).for_each(|at| net.kill(at));
    let_second_zone_stand(&mut net, false);
    assert_eq!([0, 1, 2, 3].map(|at| successor(&mut net, at)), [8, 9, 10, 11]);
    let_second_zone_stand(&mut net, true);
    migrate(&mut net, 8, 9, JobState::Success);
    net.run(100);
    bump(&mut net, 8);
    net.run(5 * TIMEOUT);
    (8..12).for_each(|at| net.kill(at));
    net.run(3 * TIMEOUT);
    // The source's former primary learns of both successors, and steps down.
    [0, 2, 3].into_iter().for_each(|at| net.restart(at, None));
    net.until(3 * TIMEOUT, "the demotion", |net| !net.is_primary(0));
    net.restart(1, None);
    net.until(30 * TIMEOUT, "a primary for the slot", |net| {
        [1, 5].into_iter().any(|at| net.owner(at, SLOT) == Some(at))
    });
    net.run(10 * TIMEOUT);
    assert!([1, 5].into_iter().any(|at| net.write(at, SLOT) == Some(2)));
}

fn is_open(net: &Net, at: usize) -> bool {
    net.nodes[at].cluster.view().has_open_slots()
}

#[test]
fn a_leftover_import_does_not_take_a_slot_that_moves_to_a_third_shard() {
    for is_named in [true, false] {
        let mut net = durable(3, 1, is_named);
        let source = net.id(0);
        set(&mut net, 2, SetSlot::Importing(source));
        net.run(3 * TIMEOUT);
        net.cut.insert((1, 2));
        migrate(&mut net, 0, 1, JobState::Success);
        let written = net.write(1, SLOT).unwrap();
        net.run(3 * TIMEOUT);
        assert!(keeps(&mut net, written), "named: {is_named}");
        assert!(!is_open(&net, 2));
    }
}

#[test]
fn an_import_ends_when_the_source_or_its_successor_confirms_the_release() {
    for fails in [None, Some(0), Some(1)] {
        let mut net = durable(3, 1, true);
        let (from, to) = (SetSlot::Importing(net.id(0)), SetSlot::Node(net.id(1)));
        [4, 7, 1].into_iter().for_each(|at| set(&mut net, at, from));
        net.run(3 * TIMEOUT);
        // Only the source gets the last step.
        [3, 6, 0].into_iter().for_each(|at| set(&mut net, at, to));
        fails.into_iter().for_each(|at| net.kill(at));
        let target = if fails == Some(1) { successor(&mut net, 1) } else { 1 };
        let has_ended = |net: &Net, at: usize| net.owner(at, SLOT) == Some(target) && !is_open(net, at);
        net.until(10 * TIMEOUT, "the end", |net| (0..9).all(|at| fails == Some(at) || has_ended(net, at)));
    }
}

#[test]
fn a_replica_that_replays_an_import_after_a_failover_closes_it() {
    let mut net = durable(3, 1, true);
    let (from, to) = (SetSlot::Importing(net.id(0)), SetSlot::Node(net.id(1)));
    for (at, what) in [(4, from), (1, from), (4, to), (1, to), (3, to), (6, to), (0, to)] {
        set(&mut net, at, what);
    }
    net.run(TIMEOUT);
    net.kill(1);
    net.nodes[4].offset += 1;
    assert_eq!(successor(&mut net, 1), 4);
    net.restart(1, None);
    net.run(5 * TIMEOUT);
    // Node 7 catches up. The last step names a node that is a replica by now.
    set(&mut net, 7, from);
    net.ask(7, |cluster, now, out| cluster.set_slot(now, slot(), to, &Data::default(), true, out)).unwrap_err();
    net.until(5 * TIMEOUT, "the end of the import", |net| !is_open(net, 7));
    assert_eq!(net.owner(7, SLOT), Some(4));
}

#[test]
fn the_targets_replica_is_elected_although_most_voters_assign_a_received_slot_to_the_source() {
    for is_named in [true, false] {
        let mut net = durable(5, 1, is_named);
        // The target claims the slot under an epoch that the source has passed, and only the two shards' replicas believe it.
        for at in (0..15).filter(|at| *at != 1) {
            net.delay(at, 1);
        }
        [6, 11].into_iter().for_each(|at| net.delay(0, at));
        for at in [2, 0, 2, 0] {
            bump(&mut net, at);
            net.run(20);
        }
        migrate(&mut net, 0, 1, JobState::FailoverGranted);
        net.cut_bus.extend((1..15).map(|at| (0, at)));
        net.until(TIMEOUT, "the receipts", |net| net.owner(6, SLOT) == Some(1) && net.owner(11, SLOT) == Some(1));
        net.run(20);
        [6, 11].into_iter().for_each(|at| net.deliver_delayed(0, at));
        [0, 1].into_iter().for_each(|at| net.kill(at));
        let target = successor(&mut net, 1);
        assert!(keeps(&mut net, 1), "named: {is_named}");
        assert_eq!(net.write(target, SLOT), Some(2));
    }
}
