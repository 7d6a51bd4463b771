//! Tests of `node::run::transaction`.

use crate::testing::Node;

#[test]
fn queued_commands_run_at_exec() {
    let mut node = Node::start("");
    let (a, b) = (node.connect(), node.connect());
    assert_eq!(node.say(a, "MULTI"), "+OK\r\n");
    assert_eq!(node.say(a, "SET k v"), "+QUEUED\r\n");
    assert_eq!(node.say(b, "GET k"), "$-1\r\n");
    assert_eq!(node.say(a, "GET k"), "+QUEUED\r\n");
    assert!(node.say(b, "CLIENT LIST ID 1").contains(" multi=2 "));
    assert_eq!(node.say(a, "EXEC"), "*2\r\n+OK\r\n$1\r\nv\r\n");
    assert_eq!(node.say(a, "EXEC"), "-ERR EXEC without MULTI\r\n");
    assert_eq!(node.say(a, "DISCARD"), "-ERR DISCARD without MULTI\r\n");
}

#[test]
fn an_error_while_queueing_aborts() {
    let mut node = Node::start("");
    let a = node.connect();
    node.send(a, b"MULTI\r\nSET k v\r\nGET\r\nEXEC\r\nGET k\r\n");
    let heard = node.heard(a);
    assert!(heard.contains("-EXECABORT Transaction discarded because of previous errors.\r\n$-1\r\n"), "{heard}");
}

#[test]
fn a_watched_key_that_changed_cancels_exec() {
    for shards in [1, 8] {
        let mut node = Node::with_threads("", 2, shards);
        let a = node.connect();
        let b = node.connect_to(1, "127.0.0.1:7000");
        node.say(a, "WATCH k other");
        assert!(node.say(b, "CLIENT LIST ID 1").contains(" watch=2 "));
        node.say(b, "SET k 1");
        node.send(a, b"MULTI\r\nSET x 1\r\nEXEC\r\n");
        assert_eq!(node.heard(a), "+OK\r\n+QUEUED\r\n*-1\r\n");
        assert_eq!(node.say(a, "GET x"), "$-1\r\n");
        assert!(node.say(b, "CLIENT LIST ID 1").contains(" watch=0 "));
        node.say(a, "WATCH k");
        node.send(a, b"MULTI\r\nSET x 1\r\nEXEC\r\n");
        assert_eq!(node.heard(a), "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n", "the former change is forgotten");
    }
}

#[test]
fn what_exec_pushes_serves_waiters_behind_it() {
    let mut node = Node::with_threads("", 2, 8);
    let a = node.connect();
    let b = node.connect_to(1, "127.0.0.1:7000");
    assert_eq!(node.say(b, "BLPOP x k 0"), "");
    node.send(a, b"MULTI\r\nLPUSH k v\r\nGET absent\r\nEXEC\r\n");
    assert_eq!(node.heard(b), "*2\r\n$1\r\nk\r\n$1\r\nv\r\n");
    node.heard(a);
    assert_eq!(node.say(a, "GET k"), "$-1\r\n");
}

#[test]
fn a_wait_inside_exec_is_in_vain() {
    let mut node = Node::start("");
    let a = node.connect();
    node.send(a, b"MULTI\r\nBLPOP k 0\r\nEXEC\r\n");
    assert_eq!(node.heard(a), "+OK\r\n+QUEUED\r\n*1\r\n*-1\r\n");
}

#[test]
fn a_wait_ends_by_the_clock() {
    let mut node = Node::start("");
    let (a, b) = (node.connect(), node.connect());
    node.say(a, "BLPOP k 2");
    node.pass(1999);
    assert_eq!(node.heard(a), "");
    node.pass(1);
    assert_eq!(node.heard(a), "*-1\r\n");
    node.say(b, "LPUSH k v");
    assert_eq!(node.say(a, "BLPOP k 2"), "*2\r\n$1\r\nk\r\n$1\r\nv\r\n", "the ended wait has taken nothing");
}

#[test]
fn messages_stand_in_the_order_of_their_commands() {
    let mut node = Node::with_threads("", 2, 1);
    let a = node.connect();
    let b = node.connect_to(1, "127.0.0.1:7000");
    node.say(b, "SUBSCRIBE news");
    node.send(a, b"PUBLISH news 1\r\nPUBLISH news 2\r\n");
    assert_eq!(node.heard(a), ":1\r\n:1\r\n");
    let message = |n| format!("*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\n{n}\r\n");
    assert_eq!(node.heard(b), message(1) + &message(2));
    assert!(node.say(b, "GET k").starts_with("-ERR Can't execute 'get'"));
}

#[test]
fn the_queue_is_counted_limited_and_freed_by_an_abort() {
    let mut node = Node::start("client-query-buffer-limit 1mb");
    let (a, b, request) = (node.connect(), node.connect(), format!("SET k {}", "x".repeat(10_000)));
    let memory = |node: &mut Node| {
        node.client(a).map_or(0, |client| client.info.multi_bytes.load(std::sync::atomic::Ordering::Relaxed))
    };
    node.say(a, "MULTI");
    (0..50).for_each(|_| drop(node.say(a, &request)));
    assert!(memory(&mut node) > 500_000);
    node.say(a, "NOTHING");
    assert_eq!((node.say(a, &request).as_str(), memory(&mut node)), ("+QUEUED\r\n", 0));
    assert!(node.say(a, "EXEC").starts_with("-EXECABORT"));
    node.say(b, "MULTI");
    let closed_at = (0..200).position(|_| {
        node.say(b, &request);
        node.is_closing(b)
    });
    assert_eq!(closed_at, Some(104));
}

#[test]
fn a_transaction_in_one_piece_runs_at_the_present_time_on_an_idle_server_with_one_shard() {
    let mut node = Node::with_threads("", 1, 1);
    let a = node.connect();
    node.say(a, "SET watched v PX 40");
    node.say(a, "WATCH watched");
    node.pass_idle(1000);
    node.send(a, b"MULTI\r\nGET watched\r\nEXEC\r\n");
    assert_eq!(node.heard(a), "+OK\r\n+QUEUED\r\n*-1\r\n");

    node.pass_idle(1000);
    node.send(a, b"MULTI\r\nSET k v PX 5000\r\nEXEC\r\n");
    assert_eq!(node.heard(a), "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
    assert_eq!(node.say(a, "PTTL k"), ":5000\r\n");
}

#[test]
fn conditions_are_checked_in_a_pipeline_and_see_no_expired_key() {
    let mut node = Node::with_threads("", 1, 8);
    let a = node.connect();
    node.say(a, "SET a 1\r\nSET b 2\r\nSET old 3 PX 5");
    node.pass_idle(10);
    for (conditions, reply) in [("IFEQ a 2", "*-1"), ("XX old", "*-1"), ("IFEQ a 1 IFEQ b 2 NX old", "*1\r\n:1")] {
        let heard = node.say(a, &format!("MULTI\r\nINCR runs\r\nEXEC {conditions}\r\nPING"));
        assert_eq!(heard, format!("+OK\r\n+QUEUED\r\n{reply}\r\n+PONG\r\n"), "{conditions}");
    }
}
