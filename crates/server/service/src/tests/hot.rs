//! Clients that share hot keys take turns under the hot lock.

use engine::background::Sleeper;
use engine::hot::HotPlace;
use engine::lease::Taken;
use engine::ticket::Ticket;
use node::run::{Executor, OwnTask};

use crate::testing::{Node, Peer};

/// Holds the shard of the key `k` until the result is dropped.
fn hold_shard<'s>(node: &Node<'s>) -> Executor<'s> {
    let mut other = Executor::new(node.server, crate::commands::table(), 2);
    let (mut attempt, shard) = (other.new_attempt(OwnTask::Load), node.server.engine.map.of_key(b"k"));
    assert_eq!((other.lease.enter(&mut attempt), other.lease.take(&[shard], &mut attempt)), (Taken::Yes, Taken::Yes));
    other
}

/// Makes a client park at the shard of the key `k`, and then send these requests.
fn park_then(node: &mut Node<'_>, client: Peer, requests: &str) {
    let other = hold_shard(node);
    assert_eq!(node.say(client, "GET k"), "");
    drop(other);
    node.settle();
    node.say(client, requests);
}

pub(super) fn hot_client(node: &mut Node<'_>) -> Peer {
    let client = node.connect();
    park_then(node, client, &"GET k\r\n".repeat(128));
    client
}

/// Holds the hot lock, as another thread would, until the result is dropped.
pub(super) fn hold_hot_lock<'s>(node: &Node<'s>) -> HotPlace<'s> {
    let mut place = HotPlace::new(&node.server.engine.hot, Ticket { id: u64::MAX - 1, wake: Sleeper::new() });
    assert!(place.try_lock());
    place
}

#[test]
pub(super) fn hot_clients_wait_for_the_lock_in_order_and_others_do_not() {
    let mut node = Node::with_threads("", 2, 128);
    let (first, second, spread, calm) = (hot_client(&mut node), hot_client(&mut node), node.connect(), node.connect());
    park_then(&mut node, spread, &String::from_iter((0..128).map(|n| format!("GET k\r\nGET key:{n}\r\n"))));
    node.say(calm, &"GET k\r\n".repeat(128));
    let holder = hold_hot_lock(&node);
    assert_eq!([node.say(first, "INCR k\r\nINCR k"), node.say(second, "INCR k")], ["", ""]);
    assert!(node.client(first).is_some_and(|client| !client.waits_long()));
    assert_eq!([node.say(spread, "INCR k"), node.say(calm, "INCR k")], [":1\r\n", ":2\r\n"]);
    drop(holder);
    node.settle();
    assert_eq!([node.heard(first), node.heard(second)], [":3\r\n:4\r\n", ":5\r\n"]);
    drop(hold_hot_lock(&node));
}

#[test]
fn a_parked_pipeline_keeps_further_hot_ones_out_of_the_queue_of_its_shard() {
    let mut node = Node::with_threads("", 2, 128);
    let (first, second) = (hot_client(&mut node), hot_client(&mut node));
    let other = hold_shard(&node);
    assert_eq!([node.say(first, "INCR k"), node.say(second, "INCR k")], ["", ""]);
    assert_eq!(node.server.engine.shards.waiting(node.server.engine.map.of_key(b"k")), 1);
    drop(other);
    node.settle();
    node.run_timers(0);
    assert_eq!([node.heard(first), node.heard(second)], [":1\r\n", ":2\r\n"]);
    drop(hold_hot_lock(&node));
}

#[test]
fn the_rest_of_a_partial_request_is_read_while_the_lock_is_taken() {
    let mut node = Node::with_threads("", 2, 128);
    let client = hot_client(&mut node);
    node.send(client, b"INCR k\r\n*2\r\n$4\r\nIN");
    let _holder = hold_hot_lock(&node);
    // The reactor shows a resumed client its old input before it reads more.
    node.send(client, b"");
    assert!(node.client(client).is_some_and(|client| client.is_ready()));
}

#[test]
fn closing_a_parked_client_frees_the_hot_lock() {
    let mut node = Node::with_threads("", 2, 128);
    let client = hot_client(&mut node);
    let _other = hold_shard(&node);
    assert_eq!(node.say(client, "INCR k"), "");
    node.close(client);
    drop(hold_hot_lock(&node));
}

#[test]
fn a_client_that_no_longer_parks_becomes_cold() {
    let mut node = Node::with_threads("", 2, 128);
    let client = hot_client(&mut node);
    node.say(client, &"GET k\r\n".repeat(1024));
    let _holder = hold_hot_lock(&node);
    assert_eq!(node.say(client, "INCR k"), ":1\r\n");
}

#[test]
fn single_commands_leave_the_hot_lock_to_pipelines_and_scripts() {
    let script = r#"EVAL "return redis.call('GET', KEYS[1])" 1 k"#;
    for (request, waits) in [("GET k", false), ("GET k\r\nGET k", true), (script, true)] {
        let mut node = Node::with_threads("", 2, 128);
        let client = hot_client(&mut node);
        (0..10).for_each(|_| drop(node.say(client, request)));
        let _holder = hold_hot_lock(&node);
        assert_eq!(node.say(client, request).is_empty(), waits, "{request}");
    }
}

#[test]
fn wide_commands_that_collide_take_turns_and_the_narrow_ones_after_them_do_not() {
    let wide = format!("EXISTS{}", String::from_iter((0..1000).map(|n| format!(" key:{n}"))));
    for (request, waits) in [(wide.as_str(), true), ("EXISTS k\r\nEXISTS j", false)] {
        let mut node = Node::with_threads("", 2, 128);
        let client = node.connect();
        super::parking::starve(&mut node, client, &wide, 0);
        (0..10).for_each(|_| drop(node.say(client, request)));
        let _holder = hold_hot_lock(&node);
        assert_eq!(node.say(client, request).is_empty(), waits);
    }
}

#[test]
fn the_wait_for_the_hot_lock_is_bounded() {
    let mut node = Node::with_threads("", 2, 128);
    let client = hot_client(&mut node);
    let _holder = hold_hot_lock(&node);
    assert_eq!(node.say(client, "INCR k"), "");
    assert!(node.next_timer(0).is_some_and(|due| due.0 <= node.server.engine.now().0 + 20));
    node.run_timers(20);
    node.run_timers(0);
    assert_eq!(node.heard(client), ":1\r\n");
    assert_eq!(node.say(client, "INCR k"), ":2\r\n", "it is cold now");
}

#[test]
fn a_thread_holds_the_hot_lock_for_a_bounded_time() {
    let mut node = Node::with_threads("", 2, 128);
    let (first, second) = (hot_client(&mut node), hot_client(&mut node));
    let holder = hold_hot_lock(&node);
    assert_eq!([node.say(first, "INCR k"), node.say(second, "INCR k")], ["", ""]);
    node.looks_take(1);
    drop(holder);
    node.settle();
    assert!(node.client(second).is_some_and(|client| client.out.is_empty()));
    drop(hold_hot_lock(&node));
    node.run_timers(0);
    assert_eq!([node.heard(first), node.heard(second)], [":1\r\n", ":2\r\n"]);
}

#[test]
fn a_long_operation_ends_the_waits_of_its_thread() {
    let mut node = Node::with_threads("enable-debug-command yes\nbusy-reply-threshold 100", 2, 128);
    let (waiter, slow) = (hot_client(&mut node), node.connect());
    let _holder = hold_hot_lock(&node);
    assert_eq!(node.say(waiter, "INCR k"), "");
    node.looks_take(10);
    assert_eq!(node.say(slow, "DEBUG SPIN 1000"), "+OK\r\n");
    assert!(node.heard(waiter).starts_with("-BUSY"));
}
