//! Parked requests across threads, in fixed schedules: each test is a hang or a starvation that must not return.

use engine::lease::{MOST_PARKS, Taken};
use keyspace::ShardId;
use node::run::{Executor, OwnTask};

use crate::testing::{Node, Peer};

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
    let clients = Vec::from_fn(6, |n| node.connect_to(n % 2, "127.0.0.1:7000"));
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
        assert_eq!(other.lease.take(&[ShardId(3)], &mut attempt), Taken::Yes);
        assert_eq!(node.say(a, line), "");
        other.lease.release();
        node.settle();
        assert!(node.heard(a).starts_with(start));
    }
}

/// Sends a request that finds another of its shards taken at each try, for `hold_ms` each, until it asks for the global
/// lock. Returns how often it has parked at a shard by then, and its reply.
pub(super) fn starve(node: &mut Node<'_>, client: Peer, request: &str, hold_ms: i64) -> (u32, String) {
    let mut other = Executor::new(node.server, crate::commands::table(), 2);
    let mut attempt = other.new_attempt(OwnTask::Load);
    assert!(other.lease.enter(&mut attempt) == Taken::Yes && other.lease.exchange(&[ShardId(0)]));
    assert_eq!(node.say(client, request), "");
    let mut parks = 0;
    while !node.server.engine.gate.global_lock_wanted() {
        parks += 1;
        assert!(parks < 100, "the request starves");
        node.run_timers(hold_ms);
        assert!(other.lease.exchange(&[ShardId(parks as u16 % 2)]));
        node.settle();
    }
    drop(other);
    node.settle();
    (parks, node.heard(client))
}

#[test]
fn a_wide_command_takes_the_global_lock_only_after_many_parks_or_a_long_wait() {
    let mut node = Node::with_threads("", 2, 128);
    let mset = format!("MSET{}", String::from_iter((0..1000).map(|n| format!(" key:{n} v"))));
    for (request, reply) in [(mset.as_str(), "+OK\r\n"), ("DBSIZE", ":1000\r\n")] {
        for (hold_ms, parks) in [(0, MOST_PARKS), (2, 10), (50, 3)] {
            let client = node.connect();
            assert_eq!(starve(&mut node, client, request, hold_ms), (parks, reply.to_owned()));
        }
    }
}
