//! Parked requests across threads, in fixed schedules: each test is a hang or a starvation that must not return.

use engine::lease::Taken;
use node::run::{Executor, OwnTask};

use crate::testing::Node;

/// Holds the global lock on the background executor until the result is dropped.
fn hold_global_lock<'s>(node: &Node<'s>) -> Executor<'s> {
    let mut holder = Executor::new(node.server, crate::commands::table(), 2);
    assert_eq!(holder.lease.take_global_lock(&mut holder.new_attempt(OwnTask::InPassing)), Taken::Yes);
    holder
}

#[test]
fn a_script_that_turns_out_to_need_the_global_lock_does_not_wait_for_its_own_pass() {
    let mut node = Node::with_threads("", 2, 4);
    let clients = [node.connect(), node.connect(), node.connect_to(1, "127.0.0.1:7000")];
    let holder = hold_global_lock(&node);
    // All are parked as scripts on one key. The first to run finds out that the script calls KEYS.
    for client in clients {
        assert_eq!(node.say(client, r#"EVAL "return #redis.call('KEYS', KEYS[1])" 1 cache:*"#), "");
    }
    drop(holder);
    node.settle();
    for client in clients {
        assert_eq!(node.heard(client), ":0\r\n");
    }
}

#[test]
fn requests_for_the_global_lock_that_are_queued_together_run_before_the_parked_requests() {
    let mut node = Node::with_threads("", 2, 4);
    let (first, second, writer) = (node.connect(), node.connect(), node.connect_to(1, "127.0.0.1:7000"));
    let mut slow = Executor::new(node.server, crate::commands::table(), 2);
    assert_eq!(slow.lease.enter(&mut slow.new_attempt(OwnTask::InPassing)), Taken::Yes);
    node.say(first, "KEYS *");
    node.say(second, "KEYS *");
    node.say(writer, "SET k v");
    drop(slow);
    node.settle();
    assert_eq!([node.heard(first), node.heard(second), node.heard(writer)], ["*0\r\n", "*0\r\n", "+OK\r\n"]);
}

#[test]
fn a_pipeline_keeps_the_global_lock_while_it_needs_it_and_for_a_bounded_time() {
    let mut node = Node::with_threads("", 2, 8);
    let a = node.connect();
    let locks_for = |node: &mut Node, requests: String| {
        let before = node.server.engine.gate.wishes();
        node.feed(a, requests.as_bytes());
        assert!(node.server.engine.gate.is_idle(), "it is not held across I/O");
        node.settle();
        assert!(!node.heard(a).contains("-ERR"));
        node.server.engine.gate.wishes() - before
    };
    assert_eq!(locks_for(&mut node, "KEYS *\r\nMULTI\r\nDBSIZE\r\nEXEC\r\n".repeat(10)), 1);
    assert_eq!(locks_for(&mut node, "KEYS *\r\nGET k\r\n".repeat(10)), 10);
    assert_eq!(locks_for(&mut node, "KEYS *\r\n".repeat(300)), 2);
    node.looks_take(1);
    assert_eq!(locks_for(&mut node, "KEYS *\r\n".repeat(10)), 10);
}

#[test]
fn the_thread_that_gets_the_global_lock_serves_all_its_clients_that_wait_for_it() {
    let mut node = Node::with_threads("", 2, 8);
    let clients: Vec<_> = (0..6).map(|n| node.connect_to(n % 2, "127.0.0.1:7000")).collect();
    let mut other = Executor::new(node.server, crate::commands::table(), 2);
    assert_eq!(other.lease.enter(&mut other.new_attempt(OwnTask::Load)), Taken::Yes);
    for client in &clients {
        assert_eq!(node.say(*client, "SWAPDB 0 1\r\nKEYS *"), "");
    }
    other.lease.release();
    node.read_mailbox(0);
    let waiting: Vec<u64> = clients.iter().skip(1).step_by(2).map(|client| client.id).collect();
    assert_eq!(node.server.engine.gate.state().wishes, waiting);
    node.settle();
    clients.iter().for_each(|client| assert_eq!(node.heard(*client), "+OK\r\n*0\r\n"));
}

#[test]
fn statistics_of_the_keyspace_take_the_global_lock_only_if_a_shard_is_locked() {
    let mut node = Node::with_threads("cluster-enabled yes", 2, 8);
    let a = node.connect();
    node.say(a, "CLUSTER ADDSLOTSRANGE 0 16383");
    let mut other = Executor::new(node.server, crate::commands::table(), 2);
    let mut attempt = other.new_attempt(OwnTask::Load);
    for (line, start) in [("MEMORY STATS", "*"), ("CLUSTER SLOT-STATS SLOTSRANGE 0 1", "*2\r\n")] {
        assert_eq!(other.lease.enter(&mut attempt), Taken::Yes);
        assert!(node.say(a, line).starts_with(start));
        assert_eq!(other.lease.take(&[keyspace::ShardId(3)], &mut attempt), Taken::Yes);
        assert_eq!(node.say(a, line), "");
        other.lease.release();
        node.settle();
        assert!(node.heard(a).starts_with(start));
    }
}
