//! Tests of `node::slot_keys`.

use ::cluster::Slot;
use engine::lease::Taken;
use journal::{ReplId, ReplOffset};
use node::control::Role;
use node::import::Replay;
use node::run::{Executor, OwnTask};
use node::slot_keys;
use replication::stream::Cutter;

use crate::testing::{Node, args};

/// Everything of a server, held.
fn executor(node: &Node<'static>) -> Executor<'static> {
    let mut executor = Executor::new(node.server, crate::commands::table(), 1);
    let mut attempt = executor.new_attempt(OwnTask::InPassing);
    assert_eq!(executor.lease.take_global_lock(&mut attempt), Taken::Yes);
    attempt.reset();
    executor
}

fn aside(node: &Node) -> usize {
    node.server.cluster.as_ref().map_or(0, |node| node.aside.keys())
}

/// Its new primary has some newer keys of the slot, which says nothing about those that it had itself.
#[test]
fn who_was_robbed_keeps_its_keys_as_a_replica() {
    let node = Node::start("cluster-enabled yes");
    let mut executor = executor(&node);
    let slot = Slot::of(b"{k}old");
    Replay::default().execute(&mut executor, args("SET {k}old 1").as_args()).expect("it is set");
    assert_eq!(slot_keys::set_aside(&mut executor, slot, None, false), 1);
    let role = Role::Replica { host: "primary".to_owned(), port: 6379, online: true };
    executor.publish_control(move |control| control.role = role.clone());
    Replay::default().execute(&mut executor, args("SET {k}new 1").as_args()).expect("it is set");
    let machine = node.server.cluster.as_ref().expect("it is a node");
    let now = machine.now();
    machine.with(|machine, out| machine.add_slots(now, &[slot], out)).expect("the slot is free");
    assert!(node::cluster_actions::carry_out(&mut executor));
    assert!(executor.control().cluster.as_ref().is_some_and(|view| view.is_my_shards(slot)));
    assert_eq!(aside(&node), 1);
    executor.lease.release();
}

/// Both are told in the append-only file too, which would set the keys aside again.
#[test]
fn what_is_aside_goes_with_what_a_command_deletes() {
    for (command, left) in [("FLUSHDB", 1), ("FLUSHALL", 0), ("CLUSTER RESET", 0)] {
        let mut node = Node::start("cluster-enabled yes\ncluster-databases 2");
        let journal = &node.server.journal;
        journal.wake(ReplId::NONE);
        let mut at = journal.end();
        let mut executor = executor(&node);
        let mut replay = Replay::default();
        for line in ["SET k 1", "SELECT 1", "SET k 1"] {
            replay.execute(&mut executor, args(line).as_args()).expect("it is done");
        }
        assert_eq!(slot_keys::set_aside(&mut executor, Slot::of(b"k"), None, true), 2);
        executor.lease.release();
        assert_eq!(aside(&node), 2);
        let client = node.connect();
        assert_eq!(node.say(client, command), "+OK\r\n");
        assert_eq!(aside(&node), left, "{command}");

        let again = Node::start("cluster-enabled yes\ncluster-databases 2");
        let mut executor = self::executor(&again);
        let mut replay = Replay::default();
        for line in ["SET k 1", "SELECT 1", "SET k 1"] {
            replay.execute(&mut executor, args(line).as_args()).expect("it is done");
        }
        follow(&mut executor, &node, &mut at);
        assert_eq!(aside(&again), left, "{command}, when it is replayed");
        executor.lease.release();
    }
}

/// Lets a server read the stream of another.
fn follow(replica: &mut Executor<'_>, primary: &Node, from: &mut ReplOffset) {
    let chunk = primary.server.journal.read(*from, usize::MAX).expect("it is kept");
    *from = chunk.end;
    let mut cutter = Cutter::default();
    chunk.pieces.iter().for_each(|piece| cutter.feed(piece));
    let mut replay = Replay::default();
    while let Some(batch) = cutter.next_batch(1).expect("a good stream") {
        // There is no RESTORE among the stand-ins.
        batch
            .operations()
            .flat_map(|operation| operation.commands())
            .for_each(|args| drop(replay.execute(replica, args)));
    }
}

#[test]
fn a_replica_sets_aside_what_its_primary_does() {
    let nodes = [Node::start("cluster-enabled yes"), Node::start("cluster-enabled yes")];
    let [mut primary, mut replica] = [executor(&nodes[0]), executor(&nodes[1])];
    let slot = Slot::of(b"k");
    for executor in [&mut primary, &mut replica] {
        Replay::default().execute(executor, args("SET k 1").as_args()).expect("it is set");
    }
    let journal = &nodes[0].server.journal;
    journal.wake(ReplId::NONE);
    let mut at = journal.end();
    assert_eq!(slot_keys::set_aside(&mut primary, slot, None, true), 1);
    follow(&mut replica, &nodes[0], &mut at);
    assert!(slot_keys::held_slots(&mut replica).is_empty(), "both have the same data");
    assert_eq!(aside(&nodes[1]), 1, "and neither has lost the key");
    slot_keys::bring_back(&mut primary, |_| true);
    assert!(slot_keys::held_slots(&mut primary).contains(slot));
    follow(&mut replica, &nodes[0], &mut at);
    assert_eq!(aside(&nodes[1]), 0, "what is deleted from now on must not come back some day");
    [primary, replica].iter_mut().for_each(|executor| executor.lease.release());
}
