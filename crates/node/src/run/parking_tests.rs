//! Parked requests across threads, in fixed schedules: each test is a hang or a starvation that must not return.

use engine::lease::Taken;

use super::{Executor, OwnTask};
use crate::testing::Node;

/// Holds the global lock on the background executor until the result is dropped.
fn hold_global_lock<'s>(node: &Node<'s>) -> Executor<'s> {
    let mut holder = Executor::new(node.server, crate::commands::table(), 2);
    assert_eq!(holder.lease.take_world(&mut holder.new_attempt(OwnTask::InPassing)), Taken::Yes);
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
