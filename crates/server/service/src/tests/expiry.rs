//! Tests of `node::expiry`.

use engine::background::{Background, Sleeper};
use engine::id::ExecutorId;
use engine::lease::{Attempt, Lease, Taken};
use keyspace::{DbIndex, Shard, ShardId};
use node::expiry::*;
use node::run::{Executor, OwnTask};

use crate::drive::control::ServerCron;
use crate::testing::Node;

/// A server with 100 keys and the fields of 100 hashes due.
fn with_due_keys() -> Node<'static> {
    let mut node = Node::with_threads("", 2, 1);
    let a = node.connect();
    for n in 0..100 {
        node.say(a, &format!("SET k{n} v PX 10"));
        node.say(a, &format!("HSETEX h{n} PX 10 FIELDS 1 f v"));
    }
    node.pass(20);
    assert_eq!(keys(&node), 200);
    node
}

fn keys(node: &Node) -> usize {
    node.server.engine.keys(DbIndex(0))
}

fn with_shard(node: &Node, f: impl FnOnce(&mut Shard)) {
    let engine = &node.server.engine;
    f(&mut Background::new(&engine.gate, &engine.shards, ExecutorId(1), 1 << 40).lock(ShardId(0)));
}

#[test]
fn only_the_keys_of_a_long_script_wait_for_its_end() {
    let node = with_due_keys();
    let mut expirer = Expirer::new(node.server, 2);
    let locked = [b"k1", b"h1"].map(|name| node.server.engine.map.key(name).hash);
    with_shard(&node, |shard| locked.iter().for_each(|hash| shard.kept.keep(*hash, 7)));
    expirer.cycle(u64::MAX);
    assert_eq!(keys(&node), 2);
    with_shard(&node, |shard| shard.kept.release(7));
    expirer.cycle(u64::MAX);
    assert_eq!(keys(&node), 0);
}

#[test]
fn an_io_thread_sweeps_the_shard_that_the_control_thread_cannot_get() {
    let mut node = with_due_keys();
    with_shard(&node, |_| Expirer::new(node.server, 2).cycle(u64::MAX));
    assert_eq!(keys(&node), 200);
    node.end_turn(0);
    assert_eq!(keys(&node), 0);
    assert!(node.server.missed_expiry.is_empty());
}

#[test]
fn keys_expire_between_commands_that_take_the_global_lock_back_to_back() {
    let node = with_due_keys();
    let mut cron = ServerCron::new(node.server, 1, Sleeper::new());
    let mut lease = Lease::new(&node.server.engine, ExecutorId(0), Sleeper::new());
    let mut other = Executor::stand_in(node.server, crate::commands::table(), 0);
    let (mut first, mut second) = (Attempt::new(1 << 40), other.new_attempt(OwnTask::Apply));
    assert_eq!(lease.take_global_lock(&mut first), Taken::Yes);
    assert_eq!(other.lease.take_global_lock(&mut second), Taken::Parked);
    cron.tick();
    lease.release();
    cron.woken();
    assert_eq!(keys(&node), 0);
    assert_eq!(other.lease.take_global_lock(&mut second), Taken::Yes);
}

#[test]
fn a_pass_continues_where_its_time_ran_out() {
    let mut node = Node::start("");
    let a = node.connect();
    (0..20_000).for_each(|n| drop(node.say(a, &format!("SET lasting{n} v EX 1000"))));
    node.say(a, "HSETEX h PX 10 FIELDS 1 f v");
    node.pass(20);
    node.looks_take(1);
    let mut expirer = Expirer::new(node.server, 1);
    (0..200).for_each(|_| expirer.cycle(0));
    assert_eq!(keys(&node), 20_000);
}
